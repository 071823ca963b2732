//! Rows that do not fit a query's memory wait on disk.
//!
//! Every query has a few files, since the system lets one thread at a time write to a file. They have no names, so that nothing is left of
//! them however the process ends.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use arrow::array::{Array, ArrayRef, AsArray, RecordBatch, RecordBatchOptions};
use arrow::buffer::{Buffer, MutableBuffer};
use arrow::datatypes::{DataType as Arrow, Field, Schema};
use arrow::ipc::convert::try_schema_from_ipc_buffer;
use arrow::ipc::reader::FileDecoder;
use arrow::ipc::writer::StreamWriter;
use arrow::ipc::{Block, MessageHeader, MetadataVersion, root_as_message};
use stoa_columnstore::checksum;
use stoa_plan::DataType;

use crate::batch::canonical;
use crate::batch::columns::own_bytes;
use crate::{Batch, Error, Result};

/// Bytes that stay free on the disk where no limit is set.
const KEPT_FREE: u64 = 1 << 30;
/// Bytes between two looks at how much of the disk is free.
const UNCHECKED: u64 = 4 << 20;
/// Files of a query; its threads share them by their numbers.
const STRIPES: usize = 8;
/// A dictionary is written with its codes if a row in so many has an entry of its own.
const ROWS_AN_ENTRY: usize = 4;
/// Bytes that describe and pad a column, about.
const ABOUT: usize = 512;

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
        Err(Error::Disk(format!("of the space for temporary files in {}, {why}", self.folder.display())))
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
    /// Of rows with strings, which would take far longer to validate one by one.
    checksum: Option<u64>,
}

impl TemporaryFile {
    pub fn new(space: &Arc<TemporarySpace>) -> TemporaryFile {
        TemporaryFile { space: space.clone(), stripes: Default::default() }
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
        let columns = columns.iter().map(as_stored).collect::<Result<Vec<_>>>()?;
        let has_strings = columns.iter().any(|column| *column.data_type() == Arrow::Utf8View);
        let room = columns.iter().map(|column| own_bytes(column) + rows / 8 + ABOUT).sum();
        let field = |(at, column): (usize, &ArrayRef)| Field::new(at.to_string(), column.data_type().clone(), true);
        let schema = Arc::new(Schema::new(columns.iter().enumerate().map(field).collect::<Vec<_>>()));
        let options = RecordBatchOptions::new().with_row_count(Some(rows));
        let batch = RecordBatch::try_new_with_options(schema.clone(), columns, &options)?;
        let mut writer = StreamWriter::try_new(Vec::with_capacity(room), &schema)?;
        writer.write(&batch)?;
        let bytes = writer.into_inner()?;
        let stripe = rayon::current_thread_index().unwrap_or_default() % STRIPES;
        let file = self.file(stripe)?;
        self.space.take(bytes.len() as u64)?;
        let start = self.stripes[stripe].end.fetch_add(bytes.len() as u64, Ordering::Relaxed);
        file.write_all_at(&bytes, start).map_err(|error| self.space.failed(&error))?;
        Ok(Stored { rows, stripe, start, bytes: bytes.len(), checksum: has_strings.then(|| checksum(&bytes)) })
    }

    /// Reads rows back.
    pub fn read(&self, stored: &Stored) -> Result<Batch> {
        let mut bytes = MutableBuffer::from_len_zeroed(stored.bytes);
        let read = self.file(stored.stripe)?.read_exact_at(bytes.as_slice_mut(), stored.start);
        read.map_err(|error| Error::Disk(format!("cannot read what was written to {}: {error}", self.space.folder.display())))?;
        if stored.checksum.is_some_and(|written| checksum(&bytes) != written) {
            return Err(Error::Disk(format!("what was written to {} came back changed", self.space.folder.display())));
        }
        let decoder = FileDecoder::new(Arc::new(try_schema_from_ipc_buffer(&bytes)?), MetadataVersion::V5);
        // SAFETY: by their checksum these are the bytes that `store` made of valid arrays.
        let batch = decode(unsafe { decoder.with_skip_validation(stored.checksum.is_some()) }, bytes.into());
        let batch = batch.ok_or_else(|| Error::Internal("rows on disk are damaged".into()))?;
        Ok(Batch { columns: batch.columns().to_vec(), rows: batch.num_rows() })
    }
}

/// The first batch of an IPC stream, which shares its bytes. Arrow's decoder of streams validates batches even where it is asked not to.
fn decode(mut decoder: FileDecoder, mut bytes: Buffer) -> Option<RecordBatch> {
    loop {
        // A marker and a length are in front of each message, its body is behind it.
        let header = 8 + u32::from_le_bytes(*bytes.get(4..)?.first_chunk()?) as usize;
        let message = root_as_message(bytes.get(8..header)?).ok()?;
        let block = Block::new(0, header.try_into().ok()?, message.bodyLength());
        let end = header.checked_add(message.bodyLength().try_into().ok()?).filter(|end| *end <= bytes.len())?;
        match message.header_type() {
            MessageHeader::RecordBatch => return decoder.read_record_batch(&block, &bytes.slice_with_length(0, end)).ok()?,
            MessageHeader::DictionaryBatch => decoder.read_dictionary(&block, &bytes.slice_with_length(0, end)).ok()?,
            _ => {}
        }
        bytes = bytes.slice(end);
    }
}

impl Drop for TemporaryFile {
    fn drop(&mut self) {
        self.space.give_back(self.written());
    }
}

/// A column as it is written.
fn as_stored(column: &ArrayRef) -> Result<ArrayRef> {
    match column.as_any_dictionary_opt().filter(|codes| codes.values().len() * ROWS_AN_ENTRY <= codes.len()) {
        Some(codes) => Ok(codes.with_values(compact(codes.values())?)),
        None => compact(column),
    }
}

/// A column without a dictionary, and without what its buffers hold besides its rows.
pub(crate) fn compact(column: &ArrayRef) -> Result<ArrayRef> {
    Ok(match column.data_type() {
        Arrow::Dictionary(..) => Arc::new(canonical(column, DataType::Utf8)?.as_string_view().gc()),
        Arrow::Utf8View => Arc::new(column.as_string_view().gc()),
        Arrow::BinaryView => Arc::new(column.as_binary_view().gc()),
        _ => column.clone(),
    })
}

#[cfg(test)]
mod tests {
    use arrow::array::{BooleanArray, Decimal64Array, DictionaryArray, NullArray, StringViewArray, UInt32Array};

    use super::*;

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
        assert!(file.read(&stored).unwrap_err().to_string().contains("came back changed"));
        let error = (0..100).find_map(|_| file.store(&columns, 3).err()).unwrap();
        assert!(error.to_string().contains("limit of 20000 bytes is reached"), "{error}");
        assert!(space.used() > 0);
        drop(file);
        assert_eq!(space.used(), 0);
        assert_eq!(std::fs::read_dir(folder.path()).unwrap().count(), 0);
    }
}
