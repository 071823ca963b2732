//! Reads metadata files, within the allow-list and within limits, and caches their decoded form.
//!
//! A cache entry only saves reading and decoding: every use checks the caller's access and the file's current version.

use std::any::Any;
use std::fs::File;
use std::io;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::sync::{Arc, LazyLock};

use parking_lot::Mutex;
use stoa_files::internal::{SizedCache, confined, leaves_folders, memory_limit, percent_decoded, remote_store};
use stoa_files::{Cancel, Error, RemoteFile, is_address};

use crate::{Result, invalid};

/// The size of one metadata file, stored or decoded, is at most this and a quarter of the memory limit.
const MAX_BYTES: usize = 1 << 30;
/// The cache takes at most this and a sixteenth of the memory limit.
const MAX_CACHE_BYTES: usize = 256 << 20;
/// The files in a metadata folder.
const MAX_LISTED: usize = 1_000_000;
/// Concurrent requests for metadata.
pub(crate) const REQUESTS: usize = 16;

type Cached = (String, Arc<dyn Any + Send + Sync>);

static CACHE: LazyLock<Mutex<SizedCache<PathBuf, Cached>>> = LazyLock::new(|| Mutex::new(SizedCache::new(0)));

/// The most bytes of a metadata file, and of what is decoded from it.
pub(crate) fn max_bytes() -> usize {
    MAX_BYTES.min(memory_limit() / 4)
}

/// Fails if something takes more than [`max_bytes`].
pub(crate) fn check_size(what: &str, bytes: usize) -> std::result::Result<(), String> {
    if bytes <= max_bytes() {
        return Ok(());
    }
    let origin = if max_bytes() < MAX_BYTES { ", a quarter of the memory limit" } else { "" };
    Err(format!("{what} exceeds the limit of {} MiB{origin}", max_bytes() >> 20))
}

/// A decoded file.
pub(crate) trait Decoded: Send + Sync + 'static {
    /// Its size in memory, about.
    fn bytes(&self) -> usize;
}

/// The files that a statement may read.
#[derive(Clone)]
pub struct Storage {
    /// The folders and addresses of `--files`; `None`: all files.
    pub folders: Option<Arc<[PathBuf]>>,
    /// Stops reading.
    pub cancel: Cancel,
}

/// A location without the differences of spelling between writers.
pub(crate) fn normalized(location: &str) -> String {
    if let Some(path) = location.strip_prefix("file:") {
        return path.strip_prefix("//localhost").or_else(|| path.strip_prefix("//")).unwrap_or(path).to_owned();
    }
    let key = location.strip_prefix("s3a://").or_else(|| location.strip_prefix("s3n://"));
    key.map_or_else(|| location.to_owned(), |key| format!("s3://{key}"))
}

impl Storage {
    /// The path of a location, in which `%` has no special meaning.
    fn locate(&self, location: &str) -> Result<PathBuf> {
        let mut name = normalized(location);
        if name.starts_with("s3://") {
            name = name.replace('%', "%25").replace('#', "%23").replace('?', "%3F");
        }
        let Some(folders) = &self.folders else { return Ok(name.into()) };
        let path = confined(folders, &name).filter(|path| !leaves_folders(folders, path));
        path.ok_or_else(|| invalid(location, "the file is outside the allowed directories of this server (--files)"))
    }

    /// The same for a file that will be opened. Opening a pipe would wait for its writer.
    pub(crate) fn locate_file(&self, location: &str) -> Result<PathBuf> {
        let path = self.locate(location)?;
        let is_special = !is_address(&path) && path.metadata().is_ok_and(|about| !about.is_file());
        if is_special { Err(invalid(location, "this is not a regular file")) } else { Ok(path) }
    }

    pub(crate) fn open(&self, location: &str) -> Result<Opened> {
        let path = self.locate_file(location)?;
        let failed = |source| Error::File { path: location.to_owned(), source };
        self.cancel.check().map_err(failed)?;
        let (file, version): (Arc<dyn RemoteFile>, _) = if is_address(&path) {
            let file = remote_store().and_then(|store| store.open(&path.to_string_lossy(), &self.cancel)).map_err(failed)?;
            (file.clone(), file.etag().map(|etag| format!("{} {etag}", file.size())))
        } else {
            let (file, version) = Local::open(&path).map_err(failed)?;
            (Arc::new(file), Some(version))
        };
        Ok(Opened { location: location.to_owned(), path, file, version })
    }

    /// The names of the files in a folder; none if it does not exist.
    pub(crate) fn list(&self, folder: &str) -> Result<Vec<String>> {
        let path = self.locate(folder)?;
        let names = if is_address(&path) { self.list_remote(&path.to_string_lossy()) } else { list_local(&path) };
        let names = names.map_err(|source| Error::File { path: folder.to_owned(), source })?;
        if names.len() > MAX_LISTED {
            Err(invalid(folder, format!("the folder has more than {MAX_LISTED} files")))
        } else {
            Ok(names)
        }
    }

