//! Both ends of [`LeafService::drop_ticket`] and [`LeafService::change_with_ticket`].

use stoa_schema::internal::statement_capnp::{drop_ticket, drop_ticket_request, ticketed_change};

use super::client::RemoteLeaf;
use super::messages::{read_change, write_change};
use super::{Change, LeafService};
use crate::Result;
use crate::direct::client::DirectCall;
use crate::direct::{Method, decode, encode};

pub(super) fn request(leaf: &RemoteLeaf, term: u64) -> Result<u64> {
    let message = encode::<drop_ticket_request::Owned>(|mut to| {
        to.set_term(term);
        Ok(())
    })?;
    let reply = DirectCall::start(leaf, Method::DROP_TICKET, message).wait(None)?;
    decode::<drop_ticket::Owned, _>(&reply, |from| Ok(from.get_number()))
}

pub(crate) fn serve_request(leaf: &dyn LeafService, message: &[u8]) -> Result<Vec<u8>> {
    let ticket = leaf.drop_ticket(decode::<drop_ticket_request::Owned, _>(message, |from| Ok(from.get_term()))?)?;
    encode::<drop_ticket::Owned>(|mut to| {
        to.set_number(ticket);
        Ok(())
    })
}

pub(super) fn send_change(leaf: &RemoteLeaf, ticket: u64, change: &Change) -> Result<()> {
    let message = encode::<ticketed_change::Owned>(|mut to| {
        to.set_ticket(ticket);
        write_change(change, to.init_change())
    })?;
    DirectCall::start(leaf, Method::TICKETED_CHANGE, message).wait(None).map(drop)
}

pub(crate) fn serve_change(leaf: &dyn LeafService, message: &[u8]) -> Result<Vec<u8>> {
    let (ticket, change) =
        decode::<ticketed_change::Owned, _>(message, |from| Ok((from.get_ticket(), read_change(from.get_change()?)?)))?;
    leaf.change_with_ticket(ticket, change).map(|()| vec![])
}
