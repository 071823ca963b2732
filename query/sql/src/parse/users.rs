//! The statements about users.

use sqlparser::tokenizer::Token;
use stoa_admin::{AdminCommand, Grant, Password, PoolCommand, SESSION, UserCommand};

use super::cursor::{Cursor, is_word};
use super::resource_pools::default_pool;
use crate::{SqlError, Statement};

/// How users log in over the MySQL protocol.
const METHODS: [&str; 2] = ["caching_sha2_password", "mysql_native_password"];

/// `CREATE USER [IF NOT EXISTS] u [IDENTIFIED [WITH method] BY 'password'] [WITH DEFAULT RESOURCE POOL = p]`, behind CREATE USER.
pub(super) fn create(mut cursor: Cursor<'_>) -> Result<Statement, SqlError> {
    let if_not_exists = cursor.take("IF");
    if if_not_exists {
        cursor.expect("NOT")?;
        cursor.expect("EXISTS")?;
    }
    let name = user(&mut cursor)?;
    let (password, method) =
        if cursor.peek().is_none() || is_word(cursor.peek(), "WITH") { Default::default() } else { identified(&mut cursor)? };
    let mut command = UserCommand::Create { name, password, if_not_exists, method };
    if cursor.take("WITH") {
        command = UserCommand::CreateInPool { create: Box::new(command), pool: default_pool(&mut cursor)? };
    }
    end(&cursor, command)
}

/// `DROP USER [IF EXISTS] u`, behind DROP USER.
pub(super) fn drop(mut cursor: Cursor<'_>) -> Result<Statement, SqlError> {
    let if_exists = cursor.take("IF");
    if if_exists {
        cursor.expect("EXISTS")?;
    }
    let name = user(&mut cursor)?;
    end(&cursor, UserCommand::Drop { name, if_exists })
}

/// `ALTER USER u IDENTIFIED [WITH method] BY 'password' | SET DEFAULT RESOURCE POOL = p`, behind ALTER USER.
pub(super) fn alter(mut cursor: Cursor<'_>) -> Result<Statement, SqlError> {
    let name = user(&mut cursor)?;
    if cursor.take("SET") {
        let assign = PoolCommand::Assign { user: name, pool: default_pool(&mut cursor)? };
        return Ok(Statement::Admin(AdminCommand::ResourcePool(assign)));
    }
    let (password, method) = identified(&mut cursor)?;
    end(&cursor, UserCommand::SetPassword { name, password, method })
}

/// `SET PASSWORD FOR u = 'password'`, behind SET PASSWORD.
pub(super) fn set_password(mut cursor: Cursor<'_>) -> Result<Statement, SqlError> {
    cursor.expect("FOR")?;
    let name = user(&mut cursor)?;
    cursor.expect_token(&Token::Eq)?;
    let password = text(&mut cursor)?;
    end(&cursor, UserCommand::SetPassword { name, password, method: String::new() })
}

/// `GRANT privileges ON scope TO u`.
pub(super) fn grant(mut cursor: Cursor<'_>) -> Result<Statement, SqlError> {
    cursor.next();
    let grant = granted(&mut cursor, "TO")?;
    end(&cursor, UserCommand::Grant(grant))
}

/// `REVOKE privileges ON scope FROM u`.
pub(super) fn revoke(mut cursor: Cursor<'_>) -> Result<Statement, SqlError> {
    cursor.next();
    let grant = granted(&mut cursor, "FROM")?;
    end(&cursor, UserCommand::Revoke(grant))
}

/// `SHOW GRANTS [FOR u]`, behind SHOW GRANTS.
pub(super) fn show_grants(mut cursor: Cursor<'_>) -> Result<Statement, SqlError> {
    let user = if cursor.take("FOR") { user(&mut cursor)? } else { String::new() };
    end(&cursor, UserCommand::Grants { user })
}

fn end(cursor: &Cursor<'_>, command: UserCommand) -> Result<Statement, SqlError> {
    cursor.expect_end()?;
    Ok(Statement::Admin(AdminCommand::User(command)))
}

/// The password, and the method of the login if one is named.
fn identified(cursor: &mut Cursor<'_>) -> Result<(Password, String), SqlError> {
    cursor.expect("IDENTIFIED")?;
    let mut method = String::new();
    if cursor.take("WITH") {
        let error = cursor.error("expected caching_sha2_password or mysql_native_password after WITH");
        method = text(cursor).map_or_else(|_| cursor.word(), |name| Ok(name.0.to_lowercase()))?;
        if !METHODS.contains(&method.as_str()) {
            return Err(error);
        }
    }
    cursor.expect("BY")?;
    Ok((text(cursor)?, method))
}

fn text(cursor: &mut Cursor<'_>) -> Result<Password, SqlError> {
    let Some(Token::SingleQuotedString(text) | Token::DoubleQuotedString(text)) = cursor.peek() else {
        return Err(cursor.error("expected a password in quotes"));
    };
    cursor.next();
    Ok(Password(text.clone()))
}

/// `u`, `'u'`, `u@'%'`: users may come from any host.
pub(super) fn user(cursor: &mut Cursor<'_>) -> Result<String, SqlError> {
    let mut name = match cursor.peek() {
        Some(Token::SingleQuotedString(text) | Token::DoubleQuotedString(text)) => {
            cursor.next();
            text.clone()
        }
        _ => cursor.name()?,
    };
    // An unquoted word takes the sign along.
    let of_host = name.ends_with('@') || cursor.take_token(&Token::AtSign);
    if of_host {
        name.truncate(name.trim_end_matches('@').len());
        let any = matches!(cursor.peek(), Some(Token::SingleQuotedString(host) | Token::DoubleQuotedString(host)) if host == "%");
        if !any {
            return Err(cursor.error("host-specific users are not supported: expected '%'"));
        }
        cursor.next();
    }
    Ok(name)
}

