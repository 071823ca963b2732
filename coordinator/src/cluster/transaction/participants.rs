//! The leaves of a transaction. Each hears of it, of its snapshot and of its savepoints with the next call that it needs anyway.

use std::collections::BTreeMap;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use stoa_catalog::FeatureLevel;
use stoa_columnstore::{Clock, TableKind};
use stoa_rpc::internal::{Context, DirectQuery, LOOKUP_TIME, Mark, Output, Participant, Reply, Request, Step};
use stoa_rpc::leaf::{LeafTransaction, QueryLimits, TransactionSetup};
use stoa_rpc::{Cause, Failure, FailureKind, LeafPool, Result};

use super::snapshot::{ReadView, Snapshot};
use crate::ClusterAdmin;
use crate::cluster::fragments::at;
use crate::cluster::lost_leaves::check_not_lost;
use crate::cluster::open_snapshots::OpenSnapshots;
use crate::cluster::read_time::ReadTime;
use crate::cluster::standby::{Standby, setup_on};
use crate::cluster::{ClientTransactions, Database, Shared};

/// The steps for each leaf, by its address. That is also the order in which statements wait for locks.
pub(super) type Calls = BTreeMap<String, Vec<Step>>;

/// What calls need besides their steps.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    /// The current snapshot.
    Statement,
    /// The same, and a slow leaf is not waited for, because nothing can cancel the wait.
    Lookup,
    /// Any snapshot that the leaf has.
    Control,
}

/// The leaves that take part in a transaction.
pub(in crate::cluster) struct Participants {
    pub(super) database: Arc<Database>,
    pub(super) pool: Arc<LeafPool>,
    pub(super) admin: Arc<ClusterAdmin>,
    /// That of the cluster when the transaction began.
    pub(super) level: FeatureLevel,
    pub(super) number: u64,
    pub(super) clock: Arc<Clock>,
    pub(super) snapshot: Mutex<Snapshot>,
    /// Counts its snapshots.
    pub(super) epoch: u32,
    /// The timestamp of [`Snapshot::Latest`], and that for the leaves that refuse it.
    pub(super) latest: [OnceLock<ReadTime>; 2],
    pub(super) session: Arc<ClientTransactions>,
    /// What they see matters only when they prepare or commit.
    pub(super) blind: bool,
    pub(super) open: Mutex<BTreeMap<String, OnLeaf>>,
    /// `None` while the cluster may have leaves that cannot hold snapshots.
    pub(super) holds: Option<Arc<OpenSnapshots>>,
    /// It has a snapshot of `database` that outlasts the statement.
    pub(super) keeps_snapshot: AtomicBool,
    /// Set if the leaves hold that snapshot.
    pub(super) standby: OnceLock<Arc<Standby>>,
    /// Counts the statements that can be undone.
    pub(super) statement: u32,
    /// The first leaf on which the statement has met a lock or a changed row.
    pub(super) conflict: Mutex<Option<String>>,
    /// A leaf may still be running a failed statement, so the transaction can only roll back.
    pub(super) broken: OnceLock<Failure>,
    pub(super) is_refreshed: bool,
    pub(super) read_view: Option<ReadView>,
    pub(super) locks_writes: bool,
    /// The leaves record what it reads.
    pub(super) records_reads: bool,
}

/// A leaf, and the snapshot and statement of its last call.
pub(super) struct OnLeaf {
    participant: Arc<Participant>,
    /// For a leaf whose first call was abandoned, and may not have arrived.
    setup: Option<TransactionSetup>,
    epoch: u32,
    statement: u32,
    /// The snapshot for which it has refused [`Snapshot::Latest`].
    refused_epoch: Option<u32>,
}

/// Whether a failed call may still be running, or its leaf has lost the transaction.
pub(super) fn is_in_doubt(failure: &Failure) -> bool {
    matches!(failure.kind, FailureKind::Retryable | FailureKind::Fatal)
}

/// The same steps for several leaves.
pub(super) fn on_each(leaves: impl IntoIterator<Item = String>, steps: &[Step]) -> Calls {
    leaves.into_iter().map(|address| (address, steps.to_vec())).collect()
}

impl Participants {
    pub(super) fn new(database: Arc<Database>, shared: &Shared, session: &Arc<ClientTransactions>, blind: bool) -> Participants {
        let level = shared.admin.catalog().feature_level;
        Participants {
            database,
            pool: shared.leaves.clone(),
            admin: shared.admin.clone(),
            level,
            number: session.number().unwrap_or_else(|| shared.numbers.next(shared.admin.node())),
            clock: shared.clock.clone(),
            snapshot: Mutex::new(if blind { Snapshot::Latest(None) } else { Snapshot::Unused }),
            epoch: 0,
            latest: Default::default(),
            session: session.clone(),
            blind,
            open: Mutex::default(),
            holds: (level >= FeatureLevel::V1).then(|| shared.transactions.snapshots.clone()),
            keeps_snapshot: AtomicBool::new(false),
            standby: OnceLock::new(),
            statement: 0,
            conflict: Mutex::default(),
            broken: OnceLock::new(),
            is_refreshed: false,
            read_view: None,
            locks_writes: false,
            records_reads: false,
        }
    }

