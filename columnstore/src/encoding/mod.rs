//! Encodings of a column of a segment: one blob of bytes that filters and reads itself in its encoded form.
//!
//! ```text
//! blob    = nulls payload
//! payload = plain | constant | runlength | dictionary | bitpacked | delta | float | fsst | lz4 | zstd | nested | struct | uuid | shredded
//! ```
//! Each module draws its part. Numbers are little-endian. The encoding's tag, the column's type and the number of rows are not in the
//! blob: the segment knows them. [`EncodedColumn::open`] checks all that later reads rely on; what it does not check (UTF-8, compressed
//! streams) is checked when it is read. A blob can thus be anything without harm: it opens or not, reads or not.

mod bitpacked;
mod body;
mod bulk;
mod cascade;
#[cfg(test)]
mod cascade_tests;
mod chunks;
mod code_match;
mod code_scan;
mod code_search;
mod codes;
pub(crate) mod compressed;
mod condition;
mod constant;
mod deferred;
mod delta;
mod dictionary;
mod entries;
mod estimate;
#[cfg(test)]
mod estimate_tests;
mod float;
mod fsst;

mod layout;
mod loading;
#[cfg(test)]
mod loading_tests;
mod nested;
mod nulls;
mod packed;
mod pairs;
mod plain;
mod planes;
mod residual;
mod rows;
mod run_ends;
mod runlength;
mod selection;
pub mod shredded;
mod single;
mod span;
mod tabulated;
mod text;
mod text_filter;
#[cfg(test)]
mod text_tests;
mod uuid;
mod values;
mod widened;
mod width;

use std::sync::{Arc, OnceLock};

use arrow::array::ArrayRef;
use arrow::buffer::Buffer;
use arrow::datatypes::DataType;

use crate::predicate::TextFilter;
use crate::{BLOCK_ROWS, Datum, Error, Predicate, Result};
use body::{Body, FilterPlan};
pub(crate) use cascade::cascade;
pub use codes::{CodeMapping, PackedCodes};
use condition::{Condition, Kind};
pub(crate) use estimate::{encode_for_cascade, encode_plain, encode_uuids, encode_validity};
use loading::{Loading, Used};
pub use pairs::{PairFilter, Relation};
pub(crate) use rows::{read_rows, write_rows};
pub use selection::Selection;
pub(crate) use single::{ValueTest, array_of, is_scalar, value_at};
use stoa_kernels::mask as kernels;
pub(crate) use tabulated::Tabulation;
use text_filter::TextPlan;
use width::WORDS;

/// Decoded values per call of a predicate, which bounds the size of its intermediate results.
const TESTED_TOGETHER: usize = 4 * BLOCK_ROWS;

/// How a blob holds its column. The discriminant is the tag on disk.
#[repr(u8)]
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Encoding {
    /// Values as they are in memory.
    Plain = 0,
    /// One value for every row.
    Constant = 1,
    /// Values and the rows at which their runs end.
    RunLength = 2,
    /// Distinct values and bit-packed codes.
    Dictionary = 3,
    /// Frame of reference: per block a base and bit-packed differences to it.
    BitPacked = 4,
    /// Ascending integers: per block a first value and bit-packed steps.
    Delta = 5,
    /// Floats that are decimals, as scaled integers, and exceptions.
    ScaledFloat = 6,
    /// Strings compressed with one symbol table.
    Fsst = 7,
    /// Strings, each block compressed with LZ4.
    Lz4 = 8,
    /// Strings, each block compressed with zstd.
    Zstd = 9,
    /// Lists, maps, structs, vectors and intervals, with their children in the same blob.
    Nested = 10,
    /// A struct whose fields are child columns.
    Struct = 11,
    /// Strings that are UUIDs, as 16 bytes each.
    Uuid = 12,
    /// JSON documents whose frequent paths are child columns.
    Shredded = 13,
}

impl Encoding {
    /// The general-purpose encodings, in the order of their tags.
    pub const ALL: [Encoding; 10] = [
        Encoding::Plain,
        Encoding::Constant,
        Encoding::RunLength,
        Encoding::Dictionary,
        Encoding::BitPacked,
        Encoding::Delta,
        Encoding::ScaledFloat,
        Encoding::Fsst,
        Encoding::Lz4,
        Encoding::Zstd,
    ];

