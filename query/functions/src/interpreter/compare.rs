//! The order of values.

use std::cmp::Ordering;

use stoa_plan::{DataType, Literal, Value};

use super::arithmetic::{exact, to_float};
use crate::floats::comparison_key;
use crate::{Result, array_of, keys, refused};

const DAY: i128 = 86_400_000_000_000;

/// Compares two values, neither of them NULL, with their types.
///
/// # Errors
/// If the types have no order in common.
pub fn compare(left: (&Value, DataType), right: (&Value, DataType)) -> Result<Ordering> {
    let ((a, from), (b, to)) = (left, right);
    if let (Some(x), Some(y)) = (exact(a, from), exact(b, to)) {
        return Ok(scaled(x, y));
    }
    if let (Some(x), Some(y)) = (to_float(a, from), to_float(b, to)) {
        return Ok(comparison_key(x).cmp(&comparison_key(y)));
    }
    match (a, b) {
        (Value::Str(a), Value::Str(b)) => Ok(a.as_bytes().cmp(b.as_bytes())),
        (Value::Bytes(a), Value::Bytes(b)) => Ok(a.cmp(b)),
        (Value::Bool(a), Value::Bool(b)) => Ok(a.cmp(b)),
        (Value::Interval { .. }, Value::Interval { .. }) => Ok(length(a).cmp(&length(b))),
        (Value::List(_) | Value::Struct(_), _) if from == to => {
            let key = |value: &Value| keys::encode(&array_of(&Literal { ty: from, value: value.clone() })?, from);
            Ok(key(a)?.value(0).cmp(key(b)?.value(0)))
        }
        _ => refused(format!("cannot compare {from:?} with {to:?}")),
    }
}

/// Compares numbers `value / 10^scale`.
fn scaled((a, x): (i128, u32), (b, y): (i128, u32)) -> Ordering {
    let common = x.max(y);
    let up = |value: i128, scale: u32| 10i128.checked_pow(common - scale).and_then(|unit| value.checked_mul(unit));
    match (up(a, x), up(b, y)) {
        (Some(a), Some(b)) => a.cmp(&b),
        // What is beyond 128 bits is further from zero than what is not.
        (None, _) => a.cmp(&0),
        (_, None) => 0.cmp(&b),
    }
}

/// A month is 30 days.
fn length(span: &Value) -> i128 {
    match span {
        Value::Interval { months, days, nanos } => (i128::from(*months) * 30 + i128::from(*days)) * DAY + i128::from(*nanos),
        _ => 0,
    }
}
