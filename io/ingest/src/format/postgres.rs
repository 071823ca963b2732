//! Decodes rows in PostgreSQL's text format, with the value parsers of COPY. A value that would be rounded does not fit.

use std::borrow::Cow;
use std::ops::Range;
use std::sync::Arc;

use arrow::array::{ArrayRef, ListArray, RecordBatch, StringViewArray};
use arrow::buffer::{NullBuffer, OffsetBuffer};
use arrow::datatypes::Field;
use stoa_columnstore::TableDef;
use stoa_exec::MemoryBudget;
use stoa_functions::internal::CastDialect;
use stoa_plan::DataType;
use stoa_plan::pipeline::RecordFormat;

use super::fields::{BatchBuilder, Converted, Fields, Target};
use super::memory::Memory;
use crate::source::mirror::SourceTable;
use crate::{Error, FieldSpec, FormatSpec, Result};

/// The length of a NULL.
const NULL: u32 = u32::MAX;
/// The characters of a value that an error shows.
const SHOWN: usize = 60;

/// Rows of texts, of less than 4 GiB together.
pub struct TextRows {
    width: usize,
    bytes: Vec<u8>,
    /// The start and the length of each value, row by row.
    cells: Vec<(u32, u32)>,
}

impl TextRows {
    /// No rows, with at least one column.
    #[must_use]
    pub fn new(width: usize) -> TextRows {
        TextRows { width: width.max(1), bytes: vec![], cells: vec![] }
    }

    /// The number of columns.
    #[must_use]
    pub fn width(&self) -> usize {
        self.width
    }

    /// Their memory.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.bytes.len() + self.cells.len() * size_of::<(u32, u32)>()
    }

    /// Adds the next value.
    #[inline]
    pub fn push(&mut self, text: Option<&[u8]>) {
        self.cells.push((self.bytes.len() as u32, text.map_or(NULL, |text| text.len() as u32)));
        self.bytes.extend_from_slice(text.unwrap_or_default());
    }

    /// Adds a line of COPY's text format. Returns false if it has another number of columns.
    pub fn push_line(&mut self, line: &[u8]) -> bool {
        let (line, first, mut start) = (line.strip_suffix(b"\n").unwrap_or(line), self.cells.len(), 0);
        let is_plain = memchr::memchr(b'\\', line).is_none();
        for end in memchr::memchr_iter(b'\t', line).chain([line.len()]) {
            match &line[start..end] {
                field if is_plain || !field.contains(&b'\\') => self.push(Some(field)),
                br"\N" => self.push(None),
                field => self.push(Some(&unescaped(field))),
            }
            start = end + 1;
        }
        self.cells.len() - first == self.width
    }

    /// Removes all rows and keeps their memory.
    pub fn clear(&mut self) {
        self.bytes.clear();
        self.cells.clear();
    }

    pub(crate) fn len(&self) -> usize {
        self.cells.len() / self.width
    }

    pub(crate) fn get(&self, row: usize, column: usize) -> Option<&[u8]> {
        let (start, length) = self.cells[row * self.width + column];
        (length != NULL).then(|| &self.bytes[start as usize..][..length as usize])
    }

    /// Gives a row the value of another.
    pub(crate) fn repeat(&mut self, from: usize, to: usize, column: usize) {
        self.cells[to * self.width + column] = self.cells[from * self.width + column];
    }
}

/// COPY TO writes no octal or hexadecimal escapes.
fn unescaped(field: &[u8]) -> Vec<u8> {
    let (mut bytes, mut plain) = (field.iter().copied(), Vec::with_capacity(field.len()));
    while let Some(byte) = bytes.next() {
        plain.push(match if byte == b'\\' { bytes.next() } else { None } {
            Some(letter) => b"btnvfr".iter().position(|known| *known == letter).map_or(letter, |at| 8 + at as u8),
            None => byte,
        });
    }
    plain
}

#[derive(Clone, Copy)]
struct Form {
    /// Of its arrays; 0 for other values, and for arrays that are stored as their text.
    dimensions: usize,
    /// The type of their elements before the cast: TEXT, or JSON for documents.
    element: DataType,
}

/// Converts the mirrored columns of a source's table to those of the same names in Stoa.
pub struct RowDecoder {
    fields: Fields,
    /// For each column in Stoa, its position in the source's rows, and the form of its values there.
    sources: Vec<(usize, Form)>,
    key: Vec<usize>,
    names: Vec<String>,
    nulls_invalid: bool,
}