    fn list_remote(&self, folder: &str) -> io::Result<Vec<String>> {
        let addresses = remote_store()?.list(&format!("{folder}/"), MAX_LISTED + 1, &self.cancel)?;
        // The files of subfolders keep their slash, so that they count toward the limit and match no name.
        let depth = folder.split('/').count();
        Ok(addresses.iter().filter_map(|address| address.splitn(depth + 1, '/').nth(depth)).map(percent_decoded).collect())
    }

    /// The decoded form of a file, which must depend only on its content.
    pub(crate) fn cached<T: Decoded>(&self, location: &str, decode: impl FnOnce(&Opened) -> Result<T>) -> Result<Arc<T>> {
        let opened = self.open(location)?;
        let known = CACHE.lock().get(&opened.path).filter(|(version, _)| opened.version.as_ref() == Some(version));
        if let Some(value) = known.and_then(|(_, value)| value.downcast().ok()) {
            return Ok(value);
        }
        let value = Arc::new(decode(&opened)?);
        if let Some(version) = opened.version {
            let (mut cache, bytes) = (CACHE.lock(), value.bytes() + 2 * location.len() + size_of::<T>());
            cache.resize(MAX_CACHE_BYTES.min(memory_limit() / 16));
            cache.insert(opened.path, (version, value.clone()), bytes);
        }
        Ok(value)
    }
}

/// Loads some files, at once if they are remote.
pub(crate) fn load_all<T: Send>(locations: &[&str], load: &(impl Fn(&str) -> Result<T> + Sync)) -> Result<Vec<T>> {
    if locations.len() < 2 || !is_address(Path::new(&normalized(locations[0]))) {
        return locations.iter().map(|location| load(location)).collect();
    }
    std::thread::scope(|scope| {
        let threads: Vec<_> = locations.iter().map(|location| (location, scope.spawn(|| load(location)))).collect();
        threads
            .into_iter()
            .map(|(location, thread)| thread.join().map_err(|_| invalid(location, "the file cannot be decoded"))?)
            .collect()
    })
}

fn list_local(folder: &Path) -> io::Result<Vec<String>> {
    let entries = match std::fs::read_dir(folder) {
        Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) => return Ok(vec![]),
        entries => entries?,
    };
    entries.take(MAX_LISTED + 1).map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned())).collect()
}

/// One version of a file.
pub(crate) struct Opened {
    pub location: String,
    pub path: PathBuf,
    file: Arc<dyn RemoteFile>,
    version: Option<String>,
}

impl Opened {
    pub fn size(&self) -> u64 {
        self.file.size()
    }

    pub fn invalid(&self, what: impl std::fmt::Display) -> Error {
        invalid(&self.location, what)
    }

    pub fn read_all(&self) -> Result<Vec<u8>> {
        self.read(0, self.size())
    }

    pub fn read(&self, from: u64, length: u64) -> Result<Vec<u8>> {
        if from.checked_add(length).is_none_or(|end| end > self.size()) {
            return Err(self.invalid("the file is truncated"));
        }
        check_size("the metadata file", length as usize).map_err(|what| self.invalid(what))?;
        self.file.read(from, length as usize).map_err(|source| Error::File { path: self.location.clone(), source })
    }
}

struct Local {
    file: File,
    size: u64,
}

impl Local {
    /// A file with its version.
    fn open(path: &Path) -> io::Result<(Local, String)> {
        let file = File::open(path)?;
        let about = file.metadata()?;
        let version = format!("{} {} {} {}", about.len(), about.ino(), about.ctime(), about.ctime_nsec());
        Ok((Local { file, size: about.len() }, version))
    }
}

impl RemoteFile for Local {
    fn size(&self) -> u64 {
        self.size
    }

    fn read(&self, from: u64, length: usize) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; length];
        self.file.read_exact_at(&mut bytes, from).map(|()| bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn locations_pass_the_allow_list_in_any_spelling() {
        let storage = Storage { folders: Some(["/lake".into(), "s3://bucket/open".into()].into()), cancel: Cancel::default() };
        for (location, path) in [
            ("file:/lake/a", "/lake/a"),
            ("file:///lake/k=%2F/a", "/lake/k=%2F/a"),
            ("t/a", "/lake/t/a"),
            ("s3a://bucket/open/k=%2F?/a", "s3://bucket/open/k=%252F%3F/a"),
        ] {
            assert_eq!(storage.locate(location).unwrap(), Path::new(path));
        }
        for location in
            ["file:/a", "/lake/../a", "file:///lakes/a", "s3a://bucket/a", "s3://bucket/open/../a", "http://127.0.0.1/a"]
        {
            assert!(storage.locate(location).is_err_and(|error| error.to_string().contains("--files")), "{location}");
        }
    }
}
