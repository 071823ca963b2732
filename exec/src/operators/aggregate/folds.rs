//! Slots that fold numbers: counts, sums, minima, maxima, bit operations.

use arrow::array::{Array, ArrayRef, AsArray};
use arrow::buffer::NullBuffer;
use arrow::datatypes::{DataType, Decimal128Type, Float64Type};
use stoa_functions::floats::with_one_nan;
use stoa_functions::masks::{or_else, words_of};
use stoa_kernels::{elementwise, grouped};

use super::slot::Ids;
use super::values::{Cursor, put_float, put_int};
use crate::expression::{Evaluated, Ints, total_order};
use crate::{Error, Result};

/// Rows per group.
#[derive(Debug, Default)]
pub(crate) struct Counts(pub(crate) Vec<i64>);

impl Counts {
    pub(crate) fn add(&mut self, ids: &Ids<'_>, nulls: Option<&NullBuffer>) {
        let nulls = nulls.filter(|n| n.null_count() > 0);
        match (ids, nulls) {
            (Ids::One(rows), _) => self.0[0] += (rows - nulls.map_or(0, NullBuffer::null_count)) as i64,
            (Ids::Many(ids), None) => grouped::count(ids, None, &mut self.0),
            (Ids::Many(ids), Some(nulls)) => grouped::count(ids, Some(&words_of(nulls.inner())), &mut self.0),
        }
    }
}

/// What an integer or float slot does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fold {
    Sum,
    Min,
    Max,
    And,
    Or,
    Xor,
}

impl Fold {
    fn start(self) -> i64 {
        match self {
            Fold::Sum | Fold::Or | Fold::Xor => 0,
            Fold::Min => i64::MAX,
            Fold::Max => i64::MIN,
            Fold::And => -1,
        }
    }

    fn start_wide(self) -> i128 {
        match self {
            Fold::Min => i128::MAX,
            Fold::Max => i128::MIN,
            other => other.start().into(),
        }
    }

    fn wide(self, a: i128, b: i128) -> Result<i128> {
        Ok(match self {
            Fold::Sum => a.checked_add(b).ok_or_else(|| Error::overflow("overflow in SUM"))?,
            Fold::Min => a.min(b),
            Fold::Max => a.max(b),
            Fold::And => a & b,
            Fold::Or => a | b,
            Fold::Xor => a ^ b,
        })
    }

    fn float(self, a: f64, b: f64) -> f64 {
        match self {
            Fold::Min if b.total_cmp(&a).is_lt() => b,
            Fold::Max if b.total_cmp(&a).is_gt() => b,
            Fold::Min | Fold::Max => a,
            _ => a + b,
        }
    }
}

/// Integers in 64 bits while that is proven to do, then in 128.
#[derive(Debug)]
pub(crate) struct IntFold {
    fold: Fold,
    small: Vec<i64>,
    wide: Option<Vec<i128>>,
    /// Largest absolute value of an input.
    most: i128,
    /// Inputs so far.
    rows: i128,
}

impl IntFold {
    pub(crate) fn new(fold: Fold, range: (i128, i128)) -> IntFold {
        let most = range.0.unsigned_abs().max(range.1.unsigned_abs()).min(i128::MAX as u128) as i128;
        let wide = (!crate::expression::bounds::fits_i64(range)).then(Vec::new);
        IntFold { fold, small: vec![], wide, most, rows: 0 }
    }

    pub(crate) fn resize(&mut self, groups: usize) {
        match &mut self.wide {
            Some(wide) => wide.resize(groups, self.fold.start_wide()),
            None => self.small.resize(groups, self.fold.start()),
        }
    }

    pub(crate) fn reserve(&mut self, more: usize) {
        match &mut self.wide {
            Some(wide) => wide.reserve_exact(more),
            None => self.small.reserve_exact(more),
        }
    }

    pub(crate) fn memory(&self) -> usize {
        self.small.capacity() * 8 + self.wide.as_ref().map_or(0, |w| w.capacity() * 16)
    }

    pub(crate) fn get(&self, group: usize) -> i128 {
        match &self.wide {
            Some(wide) => wide[group],
            None => self.small[group].into(),
        }
    }

    /// The result of a group that has an input. Widening and serialization treat a minimum of `i64::MAX` or a maximum of
    /// `i64::MIN` as no input, so the 128-bit start stands for that value here.
    pub(crate) fn result(&self, group: usize) -> i128 {
        let value = self.get(group);
        if value == self.fold.start_wide() { self.fold.start().into() } else { value }
    }

