//! The statement that a session runs: for lists of what runs with its progress, and to end it.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use stoa_exec::{CancelToken, Progress};

/// Bytes of a text that lists show.
const SHOWN: usize = 16 << 10;
/// A statement that takes so long is kept, whatever it is for.
const LONG: Duration = Duration::from_secs(1);

/// See the module. Sessions and lists share it.
#[derive(Default)]
pub struct Activity {
    running: Mutex<Option<Running>>,
    /// The number that the next statement gets; 0: any.
    next: AtomicU64,
    /// Whether its statements are not worth a place among those that ended.
    watches: AtomicBool,
    /// Created by the first statement, when the user is known.
    pub(crate) types: std::sync::OnceLock<stoa_plan::types::internal::TypeQuota>,
}

struct Running {
    number: u64,
    database: String,
    text: String,
    since: Instant,
    progress: Progress,
    cancel: CancelToken,
}

/// A statement that runs, in a list.
#[derive(Clone, Debug, Default)]
pub(crate) struct Listed {
    pub number: u64,
    pub database: String,
    pub text: String,
    pub time: Duration,
    /// Morsels that are done, and those of what has begun.
    pub progress: (u64, u64),
    pub pool: Option<String>,
    pub queued: bool,
}

/// A statement runs until this is dropped.
pub(crate) struct Ending<'a>(&'a Activity);

impl Drop for Ending<'_> {
    fn drop(&mut self) {
        self.0.running.lock().take();
    }
}

impl Activity {
    /// Gives the next statement the number that a list has for it.
    pub fn expect(&self, number: u64) {
        self.next.store(number, Ordering::Relaxed);
    }

    /// Keeps short statements out of the list of those that ended: a page that looks again and again would fill it.
    pub fn only_watches(&self) {
        self.watches.store(true, Ordering::Relaxed);
    }

    /// Whether a statement that took so long is kept among those that ended.
    pub(crate) fn keeps(&self, time: Duration) -> bool {
        time >= LONG || !self.watches.load(Ordering::Relaxed)
    }

    /// The number that is waiting for a statement, if there is one.
    pub(crate) fn expected(&self) -> Option<u64> {
        Some(self.next.swap(0, Ordering::Relaxed)).filter(|number| *number > 0)
    }

    pub(crate) fn begin(
        &self,
        number: u64,
        (database, text): (&str, &str),
        cancel: &CancelToken,
        progress: &Progress,
    ) -> Ending<'_> {
        let (database, text) = (database.to_owned(), text[..text.floor_char_boundary(SHOWN)].to_owned());
        let (since, progress, cancel) = (Instant::now(), progress.clone(), cancel.clone());
        *self.running.lock() = Some(Running { number, database, text, since, progress, cancel });
        Ending(self)
    }

    /// Morsels of the statement that are done, and those of what has begun; zeros if that is not known.
    #[must_use]
    pub fn progress(&self) -> (u64, u64) {
        // What runs elsewhere is asked without the lock, which the statement needs to end.
        self.followed().now()
    }

    /// The progress of the statement, for the parts that it consists of.
    pub(crate) fn followed(&self) -> Progress {
        self.running.lock().as_ref().map(|running| running.progress.clone()).unwrap_or_default()
    }

    /// What ends the statement.
    pub(crate) fn cancel(&self) -> CancelToken {
        self.running.lock().as_ref().map(|running| running.cancel.clone()).unwrap_or_default()
    }

    /// Runs one statement of the request, with the token that has its limits.
    pub(crate) fn with_token<T>(&self, cancel: &CancelToken, run: impl FnOnce() -> T) -> T {
        let replace = |token: CancelToken| {
            let mut running = self.running.lock();
            // Concurrent requests of a session share this list entry.
            let own = running.as_mut().filter(|running| std::sync::Arc::ptr_eq(running.cancel.flag(), token.flag()))?;
            Some(std::mem::replace(&mut own.cancel, token))
        };
        let outer = replace(cancel.clone());
        let ran = run();
        drop(outer.and_then(replace));
        ran
    }

    /// The resource pool of the statement, unless that is the built-in one.
    #[must_use]
    pub fn pool(&self) -> Option<String> {
        self.cancel().pool().map(|pool| pool.name().to_owned())
    }

    /// Whether the statement waits for admission.
    #[must_use]
    pub fn is_queued(&self) -> bool {
        self.cancel().is_queued()
    }

    pub(crate) fn listed(&self) -> Option<Listed> {
        let running = self.running.lock();
        let Running { number, database, text, since, progress, .. } = running.as_ref()?;
        let (number, time, followed) = (*number, since.elapsed(), progress.clone());
        let (database, text) = (database.clone(), text.clone());
        drop(running);
        Some(Listed { number, database, text, time, progress: followed.now(), pool: self.pool(), queued: self.is_queued() })
    }

    /// Ends the statement with this number; false if it does not run here.
    pub(crate) fn kill(&self, number: u64) -> bool {
        let running = self.running.lock();
        let found = running.as_ref().filter(|running| running.number == number);
        found.iter().for_each(|running| running.cancel.cancel());
        found.is_some()
    }
}

/// A share in percent of what has begun; nothing without anything.
#[must_use]
pub fn percent((done, total): (u64, u64)) -> Option<f64> {
    (total > 0).then(|| (1000.0 * done.min(total) as f64 / total as f64).round() / 10.0)
}
