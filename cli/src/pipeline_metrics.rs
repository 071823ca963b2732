//! The metrics of the pipelines that this process schedules.

use metrics::{counter, gauge};
use stoa_engine::PipelineStatus;

/// Sets them.
pub(crate) fn record_all() {
    stoa_engine::pipeline_statuses(false).into_iter().for_each(record);
}

/// A line for each pipeline that an error has stopped.
pub(crate) fn warnings() -> impl Iterator<Item = String> {
    stoa_engine::pipeline_statuses(false).into_iter().filter(|status| status.failed).map(
        |PipelineStatus { database, name, .. }| {
            let name = format!("{database}.{name}").replace(char::is_control, " ");
            format!("pipeline {name} has stopped because of an error: see information_schema.PIPELINES")
        },
    )
}

fn record(status: PipelineStatus) {
    let labels = [("database", status.database), ("pipeline", status.name)];
    gauge!("stoa_pipeline_running", &labels).set(u8::from(status.running));
    gauge!("stoa_pipeline_failed", &labels).set(u8::from(status.failed));
    counter!("stoa_pipeline_failures_total", &labels).absolute(status.failures);
    // A zero in place of an unknown value would look like a pipeline that has caught up, or like a counter that was reset.
    if status.last_poll > 0 {
        gauge!("stoa_pipeline_lag", &labels).set((status.lag_offsets + status.lag_files) as f64);
    }
    if let Some(tables) = status.copying_tables {
        gauge!("stoa_pipeline_copying_tables", &labels).set(tables as f64);
        if status.last_poll > 0 {
            gauge!("stoa_pipeline_retained_bytes", &labels).set(status.lag_bytes as f64);
        }
    }
    if status.has_totals {
        counter!("stoa_pipeline_batches_total", &labels).absolute(status.batches);
        counter!("stoa_pipeline_rows_total", &labels).absolute(status.rows);
        counter!("stoa_pipeline_bytes_total", &labels).absolute(status.bytes);
        counter!("stoa_pipeline_rejected_total", &labels).absolute(status.rejected);
    }
}
