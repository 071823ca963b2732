//! What the metrics of nodes mean, for Prometheus.

use metrics::{describe_counter, describe_gauge, describe_histogram};

pub(crate) const COUNTERS: &[(&str, &str)] = &[
    ("stoa_statements_total", "Client statements finished on this server or coordinator, by outcome."),
    ("stoa_read_restarts_total", "Queries that restarted with a later snapshot because a leaf had a newer commit."),
    ("stoa_lookups_total", "Point queries that this leaf answered directly, without query fragments."),
    ("stoa_transaction_calls_total", "Calls that this leaf served for the statements and commits of transactions."),
    ("stoa_fragments_total", "Query fragments finished on this leaf, by outcome."),
    ("stoa_sent_bytes_total", "Bytes of row data sent by query fragments on this leaf."),
    ("stoa_pipeline_slices_total", "Files and offset ranges that this leaf read for pipelines."),
    ("stoa_column_cache_misses_total", "Columns opened, for the first time or after an eviction."),
    ("stoa_column_cache_evictions_total", "Columns evicted from the column cache."),
    ("stoa_file_errors_total", "Files that were found to be damaged or unreadable."),
    ("stoa_repaired_files_total", "Files that were repaired."),
    ("stoa_scrubbed_bytes_total", "Bytes verified by the scrubber."),
    ("stoa_staged_bytes_total", "Bytes of segment files sent to replicas ahead of their commits."),
    ("stoa_ttl_expired_rows_total", "Rows deleted by TTL expiry."),
    ("stoa_ttl_failures_total", "Failed attempts to expire the rows of a table."),
    ("stoa_pipeline_batches_total", "Batches that a pipeline has committed."),
    ("stoa_pipeline_rows_total", "Rows that a pipeline has loaded."),
    ("stoa_pipeline_bytes_total", "Bytes of its source that a pipeline has consumed."),
    ("stoa_pipeline_rejected_total", "Records that a pipeline has skipped because of errors."),
    ("stoa_pipeline_failures_total", "Failed attempts of a pipeline to poll its source or load a batch."),
    ("stoa_connections_total", "Connections accepted by this node."),
    ("stoa_connections_refused_total", "Connections refused or closed because of a connection limit."),
];

pub(crate) const HISTOGRAMS: [(&str, &str); 3] = [
    ("stoa_statement_seconds", "Statement duration on this server or coordinator."),
    ("stoa_replica_write_seconds", "Time until a replica acknowledges a batch of log records from this leaf."),
    ("stoa_fragment_seconds", "Query fragment duration on this leaf."),
];

pub(crate) const GAUGES: [(&str, &str); 48] = [
    ("stoa_channels", "Channels that other nodes have open to this leaf. Each has a thread."),
    ("stoa_build_info", "Always 1; the label holds the Stoa version."),
    ("stoa_queries_running", "Queries running on this node."),
    ("stoa_queries_waiting", "Queries queued on this node."),
    ("stoa_memory_used_bytes", "Memory used by running queries, as counted against the memory limit."),
    ("stoa_memory_limit_bytes", "Total memory limit for queries on this node."),
    ("stoa_column_cache_bytes", "Memory used by open columns and decoded dictionaries."),
    ("stoa_column_cache_capacity_bytes", "Current capacity of the column cache. It shrinks while queries use memory."),
    ("process_resident_memory_bytes", "Resident set size, including queries, unflushed rows, allocator caches and mapped files."),
    ("stoa_memory_mapped_bytes", "File-backed resident memory, which the operating system can reclaim."),
    ("stoa_disk_free_bytes", "Free space on the file system of the data directory."),
    ("stoa_disk_size_bytes", "Total size of the file system of the data directory."),
    ("stoa_certificate_expiry_timestamp_seconds", "Expiry time of the TLS certificate, in seconds since the Unix epoch."),
    ("stoa_coordinators_majority", "1 if a quorum (majority) of coordinators is reachable, otherwise 0."),
    ("stoa_coordinator_leads", "1 if this coordinator is the leader, otherwise 0."),
    ("stoa_coordinators_offline", "Coordinators unreachable from this coordinator."),
    ("stoa_cluster_feature_level", "The feature level of the cluster."),
    ("stoa_leaves", "Leaves by state: online, offline or detached."),
    ("stoa_partitions", "Partitions across all databases."),
    ("stoa_partitions_offline", "Partitions with no complete copy on an online leaf."),
    ("stoa_partitions_without_replica", "Online partitions with fewer copies than their REDUNDANCY."),
    ("stoa_nodes_fenced", "Nodes that are fenced for a wrong clock, a broken link or high latency."),
    ("stoa_clocks_out_of_bounds", "Nodes whose clock differs from the majority by more than the maximum offset."),
    ("stoa_links_broken", "Broken links between responsive leaves, counting each direction."),
    ("stoa_leaves_slow", "Leaves that are much slower than the others, fenced or not."),
    ("stoa_leaf_round_trip_seconds", "Recent round-trip time from this coordinator to a leaf; 0 if it does not respond."),
    ("stoa_leaf_sync_seconds", "Recent duration of a small sync on the disk of a leaf."),
    ("stoa_leaf_link_seconds", "Recent median round-trip time between a leaf and the other leaves."),
    ("stoa_clock_difference_seconds", "Maximum clock skew between this node and any other node."),
    ("stoa_database_bytes", "Database size on disk, excluding replicas."),
    ("stoa_replica_lag_records", "Maximum replication lag per database, in log records."),
    ("stoa_leaf_silence_seconds", "Time since a coordinator last contacted this leaf."),
    ("stoa_leaf_partitions", "Partition copies (masters and replicas) on this leaf."),
    ("stoa_damaged_files", "Files that are damaged or unreadable and not yet repaired."),
    ("stoa_ttl_paused_tables", "Tables whose TTL expiry is paused."),
    ("stoa_pipeline_running", "1 if a pipeline is running."),
    ("stoa_pipeline_failed", "1 if a pipeline has stopped because of an error."),
    ("stoa_pipeline_lag", "Kafka offsets, files or bytes of a PostgreSQL log that a pipeline has yet to load."),
    ("stoa_pipeline_copying_tables", "Tables of a mirror that are being copied or catching up."),
    ("stoa_pipeline_retained_bytes", "Bytes of its log that the source of a mirror retains for it."),
    ("stoa_archive_lag_seconds", "Age of the oldest commit that an archive may lack."),
    ("stoa_archive_failing", "1 if the last upload or garbage collection of an archive failed."),
    ("stoa_archive_gaps", "Periods between the start and the end of an archive that cannot be restored."),
    ("stoa_archive_start_timestamp_seconds", "Earliest restorable time of an archive, in seconds since the Unix epoch."),
    ("stoa_archive_end_timestamp_seconds", "Latest restorable time of an archive, in seconds since the Unix epoch."),
    ("stoa_archive_spool_bytes", "Size of the replaced log files and segments that this node keeps for archives."),
    ("stoa_leaf_bytes", "Size of the table data on this leaf."),
    ("process_start_time_seconds", "Process start time, in seconds since the Unix epoch."),
];

/// Registers the description of each metric.
pub fn describe() {
    COUNTERS.iter().for_each(|(name, what)| describe_counter!(*name, *what));
    HISTOGRAMS.iter().for_each(|(name, what)| describe_histogram!(*name, *what));
    GAUGES.iter().for_each(|(name, what)| describe_gauge!(*name, *what));
}
