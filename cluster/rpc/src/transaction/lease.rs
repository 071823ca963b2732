//! The lease on the locks of a transaction's RPC object. A coordinator that hangs keeps its connections open, and must not block other writers.
//!
//! The lease begins with the first `lock` call that may take a lock. A `lock` call without a request renews it. Both sides run on their I/O threads, so
//! busy workers cannot make it expire.

use std::cell::Cell;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use stoa_replication::internal::Periods;
use stoa_schema::leaf_capnp::transaction;
use tokio::task::{JoinHandle, spawn_local};

use super::LeafTransaction;
use super::locks::LockRequest;
use crate::io::urgent;
use crate::{Failure, FailureKind, Result};

/// Intervals are counted, so that a pause of the leaf itself counts as one.
const MAX_SILENT_INTERVALS: u32 = 5;

fn interval() -> Duration {
    Periods::current().lock_lease / MAX_SILENT_INTERVALS
}

pub(crate) fn expired() -> Failure {
    Failure::new(FailureKind::Retryable, "the transaction lost its locks because its coordinator did not respond")
}

/// Renews a lease until the future is dropped or the connection fails.
pub(super) async fn keep_renewing(transaction: transaction::Client) -> Result<()> {
    loop {
        tokio::time::sleep(interval()).await;
        transaction.lock_request().send().promise.await?;
    }
}

/// The leaf's side of a lease.
pub(super) struct Lease {
    silent_intervals: Rc<Cell<u32>>,
    timer: JoinHandle<()>,
}

impl Lease {
    pub fn start(transaction: &Arc<dyn LeafTransaction>) -> Lease {
        let silent_intervals = Rc::new(Cell::new(0));
        let (silent, transaction) = (silent_intervals.clone(), Arc::downgrade(transaction));
        let timer = spawn_local(async move {
            while silent.get() < MAX_SILENT_INTERVALS {
                tokio::time::sleep(interval()).await;
                silent.set(silent.get() + 1);
            }
            if let Some(transaction) = transaction.upgrade() {
                let _ = urgent(move || transaction.lock(LockRequest::Release(0))).await;
            }
        });
        Lease { silent_intervals, timer }
    }

    /// Fails once the lease has expired.
    pub fn renew(&self) -> Result<()> {
        if self.silent_intervals.get() >= MAX_SILENT_INTERVALS {
            return Err(expired());
        }
        self.silent_intervals.set(0);
        Ok(())
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        self.timer.abort();
    }
}
