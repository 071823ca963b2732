//! What can go wrong in storage.

use std::path::{Path, PathBuf};

use stoa_error::{Cause, Failure, FailureKind};

/// A storage error. Each names the thing at fault.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The operating system refused.
    #[error("{path}: {source}")]
    Io {
        /// The file or folder.
        path: PathBuf,
        /// Why.
        source: std::io::Error,
    },
    /// A file violates its format: damaged or truncated.
    #[error("{path} is damaged: {what}")]
    Corrupt {
        /// The file.
        path: PathBuf,
        /// What is wrong and where.
        what: String,
    },
    /// A file could not be read, but it is repaired or another copy takes over. Trying again may succeed.
    #[error("{0}; try again")]
    Unreadable(String),
    /// The data directory was written by another version of the format.
    #[error(
        "{path} has format version {found}, but this release reads version {expected}: use the release that wrote it, or reload the data"
    )]
    Version {
        /// The data directory.
        path: PathBuf,
        /// Version found.
        found: u32,
        /// Version that this program reads.
        expected: u32,
    },
    /// Another process uses the data directory.
    #[error("{path} is in use by another process{}", .pid.map(|p| format!(" (pid {p})")).unwrap_or_default())]
    Locked {
        /// The data directory.
        path: PathBuf,
        /// The other process, if it could be read.
        pid: Option<u32>,
    },
    /// No table of this name.
    #[error("table '{0}' does not exist")]
    NoSuchTable(String),
    /// A table or view of this name exists.
    #[error("'{0}' already exists")]
    AlreadyExists(String),
    /// The request does not fit the table: a NULL in a NOT NULL column, a wrong type, ...
    #[error("{0}")]
    Invalid(String),
    /// The same, with a cause that clients know.
    #[error("{1}")]
    Known(Cause, String),
    /// A unique key that is there already.
    #[error("{0}")]
    DuplicateKey(String),
    /// Another transaction committed first. Trying again may succeed.
    #[error("{0} by another transaction that committed first: nothing was changed, run the transaction again")]
    Conflict(String),
    /// The request was made for another definition of the table. It may succeed when it is planned again.
    #[error("table '{0}' was altered concurrently: run the statement again")]
    Altered(String),
    /// Another copy of the partition is its master. The same request may succeed there.
    #[error("this copy of the partition is not its master: {0}; try again")]
    NotMaster(String),
    /// A transaction over several partitions, which comes first, is in doubt. Trying again may succeed.
    #[error("{0}; try again")]
    InDoubt(String),
    /// A read at a timestamp before the oldest retained snapshot. A later timestamp may succeed.
    #[error("snapshot too old; try again")]
    SnapshotExpired {
        /// The timestamp of the oldest retained snapshot.
        oldest: u64,
    },
    /// The function of a [`crate::Predicate::Function`] found values that it cannot take, a division by zero for example.
    #[error("{1}")]
    Function(Cause, String),
    /// Arrow refused.
    #[error(transparent)]
    Arrow(#[from] arrow::error::ArrowError),
}

impl Error {
    /// What a caller may do about it.
    #[must_use]
    pub fn kind(&self) -> FailureKind {
        match self {
            Error::Conflict(_) => FailureKind::Conflict,
            Error::Known(Cause::RowLocked | Cause::RowChanged | Cause::Deadlock, _) => FailureKind::Conflict,
            Error::DuplicateKey(_) => FailureKind::DuplicateKey,
            Error::Altered(_) => FailureKind::Altered,
            Error::NotMaster(_) | Error::Unreadable(_) | Error::InDoubt(_) | Error::SnapshotExpired { .. } => {
                FailureKind::Retryable
            }
            Error::NoSuchTable(_) | Error::AlreadyExists(_) | Error::Invalid(_) | Error::Known(..) | Error::Function(..) => {
                FailureKind::User
            }
            Error::Io { .. } | Error::Corrupt { .. } | Error::Version { .. } | Error::Locked { .. } | Error::Arrow(_) => {
                FailureKind::Fatal
            }
        }
    }

    /// What it is about.
    #[must_use]
    pub fn cause(&self) -> Cause {
        match self {
            Error::NoSuchTable(_) => Cause::NoTable,
            Error::AlreadyExists(_) => Cause::TableExists,
            Error::Known(cause, _) | Error::Function(cause, _) => *cause,
            _ => Cause::Other,
        }
    }

    /// The very same may succeed when it is tried again.
    #[must_use]
    pub fn is_retryable(&self) -> bool {
        self.kind().is_retryable()
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Failure {
        let oldest = if let Error::SnapshotExpired { oldest } = error { oldest } else { 0 };
        Failure::new(error.kind(), error.to_string()).because(error.cause()).with_oldest(oldest)
    }
}

/// Result of a storage call.
pub type Result<T> = std::result::Result<T, Error>;

/// An error of the operating system about a path.
pub(crate) fn io_error(path: &Path) -> impl FnOnce(std::io::Error) -> Error {
    let path = path.to_path_buf();
    move |source| Error::Io { path, source }
}

pub(crate) fn corrupt(path: &Path, what: &str) -> Error {
    Error::Corrupt { path: path.to_path_buf(), what: what.to_string() }
}
