//! UPDATE and DELETE: plans their write operators and runs them in a transaction.

use std::sync::Arc;

use arrow::array::{ArrayRef, RecordBatch};
use stoa_columnstore::{Computed, RowSet, TableDef};
use stoa_exec::write::{WriteTarget, Writer, without_address};
use stoa_exec::{CancelToken, ResultSink};
use stoa_plan::Query;
use stoa_plan::write::{Write, WriteKind, ordered_by_address};
use stoa_sql::{Delete, Statement, Update};

use super::cast_errors::CastQuery;
use super::change::{check_assigned, check_same};
use super::leaf_write::{Input, LeafWrite};
use super::returning::{self, Returned, Returning};
use super::rules::Rules;
use super::upsert::OnKey;
use super::{Writes, assigned_ids, streamed, unchanged};
use crate::transaction::lock_waits::within;
use crate::{Error, Outcome, Result, Transaction, count};

/// A table in a transaction of the store.
pub(crate) struct Target<'a> {
    pub transaction: &'a mut dyn Transaction,
    pub def: &'a TableDef,
}

impl WriteTarget for Target<'_> {
    type Error = Error;

    fn def(&self) -> &TableDef {
        self.def
    }

    fn duplicates(&self, rows: &RecordBatch) -> Result<Vec<(usize, u64)>> {
        self.transaction.duplicates(&self.def.name, rows)
    }

    fn read(&self, addresses: &[u64]) -> Result<Vec<ArrayRef>> {
        self.transaction.read(&self.def.name, addresses)
    }

    fn delete(&mut self, rows: &RowSet) -> Result<()> {
        self.transaction.delete_set(&self.def.name, rows).map(drop)
    }

    fn insert(&mut self, rows: &RecordBatch, numbers: &mut dyn Iterator<Item = u64>) -> Result<()> {
        let numbers: Vec<u32> = numbers.take(rows.num_rows()).map(|number| number.try_into().unwrap_or(u32::MAX)).collect();
        self.transaction.insert_numbered(&self.def.name, rows, &numbers).map(drop)
    }

    fn reinsert(&mut self, rows: &RecordBatch) -> Result<()> {
        self.transaction.reinsert(&self.def.name, rows).map(drop)
    }
}

