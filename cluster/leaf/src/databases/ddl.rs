//! Applies DDL and OPTIMIZE TABLE to every data directory of a leaf that holds part of the table.

use std::sync::Arc;

use stoa_columnstore::{Database, TableDef, decode_definition};
use stoa_rpc::leaf::OptimizeHow;
use stoa_rpc::{Failure, Result};

use super::{Databases, Parts};

/// The most data directories that one statement changes at a time.
const WIDTH: usize = 64;

/// Changes data directories in parallel, because each commit waits for its replicas.
fn change_all(homes: &[Arc<Database>], change: impl Fn(&Arc<Database>) -> stoa_columnstore::Result<()> + Sync) -> Result<()> {
    stoa_rpc::parallel::map(homes, homes.len().min(WIDTH), |database| change(database).map_err(Failure::from))
        .into_iter()
        .collect()
}

impl Databases {
    /// Makes a table wherever it belongs. Done again with the same definition, it finishes what an earlier try left.
    pub fn create_table(&self, name: &str, definition: &[u8]) -> Result<()> {
        let def = decode_definition(definition)?;
        let parts = self.parts(name)?;
        change_all(&parts.homes(def.reference)?, |database| {
            let own = TableDef { partitions: 1, ..def.clone() };
            match database.table(&def.name) {
                Some(table) if *table.def == own => Ok(()),
                _ => database.create_table(own).map(drop),
            }
        })
    }

    /// Drops a table whose version is `below` a limit.
    pub fn drop_table(&self, name: &str, table: &str, below: u64) -> Result<()> {
        let (parts, drop) = (self.parts(name)?, |database: &Arc<Database>| database.release_name(table, below));
        let reference = parts.reference.table(table).is_some();
        drop(&parts.reference)?;
        match parts.homes(false) {
            // A REFERENCE table does not wait for masters that are not ready.
            Err(_) if reference => Ok(()),
            homes => change_all(&homes?, drop),
        }
    }

    pub fn truncate_table(&self, name: &str, table: &str) -> Result<()> {
        change_all(&self.homes(name, table)?, |database| database.truncate_table(table))
    }

    /// Gives a table a later version of its definition wherever it belongs.
    pub fn alter_table(&self, name: &str, definition: &[u8]) -> Result<()> {
        let def = decode_definition(definition)?;
        let parts = self.parts(name)?;
        change_all(&parts.homes(def.reference)?, |database| database.redefine_table(&def))?;
        // A REFERENCE table may have taken the name of a sharded one, or the reverse.
        let others = parts.homes(!def.reference).unwrap_or_default();
        let mut stale = others.iter().filter(|other| other.table(&def.name).is_some());
        Ok(stale.try_for_each(|other| other.release_name(&def.name, def.version()))?)
    }

    /// Flushes or merges a table, or builds the states of its materialized views.
    pub fn optimize(&self, name: &str, table: &str, how: OptimizeHow) -> Result<()> {
        let optimize = |database: &Arc<Database>| match how {
            OptimizeHow::Merge => database.optimize_table(table, false),
            OptimizeHow::Full => database.optimize_table(table, true),
            OptimizeHow::Flush => database.flush_table(table),
            OptimizeHow::ViewStates => database.update_view_states(table, &|| false),
        };
        self.await_commits(name, &[table.to_owned()]);
        let homes = self.homes(name, table)?;
        homes.iter().try_for_each(optimize)?;
        Ok(homes.iter().try_for_each(|database| database.update_indexes(table, &|| false))?)
    }

    /// The data directories that have a part of a table that is there.
    fn homes(&self, name: &str, table: &str) -> Result<Vec<Arc<Database>>> {
        let parts = self.parts(name)?;
        parts.homes(parts.reference.table(table).is_some())
    }
}

impl Parts {
    /// The data directories that have a part of a table and take changes.
    fn homes(&self, reference: bool) -> Result<Vec<Arc<Database>>> {
        if reference {
            return Ok(vec![self.reference.clone()]);
        }
        self.partitions.values().filter_map(|copy| copy.if_master().transpose()).collect()
    }
}
