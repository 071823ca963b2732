//! SET: the new values of the rows that a statement updates.
//!
//! WHERE, ORDER BY and LIMIT select among the old rows. Assignments read the old row too, except in MySQL's single-table statements, where
//! each one reads the values that the assignments before it have stored.

use sqlparser::ast::{Expr as Ast, Query, SetExpr};
use stoa_plan::functions::{Function, TimeFunction};
use stoa_plan::unnest::free_columns;
use stoa_plan::{BinaryOp, ColumnId, Expr, Field, Plan};

use super::{Change, ON_UPDATE, ROW_COLUMN, quoted};
use crate::SqlError;
use crate::bind::cases::chosen;
use crate::bind::operators::balanced;
use crate::bind::scope::{Clause, Scope};
use crate::bind::select::Item;
use crate::bind::{Binder, Relation, boolean, column, extended, order, placed};

/// The most assignments that read an earlier one. Each adds a level to the plan.
const MAX_DEPENDENT: usize = 100;

impl Binder<'_> {
    /// The address and the new columns of the rows that `query` selects. `assigned` has the ordinals and values of SET.
    pub(super) fn updated_rows(
        &mut self,
        change: &Change<'_>,
        query: &Query,
        assigned: &[(usize, &Ast)],
        in_order: bool,
    ) -> Result<Relation, SqlError> {
        let plan = self.rows_to_update(query)?;
        self.scope()?.clause = Clause::Items;
        let columns = &change.info.columns;
        let mut current = |name: &str| self.name(&[change.alias.clone(), quoted(name)]);
        let mut items = vec![Item::of_column(ROW_COLUMN.to_owned(), current(ROW_COLUMN)?)];
        let old = columns.iter().map(|column| current(&column.name)).collect::<Result<Vec<_>, _>>()?;
        let mut new = old.clone();
        let plan = self.assign(plan, &mut new, assigned, in_order)?;
        for (at, column) in columns.iter().enumerate() {
            let is_automatic = column.expression.as_ref().is_some_and(|text| text.ends_with(ON_UPDATE));
            let value = match is_automatic && assigned.iter().all(|(own, _)| *own != at) {
                true => self.time_of_update(&old[at], assigned.iter().map(|(own, _)| (&old[*own], &new[*own])))?,
                false => new[at].clone(),
            };
            items.push(Item::of_column(column.name.clone(), value));
        }
        self.scopes.pop();
        Ok(self.projected(plan, items))
    }

    /// Binds all of a query but its SELECT list, and leaves its scope open.
    fn rows_to_update(&mut self, query: &Query) -> Result<Plan, SqlError> {
        let SetExpr::Select(select) = &*query.body else { return Err(SqlError::new("expected SELECT")) };
        if let Some(with) = &query.with {
            self.define(with, query);
        }
        let rows = self.rows_of_query(query)?;
        let source = self.from(&select.from)?;
        self.scopes.push(Scope::new(source.columns, Clause::Rows("WHERE")));
        let mut plan = source.plan;
        if let Some(condition) = &select.selection {
            plan = self.restricted(plan, condition)?;
        }
        self.scope()?.clause = Clause::Rows("ORDER BY");
        let mut keys = vec![];
        for key in &*order::keys(query.order_by.as_ref()) {
            if order::position(&key.expr).is_some() {
                return Err(placed(SqlError::unsupported("a column position in the ORDER BY of an UPDATE"), &key.expr));
            }
            let value = self.sorted_by(&key.expr, Self::value)?;
            keys.push(self.sort_key(value, &key.options));
        }
        let waiting = std::mem::take(&mut self.scope()?.waiting);
        let plan = self.with_waiting(plan, waiting);
        Ok(self.sorted(plan, keys, rows))
    }

    /// Replaces the assigned values of a row. Returns the plan that they read.
    fn assign(&mut self, mut plan: Plan, row: &mut [Expr], assigned: &[(usize, &Ast)], in_order: bool) -> Result<Plan, SqlError> {
        // Stored values become columns of the plan only when a later assignment reads them.
        let mut unread: Vec<(usize, Field)> = vec![];
        let mut dependent = 0;
        for &(at, written) in assigned {
            let value = self.item(written)?;
            let scope = self.scope()?;
            if !scope.aggregates.is_empty() || !scope.windows.is_empty() || !scope.groupings.is_empty() {
                return Err(placed(SqlError::unsupported("an aggregate or window function in SET"), written));
            }
            let waiting = std::mem::take(&mut scope.waiting);
            let mut read: Vec<ColumnId> = value.columns();
            for subquery in &waiting {
                read.extend(free_columns(&subquery.plan));
                read.extend(subquery.on.iter().flat_map(|(outer, _)| outer.columns()));
            }
            let stored = unread.extract_if(.., |(_, field)| read.contains(&field.id)).map(|(at, field)| {
                let value = self.as_shown(std::mem::replace(&mut row[at], column(&field)));
                (field.clone(), self.stored_later(value, field.ty))
            });
            let stored: Vec<(Field, Expr)> = stored.collect();
            dependent += usize::from(!stored.is_empty());
            if dependent > MAX_DEPENDENT {
                return Err(placed(SqlError::new(format!("more than {MAX_DEPENDENT} assignments read an earlier one")), written));
            }
            plan = self.with_waiting(extended(plan, stored), waiting);
            let old = std::mem::replace(&mut row[at], value);
            if in_order {
                let field = self.field("assigned", old.data_type(), true);
                self.note_value(&field, &old);
                self.scope()?.reassign(&old, &column(&field));
                unread.push((at, field));
            }
        }
        let generated = std::mem::take(&mut self.scope()?.generated);
        self.with_generated(plan, generated)
    }

    /// ON UPDATE CURRENT_TIMESTAMP: the current time if any pair of an old and a new value differs, otherwise `unchanged`.
    fn time_of_update<'e>(
        &mut self,
        unchanged: &Expr,
        pairs: impl Iterator<Item = (&'e Expr, &'e Expr)>,
    ) -> Result<Expr, SqlError> {
        let differences = pairs.map(|(old, new)| {
            let stored = self.stored_later(self.as_shown(new.clone()), old.data_type());
            self.compared(BinaryOp::IsDistinctFrom, old.clone(), stored)
        });
        let changed = balanced(BinaryOp::Or, differences.collect::<Result<_, _>>()?).unwrap_or_else(|| boolean(false));
        let now = self.call(Function::Time(TimeFunction::Now), vec![])?;
        chosen(vec![changed], vec![self.stored_later(now, unchanged.data_type()), unchanged.clone()])
    }
}
