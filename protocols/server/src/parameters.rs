//! Values of parameters, as literals.

use stoa_mysql::Value as Sent;
use stoa_plan::{DataType, Literal, Value};

/// A value as a literal; `whole`: where only an integer may be, a DOUBLE without a fraction is one, since some clients send all numbers so.
pub(crate) fn literal(value: Sent, whole: bool) -> Result<Literal, String> {
    let (ty, value) = match value {
        Sent::Null => (DataType::Null, Value::Null),
        Sent::Int(value) => (DataType::Int64, Value::Int(value)),
        Sent::UInt(value) => (DataType::UInt64, Value::UInt(value)),
        Sent::Float(value) if whole && value.fract() == 0.0 && value.abs() < 1e15 => (DataType::Int64, Value::Int(value as i64)),
        Sent::Float(value) => (DataType::Float64, Value::Float(value)),
        Sent::Decimal(text) => decimal(&text).ok_or_else(|| format!("'{text}' is not a decimal number"))?,
        Sent::Text(text) => (DataType::Utf8, Value::Str(text)),
        Sent::Bytes(bytes) => (DataType::Binary, Value::Bytes(bytes)),
        Sent::Date(days) => (DataType::Date, Value::Int(days.into())),
        Sent::DateTime(micros) => (DataType::Timestamp, Value::Int(micros)),
        Sent::Time(micros) => (DataType::Utf8, Value::Str(time(micros))),
    };
    Ok(Literal { ty, value })
}

/// `-12.50` as 1250 with two digits after the point. An exponent moves the point: `1E-8`.
#[must_use]
pub fn decimal(text: &str) -> Option<(DataType, Value)> {
    let (text, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
    let digits = text.strip_prefix(['+', '-']).unwrap_or(text);
    let (whole, fraction) = digits.split_once('.').unwrap_or((digits, ""));
    let all = format!("{whole}{fraction}");
    let value: i128 = all.parse().ok().filter(|_| all.bytes().all(|byte| byte.is_ascii_digit()))?;
    let scale = i8::try_from(fraction.len()).ok()?.checked_sub(exponent.parse().ok()?).filter(|scale| *scale <= 38)?;
    let value =
        value.checked_mul(10i128.checked_pow(scale.min(0).unsigned_abs().into())?).filter(|value| *value < 10i128.pow(38))?;
    let ty = DataType::Decimal { precision: 38, scale: scale.max(0) };
    Some((ty, Value::Decimal(if text.starts_with('-') { -value } else { value })))
}

fn time(micros: i64) -> String {
    let (sign, all) = (if micros < 0 { "-" } else { "" }, micros.unsigned_abs());
    let (seconds, fraction) = (all / 1_000_000, all % 1_000_000);
    let text = format!("{sign}{:02}:{:02}:{:02}", seconds / 3600, seconds / 60 % 60, seconds % 60);
    if fraction == 0 { text } else { format!("{text}.{fraction:06}") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_become_literals() {
        let of = |value, whole| literal(value, whole).unwrap().value;
        assert_eq!((of(Sent::Float(10.0), true), of(Sent::Float(10.0), false)), (Value::Int(10), Value::Float(10.0)));
        assert_eq!(of(Sent::Float(10.5), true), Value::Float(10.5));
        assert_eq!(of(Sent::Decimal("-1.50".into()), false), Value::Decimal(-150));
        assert_eq!(of(Sent::Time(-3_723_000_001), false), Value::Str("-01:02:03.000001".into()));
        assert!(literal(Sent::Decimal("1e".into()), false).is_err() && literal(Sent::Decimal(String::new()), false).is_err());
    }

    #[test]
    fn decimals() {
        let ty = |scale| DataType::Decimal { precision: 38, scale };
        assert_eq!(decimal("-12.50"), Some((ty(2), Value::Decimal(-1250))));
        assert_eq!(decimal("+.5"), Some((ty(1), Value::Decimal(5))));
        assert_eq!(decimal("18446744073709551616"), Some((ty(0), Value::Decimal(1 << 64))));
        assert_eq!(decimal("1E-8"), Some((ty(8), Value::Decimal(1))));
        assert_eq!(decimal("-1.5e+3"), Some((ty(0), Value::Decimal(-1500))));
        for wrong in ["", "-", ".", "1e38", "1e-39", "1,5", "--1", " 1", "1.2.3", "٣", &"9".repeat(39)] {
            assert_eq!(decimal(wrong), None, "{wrong}");
        }
    }
}
