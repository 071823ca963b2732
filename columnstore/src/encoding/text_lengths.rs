//! Character counts of strings without decoding them: where the stored bytes prove the text to be ASCII, these are the stored lengths.

use arrow::array::Int32Array;
use fsst::ESCAPE_CODE;
use stoa_kernels::bitpack::Affine;
use stoa_kernels::{elementwise, mask};

use super::EncodedColumn;
use super::body::Body;
use super::compressed::Codec;
use super::fsst::GROUP;
use super::plain::Plain;
use super::width::PACKED;

/// Decoding is cheaper than checking all stored bytes if fewer than one row in so many is selected.
const SPARSE: usize = 64;

impl EncodedColumn {
    /// The number of characters of each string that [`EncodedColumn::read`] would return; `None` if they must be decoded for that.
    #[must_use]
    pub fn character_counts(&self, first_row: usize, rows: usize, selection: Option<&[u32]>) -> Option<Int32Array> {
        let framing = self.body.framing().filter(|_| self.check_range(first_row, rows).is_ok())?;
        let is_usable = |own: &[u32]| own.len() * SPARSE >= rows && own.last() < Some(&(rows as u32)) && mask::ascends(own);
        selection.is_none_or(is_usable).then_some(())?;
        let starts = |group: usize| framing.starts(group)?.get(first_row / group..=(first_row + rows).div_ceil(group));
        let range = |starts: &[u32]| starts[0] as usize..starts[starts.len() - 1] as usize;
        let is_known = match &self.body {
            Body::Plain(Plain::Text(_, stored)) => stored[range(starts(GROUP)?)].is_ascii(),
            Body::Fsst(body) => body.has_ascii_symbols() && has_ascii_literals(&body.stored()[range(starts(GROUP)?)]),
            Body::Compressed(body) => {
                let stored = body.stored_as(Codec::Zstd)?;
                starts(PACKED)?.windows(2).all(|block| zstd_literals(&stored[range(block)]).is_some_and(|own| own.is_ascii()))
            }
            _ => false,
        };
        let lengths = is_known.then(|| framing.lengths().reader().read::<i32>(first_row, rows, selection, Affine::IDENTITY))?;
        Some(Int32Array::new(lengths.into(), self.nulls.read(first_row, rows, selection)))
    }
}

fn has_ascii_literals(codes: &[u8]) -> bool {
    let following = codes.get(1..).unwrap_or_default();
    let literals =
        elementwise::zip(&codes[..following.len()], following, |code, next| if code == ESCAPE_CODE { next } else { 0 });
    literals.is_ascii()
}

/// The literals of a zstd frame (RFC 8878), of which all its other bytes are copies. Most of the decompression time goes to the
/// sequences, so the library gets a frame without them. `None` for a frame with a dictionary or checksum, or a damaged one.
fn zstd_literals(frame: &[u8]) -> Option<Vec<u8>> {
    const MAGIC: [u8; 4] = [0x28, 0xb5, 0x2f, 0xfd];
    /// No content size, and a window of 128 KiB, the largest block.
    const HEADER: [u8; 2] = [0, 7 << 3];
    let (descriptor, rest) = frame.strip_prefix(&MAGIC)?.split_first().filter(|(descriptor, _)| **descriptor & 0x1f == 0)?;
    let single_segment = usize::from(descriptor >> 5 & 1);
    let mut rest = rest.get(1 - single_segment + [single_segment, 2, 4, 8][usize::from(descriptor >> 6)]..)?;
    let (mut stripped, mut length) = ([&MAGIC[..], &HEADER[..]].concat(), 0);
    while !rest.is_empty() {
        let header = little_endian(rest.get(..3)?);
        let (kind, size) = (header >> 1 & 3, header >> 3);
        let block;
        (block, rest) = rest.split_at_checked(3 + if kind == 1 { 1 } else { size })?;
        if kind == 2 {
            let (stored, decoded) = literals_section(&block[3..])?;
            stripped.extend_from_slice(&((stored + 1) << 3 | header & 7).to_le_bytes()[..3]);
            stripped.extend_from_slice(block.get(3..3 + stored)?);
            // The number of sequences.
            stripped.push(0);
            length += decoded;
        } else {
            stripped.extend_from_slice(block);
            length += size;
        }
    }
    let mut literals = vec![];
    Codec::Zstd.decode_block(&stripped, length, &mut literals).ok().map(|()| literals)
}

/// The stored and decoded sizes of the literals section of a compressed block.
fn literals_section(block: &[u8]) -> Option<(usize, usize)> {
    let (kind, format) = (block.first()? & 3, usize::from(block[0] >> 2 & 3));
    if kind < 2 {
        let (bytes, shift) = [(1, 3), (2, 4), (1, 3), (3, 4)][format];
        let decoded = little_endian(block.get(..bytes)?) >> shift;
        return Some((bytes + if kind == 0 { decoded } else { 1 }, decoded));
    }
    let (bytes, bits) = [(3, 10), (3, 10), (4, 14), (5, 18)][format];
    let sizes = little_endian(block.get(..bytes)?) >> 4;
    Some((bytes + (sizes >> bits), sizes & ((1 << bits) - 1)))
}

fn little_endian(bytes: &[u8]) -> usize {
    bytes.iter().rev().fold(0, |value, byte| value << 8 | usize::from(*byte))
}
