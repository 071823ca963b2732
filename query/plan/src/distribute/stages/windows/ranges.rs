//! Window calls over disjoint ranges of the ORDER BY keys.
//!
//! Rows are shuffled by their range of the ORDER BY keys, and each range is computed as a partition. Peers share a range. Three small
//! results then correct the local values:
//!
//! - *Offsets* combine one summary row per range, for ranks and for frames with an unbounded side.
//! - *Edges* are the rows whose bounded frame leaves their range. They are recomputed from the first and last rows of all ranges.
//! - *Totals* are ordinary aggregates, for frames that cover all rows.

use super::{moments, partial_type};
use crate::BinaryOp::{Add, And, BitAnd, BitOr, BitXor, Div, Gt, Lt, LtEq, Mod, Mul, Or, Sub};
use crate::DataType::{Float64, Int32, Int64};
use crate::construct::{Span, aggregate, ascending, binary, case, coalesce, columns, count, double, extend};
use crate::construct::{filter, grouping, integer, is_not_null, lookup, node, over, project, window};
use crate::cost::COSTS;
use crate::distribute::stages::{Stages, is_scalar, quantiles, random};
use crate::optimizer::two_steps::{average, average_sum_type, call, column, sum_type};
use crate::optimizer::window_to_join::of_partition;
use crate::{AggregateCall, AggregateFunction as F, DataType, Expr, Field, Frame, FrameBound, FrameExclusion, FrameUnits};
use crate::{JoinKind, Literal, Node, Plan, Value, Window, WindowCall, WindowFunction as W};

/// The most edge rows per range when shuffles are forced, so that tests on small tables cover both sides of the limit.
const FORCED_EDGE_ROWS: f64 = 100.0;

/// Whether a call can be split without gathering too many edge rows.
pub(super) fn supports(stages: &mut Stages<'_>, all: &Window, call: &WindowCall, ty: DataType) -> bool {
    let net = stages.net;
    let limit = if net.always_shuffle { FORCED_EDGE_ROWS } else { all.input.rows * COSTS.max_edge_rows / net.leaves as f64 };
    let mut calls = Calls::new(stages);
    calls.split(all, call, ty).is_some() && calls.edge_rows() <= limit
}

/// The plan of a window whose calls are [supported](supports), and whose ORDER BY keys are columns.
pub(super) fn plan(stages: &mut Stages<'_>, all: &Window) -> Option<Plan> {
    let (net, rows) = (stages.net, all.input.rows);
    let mut calls = Calls::new(stages);
    let mut outputs = columns(&all.input);
    for (field, call) in &all.calls {
        outputs.push((field.clone(), calls.split(all, call, field.ty)?.cast(field.ty)));
    }
    let affordable = rows * COSTS.max_edge_rows / calls.edge_rows().max(1.0);
    let ranges = calls.stages.ranges(affordable.min(COSTS.ranges_per_leaf * net.leaves as f64));
    Some(project(calls.plan(all, ranges), outputs))
}

/// The calls of each stage.
pub(super) struct Calls<'a, 'n> {
    stages: &'a mut Stages<'n>,
    local: Vec<(Field, WindowCall)>,
    summaries: Vec<(Field, AggregateCall)>,
    /// Calls over the summaries whose results `offsets` can read.
    pivots: Vec<(Field, WindowCall)>,
    offsets: Vec<(Field, WindowCall)>,
    edges: Vec<(Field, WindowCall)>,
    totals: Vec<(Field, AggregateCall)>,
    /// Common subexpressions of the results.
    intermediates: Vec<(Field, Expr)>,
    /// How many rows before and after the current one the calls in `edges` read.
    reach: (i64, i64),
    /// The number of an edge row within its range, and NULL for other rows.
    edge: Field,
}

impl<'a, 'n> Calls<'a, 'n> {
    fn new(stages: &'a mut Stages<'n>) -> Self {
        let edge = stages.field("edge", Int64);
        Calls {
            stages,
            local: vec![],
            summaries: vec![],
            pivots: vec![],
            offsets: vec![],
            edges: vec![],
            totals: vec![],
            intermediates: vec![],
            reach: (0, 0),
            edge,
        }
    }

