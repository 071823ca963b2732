//! Rows on the wire: chunks that can be read without those before them. Each is a whole Arrow IPC stream, or between nodes packed
//! ([`stoa_packing`]).

use std::panic::AssertUnwindSafe;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, RecordBatch, RecordBatchOptions, StringViewArray};
use arrow::buffer::Buffer;
use arrow::compute::take;
use arrow::datatypes::{DataType, SchemaRef};
use arrow::error::ArrowError;
use arrow::ipc::reader::StreamDecoder;
use arrow::ipc::writer::StreamWriter;

use crate::{Failure, FailureKind, Result, check_length, ipc_strings};

/// Bytes that a chunk aims at: big enough that calls cost nothing beside it, small enough that several may wait.
pub const CHUNK_BYTES: usize = 1 << 20;

/// Bytes that a chunk has beside its rows, about.
const ABOUT: usize = 1 << 10;

/// The forms of rows that a receiver reads; each includes those before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum RowForm {
    /// Arrow IPC with the canonical type of each column.
    Canonical,
    /// Strings may be codes of dictionaries.
    Codes,
    /// Chunks may be packed.
    Packed,
}

/// Writes batches as chunks of Arrow IPC, each handed to `each`.
///
/// # Errors
/// Those of `each`; fatal if a type has no form in Arrow IPC.
pub fn write_chunks(batches: &[RecordBatch], each: &mut dyn FnMut(Vec<u8>) -> Result<()>) -> Result<()> {
    write_rows(batches, RowForm::Canonical, each)
}

/// As [`write_chunks`], for a node that reads this form by [`read_rows`].
///
/// # Errors
/// As [`write_chunks`].
pub fn write_rows(batches: &[RecordBatch], form: RowForm, each: &mut dyn FnMut(Vec<u8>) -> Result<()>) -> Result<()> {
    let mut write = |parts: &[RecordBatch], bytes: usize| {
        let packed = if form == RowForm::Packed { stoa_packing::pack(parts, bytes + ABOUT) } else { None };
        let plain = || chunk(&parts[0].schema(), &parts.iter().map(compact).collect::<Result<Vec<_>>>()?);
        each(packed.map_or_else(plain, Ok)?)
    };
    let mut waiting: Vec<RecordBatch> = Vec::new();
    let mut bytes = 0;
    for batch in batches {
        let size = row_bytes(batch).div_ceil(batch.num_rows().max(1)).max(1);
        // Parts of equal size: a small rest would have the dictionaries once more.
        let step = batch.num_rows().div_ceil((batch.num_rows() * size / CHUNK_BYTES).max(1)).max(1);
        for first in (0..batch.num_rows()).step_by(step) {
            let part = batch.slice(first, step.min(batch.num_rows() - first));
            bytes += part.num_rows() * size;
            waiting.push(part);
            if bytes >= CHUNK_BYTES {
                write(&waiting, bytes)?;
                waiting.clear();
                bytes = 0;
            }
        }
    }
    if waiting.is_empty() { Ok(()) } else { write(&waiting, bytes) }
}

/// A whole batch as one chunk.
///
/// # Errors
/// As [`chunk`].
pub fn one_chunk(batch: &RecordBatch) -> Result<Vec<u8>> {
    chunk(&batch.schema(), &[compact(batch)?])
}

/// A whole result as one chunk; `None` if it is larger than chunks are, or cannot be sent.
#[must_use]
pub fn small_chunk(schema: &SchemaRef, batches: &[RecordBatch]) -> Option<Vec<u8>> {
    if batches.iter().map(row_bytes).sum::<usize>() > CHUNK_BYTES {
        return None;
    }
    chunk(schema, &batches.iter().map(compact).collect::<Result<Vec<_>>>().ok()?).ok()
}

/// A chunk of these batches; of none, only their columns.
///
/// # Errors
/// Fatal if a type has no form in Arrow IPC; the user's if a row is larger than a message may be.
pub fn chunk(schema: &SchemaRef, batches: &[RecordBatch]) -> Result<Vec<u8>> {
    let rows = batches.iter().map(row_bytes).sum::<usize>();
    let mut writer = StreamWriter::try_new(Vec::with_capacity(rows + rows / 8 + ABOUT), schema).map_err(unsendable)?;
    for batch in batches {
        writer.write(batch).map_err(unsendable)?;
    }
    let chunk = writer.into_inner().map_err(unsendable)?;
    // Rows come in small chunks, unless one of them is large.
    check_length("a row", chunk.len())?;
    Ok(chunk)
}

#[allow(clippy::needless_pass_by_value, reason = "it is what map_err hands over")]
pub(crate) fn unsendable(error: ArrowError) -> Failure {
    Failure::new(FailureKind::Fatal, format!("rows cannot be sent: {error}"))
}

