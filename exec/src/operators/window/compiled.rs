//! A window whose expressions are columns of the rows that it gathers.

use arrow::compute::SortOptions;
use stoa_plan::{DataType, FirstRows, Frame, Value, WindowFunction};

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

    /// The type of its first argument.
    pub fn arg_type(&self) -> Result<DataType> {
        let first = self.arg_types.first().map(|(ty, _)| *ty);
        first.ok_or_else(|| Error::Internal(format!("{} without an argument", self.function.name())))
    }
}
