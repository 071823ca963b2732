//! Writes a value as the tokens of a literal of its type.

use sqlparser::tokenizer::Token;
use stoa_functions::{Conversion, array_of, value_at};
use stoa_plan::{DataType, Literal, Value};

use crate::rewrite;

/// A value as a literal; `None` if it has no such form.
pub(crate) fn literal(literal: &Literal) -> Option<Vec<Token>> {
    Some(match (&literal.value, literal.ty) {
        (Value::Null, _) => vec![Token::make_keyword("NULL")],
        (Value::Bool(v), _) => vec![Token::make_keyword(if *v { "TRUE" } else { "FALSE" })],
        (Value::Int(v), DataType::Date) => {
            let day = chrono::DateTime::from_timestamp(v.checked_mul(86_400)?, 0)?;
            typed("DATE", day.format("%Y-%m-%d").to_string())
        }
        (Value::Int(v), DataType::Time) => {
            let mut text = String::new();
            stoa_functions::mysql_time::Temporal::Time(*v).write(6, &mut text);
            typed("TIME", text)
        }
        (Value::Int(v), DataType::Instant) => {
            typed("TIMESTAMPTZ", chrono::DateTime::from_timestamp_micros(*v)?.format("%Y-%m-%d %H:%M:%S%.6f+00").to_string())
        }
        (Value::Int(v), DataType::Timestamp) => {
            let timestamp = chrono::DateTime::from_timestamp_micros(*v)?;
            typed("TIMESTAMP", timestamp.format("%Y-%m-%d %H:%M:%S%.6f").to_string())
        }
        (Value::Int(v), _) => number(*v < 0, v.unsigned_abs().to_string()),
        (Value::UInt(v), _) => number(false, v.to_string()),
        // With an exponent it is a DOUBLE.
        (Value::Float(v), _) if v.is_finite() => number(v.is_sign_negative(), format!("{:e}", v.abs())),
        (Value::Float(v), _) => cast(v.to_string(), DataType::Float64)?,
        (Value::Decimal(v), DataType::Decimal { scale, .. }) => {
            let scale = usize::try_from(scale).ok()?;
            let mut digits = format!("{:0>width$}", v.unsigned_abs(), width = scale + 1);
            if scale > 0 {
                digits.insert(digits.len() - scale, '.');
            }
            number(*v < 0, digits)
        }
        (Value::Str(v), DataType::Uuid) => cast(v.clone(), DataType::Uuid)?,
        (Value::Str(v), _) => vec![Token::SingleQuotedString(v.clone())],
        (Value::Bytes(v), _) => vec![Token::HexStringLiteral(stoa_plan::types::internal::to_hex(v, true))],
        (Value::Interval { months, days, nanos }, _) => {
            let (seconds, micros) = (nanos.div_euclid(1_000_000_000), nanos.rem_euclid(1_000_000_000) / 1000);
            typed("INTERVAL", format!("{months} months {days} days {seconds} seconds {micros} microseconds"))
        }
        (Value::List(nulls), ty) if ty.element() == Some(DataType::Null) => {
            let elements = nulls.iter().flat_map(|_| [Token::Comma, Token::make_keyword("NULL")]).skip(1);
            [Token::LParen, Token::LBracket].into_iter().chain(elements).chain([Token::RBracket, Token::RParen]).collect()
        }
        (Value::List(_) | Value::Struct(_), ty) => {
            let conversion = Conversion { lossless: true, ..Conversion::default() };
            let json = array_of(literal).and_then(|array| value_at(&conversion.apply(&array, ty, DataType::Json)?, 0));
            let Ok(Value::Str(json)) = json else { return None };
            cast(json, ty.map_leaves(&|leaf| if leaf == DataType::Null { DataType::Utf8 } else { leaf }).ok()?)?
        }
        (Value::Decimal(_), _) => return None,
    })
}

fn cast(text: String, ty: DataType) -> Option<Vec<Token>> {
    let start = [Token::make_keyword("CAST"), Token::LParen, Token::SingleQuotedString(text), Token::make_keyword("AS")];
    let name = rewrite::tokenize(&ty.name()).ok()?.into_iter().map(|token| token.token);
    Some(start.into_iter().chain(name).chain([Token::RParen]).collect())
}

fn typed(ty: &str, text: String) -> Vec<Token> {
    vec![Token::make_keyword(ty), Token::SingleQuotedString(text)]
}

/// A number; in parentheses if it has a sign, as another may stand before it.
pub(crate) fn number(negative: bool, digits: String) -> Vec<Token> {
    let digits = Token::Number(digits, false);
    if negative { vec![Token::LParen, Token::Minus, digits, Token::RParen] } else { vec![digits] }
}
