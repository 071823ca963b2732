//! Runs the write plan of a stream: its owner pushes batches, and then finishes it. All rows get into the table, or none.
//!
//! A batch has all columns of the table, in any types. One of the Arrow type Null has no values, and gets its computed default.

#[cfg(test)]
mod tests;

use std::borrow::Cow;
use std::cell::RefCell;
use std::sync::Arc;

use arrow::array::{ArrayRef, RecordBatch, new_null_array};
use stoa_columnstore::internal::{carried_columns, carries_over};
use stoa_columnstore::{Computed, RowNames, TableDef};
use stoa_error::internal::ErrorDetail;
use stoa_error::{Cause, FailureKind};
use stoa_exec::write::internal::{Operator, Piece, Reports};
use stoa_exec::{CancelToken, KeptRows, Progress, QueryContext};
use stoa_plan::write::DistributedWrite;
use stoa_sql::OnDuplicate;
use stoa_sql::internal::CastRules;

use super::Writes;
use super::compile::compile_stream;
use super::host::SessionHost;
use super::row_check::RowChecker;
use super::target::{Located, Origins, Target, check_same, table_batch};
use crate::authorization::row_policies::restricts;
use crate::stored_values::assigned_rows;
use crate::table_locks::Admission;
use crate::transaction::idle::Busy;
use crate::transaction::lock_waits::within;
use crate::write_plan::WritePlan;
use crate::{Error, FileTables, Result, Rows, Transaction, WriteSession};

/// Bytes of the copy of a bulk load that stay in memory.
const COPY_BYTES: usize = 16 << 20;

/// See the module.
pub(crate) struct WriteStream {
    writes: Writes,
    def: Arc<TableDef>,
    on_duplicate: OnDuplicate,
    casts: CastRules,
    /// For each set of columns that batches have omitted, such as those that the header of a file lacks.
    plans: Vec<(Vec<usize>, Arc<WritePlan>)>,
    ctx: QueryContext,
    /// A bulk load of the store, which takes no locks. Without one, the rows are staged.
    load: Option<Box<dyn Rows>>,
    /// The rows of the load, which are staged instead if its commit meets a lock.
    copy: Option<KeptRows>,
    /// These enter a transaction together at the end, so an abandoned stream leaves nothing to undo.
    staged: Option<Operator>,
    /// Set if it belongs to the session's transaction, which is not idle meanwhile.
    busy: Option<Busy<'static>>,
    /// Makes ALTER TABLE wait for it.
    admission: Admission,
    /// The position of the next row.
    file: String,
    names: RowNames,
    origins: Origins,
}

impl WriteStream {
    /// A stream whose rows wait for [`WriteStream::apply`]. The caller has checked that the session may write to the table.
    pub fn staged(writes: &Writes, def: Arc<TableDef>, on_duplicate: OnDuplicate, cancel: &CancelToken) -> WriteStream {
        let scope = writes.transactions().locks().lock_scope(&def.name);
        WriteStream {
            admission: writes.store().table_locks().register_load(writes.cx().activity.key(), scope),
            writes: writes.clone(),
            def,
            on_duplicate,
            casts: writes.cx().casts(writes.cx().client_dialect()),
            plans: vec![],
            ctx: writes.store().write_context(cancel),
            load: None,
            copy: None,
            staged: None,
            busy: None,
            file: String::new(),
            names: RowNames::default(),
            origins: Origins::default(),
        }
    }

    /// A stream that is part of the session's transaction.
    pub fn in_transaction(writes: &Writes, def: Arc<TableDef>, cancel: &CancelToken) -> WriteStream {
        writes.transactions().set_has_written(true);
        let busy = Some(Busy::new(Cow::Owned(writes.transactions().clone())));
        WriteStream { busy, ..WriteStream::staged(writes, def, OnDuplicate::Refuse, cancel) }
    }

    /// A stream into a bulk load of the store.
    pub fn of_load(writes: &Writes, mut load: Box<dyn Rows>, cancel: &CancelToken) -> WriteStream {
        load.set_cancel_token(cancel);
        let def = Arc::new(load.table().clone());
        WriteStream { load: Some(load), ..WriteStream::staged(writes, def, OnDuplicate::Refuse, cancel) }
    }

    /// The same for rows that cannot be read again: it keeps a copy, so that it can wait for locked keys.
    pub fn with_copy(self) -> WriteStream {
        let copy = (!self.def.unique_keys.is_empty()).then(|| KeptRows::new(COPY_BYTES, self.writes.store().temporary_space()));
        WriteStream { copy, ..self }
    }

