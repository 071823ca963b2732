//! Moving frames, by ranges that overlap.
//!
//! Each row has a numeric position, and a call reads the rows within a constant distance of it. A row is copied to every range that may
//! read it, and only its own range keeps its result. Additional copies do no harm, so distances are rounded up.
//!
//! The number of rows in a frame is unknown until run time. Adjacent ranges are then merged until they are wider than the average frame,
//! which leaves fewer than two additional copies per row on average.

use super::{FirstPass, math, partial_type, ranges};
use crate::BinaryOp::{Add, Div, Eq, Lt, Mul, Sub};
use crate::DataType::{Float64, Int64};
use crate::construct::{aggregate, ascending, binary, case, columns, double, extend, filter, integer};
use crate::construct::{is_not_null, literal, node, over, project, window};
use crate::cost::COSTS;
use crate::distribute::stages::Stages;
use crate::functions::{Function, NumberFunction, TimeFunction};
use crate::optimizer::two_steps::{call, column};
use crate::{AggregateFunction as F, DataType, Expr, Field, Frame, FrameBound, FrameExclusion, FrameUnits, Generate, Literal};
use crate::{Node, Plan, SortKey, TableFunction, Value, WindowCall, WindowFunction as W};

const SECONDS_PER_DAY: f64 = 86_400.0;
/// Exceeds the relative error of a position or distance as a DOUBLE.
const ROUNDING: f64 = 1e-14;
/// No finite position becomes infinite within this distance.
const MAX_DISTANCE: f64 = 1e100;
/// The width of a merged range, in average frames.
const FRAMES_PER_RANGE: f64 = 2.0;

/// The order of a pass, and a position that is monotonic in that order.
#[derive(PartialEq)]
pub(super) struct Axis {
    position: SortKey,
    order: Vec<SortKey>,
}

/// A call, with the distances that it reads before and after the current row.
pub(super) struct Moving {
    field: Field,
    call: WindowCall,
    reach: [f64; 2],
}

/// Restates a call on an axis, if its reach is bounded.
pub(super) fn prepare(first: &mut FirstPass<'_, '_>, field: &Field, call: &WindowCall) -> Option<(Axis, Moving)> {
    let mut call = call.clone();
    let (reach, axis) = match call.function {
        W::Lag | W::Lead => {
            let rows = ranges::shift(&call)? as f64;
            ([-rows, rows], shift_axis(first, &call)?)
        }
        function if function.has_frame() => (reach(&call.frame)?, frame_axis(first, &mut call)?),
        _ => return None,
    };
    Some((axis, Moving { field: field.clone(), call, reach }))
}

/// The position for `lag` and `lead` counts the rows that they can pick.
fn shift_axis(first: &mut FirstPass<'_, '_>, call: &WindowCall) -> Option<Axis> {
    let number = first.ranking(W::RowNumber)?;
    let position = if call.ignore_nulls {
        let count = over(W::Aggregate(F::Count), vec![], Frame { units: FrameUnits::Rows, ..Frame::default() });
        first.counter(WindowCall { filter: Some(is_not_null(call.args.first()?.clone())), ..count })?
    } else {
        number.clone()
    };
    Some(Axis { position, order: vec![number] })
}

fn frame_axis(first: &mut FirstPass<'_, '_>, call: &mut WindowCall) -> Option<Axis> {
    let breaks_ties = call.depends_on_tie_order();
    if breaks_ties && matches!(call.frame.exclude, FrameExclusion::Group | FrameExclusion::Ties) {
        return None;
    }
    let position = match (call.frame.units, &first.window.order_by[..]) {
        (FrameUnits::Rows, _) => first.ranking(W::RowNumber)?,
        (FrameUnits::Groups, _) => first.ranking(W::DenseRank)?,
        (FrameUnits::Range, [key]) => key.clone(),
        (FrameUnits::Range, _) => return None,
    };
    let mut order = vec![position.clone()];
    if breaks_ties && call.frame.units != FrameUnits::Rows {
        call.frame = by_first_key(&call.frame, position.expr.data_type())?;
        order.push(first.ranking(W::RowNumber)?);
    }
    Some(Axis { position, order })
}

/// A RANGE or GROUPS frame as two offsets from the position. Unlike CURRENT ROW, offsets ignore further sort keys.
fn by_first_key(frame: &Frame, ty: DataType) -> Option<Frame> {
    let zero = match ty {
        DataType::Date | DataType::Timestamp => {
            Literal { ty: DataType::Interval, value: Value::Interval { months: 0, days: 0, nanos: 0 } }
        }
        DataType::Float32 | Float64 => Literal { ty, value: Value::Float(0.0) },
        DataType::Decimal { .. } => Literal { ty, value: Value::Decimal(0) },
        DataType::UInt8 | DataType::UInt16 | DataType::UInt32 | DataType::UInt64 => Literal { ty, value: Value::UInt(0) },
        _ => Literal { ty, value: Value::Int(0) },
    };
    let offset = |offset: &Literal| match frame.units {
        FrameUnits::Groups => Some(Literal { ty, value: Value::Int(ranges::small(offset)?) }),
        _ => Some(offset.clone()),
    };
    let bound = |bound: &FrameBound| match bound {
        FrameBound::Preceding(by) => offset(by).map(FrameBound::Preceding),
        FrameBound::Following(by) => offset(by).map(FrameBound::Following),
        FrameBound::CurrentRow => Some(FrameBound::Following(zero.clone())),
        FrameBound::UnboundedPreceding | FrameBound::UnboundedFollowing => None,
    };
    Some(Frame { units: FrameUnits::Range, start: bound(&frame.start)?, end: bound(&frame.end)?, exclude: frame.exclude })
}

