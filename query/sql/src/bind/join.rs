//! Joins: their conditions, and the columns that USING and NATURAL make common.

use sqlparser::ast::{Expr as Ast, Ident, JoinConstraint, JoinOperator, Spanned};
use stoa_error::Cause;
use stoa_plan::functions::Function;
use stoa_plan::internal::into_conjuncts;
use stoa_plan::{BinaryOp, ColumnId, DataType, Expr, Field, Join, JoinKind, Node, Plan, Side};

use super::from::Source;
use super::operators::balanced;
use super::scope::{Clause, Scope, Visible, Waiting, matches};
use super::{Columns, Conversions, Plans, Queries, asof, common_type};
use crate::SqlError;
use crate::error::did_you_mean;
use crate::token::folded;

/// How two tables are joined.
pub(super) struct Joined<'j> {
    pub(super) kind: JoinKind,
    constraint: Constraint<'j>,
    /// It is an ASOF JOIN, which may have a further condition.
    nearest: Option<Option<&'j Ast>>,
}

enum Constraint<'j> {
    None,
    On(&'j Ast),
    Using(Vec<Ident>),
    Natural,
}

impl<'j> Joined<'j> {
    pub(super) fn matches_names(&self) -> bool {
        !matches!(self.constraint, Constraint::On(_) | Constraint::None)
    }

    pub(super) fn cross() -> Joined<'static> {
        Joined { kind: JoinKind::Inner, constraint: Constraint::None, nearest: None }
    }

    pub(super) fn of(operator: &'j JoinOperator) -> Result<Joined<'j>, SqlError> {
        use JoinOperator as O;
        let mut nearest = None;
        let (kind, constraint) = match operator {
            O::Join(on) | O::Inner(on) | O::CrossJoin(on) | O::StraightJoin(on) => (JoinKind::Inner, on),
            O::Left(on) | O::LeftOuter(on) => (JoinKind::Left, on),
            O::Right(on) | O::RightOuter(on) => (JoinKind::Right, on),
            O::FullOuter(on) => (JoinKind::Full, on),
            O::Semi(on) | O::LeftSemi(on) => (JoinKind::LeftSemi, on),
            O::Anti(on) | O::LeftAnti(on) => (JoinKind::LeftAnti, on),
            O::RightSemi(on) => (JoinKind::RightSemi, on),
            O::RightAnti(on) => (JoinKind::RightAnti, on),
            O::CrossApply => return Ok(Joined::cross()),
            O::OuterApply => return Ok(Joined { kind: JoinKind::Left, constraint: Constraint::None, nearest: None }),
            O::AsOf { match_condition, constraint } => {
                let (kind, condition) = asof::written(match_condition);
                nearest = Some(condition);
                (kind, constraint)
            }
            O::ArrayJoin | O::LeftArrayJoin | O::InnerArrayJoin => return Err(SqlError::unsupported("ARRAY JOIN")),
        };
        let constraint = match constraint {
            JoinConstraint::On(on) => Constraint::On(on),
            JoinConstraint::Natural => Constraint::Natural,
            JoinConstraint::None => Constraint::None,
            JoinConstraint::Using(names) => {
                let name = |name: &sqlparser::ast::ObjectName| match &name.0[..] {
                    [part] => part.as_ident().cloned(),
                    _ => None,
                };
                let names: Option<Vec<Ident>> = names.iter().map(name).collect();
                let place = constraint.span().start;
                Constraint::Using(names.ok_or_else(|| SqlError::at("USING requires column names", place))?)
            }
        };
        Ok(Joined { kind, constraint, nearest })
    }

    pub(super) fn is_asof(&self) -> bool {
        self.nearest.is_some()
    }

    /// Whether every pair matches.
    pub(super) fn is_unconditional(&self) -> bool {
        match self.constraint {
            Constraint::None => true,
            Constraint::On(Ast::Value(value)) => value.value == sqlparser::ast::Value::Boolean(true),
            _ => false,
        }
    }
}

