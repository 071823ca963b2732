//! Moves the rows of a large transaction to the replicas before any partition prepares, since a prepared partition blocks readers.

use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use stoa_exec::CancelToken;
use stoa_rpc::{Result, parallel};

use super::{Transaction, refused};

/// The log records of a transaction carry about so many bytes of rows from one leaf to all its replicas. Further rows become segments.
const INLINE_BYTES: usize = 2 << 20;
/// Fewer bytes in a partition are not worth a segment.
const MIN_SEGMENT_BYTES: usize = 128 << 10;
/// A transaction with fewer bytes of rows on a leaf is not examined.
pub(super) const LARGE_BYTES: usize = INLINE_BYTES / 4;
/// How long one call waits, which bounds the delay of a cancellation.
const WAIT_SLICE: Duration = Duration::from_millis(250);

impl Transaction {
    pub(super) fn buffered_bytes(&self) -> usize {
        self.parts().map(|part| part.buffered_bytes()).sum()
    }

    /// See [`stoa_rpc::leaf::LeafTransaction::stage`].
    pub(super) fn try_stage(&self) -> Result<bool> {
        if !self.is_large.load(Ordering::Relaxed) {
            return Ok(true);
        }
        self.shrink_records()?;
        self.wait_for_files()
    }

    /// Stages a transaction whose coordinator did not know its size.
    pub(super) fn stage_fully(&self) -> Result<()> {
        while !self.try_stage()? {}
        Ok(())
    }

    /// Stages the rows of a write operator, before which `buffered` bytes were in memory. Those of smaller statements accumulate until the
    /// commit, so that a long transaction does not write many small segments.
    pub(super) fn stage_statement(&self, buffered: usize, has_loaded: bool, cancel: &CancelToken) -> Result<()> {
        if self.is_large.fetch_or(has_loaded, Ordering::Relaxed) || has_loaded {
            if self.buffered_bytes().abs_diff(buffered) > LARGE_BYTES {
                self.shrink_records()?;
            }
            while !self.wait_for_files()? {
                cancel.check()?;
            }
        }
        Ok(())
    }

    /// Writes the rows that exceed [`INLINE_BYTES`] to segments.
    fn shrink_records(&self) -> Result<()> {
        let sizes =
            Vec::from_iter(self.partitions.values().map(|part| (part, part.replicated_bytes())).filter(|(_, bytes)| *bytes > 0));
        if sizes.iter().map(|(_, bytes)| bytes).sum::<usize>() <= INLINE_BYTES {
            return Ok(());
        }
        let share = MIN_SEGMENT_BYTES.max(INLINE_BYTES / sizes.len());
        let spilled = parallel::map(sizes, self.workers.threads() + 1, |(part, _)| {
            while part.replicated_bytes() > share {
                part.with(|state| self.workers.install(|| state.transaction.spill()).map_err(refused))?;
            }
            Ok(())
        });
        spilled.into_iter().collect::<Result<()>>()?;
        self.spill()
    }

    /// Whether the replicas have all segments within [`WAIT_SLICE`].
    fn wait_for_files(&self) -> Result<bool> {
        stoa_exec::scheduler::internal::release_permits();
        let (began, mut are_staged) = (Instant::now(), true);
        for part in self.partitions.values() {
            are_staged &=
                part.if_open(|open| open.wait_staged(WAIT_SLICE.saturating_sub(began.elapsed()))).unwrap_or(Ok(true))?;
        }
        Ok(are_staged)
    }
}
