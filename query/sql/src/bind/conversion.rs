//! The conversion of a literal to a parameter of a cached plan.
//!
//! A conversion records the syntax around the literal and reruns the binder's own code for each new value. If that fails, or produces
//! anything but the cached expression with another value, the cache misses and the statement is bound as usual.

use sqlparser::ast::{DataType as SqlType, Expr as Ast, UnaryOperator};
use sqlparser::tokenizer::{Location, TokenWithSpan};
use stoa_plan::{BinaryOp, ColumnId, DataType, Expr, Literal, Value};

use super::common_type::converted;
use super::{Binder, NoTables, numbers, template};
use crate::Dialect;
use crate::literal_tokens;

/// An operation that is written as part of a literal.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Prefix {
    Minus,
    /// `DATE '...'`.
    Type(Box<SqlType>),
}

/// The position of the literal that an expression consists of, and its prefixes from the innermost.
pub(super) fn prefixed_literal(written: &Ast) -> Option<(Location, Vec<Prefix>)> {
    match written {
        Ast::Value(value) => Some((value.span.start, vec![])),
        Ast::TypedString(typed) => Some((typed.value.span.start, vec![Prefix::Type(Box::new(typed.data_type.clone()))])),
        Ast::Nested(inner) => prefixed_literal(inner),
        Ast::UnaryOp { op: UnaryOperator::Minus, expr } => {
            let (place, mut prefixes) = prefixed_literal(expr)?;
            prefixes.push(Prefix::Minus);
            Some((place, prefixes))
        }
        _ => None,
    }
}

/// See the module. It is valid in the UTC time zone.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Conversion {
    dialect: Dialect,
    prefixes: Vec<Prefix>,
    /// The type of the column that the literal is compared with, and the operator. `None`: the literal is used as it is.
    comparison: Option<(DataType, BinaryOp)>,
    /// The type of the parameter.
    ty: DataType,
}

impl Conversion {
    /// The conversion by which the binder has turned `literal` into `bound`; `None` if it cannot be repeated for other values.
    pub(super) fn record(
        dialect: Dialect,
        (literal, prefixes): (&Literal, &[Prefix]),
        comparison: Option<(DataType, BinaryOp)>,
        bound: &Literal,
    ) -> Option<Conversion> {
        // The sign or type name of a prepared statement's value is not part of the statement.
        let own = if prefixes.is_empty() { vec![] } else { prefixed_literal(&syntax(literal)?)?.1 };
        let conversion = Conversion { dialect, prefixes: prefixes.strip_prefix(&own[..])?.to_vec(), comparison, ty: bound.ty };
        // Only a value that the column can equal leaves the operator as it was written: `n >= 1.5` is bound as `n > 1`.
        let equality = Conversion { comparison: comparison.map(|(column, _)| (column, BinaryOp::Eq)), ..conversion.clone() };
        let repeats =
            |conversion: &Conversion| conversion.apply(literal).is_some_and(|value| is_identical(&value.value, &bound.value));
        (repeats(&conversion) && repeats(&equality)).then_some(conversion)
    }

    /// The value of the parameter; `None` if the literal needs another plan.
    pub(super) fn apply(&self, literal: &Literal) -> Option<Literal> {
        if let Some(value) = self.shortcut(literal) {
            debug_assert_eq!(Some(&value), self.rebind(literal).as_ref());
            return Some(value);
        }
        self.rebind(literal)
    }

    /// The keys of most point queries need no binder.
    fn shortcut(&self, literal: &Literal) -> Option<Literal> {
        let is_plain = self.prefixes.is_empty() && self.comparison.is_none_or(|(column, _)| column == self.ty);
        match literal.value {
            _ if !is_plain => None,
            _ if literal.ty == self.ty && is_bound_unchanged(literal) => Some(literal.clone()),
            Value::Int(_) if self.comparison.is_some() && literal.ty.is_integer() && self.ty.is_integer() => {
                converted(literal, self.ty)
            }
            _ => None,
        }
    }

    fn rebind(&self, literal: &Literal) -> Option<Literal> {
        let mut binder = Binder::new(&NoTables, self.dialect);
        // The statement may modify rows, so a string that is only partly a number must miss the cache.
        binder.settings.changes = true;
        let mut value = if is_bound_unchanged(literal) {
            Expr::Literal(literal.clone())
        } else {
            binder.queries().expressions().expr(&syntax(literal)?).ok()?
        };
        for prefix in &self.prefixes {
            value = match prefix {
                Prefix::Minus => numbers::negated(value).ok()?,
                Prefix::Type(ty) if value.data_type() == DataType::Utf8 => binder.conversions().typed_literal(value, ty).ok()?,
                Prefix::Type(_) => return None,
            };
        }
        if let Some((ty, cached)) = self.comparison {
            let column = Expr::Column(ColumnId(0), ty);
            value = match binder.conversions().compared(cached, column.clone(), value).ok()? {
                Expr::Binary { op, left, right, .. }
                    if op == cached && *left.as_collation_key().map_or(&*left, |(text, _)| text) == column =>
                {
                    *right
                }
                _ => return None,
            };
        }
        let Expr::Literal(Literal { ty, value }) = value else { return None };
        (ty == self.ty && value != Value::Null).then(|| Literal { ty: ty.stored(), value })
    }
}

/// The expression that stands for a value in a prepared statement.
fn syntax(literal: &Literal) -> Option<Ast> {
    let tokens: Vec<TokenWithSpan> = literal_tokens::literal(literal)?.into_iter().map(TokenWithSpan::wrap).collect();
    template::expr_of_tokens(&tokens).ok()
}

/// Whether binding [`syntax`] is known to return the same type and value.
fn is_bound_unchanged(literal: &Literal) -> bool {
    /// The years 1 to 9999, in days since 1970.
    const DAYS: std::ops::Range<i64> = -719_162..2_932_897;
    match (literal.ty, &literal.value) {
        (DataType::Int64, Value::Int(_)) | (DataType::Utf8, Value::Str(_)) => true,
        (DataType::Bool, Value::Bool(_)) | (DataType::Binary, Value::Bytes(_)) => true,
        (DataType::Float64, Value::Float(value)) => value.is_finite(),
        (DataType::Decimal { precision, scale: scale @ 1.. }, Value::Decimal(value @ 1..)) => {
            u32::from(precision) == (value.ilog10() + 1).max(scale.unsigned_abs().into())
        }
        (DataType::Date, Value::Int(days)) => DAYS.contains(days),
        (DataType::Timestamp, Value::Int(micros)) => DAYS.contains(&micros.div_euclid(stoa_functions::calendar::DAY)),
        _ => false,
    }
}

/// Equality that distinguishes the two zeros of floating-point numbers.
pub(super) fn is_identical(a: &Value, b: &Value) -> bool {
    match (a, b) {
        (Value::Float(a), Value::Float(b)) => a.to_bits() == b.to_bits(),
        _ => a == b,
    }
}
