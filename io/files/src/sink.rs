//! Where the rows of a file go, and the rows that do not fit.

use std::fs::File;
use std::io::{BufWriter, Write};
use std::path::{Path, PathBuf};

use arrow::array::RecordBatch;
use stoa_error::Cause;
use stoa_error::internal::{self, Problem};

use crate::{Error, Result};

/// Where the first row of a batch is in its file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Place {
    /// Its line, if the rows of the batch follow each other as lines do.
    pub line: Option<u64>,
    /// Its number among all rows, from 1.
    pub row: u64,
}

/// A row that does not fit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BadRow {
    /// Where it begins.
    pub line: u64,
    /// The column that does not take its value.
    pub column: Option<String>,
    /// What is wrong.
    pub what: String,
    /// What that is about.
    pub cause: Cause,
    /// The row as it is in the file.
    pub text: String,
}

impl BadRow {
    /// What is wrong, and where.
    #[must_use]
    pub fn message(&self, table: &str) -> String {
        let BadRow { line, column, what, .. } = self;
        match column {
            Some(column) => internal::Place::table(table).column(column).row("line", *line).message(Problem::Other(what)),
            None => format!("line {line}: {what}"),
        }
    }
}

/// Takes the rows of a file.
pub trait Sink {
    /// What it fails with.
    type Error: From<Error>;

    /// Takes rows with all columns of the table, which are in their types or can be cast to them.
    ///
    /// # Errors
    /// Ends the reading.
    fn rows(&mut self, rows: &RecordBatch, place: Place) -> std::result::Result<(), Self::Error>;

    /// Takes note of a row that is left out.
    ///
    /// # Errors
    /// Ends the reading.
    fn bad_row(&mut self, path: &Path, bad: &BadRow) -> std::result::Result<(), Self::Error>;
}

/// Keeps rows that do not fit, up to a limit, in a file beside the one that they come from: `NAME.rejected`, with line, column, reason and
/// text of each.
#[derive(Debug)]
pub struct Rejected {
    table: String,
    limit: u64,
    count: u64,
    out: Option<(PathBuf, BufWriter<File>)>,
}

impl Rejected {
    /// For the rows of a table; one more than `limit` is an error.
    #[must_use]
    pub fn new(table: &str, limit: u64) -> Rejected {
        Rejected { table: table.to_owned(), limit, count: 0, out: None }
    }

    /// Keeps a row.
    ///
    /// # Errors
    /// If it is one too many, or cannot be written.
    pub fn keep(&mut self, path: &Path, bad: &BadRow) -> Result<()> {
        if self.count == self.limit {
            let more = if self.limit > 0 { format!(" ({} earlier rows were also rejected)", self.limit) } else { String::new() };
            return Err(Error::content(path, bad.message(&self.table) + &more).because(bad.cause));
        }
        let name = if path.as_os_str() == "-" { PathBuf::from("stdin.rejected") } else { with_end(path, ".rejected") };
        let written = self.write(&name, bad);
        written.map_err(Error::file(&name))
    }

    fn write(&mut self, name: &Path, bad: &BadRow) -> std::io::Result<()> {
        if self.out.as_ref().is_none_or(|(open, _)| open != name) {
            self.flush()?;
            let mut out = BufWriter::new(File::create(name)?);
            writeln!(out, "line,column,reason,row")?;
            self.out = Some((name.to_owned(), out));
        }
        let Some((_, out)) = &mut self.out else { return Ok(()) };
        let quoted = |text: &str| format!("\"{}\"", text.replace('"', "\"\""));
        let column = quoted(bad.column.as_deref().unwrap_or_default());
        writeln!(out, "{},{column},{},{}", bad.line, quoted(&bad.what), quoted(&bad.text))?;
        self.count += 1;
        Ok(())
    }

    fn flush(&mut self) -> std::io::Result<()> {
        self.out.as_mut().map_or(Ok(()), |(_, out)| out.flush())
    }

    /// How many rows there are, and the file with the last of them.
    ///
    /// # Errors
    /// If they cannot be written.
    pub fn finish(mut self) -> Result<Option<(u64, PathBuf)>> {
        let path = self.out.as_ref().map(|(path, _)| path.clone()).unwrap_or_default();
        self.flush().map_err(Error::file(&path))?;
        Ok((self.count > 0).then_some((self.count, path)))
    }
}

/// A path with something behind its name.
fn with_end(path: &Path, end: &str) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(end);
    name.into()
}
