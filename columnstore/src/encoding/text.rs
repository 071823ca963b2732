//! Strings and binary of any store: lengths, and bytes that decode by groups of rows.
//!
//! ```text
//! text = group:u32 lengths:packed starts:[u32; groups+1] bytes        groups = ceil(rows/group)
//! ```
//! `lengths` are those of the decoded strings. Group g's stored bytes are `bytes[starts[g]..starts[g+1]]`; a group decodes alone and
//! consecutive groups decode as one stream where the store allows it (plain, FSST). Offsets stay below 2^32.

use std::ops::Range;

use arrow::buffer::Buffer;
use stoa_kernels::bitpack::Affine;
use stoa_kernels::elementwise;

use super::layout::Reader;
use super::packed::{self, PackedBlocks};
use super::span::{BlockSpan, spans};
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

/// Consecutive groups of one block.
#[derive(Clone, Debug)]
pub(super) struct Run {
    /// Their stored bytes.
    pub(super) stored: Range<usize>,
    /// Their decoded length.
    pub(super) length: usize,
}

/// The groups that a read needs, and the places of its strings.
#[derive(Default)]
struct Located {
    /// Whether places refer to the stored bytes. Otherwise they refer to the decoded runs, concatenated.
    in_place: bool,
    runs: Vec<Run>,
    /// The decoded length of all runs.
    length: usize,
    places: Vec<(u32, u32)>,
}

impl Located {
    /// Adds a run, and passes the offset of its first string to `place`, which returns that of its end.
    #[inline]
    fn add(&mut self, from: u32, to: u32, place: impl FnOnce(usize, &mut Vec<(u32, u32)>) -> usize) {
        let start = if self.in_place { from as usize } else { self.length };
        let length = place(start, &mut self.places) - start;
        self.runs.push(Run { stored: from as usize..to as usize, length });
        self.length += length;
    }
}

/// Where groups' bytes come from.
pub(super) trait Store {
    /// Decodes and concatenates runs. The caller checks that the result has `length` bytes.
    fn decode(&self, stored: &[u8], runs: &[Run], length: usize) -> Result<Vec<u8>, String>;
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

    /// The offset of each group's stored bytes and of their end; `None` unless groups have this many rows.
    pub(super) fn starts(&self, group: usize) -> Option<&[u32]> {
        (self.group == group).then_some(&self.starts[..])
    }

    /// The decoded offset of each row in its block, padded with the block's length; `None` if that exceeds 32 bits.
    pub(super) fn offsets(&self, block: usize) -> Option<[u32; PACKED + 1]> {
        let lengths = self.unpack(block, 0, (self.rows - block * PACKED).min(PACKED)).ok()?;
        let mut offsets = [0; PACKED + 1];
        let end = u32::try_from(prefix_sums(0, &lengths, &mut offsets)).ok()?;
        offsets[lengths.len()..].fill(end);
        Some(offsets)
    }

    /// Places in the stored bytes themselves, which are not encoded.
    pub(super) fn in_place(
        &self,
        stored: &Buffer,
        first_row: usize,
        rows: usize,
        selection: Option<&[u32]>,
    ) -> Result<Slices, String> {
        let Located { runs, places, .. } = self.locate(true, first_row, rows, selection)?;
        if runs.iter().any(|run| run.stored.len() != run.length) {
            return Err("string lengths and offsets differ".into());
        }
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
        let Located { runs, length, places, .. } = self.locate(false, first_row, rows, selection)?;
        Ok(Slices { buffer: Buffer::from_vec(decode_checked(store, stored, &runs, length)?), places })
    }

    /// The string of a row, of stored bytes that are not encoded.
    pub(super) fn one_in_place(&self, stored: &[u8], row: usize) -> Result<Vec<u8>, String> {
        let (run, own) = self.group_of(row)?;
        if run.stored.len() == run.length {
            Ok(stored[run.stored][own].to_vec())
        } else {
            Err("string lengths and offsets differ".into())
        }
    }

    /// The decoded string of a row.
    pub(super) fn decode_one(&self, store: &impl Store, stored: &[u8], row: usize) -> Result<Vec<u8>, String> {
        let (run, own) = self.group_of(row)?;
        Ok(decode_checked(store, stored, std::slice::from_ref(&run), run.length)?[own].to_vec())
    }

    /// The group of a row, and the row's place in its decoded bytes.
    fn group_of(&self, row: usize) -> Result<(Run, Range<usize>), String> {
        let group = row >> self.group.trailing_zeros();
        let first = group * self.group;
        let lengths = self.unpack(first / PACKED, first % PACKED, self.group.min(self.rows - first))?;
        let sum = |rows: usize| lengths[..rows].iter().map(|length| *length as usize).sum::<usize>();
        let run = Run { stored: self.starts[group] as usize..self.starts[group + 1] as usize, length: sum(lengths.len()) };
        u32::try_from(run.length).map_err(|_| TOO_LONG)?;
        Ok((run, sum(row - first)..sum(row - first + 1)))
    }

