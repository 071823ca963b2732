//! Values of Arrow columns as objects of Python: the natural type of each SQL type.

use std::collections::HashMap;

use arrow::array::{Array, ArrayRef, ArrowPrimitiveType, AsArray, RecordBatch};
use arrow::datatypes::{self as arrow_types, DataType, IntervalMonthDayNanoType, IntervalUnit, TimeUnit};
use chrono::{DateTime, Datelike, NaiveDate, NaiveTime, Timelike};
use pyo3::BoundObject;
use pyo3::exceptions::PyTypeError;
use pyo3::prelude::*;
use pyo3::sync::PyOnceLock;
use pyo3::types::{IntoPyDict, PyBool, PyBytes, PyDate, PyDateTime, PyDelta, PyList, PyString, PyTime, PyTuple, PyTzInfo};

use crate::errors::data_error;

/// Days from year 1 to 1970 as `datetime` counts them.
const EPOCH: i32 = 719_163;
pub const MICROS_A_DAY: i64 = 86_400_000_000;
/// Days of a month in a `timedelta`, which knows none.
pub const DAYS_A_MONTH: i64 = 30;

/// The rows of a batch as tuples.
pub fn rows<'py>(py: Python<'py>, batch: &RecordBatch, out: &mut Vec<Bound<'py, PyTuple>>) -> PyResult<()> {
    let columns = batch.columns().iter().map(|column| Ok(objects(py, column)?.into_iter()));
    let mut columns = columns.collect::<PyResult<Vec<_>>>()?;
    out.reserve(batch.num_rows());
    let none = py.None().into_bound(py);
    for _ in 0..batch.num_rows() {
        // Every column has a value for each row.
        let row = columns.iter_mut().map(|column| column.next().unwrap_or_else(|| none.clone()));
        out.push(PyTuple::new(py, row)?);
    }
    Ok(())
}

/// The values of a column.
pub fn objects<'py>(py: Python<'py>, array: &ArrayRef) -> PyResult<Vec<Bound<'py, PyAny>>> {
    match array.data_type() {
        DataType::Null => Ok(vec![py.None().into_bound(py); array.len()]),
        DataType::Boolean => each(py, array, |row| Ok(PyBool::new(py, array.as_boolean().value(row)).to_owned().into_any())),
        DataType::Int8 => numbers::<arrow_types::Int8Type>(py, array),
        DataType::Int16 => numbers::<arrow_types::Int16Type>(py, array),
        DataType::Int32 => numbers::<arrow_types::Int32Type>(py, array),
        DataType::Int64 => numbers::<arrow_types::Int64Type>(py, array),
        DataType::UInt8 => numbers::<arrow_types::UInt8Type>(py, array),
        DataType::UInt16 => numbers::<arrow_types::UInt16Type>(py, array),
        DataType::UInt32 => numbers::<arrow_types::UInt32Type>(py, array),
        DataType::UInt64 => numbers::<arrow_types::UInt64Type>(py, array),
        DataType::Float32 => numbers::<arrow_types::Float32Type>(py, array),
        DataType::Float64 => numbers::<arrow_types::Float64Type>(py, array),
        DataType::Decimal64(..) | DataType::Decimal128(..) => decimals(py, array),
        DataType::Utf8View => {
            let texts = array.as_string_view();
            each(py, array, |row| Ok(PyString::new(py, texts.value(row)).into_any()))
        }
        DataType::Utf8 => {
            let texts = array.as_string::<i32>();
            each(py, array, |row| Ok(PyString::new(py, texts.value(row)).into_any()))
        }
        DataType::Binary => {
            let bytes = array.as_binary::<i32>();
            each(py, array, |row| Ok(PyBytes::new(py, bytes.value(row)).into_any()))
        }
        DataType::Date32 => dates(py, array),
        DataType::Timestamp(TimeUnit::Microsecond, zone) => timestamps(py, array, zone.as_deref()),
        DataType::Time64(TimeUnit::Microsecond) => times(py, array),
        DataType::Interval(IntervalUnit::MonthDayNano) => intervals(py, array),
        DataType::FixedSizeBinary(16) => uuids(py, array),
        DataType::Dictionary(..) if let Some(codes) = array.as_dictionary_opt::<arrow_types::Int32Type>() => {
            let labels = objects(py, codes.values())?;
            each(py, array, |row| Ok(labels[codes.keys().value(row) as usize].clone()))
        }
        DataType::List(_) => {
            let elements = Elements::new(py, array.as_list::<i32>().values(), array.as_list().value_offsets())?;
            each(py, array, |row| Ok(PyList::new(py, elements.of(row))?.into_any()))
        }
        DataType::FixedSizeList(_, length) => {
            let (elements, length) = (objects(py, array.as_fixed_size_list().values())?, *length as usize);
            each(py, array, |row| Ok(PyList::new(py, &elements[row * length..][..length])?.into_any()))
        }
        DataType::Struct(_) => structs(py, array),
        DataType::Map(..) => maps(py, array),
        other => Err(PyTypeError::new_err(format!("cannot convert values of type {other} to Python"))),
    }
}

