//! Running variances, covariances and regressions.
//!
//! A frame consists of whole ranges and a part of the current one. Their central moments become sums around a common pivot, which can
//! be added. The pivot is the mean of one of those parts, so large means do not cancel, and equal values have a variance of exactly 0.

use super::math;
use super::ranges::Calls;
use crate::BinaryOp::{Add, And, Div, Eq, Gt, LtEq, Mul, Sub};
use crate::DataType::{Float64, Int64};
use crate::construct::{Span, binary, case, coalesce, double, literal, over};
use crate::functions::NumberFunction::{Abs, Sqrt};
use crate::optimizer::two_steps::call;
use crate::{AggregateCall, AggregateFunction as F, DataType, Expr, Value, WindowCall, WindowFunction as W};

/// The positions of the dependent and the independent variable among the arguments.
const Y: usize = 0;
const X: usize = 1;

/// The value of a call whose frame covers the ranges in `span`.
pub(super) fn running(calls: &mut Calls<'_, '_>, function: F, call: &WindowCall, span: Span) -> Option<Expr> {
    let args = [call.args.first()?, call.args.last()?].map(|arg| arg.clone().cast(Float64));
    let mut moments = Moments { calls, call, args, span };
    let count = moments.count();
    let sample = positive(binary(count.clone(), Sub, double(1.0)));
    Some(match function {
        F::VarPop => binary(moments.squares(Y), Div, positive(count)),
        F::VarSamp => binary(moments.squares(Y), Div, sample),
        F::StddevPop => math(Sqrt, binary(moments.squares(Y), Div, positive(count))),
        F::StddevSamp => math(Sqrt, binary(moments.squares(Y), Div, sample)),
        F::CovarPop => binary(moments.products(Y, X), Div, positive(count)),
        F::CovarSamp => binary(moments.products(Y, X), Div, sample),
        F::Corr => moments.correlation(),
        F::RegrSlope => moments.slope(),
        F::RegrIntercept => binary(moments.mean(Y), Sub, binary(moments.slope(), Mul, moments.mean(X))),
        F::RegrR2 => {
            let (xx, yy) = (moments.squares(X), moments.squares(Y));
            let explained = binary(moments.slope(), Mul, moments.products(Y, X));
            let if_constant = case(is_positive(xx), double(1.0), literal(Float64, Value::Null));
            case(binary(yy.clone(), Eq, double(0.0)), if_constant, binary(explained, Div, yy))
        }
        F::RegrCount => count,
        F::RegrAvgx => moments.mean(X),
        F::RegrAvgy => moments.mean(Y),
        F::RegrSxx => moments.squares(X),
        F::RegrSyy => moments.squares(Y),
        F::RegrSxy => moments.products(Y, X),
        _ => return None,
    })
}

/// False for NaN, which compares above infinity.
fn is_positive(value: Expr) -> Expr {
    binary(binary(value.clone(), Gt, double(0.0)), And, binary(value, LtEq, double(f64::INFINITY)))
}

/// A divisor, or NULL.
fn positive(value: Expr) -> Expr {
    case(is_positive(value.clone()), value, literal(Float64, Value::Null))
}

#[derive(Clone, Copy)]
enum Part {
    /// The rows of the frame in the current range.
    Local,
    /// A whole range, in its summary row.
    Range,
}

struct Moments<'c, 'a, 'n> {
    calls: &'c mut Calls<'a, 'n>,
    call: &'c WindowCall,
    args: [Expr; 2],
    span: Span,
}

impl Moments<'_, '_, '_> {
    fn aggregate(&mut self, part: Part, function: F, ty: DataType) -> Expr {
        let args = self.args.to_vec();
        match part {
            Part::Local => self.calls.local(WindowCall { function: W::Aggregate(function), args, ..self.call.clone() }, ty),
            Part::Range => self.calls.summary(AggregateCall { filter: self.call.filter.clone(), ..call(function, args, ty) }),
        }
    }

    fn rows_of(&mut self, part: Part) -> Expr {
        self.aggregate(part, F::Count, Int64).cast(Float64)
    }

    fn mean_of(&mut self, part: Part, variable: usize) -> Expr {
        self.aggregate(part, if variable == Y { F::RegrAvgy } else { F::RegrAvgx }, Float64)
    }

    /// The mean of the non-empty part that is nearest to the unbounded side. All parts of a frame get the same value.
    fn pivot(&mut self, part: Part, variable: usize) -> Expr {
        let outermost = if self.span == Span::Before { W::FirstValue } else { W::LastValue };
        let means = vec![self.mean_of(Part::Range, variable)];
        let other = self.calls.pivot(WindowCall { ignore_nulls: true, ..over(outermost, means, self.span.frame()) });
        coalesce(other, self.mean_of(part, variable))
    }

    fn deviation(&mut self, part: Part, variable: usize) -> Expr {
        binary(self.mean_of(part, variable), Sub, self.pivot(part, variable))
    }

    /// The sum of a term over the parts of the frame.
    fn sum(&mut self, term: impl Fn(&mut Self, Part) -> Expr) -> Expr {
        let (local, of_range) = (term(self, Part::Local), term(self, Part::Range));
        let others = self.calls.across_ranges(self.span.sum(of_range), Float64);
        self.calls.intermediate(binary(coalesce(local, double(0.0)), Add, coalesce(others, double(0.0))))
    }

    fn count(&mut self) -> Expr {
        self.sum(Self::rows_of)
    }

    /// The distance from the pivot to the mean of the frame, or NULL if it is empty.
    fn shift(&mut self, variable: usize) -> Expr {
        let sum = self.sum(|moments, part| binary(moments.rows_of(part), Mul, moments.deviation(part, variable)));
        binary(sum, Div, positive(self.count()))
    }

    fn mean(&mut self, variable: usize) -> Expr {
        binary(self.pivot(Part::Local, variable), Add, self.shift(variable))
    }

    /// The sum of the products of two variables' deviations from their means.
    fn products(&mut self, a: usize, b: usize) -> Expr {
        let function = match (a, b) {
            (Y, Y) => F::RegrSyy,
            (X, X) => F::RegrSxx,
            _ => F::RegrSxy,
        };
        let around_pivot = self.sum(|moments, part| {
            let product = binary(moments.deviation(part, a), Mul, moments.deviation(part, b));
            binary(moments.aggregate(part, function, Float64), Add, binary(moments.rows_of(part), Mul, product))
        });
        binary(around_pivot, Sub, binary(self.count(), Mul, binary(self.shift(a), Mul, self.shift(b))))
    }

    /// Never negative, even after an underflow.
    fn squares(&mut self, variable: usize) -> Expr {
        math(Abs, self.products(variable, variable))
    }

    fn slope(&mut self) -> Expr {
        binary(self.products(Y, X), Div, positive(self.squares(X)))
    }

    fn correlation(&mut self) -> Expr {
        let [x, y] = [X, Y].map(|variable| math(Sqrt, self.squares(variable)));
        binary(self.products(Y, X), Div, positive(binary(x, Mul, y)))
    }
}
