//! Sources of pipelines as morsels that workers claim.

use super::Source;
use crate::context::held::{Held, rows};
use crate::operators::join::tail::Tail;
use crate::{Batch, Reservation, Result};

/// Batches that are there, cut into morsels.
pub(crate) struct BatchSource {
    batches: Vec<Held>,
    morsels: Vec<(usize, usize, usize)>,
    rows: usize,
    reservations: Vec<Reservation>,
}

impl BatchSource {
    /// A source of these batches, whose memory is reserved; large ones are cut at `morsel_rows`.
    pub fn new(batches: Vec<Held>, morsel_rows: usize, reservations: Vec<Reservation>) -> BatchSource {
        let mut morsels = Vec::with_capacity(batches.len());
        for (i, batch) in batches.iter().enumerate() {
            let mut start = 0;
            // What is on disk is read once.
            let most = if batch.is_on_disk() { usize::MAX } else { morsel_rows.max(1) };
            while start < batch.rows() {
                let rows = most.min(batch.rows() - start);
                morsels.push((i, start, rows));
                start += rows;
            }
        }
        let rows = rows(&batches);
        BatchSource { batches, morsels, rows, reservations }
    }

    /// The row, if there is one alone.
    pub fn single_row(&self) -> Result<Option<Batch>> {
        match &self.batches[..] {
            [batch] if batch.rows() == 1 => batch.load().map(Some),
            _ => Ok(None),
        }
    }

    /// The batches again, and the memory that they hold.
    pub fn into_parts(self) -> (Vec<Held>, Vec<Reservation>) {
        (self.batches, self.reservations)
    }

    /// The rows of a morsel.
    pub fn morsel(&self, index: usize) -> Result<Batch> {
        let (batch, start, rows) = self.morsels[index];
        let batch = &self.batches[batch];
        if rows == batch.rows() { batch.load() } else { batch.slice(start, rows).load() }
    }
}

/// What a pass reads.
pub(crate) enum Input<'a> {
    Source(&'a Source),
    Tail(usize, Tail<'a>),
}

impl Input<'_> {
    /// Number of morsels.
    pub fn morsels(&self) -> usize {
        match self {
            Input::Source(Source::Scan(scan)) => scan.morsels(),
            Input::Source(Source::Batches(batches)) => batches.morsels.len(),
            Input::Source(Source::Later(later)) => later.parts(),
            // One for each worker; all are done when its rows end.
            Input::Source(Source::External(_)) => rayon::current_num_threads(),
            Input::Tail(_, tail) => tail.morsels(),
        }
    }

    /// Number of rows.
    pub fn rows(&self) -> usize {
        match self {
            Input::Source(Source::Scan(scan)) => scan.rows(),
            Input::Source(Source::Batches(batches)) => batches.rows,
            Input::Source(Source::Later(later)) => later.rows(),
            Input::Source(Source::External(_)) => usize::MAX,
            Input::Tail(_, tail) => tail.rows(),
        }
    }
}
