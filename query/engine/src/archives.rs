//! Statements about continuous archives, on any store. A store only keeps the targets, and runs an archiver for each.

mod listings;

use std::sync::Arc;
use std::time::{Duration, Instant};

use stoa_admin::{AdminCommand, BackupsCommand};
use stoa_backup::Place;
use stoa_backup::internal::{
    ArchiveStatus, Archiver, Demand, Moment, Point, Target, begin_timeline, create_milestone, drop_milestone, drop_timeline,
    find_point, shown_time,
};
use stoa_exec::CancelToken;
use stoa_sql::internal::{ArchiveStatement, shown_keep};

use crate::{Error, Outcome, Result, Store, count};

const DEFAULT_KEEP: Duration = Duration::from_secs(7 * 24 * 3600);
/// How long a statement waits for a last upload that it can do without.
const LAST_UPLOAD: Duration = Duration::from_secs(30);

/// The archives of a store. A *subject* is a database of a cluster, by its name in lower case, or empty for a data directory.
pub trait Archives {
    /// The subject of a statement that names a database; an empty name is that of the session.
    ///
    /// # Errors
    /// If it cannot be archived.
    fn subject(&self, database: &str) -> Result<String>;

    /// Stores where a subject is archived, and starts or stops its archiver.
    ///
    /// # Errors
    /// If that cannot be stored.
    fn set_target(&self, subject: &str, target: Option<Target>) -> Result<()>;

    /// The timeline that a subject was last archived in or restored from.
    fn last_timeline(&self, subject: &str) -> Option<String>;

    /// Stores that.
    ///
    /// # Errors
    /// If it cannot be stored.
    fn set_last_timeline(&self, subject: &str, timeline: &str) -> Result<()>;

    /// Refuses an absolute location whose files the store would delete.
    ///
    /// # Errors
    /// If it is one.
    fn check_location(&self, _location: &str) -> Result<()> {
        Ok(())
    }

    /// The archivers by subject. On a cluster, only the leader has any.
    fn archivers(&self) -> Vec<(String, Arc<Archiver>)>;
}

/// The archive of a subject in messages.
#[must_use]
pub fn archive_name(subject: &str) -> String {
    if subject.is_empty() { "the archive".to_owned() } else { format!("the archive of '{subject}'") }
}

/// Notes that a database was restored under its own name from an archive, which its next one then supersedes.
pub(crate) fn note_restore(store: &dyn Store, command: &AdminCommand) {
    if let AdminCommand::Backups(BackupsCommand::Restore { database, new_name, backup, .. }) = command
        && let Some((archives, point)) = store.archives().zip(Point::decode(backup)).filter(|_| new_name.is_empty())
        && let Ok(subject) = archives.subject(if store.cluster().is_some() { database } else { "" })
        && archives.archivers().iter().all(|(own, _)| *own != subject)
        && let Err(error) = archives.set_last_timeline(&subject, &point.timeline)
    {
        tracing::warn!(%error, "cannot record the archive that a database was restored from");
    }
}

/// Runs the statements, on the process that has the archivers.
pub(crate) struct ArchiveCommands<'a> {
    store: &'a dyn Store,
    archives: &'a dyn Archives,
    cancel: &'a CancelToken,
}

