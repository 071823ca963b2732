//! Runs the write plan of a statement. Nothing here parses, binds or optimizes.
//!
//! A statement runs in the transaction that is open, or in one of its own, which it commits; that one is tried again when another
//! transaction came first, or a node failed. A statement that fails has changed nothing, unless its error is [`Error::Unknown`].

use std::cell::LazyCell;

use arrow::array::RecordBatch;
use stoa_columnstore::RowNames;
use stoa_columnstore::internal::has_global_keys;
use stoa_exec::internal::PreparedQuery;
use stoa_exec::write::internal::{Operator, Piece, Reports, WriteHost};
use stoa_exec::write::{WriteCounts, id_columns};
use stoa_exec::{CancelToken, Profile, Progress, ResultSink};
use stoa_plan::write::{ConflictAction, OnConflict, WriteKind};
use stoa_plan::{Literal, ParameterId};
use stoa_sql::{IsolationLevel, OnDuplicate, Statement};

use super::Writes;
use super::compile::compile;
use super::direct_sink::DirectSink;
use super::host::SessionHost;
use super::leaf_write::LeafWrite;
use super::numbers::{self, WrittenIds};
use super::returning::Returned;
use super::row_check::RowChecker;
use super::streamed::{self, Take};
use super::target::{Target, check_same};
use super::withheld::withheld;
use crate::plan_cache::{Body, Invocation};
use crate::store::small_write::{SmallOutcome, SmallRun, SmallSource};
use crate::transaction::lock_waits::within;
use crate::write_plan::{Source, Verb, WritePlan};
use crate::{Error, Outcome, Result, Transaction, count};

/// An upsert with more rows reaches the leaves in chunks.
const SMALL_UPSERT_ROWS: u64 = 4096;
/// The same in bytes.
const SMALL_UPSERT_BYTES: usize = 1 << 20;

/// The counts of a statement, and the result of its RETURNING.
type Done = (WriteCounts, Option<Outcome>);

/// Compiles an INSERT, UPDATE, DELETE or MERGE, for the cache if it has a shape.
pub(crate) fn invocation(writes: &Writes, statement: &Statement) -> Result<Invocation> {
    writes.queries().compile(statement, &|queries| compile(queries, statement).map(|own| (Body::Write(own.plan), own.rows)))
}

/// Deletes all rows of a table.
pub(crate) fn delete_all(writes: &Writes, table: &str, cancel: &CancelToken) -> Result<Outcome> {
    let plan = compile(writes.queries(), &stoa_sql::internal_statement("DELETE FROM $table", table, &[])?)?.plan;
    run(writes, &plan, &[], None, cancel)?;
    Ok(Outcome::Done(format!("table {table} is empty")))
}

/// Runs a plan with the values of its parameters. `rows` are those of a [`Source::Literals`].
pub(crate) fn run(
    writes: &Writes,
    plan: &WritePlan,
    values: &[(ParameterId, Literal)],
    rows: Option<&RecordBatch>,
    cancel: &CancelToken,
) -> Result<Outcome> {
    let outcome = Execution { writes, plan, values, rows, cancel, check: None }.run();
    let updates = matches!(plan.verb, Verb::Update | Verb::Merge | Verb::Insert(OnDuplicate::Update));
    let outcome = outcome.map_err(|error| withheld(writes, plan.def(), updates, error));
    // The rows of a join have no position in its source.
    if plan.verb == Verb::Merge { outcome.map_err(Error::without_row) } else { outcome }
}

/// Runs a plan without parameters, and rolls it back if `check` then fails.
pub(crate) fn run_checked(
    writes: &Writes,
    plan: &WritePlan,
    cancel: &CancelToken,
    check: &dyn Fn() -> Result<()>,
) -> Result<Outcome> {
    Execution { writes, plan, values: &[], rows: None, cancel, check: Some(check) }.run()
}

#[derive(Clone, Copy)]
struct Execution<'a> {
    writes: &'a Writes,
    plan: &'a WritePlan,
    values: &'a [(ParameterId, Literal)],
    rows: Option<&'a RecordBatch>,
    cancel: &'a CancelToken,
    check: Option<&'a dyn Fn() -> Result<()>>,
}

