//! Strings and binary of any store: lengths, and bytes that decode by groups of rows.
//!
//! ```text
//! text = group:u32 lengths:packed starts:[u32; groups+1] bytes        groups = ceil(rows/group)
//! ```
//! `lengths` are those of the decoded strings. Group g's stored bytes are `bytes[starts[g]..starts[g+1]]`; a group decodes alone and
//! consecutive groups decode as one stream where the store allows it (plain, FSST). Offsets stay below 2^32.

use std::ops::Range;

use arrow::buffer::Buffer;

use super::layout::Reader;
use super::packed::{self, PackedBlocks};
use super::span::spans;
use super::width::PACKED;

/// Lengths and starts, checked.
#[derive(Debug)]
pub(super) struct Framing {
    rows: usize,
    group: usize,
    lengths: PackedBlocks,
    starts: Vec<u32>,
}

/// Decoded strings: places in one buffer.
#[derive(Debug)]
pub(super) struct Slices {
    /// What the places are in.
    pub(super) buffer: Buffer,
    /// Offset and length of each.
    pub(super) places: Vec<(u32, u32)>,
}

/// Where groups' bytes come from.
pub(super) trait Store {
    /// Decodes the stored bytes of consecutive groups, `length` bytes when decoded, to the end of `out`.
    fn decode(&self, stored: &[u8], length: usize, out: &mut Vec<u8>) -> Result<(), String>;

    /// Whether consecutive groups may be decoded as one stream.
    fn streams(&self) -> bool;
}

/// Writes the framing.
pub(super) fn write(lengths: &[u64], group: usize, starts: &[u32], out: &mut Vec<u8>) {
    out.extend((group as u32).to_le_bytes());
    packed::write(lengths, true, out);
    starts.iter().for_each(|start| out.extend(start.to_le_bytes()));
}

impl Framing {
    /// Reads and checks the framing.
    pub(super) fn open(reader: &mut Reader, rows: usize) -> Result<Self, String> {
        let group = reader.u32()? as usize;
        if !group.is_power_of_two() || group > PACKED {
            return Err(format!("invalid string group size {group}"));
        }
        let lengths = PackedBlocks::open(reader, rows)?;
        let starts = reader.u32s(rows.div_ceil(group) + 1)?;
        if !starts.is_sorted() {
            return Err("string offsets are out of order".into());
        }
        Ok(Framing { rows, group, lengths, starts })
    }

    /// Checks that all groups lie within the stored bytes.
    pub(super) fn check(&self, stored: usize) -> Result<(), String> {
        if u32::try_from(stored).is_err() || self.starts.last().is_some_and(|&end| end as usize > stored) {
            return Err("strings out of bounds".into());
        }
        Ok(())
    }

    /// The lengths.
    pub(super) fn lengths(&self) -> &PackedBlocks {
        &self.lengths
    }

    /// Places in the stored bytes themselves, which are not encoded.
    pub(super) fn in_place(
        &self,
        stored: &Buffer,
        first_row: usize,
        rows: usize,
        selection: Option<&[u32]>,
    ) -> Result<Slices, String> {
        let mut places = Vec::with_capacity(selection.map_or(rows, <[u32]>::len));
        self.walk(first_row, rows, selection, &mut places, |from, to, length| {
            if to - from == length { Ok(from) } else { Err("string lengths and offsets differ".to_string()) }
        })?;
        Ok(Slices { buffer: stored.clone(), places })
    }

    /// Decoded places.
    pub(super) fn decode(
        &self,
        store: &impl Store,
        stored: &[u8],
        first_row: usize,
        rows: usize,
        selection: Option<&[u32]>,
    ) -> Result<Slices, String> {
        let mut places = Vec::with_capacity(selection.map_or(rows, <[u32]>::len));
        // Growing would copy what is decoded so far. Strings take about three times their stored bytes, and come with their groups.
        let expected = selection.map_or(0, |wanted| rows.min(wanted.len() * self.group) * (3 * stored.len() / self.rows.max(1)));
        let mut out = Vec::with_capacity(expected.min(MOST_RESERVED));
        self.walk_by(store.streams(), first_row, rows, selection, &mut places, |from, to, length| {
            let at = out.len();
            if at + length > u32::MAX as usize {
                return Err(TOO_LONG.to_string());
            }
            if at == 0 && selection.is_none() && rows > PACKED {
                // Other blocks are about as long as the first, and a decoder wants room behind the last.
                out.reserve((length * (rows / PACKED + 4)).min(MOST_RESERVED));
            }
            store.decode(&stored[from..to], length, &mut out)?;
            if out.len() != at + length { Err("decoded string length mismatch".into()) } else { Ok(at) }
        })?;
        Ok(Slices { buffer: Buffer::from_vec(out), places })
    }

    /// The string of a row, of stored bytes that are not encoded.
    pub(super) fn one_in_place(&self, stored: &[u8], row: usize) -> Result<Vec<u8>, String> {
        let (group, length, own) = self.group_of(stored, row)?;
        if group.len() == length { Ok(group[own].to_vec()) } else { Err("string lengths and offsets differ".into()) }
    }

