//! Processes the rows of a table while other sessions change them.
//!
//! An address names one immutable version of a row. Each round reads the live addresses at one snapshot and compares them with those of
//! the previous round. An update, a flush and a merge all appear as removed and added rows, so every round ends in the state of its
//! snapshot. The first round adds all rows, and only the last one runs while the table is locked.

use std::cell::{Cell, RefCell};
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use arrow::array::RecordBatch;
use stoa_columnstore::{RowSet, TableDef, TableState};
use stoa_exec::Progress;
use stoa_plan::Query;

use super::addresses::{self, LiveRows};
use super::scan::Scan;
use crate::ddl::schema::SchemaTransaction;
use crate::writes::Writes;
use crate::writes::streamed::{self, Take};
use crate::{Error, Result, Transaction};

/// Up to this many changed rows, a round costs little more than an empty one.
const FEW_ROWS: u64 = 256;
/// The table is locked after a round that changed at most one in this many rows.
const SMALL_FRACTION: u64 = 1000;
/// It is also locked after this many rounds that did not gain on the writers.
const MAX_STALLS: u32 = 4;
/// How often the lock is released because a merge or a large write came just before it.
const MAX_RETREATS: u32 = 3;
/// The most address ranges in the filter of one scan.
const SCAN_RANGES: usize = 128;

/// The work of ALTER TABLE on existing rows.
pub(super) trait Job {
    /// Processes the changes of a round. After a failure it may run again, on a later snapshot.
    fn apply(&self, round: &Round<'_>) -> Result<()>;

    /// The table that it writes.
    fn staged(&self) -> Option<&TableDef> {
        None
    }
}

/// The input of a [`Job`].
pub(super) struct Round<'a> {
    pub scan: &'a Scan<'a>,
    /// `None`: the only round, over all rows of a locked table.
    pub delta: Option<&'a Delta>,
}

/// The changes since the previous round.
pub(super) struct Delta {
    pub snapshot: RefCell<Box<dyn Transaction>>,
    /// The job has written its result in `snapshot`, which the round commits.
    pub has_writes: Cell<bool>,
    pub removed: RowSet,
    /// The job has committed the removal, even if the round then fails.
    pub is_removal_done: Cell<bool>,
    pub added: u64,
    /// They contain the added rows, and no other live row.
    ranges: Vec<RangeInclusive<u64>>,
    /// The rows that earlier rounds added.
    pub earlier: u64,
    /// The job takes every row that it reads. That is its progress, since the scan runs ahead of it.
    takes_rows: bool,
}

impl Delta {
    /// Queries that together read the added rows. Their address is an extra last column.
    pub fn restricted(&self, plan: &Query, table: &TableDef) -> impl Iterator<Item = Query> {
        self.ranges.chunks(SCAN_RANGES).map(move |ranges| addresses::within(plan, table, ranges))
    }

    /// Makes the statement report the progress of a scan of the added rows, or else the number that was `taken`.
    pub fn report(&self, writes: &Writes, taken: Option<Arc<AtomicU64>>) -> Progress {
        let (Delta { earlier, added, .. }, morsels) = (self, Progress::default());
        let (earlier, added, scanned) = (*earlier, *added, morsels.clone());
        writes.cx().progress().follow(Arc::new(move || {
            let (done, total) = scanned.now();
            let done = taken.as_ref().map_or(added.saturating_mul(done) / total.max(1), |rows| rows.load(Ordering::Relaxed));
            (earlier + done.min(added), earlier + added)
        }));
        morsels
    }
}

impl Round<'_> {
    /// Runs a query over the added rows. With a [`Delta`], their address is an extra last column.
    pub fn read(&self, plan: &Query, take: &mut Take<'_>) -> Result<()> {
        let Scan { writes, table, cancel } = *self.scan;
        let Some(delta) = self.delta else { return streamed::each(|sink| writes.run_committed(plan, cancel, sink), take)? };
        let (taken, snapshot) = (Arc::new(AtomicU64::new(0)), delta.snapshot.borrow());
        let morsels = delta.report(writes, delta.takes_rows.then(|| taken.clone()));
        let mut count = |batch: RecordBatch| {
            taken.fetch_add(batch.num_rows() as u64, Ordering::Relaxed);
            take(batch)
        };
        let mut plans = delta.restricted(plan, table);
        plans.try_for_each(|plan| streamed::each(|sink| snapshot.stream(&plan, cancel, &morsels, sink), &mut count)?)
    }
}

/// Runs a job on a table that is already locked.
pub(super) fn run_locked(scan: &Scan<'_>, job: &dyn Job) -> Result<()> {
    scan.retrying(job.staged(), || job.apply(&Round { scan, delta: None }).map(Some))
}

