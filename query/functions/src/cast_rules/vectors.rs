//! Casts between VECTOR and the packed floats of a BLOB.

use stoa_plan::functions::{Function, OperatorFunction, TextFunction};
use stoa_plan::{DataType, Expr, Literal, Value};

use super::CastRules;
use super::assignment::if_equal;
use super::nodes::{call, integer, null};
use crate::Result;

/// The floats of a BLOB, as a list.
#[must_use]
pub fn unpacked(bytes: Expr) -> Expr {
    let ty = DataType::list(DataType::Float32);
    if matches!(bytes, Expr::Literal(Literal { value: Value::Null, .. })) {
        return null(ty);
    }
    call(Function::Operator(OperatorFunction::FromBytes), vec![null(ty), bytes, integer(1)], ty)
}

pub(super) fn packed(vector: Expr) -> Expr {
    call(Function::Operator(OperatorFunction::ToBytes), vec![vector, integer(1)], DataType::Binary)
}

impl CastRules {
    /// The floats of a BLOB for a vector of some dimensions. With `safe`, a BLOB of another length is NULL.
    pub(super) fn unpacked_for(self, bytes: Expr, dimensions: i64, safe: bool) -> Result<Expr> {
        if !safe {
            return Ok(unpacked(bytes));
        }
        let length = call(Function::Text(TextFunction::OctetLength), vec![bytes.clone()], DataType::Int32);
        let length = self.cast(length, DataType::Int64, false)?;
        Ok(unpacked(if_equal(length, integer(4 * dimensions), bytes, null(DataType::Binary))))
    }
}
