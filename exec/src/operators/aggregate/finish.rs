//! Final values of aggregate calls.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, Float64Array};
use arrow::buffer::NullBuffer;
use arrow::compute::cast;
use stoa_functions::masks::{or_else, passing};
use stoa_plan::types::{decimal_average, decimal_to_f64};
use stoa_plan::{AggregateFunction as F, DataType};

use super::by_group::ByGroup;
use super::calls::CallPlan;
use super::moments::Moments;
use super::percentiles::{discrete, percentiles};
use super::powers;
use super::slot::Slot;
use crate::batch::canonical;
use crate::expression::{bounds, from_i64, from_i128};
use crate::{CancelToken, Error, Result};

pub(super) fn mismatch() -> Error {
    Error::Internal("aggregate slot mismatch".into())
}

/// The column of a call's final values.
pub(crate) fn finish(call: &CallPlan, slots: &[&Slot], groups: usize, cancel: &CancelToken) -> Result<ArrayRef> {
    cancel.check()?;
    let ty = call.ty;
    match (call.function, slots) {
        (_, [Slot::Merged(slot)]) => finish(call, &[&**slot], groups, cancel),
        (F::State(_) | F::MergeStates(_), [slot]) => super::stored::column(slot, groups),
        (_, [Slot::Count(counts)]) => from_i64(counts.0.clone(), None, ty),
        (F::Avg, [sums, Slot::Count(counts)]) => average(call, sums, &counts.0),
        (_, [Slot::Ints(ints), counts]) if let Some(values) = ints.small().filter(|values| takes_64_bits(call, values)) => {
            let nulls = without_values(counts);
            let values = or_else(values, nulls.as_ref(), 0);
            if matches!(ty, DataType::Decimal { precision: 19.., .. }) {
                return from_i128(values.iter().map(|value| i128::from(*value)).collect(), nulls, ty);
            }
            canonical(&from_i64(values.into_owned(), nulls, ty)?, ty)
        }
        (_, [Slot::Ints(ints), counts]) => {
            let nulls = without_values(counts);
            let value =
                |group: usize| if nulls.as_ref().is_none_or(|nulls| nulls.is_valid(group)) { ints.result(group) } else { 0 };
            rescaled((0..groups).map(value).collect(), nulls, call.arg_types[0], ty, call.function)
        }
        (_, [Slot::Floats(floats), counts]) => {
            let nulls = without_values(counts);
            as_type(Arc::new(Float64Array::new(or_else(&floats.values, nulls.as_ref(), 0.0).into_owned().into(), nulls)), ty)
        }
        (_, [Slot::Bytes(bytes)]) => as_type(bytes.values(call.arg_types[0] == DataType::Utf8)?, ty),
        (function, [Slot::Moments(moments)]) => {
            let values = moments.0.iter().map(|m| statistic(function, m));
            as_type(Arc::new(values.collect::<Float64Array>()), ty)
        }
        (_, [Slot::Sketch(sketches)]) => from_i64((0..groups).map(|g| sketches.estimate(g) as i64).collect(), None, ty),
        (_, [Slot::Quantiles(sketches)]) => sketches.percentiles(call, groups, cancel),
        (_, [Slot::Pick(picked)]) => as_type(picked.values()?, ty),
        (F::StringAgg, [Slot::Collect(rows)]) => ByGroup::new(call, rows, groups, cancel)?.strings(call, cancel),
        (F::ArrayAgg, [Slot::Collect(rows)]) => ByGroup::new(call, rows, groups, cancel)?.lists(call),
        (F::PercentileDisc, [Slot::Collect(rows)]) if let Some(values) = discrete(call, rows, groups, cancel)? => Ok(values),
        (F::FirstValue | F::LastValue | F::PercentileDisc | F::Mode, [Slot::Collect(rows)]) => {
            ByGroup::new(call, rows, groups, cancel)?.picked(call)
        }
        (F::Product | F::Skewness | F::Kurtosis, [Slot::Collect(rows)]) => powers::of_groups(call, rows, groups, cancel),
        (_, [Slot::Collect(rows)]) => percentiles(call, rows, groups, cancel),
        _ => Err(mismatch()),
    }
}

/// NULL for the groups without a value.
fn empty(counts: &[i64]) -> Option<NullBuffer> {
    Some(NullBuffer::new(passing(counts, |count| count > 0))).filter(|nulls| nulls.null_count() > 0)
}

/// As [`empty`], for a slot of counts. With [`Slot::Present`] every group has a value.
fn without_values(counts: &Slot) -> Option<NullBuffer> {
    if let Slot::Count(counts) = counts { empty(&counts.0) } else { None }
}

/// Whether what a slot has in 64 bits is the value of its call as it is.
fn takes_64_bits(call: &CallPlan, values: &[i64]) -> bool {
    let (from, all) = (call.arg_types[0], (i64::MIN.into(), i64::MAX.into()));
    let is_one_of_them = matches!(call.function, F::Min | F::Max) && from == call.ty;
    let measured = || stoa_kernels::elementwise::extremes(values).map_or((0, 0), |(low, high)| (low.into(), high.into()));
    let fits = is_one_of_them
        || bounds::of_type(call.ty).is_some_and(|limits| bounds::within(all, limits) || bounds::within(measured(), limits));
    fits && bounds::scale(from) == bounds::scale(call.ty) && bounds::narrow(call.ty, all)
}

