//! A part of a delimited text as rows of a table.

use std::ops::RangeInclusive;
use std::sync::Arc;

use arrow::array::{ArrayRef, BooleanArray, RecordBatch, RecordBatchOptions};
use arrow::compute::concat;
use arrow::compute::kernels::zip::zip;
use arrow::datatypes::{DataType, Field, Schema};
use arrow::error::ArrowError;
use stoa_error::Cause;

use super::dialect::Dialect;
use super::records::{Flaw, Kind, MAX_FIELDS, Records, Splitter};
use super::resemblance::is_other_header;
use super::types::is_canonical_number;
use super::width::{Fit, Trailing, Width};
use crate::json::{Keys, Objects, is_absent};
use crate::values::{Column, Texts, TypeMismatch, check_nulls, is_null_word};
use crate::{BadRow, Place, Table};

/// Records of a batch.
const BATCH_ROWS: usize = 16 * 1024;
/// A batch is converted in tiles of about this many fields. Each column makes a pass over the tile, which should stay in the L2 cache.
const TILE_FIELDS: usize = 16 * 1024;
/// Fewer rows would not pay for their arrays.
const MIN_TILE_ROWS: usize = 256;

/// What rows are made of.
pub(crate) struct Layout {
    pub dialect: Dialect,
    /// Fields of a record without the one behind a trailing delimiter.
    pub width: usize,
    /// The cells of the header of a delimited text, if it has one.
    pub header: Option<Vec<String>>,
    pub table: Table,
    /// Where each column of the table is in the file.
    pub columns: Vec<Option<usize>>,
    /// Rows that do not fit are left out.
    pub tolerant: bool,
    /// Fields in quotes are unusual, since the header has none.
    pub bare_header: bool,
    /// Quoted fields are the text cells of a workbook, which an inferred numeric or boolean type must not change.
    pub typed_cells: bool,
    /// The text has objects with these keys in place of delimited fields.
    pub keys: Option<Arc<Keys>>,
}

/// Splits a text into records.
enum Parser<'a> {
    Delimited(Box<Splitter<'a>>),
    Json(Objects<'a>, &'a Keys),
}

impl<'a> Parser<'a> {
    fn at(&self) -> usize {
        match self {
            Parser::Delimited(splitter) => splitter.at(),
            Parser::Json(objects, _) => objects.at(),
        }
    }

    fn line(&self) -> u64 {
        match self {
            Parser::Delimited(splitter) => splitter.line(),
            Parser::Json(objects, _) => objects.line(),
        }
    }

    fn read(&mut self, records: &mut Records) -> Result<bool, Flaw> {
        match self {
            Parser::Delimited(splitter) => splitter.read(records),
            Parser::Json(objects, keys) => objects.read(keys, records),
        }
    }

    fn skip_record(&mut self) -> bool {
        match self {
            Parser::Delimited(splitter) => splitter.skip_line(),
            Parser::Json(objects, _) => objects.skip_record(),
        }
    }

    /// What was split since a place.
    fn text_from(&self, from: usize) -> &'a [u8] {
        match self {
            Parser::Delimited(splitter) => splitter.text_from(from),
            Parser::Json(objects, _) => objects.text_from(from),
        }
    }
}

/// The rows of a part of a text; lines count from its first one, which is line 1.
#[derive(Default)]
pub(crate) struct Parsed {
    pub batches: Vec<(RecordBatch, Place)>,
    pub bad: Vec<BadRow>,
    /// What ends the load.
    pub failure: Option<BadRow>,
    /// Where the record begins that is not whole, and its line.
    pub rest: usize,
    pub line: u64,
    /// Parsing stopped at `rest` to bound memory; complete records may follow.
    pub paused: bool,
    /// In JSON, the last bracket outside the records.
    pub last_bracket: Option<u8>,
}

/// Some converted rows of a batch.
struct Tile {
    columns: Vec<ArrayRef>,
    rows: usize,
    /// The lines on which the first and the last row begin.
    lines: RangeInclusive<u64>,
}

/// The fields of one column.
#[derive(Clone, Copy)]
struct Fields<'a> {
    records: &'a Records,
    /// Fields of a record.
    width: usize,
    at: usize,
}

