//! Decodes the records of a change stream, around the [`Decoder`] of its format.
//!
//! ```text
//! values ─▶ decoder ─▶ envelope ─▶ keys, attributes and tombstones ─▶ transform
//! ```
//!
//! A pipeline has only the stages that it uses.

mod attributes;
mod debezium;
mod event;
mod join;
mod keys;
mod typed_json;

use arrow::array::{ArrayRef, RecordBatch};
use stoa_columnstore::TableDef;
use stoa_exec::QueryContext;
use stoa_plan::pipeline::RecordFormat;

use crate::format::{Decoder, FileInput, Locate, Messages, RecordSink};
use crate::internal::{Attributes, FileSlice, MessageAttributes, StreamSpec, Task};
use crate::position::Stop;
use crate::source::SourceAccess;
use crate::{Error, FieldSpec, FormatSpec, Origin, Result};
use debezium::Envelope;
pub(crate) use event::is_metadata;
use join::Join;
use keys::Keys;

/// The decoder of values or of keys.
struct MessageDecoder {
    decoder: Decoder,
    is_json: bool,
}

impl MessageDecoder {
    fn new(task: &Task, format: FormatSpec, root: &[String], (def, access, ctx): Setting<'_>) -> Result<MessageDecoder> {
        let has_registry = |spec: &FormatSpec| matches!(spec.format, RecordFormat::Avro { registry: Some(_), .. });
        let (mut source, is_json) = (task.source.clone(), format.format == RecordFormat::Json);
        // These properties are for another decoder of the pipeline.
        if !has_registry(&format) && task.stream.key.iter().chain([&task.format]).any(has_registry) {
            for properties in [&mut source.config, &mut source.credentials] {
                properties.0.retain(|name, _| !name.starts_with("schema.registry."));
            }
        }
        let (stream, transform, slices) = Default::default();
        let own = Task { source, format, root: root.to_vec(), stream, transform, slices, ..*task };
        Ok(MessageDecoder { decoder: Decoder::of_task(&own, def, access, ctx)?, is_json })
    }

    fn read(&self, messages: &Messages, sink: &mut dyn RecordSink) -> Result<()> {
        let Messages { partition, bytes, entries } = messages;
        if !self.is_json || entries.iter().all(|(_, range)| frame_bytes(&bytes[range.clone()]) == 0) {
            return self.decoder.read_messages(messages, sink);
        }
        let entries =
            entries.iter().map(|(offset, range)| (*offset, range.start + frame_bytes(&bytes[range.clone()])..range.end));
        self.decoder.read_messages(&Messages { partition: *partition, bytes: bytes.clone(), entries: entries.collect() }, sink)
    }
}

/// The length of a schema registry's id or GUID before a JSON object or array. No JSON text starts with these bytes.
fn frame_bytes(message: &[u8]) -> usize {
    let length = match message.first() {
        Some(0) => 5,
        Some(1) => 17,
        _ => return 0,
    };
    if matches!(message.get(length), Some(b'{' | b'[')) { length } else { 0 }
}

type Setting<'a> = (&'a TableDef, &'a SourceAccess, &'a QueryContext);

/// Yields the fields of a record, those of its key, its attributes and, with [`StreamSpec::marks_deletions`], whether it deletes.
pub(crate) struct StreamDecoder {
    spec: StreamSpec,
    /// With an envelope, its only field is the whole event.
    values: MessageDecoder,
    envelope: Option<Envelope>,
    keys: Option<MessageDecoder>,
}

impl StreamDecoder {
    /// `key_slots` says for each field whether the primary key depends on it.
    pub fn new(task: &Task, def: &TableDef, key_slots: &[bool], access: &SourceAccess, ctx: &QueryContext) -> Result<Self> {
        let (spec, mut format, setting) = (task.stream.clone(), task.format.clone(), (def, access, ctx));
        let envelope = spec.is_debezium.then(|| Envelope::new(task, key_slots, setting)).transpose()?;
        if spec.is_debezium {
            format.fields = vec![FieldSpec { name: "@event".to_owned(), column: None, path: vec![], default: None }];
            format.implicit = false;
        }
        let mut values = MessageDecoder::new(task, format, &task.root, setting)?;
        if spec.is_debezium {
            values.decoder.read_avro_as_json();
        } else if spec.delete_when.is_some() {
            values.decoder.defer_missing_members();
        }
        let keys = spec.key.clone().map(|format| MessageDecoder::new(task, format, &[], setting)).transpose()?;
        Ok(StreamDecoder { spec, values, envelope, keys })
    }

