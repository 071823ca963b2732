//! CREATE PIPELINE. The clauses after the source may come in any order.

use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::Token;
use stoa_plan::pipeline::SourceKind;

use super::format::FormatClauses;
use super::{fields, name_with, repeated, set_once, settings, stream, take_phrase};
use crate::dialect::StoredSql;
use crate::parse::cursor::Cursor;
use crate::parse::delimited::string;
use crate::parse::tree;
use crate::statement::pipeline::{check_address, check_no_properties};
use crate::token::Lines;
use crate::{OnDuplicate, PipelineDefinition, PipelineSkip, PipelineStatement, SqlError};

/// The statement after CREATE.
pub(super) fn create(cursor: &mut Cursor<'_>, lines: &Lines<'_>) -> Result<PipelineStatement, SqlError> {
    let StoredSql { native_types, zone, .. } = StoredSql::new(lines.slice(cursor.rest()), lines.dialect);
    let or_replace = cursor.take_two("OR", "REPLACE");
    let aggregator = cursor.take("AGGREGATOR");
    if cursor.take("INFERRED") {
        return Err(SqlError::unsupported("CREATE INFERRED PIPELINE"));
    }
    cursor.expect("PIPELINE")?;
    let (name, if_not_exists) = name_with(cursor, "IF NOT EXISTS")?;
    if or_replace && if_not_exists {
        return Err(SqlError::new("OR REPLACE cannot be combined with IF NOT EXISTS"));
    }
    ["AS", "LOAD", "DATA"].into_iter().try_for_each(|word| cursor.expect(word))?;
    let (source, location) = source(cursor)?;
    let mut definition =
        PipelineDefinition { aggregator, native_types, zone, ..PipelineDefinition::new(source, location, lines.dialect) };
    if definition.is_mirror() {
        mirror_clauses(cursor, &mut definition)?;
    } else {
        clauses(cursor, &mut definition, lines)?;
    }
    Ok(PipelineStatement::Create { name, or_replace, if_not_exists, definition: Box::new(definition) })
}

fn mirror_clauses(cursor: &mut Cursor<'_>, definition: &mut PipelineDefinition) -> Result<(), SqlError> {
    let (mut settings, mut into) = (vec![], None);
    while into.is_none() || cursor.peek().is_some() {
        if cursor.take_two("INTO", "TABLES") {
            set_once(&mut into, (), "INTO TABLES")?;
        } else if !settings::setting(cursor, &mut settings)? {
            return Err(cursor.error("expected INTO TABLES, CONFIG, CREDENTIALS, BATCH_INTERVAL or RESOURCE POOL"));
        }
    }
    settings.iter().try_for_each(|setting| definition.alter(setting))
}

fn clauses(cursor: &mut Cursor<'_>, definition: &mut PipelineDefinition, lines: &Lines<'_>) -> Result<(), SqlError> {
    let (mut settings, mut format) = (vec![], FormatClauses::default());
    while cursor.peek().is_some() {
        let is_known = settings::setting(cursor, &mut settings)?
            || format.take(cursor)?
            || error_clause(cursor, definition)?
            || row_clause(cursor, definition, lines)?
            || stream::clause(cursor, definition, lines)?
            || optimization_clause(cursor)?;
        if !is_known {
            return Err(cursor.error("expected a clause of CREATE PIPELINE"));
        }
    }
    if definition.table.is_empty() {
        return Err(cursor.error("expected INTO TABLE"));
    }
    settings.iter().try_for_each(|setting| definition.alter(setting))?;
    definition.format = format.finish(lines.dialect)?;
    fields::check_format(&definition.fields, &definition.format)?;
    // As in INSERT, the update takes precedence over IGNORE.
    if definition.update.is_some() && std::mem::replace(&mut definition.on_duplicate, OnDuplicate::Update) == OnDuplicate::Replace
    {
        return Err(SqlError::new("REPLACE cannot be combined with ON DUPLICATE KEY UPDATE"));
    }
    stream::finish(definition)
}

/// A mirror has no kind.
fn source(cursor: &mut Cursor<'_>) -> Result<(Option<SourceKind>, String), SqlError> {
    let kind = [SourceKind::Fs, SourceKind::S3, SourceKind::Kafka].into_iter().find(|kind| cursor.take(kind.name()));
    if kind.is_none() && !cursor.take("POSTGRES") {
        let word = cursor.peek_word().ok_or_else(|| cursor.error("expected FS, S3, KAFKA or POSTGRES"))?;
        let mut error = SqlError::unsupported(format!("the pipeline source {word}")).placed(cursor.place());
        error.message.push_str(": use FS, S3, KAFKA or POSTGRES");
        return Err(error);
    }
    let location = string(cursor)?;
    check_no_properties(&location)?;
    if kind != Some(SourceKind::Fs) || location.contains("://") {
        check_address(&location)?;
    }
    Ok((kind, location))
}

