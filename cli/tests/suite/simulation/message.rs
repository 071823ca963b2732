//! The messages between nodes.

use std::time::Duration;

use stoa_catalog::NodeId;
use stoa_columnstore::Position;
use stoa_rpc::replication::{CopyHistory, LeaseRequest, Orders, Report};

use super::storage::Shipment;

/// A message between two machines.
#[derive(Clone)]
pub struct Message {
    pub from: NodeId,
    pub to: NodeId,
    pub body: Body,
}

#[derive(Clone)]
pub enum Body {
    Orders(Heartbeat, Orders),
    Report(Heartbeat, Report),
    Request(Call, Request),
    Reply(Call, Reply),
}

/// What a leader remembers of a heartbeat until its reply.
#[derive(Clone, Copy)]
pub struct Heartbeat {
    pub leader: u64,
    /// The leaf that it expects at the address.
    pub leaf: NodeId,
    pub sent: Duration,
}

/// What a master or candidate remembers of a call until its reply.
#[derive(Clone)]
pub struct Call {
    pub partition: u32,
    pub address: String,
    pub tenure: u64,
    pub session: u64,
    pub sent: Duration,
}

#[derive(Clone)]
pub enum Request {
    History,
    Lease(LeaseRequest),
    /// Opens a session for the master of a term.
    Open(u64),
    /// Fences the copy for the candidate of a term, and asks for its records after a position.
    Fetch(u64, Position),
    Append(Shipment),
    /// Replaces the copy with a whole log.
    Replace(Shipment),
}

#[derive(Clone)]
pub enum Reply {
    History(CopyHistory),
    Granted,
    Tail(Option<Shipment>),
    Opened(Position, CopyHistory),
    /// The copy has the records up to this LSN.
    Fed(u64),
    /// The session has ended.
    Refused,
}
