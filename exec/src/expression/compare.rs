//! Comparisons, also of decimals of different scale and of narrow with wide ones.

use std::cmp::Ordering;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, BooleanArray, Decimal128Array, Int64Array};
use arrow::buffer::{BooleanBuffer, NullBuffer};
use arrow::compute::cast;
use arrow::compute::kernels::cmp;
use arrow::datatypes::{ArrowNativeType, DataType as Arrow, Decimal128Type};
use stoa_functions::floats::normalized;
use stoa_functions::masks::bits_of;
use stoa_kernels::elementwise;
use stoa_plan::{BinaryOp, DataType};

use super::arithmetic::{scale_up, to_float};
use super::bounds;
use super::node::{Compiled, Node};
use super::value::{Data, Evaluated, Ints};
use crate::{Batch, Error, Result};

/// `left op right`.
#[derive(Debug)]
pub(crate) struct Compare {
    op: BinaryOp,
    left: Compiled,
    right: Compiled,
    domain: Domain,
}

/// What is compared.
#[derive(Clone, Copy, Debug)]
enum Domain {
    /// Arrays of one type, as they are.
    Same,
    /// Integers brought to one scale in 64 bits.
    Small { factors: (i64, i64) },
    /// Integers brought to one scale in 128 bits.
    Wide { factors: (i128, i128) },
    /// Anything with a float.
    Float,
    /// Arrays cast to the type of the left side.
    Cast,
}

impl Compare {
    pub(crate) fn compile(op: BinaryOp, left: Compiled, right: Compiled) -> Result<Node> {
        let ranges = bounds::effective(left.bounds, left.ty).zip(bounds::effective(right.bounds, right.ty));
        let float = |ty| matches!(ty, DataType::Float32 | DataType::Float64);
        let time = |ty| matches!(ty, DataType::Date | DataType::Time | DataType::Timestamp);
        let plain = |ty| time(ty) || matches!(ty, DataType::Int32 | DataType::Int64 | DataType::Bool);
        let domain = if left.ty == right.ty && (plain(left.ty) || ranges.is_none()) {
            Domain::Same
        } else if let Some((l, r)) = ranges {
            let (a, b) = (bounds::scale(left.ty), bounds::scale(right.ty));
            let power = |n: i32| u32::try_from(n).ok().and_then(bounds::power_of_ten).unwrap_or(1);
            let factors = (power(b - a), power(a - b));
            let fits = |range, factor| bounds::mul(range, (factor, factor)).is_some_and(bounds::fits_i64);
            if bounds::fits_i64(l) && bounds::fits_i64(r) && fits(l, factors.0) && fits(r, factors.1) {
                Domain::Small { factors: (factors.0 as i64, factors.1 as i64) }
            } else {
                Domain::Wide { factors }
            }
        } else if float(left.ty) || float(right.ty) {
            Domain::Float
        } else {
            Domain::Cast
        };
        Ok(Node::Compare(Box::new(Compare { op, left, right, domain })))
    }

    pub(crate) fn operands(&self) -> [&Compiled; 2] {
        [&self.left, &self.right]
    }

    pub(crate) fn operands_mut(&mut self) -> Vec<&mut Compiled> {
        vec![&mut self.left, &mut self.right]
    }

    pub(crate) fn evaluate(&self, batch: &Batch) -> Result<Evaluated> {
        let mut left = self.left.flat(batch)?;
        let mut right = self.right.flat(batch)?;
        match self.domain {
            Domain::Same if self.left.ty == DataType::Interval => {
                left = left.with(stoa_functions::by_length(left.array().clone()));
                right = right.with(stoa_functions::by_length(right.array().clone()));
            }
            Domain::Same => {}
            Domain::Small { factors } => {
                left = small(&left, factors.0)?;
                right = small(&right, factors.1)?;
            }
            Domain::Wide { factors } => {
                left = wide(&left, factors.0)?;
                right = wide(&right, factors.1)?;
            }
            Domain::Float => {
                left = to_float(left, self.left.ty, &Arrow::Float64)?;
                right = to_float(right, self.right.ty, &Arrow::Float64)?;
            }
            Domain::Cast => {
                let target = left.array().data_type().clone();
                let array = cast(right.array(), &target)?;
                right = right.with(array);
            }
        }
        let scalar = left.is_scalar() && right.is_scalar();
        let result: ArrayRef = Arc::new(compare(self.op, &left, &right, batch.rows)?);
        Ok(if scalar { Evaluated::Scalar(result) } else { Evaluated::Array(result) })
    }
}

/// Compares values of one type.
pub(crate) fn compare(op: BinaryOp, left: &Evaluated, right: &Evaluated, rows: usize) -> Result<BooleanArray> {
    if matches!(left.array().data_type(), Arrow::Null) {
        return compare_nulls(op, right, rows);
    }
    if let Some(result) = of_numbers(op, left, right) {
        return Ok(result);
    }
    let run = match op {
        BinaryOp::Eq => cmp::eq,
        BinaryOp::NotEq => cmp::neq,
        BinaryOp::Lt => cmp::lt,
        BinaryOp::LtEq => cmp::lt_eq,
        BinaryOp::Gt => cmp::gt,
        BinaryOp::GtEq => cmp::gt_eq,
        BinaryOp::IsDistinctFrom => cmp::distinct,
        BinaryOp::IsNotDistinctFrom => cmp::not_distinct,
        other => return Err(Error::Internal(format!("{other:?} is not a comparison"))),
    };
    let (left, right) = (left.with(normalized(left.array())), right.with(normalized(right.array())));
    Ok(left.datum(|l| right.datum(|r| run(l, r)))?)
}

