//! Iceberg schemas, with their name mapping and initial defaults.

use std::collections::HashMap;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef};
use arrow::datatypes::{DataType, TimeUnit};
use serde_json::Value;
use stoa_files::internal::{FieldType, TableField, TableSchema};

use super::binary;
use crate::values::{TIMESTAMP, decimal_type, instant, parsed, value_type};

type Parsed<T> = Result<T, String>;

/// The names that files without field IDs have for each ID.
#[derive(Default)]
struct NameMapping(HashMap<i64, Vec<String>>);

/// `other_fields` follow the visible ones.
pub(super) fn table_schema(schema: &Value, other_fields: &[Value], name_mapping: Option<&str>) -> Parsed<Arc<TableSchema>> {
    let mut mapping = NameMapping::default();
    if let Some(text) = name_mapping {
        mapping.add(&serde_json::from_str(text).map_err(|error| format!("invalid name mapping: {error}"))?);
    }
    let mut fields = mapping.fields(schema)?;
    let visible = fields.len();
    if visible == 0 {
        return Err("the table has no columns".to_owned());
    }
    for field in other_fields.iter().filter(|field| field["type"].is_string()) {
        fields.push(mapping.field(field)?);
    }
    Ok(TableSchema::new(fields, visible))
}

impl NameMapping {
    fn add(&mut self, entries: &Value) {
        for entry in entries.as_array().into_iter().flatten() {
            let names = entry["names"].as_array().into_iter().flatten().filter_map(|name| Some(name.as_str()?.to_owned()));
            self.0.extend(entry["field-id"].as_i64().map(|id| (id, names.collect())));
            self.add(&entry["fields"]);
        }
    }

    fn fields(&self, ty: &Value) -> Parsed<Vec<TableField>> {
        ty["fields"].as_array().ok_or("a struct in the schema has no fields")?.iter().map(|field| self.field(field)).collect()
    }

    fn field(&self, field: &Value) -> Parsed<TableField> {
        let id = field["id"].as_i64().and_then(|id| i32::try_from(id).ok());
        let (id, name) = id.zip(field["name"].as_str()).ok_or("a field in the schema has no ID or no name")?;
        let (mut ty, given) = (self.field_type(&field["type"])?, &field["initial-default"]);
        let default = default(&ty, given);
        if default.is_none() && !given.is_null() && ty.unsupported().is_none() {
            ty = FieldType::Unsupported(format!(
                "the default {given} of type {}",
                field["type"].as_str().unwrap_or("struct, list or map")
            ));
        }
        let stored_names = self.0.get(&id.into()).cloned().unwrap_or_default();
        Ok(TableField { name: name.to_owned(), id: Some(id), stored_names, ty, default })
    }

    fn field_type(&self, ty: &Value) -> Parsed<FieldType> {
        Ok(match (ty.as_str(), ty["type"].as_str()) {
            (Some(name), _) => primitive(name),
            (_, Some("struct")) => FieldType::Struct(self.fields(ty)?),
            (_, Some("list")) => FieldType::List(Box::new(self.field_type(&ty["element"])?)),
            (_, Some("map")) => FieldType::Map(Box::new([self.field_type(&ty["key"])?, self.field_type(&ty["value"])?])),
            (_, Some(other)) => FieldType::Unsupported(format!("type {other}")),
            _ => return Err("a field in the schema has no type".to_owned()),
        })
    }
}

fn primitive(name: &str) -> FieldType {
    FieldType::Scalar(match name {
        "boolean" => DataType::Boolean,
        "int" => DataType::Int32,
        "long" => DataType::Int64,
        "float" => DataType::Float32,
        "double" => DataType::Float64,
        "date" => DataType::Date32,
        "time" => DataType::Time64(TimeUnit::Microsecond),
        "timestamp" => TIMESTAMP,
        "timestamptz" => return instant(),
        "string" => DataType::Utf8,
        "uuid" => return FieldType::Uuid,
        _ if name == "binary" || name.starts_with("fixed[") => DataType::Binary,
        _ => return decimal_type(name).unwrap_or_else(|| FieldType::Unsupported(format!("type {name}"))),
    })
}

/// A value in the JSON serialization, as an array of one row.
fn default(ty: &FieldType, value: &Value) -> Option<ArrayRef> {
    let text = match value {
        Value::String(text) => text.clone(),
        Value::Number(_) | Value::Bool(_) => value.to_string(),
        _ => return None,
    };
    let array = match value_type(ty)? {
        DataType::Binary | DataType::FixedSizeBinary(_) => {
            let digits = text.replace('-', "");
            let byte = |at: usize| u8::from_str_radix(digits.get(at..at + 2)?, 16).ok();
            let bytes: Vec<u8> = (0..digits.len()).step_by(2).map(byte).collect::<Option<_>>()?;
            binary::decode(ty, [Some(&bytes[..])].into_iter())?
        }
        ty => parsed(&ty, [Some(text.as_str())].into_iter()),
    };
    array.is_valid(0).then_some(array)
}
