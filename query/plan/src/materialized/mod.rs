//! The definitions of materialized views, and the test of whether one can answer an aggregation.
//!
//! A [`Shape`] is an aggregation of one table, and a *state* holds its groups for one segment. [`Shape::matches`] expresses another
//! aggregation of that table in terms of these groups. The optimizer calls it to choose a view, and the executor calls it again before
//! it reads states. It refuses whatever it cannot prove for all possible rows.

mod buckets;
mod derive;
mod flat;
mod grid;
mod implication;
mod matching;
mod normalize;
mod parameters;
mod ranges;
mod shape;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use crate::{AggregateCall, AggregateFunction as F, DataType, Expr};
pub use flat::Flat;
pub use matching::Match;
pub use parameters::deciding_parameters;
pub use ranges::Ranges;
pub use shape::{Bucketed, Shape};

/// The reason why an aggregation cannot define or use a materialized view.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Mismatch(pub String);

/// A materialized view as the optimizer sees it.
#[derive(Clone, Debug, PartialEq)]
pub struct ViewInfo {
    /// Identifies it among the views of its table.
    pub id: u64,
    /// Its name, for EXPLAIN.
    pub name: String,
    /// Its definition.
    pub shape: Arc<Shape>,
}

/// Whether a state can store a call: [`merge_call`] computes its value for a group from the values for parts of the group.
#[must_use]
pub fn is_state_call(call: &AggregateCall) -> bool {
    let merges = matches!(
        call.function,
        F::Count
            | F::Sum
            | F::Min
            | F::Max
            | F::BoolAnd
            | F::BoolOr
            | F::BitAnd
            | F::BitOr
            | F::BitXor
            | F::AnyValue
            | F::State(_)
    );
    merges && !call.distinct && call.order_by.is_empty()
}

/// The call that merges values of a state call into one of the same type. A merged count of no rows is NULL, not 0.
#[must_use]
pub fn merge_call(call: &AggregateCall, state: Expr) -> AggregateCall {
    let function = match call.function {
        F::Count => F::Sum,
        F::State(kind) => F::MergeStates(kind),
        other => other,
    };
    plain_call(function, vec![state], call.ty)
}

/// Whether subtracting the value of a state call for deleted rows gives exactly its value for the remaining rows.
#[must_use]
pub fn is_subtractable(call: &AggregateCall) -> bool {
    let is_exact = call.ty.is_integer() || matches!(call.ty, DataType::Decimal { .. });
    matches!(call.function, F::Count | F::Sum) && is_exact && !call.distinct
}

fn plain_call(function: F, args: Vec<Expr>, ty: DataType) -> AggregateCall {
    AggregateCall { function, args, distinct: false, filter: None, order_by: vec![], ty }
}
