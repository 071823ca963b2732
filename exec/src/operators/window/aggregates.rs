//! Aggregate functions over frames.

use std::ops::Range;

use arrow::array::{Array, ArrayRef, AsArray, Float64Array, UInt32Builder};
use arrow::buffer::NullBuffer;
use arrow::datatypes::{ArrowNativeType, Float64Type, IntervalMonthDayNanoType};
use stoa_functions::masks::{or_else, passing};
use stoa_plan::types::decimal_average;
use stoa_plan::{AggregateFunction as F, DataType, WindowFunction};

use super::bags::{self, Combined, Distinct};
use super::frames::Frames;
use super::picks::Candidates;
use super::sliding::{self, Combine};
use super::{Call, Sorted, column as boxed, lists, whole};
use crate::batch::columns::gather;
use crate::expression::{Evaluated, Ints, bounds, from_i64};
use crate::operators::aggregate::{Moments, Powers, as_type, rescaled, statistic};
use crate::{Batch, Error, Result};

/// The rows that an aggregate takes, and how many of them are in each frame.
struct Taken {
    valid: Option<NullBuffer>,
    counts: Vec<i64>,
}

pub(super) fn column(call: &Call, function: F, sorted: &Sorted<'_>, frames: &Frames) -> Result<ArrayRef> {
    let mut taken = Taken::new(call, sorted, frames)?;
    if call.distinct && function == F::Avg {
        taken.counts = bags::count_distinct(call, sorted, frames, taken.valid.as_ref())?;
    }
    match function {
        F::Count if !call.distinct => from_i64(taken.counts, None, call.ty),
        F::Count | F::ApproxDistinct => {
            from_i64(bags::count_distinct(call, sorted, frames, taken.valid.as_ref())?, None, call.ty)
        }
        F::AnyValue => any(call, sorted, frames, &taken),
        F::Min | F::Max if matches!(call.key()?.1, DataType::Utf8 | DataType::Binary | DataType::Interval) => {
            extremes(call, function == F::Max, sorted, frames, &taken)
        }
        F::Min | F::Max if call.arg_type()? == DataType::Null => as_type(sorted.rows.columns[call.args[0]].clone(), call.ty),
        F::Sum | F::Avg | F::Min | F::Max if call.arg_type()? == DataType::Float64 => {
            floats(call, function, sorted, frames, &taken)
        }
        F::Sum | F::Avg | F::Min | F::Max | F::BoolAnd | F::BoolOr | F::BitAnd | F::BitOr | F::BitXor => {
            ints(call, function, sorted, frames, &taken)
        }
        F::Median | F::PercentileCont | F::ApproxPercentile if !call.distinct => {
            bags::percentile(call, function, sorted, frames, taken.valid.as_ref())
        }
        F::ArrayAgg => lists::column(call, sorted, frames, taken.valid.as_ref(), &taken.counts),
        F::StringAgg => bags::joined(call, sorted, frames, taken.valid.as_ref()),
        F::Median | F::PercentileCont | F::ApproxPercentile => Err(unsupported(call, function)),
        F::Mode | F::PercentileDisc | F::Product | F::Skewness | F::Kurtosis if !call.distinct => {
            whole::column(call, function, sorted, frames, taken.valid.as_ref())
        }
        F::Mode | F::PercentileDisc | F::Product | F::Skewness | F::Kurtosis => Err(unsupported(call, function)),
        F::FirstValue | F::LastValue => Err(Error::Internal("a value of a frame is not an aggregate".into())),
        _ => statistics(function, &moments(call, sorted, frames, &taken)?, call.ty),
    }
}

fn unsupported(call: &Call, function: F) -> Error {
    let distinct = if call.distinct { "DISTINCT in " } else { "" };
    Error::Unsupported(format!("{distinct}{} over a window", function.name()))
}

/// The rows that an aggregate takes; `None` for all.
pub(super) fn taken_rows(call: &Call, rows: &Batch) -> Result<Option<NullBuffer>> {
    let columns = &rows.columns;
    let mut valid = None;
    for at in call.args.iter().filter(|_| call.function != WindowFunction::Aggregate(F::ArrayAgg)) {
        valid = NullBuffer::union(valid.as_ref(), columns[*at].logical_nulls().as_ref());
    }
    if let Some(at) = call.filter {
        let filter = columns[at].as_boolean_opt().ok_or_else(|| Error::Internal("a filter is not a condition".into()))?;
        let passed = filter.nulls().map_or_else(|| filter.values().clone(), |nulls| filter.values() & nulls.inner());
        valid = NullBuffer::union(valid.as_ref(), Some(&NullBuffer::new(passed)));
    }
    Ok(valid)
}

