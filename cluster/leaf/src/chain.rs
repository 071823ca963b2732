//! Fragments that run one after the other in one call, and wait for the rows of other leaves without their coordinator.
//!
//! Small outputs of several fragments go to a leaf in one message, whose acknowledgement is not waited for. No leaf waits for ever: all have
//! the fragments in one order, each sends what it holds before it waits, and a leaf that waits for long, or has rows for its caller, first
//! checks that its own have arrived. The coordinator cancels the other leaves when one fails.

use std::collections::BTreeMap;
use std::time::Duration;

use parking_lot::Mutex;
use stoa_rpc::leaf::{Acknowledgement, Awaited, SmallOutput};
use stoa_rpc::{CHECK_INTERVAL, Failure, Result};

use crate::query::Query;

/// The part of an exchange that a delivery belongs to.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Leg {
    /// To a receiver that counts its senders.
    Awaited,
    /// To a receiver that waits only for a relay.
    Bypass,
    /// To a relay, after the rows that bypass it have arrived.
    ToRelay,
}

/// Outputs by the address of their leaf.
type Outputs = BTreeMap<String, Vec<SmallOutput>>;

#[derive(Default)]
struct Held {
    for_receivers: Outputs,
    has_bypass: bool,
    for_relays: Outputs,
}

/// The small outputs of the fragments of one call.
pub(crate) struct Chain<'a> {
    query: &'a Query,
    held: Mutex<Held>,
    sent: Mutex<Vec<Acknowledgement>>,
}

impl<'a> Chain<'a> {
    pub fn new(query: &'a Query) -> Chain<'a> {
        Chain { query, held: Mutex::default(), sent: Mutex::default() }
    }

    /// Keeps rows for the next message to a leaf.
    pub fn hold(&self, address: &str, output: SmallOutput, leg: Leg) {
        if leg == Leg::Bypass && output.chunk.is_empty() {
            return;
        }
        let mut held = self.held.lock();
        held.has_bypass |= leg == Leg::Bypass;
        let outputs = if leg == Leg::ToRelay { &mut held.for_relays } else { &mut held.for_receivers };
        outputs.entry(address.to_owned()).or_default().push(output);
    }

    /// Sends what it holds.
    pub fn send(&self) -> Result<()> {
        let held = std::mem::take(&mut *self.held.lock());
        self.deliver(held.for_receivers)?;
        if held.has_bypass {
            self.confirm()?;
        }
        self.deliver(held.for_relays)
    }

    fn deliver(&self, outputs: Outputs) -> Result<()> {
        for (address, outputs) in outputs {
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
        if self.query.has_received(awaited, Duration::ZERO) {
            return Ok(());
        }
        self.send()?;
        while !self.query.has_received(awaited, CHECK_INTERVAL) {
            if self.query.is_cancelled() {
                return Err(Failure::cancelled());
            }
            self.confirm()?;
        }
        Ok(())
    }
}
