//! Rows that are made part by part when a pipeline reads them, so that those of a part a worker need memory at once.

use std::sync::Arc;
use std::time::Instant;

use stoa_plan::NodeId;

use crate::Result;
use crate::context::OperatorContext;
use crate::context::profile::LocalCounts;
use crate::operators::Each;
use crate::operators::aggregate::{AggregateState, DirectGroups, GroupedAggregation, MergedParts};
use crate::operators::generate::LaterSeries;
use crate::operators::join::parted::LaterJoin;
use crate::operators::radix::PARTS;
use crate::operators::sort::runs::LaterRuns;
use crate::operators::window::LaterWindow;
use crate::pipeline::range_groups::RangeGroups;
use crate::pipeline::union::LaterUnion;

/// What makes them.
pub(crate) enum Later {
    Groups(MergedParts, GroupOutput),
    Ranges(Box<RangeGroups>, GroupOutput),
    Direct(DirectGroups, GroupOutput),
    Runs(LaterRuns),
    Join(LaterJoin),
    Series(LaterSeries),
    Window(Box<LaterWindow>),
    Union(LaterUnion),
}

impl Later {
    /// Number of parts.
    pub fn parts(&self) -> usize {
        match self {
            Later::Groups(groups, _) => groups.count(),
            Later::Ranges(ranges, _) => ranges.parts(),
            Later::Direct(groups, _) => groups.slices(),
            Later::Runs(runs) => runs.parts(),
            Later::Join(_) => PARTS,
            Later::Series(series) => series.parts(),
            Later::Window(window) => window.parts(),
            Later::Union(union) => union.parts(),
        }
    }

    /// About how many rows there are; more rather than less.
    pub fn rows(&self) -> usize {
        match self {
            Later::Groups(groups, _) => groups.rows(),
            Later::Ranges(ranges, _) => ranges.input.source_rows(),
            Later::Direct(groups, _) => groups.keys(),
            Later::Runs(runs) => runs.rows(),
            Later::Join(_) => usize::MAX,
            Later::Series(series) => series.rows(),
            Later::Window(window) => window.rows(),
            Later::Union(union) => union.rows(),
        }
    }

    /// Makes the rows of a part, which is asked for once.
    pub fn part(&self, context: OperatorContext<'_>, index: usize, each: &mut Each<'_>) -> Result<()> {
        match self {
            Later::Groups(groups, output) => {
                let mut started = Instant::now();
                groups.each(index, &mut |state| output.emit(context, state, &mut started, each)).map(drop)
            }
            Later::Ranges(ranges, output) => ranges.part(context, index, output, each),
            Later::Direct(groups, output) => {
                let mut started = Instant::now();
                output.emit(context, groups.slice(index)?, &mut started, each).map(drop)
            }
            Later::Runs(runs) => runs.part(context, index, each),
            Later::Join(join) => join.part(context, index, each),
            Later::Series(series) => series.part(context, index, each),
            Later::Window(window) => window.part(context, index, each),
            Later::Union(union) => union.part(context, index, each),
        }
    }
}

/// Turns merged groups into the rows of an aggregation.
pub(crate) struct GroupOutput {
    pub aggregation: Arc<GroupedAggregation>,
    /// The output columns that are read.
    pub keep: Vec<usize>,
    pub node: NodeId,
    /// Its rows are the node's.
    pub counted: bool,
}

impl GroupOutput {
    /// Passes on the rows of a state, and counts the time since `started`. False if no more are wanted.
    pub fn emit(
        &self,
        context: OperatorContext<'_>,
        state: AggregateState,
        started: &mut Instant,
        each: &mut Each<'_>,
    ) -> Result<bool> {
        let batches = self.aggregation.rows(state)?;
        let rows = if self.counted { batches.iter().map(|b| b.rows as u64).sum() } else { 0 };
        let nanos = started.elapsed().as_nanos() as u64;
        context.recorder.add(self.node, &LocalCounts { rows, batches: u64::from(self.counted) * batches.len() as u64, nanos });
        for batch in batches {
            if !each(batch.columns_at(&self.keep))? {
                return Ok(false);
            }
        }
        *started = Instant::now();
        Ok(true)
    }
}
