//! Packets: a length of three bytes, a number, a payload. A payload of 16 MiB less one byte goes on in the next packet.

use crate::{Error, Result};

/// Bytes of the longest payload of one packet.
pub const PACKET_BYTES: usize = (1 << 24) - 1;
const HEADER: usize = 4;
/// Read bytes that are kept before the buffer is moved together.
const SLACK: usize = 64 << 10;
/// Room for a response at first: the columns of a result and a row, mostly.
const SMALL_RESPONSE: usize = 512;
/// The least and the most bytes that there is room for when more are to be read.
const ROOM: (usize, usize) = (4 << 10, 256 << 10);

/// A payload, whole.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Payload {
    /// Its bytes.
    pub bytes: Vec<u8>,
    /// The number of the next packet, which either side sends.
    pub next: u8,
}

/// Takes bytes as they come from a client, and gives payloads.
#[derive(Debug)]
pub struct Incoming {
    buffer: Vec<u8>,
    /// Bytes of the buffer that were read.
    start: usize,
    /// What came of a payload that goes on.
    begun: Vec<u8>,
    expected: u8,
    limit: usize,
    /// Bytes that the packet of a file still has.
    of_file: usize,
    /// The payload of the file's last packet goes on in the next one.
    goes_on: bool,
}

/// What comes of a file that a client sends.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FilePiece {
    /// Some bytes.
    Bytes(Vec<u8>),
    /// All of it came.
    End {
        /// The number of the next packet, which the server sends.
        next: u8,
    },
}

impl Incoming {
    /// Takes payloads of so many bytes at most.
    #[must_use]
    pub fn new(limit: usize) -> Incoming {
        Incoming { buffer: Vec::new(), start: 0, begun: Vec::new(), expected: 0, limit, of_file: 0, goes_on: false }
    }

    /// From now on payloads may have so many bytes.
    pub fn set_limit(&mut self, limit: usize) {
        self.limit = limit;
    }

    /// The next payload goes on with what the server sent, whose last packet was the one before this number. Else its number is 0.
    pub fn expect(&mut self, number: u8) {
        self.expected = number;
    }

    /// Takes bytes.
    pub fn push(&mut self, bytes: &[u8]) {
        self.move_together();
        self.buffer.extend_from_slice(bytes);
    }

    /// Where bytes can be read into, behind those that are there: as many as the packet lacks, within limits.
    pub fn room(&mut self) -> &mut Vec<u8> {
        self.move_together();
        let lacks = self.lacks().clamp(ROOM.0, ROOM.1);
        self.buffer.reserve(lacks);
        &mut self.buffer
    }

    fn move_together(&mut self) {
        if self.start == self.buffer.len() {
            self.buffer.clear();
            self.start = 0;
        } else if self.start > SLACK {
            self.buffer.drain(..self.start);
            self.start = 0;
        }
    }

    /// Bytes that came and were not read yet.
    #[must_use]
    pub fn waiting(&self) -> usize {
        self.buffer.len() - self.start
    }

    /// How many bytes the packet that is being read lacks, or its header, at least 1. To read no more than these leaves the rest to another
    /// reader, TLS for example.
    #[must_use]
    pub fn lacks(&self) -> usize {
        let rest = &self.buffer[self.start..];
        let whole = header(rest).map_or(HEADER, |(length, _)| HEADER + length);
        whole.saturating_sub(rest.len()).max(1)
    }

    /// The next payload, if all of it came.
    ///
    /// # Errors
    /// If it is above the limit, or its packet has the wrong number. Nothing can be read after that.
    pub fn payload(&mut self) -> Result<Option<Payload>> {
        loop {
            let rest = &self.buffer[self.start..];
            let Some((length, number)) = header(rest) else { return Ok(None) };
            if number != self.expected {
                return Err(Error::OutOfOrder { expected: self.expected, found: number });
            }
            if self.begun.len() + length > self.limit {
                return Err(Error::TooLarge { limit: self.limit });
            }
            let Some(bytes) = rest.get(HEADER..HEADER + length) else { return Ok(None) };
            self.begun.extend_from_slice(bytes);
            self.start += HEADER + length;
            self.expected = number.wrapping_add(1);
            if length < PACKET_BYTES {
                self.expected = 0;
                return Ok(Some(Payload { bytes: std::mem::take(&mut self.begun), next: number.wrapping_add(1) }));
            }
        }
    }

    /// Discards what came of a payload above the limit. Once all of it came, returns the number of the response.
    pub fn skip_payload(&mut self) -> Option<u8> {
        self.begun = Vec::new();
        loop {
            let (length, number) = header(&self.buffer[self.start..]).filter(|(length, _)| HEADER + length <= self.waiting())?;
            self.start += HEADER + length;
            if length < PACKET_BYTES {
                return Some(number.wrapping_add(1));
            }
        }
    }

