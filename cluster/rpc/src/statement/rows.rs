//! The rows of small statements. For a few rows, Arrow IPC costs several times as much as packing.
//!
//! Rows for a table carry its revision in the metadata of their schema, which follows them:
//!
//! ```text
//! packed chunk, (key, a zero byte, value, a zero byte)*, u8 length of these pairs
//! ```

use arrow::array::RecordBatch;
use arrow::datatypes::SchemaRef;

use crate::ipc::{CHUNK_BYTES, one_chunk, read_chunk, read_rows, row_bytes, small_chunk};
use crate::{Failure, FailureKind, Result};

/// Room for the types of a few columns.
const TYPE_BYTES: usize = 256;
/// Larger batches stay in Arrow IPC, whose size tells the sender how much memory they take.
const PACKED_BYTES: usize = 4 << 10;

/// As [`small_chunk`], for [`crate::ipc::read_rows`].
#[must_use]
pub fn small_rows(schema: &SchemaRef, batches: &[RecordBatch]) -> Option<Vec<u8>> {
    let bytes = Some(batches.iter().map(row_bytes).sum::<usize>()).filter(|bytes| *bytes <= CHUNK_BYTES)?;
    stoa_packing::pack(batches, bytes + TYPE_BYTES).or_else(|| small_chunk(schema, batches))
}

/// As [`one_chunk`], for [`read_table_rows`] at feature level 2. The columns may lose their names.
///
/// # Errors
/// As [`one_chunk`].
pub fn table_rows(batch: &RecordBatch) -> Result<Vec<u8>> {
    let packed = || {
        let bytes = Some(row_bytes(batch)).filter(|bytes| *bytes <= PACKED_BYTES)?;
        let mut chunk = stoa_packing::pack(std::slice::from_ref(batch), bytes + TYPE_BYTES)?;
        let end = chunk.len();
        for text in batch.schema_ref().metadata().iter().flat_map(|(key, value)| [key, value]) {
            (!text.contains('\0')).then(|| chunk.extend(text.bytes().chain([0])))?;
        }
        chunk.push(u8::try_from(chunk.len() - end).ok()?);
        Some(chunk)
    };
    packed().map_or_else(|| one_chunk(batch), Ok)
}

/// The batches of [`table_rows`] or of Arrow IPC.
///
/// # Errors
/// As [`read_chunk`].
pub fn read_table_rows(mut chunk: Vec<u8>) -> Result<Vec<RecordBatch>> {
    if stoa_packing::unpacked_bytes(&chunk).is_none() {
        return Ok(read_chunk(chunk)?.1);
    }
    let damaged = || Failure::new(FailureKind::User, "received rows with damaged metadata");
    let end = chunk.pop().and_then(|length| chunk.len().checked_sub(length.into())).ok_or_else(damaged)?;
    let pairs = String::from_utf8(chunk.split_off(end)).map_err(|_| damaged())?;
    let mut batches = read_rows(chunk)?;
    for batch in &mut batches {
        let mut texts = pairs.split_terminator('\0').map(str::to_owned);
        batch.schema_metadata_mut().extend(std::iter::from_fn(|| texts.next().zip(texts.next())));
    }
    Ok(batches)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use arrow::array::{ArrayRef, Int64Array};

    use super::*;

    #[test]
    fn rows_keep_their_metadata_in_both_forms() {
        for (rows, value, is_packed) in [(2, "7", true), (2, "", true), (2, "a\0b", false), (9000, "7", false)] {
            let column: ArrayRef = Arc::new(Int64Array::from_iter_values(0..rows));
            let mut batch = RecordBatch::try_from_iter([("a", column)]).unwrap();
            batch.schema_metadata_mut().insert("revision".to_owned(), value.to_owned());
            let chunk = table_rows(&batch).unwrap();
            assert_eq!(stoa_packing::unpacked_bytes(&chunk).is_some(), is_packed);
            assert!(read_table_rows(chunk[..12].to_vec()).is_err());
            let read = read_table_rows(chunk).unwrap().remove(0);
            assert_eq!((read.columns(), read.schema_ref().metadata()), (batch.columns(), batch.schema_ref().metadata()));
        }
    }
}
