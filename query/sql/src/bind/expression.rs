//! Scalar expressions.

use sqlparser::ast::{
    BinaryOperator, CastKind, CeilFloorKind, DataType as SqlType, DateTimeField, Expr as Ast, TrimWhereField, UnaryOperator,
    Value as Written,
};
use stoa_error::Cause;
use stoa_plan::functions::Function;
use stoa_plan::{DataType, Expr, Literal, UnaryOp, Value};

use super::literals::{cast, cast_as, folded, literal};
use super::operators::not;
use super::rows::row;
use super::{Calls, Conversions, Expressions, array_subqueries, json, null, numbers, placed, shorthand, zones};
use crate::SqlError;

impl Expressions<'_, '_> {
    /// An expression over the columns of the query.
    pub(super) fn expr(&mut self, written: &Ast) -> Result<Expr, SqlError> {
        let reads = self.settings.reads().len();
        let value = self.bounded_expr(written, |binder| binder.any(written)).map_err(|error| placed(error, written))?;
        Ok(if self.settings.reads().len() == reads { value } else { self.lifter().after_reads(value, written, reads) })
    }

    /// A whole expression of a clause.
    pub(super) fn value(&mut self, written: &Ast) -> Result<Expr, SqlError> {
        self.expr(written)
    }

    /// A whole expression that is a condition.
    pub(super) fn condition(&mut self, written: &Ast) -> Result<Expr, SqlError> {
        let value = self.value(written)?;
        self.conversions().truth(value).map_err(|error| placed(error, written))
    }

    fn any(&mut self, written: &Ast) -> Result<Expr, SqlError> {
        if let Some(value) = self.variable(written) {
            return value;
        }
        if let Some(other) = shorthand::written(written) {
            return self.expr(&other);
        }
        match written {
            Ast::Nested(inner) => self.expr(inner),
            Ast::Identifier(name) => self.name(std::slice::from_ref(name)).or_else(|error| self.calls().utc_keyword(name, error)),
            Ast::CompoundIdentifier(parts) => self.name(parts),
            Ast::Value(value) => {
                self.lifter().note_literal(value.span.start);
                literal(value)
            }
            Ast::TypedString(typed) => {
                self.lifter().note_literal(typed.value.span.start);
                let value = literal(&typed.value)?;
                self.conversions().typed_literal(value, &typed.data_type)
            }
            Ast::Interval(interval) => self.calls().interval(interval),
            Ast::BinaryOp { left, op, right } => self.binary(written, left, op, right),
            Ast::UnaryOp { op, expr } => self.unary(op, expr),
            Ast::Function(call) if let Some(query) = array_subqueries::query_of(call) => self.array_subquery(written, query),
            Ast::Function(function) => match self.column_not_call(function) {
                Some(column) => column,
                None => self.function(function),
            },
            Ast::Case { operand, conditions, else_result, .. } => {
                self.calls().case(operand.as_deref(), conditions, else_result.as_deref())
            }
            Ast::Exists { .. } | Ast::InSubquery { .. } | Ast::Subquery(_) | Ast::AnyOp { .. } | Ast::AllOp { .. } => {
                self.with_subquery(written)
            }
            Ast::IsNull(_)
            | Ast::IsNotNull(_)
            | Ast::IsTrue(_)
            | Ast::IsNotTrue(_)
            | Ast::IsFalse(_)
            | Ast::IsNotFalse(_)
            | Ast::IsUnknown(_)
            | Ast::IsNotUnknown(_) => self.test(written),
            Ast::IsDistinctFrom(left, right) => self.compare(stoa_plan::BinaryOp::IsDistinctFrom, left, right),
            Ast::IsNotDistinctFrom(left, right) => self.compare(stoa_plan::BinaryOp::IsNotDistinctFrom, left, right),
            Ast::Between { expr, negated, low, high } => self.between(expr, low, high, *negated),
            Ast::InList { expr, list, negated } => self.in_list(expr, list, *negated),
            Ast::Like { .. } | Ast::ILike { .. } | Ast::SimilarTo { .. } | Ast::RLike { .. } => self.pattern(written),
            _ => self.cast_or_clauses(written),
        }
    }

