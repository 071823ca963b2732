//! Reads a range of a file as a stream.

use std::io::{self, Cursor, Read};
use std::ops::Range;
use std::sync::Arc;

use stoa_files::RemoteFile;

/// The default size of a request.
const REQUEST: u64 = 4 << 20;

pub(crate) struct Sequential {
    file: Arc<dyn RemoteFile>,
    /// The bytes that were not requested yet.
    unread: Range<u64>,
    request: u64,
    max_request: u64,
    buffer: Cursor<Vec<u8>>,
}

impl Sequential {
    pub fn new(file: Arc<dyn RemoteFile>, range: Range<u64>) -> Sequential {
        Sequential { file, unread: range, request: REQUEST, max_request: REQUEST, buffer: Cursor::default() }
    }

    /// Limits all requests, and thus the buffer.
    pub fn limited_to(self, bytes: u64) -> Sequential {
        Sequential { request: bytes, max_request: bytes, ..self }
    }

    /// Limits the first request, for a caller that may want no more.
    pub fn starting_with(self, bytes: u64) -> Sequential {
        Sequential { request: bytes, ..self }
    }
}

impl Read for Sequential {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        let length = self.request.min(self.unread.end.saturating_sub(self.unread.start));
        if length > 0 && self.buffer.position() == self.buffer.get_ref().len() as u64 {
            self.buffer = Cursor::new(self.file.read(self.unread.start, length as usize)?);
            (self.unread.start, self.request) = (self.unread.start + length, self.max_request);
        }
        self.buffer.read(out)
    }
}
