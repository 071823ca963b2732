//! Constants as arrays of one element, and elements of arrays as constants.

use std::sync::Arc;

use arrow::array::{
    Array, ArrayRef, AsArray, BinaryArray, BooleanArray, Date32Array, Decimal128Array, Float32Array, Float64Array, Int64Array,
    IntervalMonthDayNanoArray, StringViewArray, Time64MicrosecondArray, TimestampMicrosecondArray, UInt64Array, new_null_array,
};
use arrow::datatypes::{
    DataType as Arrow, Date32Type, Decimal64Type, Decimal128Type, Float32Type, Float64Type, Int64Type, IntervalMonthDayNanoType,
    Time64MicrosecondType, TimestampMicrosecondType, UInt64Type,
};
use stoa_plan::{DataType, Literal, Value};

use crate::{Result, overflow, refused};

/// The Arrow type in which kernels take values of a type: the canonical one, but DECIMALs have 128 bits.
#[must_use]
pub fn wide_type(ty: DataType) -> Arrow {
    match ty {
        DataType::Decimal { precision, scale } => Arrow::Decimal128(precision, scale),
        other => other.to_arrow(),
    }
}

/// An array that holds the constant, in the type of [`wide_type`].
///
/// # Errors
/// If the value is none of the type.
pub fn array_of(literal: &Literal) -> Result<ArrayRef> {
    let ty = wide_type(literal.ty);
    let array: ArrayRef = match &literal.value {
        Value::Null => return Ok(new_null_array(&ty, 1)),
        Value::Bool(value) => Arc::new(BooleanArray::from(vec![*value])),
        Value::Int(value) if literal.ty.stored() == DataType::Timestamp => {
            Arc::new(TimestampMicrosecondArray::from(vec![*value]))
        }
        Value::Int(value) if literal.ty == DataType::Time => Arc::new(Time64MicrosecondArray::from(vec![*value])),
        Value::Int(value) if literal.ty == DataType::Date => match i32::try_from(*value) {
            Ok(day) => Arc::new(Date32Array::from(vec![day])),
            Err(_) => return overflow("the date is out of range"),
        },
        Value::Int(value) => arrow::compute::cast(&Int64Array::from(vec![*value]), &ty)?,
        Value::UInt(value) => arrow::compute::cast(&UInt64Array::from(vec![*value]), &ty)?,
        Value::Float(value) if literal.ty == DataType::Float32 => Arc::new(Float32Array::from(vec![*value as f32])),
        Value::Float(value) => Arc::new(Float64Array::from(vec![*value])),
        Value::Decimal(value) => match literal.ty {
            DataType::Decimal { precision, scale } => {
                Arc::new(Decimal128Array::from(vec![*value]).with_precision_and_scale(precision, scale)?)
            }
            other => return refused(format!("cannot convert a DECIMAL to {other:?}")),
        },
        Value::List(_) | Value::Struct(_) => {
            return refused(format!("constants of type {} are not supported", literal.ty.name()));
        }
        Value::Str(value) => Arc::new(StringViewArray::from(vec![value.as_str()])),
        Value::Bytes(value) => Arc::new(BinaryArray::from(vec![value.as_slice()])),
        Value::Interval { months, days, nanos } => {
            Arc::new(IntervalMonthDayNanoArray::from(vec![IntervalMonthDayNanoType::make_value(*months, *days, *nanos)]))
        }
    };
    if *array.data_type() == ty {
        Ok(array)
    } else {
        refused(format!("constant {:?} is not of type {:?}", literal.value, literal.ty))
    }
}

/// An element of an array of a canonical type.
///
/// # Errors
/// For types that no constant has.
pub fn value_at(array: &ArrayRef, at: usize) -> Result<Value> {
    if array.is_null(at) || *array.data_type() == Arrow::Null {
        return Ok(Value::Null);
    }
    let ty = array.data_type();
    Ok(match ty {
        Arrow::Boolean => Value::Bool(array.as_boolean().value(at)),
        Arrow::Float32 => Value::Float(f64::from(array.as_primitive::<Float32Type>().value(at))),
        Arrow::Float64 => Value::Float(array.as_primitive::<Float64Type>().value(at)),
        Arrow::Decimal64(..) => Value::Decimal(i128::from(array.as_primitive::<Decimal64Type>().value(at))),
        Arrow::Decimal128(..) => Value::Decimal(array.as_primitive::<Decimal128Type>().value(at)),
        Arrow::Date32 => Value::Int(i64::from(array.as_primitive::<Date32Type>().value(at))),
        Arrow::Time64(_) => Value::Int(array.as_primitive::<Time64MicrosecondType>().value(at)),
        Arrow::Timestamp(..) => Value::Int(array.as_primitive::<TimestampMicrosecondType>().value(at)),
        Arrow::Utf8View => Value::Str(array.as_string_view().value(at).to_owned()),
        Arrow::Binary => Value::Bytes(array.as_binary::<i32>().value(at).to_vec()),
        Arrow::Interval(_) => {
            let span = array.as_primitive::<IntervalMonthDayNanoType>().value(at);
            Value::Interval { months: span.months, days: span.days, nanos: span.nanoseconds }
        }
        _ if ty.is_unsigned_integer() => {
            Value::UInt(arrow::compute::cast(&array.slice(at, 1), &Arrow::UInt64)?.as_primitive::<UInt64Type>().value(0))
        }
        _ if ty.is_signed_integer() => {
            Value::Int(arrow::compute::cast(&array.slice(at, 1), &Arrow::Int64)?.as_primitive::<Int64Type>().value(0))
        }
        other => return refused(format!("constants of type {other} are not supported")),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn constants_come_back() {
        let decimal = DataType::Decimal { precision: 30, scale: 2 };
        let all = [
            (DataType::Int8, Value::Int(-7)),
            (DataType::UInt16, Value::UInt(7)),
            (DataType::Float32, Value::Float(1.5)),
            (decimal, Value::Decimal(-150)),
            (DataType::Date, Value::Int(3)),
            (DataType::Time, Value::Int(5)),
            (DataType::Timestamp, Value::Int(-5)),
            (DataType::Json, Value::Str("[1]".into())),
            (DataType::Utf8, Value::Str("é".into())),
            (DataType::Binary, Value::Bytes(vec![0, 255])),
            (DataType::Interval, Value::Interval { months: 1, days: -2, nanos: 3 }),
            (DataType::Bool, Value::Null),
        ];
        for (ty, value) in all {
            let array = array_of(&Literal { ty, value: value.clone() }).unwrap();
            assert_eq!((array.data_type(), value_at(&array, 0).unwrap()), (&wide_type(ty), value));
        }
        assert!(array_of(&Literal { ty: DataType::Utf8, value: Value::Float(1.0) }).is_err());
    }
}
