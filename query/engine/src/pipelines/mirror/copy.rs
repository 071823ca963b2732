//! Copies the tables of a mirror that need it, from one snapshot of the source.
//!
//! In the first copy each table commits on its own, so a crash repeats only one. Later, one transaction replaces the rows and advances the
//! other tables to the snapshot. A table with a new definition is filled under a hidden name, and takes its place right after that commit.
//! Rows and definitions cannot commit together, so the old table is withheld from queries from before that commit until it is replaced.

use std::sync::Arc;

use stoa_columnstore::internal::is_withheld;
use stoa_columnstore::{RowNames, TableDef};
use stoa_ingest::internal::mirror::{Described, Snapshot, TextRows};

use super::apply::TableWriter;
use super::follower::{Batch, Follower, Until};
use super::review::Review;
use super::{Attempt, log_range, tables};
use crate::ddl::schema::SchemaTransaction;
use crate::pipelines::now;
use crate::pipelines::state::{Change, MirroredTable, State, TableCopy};
use crate::session::pipelines::write::insert;
use crate::{Error, Result, Store, Transaction, existing};

/// Small enough to stay in the processor's caches while it is decoded.
const CHUNK_BYTES: usize = 1 << 20;

/// A table to copy.
struct Job {
    source: Described,
    /// The table that takes the rows.
    def: Arc<TableDef>,
    is_staged: bool,
}

/// Makes a copy of the selected tables due.
pub(super) fn schedule(state: &State, change: &mut Change, selects: impl Fn(&MirroredTable) -> bool) {
    for table in state.tables.values().filter(|table| selects(table)) {
        change.put_table(MirroredTable { copy: None, ..table.clone() });
    }
}

pub(super) fn run(attempt: &mut Attempt<'_>) -> Result<()> {
    if !attempt.mirror.settings.streams {
        restart(attempt)?;
    }
    let state = &attempt.runner.state;
    let due = Vec::from_iter(state.tables.values().filter(|table| table.copy.is_none() && !table.is_missing).cloned());
    let names = Vec::from_iter(due.iter().map(|table| table.source.name.as_str()));
    let mut snapshot = attempt.mirror.source.snapshot(&names)?;
    let sources = check_snapshot(attempt, &*snapshot, &names)?;
    let writes = tables::ddl_session(&attempt.mirror.writes, attempt.cancel)?;
    let mut redefined = vec![];
    for (old, source) in due.iter().zip(&sources) {
        redefined.push(tables::redefined(&writes, &old.source, &source.table, attempt.cancel)?);
    }
    let staged = Vec::from_iter(names.iter().zip(&redefined).filter(|(_, def)| def.is_some()).map(|(name, _)| *name));
    let mut schema = SchemaTransaction::begin(writes.store(), &staged, attempt.cancel)?;
    let mut jobs = vec![];
    for (source, def) in sources.into_iter().zip(redefined) {
        let table = crate::writable(writes.store(), &source.table.name, || attempt.cancel.clone())?;
        let stage = |def: &TableDef| schema.check_dependents(&table, def).and_then(|()| schema.stage_table(def, Some(&table)));
        let name = def.as_ref().map_or_else(|| Ok(table.name.clone()), stage)?;
        jobs.push(Job { source, def: existing(writes.store(), &name)?, is_staged: def.is_some() });
    }
    let mut pending = vec![];
    if attempt.runner.state.totals.is_consistent {
        let withhold = &mut || withhold_replaced(writes.store(), &mut schema, &jobs);
        if !attempt.admitted(|attempt| copy_together(attempt, snapshot, &jobs, &mut pending, withhold))? {
            return Ok(());
        }
    } else {
        for job in &jobs {
            attempt.admitted(|attempt| {
                let (mut transaction, mut change) = (attempt.begin()?, attempt.runner.state.change());
                job.copy(attempt, &mut *snapshot, &mut *transaction, &mut change, &mut pending)?;
                attempt.commit(Some(transaction), change)
            })?;
        }
    }
    schema.commit()?;
    let mut change = attempt.runner.state.change();
    for table in pending {
        tables::alter_withheld(&writes, &table.source.name, false, attempt.cancel)?;
        change.put_table(table);
    }
    if change.is_empty() { Ok(()) } else { attempt.commit(None, change) }
}

/// Withholds the tables that staged ones replace, since they are about to fall behind the others.
fn withhold_replaced(store: &dyn Store, schema: &mut SchemaTransaction<'_>, jobs: &[Job]) -> Result<()> {
    for job in jobs.iter().filter(|job| job.is_staged) {
        let old = tables::set_withheld(store, &job.source.table.name, true)?;
        schema.publish_as(TableDef::clone(&*existing(store, &job.def.name)?), &old);
    }
    Ok(())
}

