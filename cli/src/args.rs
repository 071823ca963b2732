//! The command line of `stoa`.

#[cfg(feature = "cluster")]
mod admin;
#[cfg(feature = "cluster")]
mod archive;
#[cfg(feature = "cluster")]
mod backups;
#[cfg(feature = "cluster")]
mod certificates;
mod compatibility;
#[cfg(feature = "cluster")]
mod demo;
#[cfg(feature = "cluster")]
mod exclusive;
pub(crate) mod further;
#[cfg(feature = "cluster")]
mod latency;
mod load;
#[cfg(feature = "cluster")]
mod monitoring;
#[cfg(feature = "cluster")]
mod nodes;
#[cfg(feature = "cluster")]
pub(crate) mod origin;
#[cfg(feature = "cluster")]
mod serve;
#[cfg(feature = "cluster")]
mod sessions;
#[cfg(feature = "cluster")]
mod sources;
mod ttl;

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use clap::{Args, FromArgMatches, Parser, Subcommand, ValueEnum};
use stoa_engine::internal::parse_bytes;

#[cfg(feature = "cluster")]
pub use admin::{AdminCommand, Scope};
#[cfg(feature = "cluster")]
pub use backups::BackupsCommand;
#[cfg(feature = "cluster")]
pub use certificates::CertificatesArgs;
pub use compatibility::Compatibility;
#[cfg(feature = "cluster")]
pub use demo::DemoArgs;
pub use load::{FileArgs, LoadArgs};
#[cfg(feature = "cluster")]
pub use nodes::{AdminArgs, ClusterCommand, CoordinatorArgs, LeafArgs, LogFormat, LogLevel, NodeArgs, ScrubArgs};
#[cfg(feature = "cluster")]
pub use serve::ServeArgs;
#[cfg(feature = "cluster")]
pub use sessions::SessionArgs;
#[cfg(feature = "cluster")]
pub use sources::SourceArgs;
pub use ttl::TtlArgs;

/// Stoa, a distributed SQL engine for analytics.
#[derive(Debug, Parser)]
#[command(name = "stoa", version, propagate_version = true, arg_required_else_help = true)]
pub struct Cli {
    /// TOML configuration file; keys are long option names, e.g. `queries = 100`
    #[arg(long, global = true, value_name = "FILE", env = "STOA_CONFIG")]
    pub config: Option<PathBuf>,
    /// What to do.
    #[command(subcommand)]
    pub command: Command,
}

/// The commands.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Run SQL on a data directory or cluster, interactively or from a script
    Sql(SqlArgs),
    /// Load CSV, JSON, Parquet, Arrow or Excel files into a table
    Load(Box<LoadArgs>),
    /// Generate and load TPC-H data, run the 22 queries and verify the results
    Tpch(TpchArgs),
    /// Show segments, encodings, sizes, zone maps and indexes
    Inspect(InspectArgs),
    /// Check a data directory, leaf directory or backup location for corruption
    Check(CheckArgs),
    /// Serve a data directory over the MySQL protocol, Arrow Flight SQL and the web console
    #[cfg(feature = "cluster")]
    Serve(ServeArgs),
    /// Stream generated events through a pipeline, and query them in the web console
    #[cfg(feature = "cluster")]
    Demo(DemoArgs),
    /// Run a leaf node, which stores partitions and executes query fragments
    #[cfg(feature = "cluster")]
    Leaf(LeafArgs),
    /// Run a coordinator node, which stores the catalog, plans queries and merges results
    #[cfg(feature = "cluster")]
    Coordinator(CoordinatorArgs),
    /// Manage the nodes, databases, users, backups and running queries of a cluster
    #[cfg(feature = "cluster")]
    Admin(AdminArgs),
    /// Start, stop or inspect a local cluster with one process per node
    #[cfg(feature = "cluster")]
    #[command(subcommand)]
    Cluster(ClusterCommand),
    /// Create or renew TLS certificates for cluster nodes
    #[cfg(feature = "cluster")]
    Certificates(CertificatesArgs),
}

