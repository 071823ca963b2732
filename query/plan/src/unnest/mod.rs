//! Unnesting of subqueries (Neumann and Kemper, "Unnesting Arbitrary Queries", BTW 2015).
//!
//! The front end makes a subquery the right side of a join. If that side reads columns of the left one, the join is *dependent*: taken
//! literally, the right side would run once for each row of the left one. Here it becomes a plain join, whose right side runs once:
//!
//! 1. Conditions that read the outer columns move into the join, if nothing but filters, projections and inner joins is between.
//! 2. An aggregation without keys on top of the right side is grouped by the outer columns, and joined by them. Rows without a group get what the
//!    aggregates give for no rows.
//! 3. Everything else gets the outer columns as columns of its own ([`push`]), and is joined by them.
//!
//! What it keeps true: afterwards no plan reads a column that it does not define.

mod aggregates;
mod computed_keys;
mod domain;
pub(crate) mod guards;
mod identity;
mod pull;
pub(crate) mod push;
mod row_checks;

use std::collections::BTreeMap;

use hashbrown::HashMap;

use crate::optimizer::predicates::{binary, conjunction, split_conjuncts, substitute};
use crate::{BinaryOp, ColumnId, DataType, Expr, Field, Join, JoinKind, Node, Plan, Query, Side, Subplan, UnaryOp};

/// What cannot be unnested.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct UnnestError(String);

type Result<T> = std::result::Result<T, UnnestError>;

fn refused<T>(what: &str) -> Result<T> {
    Err(UnnestError(format!("a correlated subquery is not supported {what}")))
}

/// The columns that a plan reads and does not define, each once.
#[must_use]
pub fn free_columns(plan: &Plan) -> Vec<ColumnId> {
    let mut defined = hashbrown::HashSet::new();
    let mut read = vec![];
    plan.walk(&mut |node| {
        defined.extend(node.defines().iter().map(|field| field.id));
        for expr in node.expressions() {
            expr.walk(&mut |part| {
                if let Expr::Column(id, _) = part {
                    read.push(*id);
                }
            });
        }
    });
    let mut seen = hashbrown::HashSet::new();
    read.retain(|id| !defined.contains(id) && seen.insert(*id));
    read
}

/// Makes plain joins of all dependent ones.
///
/// # Errors
/// What has no plain form.
pub fn unnest(mut query: Query) -> Result<Query> {
    // A join may wait for those around it: each round does at least the outermost.
    for _ in 0..MOST_ROUNDS {
        if !query.plans().into_iter().any(is_dependent) {
            break;
        }
        query = once(query)?;
    }
    match query.plans().into_iter().flat_map(free_columns).next() {
        Some(_) => refused("here"),
        None => Ok(query),
    }
}

/// More than subqueries can be nested.
const MOST_ROUNDS: usize = 100;

fn is_dependent(plan: &Plan) -> bool {
    let mut found = false;
    plan.walk(&mut |node| found |= matches!(&node.node, Node::Join(join) if !outer_columns(join).is_empty()));
    found
}

fn once(mut query: Query) -> Result<Query> {
    let mut next = query.next_column();
    let mut shared = query.next_shared();
    let mut subplans: Vec<Subplan> = vec![];
    for mut subplan in std::mem::take(&mut query.subplans) {
        let mut unnester = Unnester { next: &mut next, shared: &mut shared, subplans: &mut subplans };
        subplan.plan = unnester.plan(subplan.plan)?;
        subplans.push(subplan);
    }
    let mut unnester = Unnester { next: &mut next, shared: &mut shared, subplans: &mut subplans };
    query.root = unnester.plan(query.root)?;
    query.subplans = subplans;
    Ok(query)
}

/// The columns of the left side that the right one reads.
fn outer_columns(join: &Join) -> Vec<Field> {
    let free = free_columns(&join.right);
    if free.is_empty() {
        return vec![];
    }
    join.left.fields().into_iter().filter(|field| free.contains(&field.id)).collect()
}

pub(crate) struct Unnester<'a> {
    next: &'a mut ColumnId,
    shared: &'a mut u32,
    /// What runs before the plan at hand.
    subplans: &'a mut Vec<Subplan>,
}

/// The columns that carry the outer ones in a part of the right side.
#[derive(Clone, Debug, Default)]
struct StandIns {
    columns: BTreeMap<ColumnId, Field>,
    /// Whether a NULL among them can have no partner: they came by equalities.
    equal: bool,
}

impl StandIns {
    fn map(&self) -> HashMap<ColumnId, Expr> {
        self.columns.iter().map(|(outer, field)| (*outer, column(field))).collect()
    }
}

fn column(field: &Field) -> Expr {
    Expr::Column(field.id, field.ty)
}

