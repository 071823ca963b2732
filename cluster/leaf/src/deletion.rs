//! Atomic deletion of folders that may still be open, and recovery from a deletion by someone else.

use std::fs;
use std::io::ErrorKind;
use std::path::Path;

use stoa_rpc::Result;

use crate::partition::io;

/// Deletes a folder if it exists. It is first renamed to `scratch`, so that neither a crash nor a running checkpoint or repair leaves part
/// of it in place.
pub(crate) fn delete(folder: &Path, scratch: &Path) -> Result<()> {
    let _ = fs::remove_dir_all(scratch);
    if fs::rename(folder, scratch).is_ok() {
        // The next deletion or start removes what remains.
        let _ = fs::remove_dir_all(scratch);
        return Ok(());
    }
    // The disk is full, or the folder is on another file system.
    match fs::remove_dir_all(folder) {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(io(folder, &error)),
        _ => Ok(()),
    }
}

/// Creates the folder of an open data directory again if it is missing or empty, which lets the repair of its files begin. Returns whether
/// it did. The `log` folder makes a restart during that repair find a damaged directory instead of a new one.
pub(crate) fn recreate(root: &Path) -> bool {
    let is_deleted = match fs::read_dir(root) {
        Ok(mut entries) => entries.next().is_none(),
        Err(error) => error.kind() == ErrorKind::NotFound,
    };
    if !is_deleted || stoa_columnstore::internal::create_private_folder(&root.join("log")).is_err() {
        return false;
    }
    tracing::warn!("{} was deleted: repairing its files", root.display());
    if let Err(error) = root.ancestors().take(3).try_for_each(|folder| fs::File::open(folder)?.sync_all()) {
        tracing::warn!(%error, "could not sync {}", root.display());
    }
    true
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_folder_is_deleted_while_files_are_added() {
        let root = tempfile::tempdir().unwrap();
        let folder = root.path().join("copy");
        fs::create_dir(&folder).unwrap();
        std::thread::scope(|scope| {
            scope.spawn(|| (0..20_000).try_for_each(|file| fs::write(folder.join(file.to_string()), "")));
            stoa_testing::wait_until("files are being added", || folder.join("500").exists());
            delete(&folder, &root.path().join("deleting")).unwrap();
        });
        assert!(!folder.exists());
    }
}
