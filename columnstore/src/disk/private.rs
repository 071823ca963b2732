//! Creates files and folders that only their owner can read. They hold rows, password hashes and the credentials of pipelines.

use std::fs::{DirBuilder, File, OpenOptions};
use std::io;
use std::path::Path;

/// Options for writing a file, which is private if it is new.
#[must_use]
pub fn private_file() -> OpenOptions {
    let mut options = File::options();
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
    options.write(true);
    options
}

/// Replaces a small private file atomically. With `fsync` it is durable afterwards.
///
/// # Errors
/// Those of the file system.
pub fn replace_file(path: &Path, bytes: &[u8], fsync: bool) -> io::Result<()> {
    let temporary = path.with_extension("new");
    // A leftover has its own owner and permissions, so it is never reused.
    let _ = std::fs::remove_file(&temporary);
    let mut file = private_file().create_new(true).open(&temporary)?;
    io::Write::write_all(&mut file, bytes)?;
    if fsync {
        file.sync_all()?;
    }
    std::fs::rename(&temporary, path)?;
    path.parent().filter(|_| fsync).map_or(Ok(()), |folder| File::open(folder)?.sync_all())
}

/// Creates a private folder, unless it exists. Missing folders above it get the default permissions.
///
/// # Errors
/// Those of the file system.
pub fn create_private_folder(path: &Path) -> io::Result<()> {
    path.parent().map_or(Ok(()), std::fs::create_dir_all)?;
    create_private_folders(path)
}

/// As [`create_private_folder`], within a data directory: the folders above it are private too.
pub(crate) fn create_private_folders(path: &Path) -> io::Result<()> {
    private_folder().recursive(true).create(path)
}

/// Creates the missing folders of a relative path in `parent`, which must exist.
pub(super) fn create_private_subfolders(parent: &Path, relative: &Path) -> io::Result<()> {
    let path = parent.join(relative);
    let create = || private_folder().create(&path).or_else(|error| if path.is_dir() { Ok(()) } else { Err(error) });
    match (create(), relative.parent().filter(|above| !above.as_os_str().is_empty())) {
        (Err(error), Some(above)) if error.kind() == io::ErrorKind::NotFound => {
            create_private_subfolders(parent, above).and_then(|()| create())
        }
        (created, _) => created,
    }
}

fn private_folder() -> DirBuilder {
    let mut builder = DirBuilder::new();
    #[cfg(unix)]
    std::os::unix::fs::DirBuilderExt::mode(&mut builder, 0o700);
    builder
}
