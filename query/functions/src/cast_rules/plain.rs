//! The cast that all dialects share. A constant is cast at once.

use stoa_error::Cause;
use stoa_plan::functions::{Function, HashFunction, JsonFunction, OperatorFunction, TextFunction};
use stoa_plan::{BinaryOp, DataType, Expr, Literal, UnaryOp, Value};

use super::nodes::{call, checked, folded, integer, is_text, null, plain_text, retyped, string};
use super::{CastRules, labels};
use crate::{Result, Zone, can_convert, cast_value, refused_for};

impl CastRules {
    /// A value as one of a type. With `safe`, one that does not fit is NULL.
    ///
    /// # Errors
    /// If a constant does not fit, or a nested type has no such cast.
    pub fn cast(self, expr: Expr, ty: DataType, safe: bool) -> Result<Expr> {
        let from = expr.data_type();
        match expr {
            _ if from == ty => Ok(expr),
            Expr::Literal(Literal { value: Value::Null, .. }) => Ok(null(ty)),
            _ if labels::converts(from, ty) => self.numbered(expr, ty, safe),
            _ if is_text(from) && from != DataType::Utf8 => self.cast(plain_text(expr), ty, safe),
            // Labels are checked by explicit casts and by the writer, which names the column.
            _ if is_text(ty) && ty != DataType::Utf8 => Ok(retyped(self.cast(expr, DataType::Utf8, safe)?, ty)),
            _ if from.is_nested() || ty.is_nested() => self.nested(expr, ty, safe),
            _ if from.is_json() || ty.is_json() => self.json(expr, ty, safe),
            _ if from == DataType::Instant || ty == DataType::Instant => self.instant(expr, ty, safe),
            _ if from == DataType::Uuid => self.cast(retyped(expr, DataType::Utf8), ty, safe),
            _ if ty == DataType::Uuid => self.uuid(expr, safe),
            _ => by_kernel(expr, ty, safe),
        }
    }

    /// As [`CastRules::cast`], but a value that does not fit is left to the executor, which knows its row.
    #[must_use]
    pub fn cast_later(self, expr: Expr, ty: DataType) -> Expr {
        self.cast(expr.clone(), ty, false).unwrap_or_else(|_| match ty {
            _ if ty.is_json() => Expr::Function { function: Function::Json(JsonFunction::Parse), args: vec![expr], ty },
            _ => Expr::Cast { input: Box::new(expr), ty, safe: false },
        })
    }

    fn nested(self, expr: Expr, ty: DataType, safe: bool) -> Result<Expr> {
        let from = expr.data_type();
        if ty == DataType::Binary {
            return self.cast(self.cast(expr, DataType::Utf8, false)?, ty, false);
        }
        if !can_convert(from, ty) {
            let refused = || refused_for(Cause::WrongType, format!("cannot cast {} to {}", from.name(), ty.name()));
            return if safe { Ok(null(ty)) } else { refused() };
        }
        // The kernel works in UTC.
        let has_instant = [from, ty].iter().any(|ty| ty.contains(&|ty| ty == DataType::Instant));
        if self.zone != Zone::UTC && from != DataType::Null && has_instant {
            return Ok(self.nested_in_zone(expr, ty, safe, false));
        }
        by_kernel(expr, ty, safe)
    }

    /// A nested value as TEXT. Unlike its JSON, that keeps NaN and infinities.
    #[must_use]
    pub fn nested_text(self, value: Expr) -> Expr {
        let zone = if value.data_type().contains(&|ty| ty == DataType::Instant) { self.zone } else { Zone::UTC };
        CastRules { zone, ..self }.nested_in_zone(value, DataType::Utf8, false, true)
    }

    fn nested_in_zone(self, value: Expr, ty: DataType, safe: bool, to_text: bool) -> Expr {
        let args = vec![value, null(ty), string(&self.zone.name()), integer(safe.into()), integer(to_text.into())];
        call(Function::Operator(OperatorFunction::CastInZone), args, ty)
    }

    /// A cast from or to TIMESTAMPTZ.
    fn instant(self, expr: Expr, ty: DataType, safe: bool) -> Result<Expr> {
        use DataType::{Instant, Timestamp};
        let in_zone = |function, value, ty| call(Function::Operator(function), vec![value, string(&self.zone.name())], ty);
        match (expr.data_type(), ty) {
            (Instant, Timestamp) | (Timestamp, Instant) if self.zone == Zone::UTC => Ok(retyped(expr, ty)),
            (Instant, Timestamp) => Ok(in_zone(OperatorFunction::ClockOf, expr, ty)),
            (Timestamp, Instant) => Ok(in_zone(OperatorFunction::InstantOf, expr, ty)),
            // A number counts microseconds since the epoch in every zone.
            (Instant, _) if ty.is_numeric() => self.cast(retyped(expr, Timestamp), ty, safe),
            (from, _) if from.is_numeric() => Ok(retyped(self.cast(expr, Timestamp, safe)?, ty)),
            (DataType::Utf8, _) => {
                // An invalid time is reported before an invalid zone.
                let time = self.cast(expr.clone(), Timestamp, safe)?;
                match checked(in_zone(OperatorFunction::ReadInstant, expr.clone(), ty), &expr) {
                    Err(_) if safe => Ok(null(ty)),
                    Ok(read) if safe && !matches!((&expr, &read), (Expr::Literal(_), Expr::Function { .. })) => {
                        let is_time = Expr::Unary { op: UnaryOp::IsNotNull, input: Box::new(time) };
                        Ok(folded(Expr::Case { branches: vec![(is_time, read)], otherwise: Some(Box::new(null(ty))), ty }))
                    }
                    read => read,
                }
            }
            _ => self.cast(self.cast(expr, Timestamp, safe)?, ty, safe),
        }
    }

    fn uuid(self, value: Expr, safe: bool) -> Result<Expr> {
        let text = match value.data_type() {
            DataType::Binary => self.uuid_text(value, safe)?,
            _ => self.cast(value, DataType::Utf8, safe)?,
        };
        let args = if safe { vec![text.clone(), integer(1)] } else { vec![text.clone()] };
        checked(call(Function::Operator(OperatorFunction::UuidOf), args, DataType::Uuid), &text)
    }

    /// The text of a UUID from a BLOB, which holds either its 16 bytes or that text.
    fn uuid_text(self, bytes: Expr, safe: bool) -> Result<Expr> {
        let hex = call(Function::Hash(HashFunction::Hex), vec![bytes.clone()], DataType::Utf8);
        if let Expr::Literal(Literal { value: Value::Bytes(value), .. }) = &bytes {
            return if value.len() == 16 { Ok(hex) } else { self.cast(bytes, DataType::Utf8, safe) };
        }
        let length = call(Function::Text(TextFunction::OctetLength), vec![bytes.clone()], DataType::Int32);
        let left = Box::new(self.cast(length, DataType::Int64, false)?);
        let is_raw = Expr::Binary { op: BinaryOp::Eq, left, right: Box::new(integer(16)), ty: DataType::Bool };
        let otherwise = Some(Box::new(self.cast(bytes, DataType::Utf8, safe)?));
        Ok(Expr::Case { branches: vec![(is_raw, hex)], otherwise, ty: DataType::Utf8 })
    }
}

fn by_kernel(expr: Expr, ty: DataType, safe: bool) -> Result<Expr> {
    match expr {
        Expr::Literal(literal) => Ok(Expr::Literal(Literal { ty, value: cast_value(literal.value, literal.ty, ty, safe)? })),
        expr => Ok(Expr::Cast { input: Box::new(expr), ty, safe }),
    }
}
