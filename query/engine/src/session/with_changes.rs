//! Statements whose WITH changes rows: each of those parts is a statement of its own, and what its RETURNING gives is a table for all that
//! follows. All of them are one transaction.

use stoa_error::Cause;
use stoa_exec::{CancelToken, Progress};
use stoa_plan::DataType;
use stoa_plan::internal::has_volatile_calls;
use stoa_sql::internal::{Parts, parts_of};
use stoa_sql::{Changing, Statement};

use super::Dispatcher;
use crate::consumer::{Out, collect};
use crate::statements::Queries;
use crate::{Error, GivenTable, Outcome, Result};

/// The table that a part gave, if any.
fn table(part: &Changing, outcomes: Vec<Outcome>) -> Result<Option<GivenTable>> {
    let (mut schema, mut rows) = (None, vec![]);
    for outcome in outcomes {
        match outcome {
            Outcome::Rows { schema: own, batches } => (schema, rows) = (Some(own), batches),
            Outcome::More(more) => rows.extend(more),
            Outcome::Plan(_) | Outcome::Done(_) => {}
        }
    }
    let Some(schema) = schema else { return Ok(None) };
    let columns = schema.fields().iter().enumerate().map(|(at, field)| {
        let name = part.columns.get(at).unwrap_or(field.name()).clone();
        let ty = DataType::from_field(field);
        let ty = ty.ok_or_else(|| Error::Invalid(format!("column '{name}' of '{}' has an unsupported type", part.name)))?;
        Ok((name, ty))
    });
    let made = GivenTable::of_rows(part.name.clone(), columns.collect::<Result<_>>()?, &rows);
    made.map(Some).map_err(|error| Error::Exec(error.into()))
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

/// Whether a query calls a volatile function, also through a view or a SQL function.
fn is_volatile(queries: &Queries, statement: &Statement) -> Result<bool> {
    let opened = queries.with_file_tables(statement)?;
    let (queries, statement) = opened.as_ref().map_or((queries, statement), |(queries, statement)| (queries, statement));
    let Statement::Query(query) = statement else { return Ok(false) };
    Ok(stoa_sql::bind_query(query, &queries.view())?.plans().into_iter().any(has_volatile_calls))
}

impl Dispatcher {
    /// Runs a statement and the parts of it that change rows.
    pub(super) fn run_with_changes(
        &self,
        (whole, parts): (&Statement, &Parts),
        cancel: &CancelToken,
        progress: &Progress,
        out: &mut Out<'_>,
    ) -> Result<()> {
        let outcomes = self.atomically(cancel, |session| session.run_parts(whole, parts, cancel, progress))?;
        outcomes.into_iter().try_for_each(|outcome| out.send(outcome))
    }

    /// What the last statement gives, with the rows of the parts as tables.
    fn run_parts(&self, whole: &Statement, parts: &Parts, cancel: &CancelToken, progress: &Progress) -> Result<Vec<Outcome>> {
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
        let (mut split_again, mut volatile, mut bound, mut done) = (None, vec![], 0, 0);
        loop {
            let parts: &Parts = split_again.as_ref().unwrap_or(parts);
            if let Some(cte) = parts.locked.get(bound).filter(|cte| cte.place == done) {
                // As a part, a CTE that cannot be bound reports its own error.
                if is_volatile(with(&given).queries(), &cte.query).unwrap_or(true) {
                    volatile.push(bound);
                    split_again = parts_of(whole, &volatile)?;
                }
                bound += 1;
            } else if let Some(part) = parts.first.get(done) {
                let outcomes = run(&part.statement, &given, true).map_err(|error| with_hint(error, part))?;
                given.splice(..0, table(part, outcomes)?);
                done += 1;
            } else {
                return run(&parts.last, &given, self.queries().keeps_result_types);
            }
        }
    }
}
