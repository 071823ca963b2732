//! Memory accounting and cancellation inside expressions.
//!
//! The caller enters a [`Budget`] for the current thread, and kernels reserve from it before they allocate. Reservations nest like the
//! expression: a [`Mark`] releases the intermediate results of a subexpression, and leaving the budget releases the rest. Operators that
//! keep a result beyond the current batch account for it themselves.

use std::cell::RefCell;
use std::fmt;
use std::marker::PhantomData;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use arrow::error::ArrowError;
use stoa_error::Cause;

use crate::results::{BUFFER, LONGEST_TEXT};
use crate::{Result, refused_for};

/// Working memory of one thread that is not charged to the query. Ordinary batches stay below it, so they touch no shared counter and
/// still run when operators have filled the budget.
pub const WORKING_MEMORY: usize = 16 << 20;
/// Steps allowed under [`Budget::Fixed`]: a few milliseconds.
const FIXED_STEPS: usize = 1 << 20;

/// The memory of a query.
pub trait MemoryPool: Send + Sync + fmt::Debug {
    /// Reserves bytes.
    ///
    /// # Errors
    /// The limit that would be exceeded.
    fn acquire(&self, bytes: usize) -> std::result::Result<(), usize>;

    /// Releases reserved bytes.
    fn release(&self, bytes: usize);
}

/// The resources that expressions may use.
#[derive(Clone, Debug, Default)]
pub enum Budget {
    /// No accounting.
    #[default]
    Unlimited,
    /// A number of bytes and little time, for callers that cannot be cancelled and fall back to the executor.
    Fixed(usize),
    /// The memory and the cancellation flag of a query.
    Query(Arc<dyn MemoryPool>, Arc<AtomicBool>),
}

/// Why a budget stopped a kernel.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Exhausted {
    /// The memory limit of so many bytes was reached.
    Memory(usize),
    /// The query was cancelled, or a fixed budget has no steps left.
    Cancelled,
}

impl fmt::Display for Exhausted {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Exhausted::Memory(limit) => write!(f, "an expression needs more than {limit} bytes of memory"),
            Exhausted::Cancelled => f.write_str("an expression was cancelled"),
        }
    }
}

impl std::error::Error for Exhausted {}

impl From<Exhausted> for ArrowError {
    fn from(exhausted: Exhausted) -> ArrowError {
        ArrowError::ExternalError(Box::new(exhausted))
    }
}

/// The usage of the budget that a thread has entered.
struct Account {
    budget: Budget,
    bytes: usize,
    steps: usize,
}

thread_local! {
    static ACCOUNT: RefCell<Account> = const { RefCell::new(Account { budget: Budget::Unlimited, bytes: 0, steps: 0 }) };
}

impl Account {
    fn grow(&mut self, more: usize) -> Result<()> {
        // The cap keeps absurd requests from overflowing the pool's counter.
        let bytes = self.bytes.saturating_add(more).min(usize::MAX >> 12);
        match &self.budget {
            Budget::Unlimited => return Ok(()),
            Budget::Fixed(limit) if bytes > *limit => return Err(Exhausted::Memory(*limit).into()),
            Budget::Query(pool, _) if bytes > WORKING_MEMORY => {
                pool.acquire(bytes - self.bytes.max(WORKING_MEMORY)).map_err(Exhausted::Memory)?;
            }
            Budget::Fixed(_) | Budget::Query(..) => {}
        }
        self.bytes = bytes;
        Ok(())
    }

    fn shrink_to(&mut self, bytes: usize) {
        if let (Budget::Query(pool, _), charged @ 1..) = (&self.budget, self.bytes.saturating_sub(bytes.max(WORKING_MEMORY))) {
            pool.release(charged);
        }
        self.bytes = self.bytes.min(bytes);
    }
}

impl Budget {
    /// The budget that this thread has entered.
    #[must_use]
    pub fn current() -> Budget {
        ACCOUNT.with_borrow(|account| account.budget.clone())
    }

    /// Charges this thread's kernels to the budget until the guard is dropped. If the thread has entered it already, the reservations
    /// belong to the outer guard.
    pub fn enter(&self) -> Entered {
        let outer = ACCOUNT.with_borrow_mut(|account| match (self, &account.budget) {
            (Budget::Fixed(new), Budget::Fixed(old)) if new == old => None,
            (Budget::Query(new, _), Budget::Query(old, _)) if Arc::ptr_eq(new, old) => None,
            _ => Some(std::mem::replace(account, Account { budget: self.clone(), bytes: 0, steps: 0 })),
        });
        Entered { outer, thread: PhantomData }
    }

    /// Reserves query memory for a value that outlives the current batch.
    ///
    /// # Errors
    /// If the memory limit would be exceeded.
    pub fn lease(&self, bytes: usize) -> Result<Option<Lease>> {
        let Budget::Query(pool, _) = self else { return reserve(bytes).map(|()| None) };
        pool.acquire(bytes).map_err(Exhausted::Memory)?;
        Ok(Some(Lease { pool: pool.clone(), bytes }))
    }
}

