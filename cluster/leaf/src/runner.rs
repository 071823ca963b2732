//! Admission of queries and transactions on a leaf, within one budget of threads and memory.

use std::collections::{BTreeMap, HashMap};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use arrow::array::RecordBatch;
use parking_lot::Mutex;
use stoa_exec::internal::PreparedQuery;
use stoa_exec::scheduler::Workers;
use stoa_exec::write::internal::SmallProgram;
use stoa_exec::{Admission, Answer, CancelToken, MemoryBudget, PoolLimits, QueryContext, StateBuilder, TemporarySpace};
use stoa_ingest::source::{AllowedSource, SourceAccess};
use stoa_plan::codec::decode;
use stoa_plan::internal::decode_cached;
use stoa_rpc::internal::{Output, PlanCall, small_rows};
use stoa_rpc::ipc::small_chunk;
use stoa_rpc::leaf::{Delivery, LeafQuery, QueryLimits, QuerySetup, WriteSetup};
use stoa_rpc::{Cause, Failure, FailureKind, LeafPool, Result};

use crate::Setup;
use crate::batch::RecentPrepares;
use crate::plans::Plans;
use crate::query::{Handle, Query};
use crate::received::Incoming;
use crate::tables::Tables;
use crate::write::{Staging, Writes};

/// Transactions that may be open at once, besides those that wait for locks: these must not keep out the holders.
const MOST_TRANSACTIONS: usize = 4096;

/// What queries and transactions share.
pub(crate) struct Runner {
    setup: Setup,
    pub peers: Arc<LeafPool>,
    pub admission: Arc<Admission>,
    queries: Mutex<HashMap<u64, Weak<Query>>>,
    writes: Arc<Writes>,
    small_queries: Plans<PreparedQuery<'static>>,
    pub small_writes: Plans<SmallProgram>,
    pub prepares: RecentPrepares,
    /// Since when transactions are open, by numbers of their own.
    transactions: Mutex<BTreeMap<u64, Instant>>,
    /// REFERENCE tables were to be changed here since the last report.
    pub changes_reference: AtomicBool,
    /// Threads that are waiting for a lock.
    pub blocked_calls: AtomicUsize,
    /// Transactions that are waiting for a lock without a thread.
    lock_waiters: AtomicUsize,
    /// Replaces `setup.files`.
    pub files: Mutex<Arc<[PathBuf]>>,
    pub pipeline_sources: Mutex<Arc<[AllowedSource]>>,
}

impl Runner {
    pub fn new(directory: &Path, setup: Setup, peers: LeafPool) -> Result<Runner> {
        setup
            .storage
            .scheduler
            .start(setup.threads)
            .map_err(|e| Failure::new(FailureKind::Fatal, format!("cannot start {} threads: {e}", setup.threads)))?;
        let admission =
            Admission::new(setup.queries, MemoryBudget::with_disk(setup.memory_limit, TemporarySpace::new(directory)));
        let (queries, transactions, changes_reference) = (Mutex::default(), Mutex::default(), AtomicBool::new(false));
        let peers = Arc::new(peers);
        Ok(Runner {
            files: Mutex::new(setup.files.clone()),
            setup,
            peers,
            admission,
            queries,
            writes: Arc::default(),
            small_queries: Plans::default(),
            small_writes: Plans::default(),
            prepares: RecentPrepares::default(),
            transactions,
            changes_reference,
            blocked_calls: AtomicUsize::new(0),
            lock_waiters: AtomicUsize::new(0),
            pipeline_sources: Mutex::default(),
        })
    }

    /// Builds the states of materialized views with the threads and the memory of queries.
    pub fn state_builder(&self) -> StateBuilder {
        StateBuilder::new(self.setup.storage.scheduler.clone(), self.setup.settings.clone(), self.admission.memory().clone())
    }

