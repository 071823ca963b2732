//! The operating system's files, written within the limits of a [`Reserve`].

use std::io::{self, Read, Write};
use std::path::Path;
use std::sync::Arc;

use arrow::buffer::Buffer;

use super::reserve::{Purpose, Reserve};
use super::root::Root;
use super::{Disk, DiskFile, FileBytes, FileStamp, LocalDisk, LocalFile};

/// Concurrent writers may take the space that was released for a write.
const RETRIES: usize = 8;

/// A [`LocalDisk`] on which the kind of a file decides how much of the reserve it may use.
#[derive(Clone)]
pub(crate) struct RationedDisk {
    pub root: Arc<Root>,
    pub reserve: Arc<Reserve>,
    /// The purpose of the segments that are built or received on it.
    pub segments: Purpose,
}

impl RationedDisk {
    fn ration(&self, path: &Path) -> Ration {
        let purpose = match path.extension().and_then(|extension| extension.to_str()) {
            // Each record was admitted before it was queued.
            Some("log") => Purpose::Deletion,
            Some("segment" | "part") => self.segments,
            Some("new") if path.ends_with("manifest.new") || path.ends_with("stoa.version.new") => Purpose::Checkpoint,
            Some("index" | "state" | "new") => Purpose::Growth,
            _ => Purpose::Reclaim,
        };
        Ration { reserve: Arc::clone(&self.reserve), purpose }
    }
}

struct Ration {
    reserve: Arc<Reserve>,
    purpose: Purpose,
}

impl Ration {
    /// Runs an operation that needs space, and that has no effect if it fails.
    fn spend<T>(&self, bytes: usize, operation: impl Fn() -> io::Result<T>) -> io::Result<T> {
        self.reserve.admit(self.purpose, bytes as u64)?;
        for _ in 0..RETRIES {
            match operation() {
                Err(error) if error.kind() == io::ErrorKind::StorageFull => {
                    self.reserve.admit_measured(self.purpose, bytes as u64)?;
                    if !self.reserve.release(bytes as u64) {
                        return Err(error);
                    }
                }
                done => return done,
            }
        }
        operation()
    }
}

impl Disk for RationedDisk {
    fn create(&self, path: &Path) -> io::Result<Box<dyn DiskFile>> {
        self.root.check()?;
        let ration = self.ration(path);
        Ok(Box::new(RationedFile { file: ration.spend(0, || LocalFile::create(path))?, ration }))
    }

    fn open(&self, path: &Path) -> io::Result<Box<dyn DiskFile>> {
        self.root.check()?;
        Ok(Box::new(RationedFile { file: LocalFile::open(path)?, ration: self.ration(path) }))
    }

    fn read(&self, path: &Path) -> io::Result<Buffer> {
        LocalDisk.read(path)
    }

    fn read_start(&self, path: &Path, length: u64) -> io::Result<Buffer> {
        LocalDisk.read_start(path, length)
    }

    fn reader(&self, path: &Path) -> io::Result<Box<dyn Read>> {
        LocalDisk.reader(path)
    }

    fn reader_at(&self, path: &Path, offset: u64) -> io::Result<Box<dyn Read>> {
        LocalDisk.reader_at(path, offset)
    }

    fn map(&self, path: &Path) -> io::Result<FileBytes> {
        LocalDisk.map(path)
    }

    fn length(&self, path: &Path) -> io::Result<u64> {
        LocalDisk.length(path)
    }

    fn stamp(&self, path: &Path) -> Option<FileStamp> {
        LocalDisk.stamp(path)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.root.check()?;
        self.ration(from).spend(0, || LocalDisk.rename(from, to))
    }

    fn link(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.root.check()?;
        LocalDisk.link(from, to)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.root.check()?;
        LocalDisk.remove(path)
    }

    fn remove_folder(&self, path: &Path) -> io::Result<()> {
        self.root.check()?;
        LocalDisk.remove_folder(path)
    }

    fn create_folder(&self, path: &Path) -> io::Result<()> {
        self.root.check()?;
        self.ration(path).spend(0, || self.root.create_folder(path))
    }

    fn list(&self, path: &Path) -> io::Result<Vec<(String, bool)>> {
        LocalDisk.list(path)
    }

    fn sync_folder(&self, path: &Path) -> io::Result<()> {
        LocalDisk.sync_folder(path)
    }
}

struct RationedFile {
    file: LocalFile,
    ration: Ration,
}

impl Write for &RationedFile {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.ration.spend(bytes.len(), || (&self.file).write(bytes))
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl DiskFile for RationedFile {
    fn append(&self, bytes: &[u8]) -> io::Result<()> {
        let mut writer = self;
        writer.write_all(bytes)
    }

    /// Preallocation only saves time, so it pauses while space is short.
    fn reserve(&self, length: u64) -> bool {
        self.ration.reserve.is_short() || self.file.reserve(length)
    }

    fn allocate(&self, length: u64) -> io::Result<()> {
        self.file.allocate(length)
    }

    fn truncate(&self, length: u64) -> io::Result<()> {
        self.file.truncate(length)
    }

    fn sync(&self) -> io::Result<()> {
        self.file.sync()
    }
}