/// Where the data is and what a query may use of the machine.
#[derive(Debug, Args)]
pub struct EngineArgs {
    /// Data directory; created if it does not exist [default: ./stoa-data]
    #[arg(long, global = true, value_name = "DIR", env = "STOA_DATA")]
    pub data: Option<PathBuf>,
    /// Connect to a cluster through the first reachable of these comma-separated coordinators
    #[cfg(feature = "cluster")]
    #[arg(long, global = true, value_name = "HOST:PORT", env = "STOA_CONNECT", value_delimiter = ',')]
    pub connect: Vec<String>,
    /// User name for the cluster connection
    #[cfg(feature = "cluster")]
    #[arg(long, global = true, env = "STOA_USER", default_value = "root")]
    pub user: String,
    /// Password of the user; for `stoa serve`, the password of root, unless one is stored
    #[cfg(feature = "cluster")]
    #[arg(long, global = true, env = "STOA_PASSWORD", default_value = "", hide_default_value = true, hide_env_values = true)]
    pub password: String,
    /// Database for the cluster connection
    #[cfg(feature = "cluster")]
    #[arg(long, global = true, env = "STOA_DATABASE", default_value = "stoa")]
    pub database: String,
    /// Shared secret of the cluster
    #[cfg(feature = "cluster")]
    #[arg(long, global = true, env = "STOA_SECRET", default_value = "", hide_default_value = true, hide_env_values = true)]
    pub secret: String,
    /// Connect with TLS and verify nodes against these CA certificates (PEM)
    #[cfg(feature = "cluster")]
    #[arg(long, global = true, value_name = "FILE", env = "STOA_TLS_CA")]
    pub tls_ca: Option<PathBuf>,
    /// Memory limit per query (for `stoa serve`, for all queries together), e.g. 4GiB [default: 70% of machine or container memory]
    #[arg(long, global = true, value_name = "BYTES", env = "STOA_MEMORY_LIMIT", value_parser = parse_bytes)]
    pub memory_limit: Option<usize>,
    /// Disk space limit for spill files in the data directory [default: free space minus 1GiB]
    #[arg(long, global = true, value_name = "BYTES", env = "STOA_TEMP_LIMIT", value_parser = parse_bytes)]
    pub temp_limit: Option<usize>,
    /// How long UNDROP can recover dropped tables and databases of a data directory: seconds, or e.g. 30m, 12h, 7d; 0 deletes them at once
    #[arg(long, global = true, value_name = "PERIOD", env = "STOA_DROP_RETENTION", default_value = "1d", value_parser = stoa_engine::parse_retention)]
    pub drop_retention: std::time::Duration,
    /// Row expiry.
    #[command(flatten)]
    pub ttl: TtlArgs,
    /// Number of worker threads [default: one per core]
    #[arg(long, global = true, value_name = "N", env = "STOA_THREADS")]
    pub threads: Option<usize>,
}

impl EngineArgs {
    /// The data directory.
    #[must_use]
    pub fn data(&self) -> &Path {
        self.data.as_deref().unwrap_or(Path::new("./stoa-data"))
    }
}

impl Cli {
    /// Reads arguments. Of two that exclude each other the one on the command line counts, then the one of the environment, then the one
    /// of the file.
    ///
    /// # Errors
    /// If they are wrong, or two that exclude each other are at the same place.
    pub fn read(command: clap::Command, arguments: Vec<OsString>) -> Result<Cli, clap::Error> {
        Cli::read_with_defaults(command, arguments).map(|(cli, _)| cli)
    }

    /// As [`Cli::read`], and the options of a server that have no field in it.
    ///
    /// # Errors
    /// As [`Cli::read`].
    #[doc(hidden)]
    #[cfg_attr(not(feature = "cluster"), expect(clippy::needless_pass_by_value, reason = "only servers keep their arguments"))]
    pub fn read_with_defaults(
        mut command: clap::Command,
        arguments: Vec<OsString>,
    ) -> Result<(Cli, further::FurtherArgs), clap::Error> {
        let matches = command.try_get_matches_from_mut(&arguments)?;
        let cli = Cli::from_arg_matches(&matches)?;
        #[cfg(feature = "cluster")]
        let cli = cli.chosen(&matches).map_err(|what| command.error(clap::error::ErrorKind::ArgumentConflict, what))?;
        #[cfg(feature = "cluster")]
        if let Some((name, matches)) = matches.subcommand() {
            return Ok((cli, further::FurtherArgs::read(name, matches, arguments)));
        }
        Ok((cli, further::FurtherArgs::default()))
    }
}

