//! The tables of one state of a data directory. Cloning them, changing one and reading their totals never visit the others.

use std::sync::Arc;

use super::persistent_map::PersistentMap;
use crate::table::{Partition, Table, distinct_files};

#[derive(Clone, Default)]
pub(crate) struct Tables {
    /// By name in lower case.
    by_name: PersistentMap<Arc<str>, Arc<Table>>,
    /// The keys of `by_name`, by table ID.
    names: PersistentMap<u64, Arc<str>>,
    totals: Totals,
}

/// Sums over all tables.
#[derive(Clone, Copy, Default)]
pub(crate) struct Totals {
    /// It wraps, because a damaged manifest may claim any length.
    pub segment_bytes: u64,
    /// Partitions with rows in memory.
    pub unflushed: u64,
    /// Tables with a TTL.
    pub expiring: u64,
    /// Materialized views.
    pub materialized: u64,
}

impl Totals {
    /// Adds or subtracts a table, except for the partitions that it shares with `other`.
    fn count(&mut self, table: &Table, other: Option<&Table>, apply: fn(u64, u64) -> u64) {
        let is_shared = |number: usize, part: &Arc<Partition>| {
            other.and_then(|other| other.partitions.get(number)).is_some_and(|other| Arc::ptr_eq(part, other))
        };
        for (_, part) in table.partitions.iter().enumerate().filter(|(number, part)| !is_shared(*number, part)) {
            let files = distinct_files(part.segments.iter().map(|stored| &stored.segment));
            self.segment_bytes = files.map(|file| file.fingerprint().length).fold(self.segment_bytes, apply);
            self.unflushed = apply(self.unflushed, u64::from(part.memory.rows() > 0));
        }
        self.expiring = apply(self.expiring, u64::from(table.def.ttl().is_some()));
        self.materialized = apply(self.materialized, table.def.materialized_views().len() as u64);
    }

    fn replace(&mut self, old: Option<&Table>, new: Option<&Table>) {
        old.into_iter().for_each(|old| self.count(old, new, u64::wrapping_sub));
        new.into_iter().for_each(|new| self.count(new, old, u64::wrapping_add));
    }
}

impl Tables {
    pub fn len(&self) -> usize {
        self.by_name.len()
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    pub fn totals(&self) -> Totals {
        self.totals
    }

    /// A table, by its name in lower case.
    pub fn get(&self, key: &str) -> Option<&Arc<Table>> {
        self.by_name.get(key)
    }

    pub fn by_id(&self, id: u64) -> Option<&Arc<Table>> {
        self.get(self.names.get(&id)?)
    }

    /// All tables, in the order of their names.
    pub fn values(&self) -> impl Iterator<Item = &Arc<Table>> {
        self.changed_since(0)
    }

    /// Identifies this state for [`Tables::changed_since`].
    pub fn stamp(&self) -> u64 {
        self.by_name.stamp()
    }

    /// The tables that were created or changed after the state with this stamp.
    pub fn changed_since(&self, stamp: u64) -> impl Iterator<Item = &Arc<Table>> {
        self.by_name.values_since(stamp)
    }

    /// Adds a table, in place of any with the same name or ID.
    pub fn insert(&mut self, table: Arc<Table>) {
        let key: Arc<str> = table.name().to_lowercase().into();
        if self.names.get(&table.id) != Some(&key) {
            let namesake = self.get(&key).map(|other| other.id);
            namesake.into_iter().chain([table.id]).for_each(|id| self.remove(id));
            self.names.insert(table.id, Arc::clone(&key));
        }
        self.totals.replace(self.by_name.get(&key).map(Arc::as_ref), Some(&table));
        self.by_name.insert(key, table);
    }

    pub fn remove(&mut self, id: u64) {
        let removed = self.names.remove(&id).and_then(|key| self.by_name.remove(&key));
        self.totals.replace(removed.as_deref(), None);
    }

    pub fn retain(&mut self, keep: impl Fn(&Table) -> bool) {
        self.clone().values().filter(|table| !keep(table)).for_each(|table| self.remove(table.id));
    }
}

impl FromIterator<Arc<Table>> for Tables {
    fn from_iter<I: IntoIterator<Item = Arc<Table>>>(all: I) -> Tables {
        let mut tables = Tables::default();
        all.into_iter().for_each(|table| tables.insert(table));
        tables
    }
}
