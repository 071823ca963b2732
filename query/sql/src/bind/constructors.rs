//! List, struct and map literals. Values without a common type make a JSON document instead.

use sqlparser::ast::{DataType as SqlType, Expr as Ast, Ident, MapEntry};
use stoa_plan::functions::{Function, JsonFunction, NestedFunction, common_type};
use stoa_plan::{DataType, Expr, Literal, Value};

use super::elements::unmarked;
use super::literals::{cast, cast_as, folded, is_text, plain_text, string};
use super::results::{exact_json, has_instant};
use super::scope::matches;
use super::string_constants::{parsed_beside, resolved_elements};
use super::{Calls, Conversions, Expressions, Functions, arrays, json};
use crate::{SqlError, types};

impl Expressions<'_, '_> {
    /// The name of a table as a value: a struct of its columns, or else a JSON object. `None` if a column has the name.
    pub(super) fn whole_row(&mut self, table: &Ident, as_struct: fn(DataType) -> bool) -> Result<Option<Expr>, SqlError> {
        let is_column = self.scopes.current()?.columns().iter().any(|column| matches(table, &column.name));
        if is_column { Ok(None) } else { self.row_of_table(table, as_struct) }
    }

    /// `table.*` as a struct if `as_struct` holds for a column, or else a JSON object; `None` if there is no such table.
    pub(super) fn row_of_table(&mut self, table: &Ident, as_struct: fn(DataType) -> bool) -> Result<Option<Expr>, SqlError> {
        let columns = self.scopes.current()?.columns().iter().filter(|column| !self.namespace.is_address(column));
        let own = columns.filter(|column| column.is_of(table, None, false));
        let fields: Vec<(String, Expr)> = own.map(|column| (column.name.clone(), column.value.clone())).collect();
        if fields.is_empty() {
            return Ok(None);
        }
        fields.iter().try_for_each(|(_, value)| self.columns.check_readable(value, &[]))?;
        if fields.iter().any(|(_, value)| as_struct(value.data_type())) {
            return self.functions().structure(fields).map(Some);
        }
        let (keys, values) = fields.into_iter().map(|(name, value)| (string(&name), value)).unzip();
        self.functions().object(keys, values).map(Some)
    }

    /// The cast of an array literal. Each element is cast by itself, so lengths, precisions and the session time zone apply to it.
    pub(super) fn cast_array_literal(&mut self, array: &Ast, to: &SqlType, safe: bool) -> Result<Option<Expr>, SqlError> {
        let Some(element) = types::element(to).filter(|element| types::from_sql(element).is_ok()) else { return Ok(None) };
        let Some(written) = arrays::elements(array) else { return Ok(None) };
        let values = written.iter().map(|value| self.cast_expr(value, element, safe)).collect::<Result<Vec<_>, _>>()?;
        let keeps_digits = types::is_bare_decimal(element) && !values.is_empty();
        let list = self.functions().list(values)?;
        if keeps_digits || list.data_type().is_json() {
            Ok(Some(list))
        } else {
            cast_as(list, types::from_sql(to)?, safe).map(Some)
        }
    }
}

impl Calls<'_, '_> {
    /// `ROW(x, y)`.
    pub(super) fn row_constructor(&mut self, values: &[Ast]) -> Result<Expr, SqlError> {
        let fields = values.iter().zip(1..).map(|(value, at)| Ok((format!("f{at}"), self.expr(value)?)));
        let fields = fields.collect::<Result<_, SqlError>>()?;
        self.functions().structure(fields)
    }

    /// `MAP {key: value}`.
    pub(super) fn map_literal(&mut self, entries: &[MapEntry]) -> Result<Expr, SqlError> {
        let (mut keys, mut values) = (vec![], vec![]);
        for entry in entries {
            keys.push(uncollated(child(self.expr(&entry.key)?)?));
            values.push(child(self.expr(&entry.value)?)?);
        }
        let values = with_common_collation(values);
        let keys = resolved_elements(self.conversions().settings, keys, entries.iter().map(|entry| &*entry.key));
        let values = resolved_elements(self.conversions().settings, values, entries.iter().map(|entry| &*entry.value));
        let (Some(key), Some(value)) = (self.conversions().element_type(&keys), self.conversions().element_type(&values)) else {
            return self.functions().object(keys, values);
        };
        let build = |values: Vec<Expr>, value| {
            let args = vec![typed_list(keys.clone(), key)?, typed_list(values, value)?];
            let (function, ty) = (Function::Nested(NestedFunction::MapFromLists), DataType::map(key, value)?);
            Ok::<_, SqlError>(folded(Expr::Function { function, args, ty }))
        };
        // An object may repeat a key, which a map rejects.
        let may_be_object = !self.conversions().settings.native_types && !has_instant(key) && !has_instant(value);
        if may_be_object && keys.len() > 1 && !matches!(build(keys.clone(), key)?, Expr::Literal(_)) {
            return self.functions().object(keys, values);
        }
        build(values, value)
    }
}

impl Functions<'_, '_> {
    /// `[a, b]`.
    pub(super) fn list(&mut self, values: Vec<Expr>) -> Result<Expr, SqlError> {
        let values = with_common_collation(values.into_iter().map(child).collect::<Result<Vec<_>, _>>()?);
        match self.conversions().element_type(&values) {
            Some(element) => typed_list(values, element),
            None => self.call(Function::Json(JsonFunction::Array), values.into_iter().map(exact_json).collect::<Result<_, _>>()?),
        }
    }

