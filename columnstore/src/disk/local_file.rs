//! A file of the operating system that is written at its end.

use std::fs::File;
use std::io::{self, Seek, SeekFrom, Write};
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};

use super::DiskFile;

/// A sync sends this many bytes to the device at a time. The syncs of commits queue behind them, and not behind a whole segment.
const WRITE_BACK_BYTES: u64 = 512 << 10;

/// See the module.
pub(super) struct LocalFile {
    /// Its cursor is at its end.
    file: File,
    /// The bytes that were appended since the last sync began.
    unsynced: AtomicU64,
}

impl LocalFile {
    pub fn create(path: &Path) -> io::Result<LocalFile> {
        Ok(LocalFile { file: super::private::private_file().create_new(true).open(path)?, unsynced: AtomicU64::new(0) })
    }

    pub fn open(path: &Path) -> io::Result<LocalFile> {
        let mut file = File::options().write(true).open(path)?;
        file.seek(SeekFrom::End(0))?;
        Ok(LocalFile { file, unsynced: AtomicU64::new(0) })
    }

    /// Writes the step at an offset to the device, without making it durable. A later sync would not report its errors again.
    #[cfg(target_os = "linux")]
    fn write_back(&self, at: u64) -> io::Result<()> {
        use std::os::fd::AsRawFd;
        static IS_AVAILABLE: std::sync::OnceLock<bool> = std::sync::OnceLock::new();
        let (file, at, bytes) = (self.file.as_raw_fd(), at.cast_signed(), WRITE_BACK_BYTES.cast_signed());
        // SAFETY: the descriptor is open, and the call takes no pointer.
        let succeeds = |flags| unsafe { libc::sync_file_range(file, at, bytes, flags) } == 0;
        // Sandboxes may lack the call. Without flags it does nothing, and so consumes no error.
        if !IS_AVAILABLE.get_or_init(|| succeeds(0)) || succeeds(libc::SYNC_FILE_RANGE_WRITE | libc::SYNC_FILE_RANGE_WAIT_AFTER) {
            return Ok(());
        }
        Err(io::Error::last_os_error())
    }

    #[cfg(not(target_os = "linux"))]
    fn write_back(&self, _at: u64) -> io::Result<()> {
        Ok(())
    }
}

impl Write for &LocalFile {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        (&self.file).write(bytes).inspect(|written| _ = self.unsynced.fetch_add(*written as u64, Ordering::Relaxed))
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl DiskFile for LocalFile {
    fn append(&self, bytes: &[u8]) -> io::Result<()> {
        let mut writer = self;
        writer.write_all(bytes)
    }

    fn reserve(&self, length: u64) -> bool {
        cfg!(unix) && self.allocate(length).is_ok()
    }

    /// Room that is only allocated would have the file system note with each sync which of it was written.
    #[cfg(unix)]
    fn allocate(&self, length: u64) -> io::Result<()> {
        use std::os::unix::fs::FileExt;
        static ZEROS: [u8; 1 << 16] = [0; 1 << 16];
        let known = self.file.metadata()?;
        let fill = |at: u64| self.file.write_all_at(&ZEROS[..ZEROS.len().min((length - at) as usize)], at);
        (known.len()..length).step_by(ZEROS.len()).try_for_each(fill)
    }

    fn truncate(&self, length: u64) -> io::Result<()> {
        self.file.set_len(length)?;
        (&self.file).seek(SeekFrom::Start(length)).map(drop)
    }

    fn sync(&self) -> io::Result<()> {
        let unsynced = self.unsynced.swap(0, Ordering::Relaxed);
        if unsynced > 2 * WRITE_BACK_BYTES {
            let end = (&self.file).stream_position()?;
            (end.saturating_sub(unsynced)..end).step_by(WRITE_BACK_BYTES as usize).try_for_each(|at| self.write_back(at))?;
        }
        self.file.sync_data()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn appends_continue_after_a_sync_in_steps() {
        let folder = tempfile::tempdir().unwrap();
        let (path, bytes) = (folder.path().join("file"), Vec::from_iter((0..3 * WRITE_BACK_BYTES + 5).map(|at| at as u8)));
        let file = LocalFile::create(&path).unwrap();
        file.append(&bytes).and_then(|()| file.sync()).unwrap();
        file.append(&bytes).and_then(|()| file.truncate(7)).and_then(|()| file.sync()).unwrap();
        file.append(&bytes).and_then(|()| file.sync()).unwrap();
        assert!(std::fs::read(path).unwrap() == [&bytes[..7], &bytes].concat());
    }
}
