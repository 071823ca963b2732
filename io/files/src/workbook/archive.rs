//! The parts of a workbook's ZIP archive as streams, with a limit on their total uncompressed size.

use std::io::{BufRead, BufReader};

use tempfile::SpooledTempFile;
use zip::ZipArchive;

use super::MAX_BYTES;
use crate::Cancel;

/// An open archive.
pub(super) struct Archive {
    zip: ZipArchive<SpooledTempFile>,
    /// Uncompressed bytes that may still be read.
    budget: u64,
    cancel: Cancel,
}

impl Archive {
    /// Reads the list of files; `None` if there is none.
    pub fn open(file: SpooledTempFile, cancel: &Cancel) -> Option<Archive> {
        Some(Archive { zip: ZipArchive::new(file).ok()?, budget: MAX_BYTES, cancel: cancel.clone() })
    }

    /// The first name that ends so.
    pub fn find(&self, end: &str) -> Option<String> {
        self.zip.file_names().flatten().find(|name| name.ends_with(end)).map(String::from)
    }

    /// Parses a part of at most `limit` bytes; `None` if it does not exist.
    pub fn parse<T>(
        &mut self,
        name: &str,
        limit: u64,
        parse: impl FnOnce(&mut dyn BufRead) -> Result<T, String>,
    ) -> Result<Option<T>, String> {
        let found = self.zip.file_names().position(|part| part.is_ok_and(|part| part.eq_ignore_ascii_case(name)));
        let Some(index) = found else { return Ok(None) };
        let part = self.zip.by_index(index).map_err(|error| format!("archive entry '{name}' is damaged: {error}"))?;
        let (size, limit) = (part.size(), limit.min(self.budget));
        if size > limit {
            return Err(format!("archive entry '{name}' has {size} bytes uncompressed, which exceeds the limit of {limit}"));
        }
        self.budget -= size;
        // The reader fails on a wrong checksum, and as soon as it passes the declared size.
        let parsed = parse(&mut BufReader::with_capacity(1 << 16, self.cancel.reader(part)));
        parsed.map(Some).map_err(|what| format!("archive entry '{name}': {what}"))
    }
}
