//! The body of a request of the Data API. Numbers are read from their text, so that none loses digits.

use serde::Deserialize;
use serde::de::IgnoredAny;
use stoa_json::Kind;
use stoa_plan::{DataType, Literal, Value};
use stoa_server::ErrorCode;
use stoa_server::internal::decimal;

use super::Refusal;

/// A statement with the values of its parameters.
pub(super) struct Request {
    pub sql: String,
    pub values: Vec<Literal>,
    pub database: String,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Fields {
    sql: String,
    args: Option<Vec<IgnoredAny>>,
    database: Option<String>,
}

pub(super) fn parse(body: &[u8]) -> Result<Request, Refusal> {
    let invalid = |why: &dyn std::fmt::Display| Refusal::invalid(400, format!("invalid JSON request: {why}"));
    let text = str::from_utf8(body).map_err(|error| invalid(&error))?.trim_ascii();
    if !text.starts_with('{') {
        return Err(invalid(&"expected an object with the field `sql`"));
    }
    let Fields { sql, args, database } = serde_json::from_str(text).map_err(|error| invalid(&error))?;
    let args = args.and_then(|_| stoa_json::Value::of(text).member("args"));
    let value = |(number, arg): (usize, stoa_json::Value<'_>)| {
        literal(arg).map_err(|why| Refusal::new(400, ErrorCode::WrongArguments, format!("argument {number} {why}")))
    };
    let values = (1..).zip(args.into_iter().flat_map(stoa_json::Value::elements)).map(value).collect::<Result<_, _>>()?;
    Ok(Request { sql, values, database: database.unwrap_or_default() })
}

/// An array or an object is passed as its text.
fn literal(arg: stoa_json::Value<'_>) -> Result<Literal, &'static str> {
    let text = arg.text();
    let (ty, value) = match arg.kind() {
        Kind::Null => (DataType::Null, Value::Null),
        Kind::Number => number(text).ok_or("is out of range: pass it as a string")?,
        Kind::String => (DataType::Utf8, Value::Str(serde_json::from_str(text).map_err(|_| "is not valid Unicode")?)),
        Kind::Array | Kind::Object => (DataType::Utf8, Value::Str(text.to_owned())),
        Kind::Boolean => (DataType::Bool, Value::Bool(text == "true")),
    };
    Ok(Literal { ty, value })
}

/// A fraction is a DOUBLE, as clients mean it, unless it has more digits than that keeps.
fn number(text: &str) -> Option<(DataType, Value)> {
    if !text.contains(['.', 'e', 'E']) {
        let signed = text.parse().map(|value| (DataType::Int64, Value::Int(value)));
        return signed
            .or_else(|_| text.parse().map(|value| (DataType::UInt64, Value::UInt(value))))
            .ok()
            .or_else(|| decimal(text));
    }
    let float = text.parse().ok().filter(|float: &f64| float.is_finite())?;
    let is_exact = text.contains(['e', 'E']) || float.to_string() == text.trim_end_matches('0').trim_end_matches('.');
    (!is_exact).then(|| decimal(text)).flatten().or(Some((DataType::Float64, Value::Float(float))))
}
