//! Limits the commands that a port runs at once, so that threads and their allocator caches do not grow with the number of clients.
//!
//! A command that waits for its turn has no thread. A turn ends with its [loan](super::loan), when a command waits for a lock or becomes a large query
//! ([`stoa_scheduler::internal`]), and after [`STALL`] in any case. Commands therefore never wait for each other's locks here.

use std::collections::VecDeque;
use std::num::NonZeroUsize;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::sync::oneshot;

/// Commands wait for disks and other nodes, and commits share syncs, so there are more turns than cores.
const TURNS_PER_CORE: usize = 4;
const MIN_TURNS: usize = 32;
/// The default of MariaDB's `thread_pool_stall_limit`.
const STALL: Duration = Duration::from_millis(500);

pub(super) struct Turns {
    limit: usize,
    stall: Duration,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// The number and the start of each turn, oldest first.
    running: VecDeque<(u64, Instant)>,
    last: u64,
    /// These go first, because other commands may be waiting for their locks.
    in_transaction: VecDeque<Queued>,
    others: VecDeque<Queued>,
}

struct Queued {
    since: Instant,
    turn: oneshot::Sender<Turn>,
}

/// Ends when it is dropped.
pub(super) struct Turn(Arc<Turns>, u64);

impl Drop for Turn {
    fn drop(&mut self) {
        self.0.dispatch(|state| state.running.retain(|(number, _)| *number != self.1));
    }
}

impl Default for Turns {
    fn default() -> Turns {
        let cores = std::thread::available_parallelism().map_or(1, NonZeroUsize::get);
        Turns { limit: MIN_TURNS.max(cores * TURNS_PER_CORE), stall: STALL, state: Mutex::default() }
    }
}

impl Turns {
    /// Waits for a turn.
    pub async fn take(self: &Arc<Self>, in_transaction: bool) -> Option<Turn> {
        let (turn, mut granted) = oneshot::channel();
        let queued = Queued { since: Instant::now(), turn };
        self.dispatch(|state| (if in_transaction { &mut state.in_transaction } else { &mut state.others }).push_back(queued));
        loop {
            match tokio::time::timeout(self.stall / 4, &mut granted).await {
                Ok(turn) => return turn.ok(),
                Err(_) => self.dispatch(|_| ()),
            }
        }
    }

    /// Whether a connection may keep its turn between commands. Some turns stay free, so that idle clients delay nobody.
    pub fn has_spare(&self) -> bool {
        self.state.lock().running.len() <= self.limit * 3 / 4
    }

    /// Changes the state, ends stalled turns and hands out the free ones.
    fn dispatch(self: &Arc<Self>, change: impl FnOnce(&mut State)) {
        let (mut state, now, mut granted) = (self.state.lock(), Instant::now(), Vec::new());
        change(&mut state);
        while state.running.front().is_some_and(|(_, since)| now - *since >= self.stall) {
            state.running.pop_front();
        }
        while state.running.len() < self.limit
            && let Some(Queued { turn, .. }) = state.next(self.stall)
        {
            if !turn.is_closed() {
                let number = state.last + 1;
                state.running.push_back((number, now));
                state.last = number;
                granted.push((turn, number));
            }
        }
        // A turn that finds no receiver is dropped, which takes the lock.
        drop(state);
        granted.into_iter().for_each(|(turn, number)| drop(turn.send(Turn(self.clone(), number))));
    }
}

impl State {
    /// Transactions overtake other commands by at most `lead`.
    fn next(&mut self, lead: Duration) -> Option<Queued> {
        match (self.in_transaction.front(), self.others.front()) {
            (Some(first), Some(other)) if other.since + lead < first.since => self.others.pop_front(),
            (Some(_), _) => self.in_transaction.pop_front(),
            (None, _) => self.others.pop_front(),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use futures_util::FutureExt;

    use super::*;
    use crate::Io;

    fn one_turn(stall: Duration) -> Arc<Turns> {
        Arc::new(Turns { limit: 1, stall, state: Mutex::default() })
    }

    #[test]
    fn transactions_go_first_and_abandoned_commands_take_no_turn() {
        let run = || async {
            let turns = one_turn(Duration::from_secs(3600));
            let first = turns.take(false).await;
            assert!(turns.take(true).now_or_never().is_none());
            let (mut other, mut transaction) = (pin!(turns.take(false)), pin!(turns.take(true)));
            assert!(other.as_mut().now_or_never().is_none() && transaction.as_mut().now_or_never().is_none());
            drop(first);
            let second = transaction.await;
            assert!(second.is_some() && other.as_mut().now_or_never().is_none());
            drop(second);
            Ok(other.await.is_some())
        };
        assert_eq!(Io::start("test-io").unwrap().call(run), Ok(true));
    }

    #[test]
    fn a_stalled_command_loses_its_turn() {
        let run = || async {
            let turns = one_turn(Duration::from_millis(10));
            let _stalled = turns.take(false).await;
            Ok(turns.take(false).await.is_some())
        };
        assert_eq!(Io::start("test-io").unwrap().call(run), Ok(true));
    }
}