impl Unnester<'_> {
    fn field(&mut self, name: &str, ty: DataType, nullable: bool) -> Field {
        let id = *self.next;
        self.next.0 += 1;
        Field { id, name: name.to_owned(), ty, nullable }
    }

    /// A plan without dependent joins, but for columns that it reads of joins around it.
    fn plan(&mut self, mut plan: Plan) -> Result<Plan> {
        plan = domain::with_conditions_below(plan);
        for input in plan.inputs_mut() {
            let taken = input.take();
            *input = self.plan(taken)?;
        }
        match plan.node {
            Node::Join(join) => {
                let outer = outer_columns(&join);
                if outer.is_empty() { Ok(Plan { node: Node::Join(join), ..plan }) } else { self.dependent(*join, outer) }
            }
            node => Ok(Plan { node, ..plan }),
        }
    }

    fn dependent(&mut self, mut join: Join, mut outer: Vec<Field>) -> Result<Plan> {
        if !matches!(
            join.kind,
            JoinKind::Inner | JoinKind::Left | JoinKind::LeftSemi | JoinKind::LeftAnti | JoinKind::LeftMark(_)
        ) {
            return Err(UnnestError("the right side of a RIGHT or FULL join cannot reference tables on its left".to_owned()));
        }
        let ids: Vec<ColumnId> = outer.iter().map(|field| field.id).collect();
        let mut pulled = vec![];
        let is_volatile = crate::repeatability::has_volatile_calls(&join.right);
        if !is_volatile {
            join.right = pull::up(join.right.take(), &ids, &mut pulled);
        }
        if !free_columns(&join.right).iter().any(|id| ids.contains(id)) {
            return Ok(joined(join, pulled));
        }
        // What was taken out goes back: it may name the columns by which the rest is grouped.
        if let Some(condition) = conjunction(pulled) {
            join.right = Plan::new(Node::Filter { input: Box::new(join.right.take()), predicate: condition });
        }
        if !is_volatile && free_columns(&join.left).is_empty() {
            self.correlate_on_computed_keys(&mut join, &mut outer);
        }
        let ids: Vec<ColumnId> = outer.iter().map(|field| field.id).collect();
        let has_variants = outer.iter().any(|field| identity::needs_exact_value(&join.right, field));
        if !free_columns(&join.left).is_empty() && (is_volatile || has_variants || domain::is_shared(&join, &ids)) {
            // It can only be shared once it has no columns of the joins around it.
            return Ok(Plan::new(Node::Join(Box::new(join))));
        }
        if is_volatile {
            self.distinguish_rows(&mut join, &mut outer);
        }
        self.distinguish_variants(&mut join, &mut outer);
        match aggregates::on_top(&join.right) {
            true => self.aggregated(join, outer),
            false => self.pushed(join, outer),
        }
    }

    /// The general case: the right side with the outer columns as columns of its own.
    fn pushed(&mut self, mut join: Join, outer: Vec<Field>) -> Result<Plan> {
        let mut outside = self.outside(&mut join, outer)?;
        let (right, stand_ins) = self.push(join.right.take(), &mut outside, &[])?;
        join.right = right;
        Ok(self.by_stand_ins(join, &outside.columns, &stand_ins))
    }

    /// A join by the outer columns, besides its own conditions.
    fn by_stand_ins(&mut self, mut join: Join, outer: &[Field], stand_ins: &StandIns) -> Plan {
        let plain = stand_ins.equal || outer.iter().all(|field| !field.nullable);
        let mut conditions = vec![];
        if !plain {
            // One flag is for all keys: its own ones do not match where they are NULL.
            join.null_equals_null = true;
            let present = |(left, _): &(Expr, Expr)| Expr::Unary { op: UnaryOp::IsNotNull, input: Box::new(left.clone()) };
            conditions.extend(join.on.iter().map(present));
        }
        join.on.extend(outer.iter().map(|field| (column(field), column(&stand_ins.columns[&field.id]))));
        join.residual.take().into_iter().for_each(|residual| split_conjuncts(residual, &mut conditions));
        join.residual = conjunction(conditions);
        Plan::new(Node::Join(Box::new(join)))
    }
}

/// A join with further conditions; equalities among them become keys.
fn joined(mut join: Join, conditions: Vec<Expr>) -> Plan {
    let (left, right) = (join.left.fields(), join.right.fields());
    let mut rest: Vec<Expr> = join.residual.take().into_iter().collect();
    for condition in conditions {
        match &condition {
            Expr::Binary { op: BinaryOp::Eq, left: a, right: b, .. }
                if a.data_type() == b.data_type() && !join.null_equals_null =>
            {
                if a.reads_only(&left) && b.reads_only(&right) {
                    join.on.push(((**a).clone(), (**b).clone()));
                } else if b.reads_only(&left) && a.reads_only(&right) {
                    join.on.push(((**b).clone(), (**a).clone()));
                } else {
                    rest.push(condition);
                }
            }
            _ => rest.push(condition),
        }
    }
    join.residual = conjunction(rest);
    Plan::new(Node::Join(Box::new(join)))
}

/// A join that is not built yet.
fn join_of(kind: JoinKind, left: Plan, right: Plan, on: Vec<(Expr, Expr)>, null_equals_null: bool) -> Join {
    Join { kind, left, right, on, null_equals_null, residual: None, build: Side::Right, publishes: vec![] }
}

/// `expr` with expressions in the place of columns.
fn with(mut expr: Expr, map: &HashMap<ColumnId, Expr>) -> Expr {
    substitute(&mut expr, map);
    expr
}

fn is_not_distinct(left: Expr, right: Expr) -> Expr {
    binary(BinaryOp::IsNotDistinctFrom, left, right)
}
