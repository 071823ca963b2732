//! Which states of materialized views need a build, and the interface of their builder.
//!
//! Storage does not know plans, so `stoa-exec` supplies the [`ViewBuilder`].

use std::any::Any;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use arrow::array::ArrayRef;
use parking_lot::{Mutex, MutexGuard};

use crate::catalog::Catalog;
use crate::definition::ColumnDef;
use crate::definition::materialized::MaterializedView;
use crate::table::{Stored, Table};

/// The wait after the first failure of a build.
const MIN_BACKOFF: Duration = Duration::from_millis(250);
/// Further failures double the wait up to this.
const MAX_BACKOFF: Duration = Duration::from_secs(300);

/// The result of a [`ViewBuilder`].
#[derive(Debug)]
pub enum BuiltState {
    /// The groups of the segment, in any order.
    Groups {
        /// The keys, then the aggregates. Their names are ignored.
        columns: Vec<ColumnDef>,
        /// The number of keys.
        keys: usize,
        /// An array for each column, of its type.
        values: Vec<ArrayRef>,
        /// The reservation for the groups and for sorting and encoding them. It is dropped after they are written.
        memory: Box<dyn Any + Send>,
    },
    /// Why the segment gets no state. This is remembered until more of its rows are deleted.
    Skipped(String),
    /// Why the build failed this time.
    Retry(String),
}

/// Computes the states of materialized views.
pub trait ViewBuilder: Send + Sync {
    /// Aggregates the live rows of a table that consists of one segment.
    fn build(&self, view: &MaterializedView, segment: Arc<Table>) -> BuiltState;
}

/// The builds of a data directory.
#[derive(Default)]
pub(super) struct ViewBuilds {
    pub(super) builder: Mutex<Option<Arc<dyn ViewBuilder>>>,
    pub(super) history: Mutex<History>,
    building: Mutex<()>,
}

impl ViewBuilds {
    /// Held while states are built or removed. The holder reads the catalog afterwards, so it never undoes work for a newer one.
    pub(super) fn lock(&self) -> MutexGuard<'_, ()> {
        // The holder may need this thread's slot of the scheduler.
        let _blocking = stoa_scheduler::blocking();
        self.building.lock()
    }
}

/// Why a state needs a build, from the least urgent reason to the most.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Need {
    /// The segment was skipped, and rows were deleted since.
    Skipped,
    /// Queries correct the state for this many deleted rows per million.
    Outdated(u64),
    Missing,
}

impl Need {
    pub(super) fn of(stored: &Stored, view: &MaterializedView) -> Option<Need> {
        let Some(file) = stored.segment.state_file(view) else { return Some(Need::Missing) };
        let (built, now) = (file.deleted.as_ref(), stored.deleted.as_ref().filter(|rows| !rows.is_empty()));
        if built.map(Arc::as_ptr) == now.map(Arc::as_ptr) || built == now {
            return None;
        }
        let rows = stored.deleted_rows().abs_diff(built.map_or(0, |rows| rows.len()));
        Some(if file.state.is_ok() {
            Need::Outdated(rows * 1_000_000 / stored.segment.rows().max(1) as u64)
        } else {
            Need::Skipped
        })
    }
}

/// A state to build. It consists of IDs, so that it keeps no merged segment on disk.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Build {
    table: u64,
    partition: usize,
    segment: u64,
    view: u64,
}

impl Build {
    /// The builds that a table needs.
    pub(super) fn needed(table: &Table) -> Vec<(Need, Build)> {
        let mut builds = Vec::new();
        for view in table.def.materialized_views().iter().filter(|view| table.def.view_ordinals(view).is_some()) {
            for (partition, part) in table.partitions.iter().enumerate() {
                for stored in &part.segments {
                    let build = Build { table: table.id, partition, segment: stored.segment.id(), view: view.id };
                    builds.extend(Need::of(stored, view).map(|need| (need, build)));
                }
            }
        }
        builds
    }

    /// Its view, its segment and a table of only that segment, unless the build is no longer needed.
    pub(super) fn input(self, catalog: &Catalog) -> Option<(MaterializedView, Stored, Table)> {
        let table = catalog.table_of(self.table)?;
        let view = table.def.materialized_views().iter().find(|view| view.id == self.view)?;
        let stored = table.partitions.get(self.partition)?.segments.iter().find(|stored| stored.segment.id() == self.segment)?;
        Need::of(stored, view)?;
        Some((view.clone(), stored.clone(), Table::of_segments(Arc::clone(&table.def), vec![stored.clone()])))
    }
}

/// What the background thread remembers between passes.
#[derive(Default)]
pub(super) struct History {
    /// The deleted rows in the segments of each table, and when that number was first seen.
    deletes: BTreeMap<u64, (u64, Instant)>,
    /// When a build last failed, and how long it then waits.
    failures: BTreeMap<Build, (Instant, Duration)>,
}

impl History {
    /// Notes new deletes, and forgets all that these builds do not need.
    pub(super) fn observe(&mut self, catalog: &Catalog, builds: &[(Need, Build)]) {
        let builds: BTreeSet<Build> = builds.iter().map(|(_, build)| *build).collect();
        self.failures.retain(|build, _| builds.contains(build));
        let tables: BTreeSet<u64> = builds.iter().map(|build| build.table).collect();
        let before = std::mem::take(&mut self.deletes);
        for table in tables.into_iter().filter_map(|id| catalog.table_of(id)) {
            let rows: u64 = table.partitions.iter().flat_map(|part| &part.segments).map(Stored::deleted_rows).sum();
            let unchanged = before.get(&table.id).copied().filter(|(known, _)| *known == rows);
            self.deletes.insert(table.id, unchanged.unwrap_or_else(|| (rows, Instant::now())));
        }
    }

    /// How long the table of a build had been without deletes at the time of the last observation, `now`.
    pub(super) fn pause(&self, build: Build, now: Instant) -> Duration {
        self.deletes.get(&build.table).map_or(Duration::ZERO, |(_, since)| now.saturating_duration_since(*since))
    }

    pub(super) fn is_backing_off(&self, build: Build) -> bool {
        self.failures.get(&build).is_some_and(|(at, wait)| at.elapsed() < *wait)
    }

    /// Returns whether no other failure is known.
    pub(super) fn note_failure(&mut self, build: Build) -> bool {
        let is_first = self.failures.is_empty();
        let wait = self.failures.get(&build).map_or(MIN_BACKOFF, |(_, wait)| MAX_BACKOFF.min(*wait * 2));
        self.failures.insert(build, (Instant::now(), wait));
        is_first
    }
}
