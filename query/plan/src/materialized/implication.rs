//! Proves that a predicate is true for every row for which others are true. All are in normal form.

use std::cmp::Ordering;

use super::normalize::value;
use crate::optimizer::predicates::operands;
use crate::{BinaryOp as B, DataType, Expr, UnaryOp, Value};

/// Bounds the time of a proof: nested AND and OR can take exponentially many steps.
const MAX_STEPS: usize = 100_000;

/// Whether the conjuncts `facts` imply `goal`.
pub(super) fn implies(facts: &[Expr], goal: &Expr) -> bool {
    let facts: Vec<&Expr> = facts.iter().flat_map(|fact| operands(fact, B::And)).collect();
    Prover { steps: 0 }.proves(&facts, goal)
}

struct Prover {
    steps: usize,
}

impl Prover {
    fn step(&mut self) -> bool {
        self.steps += 1;
        self.steps <= MAX_STEPS
    }

    fn proves(&mut self, facts: &[&Expr], goal: &Expr) -> bool {
        if !self.step() {
            return false;
        }
        crate::stack::recurse(|| match goal {
            _ if facts.contains(&goal) => true,
            Expr::Binary { op: B::And, .. } => operands(goal, B::And).into_iter().all(|part| self.proves(facts, part)),
            Expr::Binary { op: B::Or, .. } if operands(goal, B::Or).into_iter().any(|part| self.proves(facts, part)) => true,
            Expr::InList { input, list, negated: true } => list
                .iter()
                .all(|item| self.proves(facts, &crate::optimizer::predicates::binary(B::NotEq, (**input).clone(), item.clone()))),
            _ => facts.iter().any(|fact| self.follows_from(fact, goal)),
        })
    }

    fn follows_from(&mut self, fact: &Expr, goal: &Expr) -> bool {
        match (fact, goal) {
            (Expr::Binary { op: B::Or, .. }, _) => {
                operands(fact, B::Or).into_iter().all(|branch| self.proves(&operands(branch, B::And), goal))
            }
            (_, Expr::Unary { op: UnaryOp::IsNotNull, input }) => match fact {
                Expr::Unary { op: UnaryOp::IsNotNull, input: known } => propagates_null(known, input),
                _ => propagates_null(fact, input),
            },
            (Expr::Binary { op, left, right, .. }, _) => self.follows_from_comparison(left, *op, right, goal),
            (Expr::InList { input, list, negated: false }, _) => {
                list.iter().all(|item| self.follows_from_comparison(input, B::Eq, item, goal))
            }
            (Expr::InList { input, list, negated: true }, _) => {
                list.iter().any(|item| self.follows_from_comparison(input, B::NotEq, item, goal))
            }
            _ => false,
        }
    }

    fn follows_from_comparison(&mut self, operand: &Expr, known: B, bound: &Expr, goal: &Expr) -> bool {
        let holds = |wanted: B, other: &Expr| compare(bound, other).is_some_and(|order| is_tighter(known, order, wanted));
        match goal {
            _ if !self.step() => false,
            Expr::Binary { op: B::Or, .. } => {
                operands(goal, B::Or).into_iter().any(|part| self.follows_from_comparison(operand, known, bound, part))
            }
            Expr::Binary { op, left, right, .. } => **left == *operand && holds(*op, right),
            Expr::InList { input, list, negated: false } => {
                **input == *operand && list.iter().any(|item| self.step() && holds(B::Eq, item))
            }
            _ => false,
        }
    }
}

/// Whether `x known a` implies `x wanted b`, given the order of `a` and `b`.
fn is_tighter(known: B, order: Ordering, wanted: B) -> bool {
    match order {
        Ordering::Less => matches!((known, wanted), (B::Eq | B::Lt | B::LtEq, B::Lt | B::LtEq | B::NotEq)),
        Ordering::Greater => matches!((known, wanted), (B::Eq | B::Gt | B::GtEq, B::Gt | B::GtEq | B::NotEq)),
        Ordering::Equal => {
            (known == wanted && known.mirrored().is_some())
                || matches!((known, wanted), (B::Eq | B::Lt, B::LtEq) | (B::Eq | B::Gt, B::GtEq) | (B::Lt | B::Gt, B::NotEq))
        }
    }
}

fn compare(a: &Expr, b: &Expr) -> Option<Ordering> {
    if a == b {
        return Some(Ordering::Equal);
    }
    match (value(a)?, value(b)?, a.data_type(), b.data_type()) {
        (Value::Decimal(a), Value::Decimal(b), DataType::Decimal { scale: of_a, .. }, DataType::Decimal { scale: of_b, .. }) => {
            let scaled = |number: i128, scale: i8| number.checked_mul(10i128.checked_pow(of_a.max(of_b).abs_diff(scale).into())?);
            Some(scaled(*a, of_a)?.cmp(&scaled(*b, of_b)?))
        }
        (_, _, of_a, of_b) if of_a != of_b => None,
        (Value::Bool(a), Value::Bool(b), ..) => Some(a.cmp(b)),
        (Value::Int(a), Value::Int(b), ..) => Some(a.cmp(b)),
        (Value::UInt(a), Value::UInt(b), ..) => Some(a.cmp(b)),
        (Value::Float(a), Value::Float(b), DataType::Float32, _) => (*a as f32).partial_cmp(&(*b as f32)),
        (Value::Float(a), Value::Float(b), ..) => a.partial_cmp(b),
        (Value::Str(a), Value::Str(b), DataType::Utf8, _) => Some(a.cmp(b)),
        _ => None,
    }
}

/// Whether `expr` is NULL wherever `part` is.
fn propagates_null(expr: &Expr, part: &Expr) -> bool {
    match expr {
        _ if expr == part => true,
        Expr::Binary { op, left, right, .. } if op.mirrored().is_some() || matches!(op, B::Add | B::Sub | B::Mul | B::Div) => {
            propagates_null(left, part) || propagates_null(right, part)
        }
        Expr::Cast { input, .. } | Expr::Like { input, .. } | Expr::Unary { op: UnaryOp::Not | UnaryOp::Negate, input } => {
            propagates_null(input, part)
        }
        Expr::InList { input, list, .. } => !list.is_empty() && propagates_null(input, part),
        _ => expr.as_collation_key().is_some_and(|(text, _)| propagates_null(text, part)),
    }
}
