//! INSERT and REPLACE.
//!
//! A statement runs in the transaction that is open, or in one of its own, which it commits; that one is tried again when another
//! transaction came first, or a node failed. A statement that fails has changed nothing, unless its error is [`crate::Error::Unknown`].

use arrow::array::RecordBatch;
use stoa_columnstore::{Computed, RowNames, TableDef, conform};
use stoa_exec::CancelToken;
use stoa_exec::write::{UpsertCounts, WriteTarget, Writer};
use stoa_sql::{Insert, OnDuplicate};

use super::Writes;
use super::cast_errors::CastQuery;
use super::leaf_write::LeafWrite;
use super::numbers::WrittenIds;
use super::returning::{self, Returned, Returning};
use super::rules::{self, Rules};
use super::streamed::{Incoming, Run, Take};
use super::upsert::OnKey;
use super::write::{self, Target};
use crate::transaction::lock_waits::within;
use crate::{Outcome, Result, Transaction, count};

/// A transaction must see a table as the statement was planned for it.
pub(crate) fn check_same(transaction: &dyn Transaction, def: &TableDef) -> Result<()> {
    Ok(transaction.table(&def.name).map_or(Ok(()), |seen| seen.check_revision(def.revision()))?)
}

/// Generated columns are not written.
pub(super) fn check_assigned(def: &TableDef, assigned: &[String]) -> Result<()> {
    let is_generated =
        |name: &&String| def.ordinal(name).is_some_and(|ordinal| matches!(def.computed(ordinal), Some(Computed::Generated(_))));
    assigned.iter().find(is_generated).map_or(Ok(()), |column| Err(rules::generated(def, column)))
}

/// Where the rows of an INSERT come from.
pub(crate) struct Source {
    pub given: Given,
    /// What else is computed.
    pub rules: Option<Rules>,
}

/// The rows that a statement gives.
pub(crate) enum Given {
    /// They are at hand.
    Rows([RecordBatch; 1]),
    Query(Box<CastQuery>),
}

impl Source {
    /// Passes the rows to `take`; `run` executes a query.
    fn each(
        &self,
        writes: &Writes,
        insert: &Insert,
        def: &TableDef,
        cancel: &CancelToken,
        run: &Run<'_>,
        take: &mut Take<'_>,
    ) -> Result<()> {
        let mut names = RowNames::default();
        let mut keep = |rows: RecordBatch| match &self.rules {
            Some(rules) => take(rules.keep_next(writes, &insert.columns, &rows, &mut names, cancel)?),
            None => take(rows),
        };
        match &self.given {
            Given::Rows(rows) => rows.iter().filter(|rows| rows.num_rows() > 0).cloned().try_for_each(keep),
            Given::Query(query) => query.stream(writes, def, run, &mut keep),
        }
    }
}

/// Rows into a table.
pub(crate) fn insert(writes: &Writes, insert: &Insert, def: &TableDef, source: &Source, cancel: &CancelToken) -> Result<Outcome> {
    let validates =
        matches!(source.given, Given::Query(_)) && writes.transactions().isolation() == stoa_sql::IsolationLevel::Serializable;
    if insert.on_duplicate == OnDuplicate::Refuse
        && !insert.returning
        && !validates
        && writes.transactions().open.lock().is_none()
    {
        let inserted = insert_alone(writes, insert, def, source, cancel)?;
        writes.cx().diagnostics.set_changed_rows(inserted);
        return Ok(Outcome::Done(format!("{} inserted", count(inserted, "row"))));
    }
    let behind_rows = insert.behind_rows();
    let on_key = OnKey::plan(writes, insert, behind_rows.as_deref(), def)?;
    let returning =
        Returning::plan(writes, insert.returning, behind_rows, || Ok(insert.bind_returning(&writes.queries().view())?))?;
    let done = within(writes.transactions(), &def.name, cancel, &|transaction| {
        check_same(transaction, def)?;
        writes.cx().diagnostics.forget_generated_ids();
        if let Given::Query(query) = &source.given
            && let Some(write) = LeafWrite::insert(writes, def, query.physical(), Some(insert), on_key.as_ref())
            && let Some((counts, returned)) = write.run(writes, transaction, def, &[query], returning.as_ref(), cancel)?
        {
            let written = UpsertCounts { added: counts.inserted, changed: counts.updated, unchanged: counts.unchanged };
            return Ok((report(writes, insert.on_duplicate, &written, counts.proposed), returned));
        }
        let ctx = writes.store().write_context(cancel);
        let kind = write::insert_kind(on_key.as_ref());
        let (mut spool, mut given) = (Writer::new(ctx.clone()), 0);
        source.each(writes, insert, def, cancel, &write::input(writes, &*transaction, cancel), &mut |rows| {
            let names = RowNames { first: given + 1, ..RowNames::default() };
            // The upsert operator conforms its own input.
            let rows = if on_key.is_some() { rows } else { conform(def, &rows, names)? };
            given += rows.num_rows() as u64;
            spool.push(&kind, def, rows, &mut Ok)
        })?;
        let (mut returned, mut ids) = (Returned::new(returning.as_ref(), writes, def, &ctx), WrittenIds::begin(writes, def));
        let mut note = |rows: RecordBatch| ids.push(writes, &rows).and_then(|()| returned.push(|| rows));
        let written = if let Some(on_key) = &on_key {
            on_key.run(writes, Target { transaction, def }, &ctx, &mut spool.rows(def), &mut note)?
        } else {
            let (mut target, mut numbers) = (Target { transaction, def }, 1..);
            for rows in spool.rows(def) {
                let rows = rows?;
                if rows.num_rows() > 0 {
                    target.insert(&rows, &mut numbers)?;
                }
                note(rows)?;
            }
            UpsertCounts { added: given, ..UpsertCounts::default() }
        };
        Ok((report(writes, insert.on_duplicate, &written, given), returned.finish()?))
    })?;
    Ok(returning::outcome(done))
}

