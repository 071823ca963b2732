//! The types in which columns leave a statement.
//!
//! Without `native_types`, clients get JSON for nested values and local times for TIMESTAMPTZ. Those are casts at the root of the plan.
//! With it, results keep their logical types, and the session exports them.

use stoa_plan::{DataType, Field, Node};

use super::{Binder, Instants, Relation};
use crate::SqlError;

impl Binder<'_> {
    /// The columns as they leave the statement.
    pub(super) fn shown(&mut self, relation: Relation, instants: Instants) -> Result<Relation, SqlError> {
        let is_result = matches!(instants, Instants::Shown | Instants::Described);
        let relation = if is_result { self.without_quotes(relation) } else { relation };
        if instants == Instants::Kept || self.native_types() || self.catalog.keeps_result_types() {
            return Ok(relation);
        }
        let mut stored = vec![];
        if instants == Instants::OfColumns {
            relation.plan.walk(&mut |node| {
                if let Node::Scan(scan) = &node.node {
                    stored.extend(scan.columns.iter().map(|column| column.field.id));
                }
            });
        }
        let converted = |column: &Field| match column.ty {
            DataType::Instant if !stored.contains(&column.id) => DataType::Timestamp,
            DataType::Enum(_) if !is_result => DataType::Utf8,
            ty if ty.is_nested() && is_result => DataType::Json,
            ty => ty,
        };
        let types: Vec<DataType> = relation.columns.iter().map(converted).collect();
        let mut relation = self.as_table(relation, 0, &types)?;
        // These types differ from TEXT only in their name.
        for column in relation.columns.iter_mut().filter(|_| is_result) {
            column.ty = match column.ty {
                DataType::Uuid if instants == Instants::Described => DataType::Uuid,
                ty if ty.is_json() => DataType::Json,
                ty => ty.stored(),
            };
        }
        Ok(relation)
    }
}
