//! The attributes of a Kafka message that the expressions of a pipeline can read.

use crate::DataType;

/// The value of a `pipeline_message_` function.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MessageAttribute {
    /// The bytes of the key.
    Key,
    /// The bytes of the last header with a name.
    Header(String),
    /// All headers, as an object.
    Headers,
    /// The time that the producer or the broker has set.
    Timestamp,
    /// The partition.
    Partition,
    /// The offset in the partition.
    Offset,
}

impl MessageAttribute {
    /// The type of its values.
    #[must_use]
    pub fn data_type(&self) -> DataType {
        match self {
            MessageAttribute::Key | MessageAttribute::Header(_) => DataType::Binary,
            MessageAttribute::Headers => DataType::Json,
            MessageAttribute::Timestamp => DataType::Instant,
            MessageAttribute::Partition | MessageAttribute::Offset => DataType::Int64,
        }
    }
}
