//! A sheet as delimited text whose line numbers are the row numbers.
//!
//! The width is known only after the last row. Rows are therefore spooled without their empty margins, and padded as they are read.

use std::io::{self, BufRead, BufReader, BufWriter, Cursor, Read, Seek, Write};

use tempfile::SpooledTempFile;

use super::cells::{Shared, field};
use super::strings::Value;
use super::xml::{Step, attribute, walk};
use super::{MAX_BYTES, spool};

/// The size of a sheet in Excel.
const MAX_ROWS: usize = 1 << 20;
const MAX_COLUMNS: usize = 1 << 14;
const MAX_ROW_BYTES: usize = 64 << 20;
/// A sheet that spans more cells than this needs a value in one of every `MAX_SPARSITY`.
const LARGE_SHEET: usize = 100_000_000;
const MAX_SPARSITY: usize = 100;

/// A row: its number, the columns of its first and last value (0 if it has none), and the fields between these.
#[derive(Default)]
struct Row {
    number: usize,
    first: usize,
    last: usize,
    text: String,
}

/// The rows of a sheet that have a value.
pub(super) struct Grid {
    /// For each row its number, first column, last column and length, followed by its text.
    spool: BufWriter<SpooledTempFile>,
    bytes: u64,
    rows: usize,
    values: usize,
    first: usize,
    last: usize,
    /// The first row with a value in the last column.
    widest_row: usize,
}

impl Grid {
    pub fn parse(xml: &mut dyn BufRead, shared: &Shared) -> Result<Grid, String> {
        let spool = BufWriter::new(spool());
        let mut grid = Grid { spool, bytes: 0, rows: 0, values: 0, first: MAX_COLUMNS, last: 0, widest_row: 0 };
        let (mut row, mut value) = (Row::default(), Value::default());
        let (mut kind, mut style, mut column) = (String::new(), 0, 0);
        walk(xml, |step| {
            value.step(&step)?;
            match step {
                Step::Begin(tag) if tag.local_name().as_ref() == "row" => {
                    let number = row_number(attribute(tag, "r").as_deref(), row.number)?;
                    (row, column) = (Row { number, ..Row::default() }, 0);
                }
                Step::Begin(tag) if tag.local_name().as_ref() == "c" => {
                    column = attribute(tag, "r").and_then(|place| column_of(&place)).unwrap_or(column + 1);
                    kind = attribute(tag, "t").unwrap_or_default();
                    style = attribute(tag, "s").and_then(|at| at.parse().ok()).unwrap_or(0);
                }
                Step::End("c") if !value.text.is_empty() => {
                    let text = field(&value.text, &kind, style, shared).map_err(|what| format!("row {}: {what}", row.number))?;
                    row.push(column, &text)?;
                    grid.values += 1;
                }
                Step::End("row") if row.last > 0 => grid.push(&row).map_err(|error| error.to_string())?,
                _ => {}
            }
            Ok(())
        })?;
        if grid.rows * grid.width() > LARGE_SHEET.max(grid.values * MAX_SPARSITY) {
            let size = format!("the sheet spans {} rows and {} columns but is almost empty", grid.rows, grid.width());
            return Err(format!("{size}: delete stray cells such as the last one in row {}", grid.widest_row));
        }
        Ok(grid)
    }

    pub fn width(&self) -> usize {
        (self.last + 1).saturating_sub(self.first)
    }

    fn push(&mut self, row: &Row) -> io::Result<()> {
        let header = [row.number, row.first, row.last, row.text.len()].map(usize::to_ne_bytes);
        self.bytes += (size_of_val(&header) + row.text.len()) as u64;
        if self.bytes > MAX_BYTES {
            return Err(io::Error::other(format!("the cells exceed the limit of {MAX_BYTES} bytes")));
        }
        if row.last > self.last {
            (self.last, self.widest_row) = (row.last, row.number);
        }
        self.first = self.first.min(row.first);
        self.rows += 1;
        self.spool.write_all(header.as_flattened())?;
        self.spool.write_all(row.text.as_bytes())
    }

