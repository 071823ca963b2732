//! The command line of `stoa serve`.

use std::path::PathBuf;

use clap::Args;
use clap::builder::BoolishValueParser;

use super::{EngineArgs, LogFormat, LogLevel, ScrubArgs};

/// `stoa serve`.
#[derive(Debug, Args)]
#[command(args = super::monitoring::server_arguments())]
#[command(arg = super::archive::argument())]
pub struct ServeArgs {
    /// Engine options; `--password` is the one that clients need.
    #[command(flatten)]
    pub engine: EngineArgs,
    /// Address for MySQL clients; port 0 selects a free port
    #[arg(long, value_name = "HOST:PORT", env = "STOA_MYSQL_LISTEN", default_value = "127.0.0.1:3306")]
    pub mysql_listen: String,
    /// Address of the web console [default: 127.0.0.1:8040, or a free port if it is in use]
    #[arg(long, value_name = "HOST:PORT", env = "STOA_HTTP")]
    pub http: Option<String>,
    /// Address for Arrow Flight SQL (ADBC) clients [default: 127.0.0.1:31337, or a free port if it is in use]
    #[arg(long, value_name = "HOST:PORT", env = "STOA_FLIGHT")]
    pub flight: Option<String>,
    /// Directory (read and write) or URL prefix (read only) that SQL may access; also restricts backup locations; can be repeated
    #[arg(long, value_name = "DIR", env = "STOA_FILES", value_delimiter = ',')]
    pub files: Vec<PathBuf>,
    /// Sources of pipelines.
    #[command(flatten)]
    pub sources: super::SourceArgs,
    /// Minimum level of messages logged to standard error
    #[arg(long, value_enum, env = "STOA_LOG_LEVEL", default_value_t = LogLevel::Info)]
    pub log_level: LogLevel,
    /// Log format
    #[arg(long, value_enum, env = "STOA_LOG_FORMAT", default_value_t = LogFormat::Text)]
    pub log_format: LogFormat,
    /// Maximum number of connections
    #[arg(long, value_name = "N", env = "STOA_CONNECTIONS", default_value_t = 1024)]
    pub connections: usize,
    /// Memory limit per query [default: --memory-limit]
    #[arg(long, value_name = "BYTES", env = "STOA_QUERY_MEMORY", value_parser = super::parse_bytes)]
    pub query_memory: Option<usize>,
    /// Maximum number of concurrent queries; additional queries are queued, except small ones
    #[arg(long, value_name = "N", env = "STOA_QUERIES", default_value_t = 256)]
    pub queries: usize,
    /// Maximum number of queued queries; additional queries are rejected
    #[arg(long, value_name = "N", env = "STOA_QUEUE", default_value_t = 1024)]
    pub queue: usize,
    /// Maximum time a query waits in the queue before it is rejected, in seconds
    #[arg(long, value_name = "SECONDS", env = "STOA_QUEUE_TIMEOUT", default_value_t = 600.0, value_parser = super::nodes::parse_seconds)]
    pub queue_timeout: f64,
    /// Defaults of session variables.
    #[command(flatten)]
    pub sessions: super::SessionArgs,
    /// Options of the scrubber.
    #[command(flatten)]
    pub scrub: ScrubArgs,
    /// Grace period at shutdown before running statements are cancelled, in seconds
    #[arg(long, value_name = "SECONDS", env = "STOA_SHUTDOWN_TIMEOUT", default_value_t = 10.0, value_parser = super::nodes::parse_seconds)]
    pub shutdown_timeout: f64,
    /// TLS certificate of the server (PEM); when set, remote clients must use TLS
    #[arg(long, value_name = "FILE", env = "STOA_TLS_CERT", requires = "tls_key")]
    pub tls_cert: Option<PathBuf>,
    /// Private key for --tls-cert (PEM)
    #[arg(long, value_name = "FILE", env = "STOA_TLS_KEY", requires = "tls_cert")]
    pub tls_key: Option<PathBuf>,
    /// Allow listening on non-loopback addresses without TLS or a password
    #[arg(long, env = "STOA_INSECURE", value_parser = BoolishValueParser::new())]
    pub insecure: bool,
}
