//! Results as JSON, with the types and values that the MySQL port has for them.

use std::collections::HashSet;

use arrow::datatypes::{DataType, Field, Schema};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::Serialize;
use serde_json::json;
use stoa_mysql::{Cell, Column, ColumnType};
use stoa_plan::types::ColumnDescription;

/// How a value that the MySQL protocol has as bytes becomes JSON.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Form {
    String,
    Base64,
    Json,
}

/// Writes the rows of one result.
pub(super) struct RowFormat {
    /// For each column, what precedes its value.
    columns: Vec<(String, Form)>,
    brackets: [u8; 2],
    /// Whether NaN and the infinities are bare words, which JSON does not allow, instead of strings.
    has_bare_nan: bool,
}

impl RowFormat {
    pub fn new(schema: &Schema, as_objects: bool, has_bare_nan: bool) -> RowFormat {
        let column = |(at, (field, key)): (usize, (&arrow::datatypes::FieldRef, String))| {
            let key = if as_objects { format!("{}:", json!(key)) } else { String::new() };
            (if at == 0 { key } else { format!(",{key}") }, form(field))
        };
        let columns = schema.fields().iter().zip(distinct_names(schema)).enumerate().map(column).collect();
        RowFormat { columns, brackets: if as_objects { *b"{}" } else { *b"[]" }, has_bare_nan }
    }

    pub fn write<'a>(&self, cells: impl Iterator<Item = Cell<'a>>, out: &mut Vec<u8>) {
        out.push(self.brackets[0]);
        for (cell, (prefix, form)) in cells.zip(&self.columns) {
            out.extend_from_slice(prefix.as_bytes());
            match (cell, form) {
                (Cell::Null, _) => out.extend_from_slice(b"null"),
                (Cell::Integer(..), _) | (Cell::Bytes(_), Form::Json) => cell.append_text(out),
                (Cell::Float32(value), _) if value.is_finite() => append(&value, out),
                (Cell::Float64(value), _) if value.is_finite() => append(&value, out),
                (Cell::Float32(value), _) => self.write_special(value.into(), out),
                (Cell::Float64(value), _) => self.write_special(value, out),
                (Cell::Bytes(bytes), Form::Base64) => append(&STANDARD.encode(bytes), out),
                (Cell::Bytes(bytes), Form::String) => append(&String::from_utf8_lossy(bytes), out),
                (Cell::Decimal(..) | Cell::Date(_) | Cell::Time(_) | Cell::Timestamp(_), _) => {
                    out.push(b'"');
                    cell.append_text(out);
                    out.push(b'"');
                }
            }
        }
        out.push(self.brackets[1]);
    }

    fn write_special(&self, value: f64, out: &mut Vec<u8>) {
        let infinity = if value > 0.0 { "Infinity" } else { "-Infinity" };
        let word = if value.is_nan() { "NaN" } else { infinity };
        if self.has_bare_nan { out.extend_from_slice(word.as_bytes()) } else { append(&word, out) }
    }
}

pub(super) fn append(value: &impl Serialize, out: &mut Vec<u8>) {
    // Neither these values nor a vector can fail.
    let _ = serde_json::to_writer(out, value);
}

/// The keys of an object. A repeated name gets a number, because parsers would keep only one of the values.
fn distinct_names(schema: &Schema) -> Vec<String> {
    let written: HashSet<&String> = schema.fields().iter().map(|field| field.name()).collect();
    let mut taken = HashSet::new();
    let name = |field: &arrow::datatypes::FieldRef| {
        let numbered = (1..).map(|number: u64| format!("{}_{number}", field.name())).filter(|name| !written.contains(name));
        std::iter::once(field.name().clone()).chain(numbered).find(|name| taken.insert(name.clone())).unwrap_or_default()
    };
    schema.fields().iter().map(name).collect()
}

fn value_type(ty: &DataType) -> &DataType {
    if let DataType::Dictionary(_, values) = ty { values } else { ty }
}

fn form(field: &Field) -> Form {
    match value_type(field.data_type()) {
        _ if Column::of(field).ty == ColumnType::Json => Form::Json,
        DataType::Binary | DataType::LargeBinary | DataType::BinaryView | DataType::FixedSizeBinary(_) => Form::Base64,
        _ => Form::String,
    }
}

/// The `columns` of a result.
pub(super) fn columns(schema: &Schema) -> serde_json::Value {
    let column = |field: &arrow::datatypes::FieldRef| {
        let description = ColumnDescription::of(field).unwrap_or_default();
        let nullable = field.is_nullable() && description.flags & ColumnDescription::NOT_NULL == 0;
        json!({ "name": field.name(), "dataType": type_name(field, &description), "nullable": nullable })
    };
    schema.fields().iter().map(column).collect()
}

/// A name that SingleStore's clients know. They decode Base64 if it ends with BLOB or BINARY.
fn type_name(field: &Field, description: &ColumnDescription<'_>) -> String {
    let (ty, declared) = (value_type(field.data_type()), description.type_name);
    let is_unsigned = ty.is_unsigned_integer() || description.flags & ColumnDescription::UNSIGNED != 0;
    let integer = |name: &str| if is_unsigned { format!("UNSIGNED {name}") } else { name.to_owned() };
    match (Column::of(field).ty, ty) {
        (_, DataType::Decimal32(digits, scale) | DataType::Decimal64(digits, scale) | DataType::Decimal128(digits, scale)) => {
            format!("DECIMAL({digits},{scale})")
        }
        (ColumnType::Tiny, _) => integer("TINYINT"),
        (ColumnType::Short, _) if declared == "year" => "YEAR".into(),
        (ColumnType::Short, _) => integer("SMALLINT"),
        (ColumnType::Long, _) => integer(if declared == "mediumint" { "MEDIUMINT" } else { "INT" }),
        (ColumnType::LongLong, _) => integer("BIGINT"),
        (ColumnType::Float, _) => "FLOAT".into(),
        (ColumnType::Double, _) => "DOUBLE".into(),
        (ColumnType::Decimal, _) => "DECIMAL".into(),
        (ColumnType::Null, _) => "NULL".into(),
        (ColumnType::Date, _) => "DATE".into(),
        (ColumnType::Time, _) => "TIME".into(),
        (ColumnType::DateTime, _) => if declared == "timestamp" { "TIMESTAMP" } else { "DATETIME" }.into(),
        (ColumnType::Json, _) => "JSON".into(),
        (ColumnType::Text, _) => {
            let known: &[&str] = match form(field) {
                Form::Base64 => &["varbinary", "binary", "tinyblob", "blob", "mediumblob", "longblob"],
                _ => &["varchar", "char", "enum", "tinytext", "text", "mediumtext", "longtext"],
            };
            if known.contains(&declared) { declared } else { known[0] }.to_uppercase()
        }
    }
}
