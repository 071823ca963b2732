//! Elements and fields while `native_types` is off.
//!
//! They have their declared types in either mode. Existing programs know them as JSON members though, which are strings in a result,
//! divide without truncation and convert to whatever their context needs. An expression therefore has an [`Origin`]: an annotation node
//! states it for an extracted value, `Columns::origins` records it for a column, and other expressions derive it from their operands.
//! Annotations are removed before optimization, and there are none while `native_types` is on.

use stoa_plan::functions::{Function, JsonFunction, OperatorFunction, common_type};
use stoa_plan::{BinaryOp, DataType, Expr, Field, UnaryOp};

use super::literals::{cast, cast_later, plain_text};
use super::results::exact_json;
use super::{Columns, Conversions, Plans, Relation, column, json, project, zones};
use crate::SqlError;

/// How a value derives from an element.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Origin {
    /// A number computed from elements. Only its division is affected.
    Arithmetic,
    /// The element itself.
    Element,
    /// A field or map value that was read with brackets. Like `document['key']`, it is JSON in a result.
    Entry,
}

impl Origin {
    const ALL: [Origin; 3] = [Origin::Arithmetic, Origin::Element, Origin::Entry];

    fn annotation(self) -> Function {
        Function::Operator(match self {
            Origin::Arithmetic => OperatorFunction::ArithmeticOrigin,
            Origin::Element => OperatorFunction::ElementOrigin,
            Origin::Entry => OperatorFunction::EntryOrigin,
        })
    }

    /// Annotates a value with this origin, replacing any other.
    fn mark(self, value: Expr) -> Expr {
        Expr::Function { function: self.annotation(), ty: value.data_type(), args: vec![unmarked(value)] }
    }
}

/// The origin and the operand of an annotation.
pub(super) fn as_marked(value: &Expr) -> Option<(Origin, &Expr)> {
    let Expr::Function { function, args, .. } = value else { return None };
    Origin::ALL.into_iter().find(|origin| origin.annotation() == *function).zip(args.first())
}

/// The value without its annotation, which would hide a constant.
pub(super) fn unmarked(value: Expr) -> Expr {
    match (as_marked(&value).is_some(), value) {
        (true, Expr::Function { mut args, .. }) => args.swap_remove(0),
        (_, other) => other,
    }
}

/// `value` in terms of the `column` of a grouping key, if it is that element without its mark or that JSON member as text.
pub(super) fn through_key(value: &Expr, key: &Expr, column: &Expr) -> Option<Expr> {
    match (key, value) {
        _ if let Some((_, element)) = as_marked(key) => {
            (element == value).then(|| zones::retyped(column.clone(), key.data_type()))
        }
        (
            Expr::Function { function: Function::Json(JsonFunction::Part), args: member, .. },
            Expr::Function { function: Function::Json(JsonFunction::ExtractText), args, .. },
        ) if member == args => Some(json::call(JsonFunction::ExtractText, vec![column.clone()])),
        _ => None,
    }
}

impl Plans<'_, '_> {
    /// Elements and JSON members are unquoted strings in a result, unless their types are `kept`.
    pub(super) fn without_quotes(&mut self, relation: Relation, kept: fn(DataType) -> bool) -> Result<Relation, SqlError> {
        let value = |own: &Field| if kept(own.ty) { Ok(column(own)) } else { self.result_value(column(own)) };
        let values = relation.columns.iter().map(value).collect::<Result<_, _>>()?;
        Ok(self.with_column_values(relation, values))
    }

    /// Replaces each column with a value that is computed from it.
    pub(super) fn with_column_values(&mut self, relation: Relation, values: Vec<Expr>) -> Relation {
        if values.iter().all(|value| value.as_column().is_some()) {
            return relation;
        }
        let exprs = relation.columns.iter().zip(values).map(|(own, value)| (self.field_of(&own.name, &value), value));
        let exprs: Vec<(Field, Expr)> = exprs.collect();
        let columns = exprs.iter().map(|(field, _)| field.clone()).collect();
        Relation { plan: project(relation.plan, exprs), columns }
    }

    fn result_value(&self, value: Expr) -> Result<Expr, SqlError> {
        let is_element = !self.settings.native_types && self.columns.is_element(&value);
        Ok(match value.data_type() {
            DataType::JsonMember => cast_later(value, DataType::Utf8),
            DataType::JsonArray if !is_element => zones::retyped(value, DataType::Json),
            _ if !is_element => value,
            _ if self.columns.origin(&value) == Some(Origin::Entry) => {
                cast_later(self.conversions().stored_later(value, DataType::JsonMember), DataType::Json)
            }
            ty if ty.is_integer() || ty.is_nested() || ty.stored() == DataType::Utf8 => {
                cast_later(plain_text(value), DataType::Utf8)
            }
            _ => cast_later(cast_later(exact_json(value)?, DataType::JsonMember), DataType::Utf8),
        })
    }
}