    /// The value of a call in terms of the stages, if it can be split.
    fn split(&mut self, all: &Window, call: &WindowCall, ty: DataType) -> Option<Expr> {
        if let Some(total) = of_partition(call, all, ty).filter(|_| call.args.iter().all(|arg| is_scalar(arg.data_type()))) {
            return is_scalar(ty).then(|| self.stages.define(&mut self.totals, "total", ty, total));
        }
        match call.function {
            W::RowNumber => Some(self.position(W::RowNumber)),
            W::Ntile => Some(self.ntile(constant(call.args.first()?).filter(|tiles| *tiles > 0)?)),
            // Without ORDER BY, peers are in different ranges.
            _ if all.order_by.is_empty() => None,
            W::Rank => Some(self.position(W::Rank)),
            W::DenseRank => {
                let local = self.local(call.clone(), Int64);
                let before = self.sum(Span::Before, self::call(F::Max, vec![local.clone()], Int64));
                Some(binary(before, Add, local))
            }
            W::PercentRank => {
                let [before, others] = [self.position(W::Rank), self.sum(Span::All, count())].map(|n| binary(n, Sub, integer(1)));
                let others = case(binary(others.clone(), Gt, integer(0)), others, integer(1));
                Some(binary(before.cast(Float64), Div, others.cast(Float64)))
            }
            W::CumeDist => {
                Some(binary(self.position(W::Aggregate(F::Count)).cast(Float64), Div, self.sum(Span::All, count()).cast(Float64)))
            }
            _ if let Some(reach) = reach(call) => Some(self.bounded(call, ty, reach)),
            _ if call.distinct || call.key().is_some() || !is_scalar(ty) => None,
            W::FirstValue | W::LastValue => self.pick(call, ty),
            W::Aggregate(function) if call.function.uses_moments() => match spans(&call.frame)?[..] {
                [span] => moments::running(self, function, call, span),
                _ => None,
            },
            W::Aggregate(function) => self.running(function, call, ty),
            W::Lag | W::Lead => self.nearest_value(call, ty),
            W::NthValue => None,
        }
    }

    pub fn local(&mut self, call: WindowCall, ty: DataType) -> Expr {
        self.stages.define(&mut self.local, "local", ty, call)
    }

    pub fn summary(&mut self, call: AggregateCall) -> Expr {
        self.stages.define(&mut self.summaries, "summary", call.ty, call)
    }

    pub fn pivot(&mut self, call: WindowCall) -> Expr {
        self.stages.define(&mut self.pivots, "pivot", Float64, call)
    }

    pub fn across_ranges(&mut self, call: WindowCall, ty: DataType) -> Expr {
        self.stages.define(&mut self.offsets, "offset", ty, call)
    }

    pub fn intermediate(&mut self, value: Expr) -> Expr {
        self.stages.define(&mut self.intermediates, "intermediate", value.data_type(), value)
    }

    /// Combines the summaries of the ranges in a span with a window call.
    fn offset(&mut self, summary: AggregateCall, combine: impl FnOnce(Expr) -> WindowCall) -> Expr {
        let (ty, summary) = (summary.ty, self.summary(summary));
        self.across_ranges(combine(summary), ty)
    }

    /// The sum of a BIGINT summary over a span, or 0.
    fn sum(&mut self, span: Span, summary: AggregateCall) -> Expr {
        coalesce(self.offset(summary, |summary| span.sum(summary)), integer(0))
    }

    /// A function that counts rows from the start of the window.
    fn position(&mut self, function: W) -> Expr {
        binary(self.sum(Span::Before, count()), Add, self.local(over(function, vec![], Frame::default()), Int64))
    }

    /// The first `rows % tiles` tiles have one more row than the others.
    fn ntile(&mut self, tiles: i64) -> Expr {
        let (at, rows) = (binary(self.position(W::RowNumber), Sub, integer(1)), self.sum(Span::All, count()));
        let (small, larger) = (binary(rows.clone(), Div, integer(tiles)), binary(rows, Mod, integer(tiles)));
        let large = binary(small.clone(), Add, integer(1));
        let is_in_larger = binary(at.clone(), Lt, binary(larger.clone(), Mul, large.clone()));
        let tile = case(is_in_larger, binary(at.clone(), Div, large), binary(binary(at, Sub, larger), Div, small));
        binary(tile, Add, integer(1))
    }

    fn bounded(&mut self, call: &WindowCall, ty: DataType, reach: (i64, i64)) -> Expr {
        let ty = partial_type(call, ty);
        let local = self.local(call.clone(), ty);
        if reach == (0, 0) {
            return local;
        }
        self.reach = (self.reach.0.max(reach.0), self.reach.1.max(reach.1));
        case(is_not_null(column(&self.edge)), self.stages.define(&mut self.edges, "at edge", ty, call.clone()), local)
    }

