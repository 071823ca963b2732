//! Fills the [`Buckets`] of sparse codes with a counting sort, in parallel by ranges of buckets.

use std::ops::Range;

use stoa_kernels::buckets::Buckets;
use stoa_kernels::elementwise;

use super::indexing::split;
use super::pieces::{Pieces, map_tasks};
use crate::{CancelToken, Result};

/// The largest sum of the squared sizes of buckets, per entry. It is the size of an average entry's bucket.
const TYPICAL_BUCKET: u64 = 16;
/// The most entries of any bucket.
const LARGEST_BUCKET: u32 = 128;

/// Indexes codes that are below `limit` or missing. `None` if they are too sparse or skewed.
pub(super) fn buckets(codes: &[u64], limit: u64, cancel: &CancelToken) -> Result<Option<Buckets>> {
    let Some(shift) = Buckets::shift(codes.len(), limit).filter(|shift| !starts_skewed(codes, limit, *shift)) else {
        return Ok(None);
    };
    let (count, width) = ((limit >> shift) as usize + 1, Buckets::width(shift));
    let pieces = Pieces::of_codes(codes, shift, count);
    let step = count.div_ceil(pieces.useful_ranges());
    let ranges: Vec<Range<usize>> = (0..count).step_by(step).map(|start| start..count.min(start + step)).collect();
    let mut offsets = vec![0u32; count + 2];
    let mut cursors = split(&mut offsets[1..], ranges.iter().map(Range::len));
    let tasks: Vec<_> = ranges.iter().zip(&mut cursors).collect();
    let sizes: Result<Vec<(u32, u32, u64)>> = map_tasks(tasks, codes.len(), |(range, sizes)| -> Result<(u32, u32, u64)> {
        pieces.visit(range, cancel, &mut |buckets, _| sizes.count(buckets))?;
        Ok(elementwise::fold(sizes.values, (0u32, 0u32, 0u64), |(sum, most, squares), size| {
            (sum + size, most.max(size), squares + u64::from(size) * u64::from(size))
        }))
    });
    let (sizes, rows) = (sizes?, pieces.keyed_rows());
    let squares: u64 = sizes.iter().map(|(_, _, squares)| squares).sum();
    if squares > TYPICAL_BUCKET * rows as u64 || sizes.iter().any(|(_, most, _)| *most > LARGEST_BUCKET) {
        return Ok(None);
    }
    let mut entries = vec![0u8; rows * width + Buckets::PADDING];
    let shares = split(&mut entries, sizes.iter().map(|(sum, ..)| *sum as usize * width));
    let tasks: Vec<_> = ranges.iter().zip(cursors).zip(shares).collect();
    map_tasks::<_, _, Result<()>>(tasks, codes.len(), |((range, mut cursors), share)| {
        let (first, bytes) = (share.first / width as u32, share.values);
        cursors.accumulate(first);
        pieces.visit(range, cancel, &mut |buckets, rows| {
            let store = if width == 2 { store::<2> } else { store::<4> };
            store(bytes, first, &cursors.advance(buckets), rows, codes);
        })
    })?;
    offsets[count + 1] = rows as u32;
    Ok(Some(Buckets::from_parts(shift, offsets, entries)))
}

/// Whether the first rows already overfill the first row's bucket, which saves a pass over all of them.
fn starts_skewed(codes: &[u64], limit: u64, shift: u32) -> bool {
    let first = codes.iter().take(8192).filter(|code| **code < limit);
    first.filter(|code| **code >> shift == codes[0] >> shift).count() > LARGEST_BUCKET as usize
}

/// Writes the low bytes of the codes of rows, into the entries from `first` on.
fn store<const WIDTH: usize>(bytes: &mut [u8], first: u32, positions: &[u32], rows: &[u32], codes: &[u64]) {
    let entries = bytes.as_chunks_mut::<WIDTH>().0;
    for (position, row) in positions.iter().zip(rows) {
        entries[(position - first) as usize].copy_from_slice(&codes[*row as usize].to_le_bytes()[..WIDTH]);
    }
}

#[cfg(test)]
mod tests {
    use stoa_kernels::buckets::ABSENT;
    use stoa_kernels::hash::hash_one;

    use super::*;

    #[test]
    fn ranges_are_filled_as_by_a_sort() {
        let cancel = CancelToken::default();
        for (limit, is_sorted) in [(1 << 20, false), (1 << 20, true), (1 << 34, false), (1 << 34, true)] {
            let mut codes: Vec<u64> = (0..3000u64).map(|row| hash_one(row % 2500, 1) % limit).collect();
            if is_sorted {
                codes.chunks_mut(1100).for_each(<[u64]>::sort_unstable);
            }
            codes.iter_mut().step_by(37).for_each(|code| *code = ABSENT);
            assert_eq!(buckets(&codes, limit, &cancel).unwrap(), Buckets::new(&codes, limit));
        }
        assert!(buckets(&[7; 100], 1000, &cancel).unwrap().is_none());
        cancel.cancel();
        assert!(buckets(&[7], 1000, &cancel).is_err());
    }
}
