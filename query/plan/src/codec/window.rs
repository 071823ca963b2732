//! Windows to messages and back.

use stoa_schema::limits::MAX_COLUMNS;
use stoa_schema::plan_capnp as wire;

use super::budget::{Budget, length, list};
use super::decode_expression::{expression, expressions, sort_keys};
use super::encode_expression::{expression as put, expressions as put_all, sort_keys as put_keys};
use super::values::{decode_field, decode_literal, encode_field, encode_literal, encode_name};
use super::{CodecError, newer};
use crate::{FirstRows, Frame, FrameBound, FrameExclusion, FrameUnits, Plan, Window, WindowCall, WindowFunction};

/// Writes a window but for its input.
pub(super) fn encode_window(
    window: &Window,
    mut to: wire::plan::window::Builder<'_>,
    budget: &mut Budget,
) -> Result<(), CodecError> {
    let count = list("partition keys", window.partition_by.len())?;
    put_all(&window.partition_by, to.reborrow().init_partition_by(count), budget)?;
    put_keys(&window.order_by, to.reborrow().init_order_by(list("sort keys", window.order_by.len())?), budget)?;
    if let Some(first) = &window.first {
        let mut to = to.reborrow().init_first();
        to.set_function(encode_name(&first.by.name())?);
        to.set_rank(first.rank);
    }
    let count = length("columns", window.calls.len(), MAX_COLUMNS)?;
    let mut calls = to.init_calls(count);
    for (i, (field, call)) in (0..count).zip(&window.calls) {
        let mut to = calls.reborrow().get(i);
        encode_field(field, to.reborrow().init_field())?;
        to.set_function(encode_name(&call.function.name())?);
        put_all(&call.args, to.reborrow().init_args(list("arguments of a function", call.args.len())?), budget)?;
        to.set_distinct(call.distinct);
        to.set_ignore_nulls(call.ignore_nulls);
        if let Some(filter) = &call.filter {
            put(filter, to.reborrow().init_filter(), budget)?;
        }
        encode_frame(&call.frame, to.init_bounds());
    }
    Ok(())
}

fn encode_frame(frame: &Frame, mut to: wire::frame::Builder<'_>) {
    to.set_units(match frame.units {
        FrameUnits::Range => wire::frame::Units::Range,
        FrameUnits::Rows => wire::frame::Units::Rows,
        FrameUnits::Groups => wire::frame::Units::Groups,
    });
    to.set_exclude(match frame.exclude {
        FrameExclusion::NoOthers => wire::frame::Exclusion::NoOthers,
        FrameExclusion::CurrentRow => wire::frame::Exclusion::CurrentRow,
        FrameExclusion::Group => wire::frame::Exclusion::Group,
        FrameExclusion::Ties => wire::frame::Exclusion::Ties,
    });
    encode_bound(&frame.start, to.reborrow().init_start());
    encode_bound(&frame.end, to.init_end());
}

fn encode_bound(bound: &FrameBound, mut to: wire::frame::bound::Builder<'_>) {
    match bound {
        FrameBound::UnboundedPreceding => to.set_unbounded_preceding(()),
        FrameBound::Preceding(offset) => encode_literal(offset, to.init_preceding()),
        FrameBound::CurrentRow => to.set_current_row(()),
        FrameBound::Following(offset) => encode_literal(offset, to.init_following()),
        FrameBound::UnboundedFollowing => to.set_unbounded_following(()),
    }
}

/// Reads a window over `input`.
pub(super) fn decode_window(
    from: wire::plan::window::Reader<'_>,
    input: Plan,
    budget: &mut Budget,
) -> Result<Box<Window>, CodecError> {
    let calls = from.get_calls()?;
    length("columns", calls.len() as usize, MAX_COLUMNS)?;
    let mut partition_by = expressions("partition keys", from.get_partition_by()?, budget)?;
    let mut order_by = sort_keys(from.get_order_by()?, budget)?;
    if let Some(call) = calls.iter().next().filter(|call| call.has_partition_by() || call.has_order_by()) {
        // The first release had them in each call.
        partition_by.extend(expressions("partition keys", call.get_partition_by()?, budget)?);
        order_by.extend(sort_keys(call.get_order_by()?, budget)?);
    }
    let first = if from.has_first() {
        let first = from.get_first()?;
        Some(FirstRows { by: function(first.get_function()?)?, rank: first.get_rank() })
    } else {
        None
    };
    let call = |call| Ok((decode_field(wire::window_call::Reader::get_field(call)?)?, decode_call(call, budget)?));
    let calls = calls.iter().map(call).collect::<Result<_, CodecError>>()?;
    Ok(Box::new(Window { input, partition_by, order_by, calls, first }))
}

fn function(name: capnp::text::Reader<'_>) -> Result<WindowFunction, CodecError> {
    let name = name.to_str()?;
    WindowFunction::named(name).ok_or_else(|| CodecError::Newer(format!("the window function '{name}'")))
}

fn decode_call(from: wire::window_call::Reader<'_>, budget: &mut Budget) -> Result<WindowCall, CodecError> {
    Ok(WindowCall {
        function: function(from.get_function()?)?,
        args: expressions("arguments of a function", from.get_args()?, budget)?,
        distinct: from.get_distinct(),
        filter: if from.has_filter() { Some(expression(from.get_filter(), true, budget)?) } else { None },
        ignore_nulls: from.get_ignore_nulls(),
        frame: if from.has_bounds() { decode_frame(from.get_bounds()?)? } else { Frame::default() },
    })
}

fn decode_frame(from: wire::frame::Reader<'_>) -> Result<Frame, CodecError> {
    let units = match from.get_units().map_err(|e| newer("kind of frame", e))? {
        wire::frame::Units::Range => FrameUnits::Range,
        wire::frame::Units::Rows => FrameUnits::Rows,
        wire::frame::Units::Groups => FrameUnits::Groups,
    };
    let exclude = match from.get_exclude().map_err(|e| newer("kind of exclusion", e))? {
        wire::frame::Exclusion::NoOthers => FrameExclusion::NoOthers,
        wire::frame::Exclusion::CurrentRow => FrameExclusion::CurrentRow,
        wire::frame::Exclusion::Group => FrameExclusion::Group,
        wire::frame::Exclusion::Ties => FrameExclusion::Ties,
    };
    Ok(Frame { units, start: decode_bound(from.get_start()?)?, end: decode_bound(from.get_end()?)?, exclude })
}

fn decode_bound(from: wire::frame::bound::Reader<'_>) -> Result<FrameBound, CodecError> {
    use wire::frame::bound::Which;
    Ok(match from.which().map_err(|e| newer("kind of frame bound", e))? {
        Which::UnboundedPreceding(()) => FrameBound::UnboundedPreceding,
        Which::Preceding(offset) => FrameBound::Preceding(decode_literal(offset?)?),
        Which::CurrentRow(()) => FrameBound::CurrentRow,
        Which::Following(offset) => FrameBound::Following(decode_literal(offset?)?),
        Which::UnboundedFollowing(()) => FrameBound::UnboundedFollowing,
    })
}
