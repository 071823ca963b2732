//! LIKE and regular expressions of single values.

use stoa_plan::Value;

use crate::{Result, refused};

/// `text LIKE pattern`.
pub(super) fn like(text: &Value, pattern: &Value, escape: Option<char>, case_insensitive: bool) -> Result<Value> {
    let (Value::Str(text), Value::Str(pattern)) = (text, pattern) else { return Ok(Value::Null) };
    matches(text, &like_expression(pattern, escape), case_insensitive)
}

/// A pattern of LIKE as a regular expression for the whole text.
#[must_use]
pub fn like_expression(pattern: &str, escape: Option<char>) -> String {
    let escape = escape.unwrap_or('\\');
    let mut expression = String::from("^");
    let mut chars = pattern.chars();
    while let Some(c) = chars.next() {
        match c {
            '%' => expression.push_str(".*"),
            '_' => expression.push('.'),
            _ => {
                let literal = if c == escape { chars.next().unwrap_or(c) } else { c };
                expression.push_str(&::regex::escape(literal.encode_utf8(&mut [0; 4])));
            }
        }
    }
    expression + "$"
}

/// `text ~ pattern`.
pub(super) fn regex(text: &Value, pattern: &Value, case_insensitive: bool) -> Result<Value> {
    match (text, pattern) {
        (Value::Str(text), Value::Str(pattern)) => matches(text, pattern, case_insensitive),
        _ => refused("regular expressions require strings"),
    }
}

fn matches(text: &str, expression: &str, case_insensitive: bool) -> Result<Value> {
    Ok(Value::Bool(crate::regex(expression, if case_insensitive { "i" } else { "" })?.is_match(text)))
}
