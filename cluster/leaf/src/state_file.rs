//! Small files beside a copy's log: little-endian 64-bit words, followed by their complements as a check.

use std::path::Path;
use std::{fs, io};

use stoa_columnstore::internal::replace_file;

/// The words of a file; `None` if it is missing or empty, as an unsynced file can be after a crash.
pub(crate) fn read<const N: usize>(path: &Path) -> io::Result<Option<[u64; N]>> {
    let bytes = match fs::read(path) {
        Ok(bytes) if !bytes.is_empty() => bytes,
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        _ => return Ok(None),
    };
    let mut found = bytes.as_chunks::<8>().0.iter().copied().map(u64::from_le_bytes);
    let words: [u64; N] = std::array::from_fn(|_| found.next().unwrap_or(0));
    if encode(&words) == bytes { Ok(Some(words)) } else { Err(io::Error::other("the file is damaged")) }
}

/// Replaces a file atomically. A failure is only logged, because a leaf with a full disk must still serve reads.
pub(crate) fn write(path: &Path, words: &[u64], fsync: bool) {
    if let Err(error) = replace(path, words, fsync) {
        tracing::warn!(%error, "could not write {}", path.display());
    }
}

/// As [`write`], for a caller that depends on the file.
pub(crate) fn replace(path: &Path, words: &[u64], fsync: bool) -> io::Result<()> {
    replace_file(path, &encode(words), fsync)
}

fn encode(words: &[u64]) -> Vec<u8> {
    words.iter().copied().chain(words.iter().map(|word| !word)).flat_map(u64::to_le_bytes).collect()
}
