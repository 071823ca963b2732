//! The last commit to a leaf's REFERENCE tables, by which the leader finds out whether they were rolled back.

use std::sync::Arc;

use parking_lot::{Condvar, Mutex};
use stoa_columnstore::Database;
use stoa_rpc::leaf::REFERENCE;
use stoa_rpc::replication::{ReferenceCommit, ReferenceState};
use stoa_rpc::{Failure, FailureKind, Result};

use crate::databases::CATCH_UP;
use crate::orphans::Orphans;
use crate::state_file;

/// Not synced: losing it costs at most a new copy of the tables.
const FILE: &str = "last_commit";
/// How many restarts are remembered.
const GAPS: usize = 8;

/// Tracks the commits to the REFERENCE tables of a database.
pub(crate) struct ReferenceTracker {
    database: Arc<Database>,
    reopened: bool,
    /// The transactions that were in doubt at the start. They precede any commits that were lost.
    recovered: Vec<u64>,
    history: Mutex<History>,
    /// The highest version of a table, after the counter of definitions at which it was computed.
    version: Mutex<Option<(u64, u64)>>,
    gate: Mutex<Gate>,
    compared: Condvar,
}

#[derive(Clone, Default)]
struct History {
    last: ReferenceCommit,
    /// See [`ReferenceState::gaps`]; the newest first.
    gaps: Vec<[u64; 2]>,
    /// Commits after `last` may have been lost, so the next one ends a gap.
    interrupted: bool,
}

impl History {
    fn note(&mut self, commit: ReferenceCommit, recovered: bool) {
        let at = commit.timestamp;
        // Concurrent transactions are resolved in any order.
        for [before, after] in self.gaps.iter_mut().filter(|gap| gap[0] < at && at < gap[1]) {
            *(if recovered { before } else { after }) = at;
        }
        if !recovered && std::mem::take(&mut self.interrupted) {
            self.gaps.insert(0, [self.last.timestamp, at]);
            self.gaps.truncate(GAPS);
        }
        self.last = self.last.max(commit);
    }
}

struct Gate {
    /// The leader has not compared the tables with those of the other leaves since the restart.
    waiting: bool,
    /// The catalog version of the last orders.
    version: u64,
}

impl ReferenceTracker {
    /// `reopened`: the database was found on disk.
    pub fn new(database: &Arc<Database>, reopened: bool) -> Arc<ReferenceTracker> {
        let recovered = in_doubt(database);
        let words: [u64; 4 + 2 * GAPS] = state_file::read(&database.root().join(FILE)).ok().flatten().unwrap_or_default();
        let [timestamp, transaction, version, lsn, gaps @ ..] = words;
        let last = if lsn <= database.lsn() {
            ReferenceCommit { timestamp, transaction, version }
        } else if recovered.contains(&transaction) {
            // The log has everything before the commit.
            ReferenceCommit { timestamp: timestamp.saturating_sub(1), transaction: 0, version }
        } else {
            ReferenceCommit::default()
        };
        let gaps = gaps.as_chunks::<2>().0.iter().copied().filter(|[_, after]| *after > 0).collect();
        let history = Mutex::new(History { last, gaps, interrupted: reopened });
        let gate = Mutex::new(Gate { waiting: reopened, version: 0 });
        Arc::new(ReferenceTracker {
            database: database.clone(),
            reopened,
            recovered,
            history,
            version: Mutex::default(),
            gate,
            compared: Condvar::new(),
        })
    }

    /// The tracker of a clone of these tables.
    pub fn continued_in(&self, clone: &Arc<Database>) -> Arc<ReferenceTracker> {
        let (tracker, history) = (ReferenceTracker::new(clone, false), self.history.lock().clone());
        tracker.store(&history, clone.lsn());
        *tracker.history.lock() = history;
        tracker
    }

    /// Starts overdue merges, once the tables are known to be current.
    pub fn resume_maintenance(&self) {
        if !self.gate.lock().waiting {
            self.database.resume_maintenance();
        }
    }