    /// Writes the staged rows in a transaction of the caller, who rolls it back after an error and may then call this again.
    /// Returns the number of inserted and replaced rows.
    pub fn apply(&mut self, transaction: &mut dyn Transaction) -> Result<u64> {
        self.follow_definition(transaction)?;
        let WriteStream { writes, def, ctx, staged, origins, on_duplicate, .. } = self;
        let Some(operator) = staged else { return Ok(0) };
        let host = SessionHost { writes, def, values: &[], ctx };
        // The table may have got its policies while the rows arrived.
        let plan = restricts(writes.store(), def)
            .then(|| compile_stream(writes.queries(), def.clone(), &[], *on_duplicate))
            .transpose()?;
        let policies = plan.as_ref().and_then(|plan| RowChecker::of(plan, &host));
        let counts = operator.apply(&mut Located(Target { transaction, def, policies }, origins), &host, &mut |_, _| Ok(()))?;
        Ok(counts.inserted + counts.updated)
    }

    /// As [`WriteStream::apply`], in a transaction that does nothing else with the table, so that many rows can go straight to segments.
    /// That path cannot name the line of a duplicate key, and checks no row policy.
    pub fn apply_in_bulk(&mut self, transaction: &mut dyn Transaction) -> Result<u64> {
        self.follow_definition(transaction)?;
        let needs_checks = !self.def.unique_keys.is_empty() || restricts(self.writes.store(), &self.def);
        let is_bulk = !needs_checks && self.origins.rows() >= self.writes.store().insert_rows() as u64;
        let Some(operator) = self.staged.as_ref().filter(|_| is_bulk) else { return self.apply(transaction) };
        let (sender, batches) = std::sync::mpsc::sync_channel(1);
        let send = move || {
            let sent = operator.each_batch(|rows| sender.send(Ok(Some(rows))).map_err(|_| stoa_exec::Error::Cancelled));
            drop(sender.send(sent.map(|()| None)));
        };
        std::thread::scope(|scope| {
            let spawned = std::thread::Builder::new().name("stoa-load".to_owned()).spawn_scoped(scope, send);
            spawned.map_err(|error| Error::retryable(format!("cannot start a thread: {error}")))?;
            let next = move || batches.recv().unwrap_or(Err(stoa_exec::Error::Cancelled)).map_err(Error::from).transpose();
            transaction.bulk_insert(&self.def, &mut std::iter::from_fn(next), &self.ctx)
        })
    }

    /// Checks that the transaction sees the table that the rows are for, or a later version to which they carry over.
    fn follow_definition(&mut self, transaction: &dyn Transaction) -> Result<()> {
        self.admission.note_activity(true);
        // A table without an identity has not been altered, so another revision means another table.
        let is_later = |seen: &Arc<TableDef>| seen.identity() != 0 && carries_over(seen, &self.def);
        if let Some(later) = transaction.table(&self.def.name).filter(is_later) {
            self.carry_over(later)?;
        }
        check_same(transaction, &self.def)
    }

    /// Converts the staged rows for a table that was altered while they arrived.
    fn carry_over(&mut self, later: Arc<TableDef>) -> Result<()> {
        if let Some(earlier) = &self.staged {
            let plan = compile_stream(self.writes.queries(), later.clone(), &[], self.on_duplicate)?;
            let converted = Operator::new(plan.program.clone(), Reports::default(), self.ctx.clone());
            earlier.each_batch(|rows| converted.stage(0, 0, &carried_columns(rows.columns(), &self.def, &later)?))?;
            self.staged = Some(converted);
        }
        (self.def, self.plans) = (later, vec![]);
        Ok(())
    }

    fn plan_for(&mut self, batch: &RecordBatch) -> Result<Arc<WritePlan>> {
        let is_omitted =
            |at: &usize| matches!(self.def.computed(*at), Some(Computed::Default(_))) && batch.column(*at).data_type().is_null();
        let omitted = Vec::from_iter((0..self.def.columns.len()).filter(is_omitted));
        if let Some((_, plan)) = self.plans.iter().find(|(own, _)| *own == omitted) {
            return Ok(plan.clone());
        }
        let plan = Arc::new(compile_stream(self.writes.queries(), self.def.clone(), &omitted, self.on_duplicate)?);
        self.plans.push((omitted, plan.clone()));
        Ok(plan)
    }

    /// Passes a batch through all stages but the sink.
    fn complete(&self, plan: &WritePlan, batch: &RecordBatch) -> Result<Option<Piece>> {
        let WriteStream { writes, def, ctx, names, .. } = self;
        let batch = assigned_rows(def, batch, *names, self.casts)?;
        let columns = batch.columns().iter().zip(&def.columns).map(|(values, column)| match values.data_type().is_null() {
            true => new_null_array(&column.ty, batch.num_rows()),
            false => values.clone(),
        });
        let rows = Piece { columns: columns.collect(), names: *names };
        let host = SessionHost { writes, def, values: &[], ctx };
        let rows = plan.program.new_rows(rows, &host)?;
        // Subqueries must see the transaction of staged rows, which are tested when they enter it.
        let is_due = |policies: &RowChecker<'_>| self.load.is_some() || !policies.has_subqueries();
        if let (Some(rows), Some(policies)) = (&rows, RowChecker::of(plan, &host).filter(is_due)) {
            policies.check_new(&rows.columns, Some(rows.names), None)?;
        }
        // An error must come from the call that has the row. A load checks it that early by itself.
        if self.load.is_some() { Ok(rows) } else { rows.map(|rows| plan.program.conform(&rows)).transpose() }
    }

