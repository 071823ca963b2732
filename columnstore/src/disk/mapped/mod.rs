//! Files mapped into memory, and read errors of the disk below them.
//!
//! Segments are mapped: scans read the page cache without a copy and without another cache beside it. The price is that the
//! operating system reports a page that it cannot read by a signal, SIGBUS, which by default ends the process, and with it a leaf
//! and all its partitions for one bad sector. Reading a column when it is first used would not prevent that: pages are dropped
//! and read again later. So there is a handler. It first records the address with the map, then puts a page of zeros in place of
//! the unreadable one, and the thread continues. A reader that got zeros therefore finds the record: such columns are rejected
//! ([`FileBytes::check`]), and results that were computed from them are discarded ([`crate::Reads`]).
//!
//! The handler makes one system call and uses only atomics that are never freed. Faults outside of maps go to the previous
//! handler.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::ops::Range;
use std::path::Path;
use std::ptr::NonNull;
use std::sync::atomic::{AtomicU64, Ordering, fence};
use std::sync::{Arc, LazyLock};

use arrow::array::{Array, ArrayData, ArrayRef, AsArray};
use arrow::buffer::Buffer;
use arrow::datatypes::DataType;
use arrow::downcast_primitive_array;
use memmap2::{Mmap, MmapOptions};
use parking_lot::RwLock;

use crate::Result;
use crate::cache::evict_gradually;
use crate::error::io_error;
use fault::Slot;

#[cfg(unix)]
mod fault;
#[cfg(not(unix))]
mod fault {
    //! Elsewhere a read error ends the process.
    use std::{io, ops::Range};

    pub(super) struct Slot;

    impl Slot {
        pub(super) fn unreadable(&self, _bytes: &Range<u64>, _since: u64) -> Option<u64> {
            None
        }
    }

    pub(super) fn watch(_start: usize, _length: usize) -> io::Result<&'static Slot> {
        Ok(&Slot)
    }

    pub(super) fn forget(_slot: &'static Slot) {}
}

/// Where the bytes of maps are, by their beginning: the end.
static MAPS: RwLock<BTreeMap<usize, usize>> = RwLock::new(BTreeMap::new());
/// How many maps were made.
static MADE: AtomicU64 = AtomicU64::new(0);

/// How many maps a process may have; Linux has a limit.
static MOST: LazyLock<usize> = LazyLock::new(|| {
    let limit = std::fs::read_to_string("/proc/sys/vm/max_map_count").ok();
    limit.and_then(|text| text.trim().parse().ok()).unwrap_or(usize::MAX)
});
/// Beyond this many maps, the cache closes files.
static WANTED: LazyLock<usize> = LazyLock::new(|| {
    let set = std::env::var("STOA_MAPPED_FILES").ok().and_then(|text| text.parse().ok());
    set.unwrap_or(usize::MAX).min(*MOST / 2)
});

/// Counts the pages that could not be read, in all files.
static FAILED: AtomicU64 = AtomicU64::new(0);

/// The bytes of a file that does not change.
#[derive(Clone)]
pub struct FileBytes {
    pub(crate) bytes: Buffer,
    /// Where they are not in memory of their own.
    map: Option<Arc<Map>>,
}

impl From<Buffer> for FileBytes {
    fn from(bytes: Buffer) -> FileBytes {
        FileBytes { bytes, map: None }
    }
}

/// How many pages could not be read so far.
pub(crate) fn failed() -> u64 {
    // What was read before is read before the note is.
    fence(Ordering::Acquire);
    FAILED.load(Ordering::Relaxed)
}

impl FileBytes {
    pub(crate) fn is_mapped(&self) -> bool {
        self.map.is_some()
    }

    /// Whether other values refer to these bytes, or the map has recorded a read error that their readers may still ask for.
    pub(crate) fn is_in_use(&self) -> bool {
        let has_failed = |map: &Arc<Map>| failed() > 0 && map.slot.unreadable(&(0..u64::MAX), 0).is_some();
        self.bytes.strong_count() > 1 || self.map.as_ref().is_some_and(has_failed)
    }

    /// Turns read-ahead off, for a file in which a few scattered bytes are read at a time.
    pub(crate) fn expect_lookups(&self) {
        #[cfg(unix)]
        let _ = self.map.as_ref().map(|own| own.map.advise(memmap2::Advice::Random));
    }

    /// Starts reading a slice of these bytes, and nothing around it.
    pub(crate) fn prefetch(&self, slice: &[u8]) {
        /// Linux cuts a request to the read-ahead size of the device, which is this by default.
        const REQUEST_BYTES: usize = 128 << 10;
        let Some(Map { map, .. }) = self.map.as_deref() else { return };
        for part in slice.chunks(REQUEST_BYTES) {
            // If the advice fails, a page fault reads the bytes.
            #[cfg(unix)]
            let _ = super::paged::offset_in(map, part).map(|at| map.advise_range(memmap2::Advice::WillNeed, at, part.len()));
        }
    }

    /// [`crate::Error::Io`] if the disk could not read a page that has some of these bytes, since as many pages had failed in all files.
    pub(crate) fn check(&self, path: &Path, bytes: &Range<u64>, since: u64) -> Result<()> {
        let Some(map) = self.map.as_ref().filter(|_| failed() > since) else { return Ok(()) };
        map.slot
            .unreadable(bytes, since)
            .map_or(Ok(()), |byte| Err(io_error(path)(io::Error::other(format!("disk read error at byte {byte}")))))
    }
}

/// A mapped file.
struct Map {
    map: Mmap,
    slot: &'static Slot,
}

impl Drop for Map {
    fn drop(&mut self) {
        // Before the addresses are reused.
        MAPS.write().remove(&(self.map.as_ptr() as usize));
        fault::forget(self.slot);
    }
}

