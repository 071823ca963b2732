//! Checks of window functions.

use super::expression::{Scope, boolean, check as check_expression};
use super::node::{aggregate_arguments, expressions, sort_keys};
use super::{Check, same_type};
use crate::{
    AggregateFunction, DataType, Field, FrameBound, FrameUnits, Literal, Value, Window, WindowCall, WindowFunction as F,
};

pub(super) fn check(window: &Window, scope: Scope<'_>) -> Check {
    expressions(&window.partition_by, scope)?;
    sort_keys(&window.order_by, scope)?;
    if let Some(first) = &window.first
        && !matches!(first.by, F::RowNumber | F::Rank | F::DenseRank)
    {
        return Err(format!("{:?} does not support a row limit", first.by));
    }
    window.calls.iter().try_for_each(|(field, call)| self::call(window, field, call, scope))
}

fn call(window: &Window, field: &Field, call: &WindowCall, scope: Scope<'_>) -> Check {
    let types = call.args.iter().map(|arg| check_expression(arg, scope)).collect::<Check<Vec<DataType>>>()?;
    if let Some(filter) = &call.filter {
        boolean(filter, scope)?;
    }
    let aggregate = matches!(call.function, F::Aggregate(_));
    if !aggregate && (call.distinct || call.filter.is_some()) || aggregate && call.ignore_nulls {
        return Err(format!("{:?} has an unsupported clause", call.function));
    }
    let arity = match call.function {
        F::RowNumber | F::Rank | F::DenseRank | F::PercentRank | F::CumeDist => 0..=0,
        F::Ntile | F::FirstValue | F::LastValue => 1..=1,
        F::Lag | F::Lead => 1..=3,
        F::NthValue => 2..=2,
        F::Aggregate(function)
            if function.is_step() || matches!(function, AggregateFunction::FirstValue | AggregateFunction::LastValue) =>
        {
            return Err(format!("{:?} is not a window aggregate", call.function));
        }
        F::Aggregate(function) => {
            let key = call.key_position().filter(|at| matches!(types.get(*at..), Some([DataType::Utf8 | DataType::Binary])));
            aggregate_arguments(function, &types[..key.unwrap_or(types.len())], field.ty)?;
            0..=usize::MAX
        }
    };
    if !arity.contains(&types.len()) {
        return Err(format!("{:?} has {} arguments", call.function, types.len()));
    }
    let number = |at: usize| types.get(at).is_none_or(|ty| ty.is_integer());
    match call.function {
        F::RowNumber | F::Rank | F::DenseRank | F::Ntile if !field.ty.is_integer() || !number(0) => {
            Err(format!("{:?} gives a {:?}", call.function, field.ty))
        }
        F::PercentRank | F::CumeDist => same_type(DataType::Float64, field),
        F::Lag | F::Lead | F::NthValue if !number(1) => Err(format!("{:?} has an offset of type {:?}", call.function, types[1])),
        F::Lag | F::Lead if types.get(2).is_some_and(|ty| *ty != types[0]) => {
            Err(format!("{:?} has a default of type {:?}", call.function, types[2]))
        }
        F::Lag | F::Lead | F::NthValue | F::FirstValue | F::LastValue => same_type(types[0], field),
        _ => Ok(()),
    }?;
    if call.function.has_frame() { frame(window, call) } else { Ok(()) }
}

fn frame(window: &Window, call: &WindowCall) -> Check {
    for bound in [&call.frame.start, &call.frame.end] {
        let (FrameBound::Preceding(offset) | FrameBound::Following(offset)) = bound else { continue };
        let negative = match FrameBound::distance(offset).0 {
            Value::Int(offset) => *offset < 0,
            Value::Decimal(offset) => *offset < 0,
            Value::Float(offset) => *offset < 0.0 || offset.is_nan(),
            Value::Interval { months, days, nanos } => *months < 0 || *days < 0 || *nanos < 0,
            Value::UInt(_) => false,
            _ => true,
        };
        if negative || !fits(window, call.frame.units, offset) {
            return Err(format!("a frame of {:?} has the offset {:?}", call.function, offset.value));
        }
    }
    if call.frame.start == FrameBound::UnboundedFollowing || call.frame.end == FrameBound::UnboundedPreceding {
        return Err(format!("the frame of {:?} ends before it starts", call.function));
    }
    Ok(())
}

/// Whether an offset is of the type that the units count in.
fn fits(window: &Window, units: FrameUnits, offset: &Literal) -> bool {
    if units != FrameUnits::Range {
        return offset.ty == DataType::UInt64;
    }
    match window.order_type() {
        Some(DataType::Date | DataType::Timestamp) => matches!(FrameBound::distance(offset).0, Value::Interval { .. }),
        Some(key) => key.is_numeric() && offset.ty == key,
        None => false,
    }
}
