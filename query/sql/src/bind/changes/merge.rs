//! MERGE: one join of the table and the source, so that the source is evaluated once.
//!
//! A clause that changes rows is a *step*. With several steps, each joined row is tagged with its step, and the values of a step are
//! [guarded](super::guard) by that tag.

mod values;

use sqlparser::ast::{
    Expr as Written, JoinConstraint, JoinOperator, Merge as MergeAst, MergeAction, MergeClause, MergeClauseKind, SetExpr,
    Statement as Ast, TableWithJoins,
};
use stoa_plan::names::TableName;
use stoa_plan::{BinaryOp, DataType, Expr, Plan, Query, UnaryOp, barrier};

use super::guard::{Guard, equals};
use super::{Change, First, ROW_COLUMN, TARGET, changed_table, quoted, select, statement};
use crate::bind::cases::chosen;
use crate::bind::column_privileges::may_read_target;
use crate::bind::join::Joined;
use crate::bind::operators::balanced;
use crate::bind::scope::{Clause, Scope, Visible};
use crate::bind::{Queries, Relation, boolean, column, extended, filter, integer, null};
use crate::parse::target::Target;
use crate::rewrite::dml::does_nothing;
use crate::{Catalog, Merge, SqlError};

/// What a step of MERGE does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StepKind {
    /// Its rows have an address and the columns of the table.
    Update,
    /// Its rows have an address.
    Delete,
    /// Its rows have the columns of the table.
    Insert,
}

/// A bound MERGE.
#[derive(Debug)]
pub struct BoundMerge {
    /// In the order of the clauses.
    pub steps: Vec<StepKind>,
    /// The rows of the only step, or the [tagged rows](stoa_plan::write::internal) of several.
    pub query: Query,
}

/// Binds all steps of a MERGE, or `only` one of them. `None` if there is no such step.
///
/// # Errors
/// If the statement is invalid.
pub fn bind_merge_steps(merge: &Merge, only: Option<usize>, catalog: &dyn Catalog) -> Result<Option<BoundMerge>, SqlError> {
    merge.source.bound(|| {
        let (Ast::Merge(ast), with) = statement(&merge.source)? else { return Err(SqlError::new("expected MERGE")) };
        let target = Target::of_merge(&ast)?;
        let info = changed_table(&merge.table, &merge.source, catalog)?;
        may_read_target(catalog, &merge.table)?;
        check_reachable(&ast.clauses)?;
        let all = ast.clauses.iter().enumerate().filter_map(|(at, clause)| Some((at, step_kind(clause)?)));
        let (acting, steps): (Vec<usize>, Vec<StepKind>) =
            all.skip(only.unwrap_or(0)).take(only.map_or(usize::MAX, |_| 1)).unzip();
        if steps.is_empty() {
            return Ok(None);
        }
        let (alias, dialect) = (target.alias.clone(), merge.source.dialect());
        let change = Change {
            info: &info,
            alias: &alias,
            catalog,
            dialect,
            table: TARGET,
            with,
            first: First::default(),
            literals: Some(&merge.source),
        };
        let mut binder = change.binder();
        binder.variables.is_nested = true;
        if let Some(with) = &change.with {
            let mut whole = change.with_clauses(select(vec![], vec![], None)?);
            *whole.body = SetExpr::Merge(Ast::Merge(ast.clone()));
            binder.scopes.define(with, &whole);
        }
        let clauses = Clauses { ast: &ast, change: &change, acting };
        binder.scopes.in_from = true;
        let (plan, sides) = clauses.join(&mut binder.queries(), target, TableName::decode(&merge.table).database)?;
        binder.scopes.in_from = false;
        let relation = binder.queries().bounded_plan(
            |relation: &Relation| &relation.plan,
            |binder| match clauses.acting[..] {
                [at] => clauses.single_step(binder, plan, &sides, at),
                _ => clauses.tagged_steps(binder, plan, &sides),
            },
        )?;
        Ok(Some(BoundMerge { steps, query: binder.finish(relation)?.0 }))
    })
}

struct Clauses<'a> {
    ast: &'a MergeAst,
    change: &'a Change<'a>,
    /// The position of each step among the clauses.
    acting: Vec<usize>,
}