impl Taken {
    fn new(call: &Call, sorted: &Sorted<'_>, frames: &Frames) -> Result<Taken> {
        let valid = taken_rows(call, &sorted.rows)?;
        let candidates = Candidates::new(valid.as_ref(), sorted.rows.rows);
        let count = |rows: &Range<usize>| candidates.places(rows).len() as i64;
        let counts = match (&valid, &frames.excluded) {
            (None, None) => frames.starts.iter().zip(&frames.ends).map(|(start, end)| i64::from(end - start)).collect(),
            (_, None) => {
                frames.starts.iter().zip(&frames.ends).map(|(start, end)| count(&(*start as usize..*end as usize))).collect()
            }
            _ => (0..sorted.rows.rows).map(|row| frames.pieces(row).parts().iter().map(count).sum()).collect(),
        };
        Ok(Taken { valid, counts })
    }

    /// The values of the rows that are taken, and `empty` for the others.
    fn values<T: Copy, V: Copy>(&self, values: &[V], empty: T, convert: impl Fn(V) -> T) -> Vec<T> {
        match &self.valid {
            None => values.iter().map(|value| convert(*value)).collect(),
            Some(valid) => {
                values.iter().zip(valid.iter()).map(|(value, valid)| if valid { convert(*value) } else { empty }).collect()
            }
        }
    }

    /// No value where nothing was taken.
    fn nulls(&self) -> Option<NullBuffer> {
        self.counts.contains(&0).then(|| NullBuffer::new(passing(&self.counts, |count| count > 0)))
    }
}

/// The combination of the values in the frame of every row; with DISTINCT of each value once.
fn combined<C: Combine>(call: &Call, sorted: &Sorted<'_>, frames: &Frames, taken: &Taken, of: &C) -> Result<Vec<C::Value>> {
    use F::{AnyValue, BitAnd, BitOr, BoolAnd, BoolOr, Max, Min};
    let indifferent = [Min, Max, BoolAnd, BoolOr, BitAnd, BitOr, AnyValue].map(WindowFunction::Aggregate);
    if !call.distinct || indifferent.contains(&call.function) {
        return sliding::combined(frames, of, &sorted.ctx.cancel);
    }
    let mut results = Vec::with_capacity(sorted.rows.rows);
    let mut bag = Combined::new(Distinct::new(call, sorted)?, of);
    bags::along(frames, sorted, taken.valid.as_ref(), &mut bag, |bag| results.push(bag.total()))?;
    Ok(results)
}

