//! Retries of statements, after a conflict or when a node failed.
//!
//! A client waits instead of getting an error as long as a replica takes over soon or the node comes back. Only what has changed nothing is
//! run again. Errors of the user, of memory and of a full queue are returned at once: another run would end the same way.

use std::task::Poll;
use std::time::{Duration, Instant};

use stoa_error::{Cause, FailureKind};
use stoa_exec::CancelToken;

use crate::{Error, Result};

/// Minimum number of retries after conflicts.
const CONFLICTS: u32 = 20;
/// After so many conflicts the definitions are sent to the leaves again.
const RESEND: u32 = 6;
/// The first pause after a node failed, and the longest.
const PAUSES: (Duration, Duration) = (Duration::from_millis(50), Duration::from_millis(500));

/// For how long a statement is run again that failed with its nodes; zero: never.
#[derive(Clone, Copy, Debug)]
pub struct RetryLimit(pub Duration);

impl RetryLimit {
    /// Nothing is run again.
    pub const NEVER: RetryLimit = RetryLimit(Duration::ZERO);

    /// The retries of one statement.
    pub fn tries(self) -> Tries {
        Tries { limit: self.0, began: None, conflicts: 0, losses: 0 }
    }

    /// Runs what has no effect unless it succeeds, again while nodes fail under it.
    pub fn retry<T>(self, cancel: &CancelToken, mut attempt: impl FnMut() -> Result<T>) -> Result<T> {
        let mut tries = self.tries();
        loop {
            match attempt() {
                Err(error) => tries.after(error, cancel)?,
                done => return done,
            }
        }
    }
}

/// The tries of a statement so far.
pub struct Tries {
    limit: Duration,
    /// When the first try failed.
    began: Option<Instant>,
    conflicts: u32,
    losses: u32,
}

impl Tries {
    /// Whether the first try failed so long ago.
    pub fn last_for(&self, time: Duration) -> bool {
        self.began.is_some_and(|began| began.elapsed() >= time)
    }

    /// Waits until the statement should be run again after this error.
    ///
    /// # Errors
    /// The error for the client if it should not.
    pub fn after(&mut self, error: Error, cancel: &CancelToken) -> Result<()> {
        // A cancellation must not hide that the statement may have committed. Waiting for locks is up to the session.
        if matches!(error, Error::Unknown(_)) || error.cause() == Cause::RowLocked {
            return Err(error);
        }
        let began = *self.began.get_or_insert_with(Instant::now);
        cancel.check()?;
        if error.is_conflict() {
            return self.after_conflict(began, error);
        }
        if !error.is_lost_node() {
            return Err(error);
        }
        let next = pause(self.losses);
        if began.elapsed() + next > self.limit {
            return Err(given_up(error, self.limit));
        }
        tracing::debug!(%error, pause = ?next, "retrying a statement after a node failure");
        self.losses += 1;
        wait(next, cancel)
    }

    fn after_conflict(&mut self, began: Instant, error: Error) -> Result<()> {
        // A transaction that a dead node left in doubt is in the way until it is resolved.
        if self.conflicts >= CONFLICTS && began.elapsed() >= self.limit {
            return Err(error);
        }
        // Exponential backoff after a write conflict.
        std::thread::sleep(Duration::from_micros(100 << self.conflicts.min(10)));
        self.conflicts += 1;
        Ok(())
    }

    /// Waits until a statement should be planned again whose table was altered under it. Whether the definitions should be sent to the
    /// leaves: ALTER TABLE sends them, but a leaf may have been away.
    ///
    /// # Errors
    /// The error for the client if it should not.
    pub fn after_alter(&mut self, error: Error, cancel: &CancelToken) -> Result<bool> {
        let began = *self.began.get_or_insert_with(Instant::now);
        cancel.check()?;
        self.after_conflict(began, error).map_err(|error| Error::retryable(error.to_string()))?;
        Ok(self.conflicts.is_multiple_of(RESEND))
    }
}

