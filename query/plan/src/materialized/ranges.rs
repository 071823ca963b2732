//! Decides a filter on a bucketed column for whole groups, from the minimum, maximum and count of the column in each group.

use stoa_kernels::calendar::ZERO_TIMESTAMP;

use super::Shape;
use super::buckets::{fixed_offset, truncation};
use super::normalize::string;
use crate::barrier::may_fail_by_row;
use crate::functions::{Function, OperatorFunction, TimeFunction};
use crate::optimizer::predicates::{binary, conjunction, split_conjuncts};
use crate::{BinaryOp as B, DataType, Expr, Literal, UnaryOp, Value};

/// Each item of an IN list adds a level to the tests.
const MAX_LIST: usize = 32;

/// Two disjoint filters over [`Shape::state_fields`]. A group that passes neither has no row that the query reads.
#[derive(Clone, Debug, PartialEq)]
pub struct Ranges {
    /// Conjuncts for the groups of which all rows pass.
    pub inside: Vec<Expr>,
    /// Conjuncts for the other groups of which some rows may pass. These rows must be read from the table.
    pub cut: Vec<Expr>,
}

impl Ranges {
    /// Combines the tests of conjuncts; `None` if no group can be cut.
    ///
    /// Groups that fail [`near_zero_date`] are decided by the derived `keys` and `filters`. The others pass the filters and are cut.
    pub(super) fn of(mut tests: Vec<GroupTest>, keys: &[Expr], filters: &mut [Expr]) -> Option<Ranges> {
        let derived = keys.iter().chain(&*filters).chain(tests.iter().flat_map(|test| [&test.all, &test.some]));
        let (mut inside, mut cut) = (vec![], vec![]);
        if let Some(near_zero) = near_zero_date(derived) {
            for filter in filters.iter_mut().chain(tests.iter_mut().map(|test| &mut test.some)) {
                if near_zero_date([&*filter]).is_some() {
                    *filter = binary(B::Or, filter.clone(), near_zero.clone());
                }
            }
            inside.push(Expr::Unary { op: UnaryOp::IsNotTrue, input: Box::new(near_zero) });
        }
        for test in tests {
            split_conjuncts(test.all, &mut inside);
            split_conjuncts(test.some, &mut cut);
        }
        cut.push(Expr::Unary { op: UnaryOp::IsNotTrue, input: Box::new(conjunction(inside.clone())?) });
        Some(Ranges { inside, cut })
    }
}

/// The test for groups that may contain MySQL's zero date, if the expressions shift a bucket or a bound by a fixed offset.
///
/// The offset moves the times around the zero date but not that date itself, so it preserves neither their buckets nor their order.
fn near_zero_date<'e>(derived: impl IntoIterator<Item = &'e Expr>) -> Option<Expr> {
    use OperatorFunction::{ClockOf, InstantOf};
    let mut times: Vec<Expr> = vec![];
    for expr in derived {
        expr.walk(&mut |part| {
            if let Expr::Function { function: Function::Operator(ClockOf | InstantOf), args, .. } = part
                && let [time, zone] = &args[..]
                && fixed_offset(zone).is_some()
                && !time.columns().is_empty()
                && !may_fail_by_row(time)
                && !times.contains(time)
            {
                times.push(time.clone());
            }
        });
    }
    let test = |time: Expr| {
        let zero = Expr::Literal(Literal { ty: time.data_type(), value: Value::Int(ZERO_TIMESTAMP) });
        binary(B::LtEq, time, zero)
    };
    times.into_iter().map(test).reduce(|a, b| binary(B::Or, a, b))
}

/// A row predicate as two predicates on groups.
pub(super) struct GroupTest {
    /// True only if all rows pass.
    all: Expr,
    /// True if any row passes.
    some: Expr,
}

impl GroupTest {
    fn combine(self, op: B, other: GroupTest) -> GroupTest {
        GroupTest { all: binary(op, self.all, other.all), some: binary(op, self.some, other.some) }
    }
}

/// Bounds on the values of an expression in a group, and the number of those that are not NULL.
struct Bounds {
    low: Expr,
    high: Expr,
    count: Expr,
}

