//! The scan of an attempt on the calling thread. It reads its rows at once, and fails as soon as they exceed the budget.

use std::time::Instant;

use stoa_columnstore::Datum;
use stoa_plan::{Plan, Scan};

use crate::Result;
use crate::batch::columns::concat_typed;
use crate::context::held::Rows;
use crate::context::profile::{LocalCounts, Recorder};
use crate::operators::scan::{Paths, ScanInput, ScanSource, ScanState};
use crate::query::executor::Executor;
use crate::query::inline::{InlineBudget, Mode, declined};

/// A selective scan whose morsels are chosen.
pub(super) struct BoundedScan<'a> {
    source: ScanSource,
    /// Whether its morsels cover all matching rows.
    is_complete: bool,
    /// No more rows are read above it.
    limit: usize,
    budget: &'a InlineBudget,
    recorder: &'a Recorder,
}

impl<'a> BoundedScan<'a> {
    pub fn new(
        exec: &'a Executor<'_>,
        budget: &'a InlineBudget,
        (plan, scan): (&Plan, &Scan),
        input: &ScanInput<'_>,
        paths: Paths,
    ) -> Result<BoundedScan<'a>> {
        let (limit, left) = (exec.passing.enough(plan), budget.rows.left());
        let is_large = limit > left && scan.filters.is_empty() && input.filters.is_empty() && input.table.rows() > left as u64;
        let first = exec.passing.first_rows(plan);
        if is_large && first.is_none() {
            return Err(declined());
        }
        if budget.mode == Mode::Start {
            exec.reads.add_scan(&input.table);
        } else {
            exec.reads.add(&input.table);
        }
        let mut source = ScanSource::without_morsels(plan.id, scan, input, paths)?;
        let is_complete = first.is_some_and(|first| source.select_first(scan, input, &first, budget.effort(), &exec.ctx.cancel))
            || !is_large && source.select_morsels(budget.effort())?;
        if !is_complete && limit > left {
            return Err(declined());
        }
        budget.filtered.spend(source.rows())?;
        Ok(BoundedScan { source, is_complete, limit, budget, recorder: &exec.recorder })
    }

    /// About how many bytes the selected rows of the current morsel take.
    fn selected_bytes(&self, state: &ScanState) -> Result<usize> {
        self.source.selected_bytes(state).ok_or_else(declined)
    }

    /// Some columns of its only row, if a single morsel has that.
    pub fn single_row(&self, ordinals: &[usize]) -> Result<Option<Vec<Option<Datum>>>> {
        if !self.is_complete || self.source.morsels() != 1 {
            return Ok(None);
        }
        let mut state = self.source.state();
        self.source.begin(&mut state, 0)?;
        if self.selected_bytes(&state)? > self.budget.bytes.left() {
            return Ok(None);
        }
        self.source.single_row(&state, ordinals)
    }

    /// Its rows, up to the limit, in one batch.
    pub fn rows(&self, input: &ScanInput<'_>) -> Result<Rows> {
        let started = self.recorder.is_on().then(Instant::now);
        let (mut state, mut batches, mut rows) = (self.source.state(), vec![], 0);
        let wanted = self.limit.min(self.budget.rows.left() + 1);
        for morsel in 0..self.source.morsels() {
            if rows == wanted {
                break;
            }
            self.source.begin(&mut state, morsel)?;
            self.source.keep_first(&mut state, wanted - rows);
            self.budget.bytes.spend(self.selected_bytes(&state)?)?;
            while rows < wanted
                && let Some(batch) = self.source.next(&mut state)?
            {
                let batch = if batch.rows > wanted - rows { batch.slice(0, wanted - rows) } else { batch };
                rows += batch.rows;
                batches.push(batch);
            }
        }
        if !self.is_complete && rows < self.limit {
            return Err(declined());
        }
        self.budget.rows.spend(rows)?;
        if let Some(started) = started {
            let nanos = started.elapsed().as_nanos() as u64;
            self.recorder.add(self.source.node(), &LocalCounts { rows: rows as u64, batches: batches.len() as u64, nanos });
            self.source.describe(Some(state.counters()), self.recorder);
        }
        let layout = self.source.layout(input);
        if batches.len() > 1 {
            let types: Vec<_> = layout.columns.iter().map(|column| column.field.ty).collect();
            batches = vec![concat_typed(&batches, &types)?];
        }
        Ok(Rows { layout, batches: batches.into_iter().map(Into::into).collect(), reservations: vec![] })
    }
}
