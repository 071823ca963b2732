//! The types in which columns leave a statement.
//!
//! Without `native_types`, clients get JSON for nested values and local times for TIMESTAMPTZ. Those are casts at the root of the plan.
//! With it, results keep their logical types, and the session exports them.
//!
//! Tables, files and variables keep every value under either setting. A type with a TIMESTAMPTZ in it is never converted for them, and
//! their JSON has strings for NaN and infinities.

use std::collections::HashMap;

use stoa_plan::functions::{Function, NestedFunction, NumberFunction};
use stoa_plan::{BinaryOp, ColumnId, DataType, Expr, Field, Literal, Node, Plan, Query, Value};

use super::cases::chosen;
use super::common_type::comparison;
use super::elements::{Origin, unmarked};
use super::literals::{cast, folded};
use super::set_operations::selected_constant;
use super::{Binder, Instants, Plans, Relation, column, json, zones};
use crate::{Catalog, QueryText, SqlError};

/// As [`crate::bind_query`], for rows that are written to a file. Columns with a TIMESTAMPTZ in them keep their types.
///
/// # Errors
/// As [`crate::bind_query`].
pub fn bind_export(query: &QueryText, catalog: &dyn Catalog) -> Result<Query, SqlError> {
    query.bound(|| {
        let mut binder = Binder::of(query, catalog);
        binder.settings.stores_result = true;
        let relation = binder.queries().query(&*query.tree()?)?;
        let relation = binder.plans().exported(relation)?;
        Ok(binder.finish(relation)?.0)
    })
}

/// Whether a type is or holds a TIMESTAMPTZ, whose local time and JSON do not tell the instant.
pub(super) fn has_instant(ty: DataType) -> bool {
    ty.contains(&|leaf| leaf == DataType::Instant)
}

/// Whether a type can hold NaN and infinities, which JSON lacks.
pub(super) fn has_float(ty: DataType) -> bool {
    ty.contains(&|leaf| matches!(leaf, DataType::Float32 | DataType::Float64 | DataType::Vector(_)))
}

/// A value with floating-point numbers as JSON that keeps NaN and infinities, as strings. Other values are unchanged.
pub(super) fn exact_json(value: Expr) -> Result<Expr, SqlError> {
    let ty = value.data_type();
    if !has_float(ty) {
        return Ok(value);
    }
    if ty.is_nested() {
        let document = if ty.element().is_some() { DataType::JsonArray } else { DataType::Json };
        return Ok(zones::retyped(zones::nested_text(value), document));
    }
    let size = folded(Expr::Function { function: Function::Number(NumberFunction::Abs), args: vec![value.clone()], ty });
    let is_finite = comparison(BinaryOp::Lt, size, Expr::Literal(Literal { ty, value: Value::Float(f64::INFINITY) }))?;
    chosen(vec![is_finite], vec![json::as_json(value.clone())?, json::as_json(cast(value, DataType::Utf8)?)?])
}

impl Plans<'_, '_> {
    /// The columns as they leave the statement.
    pub(super) fn shown(&mut self, relation: Relation, instants: Instants) -> Result<Relation, SqlError> {
        let relation = if instants == Instants::OfColumns { self.without_nested_collations(relation)? } else { relation };
        match instants {
            Instants::OfColumns if !self.settings.native_types => self.with_untyped_columns(relation),
            Instants::Kept | Instants::OfColumns => Ok(relation),
            _ if self.settings.keeps_result_types() => {
                self.without_quotes(relation, |ty| ty.is_nested() || ty == DataType::Instant)
            }
            _ => self.in_client_types(relation, instants, |_| false),
        }
    }

    /// A table cannot declare a collation inside a nested type.
    fn without_nested_collations(&mut self, relation: Relation) -> Result<Relation, SqlError> {
        let is_collated = |ty: DataType| matches!(ty, DataType::Collated(_));
        let plain = |leaf: DataType| if is_collated(leaf) { DataType::Utf8 } else { leaf };
        let value = |field: &Field| match field.ty {
            ty if ty.is_nested() && ty.contains(&is_collated) => cast(column(field), ty.map_leaves(&plain).unwrap_or(ty)),
            _ => Ok(column(field)),
        };
        let values = relation.columns.iter().map(value).collect::<Result<_, _>>()?;
        Ok(self.with_column_values(relation, values))
    }

    /// The columns as a file gets them.
    fn exported(&mut self, relation: Relation) -> Result<Relation, SqlError> {
        let value = |field: &Field| match column(field) {
            value if self.settings.native_types || !field.ty.is_nested() || has_instant(field.ty) => Ok(value),
            value => exact_json(value).map(|json| self.conversions().with_origin_of(field, json)),
        };
        let values = relation.columns.iter().map(value).collect::<Result<_, _>>()?;
        let relation = self.with_column_values(relation, values);
        self.in_client_types(relation, Instants::Shown, has_instant)
    }

    /// Converts the columns for a client, except those of the types that are `kept`.
    fn in_client_types(
        &mut self,
        relation: Relation,
        instants: Instants,
        kept: fn(DataType) -> bool,
    ) -> Result<Relation, SqlError> {
        let relation = self.without_quotes(relation, kept)?;
        let relation = if instants == Instants::Shown { self.with_bits_as_bytes(relation)? } else { relation };
        if self.settings.native_types {
            return Ok(relation);
        }
        let converted = |column: &Field| match column.ty {
            ty if kept(ty) => ty,
            DataType::Instant => DataType::Timestamp,
            ty if ty.is_nested() => DataType::Json,
            ty => ty,
        };
        let types: Vec<DataType> = relation.columns.iter().map(converted).collect();
        let mut relation = self.as_table(relation, 0, &types)?;
        // These types differ from TEXT only in their name.
        for column in relation.columns.iter_mut().filter(|column| !kept(column.ty)) {
            column.ty = match column.ty {
                DataType::Uuid if instants == Instants::Described => DataType::Uuid,
                ty if instants == Instants::Described && super::numbered::has_number(ty) => ty,
                ty if ty.is_json() => DataType::Json,
                ty => ty.stored(),
            };
        }
        Ok(relation)
    }