    fn promote(&mut self) {
        if self.wide.is_none() {
            let wide = |v: &i64| if *v == self.fold.start() { self.fold.start_wide() } else { i128::from(*v) };
            self.wide = Some(self.small.iter().map(wide).collect());
            self.small = vec![];
        }
    }

    /// Takes note of `rows` more inputs; widens if their sum might not fit.
    fn expect(&mut self, rows: i128, most: i128) {
        self.rows += rows;
        self.most = self.most.max(most);
        if self.fold == Fold::Sum && self.rows.checked_mul(self.most).is_none_or(|v| v > i128::from(i64::MAX)) {
            self.promote();
        }
    }

    /// The values of all groups, while they have 64 bits.
    pub(crate) fn small(&self) -> Option<&[i64]> {
        self.wide.is_none().then_some(&self.small)
    }

    /// The same fold with other [`IntFold::small`] values.
    pub(crate) fn with_small(&self, small: Vec<i64>) -> IntFold {
        // A sum counts as so many of the largest inputs.
        let (most, all) = (self.most.max(1), small.iter().map(|sum| i128::from(sum.unsigned_abs())).sum::<i128>());
        IntFold { fold: self.fold, small, wide: None, most, rows: all / most + 1 }
    }

    /// Whether these are sums that still have 64 bits after `rows` more inputs.
    pub(crate) fn has_room(&self, rows: usize) -> bool {
        self.fold == Fold::Sum && self.wide.is_none() && (self.rows + rows as i128).saturating_mul(self.most) <= i64::MAX.into()
    }

    /// Whether this many inputs may need 128 bits.
    pub(crate) fn may_widen(&self, rows: usize) -> bool {
        self.wide.is_some() || self.fold == Fold::Sum && !self.has_room(rows)
    }

    /// How far from zero the sum of so many inputs may be.
    pub(crate) fn most_of(&self, rows: usize) -> i128 {
        self.most.saturating_mul(rows as i128)
    }

    /// The sums, to which the caller adds `rows` inputs that there is room for.
    pub(crate) fn sums_for(&mut self, rows: usize) -> &mut [i64] {
        self.rows += rows as i128;
        &mut self.small
    }

    /// Adds partial sums of `rows` inputs in all.
    pub(crate) fn add_sums(&mut self, ids: &[u32], sums: impl Iterator<Item = i128>, rows: i128) -> Result<()> {
        self.expect(rows, 0);
        if self.wide.is_none() {
            ids.iter()
                .zip(sums)
                .for_each(|(id, sum)| self.small[*id as usize] = self.small[*id as usize].wrapping_add(sum as i64));
            return Ok(());
        }
        ids.iter().zip(sums).try_for_each(|(id, sum)| self.add(*id as usize, sum, 0, false))
    }

    pub(crate) fn update(&mut self, ids: &Ids<'_>, values: &ArrayRef) -> Result<()> {
        self.expect(values.len() as i128, 0);
        let value = Evaluated::Array(values.clone());
        if let (Some(wide), Fold::Sum, false) = (&mut self.wide, self.fold, is_wide(values)) {
            let ints = Ints::<i64>::of(&value)?;
            sum_wide(wide, ids, &or_else(ints.slice().unwrap_or_default(), ints.nulls.as_ref(), 0));
            return Ok(());
        }
        if let (Some(wide), Fold::Sum, Some(decimals)) = (&mut self.wide, self.fold, values.as_primitive_opt::<Decimal128Type>())
        {
            return sum_checked(wide, ids, &or_else(decimals.values(), decimals.nulls(), 0));
        }
        if let Some(wide) = &mut self.wide {
            let ints = Ints::<i128>::of(&value)?;
            let valid = |row: usize| ints.nulls.as_ref().is_none_or(|n| n.is_valid(row));
            for (row, v) in ints.slice().unwrap_or_default().iter().enumerate() {
                if valid(row) {
                    let slot = &mut wide[ids.at(row)];
                    *slot = self.fold.wide(*slot, *v)?;
                }
            }
            return Ok(());
        }
        // Narrow values are compared in their own width.
        if let (Ids::One(_), Fold::Min | Fold::Max, Some(..8)) = (ids, self.fold, values.data_type().primitive_width())
            && let Some((low, high)) = crate::Bounds::of([values]).range
        {
            self.update_small(&Ids::One(2), &[low as i64, high as i64]);
            return Ok(());
        }
        let ints = Ints::<i64>::of(&value)?;
        // In place of NULL stands the value that changes nothing.
        self.update_small(ids, &or_else(ints.slice().unwrap_or_default(), ints.nulls.as_ref(), self.fold.start()));
        Ok(())
    }

