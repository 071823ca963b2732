//! Runs the operator of a write plan on the leaves, and serves their requests for ids.
//!
//! A leaf numbers only the rows that it sees, so its errors reach the user without a row.

use std::cell::Cell;

use arrow::array::RecordBatch;
use stoa_columnstore::TableDef;
use stoa_error::{Cause, FailureKind};
use stoa_exec::write::{IdDemand, IdRange, WriteCounts, id_columns};
use stoa_exec::{CancelToken, Progress};
use stoa_plan::write::internal::ChangedColumns;
use stoa_plan::write::{DistributedWrite, WriteKind, WriteStep};
use stoa_plan::{Literal, ParameterId, Query};

use super::compile::compile_insert;
use super::host::SessionHost;
use super::returning::Returned;
use super::target::check_same;
use super::{Writes, numbers};
use crate::transaction::lock_waits::within;
use crate::write_plan::{LeafPlan, Placement, Returning, Verb, WritePlan};
use crate::{Error, LeafBatch, Outcome, Result, Rows, Transaction, WriteSession};

/// One execution of a write operator on the leaves.
pub(crate) struct LeafWrite {
    pub plan: DistributedWrite,
    /// The sequence of each column in [`stoa_plan::write::LeafOperator::nextval`].
    sequences: Vec<String>,
    /// It has casts, whose failures older leaves do not locate. The session then runs the statement, and does.
    hides_bad_values: bool,
    changed: ChangedColumns,
}

impl LeafWrite {
    /// A plan with the values of its parameters and the settings of a session. `None` if the operator must run in the session.
    pub fn of(writes: &Writes, plan: &WritePlan, values: &[(ParameterId, Literal)]) -> Option<LeafWrite> {
        let Placement::Leaves(leaves) = &plan.placement else { return None };
        // Only the session can warn that it ignores the values of a generated column.
        if !writes.store().has_leaf_writes() || (leaves.writes_generated && writes.cx().client.mysql) {
            return None;
        }
        let LeafPlan { mut write, sequences, .. } = LeafPlan::clone(leaves);
        write.operator.counts_unchanged = plan.verb == Verb::Update && writes.cx().client.connection.is_some();
        let mut queries = Vec::from_iter(&mut write.inputs);
        for WriteStep { rules, assignments, ids, .. } in &mut write.operator.steps {
            ids.iter_mut().for_each(|rule| *rule = numbers::session_rule(writes, *rule));
            queries.extend(rules.iter_mut().map(|rules| &mut rules.program));
            if let Some((set_list, rules)) = assignments {
                queries.extend(rules.iter_mut().map(|rules| &mut rules.program).chain([set_list]));
            }
        }
        queries.into_iter().filter(|_| !values.is_empty()).for_each(|query| *query = query.with_values(values));
        let hides_bad_values = plan.program.has_casts() && writes.store().has_old_leaf_writes();
        Some(LeafWrite { plan: write, sequences, hides_bad_values, changed: plan.program.changed().clone() })
    }

    /// The same for a distributed query that has all columns of the table. The session reports any error of compiling.
    pub fn insert(writes: &Writes, def: &TableDef, rows: &Query) -> Option<LeafWrite> {
        let plan = writes
            .store()
            .has_leaf_writes()
            .then(|| compile_insert(writes.queries(), def.clone().into(), (rows.clone(), None), &[]))?;
        LeafWrite::of(writes, &plan.ok()?, &[])
    }

    /// The operator for the complete rows of a pipeline's batch. An upsert has a step for each share, which keeps the shares in order.
    pub fn pipeline(writes: &Writes, plan: &WritePlan, shares: usize) -> Option<LeafWrite> {
        let mut write = LeafWrite::of(writes, plan, &[])?;
        let step = write.plan.operator.steps.first()?.clone();
        if step.kind == WriteKind::Insert {
            return Some(write.in_bulk());
        }
        write.plan.operator.steps.resize(shares, step);
        Some(write)
    }

