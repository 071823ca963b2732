//! The types in which columns leave a statement.
//!
//! Without `native_types`, clients get JSON for nested values and local times for TIMESTAMPTZ. Those are casts at the root of the plan.
//! With it, results keep their logical types, and the session exports them.

use std::collections::HashMap;

use stoa_plan::functions::{Function, NestedFunction};
use stoa_plan::{ColumnId, DataType, Expr, Field, Literal, Node, Plan, Value};

use super::elements::{Origin, unmarked};
use super::{Instants, Plans, Relation, column};
use crate::SqlError;

impl Plans<'_, '_> {
    /// The columns as they leave the statement.
    pub(super) fn shown(&mut self, relation: Relation, instants: Instants) -> Result<Relation, SqlError> {
        let is_result = matches!(instants, Instants::Shown | Instants::Described);
        let relation = if is_result { self.without_quotes(relation) } else { relation };
        let relation = if instants == Instants::Shown { self.with_bits_as_bytes(relation)? } else { relation };
        if instants == Instants::Kept || self.settings.native_types || self.settings.keeps_result_types() {
            return Ok(relation);
        }
        let (mut relation, mut stored) = (relation, vec![]);
        if instants == Instants::OfColumns {
            relation = self.with_untyped_columns(relation)?;
            relation.plan.walk(&mut |node| {
                if let Node::Scan(scan) = &node.node {
                    stored.extend(scan.columns.iter().map(|column| column.field.id));
                }
            });
        }
        let converted = |column: &Field| match column.ty {
            DataType::Instant if !stored.contains(&column.id) => DataType::Timestamp,
            DataType::Enum(labels) if !is_result && !labels.is_numbered() => DataType::Utf8,
            ty if ty.is_nested() && is_result => DataType::Json,
            ty => ty,
        };
        let types: Vec<DataType> = relation.columns.iter().map(converted).collect();
        let mut relation = self.as_table(relation, 0, &types)?;
        // These types differ from TEXT only in their name.
        for column in relation.columns.iter_mut().filter(|_| is_result) {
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
        if !self.settings.dialect.is_mysql() || self.settings.keeps_result_types() {
            return Ok(relation);
        }
        let sent = |column: &Field| if matches!(column.ty, DataType::Bit(_)) { DataType::Binary } else { column.ty };
        let types: Vec<DataType> = relation.columns.iter().map(sent).collect();
        self.as_table(relation, 0, &types)
    }

    /// CREATE TABLE AS stores computed nested values and elements as JSON: an inferred type would round or reject later rows.
    fn with_untyped_columns(&mut self, relation: Relation) -> Result<Relation, SqlError> {
        let mut members = vec![];
        let mut types = vec![];
        for field in &relation.columns {
            let (origin, is_list) = (self.columns.origin(&column(field)), field.ty.element().is_some());
            let is_computed = || self.sources(&relation.plan, field.id).iter().any(|source| *source != Source::Table);
            let is_member = || self.sources(&relation.plan, field.id).contains(&Source::Member);
            let ty = match (field.ty, origin) {
                (ty, _) if ty.is_json() || matches!(ty, DataType::Vector(_)) => ty,
                (_, Some(Origin::Entry)) => DataType::Json,
                (ty, _) if ty.is_nested() && !is_computed() => ty,
                _ if is_list && !is_member() => DataType::JsonArray,
                (ty, _) if ty.is_nested() => DataType::Json,
                (ty, Some(Origin::Arithmetic)) if ty.is_numeric() => DataType::Float64,
                // Strings must not get the quotes of JSON.
                (ty, Some(Origin::Element)) if ty.is_numeric() || ty == DataType::Bool => DataType::Json,
                (ty, _) => ty,
            };
            members.push(if ty == DataType::Json && ty != field.ty { DataType::JsonMember } else { ty });
            types.push(ty);
        }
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
