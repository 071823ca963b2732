//! Columns as arrays of numpy, which takes their memory as it is: by the array interface, without its headers.

use std::borrow::Cow;
use std::sync::Arc;

use arrow::array::{
    Array, ArrayRef, ArrowPrimitiveType, AsArray, BooleanArray, Float32Array, Float64Array, Int8Array, Int16Array, Int32Array,
    Int64Array, IntervalMonthDayNanoArray, RecordBatch, TimestampMicrosecondArray, UInt8Array, UInt16Array, UInt32Array,
    UInt64Array,
};
use arrow::datatypes::{self as types, DataType, IntervalMonthDayNano, TimeUnit};
use pyo3::prelude::*;
use pyo3::types::{PyDict, PyList, PyTuple};
use stoa_plan::types::decimal_to_f64;

use crate::errors::interface_error;
use crate::objects;
use crate::values::Value;

/// Memory that numpy reads.
#[pyclass(frozen, module = "stoa._stoa")]
pub struct Buffer {
    bytes: Memory,
    /// Type of a value, as numpy writes it.
    kind: &'static str,
    length: usize,
}

/// Values by their width, so that they are aligned.
enum Memory {
    One(Vec<u8>),
    Two(Vec<u16>),
    Four(Vec<u32>),
    Eight(Vec<u64>),
}

#[pymethods]
impl Buffer {
    #[getter]
    fn __array_interface__<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyDict>> {
        let address = match &self.bytes {
            Memory::One(values) => values.as_ptr() as usize,
            Memory::Two(values) => values.as_ptr() as usize,
            Memory::Four(values) => values.as_ptr() as usize,
            Memory::Eight(values) => values.as_ptr() as usize,
        };
        let interface = PyDict::new(py);
        interface.set_item("version", 3)?;
        interface.set_item("typestr", self.kind)?;
        interface.set_item("shape", (self.length,))?;
        interface.set_item("data", (address, false))?;
        Ok(interface)
    }
}

/// A column for numpy: its values, and where it has NULL if it has any. Texts and what numpy has no type for are a list of objects.
pub fn column<'py>(
    py: Python<'py>,
    batches: &[RecordBatch],
    column: usize,
    ty: &DataType,
) -> PyResult<(Bound<'py, PyAny>, Option<Buffer>)> {
    let arrays: Vec<&ArrayRef> = batches.iter().map(|batch| batch.column(column)).collect();
    let length = arrays.iter().map(Array::len).sum();
    if let Some((bytes, kind)) = marked(&arrays, ty, length) {
        return Ok((Bound::new(py, Buffer { bytes, kind, length })?.into_any(), None));
    }
    let Some((bytes, kind)) = plain(&arrays, ty, length) else {
        let list = PyList::empty(py);
        for array in arrays {
            for object in objects::objects(py, array)? {
                list.append(object)?;
            }
        }
        return Ok((list.into_any(), None));
    };
    let nulls = arrays.iter().any(|array| array.null_count() > 0).then(|| {
        let is_null = arrays.iter().flat_map(|array| (0..array.len()).map(|row| u8::from(array.is_null(row))));
        Buffer { bytes: Memory::One(is_null.collect()), kind: "|b1", length }
    });
    Ok((Bound::new(py, Buffer { bytes, kind, length })?.into_any(), nulls))
}

/// The values of types that have none for what is missing; `None`: it is another type.
fn plain(arrays: &[&ArrayRef], ty: &DataType, length: usize) -> Option<(Memory, &'static str)> {
    macro_rules! values {
        ($type:ty, $kind:literal, $memory:ident, $convert:expr) => {{
            let mut values = Vec::with_capacity(length);
            for array in arrays {
                values.extend(array.as_primitive::<$type>().values().iter().map($convert));
            }
            (Memory::$memory(values), $kind)
        }};
    }
    Some(match ty {
        DataType::Boolean => {
            let mut values = Vec::with_capacity(length);
            arrays.iter().for_each(|array| values.extend(array.as_boolean().values().iter().map(u8::from)));
            (Memory::One(values), "|b1")
        }
        DataType::Int8 => values!(types::Int8Type, "|i1", One, |v| v.cast_unsigned()),
        DataType::Int16 => values!(types::Int16Type, "<i2", Two, |v| v.cast_unsigned()),
        DataType::Int32 => values!(types::Int32Type, "<i4", Four, |v| v.cast_unsigned()),
        DataType::Int64 => values!(types::Int64Type, "<i8", Eight, |v| v.cast_unsigned()),
        DataType::UInt8 => values!(types::UInt8Type, "|u1", One, |v| *v),
        DataType::UInt16 => values!(types::UInt16Type, "<u2", Two, |v| *v),
        DataType::UInt32 => values!(types::UInt32Type, "<u4", Four, |v| *v),
        DataType::UInt64 => values!(types::UInt64Type, "<u8", Eight, |v| *v),
        _ => return None,
    })
}