    /// An aggregate over a frame with an unbounded side.
    fn running(&mut self, function: F, call: &WindowCall, ty: DataType) -> Option<Expr> {
        let summary = |ty| AggregateCall { filter: call.filter.clone(), ..self::call(function, call.args.clone(), ty) };
        let (op, ty) = match function {
            _ if call.args.iter().any(|arg| !is_scalar(arg.data_type()) || arg.data_type() == DataType::Interval) => return None,
            F::Avg => {
                let sum = self.running(F::Sum, call, average_sum_type(&summary(ty))?)?;
                return Some(average(sum, self.running(F::Count, call, Int64)?));
            }
            F::Count => (Add, ty),
            F::Sum => (Add, sum_type(call.args.first()?)?),
            F::Min => (Lt, ty),
            F::Max => (Gt, ty),
            F::BoolAnd => (And, ty),
            F::BoolOr => (Or, ty),
            F::BitAnd => (BitAnd, ty),
            F::BitOr => (BitOr, ty),
            F::BitXor => (BitXor, ty),
            _ => return None,
        };
        let merge = W::Aggregate(if function == F::Count { F::Sum } else { function });
        let mut value = self.local(WindowCall { function: W::Aggregate(function), ..call.clone() }, ty);
        for span in spans(&call.frame)? {
            let other = self.offset(summary(ty), |summary| over(merge, vec![summary], span.frame()));
            let both = binary(value.clone(), op, other.clone());
            value = match op {
                Lt | Gt => case(both, value.clone(), coalesce(other, value)),
                _ => coalesce(both, coalesce(value, other)),
            };
        }
        Some(value)
    }

    /// `first_value` or `last_value` over a frame with an unbounded side.
    fn pick(&mut self, call: &WindowCall, ty: DataType) -> Option<Expr> {
        let preferred = if call.function == W::FirstValue { Span::Before } else { Span::After };
        let mut value = self.local(call.clone(), ty);
        let of_range = self.local(WindowCall { frame: Span::All.frame(), ..call.clone() }, ty);
        let mut spans = spans(&call.frame)?;
        spans.sort_by_key(|span| *span == preferred);
        for span in spans {
            let summary = self::call(F::AnyValue, vec![of_range.clone()], ty);
            let other = self.offset(summary, |summary| WindowCall { args: vec![summary], frame: span.frame(), ..call.clone() });
            let (first, second) = if span == preferred { (other, value) } else { (value, other) };
            value = if call.ignore_nulls {
                coalesce(first, second)
            } else if span == preferred {
                case(binary(self.sum(span, count()), Gt, integer(0)), first, second)
            } else {
                let rows = self.local(over(W::Aggregate(F::Count), vec![], call.frame.clone()), Int64);
                case(binary(rows, Gt, integer(0)), first, second)
            };
        }
        Some(value)
    }

    /// `lag` or `lead` by one row with IGNORE NULLS: the last value before the current row, or the first one after it.
    fn nearest_value(&mut self, call: &WindowCall, ty: DataType) -> Option<Expr> {
        let (function, span) = match shift(call).filter(|_| call.ignore_nulls)? {
            -1 => (W::LastValue, Span::Before),
            1 => (W::FirstValue, Span::After),
            _ => return None,
        };
        let nearest = WindowCall { ignore_nulls: true, ..over(function, vec![call.args.first()?.clone()], span.frame()) };
        let value = self.pick(&nearest, ty)?;
        Some(match call.args.get(2) {
            Some(default) => coalesce(value, default.clone()),
            None => value,
        })
    }

    /// The rows of each range that are gathered to recompute its edges.
    fn edge_rows(&self) -> f64 {
        2.0 * (self.reach.0 + self.reach.1) as f64
    }

