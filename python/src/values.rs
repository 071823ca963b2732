//! Objects of Python as values of statements.

use pyo3::prelude::*;
use pyo3::types::{
    PyBool, PyBytes, PyDate, PyDateAccess, PyDateTime, PyDelta, PyDeltaAccess, PyFloat, PyInt, PyString, PyTime, PyTimeAccess,
    PyTzInfo, PyTzInfoAccess,
};
use stoa_client::Parameter;
use stoa_plan::{DataType, Literal};

use crate::errors::{data_error, interface_error};

/// A value of a statement.
#[derive(Clone, Debug, PartialEq)]
pub enum Value {
    Null,
    Bool(bool),
    Int(i128),
    Float(f64),
    /// Digits without the point, and how many are behind it.
    Decimal(i128, u8),
    Text(String),
    Bytes(Vec<u8>),
    /// Days since 1970.
    Date(i32),
    /// Microseconds since 1970.
    Timestamp(i64),
    /// Microseconds since midnight.
    Time(i64),
    /// Days and microseconds.
    Interval(i32, i64),
    /// A parameter of [`crate::native`].
    Native(Box<Literal>),
}

const MICROS_A_DAY: i64 = 86_400_000_000;

/// The value of an object.
pub fn value(object: &Bound<'_, PyAny>) -> PyResult<Value> {
    let py = object.py();
    if object.is_none() {
        return Ok(Value::Null);
    }
    if let Ok(text) = object.cast::<PyString>() {
        return Ok(Value::Text(text.to_cow()?.into_owned()));
    }
    if let Ok(value) = object.cast::<PyBool>() {
        return Ok(Value::Bool(value.is_true()));
    }
    if object.is_instance_of::<PyInt>() {
        let number = object.extract::<i64>().map(i128::from).or_else(|_| object.extract::<i128>());
        return number.map(Value::Int).map_err(|_| data_error(py, "an integer has more than 38 digits"));
    }
    if let Ok(value) = object.cast::<PyFloat>() {
        return Ok(Value::Float(value.value()));
    }
    if let Some(value) = time_value(object)? {
        return Ok(value);
    }
    if let Ok(bytes) = object.cast::<PyBytes>() {
        return Ok(Value::Bytes(bytes.as_bytes().to_vec()));
    }
    other_value(object)
}

/// Dates and times.
fn time_value(object: &Bound<'_, PyAny>) -> PyResult<Option<Value>> {
    let py = object.py();
    if let Ok(time) = object.cast::<PyDateTime>() {
        // The NaT of pandas is a datetime that is not equal to itself.
        if !object.is_exact_instance_of::<PyDateTime>() && object.ne(object)? {
            return Ok(Some(Value::Null));
        }
        let time = match time.get_tzinfo() {
            // Columns without a time zone have instants in UTC.
            Some(_) => time.call_method1("astimezone", (PyTzInfo::utc(py)?,))?.cast_into::<PyDateTime>()?,
            None => time.clone(),
        };
        return Ok(Some(Value::Timestamp(i64::from(days(&time)) * MICROS_A_DAY + of_day(&time))));
    }
    if let Ok(date) = object.cast::<PyDate>() {
        return Ok(Some(Value::Date(days(date))));
    }
    if let Ok(time) = object.cast::<PyTime>() {
        return Ok(Some(Value::Time(of_day(time))));
    }
    if let Ok(delta) = object.cast::<PyDelta>() {
        let micros = i64::from(delta.get_seconds()) * 1_000_000 + i64::from(delta.get_microseconds());
        return Ok(Some(Value::Interval(delta.get_days(), micros)));
    }
    Ok(None)
}

fn days(date: &impl PyDateAccess) -> i32 {
    let date = chrono::NaiveDate::from_ymd_opt(date.get_year(), date.get_month().into(), date.get_day().into());
    date.unwrap_or_default().to_epoch_days()
}

fn of_day(time: &impl PyTimeAccess) -> i64 {
    let seconds = i64::from(time.get_hour()) * 3600 + i64::from(time.get_minute()) * 60 + i64::from(time.get_second());
    seconds * 1_000_000 + i64::from(time.get_microsecond())
}

/// Decimals, and the values of libraries that are not imported here.
fn other_value(object: &Bound<'_, PyAny>) -> PyResult<Value> {
    let py = object.py();
    let class = object.get_type();
    let name = class.name()?.to_cow()?.into_owned();
    match name.as_str() {
        "Decimal" => return decimal(object),
        "UUID" => return Ok(Value::Text(object.str()?.to_cow()?.into_owned())),
        "bytearray" | "memoryview" => return Ok(Value::Bytes(py.get_type::<PyBytes>().call1((object,))?.extract()?)),
        "NAType" | "NaTType" => return Ok(Value::Null),
        _ => {}
    }
    // Scalars of numpy. Its instants are numbers of a unit, which only some have in Python.
    if let Ok(kind) = object.getattr("dtype").and_then(|ty| ty.getattr("kind")).and_then(|kind| kind.extract::<String>()) {
        let object = match kind.as_str() {
            "M" => object.call_method1("astype", ("datetime64[us]",))?,
            "m" => object.call_method1("astype", ("timedelta64[us]",))?,
            _ => object.clone(),
        };
        let item = object.call_method0("item")?;
        if !item.get_type().is(&class) {
            return value(&item);
        }
    }
    if let Ok(base) = class.getattr("__mro__").and_then(|bases| bases.str()).map(|text| text.to_string())
        && base.contains("decimal.Decimal")
    {
        return decimal(object);
    }
    let what = match name.as_str() {
        "list" | "tuple" | "set" | "dict" => {
            format!("cannot bind a {name} as a SQL value: use one ? for each element, or a list with native_types=True")
        }
        _ => format!("cannot bind an object of type {name} as a SQL value"),
    };
    Err(interface_error(py, &what))
}

