//! The statistics and keys of a store's tables, as planning reads them.

use stoa_plan::{StatisticsSource, TableStatistics};

use super::Store;

/// See the module.
pub struct StoreStatistics<'a>(pub &'a dyn Store);

impl StatisticsSource for StoreStatistics<'_> {
    fn table(&self, name: &str) -> Option<TableStatistics> {
        self.0.statistics(name)
    }

    fn index_keys(&self, table: &str) -> Vec<Vec<u32>> {
        self.0.table(table).map_or_else(Vec::new, |def| def.index_keys().map(|(_, key)| key.to_vec()).collect())
    }

    fn unique_keys(&self, table: &str) -> Vec<Vec<u32>> {
        self.0.table(table).map_or_else(Vec::new, |def| def.unique_keys.iter().map(|key| key.columns.clone()).collect())
    }
}