    /// The forms of casts. Anything else is left to [`Expressions::with_clauses`].
    fn cast_or_clauses(&mut self, written: &Ast) -> Result<Expr, SqlError> {
        match written {
            Ast::Cast { kind: CastKind::DoubleColon, expr, data_type: SqlType::Custom(name, modifiers), .. }
                if modifiers.is_empty() && name.0.len() == 1 =>
            {
                let value = self.expr(expr)?;
                let value = self.conversions().record_document(value, written);
                match (written, name.0[0].as_ident().filter(|_| self.conversions().has_keys(&value, written))) {
                    (_, Some(name)) => Ok(json::key(json::as_json(value)?, name)),
                    (Ast::Cast { data_type, .. }, None) => self.conversions().cast(value, data_type, false),
                    _ => Err(SqlError::unsupported(format!("the type {name}"))),
                }
            }
            Ast::Prefixed { prefix, value } if prefix.value == "BINARY" => self.cast_expr(value, &SqlType::Binary(None), false),
            Ast::Cast { expr, data_type: SqlType::Signed | SqlType::SignedInteger, .. }
                if self.conversions().is_unsigned_bit_operation(expr) =>
            {
                self.calls().signed_bits(expr)
            }
            Ast::Cast { kind, expr, data_type, array: false, format: None } => {
                self.cast_expr(expr, data_type, !matches!(kind, CastKind::Cast | CastKind::DoubleColon))
            }
            Ast::Convert { is_try, expr, data_type: Some(ty), charset: None, target_before_value: false, styles }
                if styles.is_empty() =>
            {
                let value = self.expr(expr)?;
                let value = self.functions().time_cast_input(value, ty)?;
                self.functions().sized_cast(value, ty, *is_try)
            }
            _ => self.with_clauses(written),
        }
    }

