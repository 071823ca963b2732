//! Opens the streams of clients, and fills new tables from queries.

use std::time::Instant;

use arrow::array::RecordBatch;
use stoa_columnstore::{RowNames, TableDef};
use stoa_exec::CancelToken;
use stoa_exec::write::internal::Piece;

use super::Writes;
use super::host::SessionHost;
use super::stream::WriteStream;
use super::streamed::{self, Run, Take};
use super::target::table_batch;
use crate::names::kinds::{Operation, or_view};
use crate::transaction::limits::Workload;
use crate::write_plan::{Source, WritePlan};
use crate::{Error, Result, Rows};

impl Writes {
    /// Opens a stream into a table, as part of the open transaction. Otherwise it is a bulk load, and `waits` says whether that keeps a
    /// copy of its rows to wait for locked keys.
    pub(crate) fn load(&self, table: &str, waits: bool, cancel: &CancelToken) -> Result<Box<dyn Rows>> {
        if self.names().temporary_name(table).is_none() {
            self.transactions().with_fresh_catalog(|| self.store().deployment().check_insert(table))?;
        }
        self.load_authorized(table, waits, cancel)
    }

    /// As [`Writes::load`], for a statement whose privileges were checked.
    pub(crate) fn load_authorized(&self, table: &str, waits: bool, cancel: &CancelToken) -> Result<Box<dyn Rows>> {
        let hidden = self.names().temporary_name(table);
        self.transactions().check_writable(table)?;
        // ALTER TABLE must not pass between the definition that it gets and the registration of the stream.
        let _opening =
            self.store().table_locks().admit(self.cx().activity.key(), self.store().database_name(), || cancel.clone())?;
        if self.transactions().writes_in_transaction() {
            return Ok(Box::new(WriteStream::in_transaction(self, self.names().existing(table)?, cancel)));
        }
        let rows = self.store().rows(hidden.as_deref().unwrap_or(table));
        let rows = rows.map_err(|error| or_view(error, self.store(), table, Operation::Modify))?;
        crate::names::kinds::check_user_writes(self.store(), rows.table())?;
        let stream = WriteStream::of_load(self, rows, cancel);
        Ok(Box::new(if waits && hidden.is_none() { stream.with_copy() } else { stream }))
    }
}

/// Runs a plan that inserts the rows of a query into a table that is not visible yet. `take` is its sink, and `run` executes the query.
pub(crate) fn fill(writes: &Writes, plan: &WritePlan, run: &Run<'_>, cancel: &CancelToken, take: &mut Take<'_>) -> Result<()> {
    let Source::Query(query) = &plan.source else { return Err(Error::Invalid("the write plan has no query".into())) };
    let host = SessionHost { writes, def: plan.def(), values: &[], ctx: &writes.store().write_context(cancel) };
    let mut names = RowNames::default();
    streamed::each(|sink| run(query.plan(), sink), &mut |batch| {
        let rows = plan.program.new_rows(Piece { columns: batch.columns().to_vec(), names }, &host)?;
        names.first += batch.num_rows() as u64;
        rows.map_or(Ok(()), |rows| take(table_batch(plan.def(), rows.columns)?))
    })?
}

/// Each batch takes its own turn in the pool, so a client that pauses holds no slot.
pub(crate) struct LimitedRows {
    pub rows: Box<dyn Rows>,
    pub writes: Writes,
    pub began: Instant,
}

impl Rows for LimitedRows {
    fn table(&self) -> &TableDef {
        self.rows.table()
    }

    fn number_rows(&mut self, file: &str, unit: &'static str, first: u64) {
        self.rows.number_rows(file, unit, first);
    }

    fn push(&mut self, batch: &RecordBatch) -> Result<()> {
        self.writes
            .transactions()
            .limits()
            .limit_after(self.began.elapsed(), Workload::Other, &CancelToken::default(), |_| self.rows.push(batch))
    }

    fn finish(self: Box<Self>) -> Result<u64> {
        let LimitedRows { rows, writes, began } = *self;
        writes.transactions().limits().limit_after(began.elapsed(), Workload::Metadata, &CancelToken::default(), |cancel| {
            let _intent = writes.transactions().locks().table_intent(&rows.table().name, cancel)?;
            rows.finish()
        })
    }
}
