//! What each coordinator does for a [hand-over](super::hand_over): it pauses new transactions, and remembers the leaf that stops.
//!
//! All of it expires, so a leader that fails meanwhile leaves nothing behind.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};
use stoa_catalog::{Catalog, NodeId};
use stoa_rpc::internal::Departure;

/// How long new transactions wait for one that is open.
const SHORT_TRANSACTION: Duration = Duration::from_secs(2);
/// A pause that the leader does not end lasts this long.
const MAX_PAUSE: Duration = Duration::from_secs(5);
pub(super) const POLL: Duration = Duration::from_millis(5);

#[derive(Default)]
pub(crate) struct Departures {
    state: Mutex<State>,
    resumed: Condvar,
    /// Held by the leader while it moves the roles of a leaf.
    pub(super) moving: Mutex<()>,
}

#[derive(Default)]
struct State {
    next: u64,
    /// When the open transactions began, by ascending number.
    open: BTreeMap<u64, Instant>,
    paused_until: Option<Instant>,
    leaves: BTreeMap<NodeId, Stopping>,
}

struct Stopping {
    incarnation: u64,
    until: Instant,
    /// The catalog version that took it offline, once that is known.
    left: Option<u64>,
}

/// An open transaction of a client.
pub(crate) struct Ticket(Arc<Departures>, u64);

impl Drop for Ticket {
    fn drop(&mut self) {
        self.0.state.lock().open.remove(&self.1);
    }
}

impl Departures {
    /// Waits for the end of a pause. It must precede the transaction's reading of the catalog.
    pub fn enter(self: &Arc<Self>) -> Ticket {
        let mut state = self.state.lock();
        while let Some(until) = state.paused_until.filter(|until| Instant::now() < *until) {
            self.resumed.wait_until(&mut state, until);
        }
        let number = state.next;
        state.next += 1;
        state.open.insert(number, Instant::now());
        Ticket(self.clone(), number)
    }

    /// Whether this process of a leaf is about to end, and must not rejoin.
    pub fn is_stopping(&self, leaf: NodeId, incarnation: u64) -> bool {
        self.state.lock().leaves.get(&leaf).is_some_and(|stopping| stopping.incarnation == incarnation)
    }

    /// Whether an offline leaf has handed over, and may still finish its queries.
    pub fn is_finishing(&self, catalog: &Catalog, address: &str) -> bool {
        let Some((id, leaf)) = catalog.leaf(address).filter(|(id, _)| !catalog.is_online(*id)) else { return false };
        let is_current = |known: &mut Stopping| Instant::now() < known.until && *known.left.get_or_insert(leaf.left) == leaf.left;
        self.state.lock().leaves.get_mut(&id).is_some_and(is_current)
    }

    pub(super) fn note(&self, Departure { leaf, incarnation, limit }: Departure) {
        self.state.lock().leaves.insert(NodeId(leaf), Stopping { incarnation, until: Instant::now() + limit, left: None });
    }

    /// Waits for the transactions that are open now.
    pub(super) fn settle(&self, limit: Duration) {
        let next = self.state.lock().next;
        self.wait_while(limit, |state| state.open.first_key_value().is_some_and(|(oldest, _)| *oldest < next));
    }

    /// Holds new transactions back, and waits for the short ones.
    pub(super) fn pause(&self, limit: Duration) {
        self.state.lock().paused_until = Some(Instant::now() + MAX_PAUSE);
        let is_busy = |state: &State| state.open.last_key_value().is_some_and(|(_, began)| began.elapsed() < SHORT_TRANSACTION);
        self.wait_while(limit.min(SHORT_TRANSACTION), is_busy);
    }

    pub(super) fn resume(&self) {
        self.state.lock().paused_until = None;
        self.resumed.notify_all();
    }

    fn wait_while(&self, limit: Duration, is_busy: impl Fn(&State) -> bool) {
        let began = Instant::now();
        while is_busy(&self.state.lock()) && began.elapsed() < limit {
            std::thread::sleep(POLL);
        }
    }
}
