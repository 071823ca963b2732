//! Lowers terms to operations on registers, with interval arithmetic that picks the lanes and rules out overflow.
//!
//! An integer is kept as `offset + scale * lane`, so frames of reference, decimal scales and arithmetic with constants cost nothing per row.

use stoa_kernels::lanes::{Kind, Op};

use super::inputs::Shape;
use super::terms::{FusedPlan, Role, Term};
use crate::expression::bounds::{self, Range};

/// How a node gets its value.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Origin {
    Input(usize),
    Op(Op, [Option<usize>; 2]),
}

/// Values in static single assignment form, without duplicates. A node is a position in this list.
#[derive(Default)]
pub(super) struct Graph(pub Vec<(Origin, Kind)>);

/// `offset + scale * node`, or the constant `offset`. The scale, the offset and the values all fit 64 bits.
#[derive(Clone, Copy, Debug)]
pub(super) struct Linear {
    pub node: Option<usize>,
    /// The lanes of the node, in rows that are not NULL.
    pub range: Range,
    pub scale: i128,
    pub offset: i128,
}

impl Linear {
    pub const fn constant(offset: i128) -> Linear {
        Linear { node: None, range: (0, 0), scale: 0, offset }
    }

    pub fn of(node: usize, range: Range) -> Linear {
        Linear { node: Some(node), range, scale: 1, offset: 0 }
    }

    fn values(self) -> Option<Range> {
        bounds::add(bounds::mul(self.range, (self.scale, self.scale))?, (self.offset, self.offset))
    }

    fn checked(self) -> Option<Linear> {
        let fits =
            [self.range, self.values()?, (self.scale, self.scale), (self.offset, self.offset)].into_iter().all(bounds::fits_i64);
        fits.then_some(if self.scale == 0 { Linear::constant(self.offset) } else { self })
    }

    fn times(self, factor: i128) -> Option<Linear> {
        Linear { scale: self.scale * factor, offset: self.offset * factor, ..self }.checked()
    }
}

/// The value of a term where it is not NULL.
#[derive(Clone, Copy, Debug)]
pub(super) enum Number {
    /// That of the NULL constant and of conditions.
    Undefined,
    Integer(Linear),
    Float(usize),
}

impl Number {
    pub fn integer(self) -> Linear {
        if let Number::Integer(value) = self { value } else { Linear::constant(0) }
    }
}

/// A lowered term.
#[derive(Clone, Copy, Debug)]
pub(super) struct Value {
    pub number: Number,
    /// The rows that are not NULL, or that pass a condition. `None` is all.
    pub valid: Option<usize>,
}

fn kind_of(range: Range) -> Kind {
    if bounds::within(range, (i32::MIN.into(), i32::MAX.into())) { Kind::Narrow } else { Kind::Wide }
}

/// The greatest common divisor, with the sign of `first`.
fn common_factor(first: i128, second: i128) -> i128 {
    let (mut a, mut b) = (first, second);
    while b != 0 {
        (a, b) = (b, a % b);
    }
    a.abs() * first.signum()
}

impl Graph {
    pub fn node(&mut self, origin: Origin, kind: Kind) -> usize {
        self.0.iter().position(|known| *known == (origin, kind)).unwrap_or_else(|| {
            self.0.push((origin, kind));
            self.0.len() - 1
        })
    }

    pub fn kind(&self, node: usize) -> Kind {
        self.0[node].1
    }

    /// An operation whose result is at least as wide as `kind` and as its operands.
    pub fn op(&mut self, op: Op, operands: &[usize], kind: Kind) -> usize {
        let kind = operands.iter().fold(kind, |widest, operand| widest.max(self.kind(*operand)));
        self.node(Origin::Op(op, [operands.first().copied(), operands.get(1).copied()]), kind)
    }

    /// `node * factor + offset`, wrapping.
    pub fn affine(&mut self, node: usize, factor: i64, offset: i64, kind: Kind) -> usize {
        if (factor, offset) == (1, 0) && self.kind(node) >= kind {
            node
        } else {
            self.op(Op::Affine(factor, offset), &[node], kind)
        }
    }

    /// The rows of both masks.
    pub fn both(&mut self, a: Option<usize>, b: Option<usize>) -> Option<usize> {
        match (a, b) {
            (Some(a), Some(b)) if a != b => Some(self.op(Op::And, &[a.min(b), a.max(b)], Kind::Mask)),
            _ => a.or(b),
        }
    }

