//! Samples of the metrics of this process: `information_schema.METRICS` has those of the last hour.

use std::sync::{Arc, Weak};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use stoa_exec::MetricsHistory;

use crate::{Error, Result};

/// What has metrics.
pub(crate) trait Measured: Send + Sync + 'static {
    /// All of them as they are now, in the form of Prometheus.
    fn render(&self) -> String;
}

/// Takes a sample every few seconds, as long as what is measured lives.
///
/// # Errors
/// If there is no thread for it.
pub(crate) fn take(measured: &Arc<impl Measured>) -> Result<()> {
    let measured = Arc::downgrade(measured);
    let spawned = std::thread::Builder::new().name("stoa-samples".to_owned()).spawn(move || sample(&measured));
    spawned.map(drop).map_err(|e| Error::Invalid(format!("cannot start a thread: {e}")))
}

fn sample(measured: &Weak<impl Measured>) {
    while let Some(measured) = measured.upgrade() {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let text = measured.render();
        drop(measured);
        let time = i64::try_from(now.as_micros()).unwrap_or_default();
        MetricsHistory::of_process().add(time, text.lines().filter_map(parsed));
        std::thread::sleep(Duration::from_secs(MetricsHistory::PERIOD_SECONDS));
    }
}

/// Name, labels and value of a line. Buckets of histograms are left out: there are many, and sum and count are enough for means.
fn parsed(line: &str) -> Option<(&str, &str, f64)> {
    let (series, value) = line.rsplit_once(' ').filter(|_| !line.starts_with('#'))?;
    let (name, labels) = match series.split_once('{') {
        Some((name, labels)) => (name, labels.strip_suffix('}')?),
        None => (series, ""),
    };
    let value: f64 = value.parse().ok()?;
    (!name.ends_with("_bucket")).then_some((name, labels, value))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_are_taken_apart() {
        assert_eq!(parsed("stoa_queries_running 3"), Some(("stoa_queries_running", "", 3.0)));
        let labels = parsed("stoa_database_bytes{database=\"a b\"} 1.5e3");
        assert_eq!(labels, Some(("stoa_database_bytes", "database=\"a b\"", 1500.0)));
        for line in ["# HELP a b 3", "", "a_seconds_bucket{le=\"1\"} 4", "a{b 1"] {
            assert_eq!(parsed(line), None, "{line}");
        }
    }
}
