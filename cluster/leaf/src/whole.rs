//! Tables over the partitions of a database that are here, kept between queries.
//!
//! What a table computes on first use, as its statistics, which merge a sketch of every column of every segment, would take longer than many
//! a query. A table is kept until one of its partitions changes, so that nothing old is held on to.

use std::collections::HashMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use stoa_columnstore::{Result, Table};

/// Tables that are kept at most; with more, all are made again.
const MOST: usize = 4096;
/// How many tables one call of [`WholeTables::prune`] examines on average.
const PRUNED: usize = 128;

/// By database, table and the ordinals of partitions.
type Key = (String, String, Vec<u32>);

/// The tables that were made lately.
#[derive(Default)]
pub(crate) struct WholeTables {
    cached: Mutex<HashMap<Key, Whole>>,
    prunes: AtomicUsize,
}

struct Whole {
    parts: Vec<Weak<Table>>,
    table: Arc<Table>,
}

impl Whole {
    fn is_of(&self, parts: &[Arc<Table>]) -> bool {
        self.parts.len() == parts.len() && self.parts.iter().zip(parts).all(|(own, part)| own.as_ptr() == Arc::as_ptr(part))
    }
}

impl WholeTables {
    /// The table over these parts, which `make` makes if it is not here.
    pub fn get(&self, key: Key, parts: &[Arc<Table>], make: impl FnOnce() -> Result<Table>) -> Result<Arc<Table>> {
        if let Some(known) = self.cached.lock().get(&key).filter(|known| known.is_of(parts)) {
            return Ok(known.table.clone());
        }
        let table = Arc::new(make()?);
        let mut kept = self.cached.lock();
        if kept.len() >= MOST {
            kept.clear();
        }
        kept.insert(key, Whole { parts: parts.iter().map(Arc::downgrade).collect(), table: table.clone() });
        Ok(table)
    }

    /// Lets go of tables whose partitions have changed or are gone.
    pub fn prune(&self) {
        let mut cached = self.cached.lock();
        if self.prunes.fetch_add(1, Ordering::Relaxed).is_multiple_of(cached.len() / PRUNED + 1) {
            cached.retain(|_, whole| whole.parts.iter().all(|part| part.strong_count() > 0));
        }
    }
}

#[cfg(test)]
mod tests {
    use stoa_columnstore::TableDef;

    use super::*;

    fn part() -> Arc<Table> {
        Arc::new(Table::of_partitions(Arc::new(TableDef::default()), vec![], vec![]))
    }

    #[test]
    fn a_table_is_kept_until_a_partition_changes() {
        let (tables, key) = (WholeTables::default(), ("d".to_owned(), "t".to_owned(), vec![0, 1]));
        let make = || Ok(Table::of_partitions(Arc::new(TableDef::default()), vec![], vec![]));
        let mut parts = vec![part(), part()];
        let first = tables.get(key.clone(), &parts, make).unwrap();
        assert!(Arc::ptr_eq(&first, &tables.get(key.clone(), &parts, make).unwrap()));
        tables.prune();
        assert!(Arc::ptr_eq(&first, &tables.get(key.clone(), &parts, make).unwrap()));
        parts[1] = part();
        assert!(!Arc::ptr_eq(&first, &tables.get(key, &parts, make).unwrap()));
        drop(parts);
        tables.prune();
        assert!(tables.cached.lock().is_empty());
    }
}
