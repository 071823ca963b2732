//! Crash recovery: replay of the write-ahead log on the state of the manifest.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::{Catalog, Files, directory, updated_rows};
use crate::disk::Disk;
use crate::error::{corrupt, io_error};
use crate::log::record_time::record_time;
use crate::{Result, log};

/// Syncs the log that an earlier process wrote, which may have ended before it did: recovery builds on these records.
pub(crate) fn sync_found(files: &Files, first_log: u64) -> Result<()> {
    let disk = &*files.disk;
    disk.sync_folder(&files.root).map_err(io_error(&files.root))?;
    for number in log::files(disk, &files.root)?.into_iter().filter(|number| *number >= first_log) {
        let path = log::file_path(&files.root, number);
        disk.open(&path).and_then(|file| file.sync()).map_err(io_error(&path))?;
    }
    Ok(())
}

/// Recovery: replays the log on the manifest's state. Returns the number of the last log file with a record. A file with a torn
/// tail goes to `cut` with the length of its whole records, once it is certain that no record follows it, so that damaged files
/// are left untouched.
pub(crate) fn recover(catalog: &mut Catalog, first_log: u64, cut: &mut dyn FnMut(&Path, u64) -> Result<()>) -> Result<u64> {
    let files = Arc::clone(&catalog.files);
    let numbers = log::files(&*files.disk, &files.root)?;
    let mut last = first_log.saturating_sub(1);
    let mut torn: Option<(PathBuf, u64, String)> = None;
    catalog.is_recovering = true;
    for number in numbers.iter().filter(|number| **number >= first_log) {
        let path = log::file_path(&files.root, *number);
        let bytes = files.disk.read(&path).map_err(io_error(&path))?;
        if let Some((path, _, what)) = torn.as_ref().filter(|_| bytes.iter().any(|byte| *byte != 0)) {
            return Err(corrupt(path, what));
        }
        let next = catalog.sequence + 1;
        let read = log::read_file(&path, &bytes, next, &mut |record| {
            let changes = log::decode_changes(record.body).map_err(|what| corrupt(&path, &what))?;
            let lsn = record.lsn;
            files.spool.clock.observe(record_time(record.body).unwrap_or(0));
            for change in &changes {
                catalog.apply(change).map_err(|e| corrupt(&path, &format!("record {lsn} cannot be applied ({e})")))?;
            }
            (catalog.sequence, catalog.term, catalog.checksum) = (lsn, record.term, record.checksum);
            Ok(())
        })?;
        drop(bytes);
        if read.whole > 0 {
            last = *number;
        }
        if let Some(what) = read.torn {
            torn = Some((path, read.whole, what));
        }
    }
    catalog.is_recovering = false;
    updated_rows::check_complete(catalog)?;
    if let Some((path, whole, what)) = torn {
        // A file is removed only after the record that drops it is on disk. So this record was durable once: it is damaged, not
        // torn.
        if let Some(missing) = directory::missing_segment(catalog)? {
            let what = format!("{what}, and {} is missing, so this is not an interrupted write", missing.display());
            return Err(corrupt(&path, &what));
        }
        cut(&path, whole)?;
    }
    Ok(last)
}

pub(crate) fn cut_file(disk: &dyn Disk, path: &Path, length: u64, fsync: bool) -> Result<()> {
    let cut = || {
        let file = disk.open(path)?;
        file.truncate(length)?;
        if fsync { file.sync() } else { Ok(()) }
    };
    cut().map_err(io_error(path))
}
