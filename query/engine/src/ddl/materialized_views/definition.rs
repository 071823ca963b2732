//! Derives the entry of a materialized view from its stored text. No session is involved, so every statement derives the same one.

use std::sync::Arc;

use stoa_columnstore::{ColumnDef, MaterializedView, SchemaChange, TableDef, TableKind};
use stoa_error::Cause;
use stoa_plan::names::{TableName, relative};
use stoa_plan::{ColumnStatistics, StatisticsSource, TableStatistics, optimizer};
use stoa_sql::{Catalog, SessionNames, SqlError, SystemTable, TableInfo, Wanted, Zone};

use crate::names::same_name;
use crate::names::temporary::unique_number;
use crate::names::view::table_info;
use crate::{Error, Result, Store, information_schema};

/// The size that is reported for a table that must remain the fact table. All others have one row.
const FACT_ROWS: u64 = 1 << 30;

/// The tables that a materialized view can read: the permanent ones of its database.
#[derive(Clone, Copy)]
pub(crate) struct Sources<'a> {
    pub store: &'a dyn Store,
    /// The view's database, unless it is that of the store.
    pub database: Option<&'a str>,
    pub zone: Zone,
    /// Uncommitted changes, which count as made.
    pub changes: &'a [SchemaChange],
    /// The fact table of an existing view.
    pub fact_table: Option<&'a str>,
}

impl Sources<'_> {
    /// The tables that a view reads, as the store names them.
    pub fn tables_of(&self, sql: &str) -> Result<Vec<String>> {
        let (query, _) = stoa_sql::bind_stored_view(sql, self)?;
        Ok(query.scans().iter().map(|scan| self.key(&scan.table)).collect())
    }

    /// The fact table of a view, and a new entry for its definition.
    pub fn define(&self, name: &str, sql: &str) -> Result<(String, MaterializedView)> {
        let unsupported = |reason: String| Error::Known(Cause::NotSupported, reason);
        let (query, is_immutable) = stoa_sql::bind_stored_view(sql, self)?;
        let (table, shape) = optimizer::define_view(query, self).map_err(|mismatch| unsupported(mismatch.to_string()))?;
        // The binder has replaced now() and its like with constants.
        if !is_immutable {
            return Err(unsupported("its functions must be immutable, unlike now(), random() or current_user".into()));
        }
        let def = self.definition(&table).ok_or_else(|| stoa_columnstore::Error::NoSuchTable(table.clone()))?;
        let view = MaterializedView {
            id: unique_number(),
            name: name.to_owned(),
            shape: shape.encode().map_err(unsupported)?.into(),
            columns: def.numbers_of(&shape.ordinals()),
            zone: self.zone.name(),
        };
        Ok((def.name.clone(), view))
    }

    fn home(&self) -> &str {
        self.database.unwrap_or(self.store.database_name())
    }

    /// The store's name for a relation of the view's database.
    fn key(&self, name: &str) -> String {
        TableName { database: self.database, table: TableName::decode(name).table }.encode()
    }

    fn other_database<'n>(&self, name: &'n str) -> Option<&'n str> {
        TableName::decode(relative(name, self.home())).database
    }

    fn definition(&self, name: &str) -> Option<Arc<TableDef>> {
        if self.other_database(name).is_some() {
            return None;
        }
        let key = self.key(name);
        match self.changes.iter().filter_map(SchemaChange::redefined).find(|(_, def)| same_name(&def.name, &key)) {
            Some((_, def)) => Some(Arc::new(def.clone())),
            None if self.changes.iter().any(|change| same_name(change.name(), &key)) => None,
            None => self.store.table(&key),
        }
    }
}

impl Catalog for Sources<'_> {
    fn table(&self, name: &str) -> Option<TableInfo> {
        let def = self.definition(name).filter(|def| matches!(def.kind(), TableKind::Table) && !def.is_temporary())?;
        Some(table_info(&def))
    }

    fn view(&self, _name: &str) -> Option<String> {
        None
    }

    fn refuses_functions(&self) -> Option<&'static str> {
        Some("a materialized view")
    }

    fn names(&self) -> Vec<String> {
        vec![]
    }

    /// The binder's last resort for a name, and so the place to say why a relation is not allowed.
    fn system_table(&self, name: &str, _wanted: &Wanted) -> std::result::Result<Option<SystemTable>, SqlError> {
        let reason = match self.other_database(name) {
            Some(database) if database == information_schema::NAME => "is a system table",
            Some(_) => "is in another database",
            None if self.store.view(&self.key(name)).is_some() => "is a view, not a table",
            None if self.definition(name).is_some() => "is not a permanent table",
            None => return Ok(None),
        };
        Err(SqlError { cause: Cause::NotSupported, ..SqlError::new(format!("'{name}' {reason}")) })
    }

    fn second_digits(&self, table: &str) -> Vec<Option<u8>> {
        self.definition(table).map(|def| def.columns.iter().map(ColumnDef::declared_second_digits).collect()).unwrap_or_default()
    }

    fn series_timestamp(&self, table: &str) -> Option<usize> {
        self.definition(table)?.series_timestamp()
    }

    fn session(&self) -> SessionNames {
        SessionNames { user: None, database: Some(self.home().to_owned()), zone: self.zone }
    }
}

impl StatisticsSource for Sources<'_> {
    /// Only sizes, which help to choose the fact table. A definition must not depend on the current values of columns.
    fn table(&self, name: &str) -> Option<TableStatistics> {
        let def = self.definition(name)?;
        let rows = match self.fact_table {
            Some(fact_table) if same_name(fact_table, &def.name) => FACT_ROWS,
            Some(_) => 1,
            None => self.store.statistics(&def.name)?.rows,
        };
        Some(TableStatistics { rows, columns: vec![ColumnStatistics::default(); def.columns.len()], partitions: 1 })
    }
}
