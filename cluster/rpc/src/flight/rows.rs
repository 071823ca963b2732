//! Rows on the way to a client, and from one.

use std::panic::AssertUnwindSafe;
use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::datatypes::{Schema, SchemaRef};
use arrow::error::ArrowError;
use arrow::ipc::writer::{DictionaryTracker, IpcDataGenerator, IpcWriteContext, IpcWriteOptions};
use arrow_flight::FlightData;
use arrow_flight::decode::FlightRecordBatchStream;
use arrow_flight::error::FlightError as Refused;
use futures_util::{StreamExt, TryStreamExt, stream};
use tokio::sync::mpsc::Sender;
use tonic::Streaming;

use crate::ipc::{CHUNK_BYTES, row_bytes, unsendable};
use crate::reply_stream::wait_for;
use crate::session::Cancelled;
use crate::{Failure, FailureKind, Result};

/// Where the rows of a response are written, in pieces of about a megabyte.
pub struct FlightReply {
    out: Sender<FlightData>,
    cancelled: Cancelled,
    options: IpcWriteOptions,
    context: IpcWriteContext,
    dictionaries: DictionaryTracker,
}

impl FlightReply {
    pub(super) fn new(out: Sender<FlightData>, cancelled: Cancelled) -> FlightReply {
        let (options, context) = (IpcWriteOptions::default(), IpcWriteContext::default());
        FlightReply { out, cancelled, options, context, dictionaries: DictionaryTracker::new(false) }
    }

    /// Sends the columns, which come before any row; waits for a client that reads slowly.
    ///
    /// # Errors
    /// If the client is gone.
    pub fn columns(&mut self, schema: &SchemaRef) -> Result<()> {
        self.dictionaries = DictionaryTracker::new(false);
        let message =
            IpcDataGenerator::default().schema_to_bytes_with_dictionary_tracker(schema, &mut self.dictionaries, &self.options);
        self.send(message.into())
    }

    /// Sends rows of these columns.
    ///
    /// # Errors
    /// If the client is gone.
    pub fn rows(&mut self, batch: &RecordBatch) -> Result<()> {
        let bytes = row_bytes(batch).div_ceil(batch.num_rows().max(1)).max(1);
        let step = CHUNK_BYTES.div_ceil(bytes);
        for first in (0..batch.num_rows()).step_by(step) {
            let part = batch.slice(first, step.min(batch.num_rows() - first));
            let (dictionaries, rows) = IpcDataGenerator::default()
                .encode(&part, &mut self.dictionaries, &self.options, &mut self.context)
                .map_err(unsendable)?;
            dictionaries.into_iter().chain([rows]).try_for_each(|message| self.send(message.into()))?;
        }
        Ok(())
    }

    fn send(&self, message: FlightData) -> Result<()> {
        wait_for(&self.cancelled, async { self.out.send(message).await.ok() })
    }
}

/// Rows that a client sends, as they come.
pub struct FlightRows {
    batches: FlightRecordBatchStream,
    /// The first of them, which were read for the columns.
    first: Option<RecordBatch>,
    cancelled: Cancelled,
}

impl FlightRows {
    pub(super) fn new(first: FlightData, others: Streaming<FlightData>, cancelled: Cancelled) -> FlightRows {
        // A command without rows has a message without any content.
        let first = stream::iter((!first.data_header.is_empty()).then_some(Ok(first)));
        let batches = FlightRecordBatchStream::new_from_flight_data(first.chain(others.map_err(Refused::from)));
        FlightRows { batches, first: None, cancelled }
    }

    /// The columns of the rows; none if the client sends no rows.
    ///
    /// # Errors
    /// As [`FlightRows::next_batch`].
    pub fn columns(&mut self) -> Result<SchemaRef> {
        if self.first.is_none() {
            self.first = self.read()?;
        }
        Ok(self.batches.schema().cloned().unwrap_or_else(|| Arc::new(Schema::empty())))
    }

    /// The next rows; `None`: there are no more. Their lengths, offsets and texts are checked.
    ///
    /// # Errors
    /// If they cannot be read, or the client is gone before it has sent all.
    pub fn next_batch(&mut self) -> Result<Option<RecordBatch>> {
        match self.first.take() {
            Some(first) => Ok(Some(first)),
            None => self.read(),
        }
    }

    fn read(&mut self) -> Result<Option<RecordBatch>> {
        let FlightRows { batches, cancelled, .. } = self;
        // A hostile schema may make the decoder panic: that is an error like any other.
        let read = std::panic::catch_unwind(AssertUnwindSafe(|| wait_for(cancelled, async { Some(batches.next().await) })));
        let refused = |why: &dyn std::fmt::Display| Failure::new(FailureKind::User, format!("the rows cannot be read: {why}"));
        match read {
            Ok(next) => next?.transpose().map_err(|error| match error {
                Refused::Tonic(status) => refused(&status.message()),
                Refused::Arrow(ArrowError::IpcError(what)) => refused(&what),
                error => refused(&error),
            }),
            Err(_) => Err(refused(&"they are damaged")),
        }
    }
}
