//! A copy of a partition: its data directory, and what it is to the other copies.

mod catch_up;
mod incoming;
mod promotion;
mod resync;

use std::fs;
use std::hash::{BuildHasher, RandomState};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::{Mutex, RwLock};
use stoa_columnstore::internal::{Journal, move_directory};
use stoa_columnstore::{CopyReceiver, Database, Durability, Options, ViewBuilder};
use stoa_rpc::replication::{CopyOrder, CopyReport, CopyRole, Position, RoleOrder};
use stoa_rpc::{Failure, FailureKind, Result};

use crate::orphans::Orphans;
use crate::replication::{Election, Lineage, Promises, ReplicaSender, Shipping, report_behind, sent, uptime};
use crate::spools::Spools;
use incoming::Incoming;
use promotion::Grants;
pub(crate) use promotion::read_lineage;

/// How often the files of a copy are counted for reports.
const RECOUNT: Duration = Duration::from_secs(1);
/// The same while its log and segments are unchanged.
const IDLE_RECOUNT: Duration = Duration::from_secs(10);
/// Why a copy that its master cannot continue is kept.
const DIVERGED: &str = "it may hold acknowledged writes that its master lacks";

/// Where the copies of a database are on this leaf, and how data directories are opened.
#[derive(Clone)]
pub(crate) struct Home {
    pub database: String,
    pub folder: PathBuf,
    pub options: Options,
    pub orphans: Arc<Orphans>,
    pub journal: Arc<Journal>,
    pub view_builder: Arc<dyn ViewBuilder>,
    pub spools: Arc<Spools>,
}

impl Home {
    /// Opens a data directory for use. Every copy builds its own view states, so that a promoted replica has them.
    pub fn open(&self, folder: &Path) -> stoa_columnstore::Result<Arc<Database>> {
        // Opening creates the folder of the database too, and reports a failure, but would not make it private.
        let _ = folder.parent().map(stoa_columnstore::internal::create_private_folder);
        let database = self.journal.attach(folder, || Database::open(folder, self.options.clone()))?;
        database.set_view_builder(self.view_builder.clone());
        self.spools.apply(&self.database, &database);
        Ok(database)
    }
}

/// A copy of a partition.
pub(crate) struct Partition {
    home: Home,
    ordinal: u32,
    current: RwLock<Arc<Database>>,
    state: Mutex<State>,
    grants: Mutex<Grants>,
    incoming: Incoming,
    /// Held while a candidate fetches records from another copy.
    catching_up: Mutex<()>,
}

struct State {
    /// How often the copy was replaced: part of the name of its folder.
    generation: u64,
    term: u64,
    role: Role,
    /// The last one that came to feed it.
    feeder: u64,
    /// Why it cannot be what it is to be.
    failure: String,
    /// Why it could not take what its master sent last.
    not_taken: String,
    size: Option<Size>,
    lineage: Lineage,
    /// It cannot have been rolled back: this process created it, or has seen it in sync or as the master.
    verified: bool,
    /// It was not in the catalog, and has not been in sync since.
    abandoned: bool,
}

/// The last count of the files of a copy.
#[derive(Clone, Copy)]
struct Size {
    counted: Instant,
    lsn: u64,
    segments: u64,
    beside: u64,
}

/// What a copy is.
enum Role {
    /// It waits for orders; `given_up`: and is not in the catalog.
    None {
        given_up: bool,
    },
    /// It is to be the master, and its term has not begun.
    Candidate(Election),
    Master(Arc<Shipping>),
    Replica,
}

/// Bytes of a data directory.
pub(crate) fn bytes(database: &Database) -> u64 {
    database.segment_bytes() + beside(database)
}

/// Bytes of the files beside the segments: the log, and the manifest, which has the rows that were in memory when it was written.
fn beside(database: &Database) -> u64 {
    let files = |folder: PathBuf| fs::read_dir(folder).into_iter().flatten().flatten();
    let all = files(database.root().to_path_buf()).chain(files(database.root().join("log")));
    all.filter_map(|file| file.metadata().ok()).filter(fs::Metadata::is_file).map(|file| file.len()).sum()
}