/// The columns of the join.
struct Sides {
    target: Vec<Visible>,
    source: Vec<Visible>,
    /// If the join pads the target, a value that is NULL in exactly those rows.
    target_marker: Option<Expr>,
    /// The same for the source.
    source_marker: Option<Expr>,
}

impl Sides {
    /// The names that a clause sees.
    fn scope(&self, rows: MergeClauseKind) -> Scope {
        let target = self.target.iter().filter(|_| rows != MergeClauseKind::NotMatched);
        let source = self.source.iter().filter(|_| rows != MergeClauseKind::NotMatchedBySource);
        Scope::new(target.chain(source).cloned().collect(), Clause::Rows("WHEN"))
    }

    /// Selects the rows that a clause is for.
    fn guard(&self, rows: MergeClauseKind) -> Guard {
        let test = |marker: &Option<Expr>, padded| {
            let op = if rows == padded { UnaryOp::IsNull } else { UnaryOp::IsNotNull };
            marker.clone().map(|marker| Expr::Unary { op, input: Box::new(marker) })
        };
        let target = test(&self.target_marker, MergeClauseKind::NotMatched);
        let source = test(&self.source_marker, MergeClauseKind::NotMatchedBySource);
        Guard(balanced(BinaryOp::And, target.into_iter().chain(source).collect()))
    }
}

const ALL_ROWS: [MergeClauseKind; 3] =
    [MergeClauseKind::Matched, MergeClauseKind::NotMatched, MergeClauseKind::NotMatchedBySource];