impl Shape {
    /// `None` if the states say nothing about the predicate.
    pub(super) fn group_test(&self, predicate: &Expr) -> Option<GroupTest> {
        if let Ok(exact) = self.derive(predicate) {
            return Some(GroupTest { all: exact.clone(), some: exact });
        }
        match predicate {
            Expr::Binary { op: op @ (B::And | B::Or), left, right, .. } => {
                crate::stack::recurse(|| Some(self.group_test(left)?.combine(*op, self.group_test(right)?)))
            }
            Expr::Binary { op, left, right, .. } => {
                self.comparison_test(left, *op, right).or_else(|| self.comparison_test(right, op.mirrored()?, left))
            }
            Expr::InList { input, list, negated } if list.len() <= MAX_LIST => {
                let (op, connective) = if *negated { (B::NotEq, B::And) } else { (B::Eq, B::Or) };
                list.iter().map(|item| self.comparison_test(input, op, item)).reduce(|a, b| Some(a?.combine(connective, b?)))?
            }
            Expr::Unary { op: op @ (UnaryOp::IsNull | UnaryOp::IsNotNull), input } => {
                let (count, rows) = (self.bounds(input)?.count, self.call_column(0));
                let (if_all, if_none) = if *op == UnaryOp::IsNull { (zero(), rows) } else { (rows, zero()) };
                Some(GroupTest { all: binary(B::Eq, count.clone(), if_all), some: binary(B::NotEq, count, if_none) })
            }
            _ => None,
        }
    }

    fn comparison_test(&self, operand: &Expr, op: B, bound: &Expr) -> Option<GroupTest> {
        let (Bounds { low, high, count }, bound) = (self.bounds(operand)?, self.derive_equal(bound).ok()?);
        let test = |op: B, worst: &Expr, best: &Expr| GroupTest {
            all: binary(op, worst.clone(), bound.clone()),
            some: binary(op, best.clone(), bound.clone()),
        };
        let GroupTest { all, some } = match op {
            B::Gt | B::GtEq => test(op, &low, &high),
            B::Lt | B::LtEq => test(op, &high, &low),
            B::Eq => test(B::GtEq, &low, &high).combine(B::And, test(B::LtEq, &high, &low)),
            B::NotEq => test(B::Gt, &low, &high).combine(B::Or, test(B::Lt, &high, &low)),
            _ => return None,
        };
        // A key such as `coalesce(x, 0) / 10` groups NULLs, which pass no comparison, with other values.
        Some(GroupTest { all: binary(B::And, all, binary(B::Eq, count, self.call_column(0))), some })
    }

    fn bounds(&self, expr: &Expr) -> Option<Bounds> {
        match expr {
            Expr::Column(id, _) => {
                let found = self.bucketed().into_iter().find(|bucketed| self.columns[bucketed.column].field.id == *id)?;
                let [low, high, count] = [found.min, found.max, found.count].map(|at| self.call_column(at));
                Some(Bounds { low, high, count })
            }
            // Conversions in a named zone are not monotonic, but no UTC offset reaches a day.
            Expr::Function {
                function: Function::Operator(OperatorFunction::ClockOf | OperatorFunction::InstantOf),
                args,
                ..
            } if args.get(1).is_some_and(|zone| string(zone).is_some() && fixed_offset(zone).is_none()) => {
                let Bounds { low, high, count } = self.bounds(args.first()?)?;
                Some(Bounds { low: move_by_day(low, B::Sub), high: move_by_day(high, B::Add), count })
            }
            _ => {
                let at = monotonic_operand(expr)?;
                let Bounds { low, high, count } = self.bounds(expr.children().get(at)?)?;
                let [low, high] = [low, high].map(|bound| {
                    let mut applied = expr.clone();
                    *applied.children_mut().swap_remove(at) = bound;
                    applied
                });
                Some(Bounds { low, high, count })
            }
        }
    }
}

/// The operand of which an expression is a nondecreasing function that is NULL only for NULL. Its other operands are literals.
fn monotonic_operand(expr: &Expr) -> Option<usize> {
    let is_time = |ty| matches!(ty, DataType::Date | DataType::Timestamp);
    match expr {
        Expr::Cast { input, ty, safe: false } => {
            let from = input.data_type();
            ((from.is_integer() && ty.is_numeric()) || (is_time(from) && is_time(*ty))).then_some(0)
        }
        Expr::Cast { .. } => None,
        Expr::Function {
            function: Function::Operator(OperatorFunction::ClockOf | OperatorFunction::InstantOf), args, ..
        } => fixed_offset(args.get(1)?).map(|_| 0),
        Expr::Function { function: Function::Time(TimeFunction::UnixTimestamp), .. } => Some(0),
        _ => truncation(expr).map(|(at, _)| at),
    }
}

fn move_by_day(time: Expr, op: B) -> Expr {
    let day = Expr::Literal(Literal { ty: DataType::Interval, value: Value::Interval { months: 0, days: 1, nanos: 0 } });
    Expr::Binary { op, left: Box::new(time), right: Box::new(day), ty: DataType::Timestamp }
}

pub(super) fn zero() -> Expr {
    Expr::Literal(Literal { ty: DataType::Int64, value: Value::Int(0) })
}
