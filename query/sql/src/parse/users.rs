//! The statements about users, roles and privileges. Those of the first release become commands, which every node can run.

use sqlparser::tokenizer::Token;
use stoa_admin::{Password, SESSION};

use super::cursor::{Cursor, is_word};
use super::resource_pools::default_pool;
use crate::statement::accounts::{AccountOptions, AccountStatement, Identified, Privileges, Roles, UserClause};
use crate::{SqlError, Statement};

/// How users log in over the MySQL protocol.
const METHODS: [&str; 2] = ["caching_sha2_password", "mysql_native_password"];

/// Most entries of one list, which bounds the work of a statement.
const MAX_LISTED: usize = 4096;

/// MySQL's limits other than MAX_USER_CONNECTIONS.
const HOURLY_LIMITS: [&str; 3] = ["MAX_QUERIES_PER_HOUR", "MAX_UPDATES_PER_HOUR", "MAX_CONNECTIONS_PER_HOUR"];

type Parsed<T> = Result<T, SqlError>;

/// `CREATE USER [IF NOT EXISTS] u [IDENTIFIED ...], ... [options]`, after CREATE USER.
pub(super) fn create(mut cursor: Cursor<'_>) -> Parsed<Statement> {
    let if_not_exists = if_not_exists(&mut cursor)?;
    let users = list(&mut cursor, |cursor| {
        let name = Some(user(cursor)?);
        Ok(UserClause { name, identified: Some(identified(cursor)?.unwrap_or_default()), retains: None })
    })?;
    let options = options(&mut cursor)?;
    end(&cursor, AccountStatement::CreateUsers(users, options, if_not_exists))
}

/// `DROP USER [IF EXISTS] u, ...`, after DROP USER.
pub(super) fn drop(mut cursor: Cursor<'_>) -> Parsed<Statement> {
    let (if_exists, names) = (cursor.take_two("IF", "EXISTS"), list(&mut cursor, user)?);
    end(&cursor, AccountStatement::DropUsers(names, if_exists))
}

/// `CREATE ROLE [IF NOT EXISTS] r, ...`, after CREATE ROLE.
pub(super) fn create_roles(mut cursor: Cursor<'_>) -> Parsed<Statement> {
    let (if_not_exists, names) = (if_not_exists(&mut cursor)?, list(&mut cursor, user)?);
    end(&cursor, AccountStatement::CreateRoles(names, if_not_exists))
}

/// `DROP ROLE [IF EXISTS] r, ...`, after DROP ROLE.
pub(super) fn drop_roles(mut cursor: Cursor<'_>) -> Parsed<Statement> {
    let (if_exists, names) = (cursor.take_two("IF", "EXISTS"), list(&mut cursor, user)?);
    end(&cursor, AccountStatement::DropRoles(names, if_exists))
}

/// `ALTER USER [IF EXISTS] u [IDENTIFIED ... [RETAIN CURRENT PASSWORD] | DISCARD OLD PASSWORD], ... [options]`, after ALTER USER.
pub(super) fn alter(mut cursor: Cursor<'_>) -> Parsed<Statement> {
    let if_exists = cursor.take_two("IF", "EXISTS");
    let users = list(&mut cursor, |cursor| {
        let (name, identified) = (user_or_current(cursor)?, identified(cursor)?);
        let retains = match identified {
            Some(_) => retains(cursor)?,
            None if cursor.take_two("DISCARD", "OLD") => cursor.expect("PASSWORD").map(|()| Some(false))?,
            None => None,
        };
        Ok(UserClause { name, identified, retains })
    })?;
    if cursor.peek().is_none() && users.iter().all(|user| user.identified.is_none() && user.retains.is_none()) {
        return Err(cursor.error("expected IDENTIFIED or an account option"));
    }
    let options = options(&mut cursor)?;
    end(&cursor, AccountStatement::AlterUsers(users, options, if_exists))
}

/// `SET PASSWORD [FOR u] = 'password' [RETAIN CURRENT PASSWORD]`, after SET PASSWORD.
pub(super) fn set_password(mut cursor: Cursor<'_>) -> Parsed<Statement> {
    let name = if cursor.take("FOR") { user_or_current(&mut cursor)? } else { None };
    cursor.expect_token(&Token::Eq)?;
    let identified = Some(Identified { secret: text(&mut cursor)?, ..Identified::default() });
    let users = vec![UserClause { name, identified, retains: retains(&mut cursor)? }];
    end(&cursor, AccountStatement::AlterUsers(users, AccountOptions::default(), false))
}

