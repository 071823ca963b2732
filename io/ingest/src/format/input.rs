//! The bytes of a file. Failures of the source are recorded here, because decompressors and format libraries report them as damage.

use std::fmt::Display;
use std::io;
use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock};

use stoa_files::{Cancel, RemoteFile};

use super::FileInput;
use crate::{Error, Origin, RejectKind, Rejected, Result};

/// The error about a file that cannot be decoded.
pub(super) fn unreadable(name: &str, reason: &dyn Display) -> Error {
    let (origin, reason) = (Origin::File { name: name.to_owned(), line: None }, reason.to_string());
    Error::Record(Box::new(Rejected { origin, kind: RejectKind::Parser, column: None, reason, bytes: vec![] }))
}

/// A file that remembers the first failure of its source.
pub(super) struct Input {
    file: FileInput,
    name: String,
    cancel: Cancel,
    failure: OnceLock<Error>,
}

impl Input {
    pub fn new(file: FileInput, name: &str, cancel: &Cancel) -> Arc<Input> {
        Arc::new(Input { file, name: name.to_owned(), cancel: cancel.clone(), failure: OnceLock::new() })
    }

    /// Fails after cancellation or a failure of the source.
    pub fn check(&self) -> Result<()> {
        if self.cancel.0.load(Ordering::Relaxed) {
            return Err(Error::Cancelled);
        }
        self.failure.get().cloned().map_or(Ok(()), Err)
    }
}

impl RemoteFile for Input {
    fn size(&self) -> u64 {
        self.file.size()
    }

    fn read(&self, from: u64, length: usize) -> io::Result<Vec<u8>> {
        self.check().map_err(io::Error::other)?;
        let failure = match self.file.read(from, length) {
            Ok(bytes) if bytes.len() == length => return Ok(bytes),
            Ok(_) => Error::Changed(format!("file '{}' changed while it was being read", self.name)),
            Err(error) => {
                error.downcast::<Error>().unwrap_or_else(|error| Error::Unavailable(format!("file '{}': {error}", self.name)))
            }
        };
        Err(io::Error::other(self.failure.get_or_init(|| failure).clone()))
    }
}
