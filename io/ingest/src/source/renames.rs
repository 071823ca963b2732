//! Notices files that are renamed into a folder. They are complete, so a pipeline need not wait for them to settle.
//!
//! Without notifications, as on network file systems, such files are only loaded later.

use std::collections::HashSet;
use std::path::{Path, PathBuf};

/// Watches folders for renamed files.
#[derive(Debug, Default)]
pub struct Renames {
    #[cfg(target_os = "linux")]
    watch: Option<linux::Watch>,
}

#[cfg(target_os = "linux")]
impl Renames {
    /// Returns the files that arrived by rename since the call before the last one and were not modified since. Also watches `folders`.
    pub fn poll(&mut self, folders: &HashSet<&Path>) -> HashSet<PathBuf> {
        self.watch = self.watch.take().or_else(linux::Watch::new);
        let renamed = self.watch.as_mut().and_then(|watch| watch.poll(folders));
        if renamed.is_none() {
            self.watch = None;
        }
        renamed.unwrap_or_default()
    }
}

#[cfg(not(target_os = "linux"))]
impl Renames {
    /// Returns no files on this platform.
    pub fn poll(&mut self, _folders: &HashSet<&Path>) -> HashSet<PathBuf> {
        HashSet::new()
    }
}

#[cfg(target_os = "linux")]
mod linux {
    use std::collections::{HashMap, HashSet};
    use std::mem::MaybeUninit;
    use std::os::fd::OwnedFd;
    use std::path::{Path, PathBuf};

    use rustix::fs::inotify::{self, CreateFlags, ReadFlags, WatchFlags};

    /// Watches are a limited resource of the operating system's user.
    const MAX_FOLDERS: usize = 256;
    /// Bounds a poll while writers keep producing events.
    const MAX_EVENTS: usize = 1 << 16;

    #[derive(Debug)]
    pub(super) struct Watch {
        queue: OwnedFd,
        folders: HashMap<i32, PathBuf>,
        /// The arrivals of the last poll, which the listing before it may have missed.
        recent: HashSet<PathBuf>,
    }

    impl Watch {
        pub fn new() -> Option<Watch> {
            let queue = inotify::init(CreateFlags::CLOEXEC | CreateFlags::NONBLOCK).ok()?;
            Some(Watch { queue, folders: HashMap::new(), recent: HashSet::new() })
        }

        /// `None` if events were lost, or too many folders are watched.
        pub fn poll(&mut self, folders: &HashSet<&Path>) -> Option<HashSet<PathBuf>> {
            for folder in folders.iter().take(MAX_FOLDERS) {
                let flags = WatchFlags::MOVED_TO | WatchFlags::MODIFY | WatchFlags::CREATE | WatchFlags::ONLYDIR;
                if let Ok(watch) = inotify::add_watch(&self.queue, *folder, flags) {
                    self.folders.insert(watch, folder.to_path_buf());
                }
            }
            let mut renamed = std::mem::take(&mut self.recent);
            let mut buffer = [MaybeUninit::uninit(); 4096];
            let mut events = inotify::Reader::new(&self.queue, &mut buffer);
            for _ in 0..MAX_EVENTS {
                let event = match events.next() {
                    Err(rustix::io::Errno::AGAIN) => return (self.folders.len() <= MAX_FOLDERS).then_some(renamed),
                    event => event.ok()?,
                };
                // An overflow of the queue belongs to no folder.
                let folder = self.folders.get(&event.wd())?;
                let Some(name) = event.file_name().and_then(|name| name.to_str().ok()) else { continue };
                let path = folder.join(name);
                if event.events().contains(ReadFlags::MOVED_TO) {
                    self.recent.insert(path.clone());
                    renamed.insert(path);
                } else {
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
        let (folder, mut renames) = (tempfile::tempdir().unwrap(), Renames::default());
        let (folders, path) = (HashSet::from([folder.path()]), |name: &str| folder.path().join(name));
        renames.poll(&folders);
        for name in ["renamed", "modified"] {
            std::fs::write(path("temporary"), "1").unwrap();
            std::fs::rename(path("temporary"), path(name)).unwrap();
        }
        std::fs::write(path("modified"), "2").unwrap();
        std::fs::write(path("written"), "3").unwrap();
        for _ in 0..2 {
            assert_eq!(renames.poll(&folders), HashSet::from([path("renamed")]));
        }
        assert!(renames.poll(&folders).is_empty());
    }
}
