//! The metrics and the health of the archives that this process writes.

use metrics::gauge;
use stoa_engine::internal::{ArchiveStatus, archive_name};

/// Each with its database, which is empty for a data directory.
pub(crate) type Statuses = Vec<(String, ArchiveStatus)>;

pub(crate) fn record(statuses: &Statuses) {
    for (database, status) in statuses {
        let labels = [("database", database.clone())];
        gauge!("stoa_archive_lag_seconds", &labels).set(status.lag);
        gauge!("stoa_archive_failing", &labels).set(u8::from(status.error.is_some()));
        if let Some((first, last)) = status.windows.first().zip(status.windows.last()) {
            gauge!("stoa_archive_gaps", &labels).set(status.gaps().len() as f64);
            gauge!("stoa_archive_start_timestamp_seconds", &labels).set(first.from as f64 / 1e6);
            gauge!("stoa_archive_end_timestamp_seconds", &labels).set(last.to as f64 / 1e6);
        }
    }
}

/// The lines of `/health`.
pub(crate) fn health(statuses: &Statuses) -> String {
    let mut text = String::new();
    for (database, status) in statuses {
        let name = archive_name(database);
        let warnings = status.warnings(&name).into_iter().map(|warning| format!("warning: {warning}"));
        let lines = warnings.chain(status.summary(&name).map(|summary| format!("note: {summary}")));
        text.extend(lines.map(|line| line.replace(char::is_control, " ") + "\n"));
    }
    text
}
