//! Heartbeats that omit unchanged orders and reports. Both ends restore them, so a short heartbeat has the same effect as a full one.
//!
//! Full orders have a random ID, which later heartbeats send instead. A leaf that does not know the ID treats the message as a probe, and
//! gets full orders at once. An ID is never used after a failed call, so both ends agree on its last report.

use std::hash::{BuildHasher, RandomState};
use std::mem::take;
use std::sync::Arc;

use super::{CopyReport, Orders, ReferenceState, Report};
use crate::Result;

/// The parts of a report that can be omitted.
type Details = (Vec<CopyReport>, Vec<ReferenceState>);

/// The leader's end of the heartbeats of one leaf.
#[derive(Default)]
pub struct OrderSender(Option<Acknowledged>);

struct Acknowledged {
    id: u64,
    /// The header of the orders, without `processed`.
    key: Orders,
    details: Details,
}

impl OrderSender {
    /// Sends orders with `call`, and returns the full report. `complete` adds the fields that follow from the version in `header`.
    ///
    /// # Errors
    /// Those of `call`.
    pub fn send(
        &mut self,
        header: Orders,
        complete: impl FnOnce(Orders) -> Orders,
        mut call: impl FnMut(Orders) -> Result<Report>,
    ) -> Result<Report> {
        let (processed, key) = (header.processed, Orders { processed: (0, 0), ..header });
        if let Some(Acknowledged { id, details, .. }) = self.0.take().filter(|last| last.key == key) {
            let mut report = call(Orders { id, processed, ..Orders::default() })?;
            if report.orders_id == id {
                if take(&mut report.unchanged) {
                    (report.copies, report.reference) = details;
                }
                return Ok(self.remember(key, report));
            }
        }
        let id = RandomState::new().hash_one(key.version).max(1);
        let report = call(complete(Orders { id, processed, ..key.clone() }))?;
        Ok(if report.orders_id == id { self.remember(key, report) } else { report })
    }

    fn remember(&mut self, key: Orders, report: Report) -> Report {
        self.0 = Some(Acknowledged { id: report.orders_id, key, details: (report.copies.clone(), report.reference.clone()) });
        report
    }
}

/// The leaf's end.
#[derive(Default)]
pub struct OrderReceiver {
    stored: Arc<Orders>,
    /// Of the last report for the stored orders.
    details: Option<Details>,
}

impl OrderReceiver {
    /// The orders that a message stands for. The caller takes `processed` and `timestamp` from the message itself.
    pub fn expand(&mut self, message: &Arc<Orders>) -> Arc<Orders> {
        if message.id != 0 && message.version > 0 {
            *self = OrderReceiver { stored: message.clone(), details: None };
        }
        Arc::clone(if self.has(message) { &self.stored } else { message })
    }

    fn has(&self, orders: &Orders) -> bool {
        orders.id != 0 && orders.id == self.stored.id
    }

    /// The reply to `orders`, without the parts that their sender has.
    pub fn shorten(&mut self, orders: &Orders, mut report: Report) -> Report {
        if self.has(orders) {
            let details = (take(&mut report.copies), take(&mut report.reference));
            (report.orders_id, report.unchanged) = (orders.id, self.details.as_ref() == Some(&details));
            if !report.unchanged {
                (report.copies, report.reference) = self.details.insert(details).clone();
            }
        }
        report
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Failure;

    #[derive(Default)]
    struct Pair {
        sender: OrderSender,
        /// `None`: a leaf of the previous release.
        receiver: Option<OrderReceiver>,
        header: Orders,
        copy: CopyReport,
    }

    impl Pair {
        fn new() -> Pair {
            Pair {
                receiver: Some(OrderReceiver::default()),
                header: Orders { version: 1, ..Orders::default() },
                ..Pair::default()
            }
        }

        /// Checks that a heartbeat acts like a full one. Returns, for each call, whether the orders and the report were short.
        fn beat(&mut self, loses_reply: bool) -> Vec<[bool; 2]> {
            self.header.processed.1 += 1;
            let complete = |header: Orders| Orders { peers: vec![header.version.to_string()], ..header };
            let full =
                Report { copies: vec![self.copy.clone()], reference: vec![ReferenceState::default()], ..Report::default() };
            let stored = self.receiver.as_ref().map(|receiver| receiver.stored.id);
            let is_forgotten = self.sender.0.as_ref().is_some_and(|last| Some(last.id) != stored);
            let (mut calls, mut applied) = (vec![], vec![]);
            let reply = self.sender.send(self.header.clone(), complete, |message| {
                let message = Arc::new(message);
                let (orders, report) = match &mut self.receiver {
                    Some(receiver) => (receiver.expand(&message), receiver.shorten(&message, full.clone())),
                    None => (message.clone(), full.clone()),
                };
                if orders.version > 0 {
                    applied.push(Orders { id: 0, processed: message.processed, ..Orders::clone(&orders) });
                }
                calls.push([message.peers.is_empty(), report.copies.is_empty()]);
                if loses_reply { Err(Failure::cancelled()) } else { Ok(report) }
            });
            // Losing the reply to an unknown ID is the same as losing the request.
            let is_lost = loses_reply && is_forgotten && calls[0][0];
            assert_eq!(applied, Vec::from_iter((!is_lost).then(|| complete(self.header.clone()))));
            assert_eq!(reply.ok().map(|report| Report { orders_id: 0, ..report }), (!loses_reply).then_some(full));
            calls
        }
    }

    #[test]
    fn only_changes_are_sent() {
        let mut pair = Pair::new();
        assert_eq!([pair.beat(false), pair.beat(false)].concat(), [[false, false], [true, true]]);
        pair.copy.term += 1;
        assert_eq!([pair.beat(false), pair.beat(false)].concat(), [[true, false], [true, true]]);
        pair.receiver = None;
        pair.beat(false);
        assert_eq!(pair.beat(false), [[false, false]]);
    }

    #[test]
    fn short_heartbeats_act_like_full_ones_after_any_events() {
        for events in 0..8u32.pow(4) {
            let mut pair = Pair::new();
            pair.beat(false);
            for event in [0, 3, 6, 9].map(|shift| (events >> shift) % 8) {
                match (event, &mut pair.receiver) {
                    (0, _) => pair.header.version += 1,
                    (1, _) => pair.header.fault.push('!'),
                    (2, _) => pair.copy.term ^= 1,
                    (3, receiver) => *receiver = Some(OrderReceiver::default()),
                    (4, receiver) => *receiver = None,
                    // Another leader.
                    (5, Some(receiver)) => drop(receiver.expand(&Arc::new(Orders { id: 7, version: 1, ..Orders::default() }))),
                    _ => drop(pair.beat(event == 6)),
                }
            }
            pair.beat(false);
        }
    }
}
