//! Checks the sizes in footers and page headers before the library allocates or recurses by them. Unlike a panic, a failed
//! allocation or a stack overflow would abort the process.

use std::io::{self, BufRead, Read};

use parquet::errors::{ParquetError, Result};
use parquet::file::metadata::ParquetMetaData;
use parquet::file::reader::{ChunkReader, Length};

use super::thrift;
use crate::remote::Bytes;

/// Nesting levels of a schema. A list or a map takes two.
const MAX_SCHEMA_DEPTH: usize = 100;
/// Uncompressed bytes of a page.
const MAX_PAGE: i64 = 1 << 30;
/// A page up to this size may exceed the declared size of its column chunk, which some writers get wrong.
const SMALL_PAGE: i64 = 64 << 20;
/// Upper bound for offsets, sizes and row counts. Sums over all row groups cannot overflow below it.
const MAX_COUNT: i64 = 1 << 46;

// Paths of field ids in parquet.thrift, from FileMetaData.
const SCHEMA_ELEMENT: &[i64] = &[2];
const TYPE_LENGTH: &[i64] = &[2, 2];
const NUM_CHILDREN: &[i64] = &[2, 5];
// The same from PageHeader.
pub(super) const UNCOMPRESSED_SIZE: &[i64] = &[2];
pub(super) const DICTIONARY_VALUES: &[i64] = &[7, 1];

pub(super) fn damaged(what: &str) -> ParquetError {
    ParquetError::General(format!("the file is damaged: {what}"))
}

/// The offset and length of the encoded footer, if there is one.
pub(super) fn footer_range(file: &Bytes) -> Result<Option<(u64, usize)>> {
    let Some(end) = file.len().checked_sub(8) else { return Ok(None) };
    let tail = file.get_bytes(end, 8)?;
    let Some((length, b"PAR1")) = tail.split_first_chunk() else { return Ok(None) };
    let length = u32::from_le_bytes(*length);
    Ok(end.checked_sub(length.into()).map(|start| (start, length as usize)))
}

/// Checks the encoded footer.
pub(super) fn footer(encoded: &[u8]) -> Result<()> {
    // The schema is a tree in preorder. `pending` has the number of children left for each open group.
    let (mut pending, mut children, mut depth, mut is_plausible) = (Vec::<i64>::new(), 0, 0, true);
    let is_complete = thrift::walk(encoded, |path, value| match (path, value) {
        (TYPE_LENGTH, Some(bytes)) => is_plausible &= (-1..=SMALL_PAGE).contains(&bytes),
        (NUM_CHILDREN, Some(count)) => children = count,
        (SCHEMA_ELEMENT, None) if depth <= MAX_SCHEMA_DEPTH => {
            if let Some(left) = pending.last_mut() {
                *left = left.saturating_sub(1);
            }
            pending.push(std::mem::take(&mut children));
            depth = depth.max(pending.len());
            while pending.pop_if(|left| *left == 0).is_some() {}
        }
        _ => {}
    });
    if depth > MAX_SCHEMA_DEPTH {
        return Err(ParquetError::General(format!("the schema is nested more than {MAX_SCHEMA_DEPTH} levels deep")));
    }
    if is_complete && is_plausible && pending.is_empty() { Ok(()) } else { Err(damaged("its footer is invalid")) }
}

/// Checks the decoded footer.
pub(super) fn row_groups(metadata: &ParquetMetaData) -> Result<()> {
    let is_valid = |count: i64| (0..MAX_COUNT).contains(&count);
    let are_valid = metadata.row_groups().iter().all(|group| {
        let mut counts = group.columns().iter().flat_map(|chunk| {
            let start = chunk.dictionary_page_offset().unwrap_or(chunk.data_page_offset());
            [start, chunk.compressed_size(), chunk.uncompressed_size()]
        });
        is_valid(group.num_rows()) && counts.all(is_valid)
    });
    if are_valid { Ok(()) } else { Err(damaged("a row group has an invalid size")) }
}

/// A field near the start of the page header at an offset.
pub(super) fn header_field(file: &Bytes, offset: u64, field: &[i64]) -> Option<i64> {
    let (mut header, mut found) = ([0; 32], None);
    file.read_exact_at(&mut header, offset).ok()?;
    thrift::walk(&header, |path, value| found = found.or(value.filter(|_| path == field)));
    found
}

/// Checks as much of a page header as `bytes` contains.
fn page_header(bytes: &[u8], max_size: i64) -> io::Result<()> {
    let (mut size, mut entries) = (0, 0);
    thrift::walk(bytes, |path, value| match (path, value) {
        (UNCOMPRESSED_SIZE, Some(value)) => size = value,
        (DICTIONARY_VALUES, Some(value)) => entries = value,
        _ => {}
    });
    if !(0..=max_size).contains(&size) {
        return Err(io::Error::other(format!("a page of {size} bytes is damaged or exceeds the limit of 1 GiB")));
    }
    // Only booleans and empty values take less than a byte, and there are at most two of these.
    if !(0..=size + 2).contains(&entries) {
        return Err(io::Error::other(format!("the file is damaged: a dictionary of {size} bytes declares {entries} values")));
    }
    Ok(())
}

/// The pages of one row group, whose headers are checked as they are read.
pub(super) struct Pages {
    file: Bytes,
    max_size: i64,
    /// Sorted offsets of the pages that are known in advance. With a page index, header and data are read in one piece.
    offsets: Vec<i64>,
}

impl Pages {
    pub fn new(file: Bytes, metadata: &ParquetMetaData, group: usize) -> Pages {
        let chunks = metadata.row_group(group).columns();
        let max_size = chunks.iter().fold(SMALL_PAGE, |most, chunk| most.max(chunk.uncompressed_size())).min(MAX_PAGE);
        let mut offsets: Vec<i64> = chunks.iter().map(|chunk| chunk.byte_range().0 as i64).collect();
        for index in metadata.offset_index().and_then(|index| index.get(group)).into_iter().flatten() {
            offsets.extend(index.page_locations().iter().map(|page| page.offset));
        }
        offsets.sort_unstable();
        Pages { file, max_size, offsets }
    }
}

impl Length for Pages {
    fn len(&self) -> u64 {
        self.file.len()
    }
}

impl ChunkReader for Pages {
    type T = Header;

    fn get_read(&self, start: u64) -> Result<Header> {
        Ok(Header { input: self.file.get_read(start)?, max_size: Some(self.max_size) })
    }

    fn get_bytes(&self, start: u64, length: usize) -> Result<bytes::Bytes> {
        let bytes = self.file.get_bytes(start, length)?;
        if self.offsets.binary_search(&(start as i64)).is_ok() {
            page_header(&bytes, self.max_size)?;
        }
        Ok(bytes)
    }
}

/// Checks a page header on the first read. The library also opens readers at other offsets, but does not read them.
pub(super) struct Header {
    input: <Bytes as ChunkReader>::T,
    max_size: Option<i64>,
}

impl Read for Header {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if let Some(max_size) = self.max_size.take() {
            page_header(self.input.fill_buf()?, max_size)?;
        }
        self.input.read(buffer)
    }
}
