//! Decides whether a failed batch is retried, and when. A retry never skips anything.

use std::time::{Duration, Instant};

use stoa_error::{Cause, FailureKind};

use crate::Error;

const FIRST_PAUSE: Duration = Duration::from_millis(5);
const MAX_PAUSE: Duration = Duration::from_secs(2);
/// The longest pause after a batch that ran out of memory or was refused.
const MAX_SLOW_PAUSE: Duration = Duration::from_secs(60);
/// During DDL or a failover, a table or a privilege can appear to be missing for a moment.
const PERMANENT_ATTEMPTS: u32 = 5;
/// Enough for a batch to lock its table or to shrink, however long each attempt takes.
const ADAPTIVE_ATTEMPTS: u32 = 5;

/// The reason for a failure, as far as retries depend on it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fault {
    /// A concurrent transaction, DDL statement or writer of a file interfered.
    Race,
    /// A smaller batch may fit.
    Memory,
    /// The source cannot be reached.
    Source,
    /// A source that has worked refuses access.
    Refused,
    /// A node, a disk, a lock or a queue is unavailable, or the outcome of the commit is unknown.
    Unavailable,
    /// The data of the source is at fault.
    Record,
    /// A user must act.
    Permanent,
}

impl Fault {
    pub fn of(error: &Error) -> Fault {
        use stoa_ingest::Error as Ingest;
        match (error.ingest(), error.kind(), error.cause()) {
            (Some(Ingest::Changed(_)), ..) => Fault::Race,
            (Some(Ingest::Memory(_)), ..) => Fault::Memory,
            (Some(Ingest::Unavailable(_) | Ingest::Cancelled), ..) => Fault::Source,
            (Some(Ingest::Record(_)), ..) => Fault::Record,
            (Some(Ingest::Denied(_) | Ingest::Invalid(_)), ..) | (None, _, Cause::Defect) => Fault::Permanent,
            (None, _, Cause::LockTimeout) => Fault::Unavailable,
            (None, FailureKind::Conflict | FailureKind::Altered, _) => Fault::Race,
            (None, FailureKind::Memory, _) => Fault::Memory,
            // A full disk is fatal to a statement, but an operator can free space.
            (None, FailureKind::Retryable | FailureKind::Cancelled | FailureKind::Fatal, _) => Fault::Unavailable,
            (None, FailureKind::User | FailureKind::Denied | FailureKind::DuplicateKey, _) => Fault::Permanent,
        }
    }
}

/// A series of failures without a success.
#[derive(Default)]
pub(super) struct Backoff {
    first: Option<Instant>,
    failures: u32,
    permanent: u32,
}

impl Backoff {
    /// The pause after an attempt that failed after `took`, or `None` if the pipeline must stop.
    pub fn pause(&mut self, fault: Fault, took: Duration) -> Option<Duration> {
        self.first.get_or_insert_with(Instant::now);
        self.permanent = if fault == Fault::Permanent { self.permanent + 1 } else { 0 };
        let pause = (FIRST_PAUSE * (1 << self.failures.min(10))).min(MAX_PAUSE);
        self.failures = self.failures.saturating_add(1);
        match fault {
            Fault::Record => None,
            Fault::Permanent if self.permanent >= PERMANENT_ATTEMPTS || self.permanent > 1 && self.elapsed() > MAX_PAUSE => None,
            Fault::Memory => Some(took.clamp(pause, MAX_SLOW_PAUSE)),
            Fault::Refused => Some((self.elapsed() / 8).clamp(pause, MAX_SLOW_PAUSE)),
            _ => Some(pause),
        }
    }

    /// Whether a statement that retries for `patience` should make another attempt.
    pub fn may_retry(&self, fault: Fault, patience: Duration) -> bool {
        self.elapsed() < patience || matches!(fault, Fault::Race | Fault::Memory) && self.failures < ADAPTIVE_ATTEMPTS
    }

    /// The time since the first failure.
    fn elapsed(&self) -> Duration {
        self.first.map_or(Duration::ZERO, |first| first.elapsed())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_errors_that_need_a_user_stop_a_pipeline() {
        let stops = |error: Error| {
            let mut backoff = Backoff::default();
            (0..100).any(|_| backoff.pause(Fault::of(&error), Duration::ZERO).is_none())
        };
        assert!(!stops(
            stoa_columnstore::Error::Io { path: "log".into(), source: std::io::ErrorKind::StorageFull.into() }.into()
        ));
        assert!(!stops(Error::Unknown(String::new())));
        assert!(!stops(stoa_ingest::Error::Unavailable(String::new()).into()));
        assert!(!stops(stoa_ingest::Error::Memory(String::new()).into()));
        assert!(stops(stoa_ingest::Error::Invalid(String::new()).into()));
        assert!(stops(Error::Denied(String::new())));
    }
}
