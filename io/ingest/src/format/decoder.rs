//! The entry point for all formats, which also tells a damaged file from a failure of its source.

use std::io::{Cursor, Read};
use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::datatypes::SchemaRef;
use stoa_columnstore::TableDef;
use stoa_files::decode::text_stream;
use stoa_files::{Cancel, Options};
use stoa_functions::internal::CastDialect;
use stoa_plan::pipeline::{RecordFormat, SourceKind};

use super::avro::{AvroReader, refuse_registry_properties};
use super::blocks::TextFile;
use super::csv::Csv;
use super::fields::Fields;
use super::input::{Input, unreadable};
use super::json::Json;
use super::mapping::Mapper;
use super::{FileInput, Locate, Messages, Misfit, RecordSink, parquet, text};
use crate::source::SourceAccess;
use crate::{Error, FormatSpec, Origin, Rejected, Result, SourceSpec};

/// The longest CSV header.
const HEADER_BYTES: u64 = 256 << 10;

enum Format {
    Csv(Box<Csv>),
    Json(Json),
    Parquet,
    Avro(Box<AvroReader>),
}

/// Decodes the files or messages of a pipeline.
pub struct Decoder {
    format: Format,
    fields: Fields,
    cancel: Cancel,
}

fn parquet_messages() -> Error {
    Error::Invalid("FORMAT PARQUET is not supported for Kafka pipelines".into())
}

impl Decoder {
    /// Checks the format and the fields, without any I/O.
    ///
    /// # Errors
    /// If a clause or a DEFAULT is invalid, or the schema registry is not allowed.
    pub fn new(
        spec: &FormatSpec,
        def: &TableDef,
        source: &SourceSpec,
        access: &SourceAccess,
        cancel: &Cancel,
    ) -> Result<Decoder> {
        Decoder::in_dialect(spec, CastDialect::default(), def, source, access, cancel)
    }

    pub(crate) fn in_dialect(
        spec: &FormatSpec,
        dialect: CastDialect,
        def: &TableDef,
        source: &SourceSpec,
        access: &SourceAccess,
        cancel: &Cancel,
    ) -> Result<Decoder> {
        let fields = Fields::new(spec, dialect, def)?;
        if !matches!(spec.format, RecordFormat::Avro { registry: Some(_), .. }) {
            refuse_registry_properties(source)?;
        }
        let format = match &spec.format {
            RecordFormat::Csv(options) => Format::Csv(Box::new(Csv::new(options, fields.targets.len())?)),
            RecordFormat::Json => Format::Json(Json::new(&fields)),
            RecordFormat::Parquet if source.kind == SourceKind::Kafka => return Err(parquet_messages()),
            RecordFormat::Parquet => Format::Parquet,
            RecordFormat::Avro { registry, schema } => {
                Format::Avro(Box::new(AvroReader::new(registry.as_deref(), schema.as_deref(), source, access, cancel)?))
            }
        };
        Ok(Decoder { format, fields, cancel: cancel.clone() })
    }

    /// The schema of the decoded batches: the type of each field's column, or text for a variable. All fields are nullable.
    #[must_use]
    pub fn schema(&self) -> &SchemaRef {
        &self.fields.schema
    }

    /// Passes the records of a file to the sink, in order. A file that cannot be decoded at all is rejected as a whole.
    ///
    /// # Errors
    /// If the source or the sink fails, or the file proves to be damaged after the sink has received a part of it.
    pub fn read_file(&self, input: FileInput, name: &str, threads: usize, sink: &mut dyn RecordSink) -> Result<()> {
        if input.size() == 0 {
            return Ok(());
        }
        let input = Input::new(input, name, &self.cancel);
        let mut sink = Guarded { sink, input: &input, is_used: false };
        let result = self.decode_file(&input, name, threads, &mut sink);
        input.check()?;
        match result {
            Err(Error::Record(rejected)) if !sink.is_used && matches!(rejected.origin, Origin::File { line: None, .. }) => {
                sink.reject(*rejected)
            }
            result => result,
        }
    }

    fn decode_file(&self, input: &Arc<Input>, name: &str, threads: usize, sink: &mut dyn RecordSink) -> Result<()> {
        let (fields, damaged) = (&self.fields, |error: std::io::Error| unreadable(name, &error));
        match &self.format {
            Format::Csv(csv) => {
                let (mut text, mut head) =
                    (text_stream(input.sequential(), &csv.options(&self.cancel)).map_err(damaged)?, vec![]);
                (&mut text).take(HEADER_BYTES).read_to_end(&mut head).map_err(damaged)?;
                let csv = csv.for_file(fields, &head).map_err(|reason| unreadable(name, &reason))?;
                TextFile::new(&csv, fields, name).read(Box::new(Cursor::new(head).chain(text)), threads, sink)
            }
            Format::Json(json) => {
                let options = Options { cancel: self.cancel.clone(), ..Options::default() };
                TextFile::new(json, fields, name).read(text_stream(input.sequential(), &options).map_err(damaged)?, threads, sink)
            }
            Format::Parquet => parquet::read(input.clone(), name, threads, Mapper { fields, sink }),
            Format::Avro(avro) => avro.read_file(&mut input.sequential(), name, Mapper { fields, sink }),
        }
    }

    /// Passes the records of messages to the sink, in order.
    ///
    /// # Errors
    /// If the sink or the schema registry fails.
    pub fn read_messages(&self, messages: &Messages, sink: &mut dyn RecordSink) -> Result<()> {
        let fields = &self.fields;
        match &self.format {
            Format::Csv(csv) => text::read_messages(&**csv, fields, csv.options(&self.cancel).encoding, messages, sink),
            Format::Json(json) => text::read_messages(json, fields, None, messages, sink),
            Format::Parquet => Err(parquet_messages()),
            Format::Avro(avro) => avro.read_messages(messages, Mapper { fields, sink }),
        }
    }
}

/// A sink that receives nothing once the source has failed.
struct Guarded<'a> {
    sink: &'a mut dyn RecordSink,
    input: &'a Input,
    is_used: bool,
}

impl RecordSink for Guarded<'_> {
    fn records(&mut self, fields: RecordBatch, misfits: Vec<Misfit>, locate: Locate<'_>) -> Result<()> {
        self.input.check()?;
        self.is_used = true;
        self.sink.records(fields, misfits, locate)
    }

    fn reject(&mut self, rejected: Rejected) -> Result<()> {
        self.input.check()?;
        self.is_used = true;
        self.sink.reject(rejected)
    }
}
