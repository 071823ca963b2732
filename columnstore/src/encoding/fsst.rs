//! FSST: strings compressed with a symbol table of at most 255 symbols of up to 8 bytes (Boncz, Neumann and Leis, "FSST: Fast
//! Random Access String Compression", 2020). Every string, and so every group, decodes alone.
//!
//! ```text
//! fsst = text-framing symbols:u8 symbol lengths:[u8; symbols] symbols:[u64; symbols] bytes
//! ```
//! Code 255 escapes the literal byte that follows it.

use std::fmt;

use arrow::buffer::Buffer;
use fsst::{Compressor, Decompressor, Symbol};
use stoa_kernels::prefetch;

use super::layout::Reader;
use super::text::{self, Framing, Run, Slices, Store};
use crate::{Error, Result};

/// Rows that decode together: reading one row decodes this many. Each group costs an offset of four bytes.
pub(super) const GROUP: usize = 8;
/// Rows per call of the compressor, which spreads its output over twice the input size and then compacts it. That should fit in cache.
const COMPRESSED_TOGETHER: usize = 256 * GROUP;
/// Codes per call of the decompressor, which needs room for eight bytes each.
const PIECE: usize = 1024;
/// How many runs ahead their codes are prefetched.
const RUNS_AHEAD: usize = 8;

struct SymbolTable {
    symbols: Box<[Symbol; 255]>,
    lengths: Box<[u8; 255]>,
}

/// An FSST column.
pub(super) struct Fsst {
    framing: Framing,
    table: SymbolTable,
    count: usize,
    stored: Buffer,
}

impl fmt::Debug for Fsst {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Fsst").field("framing", &self.framing).field("symbols", &self.count).finish_non_exhaustive()
    }
}

/// Trains a symbol table.
pub(super) fn train(values: &[&[u8]]) -> Compressor {
    // The trainer takes a sample of 16 KiB from what it is given; some thousand strings from all over are enough to give.
    let step = (values.len() / 16_384).max(1);
    let sample: Vec<&[u8]> = values.iter().step_by(step).copied().collect();
    Compressor::train(&sample)
}

/// The compressed size of a block of strings.
pub(super) fn compressed_bytes(values: &[&[u8]], compressor: &Compressor) -> usize {
    let (mut bytes, mut ends) = (Vec::new(), Vec::new());
    compressor.compress_bulk_into::<{ Compressor::DEFAULT_BULK_LANES }>(values, &mut bytes, &mut ends);
    bytes.len()
}

/// Writes the payload.
pub(super) fn write(values: &[&[u8]], compressor: &Compressor, out: &mut Vec<u8>) -> Result<()> {
    let lengths: Vec<u64> = values.iter().map(|v| v.len() as u64).collect();
    // Text usually shrinks to less than half.
    let expected = lengths.iter().sum::<u64>() as usize / 2;
    let (mut bytes, mut ends, mut starts) = (Vec::with_capacity(expected), Vec::new(), vec![0u32]);
    for values in values.chunks(COMPRESSED_TOGETHER) {
        ends.clear();
        compressor.compress_bulk_into::<{ Compressor::DEFAULT_BULK_LANES }>(values, &mut bytes, &mut ends);
        starts.extend(ends.chunks(GROUP).filter_map(|group| group.last()).map(|&end| end as u32));
    }
    if u32::try_from(bytes.len()).is_err() {
        return Err(Error::Invalid("a column exceeds 4 GiB in one segment".into()));
    }
    text::write(&lengths, GROUP, &starts, out);
    out.push(compressor.n_symbols() as u8);
    out.extend_from_slice(compressor.symbol_lengths());
    compressor.symbol_table().iter().for_each(|symbol| out.extend(symbol.to_u64().to_le_bytes()));
    // Moving the codes within their buffer touches no new memory.
    bytes.splice(..0, out.drain(..));
    *out = bytes;
    Ok(())
}

