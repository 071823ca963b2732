//! The command line of `stoa demo`.

use clap::Args;

/// `stoa demo`.
#[derive(Debug, Args)]
pub struct DemoArgs {
    /// Address of the web console [default: 127.0.0.1:8040, or a free port if it is in use]
    #[arg(long, value_name = "HOST:PORT", env = "STOA_HTTP")]
    pub http: Option<String>,
}
