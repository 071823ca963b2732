//! Results on their way to a client: streamed while the query runs, or collected and stored until they are fetched.

use std::collections::VecDeque;
use std::sync::Arc;

use arrow::array::{ArrayRef, RecordBatch, StringArray};
use arrow::datatypes::{DataType, Schema, SchemaRef};
use stoa_engine::Outcome;
use stoa_rpc::{Failure, FailureKind, FlightReply, Result};

use crate::columns::{client_schema, for_client};
use crate::statements::internal;

/// Stored results of a login; the oldest ones are evicted.
const STORED: usize = 256;
/// Bytes of a login's stored results, and of the combined result of several rows of parameters.
const BYTES: usize = 256 << 20;
/// A stored result of up to this many bytes can be fetched again.
const REPEATABLE: usize = 64 << 10;

/// The rows of an outcome, with their columns if a result begins.
fn rows_of(outcome: Outcome) -> Result<(Option<SchemaRef>, Vec<RecordBatch>)> {
    Ok(match outcome {
        Outcome::Rows { schema, batches } => (Some(client_schema(&schema)), batches),
        Outcome::More(batches) => (None, batches),
        Outcome::Plan(text) => {
            let lines: ArrayRef = Arc::new(StringArray::from(text.lines().collect::<Vec<_>>()));
            let batch = RecordBatch::try_from_iter([("plan", lines)]).map_err(internal)?;
            (Some(client_schema(batch.schema_ref())), vec![batch])
        }
        Outcome::Done(_) => (None, vec![]),
    })
}

/// The rows of a running query.
pub(crate) struct RowsOut<'a> {
    reply: &'a mut FlightReply,
    columns: Option<SchemaRef>,
    kept: Vec<RecordBatch>,
    /// Bytes that may be kept.
    room: usize,
}

impl<'a> RowsOut<'a> {
    pub fn new(reply: &'a mut FlightReply, room: usize) -> RowsOut<'a> {
        RowsOut { reply, columns: None, kept: vec![], room }
    }

    pub fn take(&mut self, outcome: Outcome) -> Result<()> {
        let (columns, batches) = rows_of(outcome)?;
        if let Some(columns) = columns {
            self.reply.columns(&columns)?;
            self.columns = Some(columns);
        }
        let Some(schema) = self.columns.clone() else { return Ok(()) };
        for_client(&batches, &schema, &mut |rows| {
            if self.room == 0 {
                return self.reply.rows(&rows);
            }
            self.room = self.room.saturating_sub(rows.get_array_memory_size());
            self.kept.push(rows);
            if self.room == 0 { self.flush() } else { Ok(()) }
        })
    }

    fn flush(&mut self) -> Result<()> {
        self.kept.drain(..).try_for_each(|rows| self.reply.rows(&rows))
    }

    /// Sends the rest. What gave no rows has no columns.
    pub fn finish(mut self) -> Result<()> {
        if self.columns.is_none() {
            self.reply.columns(&Arc::new(Schema::empty()))?;
        }
        self.flush()
    }
}

/// The concatenated results of all runs of a statement.
#[derive(Default)]
pub(crate) struct Collected {
    columns: Option<SchemaRef>,
    batches: Vec<RecordBatch>,
    bytes: usize,
    is_limited: bool,
}

impl Collected {
    /// `is_limited` must be false for a statement that commits before it delivers its rows.
    pub fn new(is_limited: bool) -> Collected {
        Collected { is_limited, ..Collected::default() }
    }

    pub fn take(&mut self, outcome: Outcome) -> Result<()> {
        let (columns, batches) = rows_of(outcome)?;
        if self.is_limited && self.bytes > BYTES {
            let message = format!("the result exceeds {} MiB: bind fewer rows of parameters at a time", BYTES >> 20);
            return Err(Failure::new(FailureKind::User, message));
        }
        self.columns = match (self.columns.take(), columns) {
            (Some(earlier), Some(columns)) if earlier != columns => Some(common_schema(&earlier, &columns)?),
            (earlier, columns) => earlier.or(columns),
        };
        let Some(schema) = &self.columns else { return Ok(()) };
        for_client(&batches, schema, &mut |rows| {
            self.bytes += rows.get_array_memory_size();
            self.batches.push(rows);
            Ok(())
        })
    }

    pub fn has_columns(&self) -> bool {
        self.columns.is_some()
    }

    pub fn send(&self, reply: &mut FlightReply) -> Result<()> {
        let schema = self.columns.clone().unwrap_or_else(|| Arc::new(Schema::empty()));
        reply.columns(&schema)?;
        let mut alike = self.batches.chunk_by(|a, b| a.schema_ref() == b.schema_ref());
        alike.try_for_each(|batches| for_client(batches, &schema, &mut |rows| reply.rows(&rows)))
    }
}

/// Columns that hold the results of two rows of parameters. A parameter has the type of its value, which may be NULL.
fn common_schema(a: &Schema, b: &Schema) -> Result<SchemaRef> {
    let differ = || Failure::new(FailureKind::User, "parameter rows produce different result schemas: CAST the parameters");
    if a.fields().len() != b.fields().len() {
        return Err(differ());
    }
    let scale = |ty: &DataType| if let DataType::Decimal128(_, scale) = ty { Some(*scale) } else { ty.is_integer().then_some(0) };
    let fields = a.fields().iter().zip(b.fields()).map(|(first, second)| {
        let ty = match (first.data_type(), second.data_type()) {
            (ty, DataType::Null) | (DataType::Null, ty) => ty.clone(),
            (a, b) if a == b => a.clone(),
            (a, b) if a.is_signed_integer() && b.is_signed_integer() => DataType::Int64,
            (a, b) => scale(a).zip(scale(b)).map(|(a, b)| DataType::Decimal128(38, a.max(b))).ok_or_else(differ)?,
        };
        Ok(first.as_ref().clone().with_data_type(ty))
    });
    Ok(Arc::new(Schema::new(fields.collect::<Result<Vec<_>>>()?)))
}

/// Results of statements that must not run again, by the handles in their tickets.
#[derive(Default)]
pub(crate) struct Stored(VecDeque<(Vec<u8>, Arc<Collected>)>);

impl Stored {
    pub fn insert(&mut self, handle: Vec<u8>, result: Collected) {
        let mut bytes = self.0.iter().map(|(_, stored)| stored.bytes).sum::<usize>() + result.bytes;
        while (bytes > BYTES || self.0.len() >= STORED)
            && let Some((_, evicted)) = self.0.pop_front()
        {
            bytes -= evicted.bytes;
        }
        self.0.push_back((handle, Arc::new(result)));
    }

    pub fn fetch(&mut self, handle: &[u8]) -> Option<Arc<Collected>> {
        let at = self.0.iter().position(|(known, _)| known == handle)?;
        let result = self.0[at].1.clone();
        if result.bytes > REPEATABLE {
            self.0.remove(at);
        }
        Some(result)
    }
}