    /// The encodings of particular types, whose tags follow. They require format version 4.
    const NATIVE: &[Encoding] = &[Encoding::Nested, Encoding::Struct, Encoding::Uuid, Encoding::Shredded];

    /// The encoding of a tag on disk.
    #[must_use]
    pub fn from_tag(tag: u8) -> Option<Encoding> {
        Encoding::ALL.iter().chain(Encoding::NATIVE).nth(usize::from(tag)).copied()
    }

    /// The format version that introduced it.
    pub(crate) fn version(self) -> u32 {
        if Encoding::ALL.contains(&self) { crate::version::BASE_VERSION } else { crate::version::NATIVE_VERSION }
    }

    /// The tag on disk.
    #[must_use]
    pub fn tag(self) -> u8 {
        self as u8
    }

    /// For people.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Encoding::Plain => "plain",
            Encoding::Constant => "constant",
            Encoding::RunLength => "run-length",
            Encoding::Dictionary => "dictionary",
            Encoding::BitPacked => "bit-packed",
            Encoding::Delta => "delta",
            Encoding::ScaledFloat => "scaled-float",
            Encoding::Fsst => "fsst",
            Encoding::Lz4 => "lz4",
            Encoding::Zstd => "zstd",
            Encoding::Nested => "nested",
            Encoding::Struct => "struct",
            Encoding::Uuid => "uuid",
            Encoding::Shredded => "shredded",
        }
    }
}

/// An encoded column.
#[derive(Clone, Debug)]
pub struct Encoded {
    /// How.
    pub encoding: Encoding,
    /// The blob.
    pub bytes: Vec<u8>,
}

/// Encodes a column of a canonical type with the encoding that fits it best.
///
/// # Errors
/// [`Error::Invalid`] if the type is not canonical, or there are no rows or more than 2^20.
pub fn encode(array: &ArrayRef) -> Result<Encoded> {
    estimate::encode(array)
}

/// Encodes a column with the given encoding, or answers `None` if the encoding does not fit it.
///
/// # Errors
/// As [`encode`].
pub fn encode_as(encoding: Encoding, array: &ArrayRef) -> Result<Option<Encoded>> {
    estimate::encode_as(encoding, array)
}

/// A predicate made ready for one column of one segment: everything that need not be done per block is done.
#[derive(Clone, Debug)]
pub struct PreparedPredicate {
    condition: Condition,
    plan: FilterPlan,
    kernel: &'static str,
    /// Takes the place of `plan`.
    text: Option<Arc<TextPlan>>,
    /// If the entries of the column were deferred: its replacement once they are decoded.
    on_entries: Option<Arc<OnceLock<PreparedPredicate>>>,
}

impl PreparedPredicate {
    /// The name of the kernel that decides blocks, for EXPLAIN.
    #[must_use]
    pub fn kernel(&self) -> &'static str {
        let latest = self.on_entries.as_deref().and_then(OnceLock::get).unwrap_or(self);
        latest.text.as_deref().map_or(latest.kernel, TextPlan::kernel)
    }
}

/// Reads one encoded column.
#[derive(Debug)]
pub struct EncodedColumn {
    encoding: Encoding,
    ty: DataType,
    kind: Kind,
    rows: usize,
    body: Body,
    loading: Loading,
    /// See [`widened`].
    wide: Option<DataType>,
}

impl EncodedColumn {
    /// Opens a blob. Checks every length and offset once, so that later reads stay within bounds.
    ///
    /// # Errors
    /// What is wrong with the blob.
    pub fn open(encoding: Encoding, ty: &DataType, rows: usize, bytes: Buffer) -> std::result::Result<Self, String> {
        EncodedColumn::open_parent(encoding, ty, rows, bytes, Vec::new())
    }

    /// The encoding.
    #[must_use]
    pub fn encoding(&self) -> Encoding {
        self.encoding
    }

    /// Rows.
    #[must_use]
    pub fn rows(&self) -> usize {
        self.rows
    }

