//! Numeric functions and operators.

use sqlparser::ast::{BinaryOperator, Expr as Ast, UnaryOperator};
use stoa_plan::functions::{Function, MySqlFunction as M, NumberFunction as N};
use stoa_plan::{BinaryOp, DataType, Expr, Literal, Value};

use super::conversions::hexadecimal;
use super::{apply, convert, is_binary, is_float};
use crate::SqlError;
use crate::bind::literals::{cast, cast_later, folded};
use crate::bind::{Calls, Conversions, Functions, numbers};

fn is_natural(value: &Expr) -> bool {
    matches!(value, Expr::Literal(Literal { ty: DataType::Int64, value: Value::Int(0..) }))
}

impl Calls<'_, '_> {
    /// `CAST(bits AS SIGNED)` of a bit operation, which wraps around also without `mysql_conversions`.
    pub(in crate::bind) fn signed_bits(&mut self, bits: &Ast) -> Result<Expr, SqlError> {
        self.expr(bits).and_then(|bits| self.conversions().bit_operand(bits, M::Signed))
    }
}

impl Functions<'_, '_> {
    /// A call whose arguments have been converted to numbers.
    pub(super) fn numeric_call(&mut self, number: N, mut args: Vec<Expr>) -> Result<Expr, SqlError> {
        let function = Function::Number(number);
        let Some(ty) = args.first().map(Expr::data_type) else { return self.bytewise_call(function, args) };
        let wide = if ty == DataType::UInt64 { ty } else { DataType::Int64 };
        // Like a division by zero, an invalid logarithm is an error in a statement that modifies rows.
        let logarithm = if self.settings.changes { M::FiniteOrError } else { M::FiniteOrNull };
        match (number, args.len()) {
            (N::Floor | N::Ceil, 1) if ty.is_integer() => return cast(args.swap_remove(0), wide),
            (N::Abs | N::Round, _) if ty.is_integer() => args[0] = cast(args[0].clone(), wide)?,
            (N::Truncate, _) if ty.is_integer() => {
                args[0] = cast(args[0].clone(), DataType::Decimal { precision: 20, scale: 0 })?;
            }
            (N::Round, 1 | 2) if is_float(ty) => return apply(Function::MySql(M::RoundEven), args),
            (N::Sqrt, 1) => args[0] = convert(M::NonNegative, args[0].clone())?,
            (N::Log, 2) => {
                let (base, x) = (self.numeric_call(N::Ln, vec![args.remove(0)])?, self.numeric_call(N::Ln, args)?);
                return numbers::arithmetic(BinaryOp::Div, x, self.conversions().divisor(base)?);
            }
            _ => {}
        }
        let value = self.bytewise_call(function, args)?;
        match number {
            N::Ln | N::Log2 | N::Log10 => convert(logarithm, value),
            N::Asin | N::Acos => convert(M::FiniteOrNull, value),
            N::Exp | N::Power | N::Cot => convert(M::FiniteOrError, value),
            N::Truncate if ty.is_integer() => cast(value, wide),
            N::Sign if self.conversions().has_mysql_conversions() => cast(value, DataType::Int64),
            _ => Ok(value),
        }
    }
}

