//! Functions that choose one of their arguments. The executor evaluates `coalesce` itself, so that what is not needed cannot fail.

use arrow::array::{Array, ArrayRef, BooleanArray};
use arrow::compute::kernels::cmp::{eq, gt, lt};
use arrow::compute::{and, is_not_null, is_null, nullif, or_kleene};
use stoa_plan::functions::ConditionFunction;

use crate::Result;
use crate::arguments::Arguments;
use crate::keys::comparable;
use crate::masks::replaced;

pub(crate) fn evaluate(function: ConditionFunction, arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let values = arguments.expanded()?;
    match function {
        ConditionFunction::Coalesce => choose(&values, |_, _| Ok(None)),
        ConditionFunction::Greatest => choose(&values, |new, best| gt(new, best).map(Some)),
        ConditionFunction::Least => choose(&values, |new, best| lt(new, best).map(Some)),
        ConditionFunction::NullIf => {
            let equal = eq(&comparable(&values[0])?, &comparable(&values[1])?)?;
            nullif(&values[0], &equal)
        }
    }
}

/// Each row's first value that is not NULL, and in its place every later one that is better.
fn choose(values: &[ArrayRef], is_better: impl Fn(&ArrayRef, &ArrayRef) -> Result<Option<BooleanArray>>) -> Result<ArrayRef> {
    let mut best = values[0].clone();
    for value in &values[1..] {
        let missing = is_null(&best)?;
        let chosen = match is_better(&comparable(value)?, &comparable(&best)?)? {
            Some(better) => or_kleene(&missing, &better)?,
            None => missing,
        };
        let chosen = and(&certain(&chosen), &is_not_null(value)?)?;
        best = replaced(&best, chosen.values(), value)?;
    }
    Ok(best)
}

/// A comparison with NULL is not true.
fn certain(condition: &BooleanArray) -> BooleanArray {
    match condition.nulls() {
        Some(nulls) => BooleanArray::new(condition.values() & nulls.inner(), None),
        None => condition.clone(),
    }
}
