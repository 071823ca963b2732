//! Online verification of the files that only a restart reads: the format version, the manifest and the log.
//!
//! Their content is also in memory, so a checkpoint repairs them without another copy.

use std::io::Read;
use std::sync::Arc;

use super::Database;
use super::repair::CheckedSegments;
use crate::catalog::manifest::MANIFEST;
use crate::catalog::{Catalog, directory};
use crate::disk::FileStamp;
use crate::disk::root::is_removed;
use crate::error::{corrupt, io_error};
use crate::{Result, log};

impl Database {
    /// Verifies that a restart would recover every commit, and writes a checkpoint otherwise. `is_in_use` must be false once the
    /// deletion of the directory has begun, so that its missing files are not reported as damage.
    #[must_use]
    pub fn check_log(self: &Arc<Self>, is_in_use: impl FnOnce() -> bool) -> CheckedSegments {
        let (files, mut checked) = (&self.files, CheckedSegments::default());
        let _alone = self.maintenance.checkpointing.lock();
        let Some(error) = self.verify_log().err().filter(|_| is_in_use()) else {
            files.integrity.forget(&files.root);
            return checked;
        };
        files.integrity.note_damaged(&files.root, &error);
        match self.replace_log() {
            Ok(()) => {
                files.integrity.note_repaired(&files.root, "with a checkpoint");
                checked.repaired.push(error.to_string());
            }
            Err(why) => checked.damaged.push(format!("{error}; cannot write a checkpoint: {why}")),
        }
        checked
    }

    /// The stamps of these files.
    pub(super) fn log_stamps(&self) -> Vec<FileStamp> {
        let (disk, root) = (&*self.files.disk, self.root());
        let logs = log::files(disk, root).unwrap_or_default().into_iter().map(|number| log::file_path(root, number));
        logs.chain([MANIFEST, directory::VERSION_FILE].map(|name| root.join(name))).filter_map(|path| disk.stamp(&path)).collect()
    }

    fn verify_log(&self) -> Result<()> {
        let (disk, root) = (&*self.files.disk, self.root());
        let (last, length, end, _manifest_lock) = {
            let head = self.head.lock();
            // Commits report a log that has failed, and replace it.
            if head.log.write().is_err() || head.log.is_broken() || self.log_failure().is_some() {
                return Ok(());
            }
            (head.log_number, head.log.length(), head.catalog.sequence, self.manifest_lock.lock())
        };
        if directory::version(disk, root)?.is_none() {
            return Err(corrupt(&root.join(directory::VERSION_FILE), "the file is missing"));
        }
        let (Catalog { sequence: mut lsn, .. }, first) = Catalog::load(&self.files)?;
        let older = log::files(disk, root).map(|numbers| numbers.into_iter().filter(|number| (first..last).contains(number)))?;
        for (number, length) in older.map(|number| (number, u64::MAX)).chain([(last, length)]) {
            let path = log::file_path(root, number);
            let file = disk.reader(&path).map_err(io_error(&path))?;
            lsn = log::verify::verify(&path, file.take(length), lsn + 1)? - 1;
        }
        if lsn != end {
            return Err(corrupt(&log::file_path(root, last), &format!("the log ends at LSN {lsn} instead of {end}")));
        }
        Ok(())
    }

    fn replace_log(self: &Arc<Self>) -> Result<()> {
        let (disk, root) = (&*self.files.disk, self.root());
        if is_removed(disk, root).map_err(io_error(root))? {
            return Err(corrupt(root, "the directory is missing"));
        }
        self.write_checkpoint()?;
        self.files.store_version(self.options.fsync)?;
        self.verify_log()
    }
}
