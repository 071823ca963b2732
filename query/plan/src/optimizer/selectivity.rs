//! The fraction of rows that a predicate keeps.

use hashbrown::HashMap;

use super::estimate::{ColumnEstimate, Estimate};
use crate::{BinaryOp, ColumnId, Expr, Literal, UnaryOp, Value};

/// A range whose bounds are unknown.
const RANGE: f64 = 1.0 / 3.0;
/// `a < b` over two columns.
const COMPARE_COLUMNS: f64 = 0.5;
/// `LIKE '%x%'`.
const CONTAINS: f64 = 0.06;
/// Anything else.
const UNKNOWN: f64 = 0.3;
/// Values of a column of which nothing is known: too few cost less than too many.
const UNKNOWN_VALUES: f64 = 20.0;
/// No predicate keeps less.
const LEAST: f64 = 1e-7;

/// The part of a column's range that conjuncts leave.
#[derive(Clone, Copy)]
struct Interval {
    low: f64,
    high: f64,
}

/// Reduces `estimate` by the conjuncts; ranges over one column are taken together.
pub fn apply(conjuncts: &[Expr], estimate: &mut Estimate) {
    apply_corrected(conjuncts, estimate, &|guess| guess);
}

/// The same if more is known of the fraction that all of them keep.
pub fn apply_corrected(conjuncts: &[Expr], estimate: &mut Estimate, corrected: &dyn Fn(f64) -> f64) {
    if conjuncts.is_empty() {
        return;
    }
    let mut intervals: HashMap<ColumnId, Interval> = HashMap::new();
    let mut kept = 1.0;
    let mut pinned: Vec<(ColumnId, f64)> = Vec::new();
    // Of several lists of values of one column, the shortest counts: `year IN (1, 2) AND year = 1`.
    let mut listed: HashMap<ColumnId, f64> = HashMap::new();
    for conjunct in conjuncts {
        if narrow(conjunct, estimate, &mut intervals) {
            continue;
        }
        let share = of(conjunct, estimate);
        match listed_values(conjunct) {
            Some((id, _)) => {
                let least = listed.entry(id).or_insert(1.0);
                *least = least.min(share);
            }
            None => kept *= share,
        }
        if let Some((id, values)) = values_kept(conjunct, estimate, share) {
            pinned.push((id, values));
        }
        without_empty(conjunct, estimate);
    }
    kept *= listed.values().product::<f64>();
    let mut ranges = vec![];
    for (id, interval) in &intervals {
        let Some(column) = estimate.columns.get_mut(id) else { continue };
        let share = share_of(column, *interval);
        kept *= share * (1.0 - column.nulls);
        ranges.push((*id, column.distinct, share));
        (column.min, column.max) = (Some(interval.low), Some(interval.high));
    }
    let kept = corrected(kept).clamp(LEAST, 1.0);
    estimate.reduce(kept);
    for (id, values) in pinned.into_iter().chain(ranges.into_iter().map(|(id, all, share)| (id, all * share.max(kept)))) {
        if let Some(column) = estimate.columns.get_mut(&id) {
            (column.distinct, column.common) = (column.distinct.min(values).max(1.0), None);
        }
    }
    estimate.cap();
}

/// Where a conjunct drops the empty strings that most rows of a column have, its other values become that much more frequent.
fn without_empty(conjunct: &Expr, estimate: &mut Estimate) {
    if let Some((BinaryOp::NotEq, id, _)) = comparison(conjunct).filter(|_| empty_share(conjunct, estimate).is_some())
        && let Some(ColumnEstimate { frequent: frequent @ (0.5..1.0, _), .. }) = estimate.columns.get_mut(&id)
    {
        let tenth = frequent.1 / (1.0 - frequent.0);
        *frequent = (tenth, tenth);
    }
}

/// The column of which a predicate lists the values that it keeps, and their number.
pub fn listed_values(conjunct: &Expr) -> Option<(ColumnId, usize)> {
    match conjunct {
        Expr::InList { input, list, negated: false } => Some((bare(input).as_column()?, list.len())),
        Expr::Binary { op: BinaryOp::Eq, left, right, .. } => match (bare(left), bare(right)) {
            (Expr::Column(id, _), Expr::Literal(_) | Expr::Parameter(..)) => Some((*id, 1)),
            (Expr::Literal(_) | Expr::Parameter(..), Expr::Column(id, _)) => Some((*id, 1)),
            _ => None,
        },
        _ => None,
    }
}

/// How many values of its only column a predicate leaves, if it speaks of values and not of rows.
fn values_kept(conjunct: &Expr, estimate: &Estimate, share: f64) -> Option<(ColumnId, f64)> {
    let columns = conjunct.columns();
    let [id] = columns.as_slice() else { return None };
    let column = estimate.columns.get(id)?;
    // The empty string is one value, however many rows have it.
    let share = match (empty_share(conjunct, estimate), conjunct) {
        (Some(_), Expr::Binary { op: BinaryOp::Eq, .. }) => 0.0,
        (Some(_), _) => return None,
        (None, _) => share,
    };
    Some((*id, (column.distinct * share).max(1.0)))
}

