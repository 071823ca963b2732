//! The direct call that carries the records of commits to the copies on another leaf.

use std::sync::Arc;
use std::time::Duration;

use stoa_schema::leaf_capnp::{appended, appends, record};

use super::Position;
use super::messages::{read_stands, write_stands};
use crate::Result;
use crate::direct::client::DirectCall;
use crate::direct::{Method, decode, encode};
use crate::leaf::LeafService;
use crate::leaf::client::RemoteLeaf;

/// Whole records that continue the log of a copy, and add no segments.
pub struct Append<'a> {
    /// The database.
    pub database: &'a str,
    /// The partition.
    pub ordinal: u32,
    /// See [`super::FedCopy::feeder`].
    pub feeder: u64,
    /// The LSN, term and body of each.
    pub records: Vec<(u64, u64, Arc<[u8]>)>,
}

/// The prepares that other leaves log at the same time as the sender's. It affects only when the receiver syncs.
#[derive(Clone, Copy, Default)]
pub struct ConcurrentPrepares<'a> {
    /// Their transaction.
    pub transaction: u64,
    /// Their partitions.
    pub ordinals: &'a [u32],
}

/// An open connection for the direct calls of commits.
pub struct CommitLink(pub(crate) RemoteLeaf);

impl CommitLink {
    /// Sends records.
    ///
    /// # Errors
    /// If they exceed the size of a message.
    pub fn append(&self, copies: &[Append<'_>], others: ConcurrentPrepares<'_>) -> Result<AppendCall> {
        let message = encode::<appends::Owned>(|mut to| {
            to.set_transaction(others.transaction);
            to.set_elsewhere(others.ordinals)?;
            let mut list = to.init_copies(copies.len() as u32);
            for (index, copy) in (0u32..).zip(copies) {
                let mut to = list.reborrow().get(index);
                to.set_database(copy.database);
                to.set_ordinal(copy.ordinal);
                to.set_feeder(copy.feeder);
                let mut records = to.init_records(copy.records.len() as u32);
                for (index, (lsn, term, body)) in (0u32..).zip(&copy.records) {
                    let mut to = records.reborrow().get(index);
                    to.set_lsn(*lsn);
                    to.set_term(*term);
                    to.set_body(body);
                }
            }
            Ok(())
        })?;
        Ok(AppendCall(DirectCall::start(&self.0, Method::APPEND, message)))
    }
}

/// Records on their way to a leaf.
pub struct AppendCall(DirectCall);

impl AppendCall {
    /// The new position of each copy, if the reply arrives in time. After `None` the caller may wait again.
    pub fn wait_for(&mut self, limit: Duration) -> Option<Result<Vec<Result<Position>>>> {
        let read = |reply: Vec<u8>| {
            decode::<appended::Owned, _>(&reply, |from| Ok(from.get_copies()?.iter().map(read_stands).collect()))
        };
        self.0.wait_for(limit).map(|reply| reply.and_then(read))
    }
}

pub(crate) fn serve(service: &dyn LeafService, message: &[u8]) -> Result<Vec<u8>> {
    let positions = decode::<appends::Owned, _>(message, |from| {
        let ordinals: Vec<u32> = from.get_elsewhere()?.iter().collect();
        let others = ConcurrentPrepares { transaction: from.get_transaction(), ordinals: &ordinals };
        Ok(service.append(from.get_copies()?.iter().map(read_append).collect::<capnp::Result<_>>()?, others))
    })?;
    encode::<appended::Owned>(|to| {
        let mut list = to.init_copies(positions.len() as u32);
        (0u32..).zip(positions).for_each(|(index, position)| write_stands(position, list.reborrow().get(index)));
        Ok(())
    })
}

fn read_append(from: appends::append::Reader<'_>) -> capnp::Result<Append<'_>> {
    let read = |from: record::Reader<'_>| Ok((from.get_lsn(), from.get_term(), Arc::<[u8]>::from(from.get_body()?)));
    let records = from.get_records()?.iter().map(read).collect::<capnp::Result<_>>()?;
    Ok(Append { database: from.get_database()?.to_str()?, ordinal: from.get_ordinal(), feeder: from.get_feeder(), records })
}
