//! Small exchanges go through one leaf, which takes two messages per leaf instead of one per pair of leaves.
//!
//! Receivers wait only for the relay. A sender with too many rows delivers them directly, and reports to the relay once they have
//! arrived. The relay's delivery therefore implies that the exchange is complete.

use std::sync::Arc;

use arrow::array::{AsArray, RecordBatch};
use stoa_exec::batch::codes::to_send;
use stoa_exec::row_bytes;
use stoa_rpc::Result;
use stoa_rpc::leaf::{Awaited, FragmentRequest, Relay};

use super::{Destination, Kind};
use crate::chain::{Chain, Leg};
use crate::query::Query;

/// The output of a fragment, which is buffered until its size decides its route.
pub(super) struct Relayed<'a> {
    buffered: Vec<RecordBatch>,
    /// The bytes that may still be buffered; `None`: the output goes directly.
    room: Option<usize>,
    direct: Destination<'a>,
    relay: Destination<'a>,
}

impl<'a> Relayed<'a> {
    pub fn new(query: &'a Arc<Query>, fragment: &FragmentRequest, relay: &Relay, chain: &'a Chain<'a>) -> Result<Relayed<'a>> {
        let direct = Kind::exchange(query, fragment, Some(relay.direct), Some((chain, Leg::Bypass)))?;
        let to_relay = Kind::copies(query, relay.collected, std::slice::from_ref(&relay.address), Some((chain, Leg::ToRelay)));
        Ok(Relayed {
            buffered: vec![],
            room: Some(relay.max_bytes as usize),
            direct: Destination { query, kind: direct },
            relay: Destination { query, kind: to_relay },
        })
    }

    pub fn take(&mut self, batches: &[RecordBatch]) -> Result<()> {
        for batch in batches.iter().filter(|batch| batch.num_rows() > 0) {
            self.room = match self.room.filter(|room| row_bytes(batch) <= *room) {
                Some(room) => room.checked_sub(relayed_bytes(batch)?.max(1)),
                None => None,
            };
            self.buffered.push(batch.clone());
        }
        if self.room.is_none() { self.direct.take(&std::mem::take(&mut self.buffered)) } else { Ok(()) }
    }

    /// Returns the bytes that went out.
    pub fn finish(mut self) -> Result<u64> {
        let direct = if self.room.is_none() { self.direct.finish()? } else { 0 };
        self.relay.take(&self.buffered)?;
        Ok(direct + self.relay.finish()?)
    }
}

/// The size of rows on the relay. Dictionary codes count with the long strings that they stand for, but without views.
fn relayed_bytes(batch: &RecordBatch) -> Result<usize> {
    let coded = batch.columns().iter().filter(|column| column.as_any_dictionary_opt().is_some()).count();
    Ok(row_bytes(&to_send(batch, false)?).saturating_sub(coded * batch.num_rows() * (size_of::<u128>() - size_of::<u32>())))
}

/// Collects and delivers the outputs of those fragments whose relay is this leaf. They must have run here.
pub(crate) fn forward(query: &Arc<Query>, fragments: &[FragmentRequest], chain: &Chain<'_>) -> Result<()> {
    chain.send()?;
    for fragment in fragments {
        let Some(relay) = fragment.relay.as_ref().filter(|relay| query.is_here(&relay.address)) else { continue };
        chain.wait_for(&[Awaited { number: relay.collected, senders: relay.senders, part_of: None }])?;
        let mut to = Destination { query, kind: Kind::exchange(query, fragment, None, Some((chain, Leg::Awaited)))? };
        let mut batches = vec![];
        for rows in query.rows(relay.collected)? {
            batches.append(&mut rows.load()?);
        }
        to.take(&batches)?;
        metrics::counter!("stoa_sent_bytes_total").increment(to.finish()?);
    }
    chain.send()
}
