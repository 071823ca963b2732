//! What a command can fail with.

use std::path::PathBuf;

use stoa_error::{Failure, FailureKind, count};

/// An error of the `stoa` command or of the embedded engine; its text is what the user sees behind `error: `.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A statement failed.
    #[error(transparent)]
    Statement(#[from] stoa_engine::Error),
    /// A query failed while it ran.
    #[error(transparent)]
    Exec(#[from] stoa_exec::Error),
    /// Storage failed.
    #[error(transparent)]
    Storage(#[from] stoa_columnstore::Error),
    /// Another node, or what would be one here, cannot do what was asked.
    #[error(transparent)]
    Node(#[from] stoa_error::Failure),
    /// A file that is not part of the data directory cannot be read or written.
    #[error("{path}: {source}")]
    File {
        /// The file.
        path: PathBuf,
        /// Why.
        source: std::io::Error,
    },
    /// The output cannot be written.
    #[error("cannot write the output: {0}")]
    Output(#[from] std::io::Error),
    /// A file cannot be read, or its rows do not fit.
    #[error(transparent)]
    Input(#[from] stoa_files::Error),
    /// What was asked for cannot be done.
    #[error("{0}")]
    Invalid(String),
    /// A TPC-H answer is wrong or a query failed.
    #[error("{0} of the queries failed or returned a wrong answer")]
    WrongAnswers(usize),
    /// A data directory is damaged.
    #[error("{} of damage found", count(.0, "case"))]
    Damaged(usize),
}

impl Error {
    /// The kind, cause and message, as a client of a cluster receives them.
    #[must_use]
    pub fn into_failure(self) -> Failure {
        match self {
            Error::Statement(error) => error.into_failure(),
            Error::Exec(error) => stoa_engine::Error::from(error).into_failure(),
            Error::Storage(error) => stoa_engine::Error::from(error).into_failure(),
            Error::Input(error) => stoa_engine::Error::from(error).into_failure(),
            Error::Node(failure) => failure,
            Error::File { .. } | Error::Invalid(_) => Failure::new(FailureKind::User, self.to_string()),
            Error::Output(_) | Error::WrongAnswers(_) | Error::Damaged(_) => Failure::new(FailureKind::Fatal, self.to_string()),
        }
    }

    /// Wraps an I/O error with the file that it is about.
    pub(crate) fn file(path: impl Into<PathBuf>) -> impl FnOnce(std::io::Error) -> Error {
        let path = path.into();
        move |source| Error::File { path, source }
    }
}

/// Result of a command.
pub type Result<T> = std::result::Result<T, Error>;
