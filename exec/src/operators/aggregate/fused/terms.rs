//! The arguments of an aggregation as a graph of simple terms. Any other subexpression is an input, which the general evaluator computes.

use arrow::array::{Array, AsArray};
use arrow::datatypes::Float64Type;
use stoa_columnstore::Predicate;
use stoa_kernels::lanes::Op;
use stoa_plan::functions::Function;
use stoa_plan::{BinaryOp, DataType, Expr, UnaryOp};

use super::super::GroupedAggregation;
use super::super::folds::Fold;
use super::super::slot::SlotKind;
use crate::expression::bounds::{self, Range};
use crate::expression::{Expression, int_at};

/// Bounds the time that the searches for common subexpressions take.
const MOST_TERMS: usize = 1024;
/// Deeper subexpressions become inputs.
const MOST_DEPTH: usize = 24;
/// A longer CASE becomes an input. Terms compute every branch for every row, while the general evaluator may use a lookup table.
const MOST_BRANCHES: usize = 12;

/// How an input is used.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Role {
    Key,
    Integer,
    Float,
    Condition,
}

/// A column, or an expression for the general evaluator.
pub(super) struct Input {
    pub role: Role,
    pub expression: Expression,
    /// A condition in the terms of its only column.
    pub predicate: Option<Predicate>,
    /// The key that has the same values.
    pub key: Option<usize>,
    expr: Expr,
}

/// A nullable number, or a condition that is either true or not. Operands are positions of earlier terms.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Term {
    Input(usize),
    Null,
    Integer(i128),
    /// The bits of a double.
    Float(i64),
    Add(usize, usize),
    Multiply(usize, usize),
    /// The operand, which overflows outside the range.
    Within(usize, Range),
    FloatArithmetic(Op, usize, usize),
    If {
        condition: usize,
        then: usize,
        otherwise: usize,
    },
    Coalesce(usize, usize),
    /// AND or OR of conditions.
    Logic(Op, usize, usize),
}

/// What a slot takes.
pub(super) struct Measure {
    pub kind: SlotKind,
    pub argument: Option<usize>,
    pub filter: Option<usize>,
}

/// An aggregation, independent of the encodings and ranges of its input.
#[derive(Default)]
pub(crate) struct FusedPlan {
    /// The keys come first.
    pub(super) inputs: Vec<Input>,
    pub(super) keys: usize,
    pub(super) terms: Vec<Term>,
    /// One per slot.
    pub(super) measures: Vec<Measure>,
}

/// Where a subexpression stands.
#[derive(Clone, Copy)]
struct Place {
    depth: usize,
    /// SQL evaluates it only for the rows that pass a condition.
    is_guarded: bool,
}

const TOP: Place = Place { depth: 0, is_guarded: false };

struct Builder<'a> {
    plan: FusedPlan,
    compile: &'a dyn Fn(&Expr) -> Option<Expression>,
}

impl FusedPlan {
    /// `None` unless all slots are counts, sums, minima or maxima of numbers.
    pub fn new(aggregation: &GroupedAggregation, compile: &dyn Fn(&Expr) -> Option<Expression>) -> Option<FusedPlan> {
        let calls = &aggregation.calls;
        let is_supported = |kind: &SlotKind| {
            matches!(kind, SlotKind::Count | SlotKind::Floats(_) | SlotKind::Ints(Fold::Sum | Fold::Min | Fold::Max))
        };
        if !calls.lists.is_empty() || !calls.slots.iter().all(|slot| is_supported(&slot.kind) && slot.args.len() <= 1) {
            return None;
        }
        // COUNT does not read an argument that is never NULL, but must report its errors.
        for (at, computed) in calls.computed.iter().enumerate() {
            let is_read = calls.keys.contains(&at) || calls.slots.iter().any(|slot| slot.args.contains(&at));
            computed.expression.as_ref().filter(|own| !own.is_volatile() && (is_read || !own.is_fallible()))?;
        }
        let mut builder = Builder { plan: FusedPlan { keys: calls.keys.len(), ..FusedPlan::default() }, compile };
        for expr in calls.keys.iter().map(|key| &calls.computed[*key].expr) {
            let expression = compile(expr)?;
            builder.plan.inputs.push(Input { role: Role::Key, expression, expr: expr.clone(), predicate: None, key: None });
        }
        for slot in &calls.slots {
            let filter = slot.filter.map_or(Some(None), |at| builder.condition(&calls.conditions[at], TOP).map(Some))?;
            let place = Place { is_guarded: filter.is_some(), ..TOP };
            let argument = match slot.args.first().map(|at| &calls.computed[*at].expr) {
                None => None,
                Some(expr) if role_of(expr.data_type()).is_some() => Some(builder.number(expr, place)?),
                Some(expr) => {
                    Some(builder.condition(&Expr::Unary { op: UnaryOp::IsNotNull, input: Box::new(expr.clone()) }, place)?)
                }
            };
            builder.plan.measures.push(Measure { kind: slot.kind.clone(), argument, filter });
        }
        Some(builder.plan)
    }

