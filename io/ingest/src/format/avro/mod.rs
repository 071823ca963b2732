//! Avro: object containers, values in the Confluent framing, and plain values with a given schema.
//!
//! Each record is decoded with the schema that wrote it. The mapper receives one column for each top-level field, and a new batch whenever
//! the schema changes, so records keep their order.

mod batch;
mod container;
mod datum;
mod input;
mod json;
mod projection;
mod registry;
mod schema;
pub(super) mod unions;
pub(crate) mod value;

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::io::Read;
use std::sync::Arc;

use stoa_files::Cancel;

use super::mapping::Mapper;
use super::{Decoder, Messages};
use crate::source::SourceAccess;
use crate::{Error, Origin, RejectKind, Rejected, Result, SourceSpec};
use batch::{Batcher, Record, Source};
use container::Containers;
use datum::Malformed;
use input::Input;
use projection::Projection;
use registry::{Lookup, Registry, SchemaId};
use schema::Type;

pub(super) use registry::refuse_registry_properties;

/// The Confluent framing: a zero byte and a big-endian schema id.
const FRAME_BYTES: usize = 5;

/// The projected schemas of one file or one chunk of messages.
struct Lookups<'a> {
    projection: Projection<'a>,
    known: HashMap<SchemaId, Lookup>,
}

/// Where the schema of a value outside a container comes from.
enum Schemas {
    Inline(Arc<Type>),
    Registry(Box<Registry>),
}

impl Schemas {
    /// Consumes the framing of a value and returns its schema id, or 0 if there is no framing.
    fn id(&self, input: &mut &[u8]) -> std::result::Result<SchemaId, Malformed> {
        match (self, input.first()) {
            (Schemas::Inline(_), _) => Ok(SchemaId::Number(0)),
            (_, Some(1)) => datum::take(input, 1).and_then(|_| datum::uuid(input)).map(SchemaId::Guid),
            _ => match *datum::take(input, FRAME_BYTES)? {
                [0, a, b, c, d] => Ok(SchemaId::Number(u32::from_be_bytes([a, b, c, d]))),
                _ => Err(Malformed::Invalid("the magic byte of the schema registry framing is missing")),
            },
        }
    }

    fn get<'a>(&self, id: SchemaId, Lookups { projection, known }: &'a mut Lookups<'_>) -> Result<&'a Lookup> {
        Ok(match (known.entry(id), self) {
            (Entry::Occupied(entry), _) => entry.into_mut(),
            (Entry::Vacant(entry), Schemas::Inline(schema)) => entry.insert(projection.apply(schema)),
            (Entry::Vacant(entry), Schemas::Registry(registry)) => {
                let lookup = registry.schema(entry.key())?;
                entry.insert(lookup.and_then(|schema| projection.apply(&schema)))
            }
        })
    }
}

impl Decoder {
    /// Makes each Avro value one string of JSON.
    pub(crate) fn read_avro_as_json(&mut self) {
        if let Some(avro) = self.avro_mut() {
            avro.is_json = true;
        }
    }
}

/// Decodes the Avro files or messages of a pipeline.
pub(super) struct AvroReader {
    schemas: Option<Schemas>,
    is_json: bool,
}

impl AvroReader {
    /// Checks the schema, or the registry's URL and properties, without using the network.
    pub fn new(
        registry: Option<&str>,
        schema: Option<&str>,
        source: &SourceSpec,
        access: &SourceAccess,
        cancel: &Cancel,
    ) -> Result<AvroReader> {
        let schemas = match (registry, schema) {
            (Some(_), Some(_)) => return Err(Error::Invalid("SCHEMA and SCHEMA REGISTRY cannot be combined".to_owned())),
            (Some(url), None) => Some(Schemas::Registry(Box::new(Registry::new(url, source, access, cancel)?))),
            (None, Some(text)) => Some(Schemas::Inline(Type::parse(text, &[]).map_err(Error::Invalid)?)),
            (None, None) => None,
        };
        Ok(AvroReader { schemas, is_json: false })
    }