pub(crate) fn as_type(array: ArrayRef, ty: DataType) -> Result<ArrayRef> {
    let target = ty.to_arrow();
    if *array.data_type() == target { Ok(array) } else { Ok(cast(&array, &target)?) }
}

/// As [`rescaled`].
pub(crate) fn integers(values: Vec<Option<i128>>, from: DataType, ty: DataType, function: F) -> Result<ArrayRef> {
    let nulls = values.iter().any(Option::is_none).then(|| NullBuffer::from_iter(values.iter().map(Option::is_some)));
    rescaled(values.into_iter().map(Option::unwrap_or_default).collect(), nulls, from, ty, function)
}

/// Integers of one type as another, with a check for overflow. NULLs must be zero.
pub(crate) fn rescaled(
    mut values: Vec<i128>,
    nulls: Option<NullBuffer>,
    from: DataType,
    ty: DataType,
    function: F,
) -> Result<ArrayRef> {
    let scale = bounds::scale(from);
    if matches!(ty, DataType::Float64 | DataType::Float32) {
        return as_type(Arc::new(Float64Array::new(values.iter().map(|v| decimal_to_f64(*v, scale)).collect(), nulls)), ty);
    }
    let (low, high) = bounds::of_type(ty).ok_or_else(mismatch)?;
    let factor = u32::try_from(bounds::scale(ty) - scale).ok().and_then(bounds::power_of_ten).ok_or_else(mismatch)?;
    let fitting = low / factor..=high / factor;
    if !values.iter().all(|value| fitting.contains(value)) {
        return Err(Error::overflow(format!("overflow in {}", format!("{function:?}").to_uppercase())));
    }
    if factor > 1 {
        values.iter_mut().for_each(|value| *value *= factor);
    }
    from_i128(values, nulls, ty)
}

fn average(call: &CallPlan, sums: &Slot, counts: &[i64]) -> Result<ArrayRef> {
    let ints = match sums {
        Slot::Floats(floats) => {
            let values = floats.values.iter().zip(counts).map(|(sum, n)| sum / (*n).max(1) as f64);
            return as_type(Arc::new(Float64Array::new(values.collect(), empty(counts))), call.ty);
        }
        Slot::Ints(ints) => ints,
        _ => return Err(mismatch()),
    };
    let scale = bounds::scale(call.arg_types[0]);
    if let DataType::Decimal { scale: wanted, .. } = call.ty {
        let shift = u32::try_from(i32::from(wanted) - scale).ok().and_then(bounds::power_of_ten).ok_or_else(mismatch)?;
        let one = |(group, n): (usize, &i64)| {
            let sum = if *n > 0 { ints.get(group).checked_mul(shift) } else { Some(0) };
            sum.map(|v| (*n > 0).then(|| v / i128::from(*n))).ok_or_else(|| Error::overflow("overflow in AVG"))
        };
        let values = counts.iter().enumerate().map(one).collect::<Result<Vec<_>>>()?;
        return integers(values, call.ty, call.ty, F::Avg);
    }
    let sum = |group: usize| ints.small().map_or_else(|| ints.get(group), |sums| sums[group].into());
    let values = counts.iter().enumerate().map(|(group, n)| decimal_average(sum(group), scale, *n));
    as_type(Arc::new(Float64Array::new(values.collect(), empty(counts))), call.ty)
}

/// A statistic; for two variables the first is the dependent one, `y`, as SQL's regression functions have it.
pub(crate) fn statistic(function: F, m: &Moments) -> Option<f64> {
    let (n, sxx, syy, sxy) = (m.n, m.yy, m.xx, m.xy);
    let (mean_x, mean_y) = (m.mean_y, m.mean_x);
    let some = n > 0.0;
    let two = n > 1.0;
    match function {
        F::VarPop => some.then(|| syy / n),
        F::VarSamp => two.then(|| syy / (n - 1.0)),
        F::StddevPop => some.then(|| (syy / n).sqrt()),
        F::StddevSamp => two.then(|| (syy / (n - 1.0)).sqrt()),
        F::CovarPop => some.then(|| sxy / n),
        F::CovarSamp => two.then(|| sxy / (n - 1.0)),
        F::Corr => (two && sxx > 0.0 && syy > 0.0).then(|| sxy / (sxx.sqrt() * syy.sqrt())),
        F::RegrSlope => (two && sxx > 0.0).then(|| sxy / sxx),
        F::RegrIntercept => (two && sxx > 0.0).then(|| mean_y - sxy / sxx * mean_x),
        F::RegrR2 if two && sxx > 0.0 => Some(if syy == 0.0 { 1.0 } else { sxy * sxy / (sxx * syy) }),
        F::RegrCount => Some(n),
        F::RegrAvgx => some.then_some(mean_x),
        F::RegrAvgy => some.then_some(mean_y),
        F::RegrSxx => some.then_some(sxx),
        F::RegrSyy => some.then_some(syy),
        F::RegrSxy => some.then_some(sxy),
        _ => None,
    }
}