/// The elements of a column of lists.
struct Elements<'a, 'py> {
    objects: Vec<Bound<'py, PyAny>>,
    offsets: &'a [i32],
}

impl<'a, 'py> Elements<'a, 'py> {
    fn new(py: Python<'py>, values: &ArrayRef, offsets: &'a [i32]) -> PyResult<Self> {
        let (first, end) = (offsets[0] as usize, offsets[offsets.len() - 1] as usize);
        Ok(Elements { objects: objects(py, &values.slice(first, end - first))?, offsets })
    }

    fn of(&self, row: usize) -> &[Bound<'py, PyAny>] {
        let [first, end] = [row, row + 1].map(|row| (self.offsets[row] - self.offsets[0]) as usize);
        &self.objects[first..end]
    }
}

fn structs<'py>(py: Python<'py>, array: &ArrayRef) -> PyResult<Vec<Bound<'py, PyAny>>> {
    let fields = array.as_struct().fields().iter().zip(array.as_struct().columns());
    let fields = fields.map(|(field, values)| Ok((PyString::new(py, field.name()), objects(py, values)?)));
    let fields = fields.collect::<PyResult<Vec<_>>>()?;
    each(py, array, |row| Ok(fields.iter().map(|(name, values)| (name, &values[row])).into_py_dict(py)?.into_any()))
}

/// Dicts, or lists of pairs if the keys are not hashable.
fn maps<'py>(py: Python<'py>, array: &ArrayRef) -> PyResult<Vec<Bound<'py, PyAny>>> {
    let (maps, offsets) = (array.as_map(), array.as_map().value_offsets());
    let (keys, values) = (Elements::new(py, maps.keys(), offsets)?, Elements::new(py, maps.values(), offsets)?);
    each(py, array, |row| {
        let entries = keys.of(row).iter().zip(values.of(row));
        Ok(if maps.key_type().is_nested() { PyList::new(py, entries)?.into_any() } else { entries.into_py_dict(py)?.into_any() })
    })
}

fn uuids<'py>(py: Python<'py>, array: &ArrayRef) -> PyResult<Vec<Bound<'py, PyAny>>> {
    static UUID: PyOnceLock<Py<PyAny>> = PyOnceLock::new();
    let (class, bytes) = (UUID.import(py, "uuid", "UUID")?, array.as_fixed_size_binary());
    each(py, array, |row| class.call1((py.None(), PyBytes::new(py, bytes.value(row)))))
}

/// A value for each row, None for NULL.
fn each<'py>(
    py: Python<'py>,
    array: &dyn Array,
    mut value: impl FnMut(usize) -> PyResult<Bound<'py, PyAny>>,
) -> PyResult<Vec<Bound<'py, PyAny>>> {
    if array.null_count() == 0 {
        return (0..array.len()).map(value).collect();
    }
    let none = py.None().into_bound(py);
    (0..array.len()).map(|row| if array.is_null(row) { Ok(none.clone()) } else { value(row) }).collect()
}

fn numbers<'py, T: ArrowPrimitiveType>(py: Python<'py>, array: &ArrayRef) -> PyResult<Vec<Bound<'py, PyAny>>>
where
    T::Native: IntoPyObject<'py>,
    PyErr: From<<T::Native as IntoPyObject<'py>>::Error>,
{
    let values = array.as_primitive::<T>().values();
    each(py, array, |row| Ok(values[row].into_pyobject(py).map_err(PyErr::from)?.into_bound().into_any()))
}

fn decimals<'py>(py: Python<'py>, array: &ArrayRef) -> PyResult<Vec<Bound<'py, PyAny>>> {
    static DECIMAL: PyOnceLock<Py<PyAny>> = PyOnceLock::new();
    let class = DECIMAL.import(py, "decimal", "Decimal")?;
    if let DataType::Decimal64(..) = array.data_type() {
        let decimals = array.as_primitive::<arrow_types::Decimal64Type>();
        return each(py, array, |row| class.call1((decimals.value_as_string(row),)));
    }
    let decimals = array.as_primitive::<arrow_types::Decimal128Type>();
    each(py, array, |row| class.call1((decimals.value_as_string(row),)))
}

