//! The memory of decoders. All sizes follow from the limit of the budget, never from its free part, so the same records are rejected
//! on every attempt.

use std::sync::Arc;

use stoa_exec::{MemoryBudget, Reservation};

use crate::Result;

const MAX_RECORD: usize = 256 << 20;

/// The budget of a decoder.
#[derive(Clone)]
pub(super) struct Memory {
    pub budget: Arc<MemoryBudget>,
    /// The bytes of one record, or of a block that cannot be divided. A larger one is rejected.
    pub max_record: usize,
}

impl Memory {
    pub fn new(budget: Arc<MemoryBudget>) -> Memory {
        Memory { max_record: (budget.limit() / 8).min(MAX_RECORD), budget }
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
