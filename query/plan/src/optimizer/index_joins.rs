//! The cost of a join whose probe side is read through an index.
//!
//! An index join is an ordinary hash join: its runtime filter takes the build keys to the scan, which looks them up in one batch. So
//! the optimizer only has to choose an order in which few keys are built and the indexed table probes, and distribution has to keep it.

use super::estimate::{Estimate, Estimator};
use super::runtime_filters::filterable;
use super::single_row::is_fixed;
use crate::cost::COSTS;
use crate::{ColumnId, Expr, Join, Node, Plan, StatisticsSource};

/// How join keys can find the rows of a scan.
pub struct Lookups {
    /// The first column of each index that the filters do not fix, and the cost of looking up a value of it, in scanned rows.
    columns: Vec<(ColumnId, f64)>,
    /// The rows that the scan filters if it gets no keys.
    scanned: f64,
}

impl Lookups {
    /// The lookups of a plan, which has none unless it is a scan.
    pub fn of(plan: &Plan, estimate: &Estimate, estimator: &Estimator<'_>) -> Lookups {
        let mut lookups = Lookups { columns: vec![], scanned: estimate.unfiltered };
        let Node::Scan(scan) = &plan.node else { return lookups };
        let unique_keys = estimator.statistics.unique_keys(&scan.table);
        for key in estimator.statistics.index_keys(&scan.table) {
            let fixed = key.iter().take_while(|ordinal| is_fixed(scan, **ordinal, 1)).count();
            let next = scan.columns.iter().find(|column| key.get(fixed) == Some(&column.ordinal));
            let is_hashed = fixed + 1 == key.len() && unique_keys.contains(&key);
            let cost = if is_hashed { COSTS.rows_per_probe } else { COSTS.rows_per_search };
            lookups.columns.extend(next.map(|column| (column.field.id, cost)));
            if fixed > 0 {
                lookups.scanned = estimate.rows;
            }
        }
        lookups
    }

    /// What the best index saves against scanning and probing all rows. Each equality has the probed side first.
    pub fn saving(&self, on: &[(Expr, Expr)], probe: &Estimate, build: &Estimate) -> f64 {
        let pairs = on.iter().filter(|pair| !self.columns.is_empty() && filterable(pair));
        pairs.filter_map(|(probed, key)| self.saving_of(probed, probe, build.distinct(key))).fold(0.0, f64::max)
    }

    /// `None` unless looking up so many values of a probed key is cheaper than the scan.
    fn saving_of(&self, probed: &Expr, probe: &Estimate, keys: f64) -> Option<f64> {
        let column = probed.without_collation_key();
        let costs = self.columns.iter().filter(|(id, _)| column.as_column() == Some(*id)).map(|(_, cost)| *cost);
        let per_key = costs.reduce(f64::min).filter(|_| keys <= COSTS.max_index_keys)?;
        let share = (keys / probe.domain(column)).min(1.0);
        let saved_rows = self.scanned - per_key * keys - COSTS.rows_per_probe * share * self.scanned;
        (saved_rows > 0.0).then_some(COSTS.scan_row * saved_rows + (1.0 - share) * probe.rows)
    }
}

/// Whether the probe side of an optimized join is expected to look up the keys of its runtime filters in an index.
pub fn is_index_join(join: &Join, statistics: &dyn StatisticsSource) -> bool {
    let (keys, side) = (join.side(join.build).rows, join.build.other());
    let probe = join.side(side);
    if join.publishes.is_empty() || !matches!(probe.node, Node::Scan(_)) {
        return false;
    }
    let estimator = Estimator::new(statistics, 1, &COSTS);
    let estimate = estimator.plan(probe);
    let lookups = Lookups::of(probe, &estimate, &estimator);
    let mut probed = join.publishes.iter().filter_map(|(_, at)| join.keys(side).nth(*at as usize));
    probed.any(|key| lookups.saving_of(key, &estimate, keys).is_some())
}
