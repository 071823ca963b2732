//! The normal form of floats, JSON and nested values in keys. Shard hashes and indexes are computed from it, so it never changes.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, StringViewBuilder, UInt32Array, make_comparator};
use arrow::buffer::OffsetBuffer;
use arrow::compute::{SortOptions, take};
use arrow::datatypes::{DataType, FieldRef, Float32Type, Float64Type, IntervalMonthDayNano, IntervalMonthDayNanoType};
use serde::de::IgnoredAny;
use stoa_json::internal::{Number, is_too_deep, normal};
use stoa_types::internal::stored;

use super::nested::{Parts, child_fields};
use crate::Result;

/// An array of the same type in which equal values are identical: map entries are in key order, floats have one zero and one NaN,
/// and intervals use their largest units. JSON keeps its text: see [`with_normal_json`].
pub(crate) fn normalized(array: &ArrayRef) -> Result<ArrayRef> {
    if let Some(floats) = with_one_zero(array).as_ref().and_then(with_one_nan) {
        return Ok(floats);
    }
    Ok(match array.data_type() {
        DataType::Interval(_) => {
            Arc::new(array.as_primitive::<IntervalMonthDayNanoType>().unary::<_, IntervalMonthDayNanoType>(in_largest_units))
        }
        ty if ty.is_nested() => {
            let Parts { offsets, children } = Parts::of(array)?;
            let mut children = children.iter().map(normalized).collect::<Result<Vec<_>>>()?;
            if let (DataType::Map(..), Some(offsets), [entries]) = (ty, &offsets, &mut children[..]) {
                let (order, _) = key_order(offsets, entries.as_struct().column(0))?;
                *entries = take(entries.as_ref(), &order, None)?;
            }
            Parts { offsets, children }.assemble(ty, array.nulls().cloned())?
        }
        _ => Arc::clone(array),
    })
}

/// A JSON column, or a nested column that contains JSON, with each document in normal form.
pub(crate) fn with_normal_json(array: &ArrayRef) -> Result<ArrayRef> {
    let ty = array.data_type();
    if !ty.is_nested() {
        let mut number = Number::default();
        return Ok(map_strings(array, |text, out| {
            // Rows may not have been validated yet. `=` refuses documents that are too deep.
            if stoa_json::is_valid(text) || !is_too_deep(text) && serde_json::from_str::<IgnoredAny>(text).is_ok() {
                normal(stoa_json::Value::of(text), &mut number, out);
            } else {
                out.push_str(text);
            }
        }));
    }
    let is_json =
        |field: &FieldRef| stored(|| stoa_types::DataType::from_field(field)).is_some_and(stoa_types::DataType::is_json);
    let Parts { offsets, mut children } = Parts::of(array)?;
    for (child, field) in children.iter_mut().zip(child_fields(ty)) {
        if field.data_type().is_nested() || is_json(field) {
            *child = with_normal_json(child)?;
        }
    }
    Parts { offsets, children }.assemble(ty, array.nulls().cloned())
}

/// Replaces each string with what `write` appends for it. Other types stay as they are.
pub(crate) fn map_strings(array: &ArrayRef, mut write: impl FnMut(&str, &mut String)) -> ArrayRef {
    if let Some(dictionary) = array.as_any_dictionary_opt() {
        return dictionary.with_values(map_strings(dictionary.values(), write));
    }
    let Some(strings) = array.as_string_view_opt() else { return Arc::clone(array) };
    let (mut keys, mut key) = (StringViewBuilder::with_capacity(strings.len()), String::new());
    for text in strings {
        let Some(text) = text else {
            keys.append_null();
            continue;
        };
        key.clear();
        write(text, &mut key);
        keys.append_value(&key);
    }
    Arc::new(keys.finish())
}

/// Maps the values of a float column; `None` for other types.
fn map_floats(array: &ArrayRef, single: impl Fn(f32) -> f32, double: impl Fn(f64) -> f64) -> Option<ArrayRef> {
    match array.data_type() {
        DataType::Float32 => Some(Arc::new(array.as_primitive::<Float32Type>().unary::<_, Float32Type>(single))),
        DataType::Float64 => Some(Arc::new(array.as_primitive::<Float64Type>().unary::<_, Float64Type>(double))),
        _ => None,
    }
}

/// A float column with 0.0 for -0.0, which has the same hash. NaNs keep their bits, on which their hashes depend.
pub(crate) fn with_one_zero(array: &ArrayRef) -> Option<ArrayRef> {
    map_floats(array, |x| if x == 0.0 { 0.0 } else { x }, |x| if x == 0.0 { 0.0 } else { x })
}

/// A float column with the same bits for all NaNs.
pub(crate) fn with_one_nan(array: &ArrayRef) -> Option<ArrayRef> {
    map_floats(array, |x| if x.is_nan() { f32::NAN } else { x }, |x| if x.is_nan() { f64::NAN } else { x })
}

/// Whether a row holds a float that is 0.0 or -0.0.
pub(crate) fn is_float_zero(array: &ArrayRef, row: usize) -> bool {
    array.as_primitive_opt::<Float64Type>().is_some_and(|values| values.value(row) == 0.0)
        || array.as_primitive_opt::<Float32Type>().is_some_and(|values| values.value(row) == 0.0)
}

/// The first map that has a key twice.
pub(crate) fn repeated_key(offsets: &OffsetBuffer<i32>, keys: &ArrayRef) -> Result<Option<usize>> {
    Ok(key_order(offsets, &normalized(keys)?)?.1)
}

/// The permutation that sorts the keys of each map, and the first map with equal keys.
fn key_order(offsets: &OffsetBuffer<i32>, keys: &ArrayRef) -> Result<(UInt32Array, Option<usize>)> {
    let comparator = make_comparator(keys, keys, SortOptions::default())?;
    let compare = |a: &u32, b: &u32| comparator(*a as usize, *b as usize);
    let (mut order, mut repeated) = ((0..keys.len() as u32).collect::<Vec<_>>(), None);
    for (row, bounds) in offsets.windows(2).enumerate() {
        let entries = &mut order[bounds[0] as usize..bounds[1] as usize];
        entries.sort_unstable_by(compare);
        repeated = repeated.or_else(|| (!entries.is_sorted_by(|a, b| compare(a, b).is_lt())).then_some(row));
    }
    Ok((order.into(), repeated))
}

fn in_largest_units(interval: IntervalMonthDayNano) -> IntervalMonthDayNano {
    const DAY: i128 = 86_400_000_000_000;
    let mut rest = (i128::from(interval.months) * 30 + i128::from(interval.days)) * DAY + i128::from(interval.nanoseconds);
    let [months, days] = [30 * DAY, DAY].map(|unit| {
        let count = (rest / unit).clamp(i32::MIN.into(), i32::MAX.into());
        rest -= count * unit;
        count as i32
    });
    IntervalMonthDayNano::new(months, days, rest as i64)
}
