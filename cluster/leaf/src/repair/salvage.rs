//! Reads segment files from copies that are not open. A copy with a damaged manifest or log may have the last healthy version of a file.

use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::Path;

use stoa_columnstore::FileFingerprint;

/// Distance of the footer's checksum from the end of a segment file; see docs/format.md.
const CHECKSUM_FROM_END: u64 = 24;

/// Up to `most` bytes of the file below `folder` whose trailer states this fingerprint. They are not verified.
pub(super) fn read_part(folder: &Path, wanted: FileFingerprint, offset: u64, most: usize) -> Option<Vec<u8>> {
    let file = find(folder, wanted)?;
    let mut part = vec![0; wanted.length.checked_sub(offset)?.min(most as u64) as usize];
    file.read_exact_at(&mut part, offset).ok()?;
    Some(part)
}

fn find(folder: &Path, wanted: FileFingerprint) -> Option<File> {
    fs::read_dir(folder).ok()?.flatten().find_map(|entry| {
        let metadata = entry.metadata().ok()?;
        if metadata.is_dir() {
            return find(&entry.path(), wanted);
        }
        if metadata.len() != wanted.length {
            return None;
        }
        let (file, mut checksum) = (File::open(entry.path()).ok()?, [0; 8]);
        file.read_exact_at(&mut checksum, wanted.length.checked_sub(CHECKSUM_FROM_END)?).ok()?;
        (u64::from_le_bytes(checksum) == wanted.footer_checksum).then_some(file)
    })
}
