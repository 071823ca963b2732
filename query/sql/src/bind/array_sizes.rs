//! The sizes in a cast to `T[n]`. They are not part of the type, so the result of the cast is checked.
//!
//! With `native_types`, `T[n][m]` is `m` lists of `n` elements, as in DuckDB. Without it, sizes are ignored, as in PostgreSQL.

use sqlparser::ast::{ArrayElemTypeDef, DataType as SqlType};
use stoa_plan::functions::{Function, NestedFunction, OperatorFunction};
use stoa_plan::{DataType, Expr, UnaryOp};

use super::literals::folded;
use super::{Conversions, Functions, integer};
use crate::{SqlError, types};

fn size(ty: &SqlType) -> Option<i64> {
    let SqlType::Array(ArrayElemTypeDef::SquareBracket(_, Some(size @ 1..))) = ty else { return None };
    Some(i64::try_from(*size).unwrap_or(i64::MAX))
}

fn children(ty: &SqlType) -> Vec<&SqlType> {
    match ty {
        SqlType::Map(key, value) => vec![key, value],
        SqlType::Struct(fields, _) => fields.iter().map(|field| &field.field_type).collect(),
        _ => types::element(ty).into_iter().collect(),
    }
}

fn has_inner_sizes(ty: &SqlType) -> bool {
    children(ty).into_iter().any(|child| size(child).is_some() || has_inner_sizes(child))
}

impl Functions<'_, '_> {
    /// A cast that checks the sizes at all levels of the type.
    pub(super) fn sized_cast(&mut self, input: Expr, written: &SqlType, safe: bool) -> Result<Expr, SqlError> {
        let value = self.conversions().cast(input, written, safe)?;
        if self.settings.native_types { self.with_sizes(value, written, safe) } else { Ok(value) }
    }

    fn with_sizes(&mut self, value: Expr, written: &SqlType, safe: bool) -> Result<Expr, SqlError> {
        let (ty, value) = (value.data_type(), self.conversions().with_outer_size(value, written, safe));
        let each = |binder: &mut Self, list, child| {
            binder.transform_list(list, |binder, element| binder.with_sizes(element, child, safe))
        };
        match (ty, &children(written)[..]) {
            _ if !has_inner_sizes(written) => Ok(value),
            (DataType::List(_), [element]) => each(self, value, element),
            (DataType::Map(_), parts) => {
                let mut args = vec![];
                for (function, part) in [NestedFunction::MapKeys, NestedFunction::MapValues].into_iter().zip(parts) {
                    let map = self.copied(&value)?;
                    let list = self.call(Function::Nested(function), vec![map])?;
                    args.push(each(self, list, part)?);
                }
                self.call(Function::Nested(NestedFunction::MapFromLists), args)
            }
            (DataType::Struct(row), fields) => {
                let mut args = vec![];
                for (at, field) in fields.iter().enumerate() {
                    let whole = self.copied(&value)?;
                    args.push(self.with_sizes(self.conversions().struct_field(whole, row, at), field, safe)?);
                }
                let present = Expr::Unary { op: UnaryOp::IsNotNull, input: Box::new(value) };
                let checked = Expr::Function { function: Function::Nested(NestedFunction::StructPack), args, ty };
                Ok(Expr::Case { branches: vec![(present, checked)], otherwise: None, ty })
            }
            _ => Ok(value),
        }
    }
}

impl Conversions<'_> {
    /// Checks the length of a list, but not its elements.
    pub(super) fn with_outer_size(&self, list: Expr, written: &SqlType, safe: bool) -> Expr {
        let (ty @ DataType::List(_), Some(size), true) = (list.data_type(), size(written), self.settings.native_types) else {
            return list;
        };
        let args = vec![list, integer(size), integer(safe.into())];
        folded(Expr::Function { function: Function::Operator(OperatorFunction::SizedList), args, ty })
    }
}
