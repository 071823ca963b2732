//! Operators on lists and documents, which treat NULL as PostgreSQL does. Operands without a native overload are cast to JSON.

use stoa_plan::functions::{Function, JsonFunction, NestedFunction, OperatorFunction};
use stoa_plan::{BinaryOp, DataType, Expr, Literal, Value};

use super::elements::unmarked;
use super::literals::{folded, is_text, is_text_literal};
use super::operators::concatenation;
use super::string_constants::read_as_array;
use super::{Functions, boolean, json, null};
use crate::SqlError;

/// Whether a value is JSON or converts to it implicitly.
pub(super) fn is_container(value: &Expr) -> bool {
    value.data_type().is_json() || value.data_type().is_nested()
}

fn is_list(value: &Expr) -> bool {
    value.data_type().element().is_some()
}

fn may_have_null(list: &Expr) -> bool {
    !matches!(list, Expr::Literal(Literal { value: Value::List(elements), .. }) if !elements.contains(&Value::Null))
}

/// Reads PostgreSQL's `'{a,b}'` as an array like the other operand.
fn array_literal(value: Expr, other: DataType) -> Expr {
    read_as_array(&value, other).unwrap_or(value)
}

fn with_array_literals(left: Expr, right: Expr) -> (Expr, Expr) {
    let types = (left.data_type(), right.data_type());
    (array_literal(left, types.1), array_literal(right, types.0))
}

impl Functions<'_, '_> {
    /// `left || right`: arrays are concatenated or get another element, objects are merged, and anything else is joined as text.
    pub(super) fn concatenate(&mut self, left: Expr, right: Expr) -> Result<Expr, SqlError> {
        let (left, right) = match left.data_type().is_json() || right.data_type().is_json() {
            true if !is_list(&left) && !is_list(&right) && !is_text_literal(&left) && !is_text_literal(&right) => {
                (self.conversions().as_member(left)?, self.conversions().as_member(right)?)
            }
            _ => (left, right),
        };
        let is_array = |side: &Expr| is_list(side) || matches!(side.data_type(), DataType::JsonArray | DataType::Null);
        // Other JSON arrays are documents, whose concatenation with NULL is NULL.
        let is_declared = |side: &Expr| is_list(side) || matches!(side, Expr::Column(_, DataType::JsonArray));
        if is_array(&left) && is_array(&right) && (is_declared(&left) || is_declared(&right)) {
            let lists = vec![unmarked(left), unmarked(right)];
            // This is also MySQL's CONCAT, which is NULL if an argument is.
            let strict = Function::Nested(NestedFunction::ConcatOperator);
            return if self.settings.dialect.is_mysql() { self.call(strict, lists) } else { self.array_cat(lists) };
        }
        let is_json = |side: &Expr| side.data_type().is_json() || !self.settings.native_types && json::is_document(side);
        let is_whole = |side: &Expr| is_container(side) || json::is_document(side);
        // `'sizes: ' || item.sizes` builds a string, as it does for a JSON member.
        let is_label = |array: &Expr, other: &Expr| {
            self.columns.is_element(array) && is_text(other.data_type()) && !array.data_type().element().is_some_and(is_text)
        };
        let takes = |array: &Expr, other: &Expr| {
            is_list(array) && !is_json(other) && !is_label(array, other) || json::is_array(array) && !is_whole(other)
        };
        if takes(&left, &right) {
            return self.call(Function::Nested(NestedFunction::ListAppend), vec![left, right]);
        }
        if takes(&right, &left) {
            return self.call(Function::Nested(NestedFunction::ListPrepend), vec![left, right]);
        }
        if !is_whole(&left) || !is_whole(&right) {
            return concatenation(self.conversions().text(left)?, self.conversions().text(right)?);
        }
        if left.data_type() != DataType::JsonMember || right.data_type() != DataType::JsonMember {
            return json::joined(left, right);
        }
        let function = Function::Operator(OperatorFunction::ConcatMembers);
        Ok(folded(Expr::Function { function, args: vec![left, right], ty: DataType::JsonMember }))
    }

    /// `left <=> right`: the cosine distance of vectors and lists of numbers, and otherwise null-safe equality.
    pub(super) fn distance_or_equality(&mut self, left: Expr, right: Expr) -> Result<Expr, SqlError> {
        if [&left, &right].iter().any(|side| side.data_type().element().is_some_and(DataType::is_numeric)) {
            return self.call(Function::Nested(NestedFunction::CosineDistance), vec![left, right]);
        }
        self.conversions().compared(BinaryOp::IsNotDistinctFrom, left, right)
    }

    /// `whole @> part`.
    pub(super) fn contains(&mut self, whole: Expr, part: Expr) -> Result<Expr, SqlError> {
        self.set_predicate(NestedFunction::ListHasAll, JsonFunction::Contains, whole, part)
    }

    /// `left && right`, which is AND unless an operand is an array.
    pub(super) fn overlaps(&mut self, left: Expr, right: Expr) -> Result<Expr, SqlError> {
        let is_array = |side: &Expr| is_list(side) || side.data_type() == DataType::JsonArray || is_text_literal(side);
        if !is_array(&left) && !is_array(&right) {
            let (left, right) = (Box::new(self.conversions().truth(left)?), Box::new(self.conversions().truth(right)?));
            return Ok(folded(Expr::Binary { op: BinaryOp::And, left, right, ty: DataType::Bool }));
        }
        let (left, right) = with_array_literals(left, right);
        let [left, right] = [left, right].map(|side| array_literal(side, DataType::list(DataType::Utf8)));
        self.set_predicate(NestedFunction::ListHasAny, JsonFunction::Overlaps, left, right)
    }

    fn set_predicate(&mut self, native: NestedFunction, json: JsonFunction, left: Expr, right: Expr) -> Result<Expr, SqlError> {
        let (left, right) = with_array_literals(left, right);
        // JSON containment is recursive, while lists compare whole elements.
        let is_native = |side: &Expr| {
            side.data_type().element().is_some_and(|ty| self.settings.native_types || !ty.is_nested() && !ty.is_json())
        };
        let function = if is_native(&left) && is_native(&right) { Function::Nested(native) } else { Function::Json(json) };
        let operand =
            |side: Expr| if is_list(&side) { Ok(unmarked(side)) } else { json::document(self.conversions().as_member(side)?) };
        let mut args = vec![operand(left)?, operand(right)?];
        // No list contains NULL, whereas `list_has_all` ignores it.
        if function == Function::Nested(NestedFunction::ListHasAll) && may_have_null(&args[1]) {
            args[0] = self.call(Function::Nested(NestedFunction::ListRemove), vec![args[0].clone(), null(DataType::Null)])?;
            args.push(boolean(true));
        }
        self.call(function, args)
    }

    /// `document - key` and `document - index`. A member that turns out to be a number is subtracted from.
    pub(super) fn without_member(&mut self, document: Expr, key: Expr) -> Result<Expr, SqlError> {
        if !matches!(document.data_type(), DataType::Json | DataType::JsonMember) || !key.data_type().is_integer() {
            return json::without(document, key);
        }
        self.call(Function::Operator(OperatorFunction::JsonMinus), vec![document, key])
    }
}