/// The pause after so many others.
fn pause(earlier: u32) -> Duration {
    PAUSES.0.saturating_mul(1 << earlier.min(10)).min(PAUSES.1)
}

/// Pauses.
///
/// # Errors
/// If the statement is cancelled meanwhile.
pub fn wait(time: Duration, cancel: &CancelToken) -> Result<()> {
    Ok(cancel.wait(time, |_| Poll::<()>::Pending).map(drop)?)
}

/// The error for a client whose statement was retried for too long.
fn given_up(error: Error, limit: Duration) -> Error {
    let Error::Node(failure) = error else { return error };
    let why = if failure.kind == FailureKind::Cancelled { "a node cancelled the statement".to_owned() } else { failure.message };
    if limit.is_zero() {
        return Error::retryable(why);
    }
    Error::retryable(format!(
        "{why}. Retries timed out after {limit:?}: check SHOW LEAVES and try again when all leaves are online"
    ))
}

#[cfg(test)]
mod tests {
    use stoa_error::Failure;

    use super::*;

    #[test]
    fn pauses_grow_up_to_a_limit() {
        let pauses: Vec<u128> = (0..6).map(|earlier| pause(earlier).as_millis()).collect();
        assert_eq!(pauses, [50, 100, 200, 400, 500, 500]);
        assert_eq!(pause(u32::MAX), PAUSES.1);
    }

    #[test]
    fn only_failures_of_nodes_are_run_again() {
        let node = |kind| Error::Node(Failure::new(kind, "why"));
        assert!(node(FailureKind::Retryable).is_lost_node() && node(FailureKind::Cancelled).is_lost_node());
        for kind in [FailureKind::User, FailureKind::Fatal, FailureKind::Memory, FailureKind::Denied, FailureKind::DuplicateKey] {
            assert!(!node(kind).is_lost_node() && !node(kind).is_conflict(), "{kind:?}");
        }
        let full = Error::Exec(stoa_exec::Error::Overloaded("of others".into()));
        let memory = Error::Exec(stoa_exec::Error::Memory { limit: 1, operator: "join".into() });
        let unknown = Error::Unknown("what came of it".into());
        assert!([full, memory, unknown, Error::Exec(stoa_exec::Error::Cancelled)].iter().all(|error| !error.is_lost_node()));
        let disk = Error::Exec(stoa_exec::Error::Disk("the disk is full".into()));
        assert!(!Error::Node(disk.into_failure()).is_lost_node());
        assert!(node(FailureKind::Conflict).is_conflict());
    }

    /// How often something is tried that fails so, and what comes of it.
    fn tried(limit: RetryLimit, kind: FailureKind, cancel: &CancelToken) -> (u32, String) {
        let mut count = 0;
        let failed = limit.retry(cancel, || {
            count += 1;
            Err::<(), Error>(Failure::new(kind, "leaf a is gone").into())
        });
        (count, failed.unwrap_err().to_string())
    }

    #[test]
    fn there_is_an_end_to_it() {
        let (limit, cancel) = (RetryLimit(Duration::from_millis(200)), CancelToken::default());
        let (count, error) = tried(limit, FailureKind::Retryable, &cancel);
        // Less often, if it pauses for longer than it means to.
        assert!((2..=3).contains(&count) && error.contains("leaf a is gone. Retries timed out after 200ms"), "{count}: {error}");
        assert_eq!(tried(RetryLimit::NEVER, FailureKind::Retryable, &cancel), (1, "leaf a is gone".to_owned()));
        assert_eq!(tried(RetryLimit::NEVER, FailureKind::Conflict, &cancel).0, CONFLICTS + 1);
        assert_eq!(tried(limit, FailureKind::User, &cancel).0, 1);
        cancel.cancel();
        assert_eq!(tried(limit, FailureKind::Retryable, &cancel), (1, "the query was cancelled".to_owned()));
    }
}
