//! Statements about continuous archives.

use std::time::Duration;

use stoa_admin::internal::quote_text;
use stoa_admin::{AdminCommand, BackupsCommand, Effect, quote_identifier};

/// The units of a retention period, with their seconds, longest first.
pub(crate) const KEEP_UNITS: [(&str, u64); 4] = [("DAY", 24 * 3600), ("HOUR", 3600), ("MINUTE", 60), ("SECOND", 1)];

/// See the module. An empty database is that of the session.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(missing_docs)]
pub enum ArchiveStatement {
    /// `ALTER DATABASE [d] SET ARCHIVE TO 'location' [KEEP n unit]`.
    Start { database: String, place: String, keep: Option<Duration> },
    /// `ALTER DATABASE [d] SET ARCHIVE OFF`.
    Stop { database: String },
    /// `CREATE MILESTONE 'name'`.
    CreateMilestone { name: String },
    /// `DROP MILESTONE 'name' [IN 'location']`.
    DropMilestone { name: String, place: Option<String> },
    /// `SHOW ARCHIVE [IN 'location']`.
    Show { place: Option<String> },
    /// `DROP ARCHIVE 'name' IN 'location' [FORCE]`.
    Drop { name: String, place: String, force: bool },
    /// `RESTORE ... AT target`. The command names no backup.
    Restore { command: AdminCommand, at: RestoreTarget },
}

/// What follows AT.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RestoreTarget {
    /// A timestamp, by default in the session's time zone.
    Time(String),
    /// The name of a milestone.
    Milestone(String),
    /// The end of the archive.
    Latest,
}

/// A retention period as KEEP reads it.
#[must_use]
pub fn shown_keep(keep: Duration) -> String {
    let (unit, seconds) = KEEP_UNITS.into_iter().find(|(_, unit)| keep.as_secs().is_multiple_of(*unit)).unwrap_or(("SECOND", 1));
    let number = keep.as_secs() / seconds;
    format!("{number} {unit}{}", if number == 1 { "" } else { "S" })
}

impl ArchiveStatement {
    /// What it changes.
    #[must_use]
    pub fn effect(&self) -> Effect {
        match self {
            ArchiveStatement::Show { .. } => Effect::None,
            ArchiveStatement::Drop { .. } | ArchiveStatement::DropMilestone { .. } => Effect::Outside,
            ArchiveStatement::Start { .. }
            | ArchiveStatement::Stop { .. }
            | ArchiveStatement::CreateMilestone { .. }
            | ArchiveStatement::Restore { .. } => Effect::Catalog,
        }
    }

    /// The location that it names.
    pub fn place_mut(&mut self) -> Option<&mut String> {
        match self {
            ArchiveStatement::Start { place, .. }
            | ArchiveStatement::Drop { place, .. }
            | ArchiveStatement::Restore {
                command:
                    AdminCommand::Restore { from: place, .. } | AdminCommand::Backups(BackupsCommand::RestoreTable { place, .. }),
                ..
            } => Some(place),
            ArchiveStatement::DropMilestone { place, .. } | ArchiveStatement::Show { place } => place.as_mut(),
            ArchiveStatement::Stop { .. } | ArchiveStatement::CreateMilestone { .. } | ArchiveStatement::Restore { .. } => None,
        }
    }

    /// Its text, in Stoa's own dialect.
    #[must_use]
    pub fn sql(&self) -> String {
        let alter = |database: &str| match database {
            "" => "ALTER DATABASE SET ARCHIVE".to_owned(),
            name => format!("ALTER DATABASE {} SET ARCHIVE", quote_identifier(name)),
        };
        let within = |place: Option<&String>| place.map(|place| format!(" IN {}", quote_text(place))).unwrap_or_default();
        match self {
            ArchiveStatement::Start { database, place, keep } => {
                let keep = keep.map(|keep| format!(" KEEP {}", shown_keep(keep))).unwrap_or_default();
                format!("{} TO {}{keep}", alter(database), quote_text(place))
            }
            ArchiveStatement::Stop { database } => format!("{} OFF", alter(database)),
            ArchiveStatement::CreateMilestone { name } => format!("CREATE MILESTONE {}", quote_text(name)),
            ArchiveStatement::DropMilestone { name, place } => {
                format!("DROP MILESTONE {}{}", quote_text(name), within(place.as_ref()))
            }
            ArchiveStatement::Show { place } => format!("SHOW ARCHIVE{}", within(place.as_ref())),
            ArchiveStatement::Drop { name, place, force } => {
                format!("DROP ARCHIVE {}{}{}", quote_text(name), within(Some(place)), if *force { " FORCE" } else { "" })
            }
            ArchiveStatement::Restore { command, at } => match at {
                RestoreTarget::Time(time) => format!("{} AT TIME {}", command.sql(), quote_text(time)),
                RestoreTarget::Milestone(name) => format!("{} AT MILESTONE {}", command.sql(), quote_text(name)),
                RestoreTarget::Latest => format!("{} AT LATEST", command.sql()),
            },
        }
    }
}
