//! Asks the kernel whether a process has a file open for writing.

use std::fs::File;

/// The processes that have a file open for writing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Writers {
    /// There is none.
    None,
    /// There is at least one.
    Some,
    /// The file belongs to another user or is on a network file system, or the system is not Linux.
    Unknown,
}

#[cfg(target_os = "linux")]
impl Writers {
    /// Linux grants a read lease only if there is no writer. `file` must be open for reading only.
    #[must_use]
    pub fn of(file: &File) -> Writers {
        use std::os::fd::AsRawFd;

        /// ext4, XFS, Btrfs, tmpfs, overlayfs, ZFS and F2FS. Other file systems can have writers on other machines.
        const LOCAL: [u32; 7] = [0xef53, 0x5846_5342, 0x9123_683e, 0x0102_1994, 0x794c_7630, 0x2fc1_2fc1, 0xf2f5_2010];
        const F_SETSIG: libc::c_int = 10;
        // SAFETY: the descriptor is open, and both commands take an integer and access no memory.
        let control = |command, argument: libc::c_int| unsafe { libc::fcntl(file.as_raw_fd(), command, argument) } == 0;
        // A writer that arrives during the lease raises a signal. SIGIO would end the process, whereas SIGURG is ignored.
        if !rustix::fs::fstatfs(file).is_ok_and(|system| LOCAL.contains(&(system.f_type as u32)))
            || !control(F_SETSIG, libc::SIGURG)
        {
            return Writers::Unknown;
        }
        if control(libc::F_SETLEASE, libc::F_RDLCK) {
            control(libc::F_SETLEASE, libc::F_UNLCK);
            return Writers::None;
        }
        if std::io::Error::last_os_error().raw_os_error() == Some(libc::EAGAIN) { Writers::Some } else { Writers::Unknown }
    }
}

#[cfg(not(target_os = "linux"))]
impl Writers {
    /// Unknown on this platform.
    #[must_use]
    pub fn of(_file: &File) -> Writers {
        Writers::Unknown
    }
}
