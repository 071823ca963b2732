//! The allow-list of pipeline sources.

use std::sync::Arc;

use clap::Args;
use stoa_ingest::source::AllowedSource;

/// The sources that pipelines may read, besides the folders of `--files`.
#[derive(Debug, Args)]
pub struct SourceArgs {
    /// Broker (kafka://HOST:PORT), database server (postgres://HOST:PORT), bucket (s3://BUCKET), or URL of an S3 endpoint or schema registry that pipelines may read; can be repeated
    #[arg(long, value_name = "URL", env = "STOA_PIPELINE_SOURCES", value_delimiter = ',', value_parser = parse_source)]
    pipeline_sources: Vec<Option<AllowedSource>>,
}

impl SourceArgs {
    /// The entries of the list.
    #[must_use]
    pub fn allowed(&self) -> Arc<[AllowedSource]> {
        self.pipeline_sources.iter().flatten().cloned().collect()
    }
}

/// An empty value, as a deployment template leaves it, allows nothing.
fn parse_source(text: &str) -> Result<Option<AllowedSource>, String> {
    if text.trim().is_empty() { Ok(None) } else { text.parse().map(Some) }
}
