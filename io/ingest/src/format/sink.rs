//! The receiver of decoded records.

use arrow::array::RecordBatch;

use crate::{Origin, Rejected, Result};

/// Finds the position and the bytes of the record behind a decoded row. It is called only for rejected rows.
pub type Locate<'a> = &'a (dyn Fn(usize) -> Result<(Origin, Vec<u8>)> + Sync);

/// A value that is NULL in its batch because it could not be converted. It is an error only if WHERE keeps the row.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Misfit {
    /// Its row in the batch.
    pub row: usize,
    /// Its column in the batch.
    pub field: usize,
    /// The error. Empty if the record lacks the field and the column's default must be evaluated.
    pub reason: String,
}

/// Receives the records of a slice in order.
pub trait RecordSink {
    /// Takes decoded records, with one column for each [`crate::FieldSpec`], and their misfits in row order.
    ///
    /// # Errors
    /// An error ends the reading.
    fn records(&mut self, fields: RecordBatch, misfits: Vec<Misfit>, locate: Locate<'_>) -> Result<()>;

    /// Takes a record that cannot be decoded.
    ///
    /// # Errors
    /// If the pipeline does not skip it.
    fn reject(&mut self, rejected: Rejected) -> Result<()>;
}

/// Passes on a batch and the malformed records among its rows. `before` rows precede the first of these and go first, so that a pipeline
/// stops at its earliest error.
pub(super) fn deliver(
    (batch, mut misfits): (RecordBatch, Vec<Misfit>),
    before: usize,
    malformed: impl Iterator<Item = Result<Rejected>>,
    locate: Locate<'_>,
    sink: &mut dyn RecordSink,
) -> Result<()> {
    let mut later = misfits.split_off(misfits.partition_point(|misfit| misfit.row < before));
    if before > 0 {
        sink.records(batch.slice(0, before), misfits, locate)?;
    }
    for rejected in malformed {
        sink.reject(rejected?)?;
    }
    if before == batch.num_rows() {
        return Ok(());
    }
    later.iter_mut().for_each(|misfit| misfit.row -= before);
    sink.records(batch.slice(before, batch.num_rows() - before), later, &|row| locate(before + row))
}