/// `Decimal` by its text, whose form is `-1.50` or `1E+3`.
fn decimal(object: &Bound<'_, PyAny>) -> PyResult<Value> {
    let text = object.str()?.to_cow()?.into_owned();
    if let Ok(float) = text.parse::<f64>()
        && !float.is_finite()
    {
        return Ok(Value::Float(float));
    }
    let plain = if text.contains(['E', 'e']) { object.call_method1("__format__", ("f",))?.extract::<String>()? } else { text };
    let (whole, fraction) = plain.split_once('.').unwrap_or((&plain, ""));
    let digits = format!("{whole}{fraction}").parse::<i128>().ok().filter(|digits| digits.unsigned_abs() < 10_u128.pow(38));
    match (digits, u8::try_from(fraction.len())) {
        (Some(digits), Ok(scale)) if scale <= 38 => Ok(Value::Decimal(digits, scale)),
        _ => Err(data_error(object.py(), &format!("the decimal {plain} has more than 38 digits"))),
    }
}

impl Value {
    /// As a literal of a prepared statement.
    pub fn literal(&self) -> Literal {
        use stoa_plan::Value as Plan;
        let (ty, value) = match self {
            Value::Native(literal) => return Literal::clone(literal),
            Value::Null => (DataType::Null, Plan::Null),
            Value::Bool(v) => (DataType::Bool, Plan::Bool(*v)),
            Value::Int(v) => match (i64::try_from(*v), u64::try_from(*v)) {
                (Ok(v), _) => (DataType::Int64, Plan::Int(v)),
                (_, Ok(v)) => (DataType::UInt64, Plan::UInt(v)),
                _ => (DataType::Decimal { precision: 38, scale: 0 }, Plan::Decimal(*v)),
            },
            Value::Float(v) => (DataType::Float64, Plan::Float(*v)),
            Value::Decimal(v, scale) => (DataType::Decimal { precision: 38, scale: *scale as i8 }, Plan::Decimal(*v)),
            Value::Text(v) => (DataType::Utf8, Plan::Str(v.clone())),
            Value::Bytes(v) => (DataType::Binary, Plan::Bytes(v.clone())),
            Value::Date(v) => (DataType::Date, Plan::Int((*v).into())),
            Value::Timestamp(v) => (DataType::Timestamp, Plan::Int(*v)),
            Value::Time(v) => (DataType::Time, Plan::Int(*v)),
            Value::Interval(days, micros) => {
                (DataType::Interval, Plan::Interval { months: 0, days: *days, nanos: micros.saturating_mul(1000) })
            }
        };
        Literal { ty, value }
    }

    /// As a value that is sent to a server.
    pub fn parameter(&self) -> Parameter {
        match self {
            // The protocol has no native values, so the statement inlines them.
            Value::Null | Value::Native(_) => Parameter::Null,
            Value::Bool(v) => Parameter::Bool(*v),
            Value::Int(v) => i64::try_from(*v).map_or_else(|_| Parameter::Decimal(v.to_string()), Parameter::Int),
            Value::Float(v) => Parameter::Float(*v),
            Value::Bytes(v) => Parameter::Bytes(v.clone()),
            Value::Date(v) => Parameter::Date(*v),
            Value::Timestamp(v) => Parameter::Timestamp(*v),
            Value::Decimal(..) => Parameter::Decimal(self.text().unwrap_or_default()),
            Value::Text(_) | Value::Time(_) | Value::Interval(..) => Parameter::String(self.text().unwrap_or_default()),
        }
    }

    /// As text that SQL reads back; `None` for NULL and for bytes.
    pub fn text(&self) -> Option<String> {
        Some(match self {
            Value::Null | Value::Bytes(_) | Value::Native(_) => return None,
            Value::Bool(v) => v.to_string(),
            Value::Int(v) => v.to_string(),
            Value::Float(v) => v.to_string(),
            Value::Decimal(v, scale) => {
                let scale = usize::from(*scale);
                let mut digits = format!("{:0>width$}", v.unsigned_abs(), width = scale + 1);
                if scale > 0 {
                    digits.insert(digits.len() - scale, '.');
                }
                format!("{}{digits}", if *v < 0 { "-" } else { "" })
            }
            Value::Text(v) => v.clone(),
            Value::Date(v) => chrono::NaiveDate::from_epoch_days(*v)?.format("%Y-%m-%d").to_string(),
            Value::Timestamp(v) => chrono::DateTime::from_timestamp_micros(*v)?.format("%Y-%m-%d %H:%M:%S%.6f").to_string(),
            Value::Time(v) => chrono::DateTime::from_timestamp_micros(*v)?.format("%H:%M:%S%.6f").to_string(),
            Value::Interval(days, micros) => {
                let (seconds, micros) = (micros.div_euclid(1_000_000), micros.rem_euclid(1_000_000));
                format!("{days} days {seconds}.{micros:06} seconds")
            }
        })
    }
}