impl Queries<'_, '_> {
    pub(super) fn join(&mut self, left: Source, right: Source, how: &Joined<'_>) -> Result<Source, SqlError> {
        refuse_twice(&left.columns, &right.columns)?;
        let names = match &how.constraint {
            Constraint::Using(names) => names.clone(),
            Constraint::Natural => shared_names(&left.columns, &right.columns, self.settings.dialect.is_mysql()),
            _ => vec![],
        };
        let (condition, common, waiting) = match how.constraint {
            Constraint::On(on) => {
                let (condition, waiting) = self.on(&left.columns, &right.columns, on)?;
                (Some(condition), vec![], waiting)
            }
            _ => {
                let (condition, common) = equated(&self.conversions(), &names, &left.columns, &right.columns, how)?;
                (condition, common, vec![])
            }
        };
        if let Some(further) = how.nearest {
            if !waiting.is_empty() {
                return Err(SqlError::unsupported("a subquery in the condition of an ASOF JOIN"));
            }
            return self.asof(left, right, how, (condition, further), (&names, common));
        }
        let sides = (left.plan.fields(), right.plan.fields());
        let plan = self.plans().join_plans(&how.kind, left.plan, right.plan, condition, waiting)?;
        match how.kind {
            JoinKind::Left => self.columns.pad(&sides.1),
            JoinKind::Right => self.columns.pad(&sides.0),
            JoinKind::Full => {
                self.columns.pad(&sides.0);
                self.columns.pad(&sides.1);
            }
            _ => {}
        }
        Ok(Source { plan, columns: visible_after(&how.kind, left.columns, right.columns, &names, common) })
    }

    /// An ASOF JOIN. Of the columns that USING names, the last one decides which row is the nearest, unless a further condition does.
    fn asof(
        &mut self,
        left: Source,
        right: Source,
        how: &Joined<'_>,
        (condition, further): (Option<Expr>, Option<&Ast>),
        (names, common): (&[Ident], Vec<Visible>),
    ) -> Result<Source, SqlError> {
        let mut parts = Vec::from_iter(condition.into_iter().flat_map(into_conjuncts));
        if let Some(further) = further {
            let (further, waiting) = self.on(&left.columns, &right.columns, further)?;
            if !waiting.is_empty() {
                return Err(SqlError::unsupported("a subquery in the condition of an ASOF JOIN"));
            }
            parts.extend(into_conjuncts(further));
        }
        if how.kind == JoinKind::Left {
            self.columns.pad(&right.plan.fields());
        }
        let plan = self.plans().nearest(left.plan, right.plan, &how.kind, parts)?;
        Ok(Source { plan, columns: visible_after(&how.kind, left.columns, right.columns, names, common) })
    }

    /// The condition of an inner join above rows that are joined already.
    pub(super) fn where_joined(&mut self, source: Source, how: &Joined<'_>) -> Result<Source, SqlError> {
        let Constraint::On(on) = how.constraint else { return Ok(source) };
        let (condition, waiting) = self.on(&source.columns, &[], on)?;
        let plan = self.plans().with_waiting(source.plan, waiting);
        Ok(Source { plan: super::filter(plan, condition), columns: source.columns })
    }

    fn on(&mut self, left: &[Visible], right: &[Visible], on: &Ast) -> Result<(Expr, Vec<Waiting>), SqlError> {
        let columns = left.iter().chain(right).cloned().collect();
        self.scopes.push(Scope::new(columns, Clause::Rows("ON")));
        let condition = self.expressions().condition(on).map(|on| super::mysql::checked_filter(self, on));
        let waiting = self.scopes.pop().map(|scope| scope.waiting).unwrap_or_default();
        Ok((condition?, waiting))
    }
}

