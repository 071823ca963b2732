//! The FS source: a folder, a file or a glob pattern. A file's version is its modification time.

use std::collections::HashMap;
use std::fs::{self, DirEntry, File, Metadata};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{FileExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

use stoa_files::Cancel;
use stoa_files::internal::refuse_lake_files;

use super::files::{OpenFile, changed, check_cancel};
use super::pattern::{PathPattern, Positions, WILDCARDS, is_visible};
use super::tracking::{FileId, Found, Unlisted, Writers};
use super::{SourceAccess, settings};
use crate::{Error, FileVersion, Result, SourceSpec};

#[derive(Debug)]
pub(super) struct Folder {
    /// The location up to its first component with a wildcard.
    pub root: PathBuf,
    pattern: PathPattern,
    /// The location has no wildcard, so `root` may be a file.
    is_literal: bool,
    access: SourceAccess,
}

#[derive(Default)]
struct Listing<'a> {
    /// Earlier names are left out.
    after: &'a str,
    files: Vec<Found>,
    pending: Vec<(PathBuf, Positions)>,
}

impl Folder {
    pub fn new(spec: &SourceSpec, access: &SourceAccess) -> Result<Folder> {
        settings::check_keys(spec, &["suffixes", settings::EMPTY_FILES], &[])?;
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

    pub fn list(&self, after: &str, cancel: &Cancel) -> Result<(Vec<Found>, Vec<Unlisted>)> {
        let (mut listing, mut unlisted) = (Listing { after, ..Listing::default() }, vec![]);
        match self.probe()? {
            // A misspelled or unmounted folder must not look like an idle one.
            None => return Err(Error::Unavailable(format!("'{}' does not exist", self.root.display()))),
            Some(root) if root.is_dir() => listing.pending.push((self.root.clone(), self.pattern.start())),
            Some(root) => listing.files.push(found(self.root.clone(), &root)?),
        }
        while let Some((folder, positions)) = listing.pending.pop() {
            // Looking up the dot requires the permission to enter it.
            let entries = match existing(&folder, fs::metadata(folder.join(".")).and_then(|_| fs::read_dir(&folder))) {
                Err(error @ Error::Denied(_)) if folder != self.root => {
                    unlisted.push(Unlisted { folder, error });
                    continue;
                }
                entries => entries?,
            };
            for entry in entries.into_iter().flatten() {
                check_cancel(cancel)?;
                let Some(entry) = existing(&folder, entry)? else { break };
                self.visit(&entry, &positions, &mut listing)?;
            }
        }
        // As in COPY, a file of such a table can be read by name.
        let paths = listing.files.iter().map(|found| PathBuf::from(&found.file.name)).filter(|path| *path != self.root);
        refuse_lake_files(&Vec::from_iter(paths)).map_err(|error| Error::Invalid(error.to_string()))?;
        Ok((without_aliases(listing.files), unlisted))
    }

    /// Implements [`super::FileSource::find_beside`].
    pub fn list_beside(&self, folder: &Path, is_wanted: &dyn Fn(&str) -> bool) -> Result<Vec<Found>> {
        let is_own = folder.starts_with(&self.root) || self.root.parent() == Some(folder) && self.root.is_file();
        let entries = (is_own && self.access.check_path(folder).is_ok()).then(|| fs::read_dir(folder).ok()).flatten();
        let mut files = vec![];
        for entry in entries.into_iter().flatten().flatten() {
            if entry.file_name().to_str().is_some_and(|name| is_visible(name, "") && is_wanted(name))
                && let Some(metadata) = existing(folder, entry.metadata())?.filter(Metadata::is_file)
            {
                files.push(found(entry.path(), &metadata)?);
            }
        }
        Ok(files)
    }

    /// Costs one `stat` for a name that matches, and none for other files.
    fn visit(&self, entry: &DirEntry, positions: &[usize], listing: &mut Listing<'_>) -> Result<()> {
        let (path, name) = (entry.path(), entry.file_name());
        let (name, full) = (name.to_string_lossy(), path.as_os_str().as_encoded_bytes());
        if full < listing.after.as_bytes() && !listing.after.as_bytes().starts_with(full) {
            return Ok(());
        }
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
        } else {
            listing.files.push(found(path, &metadata)?);
        }
        Ok(())
    }

