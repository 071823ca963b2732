//! The options of `stoa certificates`.

use std::path::PathBuf;

use clap::Args;

/// `stoa certificates`.
#[derive(Debug, Args)]
pub struct CertificatesArgs {
    /// Output directory, with the CA (ca.pem and ca-key.pem, created if missing) and one subdirectory per node
    #[arg(long, value_name = "DIR")]
    pub dir: PathBuf,
    /// Host name or IP address of each node; separate alternative names of one node with commas
    #[arg(required = true, value_name = "HOST[,HOST...]")]
    pub nodes: Vec<String>,
    /// Validity period of the certificates, in days
    #[arg(long, value_name = "N", default_value_t = 365, value_parser = clap::value_parser!(u32).range(1..=36500))]
    pub days: u32,
    /// Generate new private keys for these nodes instead of reusing existing keys
    #[arg(long)]
    pub new_keys: bool,
}