    /// Calls that are written with clauses of their own.
    fn with_clauses(&mut self, written: &Ast) -> Result<Expr, SqlError> {
        match written {
            Ast::Convert { expr, data_type, charset: Some(charset), is_try, .. } => {
                let value = if let Some(ty) = data_type { self.cast_expr(expr, ty, *is_try)? } else { self.expr(expr)? };
                self.conversions().in_character_set(value, &charset.to_string())
            }
            Ast::Convert { .. } => Err(SqlError::unsupported("this form of CONVERT (use CAST)")),
            Ast::Extract { field, expr, .. } => self.calls().extract(&field.to_string(), expr),
            Ast::Ceil { expr, field: CeilFloorKind::DateTimeField(DateTimeField::NoDateTime) } => {
                self.calls().call_of("ceil", &[expr])
            }
            Ast::Floor { expr, field: CeilFloorKind::DateTimeField(DateTimeField::NoDateTime) } => {
                self.calls().call_of("floor", &[expr])
            }
            Ast::Position { expr, r#in } => self.calls().call_of("strpos", &[r#in, expr]),
            Ast::Substring { expr, substring_from, substring_for, .. } => {
                let one = Ast::value(Written::Number("1".to_owned(), false));
                let from = substring_from.as_deref().unwrap_or(&one);
                let args: Vec<&Ast> = [&**expr, from].into_iter().chain(substring_for.as_deref()).collect();
                let name = if self.settings.dialect.is_mysql() { "mid" } else { "substr" };
                self.calls().call_of(name, &args)
            }
            Ast::Overlay { expr, overlay_what, overlay_from, overlay_for } => {
                let args: Vec<&Ast> = [&**expr, overlay_what, overlay_from].into_iter().chain(overlay_for.as_deref()).collect();
                self.calls().call_of("overlay", &args)
            }
            Ast::Trim { trim_where, trim_what: Some(part), expr, trim_characters: None } if self.settings.dialect.is_mysql() => {
                self.calls().trim_string(trim_where.as_ref(), part, expr)
            }
            Ast::Trim { trim_where, trim_what, expr, trim_characters } => {
                let name = match trim_where {
                    Some(TrimWhereField::Leading) => "ltrim",
                    Some(TrimWhereField::Trailing) => "rtrim",
                    _ => "btrim",
                };
                let characters = trim_characters.iter().flatten();
                let args: Vec<&Ast> = std::iter::once(&**expr).chain(trim_what.as_deref()).chain(characters).collect();
                self.calls().call_of(name, &args)
            }
            Ast::Collate { expr, collation } => self.expr(expr).and_then(|value| self.conversions().collate(value, collation)),
            Ast::AtTimeZone { timestamp, time_zone } => {
                let (time, zone) = (self.expr(timestamp)?, self.expr(time_zone)?);
                zones::at_zone(&mut self.functions(), time, zone)
            }
            Ast::Lambda(_) => Err(SqlError::unsupported("a lambda")),
            Ast::CompoundFieldAccess { root, access_chain } => self.subscripts(root, access_chain),
            Ast::Array(array) => {
                let elements = array.elem.iter().map(|element| self.expr(element)).collect::<Result<Vec<_>, _>>()?;
                let elements = super::string_constants::resolved_elements(self.settings, elements, &array.elem);
                self.functions().list(elements)
            }
            Ast::Dictionary(fields) => {
                let fields = fields.iter().map(|field| Ok((field.key.value.clone(), self.expr(&field.value)?)));
                let fields = fields.collect::<Result<_, SqlError>>()?;
                self.functions().structure(fields)
            }
            Ast::Map(map) => self.calls().map_literal(&map.entries),
            Ast::Struct { .. } => Err(SqlError::unsupported("a nested value of this form: write {'key': value}")),
            Ast::Tuple(values) if self.settings.native_types => self.calls().row_constructor(values),
            Ast::Tuple(_) => Err(SqlError::new("outside a comparison, write (a, b) as ROW(a, b) or SET native_types = ON")),
            other => Err(SqlError::unsupported(format!("the expression {other}"))),
        }
    }

    fn unary(&mut self, op: &UnaryOperator, operand: &Ast) -> Result<Expr, SqlError> {
        match op {
            UnaryOperator::Plus => {
                let value = self.expr(operand)?;
                let is_unchanged =
                    value.data_type().is_numeric() || self.settings.dialect.is_mysql() && !matches!(value, Expr::Literal(_));
                if is_unchanged { Ok(value) } else { numbers::negated(numbers::negated(value)?) }
            }
            UnaryOperator::Minus => {
                // The least BIGINT is none without its sign.
                if let Ast::Value(written) = operand
                    && let Written::Number(digits, _) = &written.value
                    && let Ok(value) = format!("-{digits}").parse::<i64>()
                {
                    self.lifter().note_literal(written.span.start);
                    return Ok(super::integer(value));
                }
                self.expr(operand).and_then(|value| numbers::negated(self.conversions().numeric_operand(value)?))
            }
            UnaryOperator::Not | UnaryOperator::BangNot => {
                let value = self.expr(operand)?;
                let value = self.conversions().truth(value)?;
                Ok(folded(Expr::Unary { op: UnaryOp::Not, input: Box::new(value) }))
            }
            // The bits of -1 are all set.
            UnaryOperator::BitwiseNot => self
                .expr(operand)
                .and_then(|value| self.conversions().bitwise(stoa_plan::BinaryOp::BitXor, value, super::integer(-1))),
            other => Err(SqlError::unsupported(format!("the operator {other}"))),
        }
    }

    /// `IS NULL`, `IS TRUE` and their like.
    fn test(&mut self, written: &Ast) -> Result<Expr, SqlError> {
        let (op, operand) = match written {
            Ast::IsNull(operand) => (UnaryOp::IsNull, operand),
            Ast::IsNotNull(operand) => (UnaryOp::IsNotNull, operand),
            Ast::IsTrue(operand) => (UnaryOp::IsTrue, operand),
            Ast::IsNotTrue(operand) => (UnaryOp::IsNotTrue, operand),
            Ast::IsFalse(operand) => (UnaryOp::IsFalse, operand),
            Ast::IsNotFalse(operand) => (UnaryOp::IsNotFalse, operand),
            Ast::IsUnknown(operand) => (UnaryOp::IsUnknown, operand),
            Ast::IsNotUnknown(operand) => (UnaryOp::IsNotUnknown, operand),
            other => return Err(SqlError::unsupported(format!("the expression {other}"))),
        };
        let mut input = self.expr(operand)?;
        if !matches!(op, UnaryOp::IsNull | UnaryOp::IsNotNull) {
            input = self.conversions().truth(input)?;
        }
        Ok(folded(Expr::Unary { op, input: Box::new(input) }))
    }

    fn between(&mut self, value: &Ast, low: &Ast, high: &Ast, negated: bool) -> Result<Expr, SqlError> {
        use stoa_plan::BinaryOp::{And, Gt, GtEq, Lt, LtEq, Or};
        if row(value).is_some() {
            let (above, below) = (self.compare(GtEq, value, low)?, self.compare(LtEq, value, high)?);
            let both = folded(Expr::Binary { op: And, left: Box::new(above), right: Box::new(below), ty: DataType::Bool });
            return Ok(if negated { not(both) } else { both });
        }
        let written = (value, low, high);
        let (value, low, high) = (self.expr(value)?, self.expr(low)?, self.expr(high)?);
        let (above, below, both) = if negated { (Lt, Gt, Or) } else { (GtEq, LtEq, And) };
        // Each use of a constant is counted, since only one of them may become a parameter.
        let is_constant = super::conversion::constant(&value).is_some();
        let constants = if is_constant { [written.0; 2] } else { [written.1, written.2] };
        let again = if is_constant { self.expr(written.0)? } else { value.clone() };
        let left = self.conversions().compared(above, value, low)?;
        let right = self.conversions().compared(below, again, high)?;
        let (left, right) = (self.lifter().lifted(left, constants[0]), self.lifter().lifted(right, constants[1]));
        Ok(folded(Expr::Binary { op: both, left: Box::new(left), right: Box::new(right), ty: DataType::Bool }))
    }
}

impl Conversions<'_> {
    /// Whether the name in `value::name` is a key and not a type.
    fn has_keys(&self, value: &Expr, cast: &Ast) -> bool {
        let is_type = || matches!(cast, Ast::Cast { data_type, .. } if crate::types::from_sql(data_type).is_ok());
        match value.data_type() {
            DataType::Json | DataType::JsonMember | DataType::Struct(_) | DataType::Map(_) => true,
            ty => (ty.is_json() || ty.is_nested() || self.columns.is_element(value)) && !is_type(),
        }
    }
}

