//! What a running query shares: settings, cancellation, memory, profile.

pub(crate) mod adaptation;
pub(crate) mod disk;
pub(crate) mod fast_paths;
pub(crate) mod held;
pub(crate) mod kept;
mod limits;
pub mod metrics_history;
pub(crate) mod piece;
pub mod profile;
pub(crate) mod resource_pool;
pub(crate) mod timer;
mod view_segments;

use std::ops::Range;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use stoa_columnstore::internal::{ColumnCache, QueryMemory};
use stoa_functions::budget::{Budget, MemoryPool};

use crate::context::disk::{TemporaryFile, TemporarySpace};
use crate::context::profile::{Progress, Recorder};
use crate::{Error, Result};

/// Settings of a query. Tests set hostile values through `STOA_*` variables ([`Settings::from_env`]).
#[derive(Clone, Debug)]
pub struct Settings {
    /// Rows that an operator aims to have in a batch. `STOA_VECTOR_SIZE`.
    pub vector_size: usize,
    /// All hashes are zero, so that every collision path runs. `STOA_HASH_ZERO=1`.
    pub hash_zero: bool,
    /// Aggregate states are serialized and read back after every step. `STOA_SERIALIZE_STATES=1`.
    pub serialize_states: bool,
    /// All fast paths decline. `STOA_NO_FAST_PATHS=1`.
    pub no_fast_paths: bool,
    /// Joins and groups are shuffled between leaves wherever that is possible. `STOA_ALWAYS_SHUFFLE=1`.
    pub always_shuffle: bool,
    /// Operators keep nothing in memory that can wait on disk. `STOA_SPILL=1`.
    pub spill: bool,
}

impl Default for Settings {
    fn default() -> Settings {
        Settings {
            vector_size: 4096,
            hash_zero: false,
            serialize_states: false,
            no_fast_paths: false,
            always_shuffle: false,
            spill: false,
        }
    }
}

impl Settings {
    /// The defaults, overridden by the environment.
    #[must_use]
    pub fn from_env() -> Settings {
        let on = |name: &str| std::env::var(name).is_ok_and(|v| v == "1");
        let vector_size = std::env::var("STOA_VECTOR_SIZE").ok().and_then(|v| v.parse().ok()).filter(|n| *n > 0);
        Settings {
            vector_size: vector_size.unwrap_or(Settings::default().vector_size),
            hash_zero: on("STOA_HASH_ZERO"),
            serialize_states: on("STOA_SERIALIZE_STATES"),
            no_fast_paths: on("STOA_NO_FAST_PATHS"),
            always_shuffle: on("STOA_ALWAYS_SHUFFLE"),
            spill: on("STOA_SPILL"),
        }
    }
}

/// Rows of whole columns between two looks at the cancel token: well below a millisecond each for the slowest operators.
pub(crate) const PIECE: usize = 16 * 1024;

/// Cancels a query from another thread, and carries the limits of its statement.
#[derive(Clone, Debug, Default)]
pub struct CancelToken(Arc<AtomicBool>, Option<Arc<limits::StatementLimits>>);

/// A token whose flag other code sets.
impl From<Arc<AtomicBool>> for CancelToken {
    fn from(flag: Arc<AtomicBool>) -> CancelToken {
        CancelToken(flag, None)
    }
}

impl CancelToken {
    /// The flag that cancels, for code that knows no token.
    #[must_use]
    pub fn flag(&self) -> &Arc<AtomicBool> {
        &self.0
    }

    /// Asks the query to stop; it does so at its next batch.
    pub fn cancel(&self) {
        self.0.store(true, Ordering::Relaxed);
    }

    /// An error if the query was asked to stop. Operators call it once a batch, and a worker may wait here for its next turn.
    ///
    /// # Errors
    /// [`Error::Cancelled`].
    #[inline]
    pub fn check(&self) -> Result<()> {
        stoa_scheduler::checkpoint_unless(&|| self.0.load(Ordering::Relaxed));
        if self.0.load(Ordering::Relaxed) { Err(Error::Cancelled) } else { Ok(()) }
    }

