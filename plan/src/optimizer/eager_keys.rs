//! Eager aggregation below the join that brings the strings which are grouped by: first by the join's key, then by the strings, of which
//! each is looked at once a key (Yan and Larson, "Eager aggregation and lazy aggregation", VLDB 1995).
//!
//! The same below a join that gives many times the rows of its inputs.
//!
//! Rows with one join key meet the same rows of the other side, however many these are, so that sums of sums are right in any case.

use super::estimate::Estimator;
use super::predicates::is_volatile;
use super::two_steps::{MOST_DIGITS, column, function, sum_type};
use crate::functions::ConditionFunction;
use crate::{
    Aggregate, AggregateCall, AggregateFunction as F, BinaryOp, ColumnId, DataType, Expr, Field, Join, JoinKind, Literal, Node,
    Phase, Plan, Query, Side, Value,
};

/// Rows a group, about, from which on the aggregation below the join is worth its cost.
const WORTHWHILE: f64 = 2.0;
/// Fewer rows are grouped in no time.
const FEW_ROWS: f64 = 50_000.0;
/// Strings with fewer combinations are grouped by the codes of dictionaries.
const FEW_STRINGS: f64 = 65_536.0;
/// How many times the rows of its inputs a join gives that multiplies them.
const MULTIPLIED: f64 = 4.0;

/// Runs the rule on all plans of the query. Between leaves each groups its own rows: those of a key need not meet before the join.
pub fn run(query: &mut Query, estimator: &Estimator<'_>) {
    let phase = if estimator.leaves > 1 { Phase::Local } else { Phase::Single };
    let mut next = query.next_column();
    for plan in query.plans_mut() {
        plan.walk_mut(&mut |node| {
            if let Node::Aggregate(aggregate) = &mut node.node
                && let Some(side) = keys_side(aggregate, estimator)
            {
                let is_count = |(_, call): &(Field, AggregateCall)| call.function == F::Count && aggregate.keys.is_empty();
                let counts: Vec<bool> = aggregate.calls.iter().map(is_count).collect();
                split(aggregate, side, phase, &mut next);
                count_from_zero(node, &counts, &mut next);
            }
        });
    }
}

/// Makes 0 of the NULL that a sum of counts is over no rows, for the calls of an aggregation without keys that `counts` marks.
fn count_from_zero(plan: &mut Plan, counts: &[bool], next: &mut ColumnId) {
    let (Node::Aggregate(aggregate), true) = (&mut plan.node, counts.contains(&true)) else { return };
    let mut exprs = Vec::with_capacity(counts.len());
    for ((field, _), is_count) in aggregate.calls.iter_mut().zip(counts) {
        let above = std::mem::replace(field, Field { id: *next, nullable: true, ..field.clone() });
        next.0 += 1;
        exprs.push((above, if *is_count { function(ConditionFunction::Coalesce, column(field), 0) } else { column(field) }));
    }
    *plan = Plan::new(Node::Project { input: Box::new(plan.take()), exprs });
}

/// The side of the join below an aggregation that has nothing but keys to group by, if the other side is worth an aggregation.
fn keys_side(aggregate: &Aggregate, estimator: &Estimator<'_>) -> Option<Side> {
    let Node::Join(join) = &aggregate.input.node else { return None };
    let is_plain = join.kind == JoinKind::Inner && !join.null_equals_null && join.residual.is_none() && !join.on.is_empty();
    if aggregate.phase != Phase::Single || !aggregate.grouping_sets.is_empty() || !is_plain {
        return None;
    }
    [Side::Left, Side::Right].into_iter().find(|side| is_worthwhile(aggregate, join, *side, estimator))
}

fn is_worthwhile(aggregate: &Aggregate, join: &Join, keyed: Side, estimator: &Estimator<'_>) -> bool {
    let fields = join.side(keyed).fields();
    let is_there = |id: &ColumnId| fields.iter().any(|field| field.id == *id);
    let (theirs, ours): (Vec<&Expr>, Vec<&Expr>) =
        aggregate.keys.iter().map(|(_, key)| key).partition(|key| key.columns().iter().any(is_there));
    let stays = |e: &Expr| !e.columns().iter().any(is_there) && !is_volatile(e) && is_total(e);
    let is_column = |key: &&Expr| key.as_column().is_some();
    let can_join = |pair: &(Expr, Expr)| {
        let key = other(pair, keyed);
        key.as_column().is_some() && !matches!(key.data_type(), DataType::Float32 | DataType::Float64)
    };
    if !theirs.iter().all(is_column) || !ours.iter().all(|key| stays(key)) || !join.on.iter().all(can_join) {
        return false;
    }
    if !aggregate.calls.iter().all(|(_, call)| adds_up(call) && call.args.iter().all(stays)) {
        return false;
    }
    let (with_keys, rows) = (estimator.plan(join.side(keyed)), estimator.plan(join.side(keyed.other())));
    let combinations: f64 =
        theirs.iter().filter(|key| key.data_type() == DataType::Utf8).map(|key| with_keys.distinct(key)).product();
    let keys = join.on.iter().map(|pair| other(pair, keyed)).chain(ours);
    let groups = keys.map(|key| rows.distinct(key)).product::<f64>();
    let joined = estimator.plan(&aggregate.input).rows;
    let has_strings = combinations > FEW_STRINGS && rows.rows > FEW_ROWS && joined * 2.0 >= rows.rows;
    let multiplies = joined > FEW_ROWS && joined >= MULTIPLIED * (rows.rows + with_keys.rows);
    // A leaf with as many rows as there are keys has a third fewer groups than rows even if keys come at random, and sends as many fewer.
    (has_strings || multiplies) && rows.rows >= WORTHWHILE.max(estimator.leaves as f64) * groups
}

