//! Materialized views in the definition of their fact table.

use std::sync::Arc;

use stoa_schema::manifest_capnp::materialized_view;

use super::TableDef;

/// Partial aggregates that are kept for each segment of a table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MaterializedView {
    /// Identifies it in plans.
    pub id: u64,
    /// The name of the view that has its SQL.
    pub name: String,
    /// Its filters, keys and aggregates, which storage does not interpret.
    pub shape: Arc<[u8]>,
    /// The numbers of the columns that the shape reads; see [`TableDef::numbers_of`].
    pub columns: Vec<u32>,
    /// The time zone in which it was bound.
    pub zone: String,
}

impl MaterializedView {
    pub(super) fn write(&self, mut to: materialized_view::Builder<'_>) {
        to.set_id(self.id);
        to.set_name(&self.name);
        to.set_shape(&self.shape);
        to.set_zone(&self.zone);
        let mut columns = to.init_columns(self.columns.len() as u32);
        (0..).zip(&self.columns).for_each(|(at, number)| columns.set(at, *number));
    }

    pub(super) fn read(from: materialized_view::Reader<'_>) -> capnp::Result<MaterializedView> {
        Ok(MaterializedView {
            id: from.get_id(),
            name: from.get_name()?.to_string()?,
            shape: from.get_shape()?.into(),
            columns: from.get_columns()?.iter().collect(),
            zone: from.get_zone()?.to_string()?,
        })
    }
}

impl TableDef {
    /// The materialized views of which it is the fact table.
    #[must_use]
    pub fn materialized_views(&self) -> &[MaterializedView] {
        self.layout.views.as_deref().map_or(&[], Vec::as_slice)
    }

    /// The same definition with other materialized views.
    #[must_use]
    pub fn with_materialized_views(mut self, views: Vec<MaterializedView>) -> TableDef {
        self.layout.views = (!views.is_empty()).then(|| Arc::new(views));
        self
    }

    /// The numbers of columns. Unlike ordinals, they are neither changed nor reused by ALTER TABLE.
    #[must_use]
    pub fn numbers_of(&self, ordinals: &[u32]) -> Vec<u32> {
        let numbers = self.column_numbers();
        ordinals.iter().map(|ordinal| numbers.get(*ordinal as usize).copied().unwrap_or(u32::MAX)).collect()
    }

    /// The ordinals of the columns of a view; `None` if one of them no longer exists.
    #[must_use]
    pub fn view_ordinals(&self, view: &MaterializedView) -> Option<Vec<u32>> {
        let numbers = self.column_numbers();
        view.columns.iter().map(|wanted| numbers.iter().position(|number| number == wanted).map(|at| at as u32)).collect()
    }
}
