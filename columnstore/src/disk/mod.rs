//! The file system interface of storage, so that tests can inject faults.
//!
//! Storage relies on few guarantees: bytes are durable once [`DiskFile::sync`] has returned, names once [`Disk::sync_folder`]
//! has; a rename is atomic. Any part of what was not synced may survive a crash.

pub(crate) mod atomic_bits;
mod local_file;
pub(crate) mod mapped;
pub(crate) mod paged;
pub(crate) mod private;
pub(crate) mod rationed;
pub(crate) mod reserve;
pub(crate) mod root;
pub(crate) mod waiting;

use std::fs::{self, File};
use std::io::{self, Read, Seek};
use std::path::Path;
use std::time::{Duration, UNIX_EPOCH};

use arrow::buffer::{Buffer, MutableBuffer};

use local_file::LocalFile;
use mapped::map;

pub use crate::disk::mapped::FileBytes;

/// Bytes that are read at once.
const PIECE: usize = 1 << 20;
/// Smaller files are read instead of mapped: that takes less memory, and the number of maps of a process is limited.
const SMALL: u64 = 1 << 14;
/// File times advance with the kernel's timer tick, which is at most this long.
const CTIME_RESOLUTION: Duration = Duration::from_millis(10);

/// Metadata that changes when a file is written or replaced.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FileStamp {
    inode: u64,
    pub(crate) length: u64,
    /// The ctime, in seconds and nanoseconds.
    pub(crate) changed: (i64, i64),
    /// When the stamp was taken, if the ctime is so recent that another write could share it. Such a stamp equals no other.
    racy: Option<Duration>,
}

/// Where files are.
pub trait Disk: Send + Sync {
    /// Makes a file that is not there yet.
    ///
    /// # Errors
    /// Those of the disk.
    fn create(&self, path: &Path) -> io::Result<Box<dyn DiskFile>>;

    /// Opens a file that is there, to append to it.
    ///
    /// # Errors
    /// Those of the disk.
    fn open(&self, path: &Path) -> io::Result<Box<dyn DiskFile>>;

    /// All bytes of a file that is complete, aligned to 64 bytes.
    ///
    /// # Errors
    /// Those of the disk.
    fn read(&self, path: &Path) -> io::Result<Buffer>;

    /// The first bytes of a file, which may be appended to at the same time; all bytes if it is shorter.
    ///
    /// # Errors
    /// Those of the disk.
    fn read_start(&self, path: &Path, length: u64) -> io::Result<Buffer> {
        let bytes = self.read(path)?;
        Ok(bytes.slice_with_length(0, bytes.len().min(usize::try_from(length).unwrap_or(usize::MAX))))
    }

    /// Opens a file for sequential reading. It may be appended to at the same time.
    ///
    /// # Errors
    /// Those of the disk.
    fn reader(&self, path: &Path) -> io::Result<Box<dyn Read>> {
        Ok(Box::new(io::Cursor::new(self.read(path)?.to_vec())))
    }

    /// As [`Disk::reader`], from an offset on.
    ///
    /// # Errors
    /// Those of the disk.
    #[doc(hidden)]
    fn reader_at(&self, path: &Path, offset: u64) -> io::Result<Box<dyn Read>> {
        let mut file = self.reader(path)?;
        io::copy(&mut file.by_ref().take(offset), &mut io::sink())?;
        Ok(file)
    }

    /// All bytes of a segment's file. They may be read from the disk only on first access.
    ///
    /// # Errors
    /// Those of the disk.
    fn map(&self, path: &Path) -> io::Result<FileBytes> {
        self.read(path).map(FileBytes::from)
    }

    /// How many bytes a file has.
    ///
    /// # Errors
    /// Those of the disk.
    fn length(&self, path: &Path) -> io::Result<u64> {
        self.read(path).map(|bytes| bytes.len() as u64)
    }

    /// The stamp of a file; `None` if the file is missing or the disk has no stamps.
    fn stamp(&self, _path: &Path) -> Option<FileStamp> {
        None
    }

    /// Renames a file, replacing one that has the new name.
    ///
    /// # Errors
    /// Those of the disk.
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;

    /// Gives a complete file a second name, or makes a durable copy if the disk has no hard links.
    ///
    /// # Errors
    /// Those of the disk.
    fn link(&self, from: &Path, to: &Path) -> io::Result<()> {
        let (bytes, file) = (self.read(from)?, self.create(to)?);
        file.append(&bytes)?;
        file.sync()
    }

    /// Removes a file.
    ///
    /// # Errors
    /// Those of the disk.
    fn remove(&self, path: &Path) -> io::Result<()>;

    /// Removes a folder with all that is in it.
    ///
    /// # Errors
    /// Those of the disk.
    fn remove_folder(&self, path: &Path) -> io::Result<()>;

    /// Creates a folder, and the missing ones above it.
    ///
    /// # Errors
    /// Those of the disk.
    fn create_folder(&self, path: &Path) -> io::Result<()>;

    /// Lists a folder: names, and whether each is a folder. Empty if the folder does not exist.
    ///
    /// # Errors
    /// Those of the disk.
    fn list(&self, path: &Path) -> io::Result<Vec<(String, bool)>>;

    /// Makes the names in a folder durable.
    ///
    /// # Errors
    /// Those of the disk.
    fn sync_folder(&self, path: &Path) -> io::Result<()>;
}

