//! `SELECT ... FOR UPDATE`: runs the query, locks the rows behind its result, and only then returns it.

use std::collections::HashSet;
use std::sync::Arc;

use arrow::array::{Array, AsArray, RecordBatch, UInt64Array};
use arrow::compute::{concat_batches, take_record_batch};
use arrow::datatypes::UInt64Type;
use stoa_error::Cause;
use stoa_exec::internal::PreparedQuery;
use stoa_exec::{CancelToken, Progress, QueryResult};
use stoa_plan::{Node, Plan, Query};
use stoa_sql::{LockWait, LockingQuery, QueryText};

use super::Queries;
use crate::names::kinds;
use crate::plan_cache::{CompiledQuery, Requirement, RowLocks, Values};
use crate::transaction::lock_waits::Restartable;
use crate::{Error, Outcome, Result, Transaction};

/// Rows beyond its LIMIT that a SKIP LOCKED query reads at first, and the factor by which it reads more if too many were locked.
const SPARE_ROWS: u64 = 32;

/// Rows per batch of the result.
const BATCH_ROWS: usize = 8192;

impl Queries {
    /// Binds a query without running it, so FOR UPDATE is only checked.
    pub(crate) fn bind_described(&self, text: &QueryText) -> Result<(Query, Vec<stoa_sql::ResultColumn>)> {
        if !text.locks_rows() {
            return Ok(stoa_sql::bind_result(text, &self.view())?);
        }
        let LockingQuery { mut query, columns, tables, limit, offset } = self.bind_locking(text)?;
        query.output.truncate(query.output.len() - tables.len());
        if let Some(limit) = limit {
            keep_first(&mut query.root, limit.saturating_add(offset));
        }
        Ok((query, columns))
    }

    fn bind_locking(&self, text: &QueryText) -> Result<LockingQuery> {
        Ok(stoa_sql::bind_locking(text, &self.view(), &|name| self.store().table(name).is_some())?)
    }
}

/// How many rows a query reads at first.
fn first_window(bound: &LockingQuery) -> u64 {
    wanted_rows(bound).saturating_add(SPARE_ROWS)
}

fn wanted_rows(bound: &LockingQuery) -> u64 {
    bound.limit.map_or(u64::MAX, |limit| limit.saturating_add(bound.offset))
}

fn plan_window(queries: &Queries, mut query: Query, window: u64) -> Result<Query> {
    if window < u64::MAX {
        keep_first(&mut query.root, window);
    }
    queries.physical(query)
}

pub(super) fn compile(queries: &Queries, text: &QueryText) -> Result<CompiledQuery> {
    let bound = queries.bind_locking(text)?;
    for (table, _) in &bound.tables {
        queries.names().authorizer().check_lock(table)?;
        queries.note(|notes| notes.requirements.extend([Requirement::Lock(table.clone())]));
        kinds::check_user_writes(queries.store(), &*crate::store::existing(queries.store(), table)?)?;
    }
    let plan = Arc::new(plan_window(queries, bound.query.clone(), first_window(&bound))?);
    let metadata = queries.result_metadata(&bound.columns);
    let locks = RowLocks { bound, prepared: PreparedQuery::shared(plan.clone()), is_shared: text.shares_rows() };
    Ok(CompiledQuery { plan, small: None, adaptable: None, metadata, locks: Some(locks) })
}

pub(super) fn run(
    queries: &Queries,
    query: &CompiledQuery,
    RowLocks { bound, prepared, is_shared }: &RowLocks,
    values: &Values,
    cancel: &CancelToken,
) -> Result<Outcome> {
    bound.tables.iter().try_for_each(|(table, _)| queries.transactions().check_writable(table))?;
    queries.transactions().mode.lock().has_read = true;
    queries.transactions().begin_implicitly()?;
    let table = bound.tables.first().map_or("", |(table, _)| table);
    let work = |transaction: &mut dyn Transaction| locked_rows(queries, (prepared, values), bound, transaction, cancel);
    // A table lock would make the other workers of a job queue skip every row.
    let exclusive = bound.tables.iter().filter(|(_, wait)| *wait != LockWait::Skip || bound.limit.is_none());
    let escalates_to: Vec<&str> = exclusive.map(|(table, _)| table.as_str()).collect();
    let rows = Restartable {
        transactions: queries.transactions(),
        table,
        escalates_to: &escalates_to,
        writes: false,
        cancel,
        work: &work,
    }
    .run()?;
    if *is_shared {
        queries.cx().diagnostics.warn("the rows were locked exclusively: other FOR SHARE queries wait for them".to_owned());
    }
    let visible: Vec<usize> = (0..rows.num_columns() - bound.tables.len()).collect();
    let rows = rows.project(&visible).map_err(stoa_exec::Error::from)?;
    let (schema, count) = (queries.client_schema(rows.schema_ref(), &query.metadata).into_owned(), rows.num_rows());
    let batches = match count {
        1..=BATCH_ROWS => vec![rows],
        _ => (0..count).step_by(BATCH_ROWS).map(|at| rows.slice(at, BATCH_ROWS.min(count - at))).collect(),
    };
    Ok(Outcome::Rows { schema, batches })
}

