//! Arithmetic on integers, decimals and floats.
//!
//! Integers and decimals: operands are brought to the working scale, combined, and brought to the scale of the result. Where the
//! bounds of the columns, or else the extremes of a batch, prove that every step fits an `i64`, the loops wrap without checks; otherwise
//! each step is checked in `i128`.

use std::sync::Arc;

use arrow::array::{Array, AsArray, Float64Array};
use arrow::buffer::{BooleanBuffer, NullBuffer};
use arrow::compute::cast;
use arrow::compute::kernels::numeric;
use arrow::datatypes::{DataType as Arrow, Float32Type, Float64Type};
use stoa_functions::masks::passing;
use stoa_kernels::divide::Divisor;
use stoa_kernels::elementwise;
use stoa_plan::types::{decimal_to_f64, divides_exactly};
use stoa_plan::{BinaryOp, DataType};

use super::bounds::{self, Range};
use super::node::{Compiled, Node};
use super::value::{Data, Evaluated, Ints, from_i64, from_i128};
use crate::batch::canonical;
use crate::{Batch, Bounds, Error, Result};

/// Integer or decimal arithmetic.
#[derive(Debug)]
pub(crate) struct Arithmetic {
    op: BinaryOp,
    left: Compiled,
    right: Compiled,
    ty: DataType,
    /// Factors that bring the operands to the working scale.
    factors: (i128, i128),
    /// What divides the working value to give the result, rounding half away from zero.
    divisor: i128,
    /// Whether the bounds prove that every step fits.
    proven: bool,
    /// Whether they prove that both operands have 32 bits, whose product is one instruction on vectors.
    short: bool,
}

impl Arithmetic {
    /// Chooses scales and width.
    pub(crate) fn compile(op: BinaryOp, left: Compiled, right: Compiled, ty: DataType) -> Result<(Node, Bounds, bool)> {
        let (a, b, s) = (bounds::scale(left.ty), bounds::scale(right.ty), bounds::scale(ty));
        let (up_left, up_right, down) = match op {
            BinaryOp::Add | BinaryOp::Sub | BinaryOp::Mod => {
                let work = a.max(b).max(s);
                (work - a, work - b, work - s)
            }
            BinaryOp::Mul => (0.max(s - a - b), 0, 0.max(a + b - s)),
            _ => (0.max(s - a + b), 0.max(a - b - s), 0),
        };
        let power = |n: i32| {
            u32::try_from(n)
                .ok()
                .and_then(bounds::power_of_ten)
                .ok_or_else(|| Error::overflow("overflow: too many decimal digits"))
        };
        let (factors, divisor) = ((power(up_left)?, power(up_right)?), power(down)?);
        let ranges = bounds::effective(left.bounds, left.ty).zip(bounds::effective(right.bounds, right.ty));
        let Some((l, r)) = ranges else { return Err(Error::Internal(format!("{op:?} of {:?} and {:?}", left.ty, right.ty))) };
        let limits = bounds::of_type(ty).ok_or_else(|| Error::Internal(format!("arithmetic of type {ty:?}")))?;
        let steps = Steps::of(op, l, r, factors, divisor);
        let divides = matches!(op, BinaryOp::Div | BinaryOp::Mod);
        let proven = steps.as_ref().is_some_and(|s| s.fit(ty));
        let range = steps.map_or(limits, |s| (s.result.0.max(limits.0).min(limits.1), s.result.1.min(limits.1).max(limits.0)));
        let safe = proven && !(divides && r.0 <= 0 && r.1 >= 0);
        let short = factors == (1, 1) && bounds::within(bounds::union(l, r), (i32::MIN.into(), i32::MAX.into()));
        let node = Arithmetic { op, left, right, ty, factors, divisor, proven, short };
        Ok((Node::Arithmetic(Box::new(node)), Bounds { range: Some(range) }, !safe))
    }

    pub(crate) fn operands(&self) -> [&Compiled; 2] {
        [&self.left, &self.right]
    }

    pub(crate) fn operands_mut(&mut self) -> Vec<&mut Compiled> {
        vec![&mut self.left, &mut self.right]
    }

