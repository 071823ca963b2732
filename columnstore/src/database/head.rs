//! The state that the commit lock protects: the newest catalog, its log, and the role of this copy.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::forward::Forward;
use super::lazy_resolutions::lazily_resolved;
use super::write_history::WriteHistory;
use crate::catalog::Catalog;
use crate::catalog::segment_changes::{added_entries, added_paths};
use crate::log::journal::Member;
use crate::log::{Change, LogWriter};
use crate::segment::NewFile;

/// The newest state, which may not be durable yet, and the log that it is written to.
pub(crate) struct Head {
    pub(crate) catalog: Arc<Catalog>,
    pub(super) role: Role,
    pub(super) log: Arc<LogWriter>,
    pub(super) log_number: u64,
    pub(super) journal: Option<Arc<Member>>,
    /// The last LSN that has to be on disk to be acknowledged, whatever the durability.
    pub(super) must_sync: u64,
    /// The last LSN that is not a lazy resolution.
    pub(super) last_eager: u64,
    /// Forwarding addresses of rows that a flush or merge moved, for transactions with an older snapshot; each with the LSN of
    /// that commit.
    pub(crate) forwards: Vec<(u64, Arc<Forward>)>,
    pub(super) pauses: CommitPauses,
    pub(super) writes: WriteHistory,
    /// The files from a master that no record has named yet.
    pub(super) received: BTreeSet<PathBuf>,
}

impl Head {
    pub(crate) fn new(catalog: Arc<Catalog>, log: LogWriter, log_number: u64) -> Head {
        let must_sync = catalog.sequence;
        Head {
            catalog,
            role: Role::Alone,
            log: Arc::new(log),
            log_number,
            journal: None,
            must_sync,
            last_eager: must_sync,
            forwards: Vec::new(),
            pauses: CommitPauses::default(),
            writes: WriteHistory::default(),
            received: BTreeSet::new(),
        }
    }

    /// Writes the record that leads to a state. Returns the checksum of its body.
    pub(super) fn append(&self, next: &Catalog, on_disk: u64, changes: &[Change], body: &[u8]) -> crate::Result<u64> {
        let journal = self.journal.as_deref().filter(|_| changes.iter().all(needs_only_log));
        self.log.append_with(journal, [next.sequence, next.term, on_disk], body)
    }

    /// Moves to the state after a commit. Records what it wrote, and whether it has to be on disk to be acknowledged.
    pub(super) fn advance(&mut self, next: Catalog, changes: &[Change]) {
        let before = std::mem::replace(&mut self.catalog, Arc::new(next));
        if before.files.spool.is_on() {
            before.files.spool.note_record(self.catalog.position(), added_entries(changes).map(|(_, file)| file.id));
        }
        if !self.received.is_empty() {
            for (path, _) in added_paths(&before.files, changes) {
                self.received.remove(&path);
            }
        }
        if lazily_resolved(changes).is_some() {
            return;
        }
        self.last_eager = self.catalog.sequence;
        if !changes.iter().all(|change| is_of_rows(change) && !moves_mirror(&before, change)) {
            self.must_sync = self.catalog.sequence;
        }
        self.writes.note(&before, changes, self.catalog.sequence);
    }
}

/// Whether a change may be acknowledged before it is on disk ([`crate::Durability::Async`]): it only adds or deletes rows, in the log
/// itself.
fn is_of_rows(change: &Change) -> bool {
    matches!(change, Change::Insert { .. } | Change::Delete { .. })
}

/// The source of a mirror discards its log up to the committed cursor, so that commit must survive a power failure.
fn moves_mirror(catalog: &Catalog, change: &Change) -> bool {
    let Change::Insert { table, .. } = change else { return false };
    catalog.table_of(*table).and_then(|table| table.def.pipeline()).is_some_and(crate::PipelineDef::is_mirror)
}

/// Whether a change depends on no new file, so that a journal may replay it even into a directory that was rolled back.
fn needs_only_log(change: &Change) -> bool {
    match change {
        Change::Prepare { changes, .. } => changes.iter().all(is_of_rows),
        Change::Decide { .. } | Change::Resolve { .. } | Change::Forget(_) => true,
        _ => is_of_rows(change),
    }
}

/// The role of a copy.
#[derive(Clone)]
pub(crate) enum Role {
    /// There are no other copies.
    Alone,
    /// It takes writes.
    Master(Arc<dyn Replication>),
    /// It takes the master's records.
    Replica,
}

/// Sends a master's commits to the replicas.
pub trait Replication: Send + Sync {
    /// Records up to this one are in the log. Called in order; must not block.
    fn written(&self, lsn: u64);

    /// Sends the records up to this one while `sync` runs, once. It precedes [`Replication::wait`], possibly under the commit lock.
    #[doc(hidden)]
    fn send_during(&self, _lsn: u64, sync: &mut dyn FnMut()) {
        sync();
    }

    /// Waits until the required replicas have all records up to this one, on disk if the records require that.
    ///
    /// # Errors
    /// Why this copy must not acknowledge them: another copy is the master.
    fn wait(&self, lsn: u64) -> std::result::Result<(), String>;

    /// All attached replicas have the records up to this one. Those records, and segments that only they name, can be dropped.
    fn acknowledged(&self) -> u64;

    /// The number of replicas that commits wait for.
    #[doc(hidden)]
    fn required_replicas(&self) -> usize {
        0
    }

    /// Starts to send a file that a later record may name. Must not block.
    #[doc(hidden)]
    fn stage(&self, _file: NewFile) {}

    /// Whether the required replicas have these files within `timeout`. Fails as [`Replication::wait`].
    #[doc(hidden)]
    fn wait_staged(&self, _files: &[NewFile], _timeout: Duration) -> std::result::Result<bool, String> {
        Ok(true)
    }
}

/// The pauses of a data directory, by number, with their deadlines.
#[derive(Default)]
pub(super) struct CommitPauses {
    pub(super) next: u64,
    pub(super) deadlines: BTreeMap<u64, Instant>,
}
