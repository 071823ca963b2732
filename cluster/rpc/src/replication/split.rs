//! The call and the orders that split partitions.

use std::collections::BTreeMap;

use capnp::struct_list;
use stoa_replication::{Position, SplitOrder, SplitReply, SplitRequest, SplitStep};
use stoa_schema::leaf_capnp::{self as wire, leaf, log_end, orders};

use super::messages::{read_position, write_position};
use crate::Result;
use crate::messages::{newer_call, read_done, write_done};

pub(crate) async fn call(leaf: leaf::Client, from: SplitRequest) -> Result<SplitReply> {
    let mut request = leaf.split_request();
    let mut to = request.get();
    to.set_database(&from.database);
    to.set_attempt(from.attempt);
    to.set_partitions(from.partitions);
    to.set_step(match from.step {
        SplitStep::Prepare => wire::SplitStep::Prepare,
        SplitStep::Drain => wire::SplitStep::Drain,
        SplitStep::Seal => wire::SplitStep::Seal,
        SplitStep::Build => wire::SplitStep::Build,
        SplitStep::Close => wire::SplitStep::Close,
    });
    write_ends(&from.copies, to.init_copies(from.copies.len() as u32));
    let response = request.send().promise.await.map_err(newer_call)?;
    let reply = response.get()?;
    read_done(reply.get_result()?)?;
    Ok(SplitReply { remaining: reply.get_remaining(), sealed: read_ends(reply.get_sealed()?)? })
}

pub(crate) fn read_request(from: leaf::split_params::Reader<'_>) -> capnp::Result<SplitRequest> {
    let step = match from.get_step()? {
        wire::SplitStep::Prepare => SplitStep::Prepare,
        wire::SplitStep::Drain => SplitStep::Drain,
        wire::SplitStep::Seal => SplitStep::Seal,
        wire::SplitStep::Build => SplitStep::Build,
        wire::SplitStep::Close => SplitStep::Close,
    };
    let (database, copies) = (from.get_database()?.to_string()?, read_ends(from.get_copies()?)?);
    Ok(SplitRequest { database, attempt: from.get_attempt(), partitions: from.get_partitions(), step, copies })
}

pub(crate) fn write_reply(reply: Result<SplitReply>, mut to: leaf::split_results::Builder<'_>) {
    if let Ok(reply) = &reply {
        to.set_remaining(reply.remaining);
        write_ends(&reply.sealed, to.reborrow().init_sealed(reply.sealed.len() as u32));
    }
    write_done(reply.map(drop), to.init_result());
}

fn write_ends(ends: &BTreeMap<u32, Position>, mut to: struct_list::Builder<'_, log_end::Owned>) {
    for (index, (ordinal, position)) in (0..).zip(ends) {
        let mut to = to.reborrow().get(index);
        to.set_ordinal(*ordinal);
        write_position(*position, to.init_position());
    }
}

fn read_ends(from: struct_list::Reader<'_, log_end::Owned>) -> capnp::Result<BTreeMap<u32, Position>> {
    from.iter().map(|end| Ok((end.get_ordinal(), read_position(end.get_position()?)))).collect()
}

pub(super) fn write_orders(splits: &[SplitOrder], to: orders::Builder<'_>) {
    if splits.is_empty() {
        return;
    }
    let mut list = to.init_splits(splits.len() as u32);
    for (index, split) in (0..).zip(splits) {
        let mut to = list.reborrow().get(index);
        to.set_attempt(split.attempt);
        to.set_committed(split.committed);
    }
}

pub(super) fn read_orders(from: orders::Reader<'_>) -> capnp::Result<Vec<SplitOrder>> {
    let splits = from.get_splits()?.iter();
    Ok(splits.map(|split| SplitOrder { attempt: split.get_attempt(), committed: split.get_committed() }).collect())
}
