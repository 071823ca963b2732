//! Reads the values at one shredded path: typed, as text or as JSON.

use std::sync::{Arc, OnceLock};

use arrow::array::{Array, ArrayRef, AsArray, DictionaryArray, Int64Array, StringViewArray, UInt32Array, new_null_array};
use arrow::buffer::{BooleanBuffer, NullBuffer};
use arrow::datatypes::{DataType, Float64Type, Int64Type, TimestampMicrosecondType, UInt8Type, UInt32Type};
use stoa_kernels::internal::bits::deposit;
use stoa_kernels::{elementwise, mask};

use super::presence::{Presence, RowSpan};
use super::scalars::{self, NULL, QUOTED};
use super::schema::{self, JsonType, OpenChild, SlotDef, expect};
use crate::cache::Charged;
use crate::encoding::EncodedColumn;
use crate::encoding::condition::Kind;
use crate::encoding::text::Slices;
use crate::encoding::values::{damaged, text_array};
use crate::{BLOCK_ROWS, Error, Result};

/// Spare bytes after printed values, so that short ones can be copied with a fixed size.
pub(super) const PADDING: usize = 64;

/// Strings as an encoding returns them, with or without a dictionary.
pub(super) struct Strings<'a> {
    values: &'a StringViewArray,
    codes: Option<&'a [u32]>,
}

impl<'a> Strings<'a> {
    pub fn of(array: &'a ArrayRef) -> Strings<'a> {
        match array.as_dictionary_opt::<UInt32Type>() {
            Some(coded) => Strings { values: coded.values().as_string_view(), codes: Some(coded.keys().values()) },
            None => Strings { values: array.as_string_view(), codes: None },
        }
    }

    #[inline(always)]
    fn index(&self, row: usize) -> usize {
        self.codes.map_or(row, |codes| codes[row] as usize)
    }

    #[inline(always)]
    pub fn at(&self, row: usize) -> &'a str {
        self.values.value(self.index(row))
    }

    #[inline(always)]
    fn print(&self, row: usize, format: u8, out: &mut Vec<u8>) {
        let view = self.values.views()[self.index(row)];
        let length = view as u32 as usize;
        if format != QUOTED || length > 12 {
            return scalars::print_text(self.at(row), format, out);
        }
        let end = out.len() + 1 + length;
        out.extend_from_slice(&(view >> 32 << 8 | u128::from(b'"')).to_le_bytes());
        out.truncate(end);
        out.push(b'"');
    }
}

/// Printed values: the start and length of each in one buffer. A missing value is empty.
#[derive(Debug, Default)]
pub(super) struct Printed {
    pub bytes: Vec<u8>,
    pub places: Vec<(u32, u32)>,
}

impl Printed {
    #[inline(always)]
    fn extend(&mut self, rows: usize, mut print: impl FnMut(usize, &mut Vec<u8>)) {
        let mut bytes = std::mem::take(&mut self.bytes);
        self.places.extend((0..rows).map(|row| {
            let start = bytes.len();
            print(row, &mut bytes);
            (start as u32, (bytes.len() - start) as u32)
        }));
        self.bytes = bytes;
    }

    pub fn finish(self, nulls: Option<NullBuffer>) -> Result<ArrayRef> {
        u32::try_from(self.bytes.len()).map_err(|_| Error::Invalid("more than 4 GiB of JSON at once".into()))?;
        text_array(Kind::Utf8, Slices { buffer: self.bytes.into(), places: self.places }, nulls)
    }

    fn into_array(self) -> Result<ArrayRef> {
        let valid = NullBuffer::new(BooleanBuffer::collect_bool(self.places.len(), |row| self.places[row].1 > 0));
        self.finish(Some(valid).filter(|valid| valid.null_count() > 0))
    }
}

/// How the values of some rows were written.
struct Spelling {
    /// JSON text, as opposed to the result of `->>` for the typed values.
    as_json: bool,
    usual: u8,
    formats: Option<ArrayRef>,
    exceptions: Option<ArrayRef>,
}