/// The folder of a generation of a copy.
pub(crate) fn folder(home: &Home, ordinal: u32, generation: u64) -> PathBuf {
    let name = if generation == 0 { ordinal.to_string() } else { format!("{ordinal}-{generation}") };
    home.folder.join(name)
}

/// The folder of a generation that is not whole yet.
fn unfinished(home: &Home, ordinal: u32, generation: u64) -> PathBuf {
    home.folder.join(format!("{ordinal}-{generation}.part"))
}

/// The ordinal and the generation of a folder.
#[must_use]
pub fn parse_folder(name: &str) -> Option<(u32, u64)> {
    match name.split_once('-') {
        None => Some((name.parse().ok()?, 0)),
        Some((ordinal, generation)) => Some((ordinal.parse().ok()?, generation.parse().ok()?)),
    }
}

impl State {
    /// As [`bytes`], with a cached listing of the files: reports come often.
    fn bytes(&mut self, database: &Database) -> u64 {
        let (lsn, segments) = (database.position().lsn, database.segment_bytes());
        let lifetime = |size: &Size| if (size.lsn, size.segments) == (lsn, segments) { IDLE_RECOUNT } else { RECOUNT };
        self.size.take_if(|size| size.counted.elapsed() >= lifetime(size));
        let count = || Size { counted: Instant::now(), lsn, segments, beside: beside(database) };
        segments + self.size.get_or_insert_with(count).beside
    }
}

impl Partition {
    /// Opens a generation of a copy, or makes an empty one.
    pub fn open(home: &Home, ordinal: u32, generation: u64) -> stoa_columnstore::Result<Arc<Partition>> {
        let folder = folder(home, ordinal, generation);
        let reopened = folder.exists();
        let database = home.open(&folder)?;
        let promises = if reopened { Promises::after_restart(database.position().term, uptime()) } else { Promises::default() };
        let grants = Mutex::new(Grants { promises, ..Grants::default() });
        let role = Role::None { given_up: false };
        let state = State {
            generation,
            term: database.position().term,
            role,
            // A late call for an earlier copy or process must not match.
            feeder: RandomState::new().hash_one(ordinal) >> 1,
            failure: String::new(),
            not_taken: String::new(),
            size: None,
            lineage: read_lineage(&folder),
            verified: !reopened,
            abandoned: false,
        };
        Ok(Arc::new(Partition {
            home: home.clone(),
            ordinal,
            current: RwLock::new(database),
            state: Mutex::new(state),
            grants,
            incoming: Incoming::default(),
            catching_up: Mutex::default(),
        }))
    }

    /// Opens a copy that a split has just built. It cannot have been rolled back, and has granted no lease.
    pub fn open_built(home: &Home, ordinal: u32) -> stoa_columnstore::Result<Arc<Partition>> {
        let copy = Partition::open(home, ordinal, 0)?;
        copy.state.lock().verified = true;
        *copy.grants.lock() = Grants::default();
        Ok(copy)
    }

    /// The data directory, whatever the copy is.
    pub fn database(&self) -> Arc<Database> {
        self.current.read().clone()
    }

    /// The data directory of the master, which holds a lease.
    pub fn master(&self) -> Result<Arc<Database>> {
        let (shipping, database) = self.serving()?.ok_or_else(|| self.elsewhere())?;
        database.check_readable()?;
        shipping.wait_for_lease()?;
        Ok(database)
    }

    /// The data directory if this copy is the master, with or without a lease; `None` if another is.
    pub fn if_master(&self) -> Result<Option<Arc<Database>>> {
        Ok(self.serving()?.map(|(_, database)| database))
    }

    /// The replication and data directory of a master, with or without a lease.
    pub fn serving(&self) -> Result<Option<(Arc<Shipping>, Arc<Database>)>> {
        let state = self.state.lock();
        match &state.role {
            Role::Master(shipping) if state.failure.is_empty() && shipping.serves() => {
                Ok(Some((shipping.clone(), self.database())))
            }
            Role::Replica | Role::None { given_up: true } => Ok(None),
            Role::Candidate(election) => {
                let why = election.explain_wait(uptime()).ok_or_else(|| self.elsewhere())?;
                Err(Failure::new(FailureKind::Retryable, format!("{} {why}", self.name())))
            }
            _ => Err(self.elsewhere()),
        }
    }

