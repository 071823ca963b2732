//! Folders, buckets, topics and databases.

mod access;
mod files;
mod folder;
pub mod kafka;
pub(crate) mod mirror;
mod pattern;
#[cfg(feature = "remote")]
mod s3;
mod settings;
#[cfg(test)]
mod tests;
pub(crate) mod tracking;
mod watch;

use stoa_files::Cancel;
use stoa_plan::pipeline::SourceKind;

pub use access::{AllowedSource, SourceAccess};
pub use files::{FileSource, ListedFile};
pub use watch::{FolderEvents, FolderWatch};

use crate::{Result, SourceSpec};

/// A source whose settings are valid and that the allow-list covers.
#[derive(Clone, Debug)]
pub enum Source {
    /// FS or S3.
    Files(FileSource),
    /// Kafka.
    Kafka(kafka::Topic),
}

impl Source {
    /// Checks a source without using the network. This is cheap enough for each batch.
    ///
    /// # Errors
    /// If a setting is invalid or the source is not allowed.
    pub fn open(spec: &SourceSpec, access: &SourceAccess) -> Result<Source> {
        match spec.kind {
            SourceKind::Fs => FileSource::folder(spec, access).map(Source::Files),
            SourceKind::S3 => FileSource::s3(spec, access).map(Source::Files),
            SourceKind::Kafka => kafka::Topic::open(spec, access).map(Source::Kafka),
        }
    }

    /// Checks that the bucket or topic exists and accepts the credentials. A folder need not exist yet.
    ///
    /// # Errors
    /// If it does not, or cannot be reached.
    pub fn probe(&self, cancel: &Cancel) -> Result<()> {
        match self {
            Source::Files(files) => files.probe(cancel),
            Source::Kafka(topic) => topic.state(&|| files::check_cancel(cancel).is_err()).map(drop),
        }
    }
}