impl<'a> Column<'a> for Fields<'a> {
    fn rows(self) -> usize {
        self.records.rows()
    }

    #[inline(always)]
    fn get(self, row: usize) -> Option<&'a [u8]> {
        self.with_rest(row).map(|(rest, length)| &rest[..length])
    }

    #[inline(always)]
    fn with_rest(self, row: usize) -> Option<(&'a [u8], usize)> {
        let (rest, length, kind) = self.records.field_and_rest(row * self.width + self.at);
        (kind != Kind::Null).then_some((rest, length))
    }

    fn is_quoted(self, row: usize) -> bool {
        self.records.field(row * self.width + self.at).1 == Kind::Quoted
    }
}

impl Layout {
    /// Rows of a text that begins with a record. `over`: nothing follows it. `records`: the room for them, which is used again.
    pub fn parse(&self, text: &[u8], over: bool, records: &mut Records) -> Parsed {
        let (mut parsed, mut tiles) = (Parsed::default(), Vec::new());
        let tile_rows = 1 << (TILE_FIELDS / self.width.max(1)).clamp(MIN_TILE_ROWS, BATCH_ROWS).ilog2();
        records.clear();
        let mut parser = self.parser(text, over);
        let mut rows_left = (MAX_FIELDS / self.width.max(1)).max(1);
        loop {
            let more = match self.record(&mut parser, records) {
                Ok(more) => more,
                Err(bad) if self.tolerant => {
                    parsed.bad.push(bad);
                    continue;
                }
                Err(bad) => {
                    // An earlier row may be the first that does not fit its column.
                    let earlier = self.tile(records, &mut parsed).err();
                    parsed.failure = Some(earlier.unwrap_or(bad));
                    return parsed;
                }
            };
            rows_left -= 1;
            parsed.paused = more && rows_left == 0;
            let more = more && !parsed.paused;
            if !more || records.rows() == tile_rows {
                let converted = self.tile(records, &mut parsed).and_then(|tile| {
                    tiles.push(tile);
                    if !more || tiles.len() * tile_rows == BATCH_ROWS {
                        parsed.batches.extend(self.batch(std::mem::take(&mut tiles))?);
                    }
                    Ok(())
                });
                if let Err(bad) = converted {
                    parsed.failure = Some(bad);
                    return parsed;
                }
                records.clear();
            }
            if !more {
                (parsed.rest, parsed.line) = (parser.at(), parser.line());
                if let Parser::Json(objects, _) = parser {
                    parsed.last_bracket = objects.last_bracket();
                }
                return parsed;
            }
        }
    }

    fn parser<'a>(&'a self, text: &'a [u8], over: bool) -> Parser<'a> {
        match &self.keys {
            Some(keys) => Parser::Json(Objects::new(text, over), keys),
            None => Parser::Delimited(Box::new(Splitter::new(text, over, &self.dialect.syntax))),
        }
    }

    /// Adds the records of a part of the file that fit, or none if some cannot be split: then it does not begin with a record. `line` is its
    /// first one, 0 if that is not known.
    pub fn sample(&self, text: &[u8], over: bool, line: u64, records: &mut Records) {
        let (mut parser, rows, fields) = (self.parser(text, over), records.rows(), records.fields());
        loop {
            match self.record(&mut parser, records) {
                Ok(true) if records.fields() < 2 * MAX_FIELDS => {}
                Ok(_) => break,
                Err(_) if line > 0 => {}
                Err(_) => {
                    records.truncate(rows, fields);
                    return;
                }
            }
        }
        records.number(rows, line);
    }

    /// The length of the first `count` records of a text; `None` unless they are complete and well-formed.
    pub(super) fn skip(&self, text: &[u8], count: usize, records: &mut Records) -> Option<usize> {
        let mut parser = self.parser(text, false);
        records.clear();
        (0..count).all(|_| self.record(&mut parser, records) == Ok(true)).then(|| parser.at())
    }

    /// Whether a bad row is a second header that has the columns in another order than the first.
    pub(super) fn is_other_header(&self, text: &str) -> bool {
        let (Some(header), mut record) = (&self.header, Records::default()) else { return false };
        if !matches!(Splitter::new(text.as_bytes(), true, &self.dialect.syntax).read(&mut record), Ok(true)) {
            return false;
        }
        let names = Vec::from_iter((0..record.fields()).map(|at| String::from_utf8_lossy(record.field(at).0).into_owned()));
        is_other_header(&names, header, &self.columns)
    }

    /// Converts the records.
    fn tile(&self, records: &mut Records, parsed: &mut Parsed) -> Result<Tile, BadRow> {
        let columns = loop {
            match self.arrays(records) {
                Ok(arrays) => break arrays,
                Err((row, bad)) if self.tolerant => {
                    records.remove(row, self.width);
                    parsed.bad.push(bad);
                }
                Err((_, bad)) => return Err(bad),
            }
        };
        let rows = records.rows();
        Ok(Tile { columns, rows, lines: records.line(0)..=records.line(rows.saturating_sub(1)) })
    }

