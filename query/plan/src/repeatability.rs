//! Whether a plan returns the same rows each time it runs on the same data. Only such a plan may be evaluated more than once.

use crate::optimizer::is_volatile;
use crate::types::internal::is_float;
use crate::{AggregateFunction, DataType, Expr, FrameBound, FrameUnits, Node, Plan, WindowCall, WindowFunction, keys};

/// How the results of two runs can differ, from the strongest guarantee. The order of the rows is not part of the result.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Repeatability {
    /// They are the same.
    Repeatable,
    /// They depend on the order in which rows arrive. One run may stand for several, but not several for one.
    OrderDependent,
    /// They call a volatile function, so runs may be neither added nor merged.
    Volatile,
}

impl Repeatability {
    /// Of a whole plan. Parameters and shared subplans are computed once, and so count as data.
    pub(crate) fn of(plan: &Plan) -> Repeatability {
        let mut weakest = Repeatability::Repeatable;
        plan.walk(&mut |node| weakest = weakest.max(Repeatability::of_operator(node)));
        weakest
    }

    /// Of the root operator alone.
    pub(crate) fn of_operator(plan: &Plan) -> Repeatability {
        if plan.expressions().into_iter().any(is_volatile) {
            Repeatability::Volatile
        } else if depends_on_order(&plan.node) {
            Repeatability::OrderDependent
        } else {
            Repeatability::Repeatable
        }
    }
}

/// Whether a plan gives the same rows whenever it runs on the same ones.
#[must_use]
pub fn is_repeatable(plan: &Plan) -> bool {
    Repeatability::of(plan) == Repeatability::Repeatable
}

/// Whether a plan calls a volatile function.
#[must_use]
pub fn has_volatile_calls(plan: &Plan) -> bool {
    Repeatability::of(plan) == Repeatability::Volatile
}

/// Whether the result of an operator depends on the order of its input.
pub(crate) fn depends_on_order(node: &Node) -> bool {
    match node {
        Node::Sort { fetch, skip, .. } | Node::Limit { fetch, skip, .. } => fetch.is_some() || *skip > 0,
        Node::Aggregate(aggregate) => {
            aggregate.keys.iter().any(|(_, key)| has_spellings(key.data_type()))
                || aggregate.calls.iter().any(|(_, call)| aggregate_depends_on_order(call.function, &call.args))
        }
        Node::Window(window) => window.first.is_some() || window.calls.iter().any(|(_, call)| window_depends_on_order(call)),
        Node::Recursive(recursive) => recursive.distinct && recursive.fields.iter().any(|field| has_spellings(field.ty)),
        Node::AsofJoin(_) => true,
        Node::Scan(_)
        | Node::Values(_)
        | Node::SubplanScan(_)
        | Node::Filter { .. }
        | Node::Project { .. }
        | Node::Join(_)
        | Node::Union { .. }
        | Node::Repeat { .. }
        | Node::Generate(_)
        | Node::Exchange { .. } => false,
    }
}

/// Whether an operator that returns one of several equal values has a choice.
fn has_spellings(ty: DataType) -> bool {
    !keys::is_invertible(ty)
}

pub(crate) fn aggregate_depends_on_order(function: AggregateFunction, args: &[Expr]) -> bool {
    use AggregateFunction as F;
    let ty = args.first().map_or(DataType::Null, Expr::data_type);
    match function {
        F::Count | F::RegrCount | F::ApproxDistinct | F::BoolAnd | F::BoolOr | F::BitAnd | F::BitOr | F::BitXor => false,
        F::Min | F::Max | F::Median | F::PercentileCont | F::PercentileDisc => has_spellings(ty),
        F::Sum | F::Avg => ty.contains(&is_float),
        // The others round at each step, pick a row or collect rows. Their ORDER BY may have ties.
        _ => true,
    }
}

fn window_depends_on_order(call: &WindowCall) -> bool {
    use WindowFunction as W;
    match call.function {
        W::Rank | W::DenseRank | W::PercentRank | W::CumeDist => false,
        W::RowNumber | W::Ntile | W::Lag | W::Lead | W::FirstValue | W::LastValue | W::NthValue => true,
        W::Aggregate(function) => {
            let is_whole = call.frame.start == FrameBound::UnboundedPreceding && call.frame.end == FrameBound::UnboundedFollowing;
            call.frame.units == FrameUnits::Rows && !is_whole || aggregate_depends_on_order(function, &call.args)
        }
    }
}
