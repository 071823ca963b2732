//! Decodes files and messages into fields.

use arrow::array::RecordBatch;

use crate::{Origin, Rejected, Result};

/// Finds the position and the bytes of the record behind a decoded row. It is called only for rejected rows.
pub type Locate<'a> = &'a (dyn Fn(usize) -> Result<(Origin, Vec<u8>)> + Sync);

/// Receives the records of a slice in order.
pub trait RecordSink {
    /// Takes decoded records, with one column for each [`crate::FieldSpec`].
    ///
    /// # Errors
    /// An error ends the reading.
    fn records(&mut self, fields: RecordBatch, locate: Locate<'_>) -> Result<()>;

    /// Takes a record that cannot be decoded.
    ///
    /// # Errors
    /// If the pipeline does not skip it.
    fn reject(&mut self, rejected: Rejected) -> Result<()>;
}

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
