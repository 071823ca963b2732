//! `sql_safe_updates` and `sql_require_primary_key`.

use stoa_columnstore::TableDef;
use stoa_error::Cause;
use stoa_plan::{BinaryOp, ColumnId, Expr, JoinKind, Literal, Node, Query, ROW_ADDRESS, Scan, UnaryOp, Value};
use stoa_sql::Statement;

use crate::statements::Queries;
use crate::statements::catalog::WithFiles;
use crate::{Error, Result};

impl Queries {
    /// Refuses an UPDATE or DELETE that has neither a LIMIT nor a condition on a key.
    pub(crate) fn check_safe_update(&self, statement: &Statement) -> Result<()> {
        let is_on = || self.cx().variables.effective().safe_updates;
        // The condition of a row policy is not that of the statement.
        let view = || WithFiles { has_policies: false, ..self.view() };
        let (table, query) = match statement {
            Statement::Update(update) if is_on() && !update.has_limit() => {
                (&update.table, stoa_sql::bind_update(update, &view())?)
            }
            Statement::Delete(delete) if is_on() && !delete.has_limit() => {
                (&delete.table, stoa_sql::bind_delete(delete, &view())?)
            }
            _ => return Ok(()),
        };
        let (def, query) = (self.names().described(table)?, self.physical(query)?);
        let is_target = |scan: &&Scan| scan.columns.iter().any(|column| column.ordinal == ROW_ADDRESS);
        if query.scans().into_iter().filter(is_target).all(|scan| uses_key(&query, scan, &def)) {
            return Ok(());
        }
        let message = "You are using safe update mode and you tried to update a table without a WHERE that uses a KEY column";
        Err(Error::Known(Cause::UnsafeUpdate, message.to_owned()))
    }
}

/// Whether a filter or a join restricts the first column of a key or index.
fn uses_key(query: &Query, scan: &Scan, def: &TableDef) -> bool {
    let keys = def.unique_keys.iter().map(|key| &key.columns).chain(def.indexes().iter().map(|index| &index.columns));
    let leading: Vec<u32> = keys.chain([&def.sort_key, &def.shard_key]).filter_map(|key| key.first().copied()).collect();
    let read = scan.columns.iter().chain(&scan.filter_columns);
    let keys: Vec<ColumnId> = read.filter(|column| leading.contains(&column.ordinal)).map(|column| column.field.id).collect();
    let mut found = scan.filters.iter().any(|filter| restricts(filter, &keys));
    query.root.walk(&mut |plan| {
        if let Node::Join(join) | Node::AsofJoin(join) = &plan.node
            && matches!(join.kind, JoinKind::Inner | JoinKind::LeftSemi | JoinKind::RightSemi)
        {
            found |= join.on.iter().any(|(left, right)| is_key(left, &keys) || is_key(right, &keys));
        }
    });
    found
}

fn is_key(value: &Expr, keys: &[ColumnId]) -> bool {
    match value.as_collation_key().map_or(value, |(text, _)| text) {
        Expr::Cast { input, .. } => is_key(input, keys),
        other => other.as_column().is_some_and(|id| keys.contains(&id)),
    }
}

/// Whether a condition selects ranges of keys.
fn restricts(condition: &Expr, keys: &[ColumnId]) -> bool {
    match condition {
        Expr::Binary { op: BinaryOp::And, left, right, .. } => restricts(left, keys) || restricts(right, keys),
        Expr::Binary { op: BinaryOp::Or, left, right, .. } => restricts(left, keys) && restricts(right, keys),
        Expr::Binary { op, left, right, .. } => {
            op.mirrored().is_some()
                && [(left, right), (right, left)].into_iter().any(|(key, bound)| is_key(key, keys) && bound.columns().is_empty())
        }
        Expr::InList { input, .. } | Expr::Unary { op: UnaryOp::IsNull | UnaryOp::IsNotNull, input } => is_key(input, keys),
        Expr::Like { input, pattern, negated: false, .. } => {
            matches!(&**pattern, Expr::Literal(Literal { value: Value::Str(text), .. }) if !text.starts_with(['%', '_']))
                && input.columns().iter().all(|id| keys.contains(id))
        }
        _ => false,
    }
}
