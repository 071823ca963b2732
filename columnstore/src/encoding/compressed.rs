//! Strings in blocks of 1024 rows, each block compressed by itself with LZ4 or zstd: for bulky text that a symbol table does not shrink
//! well. Reading one row decompresses its block.
//!
//! ```text
//! lz4, zstd = text-framing bytes        a group is a block of 1024 rows: one LZ4 block without size prefix, or one zstd frame
//! ```

use std::cell::RefCell;

use arrow::buffer::Buffer;

use super::layout::Reader;
use super::long_matches::LongMatches;
use super::text::{self, Framing, Run, Slices, Store};
use super::width::PACKED;
use crate::{Error, Result};

/// zstd's level: beyond it, sizes of text of 30 KB a block hardly fall.
const LEVEL: i32 = 3;
/// Blocks between two comparisons of the match finders.
const TRIAL_INTERVAL: usize = 64;
/// In a shorter column, the comparison takes more time than it saves.
const MIN_BLOCKS: usize = 8;
/// The limit of the initial allocation, because stored lengths may be corrupt.
const MOST_RESERVED: usize = 4 << 20;

thread_local! {
    /// A context costs as much as a small block does.
    static ZSTD: RefCell<zstd::bulk::Decompressor<'static>> = RefCell::default();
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
#[derive(Debug)]
pub(super) struct Compressed {
    codec: Codec,
    framing: Framing,
    stored: Buffer,
}

/// Compresses one block.
pub(super) fn block(codec: Codec, values: &[&[u8]]) -> Result<Vec<u8>> {
    let bytes = values.concat();
    match codec {
        Codec::Lz4 => Ok(lz4_flex::block::compress(&bytes)),
        Codec::Zstd => zstd::bulk::compress(&bytes, LEVEL).map_err(zstd_error),
    }
}

/// Compresses consecutive blocks with the match finder that gave the smaller frame in the latest comparison.
struct ZstdWriter {
    library: zstd::bulk::Compressor<'static>,
    long: Option<LongMatches>,
    prefers_long: bool,
}

impl ZstdWriter {
    fn new() -> Result<ZstdWriter> {
        let library = zstd::bulk::Compressor::new(LEVEL).map_err(zstd_error)?;
        Ok(ZstdWriter { library, long: LongMatches::new(), prefers_long: false })
    }

    fn block(&mut self, number: usize, bytes: &[u8]) -> Result<Vec<u8>> {
        let is_trial = number.is_multiple_of(TRIAL_INTERVAL);
        match self.long.as_mut().filter(|_| is_trial || self.prefers_long).and_then(|long| long.compress(bytes)) {
            Some(long) if !is_trial => Ok(long),
            long => {
                let general = self.library.compress(bytes).map_err(zstd_error)?;
                let long = long.filter(|long| long.len() < general.len());
                self.prefers_long = long.is_some();
                Ok(long.unwrap_or(general))
            }
        }
    }
}

fn zstd_error(error: impl std::fmt::Display) -> Error {
    Error::Invalid(format!("zstd: {error}"))
}

/// Writes the payload.
pub(super) fn write(codec: Codec, values: &[&[u8]], out: &mut Vec<u8>) -> Result<()> {
    let (mut bytes, mut starts) = (Vec::new(), vec![0u32]);
    let mut zstd = (codec == Codec::Zstd && values.len() >= MIN_BLOCKS * PACKED).then(ZstdWriter::new).transpose()?;
    for (number, values) in values.chunks(PACKED).enumerate() {
        bytes.extend(match &mut zstd {
            Some(zstd) => zstd.block(number, &values.concat())?,
            None => block(codec, values)?,
        });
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
        let stored = reader.rest();
        framing.check(stored.len())?;
        Ok(Compressed { codec, framing, stored })
    }

    /// The framing.
    pub(super) fn framing(&self) -> &Framing {
        &self.framing
    }

    /// The string of a row.
    pub(super) fn value(&self, row: usize) -> std::result::Result<Vec<u8>, String> {
        self.framing.decode_one(&self.codec, &self.stored, row)
    }

    /// Reads rows.
    pub(super) fn read(&self, first_row: usize, rows: usize, selection: Option<&[u32]>) -> std::result::Result<Slices, String> {
        self.framing.decode(&self.codec, &self.stored, first_row, rows, selection)
    }
}

#[cfg(test)]
mod tests {
    use super::super::long_matches::tests::lines;
    use super::*;

    #[test]
    fn the_match_finder_follows_the_data() {
        let (structured, numbers) = (lines(PACKED), (0..3000).map(|n| format!("key={n};")).collect::<String>());
        let mut writer = ZstdWriter::new().unwrap();
        let blocks = [(&structured[..], true), (numbers.as_bytes(), false), (&structured, true), (&[], false)];
        for (trial, (bytes, is_long)) in blocks.into_iter().enumerate() {
            for number in [trial * TRIAL_INTERVAL, trial * TRIAL_INTERVAL + 1] {
                let (frame, mut out) = (writer.block(number, bytes).unwrap(), vec![]);
                Codec::Zstd.decode_block(&frame, bytes.len(), &mut out).unwrap();
                assert!(out == bytes && writer.prefers_long == is_long, "block {number}");
                assert_eq!(frame.len() < block(Codec::Zstd, &[bytes]).unwrap().len(), is_long);
            }
        }
    }
}
