//! Approximate percentiles: the values of a group while they are few, then [`buckets`].
//!
//! A sketch depends only on its values, and not on the order of inserts and merges.
//!
//! ```text
//! sketch = 255 buckets
//!        | count:u8 255 value:f64*          in ascending order
//!        | count:u8 digits:u8 gap:varint*   the same, as differences in units of 10^-digits
//! ```

mod buckets;
#[cfg(test)]
mod tests;

use arrow::array::{Array, ArrayRef, AsArray, new_null_array};
use arrow::datatypes::Float64Type;
use stoa_functions::floats::one_nan;
use stoa_plan::Value;

use super::calls::CallPlan;
use super::finish::mismatch;
use super::percentiles::{Neighbours, between, between_floats};
use super::slot::Ids;
use super::values::{Cursor, damaged, put_float, put_int};
use crate::{CancelToken, Result};
use buckets::Buckets;

/// The most values that are kept exactly.
const FEW: usize = 128;
const BUCKETS: u8 = u8::MAX;
const FLOATS: u8 = u8::MAX;
/// The powers of ten that turn most stored numbers into integers.
const UNITS: [f64; 7] = stoa_plan::types::internal::powers_of_ten();

#[derive(Clone, Debug)]
enum Sketch {
    Values(Vec<f64>),
    Buckets(Box<Buckets>),
}

impl Default for Sketch {
    fn default() -> Sketch {
        Sketch::Values(vec![])
    }
}

impl Sketch {
    #[inline]
    fn memory(&self) -> usize {
        match self {
            Sketch::Values(values) => values.capacity() * 8,
            Sketch::Buckets(buckets) => buckets.memory(),
        }
    }

    #[inline]
    fn add(&mut self, value: f64) {
        match self {
            Sketch::Buckets(buckets) => buckets.add(value),
            Sketch::Values(values) if values.len() < FEW => values.push(one_nan(value)),
            Sketch::Values(_) => self.with_buckets(|buckets| buckets.add(value)),
        }
    }

    #[inline(never)]
    fn with_buckets<T>(&mut self, change: impl FnOnce(&mut Buckets) -> T) -> T {
        let mut buckets = match std::mem::take(self) {
            Sketch::Values(values) => Box::new(Buckets::of(&values)),
            Sketch::Buckets(buckets) => buckets,
        };
        let result = change(&mut buckets);
        *self = Sketch::Buckets(buckets);
        result
    }

    fn merge(&mut self, other: &Sketch) {
        match other {
            Sketch::Values(values) => values.iter().for_each(|value| self.add(*value)),
            Sketch::Buckets(other) => self.with_buckets(|buckets| buckets.merge(other)),
        }
    }

    fn neighbours(&self, fraction: f64, scratch: &mut Vec<f64>) -> Neighbours<f64> {
        match self {
            Sketch::Values(values) => {
                scratch.clone_from(values);
                between(scratch.as_mut_slice(), fraction, f64::total_cmp)
            }
            Sketch::Buckets(buckets) => buckets.neighbours(fraction),
        }
    }

    fn write(&self, out: &mut Vec<u8>) {
        match self {
            Sketch::Values(values) => write_values(values.clone(), out),
            Sketch::Buckets(buckets) => {
                out.push(BUCKETS);
                buckets.write(out);
            }
        }
    }

    /// Adds a serialized sketch.
    fn read(&mut self, from: &mut Cursor<'_>) -> Result<()> {
        let count = match from.byte()? {
            BUCKETS => return self.with_buckets(|buckets| buckets.read(from)),
            count if usize::from(count) <= FEW => count,
            _ => return Err(damaged()),
        };
        let unit = match from.byte()? {
            FLOATS => return (0..count).try_for_each(|_| from.float().map(|value| self.add(value))),
            digits => *UNITS.get(usize::from(digits)).ok_or_else(damaged)?,
        };
        let mut units = 0i64;
        for _ in 0..count {
            units = i64::try_from(from.int()?.saturating_add(units.into())).map_err(|_| damaged())?;
            self.add(units as f64 / unit);
        }
        Ok(())
    }
}

