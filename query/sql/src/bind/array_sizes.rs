//! The parts of a nested cast that its kernel lacks: PostgreSQL's text of intervals, and the sizes of `T[n]`, which are not part of the type.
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
        let input = match types::from_sql(written) {
            Ok(to) if self.settings.native_types && input.data_type().is_nested() => self.with_interval_texts(input, to)?,
            _ => input,
        };
        let value = self.conversions().cast(input, written, safe)?;
        if self.settings.native_types { self.with_sizes(value, written, safe) } else { Ok(value) }
    }

    /// Writes the intervals that a cast turns into text as `CAST(interval AS TEXT)` does.
    fn with_interval_texts(&mut self, value: Expr, to: DataType) -> Result<Expr, SqlError> {
        let from = value.data_type();
        if (from, to) == (DataType::Interval, DataType::Utf8) {
            return self.conversions().cast(value, &SqlType::Text, false);
        }
        if !from.contains(&|leaf| leaf == DataType::Interval) || !to.contains(&|leaf| leaf == DataType::Utf8) {
            return Ok(value);
        }
        self.map_children(value, &|binder, child, at| {
            let at = match (from, to) {
                (DataType::Struct(from), DataType::Struct(to)) => to.position(&from.fields()[at].0).unwrap_or(at),
                _ => at,
            };
            binder.with_interval_texts(child, to.children().get(at).copied().unwrap_or(to))
        })
    }

    fn with_sizes(&mut self, value: Expr, written: &SqlType, safe: bool) -> Result<Expr, SqlError> {
        let (value, parts) = (self.conversions().with_outer_size(value, written, safe), children(written));
        if !has_inner_sizes(written) || parts.len() != value.data_type().children().len() {
            return Ok(value);
        }
        self.map_children(value, &|binder, child, at| binder.with_sizes(child, parts[at], safe))
    }

    /// Rebuilds a list, map or struct. `map` gets each child with its position among those of the type.
    fn map_children(
        &mut self,
        value: Expr,
        map: &impl Fn(&mut Self, Expr, usize) -> Result<Expr, SqlError>,
    ) -> Result<Expr, SqlError> {
        let each = |binder: &mut Self, list, at| binder.transform_list(list, |binder, element| map(binder, element, at));
        match value.data_type() {
            DataType::List(_) => each(self, value, 0),
            DataType::Map(_) => {
                let mut args = vec![];
                for (at, function) in [NestedFunction::MapKeys, NestedFunction::MapValues].into_iter().enumerate() {
                    let whole = self.copied(&value)?;
                    let list = self.call(Function::Nested(function), vec![whole])?;
                    args.push(each(self, list, at)?);
                }
                self.call(Function::Nested(NestedFunction::MapFromLists), args)
            }
            DataType::Struct(row) => {
                let mut fields = vec![];
                for (at, (name, _)) in row.fields().iter().enumerate() {
                    let whole = self.copied(&value)?;
                    let field = self.conversions().struct_field(whole, row, at);
                    fields.push((name.clone(), map(self, field, at)?));
                }
                let (present, rebuilt) =
                    (Expr::Unary { op: UnaryOp::IsNotNull, input: Box::new(value) }, self.structure(fields)?);
                Ok(Expr::Case { ty: rebuilt.data_type(), branches: vec![(present, rebuilt)], otherwise: None })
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
