//! Clauses with expressions: defaults, numbers, generated columns, CHECK.

use sqlparser::tokenizer::{Location, Token};
use stoa_functions::internal::mysql::is_year;
use stoa_plan::{DataType, Literal};

use super::cursor::is_word;
use super::{Cursor, sequence};
use crate::dialect::StoredSql;
use crate::sequence_calls::{NumberCall, call_at};
use crate::token::Lines;
use crate::{Check, ColumnDef, Computed, CreateSequence, SqlError};

/// Takes a clause about the value of a column, if one is next.
pub(super) fn option(cursor: &mut Cursor<'_>, column: &mut ColumnDef, lines: &Lines<'_>) -> Result<bool, SqlError> {
    let place = cursor.place();
    // ON UPDATE may precede DEFAULT.
    let only_renews = |computed: &mut Computed| *computed == with_on_update("NULL");
    if is_word(cursor.peek(), "DEFAULT") && column.computed.take_if(only_renews).is_some() {
        cursor.next();
        default(cursor, column, lines)?;
        return renew_on_update(column, place).map(|()| true);
    }
    // SERIAL implies it.
    if let Some(Computed::Numbered { sequence, zero }) = &mut column.computed
        && *sequence == CreateSequence::default()
        && cursor.take("AUTO_INCREMENT")
    {
        *zero = true;
        return Ok(true);
    }
    let has_value = column.default.is_some() || column.computed.is_some();
    if cursor.take("DEFAULT") {
        default(cursor, column, lines)?;
    } else if cursor.take("AUTO_INCREMENT") || cursor.take("AUTOINCREMENT") {
        number(column, CreateSequence::default(), true).map_err(|message| SqlError::at(message, place))?;
    } else if is_word(cursor.peek(), "AS") && cursor.peek_at(1) == Some(&Token::LParen) {
        cursor.next();
        column.computed = Some(generated(cursor, lines)?);
    } else if cursor.take("GENERATED") {
        let always = cursor.take("ALWAYS");
        if !always {
            cursor.expect("BY")?;
            cursor.expect("DEFAULT")?;
        }
        cursor.expect("AS")?;
        if always && cursor.peek() == Some(&Token::LParen) {
            column.computed = Some(generated(cursor, lines)?);
        } else {
            cursor.expect("IDENTITY")?;
            number(column, identity(cursor)?, false).map_err(|message| SqlError::at(message, place))?;
        }
    } else {
        return Ok(false);
    }
    if has_value {
        return Err(SqlError::at(format!("column '{}' has multiple default or generation clauses", column.name), place));
    }
    Ok(true)
}

/// `(expression) [STORED | VIRTUAL | PERSISTED]`: the values are stored in any case.
fn generated(cursor: &mut Cursor<'_>, lines: &Lines<'_>) -> Result<Computed, SqlError> {
    let expression = in_parentheses(cursor, lines)?;
    if cursor.take("VIRTUAL") {
        return Ok(Computed::Generated(StoredSql { is_virtual: true, ..StoredSql::decode(&expression) }.encode()));
    }
    let _ = cursor.take("STORED") || cursor.take("PERSISTED") || cursor.take("PERSISTENT");
    Ok(Computed::Generated(expression))
}

/// SingleStore's `c AS expression PERSISTED type`, behind the name.
pub(super) fn before_type(cursor: &mut Cursor<'_>, lines: &Lines<'_>) -> Result<Option<Computed>, SqlError> {
    if !cursor.take("AS") {
        return Ok(None);
    }
    let mut ahead = cursor.clone();
    if ahead.expression().is_ok_and(|expr| !matches!(expr, sqlparser::ast::Expr::Nested(_))) && ahead.take("PERSISTED") {
        let expression = any_text(cursor, lines)?;
        *cursor = ahead;
        return Ok(Some(Computed::Generated(expression)));
    }
    generated(cursor, lines).map(Some)
}

