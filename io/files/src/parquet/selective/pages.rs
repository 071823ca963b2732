//! Finds, reads and decompresses the pages of a column chunk. Of a page that is skipped, at most the header is read.
//!
//! A page with a wrong checksum is declined, and the library then reports it.

use std::io::Read;
use std::ops::Range;

use arrow::buffer::Buffer;
use crc_fast::{CrcAlgorithm, Digest};
use parquet::basic::{Compression, Type};
use parquet::file::metadata::ColumnChunkMetaData;
use parquet::file::page_index::offset_index::PageLocation;

use super::Stop::{self, Declined};
use super::windows::{WINDOW, Windows};
use crate::parquet::thrift;
use crate::remote::Bytes;

/// Bytes that are read for a header: at first, and if it has long statistics.
const HEADER_READS: [usize; 2] = [256, 64 << 10];
/// Larger pages are left to the library.
const MAX_PAGE_BYTES: usize = 256 << 20;
const MAX_PAGE_ROWS: usize = 16 << 20;
/// The CRC-32 of gzip.
const CHECKSUM: CrcAlgorithm = CrcAlgorithm::Crc32IsoHdlc;

// PageType and Encoding in parquet.thrift.
const DATA_PAGE: usize = 0;
const DICTIONARY_PAGE: usize = 2;
const DATA_PAGE_V2: usize = 3;
const PLAIN: usize = 0;
const PLAIN_DICTIONARY: usize = 2;
const RLE: usize = 3;
const RLE_DICTIONARY: usize = 8;

/// A file, with the state that its columns share.
pub(super) struct Input {
    pub file: Bytes,
    buffer: Vec<u8>,
    zstd: Option<zstd::bulk::Decompressor<'static>>,
}

impl Input {
    pub fn new(file: Bytes) -> Input {
        Input { file, buffer: vec![], zstd: None }
    }

    /// Reads into the start of the buffer.
    fn read(&mut self, offset: u64, length: usize) -> Result<&[u8], Stop> {
        if self.buffer.len() < length {
            self.buffer = vec![0; length + length / 8];
        }
        self.file.read_exact_at(&mut self.buffer[..length], offset)?;
        Ok(&self.buffer[..length])
    }

    /// The header at an offset, if a valid one is within `limit` bytes.
    fn header(&mut self, offset: u64, limit: usize) -> Result<Header, Stop> {
        for length in HEADER_READS {
            if let Some(header) = Header::parse(self.read(offset, length.min(limit))?, offset) {
                return Ok(header);
            }
        }
        Err(Declined)
    }

    /// The values of the data pages in a range of the file, up to the first bytes that are not a page.
    pub fn count_values(&mut self, mut bytes: Range<u64>) -> std::io::Result<usize> {
        let mut values = 0;
        while !bytes.is_empty() {
            match self.header(bytes.start, (bytes.end - bytes.start) as usize) {
                Ok(header) if header.stored_size > 0 && header.end() <= bytes.end => {
                    values += if matches!(header.kind, DATA_PAGE | DATA_PAGE_V2) { header.values } else { 0 };
                    bytes.start = header.end();
                }
                Err(Stop::Io(error)) => return Err(error),
                _ => break,
            }
        }
        Ok(values)
    }

    /// Reads and verifies the stored bytes of a page, and returns the `ahead` bytes that follow them.
    fn read_page(&mut self, header: &Header, ahead: usize) -> Result<&[u8], Stop> {
        let (page, after) = self.read(header.body, header.stored_size + ahead)?.split_at(header.stored_size);
        header
            .checksum
            .is_none_or(|expected| crc_fast::checksum(CHECKSUM, page) == u64::from(expected))
            .then_some(after)
            .ok_or(Declined)
    }

    /// Verifies a page without holding all of it, before any of its values are used.
    fn verify_in_windows(&mut self, header: &Header) -> Result<(), Stop> {
        let Some(expected) = header.checksum else { return Ok(()) };
        let mut digest = Digest::new(CHECKSUM);
        for start in (0..header.stored_size).step_by(WINDOW) {
            digest.update(self.read(header.body + start as u64, WINDOW.min(header.stored_size - start))?);
        }
        if digest.finalize() == u64::from(expected) { Ok(()) } else { Err(Declined) }
    }

