//! The command line of clusters: their nodes, and what starts and administers them.

use std::path::PathBuf;

use clap::builder::BoolishValueParser;
use clap::{Arg, Args, Subcommand, ValueEnum};

use super::{AdminCommand, Compatibility, EngineArgs, Format, parse_bytes};

pub(super) const ADDITIONAL_SECRET: &str = "additional_secret";
pub(super) const COMPATIBILITY: &str = "compatibility";

fn additional_secret() -> Arg {
    Arg::new(ADDITIONAL_SECRET)
        .long("additional-secret")
        .value_name("SECRET")
        .env("STOA_ADDITIONAL_SECRET")
        .hide_env_values(true)
        .hide_default_value(true)
        .help("A second secret that the node accepts, while the cluster secret is rotated")
}

fn compatibility() -> Arg {
    Arg::new(COMPATIBILITY)
        .long("compatibility")
        .value_name("SYSTEM")
        .env("STOA_COMPATIBILITY")
        .value_parser(str::parse::<Compatibility>)
        .help("Preset of session defaults: stoa or mysql; remembered for later starts [default: that of the last start]")
}

/// Where a node keeps its data and listens.
#[derive(Debug, Args)]
#[command(arg = additional_secret())]
pub struct NodeArgs {
    /// Data directory of the node; created if it does not exist
    #[arg(long, value_name = "DIR", env = "STOA_DATA")]
    pub data: PathBuf,
    /// Address to listen on; port 0 selects a free port
    #[arg(long, value_name = "HOST:PORT", env = "STOA_LISTEN", default_value = "127.0.0.1:0")]
    pub listen: String,
    /// Shared secret of the cluster; must be the same on every node
    #[arg(long, env = "STOA_SECRET", default_value = "", hide_default_value = true, hide_env_values = true)]
    pub secret: String,
    /// Timeout for an unresponsive leaf, in seconds; does not limit query duration
    #[arg(long, value_name = "SECONDS", env = "STOA_LEAF_SILENCE", default_value_t = 10.0, value_parser = parse_seconds)]
    pub leaf_silence: f64,
    /// Total memory limit for queries on this node, e.g. 4GiB [default: 70% of machine or container memory]
    #[arg(long, value_name = "BYTES", env = "STOA_MEMORY_LIMIT", value_parser = parse_bytes)]
    pub memory_limit: Option<usize>,
    /// Memory limit per query on this node [default: --memory-limit]
    #[arg(long, value_name = "BYTES", env = "STOA_QUERY_MEMORY", value_parser = parse_bytes)]
    pub query_memory: Option<usize>,
    /// Disk space limit for spill files on this node [default: free space minus 1GiB]
    #[arg(long, value_name = "BYTES", env = "STOA_TEMP_LIMIT", value_parser = parse_bytes)]
    pub temp_limit: Option<usize>,
    /// Maximum number of concurrent queries; additional queries are queued
    #[arg(long, value_name = "N", env = "STOA_QUERIES", default_value_t = 256)]
    pub queries: usize,
    /// Maximum number of queued queries; additional queries are rejected
    #[arg(long, value_name = "N", env = "STOA_QUEUE", default_value_t = 128)]
    pub queue: usize,
    /// Maximum time a query waits in the queue before it is rejected, in seconds
    #[arg(long, value_name = "SECONDS", env = "STOA_QUEUE_TIMEOUT", default_value_t = 5.0, value_parser = parse_seconds)]
    pub queue_timeout: f64,
    /// Grace period at shutdown before running statements are cancelled, in seconds
    #[arg(long, value_name = "SECONDS", env = "STOA_SHUTDOWN_TIMEOUT", default_value_t = 10.0, value_parser = parse_seconds)]
    pub shutdown_timeout: f64,
    /// HTTP address for /metrics (Prometheus) and /health
    #[arg(long, value_name = "HOST:PORT", env = "STOA_METRICS")]
    pub metrics: Option<String>,
    /// Minimum level of messages logged to standard error
    #[arg(long, value_enum, env = "STOA_LOG_LEVEL", default_value_t = LogLevel::Info)]
    pub log_level: LogLevel,
    /// Log format
    #[arg(long, value_enum, env = "STOA_LOG_FORMAT", default_value_t = LogFormat::Text)]
    pub log_format: LogFormat,
    /// Slow query threshold, in seconds; servers and coordinators log slower statements as warnings
    #[arg(long, value_name = "SECONDS", env = "STOA_SLOW_QUERY", default_value_t = 10.0, value_parser = parse_seconds)]
    pub slow_query: f64,
    /// Maximum number of connections
    #[arg(long, value_name = "N", env = "STOA_CONNECTIONS", default_value_t = 1024)]
    pub connections: usize,
    /// TLS certificate of the node (PEM); when set, --listen accepts only TLS connections
    #[arg(long, value_name = "FILE", env = "STOA_TLS_CERT", requires = "tls_key")]
    pub tls_cert: Option<PathBuf>,
    /// Private key for --tls-cert (PEM)
    #[arg(long, value_name = "FILE", env = "STOA_TLS_KEY", requires = "tls_cert")]
    pub tls_key: Option<PathBuf>,
    /// Connect to other nodes with TLS and verify them against these CA certificates (PEM)
    #[arg(long, value_name = "FILE", env = "STOA_TLS_CA")]
    pub tls_ca: Option<PathBuf>,
    /// Allow all ports to listen on non-loopback addresses without TLS or a secret
    #[arg(long, env = "STOA_INSECURE", value_parser = BoolishValueParser::new())]
    pub insecure: bool,
    /// Allow --metrics, which has no authentication, on a non-loopback address; other ports are unaffected
    #[arg(long, env = "STOA_INSECURE_METRICS", value_parser = BoolishValueParser::new())]
    pub insecure_metrics: bool,
}