    /// For people, e.g. `dictionary(7 entries plain, codes 3 bits)`.
    #[must_use]
    pub fn describe(&self) -> String {
        let detail = self.decoded().unwrap_or(self).body.describe();
        if detail.is_empty() { self.encoding.name().to_string() } else { format!("{}({detail})", self.encoding.name()) }
    }

    /// The distinct values, sorted, if the column has a dictionary: decoded once, shared by pointer.
    #[must_use]
    pub fn dictionary(&self) -> Option<ArrayRef> {
        self.widened(self.with_dictionary()?.body.dictionary().cloned()?).ok()
    }

    /// A stage whose dictionary is decoded, if it has one.
    fn with_dictionary(&self) -> Option<&EncodedColumn> {
        if self.encoding == Encoding::RunLength { self.opened().ok() } else { self.decoded().ok() }
    }

    /// Makes a predicate ready for this column: once per segment, not once per block.
    ///
    /// # Errors
    /// [`Error::Invalid`] if the predicate's constants do not fit the column's type; what a function returns.
    pub fn prepare(&self, predicate: &Predicate) -> Result<PreparedPredicate> {
        self.opened()?.prepare_condition(Condition::compile(&self.stored_predicate(predicate), self.kind)?)
    }

    fn prepare_condition(&self, condition: Condition) -> Result<PreparedPredicate> {
        if matches!(condition, Condition::IsNull | Condition::IsNotNull) {
            return Ok(PreparedPredicate {
                condition,
                plan: FilterPlan::Values,
                kernel: "validity",
                text: None,
                on_entries: None,
            });
        }
        let plan = self.body.plan(&condition, self.null_count() > 0)?;
        let kernel = self.body.kernel(&plan);
        let on_entries = matches!(self.body, Body::Deferred(_)).then(Arc::default);
        Ok(PreparedPredicate { condition, plan, kernel, text: None, on_entries })
    }

    /// As [`EncodedColumn::prepare`], given a text filter with the same meaning as the predicate.
    ///
    /// # Errors
    /// As [`EncodedColumn::prepare`].
    pub fn prepare_text(&self, predicate: &Predicate, text: Option<&Arc<TextFilter>>) -> Result<PreparedPredicate> {
        let prepared = self.prepare(predicate)?;
        let text = text.filter(|_| prepared.plan.reads() && self.current().body.framing().is_some());
        Ok(PreparedPredicate { text: text.map(|text| Arc::new(TextPlan::new(Arc::clone(text), self.kind))), ..prepared })
    }

    /// `mask` &= the predicate over rows `first_row..first_row + rows`; see [`EncodedColumn::filter_prepared`].
    ///
    /// # Errors
    /// As [`EncodedColumn::prepare`].
    pub fn filter(&self, predicate: &Predicate, first_row: usize, rows: usize, mask: &mut [u64]) -> Result<()> {
        self.filter_prepared(&self.prepare(predicate)?, first_row, rows, mask)
    }

    /// `mask` &= the predicate over rows `first_row..first_row + rows`, where `first_row` is a multiple of [`BLOCK_ROWS`] and the mask
    /// has `rows.div_ceil(64)` words. Blocks whose mask is all zero are skipped. The predicate was prepared by this column.
    ///
    /// # Errors
    /// [`Error::Invalid`] if the rows are not the column's; what a function returns.
    pub fn filter_prepared(&self, prepared: &PreparedPredicate, first_row: usize, rows: usize, mask: &mut [u64]) -> Result<()> {
        self.check_range(first_row, rows)?;
        if !first_row.is_multiple_of(BLOCK_ROWS) || mask.len() != rows.div_ceil(64) {
            return Err(Error::Invalid(format!("a mask of {} words for rows {first_row}+{rows}", mask.len())));
        }
        kernels::clear_tail(mask, rows);
        let (column, prepared) = self.load_for_filter(prepared, first_row..first_row + rows, mask)?;
        column.filter_loaded(prepared, first_row, rows, mask)
    }

