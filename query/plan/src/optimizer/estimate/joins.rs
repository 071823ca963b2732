//! Cardinality of joins.

use super::common_values::matched;
use super::{ColumnEstimate, Estimate, surviving};
use crate::optimizer::selectivity;
use crate::{Expr, Join, JoinKind};

/// The fraction of all pairs that agree on the equalities, which are between two tables of so many rows in all.
pub fn equalities(on: &[(Expr, Expr)], left: &Estimate, right: &Estimate, tables: (f64, f64)) -> f64 {
    let mut product = 1.0;
    let (mut left_key, mut right_key) = (1.0, 1.0);
    for (l, r) in on {
        let reach = left.reach(l, right, r).max(right.reach(r, left, l));
        let values = foreign_key(l, r, left, right).unwrap_or_else(|| left.distinct(l).max(right.distinct(r)).max(reach));
        let skewed = key_column(l, left).zip(key_column(r, right)).and_then(|(l, r)| matched(l, r));
        product *= skewed.map_or(1.0 / values.max(1.0), |(share, _)| share);
        left_key *= left.domain(l);
        right_key *= right.domain(r);
    }
    if on.len() < 2 {
        return product;
    }
    // A key of several columns has no more values than its table has rows.
    let key = left_key.min(tables.0).min(right_key.min(tables.1)).max(1.0);
    product.max(1.0 / key)
}

fn key_column<'a>(key: &Expr, side: &'a Estimate) -> Option<&'a ColumnEstimate> {
    side.columns.get(&key.without_collation_key().as_column()?)
}

/// Gives both columns of an equality the values that they have in its pairs.
fn equate(left: &Expr, right: &Expr, pairs: &mut Estimate) {
    let (Some(l), Some(r)) = (key_column(left, pairs), key_column(right, pairs)) else { return };
    let common = matched(l, r).map(|(_, common)| common).or_else(|| l.common.clone()).or_else(|| r.common.clone());
    let distinct = left.as_column().and(right.as_column()).map(|_| l.distinct.min(r.distinct));
    for id in [left, right].into_iter().filter_map(|key| key.without_collation_key().as_column()) {
        if let Some(column) = pairs.columns.get_mut(&id) {
            (column.distinct, column.common) = (distinct.unwrap_or(column.distinct), common.clone());
        }
    }
}

/// The values of an equality of which one side is not known: the larger table is thought to refer to a key of the smaller one.
fn foreign_key(l: &Expr, r: &Expr, left: &Estimate, right: &Estimate) -> Option<f64> {
    (left.is_unknown(l) || right.is_unknown(r)).then(|| left.domain(l).min(right.domain(r)))
}

/// The fraction of the left rows that have a match.
pub fn matching(on: &[(Expr, Expr)], left: &Estimate, right: &Estimate) -> f64 {
    if on.is_empty() {
        return if right.rows >= 1.0 { 1.0 } else { 0.5 };
    }
    let values = |l, r| foreign_key(l, r, left, right).unwrap_or_else(|| left.domain(l).max(left.reach(l, right, r)));
    let shares = on.iter().map(|(l, r)| (right.distinct(r) / values(l, r)).min(1.0));
    let least = shares.fold(1.0, f64::min);
    let domain: f64 = on.iter().map(|(l, _)| left.domain(l)).product::<f64>().min(left.unfiltered).max(1.0);
    if on.len() > 1 { least.min(right.rows / domain) } else { least }
}

/// What a join's estimate depends on, apart from its inputs.
pub struct JoinShape<'a> {
    /// Kind.
    pub kind: &'a JoinKind,
    /// Equalities.
    pub on: &'a [(Expr, Expr)],
    /// The rest of the condition.
    pub residual: Option<&'a Expr>,
    /// The fraction of all pairs that agree on the equalities, if more is known of that than from the two inputs.
    pub agree: Option<f64>,
}