/// The same of sums and extremes, which are the most frequent: they are compiled for themselves, without a call for each row.
fn folded<T: ArrowNativeType>(
    call: &Call,
    (sorted, frames): (&Sorted<'_>, &Frames),
    taken: &Taken,
    (values, empty): (&[T], T),
    combine: impl Fn(T, T) -> T,
) -> Result<Vec<T>> {
    let values = or_else(values, taken.valid.as_ref(), empty).into_owned();
    combined(call, sorted, frames, taken, &Fold { values, empty, combine })
}

/// Values that a function combines.
struct Fold<T, F> {
    values: Vec<T>,
    empty: T,
    combine: F,
}

impl<T: Copy, F: Fn(T, T) -> T> Combine for Fold<T, F> {
    type Value = T;

    #[inline]
    fn empty(&self) -> T {
        self.empty
    }

    #[inline]
    fn value(&self, row: usize) -> T {
        self.values[row]
    }

    #[inline]
    fn combine(&self, earlier: T, later: T) -> T {
        (self.combine)(earlier, later)
    }
}

fn ints(call: &Call, function: F, sorted: &Sorted<'_>, frames: &Frames, taken: &Taken) -> Result<ArrayRef> {
    let (ty, known) = call.arg_types[0];
    let range = bounds::effective(known, ty).ok_or_else(|| unsupported(call, function))?;
    let most = range.0.unsigned_abs().max(range.1.unsigned_abs());
    let adds = matches!(function, F::Sum | F::Avg);
    let values = Evaluated::Array(sorted.rows.columns[call.args[0]].clone());
    let rows = sorted.rows.rows as u128;
    let total = if adds { most.saturating_mul(rows.max(1)) } else { most };
    if total <= i64::MAX as u128 {
        let ints = Ints::<i64>::of(&values)?;
        let (values, over) = (ints.slice().unwrap_or_default(), (sorted, frames));
        let of = |empty, combine: fn(i64, i64) -> i64| folded(call, over, taken, (values, empty), combine);
        let results = match function {
            F::Sum | F::Avg => folded(call, over, taken, (values, 0), |a, b| a + b),
            F::Min | F::BoolAnd => folded(call, over, taken, (values, i64::MAX), i64::min),
            F::Max | F::BoolOr => folded(call, over, taken, (values, i64::MIN), i64::max),
            F::BitAnd => of(-1, |a, b| a & b),
            F::BitOr => of(0, |a, b| a | b),
            _ => of(0, |a, b| a ^ b),
        }?;
        let narrow = bounds::narrow(call.ty, (i64::MIN.into(), i64::MAX.into())) && bounds::scale(call.ty) == bounds::scale(ty);
        let most = total as i128;
        let fits = |limits| bounds::within((-most, most), limits);
        if function != F::Avg
            && narrow
            && !matches!(call.ty, DataType::Decimal { .. })
            && bounds::of_type(call.ty).is_some_and(fits)
        {
            return from_i64(results, taken.nulls(), call.ty);
        }
        return finish(call, function, &results, taken);
    }
    let ints = Ints::<i128>::of(&values)?;
    let overflow = std::cell::Cell::new(false);
    let add = |a: i128, b: i128| {
        a.checked_add(b).unwrap_or_else(|| {
            overflow.set(true);
            0
        })
    };
    let (values, over) = (ints.slice().unwrap_or_default(), (sorted, frames));
    let of = |empty, combine: fn(i128, i128) -> i128| folded(call, over, taken, (values, empty), combine);
    let results = match function {
        F::Sum | F::Avg => folded(call, over, taken, (values, 0), add),
        F::Min | F::BoolAnd => folded(call, over, taken, (values, i128::MAX), i128::min),
        F::Max | F::BoolOr => folded(call, over, taken, (values, i128::MIN), i128::max),
        F::BitAnd => of(-1, |a, b| a & b),
        F::BitOr => of(0, |a, b| a | b),
        _ => of(0, |a, b| a ^ b),
    }?;
    if overflow.get() {
        return Err(Error::overflow(format!("overflow in {}", function.name().to_uppercase())));
    }
    finish(call, function, &results, taken)
}

/// The final values of integers.
fn finish<T: Copy + Into<i128>>(call: &Call, function: F, results: &[T], taken: &Taken) -> Result<ArrayRef> {
    let ty = call.arg_type()?;
    let values = results.iter().map(|value| -> i128 { (*value).into() }).zip(&taken.counts);
    if function != F::Avg {
        let values = values.map(|(value, count)| if *count > 0 { value } else { 0 }).collect();
        return rescaled(values, taken.nulls(), ty, call.ty, function);
    }
    let scale = bounds::scale(ty);
    let shares = values.map(|(sum, count)| decimal_average(sum, scale, *count));
    as_type(boxed(Float64Array::new(shares.collect(), taken.nulls())), call.ty)
}

fn floats(call: &Call, function: F, sorted: &Sorted<'_>, frames: &Frames, taken: &Taken) -> Result<ArrayRef> {
    let column = stoa_functions::floats::with_one_nan(&sorted.rows.columns[call.args[0]]);
    let column = column.as_primitive::<Float64Type>();
    let of = |empty, combine: fn(f64, f64) -> f64| folded(call, (sorted, frames), taken, (column.values(), empty), combine);
    let mut results = match function {
        // The ends of the total order.
        F::Min => of(f64::from_bits(0x7FFF_FFFF_FFFF_FFFF), |a, b| if b.total_cmp(&a).is_lt() { b } else { a }),
        F::Max => of(f64::from_bits(u64::MAX), |a, b| if b.total_cmp(&a).is_gt() { b } else { a }),
        _ => folded(call, (sorted, frames), taken, (column.values(), 0.0), |a, b| a + b),
    }?;
    if function == F::Avg {
        results.iter_mut().zip(&taken.counts).for_each(|(sum, count)| *sum /= *count as f64);
    }
    as_type(boxed(Float64Array::new(results.into(), taken.nulls())), call.ty)
}

/// Variances, covariances and regressions.
pub(super) fn statistics(function: F, moments: &[Moments], ty: DataType) -> Result<ArrayRef> {
    as_type(boxed(moments.iter().map(|moments| statistic(function, moments)).collect::<Float64Array>()), ty)
}

/// The moments of each frame.
pub(super) fn frame_moments(call: &Call, sorted: &Sorted<'_>, frames: &Frames) -> Result<Vec<Moments>> {
    moments(call, sorted, frames, &Taken::new(call, sorted, frames)?)
}

/// The product and the higher moments of each frame.
pub(super) fn frame_powers(call: &Call, sorted: &Sorted<'_>, frames: &Frames) -> Result<Vec<Powers>> {
    let column = sorted.rows.columns[call.args[0]].as_primitive::<Float64Type>();
    let values = Taken::new(call, sorted, frames)?.values(column.values(), Powers::default(), Powers::of);
    sliding::combined(frames, &Fold { values, empty: Powers::default(), combine: Powers::merged }, &sorted.ctx.cancel)
}

fn moments(call: &Call, sorted: &Sorted<'_>, frames: &Frames, taken: &Taken) -> Result<Vec<Moments>> {
    let column = |at: usize| sorted.rows.columns[call.args[at.min(call.args.len() - 1)]].as_primitive::<Float64Type>();
    let (x, y) = (column(0), column(1));
    let one = |row: usize| Moments { n: 1.0, mean_x: x.value(row), mean_y: y.value(row), ..Moments::default() };
    let valid = |row: usize| taken.valid.as_ref().is_none_or(|valid| valid.is_valid(row));
    let values = (0..x.len()).map(|row| if valid(row) { one(row) } else { Moments::default() }).collect();
    let combine = |mut a: Moments, b: Moments| {
        a.merge(&b);
        a
    };
    combined(call, sorted, frames, taken, &Fold { values, empty: Moments::default(), combine })
}

/// The first value that is there.
fn any(call: &Call, sorted: &Sorted<'_>, frames: &Frames, taken: &Taken) -> Result<ArrayRef> {
    let candidates = Candidates::new(taken.valid.as_ref(), sorted.rows.rows);
    let mut picked = UInt32Builder::with_capacity(sorted.rows.rows);
    for row in 0..sorted.rows.rows {
        let parts = frames.pieces(row).parts().map(|part| candidates.places(&part));
        picked.append_option(parts.iter().find(|part| !part.is_empty()).map(|part| candidates.row(part.start)));
    }
    as_type(gather(&sorted.rows.columns[call.args[0]], &picked.finish())?, call.ty)
}

/// Least or greatest strings, bytes and intervals, by the rows that have them.
fn extremes(call: &Call, max: bool, sorted: &Sorted<'_>, frames: &Frames, taken: &Taken) -> Result<ArrayRef> {
    const NONE: u32 = u32::MAX;
    let (key, ty) = call.key()?;
    let column = crate::batch::canonical(&sorted.rows.columns[key], ty)?;
    let rows: Vec<u32> = (0..super::number(sorted.rows.rows)).collect();
    let values = taken.values(&rows, NONE, |row| row);
    let better = |a: u32, b: u32, order: std::cmp::Ordering| if order.is_eq() || order.is_gt() == max { a } else { b };
    let either = |a: u32, b: u32, compare: &dyn Fn(usize, usize) -> std::cmp::Ordering| match (a, b) {
        (NONE, other) | (other, NONE) => other,
        (a, b) => better(a, b, compare(a as usize, b as usize)),
    };
    let results = if let Some(texts) = column.as_string_view_opt() {
        let combine = |a, b| either(a, b, &|a, b| texts.value(a).cmp(texts.value(b)));
        combined(call, sorted, frames, taken, &Fold { values, empty: NONE, combine })?
    } else if ty == DataType::Interval {
        let lengths = stoa_functions::by_length(column.clone());
        let lengths = lengths.as_primitive::<IntervalMonthDayNanoType>();
        let combine = |a, b| either(a, b, &|a, b| lengths.value(a).cmp(&lengths.value(b)));
        combined(call, sorted, frames, taken, &Fold { values, empty: NONE, combine })?
    } else {
        let bytes = column.as_binary::<i32>();
        let combine = |a, b| either(a, b, &|a, b| bytes.value(a).cmp(bytes.value(b)));
        combined(call, sorted, frames, taken, &Fold { values, empty: NONE, combine })?
    };
    let picked = results.into_iter().map(|row| (row != NONE).then_some(row)).collect();
    as_type(gather(&sorted.rows.columns[call.args[0]], &picked)?, call.ty)
}
