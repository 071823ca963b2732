//! Limits the large calls in flight to one leaf.
//!
//! A fast link needs many to hide latency and syncs. On a saturated link each one only lengthens the queue in which heartbeats wait.
//! The window therefore starts small, and grows while calls finish quickly.

use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};

use super::Method;
use super::channel::MAX_CHANNELS;
use super::client::DirectCall;
use crate::Result;
use crate::leaf::client::RemoteLeaf;

const MIN_CALLS: usize = 2;
/// Leaves half of the channels to small calls.
const MAX_CALLS: usize = MAX_CHANNELS / 2;
/// A slower call halves the window, and a longer pause resets it.
const SLOW: Duration = Duration::from_secs(1);
/// Smaller calls do not wait.
const SMALL_BYTES: usize = 64 << 10;

/// Admits calls in the order of their arrival.
#[derive(Default)]
pub(crate) struct BulkWindow {
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Default)]
struct State {
    arrived: usize,
    ended: usize,
    /// The size of the window beyond [`MIN_CALLS`].
    extra: usize,
    last_end: Option<Instant>,
}

impl BulkWindow {
    fn run<T>(&self, call: impl FnOnce() -> T) -> T {
        let mut state = self.state.lock();
        if state.last_end.is_some_and(|end| end.elapsed() > SLOW) {
            state.extra = 0;
        }
        state.arrived += 1;
        let turn = state.arrived;
        self.changed.wait_while(&mut state, |state| turn > state.ended + MIN_CALLS + state.extra);
        drop(state);
        let (began, outcome) = (Instant::now(), call());
        let mut state = self.state.lock();
        state.extra = if began.elapsed() > SLOW { state.extra / 2 } else { (state.extra + 1).min(MAX_CALLS - MIN_CALLS) };
        (state.ended, state.last_end) = (state.ended + 1, Some(Instant::now()));
        self.changed.notify_all();
        outcome
    }
}

impl RemoteLeaf {
    /// Makes a call with about `bytes` of data and an empty reply. The request is encoded when its turn has come.
    pub fn call_bulk(&self, method: Method, bytes: usize, encode: impl FnOnce() -> Result<Vec<u8>>) -> Result<()> {
        let call = || {
            if !self.open.link.stands() {
                return Err(self.open.link.explain("it", crate::io::gone()));
            }
            DirectCall::start(self, method, encode()?).wait(None).map(drop)
        };
        if bytes < SMALL_BYTES { call() } else { self.open.window.run(call) }
    }
}
