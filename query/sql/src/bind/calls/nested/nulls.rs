//! NULL and empty arguments. A function treats them as the system that its name comes from: PostgreSQL if it has the name, or else DuckDB.
//!
//! Several names share a kernel, so the differences are expressions around it. An argument that cannot be NULL adds none.

use stoa_plan::functions::{ConditionFunction, Function, JsonFunction, NestedFunction, TextFunction};
use stoa_plan::{BinaryOp, DataType, Expr, UnaryOp};

use super::coercion::with_array_literals;
use crate::SqlError;
use crate::bind::cases::chosen;
use crate::bind::constructors::typed_list;
use crate::bind::elements::unmarked;
use crate::bind::expression::constant_text;
use crate::bind::literals::{cast, folded, string};
use crate::bind::operators::balanced;
use crate::bind::{Functions, boolean, integer, json, numbers};

/// Whether a value is a concatenation that takes NULL for an empty list.
fn is_concatenation(value: &Expr) -> bool {
    use NestedFunction::{ListAppend, ListConcat, ListPrepend};
    matches!(value, Expr::Function { function: Function::Nested(ListConcat | ListAppend | ListPrepend), .. })
}

impl Functions<'_, '_> {
    /// A call by one of the names of a function.
    pub(super) fn named_call(&mut self, name: &str, function: NestedFunction, mut args: Vec<Expr>) -> Result<Expr, SqlError> {
        use NestedFunction as F;
        let is_split = function == F::StringSplit || function == F::RegexpSplit && name != "regexp_split_to_array";
        // The argument that has a meaning when it is NULL, and the result in that case.
        let (argument, without) = match (function, &args[..]) {
            (F::ListConcat, _) if name == "array_cat" => return self.array_cat(args),
            // This name is Trino's, where NULL is a value like any other.
            (F::ListExcept, [_, _]) => {
                args.push(boolean(true));
                return self.nested_call(function, args);
            }
            (F::ListToString, [list, separator, null]) if self.columns.is_nullable(null) => {
                let args = vec![self.copied(list)?, self.copied(separator)?];
                (null, self.nested_call(function, args)?)
            }
            (F::StringToArray, [text, separator]) if self.columns.is_nullable(separator) => {
                let args = vec![self.copied(text)?, string("")];
                (separator, self.nested_call(F::StringSplit, args)?)
            }
            (_, [text, separator, ..]) if is_split && constant_text(separator).is_none_or(str::is_empty) => {
                let whole = typed_list(vec![unmarked(self.copied(text)?)], DataType::Utf8)?;
                let both = vec![self.copied(text)?, self.copied(separator)?];
                let length = self.call(Function::Text(TextFunction::Length), vec![separator.clone()])?;
                let is_filled = self.conversions().compared(BinaryOp::Gt, length, integer(0))?;
                let conditions = vec![is_filled, self.is_present(separator)?, self.is_present(text)?];
                return chosen(
                    conditions,
                    vec![self.nested_call(function, args)?, self.nested_call(F::StringSplit, both)?, whole],
                );
            }
            _ => return self.nested_call(function, args),
        };
        chosen(vec![self.is_present(argument)?], vec![self.nested_call(function, args)?, without])
    }

    /// `value IS NOT NULL`. It does not repeat the concatenations of a chain, whose size would double with each.
    pub(super) fn is_present(&mut self, value: &Expr) -> Result<Expr, SqlError> {
        match value {
            _ if is_concatenation(value) || !self.columns.is_nullable(value) => Ok(boolean(true)),
            Expr::Case { branches, otherwise: None, .. }
                if let [(condition, result)] = &branches[..]
                    && is_concatenation(result) =>
            {
                self.copied(condition)
            }
            _ => Ok(folded(Expr::Unary { op: UnaryOp::IsNotNull, input: Box::new(self.copied(value)?) })),
        }
    }

    /// PostgreSQL's concatenation, which is NULL only if all lists are.
    pub(in crate::bind) fn array_cat(&mut self, lists: Vec<Expr>) -> Result<Expr, SqlError> {
        let present = lists.iter().map(|list| self.is_present(list)).collect::<Result<Vec<_>, _>>()?;
        let all = self.nested_call(NestedFunction::ListConcat, lists)?;
        if present.contains(&boolean(true)) {
            return Ok(all);
        }
        chosen(Vec::from_iter(balanced(BinaryOp::Or, present).map(folded)), vec![all])
    }

    /// PostgreSQL's `array_length(list, dimension)`, for which an empty list has no dimensions. Further ones are those of the first element.
    pub(super) fn dimension_length(&mut self, list: Expr, dimension: Expr) -> Result<Expr, SqlError> {
        let list = with_array_literals(NestedFunction::ListLength, vec![list]).swap_remove(0);
        let dimension = cast(dimension, DataType::Int64)?;
        let levels = std::iter::successors(list.data_type().element(), |ty| ty.element()).count();
        let inner = if let Some(depth) = (0..levels.max(1)).find(|depth| dimension == integer(*depth as i64 + 1)) {
            (0..depth).try_fold(list, |list, _| self.nested_call(NestedFunction::ListExtract, vec![list, integer(1)]))?
        } else {
            let depth = numbers::arithmetic(BinaryOp::Sub, self.copied(&dimension)?, integer(1))?;
            let steps = self.call(Function::Text(TextFunction::Repeat), vec![string("[0]"), depth])?;
            let path = self.call(Function::Text(TextFunction::Concat), vec![string("$"), steps])?;
            // The slice of a document that is not an array is empty.
            let array = json::call(JsonFunction::Slice, vec![json::at(list, path, false)?, integer(1)]);
            chosen(vec![self.conversions().compared(BinaryOp::Gt, dimension, integer(0))?], vec![array])?
        };
        let length = self.nested_call(NestedFunction::ListLength, vec![inner])?;
        self.call(Function::Condition(ConditionFunction::NullIf), vec![length, integer(0)])
    }
}