impl Spelling {
    fn print(&self, ty: JsonType, values: &ArrayRef, out: &mut Printed) {
        match ty {
            JsonType::Text => {
                let strings = Strings::of(values);
                self.print_rows(values, out, |row, format, out| strings.print(row, format, out));
            }
            JsonType::Integer => {
                let numbers = values.as_primitive::<Int64Type>().values();
                self.print_rows(values, out, |row, _, out| scalars::print_integer(numbers[row], out));
            }
            JsonType::Double => {
                let numbers = values.as_primitive::<Float64Type>().values();
                self.print_rows(values, out, |row, format, out| scalars::print_double(numbers[row], format, out));
            }
            JsonType::Boolean => {
                let bits = values.as_boolean().values();
                self.print_rows(values, out, |row, _, out| scalars::print_boolean(bits.value(row), out));
            }
            JsonType::Timestamp => {
                let (times, quote) = (values.as_primitive::<TimestampMicrosecondType>().values(), self.as_json.then_some(b'"'));
                self.print_rows(values, out, |row, format, out| {
                    out.extend(quote);
                    scalars::print_timestamp(times[row], format, out);
                    out.extend(quote);
                });
            }
        }
    }

    #[inline(always)]
    fn print_rows(&self, values: &ArrayRef, out: &mut Printed, print: impl Fn(usize, u8, &mut Vec<u8>)) {
        let (nulls, mut formats) = (values.nulls(), vec![self.usual; values.len()]);
        if let Some(stored) = self.formats.as_ref().map(AsArray::as_primitive::<UInt8Type>) {
            match stored.nulls() {
                Some(nulls) => nulls.valid_indices().for_each(|row| formats[row] = stored.value(row)),
                None => formats.copy_from_slice(stored.values()),
            }
        }
        let exceptions = self.exceptions.as_ref().map(|array| (array.nulls(), Strings::of(array)));
        out.extend(values.len(), |row, out| match &exceptions {
            Some((nulls, texts)) if nulls.is_none_or(|nulls| nulls.is_valid(row)) => {
                out.extend_from_slice(texts.at(row).as_bytes());
            }
            _ if nulls.is_none_or(|nulls| nulls.is_valid(row)) => print(row, formats[row], out),
            _ if self.as_json && formats[row] == NULL => out.extend_from_slice(b"null"),
            _ => {}
        });
    }
}

/// A child column that may be sparse.
#[derive(Debug)]
struct Part {
    presence: Option<Presence>,
    column: Arc<EncodedColumn>,
}

impl Part {
    fn open(open: OpenChild<'_>, presence: Option<usize>, child: usize, ty: &DataType, rows: usize) -> Result<Part> {
        let presence = presence.map(|child| Presence::open(open(child)?, rows)).transpose()?;
        let column = expect(open(child)?, ty, presence.as_ref().map_or(rows, |presence| presence.rank(rows)))?;
        Ok(Part { presence, column })
    }

    fn read(&self, span: RowSpan<'_>) -> Result<ArrayRef> {
        self.read_with(span, |span| span.read(&self.column))
    }

    fn read_with(&self, span: RowSpan<'_>, read: impl FnOnce(RowSpan<'_>) -> Result<ArrayRef>) -> Result<ArrayRef> {
        match &self.presence {
            Some(presence) => presence.read(span, read),
            None => read(span),
        }
    }

    /// The rows of a range that are not NULL, as a mask. The range starts at a block.
    fn valid(&self, first: usize, rows: usize) -> Result<Vec<u64>> {
        let Some(presence) = &self.presence else {
            let mut words = vec![u64::MAX; mask::words(rows)];
            self.column.nulls()?.retain(true, first, rows, &mut words);
            return Ok(words);
        };
        Ok(presence.words(first, rows))
    }
}

/// The values at one JSON path of a segment. Every read returns NULL for documents without the path, and panics if its span is
/// outside of the segment.
#[derive(Debug)]
pub struct JsonSlot {
    ty: JsonType,
    format: u8,
    values: Part,
    /// The rows of these two are those of the values child.
    formats: Option<Part>,
    exceptions: Option<Part>,
    /// The bounds of integers that are few enough to print once each.
    range: Option<(i64, i64)>,
    /// The JSON text of each possible value.
    entries: OnceLock<Charged<ArrayRef>>,
    /// The same for a dictionary of strings, in the form that is spliced into templates.
    printed_entries: OnceLock<Charged<Printed>>,
}