impl<'a> JoinShape<'a> {
    /// The shape of a join.
    pub fn of(join: &'a Join) -> JoinShape<'a> {
        JoinShape { kind: &join.kind, on: &join.on, residual: join.residual.as_ref(), agree: None }
    }
}

fn semi(shape: &JoinShape<'_>, on: &[(Expr, Expr)], kept: &Estimate, other: &Estimate, anti: bool) -> Estimate {
    let mut share = matching(on, kept, other).min(1.0);
    if let Some(residual) = shape.residual {
        let mut both = kept.clone();
        both.absorb(other);
        share *= selectivity::of(residual, &both).max(0.5);
    }
    let mut out = kept.clone();
    out.reduce(if anti { (1.0 - share).max(0.05) } else { share });
    out
}

/// The estimate of a join.
pub fn joined(join: &JoinShape<'_>, left: &Estimate, right: &Estimate) -> Estimate {
    match join.kind {
        JoinKind::LeftSemi | JoinKind::LeftAnti => return semi(join, join.on, left, right, *join.kind == JoinKind::LeftAnti),
        JoinKind::RightSemi | JoinKind::RightAnti => {
            return semi(join, &swapped(join.on), right, left, *join.kind == JoinKind::RightAnti);
        }
        JoinKind::LeftMark(mark) => {
            let mut out = left.clone();
            out.columns.insert(mark.id, ColumnEstimate::of(2.0));
            return out;
        }
        JoinKind::Inner | JoinKind::Left | JoinKind::Right | JoinKind::Full => {}
    }
    pairs(join, left, right)
}

/// The estimate of an ASOF join, in which a left row has at most one match.
pub(super) fn nearest(join: &Join, mut left: Estimate, right: &Estimate) -> Estimate {
    if join.kind == JoinKind::Inner {
        left.reduce(matching(&join.on, &left, right).min(1.0));
    }
    left.absorb(right);
    left.cap();
    left
}

/// Rows without a match have NULLs in the columns of the other side.
fn pad(join: &JoinShape<'_>, left: &Estimate, right: &Estimate, both: &mut Estimate) {
    let mut without = |padded: &Estimate, matched: f64| {
        for id in padded.columns.keys() {
            if let Some(column) = both.columns.get_mut(id) {
                column.nulls = column.nulls.max(1.0 - matched.min(1.0));
            }
        }
    };
    if matches!(join.kind, JoinKind::Left | JoinKind::Full) {
        without(right, matching(join.on, left, right));
    }
    if matches!(join.kind, JoinKind::Right | JoinKind::Full) {
        without(left, matching(&swapped(join.on), right, left));
    }
}

fn swapped(on: &[(Expr, Expr)]) -> Vec<(Expr, Expr)> {
    on.iter().map(|(l, r)| (r.clone(), l.clone())).collect()
}

fn pairs(join: &JoinShape<'_>, left: &Estimate, right: &Estimate) -> Estimate {
    let mut both = left.clone();
    both.absorb(right);
    both.unfiltered = if join.on.is_empty() { left.unfiltered * right.unfiltered } else { left.unfiltered.max(right.unfiltered) };
    let agree = join.agree.unwrap_or_else(|| equalities(join.on, left, right, (left.unfiltered, right.unfiltered)));
    let inner = left.rows * right.rows * agree;
    both.rows = inner;
    let residual = join.residual.map_or(1.0, |r| selectivity::of(r, &both));
    let pairs = (inner * residual).max(inner.min(1.0));
    pad(join, left, right, &mut both);
    let mut out = match join.kind {
        JoinKind::Left => Estimate { rows: pairs.max(left.rows), ..both },
        JoinKind::Right => Estimate { rows: pairs.max(right.rows), ..both },
        JoinKind::Full => Estimate { rows: pairs.max(left.rows).max(right.rows), ..both },
        _ => Estimate { rows: pairs, ..both },
    };
    if *join.kind == JoinKind::Inner {
        join.on.iter().for_each(|(l, r)| equate(l, r, &mut out));
    }
    // Columns of a side whose rows became fewer lose values as a filter would take them.
    let rows = out.rows;
    for (side, kept) in [(left, rows / left.rows.max(1.0)), (right, rows / right.rows.max(1.0))] {
        if kept < 1.0 {
            for id in side.columns.keys() {
                if let Some(column) = out.columns.get_mut(id) {
                    column.distinct = surviving(column.distinct, side.rows, rows);
                }
            }
        }
    }
    out.cap();
    out
}
