//! Casts from and to JSON.

use stoa_plan::functions::{Function, JsonFunction};
use stoa_plan::{DataType, Expr};

use super::CastRules;
use super::nodes::{call, checked, folded, null, plain_text, retyped};
use crate::Result;

/// Holds every number that becomes an integer.
pub const EXACT: DataType = DataType::Decimal { precision: 38, scale: 10 };

/// A call of [`JsonFunction::ExtractText`]. The text of a member or of a quoted string needs no JSON in between.
#[must_use]
pub fn extract_text(mut args: Vec<Expr>) -> Expr {
    if let [Expr::Function { function: Function::Json(JsonFunction::Part), args: part, .. }] = &mut args[..] {
        args = std::mem::take(part);
    }
    if let [Expr::Function { function: Function::Json(JsonFunction::Quote), args: text, .. }] = &mut args[..]
        && let Some(text) = text.pop()
    {
        return text;
    }
    call(Function::Json(JsonFunction::ExtractText), args, DataType::Utf8)
}

impl CastRules {
    pub(super) fn json(self, expr: Expr, ty: DataType, safe: bool) -> Result<Expr> {
        match (expr.data_type(), ty) {
            (DataType::JsonMember, DataType::Utf8) => Ok(extract_text(vec![expr])),
            (from, _) if from.is_json() && (ty.is_json() || ty == DataType::Utf8) => Ok(retyped(expr, ty)),
            (from, _) if from.is_json() => {
                let value = extract_text(vec![expr]);
                // A fraction is truncated, as that of other numbers is.
                self.cast(if ty.is_integer() { self.cast(value, EXACT, safe)? } else { value }, ty, safe)
            }
            (_, DataType::JsonArray | DataType::JsonMember) => Ok(retyped(self.json(expr, DataType::Json, safe)?, ty)),
            (DataType::Utf8, _) => {
                let parsed = call(Function::Json(JsonFunction::Parse), vec![expr.clone()], ty);
                if !safe {
                    return checked(parsed, &expr);
                }
                let valid = call(Function::Json(JsonFunction::Valid), vec![expr], DataType::Bool);
                Ok(folded(Expr::Case { branches: vec![(valid, parsed)], otherwise: Some(Box::new(null(ty))), ty }))
            }
            _ => self.to_json(expr),
        }
    }

    /// Any value as JSON. Unlike a cast, this makes a JSON string of a string.
    ///
    /// # Errors
    /// As [`CastRules::cast`].
    pub fn to_json(self, expr: Expr) -> Result<Expr> {
        let scalar = |value| call(Function::Json(JsonFunction::ToJson), vec![value], DataType::Json);
        match expr.data_type() {
            ty if ty.is_json() => Ok(expr),
            ty if ty.element().is_some() => self.cast(expr, DataType::JsonArray, false),
            ty if ty.is_nested() => self.cast(expr, DataType::Json, false),
            DataType::Null => Ok(null(DataType::Json)),
            DataType::Instant => self.cast(expr, DataType::Timestamp, false).map(scalar),
            _ => Ok(scalar(plain_text(expr))),
        }
    }
}
