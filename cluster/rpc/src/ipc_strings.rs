//! Chunks with many strings: Arrow checks the UTF-8 of each string by a call of its own, which takes longer than all else that a reader does.
//! So they are decoded as bytes, whose lengths and offsets Arrow checks, and columns of ASCII are recognized as a whole.

use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, BinaryViewArray, RecordBatch};
use arrow::buffer::Buffer;
use arrow::datatypes::{DataType, FieldRef, Schema, SchemaRef};
use arrow::ipc::convert::try_schema_from_ipc_buffer;
use arrow::ipc::writer::StreamWriter;

use crate::ipc::decode;

/// Smaller chunks are not worth a second schema.
const LEAST_BYTES: usize = 16 << 10;
/// Begins every message of a stream, in front of its length.
const MARKER: [u8; 4] = [0xff; 4];
/// Bytes of a string that its view holds, behind the length.
const INLINE: u32 = 12;
/// The highest bit of each of them.
const NOT_ASCII: u128 = 0x8080_8080_8080_8080_8080_8080 << 32;

/// The columns and batches of a chunk; `None` if it is small, has no strings, or anything is wrong with it.
pub(crate) fn read(chunk: &Buffer) -> Option<(SchemaRef, Vec<RecordBatch>)> {
    let length = chunk.strip_prefix(&MARKER).filter(|_| chunk.len() >= LEAST_BYTES)?.first_chunk()?;
    let rows_from = u32::from_le_bytes(*length) as usize + 8;
    let schema = Arc::new(try_schema_from_ipc_buffer(chunk.get(..rows_from)?).ok()?);
    let is_string = |field: &FieldRef| *field.data_type() == DataType::Utf8View;
    if !schema.fields().iter().any(is_string) {
        return None;
    }
    let as_bytes = |field: &FieldRef| match is_string(field) {
        true => Arc::new((**field).clone().with_data_type(DataType::BinaryView)),
        false => field.clone(),
    };
    let header = StreamWriter::try_new(vec![], &Schema::new(schema.fields().iter().map(as_bytes).collect::<Vec<_>>())).ok()?;
    let (_, batches) = decode([Buffer::from(&header.get_ref()[..]), chunk.slice(rows_from)]).ok()?;
    let with_strings = |batch: &RecordBatch| {
        let column = |(field, column): (_, &ArrayRef)| match is_string(field) {
            true => strings(column.as_binary_view_opt()?.clone()),
            false => Some(column.clone()),
        };
        RecordBatch::try_new(schema.clone(), schema.fields().iter().zip(batch.columns()).map(column).collect::<Option<_>>()?).ok()
    };
    let batches = batches.iter().map(with_strings).collect::<Option<_>>()?;
    Some((schema, batches))
}

/// Bytes as strings, if they are UTF-8.
fn strings(bytes: BinaryViewArray) -> Option<ArrayRef> {
    let buffers_are_ascii = bytes.data_buffers().iter().all(|buffer| buffer.is_ascii());
    let is_ascii = |view: &u128| if *view as u32 <= INLINE { view & NOT_ASCII == 0 } else { buffers_are_ascii };
    let mut others = bytes.views().iter().enumerate().filter(|(_, view)| !is_ascii(view));
    if !others.all(|(row, _)| bytes.value(row).is_ascii() || std::str::from_utf8(bytes.value(row)).is_ok()) {
        return None;
    }
    // SAFETY: the views are valid, as they are those of an array, and the bytes of each were found to be ASCII or UTF-8 above.
    Some(Arc::new(unsafe { bytes.to_string_view_unchecked() }))
}

#[cfg(test)]
mod tests {
    use arrow::array::{DictionaryArray, StringViewArray, UInt32Array};

    use super::*;
    use crate::ipc::{one_chunk, read_chunk};

    fn batch(odd: &str) -> RecordBatch {
        let text = |row: u32| if row == 700 { odd.to_owned() } else { "x".repeat(row as usize % 30) };
        let strings = StringViewArray::from_iter((0..1000).map(|row| (row % 9 > 0).then(|| text(row))));
        let entries = Arc::new(StringViewArray::from_iter_values(["a", "größer"]));
        let codes = DictionaryArray::new(UInt32Array::from_iter_values((0..1000).map(|row| row % 2)), entries);
        RecordBatch::try_from_iter([("codes", Arc::new(codes) as ArrayRef), ("strings", Arc::new(strings))]).unwrap()
    }

    #[test]
    fn strings_come_back() {
        for odd in ["plain", "twelve bytß", "a long one with a ß"] {
            let batch = batch(odd);
            assert_eq!(read(&one_chunk(&batch).unwrap().into()), Some((batch.schema(), vec![batch])));
        }
    }

    #[test]
    fn what_is_not_utf8_is_refused() {
        for odd in ["€", "9 bytes, €", "a long one with a €"] {
            let whole = one_chunk(&batch(odd)).unwrap();
            let at = whole.windows(3).position(|bytes| bytes == "€".as_bytes()).unwrap();
            for wrong in [[0xe2, b'x', b'x'], [b'x', b'x', 0xac]] {
                let mut chunk = whole.clone();
                chunk[at..at + 3].copy_from_slice(&wrong);
                let refused = read_chunk(chunk).unwrap_err().message;
                assert!(refused.contains("non-UTF-8"), "{refused}");
            }
        }
    }
}
