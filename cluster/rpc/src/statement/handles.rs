//! What a caller has on a leaf through one connection: transactions and cached plans.
//!
//! One periodic call lists the open transactions. It renews their locks, keeps the leader from resolving those that are prepared, and ends
//! all others. It comes from the I/O thread, so busy workers cannot delay it.

use std::collections::{BTreeSet, HashSet};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use stoa_replication::internal::Periods;
use stoa_schema::leaf_capnp::leaf;
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};

use crate::connection::LinkState;

/// Transactions that are dropped within this time share a call.
const END_DELAY: Duration = Duration::from_millis(10);
/// Beyond so many plans, all are sent again.
const MAX_SENT_PLANS: usize = 1 << 14;

/// The time between two renewals.
pub(super) fn interval() -> Duration {
    Periods::current().transaction_round().min(Periods::current().lock_lease / 5)
}

/// See the module.
#[derive(Default)]
pub(crate) struct Handles {
    state: Mutex<State>,
    dropped: Notify,
    sent_plans: Mutex<HashSet<(u64, u64)>>,
}

#[derive(Default)]
struct State {
    next: u64,
    open: BTreeSet<u64>,
    is_renewing: bool,
}

impl Handles {
    /// A handle for a transaction, and whether the caller must start [`keep_renewing`].
    pub(super) fn open(&self) -> (u64, bool) {
        let mut state = self.state.lock();
        let handle = state.next;
        state.next += 1;
        state.open.insert(handle);
        (handle, !std::mem::replace(&mut state.is_renewing, true))
    }

    /// `has_ended`: the leaf has already dropped the transaction.
    pub(super) fn close(&self, handle: u64, has_ended: bool) {
        self.state.lock().open.remove(&handle);
        if !has_ended {
            self.dropped.notify_one();
        }
    }

    /// Whether a plan is used for the first time.
    pub(super) fn must_send(&self, plan: (u64, u64)) -> bool {
        let mut sent = self.sent_plans.lock();
        if sent.len() >= MAX_SENT_PLANS {
            sent.clear();
        }
        sent.insert(plan)
    }
}

/// Lists the open transactions until there are none.
pub(super) async fn keep_renewing(leaf: leaf::Client, handles: Arc<Handles>, link: Arc<LinkState>) {
    let mut is_renewing = true;
    while is_renewing && link.stands() {
        if timeout(interval(), handles.dropped.notified()).await.is_ok() {
            sleep(END_DELAY).await;
        }
        let mut request = leaf.renew_transactions_request();
        {
            let mut state = handles.state.lock();
            is_renewing = !state.open.is_empty();
            state.is_renewing = is_renewing;
            request.get().set_next(state.next);
            let mut list = request.get().init_open(state.open.len() as u32);
            (0..).zip(&state.open).for_each(|(at, handle)| list.set(at, *handle));
        }
        // A slow link must not lengthen the interval.
        tokio::task::spawn_local(timeout(Periods::current().lock_lease, request.send().promise));
    }
}