/// The text of an expression in parentheses, without them.
fn in_parentheses(cursor: &mut Cursor<'_>, lines: &Lines<'_>) -> Result<String, SqlError> {
    cursor.expect_token(&Token::LParen)?;
    let text = any_text(cursor, lines)?;
    cursor.expect_token(&Token::RParen)?;
    Ok(text)
}

/// Whether CONSTRAINT is next, and not as the name of a column.
pub(super) fn is_constraint(cursor: &Cursor<'_>) -> bool {
    const KINDS: [&str; 4] = ["CHECK", "PRIMARY", "UNIQUE", "FOREIGN"];
    let is_kind = |ahead: usize| KINDS.iter().any(|kind| is_word(cursor.peek_at(ahead), kind));
    is_word(cursor.peek(), "CONSTRAINT") && (is_kind(1) || is_kind(2))
}

/// `[CONSTRAINT [name]] CHECK (condition)`, if it is next.
pub(super) fn check(cursor: &mut Cursor<'_>, lines: &Lines<'_>) -> Result<Option<Check>, SqlError> {
    let is_check = |ahead: usize| is_word(cursor.peek_at(ahead), "CHECK") && cursor.peek_at(ahead + 1) == Some(&Token::LParen);
    let named = is_word(cursor.peek(), "CONSTRAINT");
    let name = match (named, is_check(0), is_check(1), is_check(2)) {
        (false, true, ..) => None,
        (true, _, true, _) => {
            cursor.next();
            None
        }
        (true, _, _, true) => {
            cursor.next();
            Some(cursor.name()?)
        }
        _ => return Ok(None),
    };
    cursor.expect("CHECK")?;
    let condition = in_parentheses(cursor, lines)?;
    if is_word(cursor.peek(), "NOT") && is_word(cursor.peek_at(1), "ENFORCED") {
        return Err(cursor.error("NOT ENFORCED is not supported for CHECK constraints"));
    }
    cursor.take("ENFORCED");
    Ok(Some(Check { name, condition }))
}

/// An expression, as text.
pub(super) fn any_text(cursor: &mut Cursor<'_>, lines: &Lines<'_>) -> Result<String, SqlError> {
    let tokens = cursor.rest();
    cursor.expression()?;
    Ok(super::collations::stored_expression(lines, &tokens[..tokens.len() - cursor.rest().len()]))
}

/// What follows SET DEFAULT, as text.
pub(super) fn default_text(cursor: &mut Cursor<'_>, lines: &Lines<'_>) -> Result<String, SqlError> {
    let tokens = cursor.rest();
    cursor.operand()?;
    Ok(super::collations::stored_expression(lines, &tokens[..tokens.len() - cursor.rest().len()]))
}

/// What follows DEFAULT: a constant is computed at once.
fn default(cursor: &mut Cursor<'_>, column: &mut ColumnDef, lines: &Lines<'_>) -> Result<(), SqlError> {
    let (place, tokens) = (cursor.place(), cursor.rest());
    if let Some((NumberCall::Next(name), length)) = call_at(tokens) {
        for _ in 0..length {
            cursor.next();
        }
        let sequence = CreateSequence { name, ..CreateSequence::default() };
        column.computed = Some(Computed::Numbered { sequence, zero: false });
        return Ok(());
    }
    let value = super::collations::default_value(cursor, column)?;
    let text = super::collations::stored_expression(lines, &tokens[..tokens.len() - cursor.rest().len()]);
    column.default = lines.constant(&value, column.ty).map_err(|error| error.placed(place))?;
    // A YEAR was read as a SMALLINT, which loses the difference between `'0'` and 0.
    let is_zero_year = is_year(&column.ty.to_arrow(), &column.sql_type) && column.default == Some(stoa_plan::Value::Int(0));
    // A TIMESTAMPTZ was read in UTC. It keeps its text, which the session reads again in its own zone.
    let is_zoned = column.ty.contains(&|ty| ty == DataType::Instant) && column.default != Some(stoa_plan::Value::Null);
    column.computed = (column.default.is_none() || is_zoned || is_zero_year).then_some(Computed::Default(text));
    Ok(())
}