fn granted(cursor: &mut Cursor<'_>, towards: &str) -> Result<Grant, SqlError> {
    let mut privileges = Vec::new();
    if cursor.take("ALL") {
        cursor.take("PRIVILEGES");
    } else {
        loop {
            privileges.push(cursor.peek_word().ok_or_else(|| cursor.error("expected a privilege"))?);
            cursor.next();
            if !cursor.take_token(&Token::Comma) {
                break;
            }
        }
    }
    cursor.expect("ON")?;
    cursor.take("TABLE");
    let (database, table) = scope(cursor)?;
    cursor.expect(towards)?;
    Ok(Grant { privileges, database, table, user: user(cursor)? })
}

/// `*.*`, `*`, `database.*`, `database.table`, `table`: database and table of a [`Grant`].
fn scope(cursor: &mut Cursor<'_>) -> Result<(String, String), SqlError> {
    let all = String::new;
    if cursor.take_token(&Token::Mul) {
        if cursor.take_token(&Token::Period) {
            cursor.expect_token(&Token::Mul)?;
            return Ok((all(), all()));
        }
        return Ok((SESSION.to_owned(), all()));
    }
    let first = cursor.word()?;
    if !cursor.take_token(&Token::Period) {
        return Ok((all(), first));
    }
    if cursor.take_token(&Token::Mul) {
        return Ok((first, all()));
    }
    Ok((first, cursor.name()?))
}

#[cfg(test)]
mod tests {
    use stoa_admin::{AdminCommand, Grant, Password, UserCommand};

    use crate::{Statement, parse};

    fn one(sql: &str) -> UserCommand {
        match parse(sql).unwrap().pop() {
            Some(Statement::Admin(AdminCommand::User(command))) => command,
            other => panic!("{sql}: {other:?}"),
        }
    }

    #[test]
    fn statements_about_users() {
        let create = |name: &str, password: &str, if_not_exists| UserCommand::Create {
            name: name.into(),
            password: Password(password.into()),
            if_not_exists,
            method: String::new(),
        };
        assert!(one("CREATE USER ada IDENTIFIED BY 'x y'") == create("ada", "x y", false));
        assert!(one("CREATE USER IF NOT EXISTS 'Ada'@'%'") == create("Ada", "", true));
        assert!(one("CREATE USER ada@'%'") == create("ada", "", false));
        assert!(one("DROP USER ada") == UserCommand::Drop { name: "ada".into(), if_exists: false });
        let with =
            |method: &str| UserCommand::SetPassword { name: "ada".into(), password: Password("z".into()), method: method.into() };
        let password = with("");
        assert!(one("ALTER USER ada IDENTIFIED WITH 'Mysql_Native_Password' BY 'z'") == with("mysql_native_password"));
        assert!(one("ALTER USER ada IDENTIFIED WITH caching_sha2_password BY 'z'") == with("caching_sha2_password"));
        assert!(one("SET PASSWORD FOR 'ada'@'%' = 'z'") == password && one("ALTER USER ada IDENTIFIED BY 'z'") == password);
        let grant = |privileges: &[&str], database: &str, table: &str| Grant {
            privileges: privileges.iter().map(|p| (*p).to_owned()).collect(),
            database: database.into(),
            table: table.into(),
            user: "ada".into(),
        };
        assert!(one("GRANT ALL PRIVILEGES ON *.* TO ada") == UserCommand::Grant(grant(&[], "", "")));
        assert!(one("GRANT select, INSERT ON d.t TO ada") == UserCommand::Grant(grant(&["SELECT", "INSERT"], "d", "t")));
        assert!(one("REVOKE DROP ON d.* FROM 'ada'") == UserCommand::Revoke(grant(&["DROP"], "d", "")));
        assert!(one("GRANT SELECT ON t TO ada") == UserCommand::Grant(grant(&["SELECT"], "", "t")));
        assert!(one("GRANT SELECT ON * TO ada") == UserCommand::Grant(grant(&["SELECT"], "*", "")));
        assert!(one("SHOW GRANTS FOR ada") == UserCommand::Grants { user: "ada".into() });
        assert!(one("SHOW USERS") == UserCommand::List);
    }

    #[test]
    fn passwords_are_not_shown() {
        assert!(!format!("{:?}", one("CREATE USER ada IDENTIFIED BY 'secret'")).contains("secret"));
    }

    #[test]
    fn wrong_statements_about_users_report_the_position() {
        for (sql, what) in [
            ("CREATE USER ada IDENTIFIED BY secret", "expected a password in quotes"),
            ("CREATE USER ada@'10.0.0.1'", "host-specific users are not supported"),
            ("CREATE USER ada IDENTIFIED WITH sha256_password BY 'x'", "expected caching_sha2_password or mysql_native_password"),
            ("GRANT ON t TO ada", "expected ON"),
            ("GRANT SELECT ON t FROM ada", "expected TO"),
            ("REVOKE SELECT ON t FROM", "expected a name"),
        ] {
            let error = parse(sql).unwrap_err().to_string();
            assert!(error.contains(what), "{sql}: {error}");
        }
    }
}
