//! Collects consecutive records of one schema and decodes them into Arrow.

use std::collections::HashMap;
use std::sync::Arc;

use arrow::array::{AsArray, RecordBatch};
use arrow::datatypes::Schema;
use arrow::error::ArrowError;
use arrow_avro::reader::{Decoder, ReaderBuilder};
use arrow_avro::schema::{AvroSchema, Fingerprint, FingerprintAlgorithm, SchemaStore};
use stoa_files::decode::TypedColumn;

use super::datum::Datum;
use super::schema::{Kind, Type, record};
use super::unions::ROOT;
use super::{FRAME_BYTES, rejected};
use crate::format::mapping::Mapper;
use crate::format::{Messages, row_json};
use crate::{Error, Origin, Result};

const BATCH_ROWS: usize = 8192;
const BATCH_BYTES: usize = 8 << 20;
/// During a rollout, producers alternate between a few schemas.
const CACHED_DECODERS: usize = 8;

/// A record that [`super::datum::normalize`] has read.
pub(super) struct Record<'a> {
    pub schema: &'a Arc<Type>,
    pub datum: Datum,
    /// As in the source.
    pub bytes: &'a [u8],
    pub normalized: &'a [u8],
}

/// Where records come from. A position is the number of a record in the file, or the index of a message.
#[derive(Clone, Copy)]
pub(super) enum Source<'a> {
    File(&'a str),
    Messages(&'a Messages),
}

impl<'a> Source<'a> {
    pub fn origin(self, position: usize) -> Origin {
        match self {
            Source::File(name) => Origin::File { name: name.to_owned(), line: Some(position as u64) },
            Source::Messages(messages) => Origin::Message { partition: messages.partition, offset: messages.entries[position].0 },
        }
    }

    fn message(self, position: usize) -> Option<&'a [u8]> {
        match self {
            Source::File(_) => None,
            Source::Messages(messages) => Some(&messages.bytes[messages.entries[position].1.clone()]),
        }
    }
}

pub(super) struct Batcher<'a> {
    pub source: Source<'a>,
    mapper: Mapper<'a>,
    /// The last one belongs to the pending records.
    decoders: Vec<(Arc<Type>, Decoder)>,
    /// The pending records, each framed with schema id 0.
    frames: Vec<u8>,
    positions: Vec<usize>,
    decoded_bytes: usize,
}

impl<'a> Batcher<'a> {
    pub fn new(source: Source<'a>, mapper: Mapper<'a>) -> Batcher<'a> {
        Batcher { source, mapper, decoders: Vec::new(), frames: Vec::new(), positions: Vec::new(), decoded_bytes: 0 }
    }

    pub fn push(&mut self, position: usize, record: Record<'_>) -> Result<()> {
        if let Some(defect) = record.datum.defect {
            return self.reject(position, defect, record.bytes);
        }
        if self.decoders.last().is_none_or(|(schema, _)| !Arc::ptr_eq(schema, record.schema)) {
            self.flush()?;
            self.select(record.schema)?;
        }
        self.frames.extend_from_slice(&[0; FRAME_BYTES]);
        self.frames.extend_from_slice(record.normalized);
        self.positions.push(position);
        self.decoded_bytes += record.datum.decoded_bytes;
        let limit = BATCH_BYTES.min(self.mapper.fields.memory.max_record / 16);
        if self.positions.len() == BATCH_ROWS || self.decoded_bytes >= limit { self.flush() } else { Ok(()) }
    }

    /// Rejects a record after delivering those before it.
    pub fn reject(&mut self, position: usize, reason: String, bytes: &[u8]) -> Result<()> {
        self.flush()?;
        self.mapper.sink.reject(rejected(self.source.origin(position), reason, self.source.message(position).unwrap_or(bytes)))
    }

    pub fn flush(&mut self) -> Result<()> {
        let (Some((schema, decoder)), Some(&first)) = (self.decoders.last_mut(), self.positions.first()) else { return Ok(()) };
        let (source, positions) = (self.source, &self.positions);
        let _reserved = self.mapper.fields.memory.reserve(self.frames.len() + self.decoded_bytes)?;
        let batch = decode(schema, decoder, &self.frames, positions.len())
            .map_err(|error| Error::Invalid(format!("cannot decode the Avro records from {}: {error}", source.origin(first))))?;
        let columns: Vec<_> = batch.schema_ref().fields().iter().cloned().map(TypedColumn::new).collect();
        self.mapper.map(&columns, &batch, &|row: usize| {
            let bytes = source.message(positions[row]).map_or_else(|| row_json(&batch, row), <[u8]>::to_vec);
            Ok((source.origin(positions[row]), bytes))
        })?;
        self.frames.clear();
        self.positions.clear();
        self.decoded_bytes = 0;
        Ok(())
    }

    fn select(&mut self, schema: &Arc<Type>) -> Result<()> {
        let decoder = match self.decoders.iter().position(|(cached, _)| Arc::ptr_eq(cached, schema)) {
            Some(index) => self.decoders.remove(index).1,
            None => decoder(schema).map_err(|error| Error::Invalid(format!("the Avro schema is not supported: {error}")))?,
        };
        if self.decoders.len() == CACHED_DECODERS {
            self.decoders.remove(0);
        }
        self.decoders.push((Arc::clone(schema), decoder));
        Ok(())
    }
}

/// The library decodes only records, so each value becomes the one field of a record, which does not change its encoding.
fn decoder(schema: &Type) -> std::result::Result<Decoder, ArrowError> {
    let mut store = SchemaStore::new_with_type(FingerprintAlgorithm::Id);
    store.set(Fingerprint::Id(0), AvroSchema::new(record([("%", schema.normalized())]).to_string()))?;
    ReaderBuilder::new().with_batch_size(BATCH_ROWS).with_writer_schema_store(store).build_decoder()
}

fn decode(schema: &Type, decoder: &mut Decoder, frames: &[u8], rows: usize) -> std::result::Result<RecordBatch, ArrowError> {
    let consumed = decoder.decode(frames)?;
    let batch = decoder.flush()?.filter(|batch| consumed == frames.len() && batch.num_rows() == rows);
    let batch = batch.ok_or_else(|| ArrowError::ParseError("the decoder did not return every record".to_owned()))?;
    if let (Kind::Record(_), Some(fields)) = (&schema.kind, batch.column(0).as_struct_opt()) {
        return Ok(RecordBatch::from(fields));
    }
    let root = Schema::new_with_metadata(batch.schema().fields().clone(), HashMap::from([(ROOT.to_owned(), String::new())]));
    batch.with_schema(Arc::new(root))
}