fn compare_nulls(op: BinaryOp, right: &Evaluated, rows: usize) -> Result<BooleanArray> {
    let rows = if right.is_scalar() { 1 } else { rows };
    let null = match op {
        BinaryOp::IsDistinctFrom => arrow::compute::is_not_null(right.array())?,
        BinaryOp::IsNotDistinctFrom => arrow::compute::is_null(right.array())?,
        _ => BooleanArray::new_null(rows),
    };
    Ok(null)
}

/// Compares a column of numbers of up to 64 bits by the kernels; `None` declines.
fn of_numbers(op: BinaryOp, left: &Evaluated, right: &Evaluated) -> Option<BooleanArray> {
    if left.is_scalar() {
        return if right.is_scalar() { None } else { of_numbers(op.mirrored()?, right, left) };
    }
    let (l, r) = (left.array(), right.array());
    let (wanted, negated) = match op {
        _ if l.data_type() != r.data_type() || r.null_count() == r.len() => return None,
        BinaryOp::Eq | BinaryOp::NotEq => (Ordering::Equal, op == BinaryOp::NotEq),
        BinaryOp::Lt | BinaryOp::GtEq => (Ordering::Less, op == BinaryOp::GtEq),
        BinaryOp::Gt | BinaryOp::LtEq => (Ordering::Greater, op == BinaryOp::LtEq),
        _ => return None,
    };
    let bits = match l.data_type() {
        Arrow::Int32 | Arrow::Date32 => in_order(wanted, l, r, |a: i32, b| a < b, |a, b| a == b),
        Arrow::Int64 | Arrow::Timestamp(..) | Arrow::Time64(_) => in_order(wanted, l, r, |a: i64, b| a < b, |a, b| a == b),
        // NaN is equal to itself and greater than all numbers.
        Arrow::Float64 => in_order(
            wanted,
            l,
            r,
            |a: f64, b: f64| (a < b) | (b.is_nan() & !a.is_nan()),
            |a: f64, b: f64| (a == b) | (a.is_nan() & b.is_nan()),
        ),
        _ => return None,
    };
    let nulls = NullBuffer::union(l.nulls(), r.nulls().filter(|_| !right.is_scalar()));
    Some(BooleanArray::new(if negated { !&bits } else { bits }, nulls))
}

/// The rows whose keys are in this order; a single right value stands for all rows.
fn in_order<T: ArrowNativeType>(
    wanted: Ordering,
    left: &ArrayRef,
    right: &ArrayRef,
    less: impl Fn(T, T) -> bool,
    equal: impl Fn(T, T) -> bool,
) -> BooleanBuffer {
    let (left, right) = (left.to_data(), right.to_data());
    let (l, r) = (&left.buffer::<T>(0)[..left.len()], &right.buffer::<T>(0)[..right.len()]);
    let mut words = vec![0; l.len().div_ceil(64)];
    match (wanted, r) {
        (Ordering::Equal, &[b]) => elementwise::test(l, &mut words, move |a| equal(a, b)),
        (Ordering::Less, &[b]) => elementwise::test(l, &mut words, move |a| less(a, b)),
        (Ordering::Greater, &[b]) => elementwise::test(l, &mut words, move |a| less(b, a)),
        (Ordering::Equal, _) => elementwise::test_pairs(l, r, &mut words, equal),
        (Ordering::Less, _) => elementwise::test_pairs(l, r, &mut words, less),
        (Ordering::Greater, _) => elementwise::test_pairs(r, l, &mut words, less),
    }
    bits_of(words, l.len())
}

fn small(value: &Evaluated, factor: i64) -> Result<Evaluated> {
    let mut ints = Ints::<i64>::of(value)?;
    scale_up(&mut ints, factor);
    let nulls = ints.nulls.take();
    Ok(value.with(Arc::new(Int64Array::new(ints.into_buffer(), nulls))))
}

/// Saturates: a value past the limit still compares as it should with every decimal.
fn wide(value: &Evaluated, factor: i128) -> Result<Evaluated> {
    if let Some(wide) = value.array().as_primitive_opt::<Decimal128Type>().filter(|_| factor == 1) {
        return Ok(value.with(Arc::new(Decimal128Array::new(wide.values().clone(), wide.nulls().cloned()))));
    }
    let ints = Ints::<i128>::of(value)?;
    let nulls = ints.nulls;
    let array: ArrayRef = match ints.values {
        Data::One(v) => Arc::new(Decimal128Array::new(vec![v.saturating_mul(factor)].into(), nulls)),
        Data::Own(mut values) => {
            values.iter_mut().for_each(|v| *v = v.saturating_mul(factor));
            Arc::new(Decimal128Array::new(values.into(), nulls))
        }
        Data::Shared(values) => {
            Arc::new(Decimal128Array::new(values.iter().map(|v| i128::from(*v).saturating_mul(factor)).collect(), nulls))
        }
    };
    Ok(value.with(array))
}
