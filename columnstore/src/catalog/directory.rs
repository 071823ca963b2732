//! The folder of a data directory: format version, lock, and cleanup after a crash.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File, TryLockError};
use std::io::{ErrorKind, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::manifest::{MANIFEST, TEMPORARY};
use super::segment_changes::entries;
use super::updated_rows::pinned_segments;
use super::{Catalog, Files};
use crate::disk::Disk;
use crate::disk::reserve::BALLAST;
use crate::error::{corrupt, io_error};
use crate::log::Change;
use crate::position::Position;
use crate::version::{BASE_VERSION, FORMAT_VERSION, NATIVE_VERSION};
use crate::{Error, Result, log};

const OLDEST_VERSION: u32 = 1;

pub(crate) const VERSION_FILE: &str = "stoa.version";
const VERSION_TEMPORARY: &str = "stoa.version.new";
const LOCK_FILE: &str = "LOCK";
/// The error of some file systems when a folder is synced.
const EBADF: i32 = 9;
const TABLES: &str = "tables";
/// How long to wait for this process to close the directory.
const CLOSING: std::time::Duration = std::time::Duration::from_secs(2);

/// Rejects a folder that is not a data directory before anything is created in it.
pub(crate) fn check_before_lock(disk: &dyn Disk, root: &Path) -> Result<()> {
    match version(disk, root)? {
        Some(_) => Ok(()),
        None => check_empty(disk, root),
    }
}

/// Checks the version, and creates what a new directory needs.
pub(crate) fn prepare(files: &Arc<Files>, fsync: bool) -> Result<()> {
    let Files { disk, root, .. } = &**files;
    disk.create_folder(root).map_err(io_error(root))?;
    let known = version(&**disk, root)?;
    if known.is_none() {
        check_empty(&**disk, root)?;
    }
    let tables = files.tables();
    disk.create_folder(&tables).map_err(io_error(&tables))?;
    if known.is_none() && fsync {
        sync_above(&**disk, root)?;
    }
    if known.is_none() && !disk.list(root).map_err(io_error(root))?.iter().any(|(name, _)| name == MANIFEST) {
        Catalog::new(Arc::clone(files)).store(1, fsync)?;
    }
    *files.version.lock() = known.unwrap_or_default().max(BASE_VERSION);
    if known < Some(BASE_VERSION) { files.store_version(fsync) } else { Ok(()) }
}

impl Files {
    /// Writes the version file.
    pub(crate) fn store_version(&self, fsync: bool) -> Result<()> {
        let version = self.version.lock();
        write_version(&*self.disk, &self.root, *version, fsync)
    }

    /// Raises the directory to a version. This precedes the first commit that older releases cannot read.
    pub(crate) fn upgrade_to(&self, needed: u32, fsync: bool) -> Result<()> {
        let mut version = self.version.lock();
        if *version < needed {
            write_version(&*self.disk, &self.root, needed, fsync)?;
            *version = needed;
        }
        Ok(())
    }

    /// Raises the directory to the version that these changes need.
    pub(crate) fn upgrade_for(&self, changes: &[Change], fsync: bool) -> Result<()> {
        changes.iter().try_for_each(|change| match change {
            Change::CreateTable { def, .. } | Change::AlterTable { def, .. } if def.needs_version_5() => {
                self.upgrade_to(FORMAT_VERSION, fsync)
            }
            Change::CreateView { name, sql } if super::view_needs_version_5(name, sql) => self.upgrade_to(FORMAT_VERSION, fsync),
            Change::CreateTable { def, .. } | Change::AlterTable { def, .. } if def.uses_native_types() => {
                self.upgrade_to(NATIVE_VERSION, fsync)
            }
            Change::Insert { rows, .. } if rows.updated().is_some() => self.upgrade_to(FORMAT_VERSION, fsync),
            change if entries(change).iter().any(|entry| !entry.bases.is_empty()) => self.upgrade_to(FORMAT_VERSION, fsync),
            Change::Prepare { changes, .. } => self.upgrade_for(changes, fsync),
            _ => Ok(()),
        })
    }
}

/// Makes the name of a new directory durable, and those of the folders above it, which may be new too. Folders that must not be
/// read are not new, and some file systems (autofs) do not support it.
pub(crate) fn sync_above(disk: &dyn Disk, root: &Path) -> Result<()> {
    for folder in root.ancestors().skip(1) {
        let folder = if folder.as_os_str().is_empty() { Path::new(".") } else { folder };
        match disk.sync_folder(folder) {
            Err(e) if e.kind() == ErrorKind::PermissionDenied => {}
            Err(e) if matches!(e.kind(), ErrorKind::InvalidInput | ErrorKind::Unsupported) || e.raw_os_error() == Some(EBADF) => {
            }
            synced => synced.map_err(io_error(folder))?,
        }
    }
    Ok(())
}

fn write_version(disk: &dyn Disk, root: &Path, version: u32, fsync: bool) -> Result<()> {
    let (path, temporary) = (root.join(VERSION_FILE), root.join(VERSION_TEMPORARY));
    let _ = disk.remove(&temporary);
    let write = || -> std::io::Result<()> {
        let file = disk.create(&temporary)?;
        file.append(format!("{version}\n").as_bytes())?;
        if fsync {
            file.sync()?;
        }
        disk.rename(&temporary, &path)?;
        if fsync { disk.sync_folder(root) } else { Ok(()) }
    };
    write().map_err(io_error(&path))
}

/// The format version, if there is one; one that cannot be read is an error.
pub(crate) fn version(disk: &dyn Disk, root: &Path) -> Result<Option<u32>> {
    let path = root.join(VERSION_FILE);
    let text = match disk.read(&path) {
        Ok(text) => text,
        Err(e) if e.kind() == ErrorKind::NotFound => return Ok(None),
        Err(e) => return Err(io_error(&path)(e)),
    };
    let found = std::str::from_utf8(&text).ok().and_then(|t| t.strip_suffix('\n')).and_then(|t| t.parse().ok());
    match found {
        Some(found) if (OLDEST_VERSION..=FORMAT_VERSION).contains(&found) => Ok(Some(found)),
        Some(found) => Err(Error::Version { path: root.to_path_buf(), found, expected: FORMAT_VERSION }),
        None => Err(corrupt(&path, "it does not contain a version number")),
    }
}

/// A folder without a version may contain only what an interrupted creation left.
fn check_empty(disk: &dyn Disk, root: &Path) -> Result<()> {
    let known = [LOCK_FILE, BALLAST, MANIFEST, TEMPORARY, TABLES, VERSION_TEMPORARY];
    for (name, _) in disk.list(root).map_err(io_error(root))? {
        if !known.contains(&name.as_str()) {
            let what = format!("{} is not a Stoa data directory and is not empty: it contains {name}", root.display());
            return Err(Error::Invalid(what));
        }
    }
    Ok(())
}

/// Takes the lock of a data directory, held while the file is open.
pub(crate) fn take_lock(root: &Path) -> Result<File> {
    let path = root.join(LOCK_FILE);
    let holder = || fs::read_to_string(&path).ok().and_then(|text| text.trim().parse::<u32>().ok());
    let mut found = lock_file(&path)?;
    // A background task of this process may still hold a directory that it has closed.
    let until = std::time::Instant::now() + CLOSING;
    while found.is_none() && holder() == Some(std::process::id()) && std::time::Instant::now() < until {
        std::thread::sleep(std::time::Duration::from_millis(5));
        found = lock_file(&path)?;
    }
    let Some(mut file) = found else {
        let pid = holder();
        return Err(Error::Locked { path: root.to_path_buf(), pid });
    };
    match file.set_len(0).and_then(|()| writeln!(file, "{}", std::process::id())) {
        Err(error) if error.kind() != ErrorKind::StorageFull => Err(io_error(&path)(error)),
        // The lock holds without the process ID.
        _ => Ok(file),
    }
}

/// Locks a file, creating it if necessary. The lock is held while the returned file is open; `None` if another process has it.
///
/// # Errors
/// [`Error::Io`].
pub fn lock_file(path: &Path) -> Result<Option<File>> {
    let file = crate::disk::private::private_file().read(true).create(true).truncate(false).open(path).map_err(io_error(path))?;
    match file.try_lock() {
        Ok(()) => Ok(Some(file)),
        Err(TryLockError::WouldBlock) => Ok(None),
        Err(TryLockError::Error(e)) => Err(io_error(path)(e)),
    }
}

/// Removes files that the catalog does not name: those of loads that did not commit, and of dropped tables and indexes.
pub(crate) fn remove_leftovers(catalog: &Catalog) -> Result<()> {
    let files = &catalog.files;
    for temporary in [TEMPORARY, VERSION_TEMPORARY] {
        let _ = files.disk.remove(&files.root.join(temporary));
    }
    adopt_states(catalog);
    let indexes: Vec<PathBuf> = catalog.segment_parts().flat_map(|part| part.index_files().adopt()).collect();
    let parts = catalog.segment_parts().chain(pinned_segments(catalog).flat_map(crate::Segment::parts));
    let named: BTreeSet<&Path> = parts.map(|part| part.path()).chain(indexes.iter().map(PathBuf::as_path)).collect();
    let entries = |folder: &Path| -> Result<Vec<(PathBuf, bool)>> {
        let entries = files.disk.list(folder).map_err(io_error(folder))?;
        Ok(entries.into_iter().map(|(name, is_folder)| (folder.join(name), is_folder)).collect())
    };
    let remove = |path: &Path, is_folder: bool| remove_or_spool(files, path, is_folder).map_err(io_error(path));
    for (table, is_folder) in entries(&files.tables())? {
        let id = table.file_name().and_then(|name| name.to_str()?.parse().ok());
        let known = id.and_then(|id| catalog.table_of(id)).is_some_and(|known| table.ends_with(known.id.to_string()));
        if !known || !is_folder {
            remove(&table, is_folder)?;
            continue;
        }
        for (partition, is_folder) in entries(&table)? {
            for (file, is_folder) in if is_folder { entries(&partition)? } else { vec![(partition, false)] } {
                if !named.contains(file.as_path()) {
                    remove(&file, is_folder)?;
                }
            }
        }
    }
    Ok(())
}

/// Removes a file or folder, apart from the segments that the archive may lack.
fn remove_or_spool(files: &Files, path: &Path, is_folder: bool) -> std::io::Result<()> {
    if !is_folder {
        return if files.spool.keep_segment(path) { Ok(()) } else { files.disk.remove(path) };
    }
    if files.spool.is_on() {
        files.disk.list(path)?.iter().try_for_each(|(name, is_folder)| remove_or_spool(files, &path.join(name), *is_folder))?;
    }
    files.disk.remove_folder(path)
}

/// Hands the state files of materialized views to their segments, and removes the others. The directory can do without any of them.
fn adopt_states(catalog: &Catalog) {
    let Files { disk, states, .. } = &*catalog.files;
    let names = disk.list(&states.path).unwrap_or_default();
    let mut found: BTreeSet<PathBuf> = names.into_iter().map(|(name, _)| states.path.join(name)).collect();
    for table in catalog.tables.values() {
        table.segments().for_each(|segment| segment.adopt_states(table.def.materialized_views(), &mut found));
    }
    for orphan in found {
        let _ = disk.remove(&orphan);
    }
}

/// A segment whose file is missing.
pub(crate) fn missing_segment(catalog: &Catalog) -> Result<Option<PathBuf>> {
    let mut known: BTreeMap<&Path, BTreeSet<String>> = BTreeMap::new();
    for path in catalog.segment_files().map(|segment| segment.path()) {
        let (Some(folder), Some(name)) = (path.parent(), path.file_name()) else { continue };
        if !known.contains_key(folder) {
            let entries = catalog.files.disk.list(folder).map_err(io_error(folder))?;
            known.insert(folder, entries.into_iter().map(|(name, _)| name).collect());
        }
        if !known.get(folder).is_some_and(|names| names.contains(&*name.to_string_lossy())) {
            return Ok(Some(path.to_path_buf()));
        }
    }
    Ok(None)
}

/// Removes the log files before `first_log`, which a manifest at `checkpoint` has replaced, and the empty ones after `last_log`.
pub(crate) fn remove_logs(files: &Files, checkpoint: Position, first_log: u64, last_log: u64) -> Result<()> {
    for number in log::files(&*files.disk, &files.root)?.into_iter().filter(|number| !(first_log..=last_log).contains(number)) {
        let path = log::file_path(&files.root, number);
        if number >= first_log || !files.spool.keep_log(&path, number, checkpoint) {
            files.disk.remove(&path).map_err(io_error(&path))?;
        }
    }
    Ok(())
}
