//! The protocol and the schema of a table, with its column mapping.

use std::sync::Arc;

use arrow::datatypes::DataType;
use serde_json::Value;
use stoa_files::internal::{FieldType, TableField, TableSchema};

use super::actions::{Metadata, Protocol};
use crate::values::{TIMESTAMP, decimal_type, instant};

const MAX_READER_VERSION: u64 = 3;
/// Columns of type variant are refused when they are read.
const READER_FEATURES: [&str; 7] =
    ["columnMapping", "deletionVectors", "timestampNtz", "typeWidening", "v2Checkpoint", "vacuumProtocolCheck", "variantType"];

type Parsed<T> = Result<T, String>;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Mapping {
    None,
    Name,
    Id,
}

pub(super) struct Schema {
    pub table: Arc<TableSchema>,
    pub columns: Vec<Column>,
}

/// A top-level field.
pub(super) struct Column {
    /// Its name in partition values and statistics.
    pub physical_name: String,
    pub is_partition: bool,
}

pub(super) fn check_protocol(protocol: &Protocol) -> Parsed<()> {
    if !(1..=MAX_READER_VERSION).contains(&protocol.min_reader_version) {
        return Err(format!("Delta Lake reader version {} is not supported", protocol.min_reader_version));
    }
    match protocol.reader_features.iter().flatten().find(|feature| !READER_FEATURES.contains(&feature.as_str())) {
        Some(feature) => Err(format!("Delta Lake reader feature '{feature}' is not supported")),
        None => Ok(()),
    }
}

impl Schema {
    pub fn new(metadata: &Metadata) -> Parsed<Schema> {
        let provider = metadata.format.as_ref().and_then(|format| format.provider.as_deref()).unwrap_or("parquet");
        if !provider.eq_ignore_ascii_case("parquet") {
            return Err(format!("file format {provider} is not supported"));
        }
        let mode = metadata.configuration.as_ref().and_then(|all| all.get("delta.columnMapping.mode")?.as_deref());
        let mapping = match mode.map(str::to_lowercase).as_deref() {
            None | Some("none") => Mapping::None,
            Some("name") => Mapping::Name,
            Some("id") => Mapping::Id,
            Some(other) => return Err(format!("column mapping mode '{other}' is not supported")),
        };
        let schema = serde_json::from_str(&metadata.schema_string).map_err(|error| format!("invalid schema: {error}"))?;
        let mut fields = mapping.fields(&schema)?;
        let mut columns: Vec<_> =
            fields.iter().map(|field| Column { physical_name: field.stored_names.concat(), is_partition: false }).collect();
        for name in metadata.partition_columns.iter().flatten() {
            let position = |is_same: fn(&str, &str) -> bool| fields.iter().position(|field| is_same(&field.name, name));
            let at = position(|a, b| a == b).or_else(|| position(str::eq_ignore_ascii_case));
            let at = at.ok_or_else(|| format!("partition column '{name}' is not in the schema"))?;
            if matches!(fields[at].ty, FieldType::Scalar(DataType::Binary)) {
                fields[at].ty = FieldType::Unsupported("a partition column of type binary".to_owned());
            }
            // The log has its values, even if a file has such a column.
            (columns[at].is_partition, fields[at].id, fields[at].stored_names) = (true, None, vec![]);
        }
        if fields.is_empty() {
            Err("the table has no columns".to_owned())
        } else {
            Ok(Schema { table: TableSchema::new(fields, columns.len()), columns })
        }
    }
}

impl Mapping {
    fn fields(self, ty: &Value) -> Parsed<Vec<TableField>> {
        ty["fields"].as_array().ok_or("a struct in the schema has no fields")?.iter().map(|field| self.field(field)).collect()
    }

    fn field(self, field: &Value) -> Parsed<TableField> {
        let (name, about) = (field["name"].as_str().ok_or("a field in the schema has no name")?, &field["metadata"]);
        let physical = if self == Mapping::None { Some(name) } else { about["delta.columnMapping.physicalName"].as_str() };
        let physical = physical.ok_or_else(|| format!("field '{name}' has no physical name"))?;
        let id = about["delta.columnMapping.id"].as_i64().and_then(|id| id.try_into().ok()).filter(|_| self == Mapping::Id);
        Ok(TableField {
            id,
            stored_names: vec![physical.to_owned()],
            ..TableField::named(name, self.field_type(&field["type"])?)
        })
    }

    fn field_type(self, ty: &Value) -> Parsed<FieldType> {
        Ok(match (ty.as_str(), ty["type"].as_str()) {
            (Some(name), _) => primitive(name),
            (_, Some("struct")) => FieldType::Struct(self.fields(ty)?),
            (_, Some("array")) => FieldType::List(Box::new(self.field_type(&ty["elementType"])?)),
            (_, Some("map")) => FieldType::Map(Box::new([self.field_type(&ty["keyType"])?, self.field_type(&ty["valueType"])?])),
            (_, Some(other)) => FieldType::Unsupported(format!("type {other}")),
            _ => return Err("a field in the schema has no type".to_owned()),
        })
    }
}

fn primitive(name: &str) -> FieldType {
    FieldType::Scalar(match name {
        "boolean" => DataType::Boolean,
        "byte" => DataType::Int8,
        "short" => DataType::Int16,
        "integer" => DataType::Int32,
        "long" => DataType::Int64,
        "float" => DataType::Float32,
        "double" => DataType::Float64,
        "date" => DataType::Date32,
        "timestamp" => return instant(),
        "timestamp_ntz" => TIMESTAMP,
        "string" => DataType::Utf8,
        "binary" => DataType::Binary,
        _ => return decimal_type(name).unwrap_or_else(|| FieldType::Unsupported(format!("type {name}"))),
    })
}
