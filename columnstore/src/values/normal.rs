//! The normal form of nested values in keys. Shard hashes and indexes are computed from it, so it never changes.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, UInt32Array, make_comparator};
use arrow::buffer::OffsetBuffer;
use arrow::compute::{SortOptions, take};
use arrow::datatypes::{DataType, Float32Type, Float64Type, IntervalMonthDayNano, IntervalMonthDayNanoType};

use super::nested::Parts;
use crate::Result;

/// An array of the same type in which equal values are identical: map entries are in key order, floats have one zero and one NaN,
/// and intervals use their largest units. JSON keeps its text, as it does in a key column of its own.
pub(crate) fn normalized(array: &ArrayRef) -> Result<ArrayRef> {
    Ok(match array.data_type() {
        DataType::Float32 => {
            Arc::new(array.as_primitive::<Float32Type>().unary::<_, Float32Type>(|x| if x.is_nan() { f32::NAN } else { x + 0.0 }))
        }
        DataType::Float64 => {
            Arc::new(array.as_primitive::<Float64Type>().unary::<_, Float64Type>(|x| if x.is_nan() { f64::NAN } else { x + 0.0 }))
        }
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
