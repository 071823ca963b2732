//! A window whose expressions are columns of the rows that it gathers.

use arrow::compute::SortOptions;
use stoa_plan::{AggregateFunction, DataType, FirstRows, Frame, FrameBound, FrameExclusion, FrameUnits, Value, WindowFunction};

use crate::{Bounds, Error, Layout, Result};

/// A window whose expressions are columns.
pub(crate) struct Compiled {
    /// The columns of the rows that are gathered.
    pub layout: Layout,
    /// How many of them, the first, leave the window.
    pub payload: usize,
    pub partition_by: Vec<usize>,
    pub order_by: Vec<(usize, SortOptions)>,
    pub calls: Vec<Call>,
    /// The rows that are wanted.
    pub first: Option<FirstRows>,
    /// The frames of the calls, each once.
    pub frames: Vec<Frame>,
    /// The columns that leave the window.
    pub output: Layout,
}

impl Compiled {
    /// Whether the window only numbers the rows in their input order.
    pub fn is_streaming(&self) -> bool {
        self.partition_by.is_empty()
            && self.order_by.is_empty()
            && self.first.is_none()
            && self.calls.iter().all(|call| call.function == WindowFunction::RowNumber)
    }

    /// The frame of a call that returns many different strings or lists, each up to the size of the partition.
    pub fn growing_frame(&self, call: &Call) -> Option<&Frame> {
        let frame = &self.frames[call.frame?];
        let collects =
            matches!(call.function, WindowFunction::Aggregate(AggregateFunction::StringAgg | AggregateFunction::ArrayAgg));
        let is_whole = frame.start == FrameBound::UnboundedPreceding && frame.end == FrameBound::UnboundedFollowing
            || frame.units != FrameUnits::Rows && self.order_by.is_empty();
        (collects && frame.is_unbounded() && (!is_whole || frame.exclude != FrameExclusion::NoOthers)).then_some(frame)
    }
}

/// A call whose arguments are columns.
#[derive(Clone)]
pub(crate) struct Call {
    pub function: WindowFunction,
    pub args: Vec<usize>,
    pub arg_types: Vec<(DataType, Bounds)>,
    /// The percentile or the separator.
    pub constant: Option<Value>,
    pub filter: Option<usize>,
    pub distinct: bool,
    pub ignore_nulls: bool,
    pub frame: Option<usize>,
    pub ty: DataType,
}

impl Call {
    /// What is known of its values.
    pub fn bounds(&self) -> Bounds {
        use WindowFunction::{FirstValue, Lag, LastValue, Lead, NthValue};
        match (self.function, &self.arg_types[..]) {
            (FirstValue | LastValue | NthValue, [(_, known), ..]) | (Lag | Lead, [(_, known)] | [(_, known), _]) => *known,
            _ => Bounds::default(),
        }
    }

    /// The column and type by which its values are ordered: the comparison key if it has one.
    pub fn key(&self) -> Result<(usize, DataType)> {
        let last = self.args.last().zip(self.arg_types.last()).map(|(at, (ty, _))| (*at, *ty));
        last.ok_or_else(|| Error::Internal(format!("{} without an argument", self.function.name())))
    }

    /// The bytes that a string or list needs for each value besides the value itself: a separator or a row number.
    pub fn element_overhead(&self) -> usize {
        if let Some(Value::Str(separator)) = &self.constant { separator.len() } else { size_of::<u32>() }
    }

    /// The type of its first argument.
    pub fn arg_type(&self) -> Result<DataType> {
        let first = self.arg_types.first().map(|(ty, _)| *ty);
        first.ok_or_else(|| Error::Internal(format!("{} without an argument", self.function.name())))
    }
}
