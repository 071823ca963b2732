//! Prepared statements. A handle has the text of its statement, so that nothing is kept of it here but values that were bound.

use std::collections::VecDeque;
use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use arrow_flight::sql::{
    ActionCreatePreparedStatementRequest, ActionCreatePreparedStatementResult, DoPutPreparedStatementResult,
};
use prost::Message as _;
use stoa_engine::{GivenTable, Session};
use stoa_plan::Literal;
use stoa_rpc::session::Cancelled;
use stoa_rpc::{Failure, FailureKind, FlightResult, FlightRows, Result};
use stoa_sql::Parameter;

use crate::columns::{client_schema, literals, sql_types};
use crate::logins::Login;
use crate::metadata::schema_bytes;
use crate::statements::{Text, internal};
use crate::transactions::{execute, prepare};

/// Bytes of a handle before the text: a number of its own.
const NUMBER: usize = 16;
/// Statements of a login whose values are kept.
const STATEMENTS: usize = 1024;
/// Bytes of rows that one call may bind.
const BYTES: usize = 1 << 30;
/// The name of the table that has the rows of a statement for many.
const MANY: &str = "stoa rows";

/// Values that were bound, by the handles of their statements; those of the last ones.
#[derive(Default)]
pub(crate) struct Bound(VecDeque<(Vec<u8>, RecordBatch)>);

/// A prepared statement, as its handle has it.
pub(crate) struct Prepared {
    pub text: Text,
    pub transaction: Option<Vec<u8>>,
}

impl Prepared {
    /// Reads a handle.
    pub fn read(handle: &[u8]) -> FlightResult<Prepared> {
        let wrong = || Failure::new(FailureKind::User, "this handle is of no prepared statement here: prepare it again");
        let request = handle.get(NUMBER..).and_then(|request| ActionCreatePreparedStatementRequest::decode(request).ok());
        let request = request.ok_or_else(wrong)?;
        Ok(Prepared { text: Text::read(&request.query)?, transaction: request.transaction_id.map(|name| name.to_vec()) })
    }
}

impl Login {
    /// Prepares a statement: its handle, its columns as far as they are known, and its parameters.
    pub fn prepare(&self, request: &ActionCreatePreparedStatementRequest) -> FlightResult<ActionCreatePreparedStatementResult> {
        let text = Text::read(&request.query)?;
        let session = self.session_of(request.transaction_id.as_deref())?;
        let columns = if text.gives_rows { session.columns(&text.sql).map_err(stoa_engine::Error::into_failure)? } else { None };
        let handle = [&rand::random::<[u8; NUMBER]>()[..], &request.encode_to_vec()].concat();
        let bytes = |schema: &SchemaRef| schema_bytes(schema).map_err(internal);
        Ok(ActionCreatePreparedStatementResult {
            prepared_statement_handle: handle.into(),
            dataset_schema: columns.map(|columns| bytes(&client_schema(&columns))).transpose()?.unwrap_or_default(),
            parameter_schema: if text.parameters.is_empty() { Default::default() } else { bytes(&text.parameter_schema())? },
        })
    }

    /// Forgets the values of a statement.
    pub fn unbind(&self, handle: &[u8]) {
        self.bound.lock().0.retain(|(known, _)| known != handle);
    }

    /// Keeps the values with which a query runs next.
    pub fn bind(&self, handle: &[u8], rows: &mut FlightRows) -> FlightResult<Vec<u8>> {
        let batches = all(rows)?;
        self.unbind(handle);
        match &batches[..] {
            [] => {}
            [one] if one.num_rows() == 1 => {
                let mut bound = self.bound.lock();
                bound.0.push_back((handle.to_vec(), one.clone()));
                if bound.0.len() > STATEMENTS {
                    bound.0.pop_front();
                }
            }
            _ => return Err(Failure::new(FailureKind::User, "a query takes one row of values").into()),
        }
        Ok(DoPutPreparedStatementResult { prepared_statement_handle: Some(handle.to_vec().into()) }.encode_to_vec())
    }

    /// The values that were bound to a statement.
    pub fn values(&self, handle: &[u8], text: &Text) -> FlightResult<Vec<Literal>> {
        let bound = self.bound.lock();
        let row = bound.0.iter().find(|(known, _)| known == handle).map(|(_, row)| row.clone());
        drop(bound);
        Ok(row.map_or(Ok(vec![]), |row| text.values(&row, 0))?)
    }

