//! The entry point for all formats, which also tells a damaged file from a failure of its source.

use arrow::array::RecordBatch;
use arrow::datatypes::SchemaRef;
use stoa_columnstore::TableDef;
use stoa_exec::MemoryBudget;
use stoa_files::{Cancel, Options};
use stoa_functions::internal::CastDialect;
use stoa_plan::pipeline::{RecordFormat, SourceKind};

use super::avro::{AvroReader, refuse_registry_properties};
use super::blocks::TextFile;
use super::csv::Csv;
use super::fields::{Fields, IfAbsent};
use super::input::{Input, unreadable};
use super::json::Json;
use super::mapping::Mapper;
use super::memory::Memory;
use super::part::{OpenText, Part};
use super::{FileInput, Locate, Messages, Misfit, RecordSink, parquet, text};
use crate::internal::FileSlice;
use crate::position::{RecordPosition, Resume, Stop};
use crate::sequential::Sequential;
use crate::source::SourceAccess;
use crate::{Error, FileVersion, FormatSpec, Origin, Rejected, Result, SourceSpec};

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
        let fields = Fields::new(spec, CastDialect::default(), def, Memory::new(MemoryBudget::new(usize::MAX)))?;
        Decoder::of_fields(spec, &[], fields, source, access, cancel)
    }

    pub(crate) fn of_task(
        task: &crate::internal::Task,
        def: &TableDef,
        access: &SourceAccess,
        ctx: &stoa_exec::QueryContext,
    ) -> Result<Decoder> {
        let fields = Fields::new(&task.format, task.dialect, def, Memory::new(ctx.memory.clone()))?;
        Decoder::of_fields(&task.format, &task.root, fields, &task.source, access, &Cancel(ctx.cancel.flag().clone()))
    }

    /// Reports a missing member as a [`Misfit`] without a reason instead of rejecting its record, which may not need it.
    pub(crate) fn defer_missing_members(&mut self) {
        if !matches!(self.format, Format::Csv(_)) {
            let required = self.fields.targets.iter_mut().filter(|target| target.is_required());
            required.for_each(|target| target.if_absent = IfAbsent::Computed);
        }
    }

    pub(super) fn avro_mut(&mut self) -> Option<&mut AvroReader> {
        if let Format::Avro(avro) = &mut self.format { Some(avro) } else { None }
    }

    /// The most threads that may decode files at once.
    pub(crate) fn max_threads(ctx: &stoa_exec::QueryContext) -> usize {
        (ctx.memory.limit() / (32 << 20)).max(1)
    }

    /// The warnings about what was decoded so far.
    pub(crate) fn notices(&self) -> Vec<String> {
        self.fields.notices.texts()
    }

    pub(super) fn of_fields(
        spec: &FormatSpec,
        root: &[String],
        fields: Fields,
        source: &SourceSpec,
        access: &SourceAccess,
        cancel: &Cancel,
    ) -> Result<Decoder> {
        if !matches!(spec.format, RecordFormat::Avro { registry: Some(_), .. }) {
            refuse_registry_properties(source)?;
        }
        let format = match &spec.format {
            RecordFormat::Csv(options) => Format::Csv(Box::new(Csv::new(options, fields.targets.len())?)),
            RecordFormat::Json => Format::Json(Json::new(&fields, root)),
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
        let slice = FileSlice::whole(FileVersion { name: name.to_owned(), size: input.size(), version: String::new() });
        self.read_slice(input, &slice, threads, sink).map(drop)
    }

    /// As [`Decoder::read_file`], for a part of a file. `None`: it was rejected, or the file has no complete record yet.
    pub(crate) fn read_slice(
        &self,
        input: FileInput,
        slice: &FileSlice,
        threads: usize,
        sink: &mut dyn RecordSink,
    ) -> Result<Option<Stop>> {
        let input = Input::new(input, &slice.file.name, &self.cancel);
        let (file, mut sink): (FileInput, _) = (input.clone(), Guarded { sink, input: &input, is_used: false });
        let result = self.part(&file, slice, threads).and_then(|part| self.decode(&file, part, threads, &mut sink));
        input.check()?;
        match result {
            Err(Error::Record(rejected)) if !sink.is_used && matches!(rejected.origin, Origin::File { line: None, .. }) => {
                sink.reject(*rejected).map(|()| None)
            }
            // The header may be yet to come.
            Ok(_) if !slice.is_complete && !sink.is_used && slice.start.resume == Resume::default() => Ok(None),
            result => result,
        }
    }

    /// Finds the first record of a slice.
    fn part<'a>(&self, input: &FileInput, slice: &'a FileSlice, threads: usize) -> Result<Part<'a>> {
        let FileSlice { file, start, is_complete, .. } = slice;
        let after_prefix = |is_complete| {
            let prefix = Part {
                name: &file.name,
                from: RecordPosition::default(),
                size: start.prefix.bytes,
                is_complete,
                is_prefix: true,
            };
            self.decode(input, prefix, threads, &mut Discard).map(|stop| stop.map(|stop| stop.next))
        };
        let from = match start.resume {
            _ if start.prefix.bytes > 0 && matches!(self.format, Format::Parquet) => {
                return Err(unreadable(&file.name, &"data was appended after the Parquet footer"));
            }
            Resume::At(at) => at,
            Resume::AfterSkipped if let Some(at) = after_prefix(false)? => at,
            Resume::AfterSkipped | Resume::AfterLoaded => after_prefix(true)?.unwrap_or_default(),
        };
        Ok(Part { name: &file.name, from, size: file.size, is_complete: *is_complete, is_prefix: false })
    }

    /// `None` if the file can only be read when it is complete.
    fn decode(&self, input: &FileInput, part: Part<'_>, threads: usize, sink: &mut dyn RecordSink) -> Result<Option<Stop>> {
        let (fields, name) = (&*self.fields.for_file(part.name), part.name);
        let request = fields.memory.request();
        let _buffer = fields.memory.reserve(part.size.min(request) as usize)?;
        let open = |options| part.open_text(input, &options, request).map_err(|error| unreadable(name, &error));
        let after_records = |lines| Stop { bytes: part.size, next: RecordPosition { lines, ..RecordPosition::default() } };
        Ok(Some(match &self.format {
            _ if part.size == 0 => after_records(0),
            Format::Csv(csv) => {
                let Some(OpenText { head, text, storage }) = open(csv.options(&self.cancel))? else { return Ok(None) };
                // A skipped prefix may be too short to show the format of its file.
                let whole = Part { size: input.size(), ..part };
                let longer =
                    (!part.is_complete && part.is_prefix).then(|| whole.open_text(input, &csv.options(&self.cancel), request));
                let head = longer.and_then(|open| open.ok()?).map_or(head, |open| open.head);
                let detected = csv.for_file(fields, &head, part).map_err(|reason| unreadable(name, &reason))?;
                let Some(csv) = detected else { return Ok(None) };
                let text = csv.without_padding(fields, OpenText { head, text, storage }, part.is_complete);
                let next = TextFile::new(&csv, fields, part).read(text, threads, sink)?;
                part.stop(storage, RecordPosition { needs_header: csv.is_reordered(), ..next })
            }
            Format::Json(json) if json.has_root() && !part.is_complete => return Ok(None),
            Format::Json(json) => {
                let options = Options { cancel: self.cancel.clone(), ..Options::default() };
                let Some(OpenText { text, storage, .. }) = open(options)? else { return Ok(None) };
                part.stop(storage, TextFile::new(json, fields, part).read(text, threads, sink)?)
            }
            Format::Parquet | Format::Avro(_) if !part.is_complete => return Ok(None),
            Format::Parquet => parquet::read(input.clone(), name, threads, Mapper { fields, sink }).map(|()| after_records(0))?,
            Format::Avro(avro) => {
                let mut bytes = Sequential::new(input.clone(), 0..part.size).limited_to(request);
                after_records(avro.read_file(&mut bytes, name, part.from.lines, Mapper { fields, sink })?)
            }
        }))
    }

    /// Passes the records of messages to the sink, in order.
    ///
    /// # Errors
    /// If the sink or the schema registry fails.
    pub fn read_messages(&self, messages: &Messages, sink: &mut dyn RecordSink) -> Result<()> {
        self.read_records(messages, None, sink)
    }

    /// The same for records that may have been extracted from a file, whose folders then supply values.
    pub(crate) fn read_records(&self, messages: &Messages, file: Option<&str>, sink: &mut dyn RecordSink) -> Result<()> {
        let of_file = file.map(|name| self.fields.for_file(name));
        let fields = of_file.as_deref().unwrap_or(&self.fields);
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

/// A sink for records that were processed before.
struct Discard;

impl RecordSink for Discard {
    fn records(&mut self, _: RecordBatch, _: Vec<Misfit>, _: Locate<'_>) -> Result<()> {
        Ok(())
    }

    fn reject(&mut self, _: Rejected) -> Result<()> {
        Ok(())
    }
}
