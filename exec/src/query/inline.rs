//! Decides whether a query runs on the calling thread, because waking a worker would take longer than its work.

use stoa_plan::{Node, Plan, Query, Scan, SubplanKind};

use crate::context::held::{Held, rows};
use crate::operators::scan::{Effort, ScanInput, ScanSource};
use crate::pipeline::run::SMALL_SOURCE;
use crate::query::executor::Executor;

/// The most rows that joins, aggregations and sorts process on the calling thread.
const MOST_COMBINED: usize = 4096;

impl Executor<'_> {
    /// Whether the query is certain to process few rows. If that is due to indexes or zone maps, its scans become selective.
    pub fn plan_inline(&mut self, query: &Query) -> bool {
        let mut selective = false;
        let only_receives = query.subplans.iter().all(|subplan| matches!(subplan.kind, SubplanKind::Received(_)));
        let inline = self.leaves.is_none() && only_receives && self.most_rows(&query.root, &mut selective).is_some();
        self.selective = inline && selective;
        inline
    }

    /// An upper bound of a plan's rows; `None` if any of its operators may process many.
    fn most_rows(&self, plan: &Plan, selective: &mut bool) -> Option<usize> {
        let mut rows_of = |input: &Plan| stoa_plan::stack::recurse(|| self.most_rows(input, selective));
        let combined = match &plan.node {
            Node::Scan(scan) => return self.most_scanned(plan, scan, selective),
            Node::Filter { input, .. }
            | Node::Project { input, .. }
            | Node::Limit { input, .. }
            | Node::Exchange { input, .. } => return rows_of(input),
            Node::SubplanScan(scan) => {
                let batches = &self.shared.get(&scan.subplan)?.batches;
                (!batches.iter().any(Held::is_on_disk)).then(|| rows(batches))?
            }
            Node::Values(values) => values.rows.len(),
            Node::Join(join) => (rows_of(&join.left)? + 1) * (rows_of(&join.right)? + 1),
            Node::Aggregate(aggregate) => rows_of(&aggregate.input)?.max(1) * aggregate.grouping_sets.len().max(1),
            Node::Sort { .. } | Node::Union { .. } => plan.inputs().into_iter().map(rows_of).sum::<Option<usize>>()?,
            _ => return None,
        };
        (combined <= MOST_COMBINED).then_some(combined)
    }

    /// Errors are left to the scan itself.
    fn most_scanned(&self, plan: &Plan, scan: &Scan, selective: &mut bool) -> Option<usize> {
        if scan.is_external() || self.storage.external(&scan.table).is_some() {
            return None;
        }
        let input = ScanInput { selective: true, ..self.scan_input(plan, scan, &self.once).ok()? };
        let rows = input.table.rows() as usize;
        if rows < SMALL_SOURCE {
            return Some(rows);
        }
        if scan.filters.is_empty() || plan.rows > SMALL_SOURCE as f64 || input.settings.no_fast_paths {
            return None;
        }
        self.reads.add_scan(&input.table);
        let _budget = self.ctx.budget().enter();
        let mut source = ScanSource::without_morsels(plan.id, scan, &input).ok()?;
        *selective = true;
        source.select_morsels(Effort { rows: SMALL_SOURCE - 1, may_wait: true }).ok()?.then(|| source.rows())
    }
}
