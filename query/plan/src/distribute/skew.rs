//! Shuffled joins in which NULL or one value has so many rows that its leaf would do most of the work.
//!
//! Statistics only decide whether to look for skew. Each leaf finds its frequent keys while it shuffles, keeps their rows, and gets
//! a copy of the matching rows of the other input.

use super::joins::emits;
use super::{HashKey, Place, Placing};
use crate::cost::COSTS;
use crate::{ColumnId, ExchangeKind, Expr, Join, Node, Plan, Side, Skew, StatisticsSource};

/// The assumed fraction of unmatched rows in an outer join.
const UNMATCHED: f64 = 0.1;

/// Estimated fractions of the rows of a plan; 0 if they are unknown.
#[derive(Clone, Copy, Default)]
struct Shares {
    nulls: f64,
    most_frequent: f64,
}

impl Shares {
    fn combine(self, other: Shares, by: fn(f64, f64) -> f64) -> Shares {
        Shares { nulls: by(self.nulls, other.nulls), most_frequent: by(self.most_frequent, other.most_frequent) }
    }
}

/// The rows of the left and the right input that should stay local if they are shuffled from these places by these keys.
pub(super) fn local_rows(join: &Join, inputs: [(&Place, &[Expr]); 2], net: Placing<'_>) -> [Skew; 2] {
    let Some(statistics) = net.statistics.filter(|_| net.leaves > 1) else { return [Skew::default(); 2] };
    let average = (join.left.rows + join.right.rows) / net.leaves as f64;
    let is_heavy = |rows: f64| rows > COSTS.min_skewed_key.max(COSTS.max_leaf_excess * average);
    let of_side = |side: Side, (place, keys): (&Place, &[Expr])| {
        let (plan, columns) = (join.side(side), keys.iter().filter_map(Expr::as_column).collect::<Vec<_>>());
        if place.keys().contains(&HashKey::columns(&columns)) {
            return (Skew::default(), 0.0);
        }
        let shares = of_columns(plan, &columns, statistics);
        let frequent =
            plan.rows * if join.null_equals_null { shares.nulls.max(shares.most_frequent) } else { shares.most_frequent };
        let nulls = !join.null_equals_null && (net.always_shuffle || is_heavy(plan.rows * shares.nulls));
        // Whether a row of the other input is unmatched must not depend on which rows of a key it meets.
        let keys_decide = join.residual.is_none() && keys.len() == join.on.len() && are_distinct(&columns);
        let is_legal = keys_decide || !emits(&join.kind, side.other());
        (Skew { nulls, frequent: is_legal && (net.always_shuffle || is_heavy(frequent)) }, frequent)
    };
    let ((mut left, left_rows), (mut right, right_rows)) = (of_side(Side::Left, inputs[0]), of_side(Side::Right, inputs[1]));
    if left.frequent && right.frequent {
        // The input that a semi join searches needs no copies. Otherwise the input with fewer such rows is copied.
        left.frequent = join.kind.searched().map_or(left_rows >= right_rows, |side| side == Side::Left);
        right.frequent = !left.frequent;
    }
    [left, right]
}

/// Whether statistics show that a shuffle of a plan by these columns gives all leaves similar shares.
pub(super) fn is_even(plan: &Plan, columns: &[ColumnId], net: Placing<'_>) -> bool {
    let is_rare = |shares: Shares| {
        shares.most_frequent > 0.0 && shares.most_frequent.max(shares.nulls) * net.leaves as f64 <= COSTS.max_leaf_excess
    };
    net.statistics.is_some_and(|statistics| columns.iter().any(|column| is_rare(of_columns(plan, &[*column], statistics))))
}

fn are_distinct(columns: &[ColumnId]) -> bool {
    columns.iter().enumerate().all(|(at, column)| !columns[..at].contains(column))
}

impl Join {
    /// The input whose matching rows are copied to the leaves that keep frequent keys of the other input.
    #[must_use]
    pub fn copied_side(&self) -> Option<Side> {
        let keeps = |side: &Side| matches!(&self.side(*side).node, Node::Exchange { kind: ExchangeKind::SkewedShuffle(_, skew), .. } if skew.frequent);
        // For a semi join, the one row of each key that is shuffled stands for all of them.
        [Side::Left, Side::Right].into_iter().find(keeps).filter(|side| self.kind.searched() != Some(*side)).map(Side::other)
    }
}

/// A combination of values is at most as frequent as each of them.
fn of_columns(plan: &Plan, columns: &[ColumnId], statistics: &dyn StatisticsSource) -> Shares {
    let all = columns.iter().map(|column| crate::stack::recurse(|| of_column(plan, *column, statistics)).unwrap_or_default());
    all.reduce(|a, b| a.combine(b, f64::min)).unwrap_or_default()
}

/// Traces a column to its tables.
fn of_column(plan: &Plan, column: ColumnId, statistics: &dyn StatisticsSource) -> Option<Shares> {
    let has_column = |plan: &Plan| plan.fields().iter().any(|field| field.id == column);
    match &plan.node {
        Node::Scan(scan) if !scan.is_external() && !scan.is_on_leaves() => {
            let ordinal = scan.columns.iter().find(|read| read.field.id == column)?.ordinal;
            let table = statistics.table(&scan.table)?;
            let (known, rows) = (table.columns.get(ordinal as usize)?, table.rows.max(1) as f64);
            let uniform = known.distinct.map_or(0.0, |distinct| 1.0 / distinct.max(1.0));
            Some(Shares { nulls: known.nulls as f64 / rows, most_frequent: uniform.max(known.most_frequent as f64 / rows) })
        }
        Node::Project { input, exprs } => {
            let (_, expr) = exprs.iter().find(|(field, _)| field.id == column)?;
            let columns = expr.columns();
            (columns.len() == 1).then(|| of_columns(input, &columns, statistics))
        }
        Node::Join(join) => {
            let side = [Side::Left, Side::Right].into_iter().find(|side| has_column(join.side(*side)))?;
            let padding = Shares { nulls: if join.kind.pads(side) { UNMATCHED } else { 0.0 }, most_frequent: 0.0 };
            Some(of_columns(join.side(side), &[column], statistics).combine(padding, f64::max))
        }
        Node::Union { inputs, fields } => {
            let at = fields.iter().position(|field| field.id == column)?;
            let all = inputs.iter().filter_map(|(input, ids)| Some(of_columns(input, ids.get(at..=at)?, statistics)));
            all.reduce(|a, b| a.combine(b, f64::max))
        }
        Node::Aggregate(_) | Node::Recursive(_) => None,
        _ => Some(of_columns(plan.inputs().first()?, &[column], statistics)),
    }
}
