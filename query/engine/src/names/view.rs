//! What the binder and the optimizer see of a session's tables.

use std::sync::Arc;

use stoa_columnstore::{Computed, MaterializedView, TableDef, UniqueKey};
use stoa_plan::materialized::ViewInfo;
use stoa_plan::names::{TableName, relative};
use stoa_plan::{DataType, Field, StatisticsSource, TableStatistics};
use stoa_sql::{
    Catalog, CatalogEntry, DEFAULT_SCHEMAS, NativeColumns, SessionNames, SqlError, Statement, SystemTable, TableColumn,
    TableInfo, Wanted, Zone,
};

use super::Namespace;
use super::kinds::is_listed;
use super::temporary::Temporary;
use crate::authorization::Authorizer;
use crate::lake_catalogs::{is_in_catalog, scanned_table};
use crate::store::statistics::StoreStatistics;
use crate::{Clients, Error, Result, Store, information_schema};

/// A table as the binder sees it.
pub(crate) fn table_info(def: &TableDef) -> TableInfo {
    let columns = def.columns.iter().enumerate().map(|(i, c)| TableColumn {
        name: c.name.clone(),
        ty: if c.is_interval() { DataType::Utf8 } else { c.logical_type() },
        nullable: c.nullable,
        default: def.default_value(i).ok().flatten().or_else(|| c.implicit_default().filter(|_| def.computed(i).is_none())),
        filled: def.computed(i).is_some(),
        expression: match def.computed(i) {
            Some(Computed::Default(expression)) => Some(expression.clone()),
            _ => None,
        },
        array: c.is_array(),
        interval: c.is_interval(),
    });
    let without_nulls =
        |key: &&UniqueKey| key.columns.iter().all(|at| def.columns.get(*at as usize).is_some_and(|c| !c.nullable));
    TableInfo {
        name: def.name.clone(),
        columns: columns.collect(),
        shard_key: def.encoded_shard_key(),
        unique_keys: def.unique_keys.iter().filter(without_nulls).map(|key| key.columns.clone()).collect(),
        reference: def.reference,
        revision: def.revision(),
    }
}

/// The columns of the view that has this text.
pub(crate) fn view_columns(text: &str, catalog: &dyn Catalog) -> Result<Vec<Field>> {
    match &stoa_sql::parse(text)?[..] {
        [Statement::Query(query)] => Ok(stoa_sql::bind_view(query, catalog)?.output),
        _ => Ok(vec![]),
    }
}

/// A store as the front end and the optimizer see it.
pub(crate) struct View<'a> {
    pub(crate) store: &'a dyn Store,
    pub(crate) temporary: &'a Temporary,
    /// The session, for the tables of Iceberg catalogs.
    pub(crate) names: &'a Namespace,
    /// The time zone of the session.
    pub(crate) zone: Zone,
    /// The session's setting, which `information_schema` follows.
    pub(crate) native_types: bool,
    /// The session announces MySQL 8, whose spellings `information_schema` then follows.
    pub(crate) is_mysql_8: bool,
    /// `show_mysql8_metadata` is ON.
    pub(crate) shows_mysql8_metadata: bool,
    /// The collation of databases that declare none.
    pub(crate) server_collation: Option<stoa_plan::Collation>,
    /// The clients of the session's server.
    pub(crate) clients: Option<&'a dyn Clients>,
    /// The SHOW statement that is being bound.
    pub(crate) show: Option<&'a stoa_sql::Show>,
}

impl View<'_> {
    /// The same for sessions on the database of another store.
    pub(crate) fn on<'s>(&'s self, store: &'s dyn Store) -> View<'s> {
        View { store, ..*self }
    }

    /// A temporary table or view of the session.
    pub(crate) fn temporary_entry(&self, name: &str) -> Option<CatalogEntry> {
        let table = || Some(CatalogEntry::Table(table_info(&*self.store.table(&self.hidden(name)?)?)));
        self.temporary_view(name).map(CatalogEntry::View).or_else(table)
    }

    /// The text of a temporary view.
    pub(crate) fn temporary_view(&self, name: &str) -> Option<String> {
        let database = self.store.database_name();
        self.temporary.view(database, relative(name, database))
    }

    /// The name by which the store knows a temporary table.
    pub(crate) fn hidden(&self, name: &str) -> Option<String> {
        let database = self.store.database_name();
        self.temporary.name(database, relative(name, database))
    }
}

