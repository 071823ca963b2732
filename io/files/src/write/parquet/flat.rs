//! Encodes a top-level column of signed integers, doubles or strings into version 1 data pages.
//!
//! Pages hold dictionary codes until the dictionary reaches its limit, and plain values after that.

use std::hash::{BuildHasher, Hasher};
use std::ops::Range;

use arrow::array::{Array, ArrayRef, AsArray, NullBufferBuilder, StringViewArray};
use arrow::buffer::{NullBuffer, ScalarBuffer};
use arrow::datatypes::{ArrowNativeType, DataType};
use bytes::Bytes;
use hashbrown::{DefaultHashBuilder, HashTable};
use parquet::basic::Type;
use parquet::column::writer::ColumnCloseResult;
use parquet::errors::Result;
use parquet::file::properties::{DEFAULT_DATA_PAGE_ROW_COUNT_LIMIT, DEFAULT_DICTIONARY_PAGE_SIZE_LIMIT, DEFAULT_PAGE_SIZE};
use parquet::schema::types::ColumnDescPtr;
use stoa_kernels::bitpack::width_of;
use stoa_kernels::elementwise;
use stoa_kernels::internal::bytes::same;
use stoa_kernels::internal::hybrid;
use stoa_kernels::internal::views::bytes_of;
use stoa_kernels::views::INLINE;

use super::chunk::{Chunk, Compressor};
use super::statistics::{PageStatistics, Physical, integer};

/// The limits are checked after this many rows.
const STEP: usize = 1024;

/// One column of a row group.
pub(super) struct FlatColumn {
    physical: Physical,
    chunk: Chunk,
    dictionary: Dictionary,
    /// The rows of the current page, and their codes or plain values.
    nulls: NullBufferBuilder,
    codes: Vec<u32>,
    plain: Vec<u8>,
    string_bytes: usize,
}

/// Distinct values in the order of their first rows.
#[derive(Default)]
struct Dictionary {
    /// The contents of the dictionary page, and where each string ends.
    plain: Vec<u8>,
    ends: Vec<usize>,
    hasher: DefaultHashBuilder,
    /// Only codes, since each column of each open file has a table. The values are in `plain`.
    numbers: HashTable<u32>,
    /// The hash of each string, and its view without the place of a long one.
    strings: HashTable<(u128, u64, u32)>,
    is_full: bool,
}

impl Dictionary {
    fn entries(&self) -> usize {
        self.numbers.len() + self.strings.len()
    }

    fn entry(&self, code: usize, physical: Physical) -> &[u8] {
        if let Some(width) = physical.width() {
            return &self.plain[code * width..][..width];
        }
        let start = code.checked_sub(1).map_or(0, |previous| self.ends[previous]);
        &self.plain[start + 4..self.ends[code]]
    }

    fn code_width(&self) -> usize {
        width_of(self.entries().saturating_sub(1) as u64)
    }

    #[inline(always)]
    fn number(&mut self, value: i64, width: usize) -> u32 {
        let hash = |state: &DefaultHashBuilder, value: i64| {
            let mut hasher = state.build_hasher();
            hasher.write_u64(value.cast_unsigned());
            hasher.finish()
        };
        let value_of = |plain: &[u8], code: u32| integer(&plain[code as usize * width..][..width]);
        let own_hash = hash(&self.hasher, value);
        if let Some(code) = self.numbers.find(own_hash, |code| value_of(&self.plain, *code) == value) {
            return *code;
        }
        append_number(value, width, &mut self.plain);
        let code = self.numbers.len() as u32;
        self.numbers.insert_unique(own_hash, code, |code| hash(&self.hasher, value_of(&self.plain, *code)));
        code
    }

    #[inline(always)]
    fn string(&mut self, view: u128, value: &[u8]) -> u32 {
        let (mut hasher, is_inline) = (self.hasher.build_hasher(), value.len() <= INLINE as usize);
        let key = if is_inline { view } else { u128::from(view as u64) };
        if is_inline {
            hasher.write_u128(view);
        } else {
            hasher.write(value);
        }
        let hash = hasher.finish();
        let is_equal = |&(known, _, code): &(u128, u64, u32)| {
            known == key && (is_inline || same(self.entry(code as usize, Physical::String), value))
        };
        if let Some((_, _, code)) = self.strings.find(hash, is_equal) {
            return *code;
        }
        append_string(value, &mut self.plain);
        self.ends.push(self.plain.len());
        let code = self.strings.len() as u32;
        self.strings.insert_unique(hash, (key, hash, code), |(_, hash, _)| *hash);
        code
    }
}

