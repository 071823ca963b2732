//! The scrubber of a server, and the metrics about damaged files.

use std::sync::Arc;
use std::time::Duration;

use metrics::{counter, gauge};
use stoa_columnstore::{Integrity, Scrubbed, Scrubber};

use crate::args::ScrubArgs;
use crate::{Error, Result};

/// Scrubs the directories of a node as long as the returned value is kept.
pub fn start(args: &ScrubArgs, node: Arc<dyn Scrubbed>, integrity: &Integrity) -> Result<Arc<dyn Scrubbed>> {
    let scrubber = Scrubber { rate: args.scrub_rate as u64, interval: Duration::from_secs(args.scrub_interval.into()) };
    scrubber.start(&node, integrity.clone()).map_err(|e| Error::Invalid(format!("cannot start the scrubber: {e}")))?;
    Ok(node)
}

/// Updates the metrics.
pub fn record(integrity: &Integrity) {
    let counts = integrity.counts();
    gauge!("stoa_damaged_files").set(counts.damaged as f64);
    counter!("stoa_file_errors_total").absolute(counts.detected);
    counter!("stoa_repaired_files_total").absolute(counts.repaired);
    counter!("stoa_scrubbed_bytes_total").absolute(counts.scrubbed_bytes);
}
