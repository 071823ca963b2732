//! Confines the writes of an open data directory to its own folder.
//!
//! Queries and background tasks can hold a directory after its folder was deleted or moved. Their writes must neither create the
//! folder again nor change another directory that has taken its path.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;

use super::Disk;
use super::private::{create_private_folders, create_private_subfolders};

/// The latest user of each path in this process.
static USERS: Mutex<BTreeMap<PathBuf, Weak<Root>>> = Mutex::new(BTreeMap::new());

/// Whether the folder of a data directory is missing or empty. A repair must not write there.
pub(crate) fn is_removed(disk: &dyn Disk, root: &Path) -> io::Result<bool> {
    Ok(disk.list(root)?.is_empty())
}

/// Moves a closed data directory to a path, after it has stopped the writes of a deleted one that is still open there.
///
/// # Errors
/// Those of [`std::fs::rename`].
pub fn move_directory(from: &Path, to: &Path) -> io::Result<()> {
    drop(Root::claim(to));
    std::fs::rename(from, to)
}

/// The folder of a data directory.
pub(crate) struct Root {
    path: PathBuf,
    absolute: PathBuf,
    is_replaced: AtomicBool,
}

impl Root {
    /// Takes a path over from its previous user. The folder, or its leaf, must be locked.
    pub(crate) fn claim(path: &Path) -> Arc<Root> {
        let absolute = std::path::absolute(path).unwrap_or_else(|_| path.to_path_buf());
        let root = Arc::new(Root { path: path.to_path_buf(), absolute: absolute.clone(), is_replaced: AtomicBool::new(false) });
        let previous = USERS.lock().insert(absolute, Arc::downgrade(&root));
        if let Some(previous) = previous.and_then(|previous| previous.upgrade()) {
            previous.is_replaced.store(true, Ordering::Release);
        }
        root
    }

    /// Fails once another directory has the path.
    pub(super) fn check(&self) -> io::Result<()> {
        if self.is_replaced.load(Ordering::Acquire) {
            return Err(io::Error::new(io::ErrorKind::NotFound, "the data directory was replaced"));
        }
        Ok(())
    }

    /// Creates a folder and the missing ones above it. For a folder inside the directory, that excludes the root.
    pub(super) fn create_folder(&self, path: &Path) -> io::Result<()> {
        match path.strip_prefix(&self.path) {
            Ok(inside) if path != self.path => create_private_subfolders(&self.path, inside),
            _ => create_private_folders(path),
        }
    }
}

impl Drop for Root {
    fn drop(&mut self) {
        let mut users = USERS.lock();
        if users.get(&self.absolute).is_some_and(|user| user.strong_count() == 0) {
            users.remove(&self.absolute);
        }
    }
}
