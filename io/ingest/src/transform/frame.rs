//! The slots of a chunk of records while they are transformed. Rows leave it when WHERE excludes them or a step fails for them.

use std::ops::Range;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, BooleanArray, NullArray};
use arrow::compute::FilterBuilder;
use stoa_error::FailureKind;
use stoa_exec::{CancelToken, Result};

use crate::RejectKind;

/// A record that cannot become a row.
#[derive(Clone)]
pub(crate) struct BadRecord {
    /// Its position in the chunk.
    pub record: usize,
    pub kind: RejectKind,
    pub column: Option<String>,
    pub reason: String,
}

/// Computes a value for a range of rows.
pub(super) type Step<'a> = dyn Fn(&Frame, Range<usize>) -> Result<ArrayRef> + 'a;

pub(super) struct Frame {
    /// `None` until the slot is computed.
    pub slots: Vec<Option<ArrayRef>>,
    /// The record of each remaining row, in ascending order.
    pub records: Vec<usize>,
    pub bad: Vec<BadRecord>,
}

impl Frame {
    pub fn slot(&self, slot: usize) -> ArrayRef {
        self.slots[slot].clone().unwrap_or_else(|| Arc::new(NullArray::new(self.records.len())))
    }

    /// Keeps the rows for which the mask is true.
    pub fn retain(&mut self, mask: &BooleanArray) -> Result<()> {
        if mask.true_count() == self.records.len() {
            return Ok(());
        }
        let predicate = FilterBuilder::new(mask).optimize().build();
        for values in self.slots.iter_mut().flatten() {
            *values = predicate.filter(values.as_ref())?;
        }
        let mut kept = mask.iter();
        self.records.retain(|_| kept.next() == Some(Some(true)));
        Ok(())
    }

    /// Moves the rows for which the mask is true to a frame of their own.
    pub fn split_off(&mut self, mask: &BooleanArray) -> Result<Frame> {
        let mut other = Frame { slots: self.slots.clone(), records: self.records.clone(), bad: vec![] };
        other.retain(mask)?;
        self.retain(&mask.iter().map(|moves| Some(moves != Some(true))).collect())?;
        Ok(other)
    }

    /// Removes bad records. One that has already left, perhaps through WHERE, is not reported.
    pub fn reject(&mut self, bad: Vec<BadRecord>) -> Result<()> {
        if bad.is_empty() {
            return Ok(());
        }
        let mut mask = vec![true; self.records.len()];
        for bad in bad {
            if self.records.binary_search(&bad.record).is_ok_and(|row| std::mem::take(&mut mask[row])) {
                self.bad.push(bad);
            }
        }
        self.retain(&BooleanArray::from(mask))
    }

    /// Fills a slot. If the step fails, bisection finds the rows at fault, and it runs again without them.
    pub fn compute(&mut self, slot: usize, column: Option<&str>, step: &Step<'_>, cancel: &CancelToken) -> Result<()> {
        while !self.records.is_empty() {
            let error = match step(self, 0..self.records.len()) {
                Ok(values) => {
                    self.slots[slot] = Some(values);
                    break;
                }
                Err(error) => error,
            };
            let bad = if error.kind() == FailureKind::User { self.bisect(column, step, cancel)? } else { vec![] };
            if bad.is_empty() {
                return Err(error);
            }
            self.reject(bad)?;
        }
        Ok(())
    }

    fn bisect(&self, column: Option<&str>, step: &Step<'_>, cancel: &CancelToken) -> Result<Vec<BadRecord>> {
        // Starting with short ranges bounds how often a good row is evaluated, whatever the size of the chunk.
        const FIRST_ROWS: usize = 256;
        let (count, mut bad) = (self.records.len(), vec![]);
        let mut ranges = Vec::from_iter((0..count).step_by(FIRST_ROWS).map(|start| start..count.min(start + FIRST_ROWS)));
        while let Some(rows) = ranges.pop() {
            cancel.check()?;
            match step(self, rows.clone()) {
                Ok(values) => debug_assert_eq!(values.len(), rows.len()),
                Err(error) if error.kind() != FailureKind::User => return Err(error),
                Err(error) if rows.len() == 1 => {
                    bad.push(BadRecord {
                        record: self.records[rows.start],
                        kind: RejectKind::Constraint,
                        column: column.map(str::to_owned),
                        reason: error.to_string(),
                    });
                }
                Err(_) => {
                    let middle = rows.start + rows.len() / 2;
                    ranges.extend([rows.start..middle, middle..rows.end]);
                }
            }
        }
        Ok(bad)
    }
}
