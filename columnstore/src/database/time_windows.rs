//! Time windows of a table with a TTL. Merges keep the rows of different windows in different segments, so that segments expire whole.

use std::collections::BTreeSet;
use std::ops::Range;

use arrow::array::{ArrayRef, AsArray, UInt32Array};
use arrow::compute::{cast, take};
use arrow::datatypes::{DataType, Int64Type};

use crate::definition::TableDef;
use crate::definition::ttl::DAY;
use crate::table::{Partition, Stored};
use crate::{Datum, Result};

/// Widths are rounded up to a power of two, so a TTL spans between half this many windows and this many.
const WINDOWS_PER_TTL: i64 = 12;
/// Windows widen until a partition has at most this many, which bounds its small segments whatever times the rows have.
const MAX_WINDOWS: usize = 24;
/// Stands for NULL.
const NEVER: i64 = i64::MAX;

/// The windows of a partition.
pub(super) struct TimeWindows {
    column: usize,
    /// A window holds the values that differ only in this many low bits.
    shift: u32,
    occupied: BTreeSet<i64>,
}

impl TimeWindows {
    /// `None` for a table without a TTL.
    pub fn of(def: &TableDef, part: &Partition) -> Result<Option<TimeWindows>> {
        let Some(ttl) = def.ttl() else { return Ok(None) };
        let column = ttl.column as usize;
        let width = ttl.period() / WINDOWS_PER_TTL / if def.columns[column].ty == DataType::Date32 { DAY } else { 1 };
        let mut windows = TimeWindows { column, shift: (width as u64).next_power_of_two().ilog2(), occupied: BTreeSet::new() };
        for stored in &part.segments {
            windows.occupy(windows.latest(stored)?);
        }
        Ok(Some(windows))
    }

    fn occupy(&mut self, time: i64) {
        self.occupied.insert(time >> self.shift);
        while self.occupied.len() > MAX_WINDOWS {
            self.occupied = self.occupied.iter().map(|window| window >> 1).collect();
            self.shift += 1;
        }
    }

    fn latest(&self, stored: &Stored) -> Result<i64> {
        let footer = stored.segment.pin_footer(self.column, &[])?;
        let zone = footer.zone();
        Ok(match zone.max {
            Some(Datum::Int(time)) if zone.nulls == 0 => time as i64,
            _ => NEVER,
        })
    }

    /// The window of a segment's latest row.
    pub fn of_segment(&self, stored: &Stored) -> Result<i64> {
        Ok(self.latest(stored)? >> self.shift)
    }

    /// Groups sorted rows by window, keeps their order within each, and returns the groups. `order` is the permutation so far.
    pub fn split(mut self, columns: &mut [ArrayRef], order: &mut Option<UInt32Array>) -> Result<Vec<Range<usize>>> {
        let Some(times) = columns.get(self.column) else { return Ok(vec![]) };
        let times = cast(times, &DataType::Int64)?;
        let times: Vec<i64> = times.as_primitive::<Int64Type>().iter().map(|time| time.unwrap_or(NEVER)).collect();
        times.iter().for_each(|time| self.occupy(*time));
        let window = |row: &u32| times[*row as usize] >> self.shift;
        let mut rows: Vec<u32> = (0..times.len() as u32).collect();
        rows.sort_by_key(window);
        let (mut groups, mut start) = (vec![], 0);
        for group in rows.chunk_by(|a, b| window(a) == window(b)) {
            groups.push(start..start + group.len());
            start += group.len();
        }
        if !rows.is_sorted() {
            let rows = UInt32Array::from(rows);
            for column in columns {
                *column = take(column, &rows, None)?;
            }
            *order = Some(match order.take() {
                Some(order) => rows.unary(|row| order.value(row as usize)),
                None => rows,
            });
        }
        Ok(groups)
    }
}