    /// Joins tiles; `None` if they have no rows.
    fn batch(&self, mut tiles: Vec<Tile>) -> Result<Option<(RecordBatch, Place)>, BadRow> {
        tiles.retain(|tile| tile.rows > 0);
        let Some((first, last)) = tiles.first().zip(tiles.last()) else { return Ok(None) };
        let (first, last, rows) = (*first.lines.start(), *last.lines.end(), tiles.iter().map(|tile| tile.rows).sum());
        // Rows follow each other as lines do unless there are empty ones, or line breaks within quotes.
        let line = (last - first + 1 == rows as u64).then_some(first);
        let joined = |(at, column): (usize, &crate::Column)| {
            let ty = tiles.iter().map(|tile| tile.columns[at].data_type()).find(|ty| !ty.is_null()).unwrap_or(&DataType::Null);
            let parts = tiles.iter().map(|tile| crate::fitted(&tile.columns[at], ty)).collect::<Result<Vec<_>, _>>()?;
            let array = concat(&Vec::from_iter(parts.iter().map(AsRef::as_ref)))?;
            Ok((Field::new(&column.name, array.data_type().clone(), true), array))
        };
        let columns: Result<(Vec<_>, Vec<_>), ArrowError> = self.table.columns.iter().enumerate().map(joined).collect();
        let options = RecordBatchOptions::new().with_row_count(Some(rows));
        match columns
            .and_then(|(fields, arrays)| RecordBatch::try_new_with_options(Arc::new(Schema::new(fields)), arrays, &options))
        {
            Ok(batch) => Ok(Some((batch, Place { line, row: 0 }))),
            Err(error) => {
                Err(BadRow { line: first, column: None, what: error.to_string(), cause: Cause::Other, text: String::new() })
            }
        }
    }

    /// The columns of the records, or the first row that does not fit one.
    fn arrays(&self, records: &Records) -> Result<Vec<ArrayRef>, (usize, BadRow)> {
        let array = |(column, at): (&crate::Column, &Option<usize>)| match *at {
            None => Ok(column.missing(records.rows())),
            Some(at) => {
                let fields = Fields { records, width: self.width, at };
                let texts =
                    Texts { column: fields, empty_is_null: true, inferred: self.table.inferred, forms: self.dialect.forms };
                self.check_cells(fields, column).and_then(|()| self.values(texts, column)).map_err(
                    |TypeMismatch { row, what, cause }| {
                        let text = String::from_utf8_lossy(records.text(row)).into_owned();
                        (row, BadRow { line: records.line(row), column: Some(column.name.clone()), what, cause, text })
                    },
                )
            }
        };
        self.table.columns.iter().zip(&self.columns).map(array).collect()
    }

    /// A column that the first objects of a JSON file lack has its default, as in a short file, wherever its key is absent.
    fn values(&self, texts: Texts<Fields<'_>>, column: &crate::Column) -> Result<ArrayRef, TypeMismatch> {
        let Fields { records, width, at } = texts.column;
        if column.default.is_none() || self.keys.as_ref().is_none_or(|keys| at + keys.unseen < width) {
            return texts.array_of(column);
        }
        let absent =
            BooleanArray::from(Vec::from_iter((0..records.rows()).map(|row| is_absent(records.fields[row * width + at]))));
        let defaults = column.missing(records.rows());
        // A default that the caller computes has no values to mix in, so it applies only to whole batches.
        if *defaults.data_type() != column.ty {
            return if absent.false_count() == 0 { Ok(defaults) } else { texts.array_of(column) };
        }
        let values = texts.array_of(&crate::Column { nullable: true, ..column.clone() })?;
        let mixed = crate::fitted(&defaults, values.data_type()).and_then(|defaults| zip(&absent, &defaults, &values));
        check_nulls(mixed.map_err(|error| TypeMismatch { row: 0, what: error.to_string(), cause: Cause::Other })?, column)
    }

