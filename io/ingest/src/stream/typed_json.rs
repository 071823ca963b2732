//! The schemas of Kafka Connect's JSON converter, and the conversion of values to JSON that needs no schema.

use std::collections::HashMap;

use arrow::datatypes::DataType as Arrow;
use base64::prelude::{BASE64_STANDARD, Engine};
use stoa_json::{Kind, Value, quote};

use crate::connect::{DECIMAL, Temporal, VARIABLE_DECIMAL, bytes_text, decimal_text};

#[derive(Default)]
pub(super) enum Schema {
    /// The event has none.
    #[default]
    Unknown,
    /// The value needs no conversion.
    Plain,
    Temporal(Temporal),
    Decimal(Option<i64>),
    VariableDecimal,
    Bytes,
    /// An array, or a map with string keys.
    Each(Box<Schema>),
    Struct(HashMap<String, Schema>),
}

impl Schema {
    pub fn parse(schema: &serde_json::Value) -> Schema {
        let name = schema["name"].as_str().unwrap_or_default();
        match schema["type"].as_str() {
            None => Schema::Unknown,
            _ if let Some(temporal) = Temporal::named(name) => Schema::Temporal(temporal),
            _ if name == DECIMAL => Schema::Decimal(schema["parameters"]["scale"].as_str().and_then(|scale| scale.parse().ok())),
            _ if name == VARIABLE_DECIMAL => Schema::VariableDecimal,
            Some("bytes") => Schema::Bytes,
            Some("array") => Schema::Each(Box::new(Schema::parse(&schema["items"]))),
            Some("map") if schema["keys"]["type"] == "string" => Schema::Each(Box::new(Schema::parse(&schema["values"]))),
            Some("struct") => {
                let fields = schema["fields"].as_array().into_iter().flatten();
                Schema::Struct(fields.filter_map(|own| Some((own["field"].as_str()?.to_owned(), Schema::parse(own)))).collect())
            }
            Some(_) => Schema::Plain,
        }
    }

    pub fn member(&self, name: &str) -> &Schema {
        match self {
            Schema::Struct(members) => members.get(name).unwrap_or(&Schema::Unknown),
            Schema::Each(item) => item,
            Schema::Unknown => &Schema::Unknown,
            _ => &Schema::Plain,
        }
    }

    /// Appends a value for a column, or a part of one, of type `target`. The schema or the type bounds the recursion.
    pub fn write(&self, value: Value<'_>, target: &Arrow, out: &mut String) -> Result<(), String> {
        let bytes = |value: Value<'_>| BASE64_STANDARD.decode(value.string()?.as_bytes()).ok();
        let integer = |value: Value<'_>| value.text().parse::<i64>().ok();
        let invalid = |what: &str| format!("{:.60} is not {what}", value.text());
        let ambiguous =
            |what: &str| format!("{:.60} {what}: enable schemas in the converter, or use a variable and SET", value.text());
        match (self, value.kind()) {
            (_, Kind::Null) => out.push_str("null"),
            (Schema::Temporal(own), _) => quote(&own.text(integer(value).ok_or_else(|| invalid("an integer"))?), out),
            (Schema::Decimal(scale), Kind::String) => {
                out.push_str(&scale.and_then(|scale| decimal_text(&bytes(value)?, scale)).ok_or_else(|| invalid("a decimal"))?);
            }
            (Schema::VariableDecimal | Schema::Unknown, Kind::Object)
                if target.is_numeric() || !matches!(self, Schema::Unknown) =>
            {
                let text = value.member("value").and_then(|own| decimal_text(&bytes(own)?, integer(value.member("scale")?)?));
                out.push_str(&text.ok_or_else(|| invalid("a decimal"))?);
            }
            (Schema::Bytes | Schema::Unknown, Kind::String) if *target == Arrow::Binary || matches!(self, Schema::Bytes) => {
                quote(&bytes_text(&bytes(value).ok_or_else(|| invalid("base64"))?), out);
            }
            // An `IsoDate` ends with the offset of UTC.
            (_, Kind::String) if *target == Arrow::Date32 && value.text().len() == r#""2000-01-01Z""#.len() => {
                out.push_str(&value.text().replace("Z\"", "\""));
            }
            (_, Kind::Number) if target.is_temporal() => return Err(ambiguous("has no known unit")),
            (Schema::Unknown, Kind::String)
                if target.is_numeric() && value.text() != "\"Infinity\"" && bytes(value).is_some() =>
            {
                return Err(ambiguous("may be a decimal in base64, whose scale is unknown"));
            }
            (_, Kind::Array | Kind::Object) if target.is_nested() || matches!(self, Schema::Each(_) | Schema::Struct(_)) => {
                self.write_nested(value, target, out)?;
            }
            _ => out.push_str(value.text()),
        }
        Ok(())
    }

    fn write_nested(&self, value: Value<'_>, target: &Arrow, out: &mut String) -> Result<(), String> {
        let (open, close) = if value.kind() == Kind::Array { ('[', ']') } else { ('{', '}') };
        out.push(open);
        let members = value.members().map(|(key, member)| (Some(key), member));
        for (at, (key, member)) in members.chain(value.elements().map(|element| (None, element))).enumerate() {
            out.extend((at > 0).then_some(','));
            out.extend(key.iter().flat_map(|key| [key.text(), ":"]));
            let name = key.and_then(Value::string).unwrap_or_default();
            let part = match target {
                Arrow::List(item) | Arrow::FixedSizeList(item, _) => Some(item),
                Arrow::Struct(fields) => fields.iter().find(|field| field.name().eq_ignore_ascii_case(&name)),
                Arrow::Map(entry, _) if let Arrow::Struct(pair) = entry.data_type() => pair.last(),
                _ => None,
            };
            self.member(&name).write(member, part.map_or(&Arrow::Null, |part| part.data_type()), out)?;
        }
        out.push(close);
        Ok(())
    }
}
