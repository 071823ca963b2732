//! Whether the first row names the columns, and which rows above it are titles.

use super::records::{Kind, Records};
use super::types::{is_typed, is_year};
use crate::Table;
use crate::table::names_columns;
use crate::values::is_null_word;

/// Rows that are compared with the first one.
const COMPARED: usize = 200;
/// Rows above the header, at most.
pub const TITLE_ROWS: usize = 6;

/// Whether a row may be a title, or name groups of columns: it has no values, and fewer texts than the header below it.
pub fn is_title(cells: &[String], width: usize) -> bool {
    let filled = cells.iter().filter(|cell| !cell.trim_ascii().is_empty()).count();
    width > 2 && filled * 3 <= width * 2 && !cells.iter().any(|cell| is_typed(cell.as_bytes()))
}

/// The first rows of a file, which have `width` fields each.
pub(super) struct Rows<'a> {
    pub records: &'a Records,
    pub width: usize,
}

/// Where the table begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Start {
    /// The row.
    pub row: usize,
    /// It names the columns.
    pub header: bool,
}

impl<'a> Rows<'a> {
    fn count(&self) -> usize {
        self.records.rows().min(COMPARED)
    }

    fn field(&self, row: usize, at: usize) -> &'a [u8] {
        let (text, kind) = self.records.field(row * self.width + at);
        if kind == Kind::Null { b"" } else { text }
    }

    /// The texts of a row.
    pub fn texts(&self, row: usize) -> Vec<String> {
        (0..self.width).map(|at| String::from_utf8_lossy(self.field(row, at)).into_owned()).collect()
    }

    /// Fields of a row that are not empty.
    fn filled(&self, row: usize) -> usize {
        (0..self.width).filter(|at| !self.field(row, *at).trim_ascii().is_empty()).count()
    }

    /// The start of the table; `table`: the one that the rows are for.
    pub fn start(&self, table: Option<&Table>) -> Start {
        let is_header = |row: &usize| match table {
            // Values that do not fit are an error, not names.
            Some(table) => names_columns(table, &self.texts(*row)),
            None => self.differs(*row),
        };
        let titles = |row: usize| (0..row).all(|above| is_title(&self.texts(above), self.width));
        let below =
            (1..self.count().min(TITLE_ROWS)).find(|row| self.filled(*row) == self.width && titles(*row) && is_header(row));
        if let Some(row) = below {
            return Start { row, header: true };
        }
        let nameless = self.width > 1 && self.filled(0) == 0 && self.count() > 1 && table.is_none();
        Start { row: 0, header: self.count() > 0 && (is_header(&0) || nameless || (table.is_none() && self.names())) }
    }

    /// Whether a row has no value but texts, one of them above values that are none.
    fn differs(&self, row: usize) -> bool {
        let above = |at: &usize| {
            let below = (row + 1..self.count()).map(|row| self.field(row, *at)).filter(|text| !text.is_empty());
            let (values, typed) = below.fold((0, 0), |(all, typed), text| (all + 1, typed + usize::from(is_typed(text))));
            // One total or unit among them changes nothing.
            !self.field(row, *at).is_empty() && !is_null_word(self.field(row, *at)) && typed > 0 && typed * 10 >= values * 9
        };
        let texts = (0..self.width)
            .all(|at| !is_typed(self.field(row, at)) || self.field(row, at).is_empty() || is_year(self.field(row, at)));
        texts && (0..self.width).filter(|at| !is_year(self.field(row, *at))).any(|at| above(&at))
    }

    /// Whether the first row of texts and years looks like names: all are there, no two are the same, and none is a value too. A single
    /// row of several names is what programs write for a table without rows.
    fn names(&self) -> bool {
        let mut names: Vec<&[u8]> = (0..self.width).map(|at| self.field(0, at)).collect();
        // A delimiter ends each line.
        if self.width > 2 && (0..self.count()).all(|row| self.field(row, self.width - 1).is_empty()) {
            names.pop();
        }
        let is_name = |(at, name): (usize, &&[u8])| {
            let letters = name.iter().any(u8::is_ascii_alphabetic) || !name.is_ascii();
            let again = names[..at].contains(name) || (1..self.count()).any(|row| self.field(row, at) == *name);
            let is_text = letters && !is_typed(name) && name.len() <= 64 && !name.contains(&b'\n');
            let is_of_year = || is_year(name) && (1..self.count()).all(|row| !is_year(self.field(row, at)));
            !again && (is_text || is_of_year())
        };
        // Lines of a log or of numbers are no names.
        let word = |name: &[u8]| {
            let plain = |byte: &u8| byte.is_ascii_alphanumeric() || !byte.is_ascii() || b" _-./()%".contains(byte);
            !name.trim_ascii_start().first().is_some_and(|byte| byte.is_ascii_digit() || byte.is_ascii_punctuation())
                && name.iter().all(plain)
        };
        let several = self.width > 1 || (self.count() > 1 && names.iter().all(|name| word(name)));
        several && !names.iter().all(|name| is_year(name)) && names.iter().enumerate().all(is_name)
    }
}
