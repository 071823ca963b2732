//! Where the rows of a fragment go: to its caller, to all leaves, or each to the leaf that its keys belong to.

pub(crate) mod relay;

use std::sync::Arc;

use arrow::array::RecordBatch;
use stoa_rpc::ipc::{RowForm, write_rows};
use stoa_rpc::leaf::{Delivery, FragmentRequest, Routing, RowDestination, SmallOutput};
use stoa_rpc::{ChunkSink, Failure, Result};

use self::relay::Relayed;
use crate::chain::{Chain, Leg};
use crate::outbox::{Outbox, Receiver};
use crate::query::Query;
use crate::received::Incoming;
use crate::routes::{Routes, Sampling, malformed};
use crate::steps::map_steps;
use crate::write::WriteSink;

/// Batches are split together until they have this many rows per leaf, because each part has a fixed cost.
const ROWS_PER_PART: usize = 512;
/// Batches that each worker splits before their rows are sent.
const SPLIT: usize = 64;
/// Bytes up to which the only chunk for a leaf goes there together with those of other fragments.
const SMALL_OUTPUT: usize = 256 << 10;

/// Takes the rows of a fragment.
pub(crate) struct Destination<'a> {
    query: &'a Query,
    kind: Kind<'a>,
}

enum Kind<'a> {
    Write(WriteSink<'a>),
    /// A caller that hands rows on as they come, their form, and the bytes that it got.
    Stream(&'a mut dyn ChunkSink, RowForm, u64),
    /// All rows go to this leaf, if it is among the receivers, and to the first receiver of the outbox, if there are others.
    Copies(Option<Incoming>, Option<Outbox<'a>>),
    /// The outbox has a receiver for each place of the routes; the one at `here` stands for this leaf.
    Shuffle {
        routes: Routes,
        here: Option<usize>,
        own: Incoming,
        outbox: Outbox<'a>,
        kept_keys: Option<Box<Incoming>>,
    },
    Relayed(Box<Relayed<'a>>),
}

/// The chain that takes small outputs, if the fragment is in one.
type InChain<'a> = Option<(&'a Chain<'a>, Leg)>;

impl<'a> Kind<'a> {
    /// Delivers to the receivers of a fragment, under the number of its destination or under `renumbered`.
    fn exchange(
        query: &'a Arc<Query>,
        fragment: &FragmentRequest,
        renumbered: Option<u32>,
        chain: InChain<'a>,
    ) -> Result<Kind<'a>> {
        match &fragment.destination {
            RowDestination::Leaves { number, addresses } => {
                Ok(Kind::copies(query, renumbered.unwrap_or(*number), addresses, chain))
            }
            RowDestination::Shuffle { number, keys, addresses, owners } => {
                let (number, here) = (renumbered.unwrap_or(*number), addresses.iter().position(|address| query.is_here(address)));
                let sampling = if query.context().settings.always_shuffle { Sampling::FORCED } else { Sampling::DEFAULT };
                let receivers = addresses.iter().map(|address| Receiver::Leaves(vec![way(query, number, address, chain)]));
                let kept_keys = if let Routing::Skewed { kept_keys, .. } = fragment.routing { kept_keys } else { None };
                Ok(Kind::Shuffle {
                    routes: Routes::new(keys, owners, addresses.len())?.with_routing(fragment.routing, here, sampling)?,
                    here,
                    own: Incoming::new(query.clone(), number),
                    outbox: Outbox::new(query.workers(), receivers.collect()),
                    kept_keys: kept_keys.map(|number| Box::new(Incoming::new(query.clone(), number))),
                })
            }
            _ => Err(malformed("its rows do not go to leaves")),
        }
    }

    fn copies(query: &'a Arc<Query>, number: u32, addresses: &[String], chain: InChain<'a>) -> Kind<'a> {
        let others = addresses.iter().filter(|address| !query.is_here(address));
        let others: Vec<_> = others.map(|address| way(query, number, address, chain)).collect();
        let own = (others.len() < addresses.len()).then(|| Incoming::new(query.clone(), number));
        Kind::Copies(own, (!others.is_empty()).then(|| Outbox::new(query.workers(), vec![Receiver::Leaves(others)])))
    }
}

fn way<'a>(query: &'a Query, number: u32, address: &str, chain: InChain<'a>) -> Box<dyn Delivery + 'a> {
    let chain = chain.filter(|_| !query.is_here(address));
    Box::new(Way { query, number, address: address.to_owned(), chain, first: vec![], open: None })
}

impl<'a> Destination<'a> {
    /// That of a fragment, which may be one of a chain.
    pub fn new(
        query: &'a Arc<Query>,
        fragment: &FragmentRequest,
        caller: &'a mut dyn ChunkSink,
        chain: Option<&'a Chain<'a>>,
    ) -> Result<Destination<'a>> {
        let outbox = |receivers| Outbox::new(query.workers(), receivers);
        let form = if fragment.packed { RowForm::Packed } else { RowForm::Codes };
        let kind = match &fragment.destination {
            RowDestination::Write { write, step } => Kind::Write(WriteSink::new(query, *write, *step)?),
            RowDestination::Caller if fragment.codes => Kind::Copies(None, Some(outbox(vec![Receiver::Caller(caller, form)]))),
            RowDestination::Caller => Kind::Stream(caller, form, 0),
            RowDestination::Leaves { .. } | RowDestination::Shuffle { .. } => match fragment.relay.as_ref().zip(chain) {
                Some((relay, chain)) => Kind::Relayed(Box::new(Relayed::new(query, fragment, relay, chain)?)),
                None => Kind::exchange(query, fragment, None, chain.map(|chain| (chain, Leg::Awaited)))?,
            },
        };
        Ok(Destination { query, kind })
    }

    /// As [`WriteSink::take_casts`], if the rows go to a write operator.
    pub fn take_casts(&mut self, fragment: &mut stoa_plan::Query) -> Result<()> {
        if let Kind::Write(sink) = &mut self.kind { sink.take_casts(fragment) } else { Ok(()) }
    }

    /// Whether strings may come as codes of dictionaries.
    pub fn takes_codes(&self) -> bool {
        !matches!(self.kind, Kind::Stream(..) | Kind::Write(_))
    }

    pub fn take(&mut self, batches: &[RecordBatch]) -> Result<()> {
        let workers = self.query.workers();
        let check = || if self.query.is_cancelled() { Err(Failure::cancelled()) } else { Ok(()) };
        let mut pieces = batches.chunks(SPLIT * workers.threads());
        match &mut self.kind {
            Kind::Write(sink) => sink.take(batches),
            Kind::Stream(caller, form, sent) => write_rows(batches, *form, &mut |chunk| {
                check()?;
                *sent += chunk.len() as u64;
                caller.write(chunk)
            }),
            Kind::Copies(own, outbox) => {
                own.iter_mut().try_for_each(|own| own.take(batches))?;
                let Some(outbox) = outbox else { return Ok(()) };
                pieces.try_for_each(|piece| check().and_then(|()| outbox.put(0, piece)))?;
                outbox.send()
            }
            Kind::Relayed(relayed) => relayed.take(batches),
            Kind::Shuffle { routes, here, own, outbox, .. } => {
                for piece in pieces {
                    check()?;
                    let groups = groups_of(piece, ROWS_PER_PART * routes.leaves());
                    let split: Result<Vec<_>> = match groups[..] {
                        [only] => routes.split(only).map(|parts| vec![parts]),
                        _ => map_steps(workers, groups, |group| routes.split(group)),
                    };
                    for (leaf, rows) in split?.iter().flat_map(|parts| parts.chunks(1).enumerate()) {
                        if *here == Some(leaf) { own.take(rows)? } else { outbox.put(leaf, rows)? }
                    }
                }
                outbox.send()
            }
        }
    }

    /// Waits until all rows have arrived: the bytes that went out.
    pub fn finish(self) -> Result<u64> {
        let (own, outbox) = match self.kind {
            Kind::Write(sink) => return sink.finish(),
            Kind::Stream(.., sent) => return Ok(sent),
            Kind::Copies(own, outbox) => (own, outbox),
            Kind::Relayed(relayed) => return relayed.finish(),
            Kind::Shuffle { routes, own, outbox, kept_keys, .. } => {
                if let Some(mut kept_keys) = kept_keys {
                    kept_keys.take(&routes.kept_keys()?)?;
                    kept_keys.finish()?;
                }
                (Some(own), Some(outbox))
            }
        };
        own.into_iter().try_for_each(|mut own| own.finish())?;
        outbox.map_or(Ok(0), Outbox::finish)
    }
}

