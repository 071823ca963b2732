//! The thread that renews a lease on the other coordinators, and ends the session before they can give its locks to another.

use std::sync::Arc;
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use stoa_exec::Timer;
use stoa_replication::internal::Periods;

use crate::sessions::activity::Deadline;
use crate::{Activity, Error, Result};

/// The result of one round of renewal.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Round {
    /// No other coordinator has the lease, so it cannot expire.
    Alone,
    Confirmed,
    Unconfirmed,
    /// A coordinator does not enforce the locks.
    Refused,
}

impl Round {
    /// Confirmed if this coordinator and the others that agree are a majority.
    pub fn of(replies: &[Option<bool>]) -> Round {
        match replies.iter().filter(|reply| **reply == Some(true)).count() {
            _ if replies.is_empty() => Round::Alone,
            agreed if 2 * agreed >= replies.len() => Round::Confirmed,
            _ => Round::Unconfirmed,
        }
    }
}

/// The time for which a session can rely on a lease.
pub(super) struct Validity {
    session: Arc<Activity>,
    lease_time: Duration,
    deadline: Arc<Deadline>,
    timer: Option<Timer>,
}

impl Validity {
    /// For a lease that was granted by a round that started at `began`.
    pub fn new(session: &Arc<Activity>, lease_time: Duration, began: Instant, round: Round) -> Validity {
        let mut validity = Validity { session: session.clone(), lease_time, deadline: Arc::default(), timer: None };
        session.add_lease(&validity.deadline);
        validity.update(began, round);
        validity
    }

    fn update(&mut self, began: Instant, round: Round) {
        // A late confirmation does not show that no one else held the lock in between.
        self.session.expire_leases();
        let deadline = match round {
            Round::Alone => None,
            // The rest of the lease is for commits that are under way.
            Round::Confirmed => Some(began + self.lease_time * 4 / 5),
            Round::Unconfirmed => return,
            Round::Refused => return drop(self.session.end("a coordinator joined or returned without its table locks")),
        };
        *self.deadline.lock() = deadline;
        let session = self.session.clone();
        // Without a timer, the next round or write notices the expiry.
        self.timer = deadline.and_then(|at| Timer::start(at, move || session.expire_leases()).ok());
    }
}

/// Dropping it releases the lease in the background, so a closing connection waits for no other node.
pub(super) struct Renewal {
    /// The thread has only a weak reference, so a round that is under way cannot end a session that has given the lease up.
    validity: Option<Arc<Mutex<Validity>>>,
    stop: Sender<()>,
    thread: JoinHandle<()>,
}

impl Renewal {
    pub fn start(
        validity: Validity,
        renew: impl Fn() -> Round + Send + 'static,
        release: impl FnOnce() + Send + 'static,
    ) -> Result<Renewal> {
        let ((stop, ended), validity) = (mpsc::channel(), Arc::new(Mutex::new(validity)));
        let held = Arc::downgrade(&validity);
        let run = move || {
            let (interval, mut began) = (Periods::current().table_lease_renewal(), Instant::now());
            while ended.recv_timeout(interval.saturating_sub(began.elapsed())) == Err(RecvTimeoutError::Timeout) {
                began = Instant::now();
                let round = renew();
                if let Some(validity) = held.upgrade() {
                    validity.lock().update(began, round);
                }
            }
            release();
        };
        let thread = std::thread::Builder::new().name("stoa-lock-lease".to_owned()).spawn(run);
        let thread = thread.map_err(|error| Error::retryable(format!("could not start a thread for a lock: {error}")))?;
        Ok(Renewal { validity: Some(validity), stop, thread })
    }

    /// From now on, the loss of the lease does not end the session.
    pub fn disarm(&mut self) {
        self.validity = None;
    }

    /// Waits until the lease is released.
    pub fn finish(self) {
        drop((self.validity, self.stop));
        drop(self.thread.join());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn half_of_the_coordinators_are_no_majority() {
        assert!(Round::of(&[]) == Round::Alone && Round::of(&[Some(true), None]) == Round::Confirmed);
        assert!(Round::of(&[None]) == Round::Unconfirmed && Round::of(&[Some(true), None, None]) == Round::Unconfirmed);
    }

    #[test]
    fn a_late_confirmation_does_not_save_the_session() {
        let (session, time) = (Arc::default(), Duration::from_secs(3600));
        let mut validity = Validity::new(&session, time, Instant::now(), Round::Confirmed);
        validity.update(Instant::now(), Round::Unconfirmed);
        session.check().unwrap();
        *validity.deadline.lock() = Some(Instant::now());
        validity.update(Instant::now(), Round::Confirmed);
        session.check().unwrap_err();
    }
}
