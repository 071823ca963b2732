//! CREATE FUNCTION, DROP FUNCTION and SHOW CREATE FUNCTION, and the stored text of a function.

use std::sync::Arc;

use sqlparser::tokenizer::{Token, TokenWithSpan};
use stoa_error::Cause;
use stoa_plan::DataType;
use stoa_plan::names::{LocalName, TableName};

use super::cursor::{Cursor, is_word};
use super::{collations, column_types, create_table, table_options, tree, views};
use crate::dialect::StoredSql;
use crate::statement::function::{FunctionAction, FunctionDefinition, FunctionParameter, FunctionStatement, ValueType};
use crate::token::{Lines, is_one_of, on_deep_stack};
use crate::{CreateTable, Dialect, Source, SqlError, Statement, mysql, rewrite};

const MAX_PARAMETERS: usize = 256;

const DATA_ACCESS: [&str; 4] = ["CONTAINS SQL", "NO SQL", "READS SQL DATA", "MODIFIES SQL DATA"];

/// The words that can follow the type of the result, except `NOT DETERMINISTIC`.
const AFTER_TYPE: [&str; 13] = [
    "COMMENT",
    "LANGUAGE",
    "DETERMINISTIC",
    "CONTAINS",
    "NO",
    "READS",
    "MODIFIES",
    "SQL",
    "AUTHORIZE",
    "DIALECT",
    "AS",
    "BEGIN",
    "RETURN",
];

/// The statements among tokens. The semicolon in a body `BEGIN RETURN x; END` ends none.
pub(super) fn split(mut rest: &[TokenWithSpan]) -> impl Iterator<Item = &[TokenWithSpan]> {
    let is_semicolon = |token: &TokenWithSpan| token.token == Token::SemiColon;
    let parts = std::iter::from_fn(move || {
        rest.first()?;
        let mut end = rest.iter().position(is_semicolon).unwrap_or(rest.len());
        let closes = rest.get(end + 1).is_some_and(|token| is_one_of(&token.token, &["END"]));
        if closes && rest.get(end + 2).is_none_or(is_semicolon) && opens_block(&rest[..end]) {
            end += 2;
        }
        let part = &rest[..end];
        rest = rest.get(end + 1..).unwrap_or_default();
        Some(part)
    });
    parts.filter(|part| !part.is_empty())
}

/// Whether a text ends inside the body of a function, after `BEGIN RETURN x;`.
#[must_use]
pub fn awaits_function_end(text: &str) -> bool {
    let has = |word: &[u8]| text.as_bytes().windows(word.len()).any(|own| own.eq_ignore_ascii_case(word));
    if !has(b"RETURNS") || !has(b"BEGIN") {
        return false;
    }
    let tokens = Source::of(text).tokens().unwrap_or_default();
    split(&tokens).last().is_some_and(|last| opens_block(last) && without_end(last).is_none())
}

fn opens_block(tokens: &[TokenWithSpan]) -> bool {
    after_create_function(&mut Cursor::new(tokens)).is_some() && matches!(single_return(tokens), Some((_, true)))
}

fn single_return(tokens: &[TokenWithSpan]) -> Option<(usize, bool)> {
    mysql::single_return(tokens, |token, words| is_one_of(&token.token, words))
}

/// The tokens before a final `; END`.
fn without_end(tokens: &[TokenWithSpan]) -> Option<&[TokenWithSpan]> {
    let [before @ .., semicolon, _] = tokens else { return None };
    (semicolon.token == Token::SemiColon).then_some(before)
}

/// Takes `CREATE [OR REPLACE] [DEFINER = account] FUNCTION`. Returns whether it replaces, and the clauses.
fn after_create_function(cursor: &mut Cursor<'_>) -> Option<(bool, crate::ViewSecurity)> {
    cursor.take("CREATE").then_some(())?;
    let or_replace = cursor.take_two("OR", "REPLACE");
    let security = views::clauses(cursor, None).ok()?;
    cursor.take("FUNCTION").then_some((or_replace, security))
}

