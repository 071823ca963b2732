//! The duration of the last small log sync of this process, which measures the disk at no cost.

use std::time::{Duration, Instant};

use parking_lot::Mutex;

/// The time for more bytes would measure the workload.
const MAX_BYTES: u64 = 128 << 10;

static LAST: Mutex<Option<(Instant, Duration)>> = Mutex::new(None);

/// Runs a sync of so many bytes.
pub(super) fn timed<E>(bytes: u64, sync: impl FnOnce() -> Result<(), E>) -> Result<(), E> {
    let began = Instant::now();
    sync()?;
    if bytes <= MAX_BYTES {
        let ended = Instant::now();
        *LAST.lock() = Some((ended, ended - began));
    }
    Ok(())
}

/// The duration of the last small sync of a log or journal, if it ended within `age`.
#[must_use]
pub fn recent_sync_time(age: Duration) -> Option<Duration> {
    LAST.lock().filter(|(ended, _)| ended.elapsed() < age).map(|(_, time)| time)
}
