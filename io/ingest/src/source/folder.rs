//! The FS source: a folder, a file or a glob pattern. A file's version is its modification time.

use std::fs::{self, DirEntry, File, Metadata};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{FileExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;

use stoa_files::Cancel;

use super::files::{OpenFile, changed, check_cancel};
use super::pattern::{PathPattern, Positions, WILDCARDS};
use super::{ListedFile, SourceAccess, settings};
use crate::{Error, FileVersion, Result, SourceSpec};

const EMPTY_FILES: &str = "process_zero_byte_files";

#[derive(Debug)]
pub(super) struct Folder {
    /// The location up to its first component with a wildcard.
    pub root: PathBuf,
    pattern: PathPattern,
    /// The location has no wildcard, so `root` may be a file.
    is_literal: bool,
    /// An empty file has usually not been written yet.
    lists_empty_files: bool,
    access: SourceAccess,
}

#[derive(Default)]
struct Listing {
    files: Vec<ListedFile>,
    pending: Vec<(PathBuf, Positions)>,
}

impl Folder {
    pub fn new(spec: &SourceSpec, access: &SourceAccess) -> Result<Folder> {
        settings::check_keys(spec, &["suffixes", EMPTY_FILES], &[])?;
        let location = access.resolve_location(spec.kind, &spec.location)?;
        let (mut root, mut parts) = (PathBuf::from("/"), location.split('/').peekable());
        // Brackets are common in the names of real folders.
        let is_literal = |root: &Path, part: &str| !part.contains(WILDCARDS) || (!part.contains('*') && root.join(part).is_dir());
        while let Some(part) = parts.next_if(|part| is_literal(&root, part)) {
            root.push(part);
        }
        let pattern = parts.collect::<Vec<_>>().join("/");
        Ok(Folder {
            root: access.check_path(&root)?,
            pattern: PathPattern::new(&pattern)?,
            is_literal: pattern.is_empty(),
            lists_empty_files: settings::flag(&spec.config, EMPTY_FILES)?,
            access: access.clone(),
        })
    }

    /// The metadata of the root, unless it does not exist yet.
    pub fn probe(&self) -> Result<Option<Metadata>> {
        match existing(&self.root, fs::metadata(&self.root))? {
            Some(root) if !(root.is_dir() || self.is_literal && root.is_file()) => {
                let expected = if self.is_literal { "a regular file or a directory" } else { "a directory" };
                Err(Error::Invalid(format!("'{}' is not {expected}", self.root.display())))
            }
            root => Ok(root),
        }
    }

    pub fn list(&self, cancel: &Cancel) -> Result<Vec<ListedFile>> {
        let mut listing = Listing::default();
        match self.probe()? {
            // A misspelled or unmounted folder must not look like an idle one.
            None => return Err(Error::Unavailable(format!("'{}' does not exist", self.root.display()))),
            Some(root) if root.is_dir() => listing.pending.push((self.root.clone(), self.pattern.start())),
            Some(root) => self.add(self.root.clone(), &root, &mut listing)?,
        }
        while let Some((folder, positions)) = listing.pending.pop() {
            for entry in existing(&folder, fs::read_dir(&folder))?.into_iter().flatten() {
                check_cancel(cancel)?;
                let Some(entry) = existing(&folder, entry)? else { break };
                self.visit(&entry, &positions, &mut listing)?;
            }
        }
        Ok(listing.files)
    }

    /// Costs one `stat` for a name that matches, and none for other files.
    fn visit(&self, entry: &DirEntry, positions: &[usize], listing: &mut Listing) -> Result<()> {
        let (path, name) = (entry.path(), entry.file_name());
        let name = name.to_string_lossy();
        let Some(kind) = existing(&path, entry.file_type())? else { return Ok(()) };
        let is_match = !kind.is_dir() && self.pattern.accepts(positions, &name);
        let inside = if kind.is_file() { vec![] } else { self.pattern.enter(positions, &name, kind.is_symlink()) };
        if !is_match && inside.is_empty() {
            return Ok(());
        }
        let metadata = if kind.is_symlink() { fs::metadata(&path) } else { entry.metadata() };
        let is_wanted = |found: &Metadata| if found.is_dir() { !inside.is_empty() } else { found.is_file() && is_match };
        let Some(metadata) = existing(&path, metadata)?.filter(is_wanted) else { return Ok(()) };
        if kind.is_symlink() {
            self.access.check_path(&path)?;
        }
        if metadata.is_dir() {
            listing.pending.push((path, inside));
            return Ok(());
        }
        self.add(path, &metadata, listing)
    }

    fn add(&self, path: PathBuf, metadata: &Metadata, listing: &mut Listing) -> Result<()> {
        if metadata.len() == 0 && !self.lists_empty_files {
            return Ok(());
        }
        let name = path.into_os_string().into_string();
        let name = name.map_err(|name| Error::Invalid(format!("file name {name:?} is not valid UTF-8: rename the file")))?;
        let file = FileVersion { name, size: metadata.len(), version: version(metadata) };
        listing.files.push(ListedFile { file, modified: metadata.modified().unwrap_or(UNIX_EPOCH) });
        Ok(())
    }

    pub fn open(&self, listed: &FileVersion) -> Result<Box<dyn OpenFile>> {
        let path = self.access.check_path(Path::new(&listed.name))?;
        // Opening would block if a FIFO has replaced the file.
        let file = File::options().read(true).custom_flags(libc::O_NONBLOCK).open(&path);
        let file = existing(&path, file)?.ok_or_else(|| changed(listed))?;
        // A link may have been replaced since the first check. The resolved path must be allowed and lead to the open file.
        let path = existing(&path, path.canonicalize())?.ok_or_else(|| changed(listed))?;
        let opened = LocalFile { file, path: self.access.check_path(&path)?, listed: listed.clone() };
        opened.verify()?;
        Ok(Box::new(opened))
    }
}

struct LocalFile {
    file: File,
    /// Without symbolic links.
    path: PathBuf,
    listed: FileVersion,
}

impl OpenFile for LocalFile {
    fn read(&self, from: u64, length: usize, _: &Cancel) -> Result<Vec<u8>> {
        let mut bytes = vec![0; length];
        existing(&self.path, self.file.read_exact_at(&mut bytes, from))?.ok_or_else(|| changed(&self.listed))?;
        Ok(bytes)
    }

    fn verify(&self) -> Result<()> {
        let open = existing(&self.path, self.file.metadata())?;
        let named = existing(&self.path, fs::symlink_metadata(&self.path))?;
        let is_same = open.zip(named).is_some_and(|(open, named)| {
            let is_listed = open.is_file() && open.len() == self.listed.size && version(&open) == self.listed.version;
            is_listed && (open.dev(), open.ino()) == (named.dev(), named.ino())
        });
        if is_same { Ok(()) } else { Err(changed(&self.listed)) }
    }
}

fn version(metadata: &Metadata) -> String {
    format!("{}.{:09}", metadata.mtime(), metadata.mtime_nsec())
}

/// Classifies the error of a file operation. `None`: the file, or that part of it, does not exist.
fn existing<T>(path: &Path, result: io::Result<T>) -> Result<Option<T>> {
    result.map(Some).or_else(|error| {
        let message = format!("cannot read '{}': {error}", path.display());
        match error.kind() {
            ErrorKind::NotFound | ErrorKind::NotADirectory | ErrorKind::UnexpectedEof => Ok(None),
            ErrorKind::PermissionDenied => Err(Error::Denied(message)),
            ErrorKind::InvalidFilename | ErrorKind::InvalidInput => Err(Error::Invalid(message)),
            _ if error.raw_os_error() == Some(libc::ELOOP) => Ok(None),
            _ => Err(Error::Unavailable(message)),
        }
    })
}
