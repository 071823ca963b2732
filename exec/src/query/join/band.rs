//! The values in a join condition that build rows can be in the order of, and their limits.

use stoa_plan::internal::operands;
use stoa_plan::optimizer::is_volatile;
use stoa_plan::{BinaryOp, DataType, Expr, Join, Node, Plan, Side};

use super::distance::{Distance, compared_as, distances};
use crate::operators::join::band::{BandValues, Limit, Limits};
use crate::query::executor::Executor;
use crate::{Layout, Result};

/// A comparison of a build row's value with one of the probe row.
#[derive(Clone)]
struct Comparison {
    build: Expr,
    /// The operator, with the build row's value on its left.
    op: BinaryOp,
    probe: Expr,
    /// What is added to the probe row's value, in the unit in which it is stored.
    margin: Option<f64>,
}

/// The values that build rows are in the order of, and the limits that probe rows set.
pub(super) struct Bands {
    value: Expr,
    low: Option<Comparison>,
    high: Option<Comparison>,
    /// A limit of another value.
    end: Option<Comparison>,
    cover_all: bool,
}

impl Bands {
    /// Those of an ordinary join one side of which is built.
    pub fn of(plan: &Plan, side: Side) -> Option<Bands> {
        let Node::Join(join) = &plan.node else { return None };
        let conjuncts = operands(join.residual.as_ref()?, BinaryOp::And);
        let mut all: Vec<Comparison> =
            distances(&conjuncts).iter().flat_map(|distance| of_distance(join, side, distance)).collect();
        all.extend(conjuncts.iter().filter_map(|conjunct| comparison(join, side, conjunct)));
        // Numbers order rows better than the first bytes of texts.
        all.sort_by_key(|found| found.build.data_type() == DataType::Utf8);
        let limit = |value: &Expr, ops: [BinaryOp; 2]| all.iter().find(|c| c.build == *value && ops.contains(&c.op)).cloned();
        let lows = |value: &Expr| limit(value, [BinaryOp::Gt, BinaryOp::GtEq]);
        let highs = |value: &Expr| limit(value, [BinaryOp::Lt, BinaryOp::LtEq]);
        // Best is a value with limits on both sides, then one with an upper limit beside another with a lower one.
        let both = all.iter().find(|c| lows(&c.build).is_some() && highs(&c.build).is_some());
        let upper = all.iter().find(|c| highs(&c.build).is_some());
        let lower = all.iter().find(|c| lows(&c.build).is_some());
        let value = both.or(upper).or(lower)?.build.clone();
        let end = lower.into_iter().chain(&all).find(|c| both.is_none() && c.build != value).cloned();
        let (low, high) = (lows(&value), highs(&value));
        let exact = low.iter().chain(&high).filter(|limit| limit.margin.is_none()).count();
        let cover_all = exact == conjuncts.len() && compares_as_integer(value.data_type());
        Some(Bands { value, low, high, end, cover_all })
    }

    fn is_end_below(&self) -> bool {
        self.end.as_ref().is_some_and(|end| matches!(end.op, BinaryOp::Lt | BinaryOp::LtEq))
    }

    /// The values over the columns of the build side.
    pub fn values(&self, exec: &Executor<'_>, build: &Layout) -> Result<BandValues> {
        let end = self.end.as_ref().map(|end| exec.compile(&end.build, build)).transpose()?;
        Ok(BandValues { value: exec.compile(&self.value, build)?, end, is_end_below: self.is_end_below() })
    }

    /// The limits over the columns of the probe side.
    pub fn limits(self, exec: &Executor<'_>, probe: &Layout) -> Result<Limits> {
        let compiled = |limit: Option<Comparison>| -> Result<Option<Limit>> {
            let Some(Comparison { op, probe: value, margin, .. }) = limit else { return Ok(None) };
            // Texts that differ may begin alike.
            let is_inside = matches!(op, BinaryOp::GtEq | BinaryOp::LtEq) || value.data_type() == DataType::Utf8;
            Ok(Some(Limit { value: exec.compile(&value, probe)?, is_inside, margin }))
        };
        let is_end_below = self.is_end_below();
        let (low, high, end) = (compiled(self.low)?, compiled(self.high)?, compiled(self.end)?);
        Ok(Limits { low, high, end, is_end_below, cover_all: self.cover_all })
    }
}

fn comparison(join: &Join, side: Side, conjunct: &Expr) -> Option<Comparison> {
    let Expr::Binary { op, left, right, .. } = conjunct else { return None };
    oriented(join, side, (left, *op, right), None)
}

/// The comparisons that follow from the bounds of a distance.
fn of_distance(join: &Join, side: Side, distance: &Distance<'_>) -> Vec<Comparison> {
    let Distance { left, right, within } = distance;
    let bounds = [(BinaryOp::GtEq, within.low), (BinaryOp::LtEq, within.high)].into_iter().filter(|(_, bound)| bound.is_finite());
    bounds.filter_map(|(op, bound)| oriented(join, side, (left, op, right), Some(bound))).collect()
}

/// `left op right + margin` with the build row's value on the left.
fn oriented(join: &Join, side: Side, (left, op, right): (&Expr, BinaryOp, &Expr), margin: Option<f64>) -> Option<Comparison> {
    let flipped = op.mirrored().filter(|_| !matches!(op, BinaryOp::Eq | BinaryOp::NotEq))?;
    let is_of = |expr: &Expr, side: Side| expr.reads_only(&join.side(side).fields());
    let ty = compared_as(left.data_type(), right.data_type())?;
    let cast = |value: &Expr| value.clone().cast(ty);
    let (build, op, probe, margin) = if is_of(left, side) && is_of(right, side.other()) {
        (cast(left), op, cast(right), margin)
    } else if is_of(right, side) && is_of(left, side.other()) {
        (cast(right), flipped, cast(left), margin.map(|margin| -margin))
    } else {
        return None;
    };
    // Wide decimals are in order as long as their values fit 64 bits.
    let others = matches!(ty, DataType::Decimal { .. } | DataType::Float32 | DataType::Float64 | DataType::Utf8);
    let fits = compares_as_integer(ty) || others;
    let is_stable = !is_volatile(&build) && !is_volatile(&probe);
    (fits && is_stable && !build.columns().is_empty()).then_some(Comparison { build, op, probe, margin })
}

/// Whether values of a type compare as the integers of 64 bits that they are stored as.
fn compares_as_integer(ty: DataType) -> bool {
    match ty {
        DataType::Decimal { precision, .. } => precision <= 18,
        DataType::Int8 | DataType::Int16 | DataType::Int32 | DataType::Int64 => true,
        DataType::UInt8 | DataType::UInt16 | DataType::UInt32 => true,
        _ => matches!(ty, DataType::Date | DataType::Time | DataType::Timestamp),
    }
}