/// The values of types that have one for what is missing: NaN, NaT. `None`: it is another type.
fn marked(arrays: &[&ArrayRef], ty: &DataType, length: usize) -> Option<(Memory, &'static str)> {
    const MISSING: u64 = 1 << 63;
    let nan = f64::NAN.to_bits();
    let eight = |values: Vec<u64>, kind| Some((Memory::Eight(values), kind));
    match ty {
        DataType::Float32 => {
            let values = with_nulls::<types::Float32Type, _>(arrays, length, f32::to_bits, f32::NAN.to_bits());
            Some((Memory::Four(values), "<f4"))
        }
        DataType::Float64 => eight(with_nulls::<types::Float64Type, _>(arrays, length, f64::to_bits, nan), "<f8"),
        DataType::Decimal64(_, scale) => {
            let value = |v: i64| decimal_to_f64(v.into(), (*scale).into()).to_bits();
            eight(with_nulls::<types::Decimal64Type, _>(arrays, length, value, nan), "<f8")
        }
        DataType::Decimal128(_, scale) => {
            let value = |v: i128| decimal_to_f64(v, (*scale).into()).to_bits();
            eight(with_nulls::<types::Decimal128Type, _>(arrays, length, value, nan), "<f8")
        }
        DataType::Date32 => {
            let value = |v: i32| (i64::from(v) * 86_400_000_000).cast_unsigned();
            eight(with_nulls::<types::Date32Type, _>(arrays, length, value, MISSING), "<M8[us]")
        }
        DataType::Timestamp(TimeUnit::Microsecond, _) => {
            eight(with_nulls::<types::TimestampMicrosecondType, _>(arrays, length, i64::cast_unsigned, MISSING), "<M8[us]")
        }
        _ => None,
    }
}

fn with_nulls<T: ArrowPrimitiveType, V: Copy>(
    arrays: &[&ArrayRef],
    length: usize,
    value: impl Fn(T::Native) -> V,
    missing: V,
) -> Vec<V> {
    let mut values = Vec::with_capacity(length);
    for array in arrays {
        let array = array.as_primitive::<T>();
        match array.null_count() {
            0 => values.extend(array.values().iter().map(|v| value(*v))),
            _ => values.extend(array.iter().map(|v| v.map_or(missing, &value))),
        }
    }
    values
}

/// An array of numpy, a list, or a tuple of values and their mask, as a column.
pub fn import(object: &Bound<'_, PyAny>) -> PyResult<ArrayRef> {
    let Ok(masked) = object.cast::<PyTuple>() else { return import_values(object) };
    let (values, mask) = (import_values(&masked.get_item(0)?)?, import_values(&masked.get_item(1)?)?);
    let mask = mask.as_boolean_opt().ok_or_else(|| interface_error(object.py(), "the mask of an array must be boolean"))?;
    arrow::compute::nullif(&values, mask).map_err(|error| interface_error(object.py(), &error.to_string()))
}

