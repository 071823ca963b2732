//! The databases of a leaf: a data directory for each copy of a partition, one for the REFERENCE tables.

pub(crate) mod archiving;
mod ddl;
mod purged;
pub(crate) mod snapshots;
mod split;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Mutex, RwLock};
use stoa_columnstore::disk::LocalDisk;
use stoa_columnstore::internal::KeyOwners;
use stoa_columnstore::internal::{Journal, Reserve};
use stoa_columnstore::{Database, Options, TableDef, ViewBuilder, encode_definition};
use stoa_rpc::leaf::{DatabaseStatus, InDoubt, MergeStatus, REFERENCE};
use stoa_rpc::replication::{CopyOrder, CopyReport, HeldCopy, Orders, ReferenceState, RoleOrder};
use stoa_rpc::{Failure, FailureKind, Result};

use crate::damaged::DamagedCopy;
use crate::deletion::{delete, recreate};
use crate::orphans::{Orphans, is_damage};
use crate::partition::{Home, Partition, bytes, folder, io, parse_folder};
use crate::reference::ReferenceTracker;
use crate::replication::{ReplicaSender, is_lost, report_lost, sent};
use crate::spools::Spools;
use crate::whole::WholeTables;

const REFERENCE_FOLDER: &str = "reference";
/// The name of a folder while it is being deleted.
const DELETING: &str = "deleting";
/// How long states stay for queries that come late to see them: longer than it takes a query to begin on all of its leaves.
const KEEP_STATES: Duration = Duration::from_secs(1);
/// How long a query waits for transactions in doubt before its coordinator looks again where the partitions are.
pub(crate) const CATCH_UP: Duration = Duration::from_secs(2);

/// All databases.
pub(crate) struct Databases {
    root: PathBuf,
    reserve: Arc<Reserve>,
    pub journal: Arc<Journal>,
    options: Options,
    view_builder: Arc<dyn ViewBuilder>,
    open: RwLock<BTreeMap<String, Parts>>,
    /// Masters that are to be here and are not, as the last orders had them.
    lost: Mutex<Vec<CopyOrder>>,
    /// Copies that are to be here and could not be made, and why.
    unmade: Mutex<BTreeMap<(String, u32), String>>,
    /// Copies that could not be opened. They stay in place until another copy is the master.
    damaged: Mutex<BTreeMap<(String, u32), DamagedCopy>>,
    pub orphans: Arc<Orphans>,
    /// The tables of the last queries.
    whole: Arc<WholeTables>,
    splits: split::Splits,
    spools: Arc<Spools>,
    archiving: archiving::Archiving,
}

/// The parts of a database that are here.
#[derive(Clone)]
pub(crate) struct Parts {
    pub reference: Arc<Database>,
    pub tracker: Arc<ReferenceTracker>,
    partitions: BTreeMap<u32, Arc<Partition>>,
}

impl Databases {
    /// Opens every database in a folder.
    pub fn open(root: &Path, options: &Options, view_builder: Arc<dyn ViewBuilder>, spools: Arc<Spools>) -> Result<Databases> {
        stoa_columnstore::internal::create_private_folder(root).map_err(|e| io(root, &e))?;
        // A partition is one partition, whatever the default of data directories is.
        let options = Options { default_partitions: 1, keep_snapshots: KEEP_STATES, ..options.clone() };
        let mut databases = Databases {
            root: root.to_path_buf(),
            reserve: Reserve::shared(root.parent().unwrap_or(root)),
            journal: Journal::open(Arc::new(LocalDisk), root.parent().unwrap_or(root))?,
            options,
            view_builder,
            open: RwLock::default(),
            lost: Mutex::default(),
            unmade: Mutex::default(),
            damaged: Mutex::default(),
            orphans: Arc::new(Orphans::open(root.with_file_name("orphans"))),
            whole: Arc::default(),
            splits: split::Splits::default(),
            spools,
            archiving: archiving::Archiving::default(),
        };
        let _ = std::fs::remove_dir_all(root.with_file_name(DELETING));
        databases.reopen_all()?;
        databases.archiving.started = databases.options.clock.as_ref().map_or(0, |clock| clock.tick());
        Ok(databases)
    }

