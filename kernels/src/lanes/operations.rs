//! Element-wise operations on registers.

use super::{Lanes, Register, bits, expand, float, zip};
use crate::Isa;

/// An operation on the operands `a` and `b`. An integer result is at least as wide as its operands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Op {
    /// A constant. For a mask, the value of each word.
    Fill(i64),
    /// `a * .0 + .1`.
    Affine(i64, i64),
    /// `a + b * .0 + .1`.
    MulAdd(i64, i64),
    /// `(a + .0) * (b + .1)`. Each sum wraps in the lanes of its operand.
    Product(i64, i64),
    /// `a >> 32`, wide.
    High,
    /// The low 32 bits of `a`, unsigned and wide.
    Low,
    /// `a` where the mask `b` is set, and a constant elsewhere.
    Keep(i64),
    /// The mask `a` as narrow ones and zeros.
    Flags,
    /// `a & b` of masks.
    And,
    /// `a & !b` of masks.
    AndNot,
    /// `a | b` of masks.
    Or,
    /// `a + b` of doubles.
    FloatAdd,
    /// `a - b` of doubles.
    FloatSub,
    /// `a * b` of doubles.
    FloatMul,
    /// An integer that orders as the double `a` does, with all NaNs equal and last.
    FloatOrder,
}

trait Int: Copy + Into<i64> {
    fn wrap(value: i64) -> Self;
    fn shift(self, by: u32) -> Self;
    fn plus(self, other: Self) -> Self;
    fn minus(self, other: Self) -> Self;
    fn times(self, other: Self) -> Self;
    fn keep(self, flag: i8, otherwise: Self) -> Self;
}

macro_rules! int {
    ($($type:ty)*) => { $(
        impl Int for $type {
            #[inline(always)]
            fn wrap(value: i64) -> Self {
                value as $type
            }
            #[inline(always)]
            fn shift(self, by: u32) -> Self {
                self.wrapping_shl(by)
            }
            #[inline(always)]
            fn plus(self, other: Self) -> Self {
                self.wrapping_add(other)
            }
            #[inline(always)]
            fn minus(self, other: Self) -> Self {
                self.wrapping_sub(other)
            }
            #[inline(always)]
            fn times(self, other: Self) -> Self {
                self.wrapping_mul(other)
            }
            #[inline(always)]
            fn keep(self, flag: i8, otherwise: Self) -> Self {
                ((self ^ otherwise) & Self::from(flag)) ^ otherwise
            }
        }
    )* };
}

int!(i32 i64);