    /// Whether a request is one call, and may have cached plans.
    pub fn has_direct_calls(&self) -> bool {
        self.level >= FeatureLevel::V2
    }

    /// Makes calls in parallel, and returns the outputs of all their steps in order.
    pub(super) fn run(&self, calls: &Calls, purpose: Purpose) -> Result<Vec<Output>> {
        let (mut results, mut duplicate_entry) = (vec![], None);
        for ((address, steps), reply) in calls.iter().zip(self.exchange(calls, purpose, false)?) {
            if self.is_duplicate_entry(steps, &reply) {
                duplicate_entry = duplicate_entry.or(reply.failure);
            } else {
                results.push((address, reply.into_result()));
            }
        }
        // A row that repeats several keys is reported for a local one, such as the primary key, wherever the others are.
        let outputs = self.all_or_first(results.into_iter())?;
        duplicate_entry.map_or_else(|| Ok(outputs.into_iter().flatten().collect()), Err)
    }

    /// Whether a call stopped at a duplicate in the table of a global key.
    fn is_duplicate_entry(&self, steps: &[Step], reply: &Reply) -> bool {
        let Some(Step::Insert { table, .. }) = steps.get(reply.outputs.len()) else { return false };
        reply.failure.as_ref().is_some_and(|failure| failure.kind == FailureKind::DuplicateKey)
            && self.database.tables.get(table).is_some_and(|def| def.kind() == TableKind::GlobalKey)
    }

    /// Makes calls in parallel. After an error none was sent. `ends`: as [`Request::ends`].
    pub(super) fn exchange(&self, calls: &Calls, purpose: Purpose, ends: bool) -> Result<Vec<Reply>> {
        let send = |calls: Vec<(&String, &Vec<Step>)>| -> Result<Vec<Reply>> {
            let mut requests = Vec::with_capacity(calls.len());
            for (address, steps) in calls {
                let (participant, context) = self.enter(address, purpose)?;
                requests.push((participant, Request { context, steps, ends }));
            }
            Ok(Participant::execute_all(&requests, (purpose == Purpose::Lookup).then_some(LOOKUP_TIME)))
        };
        let mut replies = send(calls.iter().collect())?;
        let refused = calls.iter().zip(&mut replies).filter(|((address, _), reply)| self.note_refusal(address, reply));
        let (again, slots): (Vec<_>, Vec<_>) = refused.unzip();
        let second = send(again).unwrap_or_else(|failure| vec![failure.into(); slots.len()]);
        slots.into_iter().zip(second).for_each(|(slot, reply)| *slot = reply);
        for (address, reply) in calls.keys().zip(&mut replies) {
            reply.failure = reply.failure.take().inspect(|e| self.clock.observe(e.oldest())).map(|e| at(address, e));
            if let Some(failure) = reply.failure.as_ref().filter(|_| reply.is_lost && purpose != Purpose::Lookup) {
                self.broken.get_or_init(|| failure.clone());
            }
        }
        Ok(replies)
    }

    /// A leaf with a commit in doubt cannot tell its latest state. Returns whether it is to be called again, at a pinned timestamp.
    pub fn note_refusal(&self, address: &str, reply: &Reply) -> bool {
        let oldest = reply.failure.as_ref().filter(|_| !reply.is_current && !reply.is_lost).map_or(0, Failure::oldest);
        if oldest == 0 || !self.reads_latest() {
            return false;
        }
        self.clock.observe(oldest);
        self.open.lock().get_mut(address).is_some_and(|leaf| leaf.refused_epoch.replace(self.epoch) != Some(self.epoch))
    }