impl RowDecoder {
    /// With `nulls_invalid`, a value outside the key that does not fit becomes NULL.
    ///
    /// # Errors
    /// If the tables have different columns.
    pub fn new(table: &SourceTable, def: &TableDef, nulls_invalid: bool, budget: Arc<MemoryBudget>) -> Result<RowDecoder> {
        let (mut sources, mut fields) = (vec![None; def.columns.len()], vec![]);
        let differs = |what: String| Error::Invalid(format!("table '{}' {what}", def.name));
        for (at, column) in table.mirrored().enumerate() {
            let ordinal = def.ordinal(&column.name).ok_or_else(|| differs(format!("has no column '{}'", column.name)))?;
            let is_text = def.columns[ordinal].logical_type().stored() == DataType::Utf8 && !is_list(def, ordinal);
            let dimensions = if is_text { 0 } else { column.dimensions };
            let element = if column.base_type == "JSON" { DataType::Json } else { DataType::Utf8 };
            sources[ordinal] = Some((at, Form { dimensions, element }));
        }
        for (ordinal, column) in def.columns.iter().enumerate() {
            sources[ordinal].ok_or_else(|| differs(format!("has column '{}', which its source lacks", column.name)))?;
            fields.push(FieldSpec { name: column.name.clone(), column: Some(ordinal as u32), path: vec![], default: Some(None) });
        }
        let spec = FormatSpec { format: RecordFormat::Csv(vec![]), fields, implicit: true, zone: "UTC".to_owned() };
        Ok(RowDecoder {
            fields: Fields::new(&spec, CastDialect::default(), def, Memory::new(budget))?,
            sources: sources.into_iter().flatten().collect(),
            key: table.key_positions(),
            names: table.mirrored().map(|column| column.name.clone()).collect(),
            nulls_invalid,
        })
    }

    /// The column in Stoa of a position in the source's rows.
    pub(crate) fn ordinal(&self, position: usize) -> usize {
        self.sources.iter().position(|(at, _)| *at == position).unwrap_or_default()
    }

    /// The rows with the columns in Stoa.
    ///
    /// # Errors
    /// The first value that does not fit, with its row and column.
    pub fn decode(&self, rows: &TextRows) -> Result<RecordBatch> {
        let mut builder = BatchBuilder::new(&self.fields, rows.len());
        for (target, &(at, form)) in self.fields.targets.iter().zip(&self.sources) {
            let texts = Vec::from_iter((0..rows.len()).map(|row| rows.get(row, at)));
            builder.push(&|range: Range<usize>| self.convert(target, &texts[range], form), &[])?;
        }
        let (batch, misfits) = builder.finish()?;
        let is_tolerated = |field: usize| self.nulls_invalid && !self.key.contains(&self.sources[field].0);
        let Some(misfit) = misfits.iter().find(|misfit| !is_tolerated(misfit.field)) else { return Ok(batch) };
        let place = format!("row {}, column '{}'", self.row_name(rows, misfit.row), self.names[self.sources[misfit.field].0]);
        let advice = "correct the source and RESYNC the table, or set invalid_values or exclude_columns in CONFIG";
        Err(Error::Invalid(format!("table '{}', {place}: {}; {advice}", self.fields.table, misfit.reason)))
    }

    /// As PostgreSQL's errors name a row. One without a key is named by its first columns.
    fn row_name(&self, rows: &TextRows, row: usize) -> String {
        let shown = if self.key.is_empty() { Vec::from_iter(0..rows.width.min(4)) } else { self.key.clone() };
        let names = Vec::from_iter(shown.iter().map(|at| self.names[*at].as_str()));
        let values = Vec::from_iter(shown.iter().map(|at| rows.get(row, *at).map_or("NULL".to_owned(), excerpt)));
        format!("({})=({})", names.join(", "), values.join(", "))
    }

    fn convert(&self, target: &Target, texts: &[Option<&[u8]>], form: Form) -> Converted {
        let (casts, column) = (self.fields.casts, &target.column);
        if form.dimensions == 0 {
            check_exact(target.ty, texts)?;
            return target.parse(texts, casts, None);
        }
        let leaf = std::iter::successors(Some(target.ty), |ty| ty.element()).last().unwrap_or(target.ty);
        let lists = lists(texts, form, leaf)?;
        let (field, shown) = (Field::new(&column.name, lists.data_type().clone(), true), column.column_type().to_string());
        stoa_files::internal::assign(&field, &lists, target.ty, (&column.name, &shown), casts).map_err(|misfit| misfit.what)
    }
}

/// Whether a column holds lists, even if it stores them as text.
fn is_list(def: &TableDef, ordinal: usize) -> bool {
    let ty = def.columns[ordinal].logical_type();
    ty.element().is_some() || ty.is_json()
}

fn excerpt(text: &[u8]) -> String {
    String::from_utf8_lossy(&text[..text.len().min(4 * SHOWN)]).chars().take(SHOWN).collect()
}

/// Whether a number has digits other than 0 beyond a scale. Floating-point numbers may have an exponent.
fn has_more_digits(text: &[u8], scale: i64) -> bool {
    let Some(mark) = text.iter().position(|byte| matches!(byte, b'.' | b'e')) else { return false };
    let end = text[mark..].iter().position(|byte| *byte == b'e').map_or(text.len(), |at| mark + at);
    let exponent = text.get(end + 1..).and_then(|digits| std::str::from_utf8(digits).ok()?.parse::<i32>().ok()).unwrap_or(0);
    let fraction = text[mark..end].iter().rposition(|digit| *digit != b'0').unwrap_or(0);
    fraction as i64 - i64::from(exponent) > scale
}

