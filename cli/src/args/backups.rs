//! The commands of `stoa admin` that are about backups.

use clap::{ArgGroup, Subcommand};

/// The commands of `stoa admin` that are about backups.
#[derive(Debug, Subcommand)]
pub enum BackupsCommand {
    /// Take a consistent online backup of a database
    Backup {
        /// Database name
        #[arg(value_name = "DATABASE")]
        of: String,
        /// Backup location: a directory shared by all nodes under the same path, or s3://BUCKET/PREFIX
        #[arg(long, value_name = "LOCATION")]
        to: String,
        /// Copy only data that earlier backups in this location do not contain
        #[arg(long)]
        incremental: bool,
    },
    /// Restore a database from a backup
    Restore {
        /// Name of the database in the backup
        #[arg(value_name = "DATABASE")]
        of: String,
        /// Backup location: a directory or s3://BUCKET/PREFIX
        #[arg(long, value_name = "LOCATION")]
        from: String,
        /// Name of the backup to restore [default: the latest]
        #[arg(long, value_name = "NAME")]
        backup: Option<String>,
        /// Name of the restored database [default: the original name]
        #[arg(long = "as", value_name = "NAME")]
        new_name: Option<String>,
    },
    /// Restore one table from a backup
    RestoreTable {
        /// Name of the database in the backup
        #[arg(value_name = "DATABASE")]
        of: String,
        /// Name of the table in the backup
        table: String,
        /// Backup location: a directory or s3://BUCKET/PREFIX
        #[arg(long, value_name = "LOCATION")]
        from: String,
        /// Name of the backup to restore [default: the latest]
        #[arg(long, value_name = "NAME")]
        backup: Option<String>,
        /// Name of the restored table [default: the original name]
        #[arg(long = "as", value_name = "NAME")]
        new_name: Option<String>,
        /// Database of the restored table [default: the original database]
        #[arg(long, value_name = "DATABASE")]
        into: Option<String>,
    },
    /// List the backups in a location
    Backups {
        /// Backup location: a directory or s3://BUCKET/PREFIX
        #[arg(value_name = "LOCATION")]
        place: String,
    },
    /// Verify the backups in a location and list missing or corrupt files
    CheckBackups {
        /// Backup location: a directory or s3://BUCKET/PREFIX
        #[arg(value_name = "LOCATION")]
        place: String,
        /// Verify only this backup
        #[arg(long, value_name = "NAME")]
        backup: Option<String>,
    },
    /// Delete a backup and the segments that no other backup uses
    DropBackup {
        /// Backup name
        backup: String,
        /// Backup location: a directory or s3://BUCKET/PREFIX
        #[arg(long = "in", value_name = "LOCATION")]
        place: String,
        /// Delete the backup even if it appears to be in progress
        #[arg(long)]
        force: bool,
    },
    /// Delete old backups and the segments that no other backup uses
    #[command(group(ArgGroup::new("kept").required(true).args(["keep", "keep_days"])))]
    DropBackups {
        /// Backup location: a directory or s3://BUCKET/PREFIX
        #[arg(long = "in", value_name = "LOCATION")]
        place: String,
        /// Keep the latest N backups of each database
        #[arg(long, value_name = "N")]
        keep: Option<u32>,
        /// Keep backups from the last N days, and the latest backup of each database
        #[arg(long, value_name = "N")]
        keep_days: Option<u32>,
    },
}
