//! Rows as text, Arrow IPC or Parquet.

mod copy;
mod delimited;
mod json;
mod parquet_types;
mod target;

use std::io::{self, Write};
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, RecordBatch, RecordBatchOptions, StringViewArray};
use arrow::datatypes::{DataType, SchemaRef};
use arrow::ipc::writer::StreamWriter;
use arrow::util::display::{ArrayFormatter, FormatOptions};
use parquet::arrow::ArrowWriter;
use parquet::arrow::arrow_writer::ArrowWriterOptions;
use parquet::basic::{Compression as Codec, GzipLevel, ZstdLevel};
use parquet::file::properties::WriterProperties;

use self::delimited::Delimited;
use self::parquet_types::storable;
use crate::parquet::logical_types;
use crate::{Compression, Format, Options, printable};

pub use self::copy::CopyWriter;
pub use self::target::{OutputFile, output_format};

/// How values look in every textual format.
const FORMAT: FormatOptions<'static> = FormatOptions::new().with_timestamp_format(Some("%Y-%m-%d %H:%M:%S%.f"));
/// Rows of a row group of Parquet, and bytes after which it ends sooner.
const GROUP_ROWS: usize = 1 << 20;
const GROUP_BYTES: usize = 128 << 20;

/// The values of a batch as texts.
pub struct Texts<'a> {
    batch: &'a RecordBatch,
    columns: Vec<ColumnTexts<'a>>,
}

enum ColumnTexts<'a> {
    Formatter(ArrayFormatter<'a>),
    Strings(StringViewArray),
}

impl<'a> Texts<'a> {
    /// The texts of a batch.
    ///
    /// # Errors
    /// If a type has no text.
    pub fn new(batch: &'a RecordBatch) -> io::Result<Texts<'a>> {
        let printed = printable(batch).map_err(io::Error::other)?;
        let columns = batch.columns().iter().zip(printed.columns()).map(|(column, printed)| match printed.as_string_view_opt() {
            Some(strings) => Ok(ColumnTexts::Strings(strings.clone())),
            None => ArrayFormatter::try_new(column.as_ref(), &FORMAT).map(ColumnTexts::Formatter),
        });
        Ok(Texts { batch, columns: columns.collect::<Result<_, _>>().map_err(io::Error::other)? })
    }

    /// Writes a value behind what `out` has; false if it is NULL.
    ///
    /// # Errors
    /// If it has no text.
    pub fn write(&self, row: usize, column: usize, out: &mut String) -> io::Result<bool> {
        let array = self.batch.column(column);
        if array.is_null(row) || *array.data_type() == DataType::Null {
            return Ok(false);
        }
        let formatter = match &self.columns[column] {
            ColumnTexts::Formatter(formatter) => formatter,
            ColumnTexts::Strings(strings) => {
                out.push_str(strings.value(row));
                return Ok(true);
            }
        };
        // Only dates and timestamps reach further than what can be written.
        formatter.value(row).write(out).map_err(|_| {
            let name = self.batch.schema_ref().field(column).name().clone();
            io::Error::other(format!("column '{name}' has a date out of range: the limit is 262,142 years from year 0"))
        })?;
        Ok(true)
    }
}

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
    Parquet(Box<ArrowWriter<Vec<u8>>>),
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
                let schema = storable(&RecordBatch::new_empty(schema.clone())).map_err(io::Error::other)?.schema();
                let properties = WriterProperties::builder()
                    .set_compression(codec(options.compression))
                    .set_max_row_group_row_count(Some(GROUP_ROWS))
                    .build();
                let declared = logical_types::from_arrow(&schema).map_err(io::Error::other)?;
                let options = ArrowWriterOptions::new().with_properties(properties).with_parquet_schema(declared);
                Open::Parquet(Box::new(ArrowWriter::try_new_with_options(Vec::new(), schema, options).map_err(io::Error::other)?))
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
                writer.write(&storable(batch).map_err(io::Error::other)?).map_err(io::Error::other)?;
                if writer.in_progress_size() >= GROUP_BYTES {
                    writer.flush().map_err(io::Error::other)?;
                }
                hand_on(out, writer.inner_mut())
            }
        }
    }

    /// Bytes that are not written yet, since a part of the file is written as a whole.
    pub(crate) fn pending(&self) -> u64 {
        match &self.open {
            Open::Parquet(writer) => writer.in_progress_size() as u64,
            Open::Delimited(_) | Open::Json { .. } | Open::Arrow(_) => 0,
        }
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
            Open::Parquet(writer) => out.write_all(&writer.into_inner().map_err(io::Error::other)?),
        }
    }
}

/// The batch with strings that have buffers of their own: Arrow IPC writes whole buffers, which views may share with many other batches.
fn with_own_strings(batch: &RecordBatch) -> io::Result<RecordBatch> {
    let own = |column: &ArrayRef| column.as_string_view_opt().map_or_else(|| column.clone(), |texts| Arc::new(texts.gc()) as _);
    let options = RecordBatchOptions::new().with_row_count(Some(batch.num_rows()));
    RecordBatch::try_new_with_options(batch.schema(), batch.columns().iter().map(own).collect(), &options)
        .map_err(io::Error::other)
}

/// How columns of Parquet are compressed.
fn codec(compression: Option<Compression>) -> Codec {
    match compression {
        None | Some(Compression::Zstd) => Codec::ZSTD(ZstdLevel::default()),
        Some(Compression::None) => Codec::UNCOMPRESSED,
        Some(Compression::Gzip) => Codec::GZIP(GzipLevel::default()),
        Some(Compression::Snappy) => Codec::SNAPPY,
    }
}

/// Hands on what a writer has written.
fn hand_on(out: &mut dyn Write, written: &mut Vec<u8>) -> io::Result<()> {
    out.write_all(written)?;
    written.clear();
    Ok(())
}

#[cfg(test)]
mod tests {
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
