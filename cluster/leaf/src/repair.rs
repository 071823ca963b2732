//! Repair of damaged segment files from other leaves, or else from the archive.
//!
//! A file is requested by its fingerprint and verified on arrival, so any leaf is a safe source, whatever the role or age of its copy.
//! A REFERENCE table whose file no other leaf has is copied as a whole, and only from a leaf that is known to be online.

mod salvage;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use stoa_backup::internal::fetch_archived;
use stoa_columnstore::{CheckedSegments, Database, FileFingerprint, Integrity, RepairSource, Scrubbed};
use stoa_rpc::leaf::{LeafService, REFERENCE, SegmentFindings, SegmentRequest};
use stoa_rpc::replication::{CopyReport, FedState, Orders, RoleOrder};
use stoa_rpc::{Failure, FailureKind, Result};

use crate::replication::ReplicaSender;
use crate::spools::Spools;
use crate::{Leaf, parse_folder};

/// Bytes of a file in one reply.
const PART_BYTES: usize = 4 << 20;
/// Orders prove for this long that a leaf is online. It is shorter than a failover, after which the leaf may miss changes.
const ONLINE_PROOF: Duration = Duration::from_secs(1);

/// The other leaves, as a source of files.
pub(crate) struct Peers {
    /// The folder of the databases.
    root: PathBuf,
    sender: Arc<ReplicaSender>,
    spools: Arc<Spools>,
    /// The current orders, and when they arrived.
    orders: Mutex<Option<(Arc<Orders>, Instant)>>,
    /// REFERENCE tables, by database and ID, of which no leaf had a healthy copy at the last attempt.
    lost_tables: Mutex<BTreeSet<(String, u64)>>,
    /// Held while REFERENCE tables are replaced.
    replacing: Mutex<()>,
}

impl Peers {
    pub fn new(root: PathBuf, sender: Arc<ReplicaSender>, spools: Arc<Spools>) -> Arc<Peers> {
        let (orders, lost_tables, replacing) = Default::default();
        Arc::new(Peers { root, sender, spools, orders, lost_tables, replacing })
    }

    pub fn follow(&self, orders: &Arc<Orders>) {
        *self.orders.lock() = Some((orders.clone(), Instant::now()));
    }

    /// The database, partition and table ID of `<database>/<copy>/tables/<table>/...`.
    fn locate<'a>(&self, path: &'a Path) -> Option<(&'a str, u32, u64)> {
        let mut parts = path.strip_prefix(&self.root).ok()?.iter().filter_map(|part| part.to_str());
        let (database, copy, table) = (parts.next()?, parts.next()?, parts.nth(1)?);
        Some((database, parse_folder(copy).map_or(REFERENCE, |(ordinal, _)| ordinal), table.parse().ok()?))
    }

    /// The leaves to ask for a file of a partition, its known replicas first.
    fn candidates(&self, database: &str, ordinal: u32) -> Result<Vec<String>> {
        let (orders, _) = self.orders.lock().clone().ok_or_else(|| retryable("no coordinator has contacted this leaf yet"))?;
        let order = orders.copies.iter().find(|order| (order.database.as_str(), order.ordinal) == (database, ordinal));
        let mut all = match order.map(|order| &order.role) {
            Some(RoleOrder::Master { in_sync, feed, .. }) => [&in_sync[..], &feed[..]].concat(),
            _ => vec![],
        };
        let others: Vec<String> = orders.repair_peers.iter().filter(|peer| !all.contains(peer)).cloned().collect();
        all.extend(others);
        Ok(all)
    }

    /// Tries leaves until one succeeds. The failure is retryable if that of any leaf is.
    fn try_each(&self, addresses: &[String], mut attempt: impl FnMut(&dyn LeafService) -> Result<()>) -> Result<()> {
        let mut outcome = no_copy();
        for address in addresses {
            match self.sender.peers.leaf(address).and_then(|leaf| attempt(&*leaf)) {
                Ok(()) => return Ok(()),
                Err(failure) if failure.kind.is_retryable() => outcome = retryable(&format!("leaf {address}: {failure}")),
                Err(failure) => tracing::debug!(address, %failure, "a leaf cannot provide data for a repair"),
            }
        }
        Err(outcome)
    }

    /// Replaces the REFERENCE tables that have damaged files.
    fn replace_tables(&self, name: &str, reference: &Arc<Database>) {
        let _replacing = self.replacing.lock();
        let Ok(addresses) = self.candidates(name, REFERENCE) else { return };
        for table in reference.damaged_tables() {
            let replaced = self.try_each(&addresses, |leaf| {
                let manifest = || leaf.reference_manifest(name, table.name());
                reference.replace_table(table.name(), manifest, |file| download(leaf, name, REFERENCE, file))
            });
            let (key, mut lost) = ((name.to_owned(), table.id), self.lost_tables.lock());
            match replaced {
                Err(failure) if !failure.kind.is_retryable() => lost.insert(key),
                _ => lost.remove(&key),
            };
        }
    }
}