    /// The data directory of a copy that the catalog does not have yet.
    pub fn without_role(&self) -> Result<Arc<Database>> {
        match self.state.lock().role {
            Role::None { .. } => Ok(self.database()),
            _ => Err(Failure::new(FailureKind::User, format!("{} is in use on this leaf", self.name()))),
        }
    }

    /// The transactions that are in doubt here and that no other copy resolves.
    pub fn in_doubt(&self) -> Vec<(u64, u32)> {
        match &self.state.lock().role {
            Role::Master(_) | Role::Candidate(_) | Role::None { given_up: false } => self.database().in_doubt(),
            Role::Replica | Role::None { given_up: true } => vec![],
        }
    }

    fn name(&self) -> String {
        format!("partition {} of '{}'", self.ordinal, self.home.database)
    }

    fn elsewhere(&self) -> Failure {
        Failure::new(FailureKind::Retryable, format!("this leaf is not the master of {}", self.name()))
    }

    /// Applies the order for the copy, from a `version` of the catalog; `processed` is the number of the last report that was dealt with.
    pub fn order(self: &Arc<Self>, order: &CopyOrder, version: u64, processed: u64, sender: &Arc<ReplicaSender>) {
        let term = order.term;
        let mut state = self.state.lock();
        if term < state.term && !matches!(state.role, Role::None { .. }) {
            return;
        }
        let database = self.database();
        database.set_durability(if order.asynchronous { Durability::Async } else { Durability::Sync });
        let repeated = std::mem::replace(&mut state.term, term) == term;
        if !repeated {
            self.incoming.close();
        }
        self.grants.lock().promises.fence(term);
        self.note_in_sync(&mut state, version);
        match (&order.role, &state.role) {
            (RoleOrder::Replica, _) => {
                self.become_replica(&mut state, "another copy is the master now");
                state.failure = database.become_replica().err().map(|e| e.to_string()).unwrap_or_default();
            }
            (RoleOrder::Master { in_sync, feed }, Role::Master(shipping)) if repeated && state.failure.is_empty() => {
                shipping.keep(in_sync, feed, processed);
            }
            (RoleOrder::Master { in_sync, feed }, role) => {
                // Only the first master of a new or restored database is verified before it has had a role.
                if state.verified && matches!(role, Role::None { .. }) && term == 1 && state.lineage.origin == 0 {
                    self.set_lineage(&mut state, Lineage { origin: version, ..Lineage::default() });
                }
                self.campaign(&mut state, repeated, (in_sync, feed), sender);
            }
        }
    }

    /// The catalog has no such copy here.
    pub fn give_up(&self) {
        let mut state = self.state.lock();
        if !matches!(state.role, Role::None { given_up: true }) {
            self.discard_unfinished(&state);
        }
        self.become_replica(&mut state, "this copy is no longer in the catalog");
        state.role = Role::None { given_up: true };
        state.abandoned = true;
    }

    /// Ends being the master.
    fn become_replica(&self, state: &mut State, why: &str) {
        if let Role::Master(shipping) = std::mem::replace(&mut state.role, Role::Replica) {
            shipping.end(why);
            state.verified &= shipping.behind().is_none();
            if let Err(error) = self.database().become_replica() {
                state.failure = error.to_string();
            }
            tracing::info!(database = self.home.database, ordinal = self.ordinal, why, "no longer the master");
        }
    }

    /// The term that it acts for.
    pub fn term(&self) -> u64 {
        self.state.lock().term
    }

