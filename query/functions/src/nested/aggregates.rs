//! Counts, sums and statistics of the non-NULL elements of each list.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, BooleanArray, Float64Array, Int64Array};
use arrow::buffer::{BooleanBuffer, NullBuffer};
use arrow::datatypes::{ArrowNativeType, DataType as Arrow, Decimal128Type, Float64Type, Int64Type};
use stoa_kernels::elementwise;
use stoa_plan::DataType;
use stoa_plan::types::decimal_average;

use super::elements::raw;
use super::gather::reserve_elements;
use super::lists::Lists;
use crate::arguments::Arguments;
use crate::floats::sort_key;
use crate::{Result, masks, overflow, refused};

pub(super) fn count(call: &Arguments<'_>, with_nulls: bool) -> Result<ArrayRef> {
    let counts = counts(&Lists::of(call, 0)?, call.rows, with_nulls)?;
    Ok(Arc::new(Int64Array::new(counts.into(), call.nulls.clone())))
}

/// The number of elements in each row; arbitrary for a NULL list.
fn counts(lists: &Lists, rows: usize, with_nulls: bool) -> Result<Vec<i64>> {
    Ok(match &lists.element_nulls {
        Some(nulls) if !with_nulls => range_sums(lists, rows, &masks::flags_of(nulls.inner()))?,
        _ if lists.is_column() => {
            elementwise::zip(&lists.offsets[..rows], &lists.offsets[1..], |start, end| i64::from(end - start))
        }
        _ => vec![lists.range(0).len() as i64; rows],
    })
}

/// Sums that fit 64 bits, as differences of prefix sums: the lengths of the lists cause no branches.
fn range_sums<T: Copy + Into<i128>>(lists: &Lists, rows: usize, values: &[T]) -> Result<Vec<i64>> {
    reserve_elements(values.len(), size_of::<i64>())?;
    let (mut prefixes, mut total) = (Vec::with_capacity(values.len() + 1), 0i64);
    prefixes.push(0);
    prefixes.extend(values.iter().map(move |value| {
        total = total.wrapping_add((*value).into() as i64);
        total
    }));
    Ok((0..rows).map(|row| lists.range(row)).map(|range| prefixes[range.end].wrapping_sub(prefixes[range.start])).collect())
}

pub(super) fn sum(call: &Arguments<'_>, average: bool, ty: DataType) -> Result<ArrayRef> {
    let lists = Lists::of(call, 0)?;
    let counts = counts(&lists, call.rows, false)?;
    let nulls = NullBuffer::union(call.nulls.as_ref(), Some(&NullBuffer::new(masks::passing(&counts, |count| count > 0))));
    let sums = Sums { call, lists: &lists, counts, nulls: nulls.filter(|nulls| nulls.null_count() > 0), average, ty };
    match *lists.values.data_type() {
        Arrow::Int8 => sums.exact::<i8>(0),
        Arrow::Int16 => sums.exact::<i16>(0),
        Arrow::Int32 => sums.exact::<i32>(0),
        Arrow::Int64 => sums.exact::<i64>(0),
        Arrow::UInt8 => sums.exact::<u8>(0),
        Arrow::UInt16 => sums.exact::<u16>(0),
        Arrow::UInt32 => sums.exact::<u32>(0),
        Arrow::UInt64 => sums.exact::<u64>(0),
        Arrow::Decimal64(_, scale) => sums.exact::<i64>(scale),
        Arrow::Decimal128(_, scale) => sums.exact::<i128>(scale),
        Arrow::Float32 => Ok(sums.floats::<f32>()),
        Arrow::Float64 => Ok(sums.floats::<f64>()),
        ref other => refused(format!("cannot sum elements of type {other}")),
    }
}

/// A call of `list_sum` or `list_avg`.
struct Sums<'a> {
    call: &'a Arguments<'a>,
    lists: &'a Lists,
    counts: Vec<i64>,
    nulls: Option<NullBuffer>,
    average: bool,
    ty: DataType,
}

