//! Reads the records of a log file one at a time, while others may be appended.

use std::io::{self, BufReader, Read};

use super::{HEADER, parse_header};
use crate::checksum::checksum;
use crate::position::Position;

const BUFFER_BYTES: usize = 256 << 10;

/// See the module.
pub(crate) struct LogReader {
    file: BufReader<Box<dyn Read>>,
    /// Of the next record.
    pub offset: u64,
    /// That of the last record.
    pub body: Vec<u8>,
}

impl LogReader {
    /// `file` is at `offset`, where a record begins.
    pub fn new(file: Box<dyn Read>, offset: u64) -> LogReader {
        LogReader { file: BufReader::with_capacity(BUFFER_BYTES, file), offset, body: Vec::new() }
    }

    /// The next record; `None` at the end of the file, or at damage.
    pub fn next_record(&mut self) -> io::Result<Option<Position>> {
        let mut bytes = [0; HEADER];
        match self.file.read_exact(&mut bytes) {
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => return Ok(None),
            read => read?,
        }
        let Ok(header) = parse_header(&bytes) else { return Ok(None) };
        self.body.clear();
        self.file.by_ref().take(header.length as u64).read_to_end(&mut self.body)?;
        if self.body.len() < header.length || checksum(&self.body) != header.checksum {
            return Ok(None);
        }
        self.offset += (HEADER + header.length) as u64;
        Ok(Some(Position { lsn: header.lsn, term: header.term, checksum: header.checksum }))
    }
}
