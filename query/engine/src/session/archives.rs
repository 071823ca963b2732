//! Statements about archives in a session: its time zone, its allowed directories, and the way to the leader.

use stoa_backup::internal::{Moment, shown_time};
use stoa_exec::{CancelToken, Progress};
use stoa_sql::internal::{ArchiveStatement, RestoreTarget};

use super::Dispatcher;
use crate::archives::ArchiveCommands;
use crate::stored_values::{instant, invalid_time};
use crate::{Outcome, Result};

impl Dispatcher {
    pub(super) fn run_archive_statement(
        &self,
        statement: &ArchiveStatement,
        cancel: &CancelToken,
        progress: &Progress,
    ) -> Result<Outcome> {
        let (mut statement, mut utc) = (statement.clone(), 0);
        if let ArchiveStatement::Restore { at: RestoreTarget::Time(time), .. } = &mut statement {
            utc = instant(time, self.cx().variables.zone())?;
            *time = Some(shown_time(utc)).filter(|shown| !shown.is_empty()).ok_or_else(|| invalid_time(time))?;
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