    /// Runs a statement for each row that the client sends: for all of them, or none.
    pub fn update(&self, handle: &[u8], rows: &mut FlightRows, cancelled: &Cancelled) -> FlightResult<i64> {
        let Prepared { text, transaction } = Prepared::read(handle)?;
        let session = self.session_of(transaction.as_deref())?;
        let batches = all(rows)?;
        if transaction.is_some() {
            prepare(&session, text.kind, cancelled)?;
        }
        let count: usize = batches.iter().map(RecordBatch::num_rows).sum();
        match &batches[..] {
            [] => self.change(&session, &text.sql, &self.values(handle, &text)?, cancelled),
            [first, ..] if count == 1 => self.change(&session, &text.sql, &text.values(first, 0)?, cancelled),
            [first, ..] => match text.insert_from(first)? {
                Some(insert) => {
                    let session = session.with_tables(vec![given(&batches)?]);
                    self.change(&session, &insert, &[], cancelled)
                }
                None => self.for_each(&session, &text, &batches, cancelled),
            },
        }
    }

    fn for_each(&self, session: &Session, text: &Text, batches: &[RecordBatch], cancelled: &Cancelled) -> FlightResult<i64> {
        let alone = !session.in_transaction();
        if alone {
            execute(session, "BEGIN", cancelled)?;
        }
        let each = || {
            let mut changed = 0;
            for batch in batches {
                for row in 0..batch.num_rows() {
                    changed += self.change(session, &text.sql, &text.values(batch, row)?, cancelled)?;
                }
            }
            Ok(changed)
        };
        let ran = each();
        if alone {
            let end = execute(session, if ran.is_ok() { "COMMIT" } else { "ROLLBACK" }, &Cancelled::default());
            // The first error is the one that counts.
            return ran.and_then(|changed| Ok(end.map(|()| changed)?));
        }
        ran
    }
}

impl Text {
    /// The columns of the values. Which types they have is up to the client.
    fn parameter_schema(&self) -> SchemaRef {
        let field = |number: usize| Field::new(number.to_string(), DataType::Null, true);
        Arc::new(Schema::new((1..=self.parameters.len()).map(field).collect::<Vec<_>>()))
    }

    /// The values of a row, in the order of the parameters.
    fn values(&self, rows: &RecordBatch, row: usize) -> Result<Vec<Literal>> {
        let (given, mut next) = (literals(rows, row)?, 0);
        let mut value = |parameter: &Parameter| {
            let at = match parameter {
                Parameter::Next => {
                    next += 1;
                    Some(next - 1)
                }
                Parameter::Number(number) => number.checked_sub(1),
                Parameter::Name(name) => rows.schema_ref().index_of(name).ok(),
            };
            let missing = || Failure::new(FailureKind::User, format!("there is no value for the parameter {parameter:?}"));
            at.and_then(|at| given.get(at)).cloned().ok_or_else(missing)
        };
        let values = self.parameters.iter().map(&mut value).collect::<Result<Vec<_>>>()?;
        if next > 0 && next != given.len() {
            let what = format!("the statement has {next} parameters, but got {} values", given.len());
            return Err(Failure::new(FailureKind::User, what));
        }
        Ok(values)
    }

    /// The statement that inserts all rows at once; `None` if it is no INSERT of one row.
    fn insert_from(&self, rows: &RecordBatch) -> Result<Option<String>> {
        let is_plain = self.parameters.iter().all(|parameter| *parameter == Parameter::Next);
        if !is_plain || rows.num_columns() != self.parameters.len() {
            return Ok(None);
        }
        let insert = stoa_sql::insert_from(&self.sql, MANY, &names(rows));
        insert.map_err(|error| stoa_engine::Error::from(error).into_failure())
    }
}

/// All rows that a client sends.
fn all(rows: &mut FlightRows) -> Result<Vec<RecordBatch>> {
    let (mut batches, mut bytes) = (Vec::new(), 0);
    while let Some(batch) = rows.next_batch()? {
        bytes += stoa_exec::row_bytes(&batch);
        if bytes > BYTES {
            let what =
                format!("the rows of one call have more than {} MiB: ingest them into a table, which has no limit", BYTES >> 20);
            return Err(Failure::new(FailureKind::User, what));
        }
        if batch.num_rows() > 0 && batch.num_columns() > 0 {
            batches.push(batch);
        }
    }
    Ok(batches)
}

fn names(rows: &RecordBatch) -> Vec<String> {
    (1..=rows.num_columns()).map(|number| format!("value {number}")).collect()
}

/// The rows as a table of a statement.
fn given(batches: &[RecordBatch]) -> Result<GivenTable> {
    let columns = names(&batches[0]).into_iter().zip(sql_types(batches[0].schema_ref())).collect();
    GivenTable::of_rows(MANY.to_owned(), columns, batches).map_err(internal)
}
