//! Standby transactions, which keep a reader's snapshot through splits and master moves.
//!
//! A hold ([`super::open_snapshots`]) ends with the master's role, but a transaction that is open on a leaf keeps its states and files.
//! A reader therefore opens one on all masters in advance. Such a leaf is no participant, and gets no calls, until a statement needs it.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use stoa_rpc::internal::{Context, Participant, ReadPoint, Request};
use stoa_rpc::leaf::TransactionSetup;
use stoa_rpc::parallel::Jobs;
use stoa_rpc::{LeafPool, Result};

use super::Database;
use super::fragments::{at, in_parallel};
use super::read_time::ReadTime;

/// The leaf transactions of one snapshot.
pub(super) struct Standby {
    database: Arc<Database>,
    transaction: u64,
    time: Arc<ReadTime>,
    open: Mutex<BTreeMap<String, Arc<Participant>>>,
    has_direct_calls: bool,
    is_writer: AtomicBool,
}

impl Standby {
    /// The transaction on a leaf, which may not have begun. All threads get the same.
    pub fn participant(&self, pool: &LeafPool, address: &str) -> Result<Arc<Participant>> {
        let known = self.open.lock().get(address).cloned();
        known.map_or_else(|| Ok(self.keep(address, pool.participant(address, self.has_direct_calls)?)), Ok)
    }

    fn keep(&self, address: &str, participant: Participant) -> Arc<Participant> {
        self.open.lock().entry(address.to_owned()).or_insert(Arc::new(participant)).clone()
    }

    /// Exempts the transaction from [`Standbys::open_due`].
    pub fn note_write(&self) {
        self.is_writer.store(true, Ordering::Relaxed);
    }

    /// Opens the transaction on the masters that lack it.
    pub fn open_all(self: Arc<Self>, pool: &LeafPool) -> Result<()> {
        let missing = self
            .database
            .serving()
            .into_iter()
            .filter(|address| !self.open.lock().get(*address).is_some_and(|leaf| leaf.has_begun()));
        let mut setups = vec![];
        for address in missing {
            setups.push(setup_on(&self.database, address, self.transaction, self.time.point(address)?));
        }
        // A hung leaf must not keep an ended transaction open on the others.
        let (standby, has_direct_calls) = (Arc::downgrade(&self), self.has_direct_calls);
        drop(self);
        let opened = in_parallel(&setups, |setup| {
            let new = pool.participant(&setup.address, has_direct_calls)?;
            let Some(participant) = standby.upgrade().map(|standby| standby.keep(&setup.address, new)) else { return Ok(()) };
            let request =
                Request { context: Context { setup: Some(setup.clone()), ..Context::default() }, steps: &[], ends: false };
            Participant::execute_all(&[(participant, request)], None)
                .remove(0)
                .failure
                .map_or(Ok(()), |e| Err(at(&setup.address, e)))
        });
        opened.map(drop)
    }
}

/// The setup of a transaction that reads the masters of a leaf.
pub(super) fn setup_on(
    database: &Database,
    address: &str,
    transaction: u64,
    ReadPoint { timestamp, freshness }: ReadPoint,
) -> TransactionSetup {
    let masters = (0u32..).zip(&database.masters);
    let ordinals = masters.filter(|(_, master)| master.as_deref() == Some(address)).map(|(ordinal, _)| ordinal).collect();
    let (database, address) = (database.name.clone(), address.to_owned());
    TransactionSetup { transaction, database, address, ordinals, timestamp, freshness, blind: false }
}

/// The snapshots taken in this round and in the previous one.
#[derive(Default)]
pub(super) struct Standbys(Mutex<[Vec<Weak<Standby>>; 2]>);

impl Standbys {
    pub fn register(
        &self,
        database: Arc<Database>,
        transaction: u64,
        time: Arc<ReadTime>,
        has_direct_calls: bool,
    ) -> Arc<Standby> {
        let standby = Arc::new(Standby {
            database,
            transaction,
            time,
            has_direct_calls,
            open: Mutex::default(),
            is_writer: AtomicBool::new(false),
        });
        self.0.lock()[0].push(Arc::downgrade(&standby));
        standby
    }

    /// Ends a round, and opens the transactions that have lasted all of it without a write.
    pub fn open_due(&self, pool: &Arc<LeafPool>, jobs: &Jobs) {
        let due = {
            let mut rounds = self.0.lock();
            rounds.swap(0, 1);
            std::mem::take(&mut rounds[0])
        };
        for standby in due.iter().filter_map(Weak::upgrade).filter(|standby| !standby.is_writer.load(Ordering::Relaxed)) {
            let pool = pool.clone();
            jobs.spawn(move || {
                if let Err(failure) = standby.open_all(&pool) {
                    tracing::debug!(%failure, "could not open a standby transaction");
                }
            });
        }
    }
}
