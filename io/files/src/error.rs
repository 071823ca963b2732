//! What is wrong with a file.

use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;

use stoa_error::Cause;

/// An error that names its file.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// It cannot be read or written.
    #[error("{path}{}{source}", if .path.is_empty() { "" } else { ": " })]
    File {
        /// The file; empty if the source names it.
        path: String,
        /// Why.
        source: io::Error,
    },
    /// It does not hold what is needed, or not in a form that is understood.
    #[error("{path}: {what}")]
    Content {
        /// The file.
        path: String,
        /// Where and why.
        what: String,
        /// What it is about.
        cause: Cause,
    },
}

/// Infers types from a file. A full type registry is an error, rather than a reason to read values as JSON.
pub(crate) fn inferring<T>(path: &Path, infer: impl FnOnce() -> T) -> std::result::Result<T, Error> {
    stoa_plan::types::internal::checked(infer).map_err(|error| Error::content(path, error.to_string()))
}

impl Error {
    /// Wraps an I/O error with its file.
    pub(crate) fn file(path: &Path) -> impl FnOnce(io::Error) -> Error {
        move |source| Error::File { path: path.display().to_string(), source }
    }

    /// Content that is not understood.
    pub(crate) fn content(path: &Path, what: impl Into<String>) -> Error {
        Error::Content { path: path.display().to_string(), what: what.into(), cause: Cause::Other }
    }

    /// What it is about.
    #[must_use]
    pub fn cause(&self) -> Cause {
        match self {
            Error::File { .. } => Cause::Other,
            Error::Content { cause, .. } => *cause,
        }
    }

    /// The same for rows that a table does not take.
    pub(crate) fn because(self, of: Cause) -> Error {
        match self {
            Error::Content { path, what, .. } => Error::Content { path, what, cause: of },
            other => other,
        }
    }
}

/// Runs a decoder of the Arrow libraries, which panic on some damaged files.
pub(crate) fn catch_panic<T>(path: &Path, decode: impl FnOnce() -> Result<T>) -> Result<T> {
    catch_unwind(AssertUnwindSafe(decode))
        .unwrap_or_else(|_| Err(Error::content(path, "the file is damaged and cannot be decoded")))
}

/// Result of reading or writing a file.
pub type Result<T> = std::result::Result<T, Error>;
