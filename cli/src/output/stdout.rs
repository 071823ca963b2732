//! Standard output for results, without the line buffering of [`io::Stdout`], which searches and splits every write.

use std::fs::File;
use std::io::{self, Write};
use std::os::fd::AsFd;

/// The default capacity of a pipe.
const PIPE_BYTES: usize = 64 << 10;

/// Unbuffered standard output.
pub(crate) struct RawStdout {
    file: File,
    is_widened: bool,
}

impl RawStdout {
    pub fn new() -> io::Result<RawStdout> {
        Ok(RawStdout { file: io::stdout().as_fd().try_clone_to_owned()?.into(), is_widened: false })
    }

    /// Lets a pipe hold a whole batch, so that the next one is formatted while the reader works.
    fn widen(&mut self) {
        self.is_widened = true;
        #[cfg(target_os = "linux")]
        // SAFETY: the call takes no pointers. It fails without effect on other files, and beyond the user's quota.
        unsafe {
            libc::fcntl(std::os::fd::AsRawFd::as_raw_fd(&self.file), libc::F_SETPIPE_SZ, 8 * PIPE_BYTES);
        }
    }
}

impl Write for RawStdout {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if bytes.len() > PIPE_BYTES && !self.is_widened {
            self.widen();
        }
        self.file.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