impl Catalog for View<'_> {
    fn table(&self, name: &str) -> Option<TableInfo> {
        if self.is_temporary_view(name) || super::kinds::is_load_state(name) {
            return None;
        }
        self.store.table(self.hidden(name).as_deref().unwrap_or(name)).map(|def| table_info(&def))
    }

    fn view(&self, name: &str) -> Option<String> {
        if self.hidden(name).is_some() { None } else { self.temporary_view(name).or_else(|| self.store.view(name)) }
    }

    fn second_digits(&self, table: &str) -> Vec<Option<u8>> {
        let Some(def) = self.store.table(table) else { return vec![] };
        def.columns.iter().map(stoa_columnstore::ColumnDef::declared_second_digits).collect()
    }

    fn declared_types(&self, table: &str) -> Vec<String> {
        self.store.table(table).iter().flat_map(|def| &def.columns).map(|column| column.column_type().encode()).collect()
    }

    fn series_timestamp(&self, table: &str) -> Option<usize> {
        self.store.table(table)?.series_timestamp()
    }

    fn is_temporary_view(&self, name: &str) -> bool {
        self.temporary_view(name).is_some()
    }

    fn names(&self) -> Vec<String> {
        let tables = self.store.tables().into_iter().map(|def| def.name.clone());
        let mut names: Vec<String> = tables.chain(self.store.views().into_iter().map(|(name, _)| name)).collect();
        names.retain(|name| is_listed(self.store, name));
        names.extend(self.temporary.names(self.store.database_name()).into_iter().map(|(name, _)| name));
        names.extend(self.temporary.view_names(self.store.database_name()));
        names.sort();
        names
    }

    fn may_read(&self, name: &str) -> std::result::Result<(), SqlError> {
        if self.hidden(name).is_some() || self.is_temporary_view(name) {
            return Ok(());
        }
        self.may_read_stored(name)
    }

    /// By itself it binds stored views only. Statements are bound with [`crate::file_tables::WithFiles`].
    fn temporary_relation(&self, _name: &str) -> Option<CatalogEntry> {
        None
    }

    fn stored_relation(&self, name: &str) -> Option<CatalogEntry> {
        let table =
            self.store.table(name).filter(|def| super::kinds::is_readable(def)).map(|def| CatalogEntry::Table(table_info(&def)));
        table.or_else(|| self.store.view(name).filter(|_| super::kinds::is_relation_name(name)).map(CatalogEntry::View))
    }

    fn function(&self, key: &str) -> Option<String> {
        self.store.view(key)
    }

    fn may_read_stored(&self, name: &str) -> std::result::Result<(), SqlError> {
        Authorizer { store: self.store }.check_read(name).map_err(Error::into_sql)
    }

    fn is_default_schema(&self, qualifier: &str) -> bool {
        DEFAULT_SCHEMAS.contains(&qualifier) && self.store.in_database(qualifier).is_err()
    }

    fn system_table(&self, name: &str, wanted: &Wanted) -> std::result::Result<Option<SystemTable>, SqlError> {
        let name = TableName::decode(name).resolve(self.store.database_name());
        information_schema::table(self, name, wanted).map_err(Error::into_sql)
    }

    fn is_external(&self, name: &str) -> bool {
        is_in_catalog(self.store, name)
    }

    fn external_table(&self, name: &str) -> std::result::Result<Option<TableInfo>, SqlError> {
        let (database, name) = TableName::decode(name).resolve(self.store.database_name());
        let table = self.names.catalog_table(database, name).map_err(Error::into_sql)?;
        Ok(table.map(|table| table.info(self.store.deployment().local_scan_source())))
    }

    fn native_columns(&self, table: &str) -> Option<NativeColumns> {
        let table = scanned_table(table).and_then(|_| self.names.loaded_catalog_table(table))?;
        Some(NativeColumns { types: table.columns.iter().map(|(.., native)| *native).collect(), inferred: false })
    }

    /// By itself it only describes views. The functions that they call may read any variable.
    fn variable(&self, variable: &stoa_sql::Variable) -> std::result::Result<stoa_plan::Literal, SqlError> {
        let unknown = stoa_plan::Literal { ty: DataType::Null, value: stoa_plan::Value::Null };
        Ok(stoa_sql::internal::unknown_value(variable).unwrap_or(unknown))
    }

    fn session(&self) -> SessionNames {
        let database = Some(self.store.database_name().to_owned());
        SessionNames { database, zone: self.zone, ..self.store.deployment().session() }
    }
}

impl StatisticsSource for View<'_> {
    fn table(&self, name: &str) -> Option<TableStatistics> {
        StoreStatistics(self.store).table(name)
    }

    fn materialized_views(&self, table: &str) -> Vec<ViewInfo> {
        let Some(def) = self.store.table(table) else { return vec![] };
        let name = |ordinal: u32| def.columns.get(ordinal as usize).map(|column| column.name.clone()).unwrap_or_default();
        let info = |view: &MaterializedView| {
            let shape = Arc::new(stoa_exec::view_shape(&def, view)?.with_names(name));
            Some(ViewInfo { id: view.id, name: view.name.clone(), shape })
        };
        def.materialized_views().iter().filter_map(info).collect()
    }

    fn index_keys(&self, table: &str) -> Vec<Vec<u32>> {
        StoreStatistics(self.store).index_keys(table)
    }

    fn unique_keys(&self, table: &str) -> Vec<Vec<u32>> {
        StoreStatistics(self.store).unique_keys(table)
    }
}
