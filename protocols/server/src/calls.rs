//! The calls of a client session, on a session of the engine: what coordinators and data directories have in common.

use std::cell::RefCell;
use std::sync::Arc;

use stoa_columnstore::RowNames;
use stoa_engine::{Error, Outcome, Prepared, Rows, Session};
use stoa_error::{Failure, FailureKind};
use stoa_exec::{CancelToken, Progress};
use stoa_plan::codec::decode;
use stoa_plan::{DataType, Literal, Value};
use stoa_rpc::admin::{AdminCommand, AdminReply};
use stoa_rpc::ipc::{RowForm, chunk, read_rows, write_rows};
use stoa_rpc::session::{Answer, AnswerPart, Cancelled, Parameter, TableLoad};
use stoa_rpc::{Result, RowOrigin};

use crate::parameters::decimal;

/// Runs statements in order up to the first that fails.
///
/// # Errors
/// That of the statement, or of `answer`.
pub fn execute(session: &Session, sql: &str, answer: &mut dyn Answer, cancelled: &Cancelled) -> Result<()> {
    let (cancel, progress) = (CancelToken::from(cancelled.clone()), followed(answer));
    let (packed, answer) = (answer.takes_packed(), RefCell::new(answer));
    let relay = |chunk| Ok(answer.borrow_mut().part(AnswerPart::Rows(chunk))?);
    let mut columns = None;
    let mut each = |outcome| {
        let answer = &mut **answer.borrow_mut();
        if let Outcome::Rows { schema, .. } = &outcome {
            columns = Some(schema.clone());
        }
        if let (Outcome::More(rows), Some(schema)) = (&outcome, &columns)
            && rows.is_empty()
        {
            // A chunk without rows ends the result.
            let end = chunk(schema, &[]).and_then(|end| answer.part(AnswerPart::Rows(end)));
            return end.map_err(ReplyError::Reply);
        }
        send(session, answer, outcome)
    };
    session.run_relaying(sql, &cancel, &progress, packed.then_some(&relay), &mut each).map_err(ReplyError::into_failure)
}

/// Runs a plan: a message of `plan.capnp` without exchanges.
///
/// # Errors
/// If the plan is none, or as [`execute`].
pub fn execute_plan(session: &Session, plan: &[u8], answer: &mut dyn Answer, cancelled: &Cancelled) -> Result<()> {
    let decoded = session
        .with_type_quota(|| stoa_plan::types::internal::checked(|| decode(plan)))
        .unwrap_or_else(|error| Err(error.into()));
    let query = decoded.map_err(|e| Failure::new(FailureKind::User, e.to_string()))?;
    let (cancel, progress) = (CancelToken::from(cancelled.clone()), followed(answer));
    session.run_plan(&query, &cancel, &progress, &mut |outcome| send(session, answer, outcome)).map_err(ReplyError::into_failure)
}

/// Runs a prepared statement with values for its parameters.
///
/// # Errors
/// If the values do not fit, or as [`execute`].
pub fn execute_prepared(
    session: &Session,
    prepared: &Prepared,
    values: &[Parameter],
    answer: &mut dyn Answer,
    cancelled: &Cancelled,
) -> Result<()> {
    let values = (1..).zip(values).map(|(number, value)| literal(number, value)).collect::<Result<Vec<_>>>()?;
    let (cancel, progress) = (CancelToken::from(cancelled.clone()), followed(answer));
    let ran = session.run_prepared(prepared, &values, &cancel, &progress, &mut |outcome| send(session, answer, outcome));
    ran.map_err(ReplyError::into_failure)
}

/// Runs an administrative command.
///
/// # Errors
/// Those of its statement.
pub fn administer(session: &Session, command: AdminCommand, cancelled: &Cancelled) -> Result<AdminReply> {
    Ok(match session.administer(command, &CancelToken::from(cancelled.clone())).map_err(Error::into_failure)? {
        Outcome::Done(text) | Outcome::Plan(text) => AdminReply::Text(text),
        Outcome::Rows { schema, batches } => AdminReply::Rows(chunk(&schema, &batches)?),
        // It follows rows, which are all there.
        Outcome::More(_) => AdminReply::Text(String::new()),
    })
}

/// An error of a statement, or of its reply.
enum ReplyError {
    Statement(Error),
    Reply(Failure),
}

impl From<Error> for ReplyError {
    fn from(error: Error) -> ReplyError {
        ReplyError::Statement(error)
    }
}

