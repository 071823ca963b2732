//! Lambda calls, one element at a time.

use stoa_plan::{Expr, LambdaCall, LambdaFunction, Value};

use super::{Lookup, interpret};
use crate::{Result, budget, refused};

/// The cost of one evaluation of a body, in the steps of [`budget::spend`]. It leaves long lists to the executor.
const BODY_STEPS: usize = 4096;

pub(super) fn call(call: &LambdaCall, lookup: Lookup<'_>) -> Result<Value> {
    let Value::List(elements) = interpret(&call.list, lookup)? else { return Ok(Value::Null) };
    let mut accumulator = call.initial.as_ref().map(|initial| interpret(initial, lookup)).transpose()?;
    let (mut results, mut captures) = (vec![], vec![]);
    for (element, index) in elements.into_iter().zip(1..) {
        if call.function == LambdaFunction::Reduce && accumulator.is_none() {
            accumulator = Some(element);
            continue;
        }
        budget::spend(BODY_STEPS)?;
        if captures.is_empty() {
            captures = call.captures.iter().map(|capture| interpret(capture, lookup)).collect::<Result<_>>()?;
        }
        let variable = |expr: &Expr| match expr.as_column()? {
            LambdaCall::ELEMENT => Some(element.clone()),
            LambdaCall::INDEX => Some(Value::Int(index)),
            LambdaCall::ACCUMULATOR => accumulator.clone(),
            other => captures.get(LambdaCall::capture_position(other)?).cloned(),
        };
        let value = interpret(&call.body, &variable)?;
        match call.function {
            LambdaFunction::Transform => results.push(value),
            LambdaFunction::Filter => results.extend((value == Value::Bool(true)).then_some(element)),
            LambdaFunction::Reduce => accumulator = Some(value),
        }
    }
    match call.function {
        LambdaFunction::Reduce => accumulator.map_or_else(|| refused(LambdaCall::EMPTY_REDUCE), Ok),
        LambdaFunction::Transform | LambdaFunction::Filter => Ok(Value::List(results)),
    }
}
