//! Computes aggregate calls from the groups of the fact table: by merging states, or else from keys and the sizes of groups.

use super::split::{Lower, Usage};
use super::{Result, refuse};
use crate::construct::literal;
use crate::functions::{ConditionFunction, Function};
use crate::materialized::Mismatch;
use crate::optimizer::eager_aggregation::calls::weighted;
use crate::optimizer::fallible::operator_may_fail;
use crate::optimizer::predicates::conjunction;
use crate::optimizer::two_steps::{MOST_DIGITS, as_it_is, average, call, column, function, new_field, sum_type};
use crate::{Aggregate, AggregateCall, AggregateFunction as F, DataType, Expr, Field, Literal, UnaryOp, Value};

/// Replaces the calls of an aggregation with calls over groups. Returns its former columns in terms of its new ones.
pub(super) fn split(upper: &mut Aggregate, lower: &mut Lower<'_>) -> Result<Vec<(Field, Expr)>> {
    let former = std::mem::take(&mut upper.calls);
    let mut outputs: Vec<(Field, Expr)> = upper.fields().into_iter().map(as_it_is).collect();
    for (field, of) in former {
        let mut add = |own: Option<&Field>, of: &AggregateCall| -> Result<Expr> {
            let merged = over_groups(of, lower)?;
            let own = own.cloned().unwrap_or_else(|| new_field(lower.next, &field.name, of.ty));
            upper.calls.push((own.clone(), merged));
            Ok(column(&own))
        };
        let value = match of.function {
            // A sum of no counts is NULL.
            F::Count if !of.distinct => function(ConditionFunction::Coalesce, add(None, &of)?, 0),
            F::Avg if !of.distinct && of.ty == DataType::Float64 => {
                let sum = add(None, &sum_state(&of).ok_or_else(|| unmergeable(&of))?)?;
                let count = add(None, &AggregateCall { function: F::Count, ty: DataType::Int64, ..of.clone() })?;
                average(sum, count)
            }
            _ => add(Some(&field), &of)?,
        };
        outputs.push((field, value));
    }
    Ok(outputs)
}

/// The call over groups that has the value of a call over rows.
fn over_groups(of: &AggregateCall, lower: &mut Lower<'_>) -> Result<AggregateCall> {
    let Some(state) = state_of(of) else { return over_keys(of, lower) };
    let states = match lower.attempt(|lower| group_state(&state, true, lower)) {
        Err(reason) if of.function == F::ApproxDistinct => return over_keys(of, lower).or(Err(reason)),
        states => states?,
    };
    match state.function {
        F::State(_) => of.finish_call(states).ok_or_else(|| unmergeable(of)),
        F::Count => Ok(call(F::Sum, vec![states], of.ty)),
        F::Min | F::Max => Ok(call(of.function, vec![states.cast(of.ty)], of.ty)),
        function => Ok(call(function, vec![states], of.ty)),
    }
}

/// The state call from which a call can be merged.
fn state_of(of: &AggregateCall) -> Option<AggregateCall> {
    match of.function {
        _ if of.distinct || of.ty == DataType::Null => None,
        F::Sum => sum_state(of),
        F::Count | F::Min | F::Max => {
            let args: Vec<Expr> = of.args.iter().map(without_widening).cloned().collect();
            let ty = if of.function == F::Count || args == of.args { of.ty } else { args.first()?.data_type() };
            Some(AggregateCall { args, order_by: vec![], ty, ..of.clone() })
        }
        F::BoolAnd | F::BoolOr | F::BitAnd | F::BitOr | F::BitXor | F::AnyValue => {
            Some(AggregateCall { order_by: vec![], ..of.clone() })
        }
        _ => of.state_call(),
    }
}

/// The sum of the argument of a call, in a type with room for partial sums.
fn sum_state(of: &AggregateCall) -> Option<AggregateCall> {
    let value = without_widening(of.args.first()?);
    let ty = match value.data_type() {
        DataType::Decimal { scale, .. } => sum_type(value).unwrap_or(DataType::Decimal { precision: MOST_DIGITS, scale }),
        _ => sum_type(value)?,
    };
    Some(AggregateCall { filter: of.filter.clone(), ..call(F::Sum, vec![value.clone()], ty) })
}

/// A number without the casts that keep its value and scale, which CASE and the MySQL dialect add.
fn without_widening(value: &Expr) -> &Expr {
    use DataType::{Decimal, Float32, Float64, Int64};
    let Expr::Cast { input, ty, safe: false } = value else { return value };
    let widens = match (input.data_type(), *ty) {
        (Float32, Float64) => true,
        (Decimal { precision, scale }, Decimal { precision: wider, scale: other }) => precision <= wider && scale == other,
        (from, Int64 | Decimal { scale: 0, .. }) => from.is_integer() && !operator_may_fail(value),
        _ => false,
    };
    if widens { without_widening(input) } else { value }
}

/// The value of a state call for one group. `always`: the original plan evaluates the call for all of its rows.
fn group_state(state: &AggregateCall, always: bool, lower: &mut Lower<'_>) -> Result<Expr> {
    let expressions = state.expressions();
    if !expressions.iter().all(|expr| lower.is_own(expr)) {
        return derived_state(state, lower);
    }
    let reason = match expressions.iter().find(|expr| !lower.is_safe(expr, always)) {
        Some(expr) => Mismatch(format!("{} could fail for rows that a join or condition excludes", lower.text(expr))),
        None => match lower.state(state) {
            Ok(stored) => return Ok(stored),
            Err(reason) => reason,
        },
    };
    derived_state(state, lower).or(Err(reason))
}

