//! `SELECT ... FOR UPDATE`: a query that also returns the addresses of the table rows behind each of its rows.
//!
//! The clause covers the tables of FROM, including those in views and derived tables, but not those of subqueries in expressions.

use sqlparser::ast::{LockClause, LockType, NonBlock, Query as Ast, SetExpr};
use stoa_error::Cause;
use stoa_plan::{ColumnId, DataType, Field, Node, Plan, Query, ROW_ADDRESS, Scan, ScanColumn};

use super::scope::{Clause, matches};
use super::{Binder, Plans, Queries, ROW_COLUMN, Relation, ResultColumn, clauses, column};
use crate::{Catalog, QueryText, SqlError};

/// What a query does about a row that another transaction has locked. Of several clauses for a table, the greatest applies.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum LockWait {
    /// Waits for it.
    Wait,
    /// `SKIP LOCKED`.
    Skip,
    /// `NOWAIT`.
    Fail,
}

/// A bound `SELECT ... FOR UPDATE`.
#[derive(Clone, Debug)]
pub struct LockingQuery {
    /// Its output ends with one address column per entry of `tables`. An address is NULL where an outer join found no row.
    pub query: Query,
    /// See [`super::bind_result`].
    pub columns: Vec<ResultColumn>,
    /// The tables whose rows are locked.
    pub tables: Vec<(String, LockWait)>,
    /// The LIMIT that the caller applies after skipping locked rows.
    pub limit: Option<u64>,
    /// The OFFSET that the caller applies after skipping locked rows.
    pub offset: u64,
}

/// A table that a locking clause may cover.
pub(super) struct FromTable {
    table: String,
    /// The name of the outermost FROM item that contains it.
    item: String,
    /// Identifies its scan.
    first_column: ColumnId,
}

/// Binds a query that ends with FOR UPDATE. `is_stored` distinguishes tables from files and other sources without locks.
///
/// # Errors
/// As [`crate::bind_query`], or if the rows of the query are not those of its tables.
pub fn bind_locking(
    text: &QueryText,
    catalog: &dyn Catalog,
    is_stored: &(dyn Fn(&str) -> bool + Sync),
) -> Result<LockingQuery, SqlError> {
    text.bound(|| {
        let (mut tree, mut binder) = (unparenthesized(Ast::clone(&*text.tree()?)), Binder::of(text, catalog));
        // An exclusive lock gives the guarantees of a shared one, but NOWAIT and SKIP LOCKED would return other results.
        let shares = |lock: &LockClause| text.dialect().is_mysql() && lock.nonblock.is_none();
        let locks: Vec<_> = tree.locks.extract_if(.., |lock| lock.lock_type == LockType::Update || shares(lock)).collect();
        clauses::of_query(&tree)?;
        let skips = locks.iter().any(|lock| wait_of(lock) == LockWait::Skip);
        let (limit, offset) = if skips { binder.queries().take_limit(&mut tree)? } else { (None, 0) };
        binder.context.from_tables = Some(vec![]);
        let (mut relation, columns) = binder.queries().client_result(&tree)?;
        let mut tables = binder.context.from_tables.take().unwrap_or_default();
        tables.retain(|table| is_stored(&table.table));
        let tables = binder.plans().add_addresses(&mut relation, tables, &locks)?;
        Ok(LockingQuery { query: binder.finish(relation)?.0, columns, tables, limit, offset })
    })
}

/// Removes the parentheses of `[WITH ...] (query)`.
fn unparenthesized(outer: Ast) -> Ast {
    let is_bare = outer.locks.is_empty() && outer.order_by.is_none() && outer.limit_clause.is_none() && outer.fetch.is_none();
    match &*outer.body {
        SetExpr::Query(inner) if is_bare && (outer.with.is_none() || inner.with.is_none()) => {
            unparenthesized(Ast { with: outer.with.or_else(|| inner.with.clone()), ..Ast::clone(inner) })
        }
        _ => outer,
    }
}

fn wait_of(lock: &LockClause) -> LockWait {
    match lock.nonblock {
        None => LockWait::Wait,
        Some(NonBlock::SkipLocked) => LockWait::Skip,
        Some(NonBlock::Nowait) => LockWait::Fail,
    }
}

fn covers(lock: &LockClause, table: &FromTable) -> bool {
    lock.of.as_ref().and_then(|name| name.0.last()?.as_ident()).is_none_or(|name| matches(name, &table.item))
}

impl Queries<'_, '_> {
    /// Binds a query, hiding its tables from the locking clause if it is part of an expression.
    pub(super) fn unless_subquery<T>(&mut self, bind: impl FnOnce(&mut Self) -> T) -> T {
        let in_from = || self.scopes.stack.iter().all(|scope| matches!(scope.clause, Clause::Rows("FROM" | "a LATERAL query")));
        if self.context.from_tables.is_none() || in_from() {
            return bind(self);
        }
        let tables = self.context.from_tables.take();
        let bound = bind(self);
        self.context.from_tables = tables;
        bound
    }

    pub(super) fn note_scan(&mut self, scan: &Scan) {
        if let (Some(tables), Some(first)) = (&mut self.context.from_tables, scan.columns.first()) {
            tables.push(FromTable { table: scan.table.clone(), item: String::new(), first_column: first.field.id });
        }
    }

