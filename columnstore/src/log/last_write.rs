//! How far the log of a data directory reaches, without opening the directory.

use std::path::Path;

use super::{Change, decode_changes, file_path, files, first_lsn, read_file};
use crate::disk::{Disk, LocalDisk};

/// The term and LSN after which the log holds only housekeeping. `None` if the log is empty or not intact.
#[must_use]
pub fn last_logged_write(root: &Path) -> Option<(u64, u64)> {
    let is_housekeeping = |change: &Change| matches!(change, Change::Forget(_) | Change::Rewrite { .. });
    let mut last = None;
    for number in files(&LocalDisk, root).ok()? {
        let path = file_path(root, number);
        let bytes = LocalDisk.read(&path).ok()?;
        let read = read_file(&path, &bytes, first_lsn(&bytes).unwrap_or(0), &mut |record| {
            if last.is_none() || !decode_changes(record.body).is_ok_and(|changes| changes.iter().all(is_housekeeping)) {
                last = Some((record.term, record.lsn));
            }
            Ok(())
        });
        read.ok().filter(|read| read.torn.is_none())?;
    }
    last
}