/// `SET ROLE DEFAULT | NONE | ALL [EXCEPT r, ...] | r, ...`, after SET ROLE.
pub(super) fn set_role(mut cursor: Cursor<'_>) -> Parsed<Statement> {
    let roles = if cursor.take("DEFAULT") { None } else { Some(roles(&mut cursor)?) };
    end(&cursor, AccountStatement::SetRole(roles))
}

/// `SET DEFAULT ROLE NONE | ALL | r, ... TO u, ...`, after SET DEFAULT.
pub(super) fn set_default_role(mut cursor: Cursor<'_>) -> Parsed<Statement> {
    cursor.expect("ROLE")?;
    let options = AccountOptions { default_roles: Some(roles(&mut cursor)?), ..AccountOptions::default() };
    cursor.expect("TO")?;
    let users = list(&mut cursor, |cursor| Ok(UserClause { name: user_or_current(cursor)?, ..UserClause::default() }))?;
    end(&cursor, AccountStatement::AlterUsers(users, options, false))
}

/// `GRANT privileges ON scope TO u, ... [WITH GRANT OPTION]` or `GRANT r, ... TO u, ... [WITH ADMIN OPTION]`.
pub(super) fn grant(mut cursor: Cursor<'_>) -> Parsed<Statement> {
    cursor.next();
    let roles = (!has_object(&cursor)).then(|| list(&mut cursor, user)).transpose()?;
    let privileges = if roles.is_some() { Privileges::default() } else { privileges(&mut cursor)? };
    cursor.expect("TO")?;
    let grantees = list(&mut cursor, user)?;
    let has_option = cursor.take("WITH");
    if has_option {
        cursor.expect(if roles.is_some() { "ADMIN" } else { "GRANT" })?;
        cursor.expect("OPTION")?;
    }
    match roles {
        Some(roles) => end(&cursor, AccountStatement::GrantRoles(roles, grantees, has_option)),
        None => end(&cursor, AccountStatement::Grant(privileges, grantees, has_option)),
    }
}

/// `REVOKE [IF EXISTS] privileges ON scope | r, ... | ALL [PRIVILEGES], GRANT OPTION FROM u, ...`.
pub(super) fn revoke(mut cursor: Cursor<'_>) -> Parsed<Statement> {
    cursor.next();
    let if_exists = cursor.take_two("IF", "EXISTS");
    let from = |cursor: &mut Cursor<'_>| cursor.expect("FROM").and_then(|()| list(cursor, user));
    let statement = if has_object(&cursor) {
        AccountStatement::Revoke(privileges(&mut cursor)?, from(&mut cursor)?, if_exists)
    } else if cursor.take("ALL") {
        cursor.take("PRIVILEGES");
        if !(cursor.take_token(&Token::Comma) && cursor.take_two("GRANT", "OPTION")) {
            return Err(cursor.error("expected ON, or a comma and GRANT OPTION"));
        }
        AccountStatement::RevokeEverything(from(&mut cursor)?)
    } else {
        AccountStatement::RevokeRoles(list(&mut cursor, user)?, from(&mut cursor)?, if_exists)
    };
    end(&cursor, statement)
}

/// `SHOW GRANTS [FOR u [USING r, ...]]`, after SHOW GRANTS.
pub(super) fn show_grants(mut cursor: Cursor<'_>) -> Parsed<Statement> {
    let name = if cursor.take("FOR") { user_or_current(&mut cursor)? } else { None };
    let using = if cursor.take("USING") { list(&mut cursor, user)? } else { vec![] };
    end(&cursor, AccountStatement::ShowGrants(name.filter(|name| !name.is_empty()), using))
}

/// `SHOW CREATE USER u`, after USER.
pub(super) fn show_create(mut cursor: Cursor<'_>) -> Parsed<Statement> {
    let name = user_or_current(&mut cursor)?;
    end(&cursor, AccountStatement::ShowCreateUser(name))
}

fn end(cursor: &Cursor<'_>, statement: AccountStatement) -> Parsed<Statement> {
    cursor.expect_end()?;
    Ok(statement.as_command().map_or_else(|| Statement::Accounts(Box::new(statement)), Statement::Admin))
}

