//! The tables of Iceberg catalogs that one statement uses.
//!
//! The binder asks for a table after it has checked the privilege. The metadata is loaded once, and suffices to bind. A plan needs the
//! table's files too, so [`Namespace::check_opened`] stops the statement before it is optimized, and it starts again with the tables
//! among its files. Other statements pay nothing for this, and no text is searched for names.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use stoa_error::Cause;
use stoa_exec::CancelToken;
use stoa_files::Cancel;
use stoa_plan::names::{TableName, shown};
use stoa_plan::{DataType, Query, ScanSource};
use stoa_sql::internal::IcebergCatalog;
use stoa_sql::{Copy, Statement, TableColumn, TableInfo};

use super::{Namespace, same_name};
use crate::file_access::FileAccess;
use crate::lake_catalogs::{Client, RequestError, scan_name};
use crate::lake_tables::{iceberg_columns, with_iceberg_table};
use crate::{Error, FileTables, Result};

/// A table as the catalog has described it to one statement.
pub(crate) struct CatalogTable {
    /// See [`scan_name`].
    name: String,
    metadata: Vec<u8>,
    /// Name, type without and type with `native_types`.
    pub columns: Vec<(String, DataType, DataType)>,
}

type Found = std::result::Result<Option<Arc<CatalogTable>>, RequestError>;

/// See the module. The lock is never held during a request.
#[derive(Default)]
pub(crate) struct CatalogTables(Mutex<State>);

#[derive(Default)]
struct State {
    /// The answers by database and name, both as written and as the catalog spells it. A statement may be bound several times.
    found: BTreeMap<(String, String), Found>,
    /// By database.
    unreachable: BTreeMap<String, RequestError>,
    /// The tables that plans read.
    scanned: Vec<Arc<CatalogTable>>,
}

impl State {
    fn by_scan_name(&self, name: &str) -> Option<Arc<CatalogTable>> {
        self.found.values().flatten().flatten().find(|table| table.name == name).cloned()
    }
}

/// Whether a statement can use tables of catalogs. It must be able to start again after it was bound.
pub(crate) fn may_use_catalogs(statement: &Statement) -> bool {
    matches!(
        statement,
        Statement::Query(_)
            | Statement::Explain { .. }
            | Statement::Insert(_)
            | Statement::Update(_)
            | Statement::Delete(_)
            | Statement::Merge(_)
            | Statement::Copy(Copy::To { .. })
            | Statement::CreateTableAs { .. }
            | Statement::CreateView { .. }
            | Statement::CreateTemporaryView { .. }
            | Statement::Function(_)
            | Statement::Describe { .. }
            | Statement::DescribeQuery(_)
            | Statement::Show(_)
    )
}

/// The error of a statement that needs a stored table.
pub(crate) fn unsupported(name: &str) -> Error {
    Error::Known(Cause::NotSupported, format!("this statement does not support '{}' of an Iceberg catalog", shown(name)))
}

impl CatalogTable {
    pub fn info(&self, source: ScanSource) -> TableInfo {
        let columns = self.columns.iter().map(|(name, ty, _)| TableColumn::plain(name, *ty, true)).collect();
        let (name, revision) = (self.name.clone(), source.encode());
        TableInfo { name, columns, shard_key: vec![], unique_keys: vec![], reference: false, revision }
    }
}

impl Namespace {
    /// Gives this copy of the session the state of a new statement.
    pub(crate) fn begin_catalog_tables(&mut self) {
        self.catalog_tables = Some(Arc::default());
    }

    /// The files and URLs that the node allows, whether or not the user has FILE.
    pub(crate) fn catalog_access(&self) -> Result<FileAccess> {
        self.store().deployment().node_file_access(&self.cx().file_access())
    }

    /// The names of the tables of a catalog's database, including those that the user may not see.
    pub(crate) fn list_catalog(&self, database: &str) -> Result<Vec<String>> {
        let mut names = self.reported(database, self.request(database, Client::list_tables))?;
        let mut spellings = BTreeMap::<String, usize>::new();
        names.iter().for_each(|name| *spellings.entry(name.to_lowercase()).or_default() += 1);
        names.retain(|name| is_folded(name) || spellings[&name.to_lowercase()] == 1);
        Ok(names)
    }

    /// The table of a name in a catalog's database, the same throughout the statement. The caller has checked the privilege.
    pub(crate) fn catalog_table(&self, database: &str, name: &str) -> Result<Option<Arc<CatalogTable>>> {
        let CatalogTables(state) = self.catalog_tables.as_deref().ok_or_else(|| unsupported(name))?;
        let remembered = |name: &str, find: &dyn Fn() -> Found| {
            let key = (database.to_owned(), name.to_owned());
            let known = state.lock().found.get(&key).cloned();
            known.unwrap_or_else(|| {
                let found = find();
                state.lock().found.insert(key, found.clone());
                found
            })
        };
        let find = || {
            if is_folded(name)
                && let Some(table) = self.load(database, name)?
            {
                return Ok(Some(table));
            }
            match self.request(database, |client| spelling(client, name))? {
                Some(spelled) => remembered(&spelled, &|| self.load(database, &spelled)),
                None => Ok(None),
            }
        };
        self.reported(database, remembered(name, &find))
    }

