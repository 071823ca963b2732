//! Rows that do not fit a query's memory wait on disk.
//!
//! Every query has a few files, since the system lets one thread at a time write to a file. They have no names, so that nothing is left of
//! them however the process ends.

use std::fs::File;
use std::io;
use std::mem::MaybeUninit;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use arrow::array::ArrayRef;
use arrow::buffer::MutableBuffer;
use arrow::datatypes::DataType as Arrow;
use rustix::io::{pread, retry_on_intr};
use stoa_columnstore::checksum;

use super::piece::PieceFormat;
use crate::batch::columns::distinct_bytes;
use crate::{Batch, Error, Result};

/// Bytes that stay free on the disk where no limit is set.
const KEPT_FREE: u64 = 1 << 30;
/// Bytes between two looks at how much of the disk is free.
const UNCHECKED: u64 = 4 << 20;
/// Files of a query; its threads share them by their numbers.
const STRIPES: usize = 8;
/// Small pieces are written together until they have so many bytes: the system takes less time for each page then.
const TOGETHER: usize = 256 << 10;

/// The folder where queries of a node write what does not fit their memory.
#[derive(Debug)]
pub struct TemporarySpace {
    folder: PathBuf,
    /// [`u64::MAX`]: all but [`KEPT_FREE`] of what is free.
    limit: AtomicU64,
    used: AtomicU64,
}

impl TemporarySpace {
    /// All space in a folder but for 1 GiB that stays free.
    #[must_use]
    pub fn new(folder: &Path) -> Arc<TemporarySpace> {
        Arc::new(TemporarySpace { folder: folder.to_owned(), limit: AtomicU64::new(u64::MAX), used: AtomicU64::new(0) })
    }

    /// Queries use no more bytes than these from now on.
    pub fn set_limit(&self, bytes: u64) {
        self.limit.store(bytes, Ordering::Relaxed);
    }

    /// Bytes that queries have written and still hold.
    #[must_use]
    pub fn used(&self) -> u64 {
        self.used.load(Ordering::Relaxed)
    }

    /// Free bytes of the disk, if they are known.
    #[must_use]
    pub fn disk_free(&self) -> Option<u64> {
        fs4::available_space(&self.folder).ok()
    }

    fn failed(&self, error: &io::Error) -> Error {
        Error::Disk(format!("cannot write to {}: {error}", self.folder.display()))
    }

    fn take(&self, bytes: u64) -> Result<()> {
        let used = self.used.fetch_add(bytes, Ordering::Relaxed) + bytes;
        let refused = match self.limit.load(Ordering::Relaxed) {
            limit if limit < u64::MAX => (used > limit).then(|| format!("the limit of {limit} bytes is reached (--temp-limit)")),
            _ if used > bytes && used / UNCHECKED == (used - bytes) / UNCHECKED => None,
            _ => {
                let free = fs4::available_space(&self.folder).map_err(|error| self.failed(&error));
                let free = free.inspect_err(|_| self.give_back(bytes))?;
                (free < KEPT_FREE + bytes).then(|| format!("only {free} bytes are free"))
            }
        };
        let Some(why) = refused else { return Ok(()) };
        self.give_back(bytes);
        Err(Error::Disk(format!("temporary space in {} is exhausted: {why}", self.folder.display())))
    }

    fn give_back(&self, bytes: u64) {
        self.used.fetch_sub(bytes, Ordering::Relaxed);
    }
}

/// The file of one query, in stripes.
#[derive(Debug)]
pub(crate) struct TemporaryFile {
    space: Arc<TemporarySpace>,
    stripes: [Stripe; STRIPES],
    format: PieceFormat,
}

/// A file of the system, which is made when it is first written.
#[derive(Debug, Default)]
struct Stripe {
    file: OnceLock<io::Result<File>>,
    end: AtomicU64,
}

/// Rows in a query's file.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Stored {
    pub rows: usize,
    stripe: usize,
    start: u64,
    pub bytes: usize,
    /// Of rows with strings or bytes, which would take far longer to validate one by one.
    checksum: Option<u64>,
}