    /// The rows below `rows` in pieces, with a look before each whether the query was asked to stop: for work on whole columns.
    pub fn pieces(&self, rows: usize) -> impl DoubleEndedIterator<Item = Result<Range<usize>>> {
        (0..rows).step_by(PIECE).map(move |start| {
            self.check()?;
            Ok(start..rows.min(start + PIECE))
        })
    }
}

/// With less, operators spill in tiny pieces.
const MIN_ALLOWANCE: usize = 12 << 20;

/// The memory that a query may hold, or all queries of a node together.
#[derive(Debug)]
pub struct MemoryBudget {
    /// The budget of which this one is a part.
    whole: Option<Arc<MemoryBudget>>,
    limit: AtomicUsize,
    used: AtomicUsize,
    peak: AtomicUsize,
    /// See [`MemoryBudget::set_overhead`].
    overhead: AtomicUsize,
    /// The limit that it shares with the column cache, if it is the budget of a node.
    cache_limit: OnceLock<usize>,
    /// Operators spill beyond this many quarters of the limit.
    spill_quarters: AtomicUsize,
    /// A request was refused while other queries held a substantial part of the memory.
    crowded_out: AtomicBool,
    /// Where that goes which does not fit.
    space: Option<Arc<TemporarySpace>>,
    file: Mutex<Option<Arc<TemporaryFile>>>,
}

impl MemoryBudget {
    /// A budget of `limit` bytes. A query that needs more fails.
    #[must_use]
    pub fn new(limit: usize) -> Arc<MemoryBudget> {
        MemoryBudget::of(None, limit, None)
    }

    /// A budget of `limit` bytes. Of a query that needs more, a part waits on disk.
    #[must_use]
    pub fn with_disk(limit: usize, space: Arc<TemporarySpace>) -> Arc<MemoryBudget> {
        MemoryBudget::of(None, limit, Some(space))
    }

    /// A budget of `limit` bytes within this one: what it holds, this one holds too.
    #[must_use]
    pub fn part(self: &Arc<Self>, limit: usize) -> Arc<MemoryBudget> {
        MemoryBudget::of(Some(self.clone()), limit, self.space.clone())
    }

    fn of(whole: Option<Arc<MemoryBudget>>, limit: usize, space: Option<Arc<TemporarySpace>>) -> Arc<MemoryBudget> {
        let (used, peak) = (AtomicUsize::new(0), AtomicUsize::new(0));
        Arc::new(MemoryBudget {
            whole,
            limit: limit.into(),
            used,
            peak,
            overhead: 0.into(),
            cache_limit: OnceLock::new(),
            spill_quarters: 3.into(),
            crowded_out: false.into(),
            space,
            file: Mutex::default(),
        })
    }

    /// Where that goes which does not fit.
    #[must_use]
    pub fn space(&self) -> Option<&Arc<TemporarySpace>> {
        self.space.as_ref()
    }

    /// Makes operators spill earlier, which leaves room for a write operator and its transaction.
    pub fn leave_room_for_writes(&self) {
        self.spill_quarters.store(2, Ordering::Relaxed);
    }

    /// Sets the estimate of memory that is in use but not reserved. Operators spill that much earlier, but no reservation fails for it.
    pub(crate) fn set_overhead(&self, bytes: usize) {
        self.overhead.store(bytes.min(self.limit() / 4), Ordering::Relaxed);
    }

    /// Makes this the budget of a node, whose queries share `limit` bytes with the column cache.
    pub(crate) fn share_with_cache(self: &Arc<Self>, limit: usize) {
        if self.cache_limit.set(limit).is_ok() {
            ColumnCache::attach(limit, Arc::<MemoryBudget>::downgrade(self));
        }
    }

    /// Evicts cached columns after `bytes` were taken. Small queries never reach a step, and so never take the cache's lock.
    fn displace_cache(&self, used: usize, bytes: usize) {
        const STEP: usize = 256 << 10;
        if let Some(limit) = self.cache_limit.get()
            && used % STEP < bytes
            && ColumnCache::bytes() > ColumnCache::capacity_beside(*limit, used)
        {
            ColumnCache::make_room(bytes.max(STEP));
        }
    }