    pub(crate) fn evaluate(&self, batch: &Batch) -> Result<Evaluated> {
        let left = self.left.evaluate(batch)?;
        let right = self.right.evaluate(batch)?;
        let scalar = left.is_scalar() && right.is_scalar();
        let rows = if scalar { 1 } else { batch.rows };
        let nulls = both_nulls(&left.array().logical_nulls(), &left, &right.array().logical_nulls(), &right, rows);
        let array = match nulls {
            None => nothing(self.ty, rows)?,
            Some(nulls) if self.proven => self.small(Ints::<i64>::of(&left)?, Ints::<i64>::of(&right)?, nulls, rows)?,
            Some(nulls) => match self.measured(&left, &right) {
                Some((l, r)) => canonical(&self.small(l, r, nulls, rows)?, self.ty)?,
                None => self.wide(&left, &right, nulls, rows)?,
            },
        };
        Ok(if scalar { Evaluated::Scalar(array) } else { Evaluated::Array(array) })
    }

    /// The operands in 64 bits, if their extremes prove that every step fits.
    fn measured(&self, left: &Evaluated, right: &Evaluated) -> Option<(Ints<i64>, Ints<i64>)> {
        let ((l, of_left), (r, of_right)) = (Ints::measured(left)?, Ints::measured(right)?);
        Steps::of(self.op, of_left, of_right, self.factors, self.divisor)?.fit(self.ty).then_some((l, r))
    }

    fn small(
        &self,
        mut l: Ints<i64>,
        mut r: Ints<i64>,
        nulls: Option<NullBuffer>,
        rows: usize,
    ) -> Result<arrow::array::ArrayRef> {
        scale_up(&mut l, self.factors.0 as i64);
        scale_up(&mut r, self.factors.1 as i64);
        let (l, r) = (l.all(), r.all());
        let mut out = match self.op {
            BinaryOp::Add => zip(l, r, i64::wrapping_add),
            BinaryOp::Sub => zip(l, r, i64::wrapping_sub),
            BinaryOp::Mul if self.short => zip(l, r, |a, b| i64::from(a as i32) * i64::from(b as i32)),
            BinaryOp::Mul => zip(l, r, i64::wrapping_mul),
            _ => {
                divisor_check(&passing(r, |v| v == 0), nulls.as_ref(), rows)?;
                match (self.op, if let [one] = r { Divisor::new(*one) } else { None }) {
                    (BinaryOp::Div, Some(by)) => by.quotients(l, false),
                    (_, Some(by)) => by.remainders(l),
                    (BinaryOp::Div, None) => zip(l, r, |a, b| if b == 0 { 0 } else { a.wrapping_div(b) }),
                    (_, None) => zip(l, r, |a, b| if b == 0 { 0 } else { a.wrapping_rem(b) }),
                }
            }
        };
        if let Some(by) = Divisor::new(self.divisor as i64).filter(|_| self.divisor != 1) {
            out = by.quotients(&out, true);
        }
        from_i64(out, nulls, self.ty)
    }

    fn wide(
        &self,
        left: &Evaluated,
        right: &Evaluated,
        nulls: Option<NullBuffer>,
        rows: usize,
    ) -> Result<arrow::array::ArrayRef> {
        let l = Ints::<i128>::of(left)?;
        let r = Ints::<i128>::of(right)?;
        let limits = bounds::of_type(self.ty).unwrap_or((0, 0));
        let overflow = || Error::overflow(format!("overflow in {} of {}", word(self.op), name(self.ty)));
        let mut out = vec![0i128; rows];
        for (row, slot) in out.iter_mut().enumerate() {
            if nulls.as_ref().is_some_and(|n| n.is_null(row)) {
                continue;
            }
            let a = || at(&l, row).checked_mul(self.factors.0).ok_or_else(overflow);
            let b = at(&r, row).checked_mul(self.factors.1).ok_or_else(overflow)?;
            let value = match self.op {
                BinaryOp::Add => a()?.checked_add(b),
                BinaryOp::Sub => a()?.checked_sub(b),
                BinaryOp::Mul => a()?.checked_mul(b),
                _ if b == 0 => return Err(Error::division_by_zero()),
                BinaryOp::Div => stoa_functions::scaled_quotient(at(&l, row), self.factors.0, b),
                _ => Some(a()?.wrapping_rem(b)),
            };
            let value = value.map(|v| round_div(v, self.divisor)).filter(|v| *v >= limits.0 && *v <= limits.1);
            *slot = value.ok_or_else(overflow)?;
        }
        from_i128(out, nulls, self.ty)
    }
}