fn list<'a, T>(cursor: &mut Cursor<'a>, mut item: impl FnMut(&mut Cursor<'a>) -> Parsed<T>) -> Parsed<Vec<T>> {
    let mut items = vec![item(cursor)?];
    while cursor.take_token(&Token::Comma) {
        if items.len() == MAX_LISTED {
            return Err(SqlError::at(format!("a list may have at most {MAX_LISTED} entries here"), cursor.place()));
        }
        items.push(item(cursor)?);
    }
    Ok(items)
}

fn if_not_exists(cursor: &mut Cursor<'_>) -> Parsed<bool> {
    if cursor.take("IF") { cursor.expect("NOT").and_then(|()| cursor.expect("EXISTS")).map(|()| true) } else { Ok(false) }
}

fn retains(cursor: &mut Cursor<'_>) -> Parsed<Option<bool>> {
    if cursor.take_two("RETAIN", "CURRENT") { cursor.expect("PASSWORD").map(|()| Some(true)) } else { Ok(None) }
}

fn roles(cursor: &mut Cursor<'_>) -> Parsed<Roles> {
    if cursor.take("ALL") {
        return Ok(Roles::AllExcept(if cursor.take("EXCEPT") { list(cursor, user)? } else { vec![] }));
    }
    Ok(Roles::Named(if cursor.take("NONE") { vec![] } else { list(cursor, user)? }))
}

/// Of MySQL's further options, only those that ask for nothing are accepted.
fn options(cursor: &mut Cursor<'_>) -> Parsed<AccountOptions> {
    let mut options = AccountOptions::default();
    while let Some(word) = cursor.peek_word() {
        let place = cursor.place();
        let unsupported = |what: &str| Err(SqlError::unsupported(what).placed(place));
        match word.as_str() {
            "DEFAULT" if cursor.take_two("DEFAULT", "ROLE") => options.default_roles = Some(roles(cursor)?),
            "DEFAULT" => options.pool = Some(default_pool(cursor)?),
            "WITH" | "SET" if cursor.peek_at(1).is_some() => cursor.expect(&word)?,
            "MAX_USER_CONNECTIONS" => options.max_connections = Some(limit(cursor)?),
            "ACCOUNT" if cursor.take_two("ACCOUNT", "LOCK") => options.is_locked = Some(true),
            "ACCOUNT" if cursor.take_two("ACCOUNT", "UNLOCK") => options.is_locked = Some(false),
            "REQUIRE" if cursor.take_two("REQUIRE", "NONE") => {}
            "PASSWORD" if cursor.take_two("PASSWORD", "EXPIRE") => {
                if !cursor.take("NEVER") && !cursor.take("DEFAULT") {
                    return unsupported("password expiry");
                }
            }
            hourly if HOURLY_LIMITS.contains(&hourly) => {
                if limit(cursor)? != 0 {
                    return unsupported(hourly);
                }
            }
            "REQUIRE" | "REPLACE" | "PASSWORD" | "FAILED_LOGIN_ATTEMPTS" | "PASSWORD_LOCK_TIME" | "COMMENT" | "ATTRIBUTE" => {
                return unsupported(&format!("the account option {word}"));
            }
            _ => break,
        }
    }
    Ok(options)
}

/// The number after the name of a limit.
fn limit(cursor: &mut Cursor<'_>) -> Parsed<u32> {
    cursor.next();
    let number = if let Some(Token::Number(digits, _)) = cursor.peek() { digits.parse().ok() } else { None };
    let number = number.ok_or_else(|| cursor.error("expected an integer from 0 to 4294967295"))?;
    cursor.next();
    Ok(number)
}

fn identified(cursor: &mut Cursor<'_>) -> Parsed<Option<Identified>> {
    if !cursor.take("IDENTIFIED") {
        return Ok(None);
    }
    let mut method = String::new();
    if cursor.take("WITH") {
        let error = cursor.error("expected caching_sha2_password or mysql_native_password after WITH");
        method = text(cursor).map_or_else(|_| cursor.word(), |name| Ok(name.0.to_lowercase()))?;
        if !METHODS.contains(&method.as_str()) {
            return Err(error);
        }
    }
    let is_hash = !method.is_empty() && cursor.take("AS");
    if !is_hash {
        cursor.expect("BY")?;
    }
    Ok(Some(Identified { method, secret: text(cursor)?, is_hash }))
}

fn text(cursor: &mut Cursor<'_>) -> Parsed<Password> {
    let Some(Token::SingleQuotedString(text) | Token::DoubleQuotedString(text)) = cursor.peek() else {
        return Err(cursor.error("expected a password in quotes"));
    };
    cursor.next();
    Ok(Password(text.clone()))
}

