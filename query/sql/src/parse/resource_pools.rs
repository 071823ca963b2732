//! Statements about resource pools, in SingleStore's syntax.

use sqlparser::tokenizer::Token;
use stoa_admin::{AdminCommand, PoolCommand, PoolSetting};
use stoa_error::Cause;

use super::cursor::Cursor;
use crate::{SqlError, Statement};

/// `CREATE | ALTER | DROP RESOURCE POOL` and `SHOW RESOURCE POOLS`.
pub(super) fn statement(mut cursor: Cursor<'_>) -> Result<Statement, SqlError> {
    let verb = cursor.word()?;
    cursor.expect("RESOURCE")?;
    cursor.expect(if verb == "show" { "POOLS" } else { "POOL" })?;
    let command = match verb.as_str() {
        "create" => {
            let if_not_exists = cursor.take_two("IF", "NOT");
            if if_not_exists {
                cursor.expect("EXISTS")?;
            }
            let name = name(&mut cursor)?;
            let settings = if cursor.take("WITH") { settings(&mut cursor)? } else { vec![] };
            Some(PoolCommand::Create { name, if_not_exists, settings })
        }
        "alter" => {
            let name = name(&mut cursor)?;
            cursor.expect("SET")?;
            Some(PoolCommand::Alter { name, settings: settings(&mut cursor)? })
        }
        "drop" => Some(PoolCommand::Drop { if_exists: cursor.take_two("IF", "EXISTS"), name: name(&mut cursor)? }),
        _ => None,
    };
    cursor.expect_end()?;
    Ok(Statement::Admin(command.map_or(AdminCommand::ResourcePools, AdminCommand::ResourcePool)))
}

/// `DEFAULT RESOURCE POOL [=] name`, at the end of a statement.
pub(super) fn default_pool(cursor: &mut Cursor<'_>) -> Result<String, SqlError> {
    ["DEFAULT", "RESOURCE", "POOL"].iter().try_for_each(|word| cursor.expect(word))?;
    cursor.take_token(&Token::Eq);
    let name = name(cursor)?;
    cursor.expect_end().map(|()| name)
}

fn name(cursor: &mut Cursor<'_>) -> Result<String, SqlError> {
    Ok(super::set::name(cursor)?.to_lowercase())
}

fn settings(cursor: &mut Cursor<'_>) -> Result<Vec<(PoolSetting, Option<u32>)>, SqlError> {
    let mut settings = vec![];
    loop {
        let (place, word) = (cursor.place(), cursor.word()?.to_uppercase());
        let Some(setting) = PoolSetting::ALL.into_iter().find(|setting| setting.name().eq_ignore_ascii_case(&word)) else {
            let valid = PoolSetting::ALL.map(PoolSetting::name).join(", ").to_uppercase();
            let message = format!("resource pool setting {word} is not supported: valid settings are {valid}");
            return Err(SqlError::at(message, place).because(Cause::NotSupported));
        };
        if settings.iter().any(|(earlier, _)| *earlier == setting) {
            return Err(SqlError::at(format!("{word} is specified more than once"), place));
        }
        cursor.take_token(&Token::Eq);
        let value = if let Some(Token::Number(digits, _)) = cursor.peek() { digits.parse().ok() } else { None };
        if value.is_some() {
            cursor.next();
        } else if !cursor.take("NULL") {
            return Err(cursor.error(&format!("expected an unsigned 32-bit integer or NULL for {word}")));
        }
        settings.push((setting, value));
        if !cursor.take_token(&Token::Comma) && cursor.peek().is_none() {
            return Ok(settings);
        }
    }
}