/// The ranges of the steps of an operation.
struct Steps {
    small: bool,
    result: Range,
}

impl Steps {
    /// Whether all have 64 bits, and the result is one of this type.
    fn fit(&self, ty: DataType) -> bool {
        self.small
            && bounds::of_type(ty).is_some_and(|limits| bounds::within(self.result, limits))
            && bounds::narrow(ty, self.result)
    }

    fn of(op: BinaryOp, l: Range, r: Range, factors: (i128, i128), divisor: i128) -> Option<Steps> {
        let mut small = bounds::fits_i64(l) && bounds::fits_i64(r);
        let l = bounds::mul(l, (factors.0, factors.0))?;
        let r = bounds::mul(r, (factors.1, factors.1))?;
        small &= bounds::fits_i64(l) && bounds::fits_i64(r) && bounds::fits_i64((factors.0, factors.1.max(divisor)));
        let value = match op {
            BinaryOp::Add => bounds::add(l, r)?,
            BinaryOp::Sub => bounds::sub(l, r)?,
            BinaryOp::Mul => bounds::mul(l, r)?,
            BinaryOp::Div => bounds::div(l, r)?,
            _ => bounds::rem(l, r)?,
        };
        small &= bounds::fits_i64(value);
        Some(Steps { small, result: (round_div(value.0, divisor), round_div(value.1, divisor)) })
    }
}

/// Division that rounds half away from zero, as casts to fewer decimal digits do.
pub(crate) fn round_div(value: i128, divisor: i128) -> i128 {
    if divisor == 1 {
        return value;
    }
    let (q, r) = (value / divisor, value % divisor);
    if r.abs() >= divisor - r.abs() { q + value.signum() } else { q }
}

/// Multiplies integers whose products fit.
pub(super) fn scale_up(ints: &mut Ints<i64>, factor: i64) {
    match &mut ints.values {
        _ if factor == 1 => {}
        Data::One(v) => *v = v.wrapping_mul(factor),
        _ => ints.values = Data::Own(elementwise::map(ints.all(), |v| v.wrapping_mul(factor))),
    }
}

fn at(ints: &Ints<i128>, row: usize) -> i128 {
    match &ints.values {
        Data::One(v) => *v,
        Data::Own(values) => values[row],
        Data::Shared(values) => i128::from(values[row]),
    }
}

/// Combines row by row; a single value stands for all rows.
fn zip(l: &[i64], r: &[i64], f: impl Fn(i64, i64) -> i64) -> Vec<i64> {
    match (l, r) {
        (_, &[b]) => elementwise::map(l, move |a| f(a, b)),
        (&[a], _) => elementwise::map(r, move |b| f(a, b)),
        _ => elementwise::zip(l, r, f),
    }
}

/// Fails if a row that is not NULL has a divisor of zero; a single bit stands for all rows.
fn divisor_check(zeros: &BooleanBuffer, nulls: Option<&NullBuffer>, rows: usize) -> Result<()> {
    let divides = match nulls {
        Some(nulls) if zeros.len() == rows => (zeros & nulls.inner()).count_set_bits() > 0,
        _ => zeros.count_set_bits() > 0 && rows > nulls.map_or(0, NullBuffer::null_count),
    };
    if divides { Err(Error::division_by_zero()) } else { Ok(()) }
}

/// The NULLs of a result: outer `None` if a NULL constant makes every row NULL.
#[allow(clippy::option_option, reason = "the outer option says that nothing is left to compute")]
pub(crate) fn both_nulls(
    l: &Option<NullBuffer>,
    left: &Evaluated,
    r: &Option<NullBuffer>,
    right: &Evaluated,
    rows: usize,
) -> Option<Option<NullBuffer>> {
    let side = |nulls: &Option<NullBuffer>, value: &Evaluated| match nulls {
        Some(n) if value.is_scalar() && rows != 1 => {
            if n.null_count() > 0 {
                None
            } else {
                Some(None)
            }
        }
        Some(n) if value.is_scalar() && n.null_count() > 0 => None,
        other => Some(other.clone()),
    };
    Some(NullBuffer::union(side(l, left)?.as_ref(), side(r, right)?.as_ref()))
}

