//! Radix sort of rows by their words, from the highest digit on.
//!
//! Each step divides the range of the words that are there, so that neither shared bits nor clusters of values cost steps of their own.
//!
//! A row's word consists of the bits in which the sort keys differ.

use rayon::iter::{IndexedParallelIterator, IntoParallelIterator, ParallelIterator};
use rayon::slice::ParallelSlice;

use super::order::{Prefixed, RUN};
use crate::{CancelToken, Result};

/// So few rows are sorted by comparisons.
const FEW: usize = 48;
/// Bits of a digit of rows that do not fit the cache: a line of it for each bucket.
const WIDE_BITS: u32 = 8;
/// The most bits of a digit of rows that do.
const MOST_BITS: u32 = 11;

/// Sorts rows by their words, and those with equal words by their numbers.
pub(crate) fn sort(rows: &mut [Prefixed], cancel: &CancelToken) -> Result<()> {
    if rows.len() <= FEW {
        rows.sort_unstable();
        return Ok(());
    }
    sort_large(rows, cancel)
}

/// The bits of a word that choose its bucket.
#[derive(Clone, Copy)]
struct Digit {
    least: u64,
    shift: u32,
    buckets: usize,
}

impl Digit {
    /// One of so many bits for words in a range; `None` if that has but one.
    fn new((least, most): (u64, u64), bits: u32) -> Option<Digit> {
        let shift = ((most - least).checked_ilog2()? + 1).saturating_sub(bits);
        Some(Digit { least, shift, buckets: ((most - least) >> shift) as usize + 1 })
    }

    fn of(self, row: &Prefixed) -> usize {
        ((row.0 - self.least) >> self.shift) as usize
    }

    /// Copies rows bucket by bucket, in their order within each: where each bucket begins, and the last one ends.
    fn scatter(self, rows: &[Prefixed], to: &mut [Prefixed]) -> Vec<u32> {
        let mut starts = vec![0u32; self.buckets + 2];
        rows.iter().for_each(|row| starts[self.of(row) + 2] += 1);
        (2..starts.len()).for_each(|bucket| starts[bucket] += starts[bucket - 1]);
        for row in rows {
            let next = &mut starts[self.of(row) + 1];
            to[*next as usize] = *row;
            *next += 1;
        }
        starts.pop();
        starts
    }
}

/// The range of no words.
const EMPTY: (u64, u64) = (u64::MAX, 0);

fn range(rows: &[Prefixed]) -> (u64, u64) {
    rows.iter().fold(EMPTY, |(least, most), row| (least.min(row.0), most.max(row.0)))
}

/// Sorts rows on all threads: each divides pieces of them, whose buckets are then put together and sorted.
fn sort_large(rows: &mut [Prefixed], cancel: &CancelToken) -> Result<()> {
    cancel.check()?;
    if rows.len() <= RUN {
        sort_small(rows, &mut vec![(0, 0); rows.len()]);
        return Ok(());
    }
    let range = rows.par_chunks(RUN).map(range).reduce(|| EMPTY, |a, b| (a.0.min(b.0), a.1.max(b.1)));
    let Some(digit) = Digit::new(range, WIDE_BITS) else {
        return if rows.is_sorted() { Ok(()) } else { super::order::sort(rows, Ord::cmp, cancel) };
    };
    let pieces = rows.par_chunks(RUN).map(|rows| {
        // Zeroing brings the memory into the cache faster than scattered writes would.
        let mut scattered = vec![(0, 0); rows.len()];
        let starts = digit.scatter(rows, &mut scattered);
        cancel.check().map(|()| (scattered, starts))
    });
    let pieces: Vec<(Vec<Prefixed>, Vec<u32>)> = pieces.collect::<Result<_>>()?;
    let size = |bucket: usize| pieces.iter().map(|(_, starts)| (starts[bucket + 1] - starts[bucket]) as usize).sum();
    let sizes: Vec<usize> = (0..digit.buckets).map(size).collect();
    cut(rows, &sizes).into_par_iter().enumerate().try_for_each(|(bucket, rows)| {
        let mut filled = 0;
        for (piece, starts) in &pieces {
            let own = &piece[starts[bucket] as usize..starts[bucket + 1] as usize];
            rows[filled..][..own.len()].copy_from_slice(own);
            filled += own.len();
        }
        // A small bucket is still in the cache. Large ones wait until the pieces are freed.
        if filled <= RUN { sort(rows, cancel) } else { cancel.check() }
    })?;
    drop(pieces);
    let mut large = cut(rows, &sizes);
    large.retain(|rows| rows.len() > RUN);
    large.into_par_iter().try_for_each(|rows| sort_large(rows, cancel))
}

/// Slices of these sizes.
fn cut<'a>(mut rows: &'a mut [Prefixed], sizes: &[usize]) -> Vec<&'a mut [Prefixed]> {
    sizes.iter().filter_map(|size| rows.split_off_mut(..*size)).collect()
}

/// Sorts rows that fit the cache.
fn sort_small(rows: &mut [Prefixed], scratch: &mut [Prefixed]) {
    let digit = (rows.len() > FEW).then(|| Digit::new(range(rows), (rows.len().ilog2() - 1).min(MOST_BITS))).flatten();
    let Some(digit) = digit else { return rows.sort_unstable() };
    let starts = digit.scatter(rows, scratch);
    rows.copy_from_slice(scratch);
    for [start, end] in starts.array_windows().filter(|[start, end]| end - start > 1) {
        let bucket = *start as usize..*end as usize;
        sort_small(&mut rows[bucket.clone()], &mut scratch[bucket]);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_are_in_the_order_of_words_and_numbers() {
        let spread = |row: u64| row.wrapping_mul(0x9e37_79b9_7f4a_7c15);
        let shapes: [&dyn Fn(u64) -> u64; 7] = [
            &spread,
            &|_| 7,
            &|row| row,
            &|row| u64::MAX - row % 3,
            &|row| spread(row) >> (row % 64),
            &|row| if row == 5 { u64::MAX } else { spread(row) % 1000 },
            &|row| (spread(row) as f64).sqrt().to_bits(),
        ];
        for (shape, word) in shapes.iter().enumerate() {
            for count in [0, 1, FEW, FEW + 1, 1000, RUN, RUN + 1, 3 * RUN + 7] {
                for is_reversed in [false, true] {
                    let number = |row: usize| if is_reversed { count - row } else { row } as u32;
                    let mut rows: Vec<Prefixed> = (0..count).map(|row| (word(row as u64), number(row))).collect();
                    let mut expected = rows.clone();
                    expected.sort_unstable();
                    sort(&mut rows, &CancelToken::default()).unwrap();
                    assert!(rows == expected, "shape {shape}, {count} rows");
                }
            }
        }
    }
}
