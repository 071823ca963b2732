//! The statistics and keys of a store's tables, as planning reads them.
//!
//! A plan shows in the order of unsorted rows and in which error is raised. So it must not depend on rows that a policy hides.

use stoa_plan::{ColumnStatistics, StatisticsSource, TableStatistics};

use super::Store;
use crate::authorization::row_policies::is_restricted;

/// A restricted user's plans take smaller tables for this size.
const MIN_MAGNITUDE: u64 = 1 << 16;

/// See the module.
pub struct StoreStatistics<'a>(pub &'a dyn Store);

/// Without any facts about values, and with the rows rounded up to a power of 16. That still keeps large tables on the probe side of joins.
fn magnitude(all: &TableStatistics) -> TableStatistics {
    let bits = (all.rows.max(MIN_MAGNITUDE) - 1).ilog2() + 1;
    TableStatistics {
        rows: 1 << bits.next_multiple_of(4).min(60),
        columns: vec![ColumnStatistics::default(); all.columns.len()],
        partitions: all.partitions,
    }
}

impl StatisticsSource for StoreStatistics<'_> {
    fn table(&self, name: &str) -> Option<TableStatistics> {
        self.0.statistics(name).map(|all| if is_restricted(self.0, name) { magnitude(&all) } else { all })
    }

    fn index_keys(&self, table: &str) -> Vec<Vec<u32>> {
        self.0.table(table).map_or_else(Vec::new, |def| def.index_keys().map(|(_, key)| key.to_vec()).collect())
    }

    fn unique_keys(&self, table: &str) -> Vec<Vec<u32>> {
        self.0.table(table).map_or_else(Vec::new, |def| def.unique_keys.iter().map(|key| key.columns.clone()).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn magnitudes_are_powers_of_16() {
        let rounded = |rows| magnitude(&TableStatistics { rows, ..TableStatistics::default() }).rows.ilog2();
        assert_eq!([0, 1 << 16, (1 << 16) + 1, 1 << 20, u64::MAX].map(rounded), [16, 16, 20, 20, 60]);
    }
}
