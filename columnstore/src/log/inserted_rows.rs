//! The rows of an insert, and their forms in the log.

use std::sync::Arc;

use arrow::array::ArrayRef;
use arrow::buffer::Buffer;
use arrow::ipc::reader::read_record_batch;
use stoa_schema::log_capnp::rows;

use super::segment_entry::fill_list;
use crate::Result;
use crate::definition::TableDef;
use crate::encoding::{read_rows, write_rows};
use crate::table::base_row::BaseRows;

/// Rows of canonical columns, with their form in the log.
#[derive(Clone)]
pub(crate) struct InsertedRows {
    /// `None` if they were read from the log.
    columns: Option<Arc<[ArrayRef]>>,
    stored: StoredRows,
    /// By position. Only the rows of a prepared transaction keep them here.
    pub(crate) bases: BaseRows,
}

#[derive(Clone)]
enum StoredRows {
    /// As [`write_rows`] writes them.
    Plain(Arc<[u8]>),
    /// A record batch of Arrow IPC: its message, and its body. Version 2 of the data directory has these.
    Ipc {
        batch: Arc<[u8]>,
        body: Arc<[u8]>,
    },
    Updated(Arc<Updated>),
}

/// Newer versions of rows that are in the state before the record.
pub(crate) struct Updated {
    /// The addresses of these rows.
    pub(crate) bases: Vec<u64>,
    /// The ordinals of the columns that differ, ascending.
    pub(crate) changed: Vec<u32>,
    /// These columns, as [`write_rows`] writes them.
    values: Vec<u8>,
}

fn unreadable(error: &dyn std::fmt::Display) -> String {
    format!("rows cannot be read ({error})")
}

impl Updated {
    /// The changed columns; `Err` describes the damage.
    pub(crate) fn values(&self, def: &TableDef) -> std::result::Result<Vec<ArrayRef>, String> {
        let types = self.changed.iter().map(|at| def.columns.get(*at as usize).map(|column| &column.ty));
        let types: Vec<_> = types.collect::<Option<_>>().ok_or_else(|| unreadable(&"a column does not exist"))?;
        let values = read_rows(types.into_iter(), &self.values).map_err(|e| unreadable(&e))?;
        let is_valid = self.changed.is_sorted_by(|a, b| a < b) && values.iter().all(|column| column.len() == self.bases.len());
        if is_valid { Ok(values) } else { Err(unreadable(&"they do not match their base rows")) }
    }
}

impl InsertedRows {
    /// Encodes rows.
    pub(crate) fn new(columns: Arc<[ArrayRef]>) -> Result<InsertedRows> {
        let stored = StoredRows::Plain(write_rows(&columns)?.into());
        Ok(InsertedRows { columns: Some(columns), stored, bases: vec![] })
    }

    /// Encodes the `changed` columns of rows whose others are those of the rows at `bases`.
    pub(crate) fn updating(columns: Arc<[ArrayRef]>, bases: Vec<u64>, changed: Vec<u32>) -> Result<InsertedRows> {
        let values = write_rows(&Vec::from_iter(changed.iter().map(|at| Arc::clone(&columns[*at as usize]))))?;
        let stored = StoredRows::Updated(Arc::new(Updated { bases, changed, values }));
        Ok(InsertedRows { columns: Some(columns), stored, bases: vec![] })
    }

    /// Rows as a message has them: `rows`, or in earlier versions `batch` and `body`.
    pub(crate) fn stored(rows: &[u8], batch: &[u8], body: &[u8]) -> InsertedRows {
        let stored = match rows {
            [] => StoredRows::Ipc { batch: batch.into(), body: body.into() },
            rows => StoredRows::Plain(rows.into()),
        };
        InsertedRows { columns: None, stored, bases: vec![] }
    }

    /// Their form in the log, if that has only some columns.
    pub(crate) fn updated(&self) -> Option<&Updated> {
        if let StoredRows::Updated(updated) = &self.stored { Some(updated) } else { None }
    }

    /// Decodes the rows as columns of a table; `Err` describes the damage. [`Updated`] rows from the log need their state instead.
    pub(crate) fn columns(&self, def: &TableDef) -> std::result::Result<Arc<[ArrayRef]>, String> {
        if let Some(columns) = &self.columns {
            return Ok(Arc::clone(columns));
        }
        let (batch, body) = match &self.stored {
            StoredRows::Plain(rows) => {
                let columns = read_rows(def.columns.iter().map(|column| &column.ty), rows);
                return Ok(columns.map_err(|e| unreadable(&e))?.into());
            }
            StoredRows::Ipc { batch, body } => (batch, body),
            StoredRows::Updated(_) => return Err(unreadable(&"they lack their base rows")),
        };
        let message = arrow::ipc::root_as_message(batch).map_err(|e| unreadable(&e))?;
        let header = message.header_as_record_batch().ok_or("rows cannot be read: the batch is missing")?;
        let buffer = Buffer::from_slice_ref(&**body);
        let read = read_record_batch(&buffer, header, def.schema(), &Default::default(), None, &message.version());
        Ok(read.map_err(|e| unreadable(&e))?.columns().into())
    }

    /// Bytes of them in a message.
    pub(super) fn bytes(&self) -> usize {
        match &self.stored {
            StoredRows::Plain(rows) => rows.len(),
            StoredRows::Ipc { batch, body } => batch.len() + body.len(),
            StoredRows::Updated(rows) => rows.values.len() + size_of_val(&rows.bases[..]) + size_of_val(&rows.changed[..]),
        }
    }

    pub(super) fn write(&self, mut to: rows::Builder<'_>) {
        match &self.stored {
            StoredRows::Plain(rows) => to.set_rows(rows),
            StoredRows::Ipc { batch, body } => {
                to.set_batch(batch);
                to.set_body(body);
            }
            StoredRows::Updated(rows) => {
                to.set_rows(&rows.values);
                fill_list(to.reborrow().init_changed(rows.changed.len() as u32), &rows.changed);
                let mut bases = to.init_bases(rows.bases.len() as u32);
                (0..).zip(&rows.bases).for_each(|(at, address)| bases.set(at, *address));
            }
        }
    }

    pub(super) fn read(from: rows::Reader<'_>) -> capnp::Result<InsertedRows> {
        if !from.has_bases() {
            return Ok(InsertedRows::stored(from.get_rows()?, from.get_batch()?, from.get_body()?));
        }
        let (bases, changed) = (from.get_bases()?.iter().collect(), from.get_changed()?.iter().collect());
        let stored = StoredRows::Updated(Arc::new(Updated { bases, changed, values: from.get_rows()?.to_vec() }));
        Ok(InsertedRows { columns: None, stored, bases: vec![] })
    }
}
