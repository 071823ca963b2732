//! Row policies: a filter directly above the scan of a stored table, below a [barrier](stoa_plan::barrier).
//!
//! A condition means the same in every session of a user. It is bound like a stored view, in its own dialect and time zone, and of the
//! session it reads only the name of the account and the actual time.

pub(crate) mod text;

use std::collections::BTreeSet;
use std::mem::{replace, take};
use std::rc::Rc;

use sqlparser::ast::Expr as Ast;
use stoa_plan::names::shown;
use stoa_plan::{BinaryOp, ColumnId, DataType, Field, Node, Plan, Query, barrier};

use super::hidden_rows::{self, sealed};
use super::operators::balanced;
use super::scope::{Clause, Scope, Visible};
use super::sql_functions::Inlining;
use super::{Binder, CHANGED, Queries, ROW_COLUMN, Relation, boolean, column, mysql, template, zones};
use crate::dialect::StoredSql;
use crate::search_path::SearchPath;
use crate::statement::row_policy::{PolicyCondition, RowFilter};
use crate::token::on_deep_stack;
use crate::{Catalog, Dialect, SqlError, TableColumn, TableInfo};

/// A condition is parsed at each use. So many of its tokens count as one expression of the statement.
const TOKENS_PER_EXPRESSION: usize = 4;
/// The binder keeps a slot for each ID, so it cannot begin with an arbitrary one.
const MAX_FIRST_ID: u32 = 1 << 20;

/// A table whose policies are being bound, with the columns of its scan.
#[derive(Default)]
pub(super) struct Filtered {
    name: String,
    ordinals: Vec<usize>,
    fields: Vec<Field>,
}

impl Filtered {
    fn of(name: &str, scan: &Plan) -> Filtered {
        let mut table = Filtered { name: name.to_owned(), ..Filtered::default() };
        scan.walk(&mut |plan| {
            if let Node::Scan(scan) = &plan.node {
                (table.ordinals, table.fields) = scan.columns.iter().map(|own| (own.ordinal as usize, own.field.clone())).unzip();
            }
        });
        table
    }
}

/// The rows of a table that pass a filter. `rows` is its scan.
pub(super) fn visible_rows(
    binder: &mut Queries<'_, '_>,
    table: &str,
    rows: Relation,
    filter: &RowFilter,
) -> Result<Relation, SqlError> {
    let Relation { plan, columns } = rows;
    let (table, scope) = (Filtered::of(table, &plan), table_scope(text::TABLE, &columns, false));
    let (plan, _) = apart_from_statement(binder, table, filter.clock, scope, |binder| filtered(binder, plan, filter))?;
    Ok(Relation { plan: hidden_rows::visible(binder.columns, plan), columns })
}

fn filtered(binder: &mut Queries<'_, '_>, mut plan: Plan, filter: &RowFilter) -> Result<Plan, SqlError> {
    let (mut required, mut permissive): (Vec<_>, Vec<_>) = filter.policies.iter().partition(|policy| policy.restrictive);
    if permissive.len() == 1 {
        // By itself, a condition with a subquery can become a semi join.
        required.insert(0, permissive.remove(0));
    } else {
        let mut conditions = vec![];
        for policy in permissive {
            conditions.push(in_policy(binder, policy, |binder, written| {
                let condition = binder.expressions().condition(written)?;
                Ok(mysql::checked_filter(binder, condition))
            })?);
        }
        let waiting = take(&mut binder.scopes.current()?.waiting);
        plan = binder.plans().kept(plan, balanced(BinaryOp::Or, conditions).unwrap_or_else(|| boolean(false)), waiting);
    }
    for policy in required {
        plan = in_policy(binder, policy, |binder, written| binder.restricted(plan, written))?;
    }
    Ok(plan)
}

/// Binds the policies of a table in `scope`, which is all that they see of the statement.
fn apart_from_statement<'b, 'a, T>(
    binder: &mut Queries<'b, 'a>,
    table: Filtered,
    clock: Option<i64>,
    scope: Scope,
    bind: impl FnOnce(&mut Queries<'b, 'a>) -> Result<T, SqlError>,
) -> Result<(T, Option<Scope>), SqlError> {
    if binder.namespace.filtered.iter().any(|outer| outer.name == table.name) {
        return Err(SqlError::new(format!("the row policies of table '{}' are recursive", shown(&table.name))));
    }
    let (table, settings) = (Rc::new(table), binder.settings.enter_policies(clock));
    binder.namespace.filtered.push(table.clone());
    // Whoever may replace a function would decide what the policy allows.
    let functions = replace(&mut binder.namespace.functions, Inlining::new(Some("a row policy")));
    let bound = binder.with_own_names(&table.name, vec![scope], SearchPath::StoredView, |binder| {
        bind(binder).map(|bound| (bound, binder.scopes.pop()))
    });
    binder.namespace.functions = functions;
    binder.namespace.filtered.pop();
    binder.settings.leave_policies(settings);
    bound
}

