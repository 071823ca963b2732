//! The new column values that the clauses of MERGE compute.

use sqlparser::ast::{MergeAction, MergeInsertExpr, MergeInsertKind};
use stoa_error::Cause;
use stoa_plan::{DataType, Expr, Field, Plan};

use crate::SqlError;
use crate::bind::changes::guard::Guard;
use crate::bind::changes::insert::{default, targets};
use crate::bind::changes::{Change, defaults};
use crate::bind::mysql::{assigned_year, year_targets};
use crate::bind::scope::Clause;
use crate::bind::{Conversions, Plans, Queries, Relation, column, extended, project};

impl Queries<'_, '_> {
    /// The columns of the table as a clause writes them, or none for DELETE. Closes the scope of the clause.
    ///
    /// The caller must guard the results, which may be assignment casts.
    pub(super) fn step_values(
        &mut self,
        change: &Change<'_>,
        action: &MergeAction,
        plan: Plan,
        guard: &Guard,
    ) -> Result<(Plan, Vec<Expr>), SqlError> {
        let bound = self.bounded_plan(
            |bound: &(Plan, Vec<Expr>)| &bound.0,
            |binder| match action {
                MergeAction::Update(update) => {
                    let mut assignments = update.assignments.clone();
                    defaults::in_assignments(&mut assignments, change.alias, change.info)?;
                    let (plan, items) = binder.updated_values(change, plan, &change.assigned(&assignments)?, false, guard)?;
                    let new =
                        binder.plans().guarded_columns(plan, items.into_iter().skip(1).map(|item| item.value).collect(), guard);
                    let row = new
                        .columns
                        .iter()
                        .zip(&change.info.columns)
                        .map(|(new, own)| binder.conversions().assignment_cast(new, own.ty));
                    Ok((new.plan, row.collect()))
                }
                MergeAction::Delete { .. } => Ok((plan, vec![])),
                MergeAction::Insert(insert) => binder.inserted_values(change, insert, plan, guard),
            },
        );
        self.scopes.pop();
        bound
    }

    fn inserted_values(
        &mut self,
        change: &Change<'_>,
        insert: &MergeInsertExpr,
        plan: Plan,
        guard: &Guard,
    ) -> Result<(Plan, Vec<Expr>), SqlError> {
        let place = insert.insert_token.0.span.start;
        let MergeInsertKind::Values(values) = &insert.kind else {
            let message = "INSERT ROW is not supported in MERGE: use VALUES with the columns";
            return Err(SqlError::at(message, place).because(Cause::NotSupported));
        };
        if insert.insert_predicate.is_some() {
            let message = "WHERE in a MERGE clause is not supported: use AND condition after MATCHED";
            return Err(SqlError::at(message, place).because(Cause::NotSupported));
        }
        let [row] = &values.rows[..] else { return Err(SqlError::at("INSERT in MERGE requires exactly one row", place)) };
        let (mut row, targets) = (row.content.clone(), targets(change.info, &insert.columns)?);
        if row.len() != targets.len() {
            let message = format!("INSERT has {} target columns, but its query returns {}", targets.len(), row.len());
            return Err(SqlError::at(message, place).because(Cause::ValueCount));
        }
        defaults::in_row(&mut row, &insert.columns, change.info)?;
        self.scopes.current()?.clause = Clause::Items;
        let assigns = self.begin_assignments(row.iter())?;
        let mut values = Vec::with_capacity(row.len());
        for (written, is_year) in row.iter().zip(year_targets(change.catalog, change.info, &targets)) {
            let value = self.expressions().item(written)?;
            values.push(if is_year { assigned_year(value) } else { value });
        }
        let plan = self.with_value_inputs(plan, guard).map_err(|error| error.placed(place))?;
        let types: Vec<DataType> = targets.iter().map(|at| change.info.columns[*at].ty).collect();
        let given = self.plans().guarded_columns(plan, values, guard);
        if assigns {
            self.end_assignments(&given.plan)?;
        }
        let given = self.plans().without_inferred_types(given, &types);
        let row = change.info.columns.iter().enumerate().map(|(at, own)| match targets.iter().position(|target| *target == at) {
            Some(from) => Ok(self.conversions().assignment_cast(&given.columns[from], own.ty)),
            None => default(own),
        });
        let row = row.collect::<Result<_, _>>()?;
        Ok((given.plan, row))
    }

    /// Adds the subqueries, windows and set-returning functions that inserted values read.
    fn with_value_inputs(&mut self, plan: Plan, guard: &Guard) -> Result<Plan, SqlError> {
        let scope = self.scopes.current()?;
        if !scope.aggregates.is_empty() || !scope.groupings.is_empty() || !scope.row_markers.is_empty() {
            return Err(SqlError::unsupported("an aggregate in the VALUES of MERGE"));
        }
        let (waiting, mut windows) = (std::mem::take(&mut scope.waiting), std::mem::take(&mut scope.windows));
        for window in &mut windows {
            window.expressions_mut().for_each(|expr| guard.protect(expr));
            window.partition_by.extend(guard.0.clone());
        }
        let plan = self.plans().with_guarded(plan, waiting, guard);
        let plan = self.plans().with_windows(plan, windows);
        self.with_set_functions(plan, guard)
    }
}

impl Plans<'_, '_> {
    /// Makes values columns of a plan, beside those that later steps read.
    fn guarded_columns(&mut self, plan: Plan, values: Vec<Expr>, guard: &Guard) -> Relation {
        let mut exprs = vec![];
        for mut value in values {
            let field = self.columns.field("value", value.data_type(), guard.0.is_some() || self.columns.is_nullable(&value));
            self.columns.note_value(&field, &value, self.settings.dialect);
            guard.protect(&mut value);
            exprs.push((field, value));
        }
        let columns = exprs.iter().map(|(field, _)| field.clone()).collect();
        Relation { plan: extended(plan, exprs), columns }
    }

    /// Projects the `first` columns and then a row of the table.
    pub(super) fn step_output(&mut self, change: &Change<'_>, plan: Plan, first: Vec<(&str, Expr)>, row: Vec<Expr>) -> Relation {
        let row = change.info.columns.iter().map(|own| own.name.as_str()).zip(row);
        let exprs: Vec<_> = first.into_iter().chain(row).map(|(name, value)| (self.field_of(name, &value), value)).collect();
        let columns = exprs.iter().map(|(field, _)| field.clone()).collect();
        Relation { plan: project(plan, exprs), columns }
    }
}

impl Conversions<'_> {
    fn assignment_cast(&self, value: &Field, ty: DataType) -> Expr {
        if value.ty == ty { column(value) } else { self.stored_later(column(value), ty) }
    }
}

/// A column of the table, from the guard and the value of each step that writes it. `None` if all steps delete.
pub(super) fn by_step(branches: Vec<(Expr, Expr)>) -> Option<Expr> {
    Some(match &branches[..] {
        [(_, value @ Expr::Column(..))] => value.clone(),
        _ => Expr::Case { ty: branches.first()?.1.data_type(), branches, otherwise: None },
    })
}
