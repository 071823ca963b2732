//! Runs the write plan of a stream: its owner pushes batches, and then finishes it. All rows get into the table, or none.

#[cfg(test)]
mod tests;

use std::borrow::Cow;
use std::sync::Arc;

use arrow::array::RecordBatch;
use stoa_columnstore::{RowNames, TableDef};
use stoa_exec::write::WriteCounts;
use stoa_exec::write::internal::{BadRow, Operator, Piece, Reports};
use stoa_exec::{CancelToken, QueryContext};
use stoa_sql::OnDuplicate;

use super::Writes;
use super::direct_sink::DirectSink;
use super::host::SessionHost;
use super::target::{Located, Origins, Target, check_same};
use crate::transaction::idle::Busy;
use crate::transaction::lock_waits::within;
use crate::write_plan::{Source, Verb, WritePlan};
use crate::{Error, Result, Rows, Transaction};

/// Where the rows of a stream go.
pub(crate) enum Destination {
    /// To the plan's table, in the session's transaction or else in one of their own.
    Table,
    /// To a load that the caller has opened, such as that of a new or staged table. The plan must be a plain insert.
    Load(Box<dyn Rows>),
    /// They wait for [`WriteStream::apply`].
    Caller,
}

/// Takes a bad row with the name of its file. An error ends the stream.
pub(crate) type OnBadRow = Box<dyn FnMut(&str, BadRow) -> Result<()> + Send>;

/// See the module. As [`Rows`], it takes batches with the columns that the plan declares.
pub(crate) struct WriteStream {
    writes: Writes,
    plan: Arc<WritePlan>,
    ctx: QueryContext,
    sink: Sink,
    /// Set if it belongs to the session's transaction, which is not idle meanwhile.
    busy: Option<Busy<'static>>,
    on_bad_row: Option<OnBadRow>,
    /// The position of the next row.
    file: String,
    names: RowNames,
    origins: Origins,
}

enum Sink {
    Direct(DirectSink),
    /// The rows enter a transaction together at the end, so an abandoned stream leaves nothing to undo.
    Staged(Operator),
}

impl WriteStream {
    /// Opens a plan of [`super::compile::compile_stream`]. The caller has checked that the session may write to the table.
    pub fn open(writes: &Writes, plan: Arc<WritePlan>, destination: Destination, cancel: &CancelToken) -> Result<WriteStream> {
        let (ctx, is_plain) = (writes.store().write_context(cancel), plan.verb == Verb::Insert(OnDuplicate::Refuse));
        let in_transaction = matches!(destination, Destination::Table) && writes.transactions().writes_in_transaction();
        let sink = match destination {
            Destination::Load(_) if !is_plain => return Err(Error::Invalid("a load cannot replace or skip rows".into())),
            Destination::Load(load) => Sink::Direct(DirectSink::of_stream(&plan, Some(load))),
            Destination::Table if is_plain && !in_transaction => Sink::Direct(DirectSink::of_stream(&plan, None)),
            Destination::Table | Destination::Caller => {
                Sink::Staged(Operator::new(plan.program.clone(), Reports::default(), ctx.clone()))
            }
        };
        let busy = in_transaction.then(|| {
            writes.transactions().set_has_written(true);
            Busy::new(Cow::Owned(writes.transactions().clone()))
        });
        let (writes, file, names, origins) = (writes.clone(), String::new(), RowNames::default(), Origins::default());
        Ok(WriteStream { writes, plan, ctx, sink, busy, on_bad_row: None, file, names, origins })
    }

    /// Hands the rows that a cast or a constraint refuses to a callback, in their order, and goes on with the others. A duplicate key
    /// remains an error, unless the plan is an upsert.
    pub fn on_bad_row(&mut self, callback: OnBadRow) {
        self.on_bad_row = Some(callback);
    }