    /// Decompresses a range of the buffer.
    fn decompress(&mut self, codec: Compression, range: Range<usize>, size: usize) -> Option<Buffer> {
        let input = self.buffer.get(range)?;
        let output = match codec {
            _ if size == 0 => vec![],
            Compression::UNCOMPRESSED => input.to_vec(),
            Compression::SNAPPY => stoa_kernels::snappy::decompress(input, size)?,
            Compression::ZSTD(_) => self.zstd.get_or_insert_default().decompress(input, size).ok()?,
            Compression::LZ4_RAW => lz4_flex::block::decompress(input, size).ok()?,
            Compression::GZIP(_) => {
                let mut output = Vec::with_capacity(size);
                flate2::bufread::MultiGzDecoder::new(input).take(size as u64 + 1).read_to_end(&mut output).ok()?;
                output
            }
            _ => return None,
        };
        (output.len() == size).then(|| Buffer::from_vec(output))
    }
}

#[derive(Clone, Copy, Default)]
struct Header {
    /// The file offset after the header.
    body: u64,
    kind: usize,
    size: usize,
    stored_size: usize,
    checksum: Option<u32>,
    values: usize,
    encoding: usize,
    level_encoding: usize,
    /// In version 2, the levels precede the compressed bytes.
    definition_bytes: usize,
    repetition_bytes: usize,
    is_uncompressed: bool,
}

impl Header {
    fn parse(bytes: &[u8], offset: u64) -> Option<Header> {
        let mut header = Header::default();
        let length = thrift::length(bytes, |path, value| {
            let Some(signed) = value else { return };
            let value = usize::try_from(signed).unwrap_or(usize::MAX);
            match path {
                [1] => header.kind = value,
                [2] => header.size = value,
                [3] => header.stored_size = value,
                [4] => header.checksum = Some(signed as u32),
                [5 | 7 | 8, 1] => header.values = value,
                [5 | 7, 2] | [8, 4] => header.encoding = value,
                [5, 3] => header.level_encoding = value,
                [8, 5] => header.definition_bytes = value,
                [8, 6] => header.repetition_bytes = value,
                [8, 7] => header.is_uncompressed = value == 0,
                _ => {}
            }
        })?;
        header.body = offset + length as u64;
        let is_supported = header.size.max(header.stored_size) <= MAX_PAGE_BYTES
            && header.values <= MAX_PAGE_ROWS
            && header.definition_bytes <= header.size.min(header.stored_size)
            && header.repetition_bytes == 0;
        is_supported.then_some(header)
    }

    fn end(&self) -> u64 {
        self.body + self.stored_size as u64
    }
}

/// A decompressed data page.
pub(super) struct DataPage {
    pub rows: Range<usize>,
    /// Definition levels, if the column is optional.
    pub levels: Option<Buffer>,
    pub values: Buffer,
    /// Further values of a large page of strings.
    pub rest: Option<Windows>,
    pub has_codes: bool,
}

/// A forward-only position in a column chunk.
pub(super) struct Pages {
    bytes: Range<u64>,
    rows: usize,
    codec: Compression,
    is_optional: bool,
    has_strings: bool,
    /// The offset index; empty if it is not loaded.
    index: Vec<PageLocation>,
    /// The offset and first row of the next page, and its header if that was read with the previous page.
    offset: u64,
    row: usize,
    header: Option<Header>,
}

impl Pages {
    /// `None` if the codec is not supported.
    pub fn new(chunk: &ColumnChunkMetaData, rows: usize, index: Vec<PageLocation>) -> Option<Pages> {
        let ((offset, length), codec) = (chunk.byte_range(), chunk.compression());
        let is_optional = chunk.column_descr().max_def_level() > 0;
        let is_supported = !matches!(codec, Compression::LZO | Compression::LZ4 | Compression::BROTLI(_));
        is_supported.then_some(Pages {
            bytes: offset..offset + length,
            rows,
            codec,
            is_optional,
            has_strings: chunk.column_type() == Type::BYTE_ARRAY,
            index,
            offset,
            row: 0,
            header: None,
        })
    }

    /// The plain values of the dictionary, and their number.
    pub fn dictionary(&self, input: &mut Input) -> Result<(Buffer, usize), Stop> {
        let header = self.header_at(input, self.bytes.start)?;
        let is_plain = header.kind == DICTIONARY_PAGE && matches!(header.encoding, PLAIN | PLAIN_DICTIONARY);
        if !is_plain || header.end() > self.bytes.end || header.values > header.size {
            return Err(Declined);
        }
        input.read_page(&header, 0)?;
        Ok((input.decompress(self.codec, 0..header.stored_size, header.size).ok_or(Declined)?, header.values))
    }

