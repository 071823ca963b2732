//! Bounds of RANGE frames: rows whose key differs from that of the current row by an offset.

use std::cmp::Ordering;
use std::ops::Range;

use arrow::array::{Array, AsArray};
use arrow::buffer::NullBuffer;
use arrow::datatypes::{Float64Type, IntervalMonthDayNano, IntervalMonthDayNanoType};
use stoa_functions::Zone;
use stoa_plan::{DataType, FrameBound, Literal, Value};

use super::compiled::Compiled;
use super::{Sorted, number};
use crate::expression::{Evaluated, Ints};
use crate::{Error, Result};

const MICROS_PER_DAY: i64 = 86_400_000_000;

/// The values of the first ORDER BY key, in order.
pub(super) struct Offsets {
    keys: Keys,
    nulls: Option<NullBuffer>,
    descending: bool,
}

enum Keys {
    Ints(Vec<i128>),
    Floats(Vec<f64>),
    /// Microseconds.
    Times(Vec<i64>),
}

impl Offsets {
    pub fn new(compiled: &Compiled, sorted: &Sorted<'_>) -> Result<Offsets> {
        let [(at, options), ..] = compiled.order_by[..] else {
            return Err(Error::Internal("a frame of RANGE with an offset has no key".into()));
        };
        let column = &sorted.rows.columns[at];
        let ints = || Ints::<i64>::of(&Evaluated::Array(column.clone()));
        let keys = match compiled.layout.columns[at].field.ty {
            DataType::Float32 | DataType::Float64 => {
                let floats = arrow::compute::cast(column, &arrow::datatypes::DataType::Float64)?;
                let floats = floats.as_primitive::<Float64Type>().values();
                Keys::Floats(floats.iter().map(|v| stoa_functions::floats::normal(*v)).collect())
            }
            DataType::Date => {
                let days = ints()?;
                Keys::Times(days.slice().unwrap_or_default().iter().map(|day| day.saturating_mul(MICROS_PER_DAY)).collect())
            }
            DataType::Timestamp => Keys::Times(ints()?.slice().unwrap_or_default().to_vec()),
            _ => Keys::Ints(Ints::<i128>::of(&Evaluated::Array(column.clone()))?.slice().unwrap_or_default().to_vec()),
        };
        Ok(Offsets { keys, nulls: column.logical_nulls(), descending: options.descending })
    }

    /// The first row of every frame, or with `end` the one behind the last.
    pub fn bound(&self, offset: &Literal, following: bool, sorted: &Sorted<'_>, end: bool) -> Result<Vec<u32>> {
        let add = following != self.descending;
        let wrong = || Error::Internal(format!("a frame has the offset {:?}", offset.value));
        let (distance, zone) = FrameBound::distance(offset);
        Ok(match (&self.keys, distance) {
            (Keys::Ints(keys), value) => {
                let by = crate::expression::integer(value).ok_or_else(wrong)?;
                let target = |key: i128| if add { key.saturating_add(by) } else { key.saturating_sub(by) };
                self.search(keys, target, i128::cmp, sorted, end)
            }
            (Keys::Floats(keys), Value::Float(by)) => {
                let target = |key: f64| if add { key + by } else { key - by } + 0.0;
                self.search(keys, target, f64::total_cmp, sorted, end)
            }
            (Keys::Times(keys), Value::Interval { months, days, nanos }) => {
                let by: IntervalMonthDayNano = IntervalMonthDayNanoType::make_value(*months, *days, *nanos);
                let (sign, limit) = if add { (1, i64::MAX) } else { (-1, i64::MIN) };
                let zone = zone.map_or(Ok(Zone::UTC), Zone::parse)?;
                let target = |key: i64| zone.moved(key, by, sign).unwrap_or(limit);
                self.search(keys, target, i64::cmp, sorted, end)
            }
            _ => return Err(wrong()),
        })
    }

    /// The bounds move with the rows, so that one pass finds them all. Rows without a key have each other in their frames.
    fn search<T: Copy>(
        &self,
        keys: &[T],
        target: impl Fn(T) -> T,
        compare: impl Fn(&T, &T) -> Ordering,
        sorted: &Sorted<'_>,
        end: bool,
    ) -> Vec<u32> {
        let mut bounds = Vec::with_capacity(keys.len());
        let before = |key: &T, target: &T| {
            let order = compare(key, target);
            let order = if self.descending { order.reverse() } else { order };
            order == Ordering::Less || end && order == Ordering::Equal
        };
        for partition in sorted.places.partitions() {
            let with_key = self.with_key(partition.clone());
            let of_nulls =
                if with_key.start > partition.start { partition.start..with_key.start } else { with_key.end..partition.end };
            let edge = number(if end { of_nulls.end } else { of_nulls.start });
            bounds.resize(with_key.start, edge);
            let mut at = with_key.start;
            for row in with_key.clone() {
                let target = target(keys[row]);
                while at < with_key.end && before(&keys[at], &target) {
                    at += 1;
                }
                bounds.push(number(at));
            }
            bounds.resize(partition.end, edge);
        }
        bounds
    }

    /// The rows of a partition whose key is not NULL.
    fn with_key(&self, partition: Range<usize>) -> Range<usize> {
        let Some(nulls) = &self.nulls else { return partition };
        let count = nulls.slice(partition.start, partition.len()).null_count();
        let nulls_first = count > 0 && nulls.is_null(partition.start);
        if nulls_first { partition.start + count..partition.end } else { partition.start..partition.end - count }
    }
}
