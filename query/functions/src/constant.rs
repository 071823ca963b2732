//! Constants as arrays of one element, and elements of arrays as constants.

use std::sync::Arc;

use arrow::array::{
    Array, ArrayRef, AsArray, BinaryArray, BooleanArray, Date32Array, Decimal128Array, Float32Array, Float64Array, Int64Array,
    IntervalMonthDayNanoArray, StringViewArray, Time64MicrosecondArray, TimestampMicrosecondArray, UInt64Array, new_null_array,
};
use arrow::buffer::NullBuffer;
use arrow::datatypes::{
    DataType as Arrow, Date32Type, Decimal64Type, Decimal128Type, Float32Type, Float64Type, Int64Type, IntervalMonthDayNanoType,
    Time64MicrosecondType, TimestampMicrosecondType, UInt64Type,
};
use stoa_plan::{DataType, Literal, Value};

use crate::nested::{canonical, element_type, list_array, struct_array};
use crate::{Result, budget, overflow, refused};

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
        Value::List(_) | Value::Struct(_) if literal.ty.is_nested() => column_of(&[&literal.value], literal.ty)?,
        Value::List(_) | Value::Struct(_) => return mismatch(&literal.value, literal.ty),
        Value::Str(value) => Arc::new(StringViewArray::from(vec![value.as_str()])),
        Value::Bytes(value) => Arc::new(BinaryArray::from(vec![value.as_slice()])),
        Value::Interval { months, days, nanos } => {
            Arc::new(IntervalMonthDayNanoArray::from(vec![IntervalMonthDayNanoType::make_value(*months, *days, *nanos)]))
        }
    };
    if *array.data_type() == ty { Ok(array) } else { mismatch(&literal.value, literal.ty) }
}

fn mismatch<T>(value: &Value, ty: DataType) -> Result<T> {
    refused(format!("constant {value:?} is not of type {ty:?}"))
}

/// An array of constants in the canonical form of their type.
fn column_of(values: &[&Value], ty: DataType) -> Result<ArrayRef> {
    macro_rules! collect {
        ($array:ty, $pattern:pat => $value:expr) => {{
            let each = values.iter().map(|value| match value {
                $pattern => Ok(Some($value)),
                Value::Null => Ok(None),
                other => mismatch(other, ty),
            });
            Arc::new(each.collect::<Result<$array>>()?) as ArrayRef
        }};
    }
    let array = match ty.stored() {
        _ if values.is_empty() => new_null_array(&ty.to_arrow(), 0),
        DataType::Struct(_) => structs_of(values, ty, &ty.to_arrow())?,
        DataType::List(_) | DataType::Map(_) | DataType::Vector(_) => lists_of(values, ty)?,
        DataType::Int8 | DataType::Int16 | DataType::Int32 | DataType::Int64 => collect!(Int64Array, Value::Int(value) => *value),
        DataType::Float32 => collect!(Float32Array, Value::Float(value) => *value as f32),
        DataType::Float64 => collect!(Float64Array, Value::Float(value) => *value),
        DataType::Utf8 => collect!(StringViewArray, Value::Str(value) => value),
        _ => {
            let arrays =
                values.iter().map(|value| array_of(&Literal { ty, value: (*value).clone() })).collect::<Result<Vec<_>>>()?;
            arrow::compute::concat(&arrays.iter().map(AsRef::as_ref).collect::<Vec<_>>())?
        }
    };
    canonical(&array, &ty.to_arrow())
}

fn validity(values: &[&Value]) -> Option<NullBuffer> {
    values.contains(&&Value::Null).then(|| values.iter().map(|value| **value != Value::Null).collect())
}

/// An array of structs, or of the entries of a map type.
fn structs_of(values: &[&Value], ty: DataType, arrow: &Arrow) -> Result<ArrayRef> {
    let types = ty.children();
    let column = |(at, field): (usize, &DataType)| {
        let fields = values.iter().map(|value| match value {
            Value::Struct(fields) if fields.len() == types.len() => Ok(&fields[at]),
            Value::Null => Ok(*value),
            other => mismatch(other, ty),
        });
        column_of(&fields.collect::<Result<Vec<_>>>()?, *field)
    };
    struct_array(arrow, &types.iter().enumerate().map(column).collect::<Result<Vec<_>>>()?, validity(values))
}

fn lists_of(values: &[&Value], ty: DataType) -> Result<ArrayRef> {
    let (mut offsets, mut elements) = (vec![0], Vec::new());
    for value in values {
        match (value, ty) {
            (Value::List(own), _) => elements.extend(own),
            (Value::Null, DataType::Vector(size)) => {
                budget::reserve(size as usize * size_of::<Value>())?;
                elements.extend(std::iter::repeat_n(&Value::Float(0.0), size as usize));
            }
            (Value::Null, _) => {}
            _ => return mismatch(value, ty),
        }
        offsets.push(i32::try_from(elements.len()).or_else(|_| refused("a list constant has too many elements"))?);
    }
    let elements = match ty.element() {
        Some(element) => column_of(&elements, element)?,
        None => structs_of(&elements, ty, &element_type(ty))?,
    };
    list_array(ty, offsets.into(), &elements, validity(values))
}

fn list_of(elements: &ArrayRef) -> Result<Value> {
    budget::reserve(
        elements.len() * size_of::<Value>() + elements.as_string_view_opt().map_or(0, StringViewArray::total_buffer_bytes_used),
    )?;
    (0..elements.len()).map(|at| value_at(elements, at)).collect::<Result<_>>().map(Value::List)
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
        Arrow::Int64 => Value::Int(array.as_primitive::<Int64Type>().value(at)),
        Arrow::List(_) => list_of(&array.as_list::<i32>().value(at))?,
        Arrow::FixedSizeList(..) => list_of(&array.as_fixed_size_list().value(at))?,
        Arrow::Map(..) => list_of(&(Arc::new(array.as_map().value(at)) as ArrayRef))?,
        Arrow::Struct(_) => {
            Value::Struct(array.as_struct().columns().iter().map(|field| value_at(field, at)).collect::<Result<_>>()?)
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
        let nested = all.clone().map(|(ty, value)| {
            let entry = Value::Struct(vec![Value::Int(1), Value::List(vec![value, Value::Null])]);
            let map = DataType::map(DataType::Int32, DataType::list(ty)).unwrap();
            (DataType::list(map), Value::List(vec![Value::List(vec![entry]), Value::Null, Value::List(vec![])]))
        });
        for (ty, value) in all.into_iter().chain(nested) {
            let array = array_of(&Literal { ty, value: value.clone() }).unwrap();
            assert_eq!((array.data_type(), value_at(&array, 0).unwrap()), (&wide_type(ty), value));
        }
        assert!(array_of(&Literal { ty: DataType::Utf8, value: Value::Float(1.0) }).is_err());
    }
}