    /// The next bytes of a file, as far as they came, however long its packets are. An empty packet ends it.
    ///
    /// # Errors
    /// If a packet has the wrong number. Nothing can be read after that.
    pub fn file(&mut self) -> Result<Option<FilePiece>> {
        while self.of_file == 0 {
            let Some((length, number)) = header(&self.buffer[self.start..]) else { return Ok(None) };
            if number != self.expected {
                return Err(Error::OutOfOrder { expected: self.expected, found: number });
            }
            self.start += HEADER;
            self.of_file = length;
            self.expected = number.wrapping_add(1);
            // An empty packet may also end a payload that filled the one before.
            let went_on = std::mem::replace(&mut self.goes_on, length == PACKET_BYTES);
            if length == 0 && !went_on {
                return Ok(Some(FilePiece::End { next: std::mem::take(&mut self.expected) }));
            }
        }
        let piece = &self.buffer[self.start..][..self.waiting().min(self.of_file)];
        let piece = (!piece.is_empty()).then(|| piece.to_vec());
        let length = piece.as_ref().map_or(0, Vec::len);
        self.start += length;
        self.of_file -= length;
        Ok(piece.map(FilePiece::Bytes))
    }

    /// The sequence number of the next packet.
    #[must_use]
    pub fn expected(&self) -> u8 {
        self.expected
    }
}

/// Length and number of a packet, if its header is there.
fn header(bytes: &[u8]) -> Option<(usize, u8)> {
    let [a, b, c, number] = *bytes.first_chunk::<HEADER>()?;
    Some((u32::from_le_bytes([a, b, c, 0]) as usize, number))
}

/// Packets for a client.
#[derive(Debug, Default)]
pub struct Outgoing {
    /// The character set of results and error messages.
    pub charset: stoa_types::Charset,
    bytes: Vec<u8>,
    number: u8,
}

impl Outgoing {
    /// Packets from this number on.
    #[must_use]
    pub fn new(number: u8) -> Outgoing {
        Outgoing { number, ..Outgoing::default() }
    }

    /// Adds a payload, which `write` writes behind what is there.
    pub fn packet<T>(&mut self, write: impl FnOnce(&mut Vec<u8>) -> T) -> T {
        let start = self.bytes.len();
        if start == 0 {
            self.bytes.reserve(SMALL_RESPONSE);
        }
        self.bytes.extend_from_slice(&[0; HEADER]);
        let written = write(&mut self.bytes);
        let length = self.bytes.len() - start - HEADER;
        if length < PACKET_BYTES {
            let header = self.header(length);
            self.bytes[start..start + HEADER].copy_from_slice(&header);
        } else {
            self.split(start);
        }
        written
    }

    /// As [`Outgoing::packet`], but what could not be written is not there.
    ///
    /// # Errors
    /// Those of `write`.
    pub fn try_packet(&mut self, write: impl FnOnce(&mut Vec<u8>) -> Result<()>) -> Result<()> {
        let (start, number) = (self.bytes.len(), self.number);
        self.packet(write).inspect_err(|_| {
            self.bytes.truncate(start);
            self.number = number;
        })
    }

    /// Adds packets that were written from the number on that is the next here.
    pub(crate) fn append(&mut self, packets: &Outgoing) {
        self.bytes.reserve(packets.len() + SMALL_RESPONSE);
        self.bytes.extend_from_slice(&packets.bytes);
        self.number = packets.number;
    }

    fn header(&mut self, length: usize) -> [u8; HEADER] {
        let [a, b, c, ..] = (length as u32).to_le_bytes();
        let number = self.number;
        self.number = number.wrapping_add(1);
        [a, b, c, number]
    }

    /// Makes several packets of a long payload. Of a multiple of the length, the last one is empty.
    fn split(&mut self, start: usize) {
        let payload = self.bytes.split_off(start + HEADER);
        self.bytes.truncate(start);
        let mut rest = &payload[..];
        loop {
            let (part, behind) = rest.split_at(rest.len().min(PACKET_BYTES));
            let header = self.header(part.len());
            self.bytes.extend_from_slice(&header);
            self.bytes.extend_from_slice(part);
            if part.len() < PACKET_BYTES {
                return;
            }
            rest = behind;
        }
    }

    /// The next packet has this number: the client has sent some between.
    pub fn go_on(&mut self, number: u8) {
        self.number = number;
    }

    /// The number of the next packet.
    #[must_use]
    pub fn number(&self) -> u8 {
        self.number
    }

    /// Bytes that are there.
    #[must_use]
    pub fn len(&self) -> usize {
        self.bytes.len()
    }

