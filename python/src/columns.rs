//! Rows of Python as Arrow columns: each column gets the narrowest type that all of its values have.

use std::sync::Arc;

use arrow::array::{
    ArrayRef, BinaryArray, BooleanArray, Date32Array, Decimal128Array, Float64Array, Int64Array, IntervalMonthDayNanoArray,
    StringViewArray, Time64MicrosecondArray, TimestampMicrosecondArray,
};
use arrow::datatypes::IntervalMonthDayNano;
use arrow::error::ArrowError;

use crate::values::Value;

/// Digits that a DECIMAL has at most.
const MOST_DIGITS: usize = 38;

/// Which kinds of values a column has.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Kinds {
    bools: bool,
    ints: bool,
    /// Some do not fit 64 bits.
    large: bool,
    floats: bool,
    decimals: bool,
    texts: bool,
    bytes: bool,
    dates: bool,
    timestamps: bool,
    times: bool,
    intervals: bool,
}

/// The values of a column.
pub fn column(values: &[Value]) -> Result<ArrayRef, String> {
    let kinds = kinds(values);
    let only = |kinds_of: Kinds| kinds == kinds_of;
    let none = Kinds::default();
    Ok(match kinds {
        _ if kinds.bytes && only(Kinds { bytes: true, ..none }) => {
            Arc::new(values.iter().map(|v| if let Value::Bytes(v) = v { Some(v) } else { None }).collect::<BinaryArray>())
        }
        _ if kinds.bytes => return Err("cannot mix bytes and other values in one column".to_owned()),
        _ if kinds.bools && only(Kinds { bools: true, ..none }) => {
            Arc::new(values.iter().map(|v| if let Value::Bool(v) = v { Some(*v) } else { None }).collect::<BooleanArray>())
        }
        _ if kinds.dates && only(Kinds { dates: true, ..none }) => {
            Arc::new(values.iter().map(|v| if let Value::Date(v) = v { Some(*v) } else { None }).collect::<Date32Array>())
        }
        _ if kinds.timestamps && only(Kinds { timestamps: true, dates: kinds.dates, ..none }) => {
            Arc::new(values.iter().map(micros).collect::<TimestampMicrosecondArray>())
        }
        _ if kinds.times && only(Kinds { times: true, ..none }) => Arc::new(
            values.iter().map(|v| if let Value::Time(v) = v { Some(*v) } else { None }).collect::<Time64MicrosecondArray>(),
        ),
        _ if kinds.intervals && only(Kinds { intervals: true, ..none }) => {
            Arc::new(values.iter().map(interval).collect::<IntervalMonthDayNanoArray>())
        }
        _ => match numbers(values, kinds) {
            Some(numbers) => numbers,
            None => Arc::new(values.iter().map(Value::text).collect::<StringViewArray>()),
        },
    })
}

fn kinds(values: &[Value]) -> Kinds {
    let mut kinds = Kinds::default();
    for value in values {
        match value {
            Value::Null | Value::Native(_) => {}
            Value::Bool(_) => kinds.bools = true,
            Value::Int(v) => {
                kinds.ints = true;
                kinds.large |= i64::try_from(*v).is_err();
            }
            Value::Float(_) => kinds.floats = true,
            Value::Decimal(..) => kinds.decimals = true,
            Value::Text(_) => kinds.texts = true,
            Value::Bytes(_) => kinds.bytes = true,
            Value::Date(_) => kinds.dates = true,
            Value::Timestamp(_) => kinds.timestamps = true,
            Value::Time(_) => kinds.times = true,
            Value::Interval(..) => kinds.intervals = true,
        }
    }
    kinds
}

/// Numbers of one type; `None`: they have none in common, or other values are among them.
fn numbers(values: &[Value], kinds: Kinds) -> Option<ArrayRef> {
    let none = Kinds::default();
    let numeric = Kinds {
        bools: kinds.bools,
        ints: kinds.ints,
        large: kinds.large,
        floats: kinds.floats,
        decimals: kinds.decimals,
        ..none
    };
    if kinds != numeric || kinds == none {
        return None;
    }
    if kinds.floats {
        let float = |value: &Value| match value {
            Value::Bool(v) => Some(f64::from(u8::from(*v))),
            Value::Int(v) => Some(*v as f64),
            Value::Float(v) => Some(*v),
            _ => None,
        };
        // A DOUBLE has fewer digits than a DECIMAL or a large number may have.
        return (!kinds.decimals && !kinds.large)
            .then(|| Arc::new(values.iter().map(float).collect::<Float64Array>()) as ArrayRef);
    }
    if kinds.decimals || kinds.large {
        return decimals(values).ok();
    }
    let int = |value: &Value| match value {
        Value::Bool(v) => Some(i64::from(*v)),
        Value::Int(v) => i64::try_from(*v).ok(),
        _ => None,
    };
    Some(Arc::new(values.iter().map(int).collect::<Int64Array>()))
}

/// With the scale of the value that has the most digits behind the point.
fn decimals(values: &[Value]) -> Result<ArrayRef, ArrowError> {
    let scale = values.iter().map(|value| if let Value::Decimal(_, scale) = value { *scale } else { 0 }).max().unwrap_or(0);
    let scaled = |value: &Value| {
        let (digits, own) = match value {
            Value::Bool(v) => (i128::from(*v), 0),
            Value::Int(v) => (*v, 0),
            Value::Decimal(v, own) => (*v, *own),
            _ => return Ok(None),
        };
        let digits = 10_i128.checked_pow(u32::from(scale - own)).and_then(|factor| digits.checked_mul(factor));
        digits.map(Some).ok_or_else(|| ArrowError::ComputeError("too many digits".to_owned()))
    };
    let numbers = values.iter().map(scaled).collect::<Result<Decimal128Array, _>>()?;
    Ok(Arc::new(numbers.with_precision_and_scale(MOST_DIGITS as u8, scale as i8)?))
}

fn micros(value: &Value) -> Option<i64> {
    match value {
        Value::Date(days) => Some(i64::from(*days) * 86_400_000_000),
        Value::Timestamp(micros) => Some(*micros),
        _ => None,
    }
}

fn interval(value: &Value) -> Option<IntervalMonthDayNano> {
    let Value::Interval(days, micros) = value else { return None };
    Some(IntervalMonthDayNano::new(0, *days, micros.saturating_mul(1000)))
}
