//! MERGE: each clause is bound as a statement of its own over the join of table and source. All of them read the table as it was.

use sqlparser::ast::{
    Assignment, AssignmentTarget, BinaryOperator, Expr, Join, JoinConstraint, JoinOperator, Merge as MergeAst, MergeAction,
    MergeClause, MergeClauseKind, MergeInsertExpr, MergeInsertKind, SelectItem, Spanned, Statement as Ast, TableFactor,
    TableWithJoins, With,
};
use stoa_error::Cause;
use stoa_plan::optimizer::is_volatile;
use stoa_plan::{ColumnId, Node, Plan, Query};

use super::{Change, First, ROW_COLUMN, TARGET, changed_table, column_item, defaults, quoted, select, statement};
use crate::bind::with::volatile;
use crate::parse::target::Target;
use crate::rewrite::dml::NOTHING;
use crate::{Catalog, Merge, SqlError};

/// What a clause of MERGE does.
#[derive(Clone, Debug, PartialEq)]
pub enum MergeStep {
    /// The plan yields what that of [`crate::bind_update`] does.
    Update(Query),
    /// The plan yields what that of [`crate::bind_delete`] does.
    Delete(Query),
    /// The plan yields what that of [`crate::bind_insert`] does.
    Insert(Query),
}

/// Binds a MERGE. A row of the table that is in the results of the steps more than once has several partners.
///
/// # Errors
/// What is wrong with the statement, with the place where it is known.
pub fn bind_merge(merge: &Merge, catalog: &dyn Catalog) -> Result<Vec<MergeStep>, SqlError> {
    merge.source.bound(|| {
        let (Ast::Merge(ast), with) = statement(&merge.source)? else { return Err(SqlError::new("expected MERGE")) };
        let target = Target::of_merge(&ast)?;
        let info = changed_table(&merge.table, &merge.source, catalog)?;
        catalog.may_read(&merge.table)?;
        check_volatile(&ast, with.as_ref())?;
        let alias = target.alias.clone();
        let dialect = merge.source.dialect();
        let change =
            Change { info: &info, alias: &alias, catalog, dialect, table: TARGET, with, first: First::default(), shape: None };
        let clauses = Clauses { ast: &ast, target: target.replaced_by(&quoted(TARGET)), change };
        let steps = (0..ast.clauses.len()).filter_map(|at| clauses.step(at).transpose());
        let steps = steps.collect::<Result<Vec<MergeStep>, SqlError>>()?;
        // The calls in views and samples are not in the text.
        if steps.len() > 1 && volatile(&ast).is_none() && steps.iter().any(has_volatile_rows) {
            let message = "a volatile view or a sample is not supported in MERGE: store its rows in a table first";
            return Err(SqlError::at(message, ast.source.span().start));
        }
        Ok(steps)
    })
}

/// Whether volatile values decide which rows a step changes, and not just what it writes.
fn has_volatile_rows(step: &MergeStep) -> bool {
    let (MergeStep::Update(query) | MergeStep::Delete(query) | MergeStep::Insert(query)) = step;
    query.plans().into_iter().any(|plan| selects_by_volatile(plan, &mut vec![]))
}

/// Whether a node other than a projection reads a volatile value. `columns` collects the columns that hold such values.
fn selects_by_volatile(plan: &Plan, columns: &mut Vec<ColumnId>) -> bool {
    if plan.inputs().into_iter().any(|input| selects_by_volatile(input, columns)) {
        return true;
    }
    let varies = |expr: &stoa_plan::Expr| is_volatile(expr) || expr.columns().iter().any(|id| columns.contains(id));
    let Node::Project { exprs, .. } = &plan.node else { return plan.expressions().into_iter().any(varies) };
    let found: Vec<ColumnId> = exprs.iter().filter(|(_, value)| varies(value)).map(|(field, _)| field.id).collect();
    columns.extend(found);
    false
}

/// Source and conditions are computed for each clause: they must give the same each time.
fn check_volatile(ast: &MergeAst, with: Option<&With>) -> Result<(), SqlError> {
    let mut conditions = ast.clauses.iter().filter_map(|clause| clause.predicate.as_ref()).chain([&*ast.on]);
    let called = with.and_then(volatile).or_else(|| volatile(&ast.source));
    let called = called.or_else(|| conditions.find_map(volatile));
    match called.filter(|_| ast.clauses.len() > 1) {
        Some(function) => {
            let way_out = "store its rows in a table first";
            let message =
                format!("volatile function {function}() is not supported in the source or a condition of MERGE: {way_out}");
            Err(SqlError::at(message, ast.source.span().start))
        }
        None => Ok(()),
    }
}