/// A clause that permits or forbids an optimization, if one is next. Loading in order and remembering all files satisfies both forms.
fn optimization_clause(cursor: &mut Cursor<'_>) -> Result<bool, SqlError> {
    let is_next = cursor.take("ENABLE") || cursor.take("DISABLE");
    if is_next && !take_phrase(cursor, "OUT_OF_ORDER OPTIMIZATION") && !take_phrase(cursor, "OFFSETS METADATA GC") {
        return Err(cursor.error("expected OUT_OF_ORDER OPTIMIZATION or OFFSETS METADATA GC"));
    }
    Ok(is_next)
}

/// REPLACE, IGNORE or `SKIP ... ERRORS`, if one is next.
fn error_clause(cursor: &mut Cursor<'_>, definition: &mut PipelineDefinition) -> Result<bool, SqlError> {
    let (actions, place) = ([("REPLACE", OnDuplicate::Replace), ("IGNORE", OnDuplicate::Skip)], cursor.place());
    if let Some((_, action)) = actions.into_iter().find(|(word, _)| cursor.take(word)) {
        if std::mem::replace(&mut definition.on_duplicate, action) != OnDuplicate::Refuse {
            return Err(SqlError::at("only one of REPLACE and IGNORE can be specified", place));
        }
        return Ok(true);
    }
    if !cursor.take("SKIP") {
        return Ok(false);
    }
    match () {
        () if cursor.take("ALL") => definition.skip = PipelineSkip::ALL,
        () if cursor.take("PARSER") => definition.skip.parser = true,
        () if cursor.take("CONSTRAINT") => definition.skip.constraint = true,
        () if cursor.take_two("DUPLICATE", "KEY") => definition.skip.duplicate_key = true,
        () => return Err(cursor.error("expected ALL, PARSER, CONSTRAINT or DUPLICATE KEY")),
    }
    cursor.expect("ERRORS").map(|()| true)
}

/// INTO TABLE, the field list, SET, WHERE or ON DUPLICATE KEY UPDATE, if one is next.
fn row_clause(cursor: &mut Cursor<'_>, definition: &mut PipelineDefinition, lines: &Lines<'_>) -> Result<bool, SqlError> {
    let assignments = |parser: &mut Parser<'static>| parser.parse_comma_separated(Parser::parse_assignment);
    if cursor.take("INTO") {
        cursor.expect("TABLE")?;
        if !std::mem::replace(&mut definition.table, cursor.table()?).is_empty() {
            return Err(repeated("INTO TABLE"));
        }
    } else if cursor.take_token(&Token::LParen) {
        if definition.has_field_list() {
            return Err(repeated("the field list"));
        }
        definition.fields = fields::list(cursor, &definition.table)?;
    } else if cursor.take("SET") {
        set_once(&mut definition.assignments, checked_text(cursor, lines, assignments)?, "SET")?;
    } else if cursor.take("WHERE") {
        set_once(&mut definition.condition, checked_text(cursor, lines, Parser::parse_expr)?, "WHERE")?;
    } else if take_phrase(cursor, "ON DUPLICATE KEY UPDATE") {
        set_once(&mut definition.update, checked_text(cursor, lines, assignments)?, "ON DUPLICATE KEY UPDATE")?;
    } else {
        return Ok(false);
    }
    Ok(true)
}

/// Moves past the tokens that `parse` accepts, and returns their text.
pub(super) fn checked_text<T>(
    cursor: &mut Cursor<'_>,
    lines: &Lines<'_>,
    parse: impl FnOnce(&mut Parser<'static>) -> Result<T, ParserError>,
) -> Result<String, SqlError> {
    let tokens = cursor.rest();
    let mut parser = tree::parser(tokens);
    parse(&mut parser).map_err(SqlError::from_parser)?;
    let tokens = &tokens[..parser.index().min(tokens.len())];
    for _ in tokens {
        cursor.next();
    }
    Ok(StoredSql::new(lines.slice(tokens), lines.dialect).text.to_owned())
}
