//! Results as text or Arrow, in the formats of `stoa sql --format`.

pub(crate) mod stdout;
mod table;
mod vertical;

use std::io::{self, Write};
use std::sync::Arc;

use arrow::array::{ArrayRef, RecordBatch, StringViewArray};
use arrow::datatypes::SchemaRef;
use comfy_table::{Cell, CellAlignment, Table, presets};
use stoa_error::count;
use stoa_files::{Options, RowWriter};

use crate::args::Format;
use crate::engine::Outcome;
use crate::statements::Kind;

/// Writes the results of statements, rows as they come; a table is shown when it is complete. Messages for people are not part of the data,
/// and left to the caller.
pub(crate) struct Printer {
    format: Format,
    /// Whether rows have a line per column, whatever the format.
    is_vertical: bool,
    /// The rows of a statement, to which more may come.
    open: Option<Open>,
}

/// A result of which a part is written.
enum Open {
    Table(Box<table::Filling>),
    Vertical(vertical::Listing),
    File(Box<RowWriter>),
    /// How many rows came.
    Count(usize),
}

impl Printer {
    /// Nothing is written yet.
    pub fn new(format: Format) -> Printer {
        Printer { format, is_vertical: false, open: None }
    }

    /// A printer for a part of a script.
    pub fn of_part(format: Format, kind: Kind) -> Printer {
        match kind {
            Kind::Vertical => Printer { is_vertical: true, ..Printer::new(Format::Table) },
            Kind::Plain | Kind::Help => Printer::new(format),
        }
    }

    /// Writes an outcome.
    ///
    /// # Errors
    /// If the output cannot be written, or a value cannot be shown.
    pub fn outcome(&mut self, out: &mut dyn Write, outcome: &Outcome) -> io::Result<()> {
        match outcome {
            Outcome::Rows { schema, batches } => {
                self.finish(out)?;
                self.open = Some(if self.is_vertical {
                    Open::Vertical(vertical::Listing::new(schema))
                } else {
                    begin(out, self.format, schema)?
                });
                self.more(out, batches)
            }
            Outcome::More(batches) if batches.is_empty() => self.finish(out),
            Outcome::More(batches) => self.more(out, batches),
            Outcome::Plan(text) if self.format == Format::Table => {
                self.finish(out)?;
                writeln!(out, "{}", text.trim_end())
            }
            Outcome::Plan(text) => {
                self.finish(out)?;
                let lines: ArrayRef = Arc::new(StringViewArray::from_iter_values(text.lines()));
                let batch = RecordBatch::try_from_iter([("plan", lines)]).map_err(io::Error::other)?;
                write(out, self.format, &batch.schema(), &[batch])
            }
            Outcome::Done(_) => self.finish(out),
        }
    }

    fn more(&mut self, out: &mut dyn Write, batches: &[RecordBatch]) -> io::Result<()> {
        self.open.as_mut().map_or(Ok(()), |open| batches.iter().try_for_each(|batch| rows(out, open, batch)))
    }

    /// Ends a result whose statement failed. What is written of it stays well-formed; a table is shown only when it is complete.
    ///
    /// # Errors
    /// As [`Printer::outcome`].
    pub fn abort(&mut self, out: &mut dyn Write) -> io::Result<()> {
        match self.open.take() {
            None | Some(Open::Table(_) | Open::Vertical(_) | Open::Count(_)) => Ok(()),
            Some(open) => end(out, open),
        }
    }

    /// No more rows will come.
    ///
    /// # Errors
    /// As [`Printer::outcome`].
    pub fn finish(&mut self, out: &mut dyn Write) -> io::Result<()> {
        self.open.take().map_or(Ok(()), |open| end(out, open))
    }
}

/// Writes a result.
///
/// # Errors
/// If the output cannot be written, or a value cannot be shown.
pub fn write(out: &mut dyn Write, format: Format, schema: &SchemaRef, batches: &[RecordBatch]) -> io::Result<()> {
    let mut open = begin(out, format, schema)?;
    batches.iter().try_for_each(|batch| rows(out, &mut open, batch))?;
    end(out, open)
}

fn begin(out: &mut dyn Write, format: Format, schema: &SchemaRef) -> io::Result<Open> {
    let format = match format {
        Format::Table => return Ok(Open::Table(Box::new(table::Filling::new(schema)))),
        Format::None => return Ok(Open::Count(0)),
        Format::Csv => stoa_files::Format::Csv,
        Format::Tsv => stoa_files::Format::Tsv,
        Format::Json => stoa_files::Format::Json,
        Format::Arrow => stoa_files::Format::Arrow,
    };
    Ok(Open::File(Box::new(RowWriter::begin(out, format, &Options::default(), schema)?)))
}

fn rows(out: &mut dyn Write, open: &mut Open, batch: &RecordBatch) -> io::Result<()> {
    match open {
        Open::Table(table) => table.rows(batch),
        Open::Vertical(listing) => listing.write(out, batch),
        Open::File(writer) => writer.rows(out, batch),
        Open::Count(rows) => {
            *rows += batch.num_rows();
            Ok(())
        }
    }
}

fn end(out: &mut dyn Write, open: Open) -> io::Result<()> {
    match open {
        Open::Table(table) => table.show(out),
        Open::File(writer) => writer.end(out),
        Open::Vertical(vertical::Listing { rows, .. }) | Open::Count(rows) => writeln!(out, "{}", count(rows, "row")),
    }
}

/// A framed table for people.
pub(crate) fn text_table<'a>(header: impl IntoIterator<Item = &'a str>) -> Table {
    let mut table = Table::new();
    table.load_style(presets::UTF8_FULL_CONDENSED);
    table.set_header(header);
    table
}

/// The terminal columns that the longest line of a text takes, measured as in tables.
pub(crate) fn width(text: &str) -> u16 {
    text_table([text]).column_max_content_widths().first().copied().unwrap_or(0)
}

/// A cell of a number.
pub(crate) fn right(text: impl ToString) -> Cell {
    Cell::new(text).set_alignment(CellAlignment::Right)
}