/// A value as a condition.
pub(super) fn as_condition(value: Expr) -> Result<Expr, SqlError> {
    match value.data_type() {
        DataType::Bool => Ok(value),
        DataType::Null => Ok(null(DataType::Bool)),
        ty if ty.is_json() => cast_as(value, DataType::Bool, true),
        DataType::Utf8 if matches!(value, Expr::Literal(_)) => cast(value, DataType::Bool),
        ty => {
            let ty = ty.name();
            Err(SqlError::of_type(format!("expected a condition, found a value of type {ty}: add a comparison")))
        }
    }
}

/// The text of a constant.
pub(super) fn constant_text(expr: &Expr) -> Option<&str> {
    match expr {
        Expr::Literal(Literal { value: Value::Str(text), .. }) => Some(text),
        _ => None,
    }
}

impl Calls<'_, '_> {
    /// A call of a function with written arguments.
    fn call_of(&mut self, name: &str, args: &[&Ast]) -> Result<Expr, SqlError> {
        let args = args.iter().map(|arg| self.expr(arg)).collect::<Result<Vec<_>, _>>()?;
        let function = Function::named(name);
        let missing = || SqlError::new(format!("function '{name}' does not exist")).because(Cause::NoFunction);
        let function = function.ok_or_else(missing)?;
        self.functions().call(function, args)
    }
}

/// Whether an operator is a comparison.
pub(super) fn comparison_operator(op: &BinaryOperator) -> Option<stoa_plan::BinaryOp> {
    use stoa_plan::BinaryOp as B;
    Some(match op {
        BinaryOperator::Eq => B::Eq,
        BinaryOperator::NotEq => B::NotEq,
        BinaryOperator::Lt => B::Lt,
        BinaryOperator::LtEq => B::LtEq,
        BinaryOperator::Gt => B::Gt,
        BinaryOperator::GtEq => B::GtEq,
        BinaryOperator::Spaceship => B::IsNotDistinctFrom,
        _ => return None,
    })
}