/// Takes `column op literal` into the column's interval; false if the conjunct is no such thing.
fn narrow(conjunct: &Expr, estimate: &Estimate, intervals: &mut HashMap<ColumnId, Interval>) -> bool {
    let Some((op, id, literal)) = value_comparison(conjunct) else { return false };
    let Some(column) = estimate.columns.get(&id) else { return false };
    let (Some(min), Some(max), Some(value)) = (column.min, column.max, column.number(&literal.value, literal.ty)) else {
        return false;
    };
    if !matches!(op, BinaryOp::Lt | BinaryOp::LtEq | BinaryOp::Gt | BinaryOp::GtEq) {
        return false;
    }
    let interval = intervals.entry(id).or_insert(Interval { low: min, high: max });
    match op {
        BinaryOp::Lt | BinaryOp::LtEq => interval.high = interval.high.min(value),
        _ => interval.low = interval.low.max(value),
    }
    true
}

fn share_of(column: &ColumnEstimate, interval: Interval) -> f64 {
    let (Some(min), Some(max)) = (column.min, column.max) else { return RANGE };
    if interval.high < interval.low {
        return LEAST;
    }
    if max <= min {
        return 1.0;
    }
    // One value is a step of its own: `x <= min` keeps the rows of that value.
    let step = (max - min) / column.distinct.max(1.0);
    ((interval.high - interval.low + step) / (max - min + step)).clamp(1.0 / column.distinct.max(1.0), 1.0)
}

/// `column op literal`, either way round.
fn comparison(expr: &Expr) -> Option<(BinaryOp, ColumnId, &Literal)> {
    let Expr::Binary { op, left, right, .. } = expr else { return None };
    match (bare(left), bare(right)) {
        (Expr::Column(id, _), Expr::Literal(literal)) => Some((*op, *id, literal)),
        (Expr::Literal(literal), Expr::Column(id, _)) => Some((op.mirrored()?, *id, literal)),
        _ => None,
    }
}

/// The same if the literal is a value. A collation key cannot be compared with the bounds of the column.
fn value_comparison(expr: &Expr) -> Option<(BinaryOp, ColumnId, &Literal)> {
    comparison(expr).filter(|_| collation_of(expr).is_none())
}

fn collation_of(comparison: &Expr) -> Option<crate::Collation> {
    let Expr::Binary { left, right, .. } = comparison else { return None };
    Some(left.as_collation_key().or_else(|| right.as_collation_key())?.1)
}

/// Without casts.
fn bare(expr: &Expr) -> &Expr {
    match expr {
        Expr::Cast { input, .. } => bare(input),
        other => other.as_collation_key().map_or(other, |(text, _)| bare(text)),
    }
}

/// The fraction of rows for which `expr` is true.
pub fn of(expr: &Expr, estimate: &Estimate) -> f64 {
    let share = match expr {
        Expr::Literal(Literal { value: Value::Bool(true), .. }) => 1.0,
        Expr::Literal(_) => LEAST,
        Expr::Binary { op: BinaryOp::And, .. } => {
            let mut conjuncts = Vec::new();
            super::predicates::split_conjuncts(expr.clone(), &mut conjuncts);
            let mut copy = Estimate { rows: 1e12, unfiltered: 1e12, columns: estimate.columns.clone() };
            apply(&conjuncts, &mut copy);
            copy.rows / 1e12
        }
        Expr::Binary { op: BinaryOp::Or, left, right, .. } => {
            let (left, right) = (of(left, estimate), of(right, estimate));
            left + right - left * right
        }
        Expr::Binary { op, left, right, .. } => compare(*op, left, right, expr, estimate),
        Expr::Unary { op: UnaryOp::Not, input } => 1.0 - of(input, estimate),
        Expr::Unary { op, input } => null_test(*op, input, estimate),
        Expr::InList { input, list, negated } => {
            let one = 1.0 / values(input, estimate);
            let share = (one * list.len() as f64).min(0.9);
            if *negated { 1.0 - share } else { share }
        }
        Expr::Like { input, pattern, negated, .. } => {
            let share = like(input, pattern, estimate);
            if *negated { 1.0 - share } else { share }
        }
        _ => UNKNOWN,
    };
    share.clamp(LEAST, 1.0)
}

/// Distinct values of an expression that is compared.
fn values(expr: &Expr, estimate: &Estimate) -> f64 {
    estimate.distinct(expr).min(if estimate.is_unknown(expr) { UNKNOWN_VALUES } else { f64::MAX })
}