    /// Whether there are none.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.bytes.is_empty()
    }

    /// Takes the bytes out, to send them.
    #[must_use]
    pub fn take(&mut self) -> Vec<u8> {
        std::mem::take(&mut self.bytes)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn long_payloads_go_on_in_the_next_packet() {
        for length in [PACKET_BYTES - 1, PACKET_BYTES, PACKET_BYTES + 1, 2 * PACKET_BYTES] {
            let mut out = Outgoing::new(0);
            out.packet(|bytes| bytes.extend((0..length).map(|at| at as u8)));
            let packets = length / PACKET_BYTES + 1;
            assert_eq!((out.number() as usize, out.len()), (packets, length + packets * HEADER));
            let mut incoming = Incoming::new(length);
            incoming.push(&out.take());
            let payload = incoming.payload().unwrap().unwrap();
            assert!(payload.bytes.iter().enumerate().all(|(at, byte)| *byte == at as u8) && payload.bytes.len() == length);
        }
    }

    #[test]
    fn a_payload_above_the_limit_is_refused_before_it_came() {
        let mut incoming = Incoming::new(10);
        incoming.push(&[11, 0, 0, 0]);
        assert_eq!(incoming.payload(), Err(Error::TooLarge { limit: 10 }));
        let mut incoming = Incoming::new(10);
        incoming.push(&[1, 0, 0, 3, 9]);
        assert_eq!(incoming.payload(), Err(Error::OutOfOrder { expected: 0, found: 3 }));
    }

    #[test]
    fn what_could_not_be_written_is_not_there() {
        let mut out = Outgoing::new(7);
        out.packet(|bytes| bytes.push(1));
        let refused = out.try_packet(|bytes| {
            bytes.push(2);
            Err(Error::Malformed("a test"))
        });
        assert!(refused.is_err());
        assert_eq!((out.number(), out.take()), (8, vec![1, 0, 0, 7, 1]));
    }

    proptest! {
        /// However the bytes are cut on the way, the same payloads come out.
        #[test]
        fn payloads_come_whole(payloads in prop::collection::vec(prop::collection::vec(any::<u8>(), 0..300), 0..8), cut in 1..50usize) {
            let mut incoming = Incoming::new(300);
            let mut bytes = Vec::new();
            for payload in &payloads {
                let mut out = Outgoing::new(0);
                out.packet(|bytes| bytes.extend_from_slice(payload));
                bytes.extend(out.take());
            }
            let mut found = Vec::new();
            for piece in bytes.chunks(cut) {
                incoming.push(piece);
                while let Some(payload) = incoming.payload().unwrap() {
                    found.push(payload.bytes);
                }
            }
            prop_assert_eq!(found, payloads);
            prop_assert_eq!((incoming.waiting(), incoming.lacks()), (0, HEADER));
        }

        /// A file comes whole, and what follows it is a payload again.
        #[test]
        fn files_come_whole(packets in prop::collection::vec(prop::collection::vec(any::<u8>(), 1..300), 0..8), cut in 1..50usize) {
            let (mut incoming, mut out) = (Incoming::new(10), Outgoing::new(250));
            for packet in &packets {
                out.packet(|bytes| bytes.extend_from_slice(packet));
            }
            out.packet(|_| ());
            let mut bytes = out.take();
            bytes.extend_from_slice(&[1, 0, 0, 0, 14]);
            incoming.expect(250);
            let (mut file, mut end) = (vec![], None);
            for piece in bytes.chunks(cut) {
                incoming.push(piece);
                while end.is_none() {
                    match incoming.file().unwrap() {
                        Some(FilePiece::Bytes(more)) => file.extend(more),
                        Some(FilePiece::End { next }) => end = Some(next),
                        None => break,
                    }
                }
            }
            prop_assert_eq!(file, packets.concat());
            prop_assert_eq!(end, Some(250u8.wrapping_add(packets.len() as u8 + 1)));
            prop_assert_eq!(incoming.payload().unwrap().unwrap().bytes, [14]);
        }

        #[test]
        fn any_bytes_give_payloads_or_errors(bytes in prop::collection::vec(any::<u8>(), 0..200)) {
            let mut incoming = Incoming::new(100);
            incoming.push(&bytes);
            while let Ok(Some(payload)) = incoming.payload() {
                prop_assert!(payload.bytes.len() <= 100);
            }
            prop_assert!(incoming.lacks() >= 1);
            let (mut incoming, mut came) = (Incoming::new(0), 0);
            incoming.push(&bytes);
            while let Ok(Some(FilePiece::Bytes(piece))) = incoming.file() {
                came += piece.len();
            }
            prop_assert!(came <= bytes.len());
        }
    }
}
