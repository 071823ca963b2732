//! The data directories of a leaf: one for each partition that it has.

use std::fs;
use std::path::{Path, PathBuf};

use stoa_catalog::Catalog;
use stoa_columnstore::{Error as StorageError, lock_file};
use stoa_leaf::{kept_catalog, parse_folder};

use super::Found;
use crate::{Error, Result};

const LOCK_FILE: &str = "LOCK";

/// The data directories in the directory of a leaf; `databases` is its folder with them.
pub(super) fn directories(root: &Path, databases: &Path) -> Result<Found> {
    let Some(lock) = lock_file(&root.join(LOCK_FILE))? else {
        return Err(StorageError::Locked { path: root.to_owned(), pid: None }.into());
    };
    // Without it the number of partitions of a database is unknown.
    let catalog: Catalog = kept_catalog(root).and_then(|bytes| Catalog::decode_copy(&bytes).ok()).unwrap_or_default();
    let mut found = Vec::new();
    for database in folders(databases)? {
        let partitions = catalog.database(&name(&database)).map_or(0, |database| database.partitions.len() as u32);
        for folder in folders(&database)? {
            let ordinal = parse_folder(&name(&folder)).map(|(ordinal, _)| ordinal);
            let part = ordinal.filter(|ordinal| *ordinal < partitions).map(|ordinal| (ordinal, partitions));
            found.push((folder, part));
        }
    }
    Ok(Found { directories: found, _lock: Some(lock) })
}

fn name(folder: &Path) -> String {
    folder.file_name().unwrap_or_default().to_string_lossy().into_owned()
}

/// The folders in a folder, in order.
fn folders(folder: &Path) -> Result<Vec<PathBuf>> {
    let entries = fs::read_dir(folder).map_err(Error::file(folder))?;
    let paths: std::io::Result<Vec<PathBuf>> = entries.map(|entry| Ok(entry?.path())).collect();
    let mut paths = paths.map_err(Error::file(folder))?;
    paths.retain(|path| path.is_dir());
    paths.sort_by_key(|path| (path.to_string_lossy().len(), path.clone()));
    Ok(paths)
}
