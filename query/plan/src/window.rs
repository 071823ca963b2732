//! Window functions: what a call computes, and over which rows around the current one.

use crate::codec::ALL_AGGREGATES;
use crate::{AggregateFunction, DataType, Expr, Field, Literal, Plan, SortKey, Value};

/// Computes window functions that share a partitioning and an order. Output columns: those of the input, then one a call. The order of the
/// rows is not defined.
#[derive(Clone, Debug, PartialEq)]
pub struct Window {
    /// Input.
    pub input: Plan,
    /// `PARTITION BY`; none: one partition of all rows.
    pub partition_by: Vec<Expr>,
    /// `ORDER BY`; none: all rows of a partition are peers.
    pub order_by: Vec<SortKey>,
    /// Calls.
    pub calls: Vec<(Field, WindowCall)>,
    /// Which rows of a partition are wanted; all if absent. More may come.
    pub first: Option<FirstRows>,
}

/// The first rows of every partition: those whose rank is at most `rank`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FirstRows {
    /// [`WindowFunction::RowNumber`], [`WindowFunction::Rank`] or [`WindowFunction::DenseRank`].
    pub by: WindowFunction,
    /// The greatest rank.
    pub rank: u64,
}

/// One call of a [`Window`] node.
#[derive(Clone, Debug, PartialEq)]
pub struct WindowCall {
    /// What it computes.
    pub function: WindowFunction,
    /// Arguments.
    pub args: Vec<Expr>,
    /// `DISTINCT`.
    pub distinct: bool,
    /// `FILTER (WHERE ...)`; of aggregates.
    pub filter: Option<Expr>,
    /// `IGNORE NULLS`; of functions that pick a value.
    pub ignore_nulls: bool,
    /// The rows that it is computed over; ranks, `lag` and `lead` have the whole partition always.
    pub frame: Frame,
}

/// The functions that a window can have, a closed set.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[allow(missing_docs, reason = "the variants are the functions of SQL")]
pub enum WindowFunction {
    RowNumber,
    Rank,
    DenseRank,
    PercentRank,
    CumeDist,
    /// `ntile(n)`.
    Ntile,
    /// `lag(x, offset, default)`; 1 and NULL if absent.
    Lag,
    Lead,
    FirstValue,
    LastValue,
    /// `nth_value(x, n)`.
    NthValue,
    Aggregate(AggregateFunction),
}

/// The rows around the current one that a call is computed over.
#[derive(Clone, Debug, PartialEq)]
pub struct Frame {
    /// What bounds count.
    pub units: FrameUnits,
    /// The first row.
    pub start: FrameBound,
    /// The last row.
    pub end: FrameBound,
    /// Rows within that do not count.
    pub exclude: FrameExclusion,
}

/// What the bounds of a [`Frame`] count.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum FrameUnits {
    /// Rows.
    Rows,
    /// Differences to the value of the first order key. SQL allows no other keys with an offset, but plans may add some to order ties.
    Range,
    /// Groups of peers: rows with equal order keys.
    Groups,
}

/// Where a [`Frame`] begins or ends. Offsets are not negative: a `UInt64` for rows and groups, for ranges what can be added to the key.
/// An INTERVAL whose months and days follow the calendar of a time zone is a struct of the interval and the name of that zone.
#[derive(Clone, Debug, PartialEq)]
pub enum FrameBound {
    /// The first row of the partition.
    UnboundedPreceding,
    /// So much before the current row.
    Preceding(Literal),
    /// The current row; for ranges and groups its first or last peer.
    CurrentRow,
    /// So much behind the current row.
    Following(Literal),
    /// The last row of the partition.
    UnboundedFollowing,
}

/// Rows of a [`Frame`] that do not count.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum FrameExclusion {
    /// None.
    NoOthers,
    /// The current row.
    CurrentRow,
    /// The current row and its peers.
    Group,
    /// The peers of the current row, but not itself.
    Ties,
}

impl FrameBound {
    /// The distance of an offset, and its time zone if it has one.
    #[doc(hidden)]
    #[must_use]
    pub fn distance(offset: &Literal) -> (&Value, Option<&str>) {
        match &offset.value {
            Value::Struct(fields) if let [span @ Value::Interval { .. }, Value::Str(zone)] = &fields[..] => (span, Some(zone)),
            value => (value, None),
        }
    }
}

impl Frame {
    /// Whether it extends to the start or the end of the partition.
    #[must_use]
    pub fn is_unbounded(&self) -> bool {
        self.start == FrameBound::UnboundedPreceding || self.end == FrameBound::UnboundedFollowing
    }
}

impl Default for Frame {
    /// From the start of the partition to the current row and its peers; without an order that is the whole partition.
    fn default() -> Frame {
        Frame {
            units: FrameUnits::Range,
            start: FrameBound::UnboundedPreceding,
            end: FrameBound::CurrentRow,
            exclude: FrameExclusion::NoOthers,
        }
    }
}

/// The functions that are no aggregates.
const OWN: [WindowFunction; 11] = [
    WindowFunction::RowNumber,
    WindowFunction::Rank,
    WindowFunction::DenseRank,
    WindowFunction::PercentRank,
    WindowFunction::CumeDist,
    WindowFunction::Ntile,
    WindowFunction::Lag,
    WindowFunction::Lead,
    WindowFunction::FirstValue,
    WindowFunction::LastValue,
    WindowFunction::NthValue,
];

