//! Continuous archives, their milestones, and the targets of restores.

use std::time::Duration;

use stoa_admin::AdminCommand;

use super::backups::{place, quoted};
use super::cluster::positive;
use super::cursor::Cursor;
use crate::statement::archive::{ArchiveStatement, KEEP_UNITS, RestoreTarget};
use crate::{SqlError, Statement};

/// Characters.
const MILESTONE_LENGTH: usize = 255;

/// The statement, if the tokens begin like one of this module. RESTORE is left to [`restore_at`].
pub(super) fn statement(mut cursor: Cursor<'_>) -> Result<Option<Statement>, SqlError> {
    let statement = if cursor.take_two("ALTER", "DATABASE") || cursor.take_two("ALTER", "SCHEMA") {
        let Some(database) = altered_database(&mut cursor) else { return Ok(None) };
        setting(&mut cursor, database)?
    } else if cursor.take_two("CREATE", "MILESTONE") {
        ArchiveStatement::CreateMilestone { name: milestone(&mut cursor)? }
    } else if cursor.take_two("DROP", "MILESTONE") {
        ArchiveStatement::DropMilestone { name: milestone(&mut cursor)?, place: optional_place(&mut cursor)? }
    } else if cursor.take_two("SHOW", "ARCHIVE") || cursor.take_two("SHOW", "ARCHIVES") {
        ArchiveStatement::Show { place: optional_place(&mut cursor)? }
    } else if cursor.take_two("DROP", "ARCHIVE") {
        let name = quoted(&mut cursor, "the name of an archive")?;
        ArchiveStatement::Drop { name, place: place(&mut cursor)?, force: cursor.take("FORCE") }
    } else {
        return Ok(None);
    };
    end(&cursor, statement).map(Some)
}

/// `[d] SET ARCHIVE`.
fn altered_database(cursor: &mut Cursor<'_>) -> Option<String> {
    if cursor.take_two("SET", "ARCHIVE") {
        return Some(String::new());
    }
    cursor.name().ok().filter(|name| !name.is_empty() && cursor.take_two("SET", "ARCHIVE"))
}

/// `TO 'location' [KEEP n unit] | OFF`.
fn setting(cursor: &mut Cursor<'_>, database: String) -> Result<ArchiveStatement, SqlError> {
    if cursor.take("OFF") {
        return Ok(ArchiveStatement::Stop { database });
    }
    if !cursor.take("TO") {
        return Err(cursor.error("expected TO or OFF"));
    }
    let place = quoted(cursor, "a path")?;
    let keep = cursor.take("KEEP").then(|| period(cursor)).transpose()?;
    Ok(ArchiveStatement::Start { database, place, keep })
}

fn period(cursor: &mut Cursor<'_>) -> Result<Duration, SqlError> {
    let number: u32 = positive(cursor)?;
    let unit = KEEP_UNITS.into_iter().find(|(unit, _)| cursor.take(unit) || cursor.take(&format!("{unit}S")));
    let (_, seconds) = unit.ok_or_else(|| cursor.error("expected DAYS, HOURS, MINUTES or SECONDS"))?;
    Ok(Duration::from_secs(u64::from(number) * seconds))
}

fn milestone(cursor: &mut Cursor<'_>) -> Result<String, SqlError> {
    let (at, name) = (cursor.clone(), quoted(cursor, "the name of a milestone")?);
    if name.chars().count() > MILESTONE_LENGTH {
        return Err(at.error(&format!("expected a name of at most {MILESTONE_LENGTH} characters")));
    }
    Ok(name)
}

fn optional_place(cursor: &mut Cursor<'_>) -> Result<Option<String>, SqlError> {
    cursor.peek().map(|_| place(cursor)).transpose()
}

/// `{TIME 'timestamp' | MILESTONE 'name' | LATEST}`, after the AT of a RESTORE.
pub(super) fn restore_at(mut cursor: Cursor<'_>, command: AdminCommand) -> Result<Statement, SqlError> {
    let at = if cursor.take("TIME") {
        RestoreTarget::Time(quoted(&mut cursor, "a timestamp")?)
    } else if cursor.take("MILESTONE") {
        RestoreTarget::Milestone(milestone(&mut cursor)?)
    } else if cursor.take("LATEST") {
        RestoreTarget::Latest
    } else {
        return Err(cursor.error("expected TIME, MILESTONE or LATEST"));
    };
    end(&cursor, ArchiveStatement::Restore { command, at })
}

fn end(cursor: &Cursor<'_>, statement: ArchiveStatement) -> Result<Statement, SqlError> {
    cursor.expect_end()?;
    Ok(Statement::Archive(Box::new(statement)))
}

#[cfg(test)]
mod tests {
    use crate::{Statement, parse};

    #[test]
    fn statements_are_written_as_they_are_read() {
        for sql in [
            "ALTER DATABASE SET ARCHIVE TO '/it''s'",
            "ALTER DATABASE \"set\" SET ARCHIVE TO 's3://b/p' KEEP 36 HOURS",
            "ALTER DATABASE SET ARCHIVE TO 'a' KEEP 1 DAY",
            "ALTER DATABASE \"d\" SET ARCHIVE OFF",
            "CREATE MILESTONE 'a''b'",
            "DROP MILESTONE 'a'",
            "DROP MILESTONE 'a' IN 'b'",
            "SHOW ARCHIVE",
            "SHOW ARCHIVE IN 'b'",
            "DROP ARCHIVE '1-2' IN 'b' FORCE",
            "RESTORE DATABASE FROM 'b' AT LATEST",
            "RESTORE DATABASE \"d\" AS \"e\" FROM 'b' AT TIME '2027-01-01 10:00:00.5'",
            "RESTORE TABLE \"d\".\"t\" AS \"u\" FROM 'b' AT MILESTONE 'm'",
        ] {
            let [Statement::Archive(statement)] = &parse(sql).unwrap()[..] else { panic!("{sql}") };
            assert_eq!(statement.sql(), sql);
        }
    }

    #[test]
    fn wrong_statements_say_what_was_expected() {
        for (sql, what) in [
            ("ALTER DATABASE d SET ARCHIVE 'b'", "expected TO or OFF"),
            ("ALTER DATABASE d SET ARCHIVE TO 'b' KEEP 0 DAYS", "expected a positive number"),
            ("ALTER DATABASE d SET ARCHIVE TO 'b' KEEP 7", "expected DAYS"),
            ("CREATE MILESTONE ''", "expected the name of a milestone"),
            (&format!("CREATE MILESTONE '{}'", "m".repeat(256)), "at most 255"),
            ("RESTORE DATABASE FROM 'b' AT '2027-01-01'", "expected TIME, MILESTONE or LATEST"),
            ("RESTORE DATABASE FROM 'a' IN 'b' AT LATEST", "expected the end"),
            ("RESTORE TABLE t FROM 'a' IN 'b' AT LATEST", "expected the end"),
            ("RESTORE DATABASE FROM 'b' AT LATEST WITH USERS", "expected the end"),
        ] {
            let error = parse(sql).unwrap_err().to_string();
            assert!(error.contains(what), "{sql}: {error}");
        }
    }
}
