//! Calls and messages for leases and for comparing copies. Each call has a fallback for leaves that do not implement it.

use capnp::struct_list;
use stoa_schema::leaf_capnp::{leaf, reference_state};

use super::client::holdings;
use super::messages::{read_position, write_position};
use super::{CopyHistory, LeaseRequest, ReferenceCommit, ReferenceState};
use crate::Result;
use crate::messages::read_done;

/// `None` if the leaf does not have the call.
fn implemented<T>(reply: capnp::Result<T>) -> capnp::Result<Option<T>> {
    match reply {
        Err(error) if error.kind == capnp::ErrorKind::Unimplemented => Ok(None),
        reply => reply.map(Some),
    }
}

/// An older leaf makes no promises, so reaching it counts as a grant.
pub(crate) async fn renew_leases(leaf: leaf::Client, requests: Vec<LeaseRequest>) -> Result<Vec<bool>> {
    let mut call = leaf.renew_leases_request();
    write_lease_requests(&requests, call.get());
    let Some(reply) = implemented(call.send().promise.await)? else { return Ok(vec![true; requests.len()]) };
    Ok(reply.get()?.get_granted()?.iter().collect())
}

pub(crate) fn write_lease_requests(requests: &[LeaseRequest], to: leaf::renew_leases_params::Builder<'_>) {
    let mut list = to.init_requests(requests.len() as u32);
    for (i, request) in (0u32..).zip(requests) {
        let mut to = list.reborrow().get(i);
        to.set_database(&request.database);
        to.set_ordinal(request.ordinal);
        to.set_term(request.term);
        to.set_holder(request.holder);
        to.set_release(request.release);
        to.set_in_sync(request.in_sync);
        to.set_origin(request.origin);
        to.set_epoch(request.epoch);
    }
}

pub(crate) fn read_lease_requests(from: leaf::renew_leases_params::Reader<'_>) -> capnp::Result<Vec<LeaseRequest>> {
    let requests = from.get_requests()?.iter().map(|from| {
        Ok(LeaseRequest {
            database: from.get_database()?.to_string()?,
            ordinal: from.get_ordinal(),
            term: from.get_term(),
            holder: from.get_holder(),
            release: from.get_release(),
            in_sync: from.get_in_sync(),
            origin: from.get_origin(),
            epoch: from.get_epoch(),
        })
    });
    requests.collect()
}

pub(crate) async fn copy_history(leaf: leaf::Client, database: String, ordinal: u32) -> Result<CopyHistory> {
    let mut call = leaf.copy_history_request();
    call.get().set_database(&database);
    call.get().set_ordinal(ordinal);
    let Some(reply) = implemented(call.send().promise.await)? else {
        return Ok(holdings(leaf).await?.history(&database, ordinal));
    };
    let from = reply.get()?;
    Ok(CopyHistory {
        position: read_position(from.get_position()?),
        origin: from.get_origin(),
        abandoned: from.get_abandoned(),
        epoch: from.get_epoch(),
    })
}

pub(crate) fn write_history(from: CopyHistory, mut to: leaf::copy_history_results::Builder<'_>) {
    to.set_origin(from.origin);
    to.set_epoch(from.epoch);
    to.set_abandoned(from.abandoned);
    write_position(from.position, to.init_position());
}

pub(crate) async fn reference_states(leaf: leaf::Client) -> Result<Vec<ReferenceState>> {
    let Some(reply) = implemented(leaf.reference_states_request().send().promise.await)? else { return Ok(vec![]) };
    Ok(read_reference_states(reply.get()?.get_states()?)?)
}

pub(crate) async fn follow_reference(leaf: leaf::Client, sources: Vec<ReferenceState>) -> Result<()> {
    let mut call = leaf.follow_reference_request();
    write_reference_states(&sources, call.get().init_sources(sources.len() as u32))?;
    let Some(reply) = implemented(call.send().promise.await)? else { return Ok(()) };
    read_done(reply.get()?.get_result()?)
}

pub(crate) fn read_reference_states(list: struct_list::Reader<'_, reference_state::Owned>) -> capnp::Result<Vec<ReferenceState>> {
    let states = list.iter().map(|from| {
        let gaps: Vec<u64> = from.get_gaps()?.iter().collect();
        let (timestamp, transaction) = (from.get_timestamp(), from.get_transaction());
        Ok(ReferenceState {
            database: from.get_database()?.to_string()?,
            last: ReferenceCommit { timestamp, transaction, version: from.get_commit_version() },
            version: from.get_version(),
            in_doubt: from.get_in_doubt()?.iter().collect(),
            reopened: from.get_reopened(),
            waiting: from.get_waiting(),
            gaps: gaps.as_chunks().0.to_vec(),
        })
    });
    states.collect()
}

pub(crate) fn write_reference_states(
    from: &[ReferenceState],
    mut list: struct_list::Builder<'_, reference_state::Owned>,
) -> capnp::Result<()> {
    for (i, state) in (0u32..).zip(from) {
        let mut to = list.reborrow().get(i);
        to.set_database(&state.database);
        to.set_timestamp(state.last.timestamp);
        to.set_transaction(state.last.transaction);
        to.set_commit_version(state.last.version);
        to.set_version(state.version);
        to.set_in_doubt(&state.in_doubt[..])?;
        to.set_reopened(state.reopened);
        to.set_waiting(state.waiting);
        if !state.gaps.is_empty() {
            to.set_gaps(state.gaps.as_flattened())?;
        }
    }
    Ok(())
}
