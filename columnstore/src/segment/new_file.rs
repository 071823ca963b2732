//! A handle of an uncommitted segment file that does not keep it from being deleted.

use std::path::Path;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};

use super::Segment;
use super::stored::StoredSegment;
use super::verified_file::VerifiedFile;
use crate::Result;

/// The file of a segment that a later record may add.
#[derive(Clone)]
pub struct NewFile {
    /// Its name in the data directory.
    pub name: String,
    stored: Weak<StoredSegment>,
}

impl NewFile {
    pub(crate) fn of(segment: &Segment) -> NewFile {
        NewFile { name: relative_name(segment.path()), stored: Arc::downgrade(&segment.stored) }
    }

    /// Whether nothing uses the segment any more.
    #[must_use]
    pub fn is_dropped(&self) -> bool {
        self.stored.strong_count() == 0
    }

    /// Whether it is in use, but not part of the logged state.
    #[must_use]
    pub fn is_pending(&self) -> bool {
        self.stored.upgrade().is_some_and(|stored| stored.delete_on_drop.load(Ordering::Relaxed))
    }

    /// Opens and verifies the file. `None`: it was dropped.
    #[must_use]
    pub fn open(&self) -> Option<Result<VerifiedFile>> {
        self.stored.upgrade().map(|stored| stored.verify())
    }
}

/// `tables/<table>/<partition>/<segment>.segment`
pub(crate) fn relative_name(path: &Path) -> String {
    let parts: Vec<_> = path.iter().rev().take(4).map(|part| part.to_string_lossy()).collect();
    parts.iter().rev().map(|part| &**part).collect::<Vec<_>>().join("/")
}
