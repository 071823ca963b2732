//! The finished statements of a process and their totals by digest.
//!
//! Statements of different durations have separate logs, so that many fast ones evict no slow one. Without a folder, the logs stay in
//! memory. Locks are taken in the order shard, summary, log.

use std::hash::{BuildHasher as _, RandomState};
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::thread::Thread;
use std::time::{Duration, SystemTime};

use parking_lot::Mutex;
use stoa_sql::Shape;

use super::counts::{Ending, SHARDS, SLOTS, Shard, StatementMetrics, own_shard};
use super::log::{Budget, Log};
use super::record::Record;
use super::summary::{Group, PERIOD, Summary, Totals};
use super::{LEAST, Ran, digest, error_without_password, has_password, micros_since_epoch, without_password};

/// Bytes of a text or an error that are kept.
const TEXT: usize = 16 << 10;
/// The size of a history without a folder.
const IN_MEMORY: u64 = 8 << 20;
/// The part of the log of top digests that one user may fill per period. A week has 2,016 periods.
const USER_SHARE: u64 = 4096;

/// The name of each log, and its sixteenths of the size. The remaining two are for the open period and its replacement.
const LOGS: [(&str, u64); 5] = [("fast", 1), ("medium", 2), ("slow", 4), ("digests", 4), ("rare", 3)];
pub(super) const FAST: usize = 0;
const MEDIUM: usize = 1;
pub(super) const SLOW: usize = 2;
pub(super) const TOP_DIGESTS: usize = 3;
pub(super) const RARE_DIGESTS: usize = 4;

/// What a history keeps, and which statements are logged as slow.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HistoryOptions {
    /// In bytes; 0 keeps nothing.
    pub size: u64,
    /// The age at which entries are removed; zero keeps nothing.
    pub retention: Duration,
    /// Slower statements are logged as warnings.
    pub slow_query: Duration,
}

impl Default for HistoryOptions {
    fn default() -> HistoryOptions {
        HistoryOptions { size: 128 << 20, retention: Duration::from_hours(7 * 24), slow_query: Duration::from_secs(10) }
    }
}

/// A statement that has ended. Its texts may have secrets.
pub(crate) struct Finished<'a> {
    pub user: &'a str,
    pub account: u64,
    pub client: Option<IpAddr>,
    pub database: &'a str,
    pub text: &'a str,
    pub shape: &'a Shape,
    pub time: Duration,
    pub ending: Ending,
    pub error: Option<String>,
    pub returned: u64,
    pub changed: u64,
    /// What its last query did.
    pub ran: Option<Ran>,
    /// Another coordinator counts it in its totals.
    pub is_forwarded: bool,
}

impl Finished<'_> {
    /// Whether it is worth an entry of its own.
    pub fn is_notable(&self) -> bool {
        self.time >= LEAST || self.ending != Ending::Done
    }

    fn totals(&self) -> Totals {
        let (nanos, errors) = (nanos(self.time), u64::from(self.ending != Ending::Done));
        let (memory, is_restricted) = self.ran.as_ref().map_or((0, false), |ran| (ran.memory, ran.is_restricted));
        Totals {
            calls: 1,
            errors,
            nanos,
            max_nanos: nanos,
            returned: self.returned,
            changed: self.changed,
            memory,
            is_restricted,
        }
    }
}

/// See the module.
pub struct HistoryStore {
    /// The fields of [`HistoryOptions`], with times in microseconds.
    options: [AtomicU64; 3],
    shards: [Shard; SHARDS],
    hasher: RandomState,
    pub(super) summary: Mutex<Summary>,
    /// The period that was open when the shards were last drained.
    open_period: AtomicU64,
    pub(super) logs: [Log; 5],
    pub(super) folder: OnceLock<PathBuf>,
    pub(super) writer: OnceLock<Thread>,
    /// Why the last write failed.
    pub(super) failure: Mutex<Option<String>>,
}

impl Default for HistoryStore {
    fn default() -> HistoryStore {
        let store = HistoryStore {
            options: Default::default(),
            shards: Default::default(),
            hasher: RandomState::new(),
            summary: Mutex::default(),
            open_period: AtomicU64::new(0),
            logs: LOGS.map(|(name, _)| Log::new(name)),
            folder: OnceLock::new(),
            writer: OnceLock::new(),
            failure: Mutex::default(),
        };
        store.set_options(HistoryOptions::default());
        store
    }
}

fn nanos(time: Duration) -> u64 {
    u64::try_from(time.as_nanos()).unwrap_or(u64::MAX)
}

pub(super) fn now() -> u64 {
    micros_since_epoch(SystemTime::now())
}

fn clipped(mut text: String) -> String {
    text.truncate(text.floor_char_boundary(TEXT));
    text
}

impl HistoryStore {
    /// The options in effect.
    pub fn options(&self) -> HistoryOptions {
        let [size, retention, slow_query] = self.options.each_ref().map(|option| option.load(Ordering::Relaxed));
        HistoryOptions { size, retention: Duration::from_micros(retention), slow_query: Duration::from_micros(slow_query) }
    }

    /// Changes the options. Entries beyond the new limits are deleted.
    pub fn set_options(&self, options: HistoryOptions) {
        let micros = |time: Duration| u64::try_from(time.as_micros()).unwrap_or(u64::MAX);
        let values = [options.size, micros(options.retention), micros(options.slow_query)];
        self.options.iter().zip(values).for_each(|(option, value)| option.store(value, Ordering::Relaxed));
        self.settle(now());
        self.wake_writer();
    }

