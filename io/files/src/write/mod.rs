//! Rows as text, Arrow IPC or Parquet.

mod copy;
mod deferred;
mod delimited;
mod json;
mod parquet;
mod target;
mod texts;

use std::io::{self, Write};
use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, RecordBatch, RecordBatchOptions};
use arrow::datatypes::SchemaRef;
use arrow::error::ArrowError;
use arrow::ipc::writer::StreamWriter;

use self::delimited::Delimited;
use self::parquet::ParquetWriter;
use crate::{Compression, Format, Options};

pub use self::copy::CopyWriter;
pub use self::target::{OutputFile, output_format};
pub use self::texts::Texts;

/// Bytes of text that are written at once.
const BUFFER: usize = 64 * 1024;

/// Writes rows as they come.
pub struct RowWriter {
    open: Open,
}

enum Open {
    Delimited(Delimited),
    /// `first`: no row is written yet; none: the objects are lines.
    Json {
        first: Option<bool>,
    },
    Arrow(Box<StreamWriter<Vec<u8>>>),
    Parquet(Box<ParquetWriter>),
}

impl RowWriter {
    /// Begins an output with the names of the columns, where the format has them.
    ///
    /// # Errors
    /// If it cannot be written, or a type is none of the format.
    pub fn begin(out: &mut dyn Write, format: Format, options: &Options, schema: &SchemaRef) -> io::Result<RowWriter> {
        let open = match format {
            Format::Csv | Format::Tsv => {
                let delimited = Delimited::new(format, options);
                delimited.header(out, schema)?;
                Open::Delimited(delimited)
            }
            Format::Json => {
                out.write_all(b"[")?;
                Open::Json { first: Some(true) }
            }
            Format::JsonLines => Open::Json { first: None },
            Format::Arrow => {
                let mut writer = StreamWriter::try_new(Vec::new(), schema).map_err(io::Error::other)?;
                hand_on(out, writer.get_mut())?;
                Open::Arrow(Box::new(writer))
            }
            Format::Parquet => {
                let compression = options.compression.unwrap_or(Compression::Zstd);
                Open::Parquet(Box::new(ParquetWriter::new(schema, compression).map_err(io::Error::other)?))
            }
        };
        Ok(RowWriter { open })
    }

    /// The same for an output that is a whole file, so that its last line needs no line break.
    #[must_use]
    pub fn for_file(mut self) -> RowWriter {
        if let Open::Delimited(delimited) = &mut self.open {
            delimited.null_rows = Some(0);
        }
        self
    }

    /// Writes rows.
    ///
    /// # Errors
    /// If they cannot be written, or a value has no form.
    pub fn rows(&mut self, out: &mut dyn Write, batch: &RecordBatch) -> io::Result<()> {
        if matches!(self.open, Open::Arrow(_) | Open::Parquet(_)) {
            crate::check_times_of_day(batch).map_err(io::Error::other)?;
        }
        match &mut self.open {
            Open::Delimited(delimited) => delimited.rows(out, batch),
            Open::Json { first } => json::rows(out, batch, first.as_mut()),
            Open::Arrow(writer) => {
                writer.write(&with_own_strings(batch)?).map_err(io::Error::other)?;
                hand_on(out, writer.get_mut())
            }
            Open::Parquet(writer) => {
                writer.write(batch).map_err(io::Error::other)?;
                out.write_all(&writer.take_written())
            }
        }
    }

    /// Bytes that are not written yet, since a part of the file is written as a whole.
    pub(crate) fn pending(&self) -> u64 {
        match &self.open {
            Open::Parquet(writer) => writer.pending() as u64,
            Open::Delimited(_) | Open::Json { .. } | Open::Arrow(_) => 0,
        }
    }

    /// The memory that [`RowWriter::flush`] frees.
    pub(crate) fn buffered_bytes(&self) -> usize {
        if let Open::Parquet(writer) = &self.open { writer.buffered_bytes() } else { 0 }
    }

    /// Writes the current row group of a Parquet file.
    pub(crate) fn flush(&mut self, out: &mut dyn Write) -> io::Result<()> {
        let Open::Parquet(writer) = &mut self.open else { return Ok(()) };
        writer.end_group().map_err(io::Error::other)?;
        out.write_all(&writer.take_written())
    }

    /// Ends the output.
    ///
    /// # Errors
    /// If it cannot be written.
    pub fn end(self, out: &mut dyn Write) -> io::Result<()> {
        match self.open {
            Open::Delimited(_) | Open::Json { first: None } => Ok(()),
            Open::Json { .. } => out.write_all(json::END),
            Open::Arrow(mut writer) => {
                writer.finish().map_err(io::Error::other)?;
                hand_on(out, writer.get_mut())
            }
            Open::Parquet(writer) => out.write_all(&writer.finish().map_err(io::Error::other)?),
        }
    }
}

/// The batch with strings that have buffers of their own: Arrow IPC writes whole buffers, which views may share with many other batches.
fn with_own_strings(batch: &RecordBatch) -> io::Result<RecordBatch> {
    let own = |column: &ArrayRef| column.as_string_view_opt().map_or_else(|| column.clone(), |texts| Arc::new(texts.gc()) as _);
    let columns = batch.columns().iter().map(|column| stoa_nested::map_leaves(column, &|leaf| Ok::<_, ArrowError>(own(leaf))));
    let options = RecordBatchOptions::new().with_row_count(Some(batch.num_rows()));
    RecordBatch::try_new_with_options(batch.schema(), columns.collect::<Result<_, _>>().map_err(io::Error::other)?, &options)
        .map_err(io::Error::other)
}

/// Hands on what a writer has written.
fn hand_on(out: &mut dyn Write, written: &mut Vec<u8>) -> io::Result<()> {
    out.write_all(written)?;
    written.clear();
    Ok(())
}

#[cfg(test)]
mod tests {
    use arrow::array::StringViewArray;

    use super::*;

    #[test]
    fn arrow_has_only_the_strings_of_its_rows() {
        let texts = StringViewArray::from_iter_values((0..10_000).map(|n| format!("a text that is too long for a view: {n}")));
        let batch = RecordBatch::try_from_iter([("text", Arc::new(texts) as ArrayRef)]).unwrap();
        let mut out = vec![];
        let mut writer = RowWriter::begin(&mut out, Format::Arrow, &Options::default(), &batch.schema()).unwrap();
        writer.rows(&mut out, &batch.slice(5, 10)).unwrap();
        assert!(out.len() < 4096, "{}", out.len());
    }
}
