//! What a statement can fail with.

use stoa_error::internal::{Part, Place, Problem};
use stoa_error::{Cause, Failure, FailureKind};
use stoa_exec::write::internal::relocated_message;
use stoa_plan::optimizer::OptimizeError;

/// An error of a statement; its text is for the user.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// SQL that cannot be parsed or bound, with its place.
    #[error(transparent)]
    Sql(stoa_sql::SqlError),
    /// The plan cannot be made.
    #[error(transparent)]
    Plan(OptimizeError),
    /// The query failed while it ran.
    #[error(transparent)]
    Exec(stoa_exec::Error),
    /// Storage failed.
    #[error(transparent)]
    Storage(#[from] stoa_columnstore::Error),
    /// Another node could not do its part.
    #[error(transparent)]
    Node(#[from] Failure),
    /// Whether the changes were made is not known: running the statement again could make them twice.
    #[error("{0}")]
    Unknown(String),
    /// Nodes failed after rows of the result were delivered, which cannot be made again: only the client can run the statement again.
    #[error("{0}; part of the result was already delivered: run the statement again")]
    Delivered(Box<Error>),
    /// A file cannot be read or written, or its rows do not fit.
    #[error(transparent)]
    File(#[from] stoa_files::Error),
    /// What was asked for cannot be done.
    #[error("{0}")]
    Invalid(String),
    /// The same, with a cause that clients know.
    #[error("{1}")]
    Known(Cause, String),
    /// The user lacks a privilege, by the catalog that is known here.
    #[error("{0}")]
    Denied(String),
}

/// Result of a statement.
pub type Result<T> = std::result::Result<T, Error>;

/// A cancellation is the same error in every phase of a statement.
impl From<stoa_sql::SqlError> for Error {
    fn from(error: stoa_sql::SqlError) -> Error {
        if error.kind == FailureKind::Cancelled { Error::Exec(stoa_exec::Error::Cancelled) } else { Error::Sql(error) }
    }
}

impl From<OptimizeError> for Error {
    fn from(error: OptimizeError) -> Error {
        if error == OptimizeError::Cancelled { Error::Exec(stoa_exec::Error::Cancelled) } else { Error::Plan(error) }
    }
}

/// What another node failed with stays that.
impl From<stoa_exec::Error> for Error {
    fn from(error: stoa_exec::Error) -> Error {
        match error {
            stoa_exec::Error::Remote(failure) => Error::Node(failure),
            error => Error::Exec(error),
        }
    }
}

#[cfg(feature = "backup")]
impl From<stoa_backup::Error> for Error {
    fn from(error: stoa_backup::Error) -> Error {
        match error {
            stoa_backup::Error::Place { .. } => Error::Invalid(error.to_string()),
            stoa_backup::Error::Storage(error) => Error::Storage(error),
            stoa_backup::Error::Cancelled => Error::Exec(stoa_exec::Error::Cancelled),
        }
    }
}

impl Error {
    #[cfg(not(feature = "backup"))]
    pub(crate) fn no_backups() -> Error {
        Error::Invalid("this build has no backup support".into())
    }

    /// The same may succeed later.
    pub fn retryable(message: impl Into<String>) -> Error {
        Error::Node(Failure::new(FailureKind::Retryable, message))
    }

    pub(crate) fn missing_part(table: &str, part: Part, name: &str) -> Error {
        let cause = if part == Part::Column { Cause::NoColumn } else { Cause::NoIndex };
        Error::Known(cause, Place::table(table).message(Problem::Missing(part, name)))
    }

    pub(crate) fn part_exists(table: &str, part: Part, name: &str) -> Error {
        let cause = if part == Part::Column { Cause::ColumnExists } else { Cause::IndexExists };
        Error::Known(cause, Place::table(table).message(Problem::Exists(part, name)))
    }

    /// The same without the number of the row that a table has refused, where that is no position in the statement's source.
    pub(crate) fn without_row(self) -> Error {
        let message = relocated_message(self.kind(), &self.to_string(), |place, _| {
            // A position in a file is the same for every reader.
            place.context.is_empty().then_some(Place { row: None, ..place })
        });
        let Some(message) = message else { return self };
        Failure { message, ..self.into_failure() }.into()
    }

    /// The error of a query of whose rows some were delivered: what might be run again otherwise is not.
    #[must_use]
    pub fn after_delivery(self) -> Error {
        let again = self.is_conflict() || self.is_lost_node() || self.is_altered();
        if again { Error::Delivered(Box::new(self)) } else { self }
    }

    /// What a caller may do about it.
    #[must_use]
    pub fn kind(&self) -> FailureKind {
        match self {
            Error::Node(failure) => failure.kind,
            Error::Exec(error) => error.kind(),
            Error::Storage(error) => error.kind(),
            Error::Sql(error) => error.kind,
            Error::File(_) => self.file_kind(),
            Error::Plan(_) | Error::Invalid(_) | Error::Known(..) => FailureKind::User,
            Error::Denied(_) => FailureKind::Denied,
            Error::Unknown(_) | Error::Delivered(_) => FailureKind::Retryable,
        }
    }

    /// What it is about.
    #[must_use]
    pub fn cause(&self) -> Cause {
        match self {
            Error::Node(failure) => failure.cause,
            Error::Exec(error) => error.cause(),
            Error::Storage(error) => error.cause(),
            Error::Sql(error) => error.cause,
            Error::File(error) => error.cause(),
            Error::Known(cause, _) => *cause,
            Error::Unknown(_) => Cause::UnknownOutcome,
            Error::Plan(_) | Error::Invalid(_) | Error::Denied(_) | Error::Delivered(_) => Cause::Other,
        }
    }

    /// The very same may succeed later, and nothing has come of it yet.
    #[must_use]
    pub fn is_retryable(&self) -> bool {
        !matches!(self, Error::Unknown(_) | Error::Delivered(_)) && self.kind().is_retryable()
    }

    /// The statement exceeded a time limit.
    #[must_use]
    pub fn is_timeout(&self) -> bool {
        matches!(self.cause(), Cause::StatementTimeout | Cause::MaxStatementTime)
    }

    /// Another transaction came first.
    #[must_use]
    pub fn is_conflict(&self) -> bool {
        self.kind() == FailureKind::Conflict
    }

    /// A table is not as the statement was planned: planned again, it may succeed.
    #[must_use]
    pub fn is_altered(&self) -> bool {
        self.kind() == FailureKind::Altered
    }

    /// A node failed, or lacks what it was asked for; one that ends cancels what it runs. What fails in this process is
    /// no lost node, whatever its kind.
    #[must_use]
    pub fn is_lost_node(&self) -> bool {
        matches!(self, Error::Node(Failure { kind: FailureKind::Retryable | FailureKind::Cancelled, .. }))
    }

    /// Something is missing or not allowed by the catalog that is known here.
    pub(crate) fn is_of_catalog(&self) -> bool {
        matches!(self, Error::Sql(_) | Error::Denied(_) | Error::Storage(stoa_columnstore::Error::NoSuchTable(_)))
    }

    /// The error for the binder, which hands it back with its cause.
    pub(crate) fn into_sql(self) -> stoa_sql::SqlError {
        let kind = match self.kind() {
            kind @ (FailureKind::Denied | FailureKind::Cancelled) => kind,
            _ => FailureKind::User,
        };
        stoa_sql::SqlError { cause: self.cause(), kind, ..stoa_sql::SqlError::new(self.to_string()) }
    }

    /// The error as a failure of a call.
    #[must_use]
    pub fn into_failure(self) -> Failure {
        let cause = self.cause();
        match self {
            Error::Node(failure) => failure,
            Error::Sql(error) => {
                let place = error.location.map(|place| (place.line, place.column));
                Failure { place, ..Failure::new(error.kind, error.to_string()).because(cause) }
            }
            error => Failure::new(error.kind(), error.to_string()).because(cause),
        }
    }
}