/// What follows ON UPDATE: the current time. It is kept behind the default.
pub(super) fn on_update(cursor: &mut Cursor<'_>, column: &mut ColumnDef) -> Result<(), SqlError> {
    let place = cursor.place();
    let names = ["CURRENT_TIMESTAMP", "NOW", "LOCALTIMESTAMP", "LOCALTIME"];
    if !names.into_iter().any(|name| cursor.take(name)) {
        return Err(cursor.error("expected CURRENT_TIMESTAMP"));
    }
    if cursor.take_token(&Token::LParen) {
        if matches!(cursor.peek(), Some(Token::Number(..))) {
            cursor.next();
        }
        cursor.expect_token(&Token::RParen)?;
    }
    renew_on_update(column, place)
}

fn renew_on_update(column: &mut ColumnDef, place: Location) -> Result<(), SqlError> {
    let default = match (&column.computed, column.default.take()) {
        (Some(Computed::Default(text)), _) => text.clone(),
        (None, None) => "NULL".to_owned(),
        (None, Some(value)) => {
            let literal = crate::literal_tokens::literal(&Literal { ty: column.ty, value });
            let tokens =
                literal.ok_or_else(|| SqlError::at("the DEFAULT of this column cannot be written as a literal", place))?;
            tokens.iter().map(ToString::to_string).collect::<Vec<_>>().join(" ")
        }
        (Some(_), _) => {
            return Err(SqlError::at(format!("column '{}' has multiple default or generation clauses", column.name), place));
        }
    };
    if !matches!(column.ty, DataType::Date | DataType::Time | DataType::Timestamp | DataType::Instant) {
        return Err(SqlError::at(
            format!("ON UPDATE CURRENT_TIMESTAMP is not valid for the type of column '{}'", column.name),
            place,
        ));
    }
    column.computed = Some(with_on_update(&default));
    Ok(())
}

fn with_on_update(default: &str) -> Computed {
    Computed::Default(StoredSql { on_update: true, ..StoredSql::decode(default) }.encode())
}

/// Makes a column one that is numbered.
fn number(column: &mut ColumnDef, sequence: CreateSequence, zero: bool) -> Result<(), String> {
    if !column.ty.is_integer() && !matches!(column.ty, DataType::Decimal { .. }) {
        return Err(format!("auto-increment column '{}' must be an integer, not {}", column.name, column.column_type()));
    }
    column.nullable = false;
    column.computed = Some(Computed::Numbered { sequence, zero });
    Ok(())
}

/// `(START WITH 1 INCREMENT BY 1 ...)`, if it is there.
pub(super) fn identity(cursor: &mut Cursor<'_>) -> Result<CreateSequence, SqlError> {
    let mut found = CreateSequence::default();
    if cursor.take_token(&Token::LParen) {
        while sequence::option(cursor, &mut found)? {}
        cursor.expect_token(&Token::RParen)?;
    }
    Ok(found)
}

/// PostgreSQL's types of numbered columns; none of them has a form of its own here.
pub(super) fn serial(cursor: &mut Cursor<'_>) -> Option<(DataType, &'static str)> {
    const TYPES: [(&str, DataType, &str); 6] = [
        ("SERIAL", DataType::Int32, "INT"),
        ("SERIAL4", DataType::Int32, "INT"),
        ("BIGSERIAL", DataType::Int64, "BIGINT"),
        ("SERIAL8", DataType::Int64, "BIGINT"),
        ("SMALLSERIAL", DataType::Int16, "SMALLINT"),
        ("SERIAL2", DataType::Int16, "SMALLINT"),
    ];
    let (_, ty, name) = TYPES.iter().find(|(word, ..)| is_word(cursor.peek(), word))?;
    cursor.next();
    Some((*ty, *name))
}