    /// `{'a': x, 'b': y}`.
    pub(super) fn structure(&mut self, fields: Vec<(String, Expr)>) -> Result<Expr, SqlError> {
        let (names, values): (Vec<String>, Vec<Expr>) = fields.into_iter().unzip();
        let values = values.into_iter().map(child).collect::<Result<Vec<_>, _>>()?;
        match DataType::structure(names.iter().cloned().zip(values.iter().map(Expr::data_type)).collect()) {
            Ok(ty) => Ok(constructed(NestedFunction::StructPack, values, ty)),
            Err(error) if self.settings.native_types && !names.is_empty() => Err(error.into()),
            Err(_) => self.object(names.iter().map(|name| string(name)).collect(), values),
        }
    }

    fn object(&mut self, keys: Vec<Expr>, values: Vec<Expr>) -> Result<Expr, SqlError> {
        let mut args = Vec::with_capacity(2 * keys.len());
        for (key, value) in keys.into_iter().zip(values) {
            args.extend([cast(key, DataType::Utf8)?, value]);
        }
        self.call(Function::Json(JsonFunction::Object), args)
    }
}

impl Conversions<'_> {
    /// Prepares the constants among values that get a common type.
    pub(super) fn nested_beside(&self, values: Vec<Expr>) -> Result<Vec<Expr>, SqlError> {
        let nested = || values.iter().filter(|value| value.data_type().is_nested());
        if self.settings.native_types {
            let scalar = values
                .iter()
                .map(Expr::data_type)
                .find(|ty| !ty.is_nested() && !matches!(ty.stored(), DataType::Null | DataType::Utf8));
            return match nested().next().map(Expr::data_type).zip(scalar) {
                Some((a, b)) => Err(SqlError::of_type(format!("{} and {} have no common type", a.name(), b.name()))),
                None => Ok(parsed_beside(values)),
            };
        }
        let types: Vec<DataType> = nested().map(Expr::data_type).collect();
        let Some(common) = common_type(&types).filter(|ty| ty.is_nested() && !has_instant(*ty)) else { return Ok(values) };
        if types.iter().all(|ty| prints_alike(*ty, common)) || nested().any(|value| !matches!(value, Expr::Literal(_))) {
            return Ok(values);
        }
        values.into_iter().map(|value| if value.data_type().is_nested() { json::document(value) } else { Ok(value) }).collect()
    }

    /// The element type of a list of these values; `None` if it has to be a JSON array.
    fn element_type(&self, values: &[Expr]) -> Option<DataType> {
        let mut types: Vec<DataType> = values.iter().map(Expr::data_type).collect();
        types.dedup();
        let common = common_type(&types)?;
        let fits = |value: &Expr| match value.data_type() {
            ty if prints_alike(ty, common) => true,
            _ if !self.settings.native_types && !has_instant(common) => false,
            ty => ty != DataType::Utf8 && common.stored() != DataType::Utf8,
        };
        (DataType::list(common).check_limits().is_ok() && values.iter().all(fits)).then_some(common)
    }
}

/// A value in the type that it has inside a nested one.
fn child(value: Expr) -> Result<Expr, SqlError> {
    match value.data_type() {
        DataType::JsonMember => cast(value, DataType::Json),
        DataType::Collated(collation) if collation.is_coercible() => Ok(plain_text(value)),
        _ => Ok(unmarked(value)),
    }
}

/// A value without its collation, as the key of a map is.
pub(super) fn uncollated(value: Expr) -> Expr {
    if matches!(value.data_type(), DataType::Collated(_)) { plain_text(value) } else { value }
}

/// Elements lose their collations if these conflict, or if not all are strings.
fn with_common_collation(values: Vec<Expr>) -> Vec<Expr> {
    let types: Vec<DataType> = values.iter().map(Expr::data_type).collect();
    let keeps = types.iter().all(|ty| is_text(*ty) || *ty == DataType::Null) && common_type(&types).is_some();
    if keeps { values } else { values.into_iter().map(uncollated).collect() }
}

/// A list of values that are cast to `element`.
pub(super) fn typed_list(values: Vec<Expr>, element: DataType) -> Result<Expr, SqlError> {
    let values = values.into_iter().map(|value| cast(value, element)).collect::<Result<_, _>>()?;
    Ok(constructed(NestedFunction::ListValue, values, DataType::list(element)))
}

fn constructed(function: NestedFunction, args: Vec<Expr>, ty: DataType) -> Expr {
    if !args.iter().all(|arg| matches!(arg, Expr::Literal(_))) {
        return Expr::Function { function: Function::Nested(function), args, ty };
    }
    let values = args.into_iter().filter_map(|arg| if let Expr::Literal(literal) = arg { Some(literal.value) } else { None });
    let value =
        if function == NestedFunction::StructPack { Value::Struct(values.collect()) } else { Value::List(values.collect()) };
    Expr::Literal(Literal { ty, value })
}

/// Whether a cast leaves the JSON text of every value unchanged. `[1, 2.5]` as a list would print as `[1.0,2.5]`.
pub(super) fn prints_alike(from: DataType, to: DataType) -> bool {
    match (from, to) {
        _ if from == to => true,
        (DataType::Collated(_), other) | (other, DataType::Collated(_)) if is_text(other) => true,
        (DataType::Null, _) | (DataType::Enum(_) | DataType::Uuid, DataType::Utf8) | (DataType::List(_), DataType::JsonArray) => {
            true
        }
        (DataType::Decimal { scale: a, .. }, DataType::Decimal { scale: b, .. }) => a == b,
        (DataType::Struct(a), DataType::Struct(b)) => {
            a.fields().iter().zip(b.fields()).all(|(a, b)| a.0 == b.0 && prints_alike(a.1, b.1))
        }
        _ if from.is_nested() && to.is_nested() => {
            from.children().into_iter().zip(to.children()).all(|(a, b)| prints_alike(a, b))
        }
        _ => from.is_integer() && (to.is_integer() || matches!(to, DataType::Decimal { scale: 0, .. })),
    }
}
