//! Waits for the locks that the leaves have refused.

use std::task::{Poll, ready};
use std::time::{Duration, Instant};

use stoa_columnstore::LockWait;
use stoa_columnstore::internal::{Resolution, deadlock_error};
use stoa_engine::internal::lock_timeout;
use stoa_engine::{LockWaiter, Result};
use stoa_exec::CancelToken;
use stoa_rpc::internal::{Output, Step};
use stoa_rpc::leaf::LockRequest;
use stoa_rpc::replication::FeatureLevel;

use super::participants::{Purpose, on_each};
use super::{ClusterTransaction, Participants};
use crate::cluster::deadlocks::wait_for_graph;
use crate::cluster::fragments::at;

/// Bounds the time for which a grant goes unnoticed if an older leaf does not block.
const MAX_POLL_INTERVAL: Duration = Duration::from_millis(100);

impl ClusterTransaction {
    /// The leaves to wait on. Locks are tried on all leaves at once, so after a conflict the statement gives up those on later leaves than
    /// the first that refused. Waiters then hold locks in the order of the leaves, and do not deadlock.
    fn order_locks(&self) -> Result<Vec<String>> {
        let own = &self.participants;
        let Some(first) = own.conflict.lock().take() else { return Ok(own.current()) };
        // The earlier leaves learn that the statement was undone. Table locks stay, or a statement that keeps restarting would starve.
        let releases = |leaf: &String| *leaf > first && !self.has_table_locks;
        let steps = |leaf: &String| Vec::from_iter(releases(leaf).then_some(Step::Lock(LockRequest::ReleaseUnused)));
        let calls = own.current().iter().filter(|leaf| **leaf != first).map(|leaf| (leaf.clone(), steps(leaf))).collect();
        own.run(&calls, Purpose::Control)?;
        Ok(if self.has_table_locks { own.current() } else { vec![first] })
    }

    /// Waits on one leaf at a time, which replies at the grant or the timeout.
    pub(super) fn acquire_locks(&self, timeout: Duration, cancel: &CancelToken) -> Result<()> {
        let (own, leaves) = (&self.participants, self.order_locks()?);
        if self.shared.admin.catalog().feature_level < FeatureLevel::V2 {
            return own.acquire(timeout, cancel);
        }
        let (began, wait) =
            (Instant::now(), self.shared.transactions.deadlocks.register(own.number, &own.database, &self.shared)?);
        for address in leaves {
            let leaf = own.join(&address, Purpose::Control)?;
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
            let wait = on_each([address], &[Step::Lock(LockRequest::Wait { millis: time.as_millis() as u32, preempt })]);
            if matches!(&self.run(&wait, Purpose::Control)?[..], [Output::Locked(reply)] if reply.waiting) {
                // A leaf with many waiters replies at once.
                std::thread::sleep(time.min(MAX_POLL_INTERVAL).saturating_sub(began.elapsed()));
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn graph(&self) -> Vec<LockWait> {
        wait_for_graph(&self.admin, &self.pool, &self.database)
    }
}