impl Conversions<'_> {
    /// A value that was extracted from a list, struct or map.
    pub(super) fn element(&self, value: Expr) -> Expr {
        match value.data_type() {
            _ if self.settings.native_types => value,
            DataType::JsonMember => value,
            DataType::Json => json::call(JsonFunction::Part, vec![value]),
            _ => Origin::Element.mark(value),
        }
    }

    /// A sum of elements.
    pub(super) fn element_sum(&self, sum: Expr) -> Expr {
        if self.settings.native_types || !sum.data_type().is_integer() { sum } else { Origin::Arithmetic.mark(sum) }
    }

    /// An element that was read as `value['key']`.
    pub(super) fn entry(&self, element: Expr) -> Expr {
        match element.data_type() {
            _ if self.settings.native_types => element,
            DataType::JsonMember => zones::retyped(element, DataType::Json),
            _ => Origin::Entry.mark(element),
        }
    }

    /// `value` with the origin of the column of a subquery that it was read from.
    pub(super) fn with_origin_of(&self, field: &Field, value: Expr) -> Expr {
        match self.columns.origins.get(&field.id) {
            Some(Origin::Entry) => self.entry(value),
            Some(Origin::Element) => self.element(value),
            Some(Origin::Arithmetic) => self.element_sum(value),
            None => value,
        }
    }

    /// An element as a JSON member, for a context that does not take its type. Other values are unchanged.
    pub(super) fn as_member(&self, value: Expr) -> Result<Expr, SqlError> {
        if !self.columns.is_element(&value) {
            return Ok(value);
        }
        cast(json::as_json(unmarked(value))?, DataType::JsonMember)
    }

    /// Reads a string or boolean element as a number.
    pub(super) fn numeric_element(&self, value: Expr) -> Result<Expr, SqlError> {
        let converts = matches!(value.data_type().stored(), DataType::Utf8 | DataType::Bool) && self.columns.is_element(&value);
        if converts { self.as_member(value).map(json::as_number) } else { Ok(value) }
    }

    /// The operands of arithmetic.
    pub(super) fn element_operands(&self, op: BinaryOp, left: Expr, right: Expr) -> Result<(Expr, Expr), SqlError> {
        let (left, right) = (self.numeric_element(left)?, self.numeric_element(right)?);
        let divides = op == BinaryOp::Div && left.data_type().is_numeric() && right.data_type().is_numeric();
        if divides && self.columns.origin(&right).or_else(|| self.columns.origin(&left)).is_some() {
            return Ok((cast(unmarked(left), DataType::Float64)?, unmarked(right)));
        }
        Ok((left, right))
    }

    /// Values that are compared or chosen from. Elements become JSON members if the others have unrelated types.
    pub(super) fn elements_beside(&self, values: Vec<Expr>) -> Result<Vec<Expr>, SqlError> {
        let Some(own) = values.iter().find(|value| self.columns.is_element(value)).map(Expr::data_type) else {
            return Ok(values);
        };
        let is_string = |ty: DataType| ty.stored() == DataType::Utf8;
        let fits = |other: &Expr| match other.data_type() {
            DataType::Null => true,
            DataType::Utf8 if matches!(other, Expr::Literal(_)) => !json::is_document(other) && cast(other.clone(), own).is_ok(),
            ty => !ty.is_json() && is_string(ty) == is_string(own) && common_type(&[own, ty]).is_some(),
        };
        if own.is_nested() || own.is_json() || values.iter().all(fits) {
            return Ok(values);
        }
        values.into_iter().map(|value| self.as_member(value)).collect()
    }

    /// The type that `typeof` and SUMMARIZE report.
    pub(super) fn reported_type(&self, value: &Expr) -> DataType {
        match value.data_type() {
            ty if self.settings.native_types => ty,
            ty if ty.is_json() || ty.is_nested() || self.columns.is_element(value) => DataType::Json,
            DataType::Enum(_) => DataType::Utf8,
            ty => ty,
        }
    }
}

impl Columns {
    pub(super) fn origin(&self, value: &Expr) -> Option<Origin> {
        let of_result = |result: &Expr| self.origin_before_cast(result).min(Some(Origin::Element));
        let operand = match value {
            Expr::Column(id, _) => return self.origins.get(id).copied(),
            _ if let Some((origin, _)) = as_marked(value) => return Some(origin),
            Expr::Case { branches, otherwise, .. } => {
                return branches.iter().map(|(_, result)| result).chain(otherwise.as_deref()).filter_map(of_result).max();
            }
            Expr::Function { function: Function::Condition(_), args, .. } => return args.iter().filter_map(of_result).max(),
            _ if !value.data_type().is_integer() => None,
            Expr::Binary { left, right, .. } => self.origin(right).or_else(|| self.origin(left)),
            Expr::Unary { op: UnaryOp::Negate, input } => of_result(input),
            Expr::Function { function: Function::Number(_), args, .. } => args.iter().find_map(of_result),
            _ => None,
        };
        operand.map(|_| Origin::Arithmetic)
    }

    /// Looks through the implicit cast to a common type.
    pub(super) fn origin_before_cast(&self, value: &Expr) -> Option<Origin> {
        match value {
            Expr::Cast { input, ty, .. } if input.data_type() != *ty => self.origin(input),
            other => self.origin(other),
        }
    }

    pub(super) fn is_element(&self, value: &Expr) -> bool {
        self.origin(value) >= Some(Origin::Element)
    }

    /// The operand of an explicit cast, whose result is an ordinary value.
    pub(super) fn without_origin(&self, value: Expr) -> Expr {
        let value = unmarked(value);
        let ty = value.data_type();
        if self.origin(&value).is_some() { zones::retyped(value, ty) } else { value }
    }
}
