//! What statements give, as responses of the protocol.

use std::sync::Arc;

use arrow::array::{ArrayRef, RecordBatch, StringViewArray};
use arrow::datatypes::SchemaRef;
use stoa_engine::Outcome;
use stoa_error::Failure;
use stoa_exec::KeptRows;
use stoa_mysql::{Ending, Form, Padding, Rows, Status, Summary, cursor_header, end, result_header, summary};
use stoa_rpc::internal::ClientError;
use stoa_rpc::{ClientFile, MySqlError, MySqlReply};

use crate::codes::client_error;
use crate::cursor::Cursor;

/// Why a command ended early.
#[derive(Debug)]
pub(crate) enum Stop {
    /// An error for the client.
    Error(ClientError),
    /// The client is gone.
    Gone(Failure),
}

impl From<stoa_engine::Error> for Stop {
    fn from(error: stoa_engine::Error) -> Stop {
        Stop::Error(client_error(&error.into_failure()))
    }
}

impl From<MySqlError> for Stop {
    fn from(error: MySqlError) -> Stop {
        Stop::Error(error.into())
    }
}

impl From<ClientError> for Stop {
    fn from(error: ClientError) -> Stop {
        Stop::Error(error)
    }
}

impl From<stoa_mysql::Error> for Stop {
    fn from(error: stoa_mysql::Error) -> Stop {
        MySqlError::new(error.code(), error.to_string()).into()
    }
}

/// How the response to a statement is written.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Manner {
    pub form: Form,
    /// Another result follows.
    pub more: bool,
    /// The rows wait until they are fetched.
    pub cursor: bool,
}

/// Writes the outcome of one statement.
pub(crate) struct Output<'a> {
    reply: &'a mut MySqlReply,
    form: Form,
    /// Where rows wait that are fetched later.
    waiting: Option<KeptRows>,
    ending: Ending,
    /// Of the session before the statement.
    status: Status,
    /// The columns of the result.
    schema: Option<SchemaRef>,
    padding: Padding,
    /// Words for people.
    pub text: String,
}

impl<'a> Output<'a> {
    pub fn new(reply: &'a mut MySqlReply, form: Form, ending: Ending, status: Status) -> Output<'a> {
        Output { reply, form, waiting: None, ending, status, schema: None, padding: Padding::default(), text: String::new() }
    }

    /// The same; rows wait there until they are fetched.
    pub fn with_cursor(self, waiting: Option<KeptRows>) -> Output<'a> {
        Output { waiting, ..self }
    }

    /// The response goes on behind a file of the client.
    pub fn go_on_behind(&mut self, file: &ClientFile) -> Result<(), Stop> {
        file.end(self.reply).map_err(Stop::Gone)
    }

    /// Writes what a statement gave.
    pub fn take(&mut self, outcome: Outcome) -> Result<(), Stop> {
        match outcome {
            Outcome::Rows { schema, batches } => {
                if self.waiting.is_none() {
                    result_header(self.reply.out(), &schema, self.ending, self.status);
                }
                self.padding = Padding::of(&schema);
                self.schema = Some(schema);
                self.write(&batches)
            }
            Outcome::More(batches) => self.write(&batches),
            Outcome::Plan(text) => {
                // FORMAT=JSON is one document.
                let lines: Vec<&str> = if text.starts_with('{') { vec![text.as_str()] } else { text.lines().collect() };
                let lines: ArrayRef = Arc::new(StringViewArray::from_iter_values(lines));
                let batch = RecordBatch::try_from_iter([("EXPLAIN", lines)]).map_err(stoa_exec::Error::from);
                let batch = batch.map_err(stoa_engine::Error::from)?;
                self.take(Outcome::Rows { schema: batch.schema(), batches: vec![batch] })
            }
            Outcome::Done(text) => {
                self.text = text;
                Ok(())
            }
        }
    }

    fn write(&mut self, batches: &[RecordBatch]) -> Result<(), Stop> {
        for batch in batches {
            match &mut self.waiting {
                Some(waiting) => waiting.push(batch).map_err(stoa_engine::Error::from)?,
                None => {
                    let rows = Rows::new(batch, self.form)?.with_padding(&self.padding);
                    for row in 0..rows.len() {
                        rows.write(row, self.reply.out())?;
                        self.reply.hand_on().map_err(stoa_engine::Error::from)?;
                    }
                }
            }
        }
        Ok(())
    }

    /// Writes the end: of the rows, or that the statement is done and changed so many. Rows that wait are those of the cursor.
    pub fn finish(self, (changed, last_id): (u64, u64), status: Status, warnings: usize) -> Option<Cursor> {
        let warnings = u16::try_from(warnings).unwrap_or(u16::MAX);
        match (self.schema, self.waiting) {
            (Some(schema), Some(waiting)) => {
                cursor_header(self.reply.out(), &schema, self.ending, status);
                return Some(Cursor::new(schema, waiting));
            }
            (Some(_), None) => end(self.reply.out(), self.ending, status, warnings),
            (None, _) => summary(self.reply.out(), &Summary { rows: changed, last_id, warnings, text: self.text }, status),
        }
        None
    }
}