    /// Opens the copies of a database that are on disk, except damaged ones.
    fn reopen(&self, home: &Home) -> Result<Parts> {
        let remove = |folder: &Path| std::fs::remove_dir_all(folder).map_err(|e| io(folder, &e));
        let (database, found) = (&home.database, names(&home.folder)?);
        let unfinished = found.iter().filter(|name| name.strip_suffix(".part").and_then(parse_folder).is_some());
        unfinished.map(|name| home.folder.join(name)).try_for_each(|folder| remove(&folder))?;
        let mut generations: Vec<(u32, u64)> = found.iter().filter_map(|name| parse_folder(name)).collect();
        generations.sort_unstable();
        let mut partitions = BTreeMap::new();
        for (ordinal, generation) in generations.into_iter().rev() {
            let (folder, replaced) = (folder(home, ordinal, generation), partitions.contains_key(&ordinal));
            if replaced {
                remove(&folder)?;
            } else if self.damage(database, ordinal).is_some() {
                self.orphans.adopt(&folder, database, ordinal, "the copy that replaced it is damaged")?;
            } else {
                match Partition::open(home, ordinal, generation) {
                    Err(error) if is_damage(&error) => {
                        tracing::error!(database, ordinal, %error, "cannot open the copy of a partition");
                        self.damaged.lock().insert((database.clone(), ordinal), DamagedCopy::new(folder, error.to_string()));
                    }
                    opened => drop(partitions.insert(ordinal, opened?)),
                }
            }
        }
        let folder = home.folder.join(REFERENCE_FOLDER);
        let reference = match home.open(&folder) {
            // An unknown version is damage only if other copies open. Otherwise a newer release wrote them all.
            Err(error @ stoa_columnstore::Error::Version { .. }) if partitions.is_empty() => return Err(error.into()),
            Err(error) if is_damage(&error) => {
                // The leader finds the tables missing and copies them from another leaf.
                self.orphans.adopt(&folder, database, REFERENCE, &error.to_string())?;
                home.open(&folder)?
            }
            opened => opened?,
        };
        Ok(Parts { tracker: ReferenceTracker::new(&reference, true), reference, partitions })
    }

    /// Makes room for new copies in place of the damaged ones that are not masters.
    fn set_damaged_aside(&self, orders: &Orders, sender: &Arc<ReplicaSender>) {
        self.damaged.lock().retain(|(name, ordinal), copy| {
            let order = orders.copies.iter().find(|order| (&order.database, order.ordinal) == (name, *ordinal));
            if let Some(order @ CopyOrder { role: RoleOrder::Master { feed, .. }, .. }) = order {
                copy.find_successor(order, feed, sender);
                return true;
            }
            self.orphans.adopt(&copy.folder, name, *ordinal, &copy.error).is_err()
        });
    }

    /// Creates the folder of a copy again if it was deleted, unless the leaf's whole disk may be gone.
    pub fn recreate_folder(&self, name: &str, ordinal: u32) {
        // The lock keeps the copy from being dropped meanwhile.
        let open = self.open.read();
        let Some(parts) = open.get(name).filter(|_| self.root.exists()) else { return };
        if ordinal == REFERENCE {
            recreate(parts.reference.root());
        } else if let Some(copy) = parts.partitions.get(&ordinal) {
            copy.recreate_folder();
        }
    }

    /// The folders of a partition that are not open: a damaged copy, then orphans.
    pub fn closed_folders(&self, name: &str, ordinal: u32) -> Vec<PathBuf> {
        let damaged = self.damaged.lock().get(&(name.to_owned(), ordinal)).map(|copy| copy.folder.clone());
        damaged.into_iter().chain(self.orphans.folders(name, ordinal)).collect()
    }