impl Execution<'_> {
    fn run(self) -> Result<Outcome> {
        let Execution { writes, plan, values, cancel, .. } = self;
        let (def, on_leaves) = (&**plan.def(), || LeafWrite::of(writes, plan, values));
        if self.is_direct() {
            let on_leaves = on_leaves().map(|write| write.insert_all(writes, def, cancel)).transpose()?.flatten();
            let inserted = on_leaves.map_or_else(|| writes.rewriting(cancel, || self.insert_directly()), Ok)?;
            return Ok(Outcome::Done(self.report(WriteCounts { proposed: inserted, inserted, ..WriteCounts::default() })));
        }
        let on_leaves = LazyCell::new(on_leaves);
        within(writes.transactions(), &def.name, cancel, &|transaction| {
            // Addresses do not depend on the columns, but the entries of global keys do.
            if plan.verb != Verb::Delete || plan.returning.is_some() || has_global_keys(def) {
                check_same(transaction, def)?;
            }
            if matches!(plan.verb, Verb::Insert(_) | Verb::Merge) {
                writes.cx().diagnostics.forget_generated_ids();
            }
            let host = SessionHost { writes, def, values, ctx: &writes.store().write_context(cancel) };
            let mut done = self.change_small(&host, transaction)?;
            if done.is_none()
                && let Some(write) = &*on_leaves
            {
                done = write.run(&host, transaction, plan.returning.as_ref())?;
            }
            let (counts, returned) = done.map_or_else(|| self.in_session(&host, transaction), Ok)?;
            let message = self.report(counts);
            self.check.map_or(Ok(()), |check| check()).map(|()| returned.unwrap_or(Outcome::Done(message)))
        })
    }

    /// Whether it only adds rows, and needs no transaction to read its source.
    fn is_direct(self) -> bool {
        let (plan, transactions) = (self.plan, self.writes.transactions());
        let validates = || matches!(plan.source, Source::Query(_)) && transactions.isolation() == IsolationLevel::Serializable;
        plan.verb == Verb::Insert(OnDuplicate::Refuse)
            && plan.returning.is_none()
            && !validates()
            && transactions.open.lock().is_none()
    }

    /// Passes the rows of the source to `take`; `run` executes a query.
    fn read(
        self,
        run: impl FnOnce(&PreparedQuery<'_>, &Progress, &mut ResultSink<'_>) -> Result<Profile>,
        take: &mut Take<'_>,
    ) -> Result<()> {
        match (&self.plan.source, self.rows) {
            (Source::Query(query), _) => {
                streamed::each(|sink| self.writes.adapting(self.plan, self.values, |progress| run(query, progress, sink)), take)?
            }
            (Source::Literals(_), Some(rows)) => take(rows.clone()),
            (Source::Empty, _) => Ok(()),
            (Source::Literals(_) | Source::Stream, _) => Err(Error::Invalid("the write plan was given no rows".into())),
        }
    }

    fn insert_directly(self) -> Result<u64> {
        let Execution { writes, plan, values, cancel, .. } = self;
        writes.cx().diagnostics.forget_generated_ids();
        let host = SessionHost { writes, def: plan.def(), values, ctx: &writes.store().write_context(cancel) };
        let (mut sink, mut names) = (DirectSink::default(), RowNames::default());
        self.read(
            |query, progress, sink| writes.queries().read_committed(&query.with_values(values), cancel, progress, sink),
            &mut |batch| {
                cancel.check()?;
                let rows = plan.program.new_rows(Piece { columns: batch.columns().to_vec(), names }, &host)?;
                names.first += batch.num_rows() as u64;
                let Some(rows) = rows else { return Ok(()) };
                RowChecker::of(plan, &host)
                    .map_or(Ok(()), |policies| policies.check_new(&rows.columns, Some(rows.names), None))?;
                sink.push(writes, plan, rows)
            },
        )?;
        sink.finish(writes, plan, cancel)
    }

    fn reports(self) -> Reports {
        let unchanged = self.plan.verb == Verb::Update && self.writes.cx().client.connection.is_some();
        Reports { unchanged, rows: self.plan.returning.is_some() }
    }

    /// Runs the plan in one call per leaf. `None`: nothing has changed.
    fn run_small(
        self,
        host: &SessionHost<'_>,
        transaction: &mut dyn Transaction,
        source: SmallSource<'_>,
        reports: Reports,
    ) -> Result<Option<SmallOutcome>> {
        let Some(plan) = &self.plan.small else { return Ok(None) };
        let (generated, commits) = (host.allocated_ids(), self.check.is_none().then_some(self.cancel));
        self.cancel.check()?;
        transaction.write_small(&SmallRun {
            plan,
            table: &host.def.name,
            source,
            values: self.values,
            generated,
            reports,
            commits,
        })
    }

    /// As [`Execution::run_small`], for an UPDATE or DELETE.
    fn change_small(self, host: &SessionHost<'_>, transaction: &mut dyn Transaction) -> Result<Option<Done>> {
        let (Source::Query(query), Verb::Update | Verb::Delete) = (&self.plan.source, self.plan.verb) else { return Ok(None) };
        let Some(outcome) = self.run_small(host, transaction, SmallSource::Query(query), self.reports())? else {
            return Ok(None);
        };
        let mut returned = Returned::new(self.plan.returning.as_ref(), host);
        outcome.rows.iter().try_for_each(|rows| returned.push(0, rows.columns()))?;
        Ok(Some((outcome.counts, returned.finish()?)))
    }

    /// The same for the rows that an upsert has staged. The rows of the outcome have at least the ids that were written.
    fn upsert_small(
        self,
        host: &SessionHost<'_>,
        transaction: &mut dyn Transaction,
        staged: &Operator,
    ) -> Result<Option<SmallOutcome>> {
        let (Some(_), Some(WriteKind::Upsert(OnConflict { action, .. }))) = (&self.plan.small, self.plan.program.kinds().next())
        else {
            return Ok(None);
        };
        let Some(rows) = staged.only_batch(SMALL_UPSERT_ROWS)?.filter(|rows| stoa_exec::row_bytes(rows) <= SMALL_UPSERT_BYTES)
        else {
            return Ok(None);
        };
        let (mut reports, writes_all) = (self.reports(), matches!(action, ConflictAction::Replace | ConflictAction::Update));
        // Rows that conflict share the columns that are in every key.
        let is_as_proposed = |id: usize| writes_all && host.def.unique_keys.iter().all(|key| key.columns.contains(&(id as u32)));
        reports.rows |= !id_columns(host.def).all(is_as_proposed);
        let outcome = self.run_small(host, transaction, SmallSource::Proposed { rows: &rows, writes_all }, reports);
        let outcome = outcome.inspect_err(|error| numbers::prepare_restart(self.writes, host.def, error))?;
        Ok(outcome.map(|outcome| if reports.rows { outcome } else { SmallOutcome { rows: vec![rows], ..outcome } }))
    }

    fn in_session(self, host: &SessionHost<'_>, transaction: &mut dyn Transaction) -> Result<Done> {
        let Execution { writes, plan, cancel, .. } = self;
        let mut operator = Operator::new(plan.program.clone(), self.reports(), host.ctx.clone());
        let input = |query: &PreparedQuery<'_>, progress: &Progress, sink: &mut ResultSink<'_>| {
            streamed::input(writes, &*transaction, (query, self.values), (cancel, progress), sink)
        };
        self.read(input, &mut |rows| operator.push(&rows, host))?;
        let mut returned = Returned::new(plan.returning.as_ref(), host);
        let mut ids = matches!(plan.verb, Verb::Insert(_)).then(|| WrittenIds::begin(writes, host.def));
        let mut returns = |step: usize, rows: &RecordBatch| {
            ids.iter_mut().try_for_each(|ids| ids.push(writes, rows))?;
            // RETURNING lists rows by clause, and deleted rows last.
            let deletes = plan.program.kinds().nth(step) == Some(&WriteKind::Delete);
            returned.push(if deletes { usize::MAX } else { step }, rows.columns())
        };
        let counts = match self.upsert_small(host, transaction, &operator)? {
            Some(outcome) => outcome.rows.iter().try_for_each(|rows| returns(0, rows)).map(|()| outcome.counts)?,
            None => {
                transaction.keep_key_entries(plan.keeps_entries);
                let policies = RowChecker::of(plan, host);
                let applied = operator.apply(&mut Target { transaction, def: host.def, policies }, host, &mut returns);
                transaction.keep_key_entries(false);
                applied?
            }
        };
        Ok((counts, returned.finish()?))
    }

    /// Records the number of affected rows, and returns the message.
    fn report(self, WriteCounts { proposed, inserted, updated, removed, unchanged }: WriteCounts) -> String {
        let (cx, deleted) = (self.writes.cx(), removed.saturating_sub(updated));
        match self.plan.verb {
            Verb::Insert(OnDuplicate::Update) => {
                cx.set_upserted_rows(inserted, updated, if cx.client.mysql { unchanged } else { 0 });
            }
            Verb::Update => cx.set_updated_rows(updated, unchanged),
            Verb::Insert(_) | Verb::Delete | Verb::Merge => cx.diagnostics.set_changed_rows(inserted + updated + deleted),
        }
        let added = || count(inserted, "row");
        match self.plan.verb {
            Verb::Insert(OnDuplicate::Refuse) => format!("{} inserted", added()),
            Verb::Insert(OnDuplicate::Replace) => format!("{} inserted, {updated} replaced", added()),
            Verb::Insert(OnDuplicate::Update) => format!("{} inserted, {updated} updated", added()),
            Verb::Insert(OnDuplicate::Skip) => format!("{} inserted, {} left out", added(), proposed - inserted),
            Verb::Update => format!("{} updated", count(updated, "row")),
            Verb::Delete => format!("{} deleted", count(deleted, "row")),
            Verb::Merge => format!("{} inserted, {updated} updated, {deleted} deleted", added()),
        }
    }
}