    /// Whether two plans of one aggregation can share their programs. The layouts of their inputs may differ.
    pub(super) fn is_equivalent(&self, other: &FusedPlan) -> bool {
        let operands = |measure: &Measure| (measure.argument, measure.filter);
        self.terms == other.terms
            && self.measures.iter().map(operands).eq(other.measures.iter().map(operands))
            && self.inputs.iter().map(|own| (own.role, &own.expr)).eq(other.inputs.iter().map(|own| (own.role, &own.expr)))
    }

    /// Lets the conditions on one column run on encoded data. `translate` gets each with the position of its column.
    pub fn with_predicates(mut self, translate: impl Fn(&Expr, usize) -> Option<Predicate>) -> FusedPlan {
        for input in self.inputs.iter_mut().filter(|input| input.role == Role::Condition) {
            if let [column] = input.expression.columns() {
                input.predicate = translate(&input.expr, *column);
            }
        }
        self
    }
}

fn role_of(ty: DataType) -> Option<Role> {
    if ty == DataType::Float64 { Some(Role::Float) } else { bounds::of_type(ty).map(|_| Role::Integer) }
}

fn is_exact(ty: DataType) -> bool {
    bounds::of_type(ty).is_some() && !matches!(ty, DataType::Bool | DataType::Date | DataType::Time | DataType::Timestamp)
}

