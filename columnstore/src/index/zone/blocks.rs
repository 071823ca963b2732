//! The zone maps of a segment column's blocks as stored: frame-of-reference keys of one width, read in place.
//!
//! ```text
//! 0   u32  blocks
//! 4   u8   width of an offset: 0, 1, 2, 4, 8 or 16 bytes
//! 5   u8   1 if NULL counts follow
//! 6   u16  bytes of the prefix that all strings share
//! 8   u8   1 if string keys are exact
//! 9        zeros to 16
//! 16  i128 base
//! 32       min of each block: its offset from the base
//!          max of each block
//!          u16 NULLs of each block, if flagged
//! ```
//! All numbers are little-endian. A block of NULLs only has min 0 and max 0.

use arrow::buffer::Buffer;

use super::{KeySpace, KeySpan};
use crate::BLOCK_ROWS;

const HEADER: usize = 32;
/// Blocks whose zones are compared together.
const STRETCH: usize = 32;

/// The block zones of one column, read in place.
#[derive(Clone, Debug)]
pub(crate) struct BlockZones {
    bytes: Buffer,
    rows: usize,
    blocks: usize,
    width: usize,
    has_nulls: bool,
    base: i128,
    prefix: usize,
    exact: bool,
    /// Neither the least nor the greatest keys descend, as those of a sort key: blocks are found by bisection.
    ascending: bool,
}

/// Serializes block zones. The spans are those of consecutive blocks.
pub(crate) fn encode_blocks(spans: &[KeySpan], space: &KeySpace) -> Vec<u8> {
    let base = spans.iter().map(|s| s.min).min().unwrap_or(0);
    let all_null = |s: &KeySpan| s.min > s.max;
    let base = if spans.iter().all(all_null) { 0 } else { base };
    let offset = |s: &KeySpan, key: i128| if all_null(s) { 0 } else { key.wrapping_sub(base) as u128 };
    let most = spans.iter().map(|s| offset(s, s.max)).max().unwrap_or(0);
    let width = [0usize, 1, 2, 4, 8].into_iter().find(|w| most >> (8 * w) == 0).unwrap_or(16);
    let has_nulls = spans.iter().any(|s| s.nulls > 0);
    let (prefix, exact) = match space {
        KeySpace::Bytes { prefix, exact } => (prefix.len() as u16, *exact),
        _ => (0, false),
    };
    let mut out = Vec::with_capacity(HEADER + spans.len() * (2 * width + 2));
    out.extend((spans.len() as u32).to_le_bytes());
    out.extend([width as u8, u8::from(has_nulls)]);
    out.extend(prefix.to_le_bytes());
    out.push(u8::from(exact));
    out.resize(16, 0);
    out.extend(base.to_le_bytes());
    for bound in [|s: &KeySpan| s.min, |s: &KeySpan| s.max] {
        for span in spans {
            out.extend(&offset(span, bound(span)).to_le_bytes()[..width]);
        }
    }
    if has_nulls {
        spans.iter().for_each(|s| out.extend((s.nulls as u16).to_le_bytes()));
    }
    out
}

impl BlockZones {
    /// Checks the bytes.
    pub(crate) fn open(bytes: Buffer, rows: usize) -> Result<BlockZones, String> {
        let header: &[u8; HEADER] = bytes.first_chunk().ok_or("block zones are truncated")?;
        let blocks = rows.div_ceil(BLOCK_ROWS);
        let word = |at: usize| [header[at], header[at + 1]];
        if header[..4] != (blocks as u32).to_le_bytes() {
            return Err("block zone maps do not match the block count".into());
        }
        let (width, has_nulls) = (usize::from(header[4]), header[5] == 1);
        let mut base = [0; 16];
        base.copy_from_slice(&header[16..]);
        let prefix = usize::from(u16::from_le_bytes(word(6)));
        let exact = header[8] == 1;
        let length = HEADER + blocks * (2 * width + if has_nulls { 2 } else { 0 });
        if ![0, 1, 2, 4, 8, 16].contains(&width) || header[5] > 1 || bytes.len() != length {
            return Err("block zones have a wrong length".into());
        }
        let base = i128::from_le_bytes(base);
        let zones = BlockZones { rows, blocks, width, has_nulls, base, prefix, exact, bytes, ascending: false };
        let ascends = |from: usize| (from..from + blocks).map(|index| zones.offset(index)).is_sorted();
        Ok(BlockZones { ascending: ascends(0) && ascends(blocks), ..zones })
    }

    /// Length of the shared prefix and whether string keys are exact.
    pub(crate) fn string_keys(&self) -> (usize, bool) {
        (self.prefix, self.exact)
    }

    /// The span of a block; of no rows if there is no such block.
    #[inline]
    pub(crate) fn get(&self, block: usize) -> KeySpan {
        if block >= self.blocks {
            return KeySpan::EMPTY;
        }
        let rows = (self.rows - block * BLOCK_ROWS).min(BLOCK_ROWS);
        let nulls = if self.has_nulls {
            let at = HEADER + self.blocks * 2 * self.width + block * 2;
            usize::from(u16::from_le_bytes([self.bytes[at], self.bytes[at + 1]])).min(rows)
        } else {
            0
        };
        if nulls == rows {
            return KeySpan { nulls, rows, ..KeySpan::EMPTY };
        }
        let min = self.base.wrapping_add(self.offset(block) as i128);
        let max = self.base.wrapping_add(self.offset(self.blocks + block) as i128);
        KeySpan { min, max, nulls, rows }
    }

