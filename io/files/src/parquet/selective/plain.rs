//! Decodes selected PLAIN values of data and dictionary pages into the engine's types.

use std::sync::Arc;

use arrow::array::{ArrayRef, StringViewArray};
use arrow::buffer::Buffer;
use arrow::datatypes::{ArrowNativeType, DECIMAL64_MAX_PRECISION, DataType};
use parquet::basic::Type as Physical;
use parquet::schema::types::ColumnDescriptor;
use stoa_kernels::views::view;

use super::Rows;
use super::vectors::primitive;

#[derive(Clone, Copy)]
enum Layout {
    /// Numbers of so many bytes.
    LittleEndian(usize),
    BigEndian(usize),
    /// Each string follows its length of 4 bytes.
    Strings,
}

/// How the values of a column are stored, and the type that they are decoded to.
pub(super) struct Format {
    layout: Layout,
    pub ty: DataType,
}

/// A forward-only position in a page of strings.
#[derive(Clone, Copy, Default)]
pub(super) struct Position {
    index: usize,
    offset: usize,
}

impl Format {
    /// `declared` is the type that the library would return. `None` if it is not supported.
    pub fn new(column: &ColumnDescriptor, declared: &DataType) -> Option<Format> {
        use DataType as T;
        let length = column.type_length() as usize;
        let (layout, ty) = match (column.physical_type(), declared) {
            (
                Physical::INT32,
                T::Int8 | T::Int16 | T::Int32 | T::UInt8 | T::UInt16 | T::UInt32 | T::Date32 | T::Decimal64(..),
            )
            | (Physical::FLOAT, T::Float32) => (Layout::LittleEndian(4), declared.clone()),
            (Physical::INT64, T::Int64 | T::UInt64 | T::Timestamp(..) | T::Decimal64(..)) | (Physical::DOUBLE, T::Float64) => {
                (Layout::LittleEndian(8), declared.clone())
            }
            (Physical::FIXED_LEN_BYTE_ARRAY, T::Decimal128(precision, scale)) if (1..=16).contains(&length) => {
                let is_short = length <= 8 && *precision <= DECIMAL64_MAX_PRECISION;
                (Layout::BigEndian(length), if is_short { T::Decimal64(*precision, *scale) } else { declared.clone() })
            }
            (Physical::BYTE_ARRAY, T::Utf8 | T::LargeUtf8 | T::Utf8View) => (Layout::Strings, T::Utf8View),
            (Physical::BYTE_ARRAY, T::Dictionary(_, entries)) => return Format::new(column, entries),
            _ => return None,
        };
        cfg!(target_endian = "little").then_some(Format { layout, ty })
    }

    /// `None` if the page is damaged.
    pub fn decode(&self, page: &Buffer, position: &mut Position, rows: &Rows<'_>) -> Option<ArrayRef> {
        let (Layout::LittleEndian(stored) | Layout::BigEndian(stored)) = self.layout else {
            return strings(page, position, rows);
        };
        let (bytes, width) = (page.get(rows.range.start * stored..rows.range.end * stored)?, self.ty.primitive_width()?);
        let values = match (self.layout, width) {
            (Layout::BigEndian(_), 8) => big_endian(bytes, stored, rows, |bytes| i64::from_be_bytes(bytes) >> (64 - 8 * stored)),
            (Layout::BigEndian(_), _) => {
                big_endian(bytes, stored, rows, |bytes| i128::from_be_bytes(bytes) >> (128 - 8 * stored))
            }
            // Part of a page is copied, because a slice would keep the whole page in memory.
            _ if width == stored && rows.len() * width == page.len() => page.clone(),
            (Layout::LittleEndian(8), _) => little_endian(bytes, rows, i64::from_le_bytes),
            (_, 1) => little_endian(bytes, rows, |bytes| i32::from_le_bytes(bytes) as i8),
            (_, 2) => little_endian(bytes, rows, |bytes| i32::from_le_bytes(bytes) as i16),
            (_, 4) => little_endian(bytes, rows, i32::from_le_bytes),
            _ => little_endian(bytes, rows, |bytes| i64::from(i32::from_le_bytes(bytes))),
        };
        primitive(&self.ty, values, None)
    }
}

fn little_endian<const N: usize, T: ArrowNativeType>(bytes: &[u8], rows: &Rows<'_>, convert: impl Fn([u8; N]) -> T) -> Buffer {
    let values = bytes.as_chunks().0;
    Buffer::from_vec::<T>(match rows.selection.as_deref() {
        Some(selection) => selection.iter().map(|row| convert(values[*row as usize])).collect(),
        None => values.iter().map(|value| convert(*value)).collect(),
    })
}

/// `convert` is given `N` bytes that start with the value.
fn big_endian<const N: usize, T: ArrowNativeType>(
    bytes: &[u8],
    width: usize,
    rows: &Rows<'_>,
    convert: impl Fn([u8; N]) -> T,
) -> Buffer {
    #[cold]
    fn padded<const N: usize>(bytes: &[u8]) -> [u8; N] {
        std::array::from_fn(|at| bytes.get(at).copied().unwrap_or(0))
    }
    let value = move |row: usize| {
        let rest = &bytes[row * width..];
        convert(rest.first_chunk().copied().unwrap_or_else(|| padded(rest)))
    };
    Buffer::from_vec::<T>(match rows.selection.as_deref() {
        Some(selection) => selection.iter().map(|row| value(*row as usize)).collect(),
        None => (0..rows.range.len()).map(value).collect(),
    })
}

impl Position {
    /// Passes a string, and returns its length.
    #[inline(always)]
    fn advance(&mut self, page: &[u8]) -> Option<u32> {
        let length = u32::from_le_bytes(*page.get(self.offset..self.offset + 4)?.first_chunk()?);
        *self = Position { index: self.index + 1, offset: self.offset + 4 + length as usize };
        (self.offset <= page.len()).then_some(length)
    }
}

fn strings(page: &Buffer, position: &mut Position, rows: &Rows<'_>) -> Option<ArrayRef> {
    let views = match rows.selection.as_deref() {
        Some(selection) => views(page, position, selection.iter().map(|row| rows.range.start + *row as usize)),
        None => views(page, position, rows.range.clone()),
    }?;
    // SAFETY: `views` has checked that each string is within the page and is UTF-8.
    Some(Arc::new(unsafe { StringViewArray::new_unchecked(views.into(), vec![page.clone()], None) }))
}

/// Validates UTF-8 in spans of many strings. A length whose bytes are ASCII can be part of a span, since no character can cross it.
fn views(page: &[u8], position: &mut Position, indexes: impl ExactSizeIterator<Item = usize>) -> Option<Vec<u128>> {
    let (mut views, mut at, mut unchecked) = (vec![0; indexes.len()], *position, position.offset);
    for (slot, index) in views.iter_mut().zip(indexes) {
        let (start, length) = loop {
            let (start, length) = (at.offset + 4, at.advance(page)?);
            if length & 0x8080_8080 != 0 {
                simdutf8::basic::from_utf8(&page[unchecked..start - 4]).ok()?;
                unchecked = start;
            }
            if at.index > index {
                break (start, length);
            }
        };
        *slot = view(page, 0, start as u32, length);
    }
    simdutf8::basic::from_utf8(&page[unchecked..at.offset]).ok()?;
    *position = at;
    Some(views)
}
