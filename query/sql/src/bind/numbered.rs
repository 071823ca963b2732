//! ENUM, SET and BIT values, which are numbers in some contexts and strings in others.

use stoa_functions::internal::labels::of_bytes;
pub(super) use stoa_functions::internal::labels::{as_number, converts, has_number, is_bit};
use stoa_plan::functions::{Function, MySqlFunction, OperatorFunction as O, Takes, TextFunction};
use stoa_plan::{BinaryOp, DataType, Expr, Literal, Value};

use super::literals::{cast_later, folded, is_text, plain_text, string};
use super::zones::retyped;
use super::{Conversions, Functions, cases, collations, integer};
use crate::SqlError;

fn call(function: O, args: Vec<Expr>, ty: DataType) -> Expr {
    folded(Expr::Function { function: Function::Operator(function), args, ty })
}

/// An ENUM or SET as a string of its collation.
pub(super) fn as_text(value: Expr) -> Expr {
    let collation = value.data_type().text_collation();
    collations::applied(plain_text(value), collation)
}

impl Functions<'_, '_> {
    /// `find_in_set` of a constant in a SET column, which gives the position in the declaration. `None` for other calls.
    pub(super) fn find_label(&mut self, function: Function, args: &[Expr]) -> Result<Option<Expr>, SqlError> {
        let [label @ Expr::Literal(_), set @ Expr::Column(_, DataType::Enum(ty))] = args else { return Ok(None) };
        if function != Function::Text(TextFunction::FindInSet) || !ty.is_set() {
            return Ok(None);
        }
        let mut find = |list: Expr| self.call(function, vec![label.clone(), collations::applied(list, ty.collation())]);
        let (found, declared) = (find(plain_text(set.clone()))?, find(string(&ty.labels().join(",")))?);
        let is_member = self.conversions().compared(BinaryOp::Gt, found.clone(), integer(0))?;
        cases::chosen(vec![is_member], vec![declared, found]).map(Some)
    }
}

impl Conversions<'_> {
    /// As [`as_number`]. In MySQL's dialect a plain ENUM is its position too, unless a label can be read as a number.
    pub(super) fn label_number(&self, value: Expr) -> Expr {
        match value.data_type() {
            DataType::Enum(ty)
                if self.settings.dialect.is_mysql() && !ty.is_numbered() && !ty.labels().iter().any(|label| is_number(label)) =>
            {
                cast_later(call(O::LabelNumber, vec![plain_text(value), string(&ty.name())], DataType::UInt64), DataType::Int64)
            }
            _ => as_number(value),
        }
    }
}

fn is_number(text: &str) -> bool {
    text.trim().parse::<f64>().is_ok()
}

/// The operands of a comparison. Beside a number, labels are numbers; beside a BIT, so are bytes.
pub(super) fn compared(values: Vec<Expr>) -> Vec<Expr> {
    let any = |is: fn(DataType) -> bool| values.iter().any(|value| is(value.data_type()));
    let (has_bit, has_truth) = (any(is_bit), any(|ty| ty == DataType::Bool));
    let are_numbers = has_bit || any(DataType::is_numeric);
    let convert = |value: Expr| match value.data_type() {
        DataType::Bit(_) => retyped(value, DataType::UInt64),
        DataType::Binary if has_bit || has_truth => {
            cast_later(of_bytes(value), if has_bit { DataType::UInt64 } else { DataType::Int64 })
        }
        _ if are_numbers => as_number(value),
        _ => value,
    };
    values.into_iter().map(convert).collect()
}

/// Converts the arguments of a call to the numbers, bytes or strings that the function takes.
pub(super) fn pass(function: Function, args: &mut [Expr], is_mysql: bool) {
    let reads_bytes =
        is_mysql && matches!(function, Function::Text(_) | Function::MySql(MySqlFunction::Ord | MySqlFunction::Ascii));
    let parameters = function.signature().parameters;
    let parameters = parameters.iter().chain(parameters.last().into_iter().cycle());
    for (arg, parameter) in args.iter_mut().zip(parameters).filter(|(arg, _)| has_number(arg.data_type())) {
        let (ty, value) = (arg.data_type(), std::mem::replace(arg, integer(0)));
        *arg = match parameter.takes {
            Takes::Integer | Takes::Number | Takes::Fraction | Takes::Double => as_number(value),
            Takes::Bytes if is_bit(ty) => cast_later(value, DataType::Binary),
            Takes::Text if is_bit(ty) && reads_bytes => cast_later(value, DataType::Binary),
            _ if is_bit(ty) => as_number(value),
            _ => as_text(value),
        };
    }
}

/// Whether [`assigned`] may need the value of a constant, for a column of a type or one of its fields.
pub(super) fn depends_on_value(constant: DataType, column: DataType) -> bool {
    match constant {
        DataType::Binary => column.contains(&|ty| ty == DataType::Bool || ty.is_numeric()),
        _ => is_text(constant) && column.contains(&|ty| ty == DataType::Bool),
    }
}

/// A constant for a column of a type: `b'1'` and `0x10` are numbers, as are the strings that dumps write for a BIT(1).
pub(super) fn assigned(value: Expr, ty: DataType) -> Expr {
    let Expr::Literal(Literal { value: constant, .. }) = &value else { return value };
    match constant {
        Value::Str(text) if ty == DataType::Bool && matches!(text.as_bytes(), [0 | 1]) => super::boolean(text != "\0"),
        // Digits stay bytes, which the cast refuses: `0x31` is 49 and `_binary '1'` is 1, but they are the same token.
        Value::Bytes(bytes) if std::str::from_utf8(bytes).is_ok_and(is_number) => value,
        Value::Bytes(_) if ty == DataType::Bool || ty.is_numeric() => of_bytes(value),
        _ => value,
    }
}