impl<'a> ArchiveCommands<'a> {
    pub fn of(store: &'a dyn Store, cancel: &'a CancelToken) -> Result<ArchiveCommands<'a>> {
        let archives = store.archives().ok_or_else(|| Error::Invalid("this store cannot be archived".into()))?;
        Ok(ArchiveCommands { store, archives, cancel })
    }

    /// Runs any statement but RESTORE.
    pub fn run(&self, statement: &ArchiveStatement) -> Result<Outcome> {
        let cancelled = || self.is_cancelled();
        let done = match statement {
            ArchiveStatement::Start { database, place, keep } => {
                let subject = self.archives.subject(database)?;
                self.start(&subject, &Place::open(place, true, &cancelled)?, *keep)?
            }
            ArchiveStatement::Stop { database } => self.stop(&self.archives.subject(database)?)?,
            ArchiveStatement::CreateMilestone { name } => {
                let (archiver, Target { location, .. }) = self.own()?;
                let point = archiver.flush(Demand::Head, &cancelled).map_err(|failure| self.or_cancelled(failure.into()))?;
                let milestone = create_milestone(&Place::open(&location, false, &cancelled)?, name, &point)?;
                format!("milestone '{name}' created at {}", shown_time(milestone.utc))
            }
            ArchiveStatement::DropMilestone { name, place } => self.drop_milestone(name, place.as_deref())?,
            ArchiveStatement::Show { place: None } => return listings::statuses(&self.archives.archivers()),
            ArchiveStatement::Show { place: Some(place) } => return listings::contents(&Place::open(place, false, &cancelled)?),
            ArchiveStatement::Drop { name, place, force } => {
                if self.archives.archivers().iter().any(|(_, archiver)| archiver.status().target.timeline == *name) {
                    return Err(Error::Invalid(format!("archive '{name}' is in use: run SET ARCHIVE OFF first")));
                }
                let removed = drop_timeline(&Place::open(place, false, &cancelled)?, name, *force)?;
                format!(
                    "archive '{name}' dropped, {} removed ({})",
                    count(removed.files, "segment"),
                    count(removed.bytes, "byte")
                )
            }
            ArchiveStatement::Restore { .. } => return Err(Error::Invalid("RESTORE must run in a session".into())),
        };
        Ok(Outcome::Done(done))
    }

    /// The command that restores a moment. An archive that this store is writing is first brought up to it; if that fails, there is
    /// a warning.
    pub fn at(&self, command: &AdminCommand, moment: Moment<'_>) -> Result<(AdminCommand, Option<String>)> {
        let mut warning = None;
        let mut command = match command.clone() {
            AdminCommand::Restore { database, new_name, from } => {
                BackupsCommand::Restore { database, new_name, place: from, backup: String::new() }
            }
            AdminCommand::Backups(command) => command,
            _ => return Err(Error::Invalid("this statement is no restore".into())),
        };
        // A data directory that is restored whole takes the database of any archive.
        let is_whole = matches!(command, BackupsCommand::Restore { .. }) && self.store.cluster().is_none();
        if let BackupsCommand::Restore { database, place, backup, .. }
        | BackupsCommand::RestoreTable { database, place, backup, .. } = &mut command
        {
            let cancelled = || self.is_cancelled();
            let (place, implied) = (Place::open(place, false, &cancelled)?, (!is_whole).then(|| self.store.database_name()));
            let database = Some(database.as_str()).filter(|name| !name.is_empty()).or(implied);
            warning = self.catch_up(&place.absolute_name(), database, moment)?;
            *backup = find_point(&place, database, moment)?.to_string();
        }
        Ok((AdminCommand::Backups(command), warning))
    }

    fn catch_up(&self, location: &str, database: Option<&str>, moment: Moment<'_>) -> Result<Option<String>> {
        let mut warning = None;
        for (subject, archiver) in self.archives.archivers() {
            let name = subject.split(' ').next().unwrap_or_default();
            let is_meant = name.is_empty() || database.is_none_or(|database| database.eq_ignore_ascii_case(name));
            let status = archiver.status();
            let is_covered = match moment {
                Moment::Time(utc) => status.windows.last().is_some_and(|window| utc <= window.to),
                Moment::Milestone(_) => true,
                Moment::Latest => false,
            };
            if is_meant
                && status.target.location == location
                && !is_covered
                && let Err(error) = self.last_upload(&archiver, Demand::Head)
                && !archiver.is_closed()
            {
                let end = status.windows.last().map(|window| format!(" after {}", shown_time(window.to))).unwrap_or_default();
                warning = Some(format!("{} may lack the commits{end}: {error}", archive_name(&subject)));
            }
        }
        Ok(self.cancel.check().map(|()| warning)?)
    }

    fn is_cancelled(&self) -> bool {
        self.cancel.check().is_err()
    }

    fn or_cancelled(&self, error: Error) -> Error {
        self.cancel.check().map_or_else(Error::from, |()| error)
    }

    fn archiver(&self, subject: &str) -> Option<Arc<Archiver>> {
        self.archives.archivers().into_iter().find(|(own, _)| own == subject).map(|(_, archiver)| archiver)
    }

    /// The archiver of the session's database.
    fn own(&self) -> Result<(Arc<Archiver>, Target)> {
        let archiver = self.archiver(&self.archives.subject("")?);
        let archiver =
            archiver.ok_or_else(|| Error::Invalid("the database is not archived: see ALTER DATABASE ... SET ARCHIVE".into()))?;
        let target = archiver.status().target;
        Ok((archiver, target))
    }

    fn last_upload(&self, archiver: &Archiver, demand: Demand) -> Result<()> {
        let began = Instant::now();
        Ok(archiver.flush(demand, &|| self.is_cancelled() || began.elapsed() > LAST_UPLOAD).map(drop)?)
    }

    /// Continues the present timeline if it works and is in that place, and otherwise begins one.
    fn start(&self, subject: &str, place: &Place<'_>, keep: Option<Duration>) -> Result<String> {
        let (location, former) = (place.absolute_name(), self.archiver(subject));
        let before = former.as_ref().map(|archiver| archiver.status().target);
        let keep = keep.or(before.as_ref().map(|target| target.keep)).unwrap_or(DEFAULT_KEEP);
        if let Some((archiver, before)) = former.as_ref().zip(before).filter(|(_, before)| before.location == location) {
            match archiver.flush(Demand::Verify, &|| self.is_cancelled()) {
                Ok(_) => {
                    return self
                        .archives
                        .set_target(subject, Some(Target { keep, ..before }))
                        .and_then(|()| self.started(subject));
                }
                Err(failure) if !archiver.is_ended() => return Err(self.or_cancelled(failure.into())),
                Err(_) => {}
            }
        }
        self.archives.check_location(&location)?;
        let (timeline, follows) = (begin_timeline(place)?, self.archives.last_timeline(subject));
        let is_replaced = former.is_some_and(|former| {
            let _ = self.last_upload(&former, Demand::Close);
            true
        });
        let first_upload = || {
            self.archives.set_target(subject, Some(Target { location, timeline: timeline.clone(), follows, keep }))?;
            let archiver = self.archiver(subject).ok_or_else(|| Error::retryable("the leader changed: see SHOW ARCHIVE"))?;
            Ok(archiver.flush(Demand::Head, &|| self.is_cancelled())?)
        };
        match first_upload() {
            Ok(_) => self.archives.set_last_timeline(subject, &timeline).and_then(|()| self.started(subject)),
            Err(error) if is_replaced => self.archives.set_last_timeline(subject, &timeline).and(Err(self.or_cancelled(error))),
            Err(error) => {
                if self.archives.set_target(subject, None).is_ok() {
                    let _ = drop_timeline(place, &timeline, true);
                }
                Err(self.or_cancelled(error))
            }
        }
    }

    fn started(&self, subject: &str) -> Result<String> {
        let status = self.archiver(subject).ok_or_else(|| Error::retryable("the leader changed: see SHOW ARCHIVE"))?.status();
        let (Target { location, keep, .. }, from) = (&status.target, status.windows.first().map_or(0, |window| window.from));
        Ok(format!("archiving to '{location}' for {}, restorable from {}", shown_keep(*keep).to_lowercase(), shown_time(from)))
    }

    fn stop(&self, subject: &str) -> Result<String> {
        let Some(archiver) = self.archiver(subject) else { return Ok("archiving is already off".into()) };
        let closed = self.last_upload(&archiver, Demand::Close);
        self.archives.set_target(subject, None)?;
        let ArchiveStatus { target, windows, .. } = archiver.status();
        let end = windows.last().map(|window| format!(", and ends at {}", shown_time(window.to))).unwrap_or_default();
        let missed = closed.err().map(|error| format!("; the last upload failed: {error}")).unwrap_or_default();
        Ok(format!("archiving is off: archive '{}' stays in '{}'{end}{missed}", target.timeline, target.location))
    }

    fn drop_milestone(&self, name: &str, place: Option<&str>) -> Result<String> {
        let (location, timeline) = match place {
            Some(place) => (place.to_owned(), None),
            None => self.own().map(|(_, target)| (target.location, Some(target.timeline)))?,
        };
        if !drop_milestone(&Place::open(&location, false, &|| self.is_cancelled())?, name, timeline.as_deref())? {
            return Err(Error::Invalid(format!("milestone '{name}' does not exist: see SHOW ARCHIVE IN")));
        }
        Ok(format!("milestone '{name}' dropped"))
    }
}
