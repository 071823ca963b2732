//! Blobs that are fetched and verified page by page.
//!
//! [`PagedBlob::load`] precedes the first use of any byte, so it also controls read-ahead. It requests exactly the missing pages from
//! the operating system, which therefore does not read around a page fault. The mapping keeps its default policy and its huge pages.

use std::fmt;
use std::ops::{Deref, Range};
use std::sync::Arc;

use arrow::buffer::Buffer;
use parking_lot::RwLock;

use super::FileBytes;
use super::atomic_bits::AtomicBits;
use super::waiting::{ensure_may_wait, may_wait};
use crate::checksum::checksum;
use crate::{Error, Result};

/// The size of a page, counted from the start of its blob. It is part of the format.
pub(crate) const PAGE_BYTES: usize = 16 << 10;
/// Read-ahead is half of what has been used of this many preceding pages.
const HISTORY_PAGES: usize = 256;
/// Fewer used pages are taken for lookups, which get no read-ahead.
const SCAN_PAGES: usize = 16;

fn page_checksum(page: &[u8]) -> [u8; 4] {
    crc_fast::crc32_iscsi(page).to_le_bytes()
}

/// The checksums of the pages of a blob.
pub(crate) fn page_checksums(blob: &[u8]) -> impl Iterator<Item = u8> {
    blob.chunks(PAGE_BYTES).flat_map(page_checksum)
}

/// The size of the [`page_checksums`] of a blob.
pub(crate) fn page_checksum_bytes(length: u64) -> usize {
    length.div_ceil(PAGE_BYTES as u64) as usize * 4
}

/// A blob of a file, and which of its pages are verified.
pub(crate) struct PagedBlob {
    file: FileBytes,
    checksum: u64,
    /// Without them, the first use of a page verifies the whole blob.
    page_checksums: Option<Buffer>,
    requested: AtomicBits,
    verified: AtomicBits,
    /// Shared from the verification of a page until it is marked, so that [`PagedBlob::has_changed`] misses none.
    verifying: RwLock<()>,
}

impl PagedBlob {
    pub(crate) fn new(file: &FileBytes, range: Range<usize>, checksum: u64, page_checksums: Option<Buffer>) -> PagedBlob {
        let mut file = file.clone();
        file.bytes = file.bytes.slice_with_length(range.start, range.len());
        let bits = || AtomicBits::new(range.len().div_ceil(PAGE_BYTES));
        PagedBlob { file, checksum, page_checksums, requested: bits(), verified: bits(), verifying: RwLock::new(()) }
    }

    /// The heap memory of a blob of this length.
    pub(crate) fn heap_bytes(length: u64) -> usize {
        size_of::<PagedBlob>() + 2 * size_of::<u64>() * length.div_ceil(64 * PAGE_BYTES as u64) as usize
    }

    fn pages(&self) -> Range<usize> {
        0..self.file.bytes.len().div_ceil(PAGE_BYTES)
    }

    fn bytes(&self, pages: Range<usize>) -> &[u8] {
        &self.file.bytes[pages.start * PAGE_BYTES..self.file.bytes.len().min(pages.end * PAGE_BYTES)]
    }

    fn page_matches(&self, page: usize) -> bool {
        self.page_checksums.as_ref().is_some_and(|all| all.as_chunks::<4>().0[page] == page_checksum(self.bytes(page..page + 1)))
    }

    /// Fetches and verifies the pages that are used for the first time. Returns whether they are known to be intact.
    fn load(&self, pages: Range<usize>) -> bool {
        for page in self.verified.missing(pages.clone()) {
            if !may_wait() {
                return false;
            }
            if page.is_multiple_of(SCAN_PAGES) || !self.requested.contains(page) {
                self.request(page..pages.end.min(page + HISTORY_PAGES));
            }
            let verifying = self.verifying.read();
            if !self.page_matches(page) {
                drop(verifying);
                // The page checksums may be absent, or be the damaged part.
                return self.verify();
            }
            self.verified.insert(page..page + 1);
        }
        true
    }

