//! MEDIAN and percentiles: selection (Hoare's quickselect) among the values of each group, which are put side by side first.
//!
//! One pass copies each value to the place of its group. To look values up by row, group after group, would miss the cache at each of them.

use std::cmp::Ordering;
use std::ops::Deref;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, Float64Array};
use arrow::buffer::ScalarBuffer;
use arrow::datatypes::Float64Type;
use rayon::prelude::*;
use stoa_functions::floats::with_one_nan;
use stoa_plan::types::decimal_to_f64;
use stoa_plan::{AggregateFunction as F, DataType, Value};

use super::by_group::place_of;
use super::calls::CallPlan;
use super::finish::{as_type, integers};
use super::rows::Collected;
use crate::expression::{Evaluated, Ints, bounds};
use crate::{CancelToken, Result};

/// The prefetch distance for the places of values, in rows.
const AHEAD: usize = 24;

/// The percentile of every group, with linear interpolation. The median of exact numbers whose type is exact is exact, truncated.
pub(super) fn percentiles(call: &CallPlan, rows: &Collected, groups: usize, cancel: &CancelToken) -> Result<ArrayRef> {
    let p = match call.constant {
        Some(Value::Float(p)) => p,
        Some(_) => return Ok(arrow::array::new_null_array(&call.ty.to_arrow(), groups)),
        None => 0.5,
    };
    let from = call.arg_types[0];
    if from == DataType::Float64 {
        let values = ByGroup::new(rows, groups, cancel, floats)?;
        return between_floats(call.ty, values.each(cancel, |all| between(all, p, f64::total_cmp))?);
    }
    if bounds::of_type(from).is_some_and(bounds::fits_i64) {
        let values = ByGroup::new(rows, groups, cancel, narrow)?;
        return between_exact(call.function, from, call.ty, values.each(cancel, |all| between(all, p, i64::cmp))?);
    }
    let read = |chunk: &ArrayRef| Ok(Ints::<i128>::of(&Evaluated::Array(chunk.clone()))?.slice().unwrap_or_default().to_vec());
    let values = ByGroup::new(rows, groups, cancel, read)?;
    between_exact(call.function, from, call.ty, values.each(cancel, |all| between(all, p, i128::cmp))?)
}

/// The discrete percentile of every group, if it is one of numbers of 64 bits in their own order.
pub(super) fn discrete(call: &CallPlan, rows: &Collected, groups: usize, cancel: &CancelToken) -> Result<Option<ArrayRef>> {
    let (Some(Value::Float(share)), true) = (&call.constant, call.by_value) else { return Ok(None) };
    let from = call.arg_types[0];
    if from == DataType::Float64 {
        let found = ByGroup::new(rows, groups, cancel, floats)?.each(cancel, |all| at_share(all, *share, f64::total_cmp))?;
        return as_type(Arc::new(Float64Array::from(found)), call.ty).map(Some);
    }
    if !from.is_numeric() || !bounds::of_type(from).is_some_and(bounds::fits_i64) {
        return Ok(None);
    }
    let values = ByGroup::new(rows, groups, cancel, narrow)?;
    let found = values.each(cancel, |all| at_share(all, *share, i64::cmp).map(i128::from))?;
    integers(found, from, call.ty, call.function).map(Some)
}

fn at_share<T: Copy>(all: &mut [T], share: f64, compare: impl Fn(&T, &T) -> Ordering) -> Option<T> {
    (!all.is_empty()).then(|| *all.select_nth_unstable_by(place_of(share, all.len()), compare).1)
}

fn floats(chunk: &ArrayRef) -> Result<ScalarBuffer<f64>> {
    Ok(with_one_nan(chunk).as_primitive::<Float64Type>().values().clone())
}

fn narrow(chunk: &ArrayRef) -> Result<Vec<i64>> {
    Ok(Ints::<i64>::of(&Evaluated::Array(chunk.clone()))?.slice().unwrap_or_default().to_vec())
}

/// The percentiles of DOUBLEs, from their neighbours.
pub(crate) fn between_floats(ty: DataType, found: Vec<Neighbours<f64>>) -> Result<ArrayRef> {
    let found = found.into_iter().map(|found| found.map(|(low, high, part)| interpolated(low, high, part)));
    as_type(Arc::new(found.collect::<Float64Array>()), ty)
}

