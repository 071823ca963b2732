//! An array of 32-bit words in small checksummed pages.
//!
//! ```text
//! page = words:[u32; 31] checksum:u32
//! ```
//! A reader copies a page and verifies the copy on every access. So opening costs nothing, and neither a change under a mapping nor an
//! unreadable sector goes unnoticed. The checksum also covers the page's position and a seed, which catches misplaced writes.

use std::borrow::Cow;
use std::ops::Range;
use std::sync::Arc;

use arrow::buffer::Buffer;

use crate::disk::FileBytes;
use crate::disk::atomic_bits::AtomicBits;
use crate::disk::waiting::may_wait;

/// Words of a page, which with its checksum fills two cache lines.
const WORDS: usize = 31;
const PAGE_BYTES: usize = 4 * (WORDS + 1);
/// The operating system reads at least this many pages at a time.
const PAGES_PER_READ: usize = (4 << 10) / PAGE_BYTES;

/// A page is missing or does not match its checksum. A thread that must not wait also gets this for the first use of a page.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Damaged;

/// See the module.
#[derive(Clone)]
pub(crate) struct Pages {
    pub(crate) bytes: Buffer,
    seed: u32,
    /// The parts of a mapped file that were read.
    read: Option<Arc<AtomicBits>>,
}

fn page_checksum(words: &[u8], number: usize, seed: u32) -> [u8; 4] {
    (crc_fast::crc32_iscsi(words) ^ seed.wrapping_add(number as u32)).to_le_bytes()
}

impl Pages {
    pub(super) fn open(file: FileBytes, seed: u32) -> Pages {
        let read = file.is_mapped().then(|| Arc::new(AtomicBits::new(file.bytes.len().div_ceil(PAGES_PER_READ * PAGE_BYTES))));
        Pages { bytes: file.bytes, seed, read }
    }

    pub(super) fn of(words: &[u32], seed: u32) -> Pages {
        let mut bytes = vec![0u8; words.len().div_ceil(WORDS) * PAGE_BYTES];
        for (number, (page, words)) in bytes.as_chunks_mut::<PAGE_BYTES>().0.iter_mut().zip(words.chunks(WORDS)).enumerate() {
            let (body, checksum) = page.split_at_mut(4 * WORDS);
            body.as_chunks_mut::<4>().0.iter_mut().zip(words).for_each(|(to, word)| *to = word.to_le_bytes());
            checksum.copy_from_slice(&page_checksum(body, number, seed));
        }
        Pages { bytes: Buffer::from_vec(bytes), seed, read: None }
    }

    /// The bytes, or if they are mapped, a bit for each read of the operating system.
    pub(super) fn heap_bytes(&self) -> usize {
        if self.read.is_some() { self.bytes.len() / (8 * PAGES_PER_READ * PAGE_BYTES) } else { self.bytes.len() }
    }

    pub(super) fn cursor(&self) -> Cursor<'_> {
        Cursor { pages: Cow::Borrowed(self), loaded: 0..0, page: [[0; 4]; WORDS + 1] }
    }

    pub(super) fn owning_cursor(&self) -> Cursor<'static> {
        Cursor { pages: Cow::Owned(self.clone()), loaded: 0..0, page: [[0; 4]; WORDS + 1] }
    }
}

/// Reads words, and keeps the last page.
pub(super) struct Cursor<'a> {
    pages: Cow<'a, Pages>,
    /// The positions of the words in `page`.
    loaded: Range<usize>,
    page: [[u8; 4]; WORDS + 1],
}

impl Cursor<'_> {
    #[inline]
    pub(super) fn word(&mut self, at: usize) -> Result<u32, Damaged> {
        if !self.loaded.contains(&at) {
            self.load(at / WORDS)?;
        }
        Ok(u32::from_le_bytes(self.page[at - self.loaded.start]))
    }

    #[inline(never)]
    fn load(&mut self, number: usize) -> Result<(), Damaged> {
        self.loaded = 0..0;
        let stored = self.pages.bytes.as_chunks::<PAGE_BYTES>().0.get(number).ok_or(Damaged)?;
        let unread = self.pages.read.as_ref().filter(|read| !read.contains(number / PAGES_PER_READ));
        if unread.is_some() && !may_wait() {
            return Err(Damaged);
        }
        self.page.as_flattened_mut().copy_from_slice(stored);
        if let Some(read) = unread {
            read.set(number / PAGES_PER_READ);
        }
        // The compiler must not read the mapping again in place of the copy.
        let page = std::hint::black_box(&mut self.page);
        if page_checksum(page[..WORDS].as_flattened(), number, self.pages.seed) != page[WORDS] {
            return Err(Damaged);
        }
        self.loaded = number * WORDS..(number + 1) * WORDS;
        Ok(())
    }
}
