//! A leaf's part in SPLIT PARTITIONS: it builds the database again under a new storage name, and switches when its orders say so.
//!
//! A marker file in the old database's folder records the attempt and its [`Stage`]. The leader commits only after every leaf has stored
//! [`Stage::Built`], and such a leaf accepts no write until it knows the outcome. Only orders end an attempt, so a late or lost call does no harm.

mod steps;

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::{Condvar, Mutex};
use stoa_columnstore::Fence;
use stoa_columnstore::disk::Disk;
use stoa_columnstore::internal::create_private_folder;
use stoa_rpc::Result;
use stoa_rpc::replication::{Orders, split_name};

use super::{Databases, Parts, names};
use crate::partition::io;
use crate::state_file;
use steps::Work;

const MARKER: &str = "split";
/// Holds folders while a background thread deletes them.
const DISCARDED: &str = "discarded";
/// How long a new master's first call waits for this leaf to learn of the commit.
const SWITCH: Duration = Duration::from_secs(1);

/// What a restart does with an attempt.
#[derive(Clone, Copy)]
enum Stage {
    /// Deletes the incomplete new database.
    Begun = 1,
    /// Closes the old database until the outcome is known.
    Built = 2,
    /// Deletes the old database.
    Retired = 3,
}

struct Attempt {
    number: u64,
    target: String,
    /// Locked while a step runs.
    work: Mutex<Work>,
}

/// The splits on this leaf, by the old storage name.
#[derive(Default)]
pub(super) struct Splits {
    running: Mutex<BTreeMap<String, Arc<Attempt>>>,
    ended: Condvar,
    /// Replaced databases, whose files stay while queries read them.
    retired: Mutex<BTreeMap<String, Vec<Weak<dyn Disk>>>>,
}

impl Parts {
    pub(super) fn directories(&self) -> impl Iterator<Item = Arc<stoa_columnstore::Database>> {
        self.partitions.values().map(|copy| copy.database()).chain([self.reference.clone()])
    }

    fn set_fence(&self, fence: Fence) {
        self.directories().for_each(|directory| directory.set_fence(fence));
    }
}

impl Databases {
    /// Opens the databases on disk, as the markers of interrupted splits require.
    pub(super) fn reopen_all(&self) -> Result<()> {
        let _ = fs::remove_dir_all(self.root.with_file_name(DISCARDED));
        let mut running = self.splits.running.lock();
        for name in names(&self.root)? {
            let marker = self.root.join(&name).join(MARKER);
            let Some([number, stage]) = state_file::read(&marker).map_err(|e| io(&marker, &e))? else { continue };
            let target = split_name(&name, number);
            if stage == Stage::Retired as u64 {
                self.discard(&name)?;
            } else if stage == Stage::Begun as u64 {
                self.discard(&target).and_then(|()| self.unmark(&name))?;
            } else {
                running.insert(name, Arc::new(Attempt { number, target, work: Mutex::default() }));
            }
        }
        for name in names(&self.root)? {
            let parts = self.reopen(&self.home(&name))?;
            if running.contains_key(&name) {
                parts.set_fence(Fence::Closed);
            }
            self.open.write().insert(name, parts);
        }
        Ok(())
    }

    /// Commits and aborts attempts as the orders say, and then calls `assign_roles`.
    pub fn settle_splits(&self, orders: &Orders, assign_roles: impl FnOnce()) {
        let mut running = self.splits.running.lock();
        running.retain(|name, attempt| {
            let order = orders.splits.iter().find(|order| order.attempt == attempt.number);
            if orders.version < attempt.number || order.is_some_and(|order| !order.committed) {
                return true;
            }
            // A running step must not delay the heartbeat. The next one tries again.
            let Some(mut work) = attempt.work.try_lock() else { return true };
            let built = std::mem::take(&mut *work).built;
            // A catalog that was recovered without a backup lists no attempts.
            if order.is_some() || orders.copies.iter().any(|copy| copy.database == attempt.target) {
                self.commit_split(name, attempt, built);
                return false;
            }
            drop(built);
            self.abort_split(name, attempt).inspect_err(|error| tracing::debug!(%error, "cannot clean up after a split")).is_err()
        });
        assign_roles();
        drop(running);
        self.splits.ended.notify_all();
        let is_read = |users: &[Weak<dyn Disk>]| users.iter().any(|users| users.strong_count() > 0);
        self.splits.retired.lock().retain(|name, users| is_read(users) || self.discard(name).is_err());
    }

