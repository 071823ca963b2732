//! Parameters that have a SQL type only under `native_types`: lists, dicts and UUIDs. Aware datetimes have one under either setting.
//!
//! They are converted a column at a time, so that the elements of all rows get one type.

use std::sync::Arc;

use arrow::array::{ArrayRef, ListArray, MapArray, NullArray, StructArray};
use arrow::buffer::{NullBuffer, OffsetBuffer};
use arrow::datatypes::Field;
use pyo3::prelude::*;
use pyo3::types::{PyDateTime, PyDict, PyList, PyString, PyTuple, PyTzInfoAccess};
use stoa_plan::types::MAX_TYPE_DEPTH;
use stoa_plan::{DataType, Literal};

use crate::errors::interface_error;
use crate::{columns, values};

type Object<'py> = Bound<'py, PyAny>;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    List,
    Dict,
    Uuid,
    Instant,
    Plain,
}

fn kind(object: &Object<'_>) -> Kind {
    let has_dimensions = || object.getattr("ndim").and_then(|count| count.is_truthy()).unwrap_or(false);
    if object.is_instance_of::<PyList>() || object.is_instance_of::<PyTuple>() {
        Kind::List
    } else if object.is_instance_of::<PyDict>() {
        Kind::Dict
    } else if let Ok(time) = object.cast::<PyDateTime>() {
        if time.get_tzinfo().is_some() { Kind::Instant } else { Kind::Plain }
    } else {
        match object.get_type().name() {
            Ok(name) if name == "UUID" => Kind::Uuid,
            Ok(name) if name == "ndarray" && has_dimensions() => Kind::List,
            _ => Kind::Plain,
        }
    }
}

/// Whether this module converts an object. `setting` returns the session's `native_types`.
pub fn is_native(object: &Object<'_>, setting: impl FnOnce() -> PyResult<bool>) -> PyResult<bool> {
    match kind(object) {
        Kind::Plain => Ok(false),
        Kind::Instant => Ok(true),
        Kind::List | Kind::Dict | Kind::Uuid => setting(),
    }
}

fn invalid(py: Python<'_>, error: impl std::fmt::Display) -> PyErr {
    interface_error(py, &format!("invalid parameter value: {error}"))
}

/// One parameter.
pub fn literal(object: &Object<'_>) -> PyResult<Literal> {
    let (field, array) = column(object.py(), "parameter", std::slice::from_ref(object), 0)?;
    let ty = stoa_files::native_type(&field);
    let value = stoa_files::read_as(&field, &array, ty).and_then(|array| stoa_sql::value_at(&array, 0));
    // An empty list takes the element type of its context.
    let ty = DataType::from_field(&field).unwrap_or(ty);
    Ok(Literal { ty, value: value.map_err(|error| invalid(object.py(), error))? })
}

/// The values of a column, at a nesting level.
pub fn column(py: Python<'_>, name: &str, objects: &[Object<'_>], depth: usize) -> PyResult<(Field, ArrayRef)> {
    if depth > MAX_TYPE_DEPTH {
        return Err(invalid(py, stoa_plan::TypeError::TooDeep));
    }
    let mut kinds = objects.iter().filter(|object| !object.is_none()).map(kind);
    let common = kinds.next().map(|first| if kinds.all(|kind| kind == first) { first } else { Kind::Plain });
    let nulls = || Some(objects.iter().map(|object| !object.is_none()).collect::<NullBuffer>());
    let array: ArrayRef = match common {
        None => Arc::new(NullArray::new(objects.len())),
        Some(Kind::List) => {
            let (offsets, elements) = flattened(objects, |list| Ok(list.clone()))?;
            let (item, elements) = column(py, "item", &elements, depth + 1)?;
            Arc::new(ListArray::try_new(item.into(), offsets, elements, nulls()).map_err(|error| invalid(py, error))?)
        }
        Some(Kind::Dict) => dicts(py, objects, nulls(), depth + 1)?,
        Some(_) => {
            let values = objects.iter().map(values::value).collect::<PyResult<Vec<_>>>()?;
            columns::column(&values).map_err(|error| invalid(py, error))?
        }
    };
    let field = match common {
        Some(Kind::Uuid) => DataType::Uuid.to_field(name),
        Some(Kind::Instant) => DataType::Instant.to_field(name),
        _ => Field::new(name, array.data_type().clone(), true),
    };
    Ok((field, array))
}

fn flattened<'py>(
    objects: &[Object<'py>],
    items: impl Fn(&Object<'py>) -> PyResult<Object<'py>>,
) -> PyResult<(OffsetBuffer<i32>, Vec<Object<'py>>)> {
    let (mut offsets, mut elements) = (vec![0], vec![]);
    for object in objects {
        if !object.is_none() {
            items(object)?.try_iter()?.try_for_each(|item| item.map(|item| elements.push(item)))?;
        }
        offsets.push(i32::try_from(elements.len())?);
    }
    Ok((OffsetBuffer::new(offsets.into()), elements))
}

/// Structs if all dicts have the same string keys, or their values differ in type; otherwise maps.
fn dicts(py: Python<'_>, objects: &[Object<'_>], nulls: Option<NullBuffer>, depth: usize) -> PyResult<ArrayRef> {
    let (offsets, keys) = flattened(objects, |dict| Ok(dict.clone()))?;
    let (_, values) = flattened(objects, |dict| dict.call_method0("values"))?;
    let names = PyDict::new(py);
    keys.iter().try_for_each(|key| names.set_item(key, true))?;
    let have_same_keys = names.len() * objects.iter().filter(|object| !object.is_none()).count() == keys.len();
    let mut types = values.iter().filter(|value| !value.is_none()).map(Bound::get_type);
    let have_one_type = types.next().is_none_or(|first| types.all(|other| other.is(&first)));
    let failed = |error| invalid(py, error);
    if !keys.is_empty() && keys.iter().all(Bound::is_instance_of::<PyString>) && (have_same_keys || !have_one_type) {
        let fields = names.keys().iter().map(|name| {
            let values =
                objects.iter().map(|dict| if dict.is_none() { Ok(dict.clone()) } else { dict.call_method1("get", (&name,)) });
            column(py, &name.extract::<String>()?, &values.collect::<PyResult<Vec<_>>>()?, depth)
        });
        let (fields, arrays): (Vec<_>, Vec<_>) = fields.collect::<PyResult<_>>()?;
        return Ok(Arc::new(StructArray::try_new(fields.into(), arrays, nulls).map_err(failed)?));
    }
    let ((key, keys), (value, values)) = (column(py, "key", &keys, depth)?, column(py, "value", &values, depth)?);
    let fields = vec![key.with_nullable(false), value];
    let entries = StructArray::try_new(fields.clone().into(), vec![keys, values], None).map_err(failed)?;
    let entry = Field::new_struct("entries", fields, false);
    Ok(Arc::new(MapArray::try_new(entry.into(), offsets, entries, nulls, false).map_err(failed)?))
}
