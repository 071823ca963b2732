//! Computes the checksums of a [`Fingerprint`].

use std::io::{self, Read};
use std::sync::{Arc, OnceLock};

use crc32fast::Hasher;
use parking_lot::Mutex;
use stoa_columnstore::checksum;
use stoa_files::RemoteFile;

use crate::position::{Edges, Fingerprint};

/// The most bytes of a head or a tail. Stored fingerprints depend on it.
pub const EDGE_BYTES: u64 = 4096;

/// The edges of the first `bytes` bytes of a file.
pub fn edges(file: &dyn RemoteFile, bytes: u64, head_bytes: u64) -> io::Result<Edges> {
    let length = bytes.min(EDGE_BYTES);
    let head_bytes = head_bytes.min(length) as u32;
    let (head, tail) = (file.read(0, head_bytes as usize)?, file.read(bytes - length, length as usize)?);
    Ok(Edges { head_bytes, head: checksum(&head), tail: checksum(&tail) })
}

/// Whether a file that is long enough has the edges of a prefix, or the prefix has none.
pub fn has_edges(file: &dyn RemoteFile, prefix: &Fingerprint) -> io::Result<bool> {
    prefix.edges.map_or(Ok(true), |known| Ok(edges(file, prefix.bytes, known.head_bytes.into())? == known))
}

/// Consumes the length of a prefix from a stream, and returns whether all its checksums match.
pub fn starts_with(stream: &mut dyn Read, prefix: &Fingerprint) -> io::Result<bool> {
    let (mut left, mut whole, mut buffer, mut tail) = (prefix.bytes, Hasher::new(), vec![], vec![]);
    while left > 0 {
        buffer.clear();
        let read = Read::take(&mut *stream, left.min(64 * EDGE_BYTES)).read_to_end(&mut buffer)?;
        if read == 0 || left == prefix.bytes && prefix.edges.is_some_and(|edges| !is_head(&buffer, &edges)) {
            return Ok(false);
        }
        whole.update(&buffer);
        tail.extend_from_slice(&buffer[read.saturating_sub(EDGE_BYTES as usize)..]);
        tail.drain(..tail.len().saturating_sub(EDGE_BYTES as usize));
        left -= read as u64;
    }
    Ok(prefix.whole.is_none_or(|sum| sum == whole.finalize()) && prefix.edges.is_none_or(|edges| edges.tail == checksum(&tail)))
}

/// Whether a file that starts with these bytes has this head.
pub fn is_head(start: &[u8], edges: &Edges) -> bool {
    start.get(..edges.head_bytes as usize).is_some_and(|head| checksum(head) == edges.head)
}

/// A file that extends the CRC of a prefix with each read that continues it.
pub struct Summed {
    file: Arc<dyn RemoteFile>,
    /// The length of the prefix, and its CRC.
    sum: Mutex<Option<(u64, Hasher)>>,
    /// The last bytes of the file, once a read has included them.
    tail: OnceLock<Vec<u8>>,
}

impl Summed {
    pub fn new(file: Arc<dyn RemoteFile>, prefix: &Fingerprint) -> Summed {
        let sum = if prefix.bytes == 0 { Some(Hasher::new()) } else { prefix.whole.map(Hasher::new_with_initial) };
        Summed { file, tail: OnceLock::new(), sum: Mutex::new(sum.map(|sum| (prefix.bytes, sum))) }
    }

    /// The length of the prefix so far, and its CRC.
    pub fn sum(&self) -> Option<(u64, u32)> {
        self.sum.lock().clone().map(|(bytes, sum)| (bytes, sum.finalize()))
    }
}

impl RemoteFile for Summed {
    fn size(&self) -> u64 {
        self.file.size()
    }

    fn read(&self, from: u64, length: usize) -> io::Result<Vec<u8>> {
        let (tail_start, is_last) = (self.size().saturating_sub(EDGE_BYTES), from.saturating_add(length as u64) == self.size());
        let bytes = match self.tail.get() {
            Some(tail) if is_last && from == tail_start => tail.clone(),
            _ => self.file.read(from, length)?,
        };
        if is_last && let Some(tail) = tail_start.checked_sub(from).and_then(|at| bytes.get(at as usize..)) {
            self.tail.get_or_init(|| tail.to_vec());
        }
        if let Some((end, sum)) = &mut *self.sum.lock()
            && let Some(new) = end.checked_sub(from).and_then(|known| bytes.get(known as usize..))
        {
            sum.update(new);
            *end += new.len() as u64;
        }
        Ok(bytes)
    }
}
