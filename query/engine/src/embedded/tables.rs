//! Resolves the tables of queries that run outside a transaction.

use std::sync::Arc;

use stoa_columnstore::{Snapshot, Table};
use stoa_exec::ExternalTable;

use crate::FileTables;
use crate::databases::Names;

/// One table, whatever its name.
pub struct OneTable(pub Arc<Table>);

impl stoa_exec::Storage for OneTable {
    fn table(&self, _name: &str) -> stoa_exec::Result<Arc<Table>> {
        Ok(self.0.clone())
    }
}

pub(super) struct Committed<'a>(pub Snapshot, pub &'a Names);

impl stoa_exec::Storage for Committed<'_> {
    fn table(&self, name: &str) -> stoa_exec::Result<Arc<Table>> {
        self.0.table(&self.1.kept(name)).ok_or_else(|| stoa_columnstore::Error::NoSuchTable(name.to_owned()).into())
    }
}

/// Committed tables, and those of files.
pub(super) struct WithFiles<'a> {
    pub tables: Committed<'a>,
    pub files: FileTables,
}

impl stoa_exec::Storage for WithFiles<'_> {
    fn table(&self, name: &str) -> stoa_exec::Result<Arc<Table>> {
        self.tables.table(name)
    }

    fn external(&self, name: &str) -> Option<Arc<dyn ExternalTable>> {
        self.files.table(name)
    }
}
