//! Packed rows: what nodes send each other, by frame of reference in whole bytes.
//!
//! Arrow has 16 bytes for a flag that is a string and 8 for a count of 1, and a message is copied several times on its way. Here a number
//! takes the bytes that the range of its batch needs, and a string its length and its bytes.
//!
//! ```text
//! chunk   = "Stp1" unpacked:u32 batch*            unpacked: bytes of its values in Arrow
//! batch   = rows:u32 columns:u32 column*
//! column  = type has_nulls:u8 bits? values        bits: one a row, set for a value
//! type    = tag:u8 (precision:u8 scale:i8)?       the latter of decimals
//! values  = nothing | bits | numbers | strings | entries:u32 column numbers | nested
//! nested  = numbers(lengths) child | size:u32 child | fields:u32 child*      list or map, vector, struct
//! child   = name:text nullable:u8 metadata:u32 (key:text value:text)* column
//! text    = length:u32 bytes
//! numbers = width:u8 least? difference*           each of `width` bytes; at the width of the type the values themselves
//! strings = numbers(lengths) bytes
//! ```
//! All numbers are little-endian. Columns have no names. Reading checks every length and all text, and allocates no more than `unpacked`
//! for values.

mod columns;
mod nested;
mod numbers;
mod reader;
mod strings;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use arrow::array::{ArrayRef, RecordBatch, RecordBatchOptions};
use arrow::datatypes::{Field, Schema, SchemaRef};

use reader::Reader;

/// Begins a chunk; an Arrow IPC stream begins with four bytes 0xff.
const MAGIC: [u8; 4] = *b"Stp1";
/// Bytes in front of the first batch.
const HEADER: usize = 8;
/// The most bytes that a chunk unpacks to.
const MOST_UNPACKED: usize = 64 << 20;

/// A chunk that is being written.
struct Writer {
    bytes: Vec<u8>,
    /// What reading it allocates.
    unpacked: usize,
}

impl Writer {
    fn count(&mut self, count: usize) -> Option<()> {
        self.bytes.extend(u32::try_from(count).ok()?.to_le_bytes());
        Some(())
    }
}

/// The batches as one chunk, of about `bytes` at most; `None` if they are too large, or a column has no packed form.
#[must_use]
pub fn pack(batches: &[RecordBatch], bytes: usize) -> Option<Vec<u8>> {
    let mut writer = Writer { bytes: Vec::with_capacity(HEADER + bytes), unpacked: 0 };
    writer.bytes.resize(HEADER, 0);
    for batch in batches {
        writer.count(batch.num_rows())?;
        writer.count(batch.num_columns())?;
        batch.columns().iter().try_for_each(|column| columns::write(column, &mut writer))?;
    }
    let Writer { mut bytes, unpacked } = writer;
    bytes[..HEADER].copy_from_slice([MAGIC, (unpacked as u32).to_le_bytes()].as_flattened());
    (unpacked.max(bytes.len()) <= MOST_UNPACKED).then_some(bytes)
}

/// The bytes that [`unpack`] allocates for values; `None` if it is not a packed one.
#[must_use]
pub fn unpacked_bytes(chunk: &[u8]) -> Option<usize> {
    Some(u32::from_le_bytes(*chunk.strip_prefix(&MAGIC)?.first_chunk()?) as usize)
}

/// The batches of a chunk, whose long strings share its bytes; `None` if it is damaged.
#[must_use]
pub fn unpack(chunk: Vec<u8>) -> Option<Vec<RecordBatch>> {
    let room = unpacked_bytes(&chunk).filter(|bytes| *bytes <= MOST_UNPACKED)?;
    let mut reader = Reader::new(chunk.into(), HEADER, room);
    let mut batches: Vec<RecordBatch> = vec![];
    while !reader.is_at_end() {
        let (rows, columns) = (reader.count()?, reader.count()?);
        let columns: Vec<ArrayRef> = (0..columns).map(|_| columns::read(&mut reader, rows, 0)).collect::<Option<_>>()?;
        let schema = schema(&columns, batches.last().map(RecordBatch::schema_ref));
        batches.push(
            RecordBatch::try_new_with_options(schema, columns, &RecordBatchOptions::new().with_row_count(Some(rows))).ok()?,
        );
    }
    // A chunk that was cut between two batches has room left.
    reader.has_no_room().then_some(batches)
}

/// A schema for columns: that of the batch before, where it fits.
fn schema(columns: &[ArrayRef], before: Option<&SchemaRef>) -> SchemaRef {
    let types = || columns.iter().map(|column| column.data_type());
    match before.filter(|before| before.fields().iter().map(|field| field.data_type()).eq(types())) {
        Some(before) => before.clone(),
        None => Arc::new(Schema::new(types().map(|ty| Field::new("", ty.clone(), true)).collect::<Vec<_>>())),
    }
}