    fn update_small(&mut self, ids: &Ids<'_>, values: &[i64]) {
        let small = &mut self.small;
        match self.fold {
            Fold::Sum => sum(small, ids, values),
            Fold::Min => each(small, ids, values, i64::min),
            Fold::Max => each(small, ids, values, i64::max),
            Fold::And => each(small, ids, values, |a, b| a & b),
            Fold::Or => each(small, ids, values, |a, b| a | b),
            Fold::Xor => each(small, ids, values, |a, b| a ^ b),
        }
    }

    /// Appends groups of another slot. Both have [`IntFold::small`] values.
    pub(crate) fn append(&mut self, other: &IntFold, groups: std::ops::Range<usize>) {
        self.small.extend_from_slice(&other.small[groups]);
        // No group has more inputs than either slot had.
        self.expect((other.rows - self.rows).max(0), other.most);
    }

    pub(crate) fn merge(&mut self, other: &IntFold, pairs: &[(u32, u32)]) -> Result<()> {
        self.expect(other.rows, other.most);
        if other.wide.is_some() {
            self.promote();
        }
        if self.wide.is_none() {
            let (ids, values): (Vec<u32>, Vec<i64>) = pairs.iter().map(|(from, to)| (*to, other.small[*from as usize])).unzip();
            self.update_small(&Ids::Many(&ids), &values);
            return Ok(());
        }
        for (from, to) in pairs {
            self.add(*to as usize, other.get(*from as usize), other.fold.start().into(), other.wide.is_none())?;
        }
        Ok(())
    }

    fn add(&mut self, to: usize, value: i128, start: i128, small: bool) -> Result<()> {
        match &mut self.wide {
            // The start of a 64-bit minimum is not the start of a 128-bit one.
            Some(wide) if small && value == start => {
                wide[to] = self.fold.wide(wide[to], self.fold.start_wide())?;
            }
            Some(wide) => wide[to] = self.fold.wide(wide[to], value)?,
            None => self.small[to] = self.fold.wide(self.small[to].into(), value)? as i64,
        }
        Ok(())
    }

    pub(crate) fn write(&self, group: usize, out: &mut Vec<u8>) {
        let value = self.get(group);
        let untouched = if self.wide.is_some() { self.fold.start_wide() } else { self.fold.start().into() };
        out.push(u8::from(value != untouched));
        if value != untouched {
            put_int(value, out);
        }
    }

    pub(crate) fn read(&mut self, group: usize, from: &mut Cursor<'_>) -> Result<()> {
        if from.byte()? == 0 {
            return Ok(());
        }
        let value = from.int()?;
        self.promote();
        self.add(group, value, 0, false)
    }
}

/// Whether values may exceed 64 bits.
fn is_wide(values: &ArrayRef) -> bool {
    matches!(values.data_type(), DataType::UInt64 | DataType::Decimal128(..))
}

/// Adds 64-bit values to 128-bit sums.
fn sum_wide(sums: &mut [i128], ids: &Ids<'_>, values: &[i64]) {
    match ids {
        Ids::One(_) => {
            // The halves of so few values fit 64 bits in sum, and their loop vectorizes.
            for values in values.chunks(1 << 30) {
                let (high, low) =
                    elementwise::fold(values, (0i64, 0u64), |(high, low), v| (high + (v >> 32), low + u64::from(v as u32)));
                sums[0] += (i128::from(high) << 32) + i128::from(low);
            }
        }
        Ids::Many(ids) => ids.iter().zip(values).for_each(|(id, v)| sums[*id as usize] += i128::from(*v)),
    }
}

/// Adds 128-bit values to their sums.
fn sum_checked(sums: &mut [i128], ids: &Ids<'_>, values: &[i128]) -> Result<()> {
    let mut overflowed = false;
    let mut add = |sum: i128, value: &i128| {
        let (sum, wrapped) = sum.overflowing_add(*value);
        overflowed |= wrapped;
        sum
    };
    match ids {
        Ids::One(_) => sums[0] = values.iter().fold(sums[0], add),
        Ids::Many(ids) => ids.iter().zip(values).for_each(|(id, value)| sums[*id as usize] = add(sums[*id as usize], value)),
    }
    if overflowed { Err(Error::overflow("overflow in SUM")) } else { Ok(()) }
}

