//! The domain of a dependent join: the distinct values of its outer columns.

use std::collections::BTreeMap;

use super::{Result, Unnester, free_columns, outer_columns};
use crate::barrier::may_fail_by_row;
use crate::copies::{self, renumbered};
use crate::optimizer::fallible::can_fail;
use crate::optimizer::predicates::{conjunction, is_volatile, split_conjuncts};
use crate::repeatability::{has_volatile_calls, is_repeatable};
use crate::{Aggregate, ColumnId, Expr, Field, Join, JoinKind, Node, Phase, Plan, Subplan, SubplanKind};

/// The left side of a dependent join, for its right one.
pub(super) struct Outside {
    pub(super) columns: Vec<Field>,
    pub(super) ids: Vec<ColumnId>,
    /// A plan that has all values of the columns, and perhaps more.
    source: Plan,
    /// The recursive queries around the current part, and the shared subplans, whose rows carry the columns.
    pub(super) rounds: Vec<Round>,
}

/// A recursive query or shared subplan with the columns that carry the outer ones, in their order.
pub(super) struct Round {
    pub(super) number: u32,
    pub(super) fields: Vec<Field>,
}

impl Unnester<'_> {
    /// What the right side of a join needs of its left one. If that [is shared](is_shared), both read it from a subplan.
    pub(super) fn outside(&mut self, join: &mut Join, columns: Vec<Field>) -> Result<Outside> {
        let ids: Vec<ColumnId> = columns.iter().map(|field| field.id).collect();
        let round = self.reads_round(&join.left);
        if round {
            if has_volatile_calls(&join.left) || !copies::has_only_ties(source(join, &ids)) {
                return super::refused("with a volatile outer query");
            }
            join.left.walk_mut(&mut copies::break_ties);
        }
        if !round && is_shared(join, &ids) {
            let (number, shared) = self.share(join.left.clone(), &join.left.fields());
            copies::read_instead(&mut join.left, number, &shared);
        }
        let mut outside = Outside { columns, source: restricted(&join.left, source(join, &ids)), ids, rounds: vec![] };
        if !round && free_columns(&outside.source).is_empty() {
            self.evaluate_copies_once(&mut join.right, &mut outside)?;
        }
        Ok(outside)
    }

    /// Adds a shared subplan. Returns its number, and the ids that some of its columns have there.
    fn share(&mut self, plan: Plan, columns: &[Field]) -> (u32, Vec<ColumnId>) {
        let ((plan, ids), number) = (renumbered(plan, self.next), *self.shared);
        *self.shared += 1;
        self.subplans.push(Subplan { kind: SubplanKind::Shared(number), plan });
        (number, columns.iter().map(|field| ids[&field.id]).collect())
    }

    /// As [`copies::evaluate_copies_once`], for the parts that read the outer columns. Their subplans have the rows for all outer values.
    fn evaluate_copies_once(&mut self, right: &mut Plan, outside: &mut Outside) -> Result<()> {
        for size in copies::repeated_sizes(&[right]) {
            for part in copies::repeated_parts(&[right], size) {
                if part.outer.is_empty() || !part.outer.iter().all(|id| outside.ids.contains(id)) || self.reads_round(&part.plan)
                {
                    continue;
                }
                let (rows, stand_ins) = self.push(part.plan.clone(), outside, &[])?;
                let mut fields: Vec<Field> = outside.ids.iter().map(|id| stand_ins.columns[id].clone()).collect();
                let (number, ids) =
                    self.share(super::push::present(rows, &stand_ins), &[fields.clone(), part.plan.fields()].concat());
                fields.iter_mut().zip(&ids).for_each(|(field, id)| field.id = *id);
                part.visit_copies(right, &mut |copy| copies::read_instead(copy, number, &ids[fields.len()..]));
                outside.rounds.push(Round { number, fields });
            }
        }
        Ok(())
    }

    /// Whether a plan reads a round of a recursive query around it.
    pub(super) fn reads_round(&self, plan: &Plan) -> bool {
        copies::reads_round(plan, self.subplans)
    }

    /// The distinct values of the outer columns, in columns of their own.
    pub(super) fn domain(&mut self, outside: &Outside) -> (Plan, BTreeMap<ColumnId, Field>) {
        let (input, copied) = renumbered(outside.source.clone(), self.next);
        let mut carried = BTreeMap::new();
        let keys = outside.columns.iter().map(|outer| {
            let own = self.field(&outer.name, outer.ty, outer.nullable);
            carried.insert(outer.id, own.clone());
            (own, Expr::Column(copied[&outer.id], outer.ty))
        });
        let keys = keys.collect();
        let aggregate = Aggregate { input, keys, grouping_sets: vec![], grouping_id: None, calls: vec![], phase: Phase::Single };
        (Plan::new(Node::Aggregate(Box::new(aggregate))), carried)
    }
}