    pub fn into_text(self) -> io::Result<impl Read + Send> {
        let mut spool = self.spool.into_inner()?;
        spool.rewind()?;
        Ok(Lines { spool: BufReader::new(spool), first: self.first, last: self.last, number: 0, line: Cursor::default() })
    }
}

impl Row {
    fn push(&mut self, column: usize, field: &str) -> Result<(), String> {
        if column <= self.last || column > MAX_COLUMNS {
            return Err(format!("row {}: a cell is out of order or beyond column XFD", self.number));
        }
        if self.text.len() > MAX_ROW_BYTES {
            return Err(format!("row {} exceeds the limit of {MAX_ROW_BYTES} bytes", self.number));
        }
        if self.last == 0 {
            (self.first, self.last) = (column, column);
        }
        self.text.extend(std::iter::repeat_n(',', column - self.last));
        self.text.push_str(field);
        self.last = column;
        Ok(())
    }
}

/// The number of a row. Some programs write more rows than Excel can open, but without gaps.
fn row_number(given: Option<&str>, previous: usize) -> Result<usize, String> {
    let Some(given) = given else { return Ok(previous + 1) };
    let number = given.trim().parse().ok().filter(|number| *number <= MAX_ROWS.max(previous + 1));
    number.ok_or_else(|| format!("row number {given:.20} is invalid: a sheet has at most {MAX_ROWS} rows"))
}

/// The column of a reference like `AB12`, from 1.
fn column_of(reference: &str) -> Option<usize> {
    let letters = reference.bytes().take_while(u8::is_ascii_alphabetic).take(4);
    letters.map(|letter| usize::from(letter.to_ascii_uppercase() - b'A') + 1).reduce(|column, digit| column * 26 + digit)
}

/// Reads spooled rows as lines of equal width.
struct Lines {
    spool: BufReader<SpooledTempFile>,
    first: usize,
    last: usize,
    /// The number of the current line.
    number: usize,
    line: Cursor<Vec<u8>>,
}

impl Read for Lines {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.line.fill_buf()?.is_empty() && !self.spool.fill_buf()?.is_empty() {
            let mut header = [[0; size_of::<usize>()]; 4];
            self.spool.read_exact(header.as_flattened_mut())?;
            let [number, first, last, length] = header.map(usize::from_ne_bytes);
            let gap = number.saturating_sub(self.number + 1);
            self.number += gap + 1;
            self.line.set_position(0);
            let line = self.line.get_mut();
            line.clear();
            line.resize(gap, b'\n');
            let start = gap + first - self.first;
            line.resize(start + length + self.last - last, b',');
            self.spool.read_exact(&mut line[start..start + length])?;
            line.push(b'\n');
        }
        self.line.read(buffer)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::workbook::strings::SharedStrings;

    #[test]
    fn cells_keep_their_places() {
        let strings = SharedStrings::parse(&mut "<sst><si><t>a \"b\"</t></si></sst>".as_bytes()).unwrap();
        let sheet = "<worksheet><sheetData><row r=\"2\"><c r=\"B2\" t=\"s\"><v>0</v></c><c r=\"D2\"><f>1+1</f><v>2</v></c></row>\
                     <row r=\"3\"><c r=\"C3\" t=\"b\"><v>1</v></c><c r=\"AA3\" s=\"1\"/></row></sheetData></worksheet>";
        let grid = Grid::parse(&mut sheet.as_bytes(), &Shared { strings, ..Shared::default() }).unwrap();
        assert_eq!(grid.width(), 3);
        assert_eq!(io::read_to_string(grid.into_text().unwrap()).unwrap(), "\n\"a \"\"b\"\"\",,2\n,true,\n");
        assert_eq!((column_of("A1"), column_of("XFD7"), column_of("7")), (Some(1), Some(16_384), None));
    }
}