    fn version(&self) -> u64 {
        let (mut cached, definitions) = (self.version.lock(), self.database.plan_versions().0);
        cached.take_if(|(counter, _)| *counter != definitions);
        let highest = || self.database.tables().iter().map(|table| table.def.version().max(1)).max().unwrap_or(0);
        cached.get_or_insert_with(|| (definitions, highest())).1
    }

    /// Stores the history of a log that reaches `lsn`.
    fn store(&self, History { last, gaps, .. }: &History, lsn: u64) {
        let mut words = vec![last.timestamp, last.transaction, last.version, lsn];
        words.extend(gaps.as_flattened());
        words.resize(4 + 2 * GAPS, 0);
        state_file::write(&self.database.root().join(FILE), &words, false);
    }

    /// Commits a prepared transaction. It is noted first, so that it always shows as in doubt or committed, also after a crash.
    pub fn commit(&self, transaction: u64, timestamp: u64) -> Result<()> {
        {
            let mut history = self.history.lock();
            let lsn = self.database.lsn();
            if in_doubt(&self.database).contains(&transaction) {
                history.note(
                    ReferenceCommit { timestamp, transaction, version: self.version() },
                    self.recovered.contains(&transaction),
                );
                self.store(&history, lsn + u64::from(history.last.transaction == transaction));
            }
        }
        Ok(self.database.resolve(transaction, Some(timestamp))?)
    }

    /// Takes over the history of the leaf whose tables are about to replace these.
    pub fn follow(&self, source: &ReferenceState, orphans: &Orphans) -> Result<()> {
        let last = self.history.lock().last;
        if source.may_have_lost(&last) {
            let why = "the REFERENCE tables may hold acknowledged writes that the other leaves lack";
            orphans.adopt_copy(&self.database, &source.database, REFERENCE, why)?;
        }
        // Its log lacks the changes that it has missed, at their times.
        stoa_columnstore::internal::ArchivedLog(self.database.clone()).discard();
        let mut history = self.history.lock();
        *history = History { last: source.last, gaps: source.gaps.clone(), interrupted: true };
        self.store(&history, self.database.lsn());
        Ok(())
    }

    pub fn state(&self, name: &str) -> ReferenceState {
        let in_doubt = in_doubt(&self.database);
        let (version, reopened, waiting) = (self.version(), self.reopened, self.gate.lock().waiting);
        let History { last, gaps, .. } = &*self.history.lock();
        ReferenceState { database: name.to_owned(), last: *last, version, in_doubt, reopened, waiting, gaps: gaps.clone() }
    }

    /// Notes orders of a catalog version. `processed`: the leader has dealt with a report of this process, and has taken the leaf out if the
    /// tables were rolled back.
    pub fn ordered(&self, version: u64, processed: bool) {
        let mut gate = self.gate.lock();
        *gate = Gate { waiting: gate.waiting && !processed, version };
        self.compared.notify_all();
    }

    /// Waits briefly for the leader's comparison. If the catalog changes meanwhile, the statement has to be routed again.
    pub fn wait_until_compared(&self) -> Result<()> {
        let mut gate = self.gate.lock();
        let version = gate.version;
        if gate.waiting {
            self.compared.wait_while_for(&mut gate, |gate| gate.waiting && gate.version == version, CATCH_UP);
        }
        if gate.waiting || gate.version != version {
            return Err(Failure::new(
                FailureKind::Retryable,
                "this leaf has restarted and its data is being verified: try again",
            ));
        }
        Ok(())
    }
}

fn in_doubt(database: &Database) -> Vec<u64> {
    database.in_doubt().into_iter().map(|(transaction, _)| transaction).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_gap_contains_no_commit_of_the_leaf() {
        let mut history = History { interrupted: true, ..History::default() };
        for (timestamp, recovered) in [(10, true), (50, false), (20, true), (40, false), (60, false)] {
            history.note(ReferenceCommit { timestamp, ..ReferenceCommit::default() }, recovered);
        }
        assert_eq!((history.last.timestamp, history.gaps), (60, vec![[20, 40]]));
    }
}
