//! DDL is atomic: under crashes, next to readers and writers, and compared with a model.

mod barrier;
mod carry_over;
mod cluster;
mod concurrent;
mod crash;
mod followers;
mod indexes;
mod instant;
mod materialized_views;
mod model;
mod rebuilds;
mod recycle_bin;
mod repair;

use std::path::Path;
use std::sync::Arc;

use arrow::util::display::array_value_to_string;
use stoa_columnstore::Options;
use stoa_engine::{Embedded, Error, Outcome, Session};
use stoa_exec::{CancelToken, Progress, Settings};

use crate::leaves::Leaves;

pub fn options() -> Options {
    Options { fsync: false, default_partitions: 2, ..Options::default() }
}

pub fn open(folder: &Path) -> Session {
    Session::new(Arc::new(Embedded::open(folder, options(), Settings::default(), 1, 1 << 28).unwrap()))
}

pub fn embedded_and_on_leaves(test: impl Fn(&Session)) {
    let folder = tempfile::tempdir().unwrap();
    test(&open(&folder.path().join("embedded")));
    test(&Leaves::start(folder.path(), 2, 3, &Settings::default(), &options()).session);
}

/// The rows of all statements, with commas between values; NULL is empty.
pub fn run(session: &Session, sql: &str) -> Result<Vec<String>, Error> {
    let mut rows = vec![];
    session.run(sql, &CancelToken::default(), &Progress::default(), &mut |outcome| {
        if let Outcome::Plan(text) = outcome {
            rows.push(text);
        } else if let Outcome::Rows { batches, .. } | Outcome::More(batches) = outcome {
            for batch in batches {
                let row =
                    |row| batch.columns().iter().map(|column| array_value_to_string(column, row).unwrap()).collect::<Vec<_>>();
                rows.extend((0..batch.num_rows()).map(|at| row(at).join(",")));
            }
        }
        Ok::<(), Error>(())
    })?;
    Ok(rows)
}

pub fn ok(session: &Session, sql: &str) -> Vec<String> {
    run(session, sql).unwrap_or_else(|error| panic!("{sql}: {error}"))
}

/// Hidden tables and sequences included.
fn table_names(session: &Session) -> Vec<String> {
    session.store().tables().iter().map(|def| def.name.clone()).collect()
}
