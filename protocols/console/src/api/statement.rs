//! The Data API: one statement in the MySQL dialect, whose rows are streamed.
//!
//! The beginning of a result is held back, so that most errors still have a status. A later error ends the document with an `error` member.

use std::sync::Arc;

use arrow::array::{ArrayRef, RecordBatch, StringViewArray};
use arrow::datatypes::Schema;
use serde_json::json;
use stoa_engine::{ClientConnection, Error, Outcome, Prepared, Session};
use stoa_error::{Cause, Failure, FailureKind};
use stoa_exec::{CancelToken, Progress};
use stoa_rpc::internal::{WebExchange, WebStream};
use stoa_rpc::{MySqlClient, WebResponse};
use stoa_server::{BackendSession, ErrorCode};
use stoa_sql::{MySqlSource, read_mysql};

use super::arguments::{self, Request};
use super::rows::{RowFormat, append, columns};
use super::{Refusal, content_type, folded_header, login, success};
use crate::Console;

/// A shorter response is sent whole.
const HELD_BYTES: usize = 1 << 20;
/// The size of the following chunks.
const CHUNK_BYTES: usize = 64 << 10;

/// What a response has.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Shape {
    /// The number of changed rows.
    Counts,
    /// An object per row.
    Objects,
    /// The columns, and an array per row.
    Tuples,
}

/// `None`: the response was streamed.
pub(super) fn run(console: &Console, exchange: &WebExchange, shape: Shape) -> Result<Option<WebResponse>, Refusal> {
    if content_type(exchange).0 != "application/json" {
        return Err(Refusal::invalid(415, "expected the header Content-Type: application/json"));
    }
    let credentials = login::credentials(console, exchange)?;
    let request = arguments::parse(&exchange.small_body()?)?;
    let (session, client) = login::enter(console, exchange, credentials, &request.database)?;
    let session = as_mysql(session, &client)?;
    // That client's parser takes the bare words, and it does not convert strings.
    let has_bare_nan = folded_header(exchange, "user-agent").starts_with("singlestoredb-python");
    let mut output = Output { exchange, shape, has_bare_nan, bytes: vec![], stream: None, format: None, has_rows: false };
    let ran = execute(&*session, &request, &mut output);
    let (changed, id) = (session.session().changed_rows(), session.session().insert_id().map_or(0, i64::cast_unsigned));
    drop(session);
    if shape == Shape::Counts {
        return ran.map(|()| Some(success(format!("{}\n", json!({ "lastInsertId": id, "rowsAffected": changed })).into_bytes())));
    }
    output.finish(ran)
}

/// A session like that of a MySQL connection.
fn as_mysql(mut inner: Box<dyn BackendSession>, client: &MySqlClient) -> Result<Box<dyn BackendSession>, Refusal> {
    let account = format!("{}@{}", client.user, client.from);
    let connection = ClientConnection { id: client.connection, account, found_rows: false, status: Box::new(Vec::new) };
    let no_files = |_: &str| Err(std::io::Error::other("LOAD DATA LOCAL is not supported over HTTP: use /api/v2/ingest"));
    *inner.session_mut() = inner.session().clone().for_mysql().with_connection(connection).with_client_files(Arc::new(no_files));
    inner.session().set_autocommit(true, &CancelToken::default())?;
    Ok(inner)
}

fn execute(inner: &dyn BackendSession, request: &Request, output: &mut Output<'_>) -> Result<(), Refusal> {
    let (session, cancelled) = (inner.session(), output.exchange.cancelled());
    inner.admit(cancelled)?;
    let prepared = prepare(session, &request.sql)?;
    let cancel = CancelToken::from(cancelled.clone());
    Ok(inner.run(prepared.source().text(), cancelled, &mut || {
        let each = &mut |outcome| output.take(outcome);
        session.run_prepared(&prepared, &request.values, &cancel, &Progress::default(), each).map_err(Error::into_failure)?;
        if session.in_transaction() {
            let what = "the transaction was rolled back: it cannot span HTTP requests, each of which commits its own statement";
            return Err(Failure::new(FailureKind::User, what).because(Cause::NotSupported));
        }
        Ok(())
    })?)
}

