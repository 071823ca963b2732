//! Fragments that run one after the other in one call, and wait for the rows of other leaves without their coordinator.
//!
//! Small outputs of several fragments go to a leaf in one message, whose acknowledgement is not waited for. No leaf waits for ever: all have
//! the fragments in one order, each sends what it holds before it waits, and a leaf that waits for long, or has rows for its caller, first
//! checks that its own have arrived. The coordinator cancels the other leaves when one fails.

use std::collections::BTreeMap;
use std::time::Duration;

use parking_lot::Mutex;
use stoa_rpc::leaf::{Acknowledgement, Awaited, SmallOutput};
use stoa_rpc::{Failure, Result};

use crate::query::Query;

/// How often a fragment that waits for rows checks for failures.
const POLL: Duration = Duration::from_millis(10);

/// The small outputs of the fragments of one call.
pub(crate) struct Chain<'a> {
    query: &'a Query,
    /// By the address of their leaf.
    held: Mutex<BTreeMap<String, Vec<SmallOutput>>>,
    sent: Mutex<Vec<Acknowledgement>>,
}

impl<'a> Chain<'a> {
    pub fn new(query: &'a Query) -> Chain<'a> {
        Chain { query, held: Mutex::default(), sent: Mutex::default() }
    }

    /// Keeps rows for the next message to a leaf.
    pub fn hold(&self, address: &str, output: SmallOutput) {
        self.held.lock().entry(address.to_owned()).or_default().push(output);
    }

    /// Sends what it holds.
    pub fn send(&self) -> Result<()> {
        let held = std::mem::take(&mut *self.held.lock());
        for (address, outputs) in held {
            self.sent.lock().push(self.query.peer(&address)?.deliver(self.query.number(), outputs));
        }
        Ok(())
    }

    /// Waits until all that was sent has arrived.
    pub fn confirm(&self) -> Result<()> {
        self.sent.lock().drain(..).try_for_each(|arrived| arrived())
    }

    /// Waits for the rows of other leaves.
    pub fn wait_for(&self, awaited: &[Awaited]) -> Result<()> {
        self.send()?;
        while !self.query.has_received(awaited, POLL) {
            if self.query.is_cancelled() {
                return Err(Failure::cancelled());
            }
            self.confirm()?;
        }
        Ok(())
    }
}