    /// The counters since the process started, which do not depend on the options.
    pub fn metrics(&self) -> StatementMetrics {
        let mut all = StatementMetrics::default();
        self.shards.iter().for_each(|shard| all.add(&shard.0.lock().metrics));
        all
    }

    /// A warning while the history cannot be written.
    pub fn warning(&self) -> Option<String> {
        self.failure.lock().as_ref().map(|why| format!("the statement history cannot be written: {why}"))
    }

    pub(super) fn folder(&self) -> Option<&Path> {
        self.folder.get().map(PathBuf::as_path)
    }

    fn wake_writer(&self) {
        self.writer.get().into_iter().for_each(Thread::unpark);
    }

    /// A sixteenth of the size.
    pub(super) fn unit(&self, now: u64) -> Budget {
        let [size, age] = [0, 1].map(|option| self.options[option].load(Ordering::Relaxed));
        let size = if self.folder().is_some() { size } else { size.min(IN_MEMORY) };
        Budget { bytes: if age == 0 { 0 } else { size / 16 }, age, now }
    }

    fn budget(&self, log: usize, now: u64) -> Budget {
        let unit = self.unit(now);
        Budget { bytes: unit.bytes * LOGS[log].1, ..unit }
    }

    /// Counts a statement, and returns its digest unless the history is disabled.
    pub(crate) fn count(&self, finished: &Finished<'_>) -> Option<u64> {
        let shard = &self.shards[own_shard()].0;
        let mut counters = shard.lock();
        counters.metrics.count(finished.ending, finished.time);
        if self.unit(0).bytes == 0 {
            return None;
        }
        let key = self.hasher.hash_one((finished.user, finished.account, finished.database, digest::key(finished.shape)));
        if !counters.slots.contains_key(&key) {
            drop(counters);
            let (digest, text) = digest::digest(finished.shape);
            let (user, database) = (finished.user.to_owned(), Some(finished.database.to_owned()));
            let group = Arc::new(Group { user, account: finished.account, database, digest: Some(digest), text: Some(text) });
            counters = shard.lock();
            if counters.slots.len() >= SLOTS {
                counters.drain(&self.summary);
                counters.slots.clear();
            }
            counters.slots.entry(key).or_insert((group, Totals::default()));
        }
        // Read under the lock, the clock is past every period that was closed.
        let now = now();
        let period = now - now % PERIOD;
        if counters.period != period {
            counters.drain(&self.summary);
            counters.period = period;
        }
        let (group, totals) = counters.slots.get_mut(&key)?;
        if !finished.is_forwarded {
            totals.add(&finished.totals());
        }
        let digest = group.digest;
        drop(counters);
        if self.folder().is_none() && self.open_period.load(Ordering::Relaxed) != period {
            self.settle(now);
        }
        digest
    }

    /// Stores a statement. `sequence` is the number of IDs that the process has issued.
    pub(crate) fn keep(&self, finished: &Finished<'_>, digest: u64, id: u64, sequence: u64) {
        let (now, time, ran) = (now(), finished.time, finished.ran.as_ref());
        let log = match time {
            _ if time >= Duration::from_secs(1) => SLOW,
            _ if time >= Duration::from_millis(100) => MEDIUM,
            _ => FAST,
        };
        let budget = self.budget(log, now);
        let text = clipped(without_password(finished.text));
        let error = finished.error.clone().map(|error| clipped(error_without_password(finished.text, error)));
        // A plan has the literals and parameters of its statement.
        let is_kept = |profile: &&str| profile.len() as u64 <= budget.bytes / 4 && !has_password(finished.text);
        let client = finished.client.map(|client| client.to_string());
        let record = Record {
            time: now.saturating_sub(nanos(time) / 1000),
            nanos: nanos(time),
            is_restricted: ran.is_some_and(|ran| ran.is_restricted),
            digest: Some(digest),
            memory: ran.map(|ran| ran.memory),
            returned: finished.returned,
            changed: finished.changed,
            id,
            sequence,
            scanned: ran.map_or([None; 4], |ran| ran.scanned.map(Some)),
            user: finished.user,
            account: finished.account,
            database: Some(finished.database),
            text: Some(&text),
            client: client.as_deref(),
            error: error.as_deref(),
            profile: ran.and_then(|ran| ran.profile.as_deref()).filter(is_kept),
            ..Record::default()
        };
        self.logs[log].append(&record.encode(), budget, self.folder().is_some());
        self.wake_writer();
    }

    /// Collects the shards, moves past periods to the logs and applies the limits. Returns the start of the open period.
    pub(super) fn settle(&self, now: u64) -> u64 {
        let (open, has_files) = (now - now % PERIOD, self.folder().is_some());
        self.shards.iter().for_each(|shard| shard.0.lock().drain(&self.summary));
        let mut summary = self.summary.lock();
        if self.unit(now).bytes == 0 {
            summary.clear();
        }
        // However many digests a user has, they evict only the rare digests of others.
        let share = self.budget(TOP_DIGESTS, now).bytes / USER_SHARE;
        summary.close(open, |row, before| {
            let log = if before <= share { TOP_DIGESTS } else { RARE_DIGESTS };
            self.logs[log].append(row, self.budget(log, now), has_files);
        });
        self.open_period.store(open, Ordering::Relaxed);
        drop(summary);
        self.logs.iter().enumerate().for_each(|(at, log)| log.trim(self.budget(at, now), has_files));
        open
    }
}
