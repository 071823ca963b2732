//! The cost of a join whose probe side is read through an index.
//!
//! An index join is an ordinary hash join: its runtime filter takes the build keys to the scan, which looks them up in one batch. So
//! the optimizer only has to choose an order in which few keys are built and the indexed table probes.

use super::estimate::{Estimate, Estimator};
use super::runtime_filters::filterable;
use super::single_row::is_fixed;
use crate::cost::COSTS;
use crate::{ColumnId, Expr, Node, Plan};

/// How join keys can find the rows of a scan.
pub struct Lookups {
    /// The first column of each index that the filters do not fix.
    columns: Vec<ColumnId>,
    /// The rows that the scan filters if it gets no keys.
    scanned: f64,
}

impl Lookups {
    /// The lookups of a plan, which has none unless it is a scan.
    pub fn of(plan: &Plan, estimate: &Estimate, estimator: &Estimator<'_>) -> Lookups {
        let mut lookups = Lookups { columns: vec![], scanned: estimate.unfiltered };
        let Node::Scan(scan) = &plan.node else { return lookups };
        for key in estimator.statistics.index_keys(&scan.table) {
            let fixed = key.iter().take_while(|ordinal| is_fixed(scan, **ordinal, 1)).count();
            let next = scan.columns.iter().find(|column| key.get(fixed) == Some(&column.ordinal));
            lookups.columns.extend(next.map(|column| column.field.id));
            if fixed > 0 {
                lookups.scanned = estimate.rows;
            }
        }
        lookups
    }

    /// What the best index saves against scanning and probing all rows. Each equality has the probed side first.
    pub fn saving(&self, on: &[(Expr, Expr)], probe: &Estimate, build: &Estimate) -> f64 {
        let saving = |pair: &(Expr, Expr)| {
            let column = pair.0.as_collation_key().map_or(&pair.0, |(text, _)| text);
            column.as_column().filter(|id| self.columns.contains(id) && filterable(pair))?;
            let keys = Some(build.distinct(&pair.1)).filter(|keys| *keys <= COSTS.max_index_keys)?;
            let share = (keys / probe.domain(column)).min(1.0);
            let saved = COSTS.scan_row * self.scanned - COSTS.index_row * (keys + share * self.scanned);
            (saved > 0.0).then_some(saved + (1.0 - share) * probe.rows)
        };
        on.iter().filter_map(saving).fold(0.0, f64::max)
    }
}