    /// All results, or the failure of the first leaf. A lost leaf takes precedence over the errors after which a transaction goes on.
    pub(super) fn all_or_first<'a, T>(&self, results: impl Iterator<Item = (&'a String, Result<T>)>) -> Result<Vec<T>> {
        let mut failures = vec![];
        let all = results.filter_map(|(address, result)| result.map_err(|e| failures.push((address, e))).ok()).collect();
        let first = failures.into_iter().min_by_key(|(address, failure)| (!is_in_doubt(failure), *address));
        first.map_or(Ok(all), |(address, failure)| Err(self.note_conflict(address, failure)))
    }

    /// Remembers where to wait after a failure, and returns it.
    pub(super) fn note_conflict(&self, address: &str, failure: Failure) -> Failure {
        if matches!(failure.cause, Cause::RowLocked | Cause::RowChanged) {
            *self.conflict.lock() = Some(address.to_owned());
        }
        failure
    }

    /// The transaction on a leaf at the current snapshot, for calls that stream rows.
    pub fn leaf(&self, address: &str) -> Result<Arc<dyn LeafTransaction>> {
        // Only a request is repeated after a refusal.
        if self.may_refuse(address) {
            self.run(&on_each([address.to_owned()], &[]), Purpose::Statement)?;
        }
        self.join(address, Purpose::Statement)
    }

    /// Whether the next call to a leaf may have to be repeated: see [`Participants::note_refusal`].
    pub fn may_refuse(&self, address: &str) -> bool {
        !self.blind && self.reads_latest() && self.open.lock().get(address).is_none_or(|leaf| leaf.epoch != self.epoch)
    }

    /// A query on a leaf at the current snapshot. Needs direct calls.
    pub fn query(&self, address: &str, number: u64, limits: QueryLimits) -> Result<DirectQuery> {
        let (participant, context) = self.enter(address, Purpose::Statement)?;
        participant.query(&context, number, limits)
    }

    pub(super) fn join(&self, address: &str, purpose: Purpose) -> Result<Arc<dyn LeafTransaction>> {
        let (participant, context) = self.enter(address, purpose)?;
        participant.join(&context).inspect_err(|e| self.clock.observe(e.oldest())).map_err(|e| at(address, e))
    }

    /// A leaf and the context of its next call.
    pub(super) fn enter(&self, address: &str, purpose: Purpose) -> Result<(Arc<Participant>, Context)> {
        let known = self.open.lock().get(address).map(|leaf| (leaf.participant.clone(), leaf.refused_epoch == Some(self.epoch)));
        if known.is_none() {
            check_not_lost(&self.admin, address)?;
        }
        let mut context = Context { locks_writes: self.locks_writes, records_reads: self.records_reads, ..Context::default() };
        let (participant, has_refused) = match (known, self.standby.get()) {
            (Some((participant, _)), _) if purpose == Purpose::Control => {
                context.setup =
                    self.open.lock().get(address).filter(|_| !participant.has_begun()).and_then(|leaf| leaf.setup.clone());
                return Ok((participant, context));
            }
            (Some(known), _) => known,
            (None, Some(standby)) => (standby.participant(&self.pool, address)?, false),
            (None, None) => (Arc::new(self.pool.participant(address, self.has_direct_calls())?), false),
        };
        let (current, view) = self.read_points(address, has_refused)?;
        if !participant.has_begun() {
            // A leaf only moves forward, so it begins at the read view.
            let setup = setup_on(&self.database, address, self.number, view.unwrap_or(current));
            // A blind transaction only advances the clock with it, so that it commits after the earlier ones of its session.
            let timestamp = if self.blind && self.holds.is_none() { 0 } else { setup.timestamp };
            context.setup = Some(TransactionSetup { blind: self.blind, timestamp, ..setup });
        }
        let has_own_snapshot = !self.blind && self.read_view.as_ref().is_none_or(|view| !view.is_active);
        (context.epoch, context.view, context.current) = (self.epoch, view, has_own_snapshot.then_some(current));
        // Another thread may have entered too: the first one counts.
        let (mut open, epoch, statement) = (self.open.lock(), self.epoch, self.statement);
        let leaf =
            open.entry(address.to_owned()).or_insert(OnLeaf { participant, setup: None, epoch, statement, refused_epoch: None });
        if leaf.statement != statement {
            leaf.participant.mark(Mark::Savepoint);
        }
        (leaf.epoch, leaf.statement, leaf.setup) = (epoch, statement, context.setup.clone());
        Ok((leaf.participant.clone(), context))
    }

    /// Begins a statement that can be undone.
    pub(super) fn begin_statement(&mut self) {
        self.statement += 1;
        *self.conflict.get_mut() = None;
    }

    /// Queues a mark. [`Mark::Undo`] is only for the leaves that the statement has reached.
    pub(super) fn mark(&self, mark: Mark) {
        for leaf in self.open.lock().values().filter(|leaf| mark != Mark::Undo || leaf.statement == self.statement) {
            leaf.participant.mark(mark);
        }
    }

    /// Whether it changes this database.
    pub fn is_on(&self, database: &str) -> bool {
        self.database.name == database
    }

    /// Where the transaction is open, in order.
    pub(super) fn all(&self) -> Vec<String> {
        self.leaves_that(|leaf| !leaf.participant.has_ended())
    }

    /// Those of them that have the current snapshot.
    pub(super) fn current(&self) -> Vec<String> {
        self.leaves_that(|leaf| leaf.epoch == self.epoch)
    }

    fn leaves_that(&self, test: impl Fn(&OnLeaf) -> bool) -> Vec<String> {
        self.open.lock().iter().filter(|(_, leaf)| test(leaf)).map(|(address, _)| address.clone()).collect()
    }
}
