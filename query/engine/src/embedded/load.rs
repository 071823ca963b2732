//! Bulk loads into a data directory.

use std::sync::Arc;

use arrow::array::RecordBatch;
use stoa_columnstore::{RowNames, TableDef, TableWriter};
use stoa_exec::scheduler;

use super::{Embedded, commit_error};
use crate::stored_values::converted_rows;
use crate::{Result, Rows};

impl Embedded {
    pub(super) fn rows_of(&self, writer: TableWriter) -> Box<dyn Rows> {
        let def = self.names.seen_def(&writer.table().def);
        Box::new(Writer { writer, def, names: RowNames::default(), workers: self.workers.scheduler.workers() })
    }
}

struct Writer {
    writer: TableWriter,
    /// Its table as the session sees it.
    def: Arc<TableDef>,
    names: RowNames,
    workers: scheduler::Workers,
}

impl Rows for Writer {
    fn table(&self) -> &TableDef {
        &self.def
    }

    fn number_rows(&mut self, file: &str, unit: &'static str, first: u64) {
        self.names = RowNames { unit, first };
        self.writer.number_rows(file, unit, first);
    }

    fn assume_valid_json(&mut self, ordinals: &[usize]) {
        self.writer.assume_valid_json(ordinals);
    }

    fn push(&mut self, batch: &RecordBatch) -> Result<()> {
        let batch = converted_rows(&self.def, batch, self.names)?;
        self.names.first = self.names.first.saturating_add(batch.num_rows() as u64);
        Ok(self.writer.push(&batch)?)
    }

    fn finish(self: Box<Self>) -> Result<u64> {
        let Writer { writer, workers, .. } = *self;
        workers.install(|| writer.finish()).map_err(commit_error)
    }
}
