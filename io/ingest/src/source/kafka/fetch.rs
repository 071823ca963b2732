//! The unreleased types of the client interface: requests, leader epochs, and the attributes of messages other than the value.

use std::collections::BTreeMap;
use std::ops::Range;

use super::MessageSink;
pub use super::oauth::{OAuth, Token};
use crate::format::Messages;
use crate::{OffsetRange, Result, SliceProgress, internal};

/// The current leader epoch of each partition whose broker reports one.
pub type LeaderEpochs = BTreeMap<i32, i32>;

/// The end of the consumed part of a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogPosition {
    /// The partition.
    pub partition: i32,
    /// The first offset that was not consumed.
    pub next: i64,
    /// The leader epoch of the offset before it. If that has no message, it may be the epoch of a later record, up to the next message.
    pub epoch: i32,
}

/// What to read from a partition.
#[derive(Clone, Copy, Debug)]
pub struct Request<'a> {
    /// The offsets.
    pub range: &'a OffsetRange,
    /// The leader epoch of the message before them, if it is known.
    pub epoch: Option<i32>,
    /// Otherwise the sink gets empty [`Attributes`].
    pub wants_attributes: bool,
}

/// Receives consecutive messages. With attributes, a chunk may consist of tombstones only.
pub type ChunkSink<'a> = &'a mut dyn FnMut(&Messages, &Attributes) -> Result<()>;

/// Implements a `read` method with the corresponding `fetch`.
///
/// # Errors
/// Those of `fetch`.
pub fn read_values(
    range: &OffsetRange,
    sink: MessageSink<'_>,
    fetch: impl FnOnce(Request<'_>, ChunkSink<'_>) -> Result<internal::SliceProgress>,
) -> Result<SliceProgress> {
    fetch(Request { range, epoch: None, wants_attributes: false }, &mut |messages, _| sink(messages)).map(SliceProgress::of)
}

/// The keys, headers and timestamps of consecutive messages, including tombstones.
#[derive(Debug, Default)]
pub struct Attributes {
    /// Keys, and the names and values of headers.
    pub bytes: Vec<u8>,
    /// The place of each header's name and value in `bytes`.
    pub headers: Vec<(Range<usize>, Option<Range<usize>>)>,
    /// In offset order.
    pub messages: Vec<MessageAttributes>,
}

/// An entry of [`Attributes`].
#[derive(Clone, Debug)]
pub struct MessageAttributes {
    /// The offset of the message.
    pub offset: i64,
    /// It has no value, and so no entry in [`Messages`].
    pub is_tombstone: bool,
    /// Milliseconds since the Unix epoch.
    pub timestamp: Option<i64>,
    /// A place in [`Attributes::bytes`].
    pub key: Option<Range<usize>>,
    /// Places in [`Attributes::headers`].
    pub headers: Range<usize>,
}
