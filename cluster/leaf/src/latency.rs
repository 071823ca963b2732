//! The latency of this leaf's disk and links, for the coordinators' probes. Reading it never waits for the disk.
//!
//! Small commits measure the disk. Without them a test file does, as on a leaf that is idle or fenced, or whose syncs hang.

use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use stoa_columnstore::internal::{private_file, recent_sync_time};
use stoa_replication::internal::LatencyReport;

use crate::links::RoundTrips;

const FILE: &str = "sync_probe";
/// The shortest time between the starts of two test syncs, and the time for which the sync of a commit replaces them.
const SYNC_INTERVAL: Duration = Duration::from_secs(1);
/// Test syncs follow the pace of the probes, which are rare while all is well.
const PROBES_PER_SYNC: u32 = 3;

pub(crate) struct Latency {
    /// `None`: this leaf does not sync.
    file: Option<PathBuf>,
    sync: Mutex<TestSync>,
    links: Mutex<RoundTrips>,
}

#[derive(Default)]
struct TestSync {
    started: Option<Instant>,
    /// Probes until the next one.
    countdown: u32,
    is_running: bool,
    last: Duration,
}

impl Latency {
    pub fn new(directory: &Path, fsync: bool) -> Arc<Latency> {
        Arc::new(Latency { file: fsync.then(|| directory.join(FILE)), sync: Mutex::default(), links: Mutex::default() })
    }

    pub fn set_links(&self, links: RoundTrips) {
        *self.links.lock() = links;
    }

    /// Returns the last measurements, and starts a test sync if one is due.
    pub fn report(self: &Arc<Self>) -> LatencyReport {
        let mut sync = self.sync.lock();
        let measured = recent_sync_time(SYNC_INTERVAL);
        sync.last = measured.unwrap_or(sync.last);
        let elapsed = sync.started.map_or(SYNC_INTERVAL, |started| started.elapsed());
        let latency = if sync.is_running { sync.last.max(elapsed) } else { sync.last };
        sync.countdown = sync.countdown.saturating_sub(1);
        if sync.countdown == 0 && measured.is_none() && !sync.is_running && elapsed >= SYNC_INTERVAL && self.file.is_some() {
            let shared = self.clone();
            (sync.started, sync.countdown) = (Some(Instant::now()), PROBES_PER_SYNC);
            sync.is_running = stoa_rpc::parallel::detach(move || shared.measure_sync());
        }
        LatencyReport { sync: Some(latency), links: self.links.lock().read() }
    }

    fn measure_sync(&self) {
        let began = Instant::now();
        if let Some(Err(error)) = self.file.as_deref().map(write_and_sync) {
            // The copies report a full or failing disk.
            tracing::debug!(%error, "test sync failed");
        }
        let mut sync = self.sync.lock();
        (sync.is_running, sync.last) = (false, began.elapsed());
    }
}

fn write_and_sync(path: &Path) -> io::Result<()> {
    let mut file = private_file().create(true).truncate(false).open(path)?;
    file.write_all(&crate::now().to_le_bytes())?;
    file.sync_data()
}
