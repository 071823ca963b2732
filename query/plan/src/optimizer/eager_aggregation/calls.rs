//! Aggregates over a join of groups. A row of it stands for as many rows as the sizes of its groups give when multiplied: sums and counts
//! are weighted by the sizes of the sides that did not compute their parts.

use super::side::GroupedSide;
use crate::functions::ConditionFunction;
use crate::optimizer::predicates::conjunction;
use crate::optimizer::two_steps::{MOST_DIGITS, average, average_sum_type, call, column, function, new_field, product, sum_type};
use crate::{Aggregate, AggregateCall, AggregateFunction as F, ColumnId, DataType, Expr, Field, UnaryOp};

/// Digits of an integer of 64 bits.
const DIGITS: u8 = 20;

/// Gives an aggregation the calls that read the groups of the sides. Returns its former columns by its new ones; `None` if a call needs
/// each row.
pub(super) fn split(above: &mut Aggregate, sides: &mut [GroupedSide], next: &mut ColumnId) -> Option<Vec<(Field, Expr)>> {
    let former = std::mem::take(&mut above.calls);
    let mut outputs: Vec<(Field, Expr)> = above.fields().iter().map(|field| (field.clone(), column(field))).collect();
    let has_rows = !above.keys.is_empty() && above.grouping_sets.is_empty();
    for (field, of) in former {
        // A sum of no counts is NULL.
        let counts_all = of.args.is_empty() && of.filter.is_none() || sides.iter().any(|side| side.takes(&of) && !side.is_padded);
        let mut add = |own: Option<&Field>, of: &AggregateCall| {
            let whole = over_groups(of, sides, next)?;
            let own = own.cloned().unwrap_or_else(|| new_field(next, &field.name, of.ty));
            above.calls.push((own.clone(), whole));
            Some(column(&own))
        };
        let value = match of.function {
            F::Count if !(of.distinct || has_rows && counts_all) => function(ConditionFunction::Coalesce, add(None, &of)?, 0),
            F::Avg if !of.distinct => {
                let sum = add(None, &AggregateCall { function: F::Sum, ty: average_sum_type(&of)?, ..of.clone() })?;
                average(sum, add(None, &AggregateCall { function: F::Count, ty: DataType::Int64, ..of })?)
            }
            _ => add(Some(&field), &of)?,
        };
        outputs.push((field, value));
    }
    Some(outputs)
}

/// The call over the groups that has the value of one over the rows.
fn over_groups(of: &AggregateCall, sides: &mut [GroupedSide], next: &mut ColumnId) -> Option<AggregateCall> {
    let (mut whole, mut weights) = (of.clone(), vec![]);
    for side in sides {
        if side.takes(of) {
            let ty = if of.function == F::Sum { sum_type(of.args.first()?)? } else { of.ty };
            let function = if of.function == F::Count { F::Sum } else { of.function };
            whole = call(function, vec![side.part(AggregateCall { ty, ..of.clone() }, next)], of.ty);
        } else if !of.ignores_duplicates() {
            weights.push(side.weight(next));
        }
    }
    let Some(weight) = weights.into_iter().reduce(|a, b| product(a, b, DataType::Int64)) else { return Some(whole) };
    let value = match whole.function {
        _ if !of.order_by.is_empty() => return None,
        F::Sum if of.function == F::Count => product(whole.args.pop()?, weight, DataType::Int64),
        F::Sum if of.args.first().and_then(sum_type).is_some() => weighted(whole.args.pop()?, weight)?,
        F::Count => {
            match conjunction(whole.args.drain(..).map(|arg| Expr::Unary { op: UnaryOp::IsNotNull, input: Box::new(arg) })) {
                Some(counts) => Expr::Case { branches: vec![(counts, weight)], otherwise: None, ty: DataType::Int64 },
                None => weight,
            }
        }
        _ => return None,
    };
    Some(AggregateCall { function: F::Sum, args: vec![value], ..whole })
}

/// A number times a count. The product may exceed the type of the number where the sum of all does not.
pub(in crate::optimizer) fn weighted(value: Expr, weight: Expr) -> Option<Expr> {
    let whole = DataType::Decimal { precision: DIGITS, scale: 0 };
    let (value, scale) = match value.data_type() {
        DataType::Float32 | DataType::Float64 => {
            return Some(product(value.cast(DataType::Float64), weight.cast(DataType::Float64), DataType::Float64));
        }
        DataType::Decimal { scale, .. } => (value, scale),
        ty if ty.is_integer() => (value.cast(whole), 0),
        _ => return None,
    };
    Some(product(value, weight.cast(whole), DataType::Decimal { precision: MOST_DIGITS, scale }))
}
