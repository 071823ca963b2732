//! The bookkeeping of [`super::group_commit`], without I/O: which commits wait for which sync, and which of them leads it.

use std::sync::Arc;
use std::time::{Duration, Instant};

use super::waiters::{Waiters, Wakeups};

/// Longest delay of a sync for further committers.
const MAX_GROUP_DELAY: Duration = Duration::from_micros(500);

/// How far the log is durable, and the commits that wait for more.
pub(crate) struct GroupCommit {
    /// The last committed LSN: on disk, unless [`crate::Durability::Async`] allows less, and on every replica that must have it.
    pub(super) committed: u64,
    /// The last LSN on disk.
    pub(super) on_disk: u64,
    /// A sync is running.
    pub(super) syncing: bool,
    /// Why the last sync failed, if it did.
    pub(super) failed: Option<String>,
    /// Why this copy must not acknowledge commits, if it lost its role as master.
    pub(super) fenced: Option<String>,
    /// For each failure that was recovered from: the last LSN that survived it, and the error of the commits after that.
    pub(super) recovered: Vec<(u64, CommitFailure)>,
    /// The commits that the running sync covers, and the last LSN of them.
    covered: Group,
    covered_lsn: u64,
    /// The commits that wait for the next sync.
    pub(super) next: Group,
    /// The leader of the next sync delays it for further committers.
    delayed: bool,
    /// The number of committers when the last sync ended: those that it covered and those that came meanwhile.
    committers: usize,
    /// Duration of the last sync.
    sync_time: Duration,
    pub(super) returns: ReturnEstimate,
}

impl GroupCommit {
    pub(crate) fn at(lsn: u64) -> GroupCommit {
        GroupCommit {
            committed: lsn,
            on_disk: lsn,
            syncing: false,
            failed: None,
            fenced: None,
            recovered: Vec::new(),
            covered: Group::default(),
            covered_lsn: lsn,
            next: Group::default(),
            delayed: false,
            committers: 0,
            sync_time: Duration::ZERO,
            returns: ReturnEstimate { since: Instant::now(), released: 1, missing: 0, per_committer: Duration::ZERO },
        }
    }

    /// The outcome of a record that was written after this many failures; `None`: undecided.
    pub(super) fn outcome(&self, lsn: u64, failures: usize) -> Option<std::result::Result<(), CommitFailure>> {
        match self.recovered.get(failures) {
            Some((last, _)) if lsn <= *last => Some(Ok(())),
            Some((_, failure)) => Some(Err(failure.clone())),
            None if lsn <= self.committed => Some(Ok(())),
            None => self.failure().map(Err),
        }
    }

    /// The current failure, which fails every record that is not committed.
    pub(super) fn failure(&self) -> Option<CommitFailure> {
        let fenced = self.fenced.clone().map(CommitFailure::NotMaster);
        fenced.or_else(|| self.failed.clone().map(CommitFailure::NotSynced))
    }

    /// Recovers from a failure: records that are not committed by now have this outcome.
    pub(super) fn recover(&mut self, failure: CommitFailure) {
        self.recovered.push((self.committed, failure));
        (self.failed, self.fenced) = (None, None);
    }

    /// Whether to delay the next sync: the last group was larger, and is expected back in less time than a sync takes. One sync for the
    /// whole group takes as long as one for half of it, but the other half works while that runs.
    fn pays_to_wait(&self) -> bool {
        self.next.count + 1 < self.committers && self.returns.expected(self.committers) < self.sync_time
    }

    /// A sync begins that covers everything up to an LSN, and so the whole next group.
    pub(super) fn begin(&mut self, through: u64) {
        (self.syncing, self.delayed, self.covered_lsn) = (true, false, through);
        self.covered = std::mem::take(&mut self.next);
    }