impl TemporaryFile {
    pub fn new(space: &Arc<TemporarySpace>) -> TemporaryFile {
        TemporaryFile { space: space.clone(), stripes: Default::default(), format: PieceFormat::default() }
    }

    /// Bytes that were written.
    pub fn written(&self) -> u64 {
        self.stripes.iter().map(|stripe| stripe.end.load(Ordering::Relaxed)).sum()
    }

    fn file(&self, stripe: usize) -> Result<&File> {
        let made = self.stripes[stripe].file.get_or_init(|| tempfile::tempfile_in(&self.space.folder));
        made.as_ref().map_err(|error| self.space.failed(error))
    }

    /// Writes rows. Codes of a dictionary that is not small beside them come back as strings.
    pub fn store(&self, columns: &[ArrayRef], rows: usize) -> Result<Stored> {
        Ok(self.store_each([Ok(Batch { columns: columns.to_vec(), rows })])?[0])
    }

    /// The same of several pieces, each of which can be read by itself.
    pub fn store_each(&self, pieces: impl IntoIterator<Item = Result<Batch>>) -> Result<Vec<Stored>> {
        let stripe = rayon::current_thread_index().unwrap_or_default() % STRIPES;
        let (mut stored, mut written, mut bytes) = (Vec::<Stored>::new(), 0, vec![]);
        for piece in pieces {
            let (piece, start) = (piece?, bytes.len());
            bytes.reserve(distinct_bytes(&piece) * 9 / 8);
            self.format.write(&piece.columns, &mut bytes)?;
            let is_fixed = |ty: &Arrow| ty.is_primitive() || matches!(ty, Arrow::Boolean | Arrow::Null);
            let checksum = (!piece.columns.iter().all(|column| is_fixed(column.data_type()))).then(|| checksum(&bytes[start..]));
            stored.push(Stored { rows: piece.rows, stripe, start: start as u64, bytes: bytes.len() - start, checksum });
            if bytes.len() >= TOGETHER {
                self.append(&bytes, &mut stored[written..])?;
                written = stored.len();
                bytes.clear();
            }
        }
        self.append(&bytes, &mut stored[written..])?;
        Ok(stored)
    }

    /// Writes the bytes of some pieces, whose places in these become places in their stripe.
    fn append(&self, bytes: &[u8], pieces: &mut [Stored]) -> Result<()> {
        let Some(stripe) = pieces.first().map(|piece| piece.stripe) else { return Ok(()) };
        let file = self.file(stripe)?;
        self.space.take(bytes.len() as u64)?;
        let start = self.stripes[stripe].end.fetch_add(bytes.len() as u64, Ordering::Relaxed);
        pieces.iter_mut().for_each(|piece| piece.start += start);
        file.write_all_at(bytes, start).map_err(|error| self.space.failed(&error))
    }

    /// Reads rows back.
    pub fn read(&self, stored: &Stored) -> Result<Batch> {
        let read = read_at(self.file(stored.stripe)?, stored.start, stored.bytes);
        let bytes =
            read.map_err(|error| Error::Disk(format!("cannot read temporary file in {}: {error}", self.space.folder.display())))?;
        if stored.checksum.is_some_and(|written| checksum(&bytes) != written) {
            return Err(Error::Disk(format!("checksum mismatch in temporary data in {}", self.space.folder.display())));
        }
        // SAFETY: by their checksum these are the bytes that were written.
        let columns = unsafe { self.format.read(bytes.into(), stored.checksum.is_some()) }?;
        if columns.iter().any(|column| column.len() != stored.rows) {
            return Err(Error::Internal("spilled rows are damaged".into()));
        }
        Ok(Batch { columns, rows: stored.rows })
    }
}