impl Store for SymbolTable {
    fn decode(&self, stored: &[u8], runs: &[Run], length: usize) -> std::result::Result<Vec<u8>, String> {
        let codes: usize = runs.iter().map(|run| run.stored.len()).sum();
        if length > codes * 8 {
            return Err("decoded string length mismatch".into());
        }
        let mut out = Vec::with_capacity((length + 8 * PIECE).min(8 * codes) + 8);
        // Short runs are copied together, because the decompressor is slow on the last codes of a call.
        let mut pending = Vec::with_capacity(if runs.len() > 1 { codes.min(2 * PIECE) } else { 0 });
        for (number, run) in runs.iter().enumerate() {
            if let Some(Run { stored: later, .. }) = runs.get(number + RUNS_AHEAD) {
                for at in [later.start, later.start.midpoint(later.end), later.end] {
                    prefetch::address(stored.as_ptr().wrapping_add(at));
                }
            }
            let codes = &stored[run.stored.clone()];
            let is_short = runs.len() > 1 && codes.len() < PIECE;
            if pending.len() + codes.len() >= PIECE {
                self.append(&pending, false, &mut out)?;
                pending.clear();
            }
            if is_short {
                pending.extend_from_slice(codes);
            } else {
                self.append(codes, codes.len() >= PIECE, &mut out)?;
            }
        }
        self.append(&pending, false, &mut out)?;
        Ok(out)
    }
}

impl SymbolTable {
    fn append(&self, mut codes: &[u8], prefetches: bool, out: &mut Vec<u8>) -> std::result::Result<(), String> {
        let decompressor = Decompressor::new(&self.symbols, &self.lengths);
        while !codes.is_empty() {
            if prefetches {
                (PIECE..2 * PIECE).step_by(64).for_each(|at| prefetch::address(codes.as_ptr().wrapping_add(at)));
            }
            // An escape must not be the last byte. A run of 255 begins at a code, so an odd run at the end lacks a literal.
            let end = codes.len().min(PIECE);
            let escapes = codes[..end].iter().rev().take_while(|code| **code == fsst::ESCAPE_CODE).count();
            let (piece, rest) = codes.split_at(end - escapes % 2);
            if piece.is_empty() {
                return Err("a compressed string is truncated".into());
            }
            out.reserve(decompressor.max_decompression_capacity(piece));
            let decoded = decompressor.decompress_into(piece, out.spare_capacity_mut());
            // SAFETY: `decompress_into` initialized this many bytes of the spare capacity, which was at least the most it may write.
            unsafe { out.set_len(out.len() + decoded) };
            codes = rest;
        }
        Ok(())
    }
}

impl Fsst {
    /// Reads and checks the payload.
    pub(super) fn open(reader: &mut Reader, rows: usize) -> std::result::Result<Self, String> {
        let framing = Framing::open(reader, rows)?;
        let count = usize::from(reader.u8()?);
        if count > 255 {
            return Err("too many symbols".into());
        }
        let mut table = SymbolTable { symbols: Box::new([Symbol::ZERO; 255]), lengths: Box::new([1; 255]) };
        table.lengths[..count].copy_from_slice(&reader.take(count)?);
        if let Some(length) = table.lengths.iter().find(|l| !(1..=8).contains(*l)) {
            return Err(format!("invalid symbol length {length}"));
        }
        for (symbol, value) in table.symbols.iter_mut().zip(reader.u64s(count)?) {
            *symbol = Symbol::from_slice(&value.to_le_bytes());
        }
        let stored = text::stored(reader)?;
        Ok(Fsst { framing, table, count, stored })
    }

    /// The framing.
    pub(super) fn framing(&self) -> &Framing {
        &self.framing
    }

    /// The codes of all rows.
    pub(super) fn stored(&self) -> &[u8] {
        &self.stored
    }

    /// The bytes of each code.
    pub(super) fn symbols(&self) -> Vec<Vec<u8>> {
        let all = self.table.symbols.iter().zip(self.table.lengths.iter()).take(self.count);
        all.map(|(symbol, length)| symbol.to_u64().to_le_bytes()[..usize::from(*length)].to_vec()).collect()
    }

    /// Its parameters, for EXPLAIN and `stoa inspect`.
    pub(super) fn describe(&self) -> String {
        format!("{} symbols", self.count)
    }

    /// The string of a row.
    pub(super) fn value(&self, row: usize) -> std::result::Result<Vec<u8>, String> {
        self.framing.decode_one(&self.table, &self.stored, row)
    }

    /// Reads rows.
    pub(super) fn read(&self, first_row: usize, rows: usize, selection: Option<&[u32]>) -> std::result::Result<Slices, String> {
        self.framing.decode(&self.table, &self.stored, first_row, rows, selection)
    }
}
