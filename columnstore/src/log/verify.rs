//! Verifies a log file in constant memory, whatever the size of its records.

use std::io::{self, BufRead, BufReader, Read};
use std::path::Path;

use super::{HEADER, Position, is_zero, parse_header};
use crate::Result;
use crate::checksum::digest;
use crate::error::{corrupt, io_error};

const BUFFER_BYTES: usize = 64 << 10;

/// Verifies that a file holds complete records from `lsn` on, followed only by zeros. Returns the next LSN.
pub(crate) fn verify(path: &Path, file: impl Read, lsn: u64) -> Result<u64> {
    let mut file = BufReader::with_capacity(BUFFER_BYTES, file);
    let (mut next, mut bytes) = (Position { at: 0, lsn }, Vec::with_capacity(HEADER));
    loop {
        let damaged = |what: &str| corrupt(path, &next.describe(what));
        bytes.clear();
        read_chunks(&mut file, HEADER, |chunk| bytes.extend_from_slice(chunk)).map_err(io_error(path))?;
        let header = match parse_header(&bytes) {
            Ok(header) => header,
            Err(what) => {
                let mut is_padding = is_zero(&bytes);
                read_chunks(&mut file, usize::MAX, |chunk| is_padding &= is_zero(chunk)).map_err(io_error(path))?;
                return if is_padding { Ok(next.lsn) } else { Err(damaged(what)) };
            }
        };
        let mut body = digest();
        if read_chunks(&mut file, header.length, |chunk| body.update(chunk)).map_err(io_error(path))? < header.length {
            return Err(damaged("is truncated"));
        }
        if body.finalize() != header.checksum {
            return Err(damaged("does not match its checksum"));
        }
        next.advance(path, &header)?;
    }
}

/// Passes up to `length` bytes to `each`, and returns their number.
fn read_chunks(file: &mut impl BufRead, length: usize, mut each: impl FnMut(&[u8])) -> io::Result<usize> {
    let mut read = 0;
    while read < length {
        let chunk = match file.fill_buf() {
            Ok([]) => break,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
            chunk => chunk?,
        };
        let taken = chunk.len().min(length - read);
        each(&chunk[..taken]);
        file.consume(taken);
        read += taken;
    }
    Ok(read)
}