/// The percentiles of integers and decimals of the type `from`, from their neighbours.
pub(crate) fn between_exact<T: Into<i128>>(
    function: F,
    from: DataType,
    ty: DataType,
    found: Vec<Neighbours<T>>,
) -> Result<ArrayRef> {
    let found = found.into_iter().map(|found| found.map(|(low, high, part)| (low.into(), high.into(), part)));
    if function == F::Median && bounds::of_type(ty).is_some() {
        let middle = |(low, high, part): (i128, i128, f64)| {
            let high = if part == 0.0 { low } else { high };
            low / 2 + high / 2 + (low % 2 + high % 2) / 2
        };
        return integers(found.map(|found| found.map(middle)).collect(), from, ty, F::Median);
    }
    let scale = bounds::scale(from);
    let value = |(low, high, part)| interpolated(decimal_to_f64(low, scale), decimal_to_f64(high, scale), part);
    as_type(Arc::new(found.map(|found| found.map(value)).collect::<Float64Array>()), ty)
}

/// The two values between which a percentile is, and how far it is from the first to the second; `None` of no values.
pub(crate) type Neighbours<T> = Option<(T, T, f64)>;

/// Values that are not NULL, by group.
struct ByGroup<T> {
    values: Vec<T>,
    /// Where each group starts, and the end.
    starts: Vec<usize>,
}

impl<T: Copy + Default + Send> ByGroup<T> {
    fn new<V: Deref<Target = [T]>>(
        rows: &Collected,
        groups: usize,
        cancel: &CancelToken,
        read: impl Fn(&ArrayRef) -> Result<V>,
    ) -> Result<ByGroup<T>> {
        let mut starts = vec![0usize; groups + 1];
        for (ids, chunk) in rows.first_column() {
            each_valid(chunk, |row| starts[ids[row] as usize + 1] += 1);
        }
        for group in 0..groups {
            starts[group + 1] += starts[group];
        }
        let mut next = starts.clone();
        let mut values = vec![T::default(); starts[groups]];
        for (ids, chunk) in rows.first_column() {
            cancel.check()?;
            let of_chunk = read(chunk)?;
            let (of_chunk, values, next) = (&of_chunk[..], &mut values[..], &mut next[..]);
            each_valid(chunk, move |row| {
                if let Some(ahead) = ids.get(row + AHEAD) {
                    stoa_kernels::prefetch::address(values.as_ptr().wrapping_add(next[*ahead as usize]));
                }
                let place = &mut next[ids[row] as usize];
                values[*place] = of_chunk[row];
                *place += 1;
            });
        }
        Ok(ByGroup { values, starts })
    }

    /// What `find` makes of the values of each group.
    fn each<R: Send>(mut self, cancel: &CancelToken, find: impl Fn(&mut [T]) -> R + Sync) -> Result<Vec<R>> {
        let mut groups = Vec::with_capacity(self.starts.len());
        let mut rest = &mut self.values[..];
        for ends in self.starts.windows(2) {
            let (group, more) = rest.split_at_mut(ends[1] - ends[0]);
            groups.push(group);
            rest = more;
        }
        let one = |group: &mut [T]| {
            cancel.check()?;
            Ok(find(group))
        };
        groups.into_par_iter().map(one).collect()
    }
}

fn each_valid(chunk: &ArrayRef, each: impl FnMut(usize)) {
    match chunk.nulls().filter(|nulls| nulls.null_count() > 0) {
        None => (0..chunk.len()).for_each(each),
        Some(nulls) => nulls.valid_indices().for_each(each),
    }
}

pub(super) fn between<T: Copy>(all: &mut [T], p: f64, compare: impl Fn(&T, &T) -> Ordering + Copy) -> Neighbours<T> {
    let last = all.len().checked_sub(1)?;
    let place = p * last as f64;
    let at = (place.floor() as usize).min(last);
    let (_, low, above) = all.select_nth_unstable_by(at, compare);
    let low = *low;
    let high = above.iter().copied().min_by(compare).unwrap_or(low);
    Some((low, high, place - at as f64))
}

fn interpolated(low: f64, high: f64, part: f64) -> f64 {
    if part == 0.0 { low } else { low + (high - low) * part }
}