    /// Passes the next batch through all stages but the sink. Unless bad rows have a callback, NOT NULL and lengths are not checked yet.
    pub fn complete(&mut self, batch: &RecordBatch) -> Result<Vec<Piece>> {
        self.ctx.cancel.check()?;
        let WriteStream { writes, plan, ctx, .. } = &*self;
        let given = batch.columns().iter().map(|values| values.data_type().clone());
        if !matches!(&plan.source, Source::Stream(types) if types.iter().map(|ty| ty.to_arrow()).eq(given)) {
            return Err(Error::Invalid(format!("a batch for table '{}' does not have the declared columns", plan.def().name)));
        }
        let (host, mut bad) = (SessionHost { writes, def: plan.def(), values: &[], ctx }, vec![]);
        let rows = Piece { columns: batch.columns().to_vec(), names: self.names };
        let pieces = plan.program.new_rows(rows, &host, self.on_bad_row.is_some().then_some(&mut bad))?;
        self.names.first = self.names.first.saturating_add(batch.num_rows() as u64);
        if let Some(callback) = &mut self.on_bad_row {
            bad.sort_by_key(|row| row.position.first);
            bad.into_iter().try_for_each(|row| callback(&self.file, row))?;
        }
        Ok(pieces)
    }

    /// Writes all rows in a transaction of the caller, who rolls it back after an error and may then call this again.
    pub fn apply(&mut self, transaction: &mut dyn Transaction) -> Result<WriteCounts> {
        let WriteStream { writes, plan, ctx, sink: Sink::Staged(operator), origins, .. } = self else {
            return Err(Error::Invalid("the rows of a load cannot join a transaction".into()));
        };
        let def = &**plan.def();
        check_same(transaction, def)?;
        let host = SessionHost { writes, def, values: &[], ctx };
        operator.apply(&mut Located(Target { transaction, def }, origins), &host, &mut |_, _| Ok(()))
    }

    /// Makes all rows visible, or adds them to the session's transaction.
    pub fn close(self) -> Result<WriteCounts> {
        let (writes, plan, cancel) = (self.writes.clone(), self.plan.clone(), self.ctx.cancel.clone());
        if let Sink::Direct(sink) = self.sink {
            let inserted = sink.finish(&writes, &plan, &self.origins, &cancel)?;
            return Ok(WriteCounts { proposed: inserted, inserted, ..WriteCounts::default() });
        }
        if self.busy.is_some() {
            writes.transactions().begin_implicitly()?;
            if !writes.transactions().in_transaction() {
                return Err(Error::Invalid("the transaction ended before its load: no row was inserted".into()));
            }
        }
        let stream = std::cell::RefCell::new(self);
        within(writes.transactions(), &plan.def().name, &cancel, &|transaction| stream.borrow_mut().apply(transaction))
    }
}

impl Rows for WriteStream {
    fn table(&self) -> &TableDef {
        self.plan.def()
    }

    fn number_rows(&mut self, file: &str, unit: &'static str, first: u64) {
        file.clone_into(&mut self.file);
        self.names = RowNames { unit, first };
    }

    fn push(&mut self, batch: &RecordBatch) -> Result<()> {
        let mut pieces = self.complete(batch)?;
        // An error must come from the call that has the row. Only a load checks it that early.
        let waits = if let Sink::Direct(sink) = &self.sink { sink.holds(&self.writes, batch.num_rows()) } else { true };
        if waits && self.on_bad_row.is_none() {
            pieces = self.plan.program.conform::<Error>(pieces, None)?;
        }
        for rows in pieces {
            self.origins.push(&self.file, rows.names, rows.rows());
            match &mut self.sink {
                Sink::Direct(sink) => sink.push(&self.writes, &self.plan, rows, &self.origins)?,
                Sink::Staged(operator) => operator.stage(0, 0, &rows.columns)?,
            }
        }
        Ok(())
    }

    fn finish(self: Box<Self>) -> Result<u64> {
        self.close().map(|counts| counts.inserted + counts.updated)
    }
}