/// Records the number of affected rows, and returns the message.
fn report(
    writes: &Writes,
    on_duplicate: OnDuplicate,
    &UpsertCounts { added, changed, unchanged }: &UpsertCounts,
    given: u64,
) -> String {
    match on_duplicate {
        OnDuplicate::Update => {
            writes.cx().set_upserted_rows(added, changed, if writes.cx().client.mysql { unchanged } else { 0 });
        }
        _ => writes.cx().diagnostics.set_changed_rows(added + changed),
    }
    let inserted = count(added, "row");
    match on_duplicate {
        OnDuplicate::Refuse => format!("{inserted} inserted"),
        OnDuplicate::Replace => format!("{inserted} inserted, {changed} replaced"),
        OnDuplicate::Update => format!("{inserted} inserted, {changed} updated"),
        OnDuplicate::Skip => format!("{inserted} inserted, {} left out", given - added),
    }
}

/// The rows of an INSERT that is a transaction of its own; how many.
fn insert_alone(writes: &Writes, insert: &Insert, def: &TableDef, source: &Source, cancel: &CancelToken) -> Result<u64> {
    if let Given::Query(query) = &source.given
        && let Some(write) = LeafWrite::insert(writes, def, query.physical(), Some(insert), None)
        && let Some(rows) = insert_on_leaves(writes, def, write, &[query], cancel)?
    {
        return Ok(rows);
    }
    writes.rewriting(cancel, || {
        writes.cx().diagnostics.forget_generated_ids();
        let mut incoming = Incoming::new(writes, def);
        // Rules may replace the values of the query.
        if let (Given::Query(query), None) = (&source.given, &source.rules) {
            incoming.valid_json = query.validated_json();
        }
        let run: &Run<'_> = &|plan, sink| writes.run_committed(plan, cancel, sink);
        source.each(writes, insert, def, cancel, run, &mut |rows| incoming.take(rows, cancel))?;
        incoming.finish(cancel)
    })
}

/// Runs a plain INSERT on the leaves and returns its number of rows. `None`: nothing has changed, and the session must run it.
pub(super) fn insert_on_leaves(
    writes: &Writes,
    def: &TableDef,
    write: LeafWrite,
    queries: &[&CastQuery],
    cancel: &CancelToken,
) -> Result<Option<u64>> {
    let write = if writes.transactions().open.lock().is_none() { write.in_bulk() } else { write };
    within(writes.transactions(), &def.name, cancel, &|transaction| {
        check_same(transaction, def)?;
        Ok(write.clone().run(writes, transaction, def, queries, None, cancel)?.map(|(counts, _)| counts.inserted))
    })
}

pub(super) fn insert_all(transaction: &mut dyn Transaction, table: &str, batches: &[RecordBatch]) -> Result<u64> {
    let batches = batches.iter().filter(|batch| batch.num_rows() > 0);
    batches.map(|batch| transaction.insert(table, batch)).sum()
}
