//! The values of numbers and byte strings as they are written.

use stoa_plan::{DataType, Literal, Value};

/// The most digits of a DECIMAL.
pub(crate) const MAX_DIGITS: usize = 38;

/// Integers are BIGINTs if they fit, numbers with an exponent DOUBLEs, all others DECIMALs.
pub(crate) fn number(digits: &str) -> Result<Literal, String> {
    let literal = |ty, value| Ok(Literal { ty, value });
    if digits.contains(['e', 'E']) {
        let value = digits.parse::<f64>().ok().filter(|value| value.is_finite());
        let value = value.ok_or_else(|| format!("the number {digits} is out of range"))?;
        return literal(DataType::Float64, Value::Float(value));
    }
    if let Ok(value) = digits.parse::<i64>() {
        return literal(DataType::Int64, Value::Int(value));
    }
    if let Ok(value) = digits.parse::<u64>() {
        return literal(DataType::UInt64, Value::UInt(value));
    }
    let (whole, fraction) = digits.split_once('.').unwrap_or((digits, ""));
    let all = format!("{whole}{fraction}");
    let significant = all.trim_start_matches('0').len().max(fraction.len()).max(1);
    let value = all.parse::<i128>().ok().filter(|_| significant <= MAX_DIGITS);
    let value = value.ok_or_else(|| format!("the number {digits} has more than {MAX_DIGITS} digits"))?;
    literal(DataType::Decimal { precision: significant as u8, scale: fraction.len() as i8 }, Value::Decimal(value))
}

pub(crate) fn bytes(digits: &str) -> Option<Vec<u8>> {
    let digits = digits.as_bytes();
    if digits.len() % 2 == 1 {
        return None;
    }
    let pair = |pair: &[u8]| u8::from_str_radix(std::str::from_utf8(pair).ok()?, 16).ok();
    digits.chunks(2).map(pair).collect()
}
