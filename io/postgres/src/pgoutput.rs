//! Decodes the messages of logical replication, in version 1 of its protocol.

use stoa_ingest::Result;
use stoa_ingest::internal::mirror::{Cell, Event};

use crate::malformed;

/// The rest of a message.
pub(crate) struct Reader<'a>(pub &'a [u8]);

impl<'a> Reader<'a> {
    fn bytes(&mut self, count: usize) -> Result<&'a [u8]> {
        self.0.split_off(..count).ok_or_else(|| malformed("message"))
    }

    fn array<const N: usize>(&mut self) -> Result<[u8; N]> {
        self.bytes(N)?.try_into().map_err(|_| malformed("message"))
    }

    fn u8(&mut self) -> Result<u8> {
        self.array().map(u8::from_be_bytes)
    }

    pub fn u16(&mut self) -> Result<u16> {
        self.array().map(u16::from_be_bytes)
    }

    pub fn u32(&mut self) -> Result<u32> {
        self.array().map(u32::from_be_bytes)
    }

    fn u64(&mut self) -> Result<u64> {
        self.array().map(u64::from_be_bytes)
    }

    pub fn string(&mut self) -> Result<&'a str> {
        let length = self.0.iter().position(|byte| *byte == 0).unwrap_or(self.0.len());
        std::str::from_utf8(&self.bytes(length + 1)?[..length]).map_err(|_| malformed("name"))
    }

    /// Bytes after their length. NULL has none.
    pub fn value(&mut self) -> Result<&'a [u8]> {
        let length = self.u32()?;
        self.bytes(if length == u32::MAX { 0 } else { length as usize })
    }

    fn tuple(&mut self) -> Result<Vec<Cell<'a>>> {
        let count = self.u16()?;
        let mut cells = Vec::with_capacity(count.into());
        for _ in 0..count {
            cells.push(match self.u8()? {
                b'n' => Cell::Null,
                b'u' => Cell::Unchanged,
                b't' => Cell::Text(self.value()?),
                _ => return Err(malformed("value")),
            });
        }
        Ok(cells)
    }

    fn row(&mut self) -> Result<Event<'a>> {
        let (table, mut old, mut new) = (self.u32()?, None, None);
        while !self.0.is_empty() {
            match self.u8()? {
                b'K' | b'O' => old = Some(self.tuple()?),
                b'N' => new = Some(self.tuple()?),
                _ => return Err(malformed("row")),
            }
        }
        Ok(Event::Row { table, old, new })
    }

    fn relation(&mut self) -> Result<Event<'a>> {
        let (table, _schema, _name, _identity) = (self.u32()?, self.string()?, self.string()?, self.u8()?);
        let names = (0..self.u16()?).map(|_| {
            let (_flags, name, _type) = (self.u8()?, self.string()?, self.u64()?);
            Ok(name)
        });
        Ok(Event::Columns(table, names.collect::<Result<_>>()?))
    }
}

/// Whether the server waits for a status update after this message.
pub(crate) fn asks_for_reply(message: &[u8]) -> bool {
    matches!(message, [b'k', .., 1])
}

/// An unknown message is an error, since it may have changed rows.
pub(crate) fn decode(message: &[u8]) -> Result<Event<'_>> {
    let mut reader = Reader(message);
    let (kind, position) = (reader.u8()?, reader.u64()?);
    if kind == b'k' {
        return Ok(Event::Progress(position));
    }
    let (_end, _time) = (reader.u64()?, reader.u64()?);
    match (kind, reader.u8()?) {
        (b'w', b'B') => {
            let (commit, _time, transaction) = (reader.u64()?, reader.u64()?, reader.u32()?);
            Ok(Event::Begin { commit, transaction })
        }
        (b'w', b'C') => {
            let (_flags, _commit, end) = (reader.u8()?, reader.u64()?, reader.u64()?);
            Ok(Event::Commit(end))
        }
        (b'w', b'R') => reader.relation(),
        (b'w', b'I' | b'U' | b'D') => reader.row(),
        (b'w', b'T') => {
            let (count, _options) = (reader.u32()?, reader.u8()?);
            (0..count).map(|_| reader.u32()).collect::<Result<_>>().map(Event::Truncate)
        }
        // An origin, a type, or a message of `pg_logical_emit_message`.
        (b'w', b'O' | b'Y' | b'M') => Ok(Event::Other),
        _ => Err(malformed("replication message")),
    }
}