    /// As [`EncodedColumn::filter`], for a few rows. It decodes them, and does not test the entries of a dictionary.
    pub(crate) fn filter_few(&self, predicate: &Predicate, first_row: usize, rows: usize, mask: &mut [u64]) -> Result<()> {
        self.check_range(first_row, rows)?;
        kernels::clear_tail(mask, rows);
        let condition = Condition::compile(&self.stored_predicate(predicate), self.kind)?;
        self.load(first_row..first_row + rows, Used::Mask(mask))?.filter_read(&condition, first_row, rows, mask)
    }

    fn filter_loaded(&self, prepared: &PreparedPredicate, first_row: usize, rows: usize, mask: &mut [u64]) -> Result<()> {
        if let Some(text) = &prepared.text {
            return self.filter_text(prepared, text, (first_row, rows), mask);
        }
        match (&prepared.condition, &prepared.plan) {
            (Condition::IsNull, _) => self.nulls()?.retain(false, first_row, rows, mask),
            (Condition::IsNotNull, _) => self.nulls()?.retain(true, first_row, rows, mask),
            (Condition::Function(_), FilterPlan::Entries(set)) if set.null_passes => {
                let mut nulls = mask.to_vec();
                self.nulls()?.retain(false, first_row, rows, &mut nulls);
                self.nulls()?.retain(true, first_row, rows, mask);
                self.filter_blocks(prepared, first_row, rows, mask);
                mask.iter_mut().zip(nulls).for_each(|(word, nulls)| *word |= nulls);
            }
            (Condition::Function(_), FilterPlan::Read | FilterPlan::Values) => {
                self.filter_read(&prepared.condition, first_row, rows, mask)?;
            }
            (_, plan) => {
                self.nulls()?.retain(true, first_row, rows, mask);
                self.filter_blocks(prepared, first_row, rows, mask);
                if plan.reads() {
                    self.filter_read(&prepared.condition, first_row, rows, mask)?;
                }
            }
        }
        Ok(())
    }

    /// Block by block, in the encoded form.
    fn filter_blocks(&self, prepared: &PreparedPredicate, first_row: usize, rows: usize, mask: &mut [u64]) {
        if bulk::filter(&self.body, &prepared.plan, first_row, mask) {
            return;
        }
        let mut passing = [0; WORDS];
        for (i, words) in mask[..rows.div_ceil(64)].chunks_mut(WORDS).enumerate() {
            if !kernels::any(words) {
                continue;
            }
            let block = first_row / BLOCK_ROWS + i;
            let rows = body::block_rows(self.rows, block);
            self.body.mask(self.kind, &prepared.condition, &prepared.plan, (block, rows), words, &mut passing);
            words.iter_mut().zip(passing).for_each(|(word, passing)| *word &= passing);
        }
    }

    /// Reads the rows that are still selected and looks at each, as many at a time as stay in the cache.
    fn filter_read(&self, condition: &Condition, first_row: usize, rows: usize, mask: &mut [u64]) -> Result<()> {
        let pieces = kernels::popcount(mask).div_ceil(TESTED_TOGETHER).max(1);
        let step = rows.div_ceil(pieces).max(1).next_multiple_of(BLOCK_ROWS);
        let mut pieces = (0..rows).step_by(step).zip(mask.chunks_mut(step / 64));
        pieces.try_for_each(|(at, mask)| self.filter_piece(condition, first_row + at, step.min(rows - at), mask))
    }

    fn filter_piece(&self, condition: &Condition, first_row: usize, rows: usize, mask: &mut [u64]) -> Result<()> {
        let (mut selection, all) = (Vec::new(), kernels::all(mask, rows));
        kernels::to_selection(mask, &mut selection);
        if selection.is_empty() {
            return Ok(());
        }
        let values = nested::flat(self.read_loaded(first_row, rows, if all { None } else { Some(&selection) })?)?;
        if all && let Condition::Function(function) = condition {
            let passes = values::call(function, &values)?;
            mask.iter_mut().zip(passes.bit_chunks().iter_padded()).for_each(|(word, passes)| *word &= passes);
            return Ok(());
        }
        let passes = values::evaluate(condition, &values)?;
        if all {
            stoa_kernels::elementwise::test(&passes, mask, |pass| pass);
            return Ok(());
        }
        for (&row, pass) in selection.iter().zip(passes) {
            mask[row as usize / 64] &= !(u64::from(!pass) << (row % 64));
        }
        Ok(())
    }