/// The columns and the batches of a chunk, whose bytes they share. They may come from any client: all lengths, offsets and text are checked.
///
/// # Errors
/// The sender's fault, if it is no Arrow IPC stream.
pub fn read_chunk(bytes: impl Into<Buffer>) -> Result<(SchemaRef, Vec<RecordBatch>)> {
    // The decoder validates lengths and text and allocates nothing that a length in the bytes asks for, but a hostile schema may
    // still make it panic: that is an error like any other.
    let chunk = bytes.into();
    let read = std::panic::catch_unwind(AssertUnwindSafe(|| ipc_strings::read(&chunk).map_or_else(|| decode([chunk]), Ok)));
    read.map_err(|_| unreadable(DAMAGED))?.map_err(|error| unreadable(&error.to_string()))
}

/// The batches of a chunk of another node, in any form. Their columns may lack names.
///
/// # Errors
/// As [`read_chunk`].
pub fn read_rows(chunk: Vec<u8>) -> Result<Vec<RecordBatch>> {
    match stoa_packing::unpacked_bytes(&chunk) {
        Some(_) => stoa_packing::unpack(chunk).ok_or_else(|| unreadable(DAMAGED)),
        None => Ok(read_chunk(chunk)?.1),
    }
}

/// The batches of a chunk in any form, with the names and the types of their result.
///
/// # Errors
/// As [`read_chunk`], also if it has other columns.
pub fn read_result(chunk: Vec<u8>, schema: &SchemaRef) -> Result<Vec<RecordBatch>> {
    let is_declared = |column: &ArrayRef| schema.fields().iter().any(|field| field.data_type() == column.data_type());
    let decoded = |column: &ArrayRef| match column.as_any_dictionary_opt().filter(|_| !is_declared(column)) {
        Some(codes) => take(codes.values(), codes.keys(), None),
        None => Ok(column.clone()),
    };
    let named = |batch: &RecordBatch| {
        let columns = batch.columns().iter().map(decoded).collect::<std::result::Result<_, _>>()?;
        let options = RecordBatchOptions::new().with_row_count(Some(batch.num_rows()));
        RecordBatch::try_new_with_options(schema.clone(), columns, &options)
    };
    read_rows(chunk)?.iter().map(|batch| named(batch).map_err(|error| unreadable(&error.to_string()))).collect()
}

/// The memory that a chunk and its rows hold once it is read.
#[must_use]
pub fn bytes_when_read(chunk: &[u8]) -> usize {
    chunk.len() + stoa_packing::unpacked_bytes(chunk).unwrap_or(0)
}

const DAMAGED: &str = "they are damaged";

fn unreadable(why: &str) -> Failure {
    Failure::new(FailureKind::User, format!("rows received from another process cannot be read: {why}"))
}

/// Reads a stream that comes in pieces.
pub(crate) fn decode(pieces: impl IntoIterator<Item = Buffer>) -> std::result::Result<(SchemaRef, Vec<RecordBatch>), ArrowError> {
    let (mut decoder, mut batches) = (StreamDecoder::new(), Vec::new());
    for mut rest in pieces {
        while !rest.is_empty() {
            batches.extend(decoder.decode(&mut rest)?);
        }
    }
    decoder.finish()?;
    Ok((decoder.schema().ok_or_else(|| ArrowError::IpcError("the schema is missing".into()))?, batches))
}

/// About how many bytes the rows of a batch take, without what their buffers have besides.
#[must_use]
pub fn row_bytes(batch: &RecordBatch) -> usize {
    batch.columns().iter().map(column_bytes).sum()
}

fn column_bytes(array: &ArrayRef) -> usize {
    let rows = array.len();
    match array.data_type() {
        DataType::Utf8View if has_buffers(array.as_string_view()) => 16 * rows + array.as_string_view().total_buffer_bytes_used(),
        DataType::Utf8View => 16 * rows,
        DataType::Binary => {
            let offsets = array.as_binary::<i32>().value_offsets();
            4 * rows + (offsets[rows] - offsets[0]) as usize
        }
        DataType::Utf8 => {
            let offsets = array.as_string::<i32>().value_offsets();
            4 * rows + (offsets[rows] - offsets[0]) as usize
        }
        DataType::Dictionary(..) => 4 * rows,
        ty if stoa_nested::is_nested(ty) => 4 * rows + stoa_nested::children(array).iter().map(column_bytes).sum::<usize>(),
        ty => ty.primitive_width().map_or_else(|| array.get_array_memory_size(), |width| width * rows),
    }
}

/// Whether there are strings that their views do not hold, or remains of such.
fn has_buffers(strings: &StringViewArray) -> bool {
    strings.data_buffers().iter().any(|buffer| !buffer.is_empty())
}

