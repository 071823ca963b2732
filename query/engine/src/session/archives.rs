//! Statements about archives in a session: its time zone, its allowed directories, and the way to the leader.

use arrow::array::AsArray;
use arrow::datatypes::Int64Type;
use stoa_admin::internal::quote_text;
use stoa_backup::internal::{Moment, shown_time};
use stoa_exec::{CancelToken, Progress};
use stoa_sql::Statement;
use stoa_sql::internal::{ArchiveStatement, RestoreTarget};

use super::Dispatcher;
use crate::archives::ArchiveCommands;
use crate::{Error, Outcome, Result};

impl Dispatcher {
    pub(super) fn run_archive_statement(
        &self,
        statement: &ArchiveStatement,
        cancel: &CancelToken,
        progress: &Progress,
    ) -> Result<Outcome> {
        let (mut statement, mut utc) = (statement.clone(), 0);
        if let ArchiveStatement::Restore { at: RestoreTarget::Time(time), .. } = &mut statement {
            utc = instant(self, time, cancel)?;
            *time = shown_time(utc);
        }
        // Listing a location needs no leader.
        if !matches!(statement, ArchiveStatement::Show { place: Some(_) })
            && let Some((outcome, _)) = self.store().deployment().forward(&statement.sql(), cancel)?
        {
            return Ok(outcome);
        }
        statement.place_mut().map_or(Ok(()), |place| self.cx().file_access().confine_place(place))?;
        let commands = ArchiveCommands::of(self.store(), cancel)?;
        let ArchiveStatement::Restore { command, at } = &statement else { return commands.run(&statement) };
        let moment = match at {
            RestoreTarget::Time(_) => Moment::Time(utc),
            RestoreTarget::Milestone(name) => Moment::Milestone(name),
            RestoreTarget::Latest => Moment::Latest,
        };
        let (command, warning) = commands.at(command, moment)?;
        match (crate::ddl::restore::administer(self.writes(), &command, progress, cancel)?, warning) {
            (Outcome::Done(message), Some(warning)) => {
                self.cx().diagnostics.warn(warning.clone());
                Ok(Outcome::Done(format!("{message}. Warning: {warning}")))
            }
            (outcome, _) => Ok(outcome),
        }
    }
}

/// A timestamp in the session's time zone, as microseconds since 1970.
fn instant(session: &Dispatcher, time: &str, cancel: &CancelToken) -> Result<i64> {
    let invalid = || Error::Invalid(format!("'{time}' is not a valid time: expected one such as '2027-01-01 10:00:00'"));
    let parsed = stoa_sql::parse(&format!("SELECT epoch_us(TRY_CAST({} AS TIMESTAMPTZ))", quote_text(time)))?;
    let [Statement::Query(query)] = &parsed[..] else { return Err(invalid()) };
    let row = session.single_row(query, cancel)?;
    let utc = row.column(0).as_primitive_opt::<Int64Type>().and_then(|column| column.iter().next()?);
    utc.filter(|utc| !shown_time(*utc).is_empty()).ok_or_else(invalid)
}