    /// Why a copy could not be opened.
    fn damage(&self, name: &str, ordinal: u32) -> Option<String> {
        self.damaged.lock().get(&(name.to_owned(), ordinal)).map(|copy| copy.error.clone())
    }

    fn home(&self, name: &str) -> Home {
        let (options, orphans) = (self.options.clone(), self.orphans.clone());
        Home {
            database: name.to_owned(),
            folder: self.root.join(name),
            options,
            orphans,
            view_builder: self.view_builder.clone(),
            journal: self.journal.clone(),
            spools: self.spools.clone(),
        }
    }

    /// Applies the orders for every copy. They were made when the report `processed` had been dealt with.
    pub fn order(&self, orders: &Orders, processed: u64, sender: &Arc<ReplicaSender>) {
        let (mut lost, mut unmade, mut news) = (Vec::new(), BTreeMap::new(), BTreeMap::<_, Vec<String>>::new());
        let before = self.unmade.lock().clone();
        self.set_damaged_aside(orders, sender);
        for order in &orders.copies {
            let copy = self.parts(&order.database).map(|parts| parts.partitions.get(&order.ordinal).cloned());
            let position = copy.as_ref().ok().and_then(|copy| copy.as_ref()).map(|copy| copy.database().position().lsn);
            if is_lost(order, position) {
                lost.push(order.clone());
                continue;
            }
            match copy.and_then(|copy| copy.map_or_else(|| self.made(&order.database, order.ordinal), Ok)) {
                Ok(copy) => copy.order(order, orders.version, processed, sender),
                Err(failure) => {
                    let place = (order.database.clone(), order.ordinal);
                    if before.get(&place) != Some(&failure.message) {
                        let same = news.entry((&order.database, failure.message.clone())).or_default();
                        same.push(order.ordinal.to_string());
                    }
                    unmade.insert(place, failure.message);
                }
            }
        }
        for ((database, why), partitions) in news {
            tracing::warn!(database, partitions = partitions.join(", "), why, "could not create all assigned partition copies");
        }
        (*self.lost.lock(), *self.unmade.lock()) = (lost, unmade);
        for (name, parts) in &*self.open.read() {
            parts.tracker.ordered(orders.version, processed > 0);
            for (ordinal, copy) in &parts.partitions {
                if !orders.copies.iter().any(|order| (&order.database, order.ordinal) == (name, *ordinal)) {
                    copy.give_up();
                }
            }
        }
    }

    /// A copy of a partition, which was not there.
    fn made(&self, name: &str, ordinal: u32) -> Result<Arc<Partition>> {
        if let Some(why) = self.damage(name, ordinal) {
            return Err(Failure::new(FailureKind::Fatal, why));
        }
        self.create(name, &[ordinal])?;
        let missing =
            || Failure::new(FailureKind::Retryable, format!("partition {ordinal} of '{name}' does not exist on this leaf"));
        self.parts(name)?.partitions.get(&ordinal).cloned().ok_or_else(missing)
    }

    /// How every copy stands, for the report of a number.
    pub fn report(&self, number: u64) -> Vec<CopyReport> {
        let copies: Vec<Arc<Partition>> =
            self.open.read().values().flat_map(|parts| parts.partitions.values().cloned()).collect();
        let references: Vec<Arc<Database>> = self.open.read().values().map(|parts| parts.reference.clone()).collect();
        // Heartbeats drive it: a partition without writes does not keep old states either.
        copies.iter().map(|copy| copy.database()).chain(references).for_each(|database| database.prune_snapshots());
        self.open.read().values().for_each(|parts| parts.tracker.resume_maintenance());
        self.whole.prune();
        self.archiving.release(self);
        let explain = |lost: CopyReport| match self.damaged.lock().get(&(lost.database.clone(), lost.ordinal)) {
            Some(copy) => copy.explain(lost),
            None => lost,
        };
        let lost: Vec<CopyReport> = self.lost.lock().iter().map(report_lost).map(explain).collect();
        copies.iter().map(|copy| copy.report(number)).chain(lost).chain(self.orphans.report()).collect()
    }