/// Background verification of segment files.
#[derive(Debug, Args)]
pub struct ScrubArgs {
    /// Rate limit for verifying segment files in the background, in bytes per second; 0 disables scrubbing
    #[arg(long, value_name = "BYTES", env = "STOA_SCRUB_RATE", default_value = "16MiB", value_parser = parse_bytes)]
    pub scrub_rate: usize,
    /// Time after which the scrubber verifies an unchanged file again, in seconds
    #[arg(long, value_name = "SECONDS", env = "STOA_SCRUB_INTERVAL", default_value_t = 86400)]
    pub scrub_interval: u32,
}

/// `stoa leaf`.
#[derive(Debug, Args)]
#[command(arg = super::archive::argument())]
pub struct LeafArgs {
    /// Where it is.
    #[command(flatten)]
    pub node: NodeArgs,
    /// Number of worker threads [default: one per core]
    #[arg(long, value_name = "N", env = "STOA_THREADS")]
    pub threads: Option<usize>,
    /// Rate limit for copying partitions to other leaves, in bytes per second, e.g. 100MiB [default: unlimited]
    #[arg(long, value_name = "BYTES", env = "STOA_COPY_RATE", value_parser = parse_bytes)]
    pub copy_rate: Option<usize>,
    /// Options of the scrubber.
    #[command(flatten)]
    pub scrub: ScrubArgs,
    /// Directory that file queries may read, under the same path as on the coordinators; can be repeated
    #[arg(long, value_name = "DIR", env = "STOA_FILES", value_delimiter = ',')]
    pub files: Vec<PathBuf>,
    /// Sources of pipelines.
    #[command(flatten)]
    pub sources: super::SourceArgs,
}

/// What is logged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum LogLevel {
    /// Errors only
    Error,
    /// Errors and warnings
    Warn,
    /// Errors, warnings and state changes
    Info,
    /// All of the above, plus every statement and query fragment
    Debug,
}

/// Form of the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum LogFormat {
    /// Human-readable text
    Text,
    /// One JSON object per line
    Json,
}