impl JsonSlot {
    pub(crate) fn open(def: &SlotDef, rows: usize, open: OpenChild<'_>, range: Option<(i64, i64)>) -> Result<JsonSlot> {
        let values = Part::open(open, def.child(schema::SPARSE), def.values_child(), &def.ty.to_arrow(), rows)?;
        let optional = |sparse, flag, ty| {
            def.child(flag).map(|child| Part::open(open, def.child(sparse), child, &ty, values.column.rows())).transpose()
        };
        let formats = optional(schema::SPARSE_FORMATS, schema::FORMATS, DataType::UInt8)?;
        let exceptions = optional(schema::SPARSE_EXCEPTIONS, schema::EXCEPTIONS, DataType::Utf8View)?;
        Ok(JsonSlot {
            ty: def.ty,
            format: def.format,
            values,
            formats,
            exceptions,
            range,
            entries: OnceLock::new(),
            printed_entries: OnceLock::new(),
        })
    }

    /// The typed values; NULL for JSON `null` and for [`JsonSlot::untyped`] values.
    ///
    /// # Errors
    /// As [`EncodedColumn::read`].
    pub fn values(&self, span: RowSpan<'_>) -> Result<ArrayRef> {
        self.values.read(span)
    }

    /// The JSON text of the values that do not fit the type; `None` if the span has none.
    ///
    /// # Errors
    /// As [`EncodedColumn::read`].
    pub fn untyped(&self, span: RowSpan<'_>) -> Result<Option<ArrayRef>> {
        let Some(exceptions) = self.untyped_part() else { return Ok(None) };
        Ok(Some(self.values.read_with(span, |span| exceptions.read(span))?).filter(|read| read.null_count() < read.len()))
    }

    fn untyped_part(&self) -> Option<&Part> {
        self.exceptions.as_ref().filter(|_| self.ty != JsonType::Text)
    }

    /// [`JsonSlot::values`] as they were written, without quotes and escapes.
    ///
    /// # Errors
    /// As [`EncodedColumn::read`].
    pub fn text(&self, span: RowSpan<'_>) -> Result<ArrayRef> {
        if self.ty == JsonType::Text { self.values(span) } else { self.values.read_with(span, |span| self.printed(span, false)) }
    }

    /// The JSON text of all values.
    ///
    /// # Errors
    /// As [`EncodedColumn::read`].
    pub fn json(&self, span: RowSpan<'_>) -> Result<ArrayRef> {
        self.values.read_with(span, |span| self.printed(span, true))
    }

    fn printed(&self, span: RowSpan<'_>, as_json: bool) -> Result<ArrayRef> {
        if span.count() == 0 {
            return Ok(new_null_array(&DataType::Utf8View, 0));
        }
        let (values, spelling) = (span.read(&self.values.column)?, self.spelling(span, as_json)?);
        if !as_json || spelling.formats.is_none() && spelling.exceptions.is_none() {
            if self.ty == JsonType::Text && self.format == scalars::BARE {
                return Ok(values);
            }
            if let Some(coded) = self.coded(&values)? {
                return Ok(coded);
            }
        }
        let mut printed = Printed { bytes: Vec::with_capacity(values.len() * size_of::<u128>()), places: vec![] };
        spelling.print(self.ty, &values, &mut printed);
        printed.into_array()
    }

    /// Values of the usual format as codes into a dictionary of JSON text, if there are few distinct ones.
    fn coded(&self, values: &ArrayRef) -> Result<Option<ArrayRef>> {
        let codes = match (values.as_dictionary_opt::<UInt32Type>(), self.ty, self.range) {
            (Some(coded), ..) => coded.keys().values().clone(),
            (_, JsonType::Boolean, _) => values.as_boolean().values().iter().map(u32::from).collect(),
            (_, JsonType::Integer, Some((low, high))) => {
                let code = |value: i64| (value.wrapping_sub(low) as u64).min(high.abs_diff(low)) as u32;
                elementwise::map(values.as_primitive::<Int64Type>().values(), code).into()
            }
            _ => return Ok(None),
        };
        let codes = UInt32Array::new(codes, values.nulls().cloned());
        Ok(Some(Arc::new(DictionaryArray::try_new(codes, Arc::clone(self.entries()?))?)))
    }