struct Clauses<'a> {
    ast: &'a MergeAst,
    /// The table with the addresses of its rows.
    target: Vec<TableWithJoins>,
    change: Change<'a>,
}

impl Clauses<'_> {
    /// The step of a clause; `None` if that does nothing.
    fn step(&self, at: usize) -> Result<Option<MergeStep>, SqlError> {
        let clause = &self.ast.clauses[at];
        let condition = self.condition(at)?;
        let operator = match clause.clause_kind {
            MergeClauseKind::Matched => JoinOperator::Inner,
            _ => JoinOperator::LeftAnti,
        };
        let from = || self.target.iter().map(|table| self.joined(table.clone(), self.ast.source.clone(), operator)).collect();
        Ok(Some(match &clause.action {
            MergeAction::Update(update) if is_nothing(&update.assignments) => return Ok(None),
            MergeAction::Update(update) => {
                MergeStep::Update(self.change.new_rows(from(), update.assignments.clone(), condition)?.0)
            }
            MergeAction::Delete { .. } => {
                let items = vec![column_item(self.change.alias, ROW_COLUMN)];
                let (binder, relation) = self.change.bound(select(items, from(), condition)?)?;
                MergeStep::Delete(binder.finish(relation)?.0)
            }
            MergeAction::Insert(insert) => match self.insert(insert, condition)? {
                Some(query) => MergeStep::Insert(query),
                None => return Ok(None),
            },
        }))
    }

    fn joined(
        &self,
        mut left: TableWithJoins,
        relation: TableFactor,
        operator: fn(JoinConstraint) -> JoinOperator,
    ) -> TableWithJoins {
        let join_operator = operator(JoinConstraint::On(Expr::clone(&self.ast.on)));
        left.joins.push(Join { relation, global: false, join_operator });
        left
    }

    /// The condition of a clause: its own, and that those of no earlier clause for the same rows held.
    fn condition(&self, at: usize) -> Result<Option<Expr>, SqlError> {
        let clause = &self.ast.clauses[at];
        let mut all = clause.predicate.clone().map(nested);
        for earlier in self.ast.clauses[..at].iter().filter(|earlier| rows_of(earlier) == rows_of(clause)) {
            let Some(taken) = &earlier.predicate else {
                let message = "unreachable WHEN clause after an unconditional WHEN clause";
                return Err(SqlError::at(message, clause.when_token.0.span.start));
            };
            let left = Expr::IsNotTrue(Box::new(nested(taken.clone())));
            all = Some(match all {
                Some(all) => nested(Expr::BinaryOp { left: Box::new(all), op: BinaryOperator::And, right: Box::new(left) }),
                None => left,
            });
        }
        Ok(all)
    }

    /// The rows of the source that no row of the table matches, as rows of the table.
    fn insert(&self, insert: &MergeInsertExpr, condition: Option<Expr>) -> Result<Option<Query>, SqlError> {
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
        if let [column] = &insert.columns[..]
            && column.0.last().and_then(|part| part.as_ident()).is_some_and(|column| column.value == NOTHING)
        {
            return Ok(None);
        }
        let mut row = row.content.clone();
        defaults::in_row(&mut row, &insert.columns, self.change.info)?;
        let item = |(at, expr)| SelectItem::ExprWithAlias { expr, alias: quoted(&format!("value {at}")) };
        let source = TableWithJoins { relation: self.ast.source.clone(), joins: vec![] };
        let from = self.joined(source, self.ast.table.clone(), JoinOperator::LeftAnti);
        let mut query = select(row.into_iter().enumerate().map(item).collect(), vec![from], condition)?;
        query.with.clone_from(&self.change.with);
        let mut binder = self.change.binder();
        let relation = binder.rows_for(self.change.info, &insert.columns, &query)?;
        Ok(Some(binder.finish(relation)?.0))
    }
}

/// Which rows a clause is for.
fn rows_of(clause: &MergeClause) -> MergeClauseKind {
    match clause.clause_kind {
        MergeClauseKind::NotMatchedByTarget => MergeClauseKind::NotMatched,
        kind => kind,
    }
}

fn is_nothing(assignments: &[Assignment]) -> bool {
    let [Assignment { target: AssignmentTarget::ColumnName(name), .. }] = assignments else { return false };
    name.0.iter().all(|part| part.as_ident().is_some_and(|column| column.value == NOTHING))
}

fn nested(expr: Expr) -> Expr {
    Expr::Nested(Box::new(expr))
}