impl WindowFunction {
    /// All functions.
    pub fn all() -> impl Iterator<Item = WindowFunction> {
        let own = [AggregateFunction::FirstValue, AggregateFunction::LastValue];
        let aggregates = ALL_AGGREGATES.iter().filter(move |function| !own.contains(function));
        OWN.into_iter().chain(aggregates.map(|function| WindowFunction::Aggregate(*function)))
    }

    /// Its name in SQL.
    #[must_use]
    pub fn name(self) -> String {
        match self {
            WindowFunction::Aggregate(function) => function.name(),
            own => crate::expr::snake(&format!("{own:?}")),
        }
    }

    /// The function of a name that [`WindowFunction::name`] gives.
    #[must_use]
    pub fn named(name: &str) -> Option<WindowFunction> {
        WindowFunction::all().find(|function| function.name() == name)
    }

    /// Whether the frame of a call matters.
    #[must_use]
    pub fn has_frame(self) -> bool {
        use WindowFunction::{Aggregate, FirstValue, LastValue, NthValue};
        matches!(self, FirstValue | LastValue | NthValue | Aggregate(_))
    }

    /// Whether it is a variance, covariance or regression.
    #[must_use]
    pub fn uses_moments(self) -> bool {
        use AggregateFunction as F;
        let WindowFunction::Aggregate(function) = self else { return false };
        matches!(function, F::VarPop | F::VarSamp | F::StddevPop | F::StddevSamp | F::CovarPop | F::CovarSamp | F::Corr)
            || matches!(function, F::RegrSlope | F::RegrIntercept | F::RegrR2 | F::RegrCount | F::RegrAvgx | F::RegrAvgy)
            || matches!(function, F::RegrSxx | F::RegrSyy | F::RegrSxy)
    }

    /// For a DISTINCT aggregate whose frame has an unbounded side, the plain function that gives the same result if each value keeps only
    /// the occurrence nearest to that side.
    #[must_use]
    pub fn over_unique_values(self, distinct: bool, frame: &Frame) -> Option<WindowFunction> {
        use AggregateFunction as F;
        match self {
            _ if !frame.is_unbounded() || frame.exclude != FrameExclusion::NoOthers => None,
            // Windows count exactly.
            WindowFunction::Aggregate(F::ApproxDistinct) => Some(WindowFunction::Aggregate(F::Count)),
            WindowFunction::Aggregate(
                F::Count | F::Sum | F::Avg | F::Min | F::Max | F::BoolAnd | F::BoolOr | F::BitAnd | F::BitOr | F::BitXor,
            ) => distinct.then_some(self),
            _ => (distinct && self.uses_moments()).then_some(self),
        }
    }
}

impl WindowCall {
    /// Whether its results can change with the order of peers.
    #[must_use]
    pub fn depends_on_tie_order(&self) -> bool {
        use AggregateFunction::{AnyValue, ArrayAgg, StringAgg};
        match self.function {
            WindowFunction::Rank | WindowFunction::DenseRank | WindowFunction::PercentRank | WindowFunction::CumeDist => false,
            WindowFunction::Aggregate(AnyValue | ArrayAgg | StringAgg) => true,
            WindowFunction::Aggregate(_) => self.frame.units == FrameUnits::Rows,
            _ => true,
        }
    }

    /// For an aggregate that picks a value by order, the position of an optional last argument: a key to compare instead of the value.
    #[must_use]
    pub fn key_position(&self) -> Option<usize> {
        match self.function {
            WindowFunction::Aggregate(AggregateFunction::Min | AggregateFunction::Max | AggregateFunction::Mode) => Some(1),
            WindowFunction::Aggregate(AggregateFunction::PercentileDisc) => Some(2),
            _ => None,
        }
    }

    /// The argument at [`WindowCall::key_position`].
    #[must_use]
    pub fn key(&self) -> Option<&Expr> {
        self.args.get(self.key_position()?)
    }

    /// All expressions of the call.
    #[must_use]
    pub fn expressions(&self) -> Vec<&Expr> {
        self.args.iter().chain(&self.filter).collect()
    }
}

impl Window {
    /// The output columns, in order.
    #[must_use]
    pub fn fields(&self) -> Vec<Field> {
        let mut fields = self.input.fields();
        fields.extend(self.calls.iter().map(|(field, _)| field.clone()));
        fields
    }

    /// All expressions of the node.
    #[must_use]
    pub fn expressions(&self) -> Vec<&Expr> {
        let keys = self.partition_by.iter().chain(self.order_by.iter().map(|key| &key.expr));
        keys.chain(self.calls.iter().flat_map(|(_, call)| call.expressions())).collect()
    }

    /// All expressions of the node, mutable, in the same order.
    pub fn expressions_mut(&mut self) -> Vec<&mut Expr> {
        let keys = self.partition_by.iter_mut().chain(self.order_by.iter_mut().map(|key| &mut key.expr));
        keys.chain(self.calls.iter_mut().flat_map(|(_, call)| call.args.iter_mut().chain(&mut call.filter))).collect()
    }

    /// The type of the first order key, which ranges with offsets need.
    #[must_use]
    pub fn order_type(&self) -> Option<DataType> {
        self.order_by.first().map(|key| key.expr.data_type())
    }
}
