//! SingleStore's own tables, with the columns that its JDBC driver reads.

use super::{Rows, Source, text};

/// There are no user-defined aggregates.
pub(super) const AGGREGATE_FUNCTIONS: &str = "AGGREGATE_SCHEMA AGGREGATE_NAME";

pub(super) fn distributed_databases(source: &Source<'_>) -> Rows {
    Ok(source.view.store.databases().into_iter().map(|name| vec![text(name)]).collect())
}
