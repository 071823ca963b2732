//! Why a batch fails, which decides whether it is retried.

use stoa_error::FailureKind;

use crate::Rejected;

/// The failure of a batch. Messages never contain credentials.
#[derive(Clone, Debug, thiserror::Error)]
pub enum Error {
    /// The source or the registry cannot be reached. The batch is retried, and nothing is skipped.
    #[error("{0}")]
    Unavailable(String),
    /// A file changed or vanished after it was listed. The batch is planned again.
    #[error("{0}")]
    Changed(String),
    /// The operator's allow-list or the source refuses access.
    #[error("{0}")]
    Denied(String),
    /// The pipeline cannot continue until a user acts: a wrong setting, an expired offset, a recreated topic.
    #[error("{0}")]
    Invalid(String),
    /// A bad record that the pipeline does not skip.
    #[error("{0}")]
    Record(Box<Rejected>),
    /// The memory limit was reached.
    #[error("{0}")]
    Memory(String),
    /// The batch was cancelled.
    #[error("the batch was cancelled")]
    Cancelled,
}

impl From<stoa_exec::Error> for Error {
    fn from(error: stoa_exec::Error) -> Error {
        match error.kind() {
            FailureKind::Cancelled => Error::Cancelled,
            FailureKind::Memory => Error::Memory(error.to_string()),
            _ => Error::Invalid(error.to_string()),
        }
    }
}

/// The result of reading a batch.
pub type Result<T> = std::result::Result<T, Error>;
