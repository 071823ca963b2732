//! Reads string views.

use crate::views::INLINE;

/// The string of a view whose buffers are `buffers`.
#[inline(always)]
pub fn bytes_of<'a>(view: &'a u128, buffers: &'a [impl std::ops::Deref<Target = [u8]>]) -> &'a [u8] {
    let length = *view as u32 as usize;
    if length <= INLINE as usize {
        // SAFETY: the 16 bytes of an integer are initialized, and bytes need no alignment.
        let all = unsafe { &*std::ptr::from_ref(view).cast::<[u8; 16]>() };
        return &all[4..4 + length];
    }
    &buffers[(*view >> 64) as u32 as usize][(*view >> 96) as usize..][..length]
}