    /// The input rows with the columns of all stages.
    fn plan(mut self, all: &Window, ranges: f64) -> Plan {
        let range = self.stages.field("range", Int32);
        let numbering = (!self.edges.is_empty()).then(|| {
            [W::RowNumber, W::Aggregate(F::Count)].map(|function| self.local(over(function, vec![], Span::All.frame()), Int64))
        });
        let rows =
            if self.local.is_empty() { self.stages.rereadable(all.input.clone()) } else { self.by_range(all, &range, ranges) };
        let mut result = rows.clone();
        if let Some([number, size]) = numbering {
            let near_ends = |first: i64, last: i64| {
                let is_last = binary(number.clone(), Gt, binary(size.clone(), Sub, integer(last)));
                binary(binary(number.clone(), LtEq, integer(first)), Or, is_last)
            };
            let (gathered, width) = (ranges * self.edge_rows(), self.reach.0 + self.reach.1);
            let own = self.stages.field("range", Int32);
            let on = vec![(column(&range), column(&own)), (number.clone(), column(&self.edge))];
            let mut outputs = vec![(own, column(&range)), (self.edge, number.clone())];
            outputs.extend(self.edges.iter().map(|(field, _)| (field.clone(), column(field))));
            let order = vec![ascending(column(&range)), ascending(number.clone())];
            let edges = window(filter(rows.clone(), near_ends(width, width), gathered), vec![], order, self.edges);
            let edges = project(filter(edges, near_ends(self.reach.0, self.reach.1), gathered / 2.0), outputs);
            result = lookup(JoinKind::Left, result, edges, on);
        }
        if !self.offsets.is_empty() {
            let own = self.stages.field("range", Int32);
            let mut summaries = aggregate(rows.clone(), vec![(own.clone(), column(&range))], self.summaries, ranges);
            if !self.pivots.is_empty() {
                summaries = window(summaries, vec![], vec![ascending(column(&own))], self.pivots);
            }
            let offsets = window(summaries, vec![], vec![ascending(column(&own))], self.offsets);
            result = lookup(JoinKind::Inner, result, offsets, vec![(column(&range), column(&own))]);
        }
        if !self.totals.is_empty() {
            let totals = grouping(rows, vec![], self.totals);
            let totals =
                quantiles::plan(self.stages, &totals, 1.0).unwrap_or_else(|| node(1.0, Node::Aggregate(Box::new(totals))));
            result = lookup(JoinKind::Inner, result, totals, vec![]);
        }
        if self.intermediates.is_empty() {
            return result;
        }
        let outputs = [columns(&result), self.intermediates].concat();
        project(result, outputs)
    }

    /// The input rows with their range and the local calls. They are materialized, so that all stages see ties in the same order.
    fn by_range(&mut self, all: &Window, range: &Field, ranges: f64) -> Plan {
        let order = all.order_by.clone();
        let (number, source) = if order.is_empty() {
            (binary(random(), Mul, double(ranges)).cast(Int32), all.input.clone())
        } else {
            let source = self.stages.rereadable(all.input.clone());
            (self.stages.range_number(&source, &order, ranges), source)
        };
        let local = window(extend(source, range.clone(), number), vec![column(range)], order, std::mem::take(&mut self.local));
        self.stages.materialize(local)
    }
}

/// An integer literal that is small enough for any arithmetic on row numbers.
pub(super) fn small(literal: &Literal) -> Option<i64> {
    match literal.value {
        Value::Int(value) => i32::try_from(value).ok().map(i64::from),
        Value::UInt(value) => i32::try_from(value).ok().map(i64::from),
        _ => None,
    }
}

fn constant(expr: &Expr) -> Option<i64> {
    if let Expr::Literal(literal) = expr { small(literal) } else { None }
}

/// The constant offset of `lag` or `lead`, which is negative for earlier rows.
pub(super) fn shift(call: &WindowCall) -> Option<i64> {
    let rows = call.args.get(1).map_or(Some(1), constant)?;
    Some(if call.function == W::Lag { -rows } else { rows })
}

/// How many rows of earlier and of later ranges a call reads, if that is bounded.
fn reach(call: &WindowCall) -> Option<(i64, i64)> {
    let Frame { units, start, end, exclude } = &call.frame;
    // Edges are recomputed in an order without ties.
    let counts_rows = *units == FrameUnits::Rows && matches!(exclude, FrameExclusion::NoOthers | FrameExclusion::CurrentRow);
    let distance = |bound: &FrameBound| match bound {
        FrameBound::CurrentRow => Some(0),
        FrameBound::Preceding(rows) if counts_rows => Some(-small(rows)?),
        FrameBound::Following(rows) if counts_rows => small(rows),
        _ => None,
    };
    let (first, last) = if call.function.has_frame() {
        (distance(start)?, distance(end)?)
    } else {
        shift(call).filter(|_| !call.ignore_nulls).map(|rows| (rows, rows))?
    };
    Some(((-first).max(0), last.max(0)))
}

/// The other ranges in a frame, if it covers each either completely or not at all.
fn spans(frame: &Frame) -> Option<Vec<Span>> {
    use FrameBound::{CurrentRow, Following, Preceding, UnboundedFollowing, UnboundedPreceding};
    let is_adjacent = |offset: &Literal| frame.units != FrameUnits::Range && small(offset).is_some_and(|offset| offset <= 1);
    match (&frame.start, &frame.end) {
        (UnboundedPreceding, UnboundedFollowing) => Some(vec![Span::Before, Span::After]),
        (UnboundedPreceding, CurrentRow) => Some(vec![Span::Before]),
        (UnboundedPreceding, Preceding(offset)) if is_adjacent(offset) => Some(vec![Span::Before]),
        (CurrentRow, UnboundedFollowing) => Some(vec![Span::After]),
        (Following(offset), UnboundedFollowing) if is_adjacent(offset) => Some(vec![Span::After]),
        _ => None,
    }
}
