//! The memory of decoders. All sizes follow from the limit of the budget, never from its free part, so the same records are rejected
//! on every attempt.

use std::sync::Arc;

use stoa_exec::{MemoryBudget, Reservation};

use crate::Result;

const MAX_RECORD: usize = 256 << 20;
/// The bytes that an error keeps of its record.
const MAX_EXCERPT: usize = 1 << 20;
/// The position of a cell and its value.
const CELL_BYTES: usize = 28;

/// The part of a rejected record that is stored.
pub(super) fn excerpt(record: &[u8]) -> Vec<u8> {
    record[..record.len().min(MAX_EXCERPT)].to_vec()
}

/// The budget of a decoder.
#[derive(Clone)]
pub(super) struct Memory {
    pub budget: Arc<MemoryBudget>,
    /// The bytes of one record, or of a block that cannot be divided. A larger one is rejected.
    pub max_record: usize,
    /// The bytes of text that a thread decodes at a time.
    pub block: usize,
    /// The cells that are converted at a time. Absent fields take memory too, so the size of the text is no bound.
    pub max_cells: usize,
}

impl Memory {
    pub fn new(budget: Arc<MemoryBudget>) -> Memory {
        let limit = budget.limit();
        let (block, max_cells) = ((limit / 256).clamp(16 << 10, 1 << 20), (limit / 1024).clamp(4 << 10, 1 << 20));
        Memory { max_record: (limit / 8).min(MAX_RECORD), block, max_cells, budget }
    }

    /// The most threads for one text file. Their blocks and two more take up to a quarter of the budget.
    pub fn max_threads(&self) -> usize {
        let decoded_block = 3 * self.block + CELL_BYTES * self.max_cells.min(self.block / 2);
        (self.budget.limit() / 4 / decoded_block).saturating_sub(2).max(1)
    }

    /// The bytes that are requested from a source at a time.
    pub fn request(&self) -> u64 {
        (self.budget.limit() as u64 / 32).clamp(64 << 10, 4 << 20)
    }

    /// Reserves buffers until the result is dropped.
    pub fn reserve(&self, bytes: usize) -> Result<Reservation> {
        let mut reservation = self.budget.reserve("the decoder of a pipeline");
        reservation.resize(bytes)?;
        Ok(reservation)
    }

    /// The reason for rejecting something that exceeds [`Memory::max_record`].
    pub fn too_large(&self, what: &str) -> String {
        let cause = if self.max_record < MAX_RECORD { ", an eighth of the memory of a statement" } else { "" };
        format!("{what} is larger than {} bytes{cause}", self.max_record)
    }
}
