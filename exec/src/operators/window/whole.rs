//! Aggregates that are computed from all values of a frame: the most frequent value, discrete percentiles, products, and moments above the
//! second. Rows with one frame, as those of a partition without ORDER BY, share the result.

use std::ops::Range;

use arrow::array::{ArrayRef, AsArray, Float64Array, UInt32Array, make_comparator};
use arrow::buffer::NullBuffer;
use arrow::compute::SortOptions;
use arrow::datatypes::Float64Type;
use stoa_plan::{AggregateFunction as F, Value};

use super::frames::Frames;
use super::{Call, Sorted, column as boxed};
use crate::Result;
use crate::batch::columns::gather;
use crate::operators::aggregate::{as_type, longest_run, of_values, place_of};

/// A result for each row, of the valid rows in its frame.
fn each<T: Copy>(
    sorted: &Sorted<'_>,
    frames: &Frames,
    valid: Option<&NullBuffer>,
    mut result: impl FnMut(&mut Vec<u32>) -> Option<T>,
) -> Result<Vec<Option<T>>> {
    let mut results = Vec::with_capacity(sorted.rows.rows);
    let mut last: Option<([Range<usize>; 3], Option<T>)> = None;
    let mut rows = vec![];
    for row in 0..sorted.rows.rows {
        let parts = frames.pieces(row).parts();
        let known = last.as_ref().filter(|(known, _)| *known == parts).map(|(_, result)| *result);
        let found = match known {
            Some(found) => found,
            None => {
                sorted.ctx.cancel.check()?;
                rows.clear();
                let all = parts.iter().cloned().flatten().filter(|row| valid.is_none_or(|valid| valid.is_valid(*row)));
                rows.extend(all.map(|row| row as u32));
                result(&mut rows)
            }
        };
        last = Some((parts, found));
        results.push(found);
    }
    Ok(results)
}

pub(super) fn column(
    call: &Call,
    function: F,
    sorted: &Sorted<'_>,
    frames: &Frames,
    valid: Option<&NullBuffer>,
) -> Result<ArrayRef> {
    let column = &sorted.rows.columns[call.args[0]];
    if !matches!(function, F::Mode | F::PercentileDisc) {
        let values = column.as_primitive::<Float64Type>();
        let mut taken = vec![];
        let results = each(sorted, frames, valid, |rows| {
            taken.clear();
            taken.extend(rows.iter().map(|row| values.value(*row as usize)));
            of_values(function, &taken)
        })?;
        return as_type(boxed(results.into_iter().collect::<Float64Array>()), call.ty);
    }
    let keys = stoa_functions::by_length(stoa_functions::floats::normalized(&sorted.rows.columns[call.key()?.0]));
    let compare = make_comparator(&keys, &keys, SortOptions::default())?;
    let places = each(sorted, frames, valid, |rows| {
        rows.sort_by(|a, b| compare(*a as usize, *b as usize));
        match (function, &call.constant) {
            (F::Mode, _) => longest_run(rows, |a, b| compare(a as usize, b as usize).is_eq()),
            (_, Some(Value::Float(share))) => rows.get(place_of(*share, rows.len())).copied(),
            _ => None,
        }
    })?;
    as_type(gather(column, &places.into_iter().collect::<UInt32Array>())?, call.ty)
}