    /// The same for a name of [`Namespace::list_catalog`]. A listing of all columns does not keep the metadata of each table.
    pub(crate) fn listed_catalog_table(&self, database: &str, name: &str) -> Result<Option<Arc<CatalogTable>>> {
        let known = self.loaded_catalog_table(&scan_name(database, name));
        if known.is_some() { Ok(known) } else { self.reported(database, self.load(database, name)) }
    }

    /// The table that a scan names, if the statement has loaded it.
    pub(crate) fn loaded_catalog_table(&self, scan: &str) -> Option<Arc<CatalogTable>> {
        self.catalog_tables.as_ref()?.0.lock().by_scan_name(scan)
    }

    /// The table of a catalog that DESCRIBE or SHOW COLUMNS names; `None` if the name is of another kind of database.
    pub(crate) fn described_catalog_table(&self, name: &str) -> Result<Option<Arc<CatalogTable>>> {
        let (database, table) = TableName::decode(name).resolve(self.store().database_name());
        if self.store().catalog_entry(database).is_none() || self.temporary.view(self.store().database_name(), name).is_some() {
            return Ok(None);
        }
        self.catalog_table(database, table)?.map(Some).ok_or_else(|| stoa_columnstore::Error::NoSuchTable(name.to_owned()).into())
    }

    /// Fails if a query scans tables whose files are not open. [`Namespace::lacks_catalog_files`] then holds.
    pub(crate) fn check_opened(&self, query: &Query) -> Result<()> {
        let Some(mut state) = self.catalog_tables.as_ref().map(|tables| tables.0.lock()) else { return Ok(()) };
        if state.found.is_empty() {
            return Ok(());
        }
        let closed = query.scans().into_iter().filter(|scan| self.files.opened(&scan.table).is_none());
        let closed: Vec<_> = closed.filter_map(|scan| state.by_scan_name(&scan.table)).collect();
        let Some(error) = closed.first().map(|table| unsupported(&table.name)) else { return Ok(()) };
        state.scanned.extend(closed);
        Err(error)
    }

    /// Whether the statement has stopped because it needs the files of further tables.
    pub(crate) fn lacks_catalog_files(&self) -> bool {
        let is_closed = |table: &Arc<CatalogTable>| self.files.opened(&table.name).is_none();
        self.catalog_tables.as_ref().is_some_and(|tables| tables.0.lock().scanned.iter().any(is_closed))
    }

    /// Adds the tables that plans of the statement scan.
    pub(super) fn with_catalog_files(&self, mut files: FileTables, cancel: &CancelToken) -> Result<FileTables> {
        let scanned = self.catalog_tables.as_ref().map(|tables| tables.0.lock().scanned.clone());
        for table in scanned.unwrap_or_default() {
            if files.opened(&table.name).is_none() {
                let (access, cancel) = (self.catalog_access()?, Cancel(cancel.flag().clone()));
                files = with_iceberg_table(files, &table.name, &table.metadata, &access, &cancel)?;
            }
        }
        Ok(files)
    }

    /// The table with exactly this name.
    fn load(&self, database: &str, name: &str) -> Found {
        let Some(metadata) = self.request(database, |client| client.load_table(name))? else { return Ok(None) };
        let columns = iceberg_columns(&metadata).map_err(|error| RequestError::invalid(format!("table '{name}': {error}")))?;
        Ok(Some(Arc::new(CatalogTable { name: scan_name(database, name), metadata, columns })))
    }

    /// A statement waits only once for a catalog that does not answer.
    fn request<T>(
        &self,
        database: &str,
        send: impl FnOnce(&Client) -> std::result::Result<T, RequestError>,
    ) -> std::result::Result<T, RequestError> {
        let state = self.catalog_tables.as_ref().map(|tables| &tables.0);
        if let Some(error) = state.and_then(|state| state.lock().unreachable.get(database).cloned()) {
            return Err(error);
        }
        let entry = self.store().catalog_entry(database).ok_or_else(|| RequestError::invalid("the database was dropped"))?;
        let catalog = IcebergCatalog::decode(&entry).map_err(RequestError::invalid)?;
        let access = self.catalog_access().map_err(RequestError::invalid)?;
        send(&Client::open(catalog, &access, &self.cx().cancel_token())?).inspect_err(|error| {
            if let Some(state) = state.filter(|_| error.is_unreachable) {
                state.lock().unreachable.insert(database.to_owned(), error.clone());
            }
        })
    }

    fn reported<T>(&self, database: &str, result: std::result::Result<T, RequestError>) -> Result<T> {
        result.map_err(|error| super::files::or_cancelled(error.in_database(database), &self.cx().cancel_token()))
    }
}

fn is_folded(name: &str) -> bool {
    name == name.to_lowercase()
}

/// The catalog's spelling of a name. Stoa's table names and grants are case-insensitive, so a name may stand for only one table.
fn spelling(client: &Client, name: &str) -> std::result::Result<Option<String>, RequestError> {
    let mut names = client.list_tables()?;
    names.retain(|own| same_name(own, name));
    if names.len() > 1 {
        return Err(RequestError::invalid(format!("table name '{name}' is ambiguous: several names differ only in case")));
    }
    Ok(names.pop())
}
