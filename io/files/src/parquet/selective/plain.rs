//! Decodes selected PLAIN values of data and dictionary pages into the engine's types.

use std::sync::Arc;

use arrow::array::{ArrayRef, StringViewArray};
use arrow::buffer::Buffer;
use arrow::datatypes::{ArrowNativeType, DECIMAL64_MAX_PRECISION, DataType};
use parquet::basic::Type as Physical;
use parquet::schema::types::ColumnDescriptor;
use stoa_kernels::views::view;

use super::Rows;
use super::Stop::{self, Declined};
use super::vectors::primitive;
use super::windows::Windows;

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

/// A page of plain values.
pub(super) struct PlainPage {
    bytes: Buffer,
    rest: Option<Windows>,
    position: Position,
}

/// The next string: its index in the page, and its offset in the window.
#[derive(Clone, Copy, Default)]
struct Position {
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

    /// Decodes values that are after those of earlier calls.
    pub fn decode(&self, page: &mut PlainPage, rows: &Rows<'_>) -> Result<ArrayRef, Stop> {
        match self.layout {
            Layout::LittleEndian(stored) | Layout::BigEndian(stored) => self.numbers(&page.bytes, stored, rows).ok_or(Declined),
            Layout::Strings => page.strings(rows),
        }
    }

    fn numbers(&self, page: &Buffer, stored: usize, rows: &Rows<'_>) -> Option<ArrayRef> {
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
    /// Skips a string, if the window has all of it, and returns its length.
    #[inline(always)]
    fn advance(&mut self, window: &[u8]) -> Option<u32> {
        let length = u32::from_le_bytes(*window.get(self.offset..self.offset + 4)?.first_chunk()?);
        let offset = Some(self.offset + 4 + length as usize).filter(|end| *end <= window.len())?;
        *self = Position { index: self.index + 1, offset };
        Some(length)
    }
}

impl PlainPage {
    pub fn new(bytes: Buffer, rest: Option<Windows>) -> PlainPage {
        PlainPage { bytes, rest, position: Position::default() }
    }

    fn strings(&mut self, rows: &Rows<'_>) -> Result<ArrayRef, Stop> {
        let (mut views, mut buffers, mut done) = (vec![0; rows.len()], Vec::<Buffer>::new(), 0);
        loop {
            let (buffer, first, out) = (buffers.len() as u32, rows.range.start, &mut views[done..]);
            let count = match rows.selection.as_deref() {
                Some(selection) => self.views(buffer, selection[done..].iter().map(|row| first + *row as usize), out),
                None => self.views(buffer, first + done..rows.range.end, out),
            };
            let count = count.ok_or(Declined)?;
            buffers.extend((count > 0).then(|| self.bytes.clone()));
            done += count;
            if done == views.len() {
                // SAFETY: `views` has checked that each string is within its buffer and is UTF-8.
                return Ok(Arc::new(unsafe { StringViewArray::new_unchecked(views.into(), buffers, None) }));
            }
            self.bytes = self.rest.as_mut().ok_or(Declined)?.next(&self.bytes[self.position.offset..])?;
            self.position.offset = 0;
        }
    }

    /// Writes the views of the strings that are in this window, and returns their number.
    ///
    /// Validates UTF-8 in spans of many strings. A length whose bytes are ASCII can be part of a span, since no character can cross it.
    fn views(&mut self, buffer: u32, indexes: impl Iterator<Item = usize>, out: &mut [u128]) -> Option<usize> {
        let (window, mut at, mut unchecked, mut count) = (self.bytes.as_slice(), self.position, self.position.offset, 0);
        'window: for (slot, index) in out.iter_mut().zip(indexes) {
            let (start, length) = loop {
                let start = at.offset + 4;
                let Some(length) = at.advance(window) else { break 'window };
                if length & 0x8080_8080 != 0 {
                    simdutf8::basic::from_utf8(&window[unchecked..start - 4]).ok()?;
                    unchecked = start;
                }
                if at.index > index {
                    break (start, length);
                }
            };
            *slot = view(window, buffer, start as u32, length);
            count += 1;
        }
        simdutf8::basic::from_utf8(&window[unchecked..at.offset]).ok()?;
        self.position = at;
        Some(count)
    }
}
