//! Expressions over the records of a pipeline: `@variables`, the pipeline functions, and implicit conversions.
//!
//! A variable is text, so in both dialects text converts wherever a number, a time or a condition is needed. The conversion is a strict
//! cast: `'abc'` is an error and never 0. Outside pipelines, these methods change nothing.

use std::collections::HashMap;

use sqlparser::ast::{Expr as Ast, Function as Call};
use stoa_plan::functions::{ConditionFunction, Function, NumberFunction, TimeFunction};
use stoa_plan::internal::MessageAttribute;
use stoa_plan::{BinaryOp, DataType, Expr, UnaryOp};

use super::calls::{plain_arguments, refuse_clauses};
use super::cases::chosen;
use super::literals::{cast_as, cast_later, plain_text};
use super::{Columns, Conversions, Functions};
use crate::SqlError;

const EXACT_SCALE: i8 = 18;
/// Holds every BIGINT, which a DOUBLE does not.
const EXACT: DataType = DataType::Decimal { precision: 38, scale: EXACT_SCALE };
/// A product with a larger scale has too few integer digits left.
const MAX_PRODUCT_SCALE: i8 = 22;

/// The values of a record other than its columns.
pub(super) struct Record {
    /// By name, including the `@`.
    pub(super) variables: HashMap<String, Expr>,
    pub(super) attributes: Vec<(MessageAttribute, Expr)>,
    pub(super) source_file: Expr,
    pub(super) batch_id: Expr,
    /// The type of the assigned column; `None` in WHERE.
    pub(super) target: Option<DataType>,
}

impl Record {
    pub(super) fn variable(&self, name: &str) -> Result<Expr, SqlError> {
        let missing = || SqlError::new(format!("variable @{name} is not in the field list of the pipeline"));
        self.variables.get(&format!("@{name}")).cloned().ok_or_else(missing)
    }
}

/// The attribute that a call reads; `None` for other functions.
pub(super) fn message_attribute(name: &str, call: &Call) -> Option<Result<MessageAttribute, SqlError>> {
    Some(Ok(match name.strip_prefix("pipeline_message_")? {
        "key" => MessageAttribute::Key,
        "headers" => MessageAttribute::Headers,
        "timestamp" => MessageAttribute::Timestamp,
        "partition" => MessageAttribute::Partition,
        "offset" => MessageAttribute::Offset,
        "header" => match plain_arguments(name, call).as_deref() {
            Ok([Ast::Value(value)]) if let Some(header) = value.clone().into_string() => MessageAttribute::Header(header),
            _ => return Some(Err(SqlError::of_type(format!("{name}() takes one string literal")))),
        },
        _ => return None,
    }))
}

fn scale(ty: DataType) -> Option<i8> {
    if let DataType::Decimal { scale, .. } = ty { Some(scale) } else { ty.is_integer().then_some(0) }
}

impl Functions<'_, '_> {
    /// Converts the arguments of functions that accept both text and numbers. Returns the call if that takes more than casts.
    pub(super) fn record_call(&mut self, function: Function, args: &mut Vec<Expr>) -> Result<Option<Expr>, SqlError> {
        use NumberFunction::{Abs, Ceil, Floor, Round, Truncate};
        use TimeFunction::{FromUnixtime, ToTimestamp, ToTimestampMicros, ToTimestampMillis, ToTimestampNanos};
        if !args.iter().any(|arg| self.columns.is_record_text(arg)) {
            return Ok(None);
        }
        let has_number = args.iter().any(|arg| arg.data_type().is_numeric());
        match (function, args.len()) {
            (Function::Time(FromUnixtime), 1) => args[0] = self.columns.record_text_as(args[0].clone(), DataType::Float64),
            (Function::Time(unit @ (ToTimestamp | ToTimestampMillis | ToTimestampMicros | ToTimestampNanos)), 1) => {
                let text = plain_text(args[0].clone());
                let number =
                    cast_as(self.copied(&text)?, if unit == ToTimestamp { DataType::Float64 } else { DataType::Int64 }, true)?;
                let is_no_number = Expr::Unary { op: UnaryOp::IsNull, input: Box::new(self.copied(&number)?) };
                let times = vec![cast_later(text, DataType::Instant), self.call(function, vec![number])?];
                return chosen(vec![is_no_number], times).map(Some);
            }
            (Function::Condition(ConditionFunction::NullIf), 2) if has_number => {
                return self.null_if(&args[0], &args[1]).map(Some);
            }
            (Function::Number(Abs | Ceil | Floor | Round | Truncate), _) => {
                args[0] = self.columns.record_text_as(args[0].clone(), self.columns.record_number_type());
            }
            // The result stays text, so `coalesce(@price, 0)` keeps its fraction.
            (Function::COALESCE, _) if has_number => {
                *args = args.drain(..).map(|arg| self.conversions().text(arg)).collect::<Result<_, _>>()?;
            }
            (Function::Condition(_), _) if has_number => {
                *args = args.drain(..).map(|arg| self.columns.record_text_as(arg, self.columns.record_number_type())).collect();
            }
            _ => {}
        }
        Ok(None)
    }