fn reach(frame: &Frame) -> Option<[f64; 2]> {
    let mut reach = [0.0_f64; 2];
    for bound in [&frame.start, &frame.end] {
        let (side, offset) = match bound {
            FrameBound::Preceding(offset) => (0, offset),
            FrameBound::Following(offset) => (1, offset),
            FrameBound::CurrentRow => continue,
            FrameBound::UnboundedPreceding | FrameBound::UnboundedFollowing => return None,
        };
        reach[side] = reach[side].max(distance(offset)?);
        // Adding months maps up to four days to the end of a month. Bounds never move back, so they depend on the rows of those days.
        // The same holds for an hour that a time zone repeats or skips.
        if matches!(FrameBound::distance(offset), (Value::Interval { months: 1.., .. }, _) | (_, Some(_))) {
            reach[0] = reach[0].max(4.0 * SECONDS_PER_DAY);
        }
    }
    Some(reach)
}

/// The longest distance that an offset can span. Time is in seconds.
fn distance(offset: &Literal) -> Option<f64> {
    let (value, zone) = FrameBound::distance(offset);
    // No time zone has moved its clocks by more than a day and an hour.
    let shift = if zone.is_some() { 1.05 } else { 0.0 };
    match (value, offset.ty) {
        (Value::Int(by), _) => Some(*by as f64),
        (Value::UInt(by), _) => Some(*by as f64),
        (Value::Float(by), _) => (*by < MAX_DISTANCE).then_some(*by),
        (Value::Decimal(by), DataType::Decimal { scale, .. }) => Some(*by as f64 / 10f64.powi(scale.into())),
        (Value::Interval { months, days, nanos }, _) => {
            Some((f64::from(*months) * 31.0 + f64::from(*days) + shift) * SECONDS_PER_DAY + *nanos as f64 / 1e9)
        }
        _ => None,
    }
}

/// The input rows with the results of the calls.
pub(super) fn plan(stages: &mut Stages<'_>, input: Plan, axis: Axis, calls: Vec<Moving>) -> Plan {
    let (rows, mut outputs) = (input.rows, columns(&input));
    let reach = [0, 1].map(|side| calls.iter().map(|moving| moving.reach[side]).fold(0.0, f64::max));
    let range = stages.field("range", Int64);
    let (copies, own) = copy_to_ranges(stages, input, axis.position, reach, &range);
    let mut local = vec![];
    for Moving { field, call, .. } in calls {
        let value = stages.define(&mut local, "local", partial_type(&call, field.ty), call).cast(field.ty);
        outputs.push((field, value));
    }
    let computed = window(copies, vec![column(&range)], axis.order, local);
    project(filter(computed, binary(column(&range), Eq, own), rows), outputs)
}

/// Repeats each row for every `range` that may read it. Also returns the column with the row's own range.
fn copy_to_ranges(stages: &mut Stages<'_>, input: Plan, key: SortKey, reach: [f64; 2], range: &Field) -> (Plan, Expr) {
    let (source, position) = (stages.rereadable(input), stages.field("position", Float64));
    let value = as_double(key.expr);
    let ranges = stages.ranges(COSTS.ranges_per_leaf * stages.net.leaves as f64);
    let number = stages.range_number(&source, &[ascending(value.clone())], ranges);
    let source = extend(source, position.clone(), value);
    let [before, after] = reach;
    let readers = if key.descending { [-before, 0.0, after] } else { [-after, 0.0, before] };
    let [first, own, last] = readers.map(|distance| with_key(number.clone(), moved(column(&position), distance)).cast(Int64));

    let width = stages.field("frame width", Float64);
    let stride = binary(binary(column(&width), Mul, double(FRAMES_PER_RANGE)).cast(Int64), Add, integer(1));
    let average = call(F::Avg, vec![binary(last.clone(), Sub, first.clone())], Float64);
    let stride = stages.scalar("merged ranges", stride, aggregate(source.clone(), vec![], vec![(width, average)], 1.0));

    let mut inputs = columns(&source);
    let [first, own, last] = [("first range", first), ("own range", own), ("last range", last)]
        .map(|(name, number)| stages.define(&mut inputs, name, Int64, binary(number, Div, stride.clone())));
    let (input, args) = (project(source, inputs), vec![first, last, integer(1)]);
    let copies = Generate { input, function: TableFunction::Series, args, field: range.clone(), ordinality: None, outer: false };
    (node(copies.input.rows, Node::Generate(Box::new(copies))), own)
}

/// A range number with the same bounds and another key.
fn with_key(mut number: Expr, key: Expr) -> Expr {
    if let Expr::Function { args, .. } = &mut number {
        args.pop();
        args.push(key);
    }
    number
}

fn as_double(key: Expr) -> Expr {
    if key.data_type().is_numeric() {
        return key.cast(Float64);
    }
    let args = vec![literal(DataType::Utf8, Value::Str("epoch".into())), key];
    Expr::Function { function: Function::Time(TimeFunction::DatePart), args, ty: Float64 }
}

/// Moves a position by at least a signed distance. NULL, NaN and infinities are read only by their peers, and stay.
fn moved(position: Expr, distance: f64) -> Expr {
    if distance == 0.0 {
        return position;
    }
    let size = math(NumberFunction::Abs, position.clone());
    let step = binary(binary(size.clone(), Mul, double(ROUNDING.copysign(distance))), Add, double(distance * (1.0 + ROUNDING)));
    case(binary(size, Lt, double(f64::INFINITY)), binary(position.clone(), Add, step), position)
}