#[inline(always)]
fn append_number(value: i64, width: usize, out: &mut Vec<u8>) {
    if width == 4 { out.extend_from_slice(&(value as i32).to_le_bytes()) } else { out.extend_from_slice(&value.to_le_bytes()) }
}

#[inline(always)]
fn append_string(value: &[u8], out: &mut Vec<u8>) {
    out.extend_from_slice(&(value.len() as u32).to_le_bytes());
    out.extend_from_slice(value);
}

/// Integers with their sign extended, or the bits of doubles.
fn numbers(array: &dyn Array) -> ScalarBuffer<i64> {
    fn native<T: ArrowNativeType>(array: &dyn Array) -> ScalarBuffer<T> {
        let data = array.to_data();
        ScalarBuffer::new(data.buffers()[0].clone(), data.offset(), data.len())
    }
    match array.data_type().primitive_width() {
        Some(1) => elementwise::map(&native::<i8>(array), i64::from).into(),
        Some(2) => elementwise::map(&native::<i16>(array), i64::from).into(),
        Some(4) => elementwise::map(&native::<i32>(array), i64::from).into(),
        _ => native(array),
    }
}

impl FlatColumn {
    /// `None` for a type that is left to the library.
    pub fn new(ty: &DataType, column: ColumnDescPtr) -> Option<FlatColumn> {
        use DataType as T;
        let is_integer = ty.is_signed_integer() || matches!(ty, T::Decimal64(..) | T::Date32 | T::Time64(_) | T::Timestamp(..));
        let physical = match (ty, column.physical_type()) {
            (_, Type::INT32) if is_integer => Physical::Int32,
            (_, Type::INT64) if is_integer => Physical::Int64,
            (T::Float64, Type::DOUBLE) => Physical::Double,
            (T::Utf8View, Type::BYTE_ARRAY) => Physical::String,
            _ => return None,
        };
        let (chunk, dictionary, nulls) = (Chunk::new(column, physical), Dictionary::default(), NullBufferBuilder::new(0));
        Some(FlatColumn { physical, chunk, dictionary, nulls, codes: Vec::new(), plain: Vec::new(), string_bytes: 0 })
    }

    /// Adds rows of the type that the column was made for.
    pub fn write(&mut self, array: &ArrayRef, compressor: &mut Compressor) -> Result<()> {
        let strings = array.as_string_view_opt();
        let (numbers, mut start) = (if strings.is_some() { Vec::new().into() } else { numbers(array) }, 0);
        while start < array.len() {
            let most = STEP.min(array.len() - start).min(DEFAULT_DATA_PAGE_ROW_COUNT_LIMIT - self.nulls.len());
            let rows = strings.map_or(most, |strings| rows_of_one_page(&strings.views()[start..start + most]));
            let nulls = array.nulls().map(|nulls| nulls.slice(start, rows));
            for (first, end) in nulls.iter().flat_map(NullBuffer::valid_slices).chain(nulls.is_none().then_some((0, rows))) {
                match strings {
                    Some(strings) => self.add_strings(strings, start + first..start + end),
                    None => self.add_numbers(&numbers[start + first..start + end]),
                }
            }
            match &nulls {
                Some(nulls) => self.nulls.append_buffer(nulls),
                None => self.nulls.append_n_non_nulls(rows),
            }
            start += rows;
            let overflows = !self.dictionary.is_full && self.dictionary.plain.len() >= DEFAULT_DICTIONARY_PAGE_SIZE_LIMIT;
            if overflows || self.nulls.len() == DEFAULT_DATA_PAGE_ROW_COUNT_LIMIT || self.plain.len() >= DEFAULT_PAGE_SIZE {
                self.end_page(compressor)?;
            }
            if overflows {
                self.end_dictionary(compressor)?;
            }
        }
        Ok(())
    }

    fn add_numbers(&mut self, values: &[i64]) {
        let width = self.physical.width().unwrap_or(0);
        if self.dictionary.is_full {
            values.iter().for_each(|value| append_number(*value, width, &mut self.plain));
        } else {
            self.codes.extend(values.iter().map(|value| self.dictionary.number(*value, width)));
        }
    }