    /// How a committer waits for its record, given its previous wait; `None`: it becomes the leader, unless a sync has begun by the time
    /// it has the locks.
    pub(super) fn join(&mut self, lsn: u64, waited: Option<&Wait>) -> Option<Wait> {
        let (group, timeout) = if self.syncing {
            (if lsn <= self.covered_lsn { &mut self.covered } else { &mut self.next }, None)
        } else {
            // Exactly one waiter has a timeout, the leader. Whatever wakes it, it has to sync, or the group would wait for ever.
            if waited.is_some_and(|wait| wait.timeout.is_some()) || !self.pays_to_wait() {
                return None;
            }
            let is_leader = !std::mem::replace(&mut self.delayed, true);
            (&mut self.next, is_leader.then(|| (self.sync_time / 2).min(MAX_GROUP_DELAY)))
        };
        group.count += usize::from(!group.has(waited));
        Some(Wait { waiters: Arc::clone(&group.waiters), seen: group.waiters.wakeups(), timeout })
    }

    /// A sync up to an LSN has ended. Returns the waiters to release, and wakes one of the next group as its leader.
    pub(super) fn end(
        &mut self,
        lsn: u64,
        to_disk: bool,
        took: Duration,
        result: std::result::Result<(), CommitFailure>,
    ) -> Arc<Waiters> {
        (self.syncing, self.sync_time) = (false, took);
        match result {
            Ok(()) => {
                self.committed = self.committed.max(lsn);
                if to_disk {
                    self.on_disk = self.on_disk.max(lsn);
                }
            }
            Err(CommitFailure::NotSynced(why)) => self.failed = Some(why),
            Err(CommitFailure::NotMaster(why)) => self.fenced = Some(why),
        }
        if self.failure().is_some() {
            self.wake_all();
            return Arc::default();
        }
        let done = std::mem::take(&mut self.covered);
        self.committers = 1 + done.count + self.next.count;
        self.returns.release(1 + done.count);
        self.delayed = false;
        if self.next.count > 0 {
            self.next.waiters.wake_one();
        }
        done.waiters
    }

    /// Wakes all waiters to check the outcome again. They leave their groups: a later sync may cover a reused LSN, which is not their
    /// record.
    pub(super) fn wake_all(&mut self) {
        self.delayed = false;
        for group in [&mut self.covered, &mut self.next] {
            std::mem::take(group).waiters.wake_all();
        }
    }
}

/// The commits that wait for the same sync.
#[derive(Default)]
pub(super) struct Group {
    waiters: Arc<Waiters>,
    pub(super) count: usize,
}

impl Group {
    /// Whether a committer that has waited before did so in this group.
    pub(super) fn has(&self, waited: Option<&Wait>) -> bool {
        waited.is_some_and(|wait| Arc::ptr_eq(&wait.waiters, &self.waiters))
    }
}

/// Estimates how soon released committers commit again.
pub(super) struct ReturnEstimate {
    /// When the last group was released, its size, and how many of it have not committed again.
    since: Instant,
    released: u32,
    missing: u32,
    /// The time that the last complete group took, divided by its size: committers share the processors.
    per_committer: Duration,
}

impl ReturnEstimate {
    /// A group is released. If some of the previous one are still missing, that one took at least until now.
    fn release(&mut self, count: usize) {
        let now = Instant::now();
        if self.missing > 0 {
            self.per_committer = self.per_committer.max(now.saturating_duration_since(self.since) / self.released);
        }
        let count = u32::try_from(count).unwrap_or(u32::MAX).max(1);
        (self.since, self.released, self.missing) = (now, count, count);
    }

    /// A committer arrives.
    pub(super) fn arrive(&mut self) {
        if self.missing == 1 {
            self.per_committer = self.since.elapsed() / self.released;
        }
        self.missing = self.missing.saturating_sub(1);
    }

    /// Expected time until a group of this size is back.
    fn expected(&self, count: usize) -> Duration {
        self.per_committer.saturating_mul(u32::try_from(count).unwrap_or(u32::MAX))
    }
}