    fn entries(&self) -> Result<&ArrayRef> {
        if let Some(entries) = self.entries.get() {
            return Ok(entries);
        }
        let values: ArrayRef = match (self.ty, self.range) {
            (JsonType::Boolean, _) => Arc::new(arrow::array::BooleanArray::from(vec![false, true])),
            (JsonType::Integer, Some((low, high))) => Arc::new(Int64Array::from_iter_values(low..=high)),
            _ => self.values.column.dictionary().ok_or_else(|| damaged("codes without a dictionary"))?,
        };
        let mut printed = Printed::default();
        Spelling { as_json: true, usual: self.format, formats: None, exceptions: None }.print(self.ty, &values, &mut printed);
        let entries = printed.finish(None)?;
        Ok(self.entries.get_or_init(|| Charged::array(entries)))
    }

    fn spelling(&self, span: RowSpan<'_>, as_json: bool) -> Result<Spelling> {
        let read = |part: Option<&Part>| -> Result<_> {
            Ok(part.map(|part| part.read(span)).transpose()?.filter(|read| read.null_count() < read.len()))
        };
        let (formats, exceptions) = (read(self.formats.as_ref())?, read(self.exceptions.as_ref().filter(|_| as_json))?);
        Ok(Spelling { as_json, usual: self.format, formats, exceptions })
    }

    /// Appends the JSON text of the values of a span, in row order. Rows without the path may add empty places. Returns the buffer of
    /// the new places, unless it is that of `out`.
    pub(super) fn print(&self, span: RowSpan<'_>, out: &mut Printed) -> Result<Option<&[u8]>> {
        /// Fewer values do not justify printing a whole dictionary.
        const MANY: usize = 128;
        let mut print = |span: RowSpan<'_>| {
            if span.count() == 0 {
                return Ok(None);
            }
            let (values, spelling) = (span.read(&self.values.column)?, self.spelling(span, true)?);
            let is_regular = values.len() >= MANY && spelling.formats.is_none() && spelling.exceptions.is_none();
            let Some(coded) = values.as_dictionary_opt::<UInt32Type>().filter(|_| is_regular) else {
                spelling.print(self.ty, &values, out);
                return Ok(None);
            };
            let entries = self.printed_entries.get_or_init(|| {
                let mut entries = Printed::default();
                spelling.print(self.ty, coded.values(), &mut entries);
                entries.bytes.extend([0; PADDING]);
                let bytes = entries.bytes.capacity() + size_of_val(entries.places.as_slice());
                Charged::new(entries, bytes)
            });
            let codes = coded.keys().values();
            match coded.nulls() {
                Some(nulls) => out.places.extend(nulls.valid_indices().map(|row| entries.places[codes[row] as usize])),
                None => out.places.extend(codes.iter().map(|code| entries.places[*code as usize])),
            }
            Ok(Some(&entries.bytes[..]))
        };
        match &self.values.presence {
            Some(presence) => presence.compact(span, print),
            None => print(span),
        }
    }

    /// Applies a filter of the values child to the mask of rows `first..first + rows`, as [`EncodedColumn::filter_prepared`] does.
    /// Untyped values pass. If the slot is sparse, rows without the path fail.
    ///
    /// # Errors
    /// Those of `filter`.
    pub fn filter(
        &self,
        (first, rows): (usize, usize),
        words: &mut [u64],
        mut filter: impl FnMut(usize, usize, &mut [u64]) -> Result<()>,
    ) -> Result<()> {
        let mut filter = |first, rows, words: &mut [u64]| {
            let mut untyped = self.untyped_part().map_or(Ok(vec![]), |part| part.valid(first, rows))?;
            untyped.iter_mut().zip(&*words).for_each(|(untyped, word)| *untyped &= word);
            filter(first, rows, words)?;
            words.iter_mut().zip(untyped).for_each(|(word, untyped)| *word |= untyped);
            Ok(())
        };
        let Some(presence) = &self.values.presence else { return filter(first, rows, words) };
        let (start, end) = (presence.rank(first), presence.rank(first + rows));
        let mut at = start % BLOCK_ROWS;
        let mut passing = vec![u64::MAX; mask::words(end - start + at)];
        if start < end {
            mask::clear_tail(&mut passing, end - start + at);
            filter(start - at, end - start + at, &mut passing)?;
        }
        for (word, present) in words.iter_mut().zip(presence.words(first, rows)) {
            *word &= if *word == 0 { 0 } else { deposit(mask::window(&passing, at as i64), present) };
            at += present.count_ones() as usize;
        }
        Ok(())
    }
}