    /// The damaged copies and those that were set aside, a line each.
    pub fn warnings(&self) -> Vec<String> {
        let damaged: Vec<String> =
            self.damaged.lock().values().map(|copy| format!("a copy cannot be opened: {}", copy.error)).collect();
        damaged.into_iter().chain(self.orphans.report().iter().map(|orphan| format!("a copy was {}", orphan.failure))).collect()
    }

    /// Whether any copy has a prepared transaction. Unlike [`Databases::in_doubt`], it does not wait for a replica's disk.
    pub fn has_prepared(&self) -> bool {
        self.open.read().values().flat_map(Parts::directories).any(|directory| !directory.in_doubt().is_empty())
    }

    /// The data directories of all copies and REFERENCE tables.
    pub fn directories(&self) -> Vec<Arc<Database>> {
        self.open.read().values().flat_map(Parts::directories).collect()
    }

    /// How current the REFERENCE tables of each database are.
    pub fn reference_states(&self) -> Vec<ReferenceState> {
        self.open.read().iter().map(|(name, parts)| parts.tracker.state(name)).collect()
    }

    /// A copy of a partition, if it is here.
    pub fn find(&self, name: &str, ordinal: u32) -> Option<Arc<Partition>> {
        self.open.read().get(name)?.partitions.get(&ordinal).cloned()
    }

    /// Every copy with its tables, those of REFERENCE tables included.
    pub fn held(&self) -> Vec<HeldCopy> {
        self.held_with(|_, _| true)
    }

    /// Every copy, with some of its tables.
    pub fn held_with(&self, wanted: fn(&TableDef, &KeyOwners) -> bool) -> Vec<HeldCopy> {
        let open = self.open.read();
        let mut all = Vec::new();
        for (name, parts) in &*open {
            let copies = parts.partitions.iter().map(|(ordinal, copy)| (*ordinal, copy.term(), copy.database()));
            let reference = (REFERENCE, 0, parts.reference.clone());
            all.extend(copies.chain([reference]).map(|(ordinal, term, database)| held(name, ordinal, term, &database, wanted)));
        }
        all
    }

    /// Free bytes of the disk beyond its reserve; `None`: not known.
    pub fn free(&self) -> Option<u64> {
        self.reserve.available()
    }

    /// A copy of a partition, whatever it is to the others.
    pub fn copy(&self, name: &str, ordinal: u32) -> Result<Arc<Partition>> {
        let missing = || {
            let why = self.unmade.lock().get(&(name.to_owned(), ordinal)).cloned();
            let why = why
                .map_or_else(|| "is not on this leaf yet".to_owned(), |why| format!("could not be created on this leaf: {why}"));
            Failure::new(FailureKind::Retryable, format!("the copy of partition {ordinal} of '{name}' {why}"))
        };
        self.parts(name)?.partitions.get(&ordinal).cloned().ok_or_else(|| self.explain(name, ordinal, missing()))
    }

    /// Names the damage instead, if that is why a copy is unavailable.
    pub fn explain(&self, name: &str, ordinal: u32, failure: Failure) -> Failure {
        let Some(why) = self.damage(name, ordinal) else { return failure };
        Failure::new(failure.kind, format!("the copy of partition {ordinal} of '{name}' cannot be opened: {why}"))
    }

    /// The data directory of a partition that the catalog does not have here yet, or that of the REFERENCE tables.
    pub fn without_role(&self, name: &str, ordinal: u32) -> Result<Arc<Database>> {
        if ordinal != REFERENCE {
            return self.copy(name, ordinal)?.without_role();
        }
        let parts = self.parts(name)?;
        parts.partitions.values().try_for_each(|copy| copy.without_role().map(drop))?;
        Ok(parts.reference)
    }

