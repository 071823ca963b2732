//! The status of a pipeline, as coordinators exchange it.

use serde::{Deserialize, Serialize};

/// The progress of a pipeline, as its runner last saw it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct PipelineStatus {
    /// Its database.
    pub database: String,
    /// Its name.
    pub name: String,
    /// Distinguishes it from earlier pipelines of that name.
    pub id: u64,
    /// Its state is Running.
    pub running: bool,
    /// Its state is Error.
    pub failed: bool,
    /// Kafka offsets that are not consumed yet, or the bytes of the source's log that a mirror has yet to apply.
    pub lag_offsets: u64,
    /// Files that are not loaded yet.
    pub lag_files: u64,
    /// The size of those files, or of the log that the source retains for a mirror.
    pub lag_bytes: u64,
    /// The partitions of its topic.
    pub partitions: Vec<PartitionStatus>,
    /// The names and sizes of the next files, if they were requested.
    pub pending_files: Vec<(String, u64)>,
    /// The rate over the last ten seconds.
    pub rows_per_second: f64,
    /// When the source last answered, in microseconds since the Unix epoch; 0 if it has not.
    pub last_poll: i64,
    /// The duration of the last batch.
    pub last_batch_seconds: f64,
    /// The leaves read the last batch.
    pub on_leaves: bool,
    /// The error that is being retried.
    pub retry_error: Option<String>,
    /// Failed attempts since the last successful one.
    pub retries: u64,
    /// All failed attempts in this process.
    pub failures: u64,
    /// The following totals have been read.
    pub has_totals: bool,
    /// Committed batches.
    pub batches: u64,
    /// Their rows.
    pub rows: u64,
    /// Their bytes in the source.
    pub bytes: u64,
    /// Their skipped records.
    pub rejected: u64,
    /// For a mirror, the number of tables in the phase `Copying`.
    #[doc(hidden)]
    pub copying_tables: Option<u64>,
    /// The table that a mirror is reading, its rows so far, and the source's estimate of all.
    #[doc(hidden)]
    pub copy: Option<(String, u64, Option<u64>)>,
}

/// The offsets that a Kafka partition holds.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct PartitionStatus {
    /// The partition.
    pub partition: i32,
    /// Its first offset.
    pub earliest: i64,
    /// The offset after its last committed message.
    pub latest: i64,
}