    /// The errors of CHECK constraints and generated columns have no position. For an upload, it is found by bisection.
    fn with_position(&self, plan: &WritePlan, batch: &RecordBatch, error: Error) -> Error {
        let message = error.to_string();
        let has_position = ErrorDetail::parse(&message).is_some_and(|detail| detail.place.row.is_some());
        if has_position || error.kind() != FailureKind::User || self.writes.cx().client.upload.is_none() {
            return error;
        }
        let fails = |first, rows| self.complete(plan, &batch.slice(first, rows)).is_err_and(|own| own.to_string() == message);
        let (mut first, mut rows) = (0, batch.num_rows());
        while rows > 1 {
            let half = rows / 2;
            (first, rows) = if fails(first, half) { (first, half) } else { (first + half, rows - half) };
        }
        if !fails(first, rows) {
            return error;
        }
        Error::Known(error.cause(), format!("{} {}: {message}", self.names.unit, self.names.first.saturating_add(first as u64)))
    }

    fn take(&mut self, batch: &RecordBatch) -> Result<()> {
        self.ctx.cancel.check()?;
        let (given, wanted) = (batch.num_columns(), self.def.columns.len());
        if given != wanted {
            let what = format!("table '{}' has {wanted} columns, but {given} were given", self.def.name);
            return Err(Error::Known(Cause::ValueCount, what));
        }
        let plan = self.plan_for(batch)?;
        if let Some(rows) = self.complete(&plan, batch).map_err(|error| self.with_position(&plan, batch, error))? {
            self.origins.push(&self.file, rows.names, rows.rows());
            if let Some(load) = &mut self.load {
                let rows = table_batch(&self.def, rows.columns)?;
                load.push(&rows)?;
                // Few loads need their copy, so this is no error.
                if let Some(Err(error)) = self.copy.as_mut().map(|copy| copy.push(&rows)) {
                    tracing::debug!(%error, "a load could not keep a copy of its rows, and will not wait for locks");
                    self.copy = None;
                }
            } else {
                self.stage(&plan, &rows.columns)?;
            }
        }
        self.names.first = self.names.first.saturating_add(batch.num_rows() as u64);
        Ok(())
    }

    fn stage(&mut self, plan: &WritePlan, rows: &[ArrayRef]) -> Result<()> {
        let open = || Operator::new(plan.program.clone(), Reports::default(), self.ctx.clone());
        Ok(self.staged.get_or_insert_with(open).stage(0, 0, rows)?)
    }

    /// Applies the staged rows as one statement, which waits for locks.
    fn run(self, writes: &Writes) -> Result<u64> {
        let (def, cancel) =
            (self.def.clone(), if self.busy.is_some() { writes.cx().cancel_token() } else { self.ctx.cancel.clone() });
        let stream = RefCell::new(self);
        within(writes.transactions(), &def.name, &cancel, &|transaction| stream.borrow_mut().apply(transaction))
    }
}

impl Rows for WriteStream {
    fn table(&self) -> &TableDef {
        &self.def
    }

    fn number_rows(&mut self, file: &str, unit: &'static str, first: u64) {
        file.clone_into(&mut self.file);
        self.names = RowNames { unit, first };
        self.load.iter_mut().for_each(|load| load.number_rows(file, unit, first));
    }

    fn push(&mut self, batch: &RecordBatch) -> Result<()> {
        self.admission.note_activity(true);
        let taken = self.take(batch);
        self.admission.note_activity(false);
        taken
    }

    /// The operator on the leaves has the stages of the plan.
    fn write_on_leaves(
        &mut self,
        write: &DistributedWrite,
        session: &mut dyn WriteSession,
        files: &FileTables,
        cancel: &CancelToken,
        progress: &Progress,
    ) -> Result<bool> {
        self.admission.note_activity(true);
        self.load.as_mut().map_or(Ok(false), |load| load.write_on_leaves(write, session, files, cancel, progress))
    }

    fn finish(mut self: Box<Self>) -> Result<u64> {
        self.admission.note_activity(true);
        let writes = self.writes.clone();
        if let Some(load) = self.load.take() {
            let (mut copy, plan) = match (load.finish(), self.copy.take(), self.plans.pop()) {
                (Err(error), Some(copy), Some((_, plan))) if error.cause() == Cause::RowLocked => (copy, plan),
                (done, ..) => return done,
            };
            while let Some(rows) = copy.pop()? {
                self.stage(&plan, &rows.columns)?;
            }
            return self.run(&writes.with_own_transaction());
        }
        if self.busy.is_some() {
            writes.transactions().begin_implicitly()?;
            if !writes.transactions().in_transaction() {
                return Err(Error::Invalid("the transaction ended before its load: no row was inserted".into()));
            }
        }
        self.run(&writes)
    }
}