    pub fn open(&self, listed: &FileVersion, inode: Option<u64>) -> Result<Box<dyn OpenFile>> {
        let path = self.access.check_path(Path::new(&listed.name))?;
        // Opening would block if a FIFO has replaced the file.
        let file = File::options().read(true).custom_flags(libc::O_NONBLOCK).open(&path);
        let file = existing(&path, file)?.ok_or_else(|| changed(listed))?;
        // A link may have been replaced since the first check. The resolved path must be allowed and lead to the open file.
        let path = existing(&path, path.canonicalize())?.ok_or_else(|| changed(listed))?;
        let opened = LocalFile { file, path: self.access.check_path(&path)?, listed: listed.clone(), inode };
        opened.verify(false)?;
        Ok(Box::new(opened))
    }
}

fn id(metadata: &Metadata) -> FileId {
    FileId::new(Some(metadata.ino()), metadata.created().ok())
}

fn found(path: PathBuf, metadata: &Metadata) -> Result<Found> {
    let name = path.into_os_string().into_string();
    let name = name.map_err(|name| Error::Invalid(format!("file name {name:?} is not valid UTF-8: rename the file")))?;
    let touched = Duration::new(metadata.ctime().try_into().unwrap_or(0), metadata.ctime_nsec().try_into().unwrap_or(0));
    Ok(Found {
        file: FileVersion { name, size: metadata.len(), version: version(metadata) },
        id: id(metadata),
        modified: metadata.modified().unwrap_or(UNIX_EPOCH),
        touched: UNIX_EPOCH.checked_add(touched).unwrap_or(UNIX_EPOCH),
    })
}

/// Removes the symbolic links to listed files, and the old names of files that were renamed during the listing.
fn without_aliases(mut files: Vec<Found>) -> Vec<Found> {
    let mut names = HashMap::<FileId, Vec<usize>>::with_capacity(files.len());
    files.iter().enumerate().for_each(|(at, found)| names.entry(found.id).or_default().push(at));
    let mut is_kept = vec![true; files.len()];
    for (shared, group) in names.iter().filter(|(_, group)| group.len() > 1) {
        // The later name is examined first, so that a file which moves on is not seen twice.
        let own = Vec::from_iter(group.iter().rev().map(|at| (*at, fs::symlink_metadata(&files[*at].file.name).ok())));
        let are_links = own.iter().all(|(_, metadata)| metadata.as_ref().is_some_and(Metadata::is_symlink));
        own.iter().for_each(|(at, metadata)| is_kept[*at] = are_links || metadata.as_ref().map(id) == Some(*shared));
    }
    let mut is_kept = is_kept.into_iter();
    files.retain(|_| is_kept.next() == Some(true));
    files
}

struct LocalFile {
    file: File,
    /// Without symbolic links.
    path: PathBuf,
    listed: FileVersion,
    inode: Option<u64>,
}

impl OpenFile for LocalFile {
    fn read(&self, from: u64, length: usize, _: &Cancel) -> Result<Vec<u8>> {
        let mut bytes = vec![0; length];
        existing(&self.path, self.file.read_exact_at(&mut bytes, from))?.ok_or_else(|| changed(&self.listed))?;
        Ok(bytes)
    }

    fn next_hole(&self, from: u64) -> Option<u64> {
        rustix::fs::seek(&self.file, rustix::fs::SeekFrom::Hole(from)).ok()
    }

    fn writers(&self) -> Writers {
        Writers::of(&self.file)
    }

    fn verify(&self, is_exact: bool) -> Result<()> {
        let open = existing(&self.path, self.file.metadata())?;
        let named = existing(&self.path, fs::symlink_metadata(&self.path))?;
        let is_same = open.zip(named).is_some_and(|(open, named)| {
            let FileVersion { size, version: listed, .. } = &self.listed;
            let is_listed = if is_exact { open.len() == *size && version(&open) == *listed } else { open.len() >= *size };
            is_listed
                && open.is_file()
                && self.inode.is_none_or(|inode| inode == open.ino())
                && (open.dev(), open.ino()) == (named.dev(), named.ino())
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
