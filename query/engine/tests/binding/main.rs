//! Tests of parsing, binding and planning through a session, on threads with the default stack.

mod full_type_registry;
mod limits;
mod quoting;
mod stored_session_functions;
mod stored_zones;

use std::sync::Arc;

use arrow::util::display::array_value_to_string;
use stoa_engine::{Embedded, Error, Outcome, Session};
use stoa_exec::{CancelToken, Progress, Settings};
use stoa_plan::Literal;

/// A database with a table `t (a)` of one row.
struct Database {
    session: Session,
    _folder: tempfile::TempDir,
}

/// The column names of a result, and its values row by row.
#[derive(Debug, Default)]
struct Answer {
    names: Vec<String>,
    values: Vec<String>,
}

impl Database {
    fn new() -> Database {
        let folder = tempfile::tempdir().unwrap();
        let options = stoa_columnstore::Options { fsync: false, ..Default::default() };
        let store = Embedded::open(folder.path(), options, Settings::default(), 2, 1 << 30).unwrap();
        let database = Database { session: Session::new(Arc::new(store)), _folder: folder };
        database.ok("CREATE TABLE t AS SELECT 1 AS a");
        database
    }

    fn run(&self, sql: &str, parameters: &[Literal], cancel: &CancelToken) -> Result<Answer, Error> {
        let mut answer = Answer::default();
        let mut each = |outcome| {
            if let Outcome::Rows { schema, .. } = &outcome {
                answer.names = schema.fields().iter().map(|field| field.name().clone()).collect();
            }
            if let Outcome::Rows { batches, .. } | Outcome::More(batches) = &outcome {
                for (batch, row) in batches.iter().flat_map(|batch| (0..batch.num_rows()).map(move |row| (batch, row))) {
                    answer.values.extend(batch.columns().iter().map(|column| array_value_to_string(column, row).unwrap()));
                }
            }
            Ok::<(), Error>(())
        };
        match parameters {
            [] => self.session.run(sql, cancel, &Progress::default(), &mut each)?,
            _ => self.session.run_prepared(&self.session.prepare(sql)?, parameters, cancel, &Progress::default(), &mut each)?,
        }
        Ok(answer)
    }

    fn ok(&self, sql: &str) -> Answer {
        self.run(sql, &[], &CancelToken::default()).unwrap_or_else(|error| panic!("{sql:.300}: {error}"))
    }
}