/// Days repeat: most columns have few of them.
fn dates<'py>(py: Python<'py>, array: &ArrayRef) -> PyResult<Vec<Bound<'py, PyAny>>> {
    let (days, mut known) = (array.as_primitive::<arrow_types::Date32Type>().values(), HashMap::new());
    each(py, array, |row| {
        if let Some(date) = known.get(&days[row]) {
            return Ok(Bound::clone(date));
        }
        let date = days[row].checked_add(EPOCH).and_then(NaiveDate::from_num_days_from_ce_opt);
        let date = date.filter(in_python).ok_or_else(|| data_error(py, "DATE is out of range for Python (years 1 to 9999)"))?;
        let date = PyDate::new(py, date.year(), date.month() as u8, date.day() as u8)?.into_any();
        known.insert(days[row], date.clone());
        Ok(date)
    })
}

fn in_python(date: &NaiveDate) -> bool {
    (1..=9999).contains(&date.year())
}

fn timestamps<'py>(py: Python<'py>, array: &ArrayRef, zone: Option<&str>) -> PyResult<Vec<Bound<'py, PyAny>>> {
    let micros = array.as_primitive::<arrow_types::TimestampMicrosecondType>().values();
    // Instants are given in UTC, and then in their zone, whose rules Python has.
    let utc = zone.map(|_| PyTzInfo::utc(py)).transpose()?;
    let zone = zone.filter(|zone| !matches!(*zone, "UTC" | "+00:00" | "Z")).map(|zone| time_zone(py, zone)).transpose()?;
    each(py, array, |row| {
        let out_of_range = || data_error(py, "TIMESTAMP is out of range for Python (years 1 to 9999)");
        let time = DateTime::from_timestamp_micros(micros[row]).map(|time| time.naive_utc()).ok_or_else(out_of_range)?;
        let (date, time) = (time.date(), time.time());
        if !in_python(&date) {
            return Err(out_of_range());
        }
        let (month, day) = (date.month() as u8, date.day() as u8);
        let (hour, minute, second, micro) = parts(time);
        let utc = utc.as_deref();
        let value = PyDateTime::new(py, date.year(), month, day, hour, minute, second, micro, utc)?.into_any();
        match &zone {
            Some(zone) => value.call_method1("astimezone", (zone,)),
            None => Ok(value),
        }
    })
}

fn time_zone<'py>(py: Python<'py>, name: &str) -> PyResult<Bound<'py, PyAny>> {
    if let Ok(stoa_sql::Zone::Offset(seconds)) = stoa_sql::Zone::parse(name) {
        return Ok(PyTzInfo::fixed_offset(py, PyDelta::new(py, 0, seconds, 0, true)?)?.into_any());
    }
    py.import("zoneinfo")?.getattr("ZoneInfo")?.call1((name,))
}

fn parts(time: NaiveTime) -> (u8, u8, u8, u32) {
    (time.hour() as u8, time.minute() as u8, time.second() as u8, time.nanosecond() / 1000)
}

fn times<'py>(py: Python<'py>, array: &ArrayRef) -> PyResult<Vec<Bound<'py, PyAny>>> {
    let micros = array.as_primitive::<arrow_types::Time64MicrosecondType>().values();
    each(py, array, |row| {
        let (seconds, micro) = (micros[row].div_euclid(1_000_000), micros[row].rem_euclid(1_000_000));
        let time =
            u32::try_from(seconds).ok().and_then(|s| NaiveTime::from_num_seconds_from_midnight_opt(s, micro as u32 * 1000));
        let time = time.ok_or_else(|| data_error(py, "TIME is out of range for Python"))?;
        let (hour, minute, second, micro) = parts(time);
        Ok(PyTime::new(py, hour, minute, second, micro, None)?.into_any())
    })
}

fn intervals<'py>(py: Python<'py>, array: &ArrayRef) -> PyResult<Vec<Bound<'py, PyAny>>> {
    let intervals = array.as_primitive::<IntervalMonthDayNanoType>();
    each(py, array, |row| {
        let value = intervals.value(row);
        let micros = value.nanoseconds / 1000;
        let days = i64::from(value.months) * DAYS_A_MONTH + i64::from(value.days) + micros.div_euclid(MICROS_A_DAY);
        let rest = micros.rem_euclid(MICROS_A_DAY);
        let days = i32::try_from(days).map_err(|_| data_error(py, "INTERVAL is out of range for Python"))?;
        Ok(PyDelta::new(py, days, (rest / 1_000_000) as i32, (rest % 1_000_000) as i32, true)?.into_any())
    })
}