    /// Runs a plain INSERT as a statement, and returns its number of rows. `None`: nothing has changed, and the session must run it.
    pub fn insert_all(self, writes: &Writes, def: &TableDef, cancel: &CancelToken) -> Result<Option<u64>> {
        let write = if writes.transactions().open.lock().is_none() { self.in_bulk() } else { self };
        let session = SessionHost { writes, def, values: &[], ctx: &writes.store().write_context(cancel) };
        within(writes.transactions(), &def.name, cancel, &|transaction| {
            check_same(transaction, def)?;
            Ok(write.run(&session, transaction, None)?.map(|(counts, _)| counts.inserted))
        })
    }

    /// Runs a plain INSERT in a transaction of the engine, and returns its number of rows. `None`: nothing has changed.
    /// `is_only`: the transaction does nothing else with the table.
    pub fn insert_in(
        self,
        session: &SessionHost<'_>,
        transaction: &mut dyn Transaction,
        is_only: bool,
        progress: &Progress,
    ) -> Result<Option<u64>> {
        let write = if is_only { self.in_bulk() } else { self };
        let written =
            transaction.write_on_leaves(&write.plan, &mut Host::new(&write, session, None), &session.ctx.cancel, progress)?;
        Ok(written.map(|counts| counts.inserted))
    }

    /// Runs the operator of [`LeafWrite::pipeline`], as [`Transaction::ingest_on_leaves`] does.
    pub fn ingest(
        &self,
        writes: &Writes,
        transaction: &mut dyn Transaction,
        def: &TableDef,
        batch: LeafBatch<'_>,
        cancel: &CancelToken,
    ) -> Result<Option<WriteCounts>> {
        let session = SessionHost { writes, def, values: &[], ctx: &writes.store().write_context(cancel) };
        let mut host = Host::new(self, &session, None);
        transaction.ingest_on_leaves(batch, &mut host, cancel).inspect_err(|error| numbers::prepare_restart(writes, def, error))
    }

    /// The same INSERT as the last statement of its transaction, which lets it write segments directly.
    fn in_bulk(mut self) -> LeafWrite {
        self.plan.operator.bulk = true;
        self
    }

    /// Runs an INSERT as the only input of a load. False: nothing has changed, and the session must push the rows.
    /// Sets `must_stream` if the load has failed, but a new one may succeed with rows from the session.
    pub fn load(self, writes: &Writes, rows: &mut dyn Rows, must_stream: &Cell<bool>, cancel: &CancelToken) -> Result<bool> {
        let (write, def, ctx) = (self.in_bulk(), rows.table().clone(), writes.store().write_context(cancel));
        let session = SessionHost { writes, def: &def, values: &[], ctx: &ctx };
        let mut host = Host::new(&write, &session, None);
        let progress = writes.names().authorizer().visible_progress(&write.plan.inputs, &writes.cx().progress());
        let written = rows.write_on_leaves(&write.plan, &mut host, &writes.names().files.feeding_insert(), cancel, &progress);
        host.report_ids(false);
        written.inspect_err(|error| must_stream.set(host.must_stream(error))).map_err(Error::without_row)
    }

    fn moves_joined_rows(&self) -> bool {
        !self.plan.in_place
            && self.plan.operator.steps.iter().any(|step| matches!(step.kind, WriteKind::Update { joined: true, .. }))
    }

    /// Runs it, and returns its counts and the result of RETURNING. `None`: nothing has changed, and the session must run the operator.
    pub(super) fn run(
        &self,
        session: &SessionHost<'_>,
        transaction: &mut dyn Transaction,
        returning: Option<&Returning>,
    ) -> Result<Option<(WriteCounts, Option<Outcome>)>> {
        let (writes, cancel) = (session.writes, &session.ctx.cancel);
        let mut host = Host::new(self, session, returning);
        if self.plan.operator.steps.iter().all(|step| step.kind == WriteKind::Insert) {
            transaction.see_files(&writes.names().files.feeding_insert());
        }
        let progress = writes.names().authorizer().visible_progress(&self.plan.inputs, &writes.cx().progress());
        let written = transaction.write_on_leaves(&self.plan, &mut host, cancel, &progress);
        transaction.see_files(&writes.names().files);
        match written.inspect_err(|error| numbers::prepare_restart(writes, session.def, error)) {
            Ok(None) => return Ok(None),
            // A join gave a row several shard keys. No partition has seen both versions, so the session finds and reports them.
            Ok(Some(counts)) if self.moves_joined_rows() && counts.updated != counts.removed => {}
            Err(error) if self.moves_joined_rows() && error.kind() == FailureKind::DuplicateKey => {}
            Ok(Some(counts)) => {
                host.report_ids(self.plan.operator.steps.iter().any(|step| matches!(step.kind, WriteKind::Upsert(_))));
                return Ok(Some((counts, host.returned.finish()?)));
            }
            Err(error) if host.must_stream(&error) => {}
            Err(error) if self.hides_bad_values && may_be_failed_cast(&error) => writes.cx().diagnostics.forget_generated_ids(),
            Err(error) => return Err(error.without_row()),
        }
        transaction.undo();
        Ok(None)
    }
}

