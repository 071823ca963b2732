//! Default collations in DDL. A column takes its collation when it is declared, so later changes of a default do not affect it.

use stoa_columnstore::{ColumnDef, TableDef};
use stoa_plan::names::TableName;
use stoa_plan::{Collation, DataType};

use super::Session;
use crate::{Result, Store};

/// Whether a column has a type that can have a collation.
pub(super) fn is_collatable(column: &ColumnDef) -> bool {
    let ty = column.logical_type();
    matches!(ty, DataType::Utf8 | DataType::Collated(_)) || ty.has_numbered_labels()
}

/// A newly declared column with its own collation, or else the default. The binary collation is not recorded.
pub(super) fn resolved(session: &Session, column: ColumnDef, default: Option<Collation>) -> ColumnDef {
    let (plain, own) = Collation::split(&column.sql_type);
    let collation = available(session, own.or(default).filter(|_| is_collatable(&column)));
    let sql_type = collation.map_or_else(|| plain.to_owned(), |collation| collation.declare(plain));
    ColumnDef { sql_type, ..column }
}

/// The default collation of a table. That of a character set applies only if `collation_server` ignores case, as it does in MySQL.
pub(super) fn of_table(session: &Session, table: &str, declared: Option<Collation>) -> Result<Option<Collation>> {
    let elsewhere = TableName::decode(table).database.map(|name| session.store.in_database(name)).transpose()?;
    let server = session.state.lock().variables.effective.server_collation;
    let declared =
        declared.filter(|own| !own.is_coercible() || (!own.is_binary() && server.is_some_and(Collation::ignores_case)));
    let inherited = || elsewhere.as_ref().unwrap_or(&session.store).collation().or(server);
    Ok(available(session, declared.map(Collation::implicit).or_else(inherited)))
}

impl Session {
    /// `collation_server`, if it is in effect; `None`: binary.
    pub(super) fn server_collation(&self) -> Option<Collation> {
        let collation = self.state.lock().variables.effective.server_collation;
        collation.filter(|_| !self.has_level_0_nodes())
    }

    /// The collation of new tables in the database of a store; `None`: binary.
    pub(super) fn default_collation(&self, store: &dyn Store) -> Option<Collation> {
        store.collation().or_else(|| self.server_collation()).filter(|collation| !collation.is_binary())
    }

    /// Whether the cluster may have nodes that know neither collations nor the `mysql_*` variables.
    pub(super) fn has_level_0_nodes(&self) -> bool {
        // Indexes need the same feature level.
        self.store.cluster().is_some_and(|cluster| !cluster.supports_indexes())
    }

    /// The definition of a new table with the default collation of its database, as CREATE TABLE applies it.
    ///
    /// # Errors
    /// If that database does not exist.
    pub fn with_default_collation(&self, mut def: TableDef) -> Result<TableDef> {
        let session = self.here();
        let default = of_table(&session, &def.name, None)?;
        def.columns = def.columns.into_iter().map(|column| resolved(&session, column, default)).collect();
        Ok(def.with_collation(default))
    }
}

/// Earlier releases accept and ignore collations, and so does a cluster that still has such nodes.
pub(super) fn available(session: &Session, collation: Option<Collation>) -> Option<Collation> {
    let collation = collation.filter(|collation| !collation.is_binary())?;
    if session.has_level_0_nodes() {
        session.warn(format!("strings use binary collation until all nodes are upgraded: {collation} is ignored"));
        return None;
    }
    Some(collation)
}
