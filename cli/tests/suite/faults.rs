//! Fault injection for the nodes of a test: damaged files, rolled-back disks, swapped addresses, clock jumps and cut links.
//!
//! Clocks and links are changed inside one process, by the preload library `faults.c`. The machine is not affected.

use std::fs::{self, File};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::OnceLock;
use std::time::Duration;

use crate::nodes::{Cluster, text};

/// Flips one bit in place, so that memory mappings see it too. `at` maps the file's length to an offset.
pub fn flip_bit(path: &Path, at: impl FnOnce(u64) -> u64) {
    let file = File::options().read(true).write(true).open(path).unwrap();
    let (offset, mut byte) = (at(file.metadata().unwrap().len()), [0]);
    file.read_exact_at(&mut byte, offset).unwrap();
    file.write_all_at(&[byte[0] ^ 4], offset).unwrap();
}

/// Truncates a file. `to` maps its length to the new length.
pub fn truncate(path: &Path, to: impl FnOnce(u64) -> u64) {
    let file = File::options().write(true).open(path).unwrap();
    file.set_len(to(file.metadata().unwrap().len())).unwrap();
}

fn run(command: &mut Command) {
    let output = command.output().unwrap();
    assert!(output.status.success(), "{command:?}: {}", text(&output));
}

/// A copy of a directory.
pub struct DiskSnapshot {
    origin: PathBuf,
    copy: tempfile::TempDir,
}

impl DiskSnapshot {
    /// The directory's node must be stopped or frozen.
    pub fn take(directory: &Path) -> DiskSnapshot {
        let copy = tempfile::tempdir().unwrap();
        run(Command::new("cp").arg("-aT").arg(directory).arg(copy.path()));
        DiskSnapshot { origin: directory.to_owned(), copy }
    }

    /// Replaces the directory with the snapshot. Its node must be stopped.
    pub fn roll_back(&self) {
        fs::remove_dir_all(&self.origin).unwrap();
        run(Command::new("cp").arg("-aT").arg(self.copy.path()).arg(&self.origin));
    }
}

/// The value of `LD_PRELOAD`. The library is compiled on first use.
pub fn preload_library() -> &'static str {
    static LIBRARY: OnceLock<String> = OnceLock::new();
    LIBRARY.get_or_init(|| compile_library(include_str!("faults.c")))
}

/// Compiles C source into a shared library, unless an earlier call has, and returns its path.
pub fn compile_library(source: &str) -> String {
    let mut hasher = DefaultHasher::new();
    source.hash(&mut hasher);
    let library = format!("{}/preload-{:x}.so", env!("CARGO_TARGET_TMPDIR"), hasher.finish());
    if !Path::new(&library).exists() {
        let build = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
        fs::write(build.path().join("preload.c"), source).unwrap();
        run(Command::new("cc").args(["-shared", "-fPIC", "-pthread", "preload.c", "-ldl"]).current_dir(build.path()));
        fs::rename(build.path().join("a.out"), &library).unwrap();
    }
    library
}

/// The state of a link between two nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Link {
    Up,
    /// Traffic is held back until the link is up again.
    Silent,
    /// Connections are reset and refused.
    Reset,
}

/// The control file of a node's preload library. Its settings survive restarts.
pub struct Control(File);

impl Control {
    // Offsets into `control` of `faults.c`.
    const CLOCK: u64 = 0;
    const SHIFTED_READINGS: u64 = 8;
    const BLOCKED_CALLS: u64 = 16;
    const LINKS: u64 = 24;
    const SYNC_DELAY: u64 = Self::LINKS + 65536;

    pub fn of(data: &Path) -> Control {
        let file = File::options().read(true).write(true).open(data.with_extension("faults"));
        Control(file.expect("the node runs with the preload library"))
    }

    /// Sets the offset of the node's wall clock from the true time.
    pub fn shift_clock(&self, milliseconds: i64) {
        self.0.write_all_at(&(milliseconds * 1_000_000).to_ne_bytes(), Self::CLOCK).unwrap();
    }

    /// Sets the state of the connections that this node makes, or has made, to a loopback address.
    pub fn set_link(&self, address: &str, link: Link) {
        let port: u64 = address.rsplit_once(':').unwrap().1.parse().unwrap();
        self.0.write_all_at(&[link as u8], Self::LINKS + port).unwrap();
    }

    /// Sets the delay of each sync, including those that are waiting.
    pub fn delay_syncs(&self, time: Duration) {
        self.0.write_all_at(&(time.as_millis() as u64).to_ne_bytes(), Self::SYNC_DELAY).unwrap();
    }

    /// How often the node has read a wrong time.
    pub fn shifted_readings(&self) -> u64 {
        self.counter(Self::SHIFTED_READINGS)
    }

    /// How often the node has tried to use a cut link.
    pub fn blocked_calls(&self) -> u64 {
        self.counter(Self::BLOCKED_CALLS)
    }

    fn counter(&self, offset: u64) -> u64 {
        let mut bytes = [0; 8];
        self.0.read_exact_at(&mut bytes, offset).unwrap();
        u64::from_ne_bytes(bytes)
    }
}

impl Cluster {
    /// Starts a cluster whose clocks and links can be changed.
    pub fn with_faults(coordinators: u32, leaves: u32, variables: &[(&str, &str)]) -> Cluster {
        let variables = [variables, &[("LD_PRELOAD", preload_library())]].concat();
        let mut cluster = Cluster::start_with(coordinators, leaves, &variables);
        cluster.restart_variables = variables.iter().map(|&(name, value)| (name.to_owned(), value.to_owned())).collect();
        cluster
    }

    /// The data directory of a node.
    pub fn data(&self, node: usize) -> PathBuf {
        self.path().join(self.record()["nodes"][node]["name"].as_str().unwrap())
    }

    pub fn control(&self, node: usize) -> Control {
        Control::of(&self.data(node))
    }

    /// Sets the state of the link between two nodes, in both directions.
    pub fn set_link(&self, one: usize, other: usize, link: Link) {
        self.control(one).set_link(&self.address(other), link);
        self.control(other).set_link(&self.address(one), link);
    }

    /// Gives two stopped nodes each other's address for their next start.
    pub fn swap_addresses(&self, one: usize, other: usize) {
        let mut record = self.record();
        record["nodes"][one]["address"] = self.address(other).into();
        record["nodes"][other]["address"] = self.address(one).into();
        fs::write(self.path().join("cluster.json"), record.to_string()).unwrap();
    }
}
