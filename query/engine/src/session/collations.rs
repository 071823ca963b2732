//! Default collations in DDL. A column takes its collation when it is declared, so later changes of a default do not affect it.

use stoa_columnstore::{ColumnDef, TableDef};
use stoa_plan::names::TableName;
use stoa_plan::{Collation, DataType};

use super::Session;
use crate::Result;

/// Whether a column has a type that can have a collation.
pub(super) fn is_collatable(column: &ColumnDef) -> bool {
    matches!(column.logical_type(), DataType::Utf8 | DataType::Collated(_))
}

/// A newly declared column with its own collation, or else the default. The binary collation is not recorded.
pub(super) fn resolved(session: &Session, column: ColumnDef, default: Option<Collation>) -> ColumnDef {
    let (plain, own) = Collation::split(&column.sql_type);
    let collation = available(session, own.or(default).filter(|_| is_collatable(&column)));
    let sql_type = collation.map_or_else(|| plain.to_owned(), |collation| collation.declare(plain));
    ColumnDef { sql_type, ..column }
}

/// The definition of a new table with the collations that it inherits.
pub(super) fn inherited(session: &Session, mut def: TableDef, declared: Option<Collation>) -> Result<TableDef> {
    let elsewhere = TableName::decode(&def.name).database.map(|name| session.store.in_database(name)).transpose()?;
    let default = available(session, declared.or_else(|| elsewhere.as_ref().unwrap_or(&session.store).collation()));
    def.columns = def.columns.into_iter().map(|column| resolved(session, column, default)).collect();
    Ok(def.with_collation(default))
}

impl Session {
    /// The definition of a new table with the default collation of its database, as CREATE TABLE applies it.
    ///
    /// # Errors
    /// If that database does not exist.
    pub fn with_default_collation(&self, def: TableDef) -> Result<TableDef> {
        inherited(&self.here(), def, None)
    }
}

/// Earlier releases accept and ignore collations, and so does a cluster that still has such nodes.
pub(super) fn available(session: &Session, collation: Option<Collation>) -> Option<Collation> {
    let collation = collation.filter(|collation| !collation.is_binary())?;
    // Indexes need the same feature level.
    if session.store.cluster().is_some_and(|cluster| !cluster.supports_indexes()) {
        session.warn(format!("strings use binary collation until all nodes are upgraded: {collation} is ignored"));
        return None;
    }
    Some(collation)
}
