//! The blobs of a column, and which of their pages are verified.

use std::sync::Arc;

use arrow::buffer::Buffer;
use parking_lot::Mutex;

use super::file::{Blob, SegmentFile, mismatch};
use crate::disk::paged::{PAGE_BYTES, PagedBlob, Repair, Section};

/// The blobs that were used, each after its offset. They outlive a cached column, so its pages are not verified again.
#[derive(Default)]
pub(super) struct UsedBlobs(Mutex<Vec<(u64, Arc<PagedBlob>)>>);

impl UsedBlobs {
    /// Whether bytes have changed since they were verified.
    pub fn have_changed(&self) -> bool {
        let used = self.0.lock().clone();
        used.iter().any(|(_, blob)| blob.has_changed())
    }
}

/// Opens the blobs of a column.
pub(super) struct BlobReader<'a> {
    pub file: &'a SegmentFile,
    pub used: &'a UsedBlobs,
    /// Provides the repair of a blob that is verified lazily. Without one, a blob is verified when it is opened.
    pub repairs: Option<&'a dyn Fn(Blob) -> Repair>,
}

impl BlobReader<'_> {
    /// A blob, after its place and checksum are checked.
    pub fn whole(&self, blob: Blob, what: &str) -> Result<Buffer, String> {
        self.paged(blob, what)?.load_all().ok_or_else(|| mismatch(what))
    }

    /// A blob whose pages are verified on first use, if it has several. A cascaded blob is lazy at any size, because it expands.
    pub fn section(&self, blob: Blob, is_cascaded: bool, what: &str) -> Result<Section, String> {
        match self.repairs.filter(|_| is_cascaded || blob.length > PAGE_BYTES as u64) {
            Some(repair) => Ok(Section::lazy(self.paged(blob, what)?, repair(blob))),
            None => self.whole(blob, what).map(Section::from),
        }
    }

    fn paged(&self, blob: Blob, what: &str) -> Result<Arc<PagedBlob>, String> {
        let mut used = self.used.0.lock();
        if let Some((_, known)) = used.iter().find(|(offset, _)| *offset == blob.offset) {
            return Ok(Arc::clone(known));
        }
        let new = Arc::new(self.file.paged(blob, what)?);
        used.push((blob.offset, Arc::clone(&new)));
        Ok(new)
    }
}
