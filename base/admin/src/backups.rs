//! Commands about the backups in a place.

use crate::{if_set, named, quote_identifier, text};

/// A command about the backups in a place: a folder that every node has, or `s3://bucket/prefix`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BackupsCommand {
    /// `SHOW BACKUPS`.
    List {
        /// The place.
        place: String,
    },
    /// `CHECK BACKUPS`.
    Check {
        /// The place.
        place: String,
        /// The backup; empty: all.
        backup: String,
    },
    /// `RESTORE DATABASE` from one of them.
    Restore {
        /// The database; empty: the session's.
        database: String,
        /// Its new name; empty: it keeps its own.
        new_name: String,
        /// The place.
        place: String,
        /// The backup.
        backup: String,
    },
    /// `RESTORE TABLE`.
    RestoreTable {
        /// The database in the backup; empty: the session's.
        database: String,
        /// The table in the backup.
        table: String,
        /// The database of the restored table; empty: `database`.
        new_database: String,
        /// The name of the restored table; empty: `table`.
        new_name: String,
        /// The place.
        place: String,
        /// The backup; empty: the latest.
        backup: String,
    },
    /// `DROP BACKUP`.
    Drop {
        /// The place.
        place: String,
        /// The backup.
        backup: String,
        /// Also one that may not be finished yet.
        force: bool,
    },
    /// `DROP BACKUPS`.
    DropOld {
        /// The place.
        place: String,
        /// The newest backups of each database that stay: their number, or their age in days.
        keep: u32,
        /// Whether `keep` counts days. The newest whole backup stays in any case.
        days: bool,
    },
}

impl BackupsCommand {
    /// The statement that does the same.
    pub(crate) fn sql(&self) -> String {
        match self {
            BackupsCommand::List { place } => format!("SHOW BACKUPS IN {}", text(place)),
            BackupsCommand::Check { place, backup } if backup.is_empty() => format!("CHECK BACKUPS IN {}", text(place)),
            BackupsCommand::Check { place, backup } => format!("CHECK BACKUP {} IN {}", text(backup), text(place)),
            BackupsCommand::Restore { database, new_name, place, backup } => {
                let new_name = if new_name.is_empty() { String::new() } else { format!(" AS {}", quote_identifier(new_name)) };
                format!("RESTORE DATABASE{}{new_name} FROM {} IN {}", named(database), text(backup), text(place))
            }
            BackupsCommand::RestoreTable { database, table, new_database, new_name, place, backup } => {
                let qualified = |database: &str, table: &str| match database {
                    "" => quote_identifier(table),
                    database => format!("{}.{}", quote_identifier(database), quote_identifier(table)),
                };
                let target = match (new_database.as_str(), new_name.as_str()) {
                    ("", "") => String::new(),
                    (database, name) => format!(" AS {}", qualified(database, if name.is_empty() { table } else { name })),
                };
                let backup = if backup.is_empty() { String::new() } else { format!("{} IN ", text(backup)) };
                format!("RESTORE TABLE {}{target} FROM {backup}{}", qualified(database, table), text(place))
            }
            BackupsCommand::Drop { place, backup, force } => {
                format!("DROP BACKUP {} IN {}{}", text(backup), text(place), if_set(*force, " FORCE"))
            }
            BackupsCommand::DropOld { place, keep, days } => {
                format!("DROP BACKUPS IN {} KEEP {keep}{}", text(place), if_set(*days, " DAYS"))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn places_and_names_stay_what_they_are() {
        let (place, backup) = (String::from("/it's"), String::from("1'2"));
        let check = |backup: &str| BackupsCommand::Check { place: place.clone(), backup: backup.into() }.sql();
        assert_eq!((check(""), check("1")), ("CHECK BACKUPS IN '/it''s'".into(), "CHECK BACKUP '1' IN '/it''s'".into()));
        let drop = BackupsCommand::Drop { place: place.clone(), backup: backup.clone(), force: true };
        assert_eq!(drop.sql(), "DROP BACKUP '1''2' IN '/it''s' FORCE");
        let old = |days| BackupsCommand::DropOld { place: place.clone(), keep: 3, days }.sql();
        assert_eq!(
            (old(false), old(true)),
            ("DROP BACKUPS IN '/it''s' KEEP 3".into(), "DROP BACKUPS IN '/it''s' KEEP 3 DAYS".into())
        );
        let restore = BackupsCommand::Restore { database: "d".into(), new_name: "e\"".into(), place: place.clone(), backup };
        assert_eq!(restore.sql(), "RESTORE DATABASE \"d\" AS \"e\"\"\" FROM '1''2' IN '/it''s'");
        assert_eq!(BackupsCommand::List { place }.sql(), "SHOW BACKUPS IN '/it''s'");
    }
}
