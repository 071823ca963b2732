//! A statement with its values and tables, and how a place runs it.

use stoa_client::{Client, Part};
use stoa_engine::{Error, GivenTable, Outcome, sql_type_name};
use stoa_error::{Failure, FailureKind};
use stoa_files::ColumnRequest;
use stoa_sql::quote_identifier;

use crate::flow::Flow;
use crate::nested_blobs;
use crate::place::Place;
use crate::values::Value;

/// A statement that is to run.
pub struct Statement {
    /// Its text, with `?` for each value.
    pub sql: String,
    pub values: Vec<Value>,
    /// Tables of this process that it reads.
    pub tables: Vec<GivenTable>,
}

/// An error of a statement, or of the flow that takes its rows.
struct Stop(Failure);

impl From<Error> for Stop {
    fn from(error: Error) -> Stop {
        Stop(error.into_failure())
    }
}

impl Statement {
    /// Runs it and hands all that it gives to the flow.
    pub fn run(self, place: &Place, flow: &Flow) -> Result<(), Failure> {
        match place {
            Place::Here { session, .. } => self.run_here(session, flow),
            Place::There(client) => self.run_there(client, flow),
        }
    }

    fn run_here(self, session: &stoa_engine::Session, flow: &Flow) -> Result<(), Failure> {
        // Other threads may run statements in this session.
        let session = session.apart();
        let session = if self.tables.is_empty() { session } else { session.with_tables(self.tables) };
        let mut each = |outcome: Outcome| flow.take(outcome, session.affected_rows()).map_err(Stop);
        let ran = if self.values.is_empty() {
            session.run(&self.sql, &flow.cancel, &flow.progress, &mut each)
        } else {
            let prepared = session.prepare(&self.sql).map_err(Error::into_failure)?;
            let values: Vec<_> = self.values.iter().map(Value::literal).collect();
            session.run_prepared(&prepared, &values, &flow.cancel, &flow.progress, &mut each)
        };
        ran.map_err(|Stop(failure)| failure)
    }

    fn run_there(mut self, client: &Client, flow: &Flow) -> Result<(), Failure> {
        let native: Vec<_> =
            self.values.iter().map(|value| if let Value::Native(literal) = value { Some(&**literal) } else { None }).collect();
        if native.iter().any(Option::is_some) {
            self.sql = stoa_sql::inline_parameters(&self.sql, &native).map_err(|error| Error::from(error).into_failure())?;
            self.values.retain(|value| !matches!(value, Value::Native(_)));
        }
        let mut copies = Copies { client, names: vec![] };
        for table in &self.tables {
            flow.cancel.check().map_err(|_| Failure::cancelled())?;
            copies.add(table, &self.sql)?;
        }
        let cancelled = flow.cancel.flag();
        if self.values.is_empty() {
            let mut follow = |how_far| flow.progress.follow(how_far);
            let mut each = |part| flow.take(outcome(part), client.changed_rows());
            return client.stream_followed(&self.sql, cancelled, &mut follow, &mut each);
        }
        let values: Vec<_> = self.values.iter().map(Value::parameter).collect();
        client.prepare(&self.sql)?.execute(&values, cancelled, &mut |output| {
            let outcome = match output {
                stoa_client::Output::Rows(rows) => Outcome::Rows { schema: rows.schema, batches: rows.batches },
                stoa_client::Output::Text(text) => Outcome::Done(text),
                stoa_client::Output::Plan(text) => Outcome::Plan(text),
            };
            flow.take(outcome, client.changed_rows())
        })
    }
}

fn outcome(part: Part) -> Outcome {
    match part {
        Part::Columns(schema) => Outcome::Rows { schema, batches: vec![] },
        Part::Rows(batches) => Outcome::More(batches),
        Part::Text(text) => Outcome::Done(text),
        Part::Plan(text) => Outcome::Plan(text),
    }
}

/// Tables of this process as temporary ones of a server's session, for one statement.
struct Copies<'a> {
    client: &'a Client,
    names: Vec<String>,
}

impl Copies<'_> {
    fn add(&mut self, table: &GivenTable, sql: &str) -> Result<(), Failure> {
        let name = quote_identifier(&table.name);
        let columns = table.columns.iter().map(|(column, ty)| format!("{} {}", quote_identifier(column), sql_type_name(*ty)));
        let columns = columns.collect::<Vec<_>>().join(", ");
        run(self.client, &format!("CREATE TEMPORARY TABLE {name} ({columns})"))?;
        self.names.push(name);
        let mut all: Vec<_> =
            table.columns.iter().zip(0..).map(|((_, ty), ordinal)| ColumnRequest::whole(ordinal, *ty)).collect();
        let mut has_blobs = false;
        let needs_blobs = std::cell::LazyCell::new(|| nested_blobs::are_needed(self.client, sql));
        for (request, native) in all.iter_mut().zip(table.rows.native_types().unwrap_or_default()) {
            if request.ty.is_json() && nested_blobs::are_in(native) && *needs_blobs {
                (request.ty, has_blobs) = (native, true);
            }
        }
        let rows = table.rows.open_as(all, None).map_err(|error| Error::from(error).into_failure())?;
        let mut loader = self.client.load(&table.name)?;
        while let Some(batch) = rows.next().map_err(|error| Error::from(error).into_failure())? {
            let batch = if has_blobs { nested_blobs::as_json(&batch) } else { Ok(batch) };
            loader.push(&batch.map_err(|error| Failure::new(FailureKind::User, error.to_string()))?)?;
        }
        loader.finish().map(drop)
    }
}

impl Drop for Copies<'_> {
    fn drop(&mut self) {
        for name in &self.names {
            // The session has it until it ends, and the next copy of that name then fails with its reason.
            let _ = run(self.client, &format!("DROP TABLE IF EXISTS {name}"));
        }
    }
}

fn run(client: &Client, sql: &str) -> Result<(), Failure> {
    client.execute(sql, &stoa_client::Cancelled::default(), &mut |_| Ok(()))
}
