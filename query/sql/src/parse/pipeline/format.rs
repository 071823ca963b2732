//! FORMAT, and the clauses that belong to one format.

use std::collections::BTreeMap;

use sqlparser::tokenizer::Token;
use stoa_plan::pipeline::RecordFormat;

use super::settings::count;
use super::{repeated, set_once};
use crate::parse::cursor::Cursor;
use crate::parse::delimited::{self, string};
use crate::statement::pipeline::check_url;
use crate::{Dialect, FileOptions, SqlError};

/// The format clauses of a statement so far.
#[derive(Default)]
pub(super) struct FormatClauses {
    name: Option<String>,
    registry: Option<String>,
    schema: Option<String>,
    csv: BTreeMap<String, String>,
}

impl FormatClauses {
    /// Adds the clause that is next, if any.
    pub(super) fn take(&mut self, cursor: &mut Cursor<'_>) -> Result<bool, SqlError> {
        if cursor.take("FORMAT") {
            let name = cursor.peek_word().ok_or_else(|| cursor.error("expected CSV, JSON, PARQUET or AVRO"))?;
            cursor.word()?;
            set_once(&mut self.name, name, "FORMAT")?;
        } else if cursor.take_two("SCHEMA", "REGISTRY") {
            let url = string(cursor)?;
            check_url(&url)?;
            set_once(&mut self.registry, url, "SCHEMA REGISTRY")?;
        } else if cursor.take("SCHEMA") {
            let schema = string(cursor)?;
            if let Err(error) = serde_json::from_str::<serde_json::Value>(&schema) {
                return Err(SqlError::new(format!("SCHEMA is not a valid Avro schema ({error})")));
            }
            set_once(&mut self.schema, schema, "SCHEMA")?;
        } else {
            let Some((clause, options)) = csv_clause(cursor)? else { return Ok(false) };
            if options.into_iter().any(|(name, value)| self.csv.insert(name, value).is_some()) {
                return Err(repeated(clause));
            }
        }
        Ok(true)
    }

    pub(super) fn finish(self, dialect: Dialect) -> Result<RecordFormat, SqlError> {
        let FormatClauses { name, registry, schema, mut csv } = self;
        let name = name.as_deref().unwrap_or("CSV");
        if name != "AVRO" && (registry.is_some() || schema.is_some()) {
            return Err(SqlError::new("SCHEMA and SCHEMA REGISTRY require FORMAT AVRO"));
        }
        if registry.is_some() && schema.is_some() {
            return Err(SqlError::new("SCHEMA cannot be combined with SCHEMA REGISTRY"));
        }
        // The other formats are always UTF-8.
        if name != "CSV" && csv.iter().any(|(option, value)| option != "encoding" || value != "utf-8") {
            return Err(SqlError::new(
                "FIELDS, LINES, IGNORE n LINES, NULL DEFINED BY, TRAILING NULLCOLS and CHARACTER SET require FORMAT CSV",
            ));
        }
        csv.extend(dialect.has_mysql_column_types().then(|| flag("mysql_fields")));
        match name {
            "CSV" => Ok(RecordFormat::Csv(csv.into_iter().collect())),
            "JSON" => Ok(RecordFormat::Json),
            "PARQUET" => Ok(RecordFormat::Parquet),
            "AVRO" => Ok(RecordFormat::Avro { registry, schema }),
            other => Err(SqlError::unsupported(format!("FORMAT {other}"))),
        }
    }
}

/// The name and the options of the CSV clause that is next.
fn csv_clause(cursor: &mut Cursor<'_>) -> Result<Option<(&'static str, FileOptions)>, SqlError> {
    Ok(Some(if let Some(encoding) = delimited::encoding(cursor)? {
        ("CHARACTER SET", vec![("encoding".to_owned(), encoding)])
    } else if cursor.take("FIELDS") || cursor.take("COLUMNS") {
        ("an option of FIELDS", delimited::fields(cursor)?)
    } else if cursor.take("LINES") {
        ("an option of LINES", delimited::lines(cursor)?)
    } else if matches!(cursor.peek_at(1), Some(Token::Number(..))) && cursor.take("IGNORE") {
        let lines = count(cursor, "IGNORE", 0)?;
        if !cursor.take("ROWS") {
            cursor.expect("LINES")?;
        }
        ("IGNORE n LINES", vec![("skip".to_owned(), lines.to_string())])
    } else if cursor.take_two("NULL", "DEFINED") {
        let mut options = vec![("null".to_owned(), delimited::null_marker(cursor)?)];
        options.extend(cursor.take_two("OPTIONALLY", "ENCLOSED").then(|| flag("null_enclosed")));
        ("NULL DEFINED BY", options)
    } else if cursor.take_two("TRAILING", "NULLCOLS") {
        ("TRAILING NULLCOLS", vec![flag("null_padding")])
    } else {
        return Ok(None);
    }))
}

fn flag(name: &str) -> (String, String) {
    (name.to_owned(), "true".to_owned())
}
