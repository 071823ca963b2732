//! Builds string arrays from parts of documents. Unlike Arrow's builder, it makes a view with one load and can repeat a value for free.

use std::ops::Range;

use arrow::array::StringViewArray;
use arrow::buffer::{Buffer, NullBuffer};
use stoa_kernels::views::{INLINE, view};

/// Buffers double in size between these bounds.
const MIN_BUFFER: usize = 8 << 10;
const MAX_BUFFER: usize = 1 << 20;

#[derive(Default)]
pub(super) struct ViewBuilder {
    views: Vec<u128>,
    full: Vec<Buffer>,
    current: Vec<u8>,
}

impl ViewBuilder {
    pub fn with_capacity(rows: usize) -> ViewBuilder {
        ViewBuilder { views: Vec::with_capacity(rows), full: vec![], current: vec![] }
    }

    pub fn push(&mut self, text: &str) {
        self.push_part(text, 0..text.len());
    }

    /// Appends `text[part]`. The text is shorter than 4 GiB.
    #[inline(always)]
    pub fn push_part(&mut self, text: &str, part: Range<usize>) {
        let (start, bytes) = (part.start, text[part].as_bytes());
        assert!(u32::try_from(text.len()).is_ok(), "a string exceeds 4 GiB");
        let mut view = view(text.as_bytes(), 0, start as u32, bytes.len() as u32);
        if bytes.len() > INLINE as usize {
            if bytes.len() > self.current.capacity() - self.current.len() {
                self.start_buffer(bytes.len());
            }
            view = u128::from(view as u64) | (self.full.len() as u128) << 64 | (self.current.len() as u128) << 96;
            self.current.extend_from_slice(bytes);
        }
        self.views.push(view);
    }

    /// Appends the value of an earlier row.
    #[inline]
    pub fn repeat(&mut self, row: usize) {
        self.views.push(self.views[row]);
    }

    #[cold]
    fn start_buffer(&mut self, least: usize) {
        let next = Vec::with_capacity((self.current.capacity() * 2).clamp(MIN_BUFFER, MAX_BUFFER).max(least));
        self.full.push(Buffer::from_vec(std::mem::replace(&mut self.current, next)));
    }

    pub fn finish(mut self, nulls: Option<NullBuffer>) -> StringViewArray {
        assert!(nulls.as_ref().is_none_or(|nulls| nulls.len() == self.views.len()), "validity of another length");
        self.full.push(Buffer::from_vec(self.current));
        // SAFETY: each view was made from a `str`, and either contains it or has the buffer and offset of its copy.
        unsafe { StringViewArray::new_unchecked(self.views.into(), self.full, nulls) }
    }
}
