//! Strings in blocks of 1024 rows, each block compressed by itself with LZ4 or zstd: for bulky text that a symbol table does not shrink
//! well. Reading one row decompresses its block.
//!
//! ```text
//! lz4, zstd = text-framing bytes        a group is a block of 1024 rows: one LZ4 block without size prefix, or one zstd frame
//! ```

use std::cell::RefCell;

use arrow::buffer::Buffer;

use super::layout::Reader;
use super::text::{self, Framing, Run, Slices, Store};
use super::width::PACKED;
use crate::{Error, Result};

/// zstd's level: beyond it, sizes of text of 30 KB a block hardly fall.
const LEVEL: i32 = 3;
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
    pub(super) stored: Buffer,
}

/// Compresses one block.
pub(super) fn block(codec: Codec, values: &[&[u8]]) -> Result<Vec<u8>> {
    let bytes = values.concat();
    match codec {
        Codec::Lz4 => Ok(lz4_flex::block::compress(&bytes)),
        Codec::Zstd => zstd::bulk::compress(&bytes, LEVEL).map_err(|e| Error::Invalid(format!("zstd: {e}"))),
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