/// The guard of [`Budget::enter`].
#[must_use]
pub struct Entered {
    outer: Option<Account>,
    thread: PhantomData<*const ()>,
}

impl Drop for Entered {
    fn drop(&mut self) {
        if let Some(outer) = self.outer.take() {
            ACCOUNT.replace(outer).shrink_to(0);
        }
    }
}

/// The reservation of [`Budget::lease`], released on drop.
#[derive(Debug)]
pub struct Lease {
    pool: Arc<dyn MemoryPool>,
    bytes: usize,
}

impl Drop for Lease {
    fn drop(&mut self) {
        self.pool.release(self.bytes);
    }
}

/// Releases, when dropped, the memory that the thread has reserved since its creation.
#[must_use]
pub struct Mark(usize);

impl Mark {
    /// Marks the current usage.
    pub fn here() -> Mark {
        Mark(reserved())
    }

    /// The bytes reserved since the mark.
    #[must_use]
    pub fn bytes(&self) -> usize {
        reserved().saturating_sub(self.0)
    }

    /// Releases everything except the size of a result.
    pub fn retain(mut self, result: impl FnOnce() -> usize) {
        if self.bytes() > 0 {
            self.0 += result();
        }
    }
}

impl Drop for Mark {
    fn drop(&mut self) {
        ACCOUNT.with_borrow_mut(|account| account.shrink_to(self.0));
    }
}

/// The bytes that this thread has reserved.
#[must_use]
pub fn reserved() -> usize {
    ACCOUNT.with_borrow(|account| account.bytes)
}

/// Reserves memory that is about to be allocated.
///
/// # Errors
/// If the budget does not have it.
pub fn reserve(bytes: usize) -> Result<()> {
    ACCOUNT.with_borrow_mut(|account| account.grow(bytes))
}

/// Checks that memory is available without keeping it reserved.
///
/// # Errors
/// If the budget does not have it.
pub fn check_available(bytes: usize) -> Result<()> {
    let _mark = Mark::here();
    reserve(bytes)
}

/// Counts steps of a long computation, about one per byte visited. After one failure all later calls fail too, so a loop that cannot
/// return an error may just stop and leave the report to its caller.
///
/// # Errors
/// If the computation must stop.
pub fn spend(steps: usize) -> Result<()> {
    let stops = ACCOUNT.with_borrow_mut(|account| match &account.budget {
        Budget::Unlimited => false,
        Budget::Fixed(_) => {
            account.steps = account.steps.saturating_add(steps);
            account.steps > FIXED_STEPS
        }
        Budget::Query(_, cancelled) => cancelled.load(Ordering::Relaxed),
    });
    if stops { Err(Exhausted::Cancelled.into()) } else { Ok(()) }
}

/// Whether a loop must stop instead of making another pass over so many bytes. Short passes are not counted. See [`spend`].
#[inline]
#[must_use]
pub fn is_interrupted(bytes: usize) -> bool {
    bytes > 1024 && spend(bytes).is_err()
}

/// Checks the length of one string.
///
/// # Errors
/// If no string can be that long.
pub fn check_length(length: usize) -> Result<()> {
    if length > LONGEST_TEXT {
        return refused_for(Cause::TooLong, format!("a string of {length} bytes exceeds the limit of {LONGEST_TEXT}"));
    }
    Ok(())
}

/// Checks that there is memory to parse a regular expression, a JSON path, a date pattern or an interval.
///
/// # Errors
/// If the budget does not have it.
#[inline]
pub fn check_pattern(pattern: &str) -> Result<()> {
    /// The syntax tree of a regular expression is the largest of these forms.
    const PER_BYTE: usize = 256;
    if pattern.len() > 1024 { check_available(pattern.len() * PER_BYTE) } else { Ok(()) }
}

/// Makes room for `more` bytes in a result buffer.
#[inline]
pub(crate) fn grow(out: &mut String, more: usize) -> Result<()> {
    if more <= out.capacity() - out.len() { Ok(()) } else { reallocate(out, more) }
}

/// Appends to a result buffer.
#[inline]
pub(crate) fn push(out: &mut String, text: &str) -> Result<()> {
    grow(out, text.len())?;
    out.push_str(text);
    Ok(())
}

#[cold]
fn reallocate(out: &mut String, more: usize) -> Result<()> {
    // Earlier rows occupy at most `BUFFER` bytes.
    check_length(out.len().saturating_sub(BUFFER).saturating_add(more))?;
    spend(0)?;
    let step = if out.len() < BUFFER { out.len() } else { out.len() / 4 };
    let more = more.max(step);
    reserve(out.len() + more - out.capacity())?;
    // The old buffer exists until it has been copied.
    check_available(out.len())?;
    out.reserve_exact(more);
    Ok(())
}
