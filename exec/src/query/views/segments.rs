//! Compares the segments of a snapshot with their states.

use std::sync::Arc;

use roaring::RoaringBitmap;
use stoa_columnstore::{MaterializedView, Partition, Stored, Table, ViewState};
use stoa_plan::{Node, NodeId, Plan, Scan};

use crate::query::executor::{Executor, Scope};

/// The part of the base table that an aggregation reads.
pub(super) struct Base<'a> {
    pub scan: &'a Scan,
    /// The node of the scan.
    pub node: NodeId,
    pub table: Arc<Table>,
    /// `None`: all.
    pub partition: Option<usize>,
}

impl<'a> Base<'a> {
    /// `None` unless the aggregation reads one stored table, which has the definition that it was planned for.
    pub fn of(exec: &Executor<'_>, aggregate: &'a Plan, scope: &Scope) -> Option<Base<'a>> {
        let mut plan = aggregate.inputs().pop()?;
        while let Node::Project { input, .. } | Node::Filter { input, .. } = &plan.node {
            plan = input;
        }
        let Node::Scan(scan) = &plan.node else { return None };
        if exec.storage.external(&scan.table).is_some() {
            return None;
        }
        let table = exec.storage.table(&scan.table).ok()?;
        table.def.check_revision(scan.revision).ok()?;
        Some(Base { scan, node: plan.id, table, partition: scope.partition.filter(|_| !scan.reference) })
    }

    pub fn reads(&self, partition: usize) -> bool {
        self.partition.is_none_or(|own| own == partition)
    }

    fn partitions(&self) -> impl Iterator<Item = &Partition> {
        self.table.partitions.iter().enumerate().filter(|(at, _)| self.reads(*at)).map(|(_, partition)| &**partition)
    }

    pub fn segments(&self) -> impl Iterator<Item = &Stored> {
        self.partitions().flat_map(|partition| &partition.segments)
    }

    /// Live rows, including those in memory.
    pub fn rows(&self) -> u64 {
        self.partitions().map(Partition::rows).sum()
    }
}

/// A segment with a state.
pub(super) struct Covered {
    pub stored: Stored,
    pub state: Arc<ViewState>,
    /// Rows of the state that the snapshot does not see.
    pub surplus: Option<Arc<RoaringBitmap>>,
    /// Rows of the snapshot that were deleted before the state was built.
    pub missing: Option<Arc<RoaringBitmap>>,
}

impl Covered {
    /// `None` if it has no state, or if correcting the state would read more rows than a scan.
    pub fn of(stored: &Stored, view: &MaterializedView) -> Option<Covered> {
        let state = stored.segment.view_state(view)?;
        let surplus = state.groups.as_ref().and_then(|_| difference(stored.deleted.as_ref(), state.deleted.as_ref()));
        let missing = difference(state.deleted.as_ref(), stored.deleted.as_ref());
        let changed: u64 = surplus.iter().chain(&missing).map(|rows| rows.len()).sum();
        (changed <= stored.rows()).then(|| Covered { stored: stored.clone(), state, surplus, missing })
    }

    /// The rows of the segment that its state was built from.
    pub fn rows_of_state(&self) -> Stored {
        Stored { segment: self.stored.segment.clone(), deleted: self.state.deleted.clone() }
    }

    /// The rows that both the state and the snapshot have.
    pub fn common_rows(&self) -> Stored {
        let deleted = match (&self.stored.deleted, &self.missing) {
            (Some(deleted), Some(missing)) => Some(Arc::new(&**deleted | &**missing)),
            (deleted, missing) => deleted.as_ref().or(missing.as_ref()).cloned(),
        };
        Stored { segment: self.stored.segment.clone(), deleted }
    }
}

/// `None` if it is empty.
fn difference(rows: Option<&Arc<RoaringBitmap>>, without: Option<&Arc<RoaringBitmap>>) -> Option<Arc<RoaringBitmap>> {
    let rows = rows?;
    let rest = match without {
        None => rows.clone(),
        Some(without) if Arc::ptr_eq(rows, without) || rows == without => return None,
        Some(without) => Arc::new(&**rows - &**without),
    };
    (!rest.is_empty()).then_some(rest)
}
