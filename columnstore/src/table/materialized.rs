//! Tables as materialized views use them: subsets of their segments, and how many of these have states.

use std::sync::Arc;

use super::{Partition, Stored, Table};
use crate::definition::TableDef;
use crate::definition::materialized::MaterializedView;

/// How much of a table has states for a materialized view.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ViewCoverage {
    /// Segments of the table.
    pub segments: u64,
    /// Segments with a state, which may need a correction for later deletes.
    pub covered_segments: u64,
    /// Segments for which the builder declined to keep a state.
    pub skipped_segments: u64,
    /// Rows of the table, including those in memory.
    pub rows: u64,
    /// Live rows of the covered segments.
    pub covered_rows: u64,
    /// Rows of the states.
    pub groups: u64,
    /// Size of the states on disk.
    pub bytes: u64,
    /// Why one of the segments was skipped, or else why the last build of one failed.
    pub skip_reason: Option<String>,
}

impl Table {
    /// A table of these segments, in one partition.
    #[must_use]
    pub fn of_segments(def: Arc<TableDef>, segments: Vec<Stored>) -> Table {
        Table::new(0, def, vec![Arc::new(Partition { segments, ..Partition::default() })])
    }

    /// The same partitions with the segments that a function returns for each partition number and segment, and optionally the rows in memory.
    #[must_use]
    pub fn restricted(&self, mut segments: impl FnMut(usize, &Stored) -> Option<Stored>, with_memory: bool) -> Table {
        let restrict = |(number, part): (usize, &Arc<Partition>)| {
            let kept = part.segments.iter().filter_map(|stored| segments(number, stored)).collect();
            let mut restricted = Partition { segments: kept, ..Partition::default() };
            // The cache holds the statistics of one list of segments, so a subset would evict those of the table.
            if restricted.segments.len() == part.segments.len() {
                restricted.statistics = Arc::clone(&part.statistics);
            }
            if with_memory {
                (restricted.memory, restricted.own) = (part.memory.clone(), part.own.clone());
            }
            Arc::new(restricted)
        };
        let partitions = self.partitions.iter().enumerate().map(restrict).collect();
        Table { ordinals: self.ordinals.clone(), ..Table::new(self.id, Arc::clone(&self.def), partitions) }
    }

    /// The states that its segments have for a view.
    #[must_use]
    pub fn view_coverage(&self, view: &MaterializedView) -> ViewCoverage {
        let mut coverage = ViewCoverage { rows: self.rows(), ..ViewCoverage::default() };
        for stored in self.partitions.iter().flat_map(|part| &part.segments) {
            coverage.segments += 1;
            let Some(file) = stored.segment.state_file(view) else { continue };
            match &file.state {
                Ok(state) => {
                    coverage.covered_segments += 1;
                    coverage.covered_rows += stored.rows();
                    coverage.groups += state.groups.as_ref().map_or(0, |groups| groups.rows() as u64);
                    coverage.bytes += file.bytes;
                }
                Err(reason) => {
                    coverage.skipped_segments += 1;
                    coverage.skip_reason.get_or_insert_with(|| reason.clone());
                }
            }
        }
        if coverage.skip_reason.is_none() {
            let failure = self.segments().find_map(|segment| segment.state_failure(view));
            coverage.skip_reason = failure.map(|error| format!("the build will be retried: {error}"));
        }
        coverage
    }
}
