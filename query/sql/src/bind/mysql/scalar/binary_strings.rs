//! String operations with a binary operand, which count and compare bytes. They run the string kernels on one code point per byte.

use sqlparser::ast::{Expr as Ast, Select, SelectItem};
use stoa_plan::functions::{Function, MySqlFunction as M, Takes, TextFunction as T};
use stoa_plan::{DataType, Expr, Literal, Value};

use super::{apply, convert, is_binary};
use crate::SqlError;
use crate::bind::literals::{cast, is_text};
use crate::bind::operators::concatenation;
use crate::bind::scope::Visible;
use crate::bind::{Conversions, Queries, numbered};

/// Whether [`Conversions::binary_string_call`] applies to a function.
pub(super) fn has_binary_form(function: Function) -> bool {
    match function {
        Function::Text(T::Upper | T::Lower | T::Length | T::Trim | T::TrimStart | T::TrimEnd | T::Mid | T::Left | T::Right) => {
            true
        }
        Function::Text(T::PadStart | T::PadEnd | T::Repeat | T::Reverse | T::Replace | T::Insert | T::ConcatWithSeparator) => {
            true
        }
        Function::Text(T::Position | T::Locate | T::SubstringIndex | T::FindInSet | T::Ascii | T::Compare) => true,
        _ => matches!(function, Function::MySql(M::Trim | M::Quote | M::MakeSet | M::ExportSet)),
    }
}

impl Queries<'_, '_> {
    /// If one of `columns` is named `binary`, the item `binary x` is that column with an alias.
    pub(in crate::bind) fn with_binary_column(&self, select: &Select, columns: &[Visible]) -> Option<Box<Select>> {
        if self.conversions().has_mysql_conversions() || !columns.iter().any(|column| column.name.eq_ignore_ascii_case("binary"))
        {
            return None;
        }
        let mut select = Box::new(select.clone());
        for item in &mut select.projection {
            if let SelectItem::UnnamedExpr(Ast::Prefixed { prefix, value }) = &*item
                && let Ast::Identifier(alias) = &**value
            {
                *item = SelectItem::ExprWithAlias { expr: Ast::Identifier(prefix.clone()), alias: alias.clone() };
            }
        }
        Some(select)
    }
}

impl Conversions<'_> {
    /// A value as a string or binary string. A string keeps its collation.
    pub(super) fn string_operand(&self, value: Expr) -> Result<Expr, SqlError> {
        match value.data_type() {
            DataType::Binary | DataType::Null => Ok(value),
            ty if is_text(ty) || numbered::is_bit(ty) => Ok(value),
            _ => self.text(value),
        }
    }

    fn byte_characters(&self, value: Expr) -> Result<Expr, SqlError> {
        convert(M::BytesAsCharacters, cast(self.string_operand(value)?, DataType::Binary)?)
    }

    pub(super) fn binary_string_call(&self, function: Function, mut args: Vec<Expr>) -> Result<Expr, SqlError> {
        if matches!(function, Function::Text(T::Upper | T::Lower)) && args.len() == 1 {
            return Ok(args.swap_remove(0));
        }
        let parameters = function.signature().parameters;
        for (arg, parameter) in args.iter_mut().zip(parameters.iter().chain(parameters.last().into_iter().cycle())) {
            if parameter.takes == Takes::Text {
                *arg = self.byte_characters(arg.clone())?;
            }
        }
        let result = apply(function, args)?;
        if result.data_type() == DataType::Utf8 { convert(M::CharactersAsBytes, result) } else { Ok(result) }
    }

    pub(in crate::bind) fn concatenate_bytes(&self, left: Expr, right: Expr) -> Result<Expr, SqlError> {
        convert(M::CharactersAsBytes, concatenation(self.byte_characters(left)?, self.byte_characters(right)?)?)
    }

    /// The operands of LIKE.
    pub(in crate::bind) fn like_strings(&self, value: Expr, pattern: Expr) -> Result<[Expr; 2], SqlError> {
        // Only `_` distinguishes bytes from characters in valid UTF-8. Without it, the scan can match the column as it is.
        let needs_bytes = match &pattern {
            Expr::Literal(Literal { value: Value::Bytes(bytes), .. }) => {
                bytes.contains(&b'_') || std::str::from_utf8(bytes).is_err()
            }
            other => is_binary(other),
        };
        if self.settings.dialect.is_mysql() && (needs_bytes || is_binary(&value)) && !pattern.data_type().is_nested() {
            return Ok([self.byte_characters(value)?, self.byte_characters(pattern)?]);
        }
        Ok([self.float_as_text(value), self.float_as_text(pattern)])
    }
}
