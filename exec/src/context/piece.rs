//! Columns as the bytes of a temporary file: their Arrow buffers, one behind the other.
//!
//! ```text
//! piece  = columns:u64 _:u64 column*
//! column = type:u64 rows:u64 buffers:u64 children:u64 buffer(validity) buffer* column*
//! buffer = length:u64 _:u64 bytes, padded to 16
//! ```
//! A type is a number in a list that stays in memory. Pieces have a few kilobytes under small memory limits: the metadata of Arrow IPC
//! would take as long as their rows.

use std::sync::Arc;

use arrow::array::{Array, ArrayData, ArrayRef, AsArray, StringViewArray, make_array};
use arrow::buffer::Buffer;
use arrow::compute::concat;
use arrow::datatypes::DataType as Arrow;
use parking_lot::RwLock;
use stoa_plan::DataType;

use crate::batch::canonical;
use crate::batch::columns::ROWS_AN_ENTRY;
use crate::{Error, Result};

/// What the widest values are aligned to.
const ALIGNMENT: usize = 16;

/// The form of the pieces of one file.
#[derive(Debug, Default)]
pub(super) struct PieceFormat {
    types: RwLock<Vec<Arrow>>,
}

impl PieceFormat {
    /// Appends a piece. Codes of a dictionary that is not small beside them become strings.
    pub fn write(&self, columns: &[ArrayRef], out: &mut Vec<u8>) -> Result<()> {
        put([columns.len(), 0], out);
        for column in columns {
            let own = match column.as_any_dictionary_opt().filter(|codes| codes.values().len() * ROWS_AN_ENTRY <= codes.len()) {
                Some(codes) => codes.with_values(compact(codes.values())?),
                None if column.as_string_view_opt().is_some_and(fills_buffer) => column.clone(),
                None => compact(column)?,
            };
            self.write_column(&own.to_data(), out);
        }
        Ok(())
    }

    fn write_column(&self, data: &ArrayData, out: &mut Vec<u8>) {
        put([self.number(data.data_type()), data.len()], out);
        put([data.buffers().len(), data.child_data().len()], out);
        let validity = data.nulls().map(|nulls| nulls.inner().sliced()).unwrap_or_default();
        for buffer in [&validity].into_iter().chain(data.buffers()) {
            put([buffer.len(), 0], out);
            out.extend_from_slice(buffer);
            out.resize(out.len().next_multiple_of(ALIGNMENT), 0);
        }
        data.child_data().iter().for_each(|child| self.write_column(child, out));
    }

    fn number(&self, ty: &Arrow) -> usize {
        let known = self.types.read().iter().position(|known| known == ty);
        known.unwrap_or_else(|| {
            let mut types = self.types.write();
            types.push(ty.clone());
            types.len() - 1
        })
    }

    /// The columns of a piece, which share its bytes.
    ///
    /// # Safety
    /// With `is_intact` the bytes have to be those that [`PieceFormat::write`] wrote: they are not validated.
    pub unsafe fn read(&self, bytes: Buffer, is_intact: bool) -> Result<Vec<ArrayRef>> {
        let mut reader = Reader { types: &self.types.read(), bytes, at: 0, is_intact };
        let columns = reader.pair().and_then(|[columns, _]| (0..columns).map(|_| reader.column().map(make_array)).collect());
        columns.ok_or_else(|| Error::Internal("spilled rows are damaged".into()))
    }
}

/// Whether strings have one buffer that holds hardly anything else, as those do that a scan has decoded.
fn fills_buffer(strings: &StringViewArray) -> bool {
    matches!(strings.data_buffers(), [only] if only.len() <= strings.total_buffer_bytes_used() / 8 * 9)
}

fn put(pair: [usize; 2], out: &mut Vec<u8>) {
    out.extend_from_slice(pair.map(|number| (number as u64).to_le_bytes()).as_flattened());
}

struct Reader<'a> {
    types: &'a [Arrow],
    bytes: Buffer,
    at: usize,
    is_intact: bool,
}

impl Reader<'_> {
    fn pair(&mut self) -> Option<[usize; 2]> {
        let both = u128::from_le_bytes(*self.bytes.get(self.at..)?.first_chunk()?);
        self.at += ALIGNMENT;
        Some([both as u64 as usize, (both >> 64) as usize])
    }

    fn buffer(&mut self) -> Option<Buffer> {
        let [length, _] = self.pair()?;
        let buffer = (length <= self.bytes.len() - self.at).then(|| self.bytes.slice_with_length(self.at, length))?;
        self.at += length.next_multiple_of(ALIGNMENT);
        Some(buffer)
    }

    fn column(&mut self) -> Option<ArrayData> {
        let ([ty, rows], [buffers, children]) = (self.pair()?, self.pair()?);
        let validity = Some(self.buffer()?).filter(|validity| !validity.is_empty());
        if validity.as_ref().is_some_and(|validity| validity.len() < rows.div_ceil(8)) {
            return None;
        }
        let data = ArrayData::builder(self.types.get(ty)?.clone()).len(rows).null_bit_buffer(validity);
        let data = data.buffers((0..buffers).map(|_| self.buffer()).collect::<Option<_>>()?);
        let data = data.child_data((0..children).map(|_| self.column()).collect::<Option<_>>()?);
        // SAFETY: intact bytes are the buffers of valid arrays, as the caller of `PieceFormat::read` promises.
        unsafe { data.skip_validation(self.is_intact) }.build().ok()
    }
}