    /// Reads a container or a sequence of values. Damage that hides the next record is an [`Error::Record`] for the whole file.
    /// Leaves out the first `skipped` records, and returns the number of all.
    pub fn read_file<'a>(&self, input: &mut dyn Read, name: &'a str, skipped: u64, mapper: Mapper<'a>) -> Result<u64> {
        let projection = Projection { fields: mapper.fields, is_json: self.is_json };
        let mut input = Input::new(input, Origin::File { name: name.to_owned(), line: None }, &mapper.fields.memory)?;
        let mut batcher = Batcher::new(Source::File(name), mapper);
        let mut number = 0;
        let mut visit = |record: Record<'_>| {
            number += 1;
            if number > skipped { batcher.push(number as usize, record) } else { Ok(()) }
        };
        let start = input.peek()?;
        match (&self.schemas, start.is_empty(), start.starts_with(container::MAGIC)) {
            (_, true, _) => {}
            (Some(schemas), _, false) => read_sequence(schemas, projection, &mut input, &mut visit)?,
            _ => Containers::new(projection).read(&mut input, &mut visit)?,
        }
        batcher.flush().map(|()| number)
    }

    /// Reads messages that each hold one value or one container. A malformed message is rejected alone.
    pub fn read_messages<'a>(&self, messages: &'a Messages, mapper: Mapper<'a>) -> Result<()> {
        let projection = Projection { fields: mapper.fields, is_json: self.is_json };
        let mut batcher = Batcher::new(Source::Messages(messages), mapper);
        let (mut containers, mut lookups, mut normalized) =
            (Containers::new(projection), Lookups { projection, known: HashMap::new() }, Vec::new());
        for (index, (_, range)) in messages.entries.iter().enumerate() {
            let message = &messages.bytes[range.clone()];
            match &self.schemas {
                Some(schemas) => match read_value(schemas, message, &mut lookups, &mut normalized)? {
                    Ok(record) => batcher.push(index, record)?,
                    Err(reason) => batcher.reject(index, reason, message)?,
                },
                None => read_container(&mut containers, index, message, &mut batcher)?,
            }
        }
        batcher.flush()
    }
}

fn read_sequence(
    schemas: &Schemas,
    projection: Projection<'_>,
    input: &mut Input<'_>,
    visit: &mut dyn FnMut(Record<'_>) -> Result<()>,
) -> Result<()> {
    let (mut lookups, mut normalized) = (Lookups { projection, known: HashMap::new() }, Vec::new());
    while !input.peek()?.is_empty() {
        let id = input.parse(|rest| schemas.id(rest))?;
        let schema = schemas.get(id, &mut lookups)?.as_ref().map_err(|reason| input.damaged(reason))?;
        let datum = input.parse(|rest| {
            let datum = datum::normalize(schema, rest, &mut normalized, projection.max_bytes())?;
            datum::take(rest, datum.length).map(|_| datum)
        })?;
        if datum.length == 0 && matches!(schemas, Schemas::Inline(_)) {
            return Err(input.damaged(&Malformed::Invalid("the schema describes no bytes, but the file is not empty")));
        }
        visit(Record { schema, bytes: input.consumed(datum.length), datum, normalized: &normalized })?;
    }
    Ok(())
}

/// The inner error is the reason to reject the message.
fn read_value<'a>(
    schemas: &Schemas,
    mut bytes: &'a [u8],
    lookups: &'a mut Lookups<'_>,
    normalized: &'a mut Vec<u8>,
) -> Result<std::result::Result<Record<'a>, String>> {
    let max_bytes = lookups.projection.max_bytes();
    let lookup = match schemas.id(&mut bytes) {
        Ok(id) => schemas.get(id, lookups)?,
        Err(malformed) => return Ok(Err(malformed.to_string())),
    };
    let schema = match lookup {
        Ok(schema) => schema,
        Err(reason) => return Ok(Err(reason.clone())),
    };
    Ok(match datum::normalize(schema, bytes, normalized, max_bytes) {
        Ok(datum) if datum.length == bytes.len() => Ok(Record { schema, datum, bytes, normalized }),
        Ok(datum) => Err(format!("the message has {} trailing bytes after its Avro record", bytes.len() - datum.length)),
        Err(malformed) => Err(malformed.to_string()),
    })
}

/// Reads the container twice, so that no record of a damaged message is loaded.
fn read_container(containers: &mut Containers<'_>, index: usize, message: &[u8], batcher: &mut Batcher<'_>) -> Result<()> {
    let (origin, memory) = (batcher.source.origin(index), containers.memory);
    let (mut first, mut second) = (message, message);
    match containers.read(&mut Input::new(&mut first, origin.clone(), memory)?, &mut |_| Ok(())) {
        Ok(()) => containers.read(&mut Input::new(&mut second, origin, memory)?, &mut |record| batcher.push(index, record)),
        Err(Error::Record(damage)) => batcher.reject(index, damage.reason, message),
        Err(error) => Err(error),
    }
}

fn rejected(origin: Origin, reason: String, bytes: &[u8]) -> Rejected {
    Rejected { origin, kind: RejectKind::Parser, column: None, reason, bytes: bytes.to_vec() }
}