    /// Names the FROM item whose columns have the ids from `first_column` on.
    pub(super) fn note_item(&mut self, first_column: usize, name: &str) {
        for table in self.context.from_tables.iter_mut().flatten().filter(|table| table.first_column.0 as usize >= first_column) {
            name.clone_into(&mut table.item);
        }
    }

    /// Removes LIMIT and OFFSET from a query and returns them.
    fn take_limit(&mut self, query: &mut Ast) -> Result<(Option<u64>, u64), SqlError> {
        let has_top = matches!(&*query.body, SetExpr::Select(select) if select.top.is_some());
        let rows = self.rows_of_query(query)?.constants().filter(|_| !has_top);
        (query.limit_clause, query.fetch) = (None, None);
        rows.ok_or_else(|| SqlError::unsupported("SKIP LOCKED with TOP, WITH TIES or a computed LIMIT"))
    }
}

impl Plans<'_, '_> {
    /// Appends the address of each covered table to the columns of a relation.
    fn add_addresses(
        &mut self,
        relation: &mut Relation,
        tables: Vec<FromTable>,
        locks: &[LockClause],
    ) -> Result<Vec<(String, LockWait)>, SqlError> {
        if let Some(name) =
            locks.iter().find_map(|lock| lock.of.as_ref().filter(|_| !tables.iter().any(|table| covers(lock, table))))
        {
            return Err(
                SqlError::new(format!("'{name}' in FOR UPDATE OF is not a table of the FROM clause")).because(Cause::NoTable)
            );
        }
        let with_wait = |table: FromTable| {
            let wait = locks.iter().filter(|lock| covers(lock, &table)).map(wait_of).max()?;
            Some((table, wait))
        };
        let (tables, mut locked): (Vec<_>, _) = (tables.into_iter().filter_map(with_wait).collect(), vec![]);
        self.add_unused_addresses(&mut relation.plan, &tables);
        for (table, wait) in tables {
            let address = self.columns.field(ROW_COLUMN, DataType::UInt64, true);
            if !add_address(&mut relation.plan, table.first_column, &address)? {
                return Err(SqlError::unsupported("FOR UPDATE of a materialized CTE"));
            }
            relation.columns.push(address);
            locked.push((table.table, wait));
        }
        Ok(locked)
    }

    /// Gives addresses to the other scans of the locked tables too. Copies of a view or CTE with a LIMIT are evaluated once only if
    /// they are equal.
    fn add_unused_addresses(&mut self, root: &mut Plan, locked: &[(FromTable, LockWait)]) {
        for plan in self.subplans.plans.iter_mut().map(|subplan| &mut subplan.plan).chain([root]) {
            let mut scans = vec![];
            plan.walk(&mut |node| {
                if let Node::Scan(scan) = &node.node
                    && locked.iter().any(|(table, _)| table.table == scan.table)
                    && !locked.iter().any(|(table, _)| scan.columns.iter().any(|own| own.field.id == table.first_column))
                {
                    scans.extend(scan.columns.first().map(|first| first.field.id));
                }
            });
            scans.sort_unstable_by_key(|id| id.0);
            for scanned in scans {
                add_address_below_limit(plan, scanned, &self.columns.field(ROW_COLUMN, DataType::UInt64, true));
            }
        }
    }
}

/// As [`add_address`], but only up to the highest LIMIT that the address can reach. Returns whether there is one.
fn add_address_below_limit(plan: &mut Plan, scanned: ColumnId, address: &Field) -> bool {
    if matches!(plan.node, Node::Sort { fetch, skip, .. } | Node::Limit { fetch, skip, .. } if fetch.is_some() || skip > 0) {
        let mut wider = plan.clone();
        if let Ok(found) = add_address(&mut wider, scanned, address) {
            if found {
                let exprs = plan.fields().iter().map(|field| (field.clone(), column(field))).collect();
                *plan = Plan::new(Node::Project { input: Box::new(wider), exprs });
            }
            return found;
        }
    }
    plan.inputs_mut().into_iter().any(|input| stoa_plan::stack::recurse(|| add_address_below_limit(input, scanned, address)))
}

/// Makes a plan return the row address of the scan that defines `scanned`. Returns whether the plan contains that scan.
fn add_address(plan: &mut Plan, scanned: ColumnId, address: &Field) -> Result<bool, SqlError> {
    let mut found = false;
    for input in plan.inputs_mut() {
        found = found || stoa_plan::stack::recurse(|| add_address(input, scanned, address))?;
    }
    let refuse = |what| Err(SqlError::unsupported(format!("FOR UPDATE with {what}")));
    match &mut plan.node {
        Node::Scan(scan) if scan.columns.iter().any(|own| own.field.id == scanned) => {
            scan.columns.push(ScanColumn { ordinal: ROW_ADDRESS, field: address.clone() });
            Ok(true)
        }
        _ if !found => Ok(false),
        Node::Project { exprs, .. } => {
            exprs.push((address.clone(), column(address)));
            Ok(true)
        }
        Node::Aggregate(_) => refuse("aggregates, GROUP BY or DISTINCT"),
        Node::Window(_) => refuse("window functions, WITH TIES or a computed LIMIT"),
        Node::Union { .. } | Node::Recursive(_) => refuse("set operations"),
        _ => match plan.fields().iter().any(|field| field.id == address.id) {
            true => Ok(true),
            false => refuse("INTERSECT, EXCEPT, a semi join or an anti join"),
        },
    }
}
