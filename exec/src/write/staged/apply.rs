//! Applies staged changes to the partitions of a leaf, and keeps what the coordinator fetches afterwards.

use std::collections::BTreeSet;

use arrow::array::RecordBatch;
use stoa_error::Failure;
use stoa_plan::write::WriteKind;

use super::{Result, StagedWrite};
use crate::Error;
use crate::write::checked_target::as_integers;
use crate::write::operator::Targets;
use crate::write::spool::Spooled;
use crate::write::{WriteCounts, WriteTarget, id_columns};

/// The result of [`StagedWrite::apply`].
pub struct Applied {
    /// The changed rows.
    pub counts: WriteCounts,
    /// The changed partitions.
    pub changed: BTreeSet<u32>,
    /// The [`crate::write::IdRange::insert_id`] of the rows that an upsert wrote.
    pub insert_id: Option<i64>,
}

impl StagedWrite {
    /// Applies the changes, once. `open` returns the table in a partition, where all addresses have
    /// ordinal 0. After an error the caller must roll the statement back.
    ///
    /// # Errors
    /// Those of the targets; if a join gives a row different values; if the statement is cancelled.
    pub fn apply<T: WriteTarget<Error = Failure>>(&self, open: impl Fn(u32) -> Result<T>) -> Result<Applied> {
        self.waiting.memory.lock().resize(0)?;
        let mut insert_id = None;
        let mut returns = |step: usize, rows: &RecordBatch| {
            if matches!(self.operator.steps[step].kind, WriteKind::Upsert(_)) {
                self.note_insert_id(rows, &mut insert_id)?;
            }
            self.keep_returned(rows)
        };
        let open = |partition: u32| open(partition).map(|target| Box::new(target) as Box<dyn WriteTarget<Error = Failure>>);
        let (counts, changed) = self.changes.close(Targets::Partitions(&open), &self.host(), &mut returns)?;
        Ok(Applied { counts, changed, insert_id })
    }

    fn keep_returned(&self, rows: &RecordBatch) -> Result<()> {
        if !self.operator.returned.is_empty() && rows.num_rows() > 0 {
            self.context().cancel.check()?;
            let ((kept, memory), columns) =
                (&self.returned, Vec::from_iter(self.operator.returned.iter().map(|at| *at as usize)));
            kept.lock().push_back(Spooled::new(rows.project(&columns).map_err(Error::from)?.columns(), self.context(), memory)?);
        }
        Ok(())
    }

    /// Takes the next batch of applied rows, with the columns that RETURNING reads.
    ///
    /// # Errors
    /// If a temporary file cannot be read, or the statement is cancelled.
    pub fn next_returned(&self) -> Result<Option<RecordBatch>> {
        Ok(self.returned.0.lock().pop_front().map(|rows| rows.load(self.context())).transpose()?)
    }

    fn note_insert_id(&self, written: &RecordBatch, insert_id: &mut Option<i64>) -> Result<()> {
        if let Some(ordinal) = id_columns(self.def()).next() {
            let (range, _) = self.ids.get().and_then(|ranges| ranges.first().copied()).unwrap_or_default();
            *insert_id = range.insert_id(as_integers(written.column(ordinal))?.iter().flatten().chain(*insert_id));
        }
        Ok(())
    }
}