/// `None` if the tokens are another statement, or a function whose body the MySQL lexer has removed.
pub(super) fn statement(tokens: &[TokenWithSpan], lines: &Lines<'_>) -> Result<Option<Statement>, SqlError> {
    let mut cursor = Cursor::new(tokens);
    let action = if cursor.take_two("DROP", "FUNCTION") {
        FunctionAction::Drop { if_exists: cursor.take_two("IF", "EXISTS") }
    } else if is_word(cursor.peek_at(2), "FUNCTION") && cursor.take_two("SHOW", "CREATE") {
        cursor.next();
        FunctionAction::ShowCreate
    } else {
        return create(cursor, lines);
    };
    let key = key(&mut cursor)?;
    cursor.expect_end()?;
    Ok(Some(Statement::Function(Box::new(FunctionStatement { key, action }))))
}

fn key(cursor: &mut Cursor<'_>) -> Result<String, SqlError> {
    let (place, name) = (cursor.place(), cursor.table()?);
    let name = TableName::decode(&name);
    if name.table.trim().is_empty() || name.table.contains(char::is_control) {
        return Err(SqlError::at(format!("invalid function name {:?}", name.table), place));
    }
    Ok(name.sibling(&LocalName::Function(name.table).encode()))
}

fn create(mut cursor: Cursor<'_>, lines: &Lines<'_>) -> Result<Option<Statement>, SqlError> {
    let Some((or_replace, security)) = after_create_function(&mut cursor) else { return Ok(None) };
    let if_not_exists = cursor.take_two("IF", "NOT");
    if if_not_exists {
        cursor.expect("EXISTS")?;
    }
    let key = key(&mut cursor)?;
    if cursor.peek().is_none() && lines.dialect.is_mysql() {
        return Ok(None);
    }
    // Any other body was split at its semicolons, so the statements after this one must not run.
    let tokens = match (single_return(cursor.rest()), without_end(cursor.rest())) {
        (Some((_, false)), _) => cursor.rest(),
        (Some((_, true)), Some(tokens)) => tokens,
        (Some((_, true)), None) => {
            let message = "expected END after the RETURN of the function: send it as one statement";
            return Err(SqlError::at(message, cursor.place()).because(Cause::Syntax));
        }
        (None, _) => {
            return Err(SqlError::unsupported("CREATE FUNCTION with a body other than one RETURN").placed(cursor.place()));
        }
    };
    let checked = definition(tokens, lines).and_then(|(definition, body)| {
        check_syntax(&definition, body)?;
        let as_invoker = definition.as_invoker || security.as_invoker == Some(true);
        Ok(Box::new(FunctionDefinition { as_invoker, names_definer: security.names_definer, ..definition }))
    });
    let definition = if lines.dialect.is_mysql() { checked } else { Ok(checked?) };
    let action = FunctionAction::Create { or_replace, if_not_exists, definition };
    Ok(Some(Statement::Function(Box::new(FunctionStatement { key, action }))))
}

/// Parses the body with the tokens of its statement if possible, which have their positions in it.
fn check_syntax(definition: &FunctionDefinition, written: &[TokenWithSpan]) -> Result<(), SqlError> {
    let own = rewrite::tokenize_as(&definition.body, definition.dialect)?;
    let tokens = if definition.dialect == definition.signature_dialect { written } else { &own };
    if definition.returns.is_none() {
        return tree::parse_query(tokens).map(drop);
    }
    let mut cursor = Cursor::new(tokens);
    cursor.expression()?;
    cursor.expect_end()
}

