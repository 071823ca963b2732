//! The domain of a dependent join: the distinct values of its outer columns.

use std::collections::BTreeMap;

use hashbrown::HashMap;

use super::{Result, Unnester, outer_columns};
use crate::barrier::may_fail_by_row;
use crate::optimizer::fallible::can_fail;
use crate::optimizer::predicates::{conjunction, is_volatile, split_conjuncts};
use crate::{
    Aggregate, AggregateFunction, ColumnId, DataType, Expr, Field, Join, JoinKind, Node, Phase, Plan, Subplan, SubplanKind,
    SubplanScan,
};

/// The left side of a dependent join, for its right one.
pub(super) struct Outside {
    pub(super) columns: Vec<Field>,
    pub(super) ids: Vec<ColumnId>,
    /// A plan that has all values of the columns, and perhaps more.
    source: Plan,
    /// Recursive queries around the part at hand, whose rows carry the columns from round to round.
    pub(super) rounds: Vec<Round>,
}

/// A recursive query with the columns that carry the outer ones, in their order.
pub(super) struct Round {
    pub(super) number: u32,
    pub(super) fields: Vec<Field>,
}

impl Unnester<'_> {
    /// What the right side of a join needs of its left one. If that [is shared](is_shared), both read it from a subplan.
    pub(super) fn outside(&mut self, join: &mut Join, columns: Vec<Field>) -> Result<Outside> {
        let ids: Vec<ColumnId> = columns.iter().map(|field| field.id).collect();
        let round = self.reads_round(&join.left);
        if round && !is_repeatable(&join.left) {
            return super::refused("with a volatile outer query");
        }
        if !round && is_shared(join, &ids) {
            let fields = join.left.fields();
            let (plan, ids) = self.copy(&join.left);
            let number = *self.shared;
            *self.shared += 1;
            self.subplans.push(Subplan { kind: SubplanKind::Shared(number), plan });
            let columns = fields.into_iter().map(|field| (ids[&field.id], field)).collect();
            join.left = Plan::new(Node::SubplanScan(SubplanScan { subplan: number, columns }));
        }
        Ok(Outside { columns, source: restricted(&join.left, source(join, &ids)), ids, rounds: vec![] })
    }

    /// Whether a plan reads a round of a recursive query around it.
    pub(super) fn reads_round(&self, plan: &Plan) -> bool {
        let (mut read, mut own) = (vec![], vec![]);
        plan.walk(&mut |node| match &node.node {
            Node::SubplanScan(scan) => read.push(scan.subplan),
            Node::Recursive(recursive) => own.push(recursive.number),
            _ => {}
        });
        let known = |number: &u32| {
            own.contains(number) || self.subplans.iter().any(|subplan| subplan.kind == SubplanKind::Shared(*number))
        };
        !read.iter().all(known)
    }

    /// The distinct values of the outer columns, in columns of their own.
    pub(super) fn domain(&mut self, outside: &Outside) -> (Plan, BTreeMap<ColumnId, Field>) {
        let (input, copied) = self.copy(&outside.source);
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

    /// As [`copied`].
    pub(super) fn copy(&mut self, plan: &Plan) -> (Plan, HashMap<ColumnId, ColumnId>) {
        copied(plan, self.next)
    }
}

/// The plan with other ids for all columns that it defines, and which those are.
pub(crate) fn copied(plan: &Plan, next: &mut ColumnId) -> (Plan, HashMap<ColumnId, ColumnId>) {
    let mut plan = plan.clone();
    let mut ids: HashMap<ColumnId, ColumnId> = HashMap::new();
    plan.walk_mut(&mut |node| {
        for field in node.defines_mut() {
            let id = *ids.entry(field.id).or_insert_with(|| {
                let id = *next;
                next.0 += 1;
                id
            });
            field.id = id;
        }
    });
    plan.walk_mut(&mut |node| {
        node.expressions_mut().into_iter().for_each(|expr| rename(expr, &ids));
        let same = |id: &mut ColumnId| *id = ids.get(id).copied().unwrap_or(*id);
        match &mut node.node {
            Node::Union { inputs, .. } => inputs.iter_mut().flat_map(|(_, own)| own).for_each(same),
            Node::Recursive(recursive) => recursive.seed.1.iter_mut().chain(&mut recursive.step.1).for_each(same),
            Node::SubplanScan(scan) => scan.columns.iter_mut().for_each(|(id, _)| same(id)),
            _ => {}
        }
    });
    (plan, ids)
}

/// Reads the columns of a copy in the place of others.
pub(crate) fn rename(expr: &mut Expr, ids: &HashMap<ColumnId, ColumnId>) {
    expr.walk_mut(&mut |part| {
        if let Expr::Column(id, _) = part {
            *id = ids.get(id).copied().unwrap_or(*id);
        }
    });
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
    let (mut copied, mut has_window) = (0, false);
    source(join, ids).walk(&mut |plan| {
        copied += 1;
        // A copy of a window may order ties differently.
        has_window |= matches!(plan.node, Node::Window(_));
    });
    copied > MOST_COPIED || has_window || !is_repeatable(&join.left)
}

/// Whether a plan gives the same rows whenever it runs.
fn is_repeatable(plan: &Plan) -> bool {
    let mut repeatable = true;
    plan.walk(&mut |node| {
        repeatable &= !node.expressions().iter().any(|expr| is_volatile(expr));
        repeatable &= match &node.node {
            Node::Limit { .. } | Node::Sort { fetch: Some(_), .. } | Node::Recursive(_) => false,
            Node::Sort { skip, .. } => *skip == 0,
            // Sums of floats depend on the order of the rows.
            Node::Aggregate(aggregate) => !aggregate.calls.iter().any(|(_, call)| {
                let float = call.args.first().is_some_and(|arg| matches!(arg.data_type(), DataType::Float32 | DataType::Float64));
                let picks = matches!(
                    call.function,
                    AggregateFunction::AnyValue | AggregateFunction::FirstValue | AggregateFunction::LastValue
                );
                picks
                    || (float
                        && !matches!(call.function, AggregateFunction::Min | AggregateFunction::Max | AggregateFunction::Count))
            }),
            _ => true,
        };
    });
    repeatable
}
