//! Backups: making them, restoring from them, and what there is in a place.

use sqlparser::tokenizer::Token;
use stoa_admin::{AdminCommand, BackupsCommand};
use stoa_plan::names::TableName;

use super::archives::restore_at;
use super::cluster::number;
use super::cursor::Cursor;
use crate::{SqlError, Statement};

/// `BACKUP [DATABASE] [d] [WITH INIT | WITH DIFFERENTIAL] TO 'place' [WITH USERS]`.
pub(super) fn backup(mut cursor: Cursor<'_>) -> Result<Statement, SqlError> {
    cursor.next();
    let database = database(&mut cursor, &["WITH", "TO"])?;
    let mut incremental = false;
    if cursor.take("WITH") {
        incremental = cursor.take("DIFFERENTIAL");
        if !incremental && !cursor.take("INIT") {
            return Err(cursor.error("expected INIT or DIFFERENTIAL"));
        }
    }
    cursor.expect("TO")?;
    let to = quoted(&mut cursor, "a path")?;
    with_users(cursor, AdminCommand::Backup { database, to, incremental })
}

/// `RESTORE [DATABASE] [d [AS new]] FROM {['backup' IN] 'place' [WITH USERS] | 'place' AT target}`.
pub(super) fn restore(mut cursor: Cursor<'_>) -> Result<Statement, SqlError> {
    cursor.next();
    if cursor.take("TABLE") {
        return restore_table(cursor);
    }
    let database = database(&mut cursor, &["FROM"])?;
    let new_name = if !database.is_empty() && cursor.take("AS") { cursor.name()? } else { String::new() };
    cursor.expect("FROM")?;
    let from = quoted(&mut cursor, "a path")?;
    let command = if cursor.take("IN") {
        let place = quoted(&mut cursor, "a path")?;
        AdminCommand::Backups(BackupsCommand::Restore { database, new_name, place, backup: from })
    } else if cursor.take("AT") {
        return restore_at(cursor, AdminCommand::Restore { database, new_name, from });
    } else {
        AdminCommand::Restore { database, new_name, from }
    };
    with_users(cursor, command)
}

/// `[WITH USERS]`, at the end of a command.
fn with_users(mut cursor: Cursor<'_>, command: AdminCommand) -> Result<Statement, SqlError> {
    let has_users = cursor.take("WITH");
    if has_users {
        cursor.expect("USERS")?;
    }
    cursor.expect_end()?;
    Ok(if has_users { Statement::WithUsers(command) } else { Statement::Admin(command) })
}

/// `RESTORE TABLE [d.]t [AS [e.]new] FROM {['backup' IN] 'place' | 'place' AT target}`, after TABLE.
fn restore_table(mut cursor: Cursor<'_>) -> Result<Statement, SqlError> {
    let (database, table) = table_name(&mut cursor)?;
    let (new_database, new_name) = if cursor.take("AS") { table_name(&mut cursor)? } else { Default::default() };
    cursor.expect("FROM")?;
    let first = quoted(&mut cursor, "a path")?;
    let (backup, place) = if cursor.take("IN") { (first, quoted(&mut cursor, "a path")?) } else { (String::new(), first) };
    let has_target = backup.is_empty() && cursor.take("AT");
    let command = BackupsCommand::RestoreTable { database, table, new_database, new_name, place, backup };
    if has_target { restore_at(cursor, AdminCommand::Backups(command)) } else { end(&cursor, command) }
}

/// A database, which may be empty, and a table.
fn table_name(cursor: &mut Cursor<'_>) -> Result<(String, String), SqlError> {
    let (start, name) = (cursor.clone(), cursor.table()?);
    let TableName { database, table } = TableName::decode(&name);
    if table.is_empty() {
        Err(start.error("expected a name"))
    } else {
        Ok((database.unwrap_or_default().to_owned(), table.to_owned()))
    }
}

/// `SHOW BACKUPS IN 'place'`, behind BACKUPS.
pub(super) fn show(mut cursor: Cursor<'_>) -> Result<Statement, SqlError> {
    let place = place(&mut cursor)?;
    end(&cursor, BackupsCommand::List { place })
}

/// `CHECK BACKUPS IN 'place'`, `CHECK BACKUP 'name' IN 'place'`.
pub(super) fn check(mut cursor: Cursor<'_>) -> Result<Statement, SqlError> {
    cursor.next();
    if cursor.take("TABLE") || cursor.take("TABLES") {
        return super::maintenance::check_table(cursor);
    }
    let all = cursor.take("BACKUPS");
    if !all && !cursor.take("BACKUP") {
        return Err(cursor.error("expected TABLE, BACKUPS or BACKUP"));
    }
    let backup = if all { String::new() } else { quoted(&mut cursor, "the name of a backup")? };
    let place = place(&mut cursor)?;
    end(&cursor, BackupsCommand::Check { place, backup })
}

/// `DROP BACKUP 'name' IN 'place' [FORCE]`, behind BACKUP.
pub(super) fn drop(mut cursor: Cursor<'_>) -> Result<Statement, SqlError> {
    let backup = quoted(&mut cursor, "the name of a backup")?;
    let place = place(&mut cursor)?;
    let force = cursor.take("FORCE");
    end(&cursor, BackupsCommand::Drop { place, backup, force })
}

/// `DROP BACKUPS IN 'place' KEEP n [DAYS]`, behind BACKUPS.
pub(super) fn drop_old(mut cursor: Cursor<'_>) -> Result<Statement, SqlError> {
    let place = place(&mut cursor)?;
    cursor.expect("KEEP")?;
    let keep = number(&mut cursor)?;
    let days = cursor.take("DAYS") || cursor.take("DAY");
    end(&cursor, BackupsCommand::DropOld { place, keep, days })
}