    /// The decoded string of a row.
    pub(super) fn decode_one(&self, store: &impl Store, stored: &[u8], row: usize) -> Result<Vec<u8>, String> {
        let ((group, length, own), mut out) = (self.group_of(stored, row)?, Vec::new());
        store.decode(group, length, &mut out)?;
        if out.len() != length {
            return Err("decoded string length mismatch".into());
        }
        Ok(out[own].to_vec())
    }

    /// The stored bytes of the group of a row, their length when decoded, and where the row is then.
    fn group_of<'a>(&self, stored: &'a [u8], row: usize) -> Result<(&'a [u8], usize, Range<usize>), String> {
        let group = row >> self.group.trailing_zeros();
        let first = group * self.group;
        let mut offsets = vec![0; self.group.min(self.rows - first) + 1];
        self.offsets(first / PACKED, first % PACKED, &mut offsets)?;
        let length = u32::try_from(offsets[offsets.len() - 1]).map_err(|_| TOO_LONG)?;
        let own = offsets[row - first] as usize..offsets[row - first + 1] as usize;
        Ok((&stored[self.starts[group] as usize..self.starts[group + 1] as usize], length as usize, own))
    }

    fn walk(
        &self,
        first_row: usize,
        rows: usize,
        selection: Option<&[u32]>,
        places: &mut Vec<(u32, u32)>,
        place: impl FnMut(usize, usize, usize) -> Result<usize, String>,
    ) -> Result<(), String> {
        self.walk_by(true, first_row, rows, selection, places, place)
    }

    /// Visits runs of groups that hold wanted rows: `place(from, to, decoded length)` of stored bytes answers where the run's decoded
    /// bytes begin.
    fn walk_by(
        &self,
        streams: bool,
        first_row: usize,
        rows: usize,
        selection: Option<&[u32]>,
        places: &mut Vec<(u32, u32)>,
        mut place: impl FnMut(usize, usize, usize) -> Result<usize, String>,
    ) -> Result<(), String> {
        // Those of a whole block are not cleared for a lookup of a few rows.
        let (mut of_few, mut of_block) = ([0; FEW + 1], None);
        let mut wanted = Vec::new();
        let bits = self.group.trailing_zeros();
        for span in spans(first_row, rows, selection) {
            span.positions(&mut wanted);
            let in_block = (self.rows - span.block * PACKED).min(PACKED);
            let (Some(first), Some(last)) = (wanted.first(), wanted.last()) else { continue };
            let around = (first >> bits << bits) as usize..((((last >> bits) + 1) << bits) as usize).min(in_block);
            let are_few = around.len() <= FEW;
            let (from, offsets): (usize, &mut [u64]) = if are_few {
                (around.start, &mut of_few[..=around.len()])
            } else {
                (0, of_block.get_or_insert_with(|| vec![0; PACKED + 1]))
            };
            self.offsets(span.block, from, offsets)?;
            let offsets = &*offsets;
            let mut run = |wanted: &[u32]| {
                let (Some(&first), Some(&last)) = (wanted.first(), wanted.last()) else { return Ok(()) };
                let groups = (first >> bits) as usize..(last >> bits) as usize + 1;
                let starts = &self.starts[(span.block * PACKED) >> bits..];
                let low = offsets[(groups.start << bits) - from];
                let total = u32::try_from(offsets[(groups.end << bits).min(in_block) - from] - low).map_err(|_| TOO_LONG)?;
                // The sum of the run's lengths is below 2^32, and so is the end of the run's place.
                let at = place(starts[groups.start] as usize, starts[groups.end] as usize, total as usize)? as u64;
                places.extend(wanted.iter().map(|row| {
                    let row = *row as usize - from;
                    ((at + offsets[row] - low) as u32, (offsets[row + 1] - offsets[row]) as u32)
                }));
                Ok::<(), String>(())
            };
            // Most groups have a wanted row then, or the others are mostly empty.
            let bytes = || wanted.iter().map(|row| offsets[*row as usize + 1] - offsets[*row as usize]).sum::<u64>();
            if streams && (span.has_one_in(DENSE) || !are_few && bytes() * DENSE as u64 >= offsets[in_block]) {
                run(&wanted)?;
            } else {
                wanted.chunk_by(|a, b| a >> bits == b >> bits).try_for_each(run)?;
            }
        }
        Ok(())
    }

    /// Where the strings of a block begin among their decoded bytes, from a row on, and where the last one ends.
    fn offsets(&self, block: usize, from: usize, offsets: &mut [u64]) -> Result<(), String> {
        if self.lengths.max(block) >> 40 != 0 {
            return Err("a string is too long".into());
        }
        let ends = &mut offsets[1..];
        match ends.as_mut_array() {
            Some(all) => self.lengths.decode(block, all),
            None => (from..).zip(&mut *ends).for_each(|(row, end)| *end = self.lengths.get(block, row)),
        }
        let mut sum = 0;
        for end in ends {
            sum += *end;
            *end = sum;
        }
        Ok(())
    }
}

/// Bytes that are reserved for decoded strings on a guess.
const MOST_RESERVED: usize = 4 << 20;
/// Lengths up to which they are unpacked one by one.
const FEW: usize = 64;
/// A block is decoded whole if one string in so many is wanted.
const DENSE: usize = 8;

/// The error of a read that is too large for one array.
pub(super) const TOO_LONG: &str = "more than 4 GiB of strings at once";
