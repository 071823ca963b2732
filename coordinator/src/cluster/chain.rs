//! Fragments whose rows go to leaves are deferred, and go out with the next one that the coordinator waits for: one call to each leaf, in
//! place of a round trip for each exchange.

use std::collections::HashMap;

use stoa_exec::{Destination, Fragment};
use stoa_plan::SubplanKind;
use stoa_rpc::leaf::{Awaited, FilterMembers, FragmentRequest, MAX_CHAIN};

/// Bytes of requests from which on a chain goes out by itself.
const MOST_BYTES: usize = 16 << 20;

/// The deferred fragments of a query.
#[derive(Default)]
pub(super) struct Chain {
    /// For each fragment, the requests for the first so many leaves.
    requests: Vec<Vec<FragmentRequest>>,
    /// How many leaves deliver the rows under a number, of all chains of the query.
    senders: HashMap<u32, u32>,
}

impl Chain {
    /// Adds a fragment with the requests for its leaves.
    pub fn push(&mut self, fragment: &Fragment, requests: Vec<FragmentRequest>) {
        self.senders.extend(match fragment.destination {
            Destination::Caller | Destination::Client | Destination::Write { .. } => None,
            Destination::Stay(number) => Some((number, 1)),
            Destination::Leaves(number) | Destination::Shuffle { number, .. } => Some((number, requests.len() as u32)),
        });
        self.requests.push(requests);
    }

    pub fn is_empty(&self) -> bool {
        self.requests.is_empty()
    }

    /// Whether it has to go out before another fragment is added.
    pub fn is_full(&self) -> bool {
        self.requests.len() >= MAX_CHAIN || self.requests.iter().flatten().map(bytes).sum::<usize>() >= MOST_BYTES
    }

    /// The rows of chains that a fragment reads.
    pub fn awaited(&self, fragment: &Fragment) -> Vec<Awaited> {
        let awaited = fragment.query.subplans.iter().filter_map(|subplan| match subplan.kind {
            SubplanKind::Received(number) => Some(Awaited { number, senders: *self.senders.get(&number)? }),
            _ => None,
        });
        awaited.collect()
    }

    /// Moves the fragments into the requests for leaves, and adds requests for those that have none: how many leaves run each fragment.
    pub fn move_into(&mut self, calls: &mut Vec<FragmentRequest>) -> Vec<usize> {
        let leaves = self.requests.iter().map(Vec::len).collect();
        for requests in self.requests.drain(..) {
            calls.resize_with(calls.len().max(requests.len()), FragmentRequest::default);
            calls.iter_mut().zip(requests).for_each(|(call, request)| call.chain.push(request));
        }
        leaves
    }
}

fn bytes(request: &FragmentRequest) -> usize {
    let filters = request.filters.iter().map(|filter| match &filter.members {
        FilterMembers::All => 0,
        FilterMembers::Bits(words) | FilterMembers::Bloom(words) => size_of_val(&words[..]),
    });
    request.plan.len() + request.files.len() + filters.sum::<usize>()
}
