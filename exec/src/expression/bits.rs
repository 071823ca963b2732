//! Bit operations on integers.

use arrow::buffer::NullBuffer;
use stoa_functions::masks::extremes;
use stoa_kernels::elementwise;
use stoa_plan::{BinaryOp, DataType};

use super::arithmetic::{both_nulls, name, nothing};
use super::bounds;
use super::node::Compiled;
use super::value::{Evaluated, Ints, from_i64};
use crate::{Batch, Error, Result};

/// `& | # << >>`.
#[derive(Debug)]
pub(crate) struct Bits {
    pub(crate) op: BinaryOp,
    pub(crate) left: Compiled,
    pub(crate) right: Compiled,
    pub(crate) ty: DataType,
}

impl Bits {
    pub(crate) fn evaluate(&self, batch: &Batch) -> Result<Evaluated> {
        let (left, right) = (self.left.evaluate(batch)?, self.right.evaluate(batch)?);
        let scalar = left.is_scalar() && right.is_scalar();
        let rows = if scalar { 1 } else { batch.rows };
        let (l, r) = (Ints::<i64>::of(&left)?, Ints::<i64>::of(&right)?);
        let array = match both_nulls(&l.nulls, &left, &r.nulls, &right, rows) {
            None => nothing(self.ty, rows)?,
            Some(nulls) => from_i64(self.values(l.all(), r.all(), nulls.as_ref())?, nulls, self.ty)?,
        };
        Ok(if scalar { Evaluated::Scalar(array) } else { Evaluated::Array(array) })
    }

    fn values(&self, left: &[i64], right: &[i64], nulls: Option<&NullBuffer>) -> Result<Vec<i64>> {
        let width = bounds::of_type(self.ty).map_or(64, |(low, high)| 128 - (high - low).leading_zeros());
        if matches!(self.op, BinaryOp::ShiftLeft | BinaryOp::ShiftRight) {
            let nulls = nulls.filter(|nulls| nulls.null_count() > 0);
            let has_rows = !left.is_empty() && nulls.is_none_or(|nulls| nulls.null_count() < nulls.len());
            let ends = extremes(right, nulls.filter(|_| right.len() > 1)).filter(|_| has_rows);
            if let Some(by) = ends.into_iter().flat_map(<[i64; 2]>::from).find(|by| !(0..width.into()).contains(by)) {
                return Err(Error::User(format!("a shift of {} by {by} bits", name(self.ty))));
            }
        }
        let unused = 64 - width;
        Ok(match self.op {
            BinaryOp::BitAnd => pairs(left, right, |a, b| a & b),
            BinaryOp::BitOr => pairs(left, right, |a, b| a | b),
            BinaryOp::BitXor => pairs(left, right, |a, b| a ^ b),
            BinaryOp::ShiftLeft => pairs(left, right, |a, by| a.wrapping_shl(by as u32) << unused >> unused),
            _ if self.ty == DataType::UInt64 => pairs(left, right, |a, by| (a as u64).wrapping_shr(by as u32) as i64),
            _ => pairs(left, right, |a, by| a.wrapping_shr(by as u32)),
        })
    }
}

/// A function of the values of each row; either side may have one value for all.
fn pairs(left: &[i64], right: &[i64], function: impl Fn(i64, i64) -> i64) -> Vec<i64> {
    match (left, right) {
        (_, &[b]) => elementwise::map(left, |a| function(a, b)),
        (&[a], _) => elementwise::map(right, |b| function(a, b)),
        _ => elementwise::zip(left, right, function),
    }
}
