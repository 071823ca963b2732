//! Decodes files and messages into fields, with the splitter, value parsers and Parquet reader of COPY.

pub(crate) mod avro;
mod blocks;
mod csv;
mod decoder;
mod fields;
mod input;
mod json;
mod mapping;
mod memory;
mod notices;
mod parquet;
mod part;
pub(crate) mod postgres;
mod sink;
#[cfg(test)]
mod tests;
mod text;

pub use self::decoder::Decoder;
pub(crate) use self::json::is_json;
use self::mapping::row_json;
pub use self::sink::{Locate, Misfit, RecordSink};

/// A local file or an object. An [`std::io::Error`] that wraps a [`crate::Error`] is passed on as that error.
pub type FileInput = std::sync::Arc<dyn stoa_files::RemoteFile>;

/// Without this error, a pipeline that lacks its field list would load rows of NULLs.
const NO_MATCHING_FIELD: &str = "no field has the name of a column: add a field list such as (column <- field)";

/// Consecutive messages of a Kafka partition, without tombstones.
#[derive(Debug, Default)]
pub struct Messages {
    /// The partition.
    pub partition: i32,
    /// The values, concatenated.
    pub bytes: Vec<u8>,
    /// The offset of each message, and the place of its value in `bytes`.
    pub entries: Vec<(i64, std::ops::Range<usize>)>,
}