    /// The state of the copy for the report of a number. The states of the copies that it feeds count as reported from then on.
    pub fn report(&self, number: u64) -> CopyReport {
        let mut state = self.state.lock();
        let database = self.database();
        let (role, (of_role, fed)) = match &state.role {
            Role::None { .. } => (CopyRole::None, (String::new(), vec![])),
            Role::Replica => (CopyRole::Replica, (state.not_taken.clone(), vec![])),
            Role::Candidate(election) => (CopyRole::Master, election.report(uptime())),
            Role::Master(shipping) => match shipping.behind() {
                Some(ahead) => (CopyRole::Master, report_behind(&ahead)),
                None => (CopyRole::Master, (shipping.failure(), shipping.report(number))),
            },
        };
        // Any other copy would add records that its master lacks.
        if matches!(&state.role, Role::Master(shipping) if shipping.behind().is_none()) {
            database.resume_maintenance();
        }
        let failure = if state.failure.is_empty() { database.log_failure().unwrap_or(of_role) } else { state.failure.clone() };
        let bytes = state.bytes(&database);
        let (term, position) = (state.term, sent(database.position()));
        CopyReport {
            database: self.home.database.clone(),
            ordinal: self.ordinal,
            term,
            role,
            position,
            failure,
            fed,
            first_lazy_lsn: database.first_lazy_lsn(),
            bytes,
        }
    }

    /// The master of a term comes to feed the copy: by which number it is known, and where the copy stands.
    pub fn feed(&self, term: u64) -> Result<(u64, Position)> {
        let mut state = self.state.lock();
        let refused = |what: String| Err(Failure::new(FailureKind::Retryable, what));
        match &state.role {
            Role::None { .. } => return refused(format!("{} is waiting for a role assignment on this leaf", self.name())),
            Role::Master(_) | Role::Candidate(_) if state.term >= term => {
                return refused(format!("this leaf is the master of {} in term {}", self.name(), state.term));
            }
            _ if term < state.term => {
                return refused(format!("{} has a master of term {}, not {term}", self.name(), state.term));
            }
            _ => {}
        }
        self.become_replica(&mut state, "another copy is the master of a later term");
        state.term = term;
        state.feeder += 1;
        {
            let mut grants = self.grants.lock();
            grants.promises.fence(term);
            (grants.follows, grants.in_sync) = (false, None);
        }
        self.discard_unfinished(&state);
        let database = self.database();
        database.become_replica()?;
        database.sync_replica()?;
        self.incoming.reset(term, database.clone(), None);
        Ok((state.feeder, sent(database.position())))
    }

    /// Changes the copy for the master that feeds it.
    pub fn fed<T>(&self, feeder: u64, change: impl FnOnce(&Arc<Database>) -> Result<T>) -> Result<T> {
        let mut state = self.state.lock();
        self.check_feeder(&state, feeder)?;
        let changed = change(&self.database());
        self.grants.lock().follows = changed.is_ok();
        state.not_taken = changed.as_ref().err().map(ToString::to_string).unwrap_or_default();
        changed
    }

    fn check_feeder(&self, state: &State, feeder: u64) -> Result<()> {
        if state.feeder == feeder && matches!(state.role, Role::Replica | Role::Candidate(_)) {
            return Ok(());
        }
        Err(Failure::new(FailureKind::Retryable, format!("{} has another master", self.name())))
    }

    /// Begins the copy that is to take the place of this one.
    pub fn begin_copy(&self, feeder: u64) -> Result<()> {
        let state = self.state.lock();
        self.check_feeder(&state, feeder)?;
        let folder = unfinished(&self.home, self.ordinal, state.generation + 1);
        self.incoming.close();
        self.incoming.reset(state.term, self.database(), Some(CopyReceiver::begin(&folder, self.home.options.fsync)?));
        Ok(())
    }

    /// Deletes an interrupted full copy. It would take the space of the next attempt, and its hard links keep deleted segments on disk.
    fn discard_unfinished(&self, state: &State) {
        self.incoming.close();
        let _ = fs::remove_dir_all(unfinished(&self.home, self.ordinal, state.generation + 1));
    }

