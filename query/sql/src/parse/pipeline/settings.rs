//! The settings that CREATE PIPELINE and ALTER PIPELINE share, and the clauses of SingleStore that are refused.

use std::collections::BTreeMap;
use std::mem::discriminant;
use std::time::Duration;

use sqlparser::tokenizer::Token;

use super::{repeated, take_phrase};
use crate::parse::cursor::Cursor;
use crate::parse::delimited::string;
use crate::{AlterPipeline, PipelineOffsets, PipelineProperties, SqlError};

/// Each clause with the advice that its error gives.
const UNSUPPORTED: &[(&str, &str)] = &[
    ("INTO PROCEDURE", ": use INTO TABLE with SET, WHERE or ON DUPLICATE KEY UPDATE"),
    ("WITH TRANSFORM", ": use SET and WHERE"),
    ("TRANSFORM", ""),
    ("RELOAD TRANSFORM", ""),
    ("MAX_RETRIES_PER_BATCH_PARTITION", ": network errors are always retried"),
    ("RETRY_OPTIONS", ": network errors are always retried"),
    ("MAX_ERRORS", ""),
    ("ERRORS HANDLE", ""),
    ("COMPRESSION", ""),
    ("MERGE", ""),
    ("DROP PARTITION", ""),
    ("EXTENDED", ""),
];

/// Fails if an unsupported clause is next.
pub(super) fn refuse_unsupported(cursor: &Cursor<'_>) -> Result<(), SqlError> {
    let Some((clause, advice)) = UNSUPPORTED.iter().find(|(clause, _)| take_phrase(&mut cursor.clone(), clause)) else {
        return Ok(());
    };
    let mut error = SqlError::unsupported(clause).placed(cursor.place());
    error.message.push_str(advice);
    Err(error)
}

/// Adds the setting that is next, if any.
pub(super) fn setting(cursor: &mut Cursor<'_>, settings: &mut Vec<AlterPipeline>) -> Result<bool, SqlError> {
    refuse_unsupported(cursor)?;
    let names = [
        "BATCH_INTERVAL",
        "MAX_PARTITIONS_PER_BATCH",
        "MAX_OFFSETS_PER_BATCH_PARTITION",
        "RESOURCE POOL",
        "STOP_ON_ERROR",
        "CONFIG",
        "CREDENTIALS",
    ];
    let place = cursor.place();
    let Some(name) = names.into_iter().find(|name| take_phrase(cursor, name)) else { return Ok(false) };
    cursor.take_token(&Token::Eq);
    let properties = |text: String| PipelineProperties::parse(name, &text).map_err(|error| error.placed(place));
    let setting = match name {
        "BATCH_INTERVAL" => AlterPipeline::BatchInterval(Duration::from_millis(count(cursor, name, 0)?)),
        "MAX_PARTITIONS_PER_BATCH" => AlterPipeline::MaxPartitionsPerBatch(count(cursor, name, 1)?),
        "MAX_OFFSETS_PER_BATCH_PARTITION" => AlterPipeline::MaxOffsetsPerBatchPartition(count(cursor, name, 1)?),
        "RESOURCE POOL" => AlterPipeline::ResourcePool(cursor.name()?),
        "CONFIG" => AlterPipeline::Config(properties(string(cursor)?)?),
        "CREDENTIALS" => AlterPipeline::Credentials(properties(string(cursor)?)?),
        _ if cursor.take("ON") => AlterPipeline::StopOnError(true),
        _ if cursor.take("OFF") => AlterPipeline::StopOnError(false),
        _ => return Err(cursor.error("expected ON or OFF")),
    };
    if settings.iter().any(|known| discriminant(known) == discriminant(&setting)) {
        return Err(repeated(name).placed(place));
    }
    // CREDENTIALS replaces all secrets, so it is applied before CONFIG adds its own.
    settings.insert(if name == "CREDENTIALS" { 0 } else { settings.len() }, setting);
    Ok(true)
}

/// An integer that is small enough to be added to any offset or time.
pub(super) fn count(cursor: &mut Cursor<'_>, clause: &str, least: u32) -> Result<u64, SqlError> {
    if let Some(Token::Number(digits, _)) = cursor.peek()
        && let Some(count) = digits.parse::<u32>().ok().filter(|count| *count >= least)
    {
        cursor.next();
        return Ok(count.into());
    }
    Err(cursor.error(&format!("{clause} requires an integer from {least} to {}", u32::MAX)))
}

/// `EARLIEST`, `LATEST` or `'{"partition": offset, ...}'`.
pub(super) fn offsets(cursor: &mut Cursor<'_>) -> Result<PipelineOffsets, SqlError> {
    if cursor.take("EARLIEST") {
        return Ok(PipelineOffsets::Earliest);
    }
    if cursor.take("LATEST") {
        return Ok(PipelineOffsets::Latest);
    }
    let error = cursor.error(r#"expected EARLIEST, LATEST or the offsets of Kafka partitions, such as '{"0": 100}'"#);
    let offsets: Option<BTreeMap<i32, i64>> = string(cursor).ok().and_then(|text| serde_json::from_str(&text).ok());
    offsets
        .filter(|offsets| !offsets.is_empty() && offsets.iter().all(|(partition, offset)| *partition >= 0 && *offset >= 0))
        .map(PipelineOffsets::At)
        .ok_or(error)
}