impl Builder<'_> {
    fn term(&mut self, term: Term) -> Option<usize> {
        let terms = &mut self.plan.terms;
        terms.iter().position(|known| *known == term).or_else(|| {
            terms.push(term);
            (terms.len() <= MOST_TERMS).then(|| terms.len() - 1)
        })
    }

    /// A constant or an input. Inputs are evaluated for all rows, which must be harmless if they are guarded.
    fn leaf(&mut self, expr: &Expr, role: Role, place: Place) -> Option<usize> {
        if let Some(known) = self.plan.inputs.iter().position(|input| input.role == role && input.expr == *expr) {
            return self.term(Term::Input(known));
        }
        let expression = (self.compile)(expr).filter(|own| !own.is_volatile() && own.data_type() == expr.data_type())?;
        let term = match (expression.constant(), role) {
            (Some(value), _) if value.logical_null_count() > 0 => Term::Null,
            (Some(value), Role::Integer) => Term::Integer(int_at(value, 0).ok()?),
            (Some(value), Role::Float) => Term::Float(value.as_primitive_opt::<Float64Type>()?.value(0).to_bits().cast_signed()),
            _ if place.is_guarded && (expression.is_fallible() || expression.is_expensive()) => return None,
            _ => {
                let key = self.plan.inputs[..self.plan.keys].iter().position(|key| role != Role::Condition && key.expr == *expr);
                self.plan.inputs.push(Input { role, expression, expr: expr.clone(), predicate: None, key });
                Term::Input(self.plan.inputs.len() - 1)
            }
        };
        self.term(term)
    }

    /// Splits an expression into terms if possible, and makes it a leaf otherwise.
    fn split(&mut self, expr: &Expr, role: Role, place: Place) -> Option<usize> {
        let (inputs, terms, below) = (self.plan.inputs.len(), self.plan.terms.len(), Place { depth: place.depth + 1, ..place });
        let split = match role {
            _ if place.depth > MOST_DEPTH || expr.columns().is_empty() => None,
            Role::Condition => self.logic(expr, below),
            _ => self.operation(expr, below),
        };
        split.or_else(|| {
            self.plan.inputs.truncate(inputs);
            self.plan.terms.truncate(terms);
            self.leaf(expr, role, place)
        })
    }

    fn condition(&mut self, expr: &Expr, place: Place) -> Option<usize> {
        self.split(expr, Role::Condition, place)
    }

    fn number(&mut self, expr: &Expr, place: Place) -> Option<usize> {
        self.split(expr, role_of(expr.data_type())?, place)
    }

    fn number_as(&mut self, expr: &Expr, ty: DataType, place: Place) -> Option<usize> {
        self.number(&expr.clone().cast(ty), place)
    }

    fn logic(&mut self, expr: &Expr, place: Place) -> Option<usize> {
        let Expr::Binary { op: op @ (BinaryOp::And | BinaryOp::Or), left, right, .. } = expr else { return None };
        if expr.columns().len() == 1 {
            return None;
        }
        let guarded = Place { is_guarded: true, ..place };
        let (left, right) = (self.condition(left, guarded)?, self.condition(right, guarded)?);
        self.term(Term::Logic(if *op == BinaryOp::And { Op::And } else { Op::Or }, left, right))
    }

    fn operation(&mut self, expr: &Expr, place: Place) -> Option<usize> {
        let (ty, guarded) = (expr.data_type(), Place { is_guarded: true, ..place });
        match expr {
            Expr::Case { branches, .. } if branches.len() > MOST_BRANCHES => None,
            Expr::Case { branches, otherwise, .. } => {
                let mut otherwise = match otherwise {
                    Some(otherwise) => self.number_as(otherwise, ty, guarded)?,
                    None => self.term(Term::Null)?,
                };
                for (at, (condition, then)) in branches.iter().enumerate().rev() {
                    let condition = self.condition(condition, if at == 0 { place } else { guarded })?;
                    let then = self.number_as(then, ty, guarded)?;
                    otherwise = self.term(Term::If { condition, then, otherwise })?;
                }
                Some(otherwise)
            }
            Expr::Function { function: Function::COALESCE, args, .. } => {
                let first = self.number_as(args.first()?, ty, place)?;
                args[1..].iter().try_fold(first, |before, next| {
                    let next = self.number_as(next, ty, guarded)?;
                    self.term(Term::Coalesce(before, next))
                })
            }
            Expr::Cast { input, .. } if input.data_type() == DataType::Bool && ty.to_arrow().is_integer() => {
                self.number(input, place)
            }
            _ if ty == DataType::Float64 && expr.children().iter().all(|child| child.data_type() == ty) => {
                self.floats(expr, place)
            }
            _ if is_exact(ty) && expr.children().iter().all(|child| is_exact(child.data_type())) => {
                let result = self.integers(expr, bounds::scale(ty), place)?;
                self.term(Term::Within(result, bounds::of_type(ty)?))
            }
            _ => None,
        }
    }

    fn floats(&mut self, expr: &Expr, place: Place) -> Option<usize> {
        let term = match expr {
            Expr::Binary { op, left, right, .. } => {
                let op = match op {
                    BinaryOp::Add => Op::FloatAdd,
                    BinaryOp::Sub => Op::FloatSub,
                    BinaryOp::Mul => Op::FloatMul,
                    _ => return None,
                };
                Term::FloatArithmetic(op, self.number(left, place)?, self.number(right, place)?)
            }
            Expr::Unary { op: UnaryOp::Negate, input } => {
                let minus_one = self.term(Term::Float((-1f64).to_bits().cast_signed()))?;
                Term::FloatArithmetic(Op::FloatMul, minus_one, self.number(input, place)?)
            }
            _ => return None,
        };
        self.term(term)
    }

    /// Integer and decimal arithmetic that needs no rounding at this scale.
    fn integers(&mut self, expr: &Expr, scale: i32, place: Place) -> Option<usize> {
        let term = match expr {
            Expr::Cast { input, .. } => return self.scaled(input, scale, 1, place),
            Expr::Unary { op: UnaryOp::Negate, input } => return self.scaled(input, scale, -1, place),
            Expr::Binary { op: op @ (BinaryOp::Add | BinaryOp::Sub), left, right, .. } => {
                let sign = if *op == BinaryOp::Add { 1 } else { -1 };
                Term::Add(self.scaled(left, scale, 1, place)?, self.scaled(right, scale, sign, place)?)
            }
            Expr::Binary { op: BinaryOp::Mul, left, right, .. } => {
                Term::Multiply(self.scaled(left, scale - bounds::scale(right.data_type()), 1, place)?, self.number(right, place)?)
            }
            _ => return None,
        };
        self.term(term)
    }

    fn scaled(&mut self, expr: &Expr, scale: i32, sign: i128, place: Place) -> Option<usize> {
        let factor = sign * bounds::power_of_ten(u32::try_from(scale - bounds::scale(expr.data_type())).ok()?)?;
        let term = Term::Multiply(self.number(expr, place)?, self.term(Term::Integer(factor))?);
        self.term(term)
    }
}
