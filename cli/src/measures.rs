//! What the metrics of nodes mean, for Prometheus.

use metrics::{describe_counter, describe_gauge, describe_histogram};

pub(crate) const COUNTERS: [(&str, &str); 6] = [
    ("stoa_statements_total", "Statements of clients that ended on this coordinator, by outcome."),
    ("stoa_lookups_total", "Queries for a few rows that this leaf answered as a whole, without fragments."),
    ("stoa_fragments_total", "Fragments of queries that ended on this leaf, by outcome."),
    ("stoa_sent_bytes_total", "Bytes of rows that fragments sent from this leaf."),
    ("stoa_connections_total", "Connections that were made to this node."),
    ("stoa_connections_refused_total", "Connections that were refused or closed as there were too many."),
];

pub(crate) const HISTOGRAMS: [(&str, &str); 2] = [
    ("stoa_statement_seconds", "How long statements took on this coordinator."),
    ("stoa_fragment_seconds", "How long fragments took on this leaf."),
];

pub(crate) const GAUGES: [(&str, &str); 24] = [
    ("stoa_build_info", "1; the version is a label."),
    ("stoa_queries_running", "Queries that run on this node."),
    ("stoa_queries_waiting", "Queries that wait for others to end."),
    ("stoa_memory_used_bytes", "Memory that running queries hold, as it is counted against the limit."),
    ("stoa_memory_limit_bytes", "Memory that all queries together may hold."),
    (
        "process_resident_memory_bytes",
        "Memory of the process as ps shows it: that of queries, of tables, and what is kept for later ones.",
    ),
    (
        "stoa_memory_mapped_bytes",
        "The part of the resident memory that is pages of files: the system takes it back when it needs it.",
    ),
    ("stoa_disk_free_bytes", "Free bytes of the disk that the node's data is on."),
    ("stoa_disk_size_bytes", "Size of the disk that the node's data is on."),
    ("stoa_certificate_expiry_timestamp_seconds", "When the certificate of --tls-cert ends, in seconds since 1970."),
    ("stoa_coordinators_majority", "Whether a majority of the coordinators answers: without one nothing can be changed."),
    ("stoa_coordinator_leads", "Whether this coordinator leads: 1 on one of them."),
    ("stoa_coordinators_offline", "Coordinators that do not answer this one."),
    ("stoa_leaves", "Leaves by state: online, offline, detached."),
    ("stoa_partitions", "Partitions of all databases."),
    ("stoa_partitions_offline", "Partitions that can be neither read nor written, as no leaf that is online has all of them."),
    ("stoa_partitions_without_replica", "Partitions of databases with REDUNDANCY 2 that have one copy."),
    ("stoa_clock_difference_seconds", "The largest difference between the clock here and that of another node."),
    ("stoa_database_bytes", "Bytes of a database on disk, one copy of each partition."),
    ("stoa_replica_lag_records", "Log records that the copy of a partition lacks that is furthest behind, by database."),
    ("stoa_leaf_silence_seconds", "Time since a coordinator last asked this leaf."),
    ("stoa_leaf_partitions", "Copies of partitions on this leaf."),
    ("stoa_leaf_bytes", "Bytes of tables on this leaf."),
    ("process_start_time_seconds", "When the process started, in seconds since 1970."),
];

/// Registers the description of each metric.
pub fn describe() {
    COUNTERS.iter().for_each(|(name, what)| describe_counter!(*name, *what));
    HISTOGRAMS.iter().for_each(|(name, what)| describe_histogram!(*name, *what));
    GAUGES.iter().for_each(|(name, what)| describe_gauge!(*name, *what));
}