/// Runs the input of a write operator. Its rows never reach the client, so it can be retried after it has delivered some.
pub(crate) fn input<'a>(
    writes: &'a Writes,
    transaction: &'a dyn Transaction,
    cancel: &'a CancelToken,
) -> impl Fn(&Query, &mut ResultSink<'_>) -> Result<stoa_exec::Profile> + 'a {
    move |plan, sink| match transaction.stream(
        plan,
        cancel,
        &writes.names().authorizer().visible_progress([plan], &writes.cx().progress()),
        sink,
    ) {
        Err(Error::Delivered(error)) => Err(*error),
        done => done,
    }
}

/// The operator of an INSERT or REPLACE.
pub(super) fn insert_kind(on_key: Option<&OnKey>) -> WriteKind {
    on_key.map_or(WriteKind::Insert, |on_key| WriteKind::Upsert(on_key.on_conflict))
}

/// The operator of an UPDATE that assigns these columns.
pub(super) fn update_kind(def: &TableDef, assigned: &[String], joined: bool) -> WriteKind {
    WriteKind::Update { joined, keeps_keys: !def.unique_keys.iter().any(|key| may_change(def, assigned, &key.columns)) }
}

/// Whether an update that assigns these columns can change a key.
pub(crate) fn may_change(def: &TableDef, assigned: &[String], key: &[u32]) -> bool {
    key.iter().any(|ordinal| match def.computed(*ordinal as usize) {
        Some(Computed::Generated(_)) => true,
        Some(Computed::Default(text)) if stoa_sql::internal::StoredSql::decode(text).on_update => true,
        _ => assigned.iter().any(|name| name.to_lowercase() == def.columns[*ordinal as usize].name.to_lowercase()),
    })
}

fn update_input(update: &Update, bound: Query) -> Query {
    if update.joined { ordered_by_address(bound) } else { bound }
}

fn delete_plan(writes: &Writes, table: &str, input: Arc<Query>) -> Write {
    let write = Write { table: table.to_owned(), kind: WriteKind::Delete, input };
    if writes.store().scans_bitmaps() { write.with_bitmap_scan() } else { write }
}

/// The plan of an INSERT, UPDATE or DELETE, for EXPLAIN, and whether its operator runs on the leaves.
pub(crate) fn plan(
    writes: &Writes,
    statement: &Statement,
    optimize: &mut dyn FnMut(Query) -> Result<Query>,
) -> Result<(Write, bool)> {
    if let Some((resolved, statement)) = writes.queries().resolve_targets(statement)? {
        return plan(&writes.scoped(|names| *names = resolved), &statement, optimize);
    }
    writes.queries().check_privileges(statement)?;
    let (mut write, on_leaves) = match statement {
        Statement::Insert(insert) => {
            let (def, view) = (writes.names().existing(&insert.table)?, writes.queries().view());
            let by_name = insert.with_names(&view)?;
            let insert = by_name.as_ref().unwrap_or(insert);
            let input = Arc::new(optimize(stoa_sql::bind_insert(insert, &view)?)?);
            let on_key = OnKey::plan(writes, insert, None, &def)?;
            let on_leaves = LeafWrite::insert(writes, &def, &input, Some(insert), on_key.as_ref());
            (Write { table: insert.table.clone(), kind: insert_kind(on_key.as_ref()), input }, on_leaves)
        }
        Statement::Update(update) => {
            let def = writes.names().existing(&update.table)?;
            check_assigned(&def, &update.assigned)?;
            let input = Arc::new(optimize(update_input(update, stoa_sql::bind_update(update, &writes.queries().view())?))?);
            let kind = update_kind(&def, &update.assigned, update.joined);
            let on_leaves = update_on_leaves(writes, &def, update, &kind, &input);
            (Write { table: update.table.clone(), kind, input }, on_leaves)
        }
        Statement::Delete(delete) => {
            let def = writes.names().existing(&delete.table)?;
            let write =
                delete_plan(writes, &delete.table, Arc::new(optimize(stoa_sql::bind_delete(delete, &writes.queries().view())?)?));
            let on_leaves = delete_on_leaves(writes, &def, &write, delete.returning);
            (write, on_leaves)
        }
        _ => return Err(Error::Invalid("EXPLAIN supports only queries, INSERT, UPDATE and DELETE".into())),
    };
    let Some(input) = on_leaves.and_then(|mut write| write.plan.inputs.pop()) else { return Ok((write, false)) };
    write.input = Arc::new(input);
    Ok((write, true))
}

fn update_on_leaves(writes: &Writes, def: &TableDef, update: &Update, kind: &WriteKind, query: &Query) -> Option<LeafWrite> {
    if assigned_ids::may_be_new(def, &update.assigned, query, None) {
        return None;
    }
    let mut write =
        LeafWrite::plan(writes, def, &[Input { kind, query, columns: &update.assigned, returning: update.returning }])?;
    write.plan.operator.counts_unchanged = writes.cx().client.connection.is_some();
    Some(write)
}

fn delete_on_leaves(writes: &Writes, def: &TableDef, write: &Write, returning: bool) -> Option<LeafWrite> {
    LeafWrite::plan(writes, def, &[Input { kind: &write.kind, query: &write.input, columns: &[], returning }])
}

pub(crate) fn update(writes: &Writes, update: &Update, cancel: &CancelToken) -> Result<Outcome> {
    update_table(writes, &*writes.names().existing(&update.table)?, update, cancel)
}

/// Updates a table of any kind.
pub(super) fn update_table(writes: &Writes, def: &TableDef, update: &Update, cancel: &CancelToken) -> Result<Outcome> {
    let view = writes.queries().view();
    check_assigned(def, &update.assigned)?;
    let query = CastQuery::shared(writes, update.shape().as_ref(), |shape| {
        let (bound, timeless, sharing) = stoa_sql::bind_shared_update(update, &view, shape)?;
        Ok((update_input(update, bound), timeless, sharing))
    })?;
    let kind = update_kind(def, &update.assigned, update.joined);
    let assigns_new_ids = assigned_ids::may_be_new(def, &update.assigned, query.physical(), None);
    let rules = if assigns_new_ids { Rules::of_update(def, &update.assigned) } else { Rules::of(def) };
    let returning = Returning::plan(writes, update.returning, None, || Ok(update.bind_returning(&view)?))?;
    let done = within(writes.transactions(), &def.name, cancel, &|transaction| {
        check_same(transaction, def)?;
        if let Some(write) = update_on_leaves(writes, def, update, &kind, query.physical())
            && let Some((counts, returned)) = write.run(writes, transaction, def, &[&query], returning.as_ref(), cancel)?
        {
            if counts.updated == counts.removed {
                writes.cx().set_updated_rows(counts.updated, counts.unchanged);
                return Ok((format!("{} updated", count(counts.updated, "row")), returned));
            }
            // A join gave a row several shard keys. No partition has seen both versions, so the session finds and reports them.
            transaction.undo();
        }
        let ctx = writes.store().write_context(cancel);
        let (mut returned, mut writer) = (Returned::new(returning.as_ref(), writes, def, &ctx), Writer::new(ctx.clone()));
        let mut unchanged = 0;
        let mut complete = |mut rows: RecordBatch| -> Result<RecordBatch> {
            if let Some(rules) = &rules {
                rows = rules.keep_addressed(writes, &rows, cancel)?;
            }
            if writes.cx().client.connection.is_some() {
                unchanged +=
                    unchanged::count(def, std::slice::from_ref(&rows), |addresses| transaction.read(&def.name, addresses))?;
            }
            returned.push(|| without_address(&rows))?;
            Ok(rows)
        };
        query.stream(writes, def, &input(writes, &*transaction, cancel), &mut |rows| {
            writer.push(&kind, def, rows, &mut complete)
        })?;
        let updated = writer.deleted().len();
        writer.finish(&mut Target { transaction, def })?;
        writes.cx().set_updated_rows(updated, unchanged);
        Ok((format!("{} updated", count(updated, "row")), returned.finish()?))
    })?;
    Ok(returning::outcome(done))
}

pub(crate) fn delete(writes: &Writes, delete: &Delete, cancel: &CancelToken) -> Result<Outcome> {
    let (def, view) = (&*writes.names().existing(&delete.table)?, writes.queries().view());
    let query =
        CastQuery::shared(writes, delete.shape().as_ref(), |shape| Ok(stoa_sql::bind_shared_delete(delete, &view, shape)?))?;
    let returning = Returning::plan(writes, delete.returning, None, || Ok(delete.bind_returning(&view)?))?;
    delete_rows(writes, def, query.into_physical(), returning.as_ref(), cancel, &|| Ok(()))
}

/// Deletes the rows whose addresses a distributed query yields, and rolls back if `check` then fails.
pub(crate) fn delete_rows(
    writes: &Writes,
    def: &TableDef,
    addresses: Arc<Query>,
    returning: Option<&Returning>,
    cancel: &CancelToken,
    check: &dyn Fn() -> Result<()>,
) -> Result<Outcome> {
    let write = delete_plan(writes, &def.name, addresses);
    let report = |deleted: u64| {
        writes.cx().diagnostics.set_changed_rows(deleted);
        check().map(|()| format!("{} deleted", count(deleted, "row")))
    };
    let done = within(writes.transactions(), &def.name, cancel, &|transaction| {
        if returning.is_some() {
            check_same(transaction, def)?;
        }
        if let Some(write) = delete_on_leaves(writes, def, &write, returning.is_some())
            && let Some((counts, returned)) = write.run(writes, transaction, def, &[], returning, cancel)?
        {
            return Ok((report(counts.removed)?, returned));
        }
        let ctx = writes.store().write_context(cancel);
        let (mut returned, mut writer) = (Returned::new(returning, writes, def, &ctx), Writer::new(ctx.clone()));
        let mut take = |rows| writer.push(&write.kind, def, rows, &mut Ok);
        streamed::each(&input(writes, &*transaction, cancel), &write.input, &mut take)??;
        returned.push_stored(transaction, writer.deleted())?;
        let deleted = writer.deleted().len();
        writer.finish(&mut Target { transaction, def })?;
        Ok((report(deleted)?, returned.finish()?))
    })?;
    Ok(returning::outcome(done))
}

/// Deletes all rows of a table.
pub(crate) fn delete_all(writes: &Writes, table: &str, cancel: &CancelToken) -> Result<Outcome> {
    match &stoa_sql::internal_statement("DELETE FROM $table", table, &[])? {
        Statement::Delete(all) => delete(writes, all, cancel).map(|_| Outcome::Done(format!("table {table} is empty"))),
        _ => Err(Error::Invalid(format!("table '{table}' cannot be truncated"))),
    }
}
