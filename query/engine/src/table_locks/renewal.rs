//! The thread that renews a lease on the other coordinators.

use std::ops::ControlFlow;
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::thread::JoinHandle;
use std::time::Instant;

use stoa_replication::internal::Periods;

use crate::{Error, Result};

/// Dropping it releases the lease in the background, so a closing connection waits for no other node.
pub(super) struct Renewal(Sender<()>, JoinHandle<()>);

impl Renewal {
    pub fn start(
        renew: impl Fn() -> ControlFlow<()> + Send + 'static,
        release: impl FnOnce() + Send + 'static,
    ) -> Result<Renewal> {
        let (sender, ended) = mpsc::channel();
        let run = move || {
            let (interval, mut began) = (Periods::current().table_lease_renewal(), Instant::now());
            while ended.recv_timeout(interval.saturating_sub(began.elapsed())) == Err(RecvTimeoutError::Timeout) {
                began = Instant::now();
                if renew().is_break() {
                    break;
                }
            }
            release();
        };
        let thread = std::thread::Builder::new().name("stoa-lock-lease".to_owned()).spawn(run);
        Ok(Renewal(sender, thread.map_err(|error| Error::retryable(format!("could not start a thread for a lock: {error}")))?))
    }

    /// Waits until the lease is released.
    pub fn finish(self) {
        drop(self.0);
        drop(self.1.join());
    }
}
