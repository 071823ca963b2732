//! Strings in blocks of 1024 rows, each block compressed by itself with LZ4 or zstd: for text that a symbol table does not shrink
//! well. Reading one row decompresses its block, which stays in the column cache unless the column is large.
//!
//! ```text
//! lz4, zstd = text-framing bytes        a group is a block of 1024 rows: one LZ4 block without size prefix, or one zstd frame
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
/// A block is cached if a column of such blocks has at most this many bytes. A scan of a larger one would displace too much.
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
pub(super) fn decompress_into(frame: &[u8], out: &mut [u8]) -> std::result::Result<(), String> {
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

/// Compresses one block.
pub(super) fn block(codec: Codec, values: &[&[u8]]) -> Result<Vec<u8>> {
    let bytes = values.concat();
    match codec {
        Codec::Lz4 => Ok(lz4_flex::block::compress(&bytes)),
        Codec::Zstd => compress_at(LEVEL, 0, &bytes).map_err(Error::Invalid),
    }
}

/// Writes the payload.
pub(super) fn write(codec: Codec, values: &[&[u8]], out: &mut Vec<u8>) -> Result<()> {
    let (mut bytes, mut starts) = (Vec::new(), vec![0u32]);
    for values in values.chunks(PACKED) {
        bytes.extend(block(codec, values)?);
        starts.push(u32::try_from(bytes.len()).map_err(|_| Error::Invalid("a column exceeds 4 GiB in one segment".into()))?);
    }
    let lengths: Vec<u64> = values.iter().map(|v| v.len() as u64).collect();
    text::write(&lengths, PACKED, &starts, out);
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
        if framing.groups() != rows.div_ceil(PACKED) {
            return Err("compressed strings are not grouped by block".into());
        }
        let decoded = (0..framing.groups()).map(|_| Cached::default()).collect();
        Ok(Compressed { codec, framing, stored, rows, decoded })
    }

    /// The framing.
    pub(super) fn framing(&self) -> &Framing {
        &self.framing
    }

    /// The string of a row.
    pub(super) fn value(&self, row: usize) -> std::result::Result<Vec<u8>, String> {
        Ok(string(&*self.decoded(row / PACKED)?, row % PACKED).to_vec())
    }

    /// Reads rows.
    pub(super) fn read(&self, first_row: usize, rows: usize, selection: Option<&[u32]>) -> std::result::Result<Slices, String> {
        let count = selection.map_or(rows, <[u32]>::len);
        let (mut bytes, mut places) = (Vec::new(), Vec::with_capacity(count));
        for span in spans(first_row, rows, selection) {
            let block = self.decoded(span.block)?;
            u32::try_from(bytes.len() + block.buffer.len()).map_err(|_| text::TOO_LONG)?;
            if span.len() * 4 < block.places.len() {
                span.each(|row| {
                    places.push((bytes.len() as u32, block.places[row].1));
                    bytes.extend_from_slice(string(&block, row));
                });
                continue;
            }
            let (start, own) = (bytes.len() as u32, &block.places[..]);
            span.extend(&mut places, move |row| (start + own[row].0, own[row].1));
            if span.len() == count {
                return Ok(Slices { buffer: block.buffer.clone(), places });
            }
            if bytes.is_empty() {
                bytes.reserve(MOST_RESERVED.min(block.buffer.len() * (count / span.len() + 1)));
            }
            bytes.extend_from_slice(&block.buffer);
        }
        Ok(Slices { buffer: Buffer::from_vec(bytes), places })
    }

    /// All strings of a block.
    fn decoded(&self, block: usize) -> std::result::Result<Arc<Slices>, String> {
        if let Some(known) = self.decoded[block].get() {
            return Ok(known);
        }
        let first = block * PACKED;
        let strings = self.framing.decode(&self.codec, &self.stored, first, PACKED.min(self.rows - first), None)?;
        let bytes = strings.buffer.capacity() + size_of_val(&strings.places[..]);
        let is_cached = bytes <= MOST_RESERVED.min(MAX_CACHED_COLUMN / self.decoded.len());
        Ok(if is_cached { self.decoded[block].insert(strings, bytes, &Group::default()) } else { Arc::new(strings) })
    }
}

fn string(block: &Slices, row: usize) -> &[u8] {
    let (at, length) = block.places[row];
    &block.buffer[at as usize..][..length as usize]
}
