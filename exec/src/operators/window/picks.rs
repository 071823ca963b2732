//! Functions that pick the value of another row: LAG and LEAD, FIRST_VALUE, LAST_VALUE, NTH_VALUE.

use std::ops::Range;

use arrow::array::{Array, ArrayRef, AsArray, Int64Array, NullBufferBuilder, UInt32Array, UInt32Builder};
use arrow::buffer::NullBuffer;
use arrow::datatypes::Int64Type;
use stoa_kernels::elementwise::extremes;
use stoa_plan::WindowFunction;

use super::frames::Frames;
use super::{Call, Sorted, number};
use crate::batch::columns::{concat_arrays, gather};
use crate::{Error, Result};

/// The rows that can be picked: all, or those that have a value.
pub(super) struct Candidates {
    /// For each row the number of candidates before it, and their number; empty if all rows are.
    before: Vec<u32>,
    rows: Vec<u32>,
}

impl Candidates {
    pub fn new(valid: Option<&NullBuffer>, rows: usize) -> Candidates {
        let Some(valid) = valid.filter(|valid| valid.null_count() > 0) else {
            return Candidates { before: vec![], rows: vec![] };
        };
        let mut before = Vec::with_capacity(rows + 1);
        let mut count = 0;
        before.push(count);
        before.extend(valid.iter().map(|is_valid| {
            count += u32::from(is_valid);
            count
        }));
        Candidates { before, rows: valid.inner().set_indices_u32().collect() }
    }

    /// The places of the candidates of a range among all candidates.
    #[inline]
    pub fn places(&self, range: &Range<usize>) -> Range<usize> {
        if self.before.is_empty() {
            return range.clone();
        }
        self.before[range.start] as usize..self.before[range.end] as usize
    }

    /// The row of a place.
    #[inline]
    pub fn row(&self, place: usize) -> u32 {
        if self.before.is_empty() { number(place) } else { self.rows[place] }
    }
}

pub(super) fn integers(call: &Call, at: usize, sorted: &Sorted<'_>) -> Result<Option<Int64Array>> {
    let Some(column) = call.args.get(at).map(|at| &sorted.rows.columns[*at]) else { return Ok(None) };
    Ok(Some(arrow::compute::cast(column, &arrow::datatypes::DataType::Int64)?.as_primitive::<Int64Type>().clone()))
}

fn candidates(call: &Call, value: &ArrayRef) -> Candidates {
    let nulls = if call.ignore_nulls { value.logical_nulls() } else { None };
    Candidates::new(nulls.as_ref(), value.len())
}

/// FIRST_VALUE, LAST_VALUE and NTH_VALUE.
pub(super) fn of_frame(call: &Call, sorted: &Sorted<'_>, frames: &Frames) -> Result<ArrayRef> {
    let value = &sorted.rows.columns[call.args[0]];
    let candidates = candidates(call, value);
    let places = integers(call, 1, sorted)?;
    let mut picked = UInt32Builder::with_capacity(value.len());
    for row in 0..value.len() {
        let parts = frames.pieces(row).parts().map(|part| candidates.places(&part));
        let place = match (call.function, &places) {
            (WindowFunction::LastValue, _) => parts.iter().rfind(|part| !part.is_empty()).map(|part| part.end - 1),
            (_, Some(places)) if places.is_null(row) => None,
            (_, places) => nth(&parts, places.as_ref().map_or(1, |places| places.value(row)))?,
        };
        picked.append_option(place.map(|place| candidates.row(place)));
    }
    gather(value, &picked.finish())
}

/// The argument of NTH_VALUE, counted from 0.
pub(super) fn zero_based(n: i64) -> Result<usize> {
    match usize::try_from(n) {
        Ok(n) if n > 0 => Ok(n - 1),
        _ => Err(Error::User(format!("the argument of nth_value must be greater than 0, not {n}"))),
    }
}

/// The place of the candidate number `n`, from 1.
fn nth(parts: &[Range<usize>], n: i64) -> Result<Option<usize>> {
    let mut left = zero_based(n)?;
    for part in parts {
        if left < part.len() {
            return Ok(Some(part.start + left));
        }
        left -= part.len();
    }
    Ok(None)
}

