//! Runs internal plans, each under an executor of its own, so that a failure leaves nothing behind in the query.

use std::sync::Arc;
use std::time::Duration;

use roaring::RoaringBitmap;
use stoa_columnstore::{Stored, Table, in_memory};
use stoa_plan::{DataType, NodeId, Plan};

use super::reader::ViewReader;
use super::segments::Covered;
use crate::batch::canonical;
use crate::context::held::{Held, Rows};
use crate::context::profile::LocalCounts;
use crate::query::executor::{Executor, Scope};
use crate::query::{Storage, guarded};
use crate::{Error, Layout, Result};

/// Stored groups per worker. Regrouping reduces them little, so each further worker adds a large state to merge.
const GROUPS_PER_WORKER: usize = 128 * 1024;

/// Storage with one table under every name.
struct OneTable(Arc<Table>);

impl Storage for OneTable {
    fn table(&self, _: &str) -> Result<Arc<Table>> {
        Ok(self.0.clone())
    }
}

impl ViewReader<'_> {
    /// Calls `run` with an executor whose scans read `table`. Its work counts for the aggregation and for its scan.
    pub fn with_table<T>(&self, table: Arc<Table>, run: impl FnOnce(&mut Executor<'_>) -> Result<T>) -> Result<T> {
        let (storage, outer) = (OneTable(table), self.exec);
        guarded(|reads| {
            let mut exec = Executor::new(&storage, outer.ctx, outer.progress.clone()).reading(reads);
            exec.parameters.clone_from(&outer.parameters);
            let result = run(&mut exec);
            for node in exec.recorder.finish(Duration::ZERO, 0).nodes.values() {
                let nanos = node.cpu.as_nanos() as u64;
                if let Some(scan) = &node.scan {
                    outer.recorder.add_scan(self.base.node, scan);
                    outer.recorder.add(self.base.node, &LocalCounts { rows: node.rows, batches: node.batches, nanos });
                } else {
                    outer.recorder.add(self.plan.id, &LocalCounts { nanos, ..LocalCounts::default() });
                    outer.recorder.memory(self.plan.id, node.memory as usize);
                }
            }
            result
        })
    }

    /// The same over the states of some segments, all of which have groups. Damaged states are discarded.
    pub fn with_states<T>(&self, covered: &[&Covered], run: impl FnOnce(&mut Executor<'_>) -> Result<T>) -> Result<T> {
        let first = covered.first().ok_or_else(|| Error::Internal("no view states to read".into()))?;
        let groups = covered.iter().filter_map(|own| own.state.groups.clone()).map(|segment| Stored { segment, deleted: None });
        let result = self.with_table(Arc::new(Table::of_segments(first.state.def.clone(), groups.collect())), run);
        if let Err(Error::Storage(_)) = &result {
            let is_damaged = |own: &Covered| {
                own.state.groups.iter().any(|groups| (0..own.state.def.columns.len()).any(|at| groups.column(at).is_err()))
            };
            let is_located = covered.iter().copied().any(is_damaged);
            for own in covered.iter().filter(|own| !is_located || is_damaged(own)) {
                own.stored.segment.discard_view_state(self.view);
            }
        }
        result
    }

    pub fn over_states(&self, plan: Plan, covered: &[&Covered]) -> Result<Rows> {
        let rows = covered.iter().filter_map(|own| own.state.groups.as_ref()).map(|groups| groups.rows() as u64).sum();
        self.with_states(covered, |exec| {
            // Merging a sketch takes far longer than adding a number.
            if plan.fields().iter().all(|field| field.ty != DataType::Binary) {
                exec.scan_workers = (rows as usize).div_ceil(GROUPS_PER_WORKER);
            }
            collect(exec, plan, rows, &Scope::default())
        })
    }

    /// Runs a plan over the live rows of one segment of the base table.
    pub fn over_segment(&self, plan: Plan, stored: Stored) -> Result<Rows> {
        let rows = stored.rows();
        self.with_table(self.table_of(vec![stored]), |exec| collect(exec, plan, rows, &Scope::default()))
    }

    /// Runs a plan over the given rows of some segments, whether they are deleted or not.
    pub fn over_rows(&self, plan: Plan, subsets: &[(&Covered, &Arc<RoaringBitmap>)]) -> Result<Rows> {
        let segments = subsets.iter().map(|(own, _)| Stored { segment: own.stored.segment.clone(), deleted: None });
        self.with_table(self.table_of(segments.collect()), |exec| {
            exec.row_subsets = subsets.iter().map(|(_, rows)| Arc::clone(rows)).collect();
            collect(exec, plan, subsets.iter().map(|(_, rows)| rows.len()).sum(), &Scope::default())
        })
    }

    fn table_of(&self, segments: Vec<Stored>) -> Arc<Table> {
        Arc::new(Table::of_segments(self.base.table.def.clone(), segments))
    }
}

/// Runs a plan whose input has at most `input_rows`. The result has canonical columns in the order of the plan's fields.
pub(super) fn collect(exec: &mut Executor<'_>, mut plan: Plan, input_rows: u64, scope: &Scope) -> Result<Rows> {
    let mut next = 0;
    plan.walk_mut(&mut |node| {
        (node.id, node.rows) = (NodeId(next), node.rows.min(input_rows as f64));
        next += 1;
    });
    let fields = plan.fields();
    exec.required.to_mut().add(&plan, fields.iter().map(|field| field.id).collect());
    let mut rows = exec.collect(&plan, scope, "a materialized view")?;
    // The files are checked for read errors when the plan ends, so its result must not point into them.
    for held in &mut rows.batches {
        let Held::Memory(batch) = held else { continue };
        for (column, field) in batch.columns.iter_mut().zip(&fields) {
            *column = in_memory(&canonical(column, field.ty)?)?;
        }
    }
    Ok(rows)
}

/// The rows of results with the same column types.
pub(super) fn concat(parts: Vec<Rows>) -> Rows {
    let fields: Vec<_> = parts.iter().take(1).flat_map(|part| &part.layout.columns).map(|column| column.field.clone()).collect();
    let mut all = Rows { layout: Layout::of(&fields, &[]), batches: vec![], reservations: vec![] };
    for part in parts {
        all.batches.extend(part.batches);
        all.reservations.extend(part.reservations);
    }
    all
}
