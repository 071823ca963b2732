//! Waits for the locks that the leaves have refused.

use std::task::{Poll, ready};
use std::time::{Duration, Instant};

use stoa_columnstore::LockWait;
use stoa_columnstore::internal::{Resolution, deadlock_error};
use stoa_engine::internal::lock_timeout;
use stoa_engine::{LockWaiter, Result};
use stoa_exec::CancelToken;
use stoa_rpc::leaf::LockRequest;
use stoa_rpc::replication::FeatureLevel;

use super::{ClusterTransaction, Participants};
use crate::cluster::deadlocks::wait_for_graph;
use crate::cluster::fragments::at;

/// Bounds the time for which a grant goes unnoticed if an older leaf does not block.
const MAX_POLL_INTERVAL: Duration = Duration::from_millis(100);

impl ClusterTransaction {
    /// Waits on one leaf at a time, which replies at the grant or the timeout.
    pub(super) fn acquire_locks(&self, timeout: Duration, cancel: &CancelToken) -> Result<()> {
        let own = &self.participants;
        if self.shared.admin.catalog().feature_level < FeatureLevel::V2 {
            return own.acquire(timeout, cancel);
        }
        let (began, wait) = (Instant::now(), self.shared.transactions.deadlocks.register(own.number, &own.database, &own.pool)?);
        for address in own.current() {
            let leaf = own.leaf(&address)?;
            let start = |preempt| leaf.clone().acquire_locks(timeout.saturating_sub(began.elapsed()), preempt);
            let mut pending = start(None);
            let granted = cancel.wait(Duration::MAX, |waker| -> Poll<Result<bool>> {
                match wait.take_resolution(waker) {
                    Some(Resolution::Abort) => return Poll::Ready(Err(deadlock_error().into())),
                    Some(Resolution::Preempt(holder)) => pending = start(Some(holder)),
                    None => {}
                }
                Poll::Ready(Ok(ready!(pending(waker)).map_err(|failure| at(&address, failure))?))
            })?;
            if granted.transpose()? != Some(true) {
                return Err(lock_timeout(timeout));
            }
        }
        Ok(())
    }
}

/// Below feature level 2, leaves do not report grants and deadlocks by themselves.
impl LockWaiter for Participants {
    const FIRST_INTERVAL: Duration = Duration::from_millis(30);

    fn id(&self) -> u64 {
        self.number
    }

    fn wait(&self, time: Duration, preempt: Option<u64>) -> Result<bool> {
        let began = Instant::now();
        for address in self.current() {
            if self.request(&address, LockRequest::Wait { millis: time.as_millis() as u32, preempt })?.waiting {
                // A leaf with many waiters replies at once.
                std::thread::sleep(time.min(MAX_POLL_INTERVAL).saturating_sub(began.elapsed()));
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn graph(&self) -> Vec<LockWait> {
        wait_for_graph(&self.pool, &self.database)
    }
}