/// How many candidates before and after its row a call of LAG or LEAD may pick.
pub(super) fn reach(call: &Call, sorted: &Sorted<'_>) -> Result<(usize, usize)> {
    let widen = |(least, most): (i64, i64), offset: i64| (least.min(offset), most.max(offset));
    let (least, most) = integers(call, 1, sorted)?.map_or((0, 1), |offsets| offsets.iter().flatten().fold((0, 0), widen));
    let (against, along) = (least.unsigned_abs() as usize, most as usize);
    Ok(if call.function == WindowFunction::Lag { (along, against) } else { (against, along) })
}

/// LAG and LEAD.
pub(super) fn beside(call: &Call, sorted: &Sorted<'_>) -> Result<ArrayRef> {
    let value = &sorted.rows.columns[call.args[0]];
    let candidates = candidates(call, value);
    let offsets = integers(call, 1, sorted)?;
    let default = call.args.get(2).map(|at| &sorted.rows.columns[*at]);
    let signed = |offset: i64| if call.function == WindowFunction::Lag { offset.saturating_neg() } else { offset };
    let constant = match &offsets {
        None => Some(1),
        Some(offsets) if offsets.null_count() > 0 => None,
        Some(offsets) => extremes(offsets.values()).filter(|(least, most)| least == most).map(|(offset, _)| offset),
    };
    let picked = match constant.filter(|_| candidates.before.is_empty()) {
        Some(offset) => shifted(sorted, signed(offset), value.len(), default.is_some()),
        None => {
            let offset = |row| offsets.as_ref().map_or(Some(1), |offsets| offsets.is_valid(row).then(|| offsets.value(row)));
            each_beside(sorted, &candidates, |row| offset(row).map(signed), value.len(), default.is_some())
        }
    };
    match default {
        None => gather(value, &picked),
        Some(default) => gather(&concat_arrays(&[value.clone(), default.clone()], call.arg_type()?)?, &picked),
    }
}

/// The row at one offset from each of so many. Only those at an end of a partition have none: they are NULL, or pick their default, which
/// is behind all values.
fn shifted(sorted: &Sorted<'_>, offset: i64, rows: usize, has_default: bool) -> UInt32Array {
    let mut picked: Vec<u32> = (0..number(rows)).map(|row| row.wrapping_add(offset as u32)).collect();
    let mut valid = NullBufferBuilder::new(rows);
    valid.append_n_non_nulls(rows);
    for partition in sorted.places.partitions() {
        let without = partition.len().min(offset.unsigned_abs() as usize);
        let first = if offset < 0 { partition.start } else { partition.end - without };
        for (row, pick) in (first..).zip(&mut picked[first..first + without]) {
            *pick = if has_default { number(rows + row) } else { 0 };
            if !has_default {
                valid.set_bit(row, false);
            }
        }
    }
    UInt32Array::new(picked.into(), valid.finish())
}

/// The same where each row has an offset of its own, or not all are candidates.
fn each_beside(
    sorted: &Sorted<'_>,
    candidates: &Candidates,
    offset_of: impl Fn(usize) -> Option<i64>,
    rows: usize,
    has_default: bool,
) -> UInt32Array {
    let mut picked = UInt32Builder::with_capacity(rows);
    for partition in sorted.places.partitions() {
        let within = candidates.places(&partition);
        for row in partition {
            picked.append_option(offset_of(row).and_then(|offset| {
                match beside_row(candidates, row, offset).filter(|place| within.contains(place)) {
                    _ if offset == 0 => Some(number(row)),
                    Some(place) => Some(candidates.row(place)),
                    None => has_default.then(|| number(rows + row)),
                }
            }));
        }
    }
    picked.finish()
}

/// The place of the candidate that is so many ones behind a row, or before it.
fn beside_row(candidates: &Candidates, row: usize, offset: i64) -> Option<usize> {
    // A row that is no candidate is between two of them.
    let around = candidates.places(&(row..row + 1));
    let from = if offset > 0 { around.end as i64 - 1 } else { around.start as i64 };
    usize::try_from(from.checked_add(offset)?).ok()
}