    /// MySQL's clients receive a BIT as big-endian bytes, and others as a number.
    fn with_bits_as_bytes(&mut self, relation: Relation) -> Result<Relation, SqlError> {
        if !self.settings.dialect.is_mysql() {
            return Ok(relation);
        }
        let sent = |column: &Field| if matches!(column.ty, DataType::Bit(_)) { DataType::Binary } else { column.ty };
        let types: Vec<DataType> = relation.columns.iter().map(sent).collect();
        self.as_table(relation, 0, &types)
    }

    /// CREATE TABLE AS stores computed nested values and elements as JSON: an inferred type would round or reject later rows.
    fn with_untyped_columns(&mut self, relation: Relation) -> Result<Relation, SqlError> {
        let (mut values, mut members, mut types) = (vec![], vec![], vec![]);
        for field in &relation.columns {
            let (origin, is_list) = (self.columns.origin(&column(field)), field.ty.element().is_some());
            let is_computed = || self.sources(&relation.plan, field.id).iter().any(|source| *source != Source::Table);
            let is_member = || self.sources(&relation.plan, field.id).contains(&Source::Member);
            let ty = match (field.ty, origin) {
                // MySQL's NOW() is a DATETIME.
                (DataType::Instant, _)
                    if self.settings.dialect.is_mysql() && selected_constant(&relation.plan, field.id).is_some() =>
                {
                    DataType::Timestamp
                }
                (ty, _) if ty.is_json() || has_instant(ty) || matches!(ty, DataType::Vector(_)) => ty,
                (_, Some(Origin::Entry)) => DataType::Json,
                (ty, _) if ty.is_nested() && !is_computed() => ty,
                _ if is_list && !is_member() => DataType::JsonArray,
                (ty, _) if ty.is_nested() => DataType::Json,
                (ty, Some(Origin::Arithmetic)) if ty.is_numeric() => DataType::Float64,
                // Strings must not get the quotes of JSON.
                (ty, Some(Origin::Element)) if ty.is_numeric() || ty == DataType::Bool => DataType::Json,
                (DataType::Enum(labels), _) if !labels.is_numbered() => DataType::Utf8,
                (ty, _) => ty,
            };
            values.push(if ty.is_json() { exact_json(column(field))? } else { column(field) });
            members.push(if ty == DataType::Json && ty != field.ty { DataType::JsonMember } else { ty });
            types.push(ty);
        }
        let relation = self.with_column_values(relation, values);
        // A direct cast to JSON would parse a string.
        let relation = self.as_table(relation, 0, &members)?;
        self.as_table(relation, 0, &types)
    }

    /// Where the values of a column come from, through subqueries, grouping keys and unions.
    fn sources(&self, plan: &Plan, id: ColumnId) -> Vec<Source> {
        let mut defined: HashMap<ColumnId, Vec<Source>> = HashMap::new();
        for plan in self.subplans.plans.iter().map(|subplan| &subplan.plan).chain([plan]) {
            plan.walk(&mut |node| {
                let mut define = |field: &Field, source: Option<Source>| {
                    if source != Some(Source::Column(field.id)) {
                        defined.entry(field.id).or_default().extend(source);
                    }
                };
                match &node.node {
                    Node::Scan(scan) => scan.columns.iter().for_each(|own| define(&own.field, Some(Source::Table))),
                    Node::Project { exprs, .. } => exprs.iter().for_each(|(field, expr)| define(field, Source::of(expr))),
                    Node::Aggregate(groups) => groups.keys.iter().for_each(|(field, key)| define(field, Source::of(key))),
                    Node::SubplanScan(scan) => {
                        scan.columns.iter().for_each(|(id, field)| define(field, Some(Source::Column(*id))));
                    }
                    Node::Union { inputs, fields } => {
                        for (field, id) in inputs.iter().flat_map(|(_, ids)| fields.iter().zip(ids)) {
                            define(field, Some(Source::Column(*id)));
                        }
                    }
                    _ => {}
                }
            });
        }
        let (mut pending, mut found) = (vec![Source::Column(id)], vec![]);
        while let Some(source) = pending.pop() {
            match source {
                Source::Column(id) => pending.extend(defined.get_mut(&id).map_or_else(|| vec![Source::Computed], std::mem::take)),
                other => found.push(other),
            }
        }
        if found.is_empty() { vec![Source::Computed] } else { found }
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Source {
    Table,
    Column(ColumnId),
    /// A part of a struct or map. Its lists are JSON documents, which are indexed from 0.
    Member,
    Computed,
}

impl Source {
    /// `None` for NULL, which fits any type.
    fn of(expr: &Expr) -> Option<Source> {
        use NestedFunction::{MapExtract, MapKeys, StructExtract};
        Some(match unmarked(expr.clone()) {
            Expr::Literal(Literal { value: Value::Null, .. }) => return None,
            Expr::Cast { input, .. } if input.data_type() == DataType::Null => return None,
            Expr::Column(id, _) => Source::Column(id),
            Expr::Function { function: Function::Nested(StructExtract | MapExtract | MapKeys), .. } => Source::Member,
            _ => Source::Computed,
        })
    }
}