    /// `pipeline_source_file()`, `pipeline_batch_id()` or an attribute of the message; `None` for other functions.
    pub(super) fn pipeline_function(&self, name: &str, call: &Call) -> Option<Result<Expr, SqlError>> {
        let value = match name {
            "pipeline_source_file" => self.columns.record.as_ref().map(|record| record.source_file.clone()),
            "pipeline_batch_id" => self.columns.record.as_ref().map(|record| record.batch_id.clone()),
            _ => match message_attribute(name, call)? {
                Ok(wanted) => self.columns.attributes().find(|(own, _)| *own == wanted).map(|(_, value)| value.clone()),
                Err(error) => return Some(Err(error)),
            },
        };
        Some(refuse_clauses(name, call).and_then(|()| match value {
            None => Err(SqlError::new(format!("{name}() is only available in the SET and WHERE clauses of a pipeline"))),
            Some(value) if name == "pipeline_message_header" || plain_arguments(name, call)?.is_empty() => Ok(value),
            Some(_) => Err(SqlError::of_type(format!("{name}() takes no arguments"))),
        }))
    }

    /// A value as SET stores it in a column.
    pub(super) fn loaded(&mut self, mut value: Expr, ty: DataType) -> Result<Expr, SqlError> {
        if value.data_type() == DataType::Binary
            && ty != DataType::Binary
            && self.columns.attributes().any(|(_, own)| *own == value)
        {
            value = cast_later(value, DataType::Utf8);
        }
        let has_fraction = value.data_type().is_numeric() && !value.data_type().is_integer();
        if !self.settings.dialect.is_mysql() && ty.is_integer() && has_fraction && self.columns.reads_variable(&value) {
            // Truncation would turn the DOUBLE product of '19.99' and '100' into 1998.
            value = self.call(Function::Number(NumberFunction::Round), vec![value])?;
        }
        Ok(self.conversions().stored_later(value, ty))
    }
}

impl Conversions<'_> {
    /// Such text as a condition: a boolean, or a number that is true unless it is 0.
    pub(super) fn record_condition(&self, value: Expr) -> Result<Expr, SqlError> {
        if !self.columns.is_record_text(&value) {
            return Ok(value);
        }
        let text = plain_text(value);
        let is_nonzero = self.compared(BinaryOp::NotEq, cast_later(text.clone(), DataType::Float64), super::integer(0))?;
        Ok(Expr::Function {
            function: Function::COALESCE,
            args: vec![cast_as(text, DataType::Bool, true)?, is_nonzero],
            ty: DataType::Bool,
        })
    }

    /// The operands of `+ - * / %`.
    pub(super) fn record_operands(&self, op: BinaryOp, left: Expr, right: Expr) -> (Expr, Expr) {
        let Some(record) = &self.columns.record else { return (left, right) };
        let types = [left.data_type(), right.data_type()];
        let scale_of =
            |value: &Expr| if self.columns.is_record_text(value) { Some(EXACT_SCALE) } else { scale(value.data_type()) };
        let is_inexact = match (op, scale_of(&left).zip(scale_of(&right))) {
            (BinaryOp::Div, _) | (_, None) => true,
            (_, Some((left, right))) => op == BinaryOp::Mul && left + right > MAX_PRODUCT_SCALE,
        };
        let is_time = |ty: &DataType| matches!(ty, DataType::Timestamp | DataType::Instant | DataType::Interval);
        let ty = match op {
            BinaryOp::Sub if types.contains(&DataType::Instant) => DataType::Instant,
            BinaryOp::Add | BinaryOp::Sub if types.iter().any(is_time) => DataType::Timestamp,
            BinaryOp::Sub if types[1] == DataType::Date => DataType::Date,
            BinaryOp::Add | BinaryOp::Sub if types.contains(&DataType::Date) => DataType::Int64,
            _ if is_inexact => DataType::Float64,
            BinaryOp::Mod if record.target.is_none() => EXACT,
            _ => self.columns.record_number_type(),
        };
        let convert = |value: Expr| {
            let is_converted = scale(value.data_type()) >= Some(EXACT_SCALE) && self.columns.reads_variable(&value);
            if is_inexact && is_converted { cast_later(value, DataType::Float64) } else { self.columns.record_text_as(value, ty) }
        };
        (convert(left), convert(right))
    }

    /// The operand of `value::name`. Text is a JSON document, unless the name is a type.
    pub(super) fn record_document(&self, value: Expr, cast: &Ast) -> Expr {
        let is_key = || matches!(cast, Ast::Cast { data_type, .. } if crate::types::from_sql(data_type).is_err());
        if self.columns.is_record_text(&value) && is_key() { self.columns.record_text_as(value, DataType::Json) } else { value }
    }
}

impl Columns {
    /// Whether a value is text that converts implicitly. Constants have their usual rules.
    pub(super) fn is_record_text(&self, value: &Expr) -> bool {
        self.record.is_some()
            && matches!(value.data_type(), DataType::Utf8 | DataType::Collated(_))
            && !matches!(value, Expr::Literal(_))
    }

    /// Casts such text. Other values are unchanged.
    pub(super) fn record_text_as(&self, value: Expr, ty: DataType) -> Expr {
        if self.is_record_text(&value) { cast_later(plain_text(value), ty) } else { value }
    }

    /// The type in which text is added or negated: exact if the assigned column is.
    pub(super) fn record_number_type(&self) -> DataType {
        if self.record.as_ref().and_then(|record| scale(record.target?)).is_some() { EXACT } else { DataType::Float64 }
    }

    fn attributes(&self) -> impl Iterator<Item = &(MessageAttribute, Expr)> {
        self.record.iter().flat_map(|record| &record.attributes)
    }

    fn reads_variable(&self, value: &Expr) -> bool {
        let read = value.columns();
        self.record.iter().flat_map(|record| record.variables.values()).filter_map(Expr::as_column).any(|id| read.contains(&id))
    }
}