fn prepare(session: &Session, sql: &str) -> Result<Prepared, Refusal> {
    match &read_mysql(sql.as_bytes(), session.reading()).map_err(Error::from)?[..] {
        [] => Err(Refusal::new(400, ErrorCode::EmptyQuery, "Query was empty")),
        [statement] => Ok(session.prepare_source(MySqlSource::new(statement).in_dialect(session.mysql_dialect()))?),
        _ => Err(Refusal::new(400, ErrorCode::Syntax, "multiple statements are not supported: send one per request")),
    }
}

/// The response to a query.
struct Output<'a> {
    exchange: &'a WebExchange,
    shape: Shape,
    has_bare_nan: bool,
    /// What has not been sent. It always ends between two rows.
    bytes: Vec<u8>,
    stream: Option<WebStream>,
    /// Present once the result has begun.
    format: Option<RowFormat>,
    has_rows: bool,
}

impl Output<'_> {
    fn take(&mut self, outcome: Outcome) -> Result<(), Error> {
        match outcome {
            Outcome::Done(_) => Ok(()),
            _ if self.shape == Shape::Counts => Ok(()),
            Outcome::Rows { schema, batches } => {
                self.begin(&schema);
                batches.iter().try_for_each(|batch| self.write(batch))
            }
            Outcome::More(batches) => batches.iter().try_for_each(|batch| self.write(batch)),
            Outcome::Plan(text) => {
                let lines = if text.starts_with('{') { vec![text.as_str()] } else { text.lines().collect() };
                let lines: ArrayRef = Arc::new(StringViewArray::from_iter_values(lines));
                let batch = RecordBatch::try_from_iter([("EXPLAIN", lines)]).map_err(stoa_exec::Error::from)?;
                self.take(Outcome::Rows { schema: batch.schema(), batches: vec![batch] })
            }
        }
    }

    fn begin(&mut self, schema: &Schema) {
        self.bytes.extend_from_slice(if self.format.is_none() { b"{\"results\":[{" } else { b"]},{" });
        if self.shape == Shape::Tuples {
            self.bytes.extend_from_slice(format!("\"columns\":{},", columns(schema)).as_bytes());
        }
        self.bytes.extend_from_slice(b"\"rows\":[");
        (self.format, self.has_rows) = (Some(RowFormat::new(schema, self.shape == Shape::Objects, self.has_bare_nan)), false);
    }

    fn write(&mut self, batch: &RecordBatch) -> Result<(), Error> {
        let Some(format) = &self.format else { return Ok(()) };
        let rows = stoa_mysql::Rows::new(batch, stoa_mysql::Form::Text).map_err(|error| Error::Invalid(error.to_string()))?;
        for row in 0..rows.len() {
            if std::mem::replace(&mut self.has_rows, true) {
                self.bytes.push(b',');
            }
            format.write(rows.cells(row), &mut self.bytes);
            match &self.stream {
                Some(stream) if self.bytes.len() >= CHUNK_BYTES => {
                    stream.write(&mut self.bytes).map_err(|_| stoa_exec::Error::Cancelled)?;
                }
                None if self.bytes.len() >= HELD_BYTES => {
                    self.stream = Some(self.exchange.stream(success(std::mem::take(&mut self.bytes))));
                }
                _ => {}
            }
        }
        Ok(())
    }

    fn finish(mut self, ran: Result<(), Refusal>) -> Result<Option<WebResponse>, Refusal> {
        if self.format.is_none() {
            self.begin(&Schema::empty());
        }
        self.bytes.extend_from_slice(b"]}]");
        match ran {
            Err(refusal) if self.stream.is_none() => return Err(refusal),
            Err(Refusal { error, .. }) => {
                self.bytes.extend_from_slice(b",\"error\":");
                append(&json!({ "code": error.number.on_wire().0, "message": error.message }), &mut self.bytes);
            }
            Ok(()) => {}
        }
        self.bytes.extend_from_slice(b"}\n");
        let Some(stream) = self.stream else { return Ok(Some(success(self.bytes))) };
        stream.finish(self.bytes);
        Ok(None)
    }
}