    /// Gives a copy up, if the catalog does not have it.
    pub fn drop_partition(&self, name: &str, ordinal: u32) -> Result<()> {
        self.orphans.remove(name, ordinal)?;
        let mut open = self.open.write();
        let Some(parts) = open.get_mut(name) else { return Ok(()) };
        let Some(copy) = parts.partitions.get(&ordinal) else { return Ok(()) };
        copy.delete_unused(&self.root.with_file_name(DELETING))?;
        parts.partitions.remove(&ordinal);
        Ok(())
    }

    pub fn status(&self) -> Vec<DatabaseStatus> {
        let status = |(name, parts): (&String, &Parts)| DatabaseStatus {
            name: name.clone(),
            ordinals: parts.partitions.keys().copied().collect(),
            bytes: parts.partitions.values().map(|p| bytes(&p.database())).chain([bytes(&parts.reference)]).sum(),
        };
        self.open.read().iter().map(status).collect()
    }

    /// Makes partitions of a database, empty; those that are there stay as they are.
    pub fn create(&self, name: &str, ordinals: &[u32]) -> Result<()> {
        check_name(name)?;
        self.release_retired(name)?;
        if let Some(ordinal) = ordinals.iter().find(|o| **o >= stoa_columnstore::MAX_PARTITIONS) {
            return Err(Failure::new(FailureKind::User, format!("database '{name}' cannot have a partition {ordinal}")));
        }
        let mut open = self.open.write();
        let folder = self.root.join(name);
        let mut parts = if let Some(parts) = open.get(name) {
            parts.clone()
        } else {
            let reference = self.home(name).open(&folder.join(REFERENCE_FOLDER))?;
            Parts { tracker: ReferenceTracker::new(&reference, false), reference, partitions: BTreeMap::new() }
        };
        let home = self.home(name);
        let before = (open.contains_key(name), parts.partitions.len());
        for ordinal in ordinals {
            if !parts.partitions.contains_key(ordinal) {
                parts.partitions.insert(*ordinal, Partition::open(&home, *ordinal, 0)?);
            }
        }
        if self.options.fsync && before != (true, parts.partitions.len()) {
            // What has a place in the catalog is not to be gone after a crash.
            for folder in [&folder, &self.root] {
                std::fs::File::open(folder).and_then(|folder| folder.sync_all()).map_err(|e| io(folder, &e))?;
            }
        }
        open.insert(name.to_owned(), parts);
        Ok(())
    }

    /// Drops a database, if it is here. Queries that read it finish with what they have open.
    pub fn drop_database(&self, name: &str) -> Result<()> {
        check_name(name)?;
        self.forget_split(name)?;
        let mut open = self.open.write();
        self.damaged.lock().retain(|(database, _), _| database != name);
        if let Some(parts) = open.remove(name) {
            parts.partitions.values().for_each(|copy| copy.end());
        }
        delete(&self.root.join(name), &self.root.with_file_name(DELETING))
    }

    /// How each partition of each table stands.
    pub fn merge_status(&self, name: &str) -> Result<Vec<MergeStatus>> {
        let of = |(ordinal, database): (u32, Arc<Database>)| {
            let status = move |status: stoa_columnstore::MergeStatus| MergeStatus {
                table: status.table,
                ordinal,
                segments: status.segments,
                to_merge: status.to_merge,
                rows_in_memory: status.rows_in_memory,
                deleted_rows: status.deleted_rows,
                state: status.state.map_or(String::new(), |state| state.name().to_owned()),
                error: status.error.unwrap_or_default(),
            };
            database.merge_status().into_iter().map(status).collect::<Vec<_>>()
        };
        self.await_commits(name, &[]);
        Ok(self.parts(name)?.all().flat_map(of).collect())
    }

