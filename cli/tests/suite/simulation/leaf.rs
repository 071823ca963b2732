//! A simulated leaf: a disk in memory that loses unsynced data, and a process that can crash.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use stoa_catalog::NodeId;
use stoa_columnstore::disk::Disk;
use stoa_columnstore::internal::{ArchivedLog, Journal};
use stoa_columnstore::{Database, Fence, Integrity, Options, Result, Splitter};
use stoa_leaf::{Lineage, Promises, ReadClock, is_lost, report_lost};
use stoa_rpc::replication::{CopyOrder, Identity, Orders, Report, Roster};

use super::copy::{Copy, Role};
use super::storage::{Image, OpenCopies, Peers, ROOT};
use super::world::Time;
use crate::faulty_disk::FaultyDisk;

/// Heartbeats between two checkpoints of the journal.
const JOURNAL_HEARTBEATS: u64 = 16;

/// What a leaf stores besides its copies.
#[derive(Clone, Default)]
pub struct Stored {
    pub identity: Identity,
    /// How many changes of REFERENCE tables it has; `None`: it has lost them.
    pub reference: Option<u64>,
    lineages: BTreeMap<u32, Lineage>,
    /// The attempt of a split for which it has built the new partitions.
    pub split: Option<u64>,
}

/// What a leaf forgets when it crashes.
#[derive(Default)]
pub struct Process {
    pub up: bool,
    journal: Option<Arc<Journal>>,
    pub version: u64,
    sequence: u64,
    /// 1 + the version that it knew at the last attempt to change REFERENCE tables.
    pub reference_changed: u64,
    /// The leader has compared its REFERENCE tables with those of the others.
    pub compared: bool,
    pub roster: Roster,
    /// Orders to lead partitions whose data is missing.
    lost: Vec<CopyOrder>,
    /// The running attempt of a split.
    pub split: Option<u64>,
    pub splitters: BTreeMap<u32, Splitter>,
}

pub struct Leaf {
    id: NodeId,
    pub address: String,
    pub disk: Arc<FaultyDisk>,
    pub stored: Stored,
    pub process: Process,
    pub copies: BTreeMap<u32, Copy>,
    pub clock: ReadClock,
    pub options: Options,
    pub incarnation: u64,
    /// Whether its copies keep their logs for an archive.
    pub spools: bool,
    open_copies: OpenCopies,
}

fn folder(partition: u32, generation: u64) -> PathBuf {
    Path::new(ROOT).join(format!("{partition}-{generation}"))
}

impl Leaf {
    /// A stopped leaf with an empty disk.
    pub fn new(identity: Identity, address: String, open_copies: OpenCopies, seed: u64) -> Leaf {
        let id = NodeId(identity.node);
        let integrity = Integrity::with_source(Arc::new(Peers(id, open_copies.clone())));
        Leaf {
            id,
            address,
            disk: Image::default().to_disk(seed),
            stored: Stored { identity, reference: Some(0), ..Stored::default() },
            process: Process::default(),
            copies: BTreeMap::new(),
            clock: ReadClock::new(Arc::default()),
            options: Options {
                default_partitions: 1,
                keep_snapshots: Duration::from_secs(2),
                // A flush by real time would not follow from the seed.
                flush_age: Duration::MAX,
                integrity,
                ..Options::default()
            },
            incarnation: 0,
            spools: false,
            open_copies,
        }
    }

    fn open(&self, partition: u32, generation: u64) -> Result<Arc<Database>> {
        let root = folder(partition, generation);
        let open = || Database::open_on(self.disk.clone(), &root, self.options.clone(), Box::new(()));
        let database = self.process.journal.as_ref().map_or_else(open, |journal| journal.attach(&root, open))?;
        self.disk.sync_folder(Path::new(ROOT)).unwrap();
        if self.spools {
            ArchivedLog(database.clone()).begin()?;
        }
        self.open_copies.lock().insert((self.id, partition), Arc::downgrade(&database));
        Ok(database)
    }

    fn remove(&self, partition: u32, generation: u64) {
        self.disk.remove_folder(&folder(partition, generation)).unwrap();
        self.disk.sync_folder(Path::new(ROOT)).unwrap();
    }

    /// The copy of a partition, which is created if necessary.
    pub fn made(&mut self, partition: u32) -> &mut Copy {
        if !self.copies.contains_key(&partition) {
            let copy = Copy::new(self.open(partition, 0).unwrap(), 0);
            self.copies.insert(partition, copy);
        }
        self.copies.get_mut(&partition).unwrap()
    }