impl RepairSource for Peers {
    fn fetch(&self, path: &Path, file: FileFingerprint, accept: &mut dyn FnMut(&[u8]) -> bool) -> Result<()> {
        let (database, ordinal, table) = self.locate(path).ok_or_else(no_copy)?;
        let addresses = self.candidates(database, ordinal)?;
        let fetched =
            self.try_each(&addresses, |leaf| accept(&download(leaf, database, ordinal, file)?).then_some(()).ok_or_else(no_copy));
        let fetched = fetched.or_else(|failure| match self.spools.location(database) {
            Some(location) => fetch_archived(&location, path, file, accept).map_err(|_| failure),
            None => Err(failure),
        });
        // The scrubber replaces the table: that takes a commit, whose lock the caller may hold.
        if ordinal == REFERENCE && !addresses.is_empty() && !self.lost_tables.lock().contains(&(database.to_owned(), table)) {
            return fetched.map_err(|_| retryable("the table is being copied from another leaf"));
        }
        fetched
    }
}

fn download(leaf: &dyn LeafService, database: &str, ordinal: u32, file: FileFingerprint) -> Result<Vec<u8>> {
    let (mut bytes, FileFingerprint { length, footer_checksum: checksum }) = (Vec::new(), file);
    while (bytes.len() as u64) < length {
        let offset = bytes.len() as u64;
        let part = leaf.read_segment(SegmentRequest { database: database.to_owned(), ordinal, length, checksum, offset })?;
        if part.is_empty() {
            return Err(no_copy());
        }
        bytes.extend(part);
    }
    Ok(bytes)
}

fn retryable(what: &str) -> Failure {
    Failure::new(FailureKind::Retryable, what)
}

fn no_copy() -> Failure {
    Failure::new(FailureKind::Fatal, "no healthy copy was found")
}

impl Leaf {
    /// Its damaged files.
    #[must_use]
    pub fn integrity(&self) -> &Integrity {
        &self.integrity
    }

    /// The data directory of a copy in any role.
    fn any_copy(&self, database: &str, ordinal: u32) -> Result<Arc<Database>> {
        Ok(match ordinal {
            REFERENCE => self.databases.parts(database)?.reference,
            ordinal => self.databases.copy(database, ordinal)?.database(),
        })
    }

    pub(crate) fn serve_segment(&self, request: &SegmentRequest) -> Result<Vec<u8>> {
        let copy = self.any_copy(&request.database, request.ordinal).map_err(|_| no_copy());
        let file = FileFingerprint { length: request.length, footer_checksum: request.checksum };
        copy.and_then(|copy| copy.read_segment(file, request.offset, PART_BYTES).map_err(Failure::from)).or_else(|failure| {
            let folders = self.databases.closed_folders(&request.database, request.ordinal);
            folders.iter().find_map(|folder| salvage::read_part(folder, file, request.offset, PART_BYTES)).ok_or(failure)
        })
    }

    pub(crate) fn serve_reference_manifest(&self, database: &str, table: &str) -> Result<Vec<u8>> {
        let orders = self.repair.orders.lock().clone();
        if orders.is_none_or(|(orders, at)| orders.repair_peers.is_empty() || at.elapsed() >= ONLINE_PROOF) {
            return Err(retryable("its REFERENCE tables may be out of date"));
        }
        Ok(self.any_copy(database, REFERENCE)?.table_manifest(table)?)
    }

    pub(crate) fn check_copy(&self, database: &str, ordinal: u32, table: Option<&str>, first: u64) -> Result<SegmentFindings> {
        let copy = self.any_copy(database, ordinal)?;
        self.databases.recreate_folder(database, ordinal);
        let mut checked = copy.check_segments(table, first);
        if ordinal == REFERENCE && !checked.damaged.is_empty() {
            self.repair.replace_tables(database, &copy);
            let before = std::mem::replace(&mut checked, copy.check_segments(table, first));
            checked.repaired.extend(before.repaired);
            if checked.damaged.is_empty() {
                checked.repaired.push("the table had damaged files".to_owned());
            }
        }
        let is_in_use = || self.any_copy(database, ordinal).is_ok_and(|now| Arc::ptr_eq(&copy, &now));
        if checked.next.is_none() {
            checked.add(copy.check_log(is_in_use));
        }
        if !is_in_use() {
            return Err(retryable("the copy was replaced during the check"));
        }
        let CheckedSegments { repaired, damaged, next } = checked;
        Ok(SegmentFindings { repaired, damaged, next })
    }

    /// Reports masters that can neither read nor repair a file as failing, so that their replicas take over.
    pub(crate) fn with_read_failures(&self, mut copies: Vec<CopyReport>) -> Vec<CopyReport> {
        for path in self.integrity.stranded() {
            let Some((database, ordinal, _)) = self.repair.locate(&path) else { continue };
            let copy = copies.iter_mut().find(|copy| (copy.database.as_str(), copy.ordinal) == (database, ordinal));
            if let Some(copy) = copy.filter(|copy| copy.fed.iter().any(|fed| fed.state == FedState::InSync)) {
                copy.failure = format!("{} can be neither read nor repaired", path.display());
            }
        }
        copies
    }
}

impl Scrubbed for Leaf {
    fn directories(&self) -> Vec<Arc<Database>> {
        self.databases.directories()
    }

    fn repair_tables(&self) {
        for database in self.databases.status() {
            for ordinal in database.ordinals.into_iter().chain([REFERENCE]) {
                self.databases.recreate_folder(&database.name, ordinal);
            }
            if let Ok(reference) = self.any_copy(&database.name, REFERENCE) {
                self.repair.replace_tables(&database.name, &reference);
            }
        }
    }
}
