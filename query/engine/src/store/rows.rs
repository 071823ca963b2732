//! The interface of a bulk load.

use arrow::array::RecordBatch;
use stoa_columnstore::TableDef;
use stoa_exec::{CancelToken, Progress};
use stoa_plan::write::DistributedWrite;

use super::WriteSession;
use crate::{FileTables, Result};

/// Rows on their way into a table: all or none. Dropped before [`Rows::finish`], nothing of them stays.
pub trait Rows: Send {
    /// The table.
    fn table(&self) -> &TableDef;

    /// Sets how errors name the rows that follow: the next one has the number `first`, and rows are called `unit`, `line` for example.
    /// `file` is where they come from; errors of [`Rows::push`] do not contain it.
    fn number_rows(&mut self, file: &str, unit: &'static str, first: u64);

    /// A hint that the caller validates the JSON columns at these ordinals, so that [`Rows::push`] need not.
    fn assume_valid_json(&mut self, _ordinals: &[usize]) {}

    /// Lets a token cancel the wait for replicas in [`Rows::finish`].
    #[doc(hidden)]
    fn set_cancel_token(&mut self, _cancel: &CancelToken) {}

    /// Takes rows; columns are matched by position.
    ///
    /// # Errors
    /// If a row does not fit, naming table, column and row.
    fn push(&mut self, batch: &RecordBatch) -> Result<()>;

    /// Has the leaves of a cluster insert the rows of a query over committed data, instead of any [`Rows::push`]. False if they cannot.
    ///
    /// # Errors
    /// Those of the query, or if a row does not fit.
    fn write_on_leaves(
        &mut self,
        write: &DistributedWrite,
        session: &mut dyn WriteSession,
        files: &FileTables,
        cancel: &CancelToken,
        progress: &Progress,
    ) -> Result<bool> {
        let _ = (write, session, files, cancel, progress);
        Ok(false)
    }

    /// Makes all rows visible; how many they are.
    ///
    /// # Errors
    /// If they cannot be stored; none is visible then.
    fn finish(self: Box<Self>) -> Result<u64>;
}