/// Serves one run of an operator.
struct Host<'a> {
    write: &'a LeafWrite,
    writes: &'a Writes,
    def: &'a TableDef,
    cancel: &'a CancelToken,
    returned: Returned<'a>,
    /// Of the first auto-increment column, once its values are allocated.
    ids: Option<(IdDemand, IdRange)>,
    has_allocated: bool,
    upserted: Vec<i64>,
}

impl<'a> Host<'a> {
    fn new(write: &'a LeafWrite, session: &'a SessionHost<'a>, returning: Option<&'a Returning>) -> Self {
        let (SessionHost { writes, def, ctx, .. }, returned) = (session, Returned::new(returning, session));
        Host { write, writes, def, cancel: &ctx.cancel, returned, ids: None, has_allocated: false, upserted: vec![] }
    }

    /// Rows that wait for their ids need temporary space, whereas the session streams them.
    fn must_stream(&self, error: &Error) -> bool {
        let operator = &self.write.plan.operator;
        error.kind() == FailureKind::Memory && operator.bulk && operator.needs_ids() && !self.has_allocated
    }

    /// Sets the insert id. Values that an upsert generated but did not write do not count.
    fn report_ids(&self, is_upsert: bool) {
        let Some((demand, range)) = self.ids else { return };
        let mut diagnostics = self.writes.cx().diagnostics.current();
        diagnostics.explicit_id = demand.largest;
        if is_upsert {
            let id = range.insert_id(self.upserted.iter().copied());
            diagnostics.generated = Vec::from_iter(id.filter(|id| range.contains(*id)).map(|id| id..=id));
            diagnostics.explicit_id = id;
        }
    }
}

impl WriteSession for Host<'_> {
    fn allocate_ids(&mut self, demands: &[IdDemand]) -> Result<Vec<IdRange>> {
        self.writes.cx().diagnostics.forget_generated_ids();
        self.has_allocated = true;
        let (mut ranges, mut called) = (vec![], vec![]);
        // The query's calls come first, as they do in the session.
        let calls = self.write.plan.operator.nextval.iter().zip(&self.write.sequences);
        for ((ordinal, sequence), demand) in calls.zip(demands.iter().skip(id_columns(self.def).count())) {
            let ty = &self.def.columns[*ordinal as usize].ty;
            called.push(numbers::next_values(self.writes, sequence, ty, demand.missing, self.cancel)?);
        }
        for (ordinal, demand) in id_columns(self.def).zip(demands) {
            let range = numbers::allocate(self.writes, self.def, ordinal, *demand, self.cancel)?;
            self.ids.get_or_insert((*demand, range));
            ranges.push(range);
        }
        Ok([ranges, called].concat())
    }

    fn note_upserted_ids(&mut self, ids: Vec<i64>) {
        self.upserted = ids;
    }

    fn take_returned(&mut self, rows: &RecordBatch) -> Result<()> {
        self.returned.push_projected(rows)
    }

    fn changed_columns(&self) -> ChangedColumns {
        self.write.changed.clone()
    }
}

fn may_be_failed_cast(error: &Error) -> bool {
    let is_explained = matches!(error.cause(), Cause::FailedCheck | Cause::NullValue | Cause::TooLong | Cause::DivisionByZero);
    error.kind() == FailureKind::User && !is_explained
}
