//! Small disks, to be filled: a file system in memory that is visible only in its mount namespace, and that ends with the test.

use std::fs::{self, File};
use std::io::Write;
use std::path::{Path, PathBuf};

use stoa_testing::not_tested;

use crate::namespace::Namespace;

/// A disk of a few MiB.
pub struct SmallDisk {
    namespace: Namespace,
    /// Its path in that namespace.
    path: PathBuf,
}

impl SmallDisk {
    /// A disk on a folder, which is made. `None` where file systems cannot be mounted.
    pub fn new(path: &Path, megabytes: u32) -> Option<SmallDisk> {
        fs::create_dir(path).unwrap();
        let mount = format!("mount -t tmpfs -o size={megabytes}m tmpfs '{}'", path.display());
        match Namespace::new("--mount").and_then(|namespace| namespace.run(&mount).map(|()| namespace)) {
            Ok(namespace) => Some(SmallDisk { namespace, path: path.to_owned() }),
            Err(why) => not_tested(&format!("cannot mount a private file system: {why}")),
        }
    }

    /// Its path in that namespace.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// What a command begins with to see it.
    pub fn enter(&self) -> Vec<String> {
        self.namespace.enter()
    }

    /// Its path for this process.
    pub fn outside_path(&self) -> PathBuf {
        let root = PathBuf::from(format!("/proc/{}/root", self.namespace.pid()));
        root.join(self.path.strip_prefix("/").unwrap())
    }

    fn ballast(&self) -> PathBuf {
        self.outside_path().join("ballast")
    }

    /// Leaves no room.
    pub fn fill(&self) {
        let mut file = File::create(self.ballast()).unwrap();
        while file.write_all(&[1; 4096]).is_ok() {}
    }

    pub fn make_room(&self) {
        fs::remove_file(self.ballast()).unwrap();
    }
}