    pub fn notices(&self) -> Vec<String> {
        self.envelope.as_ref().map_or(&self.values.decoder, |envelope| &envelope.rows).notices()
    }

    pub fn wants_attributes(&self) -> bool {
        self.spec.tombstones_delete || self.keys.is_some() || !self.spec.attributes.is_empty()
    }

    /// As [`Decoder::read_slice`].
    pub fn read_slice(
        &self,
        input: FileInput,
        slice: &FileSlice,
        threads: usize,
        sink: &mut dyn RecordSink,
    ) -> Result<Option<Stop>> {
        match &self.envelope {
            Some(envelope) => {
                self.values.decoder.read_slice(input, slice, threads, &mut envelope.opener(Some(&slice.file.name), &[], sink))
            }
            None => self.values.decoder.read_slice(input, slice, threads, sink),
        }
    }

    /// As [`Decoder::read_messages`].
    pub fn read_messages(&self, messages: &Messages, attributes: &Attributes, sink: &mut dyn RecordSink) -> Result<()> {
        if !self.wants_attributes() || (self.spec.is_debezium && self.spec.attributes.is_empty()) {
            return self.read_values(messages, attributes, sink);
        }
        let keys = self.keys.as_ref().map(|decoder| Keys::decode(decoder, messages.partition, attributes)).transpose()?;
        let mut join = Join::new(&self.spec, messages.partition, attributes, keys, sink);
        self.read_values(messages, attributes, &mut join)?;
        join.finish(self.values.decoder.schema())
    }

    fn read_values(&self, messages: &Messages, attributes: &Attributes, sink: &mut dyn RecordSink) -> Result<()> {
        let Some(envelope) = &self.envelope else { return self.values.read(messages, sink) };
        let mut keys =
            key_messages(messages.partition, attributes, |message| message.is_tombstone && self.spec.tombstones_delete);
        if keys.entries.is_empty() {
            return self.values.read(messages, &mut envelope.opener(None, &[], sink));
        }
        // The key of a tombstone takes the place of its value.
        let (tombstones, start) = (Vec::from_iter(keys.entries.iter().map(|(offset, _)| *offset)), keys.bytes.len());
        keys.bytes.extend_from_slice(&messages.bytes);
        keys.entries.extend(messages.entries.iter().map(|(offset, range)| (*offset, start + range.start..start + range.end)));
        keys.entries.sort_by_key(|(offset, _)| *offset);
        self.values.read(&keys, &mut envelope.opener(None, &tombstones, sink))
    }
}

/// The keys of some messages, as if they were their values.
fn key_messages(partition: i32, attributes: &Attributes, is_wanted: impl Fn(&MessageAttributes) -> bool) -> Messages {
    let mut keys = Messages { partition, ..Messages::default() };
    for message in attributes.messages.iter().filter(|message| is_wanted(message)) {
        if let Some(key) = message.key.clone() {
            keys.entries.push((message.offset, keys.bytes.len()..keys.bytes.len() + key.len()));
            keys.bytes.extend_from_slice(&attributes.bytes[key]);
        }
    }
    keys
}

fn unknown_message() -> Error {
    Error::Invalid("internal error: a record belongs to no message".into())
}

fn offset_of(origin: &Origin) -> Result<i64> {
    if let Origin::Message { offset, .. } = origin { Ok(*offset) } else { Err(unknown_message()) }
}

/// The position of a message among the attributes.
fn position_of(attributes: &Attributes, origin: &Origin) -> Result<usize> {
    attributes.messages.binary_search_by_key(&offset_of(origin)?, |message| message.offset).map_err(|_| unknown_message())
}

/// The same for each of some rows. Locating a row may copy its whole message, so a long run of one message is found by galloping.
fn positions(attributes: &Attributes, rows: usize, locate: Locate<'_>) -> Result<Vec<usize>> {
    let (mut found, mut step) = (Vec::with_capacity(rows), 1);
    while found.len() < rows {
        let end = rows.min(found.len() + step);
        let position = position_of(attributes, &locate(end - 1)?.0)?;
        let continues = found.last() == Some(&position);
        if continues || step == 1 {
            found.resize(end, position);
        }
        step = if continues { 2 * step } else { 1 };
    }
    Ok(found)
}

/// Columns that are matched by position.
fn batch(columns: Vec<ArrayRef>) -> Result<RecordBatch> {
    let named = columns.into_iter().map(|values| ("", values, true));
    Ok(RecordBatch::try_from_iter_with_nullable(named).map_err(stoa_exec::Error::from)?)
}