    /// Whether `more` bytes would leave too little for what cannot wait on disk.
    fn is_full(&self, more: usize) -> bool {
        let pinned = self.cache_limit.get().map_or(0, |limit| ColumnCache::excess().min(limit / 4));
        let used = self.used().saturating_add(self.overhead.load(Ordering::Relaxed).max(pinned));
        used.saturating_add(more) > self.allowance() / 4 * self.spill_quarters.load(Ordering::Relaxed)
            || self.whole.as_ref().is_some_and(|whole| whole.is_full(more))
    }

    /// The limit of each enclosing budget, and the bytes that others hold of it.
    fn competition(&self) -> impl Iterator<Item = (usize, usize)> {
        let wholes = std::iter::successors(self.whole.as_deref(), |whole| whole.whole.as_deref());
        wholes.map(|whole| (whole.limit(), whole.used().saturating_sub(self.used())))
    }

    /// The bytes by which operators size their buffers and decide to spill: the limit, or less beside other queries.
    /// Their bytes count twice, to allow for their uncharged working memory.
    pub(crate) fn allowance(&self) -> usize {
        let floor = |limit: usize| MIN_ALLOWANCE.clamp(limit / 16, limit / 4);
        let left = self.competition().map(|(limit, others)| limit.saturating_sub(others.saturating_mul(2)).max(floor(limit)));
        left.fold(self.limit(), usize::min)
    }

    /// The size of a buffer that a worker may fill without reserving it.
    pub(crate) fn buffer_bytes(&self) -> usize {
        (self.allowance() / 32).clamp(64 << 10, 64 << 20)
    }

    /// Whether other queries hold a substantial part of the memory.
    pub(crate) fn is_crowded(&self) -> bool {
        self.competition().any(|(limit, others)| others > limit / 8)
    }

    /// Whether a request was refused that may succeed once other queries have ended.
    pub(crate) fn was_crowded_out(&self) -> bool {
        self.crowded_out.load(Ordering::Relaxed)
    }

    /// The bytes that may be held.
    #[must_use]
    pub fn limit(&self) -> usize {
        self.limit.load(Ordering::Relaxed)
    }

    /// Bytes that are held beyond a lower limit stay, and further requests fail.
    pub(crate) fn set_limit(&self, limit: usize) {
        self.limit.store(limit, Ordering::Relaxed);
    }

    /// The bytes that are held.
    #[must_use]
    pub fn used(&self) -> usize {
        self.used.load(Ordering::Relaxed)
    }

    /// Takes bytes; the limit that stands against it, if there is one, and then nothing was taken.
    fn take(&self, bytes: usize) -> std::result::Result<(), usize> {
        let used = self.used.fetch_add(bytes, Ordering::Relaxed).saturating_add(bytes);
        let taken =
            if used > self.limit() { Err(self.limit()) } else { self.whole.as_ref().map_or(Ok(()), |whole| whole.take(bytes)) };
        match taken {
            Ok(()) => {
                self.peak.fetch_max(used, Ordering::Relaxed);
                self.displace_cache(used, bytes);
            }
            Err(_) => {
                self.used.fetch_sub(bytes, Ordering::Relaxed);
                self.crowded_out.fetch_or(used <= self.limit() && self.is_crowded(), Ordering::Relaxed);
            }
        }
        taken
    }

    fn give_back(&self, bytes: usize) {
        self.used.fetch_sub(bytes, Ordering::Relaxed);
        if let Some(whole) = &self.whole {
            whole.give_back(bytes);
        }
    }

    /// The most bytes that were held at once.
    #[must_use]
    pub fn peak(&self) -> usize {
        self.peak.load(Ordering::Relaxed)
    }

    /// An empty reservation for `operator`; grow it before allocating, drop it to give the memory back.
    #[must_use]
    pub fn reserve(self: &Arc<Self>, operator: &str) -> Reservation {
        Reservation { budget: self.clone(), operator: operator.to_owned(), bytes: 0 }
    }
}

impl QueryMemory for MemoryBudget {
    fn held_bytes(&self) -> usize {
        self.used()
    }
}