/// Why a record is not committed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum CommitFailure {
    /// It could not be synced; its LSN was reused.
    NotSynced(String),
    /// This copy lost the role of master before it acknowledged the record. The next master decides its outcome.
    NotMaster(String),
}

/// A committer's place in a group.
pub(super) struct Wait {
    pub(super) waiters: Arc<Waiters>,
    pub(super) seen: Wakeups,
    /// Set for the leader, which syncs after it.
    pub(super) timeout: Option<Duration>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lost_record_is_not_taken_for_the_next_one_with_its_lsn() {
        let mut commits = GroupCommit::at(4);
        assert_eq!((commits.outcome(4, 0), commits.outcome(5, 0)), (Some(Ok(())), None));
        commits.failed = Some("it is full".into());
        let full = Some(Err(CommitFailure::NotSynced("it is full".into())));
        assert_eq!((commits.outcome(4, 0), commits.outcome(5, 0)), (Some(Ok(())), full));
        // Recovered: LSN 5 is reused.
        commits.recover(CommitFailure::NotSynced("it was full".into()));
        assert_eq!((commits.outcome(4, 0), commits.outcome(5, 1)), (Some(Ok(())), None));
        commits.committed = 5;
        assert_eq!((commits.outcome(5, 0).is_some_and(|o| o.is_err()), commits.outcome(5, 1)), (true, Some(Ok(()))));
    }

    fn waits(commits: &mut GroupCommit, lsn: u64, waited: Option<&Wait>) -> Wait {
        commits.join(lsn, waited).expect("a sync runs, or is delayed")
    }

    const SOON: Option<Duration> = Some(Duration::from_millis(1));

    #[test]
    fn covered_waiters_are_released_and_one_of_the_next_group_leads() {
        let mut commits = GroupCommit::at(4);
        assert!(commits.join(5, None).is_none());
        commits.begin(6);
        let (covered, other) = (waits(&mut commits, 6, None), waits(&mut commits, 7, None));
        commits.end(6, true, Duration::ZERO, Ok(())).finish();
        assert!(covered.waiters.wait(covered.seen, SOON) && !other.waiters.wait(other.seen, None));
        assert!(commits.join(7, Some(&other)).is_none());
        assert_eq!((commits.outcome(6, 0), commits.outcome(7, 0), commits.committers), (Some(Ok(())), None, 3));
    }

    #[test]
    fn a_sync_is_delayed_only_if_committers_return_soon_and_the_leader_has_a_timeout() {
        let mut commits = GroupCommit::at(4);
        (commits.sync_time, commits.committers, commits.returns.per_committer) =
            (Duration::from_millis(10), 3, Duration::from_millis(5));
        assert!(commits.join(5, None).is_none(), "they take longer than a sync");
        commits.returns.per_committer = Duration::from_millis(1);
        let (first, second) = (waits(&mut commits, 5, None), waits(&mut commits, 6, None));
        assert_eq!((first.timeout, second.timeout, commits.next.count), (Some(MAX_GROUP_DELAY), None, 2));
        assert!(commits.join(7, None).is_none(), "all are there");
        // Whatever wakes the leader, it syncs.
        commits.next.count = 0;
        assert!(commits.join(5, Some(&first)).is_none());
        assert!(waits(&mut commits, 6, Some(&second)).timeout.is_none());
    }

    #[test]
    fn a_waiter_for_a_lost_record_is_not_released_by_the_next_one_with_its_lsn() {
        let mut commits = GroupCommit::at(10);
        commits.begin(10);
        let lost = waits(&mut commits, 11, None);
        commits.end(10, true, Duration::ZERO, Err(CommitFailure::NotSynced("it is full".into()))).finish();
        commits.recover(CommitFailure::NotSynced("it was full".into()));
        commits.begin(11);
        commits.end(11, true, Duration::ZERO, Ok(())).finish();
        assert!(!lost.waiters.wait(lost.seen, None));
        assert!(commits.outcome(11, 0).is_some_and(|outcome| outcome.is_err()));
    }
}
