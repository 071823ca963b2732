//! Running DISTINCT aggregates.
//!
//! A frame that starts at the first row contains a value exactly if it contains its first occurrence. A window that is partitioned by the
//! value finds those rows, and a plain aggregate then filters on them. Frames that end at the last row use the last occurrence.

use super::{FirstPass, ranges};
use crate::construct::{binary, columns, integer, over, project, window};
use crate::distribute::can_shuffle;
use crate::distribute::stages::Stages;
use crate::optimizer::two_steps::column;
use crate::{BinaryOp, DataType, Field, Frame, FrameBound, FrameUnits, Plan, SortKey, Window, WindowCall, WindowFunction};

/// The order of the pass that computes a call, if it is such an aggregate.
pub(super) fn order(first: &mut FirstPass<'_, '_>, call: &WindowCall, ty: DataType) -> Option<Vec<SortKey>> {
    let plain = without_distinct(call)?;
    if !call.args.iter().all(|arg| can_shuffle(arg.data_type())) || !first.supports(&plain, ty) {
        return None;
    }
    Some(match call.frame.units {
        FrameUnits::Rows => vec![first.ranking(WindowFunction::RowNumber)?],
        FrameUnits::Range | FrameUnits::Groups => first.window.order_by.clone(),
    })
}

fn without_distinct(call: &WindowCall) -> Option<WindowCall> {
    let function = call.function.over_unique_values(call.distinct, &call.frame)?;
    Some(WindowCall { function, distinct: false, ..call.clone() })
}

/// The input rows with the results of the calls.
pub(super) fn plan(
    stages: &mut Stages<'_>,
    mut input: Plan,
    order_by: Vec<SortKey>,
    mut calls: Vec<(Field, WindowCall)>,
) -> Option<Plan> {
    for (_, call) in &mut calls {
        let mut inputs = columns(&input);
        let values = call.expressions().into_iter();
        let values = values.map(|value| stages.define(&mut inputs, "value", value.data_type(), value.clone())).collect();
        let mut order = order_by.clone();
        if call.frame.start != FrameBound::UnboundedPreceding {
            order.iter_mut().for_each(|key| (key.descending, key.nulls_first) = (!key.descending, !key.nulls_first));
        }
        let occurrence = stages.field("occurrence", DataType::Int64);
        let is_first = binary(column(&occurrence), BinaryOp::Eq, integer(1));
        let numbering = over(WindowFunction::RowNumber, vec![], Frame::default());
        input = window(project(input, inputs), values, order, vec![(occurrence, numbering)]);
        let filter = call.filter.take().into_iter().fold(is_first, |first, own| binary(first, BinaryOp::And, own));
        *call = WindowCall { filter: Some(filter), ..without_distinct(call)? };
    }
    ranges::plan(stages, &Window { input, partition_by: vec![], order_by, calls, first: None })
}