impl MemoryPool for MemoryBudget {
    fn acquire(&self, bytes: usize) -> std::result::Result<(), usize> {
        // A hopeless request must not make those of other threads fail while it is counted.
        if bytes > self.limit() { Err(self.limit()) } else { self.take(bytes) }
    }

    fn release(&self, bytes: usize) {
        self.give_back(bytes);
    }
}

/// Memory held by one operator; given back on drop.
#[derive(Debug)]
pub struct Reservation {
    budget: Arc<MemoryBudget>,
    operator: String,
    bytes: usize,
}

impl Reservation {
    /// Sets the bytes held.
    ///
    /// # Errors
    /// [`Error::Memory`] if the budget does not have them; the reservation is unchanged then.
    pub fn resize(&mut self, bytes: usize) -> Result<()> {
        if bytes <= self.bytes {
            self.budget.give_back(self.bytes - bytes);
            self.bytes = bytes;
            return Ok(());
        }
        let taken = self.budget.take(bytes - self.bytes);
        taken.map_err(|limit| Error::Memory { limit, operator: self.operator.clone() })?;
        self.bytes = bytes;
        Ok(())
    }

    /// Holds `more` bytes more.
    ///
    /// # Errors
    /// As [`Reservation::resize`].
    pub fn grow(&mut self, more: usize) -> Result<()> {
        self.resize(self.bytes.saturating_add(more))
    }

    /// Holds what another reservation of the same budget held.
    pub(crate) fn take_over(&mut self, mut other: Reservation) {
        self.bytes += std::mem::take(&mut other.bytes);
    }

    /// The bytes held.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.bytes
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.budget.give_back(self.bytes);
    }
}

/// Bytes that an operator that can write to disk holds in any case, unless the limit is very low: less is not worth a write.
const FLOOR: usize = 4 << 20;

/// What a running query shares.
#[derive(Clone, Debug)]
pub struct QueryContext {
    /// Settings.
    pub settings: Settings,
    /// Cancellation.
    pub cancel: CancelToken,
    /// Memory.
    pub memory: Arc<MemoryBudget>,
}

/// What the operators of a running query share.
#[derive(Clone, Copy)]
pub(crate) struct OperatorContext<'a> {
    pub query: &'a QueryContext,
    pub recorder: &'a Recorder,
    pub progress: &'a Progress,
}

impl QueryContext {
    /// The budget of the query's expressions.
    pub(crate) fn budget(&self) -> Budget {
        Budget::Query(self.memory.clone(), self.cancel.flag().clone())
    }

    /// Has a reservation hold this many bytes, unless they should wait on disk: then it is unchanged, and this is false.
    ///
    /// # Errors
    /// [`Error::Memory`] if there is no disk.
    pub(crate) fn hold(&self, reservation: &mut Reservation, bytes: usize) -> Result<bool> {
        let more = bytes.saturating_sub(reservation.bytes);
        if more == 0 || self.memory.space.is_none() {
            return reservation.resize(bytes).map(|()| true);
        }
        Ok(!self.settings.spill && !self.memory.is_full(more) && reservation.resize(bytes).is_ok())
    }

    /// Whether so few bytes stay in memory although they were refused.
    pub(crate) fn is_little(&self, bytes: usize) -> bool {
        bytes < FLOOR.min(self.memory.allowance() / 16) && !self.settings.spill
    }

    /// Bytes that one worker gathers before it writes them to disk.
    pub(crate) fn piece(&self) -> usize {
        if self.settings.spill { 0 } else { self.memory.buffer_bytes() }
    }

    /// The query's file.
    ///
    /// # Errors
    /// If the query has no disk.
    pub(crate) fn file(&self) -> Result<Arc<TemporaryFile>> {
        let mut file = self.memory.file.lock();
        if let Some(file) = &*file {
            return Ok(file.clone());
        }
        let space = self.memory.space.as_ref().ok_or_else(|| Error::Internal("the query has no spill directory".into()))?;
        Ok(file.insert(Arc::new(TemporaryFile::new(space))).clone())
    }
}