/// The key of the side that is grouped below the join.
fn other(pair: &(Expr, Expr), keyed: Side) -> &Expr {
    if keyed == Side::Left { &pair.1 } else { &pair.0 }
}

/// Whether the value of a group comes from the values of its parts, and any rows have one: also those that the join drops.
fn adds_up(call: &AggregateCall) -> bool {
    matches!(call.function, F::Count | F::Sum | F::Min | F::Max) && call.is_plain() && part_type(call).is_some()
}

fn part_type(call: &AggregateCall) -> Option<DataType> {
    if call.function == F::Sum { sum_type(call.args.first()?) } else { Some(call.ty) }
}

/// Whether an expression has a value for any row, so that it may be computed for rows that the query does not ask it of.
pub(super) fn is_total(expr: &Expr) -> bool {
    !can_fail(expr) && !can_overflow(expr)
}

/// Whether an expression has arithmetic whose result may not fit its type.
fn can_overflow(expr: &Expr) -> bool {
    let mut found = false;
    expr.walk(&mut |part| {
        let has_room = match (part.data_type(), part) {
            (DataType::Bool | DataType::Float32 | DataType::Float64, _) => true,
            // The type of a result has all digits that its operands can give, unless those are more than the most.
            (DataType::Decimal { precision, .. }, _) => precision < MOST_DIGITS,
            (DataType::Int64, Expr::Binary { op: BinaryOp::Add | BinaryOp::Sub | BinaryOp::Mul, left, right, .. }) => {
                fits_32_bits(left) && fits_32_bits(right)
            }
            _ => false,
        };
        found |= !has_room && matches!(part, Expr::Binary { .. } | Expr::Unary { .. });
    });
    found
}

/// Whether all values of an integer expression are those of an INTEGER.
fn fits_32_bits(value: &Expr) -> bool {
    use DataType::{Int8, Int16, Int32, UInt8, UInt16};
    match value {
        Expr::Cast { input, ty: DataType::Int64, .. } => fits_32_bits(input),
        Expr::Literal(Literal { value: Value::Int(number), .. }) => i32::try_from(*number).is_ok(),
        _ => matches!(value.data_type(), Int8 | Int16 | Int32 | UInt8 | UInt16),
    }
}

/// Whether an expression may have no value for some row. That row may have no match in the join, and then it must not matter.
pub fn can_fail(expr: &Expr) -> bool {
    let mut found = false;
    expr.walk(&mut |part| {
        found |= match part {
            Expr::Function { .. } => true,
            Expr::Cast { input, ty, safe } => !safe && !widens(input.data_type(), *ty),
            Expr::Binary { op: BinaryOp::Div | BinaryOp::Mod, right, .. } => !matches!(**right, Expr::Literal(_)),
            _ => false,
        }
    });
    found
}

/// Whether every number of one type is one of the other, at least about.
fn widens(from: DataType, to: DataType) -> bool {
    use DataType as T;
    let is_small = matches!(from, T::Int8 | T::Int16 | T::Int32 | T::UInt8 | T::UInt16 | T::UInt32);
    match (from, to) {
        (T::Decimal { precision, scale }, T::Decimal { precision: digits, scale: behind }) => {
            behind >= scale && i16::from(digits) - i16::from(behind) >= i16::from(precision) - i16::from(scale)
        }
        (T::Decimal { .. } | T::Int64 | T::UInt64 | T::Float32, T::Float64) => true,
        _ => is_small && matches!(to, T::Int64 | T::Float64),
    }
}

/// Puts an aggregation below the join, on the side that is not `keyed`.
fn split(aggregate: &mut Aggregate, keyed: Side, phase: Phase, next: &mut ColumnId) {
    let Aggregate { input, keys, calls, .. } = aggregate;
    let Node::Join(join) = &mut input.node else { return };
    let fields = join.side(keyed).fields();
    let mut new = |name: &str, ty, nullable| {
        let id = *next;
        next.0 += 1;
        Field { id, name: name.to_owned(), ty, nullable }
    };
    let mut below: Vec<(Field, Expr)> = Vec::new();
    let mut moved = |key: &mut Expr, name: &str| {
        let group = new(name, key.data_type(), true);
        let above = Expr::Column(group.id, group.ty);
        below.push((group, std::mem::replace(key, above)));
    };
    for (left, right) in &mut join.on {
        moved(if keyed == Side::Left { right } else { left }, "key");
    }
    for (field, key) in keys.iter_mut().filter(|(_, key)| !key.columns().iter().any(|id| fields.iter().any(|f| f.id == *id))) {
        moved(key, &field.name);
    }
    let mut parts = Vec::new();
    for (field, call) in calls {
        let part = new(&field.name, part_type(call).unwrap_or(call.ty), true);
        let function = if call.function == F::Count { F::Sum } else { call.function };
        let above = AggregateCall { function, args: vec![Expr::Column(part.id, part.ty)], ..call.clone() };
        let below = AggregateCall { ty: part.ty, ..std::mem::replace(call, above) };
        parts.push((part, below));
    }
    let side = join.side_mut(keyed.other());
    let (grouping_sets, grouping_id) = (vec![], None);
    let below = Aggregate { input: side.take(), keys: below, grouping_sets, grouping_id, calls: parts, phase };
    *side = Plan::new(Node::Aggregate(Box::new(below)));
}