/// Parses one condition and binds it with its own settings.
fn in_policy<'b, 'a, T>(
    binder: &mut Queries<'b, 'a>,
    policy: &PolicyCondition,
    bind: impl FnOnce(&mut Queries<'b, 'a>, &Ast) -> Result<T, SqlError>,
) -> Result<T, SqlError> {
    let StoredSql { text, dialect, native_types, .. } = StoredSql::decode(&policy.condition);
    let tokens = template::view_tokens(text, dialect)?;
    let table = binder.namespace.filtered.last().cloned().unwrap_or_default();
    let written = replace(&mut binder.context.tokens, dialect.is_mysql().then(|| tokens.as_slice().into()));
    (binder.settings.dialect, binder.settings.native_types) = (dialect, native_types);
    // The scan has declared its columns for the dialect of the reader.
    let declared = (take(&mut binder.columns.years), take(&mut binder.columns.precisions));
    binder.note_declared_precisions(&table.name, &table.ordinals, &table.fields);
    mysql::note_years(binder, &table.name, &table.ordinals, &table.fields);
    let bound = on_deep_stack(&tokens, || {
        binder.budget.charge(tokens.len() / TOKENS_PER_EXPRESSION, binder.columns)?;
        let condition = template::expr_of_tokens(&tokens)?;
        zones::within(Some(policy.zone), || bind(binder, &condition))
    });
    binder.context.tokens = written;
    (binder.columns.years, binder.columns.precisions) = declared;
    let bound = bound.and_then(|bound| match binder.settings.varies() {
        true => Err(SqlError::unsupported("a volatile function, a system table or database() in a row policy")),
        false => Ok(bound),
    });
    bound.map_err(|error| {
        let message = format!("in row policy '{}' of table '{}': {}", policy.name, shown(&table.name), error.message);
        SqlError { message, location: None, ..error }
    })
}

/// The columns of a table under a qualifier. `bare`: they are found without it too.
fn table_scope(table: &str, columns: &[Field], bare: bool) -> Scope {
    let visible = |field: &Field| Visible {
        database: None,
        table: Some(table.to_owned()),
        name: field.name.clone(),
        value: column(field),
        starred: false,
        bare,
    };
    Scope::new(columns.iter().map(visible).collect(), Clause::Rows("WHERE"))
}

/// Binds the test of rows that are about to be written. The plan scans [`CHANGED`], which has the columns of the table and then a row
/// number, and returns the numbers of the rows that pass the filter.
///
/// # Errors
/// If a condition is invalid.
pub fn bind_row_check(table: &TableInfo, filter: &RowFilter, catalog: &dyn Catalog) -> Result<Query, SqlError> {
    let mut info = TableInfo { shard_key: vec![], unique_keys: vec![], reference: false, ..table.clone() };
    let ordinals = Vec::from_iter(text::ordinals(filter, table).into_iter().chain([table.columns.len()]));
    info.columns.push(TableColumn::plain(ROW_COLUMN, DataType::UInt64, false));
    let mut binder = Binder::new(catalog, Dialect::Stoa);
    let mut rows = binder.queries().scan_columns(&info, &ordinals, false);
    rows.plan.walk_mut(&mut |plan| {
        if let Node::Scan(scan) = &mut plan.node {
            CHANGED.clone_into(&mut scan.table);
        }
    });
    let columns = Vec::from_iter(rows.columns.pop());
    let plan = visible_rows(&mut binder.queries(), &table.name, rows, filter)?.plan;
    Ok(binder.finish(Relation { plan, columns })?.0)
}

/// The lowest IDs that a plan does not use.
#[derive(Clone, Copy, Debug)]
pub struct FreeIds {
    /// Of columns.
    pub column: u32,
    /// Of parameters.
    pub parameter: u32,
    /// Of shared subplans.
    pub shared: u32,
}

/// Binds the visible rows of a table, to replace a scan in a plan that was not bound here. The root is a barrier, and the output has
/// the stored columns at `ordinals`.
///
/// # Errors
/// If a condition is invalid, a column does not exist, or the IDs are too large.
pub fn bind_visible_scan(
    table: &TableInfo,
    ordinals: &[usize],
    filter: &RowFilter,
    free: FreeIds,
    catalog: &dyn Catalog,
) -> Result<Query, SqlError> {
    if free.column.max(free.parameter).max(free.shared) > MAX_FIRST_ID {
        return Err(SqlError::unsupported(format!("an ID above {MAX_FIRST_ID} in a plan over a table with row policies")));
    }
    if ordinals.iter().any(|ordinal| *ordinal >= table.columns.len()) {
        return Err(SqlError::unsupported("reading row addresses of a table with row policies"));
    }
    let mut binder = Binder::new(catalog, Dialect::Stoa);
    binder.columns.types.resize(free.column as usize, (DataType::Null, true));
    binder.columns.parameters.resize(free.parameter as usize, (ColumnId(0), true));
    while binder.subplans.next_number() + 1 < free.shared {}
    let read: BTreeSet<usize> = text::ordinals(filter, table).into_iter().chain(ordinals.iter().copied()).chain([0]).collect();
    let read = Vec::from_iter(read);
    let rows = binder.queries().scan_columns(&TableInfo { unique_keys: vec![], ..table.clone() }, &read, false);
    let scanned = rows.plan.fields();
    let columns = ordinals.iter().map(|ordinal| scanned[read.partition_point(|other| other < ordinal)].clone()).collect();
    let plan = visible_rows(&mut binder.queries(), &table.name, rows, filter)?.plan;
    let is_in_scan = !binder.columns.has_hidden_rows;
    let mut query = binder.finish(Relation { plan, columns })?.0;
    query.root = if is_in_scan { barrier::above(query.root.take()) } else { sealed(query.root.take()) };
    Ok(query)
}