/// Maps the first `length` bytes of a file.
pub(crate) fn map(file: &File, length: usize) -> io::Result<FileBytes> {
    let is_short = || MAPS.read().len() >= *WANTED;
    if is_short() {
        evict_gradually(*WANTED / 8, is_short);
    }
    check_maps(MAPS.read().len(), *MOST)?;
    // SAFETY: mapped bytes do not change: Stoa writes each once, before it is mapped, and holds the directory's lock. Where the
    // disk cannot read them again, or another program has cut the file short, `fault` puts zeros. Readers stay within bounds then
    // too: they index by what they have in memory, and by packed codes and lengths, which are smaller with bits cleared than
    // those that were checked; strings and their offsets are checked whenever they are read.
    let map = unsafe { MmapOptions::new().len(length).map(file)? };
    let (start, length) = (map.as_ptr(), map.len());
    let Some(pointer) = NonNull::new(start.cast_mut()) else { return Ok(Buffer::from_vec(Vec::<u8>::new()).into()) };
    let slot = fault::watch(start as usize, length)?;
    MAPS.write().insert(start as usize, start as usize + length);
    MADE.fetch_add(1, Ordering::Release);
    let map = Arc::new(Map { map, slot });
    // SAFETY: `pointer` is valid for reads of `length` bytes as long as the map lives, which the buffer keeps alive.
    let bytes = unsafe { Buffer::from_custom_allocation(pointer, length, Arc::clone(&map) as _) };
    Ok(FileBytes { bytes, map: Some(map) })
}

/// Whether so many mapped files are pinned that a reader should not pin further ones if it has a choice.
#[must_use]
pub fn has_excess_mappings() -> bool {
    MAPS.read().len() > *WANTED + *WANTED / 4
}

/// Refuses a further map if the process comes near its limit: memory and threads need maps too, and without one the process ends.
fn check_maps(there: usize, most: usize) -> io::Result<()> {
    if there < most - most / 8 {
        return Ok(());
    }
    let what = format!("{there} files are mapped, and the system limit is {most} mappings per process");
    let way_out = format!("raise the limit, with `sysctl -w vm.max_map_count={}` for example", most.saturating_mul(4));
    Err(io::Error::other(format!("{what}: {way_out}")))
}

/// Copies values out of mapped files: results may be read after the last check for read errors.
///
/// # Errors
/// Those of arrow.
pub fn in_memory(array: &ArrayRef) -> Result<ArrayRef> {
    let values = downcast_primitive_array!(
        array => is_mapped(array.values().inner()),
        DataType::Utf8View => is_mapped(array.as_string_view().views().inner()) || array.as_string_view().data_buffers().iter().any(is_mapped),
        _ => has_mapped_buffer(&array.to_data())
    );
    if !values && !array.nulls().is_some_and(|nulls| is_mapped(nulls.buffer())) {
        return Ok(Arc::clone(array));
    }
    // One array alone would not be copied.
    let copy = arrow::compute::concat(&[array.as_ref(), &array.slice(0, 0)])?;
    compact_strings(&copy)
}

/// Copies the strings of an array, at any depth, out of the buffers that they share with other values.
pub(crate) fn compact_strings(array: &ArrayRef) -> Result<ArrayRef> {
    stoa_nested::map_leaves(array, &|leaf| {
        Ok(leaf.as_string_view_opt().map_or_else(|| Arc::clone(leaf), |strings| Arc::new(strings.gc())))
    })
}

fn has_mapped_buffer(data: &ArrayData) -> bool {
    data.buffers().iter().chain(data.nulls().map(arrow::buffer::NullBuffer::buffer)).any(is_mapped)
        || data.data_type().is_nested() && data.child_data().iter().any(has_mapped_buffer)
}

fn is_mapped(buffer: &Buffer) -> bool {
    thread_local! {
        /// Addresses without a map, as of so many maps that were made. Most buffers are in one heap, and the lock is shared by all cores.
        static GAP: Cell<(u64, usize, usize)> = const { Cell::new((0, 0, 0)) };
    }
    let (at, made) = (buffer.as_ptr() as usize, MADE.load(Ordering::Acquire));
    if matches!(GAP.get(), (then, start, end) if then == made && (start..end).contains(&at)) {
        return false;
    }
    let maps = MAPS.read();
    let start = maps.range(..=at).next_back().map_or(0, |(_, end)| *end);
    GAP.set((made, start, maps.range(at + 1..).next().map_or(usize::MAX, |(start, _)| *start)));
    at < start
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The system gives a new map addresses at which this thread has just found none.
    #[test]
    fn values_are_copied_out_of_maps_that_are_made_later() {
        let file = tempfile::tempfile().unwrap();
        file.set_len(8 << 20).unwrap();
        let numbers = |bytes: Buffer| Arc::new(arrow::array::Int64Array::new(bytes.into(), None)) as ArrayRef;
        for _ in 0..3 {
            let own = numbers(Buffer::from_vec(vec![0i64; 1 << 20]));
            assert!(Arc::ptr_eq(&in_memory(&own).unwrap(), &own));
            let mapped = numbers(map(&file, 8 << 20).unwrap().bytes);
            let copy = in_memory(&mapped).unwrap();
            assert!(!Arc::ptr_eq(&copy, &mapped) && Arc::ptr_eq(&in_memory(&copy).unwrap(), &copy));
        }
    }

    #[test]
    fn maps_end_before_the_system_refuses_them() {
        assert!(check_maps(57_338, 65_530).is_ok());
        let refused = check_maps(57_339, 65_530).expect_err("too many").to_string();
        assert!(refused.contains("57339 files") && refused.contains("vm.max_map_count=262120"), "{refused}");
        assert!(check_maps(1 << 40, usize::MAX).is_ok());
    }
}
