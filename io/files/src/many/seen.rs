//! File versions, by which several processes make sure that they read the same files. Each applies its own allow-list.

use std::fs;
use std::path::{Component, Path, PathBuf};
use std::time::UNIX_EPOCH;

use crate::remote::{is_address, is_web, store};
use crate::{Cancel, Error, Result, evidence};

/// With this many objects per reader, they are assigned whole, which saves a request for each.
const WHOLE_OBJECTS: usize = 8;
/// Concurrent requests for the versions of objects.
const REQUESTS: usize = 16;

const OUTSIDE: &str = "the file is outside the allowed directories of this leaf (--files DIR)";
const CHANGED: &str = "the file changed after the query started";

/// A file below one of the folders whose files a server reads, as it was before its rows were read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SeenFile {
    /// Which of the folders.
    pub(super) folder: u32,
    /// The path below it, or a URL.
    pub(super) name: String,
    pub(super) bytes: u64,
    pub(super) version: Version,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Version {
    /// The modification time, in nanoseconds since 1970.
    Local { changed: u64 },
    /// Without a tag, the size is an estimate.
    Remote { etag: Option<String> },
}

impl SeenFile {
    /// How a file below one of the folders is now; `None`: it is no plain file there.
    #[must_use]
    pub fn look(path: &Path, folders: &[PathBuf]) -> Option<SeenFile> {
        let (folder, below) = (0..).zip(folders).find_map(|(at, folder)| Some((at, path.strip_prefix(folder).ok()?)))?;
        let (bytes, changed) = state(path)?;
        Some(SeenFile { folder, name: below.to_str()?.to_owned(), bytes, version: Version::Local { changed } })
    }

    /// Where the file is, if it is here as it was seen.
    pub(super) fn find(&self, folders: &[PathBuf]) -> Result<PathBuf> {
        let name = Path::new(&self.name);
        let none = |what: &str| Error::content(name, what);
        let Version::Local { changed } = self.version else {
            let store = store().map_err(Error::file(name))?;
            let is_allowed =
                is_object(name) && folders.iter().any(|folder| store.is_below(&folder.to_string_lossy(), &self.name));
            return if is_allowed { without_evidence(name.to_owned()) } else { Err(none(OUTSIDE)) };
        };
        let folder = folders.get(self.folder as usize);
        let folder = folder.ok_or_else(|| none(OUTSIDE))?;
        let path = folder.join(name);
        let is_plain = name.components().all(|part| matches!(part, Component::Normal(_)));
        // A link may lead elsewhere.
        if !is_plain || !path.canonicalize().is_ok_and(|path| is_below(folders, &path)) {
            return Err(none("the file does not exist in the allowed directories of this leaf"));
        }
        if state(&path) != Some((self.bytes, changed)) {
            return Err(none(CHANGED));
        }
        without_evidence(path)
    }

    /// The current versions of S3 objects that so many processes will read; `None` if one is no such object or has no ETag.
    #[must_use]
    pub fn look_remote(paths: &[PathBuf], readers: usize, cancel: &Cancel) -> Option<Vec<SeenFile>> {
        let names: Vec<&str> = paths.iter().map(|path| path.to_str().filter(|_| is_object(path))).collect::<Option<_>>()?;
        let seen =
            |name: &str, bytes, etag| SeenFile { folder: 0, name: name.to_owned(), bytes, version: Version::Remote { etag } };
        let look = |name: &&str| {
            let file = store().ok()?.open(name, cancel).ok()?;
            Some(seen(name, file.size(), Some(file.etag().filter(|etag| !etag.is_empty())?.to_owned())))
        };
        if names.len() >= WHOLE_OBJECTS * readers {
            let bytes = look(names.first()?)?.bytes;
            return Some(names.iter().map(|name| seen(name, bytes, None)).collect());
        }
        std::thread::scope(|scope| {
            let chunks = names.chunks(names.len().div_ceil(REQUESTS).max(1));
            let threads: Vec<_> =
                chunks.map(|names| scope.spawn(|| names.iter().map(look).collect::<Option<Vec<_>>>())).collect();
            Some(threads.into_iter().map(|thread| thread.join().ok()?).collect::<Option<Vec<_>>>()?.concat())
        })
    }

    /// Fails if the file at `path` is not the version that was seen. If it is, so is a handle that was opened in between.
    pub(super) fn check(&self, path: &Path, cancel: &Cancel) -> Result<()> {
        let is_same = match &self.version {
            Version::Local { changed } => state(path) == Some((self.bytes, *changed)),
            Version::Remote { etag } => {
                let file = store().and_then(|store| store.open(&self.name, cancel)).map_err(Error::file(path))?;
                etag.is_none() || (file.size(), file.etag()) == (self.bytes, etag.as_deref())
            }
        };
        if is_same { Ok(()) } else { Err(Error::content(path, CHANGED)) }
    }

    /// Whether several processes can make sure that they read the same version.
    pub(super) fn is_versioned(&self) -> bool {
        self.version != Version::Remote { etag: None }
    }
}

/// Web servers are left out, since one without range requests would send the whole file to every reader.
fn is_object(path: &Path) -> bool {
    is_address(path) && !is_web(&path.to_string_lossy())
}

fn without_evidence(path: PathBuf) -> Result<PathBuf> {
    if evidence::of(&path).is_empty() {
        Ok(path)
    } else {
        Err(Error::content(&path, "the file has rows that do not match the inferred types"))
    }
}

/// The size of a plain file, and the time of its last change.
fn state(path: &Path) -> Option<(u64, u64)> {
    let about = fs::metadata(path).ok().filter(fs::Metadata::is_file)?;
    let changed = about.modified().ok()?.duration_since(UNIX_EPOCH).ok()?;
    Some((about.len(), u64::try_from(changed.as_nanos()).ok()?))
}

/// Whether a path without links is below one of the folders.
#[must_use]
pub fn is_below(folders: &[PathBuf], path: &Path) -> bool {
    folders.iter().any(|folder| folder.canonicalize().is_ok_and(|folder| path.starts_with(folder)))
}