/// Refuses the values that the parsers of files would round or take in another sense.
fn check_exact(ty: DataType, texts: &[Option<&[u8]>]) -> std::result::Result<(), String> {
    let mut values = texts.iter().flatten();
    let inexact = match ty {
        DataType::Decimal { scale, .. } => values.find(|text| has_more_digits(text, scale.into())),
        DataType::Time => values.find(|text| text.starts_with(b"24")),
        DataType::Date | DataType::Timestamp | DataType::Instant => values.find(|text| text.ends_with(b" BC")),
        _ if ty.is_integer() => values.find(|text| has_more_digits(text, 0)),
        _ => None,
    };
    inexact.map_or(Ok(()), |text| Err(format!("'{}' does not fit {} exactly", excerpt(text), ty.name())))
}

/// Arrays as lists of texts.
fn lists(texts: &[Option<&[u8]>], Form { dimensions, element }: Form, leaf: DataType) -> Converted {
    if dimensions == 0 {
        check_exact(leaf, texts)?;
        let strings = texts.iter().map(|text| text.map(std::str::from_utf8).transpose());
        return Ok(Arc::new(strings.collect::<std::result::Result<StringViewArray, _>>().map_err(|error| error.to_string())?));
    }
    let (mut elements, mut lengths) = (vec![], vec![]);
    for text in texts {
        let (text, before) = (text.unwrap_or(b"{}"), elements.len());
        split_array(text, dimensions > 1, &mut elements)
            .ok_or_else(|| format!("array '{}' has other dimensions or bounds than its column", excerpt(text)))?;
        lengths.push(elements.len() - before);
    }
    let values: ArrayRef =
        lists(&Vec::from_iter(elements.iter().map(Option::as_deref)), Form { dimensions: dimensions - 1, element }, leaf)?;
    let field = if dimensions == 1 { element.to_field("item") } else { Field::new_list_field(values.data_type().clone(), true) };
    let nulls = texts.iter().map(Option::is_some);
    let lists = ListArray::try_new(field.into(), OffsetBuffer::from_lengths(lengths), values, Some(NullBuffer::from_iter(nulls)));
    Ok(Arc::new(lists.map_err(|error| error.to_string())?))
}

/// Adds the elements of the outermost dimension. `None` unless they are arrays exactly if `is_nested`, and the first index is 1.
fn split_array<'a>(text: &'a [u8], is_nested: bool, elements: &mut Vec<Option<Cow<'a, [u8]>>>) -> Option<()> {
    let inner = text.strip_prefix(b"{")?.strip_suffix(b"}")?;
    let (mut start, mut depth, mut is_quoted, mut is_escaped) = (0, 0, false, false);
    for (at, byte) in inner.iter().chain((!inner.is_empty()).then_some(&b',')).enumerate() {
        match byte {
            _ if is_escaped => is_escaped = false,
            b'\\' => is_escaped = true,
            b'"' => is_quoted = !is_quoted,
            b'{' if !is_quoted => depth += 1,
            b'}' if !is_quoted => depth -= 1,
            b',' if !is_quoted && depth == 0 => {
                elements.push(match &inner[start..at] {
                    element if element.starts_with(b"{") != is_nested => return None,
                    b"NULL" => None,
                    // Only quotes and backslashes are escaped.
                    [b'"', quoted @ .., b'"'] => Some(Cow::Owned(unescaped(quoted))),
                    element => Some(Cow::Borrowed(element)),
                });
                start = at + 1;
            }
            _ => {}
        }
    }
    Some(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_of_copy_are_unescaped() {
        let mut rows = TextRows::new(4);
        assert!(rows.push_line(b"\\N\t\t\\\\N\ta\\b\\t\\n\\v\\f\\r\n"));
        let expected: [Option<&[u8]>; 4] = [None, Some(b""), Some(br"\N"), Some(b"a\x08\t\n\x0b\x0c\r")];
        assert_eq!([0, 1, 2, 3].map(|at| rows.get(0, at)), expected);
        assert!(!rows.push_line(b"1\t2\n"));
    }

    #[test]
    fn digits_beyond_the_scale_are_found() {
        for (text, scale) in [("10", 0), ("10.00", 0), ("-1.250", 2), ("1e-05", 5), ("1.25e+01", 1)] {
            assert!(!has_more_digits(text.as_bytes(), scale), "{text}");
            assert!(scale == 0 || has_more_digits(text.as_bytes(), scale - 1), "{text}");
        }
    }

    #[test]
    fn arrays_keep_their_elements() {
        let split = |text: &str, is_nested| {
            let mut elements = vec![];
            split_array(text.as_bytes(), is_nested, &mut elements)?;
            Some(Vec::from_iter(elements.iter().map(|element| element.as_deref().map_or("-".into(), excerpt))).join("|"))
        };
        assert_eq!(split(r#"{a,NULL,"NULL","","{\"\\,"}"#, false).unwrap(), r#"a|-|NULL||{"\,"#);
        assert_eq!(split(r#"{{1,"}"},{2,3}}"#, true).unwrap(), r#"{1,"}"}|{2,3}"#);
        assert_eq!([split("{{1}}", false), split("{1}", true), split("[0:0]={1}", false)], [None, None, None]);
    }
}
