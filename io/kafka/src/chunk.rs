//! Collects messages until there are enough to decode.

use std::ops::Range;

use stoa_ingest::Result;
use stoa_ingest::format::Messages;
use stoa_ingest::internal::{Attributes, ChunkSink, MessageAttributes};

use crate::native::{Failure, Message};

const CHUNK_BYTES: usize = 1 << 20;
const CHUNK_MESSAGES: usize = 8192;
/// Empty headers take memory too.
const CHUNK_HEADERS: usize = 32_768;

pub(crate) struct Chunk {
    messages: Messages,
    attributes: Attributes,
    wants_attributes: bool,
}

impl Chunk {
    pub fn new(partition: i32, wants_attributes: bool) -> Chunk {
        Chunk { messages: Messages { partition, ..Messages::default() }, attributes: Attributes::default(), wants_attributes }
    }

    /// Adds a message with its value, and returns the number of bytes that were copied.
    pub fn push(&mut self, message: &Message<'_>, value: Option<&[u8]>) -> std::result::Result<usize, Failure> {
        let (offset, before) = (message.offset(), self.bytes());
        if let Some(value) = value {
            self.messages.entries.push((offset, append(&mut self.messages.bytes, value)));
        }
        if self.wants_attributes {
            let Attributes { bytes, headers, messages } = &mut self.attributes;
            let (key, first) = (message.key().map(|key| append(bytes, key)), headers.len());
            message
                .for_each_header(|name, value| headers.push((append(bytes, name), value.map(|value| append(bytes, value)))))?;
            let (is_tombstone, timestamp) = (value.is_none(), message.timestamp());
            messages.push(MessageAttributes { offset, is_tombstone, timestamp, key, headers: first..headers.len() });
        }
        Ok(self.bytes() - before)
    }

    pub fn is_full(&self) -> bool {
        self.bytes() >= CHUNK_BYTES || self.count() >= CHUNK_MESSAGES || self.attributes.headers.len() >= CHUNK_HEADERS
    }

    /// Passes on the messages, if there are any.
    pub fn flush(&mut self, sink: ChunkSink<'_>) -> Result<()> {
        if self.count() > 0 {
            sink(&self.messages, &self.attributes)?;
        }
        self.messages.bytes.clear();
        self.messages.entries.clear();
        self.attributes.bytes.clear();
        self.attributes.headers.clear();
        self.attributes.messages.clear();
        Ok(())
    }

    fn bytes(&self) -> usize {
        self.messages.bytes.len() + self.attributes.bytes.len()
    }

    fn count(&self) -> usize {
        self.messages.entries.len().max(self.attributes.messages.len())
    }
}

fn append(buffer: &mut Vec<u8>, bytes: &[u8]) -> Range<usize> {
    buffer.extend_from_slice(bytes);
    buffer.len() - bytes.len()..buffer.len()
}