impl FunctionDefinition {
    /// Parses the text that a catalog stores.
    ///
    /// # Errors
    /// If it is not that of a function.
    pub fn decode(stored: &str) -> Result<FunctionDefinition, SqlError> {
        let StoredSql { text, dialect, zone, as_invoker, native_types, .. } = StoredSql::decode(stored);
        let tokens = rewrite::tokenize_as(text, dialect)?;
        let (definition, _) = on_deep_stack(&tokens, || definition(&tokens, &Lines::new(text).of(dialect)))?;
        Ok(FunctionDefinition { zone, native_types, as_invoker, ..definition })
    }
}

/// From the parameters to the end of the expression or query, whose tokens it returns too.
fn definition<'t>(tokens: &'t [TokenWithSpan], lines: &Lines<'_>) -> Result<(FunctionDefinition, &'t [TokenWithSpan]), SqlError> {
    let mut function = FunctionDefinition { dialect: lines.dialect, signature_dialect: lines.dialect, ..Default::default() };
    let mut cursor = Cursor::new(tokens);
    cursor.expect_token(&Token::LParen)?;
    while !cursor.take_token(&Token::RParen) {
        if !function.parameters.is_empty() {
            cursor.expect_token(&Token::Comma)?;
        }
        parameter(&mut cursor, &mut function, lines)?;
    }
    cursor.expect("RETURNS")?;
    if !cursor.take("TABLE") {
        let ends = |ahead: &Cursor<'_>| {
            ahead.peek().is_some_and(|token| is_one_of(token, &AFTER_TYPE)) || ahead.clone().take_two("NOT", "DETERMINISTIC")
        };
        function.returns = Some(value_type(take_until(&mut cursor, ends), &mut function, lines)?);
    }
    while characteristic(&mut cursor, &mut function)? {}
    cursor.take("AS");
    cursor.take("BEGIN");
    cursor.expect("RETURN")?;
    if cursor.peek().is_none() {
        return Err(cursor.error("expected an expression or a query"));
    }
    // SHOW CREATE names the dialect of a body before it, and its other settings after it.
    let source = Source::of(lines.slice(cursor.rest()));
    let body = StoredSql::new(source.text(), source.dialect());
    if body.dialect.is_mysql() {
        function.dialect = body.dialect;
    }
    (function.body, function.zone, function.native_types) = (body.text.trim().to_owned(), body.zone, body.native_types);
    Ok((function, cursor.rest()))
}

/// Takes the tokens before the first place outside brackets at which `ends` holds. It takes at least one.
fn take_until<'t>(cursor: &mut Cursor<'t>, ends: impl Fn(&Cursor<'_>) -> bool) -> &'t [TokenWithSpan] {
    let (start, mut depth) = (cursor.rest(), 0isize);
    while let Some(token) = cursor.next() {
        depth += match token {
            Token::LParen | Token::LBracket | Token::Lt => 1,
            Token::RParen | Token::RBracket | Token::Gt => -1,
            Token::ShiftRight => -2,
            _ => 0,
        };
        if depth <= 0 && ends(cursor) {
            break;
        }
    }
    &start[..start.len() - cursor.rest().len()]
}

/// `name type [{DEFAULT | = | :=} value]`.
fn parameter(cursor: &mut Cursor<'_>, function: &mut FunctionDefinition, lines: &Lines<'_>) -> Result<(), SqlError> {
    if function.parameters.len() == MAX_PARAMETERS {
        return Err(SqlError::at(format!("a function can have at most {MAX_PARAMETERS} parameters"), cursor.place()));
    }
    cursor.take("IN");
    let (place, name) = (cursor.place(), cursor.declared_name(lines.dialect)?);
    if function.parameters.iter().any(|other| other.name.to_lowercase() == name.to_lowercase()) {
        return Err(SqlError::at(format!("parameter '{name}' is specified more than once"), place));
    }
    if matches!(cursor.peek(), None | Some(Token::Comma | Token::RParen)) {
        return Err(cursor.error("expected the type of the parameter"));
    }
    let ends = |ahead: &Cursor<'_>| {
        matches!(ahead.peek(), Some(Token::Comma | Token::RParen | Token::Eq | Token::Assignment))
            || is_word(ahead.peek(), "DEFAULT")
    };
    let ty = Arc::new(value_type(take_until(cursor, ends), function, lines)?);
    let mut default = None;
    if cursor.take("DEFAULT") || cursor.take_token(&Token::Eq) || cursor.take_token(&Token::Assignment) {
        let start = cursor.rest();
        cursor.expression()?;
        default = Some(lines.slice(&start[..start.len() - cursor.rest().len()]).to_owned());
    } else if function.parameters.last().is_some_and(|last| last.default.is_some()) {
        return Err(SqlError::at(format!("parameter '{name}' needs a DEFAULT, because an earlier one has one"), place));
    }
    function.parameters.push(FunctionParameter { name, ty, default });
    Ok(())
}