/// Only NULLs.
pub(crate) fn nothing(ty: DataType, rows: usize) -> Result<arrow::array::ArrayRef> {
    Ok(arrow::array::new_null_array(&ty.to_arrow(), rows))
}

fn word(op: BinaryOp) -> &'static str {
    match op {
        BinaryOp::Add => "addition",
        BinaryOp::Sub => "subtraction",
        BinaryOp::Mul => "multiplication",
        BinaryOp::Div => "division",
        _ => "remainder",
    }
}

/// The name of a type in messages.
pub(crate) fn name(ty: DataType) -> String {
    match ty {
        DataType::Decimal { precision, scale } => format!("DECIMAL({precision},{scale})"),
        DataType::Int8 => "TINYINT".into(),
        DataType::Int16 => "SMALLINT".into(),
        DataType::Int32 => "INT".into(),
        DataType::Int64 => "BIGINT".into(),
        DataType::Float64 => "DOUBLE".into(),
        DataType::Float32 => "FLOAT".into(),
        DataType::Utf8 => "VARCHAR".into(),
        other => format!("{other:?}").to_uppercase(),
    }
}

/// Float arithmetic; other operands are converted.
#[derive(Debug)]
pub(crate) struct FloatArithmetic {
    pub(crate) op: BinaryOp,
    pub(crate) left: Compiled,
    pub(crate) right: Compiled,
    pub(crate) ty: DataType,
}

impl FloatArithmetic {
    pub(crate) fn evaluate(&self, batch: &Batch) -> Result<Evaluated> {
        let target = self.ty.to_arrow();
        let left = to_float(self.left.evaluate(batch)?, self.left.ty, &target)?;
        let right = to_float(self.right.evaluate(batch)?, self.right.ty, &target)?;
        if matches!(self.op, BinaryOp::Div | BinaryOp::Mod) {
            let divisor = right.array();
            let zeros = match &target {
                Arrow::Float32 => passing(divisor.as_primitive::<Float32Type>().values(), |v| v == 0.0),
                _ => passing(divisor.as_primitive::<Float64Type>().values(), |v| v == 0.0),
            };
            if let Some(nulls) = both_nulls(&left.array().logical_nulls(), &left, &divisor.logical_nulls(), &right, batch.rows) {
                divisor_check(&zeros, nulls.as_ref(), batch.rows)?;
            }
        }
        let scalar = left.is_scalar() && right.is_scalar();
        let array = left.datum(|l| {
            right.datum(|r| match self.op {
                BinaryOp::Add => numeric::add(l, r),
                BinaryOp::Sub => numeric::sub(l, r),
                BinaryOp::Mul => numeric::mul(l, r),
                BinaryOp::Div => numeric::div(l, r),
                _ => numeric::rem(l, r),
            })
        })?;
        Ok(if scalar { Evaluated::Scalar(array) } else { Evaluated::Array(array) })
    }
}

/// Brings a number to a float type.
pub(crate) fn to_float(value: Evaluated, ty: DataType, target: &Arrow) -> Result<Evaluated> {
    if value.array().data_type() == target {
        return Ok(value);
    }
    let is_decimal = matches!(ty, DataType::Decimal { .. });
    let small =
        (is_decimal || value.array().data_type().is_integer() && *target == Arrow::Float64).then(|| Ints::measured(&value));
    let scale = bounds::scale(ty);
    let nulls = value.array().logical_nulls();
    let floats: Vec<f64> = match small.flatten().map(|(ints, range)| (ints, range.0.abs().max(range.1))) {
        Some((ints, most)) if divides_exactly(most.unsigned_abs(), scale) => {
            elementwise::to_floats(ints.all(), most, 10f64.powi(scale))
        }
        Some((ints, _)) => ints.all().iter().map(|v| decimal_to_f64((*v).into(), scale)).collect(),
        None if is_decimal => {
            let array = Evaluated::Array(value.array().clone());
            Ints::<i128>::of(&array)?.slice().unwrap_or_default().iter().map(|v| decimal_to_f64(*v, scale)).collect()
        }
        None => return Ok(value.with(cast(value.array(), target)?)),
    };
    let array: arrow::array::ArrayRef = Arc::new(Float64Array::new(floats.into(), nulls));
    Ok(value.with(if *target == Arrow::Float64 { array } else { cast(&array, target)? }))
}
