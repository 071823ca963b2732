//! Checks each message of an Arrow IPC stream before the library allocates the sizes that it declares.

use std::io::{self, BufReader, Cursor, Read};

use arrow::ipc::{Message, root_as_message};

const CONTINUATION: [u8; 4] = [0xff; 4];
const MAX_METADATA: u64 = 64 << 20;
/// A body up to this size is allocated without a check.
const SMALL_BODY: u64 = 16 << 20;
/// A larger body is allocated only after this fraction of it has arrived.
const PREFETCH_DIVISOR: u64 = 8;
/// Values of an array that may take no space in the body, such as NULLs or runs.
const MAX_IMPLICIT_VALUES: u64 = 1 << 24;

/// Passes a stream through unchanged, or fails before an implausible message.
pub(crate) struct CheckedMessages {
    input: BufReader<Box<dyn Read + Send>>,
    /// The checked start of the current message, and the number of its bytes after that.
    start: Cursor<Vec<u8>>,
    remaining: u64,
}

fn damaged(what: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("the file is damaged: {what}"))
}

impl CheckedMessages {
    pub fn new(input: Box<dyn Read + Send>) -> CheckedMessages {
        CheckedMessages { input: BufReader::new(input), start: Cursor::default(), remaining: 0 }
    }

    /// Appends exactly `length` bytes. The buffer grows only as they arrive.
    fn append(&mut self, length: u64, out: &mut Vec<u8>) -> io::Result<()> {
        let read = (&mut self.input).take(length).read_to_end(out)?;
        if read as u64 == length { Ok(()) } else { Err(damaged("a message is truncated")) }
    }

    /// Reads and checks the start of the next message. It is empty at the end of the input.
    fn next_message(&mut self) -> io::Result<Vec<u8>> {
        let mut bytes = Vec::new();
        (&mut self.input).take(4).read_to_end(&mut bytes)?;
        if bytes == CONTINUATION {
            self.append(4, &mut bytes)?;
        }
        let (prefix, length) = (bytes.len(), bytes.last_chunk().map_or(0, |length| u64::from(u32::from_le_bytes(*length))));
        if length == 0 {
            return Ok(bytes);
        }
        if length > MAX_METADATA {
            return Err(damaged("the metadata of a message is too large"));
        }
        self.append(length, &mut bytes)?;
        let message = root_as_message(&bytes[prefix..]).map_err(|error| damaged(error.to_string().trim()))?;
        let body = body_length(&message).ok_or_else(|| damaged("a record batch has an invalid length"))?;
        self.remaining = body;
        if body > SMALL_BODY {
            let mut probe = Vec::<u8>::new();
            let reserved = probe.try_reserve_exact(usize::try_from(body).unwrap_or(usize::MAX));
            reserved.map_err(|_| io::Error::other(format!("a record batch of {body} bytes does not fit in memory")))?;
            drop(std::hint::black_box(probe));
            self.append(body / PREFETCH_DIVISOR, &mut bytes)?;
            self.remaining -= body / PREFETCH_DIVISOR;
        }
        Ok(bytes)
    }
}

/// The length of a message's body, if that can hold the arrays that the message declares.
fn body_length(message: &Message<'_>) -> Option<u64> {
    let body = u64::try_from(message.bodyLength()).ok()?;
    let batch = message.header_as_record_batch().or_else(|| message.header_as_dictionary_batch()?.data());
    let Some(batch) = batch else { return Some(body) };
    let most = body.saturating_mul(8).max(MAX_IMPLICIT_VALUES);
    let fits = |values: i64| u64::try_from(values).is_ok_and(|values| values <= most);
    (fits(batch.length()) && batch.nodes().into_iter().flatten().all(|node| fits(node.length()))).then_some(body)
}

impl Read for CheckedMessages {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let read = self.start.read(buffer)?;
        if read > 0 || buffer.is_empty() {
            return Ok(read);
        }
        if self.remaining == 0 {
            // The library would take an error of the kind `UnexpectedEof` for the end of the stream.
            self.start = Cursor::new(self.next_message().map_err(io::Error::other)?);
            return self.start.read(buffer);
        }
        let read = (&mut self.input).take(self.remaining).read(buffer)?;
        self.remaining -= read as u64;
        Ok(read)
    }
}
