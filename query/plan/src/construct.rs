//! Constructors for expressions and nodes, for multi-stage plans and for the internal plans of the executor.

use crate::functions::{ConditionFunction, Function};
use crate::optimizer::two_steps::{as_it_is, call};
use crate::{Aggregate, AggregateCall, AggregateFunction, BinaryOp, DataType, Expr, Field, Frame, FrameBound, FrameUnits};
use crate::{Join, JoinKind, Literal, Node, Phase, Plan, Side, SortKey, UnaryOp, Value, Window, WindowCall, WindowFunction};

#[must_use]
pub fn literal(ty: DataType, value: Value) -> Expr {
    Expr::Literal(Literal { ty, value })
}

#[must_use]
pub fn integer(value: i64) -> Expr {
    literal(DataType::Int64, Value::Int(value))
}

pub(crate) fn double(value: f64) -> Expr {
    literal(DataType::Float64, Value::Float(value))
}

/// A comparison, or an operation whose result has the type of its operands.
#[must_use]
pub fn binary(left: Expr, op: BinaryOp, right: Expr) -> Expr {
    let ty = if op.mirrored().is_some() { DataType::Bool } else { left.data_type() };
    Expr::Binary { op, left: Box::new(left), right: Box::new(right), ty }
}

pub(crate) fn is_not_null(value: Expr) -> Expr {
    unary(UnaryOp::IsNotNull, value)
}

#[must_use]
pub fn unary(op: UnaryOp, input: Expr) -> Expr {
    Expr::Unary { op, input: Box::new(input) }
}

pub(crate) fn case(condition: Expr, then: Expr, otherwise: Expr) -> Expr {
    Expr::Case { ty: then.data_type(), branches: vec![(condition, then)], otherwise: Some(Box::new(otherwise)) }
}

#[must_use]
pub fn coalesce(first: Expr, second: Expr) -> Expr {
    Expr::Function {
        function: Function::Condition(ConditionFunction::Coalesce),
        ty: first.data_type(),
        args: vec![first, second],
    }
}

pub(crate) fn ascending(expr: Expr) -> SortKey {
    SortKey { expr, descending: false, nulls_first: false }
}

/// `count(*)`.
#[must_use]
pub fn count() -> AggregateCall {
    call(AggregateFunction::Count, vec![], DataType::Int64)
}

/// The ROWS frames that combine the summaries of ranges.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Span {
    Before,
    After,
    All,
}

impl Span {
    pub(crate) fn frame(self) -> Frame {
        let one = Literal { ty: DataType::UInt64, value: Value::UInt(1) };
        let (start, end) = match self {
            Span::Before => (FrameBound::UnboundedPreceding, FrameBound::Preceding(one)),
            Span::After => (FrameBound::Following(one), FrameBound::UnboundedFollowing),
            Span::All => (FrameBound::UnboundedPreceding, FrameBound::UnboundedFollowing),
        };
        Frame { units: FrameUnits::Rows, start, end, ..Frame::default() }
    }

    /// `sum(value)` over this frame.
    pub(crate) fn sum(self, value: Expr) -> WindowCall {
        over(WindowFunction::Aggregate(AggregateFunction::Sum), vec![value], self.frame())
    }
}

pub(crate) fn over(function: WindowFunction, args: Vec<Expr>, frame: Frame) -> WindowCall {
    WindowCall { function, args, distinct: false, filter: None, ignore_nulls: false, frame }
}

pub(crate) fn node(rows: f64, node: Node) -> Plan {
    Plan { rows, ..Plan::new(node) }
}

/// The projection list that keeps all columns of a plan.
pub(crate) fn columns(plan: &Plan) -> Vec<(Field, Expr)> {
    plan.fields().into_iter().map(as_it_is).collect()
}

pub(crate) fn project(input: Plan, exprs: Vec<(Field, Expr)>) -> Plan {
    node(input.rows, Node::Project { input: Box::new(input), exprs })
}

/// A plan with one more column.
pub(crate) fn extend(input: Plan, field: Field, value: Expr) -> Plan {
    let exprs = columns(&input).into_iter().chain([(field, value)]).collect();
    project(input, exprs)
}

pub(crate) fn filter(input: Plan, predicate: Expr, rows: f64) -> Plan {
    node(rows, Node::Filter { input: Box::new(input), predicate })
}

#[must_use]
pub fn grouping(input: Plan, keys: Vec<(Field, Expr)>, calls: Vec<(Field, AggregateCall)>) -> Aggregate {
    Aggregate { input, keys, grouping_sets: vec![], grouping_id: None, calls, phase: Phase::Single }
}

pub(crate) fn aggregate(input: Plan, keys: Vec<(Field, Expr)>, calls: Vec<(Field, AggregateCall)>, groups: f64) -> Plan {
    node(groups, Node::Aggregate(Box::new(grouping(input, keys, calls))))
}

pub(crate) fn window(input: Plan, partition_by: Vec<Expr>, order_by: Vec<SortKey>, calls: Vec<(Field, WindowCall)>) -> Plan {
    node(input.rows, Node::Window(Box::new(Window { input, partition_by, order_by, calls, first: None })))
}

/// A join that finds at most one row of the small side `right` for each left row. NULL keys match, as in GROUP BY.
pub(crate) fn lookup(kind: JoinKind, left: Plan, right: Plan, on: Vec<(Expr, Expr)>) -> Plan {
    let (rows, null_equals_null) = (left.rows, !on.is_empty());
    let join = Join { kind, left, right, on, null_equals_null, residual: None, build: Side::Right, publishes: vec![] };
    node(rows, Node::Join(Box::new(join)))
}