    /// The keys that are within the span of every full block, if there are any. It has NULLs if all those blocks do.
    pub(crate) fn overlap(&self) -> Option<KeySpan> {
        let mut spans = (0..self.rows / BLOCK_ROWS).map(|block| self.get(block));
        spans.try_fold(KeySpan { min: i128::MIN, max: i128::MAX, nulls: 1, rows: BLOCK_ROWS }, |all, span| {
            let all = KeySpan { min: all.min.max(span.min), max: all.max.min(span.max), nulls: all.nulls.min(span.nulls), ..all };
            (all.min <= all.max).then_some(all)
        })
    }

    /// The first block from `from` on that may have keys within bounds. Of a block of NULLs it is not certain that it has none.
    pub(crate) fn next_within(&self, from: usize, (low, high): (i128, i128)) -> Option<usize> {
        let within = match self.width {
            1 => self.search(from, low, high, u8::from_le_bytes),
            2 => self.search(from, low, high, u16::from_le_bytes),
            4 => self.search(from, low, high, u32::from_le_bytes),
            8 => self.search(from, low, high, u64::from_le_bytes),
            _ => Some(from),
        };
        within.filter(|block| *block < self.blocks)
    }

    /// As [`BlockZones::next_within`], for offsets of so many bytes.
    fn search<const WIDTH: usize, T>(
        &self,
        from: usize,
        low: i128,
        high: i128,
        number: impl Fn([u8; WIDTH]) -> T,
    ) -> Option<usize>
    where
        T: Copy + Ord + Into<i128> + TryFrom<i128>,
    {
        let above = |key: i128| key.saturating_sub(self.base);
        let high = T::try_from(above(high).min(number([u8::MAX; WIDTH]).into())).ok()?;
        let low = T::try_from(above(low).max(0)).ok()?;
        let is_open = |(least, greatest): (&[u8; WIDTH], &[u8; WIDTH])| (number(*least) <= high) & (number(*greatest) >= low);
        let (offsets, _) = self.bytes[HEADER..].as_chunks::<WIDTH>();
        let (least, greatest) = offsets.get(..2 * self.blocks)?.split_at(self.blocks);
        let (least, greatest) = (least.get(from..)?, &greatest[from..]);
        if self.ascending {
            let first = greatest.partition_point(|greatest| number(*greatest) < low);
            return (number(*least.get(first)?) <= high).then_some(from + first);
        }
        // Without an early exit a stretch is compared in vector registers.
        let stretches = least.as_chunks::<STRETCH>().0.iter().zip(greatest.as_chunks::<STRETCH>().0);
        let is_closed = |(least, greatest): &(&[_; STRETCH], &[_; STRETCH])| {
            !least.iter().zip(*greatest).fold(false, |any, block| any | is_open(block))
        };
        let closed = stretches.take_while(is_closed).count() * STRETCH;
        least[closed..].iter().zip(&greatest[closed..]).position(is_open).map(|at| from + closed + at)
    }

    #[inline]
    fn offset(&self, index: usize) -> u128 {
        let offsets = &self.bytes[HEADER..];
        match self.width {
            0 => 0,
            1 => offsets[index].into(),
            2 => u16::from_le_bytes(offsets.as_chunks().0[index]).into(),
            4 => u32::from_le_bytes(offsets.as_chunks().0[index]).into(),
            8 => u64::from_le_bytes(offsets.as_chunks().0[index]).into(),
            _ => u128::from_le_bytes(offsets.as_chunks().0[index]),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_next_open_block_is_that_of_a_search_one_by_one() {
        for (step, stride) in [1i128, 300, 1 << 20, 1 << 50].into_iter().flat_map(|step| [(step, 7), (step, 1)]) {
            let span = |block: i128| KeySpan {
                min: (block * stride % 100 - 50) * step,
                max: (block * stride % 100 - 48) * step,
                nulls: 0,
                rows: 1024,
            };
            let spans: Vec<KeySpan> = (0..100).map(span).collect();
            let zones = BlockZones::open(Buffer::from_vec(encode_blocks(&spans, &KeySpace::Integer)), 100 * 1024).unwrap();
            assert_eq!(zones.ascending, stride == 1);
            let bounds = (-53..54).map(|key| (key * step, key * step)).chain([(i128::MIN, i128::MAX), (49 * step, i128::MAX)]);
            for (low, high) in bounds {
                for from in [0, 1, 33, 99, 100, 101] {
                    let next = (from..100).find(|block| spans[*block].min <= high && low <= spans[*block].max);
                    assert_eq!(zones.next_within(from, (low, high)), next, "{low}..={high} from {from}");
                }
            }
        }
    }

    #[test]
    fn spans_survive() {
        let cases: [Vec<(i128, i128, usize)>; 5] = [
            vec![(5, 5, 0), (5, 5, 0)],
            vec![(-3, 250, 0), (0, 1, 7)],
            vec![(i128::MIN, i128::MAX, 0), (0, 0, 0)],
            vec![(1, 70_000, 1024), (3, 9, 0)],
            vec![(0, 0, 1024), (0, 0, 10)],
        ];
        for case in cases {
            let rows = 1034;
            let spans: Vec<KeySpan> =
                [1024, 10]
                    .iter()
                    .zip(&case)
                    .map(|(&rows, &(min, max, nulls))| {
                        if nulls == rows { KeySpan { nulls, rows, ..KeySpan::EMPTY } } else { KeySpan { min, max, nulls, rows } }
                    })
                    .collect();
            let bytes = encode_blocks(&spans, &KeySpace::Integer);
            let zones = BlockZones::open(Buffer::from_vec(bytes), rows).unwrap();
            assert_eq!((0..2).map(|b| zones.get(b)).collect::<Vec<_>>(), spans);
            assert_eq!(zones.get(2), KeySpan::EMPTY);
        }
    }
}