/// Runs a job beside writers. Returns the locked table, all of whose rows the job has processed.
pub(super) fn run_online(transaction: &mut SchemaTransaction<'_>, scan: &Scan<'_>, job: &dyn Job) -> Result<Arc<TableDef>> {
    let live = LiveRows::plan(scan.writes, scan.table)?;
    let mut rounds = Rounds { job, live, seen: RowSet::default(), epoch: 0, added: 0 };
    let (mut table, mut pace) = (scan.table.clone(), Pace::default());
    loop {
        let changes = rounds.run(&Scan { table: &table, ..*scan }, u64::MAX)?;
        let Some(limit) = pace.after_round(changes, rounds.seen.len()) else { continue };
        let locked = transaction.lock(&table, TableState::Locked)?;
        if rounds.run(&Scan { table: &locked, ..*scan }, limit)? <= limit {
            return Ok(locked);
        }
        table = transaction.unlock(&locked)?;
    }
}

/// Decides when to lock the table.
#[derive(Default)]
struct Pace {
    smallest_round: Option<u64>,
    stalls: u32,
    locks: u32,
}

impl Pace {
    /// If the table should be locked now, the most changes to process under the lock.
    fn after_round(&mut self, changes: u64, rows: u64) -> Option<u64> {
        let (small, smallest) = (FEW_ROWS.max(rows / SMALL_FRACTION), self.smallest_round.unwrap_or(u64::MAX));
        self.stalls += u32::from(changes >= smallest / 4 * 3);
        self.smallest_round = Some(smallest.min(changes));
        if changes > small && self.stalls < MAX_STALLS {
            return None;
        }
        *self = Pace { locks: self.locks + 1, ..Pace::default() };
        Some(if self.locks > MAX_RETREATS { u64::MAX } else { 4 * small.max(smallest.min(changes)) })
    }
}

struct Rounds<'a> {
    job: &'a dyn Job,
    live: LiveRows,
    /// The rows that the job has processed.
    seen: RowSet,
    /// The [`Transaction::address_epoch`] of `seen`.
    epoch: u64,
    added: u64,
}

impl Rounds<'_> {
    /// Returns the number of changed rows, and processes them unless it exceeds `limit`.
    fn run(&mut self, scan: &Scan<'_>, limit: u64) -> Result<u64> {
        let (job, began) = (self.job, Instant::now());
        let changes = scan.retrying(job.staged(), || self.attempt(scan, limit))?;
        tracing::debug!(table = scan.table.name, changes, is_locked = scan.table.is_locked(), time = ?began.elapsed(), "ALTER TABLE round");
        Ok(changes)
    }

    /// `None` if the earlier rounds are void.
    fn attempt(&mut self, scan: &Scan<'_>, limit: u64) -> Result<Option<u64>> {
        let Scan { writes, table, cancel } = *scan;
        cancel.check()?;
        let snapshot = addresses::snapshot(writes, &table.name)?;
        if self.added == 0 {
            self.epoch = snapshot.address_epoch();
        }
        let live = self.live.read(&*snapshot, table, cancel)?;
        if snapshot.address_epoch() != self.epoch {
            return Ok(None);
        }
        let (removed, added) = (self.seen.without(&live), live.without(&self.seen));
        let changes = removed.len() + added.len();
        if changes == 0 || changes > limit {
            return Ok(Some(changes));
        }
        let kept = self.seen.without(&removed);
        let (ranges, added, takes_rows) = (added.ranges_between(&kept), added.len(), self.job.staged().is_some());
        let (snapshot, (has_writes, is_removal_done)) = (RefCell::new(snapshot), Default::default());
        let delta = Delta { snapshot, has_writes, removed, is_removal_done, added, ranges, earlier: self.added, takes_rows };
        let applied = self.job.apply(&Round { scan, delta: Some(&delta) });
        let snapshot = delta.snapshot.into_inner();
        if snapshot.address_epoch() != self.epoch {
            return Ok(None);
        }
        match applied.and_then(|()| if delta.has_writes.get() { snapshot.commit(cancel) } else { Ok(()) }) {
            Ok(()) => {
                (self.seen, self.added) = (live, self.added + added);
                let done = self.added;
                writes.cx().progress().follow(Arc::new(move || (done, done)));
                Ok(Some(changes))
            }
            Err(Error::Unknown(_)) => Ok(None),
            Err(error) => {
                if delta.is_removal_done.get() {
                    self.seen = kept;
                }
                Err(error)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lock_follows_a_small_round() {
        let mut pace = Pace::default();
        let limits = [1_000_000, 50_000, 300_000, 9000, 700].map(|changes| pace.after_round(changes, 1_000_000));
        assert_eq!(limits, [None, None, None, None, Some(4000)]);
    }

    #[test]
    fn writers_cannot_delay_the_last_round_forever() {
        let mut pace = Pace::default();
        assert!((0..40).any(|round| pace.after_round(500_000 + round % 2 * 900_000, 1_000_000) == Some(u64::MAX)));
    }
}