/// `stoa sql`.
#[derive(Debug, Args)]
pub struct SqlArgs {
    /// Engine options.
    #[command(flatten)]
    pub engine: EngineArgs,
    /// Run these statements and exit
    #[arg(short = 'c', long = "command", value_name = "SQL", conflicts_with = "file")]
    pub command: Option<String>,
    /// Run the statements in this file and exit; `-` reads standard input
    #[arg(short = 'f', long = "file", value_name = "FILE")]
    pub file: Option<PathBuf>,
    /// Output format
    #[arg(long, value_enum, default_value_t = Format::Table)]
    pub format: Format,
    /// Start with SET native_types = ON
    #[arg(long, env = "STOA_NATIVE_TYPES")]
    pub native_types: bool,
    /// Preset of session defaults: stoa, or mysql for case-insensitive new tables
    #[arg(long, value_name = "SYSTEM", env = "STOA_COMPATIBILITY", default_value = "stoa")]
    pub compatibility: Compatibility,
}

/// Output formats.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Format {
    /// Aligned table with borders
    Table,
    /// RFC 4180 with a header line; NULL is an empty field
    Csv,
    /// JSON array with one object per row
    Json,
    /// Tab-separated with a header line; tab, newline and backslash are escaped; NULL is \N
    Tsv,
    /// Arrow IPC stream
    Arrow,
    /// Row count only, for timing queries
    None,
}

/// `stoa tpch`.
#[derive(Debug, Args)]
pub struct TpchArgs {
    /// Engine options.
    #[command(flatten)]
    pub engine: EngineArgs,
    /// Scale factor: 1 is about 1 GB of raw data
    #[arg(long, default_value_t = 1.0, value_parser = parse_scale)]
    pub scale: f64,
    /// Timed runs per query after one warm-up run; the fastest is reported
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..=1000))]
    pub runs: u32,
    /// Queries to run, e.g. 1,6,14 [default: all]
    #[arg(long, value_delimiter = ',', value_parser = clap::value_parser!(u32).range(1..=22))]
    pub queries: Vec<u32>,
    /// Write the timings to this file as JSON
    #[arg(long, value_name = "FILE")]
    pub json: Option<PathBuf>,
}

/// `stoa inspect`.
#[derive(Debug, Args)]
pub struct InspectArgs {
    /// Engine options.
    #[command(flatten)]
    pub engine: EngineArgs,
    /// Show only this table and list its segments
    pub table: Option<String>,
}

/// `stoa check`.
#[derive(Debug, Args)]
pub struct CheckArgs {
    /// Data or leaf directory (must not be in use), or backup location (directory or s3://BUCKET/PREFIX)
    #[arg(long, value_name = "DIR", env = "STOA_DATA", default_value = "./stoa-data")]
    pub data: PathBuf,
}

fn parse_scale(text: &str) -> Result<f64, String> {
    match text.parse::<f64>() {
        Ok(scale) if scale > 0.0 && scale <= 1000.0 => Ok(scale),
        _ => Err("scale factor must be greater than 0 and at most 1000".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_command_line_is_consistent() {
        use clap::CommandFactory;
        Cli::command().debug_assert();
    }

    #[cfg(feature = "cluster")]
    #[test]
    fn every_option_of_a_node_has_a_variable() {
        use clap::CommandFactory;
        let command = Cli::command();
        for node in ["leaf", "coordinator"] {
            let node = command.find_subcommand(node).unwrap();
            for option in
                node.get_arguments().filter(|arg| arg.get_long().is_some_and(|name| name != "help" && name != "version"))
            {
                let long = option.get_long().unwrap();
                let expected = format!("STOA_{}", long.to_uppercase().replace('-', "_"));
                assert_eq!(option.get_env(), Some(expected.as_ref()), "--{long} of {}", node.get_name());
            }
        }
    }

    #[test]
    fn bytes_have_units() {
        assert_eq!(parse_bytes("4GiB"), Ok(4 << 30));
        assert_eq!(parse_bytes("1.5k"), Ok(1536));
        assert!(parse_bytes("much").is_err());
        assert!(parse_bytes("4 parsecs").is_err());
    }
}