    fn either(&mut self, a: Option<usize>, b: Option<usize>) -> Option<usize> {
        Some(self.op(Op::Or, &[a?, b?], Kind::Mask))
    }

    fn complement(&mut self, mask: usize) -> usize {
        let all = self.op(Op::Fill(-1), &[], Kind::Mask);
        self.op(Op::AndNot, &[all, mask], Kind::Mask)
    }

    pub fn float(&mut self, number: Number) -> usize {
        if let Number::Float(node) = number { node } else { self.op(Op::Fill(0), &[], Kind::Wide) }
    }

    /// The same value with a scale that also divides `other`.
    fn rescaled(&mut self, value: Linear, other: i128) -> Option<Linear> {
        let scale = common_factor(value.scale, other);
        let factor = value.scale / scale;
        let range = bounds::mul(value.range, (factor, factor))?;
        Linear { node: Some(self.affine(value.node?, factor as i64, 0, kind_of(range))), range, scale, ..value }.checked()
    }

    fn add(&mut self, a: Linear, b: Linear) -> Option<Linear> {
        let (a, b) = if a.scale.abs() <= b.scale.abs() { (a, b) } else { (b, a) };
        let offset = a.offset + b.offset;
        if a.node.is_none() {
            return Linear { offset, ..b }.checked();
        }
        let a = self.rescaled(a, b.scale)?;
        let factor = b.scale / a.scale;
        let range = bounds::add(a.range, bounds::mul(b.range, (factor, factor))?)?;
        let node = self.op(Op::MulAdd(factor as i64, 0), &[a.node?, b.node?], kind_of(range));
        Linear { node: Some(node), range, scale: a.scale, offset }.checked()
    }

    fn multiply(&mut self, a: Linear, b: Linear) -> Option<Linear> {
        match (a.node, b.node) {
            (None, _) => return b.times(a.offset),
            (_, None) => return a.times(b.offset),
            _ => {}
        }
        // Each operand as `scale * (node + shift)`, in lanes that hold the sum.
        let mut factored = |value: Linear| {
            let value = self.rescaled(value, value.offset)?;
            let shift = value.offset / value.scale;
            let range = bounds::add(value.range, (shift, shift))?;
            Some((self.affine(value.node?, 1, 0, kind_of(range)), shift as i64, range, value.scale))
        };
        let ((a, a_shift, a_range, a_scale), (b, b_shift, b_range, b_scale)) = (factored(a)?, factored(b)?);
        let range = bounds::mul(a_range, b_range)?;
        let node = self.op(Op::Product(a_shift, b_shift), &[a, b], kind_of(range));
        Linear { node: Some(node), range, scale: a_scale * b_scale, offset: 0 }.checked()
    }

    /// The value in the rows of a mask, and a constant in the others.
    fn or_constant(&mut self, value: Linear, mask: usize, constant: i128) -> Option<Linear> {
        if value.node.is_none() {
            let flags = Linear::of(self.op(Op::Flags, &[mask], Kind::Narrow), (0, 1));
            return Linear { scale: value.offset - constant, offset: constant, ..flags }.checked();
        }
        let value = self.rescaled(value, constant - value.offset)?;
        let lane = (constant - value.offset) / value.scale;
        let range = bounds::union(value.range, (lane, lane));
        Linear { node: Some(self.op(Op::Keep(lane as i64), &[value.node?, mask], kind_of(range))), range, ..value }.checked()
    }

    fn select(&mut self, mask: usize, then: Number, otherwise: Number) -> Option<Number> {
        let others = self.complement(mask);
        Some(match (then, otherwise) {
            (Number::Undefined, only) | (only, Number::Undefined) => only,
            (Number::Integer(a), Number::Integer(b)) => Number::Integer(match (a.node, b.node) {
                (_, None) => self.or_constant(a, mask, b.offset)?,
                (None, _) => self.or_constant(b, others, a.offset)?,
                _ => {
                    let (a, b) = (self.or_constant(a, mask, 0)?, self.or_constant(b, others, 0)?);
                    self.add(a, b)?
                }
            }),
            (Number::Float(a), Number::Float(b)) => {
                // In each row, the bits of one operand are zero.
                let parts = [[a, mask], [b, others]].map(|operands| self.op(Op::Keep(0), &operands, Kind::Wide));
                Number::Float(self.op(Op::MulAdd(1, 0), &parts, Kind::Wide))
            }
            _ => return None,
        })
    }