/// `None` for `CURRENT_USER`, `CURRENT_USER()` and `USER()`.
fn user_or_current(cursor: &mut Cursor<'_>) -> Parsed<Option<String>> {
    let is_call = cursor.peek_at(1) == Some(&Token::LParen);
    if !(cursor.take("CURRENT_USER") || is_call && cursor.take("USER")) {
        return user(cursor).map(Some);
    }
    if cursor.take_token(&Token::LParen) {
        cursor.expect_token(&Token::RParen)?;
    }
    Ok(None)
}

/// `u`, `'u'`, `u@'%'`: users may come from any host.
pub(super) fn user(cursor: &mut Cursor<'_>) -> Parsed<String> {
    let mut name = match cursor.peek() {
        Some(Token::SingleQuotedString(text) | Token::DoubleQuotedString(text)) => {
            cursor.next();
            text.clone()
        }
        _ => cursor.name()?,
    };
    // An unquoted word takes the sign along.
    let of_host = name.ends_with('@') || cursor.take_token(&Token::AtSign) || cursor.take("@");
    if of_host {
        name.truncate(name.trim_end_matches('@').len());
        let host = match cursor.peek() {
            Some(Token::SingleQuotedString(host) | Token::DoubleQuotedString(host)) => host.as_str(),
            Some(Token::Word(host)) => host.value.as_str(),
            _ => "",
        };
        if host != "%" {
            return Err(cursor.error("host-specific users are not supported: expected '%'"));
        }
        cursor.next();
    } else if matches!(cursor.peek(), Some(Token::Placeholder(host)) if host == "@%") {
        cursor.next();
    }
    Ok(name)
}

/// Whether a GRANT or REVOKE is about privileges instead of roles.
fn has_object(cursor: &Cursor<'_>) -> bool {
    cursor.rest().iter().any(|token| is_word(Some(&token.token), "ON"))
}

fn privileges(cursor: &mut Cursor<'_>) -> Parsed<Privileges> {
    let named = if cursor.take("ALL") {
        cursor.take("PRIVILEGES");
        vec![]
    } else {
        list(cursor, privilege)?
    };
    cursor.expect("ON")?;
    // A table can have the name of a kind.
    let has_kind =
        matches!(cursor.peek_at(1), Some(Token::Word(_))) && !["TO", "FROM"].iter().any(|word| is_word(cursor.peek_at(1), word));
    if has_kind && is_word(cursor.peek(), "PROCEDURE") {
        return Err(SqlError::unsupported("a privilege on a procedure").placed(cursor.place()));
    }
    let is_function = !cursor.take("TABLE") && has_kind && cursor.take("FUNCTION");
    let (database, object) = scope(cursor)?;
    if is_function && object.is_empty() {
        return Err(cursor.error("expected the name of a function"));
    }
    Ok(Privileges { named, database, object, is_function })
}

/// The words of a privilege, and its columns.
fn privilege(cursor: &mut Cursor<'_>) -> Parsed<(String, Vec<String>)> {
    let (mut words, mut columns) = (vec![], vec![]);
    while let Some(word) = cursor.peek_word().filter(|word| word != "ON" && word != "(") {
        words.push(word);
        cursor.next();
    }
    if words.is_empty() {
        return Err(cursor.error("expected a privilege"));
    }
    if cursor.take_token(&Token::LParen) {
        columns = list(cursor, Cursor::name)?;
        cursor.expect_token(&Token::RParen)?;
    }
    Ok((words.join(" "), columns))
}

/// `*.*`, `*`, `database.*`, `database.table`, `table`: database and object of [`Privileges`].
fn scope(cursor: &mut Cursor<'_>) -> Parsed<(String, String)> {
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
            ("GRANT ON t TO ada", "expected a privilege"),
            ("ALTER USER ada PASSWORD EXPIRE", "password expiry"),
            ("CREATE USER ada WITH MAX_USER_CONNECTIONS -1", "expected an integer"),
            ("GRANT r TO ada WITH GRANT OPTION", "expected ADMIN"),
            ("GRANT SELECT ON t FROM ada", "expected TO"),
            ("REVOKE SELECT ON t FROM", "expected a name"),
        ] {
            let error = parse(sql).unwrap_err().to_string();
            assert!(error.contains(what), "{sql}: {error}");
        }
    }
}