impl Plans<'_, '_> {
    /// The join of two plans, with the subqueries of its condition.
    fn join_plans(
        &mut self,
        kind: &JoinKind,
        mut left: Plan,
        mut right: Plan,
        condition: Option<Expr>,
        waiting: Vec<Waiting>,
    ) -> Result<Plan, SqlError> {
        let sides = (left.fields(), right.fields());
        let mut above = vec![];
        for waiting in waiting {
            // What only one side is asked for is known before the join.
            match side_of(&waiting, &sides.0, &sides.1) {
                Some(Side::Left) if *kind != JoinKind::Inner => left = self.with_waiting(left, vec![waiting]),
                Some(Side::Right) if *kind != JoinKind::Inner => right = self.with_waiting(right, vec![waiting]),
                _ => above.push(waiting),
            }
        }
        if above.is_empty() {
            return Ok(joined(kind.clone(), left, right, condition));
        }
        let condition = condition.unwrap_or_else(|| super::boolean(true));
        let (kept, padded) = match kind {
            JoinKind::Inner => {
                let pairs = self.with_waiting(joined(JoinKind::Inner, left, right, None), above);
                return Ok(super::filter(pairs, condition));
            }
            JoinKind::Left => (left, right),
            JoinKind::Right => (right, left),
            _ => return Err(SqlError::unsupported("a subquery in a FULL join condition that references both sides")),
        };
        // The rows of the other side that match a row: a dependent join.
        let matches = super::filter(self.with_waiting(padded, above), condition);
        Ok(joined(JoinKind::Left, kept, matches, None))
    }
}

fn refuse_twice(left: &[Visible], right: &[Visible]) -> Result<(), SqlError> {
    let mut seen = None;
    for column in right {
        let Some(table) = &column.table else { continue };
        if seen == Some((table, &column.database)) {
            continue;
        }
        seen = Some((table, &column.database));
        if left.iter().any(|other| other.table.as_ref() == Some(table) && other.database == column.database) {
            return Err(SqlError::new(format!("table name '{table}' is specified more than once: use an alias")));
        }
    }
    Ok(())
}

/// The side whose columns alone a subquery needs.
fn side_of(waiting: &Waiting, left: &[Field], right: &[Field]) -> Option<Side> {
    let mut read: Vec<ColumnId> = stoa_plan::unnest::free_columns(&waiting.plan);
    read.extend(waiting.on.iter().flat_map(|(outer, _)| outer.columns()));
    let any = |side: &[Field]| side.iter().any(|field| read.contains(&field.id));
    match (any(left), any(right)) {
        (true, true) => None,
        (_, false) => Some(Side::Left),
        (false, true) => Some(Side::Right),
    }
}

/// A join with its equalities apart from the rest of the condition.
fn joined(kind: JoinKind, left: Plan, right: Plan, condition: Option<Expr>) -> Plan {
    let (ours, theirs) = (left.fields(), right.fields());
    let (mut on, mut rest) = (vec![], vec![]);
    for part in condition.into_iter().flat_map(into_conjuncts) {
        match pair(&part, &ours, &theirs) {
            Some(pair) => on.push(pair),
            None => rest.push(part),
        }
    }
    let residual = balanced(BinaryOp::And, rest);
    let join = Join { kind, left, right, on, null_equals_null: false, residual, build: Side::Right, publishes: vec![] };
    Plan::new(Node::Join(Box::new(join)))
}

/// The sides of an equality of which one reads the left input alone and the other the right one.
pub(super) fn pair(part: &Expr, left: &[Field], right: &[Field]) -> Option<(Expr, Expr)> {
    let Expr::Binary { op: BinaryOp::Eq, left: a, right: b, .. } = part else { return None };
    if a.data_type() != b.data_type() {
        return None;
    }
    if a.reads_only(left) && b.reads_only(right) {
        return Some(((**a).clone(), (**b).clone()));
    }
    (a.reads_only(right) && b.reads_only(left)).then(|| ((**b).clone(), (**a).clone()))
}

