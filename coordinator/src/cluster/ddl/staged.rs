//! A table that is created with its rows under a lease, or with global keys.
//!
//! It is staged, so that a load that outlives its lease cannot reach another table of the same name, and so that a failure or
//! the reconciler drops the key tables.

use stoa_columnstore::{SchemaChange, TableDef, TableState};
use stoa_engine::internal::staged_definition;
use stoa_engine::{Result, Store, existing};
use stoa_exec::CancelToken;

use crate::cluster::Cluster;

/// See the module. The table is dropped with this value, unless it was published.
pub(crate) struct StagedTable {
    home: Cluster,
    pub hidden: String,
    /// Its final name; `None` if the statement has staged it itself.
    name: Option<String>,
    is_published: bool,
}

impl StagedTable {
    pub fn create(home: Cluster, def: TableDef) -> Result<StagedTable> {
        if home.table(&def.name).is_some() || Store::view(&home, &def.name).is_some() {
            return Err(stoa_columnstore::Error::AlreadyExists(def.name).into());
        }
        let name = (def.state() == TableState::Live).then(|| def.name.clone());
        let def = if name.is_some() { staged_definition(def) } else { def };
        if name.is_some() {
            home.lock_names(std::slice::from_ref(&def.name), &CancelToken::default())?;
        }
        let staged = StagedTable { home, hidden: def.name.clone(), name, is_published: false };
        staged.home.create_table(def)?;
        Ok(staged)
    }

    pub fn publish(mut self) -> Result<()> {
        if let Some(name) = self.name.clone() {
            let staged = existing(&self.home, &self.hidden)?;
            let def = TableDef { name, ..TableDef::clone(&staged) }.with_state(TableState::Live);
            self.home.commit_schema(vec![SchemaChange::Alter { table: staged.table_version(), def }])?;
        }
        self.is_published = true;
        Ok(())
    }
}

impl Drop for StagedTable {
    /// Under a lease, the name stays locked until that ends. After that, recovery drops a table that remains.
    fn drop(&mut self) {
        if !self.is_published {
            let _ = self.home.drop_table(&self.hidden, true);
        }
        if self.home.lease.is_none() && self.name.is_some() {
            self.home.unlock_names(std::slice::from_ref(&self.hidden));
        }
    }
}
