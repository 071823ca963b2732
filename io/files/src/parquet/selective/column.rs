//! Decodes selected rows of a flat column chunk. It holds one data page, and the dictionary once a row needs it.

use std::ops::Range;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, BooleanBufferBuilder, DictionaryArray, UInt32Array};
use arrow::buffer::{Buffer, NullBuffer};
use arrow::datatypes::{DataType, UInt32Type};
use parquet::basic::Encoding;
use stoa_kernels::hybrid::{self, Cursor};

use super::Rows;
use super::Stop::{self, Declined};
use super::pages::{DataPage, Input, Pages};
use super::plain::{Format, PlainPage};
use super::validity::{Validity, decode_levels};
use super::vectors::{gather, largest, select, spread, take_into};
use crate::arrays::Meaning;
use crate::fitted;
use crate::many::may_narrow;
use crate::parquet::Projected;

/// Codes are unpacked one by one if at most one row in so many is selected.
const SPARSE: usize = 10;
/// Strings stay dictionary-encoded if the chunk has so many rows per entry.
const ROWS_PER_ENTRY: usize = 8;

/// The entries of a dictionary page.
#[derive(Clone)]
pub(super) struct Dictionary {
    pub entries: ArrayRef,
    stays_encoded: bool,
}

/// Decoded rows of a column.
pub(super) struct Vector {
    /// With a dictionary, these are codes. All are in range, including those of NULLs.
    array: ArrayRef,
    dictionary: Option<Dictionary>,
}

impl Vector {
    pub fn plain(array: ArrayRef) -> Vector {
        Vector { array, dictionary: None }
    }

    /// The codes and the entries, if it has a dictionary.
    pub fn codes(&self) -> Option<(&UInt32Array, &ArrayRef)> {
        self.dictionary.as_ref().map(|dictionary| (self.array.as_primitive(), &dictionary.entries))
    }

    /// Keeps the rows at some positions.
    pub fn retain(&mut self, positions: &[u32]) -> Option<()> {
        self.array = select(&self.array, positions)?;
        Some(())
    }

    /// The rows as the engine takes them.
    pub fn materialize(&mut self) -> Option<ArrayRef> {
        if let Some(Dictionary { entries, stays_encoded }) = &self.dictionary {
            let codes = self.array.as_primitive::<UInt32Type>();
            if *stays_encoded {
                // SAFETY: the codes of a vector are in range.
                return Some(Arc::new(unsafe { DictionaryArray::new_unchecked(codes.clone(), entries.clone()) }));
            }
            *self = Vector::plain(gather(entries, codes.values(), codes.nulls().cloned())?);
        }
        Some(self.array.clone())
    }
}

enum Values {
    Codes(Cursor, Buffer),
    Plain(PlainPage),
}

struct Page {
    rows: Range<usize>,
    validity: Option<Validity>,
    values: Values,
}

impl Page {
    fn new(DataPage { rows, levels, values: bytes, rest, has_codes }: DataPage) -> Option<Page> {
        let validity = match levels {
            Some(levels) => Validity::new(decode_levels(&levels, rows.len())?),
            None => None,
        };
        Some(match bytes.first().filter(|_| has_codes) {
            Some(width) => Page { rows, validity, values: Values::Codes(Cursor::new(*width)?, bytes.slice(1)) },
            None => Page { rows, validity, values: Values::Plain(PlainPage::new(bytes, rest)) },
        })
    }
}

/// A forward-only reader of a column chunk.
pub(super) struct ColumnReader {
    pages: Pages,
    format: Format,
    /// The type of the table's column.
    ty: DataType,
    rows: usize,
    page: Option<Page>,
    dictionary: Option<Dictionary>,
    /// The average before compression.
    pub bytes_per_row: f64,
}

impl ColumnReader {
    /// A reader for a column of the table; `None` if the library has to decode it.
    pub fn new(of: &Projected, group: usize, position: usize) -> Option<ColumnReader> {
        let (root, column, metadata) = (of.columns[position]?, &of.table.columns[position], &of.file.metadata);
        let leaf = *of.leaves.iter().find(|leaf| metadata.parquet_schema().get_column_root_idx(**leaf) == root)?;
        let row_group = metadata.metadata().row_group(group);
        let (chunk, rows) = (row_group.columns().get(leaf)?, row_group.num_rows() as usize);
        let format = Format::new(chunk.column_descr(), metadata.schema().field(root).data_type())?;
        let is_rare = |encoding| {
            use Encoding as E;
            matches!(encoding, E::DELTA_BINARY_PACKED | E::DELTA_LENGTH_BYTE_ARRAY | E::DELTA_BYTE_ARRAY | E::BYTE_STREAM_SPLIT)
        };
        let is_supported = of.file.stored[root].meaning == Meaning::Plain
            && (format.ty == column.ty || (format.ty.is_primitive() && column.ty.is_primitive()))
            && !may_narrow(&format.ty, &column.ty)
            && of.file.casts.is_none()
            && !chunk.encodings().any(is_rare);
        let index = metadata.metadata().offset_index().and_then(|index| index.get(group)?.get(leaf));
        let pages = Pages::new(chunk, rows, index.map(|index| index.page_locations().clone()).unwrap_or_default())?;
        let bytes_per_row = chunk.uncompressed_size() as f64 / rows.max(1) as f64;
        is_supported.then(|| ColumnReader {
            pages,
            format,
            ty: column.ty.clone(),
            rows,
            page: None,
            dictionary: None,
            bytes_per_row,
        })
    }

