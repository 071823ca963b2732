//! Aggregate functions as a tag and a step.

use stoa_schema::plan_capnp::aggregate::call;
use stoa_schema::plan_capnp::{AggregateFunction as Tag, AggregateStep as Step};

use super::{CodecError, newer};
use crate::{AggregateFunction as F, StateKind, StateResult};

macro_rules! tags {
    ($($name:ident)*) => {
        /// The functions from values to a result.
        pub(crate) const ALL_AGGREGATES: &[F] = &[$(F::$name,)* F::ApproxPercentile];

        fn tag(function: F) -> Tag {
            match function {
                $(F::$name => Tag::$name,)*
                F::ApproxPercentile => Tag::SketchPercentile,
                F::Finish(result) => tag(result.function()),
                F::State(kind) | F::MergeStates(kind) => match kind {
                    StateKind::Distinct => Tag::ApproxDistinct,
                    StateKind::Quantiles => Tag::SketchPercentile,
                    StateKind::Moments => Tag::VarPop,
                },
            }
        }

        fn function_of(tag: Tag) -> F {
            match tag {
                $(Tag::$name => F::$name,)*
                Tag::SketchPercentile => F::ApproxPercentile,
                // A coordinator of plan version 1 expects all values as the partial state.
                Tag::ApproxPercentile => F::PercentileCont,
            }
        }
    };
}

tags!(
    Count Sum Avg Min Max VarPop VarSamp StddevPop StddevSamp CovarPop CovarSamp Corr Median PercentileCont ApproxDistinct
    BoolAnd BoolOr BitAnd BitOr BitXor StringAgg FirstValue LastValue AnyValue RegrSlope RegrIntercept RegrR2
    RegrCount RegrAvgx RegrAvgy RegrSxx RegrSyy RegrSxy PercentileDisc Mode Product Skewness Kurtosis ArrayAgg
);

pub(super) fn encode(function: F, to: &mut call::Builder<'_>) {
    to.set_function(tag(function));
    to.set_step(match function {
        F::State(_) => Step::State,
        F::MergeStates(_) => Step::MergeStates,
        F::Finish(_) => Step::Finish,
        _ => Step::Whole,
    });
}

pub(super) fn decode(from: call::Reader<'_>) -> Result<F, CodecError> {
    let function = function_of(from.get_function().map_err(|e| newer("aggregate function", e))?);
    match (from.get_step().map_err(|e| newer("aggregate step", e))?, StateResult::of(function)) {
        (Step::Whole, _) => Ok(function),
        (Step::State, Some(result)) => Ok(F::State(result.kind())),
        (Step::MergeStates, Some(result)) => Ok(F::MergeStates(result.kind())),
        (Step::Finish, Some(result)) => Ok(F::Finish(result)),
        (_, None) => Err(CodecError::Newer(format!("a state of {}", function.name()))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_function_and_step_comes_back() {
        let results = ALL_AGGREGATES.iter().copied().filter_map(StateResult::of);
        let steps = results.flat_map(|result| [F::State(result.kind()), F::MergeStates(result.kind()), F::Finish(result)]);
        for function in steps.chain(ALL_AGGREGATES.iter().copied()) {
            let mut message = capnp::message::Builder::new_default();
            let mut to = message.init_root::<call::Builder<'_>>();
            encode(function, &mut to);
            assert_eq!(decode(to.into_reader()).unwrap(), function);
        }
    }
}