/// The batch with strings that hold no more bytes than they need: views may share buffers with much larger columns.
fn compact(batch: &RecordBatch) -> Result<RecordBatch> {
    let strings = |array: &ArrayRef| match array.as_string_view_opt() {
        Some(strings) if has_buffers(strings) => Arc::new(strings.gc()) as ArrayRef,
        _ => array.clone(),
    };
    let column = |array: &ArrayRef| match array.as_any_dictionary_opt() {
        Some(codes) => Ok(codes.with_values(strings(codes.values()))),
        None => stoa_nested::map_leaves(array, &|leaf| Ok(strings(leaf))).map_err(unsendable),
    };
    let columns = batch.columns().iter().map(column).collect::<Result<_>>()?;
    let options = RecordBatchOptions::new().with_row_count(Some(batch.num_rows()));
    RecordBatch::try_new_with_options(batch.schema(), columns, &options).map_err(unsendable)
}

#[cfg(test)]
mod tests {
    use arrow::array::{BinaryArray, Decimal64Array, Decimal128Array, Int64Array};

    use super::*;

    fn batch(rows: usize) -> RecordBatch {
        let text: Vec<String> = (0..rows).map(|i| format!("a text that does not fit into a view: {i}")).collect();
        let columns: Vec<(&str, ArrayRef)> = vec![
            ("a", Arc::new(Int64Array::from_iter((0..rows as i64).map(|i| (i % 7 > 0).then_some(i))))),
            ("b", Arc::new(StringViewArray::from_iter_values(&text))),
            ("c", Arc::new(Decimal64Array::from_iter_values(0..rows as i64).with_precision_and_scale(12, 2).unwrap())),
            ("d", Arc::new(Decimal128Array::from_iter_values(0..rows as i128).with_precision_and_scale(38, 2).unwrap())),
            ("e", Arc::new(BinaryArray::from_iter_values(text.iter().map(String::as_bytes)))),
        ];
        RecordBatch::try_from_iter(columns).unwrap()
    }

    #[test]
    fn rows_come_back_in_chunks() {
        let all = batch(50_000);
        let mut chunks = Vec::new();
        let parts = [all.slice(0, 3), all.slice(3, 49_996), all.slice(49_999, 1)];
        write_chunks(&parts, &mut |chunk| {
            chunks.push(chunk);
            Ok(())
        })
        .unwrap();
        assert!(chunks.len() > 4 && chunks.iter().all(|c| c.len() < 2 * CHUNK_BYTES), "{} chunks", chunks.len());
        let back: Vec<RecordBatch> = chunks.into_iter().flat_map(|c| read_chunk(c).unwrap().1).collect();
        assert_eq!(arrow::compute::concat_batches(&all.schema(), &back).unwrap(), all);
        let (schema, none) = read_chunk(chunk(&all.schema(), &[]).unwrap()).unwrap();
        assert_eq!((schema, none.len()), (all.schema(), 0));
    }

    #[test]
    fn nodes_get_packed_rows_unless_a_type_has_no_such_form() {
        let intervals: ArrayRef = Arc::new(arrow::array::IntervalMonthDayNanoArray::new_null(9));
        for (rows, is_packed) in [(batch(50_000), true), (RecordBatch::try_from_iter([("a", intervals)]).unwrap(), false)] {
            let mut back = vec![];
            write_rows(std::slice::from_ref(&rows), RowForm::Packed, &mut |chunk| {
                assert_eq!(read_chunk(chunk.clone()).is_err(), is_packed);
                assert_eq!(bytes_when_read(&chunk) > chunk.len(), is_packed);
                back.extend(read_rows(chunk)?);
                Ok(())
            })
            .unwrap();
            assert_eq!(arrow::compute::concat_batches(&rows.schema(), &back).unwrap(), rows);
        }
    }

    #[test]
    fn packed_rows_get_the_names_of_their_result_if_they_have_its_types() {
        let rows = batch(9);
        let packed = stoa_packing::pack(std::slice::from_ref(&rows), 0).unwrap();
        let other = rows.project(&[1, 0, 2, 3, 4]).unwrap();
        assert!(read_result(packed.clone(), &other.schema()).unwrap_err().message.contains("cannot be read"));
        assert_eq!(read_result(packed, &rows.schema()).unwrap(), [rows]);
    }

    #[test]
    fn what_no_message_holds_is_the_users_to_mend() {
        check_length("a row", 255 << 20).unwrap();
        let refused = check_length("a row", 256 << 20).unwrap_err();
        assert_eq!(refused.kind, FailureKind::User);
        assert!(refused.message.starts_with("a row of 268435456 bytes exceeds the message size limit"), "{refused}");
    }

    #[test]
    fn damaged_chunks_are_errors() {
        let small = batch(3);
        let bytes = chunk(&small.schema(), &[small]).unwrap();
        for cut in 0..bytes.len() {
            let _ = read_chunk(&bytes[..cut]);
        }
        for at in 0..bytes.len() {
            for bit in 0..8 {
                let mut damaged = bytes.clone();
                damaged[at] ^= 1 << bit;
                let _ = read_chunk(damaged);
            }
        }
        assert!(read_chunk(&b"none"[..]).is_err());
    }
}