/// A file that is written at its end.
pub trait DiskFile: Send + Sync {
    /// Writes at the end. After an error any part of the bytes may be there.
    ///
    /// # Errors
    /// Those of the disk.
    fn append(&self, bytes: &[u8]) -> io::Result<()>;

    /// Preallocates space up to a length, so that appending changes only the bytes of the file and not its metadata, which makes
    /// syncs cheaper. Returns whether it did: until it is truncated, the file may have that length, with zeros after the appended
    /// bytes.
    fn reserve(&self, _length: u64) -> bool {
        false
    }

    /// As [`DiskFile::reserve`], for a caller that depends on the space. Does nothing on a disk that cannot preallocate.
    ///
    /// # Errors
    /// Those of the disk. Part of the space may be allocated then.
    fn allocate(&self, _length: u64) -> io::Result<()> {
        Ok(())
    }

    /// Cuts the file to a length.
    ///
    /// # Errors
    /// Those of the disk.
    fn truncate(&self, length: u64) -> io::Result<()>;

    /// Makes all bytes durable (fsync).
    ///
    /// # Errors
    /// Those of the disk. Any part of the bytes since the last sync may be on disk then, and a successful retry proves nothing.
    fn sync(&self) -> io::Result<()>;
}

/// The operating system's files.
#[derive(Clone, Copy, Debug, Default)]
pub struct LocalDisk;

impl Disk for LocalDisk {
    fn create(&self, path: &Path) -> io::Result<Box<dyn DiskFile>> {
        Ok(Box::new(LocalFile::create(path)?))
    }

    fn open(&self, path: &Path) -> io::Result<Box<dyn DiskFile>> {
        Ok(Box::new(LocalFile::open(path)?))
    }

    fn read(&self, path: &Path) -> io::Result<Buffer> {
        self.read_start(path, u64::MAX)
    }

    fn read_start(&self, path: &Path, length: u64) -> io::Result<Buffer> {
        let file = File::open(path)?;
        let length = length.min(file.metadata()?.len());
        read(&file, length)
    }

    fn reader(&self, path: &Path) -> io::Result<Box<dyn Read>> {
        self.reader_at(path, 0)
    }

    fn reader_at(&self, path: &Path, offset: u64) -> io::Result<Box<dyn Read>> {
        let mut file = File::open(path)?;
        file.seek(io::SeekFrom::Start(offset))?;
        Ok(Box::new(file))
    }

    fn map(&self, path: &Path) -> io::Result<FileBytes> {
        let file = File::open(path)?;
        match file.metadata()?.len() {
            length @ ..SMALL => read(&file, length).map(FileBytes::from),
            length => map(&file, usize::try_from(length).map_err(io::Error::other)?),
        }
    }

    fn length(&self, path: &Path) -> io::Result<u64> {
        Ok(fs::metadata(path)?.len())
    }

    #[cfg(unix)]
    fn stamp(&self, path: &Path) -> Option<FileStamp> {
        use std::os::unix::fs::MetadataExt;
        let file = fs::metadata(path).ok()?;
        let ctime = Duration::new(file.ctime().max(0) as u64, file.ctime_nsec() as u32);
        let racy = UNIX_EPOCH.elapsed().ok().filter(|now| now.abs_diff(ctime) < CTIME_RESOLUTION);
        Some(FileStamp { inode: file.ino(), length: file.len(), changed: (file.ctime(), file.ctime_nsec()), racy })
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        fs::rename(from, to)
    }

    fn link(&self, from: &Path, to: &Path) -> io::Result<()> {
        fs::hard_link(from, to).or_else(|_| {
            let (mut source, mut copy) = (File::open(from)?, private::private_file().create_new(true).open(to)?);
            io::copy(&mut source, &mut copy)?;
            copy.sync_data()
        })
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        fs::remove_file(path)
    }

    fn remove_folder(&self, path: &Path) -> io::Result<()> {
        fs::remove_dir_all(path)
    }

    fn create_folder(&self, path: &Path) -> io::Result<()> {
        private::create_private_folders(path)
    }

    fn list(&self, path: &Path) -> io::Result<Vec<(String, bool)>> {
        let entries = match fs::read_dir(path) {
            Err(e) if e.kind() == io::ErrorKind::NotFound => return Ok(vec![]),
            entries => entries?,
        };
        let entry = |entry: io::Result<fs::DirEntry>| {
            let entry = entry?;
            Ok((entry.file_name().to_string_lossy().into_owned(), entry.file_type()?.is_dir()))
        };
        entries.map(entry).collect()
    }

    fn sync_folder(&self, path: &Path) -> io::Result<()> {
        File::open(path)?.sync_all()
    }
}

/// Reads the start of a file into memory. Errors name the range of bytes.
fn read(file: &File, length: u64) -> io::Result<Buffer> {
    let length = usize::try_from(length).map_err(io::Error::other)?;
    let mut bytes = MutableBuffer::from_len_zeroed(length);
    for (i, piece) in bytes.as_slice_mut().chunks_mut(PIECE).enumerate() {
        let at = i * PIECE;
        (&*file).read_exact(piece).map_err(|e| io::Error::new(e.kind(), format!("bytes {at} to {}: {e}", at + piece.len())))?;
    }
    Ok(bytes.into())
}
