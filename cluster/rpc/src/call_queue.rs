//! A bounded queue that keeps the order of pipelined calls.
//!
//! Several calls may wait for room at once. When two places become free, a call that has just arrived can get one before an earlier call
//! has been woken for the other. So a call does not send its own item, but the oldest one that waits.

use std::cell::RefCell;
use std::collections::VecDeque;

use tokio::sync::mpsc;

/// The end of the queue that an RPC object writes to.
pub(crate) struct CallQueue<T> {
    queue: mpsc::Sender<T>,
    /// One item for each call that waits, in the order of the calls.
    waiting: RefCell<VecDeque<T>>,
}

impl<T> CallQueue<T> {
    pub fn new(queue: mpsc::Sender<T>) -> CallQueue<T> {
        CallQueue { queue, waiting: RefCell::default() }
    }

    /// Adds an item whose order does not matter, or drops it if there is no room.
    pub fn offer(&self, item: T) {
        let _ = self.queue.try_send(item);
    }

    /// Waits for room. All items are in the queue once all calls have returned.
    pub async fn put(&self, item: T) -> capnp::Result<()> {
        self.waiting.borrow_mut().push_back(item);
        let room = self.queue.reserve().await;
        let oldest = self.waiting.borrow_mut().pop_front();
        let (room, oldest) = room.ok().zip(oldest).ok_or_else(|| capnp::Error::failed("the receiver is closed".into()))?;
        room.send(oldest);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use futures_util::FutureExt;

    use super::*;

    #[test]
    fn a_call_that_finds_room_does_not_overtake_one_that_waits() {
        let (sender, mut queue) = mpsc::channel(2);
        let calls = CallQueue::new(sender);
        let mut take = || [queue.try_recv().unwrap(), queue.try_recv().unwrap()];
        (0..2).for_each(|item| calls.put(item).now_or_never().unwrap().unwrap());
        let mut waits = pin!(calls.put(2));
        assert!(waits.as_mut().now_or_never().is_none());
        assert_eq!(take(), [0, 1]);
        calls.put(3).now_or_never().unwrap().unwrap();
        waits.now_or_never().unwrap().unwrap();
        assert_eq!(take(), [2, 3]);
        drop(queue);
        assert!(calls.put(4).now_or_never().unwrap().is_err());
    }
}