impl Conversions<'_> {
    /// The 64 bits of a value, as a signed or unsigned integer.
    pub(super) fn bit_operand(&self, value: Expr, conversion: M) -> Result<Expr, SqlError> {
        let value = hexadecimal(&value).unwrap_or(value);
        if is_binary(&value) {
            return Err(SqlError::unsupported("a bit operation on a binary string"));
        }
        // Arithmetic on a BIGINT UNSIGNED gives a DECIMAL, whose highest bit must not saturate.
        let is_decimal = matches!(value.data_type(), DataType::Decimal { .. });
        self.integer_operand(if is_decimal { convert(M::Unsigned, value)? } else { value }, conversion)
    }

    /// `& | ^ << >>`, which MySQL computes on unsigned 64-bit integers.
    pub(in crate::bind) fn bitwise(&self, op: BinaryOp, left: Expr, right: Expr) -> Result<Expr, SqlError> {
        if !self.settings.dialect.is_mysql() {
            return numbers::bits(
                op,
                self.columns.record_text_as(left, DataType::Int64),
                self.columns.record_text_as(right, DataType::Int64),
            );
        }
        let (left, right) = (self.bit_operand(left, M::Signed)?, self.bit_operand(right, M::Signed)?);
        match op {
            BinaryOp::ShiftLeft => apply(Function::MySql(M::ShiftLeft), vec![left, right]),
            BinaryOp::ShiftRight => apply(Function::MySql(M::ShiftRight), vec![left, right]),
            // The mask clears the sign.
            BinaryOp::BitAnd if is_natural(&left) || is_natural(&right) => numbers::bits(op, left, right),
            _ => convert(M::Unsigned, numbers::bits(op, left, right)?),
        }
    }

    pub(in crate::bind) fn is_unsigned_bit_operation(&self, written: &Ast) -> bool {
        use BinaryOperator::{BitwiseAnd, BitwiseOr, BitwiseXor, PGBitwiseShiftLeft};
        match written {
            Ast::Nested(inner) => self.is_unsigned_bit_operation(inner),
            Ast::UnaryOp { op: UnaryOperator::BitwiseNot, .. }
            | Ast::BinaryOp { op: BitwiseAnd | BitwiseOr | BitwiseXor | PGBitwiseShiftLeft, .. } => {
                self.settings.dialect.is_mysql()
            }
            _ => false,
        }
    }

    /// Without `mysql_conversions`, a signed column takes the bits of `flags | 1`, even if `flags` is negative.
    pub(in crate::bind) fn assigned_bits(&self, value: Expr, ty: DataType) -> Result<Expr, SqlError> {
        let is_bits = matches!(value, Expr::Function { function: Function::MySql(M::Unsigned | M::ShiftLeft), .. });
        let is_signed = matches!(ty, DataType::Int8 | DataType::Int16 | DataType::Int32 | DataType::Int64);
        if is_bits && is_signed && !self.has_mysql_conversions() { convert(M::Signed, value) } else { Ok(value) }
    }

    /// The operands of arithmetic, after [`Conversions::number`].
    pub(in crate::bind) fn widened_operands(&self, op: BinaryOp, left: Expr, right: Expr) -> Result<(Expr, Expr), SqlError> {
        let (left, right) = (self.json_as_number(left, DataType::Float64)?, self.json_as_number(right, DataType::Float64)?);
        let types = [left.data_type(), right.data_type()];
        if !types.iter().all(|ty| ty.is_numeric() || matches!(ty, DataType::Utf8 | DataType::Null)) {
            return Ok((left, right));
        }
        let stays_unsigned = op != BinaryOp::Sub && types.contains(&DataType::UInt64);
        let widen = |value: Expr| match value.data_type() {
            DataType::Utf8 => self.string_as_number(value),
            DataType::Float32 if self.has_mysql_conversions() => cast(value, DataType::Float64),
            _ if self.has_mysql_conversions() && stays_unsigned && is_natural(&value) => cast(value, DataType::UInt64),
            _ => Ok(value),
        };
        Ok((widen(left)?, widen(right)?))
    }

    /// `left DIV right` of exact numbers; `None` for others.
    pub(in crate::bind) fn exact_whole_quotient(&self, left: &Expr, right: &Expr) -> Option<Expr> {
        let types = [left.data_type(), right.data_type()];
        let are_exact = types.iter().all(|ty| ty.is_numeric() && !is_float(*ty));
        let is_unsigned = types[0] == DataType::UInt64 && (types[1] == DataType::UInt64 || is_natural(right));
        let has_decimal = types.iter().any(|ty| matches!(ty, DataType::Decimal { .. }));
        ((self.settings.dialect.is_mysql() || self.columns.record.is_some() || has_decimal) && are_exact).then(|| {
            let ty = if is_unsigned { DataType::UInt64 } else { DataType::Int64 };
            let whole = if types.iter().all(|ty| ty.is_integer()) { ty } else { DataType::Decimal { precision: 38, scale: 0 } };
            let quotient =
                Expr::Binary { op: BinaryOp::Div, left: Box::new(left.clone()), right: Box::new(right.clone()), ty: whole };
            cast_later(folded(quotient), ty)
        })
    }
}
