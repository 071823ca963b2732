//! Direct calls to a leaf: one message each way, without RPC objects. They need feature level 2.
//!
//! Calls are not ordered, and one that the caller has dropped may still run.

pub(crate) mod client;
pub(crate) mod endpoint;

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
    /// `Request` and `Reply` of `statement.capnp`.
    pub const EXECUTE: Method = Method(0);
    /// `LookUp` and `Output` of `statement.capnp`.
    pub const LOOK_UP: Method = Method(1);
    /// `DropStale` of `statement.capnp`.
    pub const DROP_STALE: Method = Method(47);
    /// `Appends` and `Appended` of `leaf.capnp`.
    pub const APPEND: Method = Method(10);
    /// The parameters of `Leaf.resolveAll`, and an empty reply.
    pub const RESOLVE: Method = Method(11);
    /// `FileRequest` of `leaf.capnp`.
    pub const FILE: Method = Method(20);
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