    /// Replaces a replica with an empty one. No orphan is kept: within the fault model, none may be needed.
    pub fn clear_copy(&mut self, partition: u32) {
        let generation = self.copies[&partition].generation;
        let database = self.open(partition, generation + 1).unwrap();
        database.become_replica().unwrap();
        self.remove(partition, generation);
        let copy = self.made(partition);
        (copy.database, copy.generation, copy.lineage) = (database, generation + 1, Lineage::default());
    }

    /// Whether the machine has lost power while a record was written.
    pub fn has_stopped(&self) -> bool {
        self.copies.values().filter_map(Copy::master).any(|master| master.gate.has_stopped())
    }

    fn store_lineages(&mut self) {
        self.stored.lineages.extend(self.copies.iter().map(|(partition, copy)| (*partition, copy.lineage)));
    }

    pub fn snapshot(&mut self) -> (Image, Stored) {
        self.store_lineages();
        (Image::of(&self.disk), self.stored.clone())
    }

    /// The machine stops, and may lose any data that was not synced.
    pub fn crash(&mut self) {
        let stopped = self.copies.values().find_map(|copy| copy.master()?.gate.stopped());
        self.disk = stopped.unwrap_or_else(|| self.disk.crash());
        self.store_lineages();
        self.process = Process::default();
        std::mem::take(&mut self.copies).values_mut().for_each(|copy| copy.leave(Role::None));
    }

    /// Starts the process unless it runs. Returns the errors of the copies that could not be opened.
    pub fn start(&mut self, time: &Time) -> Vec<String> {
        let mut errors = Vec::new();
        if std::mem::replace(&mut self.process.up, true) {
            return errors;
        }
        let clock = Arc::new(time.drifting_clock(if self.spools { self.id.0 % 2 * 20 } else { 0 }));
        (self.clock, self.options.clock) = (ReadClock::new(clock.clone()), Some(clock));
        self.incarnation += 1;
        self.process.journal = Some(Journal::open(self.disk.clone(), Path::new(ROOT)).unwrap());
        for (name, _) in self.disk.list(Path::new(ROOT)).unwrap().into_iter().filter(|(name, _)| name != "journal") {
            let (partition, generation) = name.split_once('-').unwrap();
            let (partition, generation) = (partition.parse().unwrap(), generation.parse().unwrap());
            match self.open(partition, generation) {
                Ok(database) => {
                    let promises = Promises::after_restart(database.position().term, time.now());
                    let lineage = self.stored.lineages[&partition];
                    self.copies.insert(partition, Copy { verified: false, promises, lineage, ..Copy::new(database, generation) });
                }
                Err(error) => {
                    errors.push(error.to_string());
                    self.remove(partition, generation);
                }
            }
        }
        if self.stored.split.is_some() {
            self.set_fence(Fence::Closed);
        }
        errors
    }

    /// Answers a heartbeat. `tenure` is a number that no election has had.
    pub fn heartbeat(&mut self, orders: Orders, tenure: u64, now: Duration) -> Report {
        let timestamp = self.clock.exchange(orders.timestamp);
        if orders.version >= self.process.version {
            self.follow(orders, tenure, now);
        }
        if let Some(journal) = self.process.journal.as_ref().filter(|_| self.process.sequence.is_multiple_of(JOURNAL_HEARTBEATS))
        {
            assert!(journal.checkpoint(true).is_ok() || self.has_stopped());
        }
        self.process.sequence += 1;
        let Process { sequence, version, reference_changed, .. } = self.process;
        let lost = self.process.lost.iter().map(report_lost);
        let copies = self.copies.iter().map(|(ordinal, copy)| copy.report(*ordinal, sequence, now)).chain(lost).collect();
        let (incarnation, reference_changed) = (self.incarnation, reference_changed.max(1));
        Report { incarnation, sequence, version, copies, reference_changed, timestamp, ..Report::default() }
    }

    fn follow(&mut self, orders: Orders, tenure: u64, now: Duration) {
        self.settle_split(&orders);
        let processed = if orders.processed.0 == self.incarnation { orders.processed.1 } else { 0 };
        (self.process.version, self.process.roster) = (orders.version, orders.roster.unwrap());
        self.process.compared |= processed > 0;
        self.process.lost.clear();
        for order in &orders.copies {
            if is_lost(order, self.copies.get(&order.ordinal).map(|copy| copy.database.position().lsn)) {
                self.process.lost.push(order.clone());
            } else {
                self.made(order.ordinal).order(order, orders.version, processed, tenure, now);
            }
        }
        for (partition, copy) in &mut self.copies {
            if !orders.copies.iter().any(|order| order.ordinal == *partition) {
                copy.become_replica();
                (copy.role, copy.abandoned) = (Role::None, true);
            }
        }
    }
}

impl Drop for Leaf {
    /// Ends the threads of waiting commits.
    fn drop(&mut self) {
        self.copies.values().filter_map(Copy::master).for_each(|master| master.gate.end());
    }
}