fn write_values(mut values: Vec<f64>, out: &mut Vec<u8>) {
    values.sort_unstable_by(f64::total_cmp);
    let in_units = |value: f64, unit: f64| (value * unit).round() as i64;
    let is_lossless = |unit: f64| values.iter().all(|value| (in_units(*value, unit) as f64 / unit).to_bits() == value.to_bits());
    let digits = UNITS.into_iter().position(is_lossless);
    out.extend([values.len() as u8, digits.map_or(FLOATS, |digits| digits as u8)]);
    let Some(digits) = digits else { return values.iter().for_each(|value| put_float(*value, out)) };
    let mut before = 0;
    for value in values {
        let units = i128::from(in_units(value, UNITS[digits]));
        put_int(units - before, out);
        before = units;
    }
}

/// Quantile sketches per group.
#[derive(Debug, Default)]
pub(crate) struct Quantiles {
    groups: Vec<Sketch>,
    /// What all of them have allocated.
    bytes: usize,
}

impl Quantiles {
    pub(crate) fn resize(&mut self, groups: usize) {
        self.groups.resize_with(groups, Sketch::default);
    }

    pub(crate) fn memory(&self) -> usize {
        self.groups.capacity() * size_of::<Sketch>() + self.bytes
    }

    #[inline]
    fn change<T>(&mut self, group: usize, change: impl FnOnce(&mut Sketch) -> T) -> T {
        let sketch = &mut self.groups[group];
        let before = sketch.memory();
        let result = change(sketch);
        if sketch.memory() != before {
            self.bytes = self.bytes - before + sketch.memory();
        }
        result
    }

    pub(crate) fn update(&mut self, ids: &Ids<'_>, column: &ArrayRef) -> Result<()> {
        let values: &[f64] = column.as_primitive_opt::<Float64Type>().ok_or_else(mismatch)?.values();
        match (ids, column.nulls().filter(|nulls| nulls.null_count() > 0)) {
            _ if values.is_empty() => {}
            (Ids::One(_), None) => self.change(0, |sketch| values.iter().for_each(|value| sketch.add(*value))),
            (Ids::Many(ids), None) => {
                ids.iter().zip(values).for_each(|(id, value)| self.change(*id as usize, |sketch| sketch.add(*value)));
            }
            (_, Some(nulls)) => nulls.valid_indices().for_each(|row| self.change(ids.at(row), |sketch| sketch.add(values[row]))),
        }
        Ok(())
    }

    pub(crate) fn merge(&mut self, other: &Quantiles, pairs: &[(u32, u32)]) {
        for (from, to) in pairs {
            self.change(*to as usize, |sketch| sketch.merge(&other.groups[*from as usize]));
        }
    }

    /// The percentile of every group, with linear interpolation.
    pub(super) fn percentiles(&self, call: &CallPlan, groups: usize, cancel: &CancelToken) -> Result<ArrayRef> {
        let Some(Value::Float(fraction)) = call.constant else { return Ok(new_null_array(&call.ty.to_arrow(), groups)) };
        let (mut found, mut scratch) = (Vec::with_capacity(groups), vec![]);
        for sketches in self.groups[..groups].chunks(1024) {
            cancel.check()?;
            found.extend(sketches.iter().map(|sketch| sketch.neighbours(fraction, &mut scratch)));
        }
        between_floats(call.ty, found)
    }

    pub(crate) fn write(&self, group: usize, out: &mut Vec<u8>) {
        self.groups[group].write(out);
    }

    pub(crate) fn read(&mut self, group: usize, from: &mut Cursor<'_>) -> Result<()> {
        self.change(group, |sketch| sketch.read(from))
    }
}