    /// Starts reading pages, and further ones if the preceding pages suggest a scan.
    fn request(&self, pages: Range<usize>) {
        let history = pages.start.saturating_sub(HISTORY_PAGES)..pages.start;
        let used = history.filter(|page| self.verified.contains(*page)).count();
        let ahead = if used < SCAN_PAGES { 0 } else { used / 2 };
        let end = self.pages().end.min(pages.end + ahead);
        if let Some(first) = self.requested.missing(pages.start..end).next() {
            self.file.prefetch(self.bytes(first..end));
            self.requested.insert(first..end);
        }
    }

    /// All bytes, if they are intact.
    pub(crate) fn load_all(&self) -> Option<Buffer> {
        self.load(self.pages()).then(|| self.file.bytes.clone())
    }

    /// Verifies all bytes, including those that were verified before.
    pub(crate) fn verify(&self) -> bool {
        let _verifying = self.verifying.read();
        let is_intact = checksum(&self.file.bytes) == self.checksum;
        if is_intact {
            self.verified.insert(self.pages());
        }
        is_intact
    }

    /// Whether a verified page no longer matches. No reader has used the other pages.
    pub(crate) fn has_changed(&self) -> bool {
        drop(self.verifying.write());
        let is_suspect = |page: usize| self.verified.contains(page) && !self.page_matches(page);
        (self.verified.is_full() || self.pages().any(is_suspect)) && !self.verify()
    }
}

/// Takes a description of the damage, and returns a verified copy of the blob or the error for the user.
pub(crate) type Repair = Box<dyn Fn(&str) -> Result<Buffer> + Send + Sync>;

struct Source {
    blob: Arc<PagedBlob>,
    repair: Repair,
}

/// A part of a blob. Its bytes may be sliced at any time, but used only after [`Section::load`].
#[derive(Clone)]
pub(crate) struct Section {
    bytes: Buffer,
    /// `None` if the bytes need no verification.
    source: Option<Arc<Source>>,
}

impl From<Buffer> for Section {
    fn from(bytes: Buffer) -> Section {
        Section { bytes, source: None }
    }
}

impl Deref for Section {
    type Target = Buffer;

    fn deref(&self) -> &Buffer {
        &self.bytes
    }
}

impl fmt::Debug for Section {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Section").field("length", &self.len()).finish_non_exhaustive()
    }
}

impl Section {
    pub(crate) fn lazy(blob: Arc<PagedBlob>, repair: Repair) -> Section {
        Section { bytes: blob.file.bytes.clone(), source: Some(Arc::new(Source { blob, repair })) }
    }

    pub(crate) fn is_lazy(&self) -> bool {
        self.source.is_some()
    }

    pub(crate) fn part(&self, start: usize, length: usize) -> Section {
        Section { bytes: self.bytes.slice_with_length(start, length), source: self.source.clone() }
    }

    /// Fetches and verifies a slice of the section. Slices of other memory need nothing.
    pub(crate) fn load(&self, slice: &[u8]) -> std::result::Result<(), String> {
        let Some(Source { blob, .. }) = self.source.as_deref() else { return Ok(()) };
        let Some(start) = offset_in(&blob.file.bytes, slice) else { return Ok(()) };
        let is_intact = blob.load(start / PAGE_BYTES..(start + slice.len()).div_ceil(PAGE_BYTES));
        if is_intact { Ok(()) } else { Err("its data does not match its checksum".into()) }
    }

    /// The same bytes from a healthy copy of the file.
    #[cold]
    pub(crate) fn repair(&self, damage: &str) -> Result<Buffer> {
        ensure_may_wait()?;
        let source = self.source.as_ref().ok_or_else(|| Error::Invalid(format!("a column is damaged: {damage}")))?;
        let start = offset_in(&source.blob.file.bytes, &self.bytes).unwrap_or(0);
        Ok((source.repair)(damage)?.slice_with_length(start, self.len()))
    }
}

/// The position of a non-empty slice of `whole`.
pub(crate) fn offset_in(whole: &[u8], slice: &[u8]) -> Option<usize> {
    slice.as_ptr().addr().checked_sub(whole.as_ptr().addr()).filter(|start| *start < whole.len() && !slice.is_empty())
}