impl Sums<'_> {
    fn floats<T: ArrowNativeType + Into<f64>>(self) -> ArrayRef {
        let values = raw::<T>(&self.lists.values);
        let values = masks::or_else(&values, self.lists.element_nulls.as_ref(), T::default());
        let sum = |row| values[self.lists.range(row)].iter().fold(0.0, |sum, value| sum + (*value).into());
        let mut sums: Vec<f64> = (0..self.call.rows).map(sum).collect();
        if self.average {
            elementwise::update_by(&mut sums, &self.counts, |sum, count| sum / count as f64);
        }
        Arc::new(Float64Array::new(sums.into(), self.nulls))
    }

    fn exact<T: ArrowNativeType + Ord + Into<i128>>(self, scale: i8) -> Result<ArrayRef> {
        let values = raw::<T>(&self.lists.values);
        let values = masks::or_else(&values, self.lists.element_nulls.as_ref(), T::default());
        let is_small = |value: T| value.into().unsigned_abs().saturating_mul(values.len() as u128) < 1 << 63;
        if size_of::<T>() <= 4 || elementwise::extremes(&values).is_none_or(|(low, high)| is_small(low) && is_small(high)) {
            let sums = range_sums(self.lists, self.call.rows, &values)?;
            return match self.ty {
                DataType::Int64 => Ok(Arc::new(Int64Array::new(sums.into(), self.nulls))),
                DataType::Float64 => Ok(self.doubles(&sums, scale)),
                _ => self.checked(scale, &|row| Some(sums[row].into())),
            };
        }
        self.checked(scale, &|row| {
            values[self.lists.range(row)].iter().try_fold(0i128, |sum, value| sum.checked_add((*value).into()))
        })
    }

    /// Converts wide sums to the result type.
    fn checked(&self, scale: i8, sum: &dyn Fn(usize) -> Option<i128>) -> Result<ArrayRef> {
        let fits = |sum: &i128| {
            if self.ty == DataType::Int64 { i64::try_from(*sum).is_ok() } else { sum.unsigned_abs() < 10u128.pow(38) }
        };
        let Some(sums) = (0..self.call.rows).map(|row| sum(row).filter(fits)).collect::<Option<Vec<i128>>>() else {
            return overflow(format!("overflow: the sum of a list is out of range for {}", self.ty.name()));
        };
        let sums = arrow::array::PrimitiveArray::<Decimal128Type>::new(sums.into(), self.nulls.clone());
        Ok(match self.ty {
            DataType::Int64 => Arc::new(sums.unary::<_, Int64Type>(|sum| sum as i64)),
            DataType::Float64 => self.doubles::<i128>(sums.values(), scale),
            _ => Arc::new(sums.with_precision_and_scale(38, scale)?),
        })
    }

    fn doubles<T: Copy + Into<i128>>(&self, sums: &[T], scale: i8) -> ArrayRef {
        let value =
            |(sum, count): (&T, &i64)| decimal_average((*sum).into(), scale.into(), if self.average { *count } else { 1 });
        Arc::new(Float64Array::new(sums.iter().zip(&self.counts).map(value).collect(), self.nulls.clone()))
    }
}

/// A function of at least one number, which may reorder them.
pub(super) fn statistic(call: &Arguments<'_>, function: fn(&mut [f64]) -> Option<f64>) -> Result<ArrayRef> {
    let (lists, mut numbers) = (Lists::of(call, 0)?, Vec::new());
    let values = lists.values.as_primitive::<Float64Type>().values();
    call.compute_some::<Float64Type>(|row| {
        numbers.clear();
        numbers.extend(lists.present(row).map(|index| values[index]));
        Ok(if numbers.is_empty() { None } else { function(&mut numbers) })
    })
}

pub(super) fn median(numbers: &mut [f64]) -> f64 {
    let count = numbers.len();
    let (below, middle, _) = numbers.select_nth_unstable_by_key(count / 2, |number| sort_key(*number));
    let before = below.iter().copied().reduce(f64::max).filter(|_| count.is_multiple_of(2));
    before.map_or(*middle, |before| before.midpoint(*middle))
}

pub(super) fn median_deviation(numbers: &mut [f64]) -> f64 {
    let middle = median(numbers);
    numbers.iter_mut().for_each(|number| *number = (*number - middle).abs());
    median(numbers)
}

/// Uses Welford's algorithm, as the aggregate does.
pub(super) fn variance(numbers: &[f64], of_sample: bool) -> Option<f64> {
    let (mut mean, mut squares, degrees) = (0.0, 0.0, numbers.len() - usize::from(of_sample));
    for (at, number) in numbers.iter().enumerate() {
        let delta = number - mean;
        mean += delta / (at + 1) as f64;
        squares += delta * (number - mean);
    }
    (degrees > 0).then(|| squares / degrees as f64)
}

/// Whether any or `all` elements are true.
pub(super) fn boolean(call: &Arguments<'_>, all: bool) -> Result<ArrayRef> {
    let lists = Lists::of(call, 0)?;
    let values = lists.values.as_boolean();
    let results = BooleanBuffer::collect_bool(call.rows, |row| lists.present(row).any(|index| values.value(index) != all) != all);
    let valid = BooleanBuffer::collect_bool(call.rows, |row| lists.present(row).next().is_some());
    Ok(Arc::new(BooleanArray::new(results, Some(NullBuffer::new(valid)))))
}