    fn input(&mut self, at: usize, role: Role, shape: &Shape) -> Option<Value> {
        let number = match role {
            Role::Key | Role::Condition => Number::Undefined,
            Role::Float => Number::Float(self.node(Origin::Input(at), Kind::Wide)),
            Role::Integer => {
                let lanes = Linear::of(self.node(Origin::Input(at), kind_of(shape.range)), shape.range);
                Number::Integer(Linear { scale: shape.scale, offset: shape.offset, ..lanes }.checked()?)
            }
        };
        Some(Value { number, valid: shape.nullable.then(|| self.node(Origin::Input(at), Kind::Mask)) })
    }

    /// The value of each term. `None` if one might overflow its type or 64 bits.
    pub fn lower(&mut self, plan: &FusedPlan, shapes: &[Shape]) -> Option<Vec<Value>> {
        let mut values: Vec<Value> = Vec::with_capacity(plan.terms.len());
        for term in &plan.terms {
            let (integer, valid) = (|at: usize| values[at].number.integer(), |at: usize| values[at].valid);
            let (number, valid) = match *term {
                Term::Input(at) => self.input(at, plan.inputs[at].role, &shapes[at]).map(|value| (value.number, value.valid))?,
                Term::Null => (Number::Undefined, Some(self.op(Op::Fill(0), &[], Kind::Mask))),
                Term::Integer(value) => (Number::Integer(Linear::constant(value).checked()?), None),
                Term::Float(bits) => (Number::Float(self.op(Op::Fill(bits), &[], Kind::Wide)), None),
                Term::Add(a, b) => (Number::Integer(self.add(integer(a), integer(b))?), self.both(valid(a), valid(b))),
                Term::Multiply(a, b) => (Number::Integer(self.multiply(integer(a), integer(b))?), self.both(valid(a), valid(b))),
                Term::Within(a, limits) => {
                    bounds::within(integer(a).values()?, limits).then_some((values[a].number, valid(a)))?
                }
                Term::FloatArithmetic(op, a, b) => {
                    let operands = [a, b].map(|at| self.float(values[at].number));
                    (Number::Float(self.op(op, &operands, Kind::Wide)), self.both(valid(a), valid(b)))
                }
                Term::If { condition, then, otherwise } => {
                    let (taken, others) = (valid(condition)?, self.complement(valid(condition)?));
                    let (a, b) = (self.both(Some(taken), valid(then)), self.both(Some(others), valid(otherwise)));
                    let valid = valid(then).or(valid(otherwise)).and(self.either(a, b));
                    (self.select(taken, values[then].number, values[otherwise].number)?, valid)
                }
                Term::Coalesce(a, b) => match valid(a) {
                    Some(mask) => (self.select(mask, values[a].number, values[b].number)?, self.either(valid(a), valid(b))),
                    None => (values[a].number, None),
                },
                Term::Logic(op, a, b) => (Number::Undefined, Some(self.op(op, &[valid(a)?, valid(b)?], Kind::Mask))),
            };
            values.push(Value { number, valid });
        }
        Some(values)
    }

    /// The group number: the keys as digits of a mixed radix, the first one lowest. NULL is the highest value of a digit.
    pub fn group_number(&mut self, keys: &[Shape]) -> Option<usize> {
        let (mut number, mut stride, mut offset) = (None, 1, 0i64);
        for (at, key) in keys.iter().enumerate() {
            let mut digit = self.node(Origin::Input(at), Kind::Narrow);
            if key.nullable {
                let valid = self.node(Origin::Input(at), Kind::Mask);
                digit = self.op(Op::Keep((key.range.1 + 1) as i64), &[digit, valid], Kind::Narrow);
            }
            offset = offset.wrapping_sub((key.range.0 as i64).wrapping_mul(stride));
            let append = |lower| self.op(Op::MulAdd(stride, std::mem::take(&mut offset)), &[lower, digit], Kind::Narrow);
            number = Some(number.map_or(digit, append));
            stride *= key.cardinality() as i64;
        }
        Some(self.affine(number?, 1, offset, Kind::Narrow))
    }
}
