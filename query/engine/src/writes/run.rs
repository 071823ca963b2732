//! Runs the write plan of a statement. Nothing here parses, binds or optimizes.
//!
//! A statement runs in the transaction that is open, or in one of its own, which it commits; that one is tried again when another
//! transaction came first, or a node failed. A statement that fails has changed nothing, unless its error is [`Error::Unknown`].

use arrow::array::RecordBatch;
use stoa_columnstore::RowNames;
use stoa_exec::internal::PreparedQuery;
use stoa_exec::write::WriteCounts;
use stoa_exec::write::internal::{Operator, Piece, Reports};
use stoa_exec::{CancelToken, Profile, ResultSink};
use stoa_plan::write::WriteKind;
use stoa_plan::{Literal, ParameterId};
use stoa_sql::{IsolationLevel, OnDuplicate, Statement};

use super::Writes;
use super::compile::compile;
use super::direct_sink::DirectSink;
use super::host::SessionHost;
use super::leaf_write::LeafWrite;
use super::numbers::WrittenIds;
use super::returning::Returned;
use super::streamed::{self, Take};
use super::target::{Target, check_same};
use crate::plan_cache::{Body, Invocation};
use crate::transaction::lock_waits::within;
use crate::write_plan::{Source, Verb, WritePlan};
use crate::{Error, Outcome, Result, Transaction, count};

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
    let outcome = Execution { writes, plan, values, rows, cancel }.run(&|| Ok(()));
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
    Execution { writes, plan, values: &[], rows: None, cancel }.run(check)
}

#[derive(Clone, Copy)]
struct Execution<'a> {
    writes: &'a Writes,
    plan: &'a WritePlan,
    values: &'a [(ParameterId, Literal)],
    rows: Option<&'a RecordBatch>,
    cancel: &'a CancelToken,
}

impl Execution<'_> {
    fn run(self, check: &dyn Fn() -> Result<()>) -> Result<Outcome> {
        let Execution { writes, plan, values, cancel, .. } = self;
        let (def, on_leaves) = (&**plan.def(), LeafWrite::of(writes, plan, values));
        if self.is_direct() {
            let on_leaves = on_leaves.map(|write| write.insert_all(writes, def, cancel)).transpose()?.flatten();
            let inserted = on_leaves.map_or_else(|| writes.rewriting(cancel, || self.insert_directly()), Ok)?;
            return Ok(Outcome::Done(self.report(WriteCounts { proposed: inserted, inserted, ..WriteCounts::default() })));
        }
        within(writes.transactions(), &def.name, cancel, &|transaction| {
            // Addresses do not depend on the columns.
            if plan.verb != Verb::Delete || plan.returning.is_some() {
                check_same(transaction, def)?;
            }
            if matches!(plan.verb, Verb::Insert(_) | Verb::Merge) {
                writes.cx().diagnostics.forget_generated_ids();
            }
            let host = SessionHost { writes, def, values, ctx: &writes.store().write_context(cancel) };
            let done = on_leaves.as_ref().map(|write| write.run(&host, transaction, plan.returning.as_ref())).transpose()?;
            let (counts, returned) = done.flatten().map_or_else(|| self.in_session(&host, transaction), Ok)?;
            let message = self.report(counts);
            check().map(|()| returned.unwrap_or(Outcome::Done(message)))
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
        run: impl FnOnce(&PreparedQuery<'_>, &mut ResultSink<'_>) -> Result<Profile>,
        take: &mut Take<'_>,
    ) -> Result<()> {
        match (&self.plan.source, self.rows) {
            (Source::Query(query), _) => streamed::each(|sink| run(query, sink), take)?,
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
        self.read(|query, sink| writes.run_committed(&query.with_values(values), cancel, sink), &mut |batch| {
            cancel.check()?;
            let rows = plan.program.new_rows(Piece { columns: batch.columns().to_vec(), names }, &host)?;
            names.first += batch.num_rows() as u64;
            rows.map_or(Ok(()), |rows| sink.push(writes, plan, rows))
        })?;
        sink.finish(writes, plan, cancel)
    }

    fn in_session(self, host: &SessionHost<'_>, transaction: &mut dyn Transaction) -> Result<(WriteCounts, Option<Outcome>)> {
        let Execution { writes, plan, cancel, .. } = self;
        let unchanged = plan.verb == Verb::Update && writes.cx().client.connection.is_some();
        let reports = Reports { unchanged, rows: plan.returning.is_some() };
        let mut operator = Operator::new(plan.program.clone(), reports, host.ctx.clone());
        let input = |query: &PreparedQuery<'_>, sink: &mut ResultSink<'_>| {
            streamed::input(writes, &*transaction, (query, self.values), cancel, sink)
        };
        self.read(input, &mut |rows| operator.push(&rows, host))?;
        let mut returned = Returned::new(plan.returning.as_ref(), host);
        let mut ids = matches!(plan.verb, Verb::Insert(_)).then(|| WrittenIds::begin(writes, host.def));
        let counts = operator.apply(&mut Target { transaction, def: host.def }, host, &mut |step, rows| {
            ids.iter_mut().try_for_each(|ids| ids.push(writes, rows))?;
            // RETURNING lists rows by clause, and deleted rows last.
            let deletes = plan.program.kinds().nth(step) == Some(&WriteKind::Delete);
            returned.push(if deletes { usize::MAX } else { step }, rows.columns())
        })?;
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