/// The smallest part of a plan that has all values of the columns. With `same` it has no others; otherwise joins and conditions beside it
/// may be missing, which costs no more than time.
fn smallest<'p>(plan: &'p Plan, ids: &[ColumnId], same: bool) -> &'p Plan {
    let has = |plan: &Plan| {
        let fields = plan.fields();
        ids.iter().all(|id| fields.iter().any(|field| field.id == *id))
    };
    let below = match &plan.node {
        // An outer join adds a row of NULLs to the side that it pads.
        Node::Join(join) => match join.kind {
            JoinKind::Left | JoinKind::LeftMark(_) => vec![&join.left],
            JoinKind::Right => vec![&join.right],
            JoinKind::Full => vec![],
            _ if same => vec![],
            _ => plan.inputs(),
        },
        Node::Window(_) => plan.inputs(),
        Node::Filter { .. } | Node::Generate(_) if !same => plan.inputs(),
        // It may name a column of its input differently, but not make it.
        Node::Project { input, exprs }
            if exprs.iter().all(|(field, expr)| !ids.contains(&field.id) || expr.as_column() == Some(field.id)) =>
        {
            vec![&**input]
        }
        _ => vec![],
    };
    below.into_iter().find(|input| has(input)).map_or(plan, |input| smallest(input, ids, same))
}

/// The part of the left side that the right one needs. An expression may fail for a value that no outer row has.
fn source<'p>(join: &'p Join, ids: &[ColumnId]) -> &'p Plan {
    let mut fallible = false;
    join.right.walk(&mut |node| fallible |= node.expressions().iter().any(|expr| can_fail(expr) || may_fail_by_row(expr)));
    smallest(&join.left, ids, fallible)
}

/// Whether a condition may be decided earlier, and more than once.
fn is_movable(condition: &Expr, fields: &[Field]) -> bool {
    condition.reads_only(fields) && !can_fail(condition) && !is_volatile(condition)
}

fn filtered(input: Plan, conditions: Vec<Expr>) -> Plan {
    match conjunction(conditions) {
        Some(predicate) => Plan::new(Node::Filter { input: Box::new(input), predicate }),
        None => input,
    }
}

/// A part of a plan with the conditions on its columns that stand above it: the plan has no other values of these.
fn restricted(plan: &Plan, part: &Plan) -> Plan {
    /// Whether the part is in the plan.
    fn above(plan: &Plan, part: &Plan, conditions: &mut Vec<Expr>) -> bool {
        if std::ptr::eq(plan, part) {
            return true;
        }
        let is_above = plan.inputs().into_iter().any(|input| above(input, part, conditions));
        if let (Node::Filter { predicate, .. }, true) = (&plan.node, is_above) {
            split_conjuncts(predicate.clone(), conditions);
        }
        is_above
    }
    let (mut conditions, fields) = (vec![], part.fields());
    above(plan, part, &mut conditions);
    conditions.retain(|condition| is_movable(condition, &fields));
    filtered(part.clone(), conditions)
}

/// Moves the conditions of a filter that need no subquery below the dependent joins under it, so that their domains have only the values of
/// rows that pass.
pub(super) fn with_conditions_below(mut plan: Plan) -> Plan {
    fn is_dependent(plan: &Plan) -> bool {
        let Node::Join(join) = &plan.node else { return false };
        let keeps_left = !matches!(join.kind, JoinKind::Right | JoinKind::Full | JoinKind::RightSemi | JoinKind::RightAnti);
        keeps_left && (!outer_columns(join).is_empty() || is_dependent(&join.left))
    }
    let Node::Filter { input, predicate } = &mut plan.node else { return plan };
    let (true, Node::Join(join)) = (is_dependent(input), &mut input.node) else { return plan };
    let (mut conditions, fields) = (vec![], join.left.fields());
    split_conjuncts(predicate.clone(), &mut conditions);
    let below: Vec<Expr> = conditions.extract_if(.., |condition| is_movable(condition, &fields)).collect();
    if below.is_empty() {
        return plan;
    }
    join.left = filtered(join.left.take(), below);
    filtered(input.take(), conditions)
}

/// The nodes of the left side that the right one has a copy of at most. Subqueries in subqueries copy copies: without a bound, the plan for ten of
/// them would not fit into memory.
const MOST_COPIED: usize = 32;

/// Whether both sides of a dependent join read the left one from a shared subplan.
pub(super) fn is_shared(join: &Join, ids: &[ColumnId]) -> bool {
    let (source, mut copied, mut is_costly) = (source(join, ids), 0, false);
    source.walk(&mut |plan| {
        copied += 1;
        is_costly |= matches!(plan.node, Node::Window(_) | Node::Recursive(_));
    });
    copied > MOST_COPIED || is_costly || !is_repeatable(&join.left)
}