/// So many bytes of a file, in aligned memory that is not cleared first: that would take most of the time of the copy again.
fn read_at(file: &File, start: u64, length: usize) -> io::Result<MutableBuffer> {
    let mut bytes = MutableBuffer::with_capacity(length);
    while bytes.len() < length {
        let done = bytes.len();
        // SAFETY: the buffer has room for `length` bytes, which need not be initialized as `MaybeUninit`.
        let rest =
            unsafe { std::slice::from_raw_parts_mut(bytes.as_mut_ptr().add(done).cast::<MaybeUninit<u8>>(), length - done) };
        match retry_on_intr(|| pread(file, &mut *rest, start + done as u64).map(|(read, _)| read.len()))? {
            0 => return Err(io::ErrorKind::UnexpectedEof.into()),
            // SAFETY: the system has written these bytes.
            read => unsafe { bytes.set_len(done + read) },
        }
    }
    Ok(bytes)
}

impl Drop for TemporaryFile {
    fn drop(&mut self) {
        self.space.give_back(self.written());
    }
}

#[cfg(test)]
mod tests {
    use arrow::array::{AsArray, BooleanArray, Decimal64Array, DictionaryArray, NullArray, StringViewArray, UInt32Array};

    use super::*;

    #[test]
    fn pieces_that_are_written_together_come_back_one_by_one() {
        let folder = tempfile::tempdir().unwrap();
        let file = TemporaryFile::new(&TemporarySpace::new(folder.path()));
        let piece = |first: u32| {
            let numbers = UInt32Array::from_iter_values(first..first + 10_001);
            Batch { rows: numbers.len(), columns: vec![Arc::new(numbers)] }
        };
        let stored = file.store_each((0..20).map(|first| Ok(piece(first)))).unwrap();
        assert!(stored.len() == 20 && file.written() > 2 * TOGETHER as u64);
        assert!((0..).zip(&stored).all(|(first, stored)| file.read(stored).unwrap().columns == piece(first).columns));
    }

    #[test]
    fn rows_come_back_and_space_has_a_limit() {
        let folder = tempfile::tempdir().unwrap();
        let space = TemporarySpace::new(folder.path());
        space.set_limit(20_000);
        let file = TemporaryFile::new(&space);
        let words: ArrayRef = Arc::new(StringViewArray::from(vec!["short", "a string that is too long for a view"]));
        let codes = UInt32Array::from(vec![Some(1), None, Some(0)]);
        let money = Decimal64Array::from(vec![Some(-5), None, Some(7)]).with_precision_and_scale(18, 2).unwrap();
        let columns: Vec<ArrayRef> = vec![
            Arc::new(DictionaryArray::new(codes, words)),
            Arc::new(money),
            Arc::new(NullArray::new(3)),
            Arc::new(BooleanArray::from(vec![true, false, true])),
        ];
        let stored = file.store(&columns, 3).unwrap();
        let empty = file.store(&[], 9).unwrap();
        let back = file.read(&stored).unwrap();
        let texts = StringViewArray::from(vec![Some("a string that is too long for a view"), None, Some("short")]);
        assert_eq!(back.columns[0].as_string_view(), &texts);
        assert_eq!(back.columns[1..], columns[1..]);
        assert_eq!(file.read(&empty).unwrap().rows, 9);
        let codes = UInt32Array::from_iter((0..20).map(|row| (row % 3 > 0).then_some(row % 2)));
        let coded: [ArrayRef; 1] = [Arc::new(DictionaryArray::new(codes, columns[0].as_any_dictionary().values().clone()))];
        assert_eq!(file.read(&file.store(&coded, 20).unwrap()).unwrap().columns, coded);
        file.file(stored.stripe).unwrap().write_all_at(b"?", stored.start + stored.bytes as u64 / 2).unwrap();
        assert!(file.read(&stored).unwrap_err().to_string().contains("checksum mismatch"));
        file.file(stored.stripe).unwrap().set_len(stored.start + 8).unwrap();
        assert!(file.read(&stored).unwrap_err().to_string().contains("cannot read temporary file"));
        let error = (0..100).find_map(|_| file.store(&columns, 3).err()).unwrap();
        assert!(error.to_string().contains("limit of 20000 bytes is reached"), "{error}");
        assert!(space.used() > 0);
        drop(file);
        assert_eq!(space.used(), 0);
        assert_eq!(std::fs::read_dir(folder.path()).unwrap().count(), 0);
    }
}
