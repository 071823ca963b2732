//! ENVELOPE DEBEZIUM. Events arrive as JSON text in both formats. Their rows pass through a second decoder, so they have its casts and
//! defaults.

use std::sync::Arc;

use arrow::array::{AsArray, BooleanArray, RecordBatch};
use arrow::datatypes::DataType as Arrow;
use stoa_json::Value;
use stoa_plan::pipeline::RecordFormat;

use super::event::{Change, Field, Mapping, Object};
use super::typed_json::Schema;
use super::{MessageDecoder, Setting, batch, offset_of};
use crate::format::{Decoder, Locate, Messages, Misfit, RecordSink, is_json};
use crate::internal::Task;
use crate::{FormatSpec, RejectKind, Rejected, Result};

/// Rows are decoded when their text reaches this size.
const PENDING_BYTES: usize = 512 << 10;

pub(super) struct Envelope {
    pub rows: Decoder,
    mapping: Mapping,
    /// Of events without the `schema` wrapper. Avro's values have been converted already.
    bare: Schema,
}

impl Envelope {
    pub fn new(task: &Task, key_slots: &[bool], setting: Setting<'_>) -> Result<Envelope> {
        let mut format = FormatSpec { format: RecordFormat::Json, implicit: true, ..task.format.clone() };
        // The second decoder matches fields by name, and variables may share theirs.
        for (at, variable) in format.fields.iter_mut().enumerate().filter(|(_, field)| field.column.is_none()) {
            variable.name = format!("{} {at}", variable.name);
        }
        let fields = format.fields.iter().zip(key_slots).map(|(spec, is_key)| {
            let column = spec.column.and_then(|ordinal| setting.0.columns.get(ordinal as usize));
            Field { spec: spec.clone(), ty: column.map_or(Arrow::Utf8View, |own| own.logical_type().to_arrow()), is_key: *is_key }
        });
        Ok(Envelope {
            mapping: Mapping { fields: fields.collect(), implicit: task.format.implicit },
            rows: MessageDecoder::new(task, format, &[], setting)?.decoder,
            bare: if task.format.format == RecordFormat::Json { Schema::Unknown } else { Schema::Plain },
        })
    }

    /// A sink for events. The records at the offsets `tombstones`, which ascend, are keys instead.
    pub fn opener<'a>(
        &'a self,
        file: Option<&'a str>,
        tombstones: &'a [i64],
        sink: &'a mut dyn RecordSink,
    ) -> impl RecordSink + 'a {
        Opener { envelope: self, file, tombstones, sink, schemas: Default::default(), rows: Messages::default(), changes: vec![] }
    }
}

struct Opener<'a> {
    envelope: &'a Envelope,
    file: Option<&'a str>,
    tombstones: &'a [i64],
    sink: &'a mut dyn RecordSink,
    /// The last schema of an event and of a key, with their text.
    schemas: [(String, Schema); 2],
    /// The pending rows. The offset of each is a position in `changes`.
    rows: Messages,
    /// With the row of their event.
    changes: Vec<(usize, Change)>,
}

impl Opener<'_> {
    fn open(&mut self, text: &str, is_key: bool) -> std::result::Result<[Option<Change>; 2], String> {
        // The decoder passes on the content of a record that is a string.
        if !is_json(text) {
            return Err("the record is not a JSON object".to_owned());
        }
        let record = Object::new(Value::of(text), &self.envelope.bare);
        let Some((schema, payload)) = record.as_wrapper() else { return self.envelope.mapping.changes(&record, is_key) };
        let last = &mut self.schemas[usize::from(is_key)];
        if last.0 != schema.text() {
            let parsed = serde_json::from_str(schema.text()).map_err(|error| format!("invalid schema: {error}"))?;
            *last = (schema.text().to_owned(), Schema::parse(&parsed));
        }
        self.envelope.mapping.changes(&Object::new(payload, &last.1), is_key)
    }

    fn push(&mut self, event: usize, mut change: Change) {
        let (start, json) = (self.rows.bytes.len(), std::mem::take(&mut change.json));
        self.rows.bytes.extend_from_slice(json.as_bytes());
        self.rows.entries.push((self.changes.len() as i64, start..start + json.len()));
        self.changes.push((event, change));
    }

    fn flush(&mut self, locate: Locate<'_>) -> Result<()> {
        if self.changes.is_empty() {
            return Ok(());
        }
        let (rows, changes) = (std::mem::take(&mut self.rows), std::mem::take(&mut self.changes));
        self.envelope.rows.read_records(&rows, self.file, &mut Marker { changes: &changes, locate, sink: self.sink })
    }
}

impl RecordSink for Opener<'_> {
    fn records(&mut self, events: RecordBatch, misfits: Vec<Misfit>, locate: Locate<'_>) -> Result<()> {
        let mut misfits = misfits.into_iter().peekable();
        for (row, text) in events.column(0).as_string_view().iter().enumerate() {
            let is_key = !self.tombstones.is_empty() && self.tombstones.binary_search(&offset_of(&locate(row)?.0)?).is_ok();
            let misfit = misfits.next_if(|misfit| misfit.row == row);
            match misfit.map_or_else(|| self.open(text.unwrap_or("null"), is_key), |misfit| Err(misfit.reason)) {
                Ok(changes) => changes.into_iter().flatten().for_each(|change| self.push(row, change)),
                Err(reason) => {
                    self.flush(locate)?;
                    let (origin, bytes) = locate(row)?;
                    self.reject(Rejected { origin, kind: RejectKind::Parser, column: None, reason, bytes })?;
                }
            }
            if self.rows.bytes.len() >= PENDING_BYTES {
                self.flush(locate)?;
            }
        }
        self.flush(locate)
    }

    fn reject(&mut self, mut rejected: Rejected) -> Result<()> {
        if offset_of(&rejected.origin).is_ok_and(|offset| self.tombstones.binary_search(&offset).is_ok()) {
            rejected.reason = format!("invalid key of a tombstone: {} (see ON TOMBSTONE IGNORE)", rejected.reason);
        }
        self.sink.reject(rejected)
    }
}

/// Marks the deletions among decoded rows, and traces the rows to their events.
struct Marker<'a> {
    changes: &'a [(usize, Change)],
    locate: Locate<'a>,
    sink: &'a mut dyn RecordSink,
}

impl RecordSink for Marker<'_> {
    fn records(&mut self, fields: RecordBatch, mut misfits: Vec<Misfit>, locate: Locate<'_>) -> Result<()> {
        let (all, locate_event) = (self.changes, self.locate);
        let position =
            |row| if fields.num_rows() == all.len() { Ok(row) } else { offset_of(&locate(row)?.0).map(|at| at as usize) };
        let changes = (0..fields.num_rows()).map(|row| Ok(&all[position(row)?])).collect::<Result<Vec<_>>>()?;
        for (row, (_, change)) in changes.iter().enumerate() {
            misfits.extend(change.misfits.iter().cloned().map(|(field, reason)| Misfit { row, field, reason }));
        }
        misfits.sort_by_key(|misfit| misfit.row);
        let mut columns = fields.columns().to_vec();
        columns.push(Arc::new(changes.iter().map(|(_, change)| Some(change.deletes)).collect::<BooleanArray>()));
        self.sink.records(batch(columns)?, misfits, &|row| locate_event(changes[row].0))
    }

    fn reject(&mut self, rejected: Rejected) -> Result<()> {
        let (origin, bytes) = (self.locate)(self.changes[offset_of(&rejected.origin)? as usize].0)?;
        self.sink.reject(Rejected { origin, bytes, ..rejected })
    }
}
