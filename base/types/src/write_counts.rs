//! The row counts of a write, which the executor produces and nodes exchange.

use std::ops::AddAssign;

/// The effects of a write operator.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct WriteCounts {
    /// Input rows of inserts and upserts.
    pub proposed: u64,
    /// Inserted rows.
    pub inserted: u64,
    /// New row versions, or rows that an upsert replaced.
    pub updated: u64,
    /// Deleted rows and the old versions of updated ones, except in upserts.
    pub removed: u64,
    /// Updates that kept all values.
    pub unchanged: u64,
}

impl AddAssign for WriteCounts {
    fn add_assign(&mut self, more: WriteCounts) {
        self.proposed += more.proposed;
        self.inserted += more.inserted;
        self.updated += more.updated;
        self.removed += more.removed;
        self.unchanged += more.unchanged;
    }
}