fn compare(op: BinaryOp, left: &Expr, right: &Expr, whole: &Expr, estimate: &Estimate) -> f64 {
    let columns = (!left.columns().is_empty(), !right.columns().is_empty());
    let equal = || {
        let widest = values(left, estimate).max(values(right, estimate));
        empty_share(whole, estimate).unwrap_or(1.0 / widest.max(1.0))
    };
    match op {
        BinaryOp::Eq | BinaryOp::IsNotDistinctFrom => match value_comparison(whole) {
            Some((_, id, literal)) => outside(id, literal, estimate).unwrap_or_else(equal),
            None => equal(),
        },
        BinaryOp::NotEq | BinaryOp::IsDistinctFrom => 1.0 - equal(),
        BinaryOp::Lt | BinaryOp::LtEq | BinaryOp::Gt | BinaryOp::GtEq => match value_comparison(whole) {
            Some((op, id, literal)) => range(op, id, literal, estimate),
            None if columns.0 && columns.1 => COMPARE_COLUMNS,
            None => RANGE,
        },
        BinaryOp::RegexMatch | BinaryOp::RegexIMatch => CONTAINS,
        BinaryOp::RegexNotMatch | BinaryOp::RegexNotIMatch => 1.0 - CONTAINS,
        _ => UNKNOWN,
    }
}

/// The share of rows that equal the empty string, if that is what a column is compared with, and many do.
fn empty_share(compared: &Expr, estimate: &Estimate) -> Option<f64> {
    let (_, id, literal) = comparison(compared)?;
    let (share, mut empty) = (estimate.columns.get(&id)?.empty?, String::new());
    if let Some(collation) = collation_of(compared) {
        collation.write_key("", &mut empty);
    }
    matches!(&literal.value, Value::Str(text) if *text == empty).then_some(share)
}

/// Almost nothing equals a value outside the column's range.
fn outside(id: ColumnId, literal: &Literal, estimate: &Estimate) -> Option<f64> {
    let column = estimate.columns.get(&id)?;
    let value = column.number(&literal.value, literal.ty)?;
    (value < column.min? || value > column.max?).then_some(LEAST)
}

fn range(op: BinaryOp, id: ColumnId, literal: &Literal, estimate: &Estimate) -> f64 {
    let Some(column) = estimate.columns.get(&id) else { return RANGE };
    let Some(value) = column.number(&literal.value, literal.ty) else { return RANGE };
    let above = matches!(op, BinaryOp::Gt | BinaryOp::GtEq);
    if let (Some(min), Some(max)) = (column.min, column.max) {
        let interval =
            if above { Interval { low: min.max(value), high: max } } else { Interval { low: min, high: max.min(value) } };
        return share_of(column, interval);
    }
    match column.mean {
        // The result of an aggregate: thought to be distributed exponentially around its mean.
        Some(mean) if mean > 0.0 && value > 0.0 => {
            let more = (-value / mean).exp().clamp(1e-4, 1.0);
            if above { more } else { 1.0 - more }
        }
        _ => RANGE,
    }
}

fn null_test(op: UnaryOp, input: &Expr, estimate: &Estimate) -> f64 {
    let nulls = input.as_column().and_then(|id| estimate.columns.get(&id)).map_or(0.05, |c| c.nulls);
    match op {
        UnaryOp::IsNull | UnaryOp::IsUnknown => nulls,
        UnaryOp::IsNotNull | UnaryOp::IsNotUnknown => 1.0 - nulls,
        UnaryOp::IsTrue => of(input, estimate),
        UnaryOp::IsNotTrue => 1.0 - of(input, estimate),
        UnaryOp::IsFalse => 1.0 - of(input, estimate),
        UnaryOp::IsNotFalse => of(input, estimate),
        UnaryOp::Not | UnaryOp::Negate => UNKNOWN,
    }
}

fn like(input: &Expr, pattern: &Expr, estimate: &Estimate) -> f64 {
    let Expr::Literal(Literal { value: Value::Str(pattern), .. }) = pattern else { return CONTAINS };
    let distinct = estimate.distinct(input);
    let pieces = pattern.split('%').filter(|p| !p.is_empty()).count();
    if pieces == 0 {
        return 0.95;
    }
    if !pattern.contains(['%', '_']) {
        return 1.0 / distinct;
    }
    // With few distinct values a pattern keeps at least one of them, and rarely less than a fifth of a small dictionary.
    let few = if distinct < 1000.0 { (distinct.sqrt() / distinct).min(0.2) } else { 0.0 };
    if !pattern.starts_with('%') {
        let length = pattern.find(['%', '_']).unwrap_or(0).min(8) as i32;
        return (0.35f64.powi(length).max(0.01)).max(few);
    }
    CONTAINS.powf(1.0 + 0.3 * (pieces as f64 - 1.0)).max(few)
}
