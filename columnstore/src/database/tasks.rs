//! The running and failed tasks of maintenance, with exponential backoff for retries.
//!
//! Each partition has tasks of its own, so that a failure in one does not delay the others.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::atomic::{AtomicBool, AtomicUsize};
use std::thread::Thread;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::Error;

/// The first retry comes after this, each next one after twice as long, up to [`MAX_BACKOFF`].
const MIN_BACKOFF: Duration = Duration::from_secs(1);
const MAX_BACKOFF: Duration = Duration::from_secs(60);

/// A maintenance task; those of a partition have the table's id and the partition's index.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Task {
    /// Writes rows in memory to segments.
    Flush(u64, usize),
    /// Merges segments.
    Merge(u64, usize),
    /// Writes a manifest, which replaces the log.
    Checkpoint,
}

impl fmt::Display for Task {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Task::Flush(..) => "writing rows to segments",
            Task::Merge(..) => "merging segments",
            Task::Checkpoint => "writing the manifest",
        })
    }
}

/// The tasks that run, and those that failed when they were last tried.
#[derive(Default)]
pub(super) struct Tasks {
    running: BTreeSet<Task>,
    failed: BTreeMap<Task, Failure>,
}

struct Failure {
    error: String,
    /// The error without the name of the file, which differs between attempts.
    kind: String,
    backoff: Duration,
    retry_at: Instant,
}

impl Tasks {
    pub fn begin(&mut self, task: Task) {
        self.running.insert(task);
    }

    /// Ends a task. Returns whether its outcome is news for the log: the first failure, another error, or the recovery.
    pub fn end(&mut self, task: Task, error: Option<&Error>, now: Instant) -> bool {
        self.running.remove(&task);
        let Some(error) = error else { return self.failed.remove(&task).is_some() };
        let kind = kind_of(error);
        let before = self.failed.get(&task);
        let is_news = before.is_none_or(|before| before.kind != kind);
        let backoff = before.map_or(MIN_BACKOFF, |before| (before.backoff * 2).min(MAX_BACKOFF));
        self.failed.insert(task, Failure { error: error.to_string(), kind, backoff, retry_at: now + backoff });
        is_news
    }

    /// Ends the backoff of all failed tasks.
    pub fn retry_now(&mut self, now: Instant) {
        self.failed.values_mut().for_each(|failure| (failure.backoff, failure.retry_at) = (MIN_BACKOFF / 2, now));
    }

    pub fn is_running(&self, task: Task) -> bool {
        self.running.contains(&task)
    }

    /// Whether a task is not in backoff.
    pub fn may_start(&self, task: Task, now: Instant) -> bool {
        self.failed.get(&task).is_none_or(|failure| failure.retry_at <= now)
    }

    /// The time of the next retry.
    pub fn next_retry(&self, now: Instant) -> Option<Instant> {
        self.failed.values().map(|failure| failure.retry_at).filter(|again| *again > now).min()
    }

    /// The error of a task, if it failed when it last ran.
    pub fn error(&self, task: Task) -> Option<&str> {
        self.failed.get(&task).map(|failure| failure.error.as_str())
    }

    /// The tasks that failed when they last ran.
    pub fn failed(&self) -> impl Iterator<Item = Task> {
        self.failed.keys().copied()
    }

    /// Any current error.
    pub fn any_error(&self) -> Option<&str> {
        self.failed.values().next().map(|failure| failure.error.as_str())
    }

    /// Drops the failures of other tasks, whose partitions do not exist.
    pub fn retain(&mut self, keep: impl Fn(Task) -> bool) {
        self.failed.retain(|task, _| keep(*task));
    }
}

/// Errors of the system are compared without their path: each attempt writes a new file.
fn kind_of(error: &Error) -> String {
    match error {
        Error::Io { source, .. } => source.to_string(),
        other => other.to_string(),
    }
}

/// The maintenance thread and its state.
#[derive(Default)]
pub(crate) struct Maintenance {
    /// Held during a flush.
    pub(super) flushing: Mutex<()>,
    /// Held during a merge.
    pub(super) merging: Mutex<()>,
    /// Held during a checkpoint.
    pub(super) checkpointing: Mutex<()>,
    pub(super) thread: Mutex<Option<Thread>>,
    /// There was a commit since the last run.
    pub(super) due: AtomicBool,
    /// A merge may be due in a table that has not changed.
    pub(super) rescan: AtomicBool,
    /// Counts the calls of [`crate::Database::resume_maintenance`].
    pub(super) resumes: AtomicUsize,
    pub(super) tasks: Mutex<Tasks>,
}

#[cfg(test)]
mod tests {
    use super::*;

    fn full(file: u64) -> Error {
        Error::Io { path: format!("{file}.segment").into(), source: std::io::ErrorKind::StorageFull.into() }
    }

    #[test]
    fn a_failure_is_reported_once_and_retried_with_backoff() {
        let (mut tasks, task, mut now) = (Tasks::default(), Task::Flush(1, 0), Instant::now());
        assert!(tasks.end(task, Some(&full(1)), now), "news");
        for (file, backoff) in [(2, 1), (3, 2), (4, 4), (5, 8), (6, 16), (7, 32), (8, 60), (9, 60)] {
            let again = now + Duration::from_secs(backoff);
            assert_eq!(tasks.next_retry(now), Some(again));
            assert!(!tasks.may_start(task, again - Duration::from_millis(1)) && tasks.may_start(task, again));
            assert!(tasks.may_start(Task::Flush(1, 1), now), "others go on");
            now = again;
            tasks.begin(task);
            assert!(tasks.is_running(task));
            assert!(!tasks.end(task, Some(&full(file)), now), "the same again");
        }
        assert!(tasks.error(task).is_some_and(|error| error.starts_with("9.segment")));
        assert!(tasks.end(task, Some(&Error::Invalid("another".into())), now), "another error is news");
        assert!(tasks.end(task, None, now), "so is the end of it");
        assert!(!tasks.end(task, None, now));
        assert_eq!((tasks.error(task), tasks.next_retry(now)), (None, None));
    }
}
