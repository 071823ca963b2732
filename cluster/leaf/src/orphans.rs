//! Copies that were set aside because they may hold acknowledged writes. Only `CLEAR ORPHAN DATABASES` deletes them.

use std::collections::BTreeMap;
use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use parking_lot::Mutex;
use stoa_columnstore::internal::create_private_folder;
use stoa_columnstore::{CopyReceiver, Database, Error};
use stoa_rpc::Result;
use stoa_rpc::replication::{CopyReport, orphan_database, orphan_name};

use crate::partition::io;

/// `ENFILE` and `EMFILE`, which have no [`ErrorKind`].
const TOO_MANY_FILES: [i32; 2] = [23, 24];

/// The extension of a copy that is being written. Its source is intact until the copy is complete.
const UNFINISHED: &str = "part";

/// The folders `<database>.orphan<n>.<ordinal>` of a leaf.
pub(crate) struct Orphans {
    root: PathBuf,
    /// Bytes by reported name and ordinal.
    sizes: Mutex<BTreeMap<(String, u32), u64>>,
}

impl Orphans {
    pub fn open(root: PathBuf) -> Orphans {
        let parse = |entry: fs::DirEntry| {
            let folder = entry.file_name().into_string().ok()?;
            let (name, ordinal) = folder.rsplit_once('.').filter(|(name, _)| orphan_database(name).is_some())?;
            Some(((name.to_owned(), ordinal.parse().ok()?), size(&entry.path())))
        };
        let entries = || fs::read_dir(&root).into_iter().flatten().flatten();
        for unfinished in entries().map(|entry| entry.path()).filter(|path| path.extension().is_some_and(|end| end == UNFINISHED))
        {
            let _ = fs::remove_dir_all(unfinished);
        }
        let sizes = entries().filter_map(parse).collect();
        Orphans { root, sizes: Mutex::new(sizes) }
    }

    fn folder(&self, name: &str, ordinal: u32) -> PathBuf {
        self.root.join(format!("{name}.{ordinal}"))
    }

    /// The folders of the orphans of a partition.
    pub fn folders(&self, database: &str, ordinal: u32) -> Vec<PathBuf> {
        let sizes = self.sizes.lock();
        let own = sizes.keys().rev().filter(|(name, of)| orphan_database(name) == Some(database) && *of == ordinal);
        own.map(|(name, _)| self.folder(name, ordinal)).collect()
    }

    /// Moves the folder of a copy here, unless an earlier attempt did.
    pub fn adopt(&self, from: &Path, database: &str, ordinal: u32, why: &str) -> Result<()> {
        let mut sizes = self.sizes.lock();
        let mut names = (1..u64::MAX).map(|number| orphan_name(database, number));
        let name = names.find(|name| !self.folder(name, ordinal).exists()).unwrap_or_default();
        let to = self.folder(&name, ordinal);
        match create_private_folder(&self.root).and_then(|()| fs::rename(from, &to)) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
            moved => moved.map_err(|error| io(from, &error))?,
        }
        tracing::warn!(database, ordinal, why, "a copy was set aside as an orphan in {}", to.display());
        sizes.insert((name, ordinal), size(&to));
        let sync = |folder: &Path| fs::File::open(folder).and_then(|file| file.sync_all()).map_err(|error| io(folder, &error));
        self.root.ancestors().take(2).chain(from.parent()).try_for_each(sync)
    }

    /// Keeps the current state of a data directory that stays in use.
    pub fn adopt_copy(&self, of: &Database, database: &str, ordinal: u32, why: &str) -> Result<()> {
        let (source, folder) = (of.copy_source(), self.root.join(format!("{database}.{UNFINISHED}")));
        let keep = || {
            let copy = CopyReceiver::begin(&folder, of.options().fsync)?;
            for file in source.files() {
                let mut receiver = copy.file(&file.name)?;
                receiver.write(file.open()?.bytes())?;
                receiver.finish()?;
            }
            copy.finish(&source.manifest()?)?;
            self.adopt(&folder, database, ordinal, why)
        };
        keep().inspect_err(|_| drop(fs::remove_dir_all(&folder)))
    }

    /// Lists the orphans, except those that an operator has moved away.
    pub fn report(&self) -> Vec<CopyReport> {
        let mut sizes = self.sizes.lock();
        sizes.retain(|(name, ordinal), _| self.folder(name, *ordinal).exists());
        let report = |((name, ordinal), bytes): (&(String, u32), &u64)| {
            let failure = format!("set aside as an orphan in {}", self.folder(name, *ordinal).display());
            CopyReport { database: name.clone(), ordinal: *ordinal, failure, bytes: *bytes, ..CopyReport::default() }
        };
        sizes.iter().map(report).collect()
    }

    /// Deletes the orphan that was reported under a name, if there is one.
    pub fn remove(&self, name: &str, ordinal: u32) -> Result<()> {
        if !self.sizes.lock().contains_key(&(name.to_owned(), ordinal)) {
            return Ok(());
        }
        let folder = self.folder(name, ordinal);
        fs::remove_dir_all(&folder).map_err(|error| io(&folder, &error))
    }
}

/// Whether a copy that fails to open with this error is damaged. Otherwise the machine is at fault, and a new copy is no cure.
pub(crate) fn is_damage(error: &Error) -> bool {
    use ErrorKind::{OutOfMemory, QuotaExceeded, ReadOnlyFilesystem, StorageFull};
    match error {
        Error::Locked { .. } => false,
        Error::Io { source, .. } => {
            !matches!(source.kind(), StorageFull | QuotaExceeded | ReadOnlyFilesystem | OutOfMemory)
                && source.raw_os_error().is_none_or(|code| !TOO_MANY_FILES.contains(&code))
        }
        _ => true,
    }
}

fn size(folder: &Path) -> u64 {
    let of =
        |entry: fs::DirEntry| entry.metadata().map_or(0, |file| if file.is_dir() { size(&entry.path()) } else { file.len() });
    fs::read_dir(folder).into_iter().flatten().flatten().map(of).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_interrupted_copy_is_deleted_and_an_orphan_is_kept() {
        let root = tempfile::tempdir().unwrap();
        let folders = ["shop.part".to_owned(), format!("{}.0", orphan_name("part", 1))].map(|name| root.path().join(name));
        for folder in &folders {
            fs::create_dir_all(folder.join("tables")).unwrap();
        }
        let orphans = Orphans::open(root.path().to_path_buf());
        assert_eq!((folders.map(|folder| folder.exists()), orphans.report().len()), ([false, true], 1));
    }
}