/// A type as a column declares it, with its character set, collation and nullability.
fn value_type(tokens: &[TokenWithSpan], function: &mut FunctionDefinition, lines: &Lines<'_>) -> Result<ValueType, SqlError> {
    let (mut cursor, mut notes) = (Cursor::new(tokens), CreateTable::default());
    let place = cursor.place();
    let mut column = create_table::typed_column(&mut cursor, String::new(), lines)?;
    while cursor.peek().is_some() {
        if cursor.take_two("NOT", "NULL") {
            column.nullable = false;
        } else if !(cursor.take("NULL")
            || column_types::option(&mut cursor, &mut column)?
            || collations::column_option(&mut cursor, &mut column, &mut notes)?)
        {
            return Err(cursor.error("expected the end of the type"));
        }
    }
    function.ignored.append(&mut notes.ignored);
    // Only storage can check the values of these types.
    let is_limit = |pair: &[TokenWithSpan]| match (&pair[0].token, &pair[1].token) {
        (Token::LBracket, Token::Number(..)) => matches!(column.ty, DataType::List(_)),
        (word, Token::LParen) => is_one_of(word, &["CHAR", "CHARACTER", "VARCHAR", "VARYING", "BINARY", "VARBINARY"]),
        _ => false,
    };
    let is_set = matches!(column.ty, DataType::Enum(labels) if labels.is_set());
    let has_nested_rules = column.ty.is_nested() && (!column.nullable || tokens.windows(2).any(is_limit));
    let written = lines.slice(tokens).to_owned();
    if is_set || has_nested_rules || column.computed.is_some() || column.column_type().form.geometry().is_some() {
        return Err(SqlError::unsupported(format!("the type {written} in a function")).placed(place));
    }
    Ok(ValueType { ty: column.ty, sql_type: column.sql_type, nullable: column.nullable, written })
}

/// Takes one characteristic, if one is next.
fn characteristic(cursor: &mut Cursor<'_>, function: &mut FunctionDefinition) -> Result<bool, SqlError> {
    if let Some(access) = DATA_ACCESS.into_iter().find(|words| column_types::take_words(cursor, words)) {
        function.data_access = Some(access).filter(|access| *access != DATA_ACCESS[0]);
    } else if cursor.take("COMMENT") {
        function.comment = table_options::comment(cursor)?;
    } else if cursor.take("DETERMINISTIC") {
        function.is_deterministic = true;
    } else if cursor.take_two("NOT", "DETERMINISTIC") {
        function.is_deterministic = false;
    } else if cursor.take_two("SQL", "SECURITY") || cursor.take_two("AUTHORIZE", "AS") {
        function.as_invoker = cursor.take("INVOKER") || cursor.take("CURRENT_USER");
        if !function.as_invoker {
            cursor.expect("DEFINER")?;
        }
    } else if cursor.take_two("DIALECT", "STOA") {
        function.dialect = Dialect::Stoa;
    } else {
        return Ok(cursor.take_two("LANGUAGE", "SQL"));
    }
    Ok(true)
}
