//! Strings in groups of up to 1024 rows, each group compressed by itself with LZ4 or zstd: for text that a symbol table does not shrink
//! well. Reading one row decompresses its group, which stays in the column cache unless the column is large.
//!
//! ```text
//! lz4, zstd = text-framing bytes        a group is one LZ4 block without size prefix, or one zstd frame
//! ```

use std::cell::RefCell;
use std::fmt;
use std::sync::Arc;

use arrow::buffer::Buffer;

use super::layout::Reader;
use super::span::spans;
use super::text::{self, Framing, Run, Slices, Store};
use super::width::PACKED;
use crate::cache::{Cached, Evictable, Group};
use crate::{Error, Result};

/// zstd's level: beyond it, sizes of text of 30 KB a block hardly fall.
const LEVEL: i32 = 3;
/// The level for byte planes and bitmaps, which gain little from a longer search for matches.
const FAST_LEVEL: i32 = 1;
/// Their short matches are accidental. Without them, planes are about 5% smaller and take a third less time in both directions.
const MIN_MATCH: u32 = 7;
/// Long strings form groups of at most this many bytes on average, which decompress in about 40 microseconds.
const GROUP_BYTES: usize = 64 << 10;
/// A group is cached if a column of such groups has at most this many bytes. A scan of a larger one would displace too much.
const MAX_CACHED_COLUMN: usize = 64 << 20;
/// The limit of the initial allocation, because stored lengths may be corrupt.
const MOST_RESERVED: usize = 4 << 20;

thread_local! {
    /// A context costs as much as a small block does.
    static ZSTD: RefCell<zstd::bulk::Decompressor<'static>> = RefCell::default();
    static COMPRESSOR: RefCell<zstd::bulk::Compressor<'static>> = RefCell::default();
}

/// A `min_match` of 0 is the default of the level.
fn compress_at(level: i32, min_match: u32, bytes: &[u8]) -> std::result::Result<Vec<u8>, String> {
    let frame = COMPRESSOR.with_borrow_mut(|compressor| {
        compressor.set_compression_level(level)?;
        compressor.set_parameter(zstd::zstd_safe::CParameter::MinMatch(min_match))?;
        compressor.compress(bytes)
    });
    frame.map_err(|e| format!("zstd: {e}"))
}

/// One zstd frame of bytes that are not text.
pub(super) fn compress(bytes: &[u8]) -> std::result::Result<Vec<u8>, String> {
    compress_at(FAST_LEVEL, MIN_MATCH, bytes)
}

/// Decompresses a zstd frame that must fill `out`.
pub(crate) fn decompress_into(frame: &[u8], out: &mut [u8]) -> std::result::Result<(), String> {
    let length = ZSTD.with_borrow_mut(|zstd| zstd.decompress_to_buffer(frame, &mut *out)).map_err(|e| format!("zstd: {e}"))?;
    if length == out.len() { Ok(()) } else { Err("decompressed length mismatch".into()) }
}

/// The compressor of blocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Codec {
    /// LZ4 blocks.
    Lz4,
    /// zstd frames.
    Zstd,
}

/// How many rows are compressed together.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Grouping {
    Blocks,
    /// Fewer rows if their strings are long, which needs format version 5.
    BySize,
}

impl Grouping {
    /// The rows of a group of `count` strings with so many bytes in all.
    pub(super) fn rows(self, count: usize, bytes: usize) -> usize {
        if self == Grouping::Blocks {
            return PACKED;
        }
        1 << (GROUP_BYTES * count / bytes.max(1)).clamp(1, PACKED).ilog2()
    }
}

/// Whether the payload at the cursor has groups of less than a block.
pub(super) fn has_short_groups(reader: &mut Reader) -> std::result::Result<bool, String> {
    Ok((reader.u32()? as usize) < PACKED)
}

/// A block-compressed column.
pub(super) struct Compressed {
    codec: Codec,
    framing: Framing,
    pub(super) stored: Buffer,
    rows: usize,
    decoded: Vec<Cached<Slices>>,
}

impl Evictable for Slices {}

impl fmt::Debug for Compressed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Compressed").field("codec", &self.codec).finish_non_exhaustive()
    }
}

/// Compresses one group.
pub(super) fn block(codec: Codec, values: &[&[u8]]) -> Result<Vec<u8>> {
    let bytes = values.concat();
    match codec {
        Codec::Lz4 => Ok(lz4_flex::block::compress(&bytes)),
        Codec::Zstd => compress_at(LEVEL, 0, &bytes).map_err(Error::Invalid),
    }
}

/// Writes the payload, with groups of so many rows.
pub(super) fn write(codec: Codec, values: &[&[u8]], group: usize, out: &mut Vec<u8>) -> Result<()> {
    let (mut bytes, mut starts) = (Vec::new(), vec![0u32]);
    for values in values.chunks(group) {
        bytes.extend(block(codec, values)?);
        starts.push(u32::try_from(bytes.len()).map_err(|_| Error::Invalid("a column exceeds 4 GiB in one segment".into()))?);
    }
    let lengths: Vec<u64> = values.iter().map(|v| v.len() as u64).collect();
    text::write(&lengths, group, &starts, out);
    out.extend(bytes);
    Ok(())
}