    /// Transactions that are prepared here.
    pub fn in_doubt(&self) -> Vec<InDoubt> {
        let mut all = Vec::new();
        for (name, parts) in &*self.open.read() {
            let copies = parts.partitions.iter().map(|(ordinal, copy)| (*ordinal, copy.in_doubt()));
            for (ordinal, found) in copies.chain([(REFERENCE, parts.reference.in_doubt())]) {
                let one = |(transaction, decider)| InDoubt { database: name.clone(), ordinal, transaction, decider };
                all.extend(found.into_iter().map(one));
            }
        }
        all
    }

    /// The data directory of a partition, or that of the REFERENCE tables.
    pub fn partition(&self, name: &str, ordinal: u32) -> Result<Arc<Database>> {
        let parts = self.parts(name)?;
        if ordinal == REFERENCE { Ok(parts.reference) } else { parts.get(name, ordinal) }
    }

    /// The parts of a database.
    pub fn parts(&self, name: &str) -> Result<Parts> {
        let found = self.open.read().get(name).cloned();
        found.ok_or_else(|| Failure::new(FailureKind::Retryable, format!("database '{name}' does not exist on this leaf")))
    }
}

impl Parts {
    /// The data directory of a partition whose master is here.
    pub fn get(&self, name: &str, ordinal: u32) -> Result<Arc<Database>> {
        let missing = || Failure::new(FailureKind::Retryable, format!("partition {ordinal} of '{name}' is not on this leaf"));
        self.partitions.get(&ordinal).ok_or_else(missing)?.master()
    }

    /// A copy of a partition, whatever its role.
    pub fn find(&self, ordinal: u32) -> Option<&Partition> {
        self.partitions.get(&ordinal).map(Arc::as_ref)
    }

    /// The partitions that have a copy here, ascending.
    pub fn ordinals(&self) -> Vec<u32> {
        self.partitions.keys().copied().collect()
    }

    /// The same without the other partitions.
    pub fn only(mut self, ordinals: &[u32]) -> Parts {
        self.partitions.retain(|ordinal, _| ordinals.contains(ordinal));
        self
    }

    /// Every data directory that takes changes, with its ordinal.
    pub fn all(&self) -> impl Iterator<Item = (u32, Arc<Database>)> {
        let masters = self.partitions.iter().filter_map(|(ordinal, copy)| Some((*ordinal, copy.if_master().ok()??)));
        masters.chain([(REFERENCE, self.reference.clone())])
    }
}

/// A name becomes a folder: nothing but lower-case letters, digits and underscores may be in it.
fn check_name(name: &str) -> Result<()> {
    let fits = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '_';
    if !name.is_empty() && name.len() <= 64 && name.chars().all(fits) {
        return Ok(());
    }
    let rule = "lower-case letters, digits and underscores, at most 64";
    Err(Failure::new(FailureKind::User, format!("invalid database name '{name}': use {rule}")))
}

/// A copy that acts for a term, with its tables.
fn held(name: &str, ordinal: u32, term: u64, database: &Database, wanted: fn(&TableDef, &KeyOwners) -> bool) -> HeldCopy {
    let tables = database.tables();
    let owners = KeyOwners::of(tables.iter().map(|table| &*table.def));
    let tables = tables.iter().filter(|table| wanted(&table.def, &owners)).map(|table| encode_definition(&table.def)).collect();
    let (position, bytes) = (sent(database.position()), bytes(database));
    HeldCopy { database: name.to_owned(), ordinal, term, position, bytes, tables }
}

/// The folders in a folder.
fn names(folder: &Path) -> Result<Vec<String>> {
    let mut names = Vec::new();
    for entry in std::fs::read_dir(folder).map_err(|e| io(folder, &e))? {
        let entry = entry.map_err(|e| io(folder, &e))?;
        if entry.path().is_dir() {
            names.extend(entry.file_name().into_string());
        }
    }
    Ok(names)
}
