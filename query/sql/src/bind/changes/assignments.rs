//! SET: the new values of the rows that a statement updates.
//!
//! WHERE, ORDER BY and LIMIT select among the old rows. Assignments read the old row too, except in MySQL's single-table statements, where
//! each one reads the values that the assignments before it have stored.

use sqlparser::ast::{Expr as Ast, Ident, Query, SetExpr, Value};
use stoa_functions::internal::mysql::is_year;
use stoa_plan::functions::{Function, NestedFunction};
use stoa_plan::unnest::free_columns;
use stoa_plan::{BinaryOp, ColumnId, DataType, Expr, Field, Plan};

use super::declared::as_declared;
use super::guard::Guard;
use super::{ADDRESS, Change, ROW_COLUMN, quoted};
use crate::bind::access::missing_field;
use crate::bind::cases::chosen;
use crate::bind::mysql::assigned_year;
use crate::bind::operators::balanced;
use crate::bind::scope::{Clause, Scope};
use crate::bind::select::Item;
use crate::bind::table_functions::unnest::fields_of;
use crate::bind::{Expressions, Functions, Queries, Relation, boolean, column, extended, order, placed};
use crate::dialect::StoredSql;
use crate::{Dialect, SqlError};

/// The most assignments that read an earlier one. Each adds a level to the plan.
const MAX_DEPENDENT: usize = 100;

/// One assignment of SET.
pub(super) struct Assigned<'a> {
    /// The ordinal of the column.
    pub(super) column: usize,
    /// The path to a struct field; empty for the whole column.
    pub(super) fields: Vec<&'a Ident>,
    pub(super) value: &'a Ast,
}

