//! Background threads that build derived files. A thread runs passes over a data directory, and exists only while there is work.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use super::Database;
use crate::Result;

/// The wait before a pass, which batches requests and spares short-lived processes the work.
pub(super) const DELAY: Duration = Duration::from_millis(250);
/// Failed passes double the wait up to this.
const MAX_DELAY: Duration = Duration::from_secs(16);

/// A kind of background work.
#[derive(Clone, Copy)]
pub(super) struct Background {
    pub(super) thread: &'static str,
    /// What it builds, for the log.
    pub(super) product: &'static str,
    /// A pass that leaves work for later requests another one.
    pub(super) pass: fn(&Weak<Database>) -> Result<()>,
}

impl Background {
    /// A function that requests a pass.
    pub(super) fn waker(self, database: &Arc<Database>) -> Box<dyn Fn() + Send + Sync> {
        let (database, requests) = (Arc::downgrade(database), Arc::new(AtomicU64::new(0)));
        Box::new(move || {
            if requests.fetch_add(1, Ordering::AcqRel) == 0 {
                let (database, pending) = (database.clone(), Arc::clone(&requests));
                if std::thread::Builder::new().name(self.thread.into()).spawn(move || self.run(&database, &pending)).is_err() {
                    requests.store(0, Ordering::Release);
                }
            }
        })
    }

    fn run(self, database: &Weak<Database>, requests: &AtomicU64) {
        let mut delay = DELAY;
        loop {
            std::thread::sleep(delay);
            let served = requests.load(Ordering::Acquire);
            match (self.pass)(database) {
                Ok(()) if requests.fetch_sub(served, Ordering::AcqRel) == served => return,
                Ok(()) => delay = DELAY,
                Err(error) => {
                    if delay == DELAY {
                        tracing::warn!(%error, "building {} failed and will be retried", self.product);
                    }
                    delay = MAX_DELAY.min(delay * 2);
                }
            }
        }
    }
}