/// `stoa coordinator`.
#[derive(Debug, Args)]
#[command(args = super::latency::arguments())]
#[command(args = super::monitoring::history_arguments())]
pub struct CoordinatorArgs {
    /// Where it is.
    #[command(flatten)]
    pub node: NodeArgs,
    /// Create a new cluster unless the data directory already belongs to one; conflicts with --join
    #[arg(long, env = "STOA_BOOTSTRAP", value_parser = BoolishValueParser::new())]
    pub bootstrap: bool,
    /// Join the cluster of this coordinator; without --join or --bootstrap, a new node waits for `stoa admin add-coordinator`
    #[arg(long, value_name = "HOST:PORT", env = "STOA_JOIN")]
    pub join: Option<String>,
    /// How long to retry a statement after a leaf failure, in seconds; 0 disables retries
    #[arg(long, value_name = "SECONDS", env = "STOA_RETRY_SECONDS", default_value_t = 30.0, value_parser = parse_seconds)]
    pub retry_seconds: f64,
    /// Defaults of session variables.
    #[command(flatten)]
    pub sessions: super::SessionArgs,
    /// How long UNDROP can recover dropped tables and databases: seconds, or e.g. 30m, 12h, 7d; 0 deletes them at once
    #[arg(long, value_name = "PERIOD", env = "STOA_DROP_RETENTION", default_value = "1d", value_parser = stoa_engine::parse_retention)]
    pub drop_retention: std::time::Duration,
    /// Row expiry.
    #[command(flatten)]
    pub ttl: super::TtlArgs,
    /// Directory (read and write) or URL prefix (read only) open to users with the FILE privilege; can be repeated
    #[arg(long, value_name = "DIR", env = "STOA_FILES", value_delimiter = ',')]
    pub files: Vec<PathBuf>,
    /// Sources of pipelines.
    #[command(flatten)]
    pub sources: super::SourceArgs,
    /// Address for MySQL clients; uses the same users, limits and certificates as --listen
    #[arg(long, value_name = "HOST:PORT", env = "STOA_MYSQL_LISTEN")]
    pub mysql_listen: Option<String>,
    /// Address of the web console; uses the same users and certificates as --listen
    #[arg(long, value_name = "HOST:PORT", env = "STOA_HTTP")]
    pub http: Option<String>,
    /// Address for Arrow Flight SQL (ADBC) clients; uses the same users, limits and certificates as --listen
    #[arg(long, value_name = "HOST:PORT", env = "STOA_FLIGHT")]
    pub flight: Option<String>,
    /// Address that other coordinators use to reach this node [default: the listen address]
    #[arg(long, value_name = "HOST:PORT", env = "STOA_ADVERTISE")]
    pub advertise: Option<String>,
    /// Failover timeout for a leaf that does not respond, in seconds
    #[arg(long, value_name = "SECONDS", env = "STOA_FAILOVER_SILENT", default_value_t = 3.0, value_parser = parse_seconds)]
    pub failover_silent: f64,
    /// Failover timeout for a leaf that refuses connections, in seconds
    #[arg(long, value_name = "SECONDS", env = "STOA_FAILOVER_REFUSED", default_value_t = 1.0, value_parser = parse_seconds)]
    pub failover_refused: f64,
    /// Fence a node whose clock differs from the majority by more than this, in seconds
    #[arg(long, value_name = "SECONDS", env = "STOA_MAX_CLOCK_OFFSET", default_value_t = 0.5, value_parser = parse_clock_offset)]
    pub max_clock_offset: f64,
}

/// `stoa admin`.
#[derive(Debug, Args)]
pub struct AdminArgs {
    /// The cluster.
    #[command(flatten)]
    pub engine: EngineArgs,
    /// Output format
    #[arg(long, value_enum, default_value_t = Format::Table, global = true)]
    pub format: Format,
    /// What to do.
    #[command(subcommand)]
    pub command: AdminCommand,
}

/// `stoa cluster`.
#[derive(Debug, Subcommand)]
pub enum ClusterCommand {
    /// Create or restart a local cluster and print its connection details
    #[command(arg = compatibility())]
    Start {
        /// Cluster directory; created if it does not exist
        #[arg(long, value_name = "DIR")]
        dir: PathBuf,
        /// Number of coordinators in a new cluster
        #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=9))]
        coordinators: u32,
        /// Number of leaves in a new cluster
        #[arg(long, default_value_t = 2, value_parser = clap::value_parser!(u32).range(1..=64))]
        leaves: u32,
        /// Enable TLS in a new cluster, with a generated CA and certificate
        #[arg(long)]
        tls: bool,
        /// Worker threads per leaf [default: cores divided by the number of leaves]
        #[arg(long, value_name = "N")]
        threads: Option<usize>,
        /// Directory (read and write) or URL prefix (read only) that SQL may access on all nodes; can be repeated
        #[arg(long, value_name = "DIR", env = "STOA_FILES", value_delimiter = ',')]
        files: Vec<PathBuf>,
        /// Sources of pipelines.
        #[command(flatten)]
        sources: super::SourceArgs,
    },
    /// Stop all nodes of a local cluster
    Stop {
        /// Cluster directory
        #[arg(long, value_name = "DIR")]
        dir: PathBuf,
    },
    /// Show the status of each node of a local cluster
    Status {
        /// Cluster directory
        #[arg(long, value_name = "DIR")]
        dir: PathBuf,
    },
}

pub(super) fn parse_seconds(text: &str) -> Result<f64, String> {
    match text.parse::<f64>() {
        Ok(seconds) if (0.0..=1e6).contains(&seconds) => Ok(seconds),
        _ => Err("expected a number of seconds between 0 and 1000000".to_owned()),
    }
}

fn parse_clock_offset(text: &str) -> Result<f64, String> {
    let seconds = parse_seconds(text)?;
    if seconds < 0.001 { Err("must be at least 0.001 seconds".to_owned()) } else { Ok(seconds) }
}
