//! Final values of the calls that keep all their rows: STRING_AGG, ARRAY_AGG, and those that pick a row by an order.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, StringViewBuilder, UInt32Array};
use arrow::compute::take;
use stoa_functions::budget;
use stoa_plan::{AggregateFunction as F, Value};

use super::calls::CallPlan;
use super::finish::{as_type, mismatch};
use super::one_row;
use super::rows::Collected;
use crate::batch::columns::gather;
use crate::batch::nested;
use crate::operators::sort::order::{Prefixed, sort_parts};
use crate::{CancelToken, Result};

/// Rows by group, then by the order keys.
pub(crate) struct ByGroup {
    columns: Vec<ArrayRef>,
    /// Rows of the first group, of the second, ...
    rows: Vec<u32>,
    /// Where each group starts in `rows`, and the end.
    starts: Vec<usize>,
}

impl ByGroup {
    pub(crate) fn new(call: &CallPlan, collected: &Collected, groups: usize, cancel: &CancelToken) -> Result<ByGroup> {
        let columns = collected.columns()?;
        cancel.check()?;
        if let Some(picked) = one_row::picked(call, &columns, collected.ids(), groups, cancel)? {
            let mut starts = vec![0];
            starts.extend(picked.iter().scan(0, |end, row| {
                *end += usize::from(row.is_some());
                Some(*end)
            }));
            return Ok(ByGroup { columns, rows: picked.into_iter().flatten().collect(), starts });
        }
        let (rows, starts) = grouped(collected.ids(), groups);
        let mut by_group = ByGroup { columns, rows, starts };
        if !call.order.is_empty() {
            by_group.sort(call, cancel)?;
        }
        Ok(by_group)
    }

    /// Sorts the rows of each group by the order keys, the last columns.
    fn sort(&mut self, call: &CallPlan, cancel: &CancelToken) -> Result<()> {
        let keys = &self.columns[self.columns.len() - call.order.len()..];
        let keys = one_row::order_keys(call, keys, self.rows.len(), cancel)?;
        let mut rows: Vec<Prefixed> = self.rows.iter().map(|row| keys.prefixed(*row)).collect();
        if let (F::PercentileDisc, Some(Value::Float(share))) = (call.function, &call.constant) {
            // One place of each group is read: selection puts the right row there.
            for [start, end] in self.starts.array_windows().filter(|[start, end]| start < end) {
                cancel.check()?;
                rows[*start..*end].select_nth_unstable_by(place_of(*share, end - start), |a, b| keys.compare(a, b));
            }
        } else {
            sort_parts(&self.starts, &mut rows, &|a, b| keys.compare(a, b), cancel)?;
        }
        self.rows = rows.into_iter().map(|(_, row)| row).collect();
        Ok(())
    }

    fn groups(&self) -> usize {
        self.starts.len() - 1
    }

    fn of(&self, group: usize) -> &[u32] {
        &self.rows[self.starts[group]..self.starts[group + 1]]
    }

    pub(crate) fn strings(&self, call: &CallPlan, cancel: &CancelToken) -> Result<ArrayRef> {
        let separator = if let Some(Value::Str(separator)) = &call.constant { separator.as_str() } else { "" };
        let values = self.columns.first().and_then(|c| c.as_string_view_opt()).ok_or_else(mismatch)?;
        let mut builder = StringViewBuilder::with_capacity(self.groups());
        // In the order of the groups, so that the loads of the views overlap.
        let values = take(values, &UInt32Array::from(self.rows.clone()), None)?;
        let (values, mut text) = (values.as_string_view(), String::new());
        for [start, end] in self.starts.array_windows() {
            text.clear();
            let bytes = values.views()[*start..*end].iter().map(|view| *view as u32 as usize + separator.len()).sum();
            budget::check_length(bytes)?;
            budget::reserve(bytes)?;
            text.reserve(bytes);
            let mut is_there = false;
            for piece in cancel.pieces(end - start) {
                for row in piece?.map(|row| start + row).filter(|row| values.is_valid(*row)) {
                    text.push_str(if is_there { separator } else { "" });
                    text.push_str(values.value(row));
                    is_there = true;
                }
            }
            builder.append_option(is_there.then_some(&text));
        }
        as_type(Arc::new(builder.finish()), call.ty)
    }

    /// The values of each group as a list.
    pub(crate) fn lists(self, call: &CallPlan) -> Result<ArrayRef> {
        nested::collected(gather(&self.columns[0], &self.rows.into())?, &self.starts, call.ty)
    }

    /// One of the rows of each group, which are in the order of the call.
    pub(crate) fn picked(&self, call: &CallPlan) -> Result<ArrayRef> {
        let place = |group: usize| {
            let rows = self.of(group);
            match (call.function, &call.constant) {
                (F::FirstValue | F::Mode, _) => rows.first().copied(),
                (F::PercentileDisc, Some(Value::Float(share))) => rows.get(place_of(*share, rows.len())).copied(),
                (F::PercentileDisc, _) => None,
                _ => rows.last().copied(),
            }
        };
        let places: UInt32Array = (0..self.groups()).map(place).collect();
        as_type(gather(&self.columns[0], &places)?, call.ty)
    }
}

/// The place of a discrete percentile among rows in order: up to the last row before it, less than the share is there.
pub(crate) fn place_of(share: f64, rows: usize) -> usize {
    ((share * rows as f64).ceil() as usize).min(rows).saturating_sub(1)
}

/// The first row of the longest run of equal ones.
pub(crate) fn longest_run(rows: &[u32], equal: impl Fn(u32, u32) -> bool) -> Option<u32> {
    let runs = rows.chunk_by(|a, b| equal(*a, *b));
    // The first of several as long ones.
    runs.rev().max_by_key(|run| run.len()).map(|run| run[0])
}

/// Rows in the order of their groups, and where each group starts.
pub(crate) fn grouped(ids: &[u32], groups: usize) -> (Vec<u32>, Vec<usize>) {
    if groups == 1 {
        return ((0..ids.len() as u32).collect(), vec![0, ids.len()]);
    }
    let mut starts = vec![0usize; groups + 1];
    ids.iter().for_each(|id| starts[*id as usize + 1] += 1);
    for group in 0..groups {
        starts[group + 1] += starts[group];
    }
    let mut next = starts.clone();
    let mut rows = vec![0u32; ids.len()];
    for (row, id) in ids.iter().enumerate() {
        let slot = &mut next[*id as usize];
        rows[*slot] = row as u32;
        *slot += 1;
    }
    (rows, starts)
}