    /// Begins a query over these tables.
    pub fn begin(&self, setup: QuerySetup, tables: Tables) -> Result<Arc<dyn LeafQuery>> {
        let id = setup.query;
        let cancel = self.token(&setup.limits);
        let task = cancel.new_task();
        let _scope = task.enter();
        // The coordinator can cancel a query only once it has begun.
        cancel.start_timer()?;
        let permit = self.admission.enter(&cancel);
        if cancel.stop_timer() {
            return Err(
                Failure::new(FailureKind::User, "statement timeout in the queue of a leaf").because(Cause::StatementTimeout)
            );
        }
        let (permit, memory) = (permit?, self.admission.query_memory(&cancel, self.setup.query_memory));
        let context = QueryContext { settings: self.setup.settings.clone(), cancel, memory };
        let (workers, peers, files) = (self.workers(), self.peers.clone(), self.files());
        let query = Arc::new(Query::new(setup, tables, context, permit, workers, peers, files).feeding(&self.writes));
        let mut queries = self.queries.lock();
        queries.retain(|_, query| query.strong_count() > 0);
        if queries.insert(id, Arc::downgrade(&query)).is_some() {
            return Err(Failure::new(FailureKind::Fatal, format!("query {id} has already started on this leaf")));
        }
        Ok(Arc::new(Handle(query)))
    }

    /// The rows of a small query as one chunk, after `inspect`. It takes neither a worker nor admission: it reads a few blocks or declines.
    pub fn query_small(
        &self,
        call: &PlanCall,
        tables: &Tables,
        inspect: impl FnOnce(&mut [RecordBatch]) -> Result<()>,
    ) -> Result<Output> {
        let compile = |values: &_| Some(PreparedQuery::shared(Arc::new(decode_cached(&call.plan, values).ok()?)));
        let (query, values) = match self.small_queries.get(call, compile) {
            Ok(found) => found,
            Err(output) => return Ok(*output),
        };
        let found = query.attempt_for_peer(tables, &values, &self.setup.settings).and_then(Answer::into_batches);
        let Some((schema, mut batches)) = found else { return Ok(Output::Declined) };
        inspect(&mut batches)?;
        let Some(rows) = small_rows(&schema, &batches) else { return Ok(Output::Declined) };
        metrics::counter!("stoa_lookups_total").increment(1);
        Ok(Output::Rows(rows))
    }

    /// The context of a small write.
    pub fn small_context(&self) -> QueryContext {
        QueryContext { settings: self.setup.settings.clone(), cancel: CancelToken::default(), memory: self.memory() }
    }

    /// As [`Runner::query_small`], for coordinators below feature level 2.
    pub fn look_up(&self, plan: &[u8], tables: &Tables) -> Option<Vec<u8>> {
        let plan = decode(plan).ok()?;
        let (schema, batches) =
            PreparedQuery::borrowed(&plan).attempt(tables, &[], &self.setup.settings, true)?.into_batches()?;
        let rows = small_chunk(&schema, &batches)?;
        metrics::counter!("stoa_lookups_total").increment(1);
        Some(rows)
    }

    /// Workers for the thread's current task, or for a new one.
    pub fn workers(&self) -> Workers {
        self.setup.storage.scheduler.workers()
    }

    fn token(&self, limits: &QueryLimits) -> CancelToken {
        let QueryLimits { ref pool, memory_percentage, query_memory_percentage, cpu_percentage, timeout } = *limits;
        let limits = PoolLimits { memory_percentage, query_memory_percentage, cpu_percentage, ..PoolLimits::default() };
        CancelToken::default().with_limits((!pool.is_empty()).then(|| self.admission.pool(pool, limits)), timeout)
    }

    /// A query that has begun here.
    pub fn query(&self, query: u64) -> Result<Arc<Query>> {
        let found = self.queries.lock().get(&query).and_then(Weak::upgrade);
        found.ok_or_else(|| Failure::new(FailureKind::Retryable, format!("query {query} is no longer running on this leaf")))
    }