impl ReplyError {
    fn into_failure(self) -> Failure {
        match self {
            ReplyError::Statement(error) => error.into_failure(),
            ReplyError::Reply(failure) => failure,
        }
    }
}

/// The progress of statements, for a client that follows it.
fn followed(answer: &mut dyn Answer) -> Progress {
    let progress = Progress::default();
    if answer.follows() {
        let source = progress.clone();
        answer.follow(Arc::new(move || source.now()));
    }
    progress
}

/// Hands on what a statement gave.
fn send(session: &Session, answer: &mut dyn Answer, outcome: Outcome) -> std::result::Result<(), ReplyError> {
    // Clients of protocol 1.8 cannot unpack nested columns.
    let is_nested = matches!(&outcome, Outcome::Rows { batches, .. } | Outcome::More(batches)
        if batches.iter().flat_map(arrow::array::RecordBatch::columns).any(|column| column.data_type().is_nested()));
    let form = if answer.takes_packed() && !is_nested { RowForm::Packed } else { RowForm::Canonical };
    let sent = match outcome {
        Outcome::Done(text) => answer.part(AnswerPart::Text(text, session.affected_rows())),
        Outcome::Plan(text) => answer.part(AnswerPart::Plan(text)),
        Outcome::Rows { schema, batches } => chunk(&schema, &[])
            .and_then(|columns| answer.part(AnswerPart::Columns(columns)))
            .and_then(|()| write_rows(&batches, form, &mut |chunk| answer.part(AnswerPart::Rows(chunk)))),
        Outcome::More(batches) => write_rows(&batches, form, &mut |chunk| answer.part(AnswerPart::Rows(chunk))),
    };
    sent.map_err(ReplyError::Reply)
}

/// The value of the parameter with this number.
fn literal(number: usize, value: &Parameter) -> Result<Literal> {
    let (ty, value) = match value {
        Parameter::Null => (DataType::Null, Value::Null),
        Parameter::Bool(v) => (DataType::Bool, Value::Bool(*v)),
        Parameter::Int(v) => (DataType::Int64, Value::Int(*v)),
        Parameter::Float(v) => (DataType::Float64, Value::Float(*v)),
        Parameter::Decimal(text) => {
            let wrong = || Failure::new(FailureKind::User, format!("parameter {number} is not a valid decimal: '{text}'"));
            decimal(text).ok_or_else(wrong)?
        }
        Parameter::String(v) => (DataType::Utf8, Value::Str(v.clone())),
        Parameter::Date(v) => (DataType::Date, Value::Int((*v).into())),
        Parameter::Timestamp(v) => (DataType::Timestamp, Value::Int(*v)),
        Parameter::Bytes(v) => (DataType::Binary, Value::Bytes(v.clone())),
    };
    Ok(Literal { ty, value })
}

/// A client's load.
pub struct ClientLoad {
    /// Nothing once it has ended or failed.
    rows: Option<Box<dyn Rows>>,
    /// The file that the rows of the last chunk are of.
    file: String,
}

impl ClientLoad {
    /// A load into a table.
    #[must_use]
    pub fn new(rows: Box<dyn Rows>) -> ClientLoad {
        ClientLoad { rows: Some(rows), file: String::new() }
    }

    /// A failure of rows with the file that they are of. A leaf names it itself: the client may be at the next one already.
    fn named(&self, error: Error) -> Failure {
        let of_leaf = matches!(error, Error::Node(_));
        let failure = error.into_failure();
        if of_leaf || failure.kind != FailureKind::User || self.file.is_empty() {
            return failure;
        }
        Failure { message: format!("{}: {}", self.file, failure.message), ..failure }
    }
}

impl TableLoad for ClientLoad {
    fn write(&mut self, chunk: Vec<u8>, origin: Option<RowOrigin>) -> Result<()> {
        let rows = self.rows.as_mut().ok_or_else(over)?;
        if let Some(RowOrigin { file, lines, first, .. }) = origin {
            rows.number_rows(&file, if lines { RowNames::LINES } else { RowNames::ROWS }, first);
            self.file = file;
        }
        let batches = read_rows(chunk)?;
        let pushed = batches.iter().try_for_each(|batch| rows.push(batch)).map_err(|error| self.named(error));
        if pushed.is_err() {
            // What came before this row does not stay without it.
            self.rows = None;
        }
        pushed
    }

    fn finish(&mut self) -> Result<u64> {
        self.rows.take().ok_or_else(over)?.finish().map_err(Error::into_failure)
    }
}

fn over() -> Failure {
    Failure::new(FailureKind::User, "this load has ended")
}
