//! The clauses for wrapped records and change streams: ROOT, ENVELOPE, KAFKA KEY, DELETE WHEN and ON TOMBSTONE.

use sqlparser::parser::Parser;
use sqlparser::tokenizer::Token;
use stoa_plan::pipeline::{RecordFormat, SourceKind};

use super::create::checked_text;
use super::format::FormatClauses;
use super::{fields, repeated, set_once};
use crate::parse::cursor::Cursor;
use crate::token::Lines;
use crate::{OnDuplicate, PipelineDefinition, SqlError};

/// Adds the clause that is next, if any.
pub(super) fn clause(cursor: &mut Cursor<'_>, definition: &mut PipelineDefinition, lines: &Lines<'_>) -> Result<bool, SqlError> {
    let stream = &mut definition.stream;
    if cursor.take("ROOT") {
        if !std::mem::replace(&mut stream.root, fields::path(cursor)?).is_empty() {
            return Err(repeated("ROOT"));
        }
    } else if cursor.take("ENVELOPE") {
        cursor.expect("DEBEZIUM")?;
        if std::mem::replace(&mut stream.is_debezium, true) {
            return Err(repeated("ENVELOPE"));
        }
    } else if cursor.take_two("KAFKA", "KEY") {
        let (mut format, mut has_format) = (FormatClauses::default(), false);
        while format.take(cursor)? {
            has_format = true;
        }
        stream.key_format = has_format.then(|| format.finish(lines.dialect)).transpose()?;
        cursor.expect_token(&Token::LParen)?;
        if !std::mem::replace(&mut stream.key_fields, fields::list(cursor, &definition.table)?).is_empty() {
            return Err(repeated("KAFKA KEY"));
        }
    } else if cursor.take_two("DELETE", "WHEN") {
        set_once(&mut stream.delete_when, checked_text(cursor, lines, Parser::parse_expr)?, "DELETE WHEN")?;
    } else if cursor.take_two("ON", "TOMBSTONE") {
        let deletes = cursor.take("DELETE");
        if !deletes && !cursor.take("IGNORE") {
            return Err(cursor.error("expected DELETE or IGNORE"));
        }
        set_once(&mut stream.tombstones_delete, deletes, "ON TOMBSTONE")?;
    } else {
        return Ok(false);
    }
    Ok(true)
}

/// Applies their defaults, and checks them against the other clauses.
pub(super) fn finish(definition: &mut PipelineDefinition) -> Result<(), SqlError> {
    let PipelineDefinition { stream, format, on_duplicate, source, .. } = definition;
    let (is_kafka, has_key) = (*source == SourceKind::Kafka, !stream.key_fields.is_empty());
    let has_inline_schema = matches!(format, RecordFormat::Avro { schema: Some(_), .. });
    if stream.is_debezium && *on_duplicate == OnDuplicate::Refuse {
        *on_duplicate = OnDuplicate::Replace;
    }
    // Compaction removes a delete event and keeps its tombstone.
    if stream.is_debezium && is_kafka {
        stream.tombstones_delete.get_or_insert(true);
    }
    let rules = [
        (!stream.root.is_empty() && *format != RecordFormat::Json, "ROOT requires FORMAT JSON"),
        (
            stream.is_debezium && matches!(format, RecordFormat::Csv(_) | RecordFormat::Parquet),
            "ENVELOPE requires FORMAT JSON or AVRO",
        ),
        (!is_kafka && (has_key || stream.tombstones_delete.is_some()), "KAFKA KEY and ON TOMBSTONE require a KAFKA source"),
        (stream.is_debezium && has_key, "KAFKA KEY cannot be combined with ENVELOPE, which reads keys itself"),
        (
            stream.is_debezium && has_inline_schema && stream.tombstones_delete == Some(true),
            "SCHEMA does not describe the keys of tombstones: use SCHEMA REGISTRY, or add ON TOMBSTONE IGNORE",
        ),
        (
            has_key && has_inline_schema && stream.key_format.is_none(),
            "SCHEMA does not describe the key: write KAFKA KEY FORMAT AVRO SCHEMA 'json' (field, ...)",
        ),
        (
            stream.deletes() && *on_duplicate == OnDuplicate::Refuse,
            "a pipeline that deletes rows requires REPLACE, IGNORE or ON DUPLICATE KEY UPDATE",
        ),
    ];
    if let Some((_, message)) = rules.into_iter().find(|(is_broken, _)| *is_broken) {
        return Err(SqlError::new(message));
    }
    if has_key {
        let mut inherited = format.clone();
        if let RecordFormat::Csv(options) = &mut inherited {
            options.retain(|(name, _)| !matches!(name.as_str(), "skip" | "prefix"));
        }
        fields::check_format(&stream.key_fields, stream.key_format.get_or_insert(inherited))?;
    }
    Ok(())
}