/// An array of numpy, or a list, as a column. NaN and NaT are missing values there.
fn import_values(object: &Bound<'_, PyAny>) -> PyResult<ArrayRef> {
    let py = object.py();
    let Ok(interface) = object.getattr("__array_interface__") else { return of_objects(object) };
    let kind: String = interface.get_item("typestr")?.extract()?;
    let (address, _): (usize, bool) = interface.get_item("data")?.extract()?;
    let shape: Vec<usize> = interface.get_item("shape")?.extract()?;
    // An array of shape (n, 1) is a column too.
    let (&[length] | &[length, 1]) = &shape[..] else {
        return Err(interface_error(py, &format!("a column must be one-dimensional, but the array has the shape {shape:?}")));
    };
    if !interface.get_item("strides")?.is_none() {
        return Err(interface_error(py, "the array is not contiguous in memory"));
    }
    macro_rules! copied {
        ($type:ty) => {{
            // SAFETY: the interface gives address, type and number of the values, and `object` keeps them.
            let values: Cow<'_, [$type]> = unsafe { values(address, length) };
            values
        }};
    }
    Ok(match kind.as_str() {
        "|b1" => Arc::new(copied!(u8).iter().map(|v| Some(*v != 0)).collect::<BooleanArray>()),
        "|i1" => Arc::new(Int8Array::from(copied!(i8).into_owned())),
        "<i2" => Arc::new(Int16Array::from(copied!(i16).into_owned())),
        "<i4" => Arc::new(Int32Array::from(copied!(i32).into_owned())),
        "<i8" => Arc::new(Int64Array::from(copied!(i64).into_owned())),
        "|u1" => Arc::new(UInt8Array::from(copied!(u8).into_owned())),
        "<u2" => Arc::new(UInt16Array::from(copied!(u16).into_owned())),
        "<u4" => Arc::new(UInt32Array::from(copied!(u32).into_owned())),
        "<u8" => Arc::new(UInt64Array::from(copied!(u64).into_owned())),
        "<f4" => Arc::new(copied!(f32).iter().map(|v| (!v.is_nan()).then_some(*v)).collect::<Float32Array>()),
        "<f8" => Arc::new(copied!(f64).iter().map(|v| (!v.is_nan()).then_some(*v)).collect::<Float64Array>()),
        kind => match (kind.get(..3), kind.get(3..).map(unit)) {
            (Some("<M8"), Some(Some(unit))) => Arc::new(micros(&copied!(i64), unit).collect::<TimestampMicrosecondArray>()),
            (Some("<m8"), Some(Some(unit))) => {
                let interval = |micros: i64| IntervalMonthDayNano::new(0, 0, micros.saturating_mul(1000));
                Arc::new(micros(&copied!(i64), unit).map(|v| v.map(interval)).collect::<IntervalMonthDayNanoArray>())
            }
            _ => return of_objects(&object.call_method0("tolist")?),
        },
    })
}

/// The values of an array, copied if they are not aligned.
///
/// # Safety
/// There are `length` values of this type at `address` for as long as the slice is used.
unsafe fn values<'a, T: Copy>(address: usize, length: usize) -> Cow<'a, [T]> {
    let first = std::ptr::with_exposed_provenance::<T>(address);
    if length == 0 || !first.is_aligned() {
        // SAFETY: by the condition above, each of these addresses holds a value.
        return (0..length).map(|at| unsafe { first.wrapping_add(at).read_unaligned() }).collect();
    }
    // SAFETY: by the condition above, and the address is aligned.
    Cow::Borrowed(unsafe { std::slice::from_raw_parts(first, length) })
}

/// By what a number of this unit of numpy is multiplied, and divided, to be microseconds.
fn unit(unit: &str) -> Option<(i64, i64)> {
    Some(match unit {
        "[D]" => (86_400_000_000, 1),
        "[s]" => (1_000_000, 1),
        "[ms]" => (1000, 1),
        "[us]" => (1, 1),
        "[ns]" => (1, 1000),
        _ => return None,
    })
}

fn micros(values: &[i64], (times, part): (i64, i64)) -> impl Iterator<Item = Option<i64>> {
    values.iter().map(move |v| (*v != i64::MIN).then(|| v.saturating_mul(times).div_euclid(part)))
}

fn of_objects(objects: &Bound<'_, PyAny>) -> PyResult<ArrayRef> {
    let missing = |value| if matches!(value, Value::Float(v) if v.is_nan()) { Value::Null } else { value };
    let values = objects.try_iter()?.map(|object| Ok(missing(crate::values::value(&object?)?))).collect::<PyResult<Vec<_>>>()?;
    crate::columns::column(&values).map_err(|what| interface_error(objects.py(), &what))
}
