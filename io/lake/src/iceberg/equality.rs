//! Equality deletes as row filters. The files of one partition and one set of key fields form a single hash table, in which NULL equals NULL.

use std::collections::HashMap;
use std::fmt;
use std::sync::Arc;

use arrow::array::ArrayRef;
use arrow::buffer::BooleanBuffer;
use arrow::datatypes::DataType;
use arrow::error::ArrowError;
use arrow::row::{RowConverter, Rows, SortField};
use stoa_files::internal::{FieldType, TableSchema, read_fields};
use stoa_files::{RowFilter, fitted};

use crate::storage::{Storage, check_size};
use crate::{Result, invalid};

/// A slot of the hash table at its lowest load, and the overhead of an allocation.
const KEY_BYTES: usize = 72;

/// The positions in the schema of some key fields, sorted.
pub(super) fn key_fields(ids: &[i64], schema: &TableSchema) -> std::result::Result<Vec<usize>, String> {
    let position = |id: &i64| {
        let at = schema.fields().iter().position(|field| field.id.map(i64::from) == Some(*id));
        match at.map(|at| (at, &schema.fields()[at].ty)) {
            Some((_, FieldType::Scalar(ty))) if ty.is_floating() => {
                Err(format!("equality deletes on field {id} are not supported: it has floating-point numbers"))
            }
            Some((at, FieldType::Scalar(_) | FieldType::Uuid)) => Ok(at),
            _ => {
                Err(format!("equality deletes on field {id} are not supported: it is not a top-level column of a primitive type"))
            }
        }
    };
    let mut fields = ids.iter().map(position).collect::<std::result::Result<Vec<_>, _>>()?;
    fields.sort_unstable();
    fields.dedup();
    Ok(fields)
}

/// The delete files with the same scope and key fields.
pub(super) struct KeyGroup {
    pub fields: Vec<usize>,
    /// With their sequence numbers.
    files: Vec<(String, i64)>,
    pub last_sequence: i64,
}

/// The keys of a group.
pub(super) struct Keys {
    fields: Vec<usize>,
    /// `None` until there is a key.
    encoder: Option<Encoder>,
    /// The last sequence number that deletes each key.
    sequences: HashMap<Box<[u8]>, i64>,
    pub bytes: usize,
}

struct Encoder {
    types: Vec<DataType>,
    converter: RowConverter,
}

impl Encoder {
    fn new(columns: &[ArrayRef]) -> std::result::Result<Encoder, ArrowError> {
        let types: Vec<DataType> = columns.iter().map(|column| column.data_type().clone()).collect();
        Ok(Encoder { converter: RowConverter::new(types.iter().cloned().map(SortField::new).collect())?, types })
    }

    fn encode(&self, columns: &[ArrayRef]) -> std::result::Result<Rows, ArrowError> {
        let columns = columns.iter().zip(&self.types).map(|(column, ty)| fitted(column, ty));
        self.converter.convert_columns(&columns.collect::<std::result::Result<Vec<_>, _>>()?)
    }
}

impl KeyGroup {
    pub fn new(fields: Vec<usize>) -> KeyGroup {
        KeyGroup { fields, files: vec![], last_sequence: i64::MIN }
    }

    pub fn add(&mut self, location: String, sequence: i64) {
        self.files.push((location, sequence));
        self.last_sequence = self.last_sequence.max(sequence);
    }

    pub fn read(&self, storage: &Storage, schema: &Arc<TableSchema>) -> Result<Keys> {
        let mut keys = Keys { fields: self.fields.clone(), encoder: None, sequences: HashMap::new(), bytes: 0 };
        for (location, sequence) in &self.files {
            read_fields(&storage.locate_file(location)?, schema, (&self.fields, true), &storage.cancel, &mut |batch| {
                storage.cancel.check().map_err(|error| invalid(location, error))?;
                keys.add(batch.columns(), *sequence).map_err(|error| invalid(location, error))?;
                let size = check_size("the set of equality deletes", keys.bytes);
                size.map_err(|what| invalid(location, format!("{what}: compact the table")))
            })?;
        }
        Ok(keys)
    }
}

impl Keys {
    fn add(&mut self, columns: &[ArrayRef], sequence: i64) -> std::result::Result<(), ArrowError> {
        let encoder = match &mut self.encoder {
            Some(encoder) => encoder,
            empty => empty.insert(Encoder::new(columns)?),
        };
        for key in &encoder.encode(columns)? {
            let last = self.sequences.entry(key.data().into()).or_insert_with_key(|key| {
                self.bytes += key.len() + KEY_BYTES;
                sequence
            });
            *last = sequence.max(*last);
        }
        Ok(())
    }
}

/// Passes the rows of a data file whose keys no later commit deletes.
pub(super) struct NotDeleted {
    pub keys: Arc<Keys>,
    /// That of the data file.
    pub sequence: i64,
}

impl fmt::Debug for NotDeleted {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "not among {} deleted keys", self.keys.sequences.len())
    }
}

impl RowFilter for NotDeleted {
    fn columns(&self) -> &[usize] {
        &self.keys.fields
    }

    fn evaluate(&self, columns: &[ArrayRef]) -> Result<BooleanBuffer> {
        let Some(encoder) = &self.keys.encoder else { return Ok(BooleanBuffer::new_set(columns[0].len())) };
        let rows = encoder.encode(columns).map_err(|error| invalid("equality deletes", error))?;
        let is_live = |row| self.keys.sequences.get(rows.row(row).data()).is_none_or(|last| *last <= self.sequence);
        Ok(BooleanBuffer::collect_bool(rows.num_rows(), is_live))
    }
}