    /// Opens a write operator for these partitions. The queries that feed it pass admission.
    pub fn open_write(&self, setup: WriteSetup, ordinals: Vec<u32>) -> Result<Arc<Staging>> {
        let cancel = self.token(&setup.limits);
        let task = cancel.new_task();
        let _scope = task.enter();
        let memory = self.admission.query_memory(&cancel, self.setup.query_memory);
        self.writes.open(setup, ordinals, QueryContext { settings: self.setup.settings.clone(), cancel, memory }, self.workers())
    }

    /// Takes the rows of another node for a query or a write operator.
    pub fn receive(&self, receiver: u64, number: u32) -> Result<Box<dyn Delivery>> {
        match self.query(receiver) {
            Ok(query) => Ok(Box::new(Incoming::new(query, number))),
            Err(ended) => Ok(self.writes.get(receiver).map_err(|_| ended)?.receive(number)),
        }
    }

    /// The memory of one transaction.
    pub fn memory(&self) -> Arc<MemoryBudget> {
        self.admission.memory().part(self.admission.query_limit(self.setup.query_memory))
    }

    /// The size of inserted rows above which a transaction spills them. Older coordinators keep row addresses across inserts, so
    /// below feature level 1 it spills only when memory runs out.
    pub fn spill_threshold(&self) -> usize {
        if self.peers.feature_level() < stoa_rpc::replication::FeatureLevel::V1 {
            return usize::MAX;
        }
        let limit = self.admission.query_limit(self.setup.query_memory);
        stoa_exec::write::spill_threshold(limit.min(self.setup.memory_limit), &self.setup.settings)
    }

    /// Folders whose files queries may read.
    pub fn files(&self) -> Arc<[PathBuf]> {
        self.files.lock().clone()
    }

    /// The sources that pipelines may read on this leaf.
    pub fn source_access(&self) -> SourceAccess {
        SourceAccess::only(self.files(), self.pipeline_sources.lock().clone())
    }

    pub fn cancel_all(&self) {
        self.writes.cancel_all();
        self.queries.lock().values().filter_map(Weak::upgrade).for_each(|query| query.cancel());
    }

    /// How many queries run.
    pub fn running(&self) -> u32 {
        self.queries.lock().values().filter(|query| query.strong_count() > 0).count() as u32
    }

    /// For how long the oldest transaction has been open; zero: there is none.
    pub fn oldest(&self) -> Duration {
        self.transactions.lock().first_key_value().map_or(Duration::ZERO, |(_, began)| began.elapsed())
    }

    /// Lets a transaction in, as long as there are not too many.
    pub fn enter_transaction(self: &Arc<Self>) -> Result<Entered> {
        let mut open = self.transactions.lock();
        if open.len() >= MOST_TRANSACTIONS + self.lock_waiters.load(Ordering::Relaxed) {
            let what = format!("too many open transactions on this leaf (limit {MOST_TRANSACTIONS}): try again later");
            return Err(Failure::new(FailureKind::Retryable, what));
        }
        let number = open.last_key_value().map_or(0, |(last, _)| last + 1);
        open.insert(number, Instant::now());
        Ok(Entered(self.clone(), number))
    }
}

/// A transaction is open as long as this.
pub(crate) struct Entered(Arc<Runner>, u64);

impl Entered {
    /// Counts it as a lock waiter until the result is dropped.
    pub fn waiting(&self) -> Waiting {
        self.0.lock_waiters.fetch_add(1, Ordering::Relaxed);
        Waiting(self.0.clone())
    }
}

pub(crate) struct Waiting(Arc<Runner>);

impl Drop for Waiting {
    fn drop(&mut self) {
        self.0.lock_waiters.fetch_sub(1, Ordering::Relaxed);
    }
}

impl Drop for Entered {
    fn drop(&mut self) {
        self.0.transactions.lock().remove(&self.1);
    }
}
