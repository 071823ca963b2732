//! Direct calls to a leaf: one message each way, without RPC objects. They need feature level 2.
//!
//! Calls are not ordered, and one that the caller has dropped may still run.
//! A call uses an idle [`channel`]. Without one it goes over RPC, while another channel is opened.

pub(crate) mod bulk;
pub(crate) mod channel;
pub(crate) mod client;
pub(crate) mod clocks;
pub(crate) mod endpoint;
pub(crate) mod periodic;
pub(crate) mod pool;
pub(crate) mod server;

use capnp::message::{Builder, HeapAllocator};
use capnp::serialize;
use capnp::traits::Owned;

use crate::Result;
use crate::connection::reader_options;

/// Most messages fit the first segment, which is zeroed for each.
const FIRST_SEGMENT_WORDS: u32 = 256;

/// What a call does. The numbers are on the wire.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Method(pub u16);

impl Method {
    /// `Request` and `Reply` of `statement.capnp`. The leaf's clock follows the reply.
    pub const EXECUTE: Method = Method(0);
    /// `LookUp` and `Output` of `statement.capnp`.
    pub const LOOK_UP: Method = Method(1);
    /// `DropStale` of `statement.capnp`.
    pub const DROP_STALE: Method = Method(47);
    /// `DropPurged` of `statement.capnp`.
    pub const DROP_PURGED: Method = Method(65);
    /// The messages of `Leaf.clock`.
    pub const CLOCK: Method = Method(2);
    /// The messages of `Leaf.holdSnapshots`.
    pub const HOLD_SNAPSHOTS: Method = Method(3);
    /// `RunFragment` of `statement.capnp`. Only this method streams rows before its reply.
    pub const RUN_FRAGMENT: Method = Method(4);
    /// The parameters of `Leaf.progress`, and an empty reply.
    pub const END_QUERY: Method = Method(5);
    /// The parameters of `Leaf.deliver`, and an empty reply.
    pub const DELIVER: Method = Method(6);
    /// `Appends` and `Appended` of `leaf.capnp`.
    pub const APPEND: Method = Method(10);
    /// The parameters of `Leaf.resolveAll` followed by the caller's clock, and an empty reply.
    pub const RESOLVE: Method = Method(11);
    /// `ResyncOffer` and `ResyncReply` of `statement.capnp`.
    pub const RESYNC: Method = Method(66);
    /// `FileRequest` of `leaf.capnp`.
    pub const FILE: Method = Method(20);
    /// `Orders` and `Heartbeat` of `leaf.capnp`.
    pub const HEARTBEAT: Method = Method(41);
    /// An empty request, and the results of `Leaf.latency`.
    pub const LATENCY: Method = Method(42);
    /// The messages of `Leaf.renewLeases`.
    pub const RENEW_LEASES: Method = Method(43);
    /// `OperatorCall` of `statement.capnp`.
    pub const OPERATOR: Method = Method(50);
    /// The `Context` of a write operator, and an empty reply.
    pub const END_OPERATOR: Method = Method(51);
    /// The parameters of `Leaf.statistics`, and the encoded statistics.
    pub const STATISTICS: Method = Method(52);
    /// `Change` of `leaf.capnp`, and an empty reply.
    pub const CHANGE: Method = Method(53);
    /// `DropTicketRequest` and `DropTicket` of `statement.capnp`.
    pub const DROP_TICKET: Method = Method(54);
    /// `TicketedChange` of `statement.capnp`.
    pub const TICKETED_CHANGE: Method = Method(55);
    /// An empty request, and the global settings in JSON.
    pub const SETTINGS: Method = Method(81);
    /// A request about archives and its reply, in JSON.
    pub const ARCHIVE: Method = Method(82);
    /// `LoadRows` of `leaf.capnp`.
    pub const LOAD_ROWS: Method = Method(40);

    /// Whether other calls may be waiting for it, so that it counts toward no limit. 10 to 29 are for replication.
    pub fn is_urgent(self) -> bool {
        matches!(self, Method::CLOCK | Method::HOLD_SNAPSHOTS | Method::END_QUERY | Method::END_OPERATOR | Method(10..30))
            || self.is_periodic()
    }

    /// Whether it checks the leaf with a timeout of its own, so that no status calls accompany it.
    fn is_periodic(self) -> bool {
        matches!(self, Method::HEARTBEAT | Method::LATENCY | Method::RENEW_LEASES)
    }

    /// What the leaf is doing, for error messages.
    pub fn activity(self) -> &'static str {
        match self {
            Method::RUN_FRAGMENT => "it is running a query fragment",
            Method::OPERATOR => "it is writing rows",
            Method::LOAD_ROWS => "it is receiving rows",
            Method::ARCHIVE => "it is archiving",
            Method::DELIVER => "another leaf is receiving rows",
            Method(10..30) => "it is replicating",
            _ if self.is_periodic() => "it is being checked",
            _ => "it is running a statement",
        }
    }
}

/// The bytes of a message.
pub(crate) fn encode<M: Owned>(write: impl FnOnce(M::Builder<'_>) -> capnp::Result<()>) -> Result<Vec<u8>> {
    let mut message = Builder::new(HeapAllocator::new().first_segment_words(FIRST_SEGMENT_WORDS));
    write(message.init_root())?;
    crate::check_length("a message", 8 * message.size_in_words())?;
    Ok(serialize::write_message_to_words(&message))
}

/// Reads a message in place. Its bytes must be aligned to a word, as those of an allocation are.
pub(crate) fn decode<M: Owned, T>(mut bytes: &[u8], read: impl FnOnce(M::Reader<'_>) -> capnp::Result<T>) -> Result<T> {
    let message = serialize::read_message_from_flat_slice(&mut bytes, reader_options())?;
    Ok(read(message.get_root()?)?)
}

/// Appends a reading of the sender's logical clock to a message.
pub(crate) fn with_clock(mut message: Vec<u8>, clock: u64) -> Vec<u8> {
    message.extend(clock.to_le_bytes());
    message
}

/// The reading that follows a message; 0 if there is none.
pub(crate) fn clock_after(mut bytes: &[u8]) -> u64 {
    let is_read = serialize::read_message_from_flat_slice(&mut bytes, reader_options()).is_ok();
    bytes.first_chunk().filter(|_| is_read).map_or(0, |clock| u64::from_le_bytes(*clock))
}
