//! Reads segment files from copies that are not open. A copy with a damaged manifest or log may have the last healthy version of a file.

use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::Path;

use stoa_columnstore::FileFingerprint;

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
        File::open(entry.path()).ok().filter(|file| FileFingerprint::stated_by(file) == Some(wanted))
    })
}
