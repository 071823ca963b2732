//! The latencies that a leaf measures itself.

use std::collections::BTreeMap;
use std::time::Duration;

/// A leaf's reply to a latency probe. It is empty for a leaf of an older release.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LatencyReport {
    /// The duration of its last test sync, or of the running one if that is longer.
    pub sync: Option<Duration>,
    /// The last round-trip time to each leaf that answers it, by address.
    pub links: BTreeMap<String, Duration>,
}
