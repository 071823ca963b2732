//! What can go wrong while a query runs.

use arrow::error::ArrowError;
use stoa_error::{Cause, Failure, FailureKind};
use stoa_functions::budget::Exhausted;

/// An execution error: the user's, retryable, or fatal.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The query or its data is at fault: overflow, division by zero, a bad cast, a subquery with several rows, ...
    #[error("{0}")]
    User(String),
    /// The same, with a cause that clients know.
    #[error("{1}")]
    Known(Cause, String),
    /// The query went past its memory limit.
    #[error(
        "the query needs more memory than its limit of {limit} bytes (in {operator}): raise --memory-limit or make the query smaller"
    )]
    Memory {
        /// The limit, in bytes.
        limit: usize,
        /// The operator that asked last.
        operator: String,
    },
    /// The query does not fit its memory, and what it holds besides could not be written to disk or read back.
    #[error("the query needs more memory than its limit, and {0}")]
    Disk(String),
    /// The node has too much to do.
    #[error("too many queries: {0}; try again later")]
    Overloaded(String),
    /// The query was cancelled.
    #[error("the query was cancelled")]
    Cancelled,
    /// The plan uses something that this version cannot run yet.
    #[error("not supported yet: {0}")]
    Unsupported(String),
    /// Storage failed.
    #[error(transparent)]
    Storage(stoa_columnstore::Error),
    /// Another node could not do its part.
    #[error(transparent)]
    Remote(#[from] Failure),
    /// A defect of Stoa or of the plan that was submitted.
    #[error("internal error: {0}")]
    Internal(String),
}

impl Error {
    /// What a caller may do about it.
    #[must_use]
    pub fn kind(&self) -> FailureKind {
        match self {
            Error::User(_) | Error::Known(..) | Error::Unsupported(_) => FailureKind::User,
            Error::Memory { .. } | Error::Disk(_) => FailureKind::Memory,
            Error::Overloaded(_) => FailureKind::Retryable,
            Error::Cancelled => FailureKind::Cancelled,
            Error::Remote(failure) => failure.kind,
            Error::Storage(error) => match error.kind() {
                kind if kind.is_retryable() || kind == FailureKind::Altered => kind,
                // The plan was made for the tables that there are: what else is wrong with them is not for the user to mend.
                _ => FailureKind::Fatal,
            },
            Error::Internal(_) => FailureKind::Fatal,
        }
    }

    /// What it is about.
    #[must_use]
    pub fn cause(&self) -> Cause {
        match self {
            Error::Known(cause, _) => *cause,
            Error::Unsupported(_) => Cause::NotSupported,
            Error::Storage(error) => error.cause(),
            Error::Remote(failure) => failure.cause,
            Error::Internal(_) => Cause::Defect,
            Error::User(_) | Error::Memory { .. } | Error::Disk(_) | Error::Overloaded(_) | Error::Cancelled => Cause::Other,
        }
    }

    /// The user's error of a cause.
    pub(crate) fn because(cause: Cause, what: impl Into<String>) -> Error {
        match cause {
            Cause::Other => Error::User(what.into()),
            cause => Error::Known(cause, what.into()),
        }
    }

    /// The error of a division by zero.
    pub(crate) fn division_by_zero() -> Error {
        Error::Known(Cause::DivisionByZero, "division by zero".into())
    }

    /// A result is beyond the range of its type.
    pub(crate) fn overflow(what: impl Into<String>) -> Error {
        Error::Known(Cause::Overflow, what.into())
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Failure {
        match error {
            Error::Remote(failure) => failure,
            error => Failure::new(error.kind(), error.to_string()).because(error.cause()),
        }
    }
}

impl From<stoa_columnstore::Error> for Error {
    fn from(error: stoa_columnstore::Error) -> Error {
        match error {
            stoa_columnstore::Error::Function(cause, what) => Error::because(cause, what),
            stoa_columnstore::Error::Arrow(error) if exhausted(&error).is_some() => error.into(),
            other => Error::Storage(other),
        }
    }
}

impl From<ArrowError> for Error {
    fn from(error: ArrowError) -> Error {
        match (exhausted(&error), stoa_functions::explained(&error)) {
            (Some(Exhausted::Memory(limit)), _) => Error::Memory { limit, operator: "an expression".to_owned() },
            (Some(Exhausted::Cancelled), _) => Error::Cancelled,
            (None, Some((cause, what))) => Error::because(cause, what),
            (None, None) => Error::Internal(error.to_string()),
        }
    }
}

fn exhausted(error: &ArrowError) -> Option<Exhausted> {
    if let ArrowError::ExternalError(error) = error { error.downcast_ref().copied() } else { None }
}

/// Result of an execution call.
pub type Result<T> = std::result::Result<T, Error>;