    /// Rows `first_row..first_row + rows`, or only those of `selection` (ascending, relative to `first_row`). Strings with a
    /// dictionary come back as `Dictionary(UInt32, Utf8View)` over [`EncodedColumn::dictionary`], all else in the column's type.
    /// A pinned column may return plain strings until it has decoded a large dictionary.
    ///
    /// # Errors
    /// [`Error::Invalid`] if the rows are not the column's, or the blob is damaged in a way that only reading shows.
    pub fn read(&self, first_row: usize, rows: usize, selection: Option<&[u32]>) -> Result<ArrayRef> {
        self.check_range(first_row, rows)?;
        let ascends = |s: &[u32]| s.last().is_none_or(|&last| (last as usize) < rows) && kernels::ascends(s);
        if !selection.is_none_or(ascends) {
            return Err(Error::Invalid(format!("the selection is unsorted or exceeds {rows} rows")));
        }
        let loaded = self.load(first_row..first_row + rows, selection.map_or(Used::All, Used::Rows))?;
        self.widened(loaded.read_loaded(first_row, rows, selection)?)
    }

    fn read_loaded(&self, first_row: usize, rows: usize, selection: Option<&[u32]>) -> Result<ArrayRef> {
        let nulls = self.nulls()?.read(first_row, rows, selection);
        self.body.read(&self.ty, self.kind, first_row, rows, selection, nulls)
    }

    /// As [`EncodedColumn::read`], and faster. `first_row` is a multiple of 64, and the selection was made from a mask over `rows` rows.
    ///
    /// # Errors
    /// As [`EncodedColumn::read`].
    pub fn read_selected(&self, first_row: usize, rows: usize, selection: &Selection) -> Result<ArrayRef> {
        self.check_range(first_row, rows)?;
        let exceeds = selection.rows().last().is_some_and(|last| *last as usize >= rows);
        if exceeds || !first_row.is_multiple_of(64) || selection.mask().len() != rows.div_ceil(64) {
            return Err(Error::Invalid(format!("the selection does not match rows {first_row}+{rows}")));
        }
        let loaded = self.load(first_row..first_row + rows, Used::Rows(selection.rows()))?;
        self.widened(loaded.read_loaded_selection(first_row, rows, selection)?)
    }

    fn read_loaded_selection(&self, first_row: usize, rows: usize, selection: &Selection) -> Result<ArrayRef> {
        let nulls = self.nulls()?.read_selected(first_row, rows, selection);
        if let Body::RunLength(body) = &self.body
            && let Some(masked) = body.masked(first_row, selection)
        {
            return entries::fixed(body.entries(), self.kind, &masked, selection.rows().len(), nulls);
        }
        self.body.read(&self.ty, self.kind, first_row, rows, Some(selection.rows()), nulls)
    }

    /// Whether [`EncodedColumn::value`] supports the type. Nested values and intervals have no [`Datum`].
    #[must_use]
    pub fn is_scalar(&self) -> bool {
        self.kind != Kind::Nested
    }

    /// The value of one row; `None` is NULL.
    ///
    /// # Errors
    /// As [`EncodedColumn::read`].
    pub fn value(&self, row: usize) -> Result<Option<Datum>> {
        self.check_range(row, 1)?;
        let column = self.load(row..row + 1, Used::All)?;
        if column.nulls()?.is_null(row) { Ok(None) } else { column.body.value(self.kind, row) }
    }

    /// The same as an array.
    pub(crate) fn value_array(&self, row: usize) -> Result<ArrayRef> {
        match &self.body {
            Body::Constant(body) if row < self.rows && !self.nulls()?.is_null(row) => self.widened(Arc::clone(body.entries())),
            _ => array_of(self.value(row)?, self.wide.as_ref().unwrap_or(&self.ty)),
        }
    }

    fn check_range(&self, first_row: usize, rows: usize) -> Result<()> {
        if first_row.checked_add(rows).is_some_and(|end| end <= self.rows) {
            return Ok(());
        }
        Err(Error::Invalid(format!("rows {first_row}+{rows} of a column of {} rows", self.rows)))
    }
}
