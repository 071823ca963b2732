//! Databases as sessions see them, updated in place when the catalog changes, with the few tables that background work looks for.

use std::collections::BTreeMap;
use std::sync::Arc;

use stoa_catalog::{Catalog, differences};
use stoa_columnstore::{TableDef, TableState};
use stoa_engine::Result;

use super::{ClusterAdmin, invalid, view};
use crate::cluster::Database;

/// A property by which tables are indexed.
#[derive(Clone, Copy)]
pub(crate) enum TableClass {
    Reference,
    /// In the recycle bin.
    Dropped,
    /// Staged or locked by DDL.
    Unfinished,
    /// With former names.
    Renamed,
    /// With a TTL whose expiry is paused.
    Paused,
    /// The hidden table of a pipeline.
    Pipeline,
    /// Last changed without a new revision, as by a new index or materialized view.
    KeptRevision,
    /// Of one session or statement.
    Temporary,
}

impl TableClass {
    const ALL: [TableClass; 8] = [
        Self::Reference,
        Self::Dropped,
        Self::Unfinished,
        Self::Renamed,
        Self::Paused,
        Self::Pipeline,
        Self::KeptRevision,
        Self::Temporary,
    ];

    fn contains(self, def: &TableDef) -> bool {
        match self {
            TableClass::Reference => def.reference,
            TableClass::Temporary => def.is_temporary(),
            TableClass::Dropped => def.is_dropped(),
            TableClass::Unfinished => def.state() != TableState::Live,
            TableClass::Renamed => !def.former_names().is_empty(),
            TableClass::Paused => def.ttl().is_some_and(|ttl| ttl.paused.is_some()),
            TableClass::Pipeline => def.pipeline().is_some() && !def.is_temporary(),
            TableClass::KeptRevision => def.revision() <= def.version() && def.state() == TableState::Live && !def.is_dropped(),
        }
    }
}

type Tables = BTreeMap<String, Arc<TableDef>>;

/// A database in one version of the catalog.
#[derive(Default)]
pub(super) struct IndexedDatabase {
    version: u64,
    database: Arc<Database>,
    classes: [Tables; TableClass::ALL.len()],
}

impl IndexedDatabase {
    fn update(&mut self, catalog: &Catalog, stored: &stoa_catalog::Database) {
        // The tables are copied only if a running statement still uses them.
        let Database { mut tables, mut views, .. } = Arc::unwrap_or_clone(std::mem::take(&mut self.database));
        for (key, definition) in differences(&tables, &stored.tables, |old, new| Arc::ptr_eq(old, new.table())) {
            let def = definition.map(stoa_catalog::Definition::table);
            set(Arc::make_mut(&mut tables), &key, def);
            for class in TableClass::ALL {
                set(&mut self.classes[class as usize], &key, def.filter(|def| class.contains(def)));
            }
        }
        for (key, text) in differences(&views, &stored.views, PartialEq::eq) {
            set(Arc::make_mut(&mut views), &key, text);
        }
        (self.version, self.database) = (catalog.version, Arc::new(Database { tables, views, ..view(catalog, stored) }));
    }
}

fn set<T: Clone>(map: &mut BTreeMap<String, T>, key: &str, value: Option<&T>) {
    match value {
        Some(value) => map.insert(key.to_owned(), value.clone()),
        None => map.remove(key),
    };
}

impl ClusterAdmin {
    /// A database as it is now, by its storage name.
    ///
    /// # Errors
    /// If there is none of this name.
    pub fn database(&self, name: &str) -> Result<Arc<Database>> {
        self.indexed(name, |indexed| indexed.database.clone())
    }

    /// The tables of a class in a database, by its storage name.
    pub(crate) fn tables_of(&self, database: &str, class: TableClass) -> Vec<Arc<TableDef>> {
        self.indexed(database, |indexed| indexed.classes[class as usize].values().cloned().collect()).unwrap_or_default()
    }

    /// Whether a database has a table of a class.
    pub(crate) fn has_tables(&self, database: &str, class: TableClass) -> bool {
        self.indexed(database, |indexed| !indexed.classes[class as usize].is_empty()).unwrap_or(false)
    }

    fn indexed<T>(&self, name: &str, read: impl FnOnce(&IndexedDatabase) -> T) -> Result<T> {
        let (key, mut seen) = (name.to_lowercase(), self.seen.lock());
        let catalog = self.catalog();
        if let Some(indexed) = seen.get(&key).filter(|indexed| indexed.version == catalog.version) {
            return Ok(read(indexed));
        }
        if seen.len() > catalog.databases.len() {
            seen.retain(|name, _| catalog.databases.contains_key(name));
        }
        if let Some(now) = catalog.split_from(name) {
            return Err(stoa_engine::Error::retryable(format!(
                "the partitions of database '{}' were split: try again",
                now.sql_name()
            )));
        }
        let stored = catalog.database(name).map_err(invalid)?;
        let indexed = seen.entry(key).or_default();
        indexed.update(&catalog, stored);
        Ok(read(indexed))
    }
}

#[cfg(test)]
mod tests {
    use stoa_catalog::placement::PlacementKind;
    use stoa_catalog::{Command, Job, SplitChange};
    use stoa_exec::CancelToken;
    use stoa_rpc::{Io, LeafPool, PeerPool, Security};

    use super::*;
    use crate::Membership;

    #[test]
    fn lookups_follow_a_split_that_commits_after_they_begin() {
        let (folder, io) = (tempfile::tempdir().unwrap(), Io::start("test-io").unwrap());
        let peers = Arc::new(PeerPool::new(io.clone(), Security::default()));
        let membership = Arc::new(Membership::open(folder.path(), peers, stoa_consensus::Options::default()).unwrap());
        // Only the catalog is used: nothing connects to these addresses.
        membership.begin("coordinator.invalid:1").unwrap();
        membership.bootstrap().unwrap();
        let admin = ClusterAdmin::new(membership.clone(), Arc::new(LeafPool::new(io, Security::default())), Arc::default());
        let apply = |command: Command| membership.consensus().unwrap().propose(&command).unwrap();
        apply(Command::AddLeaf { address: "leaf.invalid:1".into(), group: None });
        let placement = PlacementKind::LoadBalanced;
        apply(Command::CreateDatabase { name: "d".into(), partitions: 2, redundancy: 1, placement, asynchronous: false });
        let before = apply(Command::Split { database: "d".into(), change: SplitChange::Request });
        assert_eq!(admin.resolve_in(&before, "d").unwrap().masters.len(), 2);
        let change = SplitChange::Commit(before.plan_split(&before.databases["d"]).unwrap());
        apply(Command::Split { database: "d".into(), change });
        assert!(admin.database("d").is_err());
        assert_eq!(admin.resolve_in(&before, "d").unwrap().masters.len(), 4);
        assert_eq!(admin.run_job("d", Job::Rebalance, &CancelToken::default()).unwrap(), 0);
    }
}