/// Consecutive batches with at least so many rows, and the rest.
fn groups_of(batches: &[RecordBatch], rows: usize) -> Vec<&[RecordBatch]> {
    let mut pending = 0;
    let is_last = |batch: &RecordBatch| {
        pending = if pending >= rows { 0 } else { pending } + batch.num_rows();
        pending >= rows
    };
    batches.split_inclusive(is_last).collect()
}

/// The way to a query on another leaf. It is opened with the first rows that no chain takes: many a fragment has few or none for it.
struct Way<'a> {
    query: &'a Query,
    number: u32,
    address: String,
    chain: InChain<'a>,
    /// A small chunk, which the chain gets unless another one follows.
    first: Vec<u8>,
    open: Option<Box<dyn Delivery>>,
}

impl Way<'_> {
    fn open(&mut self) -> Result<&mut Box<dyn Delivery>> {
        match &mut self.open {
            Some(open) => Ok(open),
            none => Ok(none.insert(self.query.delivery(&self.address, self.number)?)),
        }
    }
}

impl ChunkSink for Way<'_> {
    fn write(&mut self, chunk: Vec<u8>) -> Result<()> {
        if self.chain.is_some() && self.open.is_none() && self.first.is_empty() && chunk.len() <= SMALL_OUTPUT {
            self.first = chunk;
            return Ok(());
        }
        let chunks = [std::mem::take(&mut self.first), chunk];
        chunks.into_iter().filter(|chunk| !chunk.is_empty()).try_for_each(|chunk| self.open()?.write(chunk))
    }
}

impl Delivery for Way<'_> {
    fn form(&mut self) -> Result<RowForm> {
        // All leaves that run chains read packed rows.
        if self.chain.is_some() { Ok(RowForm::Packed) } else { self.open()?.form() }
    }

    fn close(&mut self) {
        self.open.iter_mut().for_each(|open| open.close());
    }

    fn finish(&mut self) -> Result<()> {
        match (&mut self.open, self.chain) {
            (Some(open), _) => open.finish()?,
            (None, Some((chain, leg))) => {
                chain.hold(&self.address, SmallOutput { number: self.number, chunk: std::mem::take(&mut self.first) }, leg);
            }
            (None, None) => {}
        }
        Ok(())
    }
}