/// Without a log, tables of an earlier snapshot cannot catch up with this one.
fn restart(attempt: &mut Attempt<'_>) -> Result<()> {
    let mut change = attempt.runner.state.change();
    schedule(&attempt.runner.state, &mut change, |table| table.copy.is_some() && !table.is_missing);
    if change.is_empty() { Ok(()) } else { attempt.commit(None, change) }
}

/// The tables to copy as the snapshot has them. Fails if DDL has made the others differ from it.
fn check_snapshot(attempt: &Attempt<'_>, snapshot: &dyn Snapshot, names: &[&str]) -> Result<Vec<Described>> {
    let state = &attempt.runner.state;
    let review = Review::of(&*attempt.runner.store, &attempt.runner.pipeline, state, &attempt.mirror.settings, snapshot.tables());
    let is_expected = |new: &MirroredTable| {
        let outline = |table: &MirroredTable| {
            (table.copy, table.is_missing, Vec::from_iter(table.source.mirrored().map(|column| column.number)))
        };
        state.tables.get(&new.source.name).is_some_and(|old| outline(old) == outline(new))
    };
    let is_usable = |found: &&Described| !attempt.mirror.settings.streams || !found.table.publication.is_empty();
    let find = |name: &&str| snapshot.tables().iter().find(|found| found.table.name == *name).filter(is_usable).cloned();
    let is_same = review.problem.is_none()
        && review.added.is_empty()
        && review.tables.len() == state.tables.len()
        && review.tables.iter().all(is_expected);
    let sources = names.iter().map(find).collect::<Option<Vec<_>>>().filter(|_| is_same);
    sources.ok_or_else(|| stoa_ingest::Error::Changed("the tables of the source changed while a copy began".into()).into())
}

/// Returns false if another table turned out to need a copy, and nothing was committed.
fn copy_together(
    attempt: &mut Attempt<'_>,
    mut snapshot: Box<dyn Snapshot>,
    jobs: &[Job],
    pending: &mut Vec<MirroredTable>,
    before_commit: &mut dyn FnMut() -> Result<()>,
) -> Result<bool> {
    let (mut transaction, mut change, position) = (attempt.begin()?, attempt.runner.state.change(), snapshot.position());
    jobs.iter().try_for_each(|job| job.copy(attempt, &mut *snapshot, &mut *transaction, &mut change, pending))?;
    drop(snapshot);
    let mut batch = Batch::of(transaction);
    if log_range(&attempt.runner.state).is_some() {
        let mut follower = Follower::open(attempt)?;
        follower.read(attempt, &mut batch, Until::Position(position))?;
        follower.flush(attempt, &mut batch)?;
    }
    if let Some(name) = batch.unfit.take() {
        drop(batch);
        return attempt.schedule_copy(&name).map(|()| false);
    }
    batch.record(position, &mut change);
    before_commit()?;
    attempt.commit(batch.transaction, change).map(|()| true)
}

impl Job {
    /// Replaces the rows of the table. Its new state goes to the change, or to `pending` if queries cannot read it until its definition changes.
    fn copy(
        &self,
        attempt: &Attempt<'_>,
        snapshot: &mut dyn Snapshot,
        transaction: &mut dyn Transaction,
        change: &mut Change,
        pending: &mut Vec<MirroredTable>,
    ) -> Result<()> {
        let (writes, source, position) = (&attempt.mirror.writes, &self.source.table, snapshot.position());
        let writer = TableWriter::new(attempt, source, self.def.clone())?;
        let was_empty = writer.delete_all(attempt, transaction)? == 0;
        snapshot.begin(source)?;
        let (mut texts, chunk_bytes) = (TextRows::new(source.mirrored().count()), attempt.buffer_bytes().min(CHUNK_BYTES));
        let (mut names, mut has_more) = (RowNames::default(), true);
        let first = names.first;
        let mut next = || {
            let copy = (source.name.clone(), names.first - first, self.source.rows);
            attempt.runner.monitor.observe(&attempt.runner.state.totals, |status| status.copy = Some(copy));
            attempt.cancel.check()?;
            texts.clear();
            has_more = has_more && snapshot.read(&mut texts, chunk_bytes)?;
            let rows = (texts.bytes() > 0).then(|| writer.decode(&texts, names)).transpose()?;
            names.first += rows.as_ref().map_or(0, |rows| rows.num_rows() as u64);
            change.totals.bytes += texts.bytes() as u64;
            Ok::<_, Error>(rows)
        };
        let mut chunks = std::iter::from_fn(|| next().transpose());
        let rows = match was_empty {
            true => insert(writes, transaction, &self.def, &mut chunks, &writes.store().write_context(attempt.cancel))?,
            false => chunks.map(|rows| transaction.insert(&self.def.name, &rows?)).sum::<Result<u64>>()?,
        };
        change.totals.rows += rows;
        let table =
            MirroredTable { source: source.clone(), copy: Some(TableCopy { position, rows, time: now() }), is_missing: false };
        if self.is_staged || is_withheld(&self.def) {
            pending.push(table);
        } else {
            change.put_table(table);
        }
        Ok(())
    }
}