/// A column without a dictionary, whose buffers begin with its first row and hold nothing but its rows.
pub(crate) fn compact(column: &ArrayRef) -> Result<ArrayRef> {
    /// A copy of fewer bytes would save less than the array itself takes.
    const TINY: usize = 128;
    Ok(match column.data_type() {
        Arrow::Dictionary(..) => Arc::new(canonical(column, DataType::Utf8)?.as_string_view().gc()),
        Arrow::Utf8View if column.get_buffer_memory_size() <= TINY => column.clone(),
        Arrow::Utf8View => Arc::new(column.as_string_view().gc()),
        Arrow::BinaryView => Arc::new(column.as_binary_view().gc()),
        ty if ty.is_primitive() || ty.is_null() => column.clone(),
        ty if stoa_nested::is_nested(ty) => stoa_nested::map_leaves(column, &compact)?,
        // One array alone would not be copied.
        _ => concat(&[column, &column.slice(0, 0)])?,
    })
}

#[cfg(test)]
mod tests {
    use arrow::array::{BooleanArray, DictionaryArray, Int64Array, NullArray, UInt32Array};
    use arrow::compute::cast;

    use super::*;

    /// Columns of every layout, with NULLs.
    fn columns(rows: u32) -> Vec<ArrayRef> {
        let numbers: Int64Array = (0..rows).map(|row| (row % 7 > 0).then_some(i64::from(row % 20).pow(14))).collect();
        let texts = cast(&numbers, &Arrow::Utf8).unwrap();
        let codes: UInt32Array = (0..rows).map(|row| (row % 5 > 0).then_some(row % 2)).collect();
        let entries = cast(&texts.slice(18, 2), &Arrow::Utf8View).unwrap();
        let mut all: Vec<ArrayRef> = vec![
            Arc::new(NullArray::new(rows as usize)),
            Arc::new((0..rows).map(|row| (row % 11 > 0).then_some(row % 3 == 0)).collect::<BooleanArray>()),
            Arc::new(DictionaryArray::new(codes, entries)),
        ];
        all.extend([Arrow::Int8, Arrow::Int64, Arrow::Decimal128(38, 2)].map(|ty| cast(&numbers, &ty).unwrap()));
        all.extend([Arrow::Utf8View, Arrow::BinaryView, Arrow::Binary, Arrow::LargeBinary].map(|ty| cast(&texts, &ty).unwrap()));
        all
    }

    #[test]
    fn slices_come_back_and_take_the_bytes_of_their_own_rows() {
        let (format, all) = (PieceFormat::default(), columns(100_000));
        for (start, rows) in [(0, 8), (3, 61), (64, 64), (99_901, 99)] {
            let (sliced, mut bytes): (Vec<ArrayRef>, _) = (all.iter().map(|column| column.slice(start, rows)).collect(), vec![]);
            format.write(&sliced, &mut bytes).unwrap();
            assert!(bytes.len() < 1500 + 150 * rows, "{} bytes of {rows} rows", bytes.len());
            for is_intact in [false, true] {
                // SAFETY: these are the bytes that were written.
                assert_eq!(unsafe { format.read(Buffer::from_slice_ref(&bytes), is_intact) }.unwrap(), sliced);
            }
        }
    }

    #[test]
    fn damaged_numbers_are_an_error_or_valid_columns() {
        let (format, mut bytes) = (PieceFormat::default(), vec![]);
        // Pieces with strings have a checksum instead.
        format.write(&[0, 1, 3, 4, 5].map(|at| columns(20)[at].clone()), &mut bytes).unwrap();
        // SAFETY: the bytes are validated.
        let read = |bytes: &[u8]| unsafe { format.read(Buffer::from_slice_ref(bytes), false) };
        for at in 0..bytes.len() {
            assert!(read(&bytes[..at]).is_err(), "cut at {at}");
            let mut changed = bytes.clone();
            changed[at] ^= 0x41;
            read(&changed).iter().flatten().for_each(|column| column.to_data().validate_full().unwrap());
        }
    }
}