    /// Fails at a text cell that an inferred type would change.
    fn check_cells(&self, fields: Fields<'_>, column: &crate::Column) -> Result<(), TypeMismatch> {
        if !(self.typed_cells && self.table.inferred && (column.ty.is_numeric() || column.ty == DataType::Boolean)) {
            return Ok(());
        }
        let fits = |text: &[u8]| is_null_word(text.trim_ascii()) || (column.ty.is_numeric() && is_canonical_number(text));
        let is_text =
            |row: &usize| matches!(fields.records.field(row * self.width + fields.at), (text, Kind::Quoted) if !fits(text));
        let Some(row) = (0..fields.rows()).find(is_text) else { return Ok(()) };
        let what = format!("a text cell is not a valid {}, the type inferred from the first rows", column.column_type());
        Err(TypeMismatch { row, what, cause: Cause::Other })
    }

    /// Adds the next record; false if there is none that is whole.
    fn record(&self, parser: &mut Parser<'_>, records: &mut Records) -> Result<bool, BadRow> {
        loop {
            let (first, from) = (records.fields(), parser.at());
            match parser.read(records) {
                Ok(true) => {}
                Ok(false) => return Ok(false),
                // The line may be longer than what is here.
                Err(_) if !parser.skip_record() => return Ok(false),
                Err(Flaw { line, what }) => {
                    let text = String::from_utf8_lossy(parser.text_from(from)).trim_end().to_owned();
                    return Err(BadRow { line, column: None, what, cause: Cause::Other, text });
                }
            }
            let problem = match self.record_width().fit(records, first) {
                Fit::Record => None,
                Fit::Blank => continue,
                Fit::Mismatch => Some((Cause::ValueCount, self.wrong_width(records, first))),
            };
            let quotes = || self.dialect.wary.then(|| self.check_quotes(records, first)).flatten();
            let problem = problem.or_else(|| quotes().map(|what| (Cause::Other, what)));
            return match problem {
                None => Ok(true),
                Some((cause, what)) => {
                    let row = records.rows() - 1;
                    let bad = BadRow {
                        line: records.line(row),
                        column: None,
                        what,
                        cause,
                        text: String::from_utf8_lossy(records.text(row)).into_owned(),
                    };
                    records.drop_record(first);
                    Err(bad)
                }
            };
        }
    }

    fn record_width(&self) -> Width {
        let trailing = if self.dialect.trailing_delimiter { Trailing::Required } else { Trailing::Allowed };
        Width { fields: self.width, null_padding: self.dialect.null_padding, trailing }
    }

    fn wrong_width(&self, records: &Records, first: usize) -> String {
        let found = records.fields() - first;
        let quote = |at| records.field(at).0.contains(&b'"');
        let way_out = if self.dialect.trailing_delimiter {
            " (each line of a .tbl file ends with its delimiter)"
        } else if self.dialect.wary && (first..records.fields()).any(quote) {
            "; if quotes enclose fields, use --quote '\"'"
        } else if self.width == 1 {
            "; use --delimiter none if each line is one value"
        } else if found == 1 && first == 0 {
            "; use --delimiter to set the field separator"
        } else if found == 1 {
            "; use --skip-bad-rows N to skip up to N such lines"
        } else if found < self.width {
            "; use --null-padding to fill short rows with NULLs"
        } else {
            "; quote fields that contain the delimiter, use --null-padding to accept rows of any length, or --skip-bad-rows N to skip up to N rows"
        };
        self.record_width().mismatch(found) + way_out
    }

    /// What is wrong with a field that other programs would have written so only if quotes enclose it.
    fn check_quotes(&self, records: &Records, first: usize) -> Option<String> {
        let encloses = |at| {
            let (text, _) = records.field(at);
            text.first() == Some(&b'"') && encloses(text, self.bare_header)
        };
        let way_out = "use --quote '\"' if quotes enclose fields, or --quote none if they are data";
        // Quotes with escapes are text.
        let (text, begin) = (records.text(records.rows() - 1), [self.dialect.syntax.delimiter, b'"']);
        let is_open = text.starts_with(b"\"") || memchr::memmem::find(text, &begin).is_some();
        (is_open && (first..records.fields()).any(encloses)).then(|| format!("unexpected quoted field: {way_out}"))
    }
}

/// Whether quotes around a text enclose it, so that those within are written twice. `rarely`: only if there are some, as fields without
/// any would not be in quotes in a file whose header is not.
fn encloses(text: &[u8], rarely: bool) -> bool {
    let Some(inner) = text.strip_prefix(b"\"").and_then(|text| text.strip_suffix(b"\"")) else { return false };
    let mut open = false;
    for byte in inner {
        match byte {
            b'"' => open = !open,
            _ if open => return false,
            _ => {}
        }
    }
    !open && (!rarely || inner.is_empty() || inner.contains(&b'"'))
}