    /// Puts the copy that was begun in the place of this one.
    pub fn finish_copy(&self, feeder: u64) -> Result<Position> {
        let (copy, manifest) = self.fed(feeder, |_| self.incoming.take_full_copy())?;
        copy.finish(&manifest)?;
        let mut state = self.state.lock();
        self.check_feeder(&state, feeder)?;
        let (old, next) = (folder(&self.home, self.ordinal, state.generation), state.generation + 1);
        let (received, new) = (unfinished(&self.home, self.ordinal, next), folder(&self.home, self.ordinal, next));
        // Decided before the rename, after which a restart would delete the old generation.
        let end = sent(self.database().position());
        if end.lsn > 0 && state.lineage.must_keep(end, sent(Database::open(&received, self.home.options.clone())?.position())) {
            self.home.orphans.adopt(&old, &self.home.database, self.ordinal, DIVERGED)?;
        }
        move_directory(&received, &new).map_err(|e| io(&new, &e))?;
        if self.home.options.fsync {
            let synced = fs::File::open(&self.home.folder).and_then(|folder| folder.sync_all());
            synced.map_err(|e| io(&self.home.folder, &e))?;
        }
        self.open_next_generation(&mut state)?;
        // Queries that still read it have its files open.
        let _ = fs::remove_dir_all(&old);
        Ok(sent(self.database().position()))
    }

    /// Keeps the copy as an orphan, and continues with an empty one.
    pub fn set_aside(&self, feeder: u64) -> Result<()> {
        let mut state = self.state.lock();
        self.check_feeder(&state, feeder)?;
        self.incoming.close();
        self.home.orphans.adopt(self.database().root(), &self.home.database, self.ordinal, DIVERGED)?;
        self.open_next_generation(&mut state)
    }

    fn open_next_generation(&self, state: &mut State) -> Result<()> {
        let database = self.home.open(&folder(&self.home, self.ordinal, state.generation + 1))?;
        database.become_replica()?;
        state.generation += 1;
        state.lineage = Lineage::default();
        self.incoming.reset(state.term, database.clone(), None);
        *self.current.write() = database;
        Ok(())
    }

    /// Deletes the copy by way of a `scratch` folder, unless it is in the catalog.
    pub fn delete_unused(&self, scratch: &Path) -> Result<()> {
        let state = self.state.lock();
        if !matches!(state.role, Role::None { given_up: true }) {
            return Err(Failure::new(FailureKind::User, format!("{} is in use on this leaf", self.name())));
        }
        self.discard_unfinished(&state);
        crate::deletion::delete(&folder(&self.home, self.ordinal, state.generation), scratch)
    }

    /// The database goes: nothing waits for the copies elsewhere any more.
    pub fn end(&self) {
        let mut state = self.state.lock();
        self.incoming.close();
        match &state.role {
            Role::Master(shipping) => shipping.end("the database was dropped or split"),
            Role::Candidate(_) => state.role = Role::None { given_up: true },
            _ => {}
        }
    }
}

pub(crate) fn io(path: &Path, error: &std::io::Error) -> Failure {
    Failure::new(FailureKind::Fatal, format!("{}: {error}", path.display()))
}

#[cfg(test)]
mod tests {
    use stoa_columnstore::disk::LocalDisk;
    use stoa_columnstore::{BuiltState, MaterializedView, Table};

    use super::*;

    struct NoViews;

    impl ViewBuilder for NoViews {
        fn build(&self, _: &MaterializedView, _: Arc<Table>) -> BuiltState {
            unreachable!("the copy has no tables")
        }
    }

    #[test]
    fn a_copy_that_leaves_the_catalog_loses_its_unfinished_successor() {
        let folder = tempfile::tempdir().unwrap();
        let root = folder.path();
        let home = Home {
            database: "shop".into(),
            folder: root.join("shop"),
            options: Options::default(),
            orphans: Arc::new(Orphans::open(root.join("orphans"))),
            journal: Journal::open(Arc::new(LocalDisk), root).unwrap(),
            view_builder: Arc::new(NoViews),
            spools: Arc::new(Spools::open(root, false)),
        };
        let copy = Partition::open(&home, 0, 0).unwrap();
        fs::create_dir(unfinished(&home, 0, 1)).unwrap();
        copy.give_up();
        assert!(!unfinished(&home, 0, 1).exists() && copy.database().root().exists());
    }
}
