//! Row orders that standard SQL leaves open, but that follow from MySQL's execution and that applications rely on.
//!
//! MySQL's JSON_ARRAYAGG has no ORDER BY. So Drizzle, for one, writes
//! `SELECT json_arrayagg(v) FROM (SELECT *, row_number() OVER (ORDER BY v) FROM t LIMIT 2) x`, and expects the two least values in order.

use sqlparser::ast::{Expr as Ast, OrderByOptions, Select, SelectItem, TableFactor};
use stoa_plan::internal::exposed_order;
use stoa_plan::{JoinKind, Node, Plan, SortKey};

use crate::SqlError;
use crate::bind::Queries;
use crate::bind::order::Rows;
use crate::bind::select::Bound;

impl Queries<'_, '_> {
    /// Makes the order of a sole window the ORDER BY of a query with LIMIT, or of a derived table, that has none.
    pub(in crate::bind) fn order_by_window(&mut self, select: &Select, bound: &mut Bound, rows: &Rows) -> Result<(), SqlError> {
        let Some((window, others)) = bound.windows.split_first() else { return Ok(()) };
        if !self.settings.dialect.is_mysql()
            || !bound.order_by.is_empty()
            || select.distinct.is_some()
            || window.order_by.is_empty()
            || others.iter().any(|other| other.partition_by != window.partition_by || other.order_by != window.order_by)
        {
            return Ok(());
        }
        // A named rank within partitions serves a filter, which should not pay for a global sort.
        let is_unnamed = |item: &SelectItem| matches!(item, SelectItem::UnnamedExpr(Ast::Function(call)) if call.over.is_some());
        let orders_table = self.scopes.in_from && (window.partition_by.is_empty() || select.projection.iter().any(is_unnamed));
        if !orders_table && *rows == Rows::default() {
            return Ok(());
        }
        let partitions =
            window.partition_by.iter().map(|key| self.conversions().sort_key(key.clone(), &OrderByOptions::default()));
        let keys: Vec<SortKey> = partitions.chain(window.order_by.iter().cloned()).collect();
        for key in keys {
            bound.order_by.push(SortKey { expr: self.functions().copied(&key.expr)?, ..key });
        }
        Ok(())
    }
}

/// The order of the derived table with which a FROM begins. `plan` is that of the FROM, and gets the columns of the keys.
pub(in crate::bind) fn order_of_source(select: &Select, mut plan: &mut Plan) -> Vec<SortKey> {
    if !select.from.first().is_some_and(|table| matches!(table.relation, TableFactor::Derived { .. })) {
        return vec![];
    }
    while matches!(&plan.node, Node::Join(join) if matches!(join.kind, JoinKind::Inner | JoinKind::Left)) {
        let Node::Join(join) = &mut plan.node else { return vec![] };
        plan = &mut join.left;
    }
    exposed_order(plan)
}
