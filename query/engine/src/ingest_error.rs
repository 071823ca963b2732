//! Carries the error of a pipeline's source through [`Error`] with its class, by which the runner retries, plans again or stops.
//!
//! [`Error`] is public and exhaustive, so the error travels as the source of an I/O error instead of in a variant of its own.

use stoa_error::FailureKind;
use stoa_ingest::{Error as IngestError, RejectKind};

use crate::Error;

impl From<IngestError> for Error {
    fn from(error: IngestError) -> Error {
        match error {
            IngestError::Cancelled => Error::Exec(stoa_exec::Error::Cancelled),
            error => Error::File(stoa_files::Error::File { path: String::new(), source: std::io::Error::other(error) }),
        }
    }
}

impl Error {
    /// The error from which this one was converted, unless that was a cancellation.
    pub(crate) fn ingest(&self) -> Option<&IngestError> {
        let Error::File(stoa_files::Error::File { source, .. }) = self else { return None };
        source.get_ref()?.downcast_ref()
    }

    /// The kind of an [`Error::File`].
    pub(crate) fn file_kind(&self) -> FailureKind {
        match self.ingest() {
            Some(IngestError::Unavailable(_) | IngestError::Changed(_)) => FailureKind::Retryable,
            Some(IngestError::Denied(_)) => FailureKind::Denied,
            Some(IngestError::Memory(_)) => FailureKind::Memory,
            Some(IngestError::Record(record)) if record.kind == RejectKind::DuplicateKey => FailureKind::DuplicateKey,
            _ => FailureKind::User,
        }
    }
}