/// The value of a state call that is not stored, from keys and other states.
fn derived_state(state: &AggregateCall, lower: &mut Lower<'_>) -> Result<Expr> {
    lower.needs_rows = true;
    let of = |args: Vec<Expr>| AggregateCall { args, filter: None, ..state.clone() };
    let is_not_null = |arg: &Expr| lower.fields.iter().any(|field| arg.as_column() == Some(field.id) && !field.nullable);
    if state.function == F::Count && !state.args.is_empty() && state.args.iter().all(is_not_null) {
        return group_state(&AggregateCall { args: vec![], ..state.clone() }, false, lower);
    }
    if let Some(filter) = &state.filter {
        return chosen_state(vec![(filter.clone(), of(state.args.clone()))], None, state.ty, lower);
    }
    if let [Expr::Case { branches, otherwise, .. }] = &state.args[..] {
        let branches = branches.iter().map(|(condition, value)| (condition.clone(), of(vec![value.clone()]))).collect();
        let otherwise = otherwise.as_deref().map(|value| of(vec![value.clone()]));
        if let Ok(chosen) = lower.attempt(|lower| chosen_state(branches, otherwise, state.ty, lower)) {
            return Ok(chosen);
        }
    }
    if let (F::Sum, [Expr::Function { function: Function::COALESCE, args, .. }]) = (state.function, &state.args[..])
        && let [value, zero @ Expr::Literal(Literal { value: Value::Int(0) | Value::Decimal(0), .. })] = &args[..]
        && let Some(plain) = sum_state(&of(vec![value.clone()]))
        && let Ok(sum) = lower.attempt(|lower| group_state(&plain, false, lower))
    {
        let args = vec![sum.cast(state.ty), zero.clone().cast(state.ty)];
        return Ok(Expr::Function { function: Function::COALESCE, args, ty: state.ty });
    }
    repeated_state(state, lower)
}

/// One of several states, chosen by conditions that are the same for all rows of a group.
fn chosen_state(
    cases: Vec<(Expr, AggregateCall)>,
    otherwise: Option<AggregateCall>,
    ty: DataType,
    lower: &mut Lower<'_>,
) -> Result<Expr> {
    let value = |state: AggregateCall, lower: &mut Lower<'_>| match &state.args[..] {
        [Expr::Literal(Literal { value: Value::Null, .. })] => Ok(literal(ty, Value::Null)),
        _ => group_state(&state_of(&state).unwrap_or_else(|| state.clone()), false, lower).map(|value| value.cast(ty)),
    };
    let mut branches = vec![];
    for (mut condition, state) in cases {
        lower.read_keys(&mut condition, Usage::ANY)?;
        branches.push((condition, value(state, lower)?));
    }
    let otherwise = otherwise.map(|state| value(state, lower)).transpose()?.map(Box::new);
    Ok(Expr::Case { branches, otherwise, ty })
}

/// The state of a group whose rows all have the same arguments.
fn repeated_state(state: &AggregateCall, lower: &mut Lower<'_>) -> Result<Expr> {
    let mut read = |mut value: Expr| lower.read_keys(&mut value, Usage::ANY).map(|()| value);
    match (state.function, &state.args[..]) {
        (F::Count, args) => {
            let tests = args.iter().map(|arg| Expr::Unary { op: UnaryOp::IsNotNull, input: Box::new(arg.clone()) });
            let Some(counts) = conjunction(tests).map(read).transpose()? else { return lower.size() };
            Ok(Expr::Case { branches: vec![(counts, lower.size()?)], otherwise: None, ty: DataType::Int64 })
        }
        (F::Sum, [value]) => weighted(read(value.clone())?, lower.size()?).ok_or_else(|| unmergeable(state)),
        (F::Min | F::Max | F::BoolAnd | F::BoolOr | F::BitAnd | F::BitOr | F::AnyValue, [value]) => read(value.clone()),
        _ => refuse("statistical aggregates, approximate percentiles and bit_xor can only read the aggregated table"),
    }
}

/// A call that ignores duplicates, with keys for its arguments.
fn over_keys(of: &AggregateCall, lower: &mut Lower<'_>) -> Result<AggregateCall> {
    // The binder's form of min and max for values that are ordered by a comparison key.
    let is_extreme = of.function == F::FirstValue
        && matches!((&of.args[..], &of.order_by[..]), ([value], [key]) if value.columns() == key.expr.columns());
    if !of.ignores_duplicates() && !is_extreme {
        return Err(unmergeable(of));
    }
    lower.needs_rows = true;
    let mut merged = of.clone();
    let usage = Usage { always: of.filter.is_none(), compared: matches!(of.function, F::Count | F::Sum | F::Avg) };
    merged.args.iter_mut().try_for_each(|arg| lower.read_keys(arg, usage))?;
    for expr in merged.filter.iter_mut().chain(merged.order_by.iter_mut().map(|key| &mut key.expr)) {
        lower.read_keys(expr, Usage::ANY)?;
    }
    Ok(merged)
}

fn unmergeable(of: &AggregateCall) -> Mismatch {
    let is_percentile = matches!(of.function, F::Median | F::PercentileCont | F::PercentileDisc);
    let hint = if is_percentile { "; use approx_percentile instead" } else { "" };
    Mismatch(format!("aggregate function {} cannot be merged from partial results{hint}", of.function.name()))
}
