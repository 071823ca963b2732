//! The consumers of this process. Calls with equal settings share one, unless they read the same partition at the same time.

use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use stoa_ingest::source::kafka::{Cancelled, Settings};
use stoa_ingest::{Error, Result};

use crate::login;
use crate::native::Consumer;

const IDLE_TIMEOUT: Duration = Duration::from_secs(30);
/// Creating a consumer reads certificate files, which may hang.
const CREATION_WAIT: Duration = Duration::from_millis(500);
const SWEEP_INTERVAL: Duration = Duration::from_millis(500);

/// A thread runs [`sweep`] while this is not empty.
static POOL: Mutex<Vec<Entry>> = Mutex::new(Vec::new());

/// Lets the readers of a batch wait for one new consumer instead of each creating its own.
static CREATING: Mutex<()> = Mutex::new(());

struct Entry {
    consumer: Arc<Consumer>,
    /// The partitions that are being read.
    partitions: Vec<i32>,
    used: Instant,
    /// A call failed. The next one gets a new consumer, which has no stale metadata and reads its certificates and its token again.
    retired: bool,
}

impl Entry {
    fn serves(&self, settings: &Settings, partition: Option<i32>) -> bool {
        !self.retired && self.consumer.settings() == settings && partition.is_none_or(|wanted| !self.partitions.contains(&wanted))
    }

    fn can_close(&self) -> bool {
        (self.retired || self.used.elapsed() > IDLE_TIMEOUT)
            && Arc::strong_count(&self.consumer) == 1
            && !self.consumer.may_have_requests()
    }
}

struct Lease {
    consumer: Arc<Consumer>,
    partition: Option<i32>,
    failed: bool,
}

impl Lease {
    fn new(settings: &Arc<Settings>, partition: Option<i32>) -> Result<Lease> {
        let lease = |entry: &mut Entry| {
            entry.partitions.extend(partition);
            Lease { consumer: Arc::clone(&entry.consumer), partition, failed: false }
        };
        if let Some(entry) = POOL.lock().iter_mut().find(|entry| entry.serves(settings, partition)) {
            return Ok(lease(entry));
        }
        let _creating = CREATING.try_lock_for(CREATION_WAIT);
        if let Some(entry) = POOL.lock().iter_mut().find(|entry| entry.serves(settings, partition)) {
            return Ok(lease(entry));
        }
        let consumer = Arc::new(Consumer::new(settings)?);
        let mut pool = POOL.lock();
        if pool.is_empty() {
            let started = std::thread::Builder::new().name("stoa-kafka".to_owned()).spawn(sweep);
            started.map_err(|error| Error::Unavailable(format!("could not start a thread: {error}")))?;
        }
        let mut entry = Entry { consumer, partitions: Vec::new(), used: Instant::now(), retired: false };
        let leased = lease(&mut entry);
        pool.push(entry);
        Ok(leased)
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        if let Some(entry) = POOL.lock().iter_mut().find(|entry| Arc::ptr_eq(&entry.consumer, &self.consumer)) {
            entry.partitions.retain(|&partition| Some(partition) != self.partition);
            entry.used = Instant::now();
            entry.retired |= self.failed;
        }
    }
}

/// Runs `call` with a consumer on which no other thread reads `partition`.
pub(crate) fn with_consumer<T>(
    settings: &Arc<Settings>,
    partition: Option<i32>,
    cancelled: Cancelled<'_>,
    call: impl FnOnce(&Consumer) -> Result<T>,
) -> Result<T> {
    let mut lease = Lease::new(settings, partition)?;
    let result = login::renew(&lease.consumer, cancelled).and_then(|()| call(&lease.consumer));
    lease.failed = matches!(result, Err(Error::Unavailable(_) | Error::Denied(_) | Error::Invalid(_)));
    drop(lease);
    result
}

/// Closes unused consumers. Closing joins the library's threads, so it happens here and outside the lock.
fn sweep() {
    loop {
        std::thread::sleep(SWEEP_INTERVAL);
        let mut pool = POOL.lock();
        let closed: Vec<Entry> = pool.extract_if(.., |entry| entry.can_close()).collect();
        let finished = pool.is_empty();
        drop(pool);
        drop(closed);
        if finished {
            return;
        }
    }
}