/// Computes at least the first `rows` lanes of `out`. Missing operands are [`Register::Empty`].
pub fn apply(isa: Isa, op: Op, [a, b]: [&Register; 2], out: &mut Register, rows: usize) {
    use Register::{Empty, Mask, Narrow, Wide};
    let rows = rows.next_multiple_of(64);
    match (op, a, b, out) {
        (Op::Fill(word), _, _, Mask(out)) => out.fill(word.cast_unsigned()),
        (Op::Fill(value), _, _, Narrow(out)) => out.0[..rows].fill(value as i32),
        (Op::Fill(value), _, _, Wide(out)) => out.0[..rows].fill(value),
        (Op::And, Mask(a), Mask(b), Mask(out)) => **out = std::array::from_fn(|at| a[at] & b[at]),
        (Op::AndNot, Mask(a), Mask(b), Mask(out)) => **out = std::array::from_fn(|at| a[at] & !b[at]),
        (Op::Or, Mask(a), Mask(b), Mask(out)) => **out = std::array::from_fn(|at| a[at] | b[at]),
        (Op::Flags, Mask(a), _, Narrow(out)) => map(isa, &expand(isa, a), &mut out.0[..rows], |flag| -i32::from(flag)),
        (Op::High, Wide(a), _, Wide(out)) => map(isa, a, &mut out.0[..rows], |a| a >> 32),
        (Op::Low, Wide(a), _, Wide(out)) => map(isa, a, &mut out.0[..rows], |a| a & 0xffff_ffff),
        (Op::FloatOrder, Wide(a), _, Wide(out)) => map(isa, a, &mut out.0[..rows], float_order),
        (Op::FloatAdd, Wide(a), Wide(b), Wide(out)) => zip(isa, a, b, &mut out.0[..rows], |a, b| bits(float(a) + float(b))),
        (Op::FloatSub, Wide(a), Wide(b), Wide(out)) => zip(isa, a, b, &mut out.0[..rows], |a, b| bits(float(a) - float(b))),
        (Op::FloatMul, Wide(a), Wide(b), Wide(out)) => zip(isa, a, b, &mut out.0[..rows], |a, b| bits(float(a) * float(b))),
        (_, Narrow(a), Empty | Mask(_), Narrow(out)) => unary(isa, op, a, b, &mut out.0[..rows]),
        (_, Narrow(a), Empty | Mask(_), Wide(out)) => unary(isa, op, a, b, &mut out.0[..rows]),
        (_, Wide(a), Empty | Mask(_), Wide(out)) => unary(isa, op, a, b, &mut out.0[..rows]),
        (_, Narrow(a), Narrow(b), Narrow(out)) => binary(isa, op, a, b, &mut out.0[..rows]),
        (_, Narrow(a), Narrow(b), Wide(out)) => binary(isa, op, a, b, &mut out.0[..rows]),
        (_, Narrow(a), Wide(b), Wide(out)) => binary(isa, op, a, b, &mut out.0[..rows]),
        (_, Wide(a), Narrow(b), Wide(out)) => binary(isa, op, a, b, &mut out.0[..rows]),
        (_, Wide(a), Wide(b), Wide(out)) => binary(isa, op, a, b, &mut out.0[..rows]),
        _ => panic!("wrong registers for {op:?}"),
    }
}

#[inline(always)]
fn float_order(value: i64) -> i64 {
    if float(value).is_nan() { bits(f64::NAN) } else { value ^ ((value >> 63) & i64::MAX) }
}

#[inline(always)]
fn map<A: Copy, O>(isa: Isa, a: &Lanes<A>, out: &mut [O], function: impl Fn(A) -> O) {
    zip(isa, a, a, out, move |a, _| function(a));
}

fn unary<A: Int, O: Int + From<A>>(isa: Isa, op: Op, a: &Lanes<A>, mask: &Register, out: &mut [O]) {
    match (op, mask) {
        (Op::Affine(factor, offset), _) => match (factor, O::wrap(factor), O::wrap(offset)) {
            (1, _, offset) => map(isa, a, out, move |a| O::from(a).plus(offset)),
            (-1, _, offset) => map(isa, a, out, move |a| offset.minus(O::from(a))),
            (_, factor, offset) => map(isa, a, out, move |a| O::from(a).times(factor).plus(offset)),
        },
        (Op::Keep(otherwise), Register::Mask(mask)) => {
            let otherwise = O::wrap(otherwise);
            zip(isa, a, &expand(isa, mask), out, move |a, flag| O::from(a).keep(flag, otherwise));
        }
        _ => panic!("wrong registers for {op:?}"),
    }
}

fn binary<A: Int, B: Int, O: Int + From<A> + From<B>>(isa: Isa, op: Op, a: &Lanes<A>, b: &Lanes<B>, out: &mut [O]) {
    match op {
        Op::MulAdd(factor, offset) => {
            let (by, factor, offset) = (factor.trailing_zeros(), O::wrap(factor), O::wrap(offset));
            if O::wrap(1).shift(by).into() == factor.into() {
                zip(isa, a, b, out, move |a, b| O::from(a).plus(O::from(b).shift(by)).plus(offset));
            } else {
                zip(isa, a, b, out, move |a, b| O::from(a).plus(O::from(b).times(factor)).plus(offset));
            }
        }
        Op::Product(left, right) => {
            let (left, right) = (A::wrap(left), B::wrap(right));
            zip(isa, a, b, out, move |a, b| O::from(a.plus(left)).times(O::from(b.plus(right))));
        }
        _ => panic!("wrong registers for {op:?}"),
    }
}
