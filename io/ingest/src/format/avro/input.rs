//! A buffered file or message, from which items of unknown length are parsed.

use std::fmt::Display;
use std::io::Read;

use stoa_exec::Reservation;

use super::datum::Malformed;
use super::rejected;
use crate::format::memory::Memory;
use crate::{Error, Origin, Result};

const READ_BYTES: usize = 256 << 10;

pub(super) struct Input<'a> {
    reader: &'a mut dyn Read,
    origin: Origin,
    buffer: Vec<u8>,
    position: usize,
    memory: &'a Memory,
    reserved: Reservation,
}

impl<'a> Input<'a> {
    pub fn new(reader: &'a mut dyn Read, origin: Origin, memory: &'a Memory) -> Result<Input<'a>> {
        Ok(Input { reader, origin, buffer: Vec::new(), position: 0, memory, reserved: memory.reserve(0)? })
    }

    /// The error for damage that ends the reading.
    pub fn damaged(&self, reason: &dyn Display) -> Error {
        Error::Record(Box::new(rejected(self.origin.clone(), reason.to_string(), &[])))
    }

    /// The buffered bytes, which are empty only at the end.
    pub fn peek(&mut self) -> Result<&[u8]> {
        if self.position == self.buffer.len() {
            self.fill()?;
        }
        Ok(&self.buffer[self.position..])
    }

    /// Consumes one item. `parse` is called again with more bytes if it runs out of them.
    pub fn parse<T>(&mut self, mut parse: impl FnMut(&mut &[u8]) -> std::result::Result<T, Malformed>) -> Result<T> {
        loop {
            let mut rest = &self.buffer[self.position..];
            match parse(&mut rest) {
                Ok(item) => {
                    self.position = self.buffer.len() - rest.len();
                    return Ok(item);
                }
                Err(malformed) => {
                    if malformed != Malformed::Truncated || !self.fill()? {
                        return Err(self.damaged(&malformed));
                    }
                }
            }
        }
    }

    /// The last `length` bytes of the item that was just parsed.
    pub fn consumed(&self, length: usize) -> &[u8] {
        &self.buffer[self.position - length..self.position]
    }

    /// Doubles the buffered bytes, so that repeated parsing takes linear time. Returns false at the end.
    fn fill(&mut self) -> Result<bool> {
        self.buffer.drain(..self.position);
        self.position = 0;
        if self.buffer.len() >= self.memory.max_record {
            return Err(self.damaged(&self.memory.too_large("an Avro block or record")));
        }
        let wanted = self.buffer.len().max(READ_BYTES).min(self.memory.max_record - self.buffer.len());
        self.reserved.resize(self.reserved.bytes().max(self.buffer.len() + wanted))?;
        match Read::take(&mut *self.reader, wanted as u64).read_to_end(&mut self.buffer) {
            Ok(count) => Ok(count > 0),
            // The caller knows whether the source failed, and reports that instead.
            Err(error) => Err(self.damaged(&error)),
        }
    }
}
