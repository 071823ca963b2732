//! Casts of ENUM, SET and BIT values, which are numbers in some contexts and strings in others.

use stoa_plan::functions::{Function, OperatorFunction as O};
use stoa_plan::{DataType, Expr};

use super::CastRules;
use super::nodes::{call, integer, is_text, plain_text, retyped, string};
use crate::Result;

/// Whether it is a BIT of any width.
#[must_use]
pub fn is_bit(ty: DataType) -> bool {
    matches!(ty, DataType::Bit(_))
}

/// Whether [`as_number`] converts values of a type.
#[must_use]
pub fn has_number(ty: DataType) -> bool {
    is_bit(ty) || ty.has_numbered_labels()
}

/// Big-endian bytes as a number.
#[must_use]
pub fn of_bytes(bytes: Expr) -> Expr {
    call(Function::Operator(O::BytesToBits), vec![bytes], DataType::UInt64)
}

/// The position of an ordered ENUM, the mask of a SET, or the bits of a BIT. Other values are unchanged.
#[must_use]
pub fn as_number(value: Expr) -> Expr {
    let (number, is_wide) = match value.data_type() {
        DataType::Bit(width) => (retyped(value, DataType::UInt64), width == 64),
        DataType::Enum(ty) if ty.is_numbered() => {
            let number = call(Function::Operator(O::LabelNumber), vec![plain_text(value), string(&ty.name())], DataType::UInt64);
            (number, ty.is_set() && ty.labels().len() == 64)
        }
        _ => return value,
    };
    // Arithmetic on signed and unsigned BIGINTs would give DECIMALs.
    if is_wide { number } else { CastRules::default().cast_later(number, DataType::Int64) }
}

/// Whether a cast uses the number of such a value.
#[must_use]
pub fn converts(from: DataType, to: DataType) -> bool {
    let is_number = from.is_numeric() || from == DataType::Bool;
    is_bit(from) || is_bit(to) || from.has_numbered_labels() && to.is_numeric() || is_number && to.has_numbered_labels()
}

impl CastRules {
    pub(super) fn numbered(self, value: Expr, to: DataType, safe: bool) -> Result<Expr> {
        Ok(match (value.data_type(), to) {
            (DataType::Bit(width), DataType::Binary) => {
                let args = vec![retyped(value, DataType::UInt64), integer(i64::from(width.div_ceil(8)))];
                call(Function::Operator(O::BitsToBytes), args, to)
            }
            // The writer checks the width.
            (from, DataType::Bit(_)) if !has_number(from) && (is_text(from) || from == DataType::Binary) => {
                retyped(of_bytes(self.cast(value, DataType::Binary, safe)?), to)
            }
            (DataType::Bit(_), _) => self.cast(retyped(value, DataType::UInt64), to, safe)?,
            (_, DataType::Bit(_)) => retyped(self.cast(value, DataType::UInt64, safe)?, to),
            (_, DataType::Enum(ty)) => {
                let number = self.cast(value.clone(), DataType::UInt64, true)?;
                // A negative or huge number fails as any other does that has no label.
                let digits = match safe {
                    true => self.cast(number, DataType::Utf8, true)?,
                    false => self.numeral_or(number, self.cast(value, DataType::Utf8, false)?)?,
                };
                retyped(call(Function::Operator(O::NumberLabel), vec![digits, string(&ty.name())], DataType::Utf8), to)
            }
            _ => self.cast(as_number(value), to, safe)?,
        })
    }
}