/// The names that both sides have, in the order of the left one.
fn shared_names(left: &[Visible], right: &[Visible], ignores_case: bool) -> Vec<Ident> {
    let mut names: Vec<Ident> = vec![];
    for column in left.iter().filter(|column| column.starred) {
        let quotes = std::iter::once('"').chain(ignores_case.then_some('`'));
        let is_shared = |name: &Ident| right.iter().any(|other| other.starred && matches(name, &other.name));
        if !names.iter().any(|name| name.value == column.name) {
            names.extend(quotes.map(|quote| Ident::with_quote(quote, &column.name)).find(is_shared));
        }
    }
    names
}

/// The only column of a name on one side of a join.
fn common<'v>(columns: &Columns, name: &Ident, side: &'v [Visible]) -> Result<&'v Visible, SqlError> {
    let found: Vec<&Visible> = side.iter().filter(|column| column.bare && matches(name, &column.name)).collect();
    match found[..] {
        [column] => Ok(column),
        [] => {
            let readable = side.iter().filter(|column| columns.is_readable(&column.value));
            let near = did_you_mean(&name.value, readable.map(|column| column.name.as_str()));
            let message = format!("column '{}' does not exist on one side of the join{near}", folded(name));
            Err(SqlError::at(message, name.span.start).because(Cause::NoColumn))
        }
        _ => {
            let message = format!("column '{}' in USING is ambiguous: use ON", folded(name));
            Err(SqlError::at(message, name.span.start).because(Cause::AmbiguousColumn))
        }
    }
}

/// The condition that the common columns are equal, and what they are afterwards.
fn equated(
    rules: &Conversions<'_>,
    names: &[Ident],
    left: &[Visible],
    right: &[Visible],
    how: &Joined<'_>,
) -> Result<(Option<Expr>, Vec<Visible>), SqlError> {
    let (mut condition, mut columns) = (vec![], vec![]);
    for (at, name) in names.iter().enumerate() {
        let (ours, theirs) = (common(rules.columns, name, left)?, common(rules.columns, name, right)?);
        // The last column of an ASOF JOIN is its order, unless a MATCH_CONDITION gives that.
        let op = if how.nearest == Some(None) && at + 1 == names.len() { BinaryOp::GtEq } else { BinaryOp::Eq };
        [ours, theirs].iter().try_for_each(|column| rules.columns.check_readable(&column.value, std::slice::from_ref(name)))?;
        condition.push(rules.compared(op, ours.value.clone(), theirs.value.clone())?);
        let value = match how.kind {
            JoinKind::Right | JoinKind::RightSemi | JoinKind::RightAnti => theirs.value.clone(),
            JoinKind::Full => either(ours.value.clone(), theirs.value.clone())?,
            _ => ours.value.clone(),
        };
        columns.push(Visible { database: None, table: None, name: ours.name.clone(), value, starred: true, bare: true });
    }
    Ok((balanced(BinaryOp::And, condition), columns))
}

fn either(left: Expr, right: Expr) -> Result<Expr, SqlError> {
    let both = vec![left, right];
    let ty: DataType = common_type::of_types(&[both[0].data_type(), both[1].data_type()])?;
    let args = both.into_iter().map(|value| super::literals::cast(value, ty)).collect::<Result<Vec<_>, _>>()?;
    Ok(Expr::Function { function: Function::COALESCE, args, ty })
}

/// The columns of a join: the common ones first, each once.
fn visible_after(
    kind: &JoinKind,
    left: Vec<Visible>,
    right: Vec<Visible>,
    names: &[Ident],
    common: Vec<Visible>,
) -> Vec<Visible> {
    let hidden = |mut column: Visible| {
        if column.bare && names.iter().any(|name| matches(name, &column.name)) {
            (column.starred, column.bare) = (false, false);
        }
        column
    };
    let (left, right) = match kind {
        JoinKind::LeftSemi | JoinKind::LeftAnti => (left, vec![]),
        JoinKind::RightSemi | JoinKind::RightAnti => (vec![], right),
        _ => (left, right),
    };
    common.into_iter().chain(left.into_iter().map(hidden)).chain(right.into_iter().map(hidden)).collect()
}