    /// The page that contains a row, which is after all pages returned so far.
    pub fn seek(&mut self, input: &mut Input, row: usize) -> Result<DataPage, Stop> {
        let before = &self.index[..self.index.partition_point(|page| page.first_row_index <= row as i64)];
        if let Some(page) = before.last().filter(|page| (self.row as i64 + 1..=row as i64).contains(&page.first_row_index)) {
            (self.offset, self.row) = (page.offset.cast_unsigned(), page.first_row_index as usize);
        }
        loop {
            let header = self.header.take().map_or_else(|| self.header_at(input, self.offset), Ok)?;
            let rows = match header.kind {
                DATA_PAGE | DATA_PAGE_V2 => self.row..self.row + header.values,
                DICTIONARY_PAGE if self.offset == self.bytes.start => 0..0,
                _ => return Err(Declined),
            };
            (self.offset, self.row) = (header.end(), rows.end);
            if self.row > self.rows || (self.row == self.rows && input.count_values(self.offset..self.bytes.end)? > 0) {
                return Err(Stop::ExtraRows);
            }
            if self.offset > self.bytes.end {
                return Err(Declined);
            }
            if rows.contains(&row) {
                return self.data_page(input, &header, rows);
            }
        }
    }

    fn available(&self, offset: u64, wanted: usize) -> usize {
        self.bytes.end.saturating_sub(offset).min(wanted as u64) as usize
    }

    fn header_at(&self, input: &mut Input, offset: u64) -> Result<Header, Stop> {
        // Reading into a skipped page could cost a remote file another request.
        let next = self.index.get(self.index.partition_point(|page| page.offset.cast_unsigned() <= offset));
        let page_size = next.map_or(usize::MAX, |page| page.offset.cast_unsigned().saturating_sub(offset) as usize);
        input.header(offset, self.available(offset, page_size))
    }

    /// Decompresses a page, or the first window of it. Levels of version 2 are left at the start of the input's buffer.
    fn body(&mut self, input: &mut Input, header: &Header) -> Result<(Buffer, Option<Windows>), Stop> {
        let codec = if header.is_uncompressed { Compression::UNCOMPRESSED } else { self.codec };
        let (prefix, size) = (header.definition_bytes, header.size - header.definition_bytes);
        let is_large = self.has_strings && header.encoding == PLAIN && size > 2 * WINDOW;
        // The block cache of a remote file could evict a page between two windows.
        if is_large && codec == Compression::SNAPPY && matches!(input.file, Bytes::Local(_)) {
            input.verify_in_windows(header)?;
            input.read(header.body, prefix)?;
            let mut windows = Windows::new(input.file.clone(), header.body + prefix as u64..header.end(), size);
            return Ok((windows.next(&[])?, Some(windows)));
        }
        let ahead = if self.index.is_empty() { self.available(self.offset, HEADER_READS[0]) } else { 0 };
        self.header = Header::parse(input.read_page(header, ahead)?, self.offset);
        Ok((input.decompress(codec, prefix..header.stored_size, size).ok_or(Declined)?, None))
    }

    /// Reads a page, and splits it into levels and values.
    fn data_page(&mut self, input: &mut Input, header: &Header, rows: Range<usize>) -> Result<DataPage, Stop> {
        let has_codes = matches!(header.encoding, PLAIN_DICTIONARY | RLE_DICTIONARY);
        let (mut body, mut rest) = self.body(input, header)?;
        let (levels, values) = if !self.is_optional {
            (None, body)
        } else if header.kind == DATA_PAGE_V2 {
            (Some(Buffer::from(&input.buffer[..header.definition_bytes])), body)
        } else {
            let length =
                u32::from_le_bytes(*body.first_chunk().filter(|_| header.level_encoding == RLE).ok_or(Declined)?) as usize;
            while 4 + length > body.len() {
                body = rest.as_mut().ok_or(Declined)?.next(&body)?;
            }
            (Some(body.slice_with_length(4, length)), body.slice(4 + length))
        };
        (has_codes || header.encoding == PLAIN).then_some(DataPage { rows, levels, values, rest, has_codes }).ok_or(Declined)
    }
}
