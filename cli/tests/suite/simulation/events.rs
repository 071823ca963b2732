//! What happened in a run: counts that show that the faults took effect, and a trace for debugging.

use std::collections::BTreeMap;
use std::fmt::Debug;

use super::world::World;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Event {
    Crash,
    PowerLoss,
    LostDisk,
    BitFlip,
    Truncation,
    Rollback,
    AddressSwap,
    ClockJump,
    PartialPartition,
    MessageCut,
    LostRecords,
    UnopenableCopy,
    RepairedSegment,
    OutdatedReference,
    MovedLeaf,
    FencedForClock,
    FencedForLink,
    Promotion,
    FetchedTail,
    DeposedMasterRefusal,
    WriteDuringFaults,
    DistributedWrite,
    Read,
    RestartedRead,
    AbortedSplit,
    Split,
    ArchiveHead,
    ArchiveGap,
    ArchiveRestore,
}

/// A sample of seeds must have each of these.
pub const REQUIRED: [Event; 25] = {
    use Event::*;
    [
        Crash,
        PowerLoss,
        LostDisk,
        BitFlip,
        Truncation,
        Rollback,
        AddressSwap,
        ClockJump,
        PartialPartition,
        MessageCut,
        LostRecords,
        UnopenableCopy,
        RepairedSegment,
        OutdatedReference,
        MovedLeaf,
        FencedForClock,
        FencedForLink,
        Promotion,
        DeposedMasterRefusal,
        WriteDuringFaults,
        DistributedWrite,
        Read,
        RestartedRead,
        AbortedSplit,
        Split,
    ]
};

#[derive(Default)]
pub struct Events {
    pub counts: BTreeMap<Event, u64>,
    pub trace: Vec<String>,
}

impl Events {
    pub fn count(&mut self, event: Event) {
        *self.counts.entry(event).or_default() += 1;
    }
}

impl World {
    pub fn trace(&mut self, what: impl Debug) {
        self.events.trace.push(format!("{:.2?} {what:?}", self.time.now()));
    }

    /// Counts and traces an event.
    pub fn record(&mut self, event: Event, details: impl Debug) {
        self.events.count(event);
        self.trace((event, details));
    }

    /// Adds the state of all leaves and partitions to the trace.
    pub fn trace_state(&mut self) {
        let now = self.time.now();
        for (id, leaf) in &self.leaves {
            self.events.trace.push(format!("{id:?} at {}: {:?}", leaf.address, self.catalog.leaves[id]));
            let copies = leaf.copies.iter().map(|(ordinal, copy)| (copy.report(*ordinal, 0, now), copy.lineage));
            self.events.trace.extend(copies.map(|copy| format!("  {copy:?}")));
        }
        self.trace(self.catalog.databases.clone());
    }
}
