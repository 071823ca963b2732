//! Fragments whose rows go to leaves are deferred, and go out with the next one that the coordinator waits for: one call to each leaf, in
//! place of a round trip for each exchange.

use std::collections::{HashMap, HashSet};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

use arrow::array::RecordBatch;
use stoa_exec::{Destination, Fragment, row_bytes};
use stoa_plan::SubplanKind;
use stoa_plan::distribute::{Net, relay_limit};
use stoa_rpc::ipc::{CHUNK_BYTES, RowForm, write_rows};
use stoa_rpc::leaf::{Awaited, FilterMembers, FragmentRequest, MAX_CHAIN, Relay, SmallOutput};

/// Bytes of requests from which on a chain goes out by itself.
const MOST_BYTES: usize = 16 << 20;

/// The deferred fragments of a query.
#[derive(Default)]
pub(super) struct Chain {
    /// For each fragment, the requests for the first so many leaves.
    requests: Vec<Vec<FragmentRequest>>,
    /// The deliveries that make up the rows under a number, of all chains of the query.
    deliveries: HashMap<u32, Vec<Awaited>>,
    /// The numbers of rows that some leaf receives without waiting for them.
    unawaited: HashSet<u32>,
    /// Rows of the coordinator that go out with the next call.
    given: Vec<SmallOutput>,
    /// The leaf that relays the latest exchanges, and their numbers. Exchanges that do not depend on each other share its messages.
    relay: Option<(String, Vec<u32>)>,
    /// How many exchanges have been relayed.
    relayed: u32,
}

impl Chain {
    /// Adds a fragment with the requests for its leaves. `net` is `None` if they cannot relay rows.
    pub fn push(&mut self, fragment: &Fragment, mut requests: Vec<FragmentRequest>, leaves: &[&String], net: Option<Net>) {
        let senders = requests.len() as u32;
        let from = |number, senders| Awaited { number, senders, part_of: None };
        match fragment.destination {
            Destination::Caller | Destination::Client | Destination::Write { .. } => {}
            Destination::Stay(number) => self.expect(number, [from(number, 1)]),
            Destination::SkewedShuffle { number, .. } => self.expect(number, [from(number, senders)]),
            Destination::Leaves(number) | Destination::Shuffle { number, .. } | Destination::Addressed { number, .. } => {
                let is_broadcast = matches!(fragment.destination, Destination::Leaves(_));
                if let Some(max_bytes) =
                    net.filter(|_| senders > 1).and_then(|net| relay_limit(&fragment.query, is_broadcast, net))
                {
                    // The executor counts its numbers up from those of the plan.
                    self.relayed += 1;
                    let direct = u32::MAX - 2 * self.relayed;
                    let address = self.relay_for(number, &requests[0], leaves);
                    let relay = Relay { address, senders, collected: direct + 1, max_bytes, direct };
                    requests.iter_mut().for_each(|request| request.relay = Some(relay.clone()));
                    self.expect(number, [from(number, 1), from(direct, 0)]);
                } else {
                    self.expect(number, [from(number, senders)]);
                }
            }
        }
        match fragment.destination {
            Destination::Addressed { number, extends, .. } => {
                self.expect(number, self.deliveries.get(&extends).cloned().unwrap_or_default());
            }
            Destination::SkewedShuffle { kept_keys: Some(number), .. } => self.expect(number, [from(number, 1)]),
            _ => {}
        }
        self.requests.push(requests);
    }

    /// Counts a delivery of the coordinator to all leaves. Returns whether it has kept the rows for the next call.
    pub fn give(&mut self, number: u32, rows: Option<&SmallOutput>) -> bool {
        let deliveries = self.deliveries.entry(number).or_default();
        let senders = deliveries.pop().map_or(0, |earlier| earlier.senders) + 1;
        deliveries.push(Awaited { number, senders, part_of: None });
        let kept = rows.filter(|_| self.given.len() < MAX_CHAIN);
        self.given.extend(kept.cloned());
        kept.is_some()
    }

    pub fn take_given(&mut self) -> Vec<SmallOutput> {
        std::mem::take(&mut self.given)
    }

    /// Whether a leaf that has run all its fragments receives no more rows, so that it may end the query.
    pub fn is_all_awaited(&self) -> bool {
        self.unawaited.is_empty()
    }

    /// Whether no leaf receives any rows.
    pub fn is_unused(&self) -> bool {
        self.deliveries.is_empty()
    }

    /// Adds deliveries to the rows under a number.
    fn expect(&mut self, number: u32, deliveries: impl IntoIterator<Item = Awaited>) {
        self.unawaited.insert(number);
        let part = |delivery: Awaited| Awaited { part_of: (delivery.number != number).then_some(number), ..delivery };
        self.deliveries.entry(number).or_default().extend(deliveries.into_iter().map(part));
    }

    /// Chooses the relay of an exchange by its plan: different queries spread the load, and a repeated one reuses its connections.
    fn relay_for(&mut self, number: u32, request: &FragmentRequest, leaves: &[&String]) -> String {
        self.relay.take_if(|(_, numbers)| request.awaited.iter().any(|rows| numbers.contains(&rows.number)));
        let (address, numbers) = self.relay.get_or_insert_with(|| {
            let hash = BuildHasherDefault::<DefaultHasher>::default().hash_one(&request.plan);
            (leaves[hash as usize % leaves.len()].clone(), vec![])
        });
        numbers.push(number);
        address.clone()
    }

    pub fn is_empty(&self) -> bool {
        self.requests.is_empty() && self.given.is_empty()
    }

    /// Whether it has to go out before another fragment is added.
    pub fn is_full(&self) -> bool {
        self.requests.len() >= MAX_CHAIN || self.requests.iter().flatten().map(bytes).sum::<usize>() >= MOST_BYTES
    }

    /// The rows of chains that a fragment reads.
    pub fn awaited(&mut self, fragment: &Fragment) -> Vec<Awaited> {
        let mut awaited = vec![];
        for subplan in &fragment.query.subplans {
            let SubplanKind::Received(number) = subplan.kind else { continue };
            awaited.extend(self.deliveries.get(&number).into_iter().flatten().copied());
            if !fragment.once {
                self.unawaited.remove(&number);
            }
        }
        awaited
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

/// Rows as one chunk, if they are few. It takes one call per leaf, where a stream takes three.
pub(super) fn small_output(batches: &[RecordBatch]) -> stoa_rpc::Result<Option<Vec<u8>>> {
    let mut chunks = vec![];
    if batches.iter().map(row_bytes).sum::<usize>() <= CHUNK_BYTES / 4 {
        write_rows(batches, RowForm::Packed, &mut |chunk| {
            chunks.push(chunk);
            Ok(())
        })?;
    }
    Ok(chunks.pop().filter(|_| chunks.is_empty()))
}