    fn locate(&self, in_place: bool, first_row: usize, rows: usize, selection: Option<&[u32]>) -> Result<Located, String> {
        let places = Vec::with_capacity(selection.map_or(rows, <[u32]>::len));
        let mut located = Located { in_place, places, ..Located::default() };
        let mut scratch = Scratch::default();
        for span in spans(first_row, rows, selection) {
            if span.len() == PACKED {
                self.locate_block(span.block, &mut located)?;
            } else {
                self.locate_rows(&span, &mut scratch, &mut located)?;
            }
            u32::try_from(located.length).map_err(|_| TOO_LONG)?;
        }
        Ok(located)
    }

    fn locate_block(&self, block: usize, located: &mut Located) -> Result<(), String> {
        let lengths = &self.unpack(block, 0, PACKED)?[..];
        let groups = PACKED / self.group;
        located.add(self.starts[block * groups], self.starts[(block + 1) * groups], |start, places| {
            let mut end = start as u32;
            places.extend(lengths.iter().map(move |&length| {
                let at = end;
                end = at.wrapping_add(length);
                (at, length)
            }));
            elementwise::fold(lengths, start, |sum, length| sum + length as usize)
        });
        Ok(())
    }

    fn locate_rows(&self, span: &BlockSpan<'_>, scratch: &mut Scratch, located: &mut Located) -> Result<(), String> {
        let Scratch { wanted, groups, offsets } = scratch;
        span.positions(wanted);
        let (bits, in_block) = (self.group.trailing_zeros(), (self.rows - span.block * PACKED).min(PACKED));
        let (Some(first), Some(last)) = (wanted.first(), wanted.last()) else { return Ok(()) };
        let around = (first >> bits) as usize..(last >> bits) as usize + 1;
        let rows_of = move |groups: &Range<usize>| groups.start << bits..(groups.end << bits).min(in_block);
        let unpacked = Some(rows_of(&around)).filter(|rows| rows.len() <= FEW).unwrap_or(0..in_block);
        offsets.resize(unpacked.len(), 0);
        let (from, offsets) = (unpacked.start, &mut offsets[..unpacked.len()]);
        let lengths = &self.unpack(span.block, from, unpacked.len())?[..];
        let starts = &self.starts[(span.block * PACKED) >> bits..];
        let is_sparse = wanted.len() * 4 < rows_of(&around).len() * 3 && {
            distinct_groups(wanted, bits, groups);
            let cost = groups.iter().map(|&group| (starts[group + 1] - starts[group]) as usize + RUN_COST);
            cost.sum::<usize>() < (starts[around.end] - starts[around.start]) as usize + rows_of(&around).len()
        };
        let (firsts, count) = if is_sparse { (&groups[..], 1) } else { (std::slice::from_ref(&around.start), around.len()) };
        located.runs.reserve(firsts.len());
        for &first in firsts {
            let rows = rows_of(&(first..first + count));
            let rows = rows.start - from..rows.end - from;
            located.add(starts[first], starts[first + count], |start, _| {
                prefix_sums(start, &lengths[rows.clone()], &mut offsets[rows])
            });
        }
        located.places.extend(wanted.iter().map(move |&row| (offsets[row as usize - from], lengths[row as usize - from])));
        Ok(())
    }

    /// The lengths of a block, from a row on.
    fn unpack(&self, block: usize, from: usize, rows: usize) -> Result<Vec<u32>, String> {
        if self.lengths.max(block) >> 33 != 0 {
            return Err("a string is too long".into());
        }
        if rows <= FEW {
            return Ok((from..from + rows).map(|row| self.lengths.get(block, row) as u32).collect());
        }
        Ok(self.lengths.reader().read(block * PACKED + from, rows, None, Affine::IDENTITY))
    }
}

/// Buffers that the blocks of a read share.
#[derive(Default)]
struct Scratch {
    wanted: Vec<u32>,
    groups: Vec<usize>,
    offsets: Vec<u32>,
}

/// The groups of ascending rows, without a branch per row.
fn distinct_groups(rows: &[u32], bits: u32, groups: &mut Vec<usize>) {
    groups.resize(rows.len(), 0);
    let (all, mut count, mut previous) = (&mut groups[..], 0, usize::MAX);
    for group in rows.iter().map(|row| (row >> bits) as usize) {
        all[count] = group;
        count += usize::from(group != previous);
        previous = group;
    }
    groups.truncate(count);
}

/// Writes the offset of each string, truncated to 32 bits, and returns the end of the last.
#[inline]
fn prefix_sums(mut end: usize, lengths: &[u32], offsets: &mut [u32]) -> usize {
    for (offset, length) in offsets.iter_mut().zip(lengths) {
        *offset = end as u32;
        end += *length as usize;
    }
    end
}

fn decode_checked(store: &impl Store, stored: &[u8], runs: &[Run], length: usize) -> Result<Vec<u8>, String> {
    let decoded = store.decode(stored, runs, length)?;
    if decoded.len() == length { Ok(decoded) } else { Err("decoded string length mismatch".into()) }
}

/// Lengths up to which they are unpacked one by one.
const FEW: usize = 16;
/// A separate run costs as much as decoding this many stored bytes.
const RUN_COST: usize = 40;

/// The error of a read that is too large for one array.
const TOO_LONG: &str = "more than 4 GiB of strings at once";
