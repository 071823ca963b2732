//! Notices files that are renamed into a folder, and so are complete, and files that a writer still has open.
//!
//! Without notifications, as on network file systems, a pipeline relies on modification times alone.

use std::collections::HashSet;
use std::path::{Path, PathBuf};

/// The findings of a [`FolderWatch`].
#[derive(Debug, Default)]
pub struct FolderEvents {
    /// Files that arrived by rename since the poll before the last one, and were not modified since.
    pub renamed: HashSet<PathBuf>,
    /// Files that were written and not closed yet.
    pub open: HashSet<PathBuf>,
}

/// Watches the writers of folders.
#[derive(Debug, Default)]
pub struct FolderWatch {
    #[cfg(target_os = "linux")]
    watch: Option<linux::Watch>,
}

#[cfg(target_os = "linux")]
impl FolderWatch {
    /// Reads the pending events, and watches `folders` from now on.
    pub fn poll(&mut self, folders: &HashSet<&Path>) -> FolderEvents {
        self.watch = self.watch.take().or_else(linux::Watch::new);
        let events = self.watch.as_mut().and_then(|watch| watch.poll(folders));
        if events.is_none() {
            self.watch = None;
        }
        events.unwrap_or_default()
    }
}

#[cfg(not(target_os = "linux"))]
impl FolderWatch {
    /// Returns no files on this platform.
    pub fn poll(&mut self, _folders: &HashSet<&Path>) -> FolderEvents {
        FolderEvents::default()
    }
}

#[cfg(target_os = "linux")]
mod linux {
    use std::collections::{HashMap, HashSet};
    use std::mem::MaybeUninit;
    use std::os::fd::OwnedFd;
    use std::os::unix::fs::MetadataExt;
    use std::path::{Path, PathBuf};
    use std::time::Duration;

    use rustix::fs::inotify::{self, CreateFlags, ReadFlags, WatchFlags};

    /// Watches are a limited resource of the operating system's user.
    const MAX_FOLDERS: usize = 256;
    /// Bounds a poll while writers keep producing events.
    const MAX_EVENTS: usize = 1 << 16;
    /// `truncate` by path modifies a file without ever closing it.
    const MAX_WRITER_PAUSE: Duration = Duration::from_secs(3600);

    #[derive(Debug)]
    pub(super) struct Watch {
        queue: OwnedFd,
        folders: HashMap<i32, PathBuf>,
        /// The arrivals of the last poll, which the listing before it may have missed.
        recent: HashSet<PathBuf>,
        open: HashSet<PathBuf>,
    }

    /// Setting the modification time is reported like a write, but only a write gives the change time the same value.
    fn may_be_open(path: &Path) -> bool {
        let Ok(file) = path.metadata() else { return false };
        let pause = file.modified().ok().and_then(|time| time.elapsed().ok()).unwrap_or_default();
        (file.mtime(), file.mtime_nsec()) == (file.ctime(), file.ctime_nsec()) && pause < MAX_WRITER_PAUSE
    }

    impl Watch {
        pub fn new() -> Option<Watch> {
            let queue = inotify::init(CreateFlags::CLOEXEC | CreateFlags::NONBLOCK).ok()?;
            Some(Watch { queue, folders: HashMap::new(), recent: HashSet::new(), open: HashSet::new() })
        }

        /// `None` if events were lost, or too many folders are watched.
        pub fn poll(&mut self, folders: &HashSet<&Path>) -> Option<super::FolderEvents> {
            for folder in folders.iter().take(MAX_FOLDERS) {
                let flags = WatchFlags::MOVED_TO
                    | WatchFlags::MODIFY
                    | WatchFlags::CLOSE_WRITE
                    | WatchFlags::CREATE
                    | WatchFlags::ONLYDIR;
                if let Ok(watch) = inotify::add_watch(&self.queue, *folder, flags) {
                    self.folders.insert(watch, folder.to_path_buf());
                }
            }
            let mut renamed = std::mem::take(&mut self.recent);
            let mut buffer = [MaybeUninit::uninit(); 4096];
            let mut events = inotify::Reader::new(&self.queue, &mut buffer);
            for _ in 0..MAX_EVENTS {
                let event = match events.next() {
                    Err(rustix::io::Errno::AGAIN) => {
                        self.open.retain(|path| may_be_open(path));
                        return (self.folders.len() <= MAX_FOLDERS)
                            .then(|| super::FolderEvents { renamed, open: self.open.clone() });
                    }
                    event => event.ok()?,
                };
                // An overflow of the queue belongs to no folder.
                let folder = self.folders.get(&event.wd())?;
                let Some(name) = event.file_name().and_then(|name| name.to_str().ok()) else { continue };
                let path = folder.join(name);
                if event.events().contains(ReadFlags::MODIFY) {
                    self.open.insert(path.clone());
                } else {
                    self.open.remove(&path);
                }
                if event.events().contains(ReadFlags::MOVED_TO) {
                    self.recent.insert(path.clone());
                    renamed.insert(path);
                } else if !event.events().contains(ReadFlags::CLOSE_WRITE) {
                    self.recent.remove(&path);
                    renamed.remove(&path);
                }
            }
            None
        }
    }
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use super::*;

    #[test]
    fn only_untouched_renamed_files_are_complete() {
        let (folder, mut watch) = (tempfile::tempdir().unwrap(), FolderWatch::default());
        let (folders, path) = (HashSet::from([folder.path()]), |name: &str| folder.path().join(name));
        watch.poll(&folders);
        for name in ["renamed", "modified"] {
            std::fs::write(path("temporary"), "1").unwrap();
            std::fs::rename(path("temporary"), path(name)).unwrap();
        }
        std::fs::write(path("modified"), "2").unwrap();
        std::fs::write(path("written"), "3").unwrap();
        for _ in 0..2 {
            assert_eq!(watch.poll(&folders).renamed, HashSet::from([path("renamed")]));
        }
        assert!(watch.poll(&folders).renamed.is_empty());
    }
}