/// A branch-free fold for each row.
fn each(out: &mut [i64], ids: &Ids<'_>, values: &[i64], f: impl Fn(i64, i64) -> i64) {
    match ids {
        Ids::One(_) => out[0] = elementwise::fold(values, out[0], f),
        Ids::Many(ids) => {
            for (id, v) in ids.iter().zip(values) {
                let slot = &mut out[*id as usize];
                *slot = f(*slot, *v);
            }
        }
    }
}

fn sum(sums: &mut [i64], ids: &Ids<'_>, values: &[i64]) {
    match ids {
        Ids::One(_) => each(sums, ids, values, i64::wrapping_add),
        Ids::Many(ids) => grouped::wrapping_sum(ids, values, None, sums),
    }
}

/// Floats.
#[derive(Debug)]
pub(crate) struct FloatFold {
    fold: Fold,
    pub(crate) values: Vec<f64>,
}

impl FloatFold {
    pub(crate) fn new(fold: Fold) -> FloatFold {
        FloatFold { fold, values: vec![] }
    }

    fn start(&self) -> f64 {
        match self.fold {
            // The ends of the total order.
            Fold::Min => f64::from_bits(0x7FFF_FFFF_FFFF_FFFF),
            Fold::Max => f64::from_bits(u64::MAX),
            _ => 0.0,
        }
    }

    /// The same fold with other values.
    pub(crate) fn with_values(&self, values: Vec<f64>) -> FloatFold {
        FloatFold { fold: self.fold, values }
    }

    pub(crate) fn resize(&mut self, groups: usize) {
        let start = self.start();
        self.values.resize(groups, start);
    }

    pub(crate) fn update(&mut self, ids: &Ids<'_>, values: &ArrayRef) {
        let values = if self.fold == Fold::Sum { values.clone() } else { with_one_nan(values) };
        let array = values.as_primitive::<Float64Type>();
        let values = or_else(array.values(), array.nulls(), self.start());
        if self.fold == Fold::Sum {
            return self.sum(ids, &values);
        }
        // With all bits flipped, the largest key is the smallest.
        let flip = -i64::from(self.fold == Fold::Max);
        let keys = elementwise::map(&values, |value| total_order(value.to_bits() as i64) ^ flip);
        let take = |slot: &mut f64, key: i64| {
            let least = key.min(total_order(slot.to_bits() as i64) ^ flip);
            *slot = f64::from_bits(total_order(least ^ flip) as u64);
        };
        match ids {
            Ids::One(_) => take(&mut self.values[0], elementwise::fold(&keys, i64::MAX, i64::min)),
            Ids::Many(ids) => ids.iter().zip(keys).for_each(|(id, key)| take(&mut self.values[*id as usize], key)),
        }
    }

    fn sum(&mut self, ids: &Ids<'_>, values: &[f64]) {
        match ids {
            Ids::One(_) => {
                // Sums side by side, as additions wait for each other otherwise.
                let (chunks, rest) = values.as_chunks::<16>();
                let mut sums = [0.0; 16];
                for chunk in chunks {
                    sums.iter_mut().zip(chunk).for_each(|(sum, v)| *sum += v);
                }
                self.values[0] += sums.iter().chain(rest).sum::<f64>();
            }
            Ids::Many(ids) if self.values.len() <= 16 && ids.len() >= 1024 => {
                let mut copies = [[0.0; 8]; 16];
                ids.iter().zip(values).enumerate().for_each(|(row, (id, v))| copies[*id as usize % 16][row % 8] += v);
                self.values.iter_mut().zip(copies).for_each(|(sum, copies)| *sum += copies.iter().sum::<f64>());
            }
            Ids::Many(ids) => {
                let sums = self.values.as_mut_slice();
                ids.iter().zip(values).for_each(|(id, v)| sums[*id as usize] += v);
            }
        }
    }

    pub(crate) fn merge(&mut self, other: &FloatFold, pairs: &[(u32, u32)]) {
        for (from, to) in pairs {
            let slot = &mut self.values[*to as usize];
            *slot = self.fold.float(*slot, other.values[*from as usize]);
        }
    }

    pub(crate) fn write(&self, group: usize, out: &mut Vec<u8>) {
        put_float(self.values[group], out);
    }

    pub(crate) fn read(&mut self, group: usize, from: &mut Cursor<'_>) -> Result<()> {
        self.values[group] = self.fold.float(self.values[group], from.float()?);
        Ok(())
    }
}