    fn commit_split(&self, name: &str, attempt: &Attempt, built: Option<Parts>) {
        let mut retired = self.splits.retired.lock();
        let mut open = self.open.write();
        open.extend(built.map(|parts| (attempt.target.clone(), parts)));
        // If the new database is lost, the old one remains as a closed orphan.
        let Some(old) = open.contains_key(&attempt.target).then(|| open.remove(name)).flatten() else { return };
        if let Some(new) = open.get(&attempt.target).filter(|_| self.spools.location(&attempt.target).is_some()) {
            self.archiving.note_split((name, &old), (&attempt.target, new));
        }
        drop(open);
        old.partitions.values().for_each(|copy| copy.end());
        if let Err(error) = self.mark(name, attempt.number, Stage::Retired) {
            tracing::warn!(%error, "cannot record a split: a restart will complete it again");
        }
        retired.insert(name.to_owned(), old.directories().map(|directory| directory.disk_users()).collect());
        tracing::info!(database = name, now = attempt.target, "partitions were split");
    }

    fn abort_split(&self, name: &str, attempt: &Attempt) -> Result<()> {
        self.parts(name).iter().for_each(|parts| parts.set_fence(Fence::Open));
        self.open.write().remove(&attempt.target);
        self.discard(&attempt.target)?;
        self.unmark(name)
    }

    /// Waits briefly if a database is about to replace another. Its masters may learn of that first, and would drop replicas that refuse them.
    pub fn await_split(&self, target: &str) {
        let mut running = self.splits.running.lock();
        self.splits.ended.wait_while_for(&mut running, |running| running.values().any(|one| one.target == target), SWITCH);
    }

    /// Deletes a retired database now, because its storage name is needed.
    pub(super) fn release_retired(&self, name: &str) -> Result<()> {
        let mut retired = self.splits.retired.lock();
        if retired.contains_key(name) {
            self.discard(name)?;
            retired.remove(name);
        }
        Ok(())
    }

    /// Ends the attempt of a database that is dropped, so that its outcome cannot affect a later database of that name.
    pub(super) fn forget_split(&self, name: &str) -> Result<()> {
        let Some(attempt) = self.splits.running.lock().remove(name) else { return Ok(()) };
        *attempt.work.lock() = Work::default();
        self.open.write().remove(&attempt.target);
        self.discard(&attempt.target)
    }

    fn mark(&self, name: &str, attempt: u64, stage: Stage) -> Result<()> {
        let marker = self.root.join(name).join(MARKER);
        state_file::replace(&marker, &[attempt, stage as u64], self.options.fsync).map_err(|e| io(&marker, &e))
    }

    fn unmark(&self, name: &str) -> Result<()> {
        let marker = self.root.join(name).join(MARKER);
        if marker.exists() { fs::remove_file(&marker).map_err(|e| io(&marker, &e)) } else { Ok(()) }
    }

    fn sync_folder(&self, folder: &Path) -> Result<()> {
        let sync = || fs::File::open(folder)?.sync_all();
        if self.options.fsync { sync().map_err(|e| io(folder, &e)) } else { Ok(()) }
    }

    /// Removes the folder of a database at once, and its files in the background.
    fn discard(&self, name: &str) -> Result<()> {
        let (folder, discarded) = (self.root.join(name), self.root.with_file_name(DISCARDED));
        if !folder.exists() {
            return Ok(());
        }
        let scratch = discarded.join(name);
        if create_private_folder(&discarded).and_then(|()| fs::rename(&folder, &scratch)).is_err() {
            return crate::deletion::delete(&folder, &scratch);
        }
        self.sync_folder(&self.root)?;
        // The next start removes what remains.
        drop(std::thread::Builder::new().name("stoa-discard".into()).spawn(move || fs::remove_dir_all(scratch)));
        Ok(())
    }
}