fn end(cursor: &Cursor<'_>, command: BackupsCommand) -> Result<Statement, SqlError> {
    cursor.expect_end()?;
    Ok(Statement::Admin(AdminCommand::Backups(command)))
}

/// `[DATABASE] [d]`, before one of the words `next`; empty without a name.
fn database(cursor: &mut Cursor<'_>, next: &[&str]) -> Result<String, SqlError> {
    cursor.take("DATABASE");
    if cursor.peek_word().is_some_and(|word| next.contains(&word.as_str())) {
        return Ok(String::new());
    }
    let at = cursor.clone();
    let name = cursor.name()?;
    if name.is_empty() { Err(at.error("expected a name")) } else { Ok(name) }
}

/// `IN 'place'`.
pub(super) fn place(cursor: &mut Cursor<'_>) -> Result<String, SqlError> {
    cursor.expect("IN")?;
    quoted(cursor, "a path")
}

/// A text in quotes.
pub(super) fn quoted(cursor: &mut Cursor<'_>, what: &str) -> Result<String, SqlError> {
    let text = match cursor.peek() {
        Some(Token::SingleQuotedString(text) | Token::DoubleQuotedString(text)) if !text.is_empty() => text.clone(),
        _ => return Err(cursor.error(&format!("expected {what} in quotes"))),
    };
    cursor.next();
    Ok(text)
}

#[cfg(test)]
mod tests {
    use stoa_admin::{AdminCommand, BackupsCommand};

    use crate::{Statement, parse};

    fn one(sql: &str) -> Statement {
        let mut statements = parse(sql).unwrap_or_else(|e| panic!("{e}: {sql}"));
        assert_eq!(statements.len(), 1);
        statements.remove(0)
    }

    #[test]
    fn backup_and_restore() {
        let backup = |database: &str, incremental| {
            Statement::Admin(AdminCommand::Backup { database: database.into(), to: "/b".into(), incremental })
        };
        assert_eq!(one("BACKUP DATABASE d TO '/b'"), backup("d", false));
        assert_eq!(one("BACKUP DATABASE TO '/b'"), backup("", false));
        assert_eq!(one("BACKUP DATABASE d WITH INIT TO '/b'"), backup("d", false));
        assert_eq!(one("BACKUP d WITH DIFFERENTIAL TO '/b'"), backup("d", true));
        let restore = |database: &str, new_name: &str| {
            Statement::Admin(AdminCommand::Restore { database: database.into(), new_name: new_name.into(), from: "/b".into() })
        };
        assert_eq!(one("RESTORE DATABASE d FROM '/b'"), restore("d", ""));
        assert_eq!(one("RESTORE DATABASE d AS e FROM '/b'"), restore("d", "e"));
        assert_eq!(one("RESTORE DATABASE FROM '/b'"), restore("", ""));
        let (database, new_name, place, backup) = ("d".into(), "e".into(), "/b".into(), "1-2".into());
        let older = BackupsCommand::Restore { database, new_name, place, backup };
        assert_eq!(one("RESTORE DATABASE d AS e FROM '1-2' IN '/b'"), Statement::Admin(AdminCommand::Backups(older)));
    }

    #[test]
    fn what_is_in_a_place() {
        let (place, backup) = (String::from("/b"), String::from("1-2"));
        let statements = [
            ("SHOW BACKUPS IN '/b'", BackupsCommand::List { place: place.clone() }),
            ("check backups in '/b'", BackupsCommand::Check { place: place.clone(), backup: String::new() }),
            ("CHECK BACKUP '1-2' IN '/b'", BackupsCommand::Check { place: place.clone(), backup: backup.clone() }),
            ("DROP BACKUP '1-2' IN '/b'", BackupsCommand::Drop { place: place.clone(), backup: backup.clone(), force: false }),
            ("DROP BACKUP '1-2' IN '/b' FORCE", BackupsCommand::Drop { place: place.clone(), backup, force: true }),
            ("DROP BACKUPS IN '/b' KEEP 7", BackupsCommand::DropOld { place: place.clone(), keep: 7, days: false }),
            ("DROP BACKUPS IN '/b' KEEP 30 DAYS", BackupsCommand::DropOld { place, keep: 30, days: true }),
        ];
        for (sql, command) in statements {
            assert_eq!(one(sql), Statement::Admin(AdminCommand::Backups(command)), "{sql}");
        }
    }

    #[test]
    fn wrong_statements_report_the_position() {
        for (sql, what) in [
            ("BACKUP DATABASE d TO b", "expected a path in quotes"),
            ("BACKUP DATABASE \"\" TO 'b'", "expected a name"),
            ("BACKUP DATABASE d WITH LUCK TO 'b'", "expected INIT or DIFFERENTIAL"),
            ("BACKUP DATABASE d TO 'b' NOW", "expected the end"),
            ("BACKUP DATABASE d TO 'b' WITH ROLES", "expected USERS"),
            ("RESTORE TABLE t FROM 'b' WITH USERS", "expected the end"),
            ("RESTORE DATABASE d TO 'b'", "expected FROM"),
            ("RESTORE DATABASE d AS FROM 'b'", "expected"),
            ("RESTORE DATABASE d FROM 'b' IN", "expected a path in quotes"),
            ("SHOW BACKUPS", "expected IN"),
            ("CHECK t", "expected TABLE, BACKUPS or BACKUP"),
            ("DROP BACKUP 'a'", "expected IN"),
            ("DROP BACKUPS IN 'b'", "expected KEEP"),
            ("DROP BACKUPS IN 'b' KEEP x", "expected a number"),
        ] {
            let error = parse(sql).unwrap_err().to_string();
            assert!(error.contains(what), "{sql}: {error}");
        }
    }
}
