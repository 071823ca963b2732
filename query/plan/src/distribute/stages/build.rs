//! Constructors for the expressions and nodes of multi-stage plans.

use crate::functions::{ConditionFunction, Function};
use crate::optimizer::two_steps::{as_it_is, call};
use crate::{Aggregate, AggregateCall, AggregateFunction, BinaryOp, DataType, Expr, Field, Frame, FrameBound, FrameUnits};
use crate::{Join, JoinKind, Literal, Node, Phase, Plan, Side, SortKey, UnaryOp, Value, Window, WindowCall, WindowFunction};

pub fn literal(ty: DataType, value: Value) -> Expr {
    Expr::Literal(Literal { ty, value })
}

pub fn integer(value: i64) -> Expr {
    literal(DataType::Int64, Value::Int(value))
}

pub fn double(value: f64) -> Expr {
    literal(DataType::Float64, Value::Float(value))
}

/// A comparison, or an operation whose result has the type of its operands.
pub fn binary(left: Expr, op: BinaryOp, right: Expr) -> Expr {
    let ty = if op.mirrored().is_some() { DataType::Bool } else { left.data_type() };
    Expr::Binary { op, left: Box::new(left), right: Box::new(right), ty }
}

pub fn is_not_null(value: Expr) -> Expr {
    Expr::Unary { op: UnaryOp::IsNotNull, input: Box::new(value) }
}

pub fn case(condition: Expr, then: Expr, otherwise: Expr) -> Expr {
    Expr::Case { ty: then.data_type(), branches: vec![(condition, then)], otherwise: Some(Box::new(otherwise)) }
}

pub fn coalesce(first: Expr, second: Expr) -> Expr {
    Expr::Function {
        function: Function::Condition(ConditionFunction::Coalesce),
        ty: first.data_type(),
        args: vec![first, second],
    }
}

pub fn ascending(expr: Expr) -> SortKey {
    SortKey { expr, descending: false, nulls_first: false }
}

/// `count(*)`.
pub fn count() -> AggregateCall {
    call(AggregateFunction::Count, vec![], DataType::Int64)
}

/// The ROWS frames that combine the summaries of ranges.
#[derive(Clone, Copy, PartialEq)]
pub enum Span {
    Before,
    After,
    All,
}

impl Span {
    pub fn frame(self) -> Frame {
        let one = Literal { ty: DataType::UInt64, value: Value::UInt(1) };
        let (start, end) = match self {
            Span::Before => (FrameBound::UnboundedPreceding, FrameBound::Preceding(one)),
            Span::After => (FrameBound::Following(one), FrameBound::UnboundedFollowing),
            Span::All => (FrameBound::UnboundedPreceding, FrameBound::UnboundedFollowing),
        };
        Frame { units: FrameUnits::Rows, start, end, ..Frame::default() }
    }

    /// `sum(value)` over this frame.
    pub fn sum(self, value: Expr) -> WindowCall {
        over(WindowFunction::Aggregate(AggregateFunction::Sum), vec![value], self.frame())
    }
}

pub fn over(function: WindowFunction, args: Vec<Expr>, frame: Frame) -> WindowCall {
    WindowCall { function, args, distinct: false, filter: None, ignore_nulls: false, frame }
}

pub fn node(rows: f64, node: Node) -> Plan {
    Plan { rows, ..Plan::new(node) }
}

/// The projection list that keeps all columns of a plan.
pub fn columns(plan: &Plan) -> Vec<(Field, Expr)> {
    plan.fields().into_iter().map(as_it_is).collect()
}

pub fn project(input: Plan, exprs: Vec<(Field, Expr)>) -> Plan {
    node(input.rows, Node::Project { input: Box::new(input), exprs })
}

/// A plan with one more column.
pub fn extend(input: Plan, field: Field, value: Expr) -> Plan {
    let exprs = columns(&input).into_iter().chain([(field, value)]).collect();
    project(input, exprs)
}

pub fn filter(input: Plan, predicate: Expr, rows: f64) -> Plan {
    node(rows, Node::Filter { input: Box::new(input), predicate })
}

pub fn grouping(input: Plan, keys: Vec<(Field, Expr)>, calls: Vec<(Field, AggregateCall)>) -> Aggregate {
    Aggregate { input, keys, grouping_sets: vec![], grouping_id: None, calls, phase: Phase::Single }
}

pub fn aggregate(input: Plan, keys: Vec<(Field, Expr)>, calls: Vec<(Field, AggregateCall)>, groups: f64) -> Plan {
    node(groups, Node::Aggregate(Box::new(grouping(input, keys, calls))))
}

pub fn window(input: Plan, partition_by: Vec<Expr>, order_by: Vec<SortKey>, calls: Vec<(Field, WindowCall)>) -> Plan {
    node(input.rows, Node::Window(Box::new(Window { input, partition_by, order_by, calls, first: None })))
}

/// A join that finds at most one row of the small side `right` for each left row. NULL keys match, as in GROUP BY.
pub fn lookup(kind: JoinKind, left: Plan, right: Plan, on: Vec<(Expr, Expr)>) -> Plan {
    let (rows, null_equals_null) = (left.rows, !on.is_empty());
    let join = Join { kind, left, right, on, null_equals_null, residual: None, build: Side::Right, publishes: vec![] };
    node(rows, Node::Join(Box::new(join)))
}