impl Store for Codec {
    fn decode(&self, stored: &[u8], runs: &[Run], length: usize) -> std::result::Result<Vec<u8>, String> {
        let mut out = Vec::with_capacity(length.min(MOST_RESERVED));
        runs.iter().try_for_each(|run| self.decode_block(&stored[run.stored.clone()], run.length, &mut out))?;
        Ok(out)
    }
}

impl Codec {
    /// Appends a block of `length` decoded bytes.
    fn decode_block(self, stored: &[u8], length: usize, out: &mut Vec<u8>) -> std::result::Result<(), String> {
        let at = out.len();
        out.try_reserve(length).map_err(|e| e.to_string())?;
        match self {
            Codec::Lz4 => {
                if length / 256 > stored.len() {
                    return Err("decoded string length mismatch".into());
                }
                out.resize(at + length, 0);
                let decoded = lz4_flex::block::decompress_into(stored, &mut out[at..]).map_err(|e| e.to_string())?;
                out.truncate(at + decoded);
            }
            Codec::Zstd => {
                let mut end = std::io::Cursor::new(out);
                end.set_position(at as u64);
                ZSTD.with_borrow_mut(|zstd| zstd.decompress_to_buffer(stored, &mut end)).map_err(|e| format!("zstd: {e}"))?;
            }
        }
        Ok(())
    }
}

impl Compressed {
    /// Reads and checks the payload.
    pub(super) fn open(codec: Codec, reader: &mut Reader, rows: usize) -> std::result::Result<Self, String> {
        let framing = Framing::open(reader, rows)?;
        let stored = text::stored(reader)?;
        let decoded = (0..framing.groups()).map(|_| Cached::default()).collect();
        Ok(Compressed { codec, framing, stored, rows, decoded })
    }

    /// The framing.
    pub(super) fn framing(&self) -> &Framing {
        &self.framing
    }

    /// The string of a row.
    pub(super) fn value(&self, row: usize) -> std::result::Result<Vec<u8>, String> {
        let group = self.framing.group_rows();
        Ok(string(&*self.decoded(row / group)?, row % group).to_vec())
    }

    /// Reads rows.
    pub(super) fn read(&self, first_row: usize, rows: usize, selection: Option<&[u32]>) -> std::result::Result<Slices, String> {
        let count = selection.map_or(rows, <[u32]>::len);
        let (mut bytes, mut places, mut wanted) = (Vec::new(), Vec::with_capacity(count), Vec::new());
        let (bits, last) = (self.framing.group_rows().ilog2(), self.framing.group_rows() - 1);
        for span in spans(first_row, rows, selection) {
            span.positions(&mut wanted);
            let mut rest = &wanted[..];
            while let Some(first) = rest.first() {
                let own;
                (own, rest) = rest.split_at(rest.partition_point(|row| row >> bits == first >> bits));
                let group = self.decoded((span.block * PACKED + *first as usize) >> bits)?;
                u32::try_from(bytes.len() + group.buffer.len()).map_err(|_| text::TOO_LONG)?;
                let own_rows = own.iter().map(|row| *row as usize & last);
                if own.len() * 4 < group.places.len() {
                    for row in own_rows {
                        places.push((bytes.len() as u32, group.places[row].1));
                        bytes.extend_from_slice(string(&group, row));
                    }
                    continue;
                }
                let (start, known) = (bytes.len() as u32, &group.places[..]);
                places.extend(own_rows.map(move |row| (start + known[row].0, known[row].1)));
                if own.len() == count {
                    return Ok(Slices { buffer: group.buffer.clone(), places });
                }
                if bytes.is_empty() {
                    bytes.reserve(MOST_RESERVED.min(group.buffer.len() * (count / own.len() + 1)));
                }
                bytes.extend_from_slice(&group.buffer);
            }
        }
        Ok(Slices { buffer: Buffer::from_vec(bytes), places })
    }

    /// All strings of a group.
    fn decoded(&self, group: usize) -> std::result::Result<Arc<Slices>, String> {
        if let Some(known) = self.decoded[group].get() {
            return Ok(known);
        }
        let (first, rows) = (group * self.framing.group_rows(), self.framing.group_rows());
        let strings = self.framing.decode(&self.codec, &self.stored, first, rows.min(self.rows - first), None)?;
        let bytes = strings.buffer.capacity() + size_of_val(&strings.places[..]);
        let is_cached = bytes <= MOST_RESERVED.min(MAX_CACHED_COLUMN / self.decoded.len());
        Ok(if is_cached { self.decoded[group].insert(strings, bytes, &Group::default()) } else { Arc::new(strings) })
    }
}

fn string(group: &Slices, row: usize) -> &[u8] {
    let (at, length) = group.places[row];
    &group.buffer[at as usize..][..length as usize]
}
