//! Aggregates in three steps: values to states, states to a state, and states to the result.
//!
//! A state is an ordinary BINARY value, so that it can be stored and pass through joins. SQL has no names for the steps.

use crate::{AggregateCall, AggregateFunction as F, DataType, Expr};

/// The kinds of mergeable states.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum StateKind {
    /// The sketch of `approx_distinct`.
    Distinct,
    /// The sketch of `approx_percentile_cont`, for any fraction.
    Quantiles,
    /// The count, means and second moments of one or two variables.
    Moments,
}

macro_rules! state_results {
    ($($name:ident)*) => {
        /// The aggregate functions that can be computed from a state.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
        #[allow(missing_docs, reason = "the variants are the functions of SQL")]
        pub enum StateResult { $($name,)* }

        impl StateResult {
            /// The equivalent of a function over values, if it has a state.
            #[must_use]
            pub fn of(function: F) -> Option<StateResult> {
                match function { $(F::$name => Some(StateResult::$name),)* _ => None }
            }

            /// The function that computes the same result from values.
            #[must_use]
            pub fn function(self) -> F {
                match self { $(StateResult::$name => F::$name,)* }
            }
        }
    };
}

state_results!(
    ApproxDistinct ApproxPercentile VarPop VarSamp StddevPop StddevSamp CovarPop CovarSamp Corr
    RegrSlope RegrIntercept RegrR2 RegrCount RegrAvgx RegrAvgy RegrSxx RegrSyy RegrSxy
);

impl StateResult {
    /// The kind of state that it reads.
    #[must_use]
    pub fn kind(self) -> StateKind {
        match self {
            StateResult::ApproxDistinct => StateKind::Distinct,
            StateResult::ApproxPercentile => StateKind::Quantiles,
            _ => StateKind::Moments,
        }
    }
}

impl F {
    /// Whether it reads or returns states.
    pub(crate) fn is_step(self) -> bool {
        matches!(self, F::State(_) | F::MergeStates(_) | F::Finish(_))
    }
}

impl AggregateCall {
    /// The call that computes the state of this one, if it has one. It keeps the FILTER and drops the fraction of a percentile.
    #[must_use]
    pub fn state_call(&self) -> Option<AggregateCall> {
        let kind = self.state_result()?.kind();
        let args = self.args.iter().take(if kind == StateKind::Moments { 2 } else { 1 }).cloned().collect();
        let filter = self.filter.clone();
        Some(AggregateCall { function: F::State(kind), args, distinct: false, filter, order_by: vec![], ty: DataType::Binary })
    }

    /// The call that computes the value of this one from results of [`AggregateCall::state_call`].
    #[must_use]
    pub fn finish_call(&self, state: Expr) -> Option<AggregateCall> {
        let result = self.state_result()?;
        let mut args = vec![state];
        if result == StateResult::ApproxPercentile {
            args.push(self.args.get(1)?.clone());
        }
        Some(AggregateCall { function: F::Finish(result), args, distinct: false, filter: None, order_by: vec![], ty: self.ty })
    }

    fn state_result(&self) -> Option<StateResult> {
        let is_of_numbers = !self.distinct && self.args.iter().all(|arg| arg.data_type().is_numeric());
        StateResult::of(self.function).filter(|result| is_of_numbers || *result == StateResult::ApproxDistinct)
    }

    /// Turns an approximate percentile into the exact one, which is how plan version 1 computes it.
    pub(crate) fn make_percentile_exact(&mut self) {
        if self.function == F::ApproxPercentile {
            self.function = F::PercentileCont;
            self.args.truncate(2);
        }
    }
}

/// Whether a function that reads or returns states accepts these argument types and has this result type.
pub(crate) fn is_valid_step(function: F, args: &[DataType], result: DataType) -> bool {
    let are_numbers = args.iter().all(|ty| ty.is_numeric() || *ty == DataType::Null);
    match (function, args) {
        (F::State(StateKind::Distinct), [_]) | (F::MergeStates(_), [DataType::Binary]) => result == DataType::Binary,
        (F::State(_), [_]) | (F::State(StateKind::Moments), [_, _]) => are_numbers && result == DataType::Binary,
        (F::Finish(StateResult::ApproxPercentile), [DataType::Binary, fraction]) => fraction.is_numeric() && result.is_numeric(),
        (F::Finish(of), [DataType::Binary]) => of != StateResult::ApproxPercentile && result.is_numeric(),
        _ => false,
    }
}
