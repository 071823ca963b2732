//! Cursors: the rows of a prepared statement wait until the client fetches them.

use std::sync::Arc;

use arrow::array::{RecordBatch, RecordBatchOptions};
use arrow::datatypes::{Schema, SchemaRef};
use stoa_exec::{Batch, KeptRows};
use stoa_mysql::{Form, Rows};
use stoa_rpc::MySqlReply;

use crate::results::Stop;

/// Bytes of a cursor's rows that are in memory; others are on disk.
pub(crate) const MEMORY: usize = 256 << 10;
/// Cursors of a connection that are open at once: each may have a file.
pub(crate) const CURSORS: usize = 64;

/// See the module.
pub(crate) struct Cursor {
    schema: SchemaRef,
    waiting: KeptRows,
    /// Rows that are fetched, and how many of them were.
    current: Option<(Rows, usize)>,
}

impl Cursor {
    pub fn new(schema: SchemaRef, waiting: KeptRows) -> Cursor {
        Cursor { schema, waiting, current: None }
    }

    /// Writes the next rows, as many as there are up to `count`. Whether these were the last.
    pub fn fetch(&mut self, count: u32, reply: &mut MySqlReply) -> Result<bool, Stop> {
        for _ in 0..count {
            if !self.has_next()? {
                break;
            }
            if let Some((rows, at)) = &mut self.current {
                rows.write(*at, reply.out())?;
                *at += 1;
                reply.hand_on().map_err(stoa_engine::Error::from)?;
            }
        }
        Ok(!self.has_next()?)
    }

    fn has_next(&mut self) -> Result<bool, Stop> {
        while self.current.as_ref().is_none_or(|(rows, at)| *at == rows.len()) {
            let next = self.waiting.pop().map_err(stoa_engine::Error::from)?;
            let Some(batch) = next else { return Ok(false) };
            self.current = Some((Rows::new(&self.named(batch)?, Form::Binary)?, 0));
        }
        Ok(true)
    }

    /// Rows that have come back from where they waited, with the names of the columns.
    fn named(&self, batch: Batch) -> Result<RecordBatch, Stop> {
        let columns = self.schema.fields().iter().zip(&batch.columns);
        let fields = columns.map(|(field, column)| field.as_ref().clone().with_data_type(column.data_type().clone()));
        let schema = Arc::new(Schema::new(fields.collect::<Vec<_>>()));
        let options = RecordBatchOptions::new().with_row_count(Some(batch.rows));
        let batch = RecordBatch::try_new_with_options(schema, batch.columns, &options).map_err(stoa_exec::Error::from);
        Ok(batch.map_err(stoa_engine::Error::from)?)
    }
}
