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
use crate::disk::paged::Section;

/// Lengths and starts. Both are read in place, and checked on every use.
#[derive(Debug)]
pub(super) struct Framing {
    rows: usize,
    group: usize,
    lengths: PackedBlocks,
    starts: Buffer,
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
        let starts = reader.bulk(4 * (rows.div_ceil(group) + 1))?;
        Ok(Framing { rows, group, lengths, starts })
    }

    /// Loads the lengths, starts and stored bytes of the groups of some rows.
    pub(super) fn load(&self, source: &Section, stored: &[u8], rows: Range<usize>) -> Result<(), String> {
        let (first, end) = (rows.start / self.group, rows.end.div_ceil(self.group));
        self.lengths.load(source, rows)?;
        source.load(&self.starts[4 * first..4 * (end + 1)])?;
        source.load(stored.get(self.start(first) as usize..self.start(end) as usize).ok_or(OUT_OF_BOUNDS)?)
    }

    /// The offset of a group's stored bytes.
    #[inline]
    fn start(&self, group: usize) -> u32 {
        u32::from_le_bytes(self.starts.as_chunks().0[group])
    }

    /// The lengths.
    pub(super) fn lengths(&self) -> &PackedBlocks {
        &self.lengths
    }

    /// The rows of a group: a power of two.
    pub(super) fn group_rows(&self) -> usize {
        self.group
    }

    /// The number of groups.
    pub(super) fn groups(&self) -> usize {
        self.rows.div_ceil(self.group)
    }

    /// Copies the offsets of a block's groups and of their end. `None` unless a full block fills `out`, and they ascend within `stored`.
    pub(super) fn starts<'a>(&self, block: usize, stored: &[u8], out: &'a mut [u32]) -> Option<&'a [u32]> {
        let groups = Some(out.len() - 1).filter(|groups| groups * self.group == PACKED)?;
        let own = &self.starts.as_chunks::<4>().0[block * groups..];
        let out = &mut out[..own.len().min(groups + 1)];
        out.iter_mut().zip(own).for_each(|(to, from)| *to = u32::from_le_bytes(*from));
        // Without an early exit, so that it vectorizes.
        let fits = *out.last()? as usize <= stored.len();
        let ascends = out.iter().zip(&out[1..]).fold(fits, |ascends, (a, b)| ascends & (a <= b));
        ascends.then_some(&*out)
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
        check_runs(stored, &runs)?;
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
        check_runs(stored, std::slice::from_ref(&run))?;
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
        let run = Run { stored: self.start(group) as usize..self.start(group + 1) as usize, length: sum(lengths.len()) };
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
        located.add(self.start(block * groups), self.start((block + 1) * groups), |start, places| {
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
        let starts = &self.starts.as_chunks::<4>().0[(span.block * PACKED) >> bits..];
        let start_of = |group: usize| u32::from_le_bytes(starts[group]);
        let is_sparse = wanted.len() * 4 < rows_of(&around).len() * 3 && {
            distinct_groups(wanted, bits, groups);
            let cost = groups.iter().map(|&group| start_of(group + 1).wrapping_sub(start_of(group)) as usize + RUN_COST);
            cost.sum::<usize>() < start_of(around.end).wrapping_sub(start_of(around.start)) as usize + rows_of(&around).len()
        };
        let (firsts, count) = if is_sparse { (&groups[..], 1) } else { (std::slice::from_ref(&around.start), around.len()) };
        located.runs.reserve(firsts.len());
        for &first in firsts {
            let rows = rows_of(&(first..first + count));
            let rows = rows.start - from..rows.end - from;
            located.add(start_of(first), start_of(first + count), |start, _| {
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
        Ok(self.lengths.read(block * PACKED + from, rows, None, Affine::IDENTITY))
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

/// Checks that runs ascend within the stored bytes.
fn check_runs(stored: &[u8], runs: &[Run]) -> Result<(), String> {
    let follows = |end: usize, Run { stored: own, .. }: &Run| (end..=own.end).contains(&own.start).then_some(own.end);
    if runs.iter().try_fold(0, follows).is_some_and(|end| end <= stored.len()) { Ok(()) } else { Err(OUT_OF_BOUNDS.into()) }
}

/// The stored bytes, which are the rest of the blob.
pub(super) fn stored(reader: &mut Reader) -> Result<Buffer, String> {
    Some(reader.rest()?).filter(|stored| u32::try_from(stored.len()).is_ok()).ok_or_else(|| OUT_OF_BOUNDS.into())
}

fn decode_checked(store: &impl Store, stored: &[u8], runs: &[Run], length: usize) -> Result<Vec<u8>, String> {
    check_runs(stored, runs)?;
    let decoded = store.decode(stored, runs, length)?;
    if decoded.len() == length { Ok(decoded) } else { Err("decoded string length mismatch".into()) }
}

/// Lengths up to which they are unpacked one by one.
const FEW: usize = 16;
/// A separate run costs as much as decoding this many stored bytes.
const RUN_COST: usize = 40;

const OUT_OF_BOUNDS: &str = "strings out of bounds";
/// The error of a read that is too large for one array.
pub(super) const TOO_LONG: &str = "more than 4 GiB of strings at once";
