//! Decoded strings outlive their column in the batches that share them, such as those of a sort.
//!
//! They are charged until the last of those batches is dropped. Once they fill the cache, scans copy strings instead of sharing them,
//! and operators account for the copies like any other rows.

use std::panic::AssertUnwindSafe;
use std::ptr::NonNull;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, StringViewArray};
use arrow::buffer::Buffer;
use arrow::compute::take;
use arrow::datatypes::UInt32Type;

use super::{Charged, ColumnCache};
use crate::Result;

/// A batch may always share this many bytes.
const SMALL: usize = 16 << 10;

impl Charged<ArrayRef> {
    /// Counts the buffers of an array, none of which may be mapped.
    pub(crate) fn array(array: ArrayRef) -> Charged<ArrayRef> {
        let bytes = array.get_array_memory_size();
        let Some(strings) = array.as_string_view_opt() else { return Charged::new(array, bytes) };
        let owner = Arc::new(AssertUnwindSafe(Charged::new(Arc::clone(&array), bytes)));
        let share = |buffer: &Buffer| {
            let (start, owner) = (NonNull::from(buffer.as_slice()).cast::<u8>(), Arc::clone(&owner));
            // SAFETY: the owner keeps the array, and thus this immutable buffer, alive.
            unsafe { Buffer::from_custom_allocation(start, buffer.len(), owner) }
        };
        let (views, buffers) = (share(strings.views().inner()), strings.data_buffers().iter().map(share).collect::<Vec<_>>());
        // SAFETY: these are the views, buffers and NULLs of a valid array.
        let shared = unsafe { StringViewArray::new_unchecked(views.into(), buffers, strings.nulls().cloned()) };
        Charged { value: Arc::new(shared), bytes: 0 }
    }
}

impl ColumnCache {
    /// While the cache exceeds its capacity, copies the strings of columns that would keep a large dictionary alive.
    ///
    /// # Errors
    /// Those of arrow.
    pub fn detach(columns: &mut [ArrayRef]) -> Result<()> {
        if ColumnCache::excess() == 0 {
            return Ok(());
        }
        ColumnCache::make_room(0);
        for column in columns.iter_mut().filter(|_| ColumnCache::excess() > 0) {
            *column = stoa_nested::map_leaves(column, &detached)?;
        }
        Ok(())
    }
}

fn detached(array: &ArrayRef) -> Result<ArrayRef> {
    if let Some(coded) = array.as_dictionary_opt::<UInt32Type>()
        && coded.values().len() > coded.len()
        && coded.values().get_buffer_memory_size() > SMALL
        && let Some(strings) = take(coded.values(), coded.keys(), None)?.as_string_view_opt()
    {
        return Ok(Arc::new(strings.gc()));
    }
    let shared = |strings: &StringViewArray| strings.data_buffers().iter().map(Buffer::len).sum::<usize>();
    Ok(match array.as_string_view_opt() {
        Some(strings) if shared(strings) > SMALL + 2 * strings.total_buffer_bytes_used() => Arc::new(strings.gc()),
        _ => Arc::clone(array),
    })
}

#[cfg(test)]
mod tests {
    use arrow::array::{DictionaryArray, UInt32Array};

    use super::*;

    #[test]
    fn a_dictionary_is_charged_until_its_last_strings_are_detached() {
        let entries: ArrayRef = Arc::new(StringViewArray::from_iter_values((0..1000).map(|n| format!("{n:050}"))));
        let (owned, charged) = (Arc::downgrade(&entries), Charged::array(entries));
        let codes = UInt32Array::from(vec![Some(999), None, Some(7)]);
        let flat = take(&*charged, &codes, None).unwrap();
        let coded: ArrayRef = Arc::new(DictionaryArray::new(codes, Arc::clone(&*charged)));
        let copies = [&flat, &coded].map(|array| detached(array).unwrap());
        assert!(copies.iter().all(|copy| copy == &flat));
        drop((charged, coded));
        assert_eq!(owned.strong_count(), 1);
        drop(flat);
        assert_eq!(owned.strong_count(), 0);
    }
}