impl Queries<'_, '_> {
    /// The address and the new columns of the rows that `query` selects.
    pub(super) fn updated_rows(
        &mut self,
        change: &Change<'_>,
        query: &Query,
        assigned: &[Assigned<'_>],
        in_order: bool,
    ) -> Result<Relation, SqlError> {
        self.variables.is_nested = true;
        self.variables.in_upsert = change.table == super::DUPLICATES;
        let plan = self.rows_to_update(query)?;
        let (plan, items) = self.updated_values(change, plan, assigned, in_order, &Guard(None))?;
        self.scopes.pop();
        let relation = self.plans().projected(plan, items);
        Ok(self.plans().with_exact_quotients(relation))
    }

    /// The address and the new columns of the rows of the open scope, with the plan that they read.
    pub(super) fn updated_values(
        &mut self,
        change: &Change<'_>,
        plan: Plan,
        assigned: &[Assigned<'_>],
        in_order: bool,
        guard: &Guard,
    ) -> Result<(Plan, Vec<Item>), SqlError> {
        self.scopes.current()?.clause = Clause::Items;
        let assigns = self.begin_assignments(assigned.iter().map(|set| set.value))?;
        let columns = &change.info.columns;
        // The old values are only carried over, which needs no privilege on their columns.
        let denied = std::mem::take(&mut self.columns.denied);
        let mut current = |name: &str| self.expressions().name(&[change.alias.clone(), quoted(name)]);
        let mut items = vec![Item::of_column(ROW_COLUMN.to_owned(), current(ADDRESS)?)];
        let old = columns.iter().map(|column| current(&column.name)).collect::<Result<Vec<_>, _>>()?;
        self.columns.denied = denied;
        let mut new = old.clone();
        let mut declared = change.catalog.declared_types(&change.info.name);
        declared.resize(columns.len(), String::new());
        let plan = self.assign(plan, &mut new, &declared, assigned, in_order, guard)?;
        for (at, column) in columns.iter().enumerate() {
            let is_automatic = column.expression.as_ref().is_some_and(|text| StoredSql::decode(text).on_update);
            let value = match is_automatic && assigned.iter().all(|set| set.column != at) {
                true => {
                    let now = self.current_time(&old[at])?;
                    self.functions().time_of_update(
                        now,
                        &old[at],
                        assigned.iter().map(|set| (&old[set.column], &new[set.column], &*declared[set.column])),
                    )?
                }
                false => new[at].clone(),
            };
            items.push(Item::of_column(column.name.clone(), value));
        }
        if assigns {
            self.end_assignments(&plan)?;
        }
        Ok((plan, items))
    }

    /// Binds all of a query but its SELECT list, and leaves its scope open.
    fn rows_to_update(&mut self, query: &Query) -> Result<Plan, SqlError> {
        let SetExpr::Select(select) = &*query.body else { return Err(SqlError::new("expected SELECT")) };
        if let Some(with) = &query.with {
            self.scopes.define(with, query);
        }
        let rows = self.rows_of_query(query)?;
        let source = self.from(&select.from)?;
        self.scopes.push(Scope::new(source.columns, Clause::Rows("WHERE")));
        let mut plan = source.plan;
        if let Some(condition) = &select.selection {
            plan = self.restricted(plan, condition)?;
        }
        self.scopes.current()?.clause = Clause::Rows("ORDER BY");
        let mut keys = vec![];
        for key in &*order::keys(query.order_by.as_ref()) {
            if order::position(&key.expr).is_some() {
                return Err(placed(SqlError::unsupported("a column position in the ORDER BY of an UPDATE"), &key.expr));
            }
            let value = self.expressions().sorted_by(&key.expr, Expressions::value)?;
            keys.push(self.conversions().sort_key(value, &key.options));
        }
        let waiting = std::mem::take(&mut self.scopes.current()?.waiting);
        let plan = self.plans().with_waiting(plan, waiting);
        Ok(self.plans().sorted(plan, keys, rows))
    }

    /// Replaces the assigned values of a row. Returns the plan that they read.
    fn assign(
        &mut self,
        mut plan: Plan,
        row: &mut [Expr],
        declared: &[String],
        assigned: &[Assigned<'_>],
        in_order: bool,
        guard: &Guard,
    ) -> Result<Plan, SqlError> {
        // Stored values become columns of the plan only when a later assignment reads them.
        let mut unread: Vec<(usize, Field)> = vec![];
        let mut dependent = 0;
        // Values with user variables are computed in the order of SET.
        let mut ordered = vec![];
        let years = Vec::from_iter(row.iter().zip(declared).map(|(old, own)| is_year(&old.data_type().to_arrow(), own)));
        for &Assigned { column: at, ref fields, value: written } in assigned {
            let mut value = self.expressions().assigning(Some(row[at].data_type()), |own| own.item(written))?;
            if self.settings.dialect.is_mysql() {
                value = crate::bind::numbered::assigned(value, row[at].data_type());
                value = self.conversions().assigned_bits(value, row[at].data_type())?;
            }
            if years[at] {
                value = assigned_year(value);
            }
            if !fields.is_empty() {
                let current =
                    unread.iter().find(|(own, _)| *own == at).map_or_else(|| row[at].clone(), |(_, field)| column(field));
                value = self.functions().with_field(current, fields, value)?;
            }
            let scope = self.scopes.current()?;
            if !scope.aggregates.is_empty() || !scope.windows.is_empty() || !scope.groupings.is_empty() {
                return Err(placed(SqlError::unsupported("an aggregate or window function in SET"), written));
            }
            let waiting = std::mem::take(&mut scope.waiting);
            let mut read: Vec<ColumnId> = value.columns();
            for subquery in &waiting {
                read.extend(free_columns(&subquery.plan));
                read.extend(subquery.on.iter().flat_map(|(outer, _)| outer.columns()));
            }
            let (mut stored, mut normalized) = (vec![], vec![]);
            for (at, mut field) in unread.extract_if(.., |(_, field)| read.contains(&field.id)) {
                let given = self.plans().copy_of(&field, true);
                let seen = as_declared(&mut self.functions(), column(&given), &declared[at])?;
                if seen != column(&given) {
                    normalized.push((std::mem::replace(&mut field, given), seen));
                }
                let value = std::mem::replace(&mut row[at], column(&field));
                stored.push((field.clone(), self.conversions().stored_by_set(value, field.ty)));
            }
            dependent += usize::from(!stored.is_empty());
            if dependent > MAX_DEPENDENT {
                return Err(placed(SqlError::new(format!("more than {MAX_DEPENDENT} assignments read an earlier one")), written));
            }
            if !stored.is_empty() {
                plan = extended(plan, std::mem::take(&mut ordered));
            }
            plan = self.plans().with_guarded(extended(extended(plan, stored), normalized), waiting, guard);
            self.move_if_ordered(&mut value, &mut ordered);
            let old = std::mem::replace(&mut row[at], value);
            if in_order {
                let field = self.columns.field("assigned", old.data_type(), true);
                self.columns.note_value(&field, &old, self.settings.dialect);
                self.scopes.current()?.reassign(&old, &column(&field));
                unread.push((at, field));
            }
        }
        ordered.iter_mut().for_each(|(_, value)| guard.protect(value));
        Ok(extended(self.with_set_functions(plan, guard)?, ordered))
    }
}

impl Queries<'_, '_> {
    /// The current time, truncated to the precision of a column: rounding could give a time in the future.
    fn current_time(&mut self, column: &Expr) -> Result<Expr, SqlError> {
        let digits = self.columns.second_digits(column, self.settings.dialect).min(6);
        let written = crate::syntax::call("now", vec![Ast::value(Value::Number(digits.to_string(), false))]);
        let dialect = std::mem::replace(&mut self.settings.dialect, Dialect::Stoa);
        let now = self.expressions().expr(&written).map(|now| self.expressions().lifter().session_value(now, &written));
        self.settings.dialect = dialect;
        now
    }
}

impl Functions<'_, '_> {
    /// Replaces the part of `whole` at a path of fields. As in PostgreSQL, a NULL struct becomes one whose other fields are NULL.
    fn with_field(&mut self, whole: Expr, path: &[&Ident], value: Expr) -> Result<Expr, SqlError> {
        const PACK: Function = Function::Nested(NestedFunction::StructPack);
        let ty = whole.data_type();
        let Some((name, rest)) = path.split_first() else {
            return Ok(self.conversions().stored_by_set(value, ty));
        };
        let DataType::Struct(row) = ty else {
            let message = format!("cannot assign to field '{}' of {}: expected a struct", name.value, ty.name());
            return Err(SqlError::of_type(message).placed(name.span.start));
        };
        let at = row.position(&name.value).ok_or_else(|| missing_field(row, &name.value).placed(name.span.start))?;
        let mut args = match whole {
            // An earlier assignment has already expanded the struct.
            Expr::Function { function: PACK, args, .. } => args,
            other => self.budget.charge(row.fields().len(), self.columns).map(|()| fields_of(&other))?,
        };
        args[at] = self.with_field(args[at].clone(), rest, value)?;
        Ok(Expr::Function { function: PACK, args, ty })
    }

    /// ON UPDATE CURRENT_TIMESTAMP: the current time if any old value differs from the new one as its declared type stores it,
    /// otherwise `unchanged`.
    fn time_of_update<'e>(
        &mut self,
        now: Expr,
        unchanged: &Expr,
        values: impl Iterator<Item = (&'e Expr, &'e Expr, &'e str)>,
    ) -> Result<Expr, SqlError> {
        let differences = values.map(|(old, new, declared)| {
            let stored = self.conversions().stored_by_set(new.clone(), old.data_type());
            let stored = as_declared(self, stored, declared)?;
            // A change of case counts, whatever the collation.
            let exact = |value: Expr| {
                if matches!(value.data_type(), DataType::Collated(_)) {
                    crate::bind::literals::cast(value, DataType::Binary)
                } else {
                    Ok(value)
                }
            };
            self.conversions().compared(BinaryOp::IsDistinctFrom, exact(old.clone())?, exact(stored)?)
        });
        let changed = balanced(BinaryOp::Or, differences.collect::<Result<_, _>>()?).unwrap_or_else(|| boolean(false));
        chosen(vec![changed], vec![self.conversions().stored_later(now, unchanged.data_type()), unchanged.clone()])
    }
}
