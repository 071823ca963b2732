//! Statements of the page: their results as JSON, values as text.

use std::time::Instant;

use arrow::array::RecordBatch;
use arrow::datatypes::SchemaRef;
use serde_json::{Value, json};
use stoa_engine::{Error, Outcome};
use stoa_error::Failure;
use stoa_exec::{CancelToken, Progress};
use stoa_files::Texts;
use stoa_plan::DataType;
use stoa_rpc::session::Cancelled;
use stoa_server::BackendSession;
use stoa_sql::Statement;

use crate::Asked;
use crate::logins::TABS;

/// Rows of a result where the page does not say.
const ROWS: usize = 1000;
/// Bytes of a result that are sent at most.
const BYTES: usize = 16 << 20;

/// Why a statement ended early.
enum Stop {
    Failed(Error),
    /// The page has all rows that it shows.
    Enough,
}

impl From<Error> for Stop {
    fn from(error: Error) -> Stop {
        Stop::Failed(error)
    }
}

/// The result of one statement.
#[derive(Default)]
struct Taken {
    columns: Option<Value>,
    rows: String,
    count: usize,
    limit: usize,
    /// Whether there are rows that are not sent.
    more: bool,
    /// What there is besides rows.
    text: Option<(&'static str, String)>,
}

/// Runs statements: all results, and the error that ended them, if any.
pub(crate) fn statements(session: &dyn BackendSession, asked: &Asked, cancelled: &Cancelled) -> String {
    let (sql, rows) = (asked.sql.as_str(), asked.rows);
    let (mut results, mut error) = (vec![], Value::Null);
    match stoa_sql::split(sql) {
        Ok(statements) if asked.single && statements.len() > 1 => {
            error = described(&Error::Invalid("expected one query, found several statements".into()).into_failure(), sql);
        }
        Ok(statements) => {
            for (statement, text) in statements {
                match one(session, &statement, &text, if rows == 0 { ROWS } else { rows }, cancelled) {
                    Ok(result) => results.push(result),
                    Err(failure) => {
                        error = described(&failure, &text);
                        break;
                    }
                }
            }
        }
        Err(failure) => error = described(&Error::from(failure).into_failure(), sql),
    }
    reply(session, &results, &error)
}

/// Refuses the first statements of a tab that has lost its session: they may rely on its transaction, database or settings.
pub(crate) fn evicted(session: &dyn BackendSession, asked: &Asked) -> String {
    let what = format!(
        "the session was ended because this login has more than {TABS} tabs: any open transaction was rolled back, \
         locks and settings were reset, and this statement was not run"
    );
    reply(session, &[], &described(&Error::Invalid(what).into_failure(), &asked.sql))
}

fn reply(session: &dyn BackendSession, results: &[String], error: &Value) -> String {
    let session = session.session();
    let (database, open) = (json!(session.database()), session.in_transaction());
    format!("{{\"results\":[{}],\"error\":{error},\"database\":{database},\"transaction\":{open}}}", results.join(","))
}

fn described(failure: &Failure, sql: &str) -> Value {
    json!({ "message": failure.message, "place": failure.place, "sql": echoed(sql) })
}

/// The text of a statement for the page, which must not display credentials.
fn echoed(sql: &str) -> &str {
    if stoa_sql::has_credentials(sql) { "(a statement with credentials)" } else { sql }
}

fn one(
    session: &dyn BackendSession,
    statement: &Statement,
    sql: &str,
    limit: usize,
    cancelled: &Cancelled,
) -> Result<String, Failure> {
    let (cancel, progress, began) = (CancelToken::from(cancelled.clone()), Progress::default(), Instant::now());
    let mut taken = Taken { limit, ..Taken::default() };
    session.run(
        sql,
        cancelled,
        &mut || match session.session().run(sql, &cancel, &progress, &mut |outcome| taken.take(outcome)) {
            Ok(()) | Err(Stop::Enough) => Ok(()),
            Err(Stop::Failed(error)) => Err(error.into_failure()),
        },
    )?;
    let Taken { columns, rows, more, text, .. } = taken;
    let mut result = json!({
        "sql": echoed(sql),
        "query": matches!(statement, Statement::Query(_)),
        "columns": columns,
        "more": more,
        "milliseconds": began.elapsed().as_secs_f64() * 1e3,
    });
    if let (Some((kind, text)), Some(result)) = (text, result.as_object_mut()) {
        result.insert(kind.to_owned(), json!(text));
    }
    let mut result = result.to_string();
    result.pop();
    Ok(format!("{result},\"rows\":[{rows}]}}"))
}

impl Taken {
    fn take(&mut self, outcome: Outcome) -> Result<(), Stop> {
        match outcome {
            Outcome::Rows { schema, batches } => {
                self.columns = Some(columns(&schema));
                batches.iter().try_for_each(|batch| self.add(batch))
            }
            Outcome::More(batches) => batches.iter().try_for_each(|batch| self.add(batch)),
            Outcome::Plan(text) => {
                self.text = Some(("plan", text));
                Ok(())
            }
            Outcome::Done(text) => {
                self.text = Some(("message", text));
                Ok(())
            }
        }
    }

    fn add(&mut self, batch: &RecordBatch) -> Result<(), Stop> {
        let failed = |error: std::io::Error| Stop::Failed(Error::Invalid(error.to_string()));
        let texts = Texts::new(batch).map_err(failed)?;
        let mut text = String::new();
        for row in 0..batch.num_rows() {
            if self.count >= self.limit || self.rows.len() >= BYTES {
                self.more = true;
                return Err(Stop::Enough);
            }
            self.rows.push_str(if self.count == 0 { "[" } else { ",[" });
            for column in 0..batch.num_columns() {
                text.clear();
                let value = if texts.write(row, column, &mut text).map_err(failed)? { json!(text) } else { Value::Null };
                if column > 0 {
                    self.rows.push(',');
                }
                self.rows.push_str(&value.to_string());
            }
            self.rows.push(']');
            self.count += 1;
        }
        Ok(())
    }
}

fn columns(schema: &SchemaRef) -> Value {
    let column = |field: &arrow::datatypes::FieldRef| {
        let ty = match stoa_files::native_type(field) {
            DataType::Json | DataType::Utf8 => DataType::from_arrow(field.data_type()).map(DataType::name),
            ty => Some(ty.name()),
        };
        json!({ "name": field.name(), "type": ty, "numeric": field.data_type().is_numeric() })
    };
    schema.fields().iter().map(column).collect()
}
