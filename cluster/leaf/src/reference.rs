//! The last commit to a leaf's REFERENCE tables, by which the leader finds out whether they were rolled back.

use std::sync::Arc;

use parking_lot::{Condvar, Mutex};
use stoa_columnstore::Database;
use stoa_rpc::replication::{ReferenceCommit, ReferenceState};
use stoa_rpc::{Failure, FailureKind, Result};

use crate::databases::CATCH_UP;
use crate::state_file;

/// Not synced: losing it costs at most a new copy of the tables.
const FILE: &str = "last_commit";

/// Tracks the commits to the REFERENCE tables of a database.
pub(crate) struct ReferenceTracker {
    database: Arc<Database>,
    reopened: bool,
    last: Mutex<ReferenceCommit>,
    gate: Mutex<Gate>,
    compared: Condvar,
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
        let last = match state_file::read(&database.root().join(FILE)) {
            // A shorter log has lost that commit.
            Ok(Some([timestamp, transaction, version, lsn])) if lsn <= database.lsn() => {
                ReferenceCommit { timestamp, transaction, version }
            }
            _ => ReferenceCommit::default(),
        };
        let (last, gate) = (Mutex::new(last), Mutex::new(Gate { waiting: reopened, version: 0 }));
        Arc::new(ReferenceTracker { database: database.clone(), reopened, last, gate, compared: Condvar::new() })
    }

    fn version(&self) -> u64 {
        self.database.tables().iter().map(|table| table.def.version().max(1)).max().unwrap_or(0)
    }

    fn in_doubt(&self) -> Vec<u64> {
        self.database.in_doubt().into_iter().map(|(transaction, _)| transaction).collect()
    }

    /// Commits a prepared transaction. It is noted first, so that [`ReferenceTracker::state`] always shows it as in doubt or committed.
    pub fn commit(&self, transaction: u64, timestamp: u64) -> Result<()> {
        if self.in_doubt().contains(&transaction) {
            let mut last = self.last.lock();
            *last = ReferenceCommit { timestamp, transaction, version: self.version() }.max(*last);
        }
        self.database.resolve(transaction, Some(timestamp))?;
        let last = self.last.lock();
        let words = [last.timestamp, last.transaction, last.version, self.database.lsn()];
        state_file::write(&self.database.root().join(FILE), &words, false);
        Ok(())
    }

    pub fn state(&self, name: &str) -> ReferenceState {
        let in_doubt = self.in_doubt();
        let last = *self.last.lock();
        let (version, reopened, waiting) = (self.version(), self.reopened, self.gate.lock().waiting);
        ReferenceState { database: name.to_owned(), last, version, in_doubt, reopened, waiting }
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