fn locked_rows(
    queries: &Queries,
    (first, values): (&PreparedQuery<'_>, &Values),
    bound: &LockingQuery,
    transaction: &mut dyn Transaction,
    cancel: &CancelToken,
) -> Result<RecordBatch> {
    let (wanted, mut window, mut wider) = (wanted_rows(bound), first_window(bound), None);
    if let ([(table, wait)], 0) = (&bound.tables[..], bound.offset)
        && *wait != LockWait::Skip
        && let Some((schema, batches)) =
            transaction.lock_small(first, values, table, wanted).map_err(|error| refusal(error, table, *wait))?
    {
        return Ok(concat_batches(&schema, &batches).map_err(stoa_exec::Error::from)?);
    }
    // Whether rows may have been locked that are not returned.
    let mut has_surplus = bound.offset > 0;
    loop {
        let result = match &wider {
            None => QueryResult::collect(|sink| transaction.stream_prepared(first, values, cancel, &Progress::default(), sink)),
            Some(plan) => transaction.execute(plan, cancel),
        }?;
        let rows = match &result.batches[..] {
            [only] if *only.schema_ref() == result.schema => only.clone(),
            all => concat_batches(&result.schema, all).map_err(stoa_exec::Error::from)?,
        };
        let (count, mut next, mut locked) = (rows.num_rows() as u64, 0, vec![]);
        while next < count && (locked.len() as u64) < wanted {
            cancel.check()?;
            let end = count.min(next.saturating_add(wanted - locked.len() as u64));
            locked.extend(lock(transaction, bound, &rows, (next..end).collect())?);
            next = end;
        }
        if (locked.len() as u64) < wanted && count == window {
            (window, has_surplus) = (window.saturating_mul(SPARE_ROWS), true);
            wider = Some(plan_window(queries, bound.query.with_values(values), window)?);
            continue;
        }
        if has_surplus || bound.tables.len() > 1 && (locked.len() as u64) < next {
            transaction.undo();
            transaction.savepoint();
            locked = lock(transaction, bound, &rows, locked.into_iter().skip(bound.offset as usize).collect())?;
            transaction.release_unused_locks();
        }
        if locked.len() as u64 == count {
            return Ok(rows);
        }
        return Ok(take_record_batch(&rows, &UInt64Array::from(locked)).map_err(stoa_exec::Error::from)?);
    }
}

/// Locks the table rows behind some result rows. Returns the positions of the result rows that were not skipped.
fn lock(
    transaction: &mut dyn Transaction,
    bound: &LockingQuery,
    rows: &RecordBatch,
    mut positions: Vec<u64>,
) -> Result<Vec<u64>> {
    for ((table, wait), column) in bound.tables.iter().zip(&rows.columns()[rows.num_columns() - bound.tables.len()..]) {
        let column = column.as_primitive::<UInt64Type>();
        let address = |row: &u64| column.is_valid(*row as usize).then(|| column.value(*row as usize));
        let mut seen = HashSet::new();
        let addresses: Vec<u64> = positions.iter().filter_map(address).filter(|address| seen.insert(*address)).collect();
        let locked = transaction.lock_rows(table, &addresses, *wait == LockWait::Skip);
        let locked = HashSet::<u64>::from_iter(locked.map_err(|error| refusal(error, table, *wait))?);
        positions.retain(|row| address(row).is_none_or(|address| locked.contains(&address)));
    }
    Ok(positions)
}

/// With NOWAIT, a locked row fails the statement instead of restarting it.
fn refusal(error: Error, table: &str, wait: LockWait) -> Error {
    if error.cause() != Cause::RowLocked || wait != LockWait::Fail {
        return error;
    }
    Error::Known(Cause::LockNotAvailable, format!("could not lock a row of table '{table}' immediately, and NOWAIT is set"))
}

/// Adds a LIMIT, as part of the final sort if there is one.
fn keep_first(plan: &mut Plan, rows: u64) {
    match &mut plan.node {
        Node::Project { input, .. } => keep_first(input, rows),
        Node::Sort { fetch: fetch @ None, .. } => *fetch = Some(rows),
        _ => *plan = Plan::new(Node::Limit { input: Box::new(plan.take()), fetch: Some(rows), skip: 0 }),
    }
}