impl Clauses<'_> {
    fn acts_on(&self, rows: MergeClauseKind) -> bool {
        self.acting.iter().any(|at| rows_of(&self.ast.clauses[*at]) == rows)
    }

    /// The smallest join that has the rows of all steps. `database` qualifies the target.
    fn join(&self, binder: &mut Queries<'_, '_>, target: Target, database: Option<&str>) -> Result<(Plan, Sides), SqlError> {
        let mut target = binder.from(&target.replaced_by(&quoted(TARGET)))?;
        target.columns.iter_mut().for_each(|column| column.database = database.map(str::to_owned));
        let [matched, source_only, target_only] = ALL_ROWS.map(|rows| self.acts_on(rows));
        let item = TableWithJoins { relation: self.ast.source.clone(), joins: vec![] };
        // A source row without a partner has no target row to read.
        let source = if source_only { binder.from(&[item]) } else { binder.item_after(&target, &item) };
        let mut source = source.map_err(|error| crate::bind::placed(error, &self.ast.source))?;
        let target_marker = address_of(&target.columns).filter(|_| source_only && (matched || target_only));
        let source_marker = (target_only && (matched || source_only)).then(|| {
            let marker = binder.columns.field("row marker", DataType::Bool, true);
            source.plan = extended(source.plan.take(), vec![(marker.clone(), boolean(true))]);
            column(&marker)
        });
        let sides = Sides { target: target.columns.clone(), source: source.columns.clone(), target_marker, source_marker };
        let on = JoinConstraint::On(Written::clone(&self.ast.on));
        let operator = match (matched, source_only, target_only) {
            (_, true, true) => JoinOperator::FullOuter(on),
            (_, false, false) => JoinOperator::Inner(on),
            (true, ..) => JoinOperator::Left(on),
            (false, ..) => JoinOperator::LeftAnti(on),
        };
        let (left, right) = if source_only { (source, target) } else { (target, source) };
        Ok((binder.join(left, right, &Joined::of(&operator)?)?.plan, sides))
    }

    /// Unless an earlier clause competes for its rows, the condition of an only step is a filter, which the optimizer can push down.
    fn single_step(&self, binder: &mut Queries<'_, '_>, mut plan: Plan, sides: &Sides, at: usize) -> Result<Relation, SqlError> {
        let clause = &self.ast.clauses[at];
        let is_first = self.ast.clauses[..at].iter().all(|earlier| rows_of(earlier) != rows_of(clause));
        if !is_first {
            plan = self.tag(binder, barrier::above(plan), sides)?.0;
        }
        binder.scopes.push(sides.scope(rows_of(clause)));
        if let Some(condition) = clause.predicate.as_ref().filter(|_| is_first) {
            plan = binder.restricted(plan, condition)?;
        }
        let (plan, row) = binder.step_values(self.change, &clause.action, plan, &Guard(None))?;
        let address = address_of(&sides.target).filter(|_| !matches!(clause.action, MergeAction::Insert(_)));
        Ok(binder.plans().step_output(self.change, plan, Vec::from_iter(address.map(|address| (ROW_COLUMN, address))), row))
    }

    fn tagged_steps(&self, binder: &mut Queries<'_, '_>, plan: Plan, sides: &Sides) -> Result<Relation, SqlError> {
        // Guards replace any column with NULL.
        binder.columns.pad(&plan.fields());
        let (mut plan, tag) = self.tag(binder, barrier::above(plan), sides)?;
        let mut columns = vec![vec![]; self.change.info.columns.len()];
        for (step, at) in self.acting.iter().enumerate() {
            let (clause, is_own) = (&self.ast.clauses[*at], equals(&tag, step));
            binder.scopes.push(sides.scope(rows_of(clause)));
            let row;
            (plan, row) = binder.step_values(self.change, &clause.action, plan, &Guard(Some(is_own.clone())))?;
            columns.iter_mut().zip(row).for_each(|(branches, value)| branches.push((is_own.clone(), value)));
        }
        let changes_target = self.acts_on(MergeClauseKind::Matched) || self.acts_on(MergeClauseKind::NotMatchedBySource);
        let address = address_of(&sides.target).filter(|_| changes_target).unwrap_or_else(|| null(DataType::UInt64));
        let row = columns.into_iter().filter_map(values::by_step).collect();
        Ok(binder.plans().step_output(self.change, plan, vec![("$step", tag), (ROW_COLUMN, address)], row))
    }

    /// Adds the number of its step to each row, and removes the rows that have none.
    fn tag(&self, binder: &mut Queries<'_, '_>, mut plan: Plan, sides: &Sides) -> Result<(Plan, Expr), SqlError> {
        let (mut tests, mut tags) = (vec![], vec![]);
        for rows in ALL_ROWS.into_iter().filter(|rows| self.acts_on(*rows)) {
            let (guard, mut conditions, mut steps) = (sides.guard(rows), vec![], vec![]);
            for (at, clause) in self.ast.clauses.iter().enumerate().filter(|(_, clause)| rows_of(clause) == rows) {
                binder.scopes.push(sides.scope(rows));
                conditions.push(
                    clause.predicate.as_ref().map_or(Ok(boolean(true)), |written| binder.expressions().condition(written))?,
                );
                let waiting = binder.scopes.pop().map(|scope| scope.waiting).unwrap_or_default();
                plan = guard.last_condition(&mut binder.plans(), plan, &mut conditions, waiting)?;
                steps.push(self.acting.binary_search(&at).map_or(null(DataType::Int64), |step| integer(step as i64)));
            }
            tests.push(guard.0.unwrap_or_else(|| boolean(true)));
            tags.push(chosen(conditions, steps)?);
        }
        let tag = binder.columns.field("step", DataType::Int64, true);
        let plan = extended(plan, vec![(tag.clone(), chosen(tests, tags)?)]);
        Ok((filter(plan, Expr::Unary { op: UnaryOp::IsNotNull, input: Box::new(column(&tag)) }), column(&tag)))
    }
}

fn address_of(target: &[Visible]) -> Option<Expr> {
    target.last().map(|column| column.value.clone())
}

fn check_reachable(clauses: &[MergeClause]) -> Result<(), SqlError> {
    let mut taken = vec![];
    for clause in clauses {
        if taken.contains(&rows_of(clause)) {
            return Err(SqlError::at(
                "unreachable WHEN clause after an unconditional WHEN clause",
                clause.when_token.0.span.start,
            ));
        }
        taken.extend(clause.predicate.is_none().then(|| rows_of(clause)));
    }
    Ok(())
}

/// `None` for DO NOTHING.
fn step_kind(clause: &MergeClause) -> Option<StepKind> {
    match &clause.action {
        action if does_nothing(action) => None,
        MergeAction::Update(_) => Some(StepKind::Update),
        MergeAction::Delete { .. } => Some(StepKind::Delete),
        MergeAction::Insert(_) => Some(StepKind::Insert),
    }
}

/// Which rows a clause is for.
fn rows_of(clause: &MergeClause) -> MergeClauseKind {
    match clause.clause_kind {
        MergeClauseKind::NotMatchedByTarget => MergeClauseKind::NotMatched,
        kind => kind,
    }
}
