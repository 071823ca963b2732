//! The round before the commit of a large transaction, in which its leaves finish sending rows to their replicas.
//!
//! Without it, a partition that prepares early would block the readers of its tables while the others still transfer.

use stoa_engine::Result;
use stoa_exec::CancelToken;
use stoa_rpc::internal::{Output, Step};

use super::participants::{Purpose, on_each};
use super::{ClusterTransaction, Place};

/// The transfer of more bytes or rows outweighs a round trip.
const LARGE_BYTES: usize = 1 << 20;
const LARGE_ROWS: u64 = 1 << 14;

/// What the coordinator knows of the size of a transaction.
#[derive(Default)]
pub(super) struct WriteVolume {
    /// Of the rows that it has sent itself.
    pub bytes: usize,
    /// Inserted and updated rows.
    pub rows: u64,
    /// It has streamed rows into segments.
    has_load: bool,
}

impl ClusterTransaction {
    /// Notes that a load has streamed rows into a place.
    pub fn note_load(&mut self, place: Place) {
        self.volume.has_load = true;
        self.touch([place]);
    }

    pub(super) fn needs_staging(&self) -> bool {
        let WriteVolume { bytes, rows, has_load } = self.volume;
        (has_load || bytes > LARGE_BYTES || rows > LARGE_ROWS) && self.participants.has_direct_calls()
    }

    /// Waits until the replicas have the rows. Each call is short, so the wait can be cancelled and needs no time limit.
    pub fn stage(&mut self, cancel: &CancelToken) -> Result<()> {
        if !self.needs_staging() {
            return Ok(());
        }
        self.usable()?;
        let calls = on_each(self.touched.iter().map(|(address, _)| address.clone()), &[Step::Stage]);
        while self.participants.run(&calls, Purpose::Control)?.contains(&Output::Declined) {
            cancel.check()?;
        }
        self.volume = WriteVolume::default();
        Ok(())
    }
}
