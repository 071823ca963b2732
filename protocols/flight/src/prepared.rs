//! Prepared statements. A handle has the text of its statement, so that nothing is kept of it here but values that were bound.

use std::collections::VecDeque;
use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use arrow_flight::sql::{
    ActionCreatePreparedStatementRequest, ActionCreatePreparedStatementResult, DoPutPreparedStatementResult,
};
use prost::Message as _;
use stoa_engine::GivenTable;
use stoa_plan::Literal;
use stoa_rpc::session::Cancelled;
use stoa_rpc::{Failure, FailureKind, FlightResult, FlightRows, Result};
use stoa_sql::Parameter;

use crate::columns::{client_schema, literals, sql_types};
use crate::logins::Login;
use crate::metadata::schema_bytes;
use crate::statements::{Work, internal};

/// Bytes of a handle before the text: a number of its own.
const NUMBER: usize = 16;
/// Statements of a login whose values are kept.
const STATEMENTS: usize = 1024;
/// Bytes of rows that one call may bind, and that a login keeps.
const BYTES: usize = 1 << 30;
/// The name of the table that has the rows of a statement for many.
const MANY: &str = "stoa rows";

/// Values that were bound, with their size in bytes, by the handles of their statements; those of the last ones.
#[derive(Default)]
pub(crate) struct Bound(VecDeque<(Vec<u8>, Vec<RecordBatch>, usize)>);

impl Login {
    /// The statement of a handle, with the values that were bound to it.
    pub fn prepared(&self, handle: &[u8]) -> FlightResult<Work> {
        let wrong = || Failure::new(FailureKind::User, "unknown prepared statement handle: prepare it again");
        let request = handle.get(NUMBER..).and_then(|request| ActionCreatePreparedStatementRequest::decode(request).ok());
        let request = request.ok_or_else(wrong)?;
        let bound = self.bound.lock().0.iter().find(|(known, ..)| known == handle).map(|(_, rows, _)| rows.clone());
        Ok(Work { bound: bound.unwrap_or_default(), ..self.work(&request.query, request.transaction_id())? })
    }

    /// Prepares a statement: its handle, its columns as far as they are known, and its parameters.
    pub fn prepare(&self, request: &ActionCreatePreparedStatementRequest) -> FlightResult<ActionCreatePreparedStatementResult> {
        let work = self.work(&request.query, request.transaction_id())?;
        let columns =
            if work.returns_rows { work.session.columns(&work.sql).map_err(stoa_engine::Error::into_failure)? } else { None };
        let handle = [&rand::random::<[u8; NUMBER]>()[..], &request.encode_to_vec()].concat();
        let bytes = |schema: &SchemaRef| schema_bytes(schema).map_err(internal);
        Ok(ActionCreatePreparedStatementResult {
            prepared_statement_handle: handle.into(),
            dataset_schema: columns.map(|columns| bytes(&client_schema(&columns))).transpose()?.unwrap_or_default(),
            parameter_schema: if work.parameters.is_empty() { Default::default() } else { bytes(&work.parameter_schema())? },
        })
    }

    /// Forgets the values of a statement.
    pub fn unbind(&self, handle: &[u8]) {
        self.bound.lock().0.retain(|(known, ..)| known != handle);
    }

    /// Keeps the values with which a query runs next.
    pub fn bind(&self, handle: &[u8], rows: &mut FlightRows) -> FlightResult<Vec<u8>> {
        let batches = all(rows)?;
        self.unbind(handle);
        let (bytes, mut bound) = (batches.iter().map(stoa_exec::row_bytes).sum(), self.bound.lock());
        bound.0.push_back((handle.to_vec(), batches, bytes));
        while bound.0.len() > STATEMENTS || bound.0.iter().map(|(.., bytes)| bytes).sum::<usize>() > BYTES {
            bound.0.pop_front();
        }
        Ok(DoPutPreparedStatementResult { prepared_statement_handle: Some(handle.to_vec().into()) }.encode_to_vec())
    }

    /// Runs a statement for each row that the client sends: for all of them, or none.
    pub fn update(&self, handle: &[u8], rows: &mut FlightRows, cancelled: &Cancelled) -> FlightResult<i64> {
        let (mut work, batches) = (self.prepared(handle)?, all(rows)?);
        if !batches.is_empty() {
            work.bound = batches;
        }
        // As a table, nested values reach their columns without becoming JSON.
        let is_nested = |rows: &RecordBatch| rows.schema_ref().fields().iter().any(|field| field.data_type().is_nested());
        if (work.has_several_rows() || work.bound.iter().any(is_nested))
            && let Some(sql) = work.insert_from(&work.bound[0])?
        {
            let table = work.session.with_type_quota(|| given(&work.bound))?;
            work = Work { session: work.session.with_tables(vec![table]), sql, bound: vec![], ..work };
        }
        Ok(self.complete(&work, false, cancelled)?.0)
    }
}

impl Work {
    /// The columns of the values. Which types they have is up to the client.
    fn parameter_schema(&self) -> SchemaRef {
        let field = |number: usize| Field::new(number.to_string(), DataType::Null, true);
        Arc::new(Schema::new((1..=self.parameters.len()).map(field).collect::<Vec<_>>()))
    }

    /// The values of a row, in the order of the parameters.
    pub fn values(&self, rows: &RecordBatch, row: usize) -> Result<Vec<Literal>> {
        let (given, mut next) = (self.session.with_type_quota(|| literals(rows, row, self.session.native_types()))?, 0);
        let mut value = |parameter: &Parameter| {
            let at = match parameter {
                Parameter::Next => {
                    next += 1;
                    Some(next - 1)
                }
                Parameter::Number(number) => number.checked_sub(1),
                Parameter::Name(name) => rows.schema_ref().index_of(name).ok(),
            };
            let missing = || Failure::new(FailureKind::User, format!("no value supplied for parameter {parameter:?}"));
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
            let what = format!("the rows of one call exceed {} MiB: use bulk ingestion instead", BYTES >> 20);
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
    let columns = names(&batches[0]).into_iter().zip(sql_types(batches[0].schema_ref(), false)?).collect();
    GivenTable::of_rows(MANY.to_owned(), columns, batches).map_err(internal)
}