    /// Decodes at least one row. The rows are after those of earlier calls.
    pub fn read(&mut self, input: &mut Input, rows: &Rows<'_>) -> Result<Vector, Stop> {
        // Writers switch from codes to plain values when the dictionary is full, and never back.
        let (mut codes, mut plain) = (Vec::with_capacity(rows.len() + hybrid::SLACK), vec![]);
        let (mut valid, mut done, mut values) = (BooleanBufferBuilder::new(0), 0, 0);
        while let Some(row) = rows.get(done) {
            self.page.take_if(|page| page.rows.end <= row);
            let page = match &mut self.page {
                Some(page) => page,
                empty => empty.insert(Page::new(self.pages.seek(input, row)?).ok_or(Declined)?),
            };
            let mut wanted = rows.within(&page.rows);
            let count = wanted.len();
            if let Some(validity) = &page.validity {
                valid.append_n(done - valid.len(), true);
                wanted = validity.values(&wanted, &mut valid);
            }
            (done, values) = (done + count, values + wanted.len());
            match &mut page.values {
                _ if wanted.len() == 0 => {}
                Values::Codes(..) if !plain.is_empty() => return Err(Declined),
                Values::Codes(cursor, bytes) => read_codes(cursor, bytes, &wanted, &mut codes).ok_or(Declined)?,
                Values::Plain(page) => {
                    let decoded = self.format.decode(page, &wanted)?;
                    plain.push(fitted(&decoded, &self.ty)?);
                }
            }
        }
        let mut vector = self.assemble(input, codes, plain)?;
        if values < done {
            valid.append_n(done - valid.len(), true);
            vector.array = spread(&vector.array, NullBuffer::new(valid.finish())).ok_or(Declined)?;
        }
        Ok(vector)
    }

    /// Joins the non-NULL values of several pages.
    fn assemble(&mut self, input: &mut Input, codes: Vec<u32>, mut plain: Vec<ArrayRef>) -> Result<Vector, Stop> {
        if !codes.is_empty() {
            let dictionary = self.dictionary(input)?;
            if largest(&codes) as usize >= dictionary.entries.len() {
                return Err(Declined);
            }
            if plain.is_empty() {
                return Ok(Vector { array: Arc::new(UInt32Array::from(codes)), dictionary: Some(dictionary) });
            }
            plain.insert(0, gather(&dictionary.entries, &codes, None).ok_or(Declined)?);
        }
        Ok(Vector::plain(match &plain[..] {
            [] => arrow::array::new_empty_array(&self.ty),
            [only] => only.clone(),
            several => arrow::compute::concat(&several.iter().map(AsRef::as_ref).collect::<Vec<_>>())?,
        }))
    }

    fn dictionary(&mut self, input: &mut Input) -> Result<Dictionary, Stop> {
        if let Some(dictionary) = &self.dictionary {
            return Ok(dictionary.clone());
        }
        let (bytes, count) = self.pages.dictionary(input)?;
        let entries = self.format.decode(&mut PlainPage::new(bytes, None), &Rows::all(0..count))?;
        let entries = Some(fitted(&entries, &self.ty)?).filter(|entries| entries.null_count() == 0).ok_or(Declined)?;
        let stays_encoded = self.ty == DataType::Utf8View && count * ROWS_PER_ENTRY <= self.rows;
        Ok(self.dictionary.insert(Dictionary { entries, stays_encoded }).clone())
    }
}

fn read_codes(cursor: &mut Cursor, bytes: &[u8], rows: &Rows<'_>, out: &mut Vec<u32>) -> Option<()> {
    match rows.selection.as_deref() {
        None => cursor.read(bytes, rows.range.clone(), out),
        Some(selection) if selection.len() * SPARSE <= rows.range.len() => cursor.select(bytes, rows.range.start, selection, out),
        Some(selection) => {
            let mut all = vec![];
            cursor.read(bytes, rows.range.clone(), &mut all)?;
            match &rows.mask {
                Some(mask) => stoa_kernels::filter::filter(&all, mask, out),
                None => take_into(&all, selection, out),
            }
            Some(())
        }
    }
}
