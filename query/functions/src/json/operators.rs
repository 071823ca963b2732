//! `||` and `-`, whose meaning depends on the JSON type of each value.

use std::fmt::Write;

use arrow::array::ArrayRef;
use arrow::datatypes::Int64Type;

use super::path::Path;
use super::scan::{Kind, Value};
use super::{double, edit, written};
use crate::Result;
use crate::arguments::Arguments;
use crate::digits::Number;

pub(super) fn concat(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let (first, second) = (arguments.texts(0), arguments.texts(1));
    written(arguments, |row, out| edit::concat(Value::of(first.at(row)), Value::of(second.at(row)), out))
}

pub(crate) fn concat_members(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let (first, second) = (arguments.texts(0), arguments.texts(1));
    written(arguments, |row, out| {
        let (first, second) = (Value::of(first.at(row)), Value::of(second.at(row)));
        match (first.text().strip_suffix('"'), second.text().strip_prefix('"')) {
            (Some(head), Some(tail)) => out.extend([head, tail]),
            _ => edit::concat(first, second, out),
        }
    })
}

pub(crate) fn minus(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let (documents, operands) = (arguments.texts(0), arguments.values::<Int64Type>(1));
    let (mut number, mut digits) = (Number::default(), String::new());
    let (mut index, mut path) = (0, Path::parse("0")?);
    arguments.write_texts(|row, out| {
        let (document, operand) = (documents.at(row), operands.at(row));
        let value = Value::of(document);
        if value.kind() != Kind::Number {
            if index != operand {
                (index, path) = (operand, Path::parse(&operand.to_string())?);
            }
            out.push_str(edit::remove(document, &path).as_deref().unwrap_or(document));
            return Ok(());
        }
        digits.clear();
        let _ = write!(digits, "{:e}", double(value).unwrap_or(f64::NAN) - operand as f64);
        if number.read(&digits) {
            number.write(out);
        } else {
            // JSON has no infinity.
            out.push_str("null");
        }
        Ok(())
    })
}