    fn add_strings(&mut self, strings: &StringViewArray, rows: Range<usize>) {
        let buffers = strings.data_buffers();
        for view in &strings.views()[rows] {
            let value = bytes_of(view, buffers);
            self.string_bytes += value.len();
            if self.dictionary.is_full {
                append_string(value, &mut self.plain);
            } else {
                self.codes.push(self.dictionary.string(*view, value));
            }
        }
    }

    fn end_page(&mut self, compressor: &mut Compressor) -> Result<()> {
        let (rows, nulls) = (self.nulls.len(), self.nulls.finish());
        let levels = nulls.as_ref().map_or_else(|| vec![1; rows], |nulls| nulls.iter().map(u32::from).collect());
        // The definition levels follow their length.
        let mut page = vec![0; 4];
        hybrid::encode(&levels, 1, &mut page);
        let length = page.len() as u32 - 4;
        page[..4].copy_from_slice(&length.to_le_bytes());
        let bounds = if self.dictionary.is_full {
            page.extend_from_slice(&self.plain);
            self.physical.bounds_of_plain(&self.plain)
        } else {
            let (width, mut is_used) = (self.dictionary.code_width() as u8, vec![false; self.dictionary.entries()]);
            page.push(width);
            hybrid::encode(&self.codes, width, &mut page);
            self.codes.iter().for_each(|code| is_used[*code as usize] = true);
            let used = is_used.iter().enumerate().filter(|(_, is_used)| **is_used);
            self.physical.bounds(used.map(|(code, _)| self.dictionary.entry(code, self.physical)))
        };
        self.codes.clear();
        self.plain.clear();
        let (nulls, string_bytes) = (nulls.map_or(0, |nulls| nulls.null_count()), std::mem::take(&mut self.string_bytes));
        self.chunk.add_page(&page, !self.dictionary.is_full, PageStatistics { rows, nulls, string_bytes, bounds }, compressor)
    }

    fn end_dictionary(&mut self, compressor: &mut Compressor) -> Result<()> {
        let dictionary = std::mem::replace(&mut self.dictionary, Dictionary { is_full: true, ..Dictionary::default() });
        self.chunk.add_dictionary(&dictionary.plain, dictionary.entries(), compressor)
    }

    /// The size of the complete pages, and of the rest before its compression.
    pub fn estimated_bytes(&self) -> usize {
        self.chunk.bytes() + self.dictionary.plain.len() + self.codes.len() * self.dictionary.code_width() / 8 + self.plain.len()
    }

    /// The memory that it holds.
    pub fn buffered_bytes(&self) -> usize {
        let Dictionary { plain, ends, numbers, strings, .. } = &self.dictionary;
        let dictionary =
            plain.capacity() + ends.capacity() * size_of::<usize>() + numbers.allocation_size() + strings.allocation_size();
        self.chunk.bytes() + dictionary + self.codes.capacity() * size_of::<u32>() + self.plain.capacity()
    }

    /// The bytes and the metadata of the column chunk.
    pub fn close(mut self, compressor: &mut Compressor) -> Result<(Bytes, ColumnCloseResult)> {
        if !self.nulls.is_empty() {
            self.end_page(compressor)?;
        }
        if !self.dictionary.is_full {
            self.end_dictionary(compressor)?;
        }
        self.chunk.close(compressor.codec())
    }
}

/// How many of the first strings fit a page; at least one.
fn rows_of_one_page(views: &[u128]) -> usize {
    let mut bytes = 0;
    let is_over = |view: &u128| {
        bytes += *view as u32 as usize;
        bytes > DEFAULT_PAGE_SIZE
    };
    views.iter().position(is_over).map_or(views.len(), |rows| rows.max(1))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_dictionary_of_numbers_needs_few_bytes_per_entry() {
        for width in [4, 8] {
            let mut dictionary = Dictionary::default();
            for code in (0..100_000u32).chain(0..100_000) {
                assert_eq!(dictionary.number(i64::from(code) - 50_000, width), code);
            }
            let bytes = dictionary.numbers.allocation_size() + size_of_val(&dictionary.ends[..]);
            assert!(bytes < 8 * dictionary.entries(), "{bytes} bytes");
        }
    }
}
