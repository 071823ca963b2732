//! A common phase for periodic tasks. Tasks that run together share a wake-up and warm caches.

use std::sync::LazyLock;
use std::time::{Duration, Instant};

/// The time until the next multiple of a period on the clock of this process.
#[must_use]
pub fn until_tick(period: Duration) -> Duration {
    static EPOCH: LazyLock<Instant> = LazyLock::new(Instant::now);
    period.saturating_sub(Duration::from_nanos((EPOCH.elapsed().as_nanos() % period.as_nanos().max(1)) as u64))
}
