//! The rows of small statements. For a few rows, Arrow IPC costs several times as much as packing.

use arrow::array::RecordBatch;
use arrow::datatypes::SchemaRef;

use crate::ipc::{CHUNK_BYTES, row_bytes, small_chunk};

/// Room for the types of a few columns.
const TYPE_BYTES: usize = 256;

/// As [`small_chunk`], for [`crate::ipc::read_rows`].
#[must_use]
pub fn small_rows(schema: &SchemaRef, batches: &[RecordBatch]) -> Option<Vec<u8>> {
    let bytes = Some(batches.iter().map(row_bytes).sum::<usize>()).filter(|bytes| *bytes <= CHUNK_BYTES)?;
    stoa_packing::pack(batches, bytes + TYPE_BYTES).or_else(|| small_chunk(schema, batches))
}
