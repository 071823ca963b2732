//! Statements whose WITH changes rows: each of those parts is a statement of its own, and what its RETURNING gives is a table for all that
//! follows. All of them are one transaction.

use arrow::array::RecordBatch;
use arrow::datatypes::SchemaRef;
use stoa_error::Cause;
use stoa_exec::{CancelToken, Progress};
use stoa_plan::DataType;
use stoa_plan::internal::has_volatile_calls;
use stoa_sql::internal::Parts;
use stoa_sql::{Changing, Statement};

use super::Dispatcher;
use crate::consumer::{Out, collect};
use crate::statements::Queries;
use crate::{Error, GivenTable, Outcome, Result};

/// The table that a part gave.
fn table(part: &Changing, schema: &SchemaRef, rows: &[RecordBatch]) -> Result<GivenTable> {
    let columns = schema.fields().iter().enumerate().map(|(at, field)| {
        let name = part.columns.get(at).unwrap_or(field.name()).clone();
        let ty = DataType::from_field(field);
        let ty = ty.ok_or_else(|| Error::Invalid(format!("column '{name}' of '{}' has an unsupported type", part.name)))?;
        Ok((name, ty))
    });
    let made = GivenTable::of_rows(part.name.clone(), columns.collect::<Result<_>>()?, rows);
    made.map_err(|error| Error::Exec(error.into()))
}

/// A locking subquery runs before its statement, so it does not see the columns of that statement.
fn with_hint(mut error: Error, part: &Changing) -> Error {
    if let (Error::Sql(error), Statement::Query(query)) = (&mut error, &part.statement)
        && matches!(error.cause, Cause::NoColumn | Cause::NoTable)
        && query.locks_rows()
    {
        error.message.push_str(" (a subquery with FOR UPDATE cannot be correlated)");
    }
    error
}

/// The readers of a volatile CTE must agree. Other errors are left to them.
fn refuse_volatile(queries: &Queries, cte: &Changing) -> Result<()> {
    let Statement::Query(text) = &cte.statement else { return Ok(()) };
    if queries.plan(text).is_ok_and(|query| query.plans().into_iter().any(has_volatile_calls)) {
        let what = format!("volatile CTE '{}' cannot be read both with FOR UPDATE and elsewhere", cte.name);
        return Err(Error::Known(
            Cause::NotSupported,
            format!("{what}: declare it AS MATERIALIZED, and lock the rows of its table"),
        ));
    }
    Ok(())
}

impl Dispatcher {
    /// Runs a statement and the parts of it that change rows.
    pub(super) fn run_with_changes(
        &self,
        parts: &Parts,
        cancel: &CancelToken,
        progress: &Progress,
        out: &mut Out<'_>,
    ) -> Result<()> {
        let outcomes = self.atomically(cancel, |session| session.run_parts(parts, cancel, progress))?;
        outcomes.into_iter().try_for_each(|outcome| out.send(outcome))
    }

    /// What the last statement gives, with the rows of the parts as tables.
    fn run_parts(&self, parts: &Parts, cancel: &CancelToken, progress: &Progress) -> Result<Vec<Outcome>> {
        let mut given = (*self.names().files.given).clone();
        let with = |given: &[GivenTable]| {
            self.scoped(|names| {
                *names = names.clone().with_temporary_targets();
                names.files = names.files.with_given(given.to_vec());
            })
        };
        let run = |statement: &Statement, given: &[GivenTable], keeps_result_types: bool| {
            let mut session = with(given);
            session.writes.queries.keeps_result_types = keeps_result_types;
            self.cx().diagnostics.current().overwritten.clear();
            collect(|out| session.dispatch(statement, "", cancel, progress, out))
        };
        for part in &parts.first {
            let (mut schema, mut rows) = (None, vec![]);
            for outcome in run(&part.statement, &given, true).map_err(|error| with_hint(error, part))? {
                match outcome {
                    Outcome::Rows { schema: own, batches } => (schema, rows) = (Some(own), batches),
                    Outcome::More(more) => rows.extend(more),
                    Outcome::Plan(_) | Outcome::Done(_) => {}
                }
            }
            if let Some(schema) = schema {
                given.insert(0, table(part, &schema, &rows)?);
            }
        }
        parts.repeated.iter().try_for_each(|cte| refuse_volatile(with(&given).queries(), cte))?;
        run(&parts.last, &given, self.queries().keeps_result_types)
    }
}
