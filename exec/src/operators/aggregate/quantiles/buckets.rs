//! Counts of numbers in logarithmic buckets, after DDSketch (Masson, Rim and Lee, 2019).
//!
//! The bucket of a number is the number rounded to seven significant bits. That is an error of at most 1/128, needs no logarithm,
//! is the same on every platform, and leaves the integers up to 128 unchanged. The 64 buckets of one binary exponent form a page.
//! Each sign keeps the [`MAX_PAGES`] highest pages that have a value, and counts smaller magnitudes as zero. Which pages those are
//! does not depend on the order of inserts and merges.
//!
//! ```text
//! buckets = min:f64 max:f64 nans:varint negative:side positive:side
//! side    = zeros:varint infinities:varint pages:u8 page*      in descending order
//! page    = exponent:u16 used:u64 count:varint*                one count for each bit of `used`
//! ```

use crate::Result;
use crate::operators::aggregate::percentiles::Neighbours;
use crate::operators::aggregate::values::{Cursor, damaged, put_float, put_int};

const PAGE_BITS: u32 = 6;
const PAGE: usize = 1 << PAGE_BITS;
/// The bits of the mantissa that are rounded away.
const DROPPED: u32 = 52 - PAGE_BITS;
const LAST_BUCKET: u64 = f64::MAX.to_bits() >> DROPPED;
/// Enough for all integers of 64 bits.
const MAX_PAGES: usize = 65;

type Page = [u64; PAGE];

/// Counts come from stored bytes too, so that their sum has no natural limit.
#[inline]
fn increase(count: &mut u64, by: u64) {
    *count = count.saturating_add(by);
}

#[inline]
fn read_count(from: &mut Cursor<'_>) -> Result<u64> {
    u64::try_from(from.int()?).map_err(|_| damaged())
}

/// The magnitudes of the numbers of one sign.
#[derive(Clone, Debug, Default)]
struct Side {
    /// Of each page, in descending order.
    exponents: Vec<u16>,
    pages: Vec<Page>,
    zeros: u64,
    infinities: u64,
}

impl Side {
    /// The position of an exponent's page, or one past the end if it is too low to be kept.
    #[inline]
    fn page(&mut self, exponent: u16) -> usize {
        // Usually there is no gap below the highest exponent.
        let guess = usize::from(self.exponents.first().map_or(0, |highest| highest.wrapping_sub(exponent)));
        if self.exponents.get(guess) == Some(&exponent) {
            return guess;
        }
        let at = self.exponents.partition_point(|known| *known > exponent);
        if at < MAX_PAGES && self.exponents.get(at) != Some(&exponent) {
            self.insert_page(at, exponent);
        }
        at
    }

    #[cold]
    fn insert_page(&mut self, at: usize, exponent: u16) {
        if self.pages.len() == MAX_PAGES {
            self.exponents.pop();
            self.zeros = self.pages.pop().into_iter().flatten().fold(self.zeros, u64::saturating_add);
        }
        self.exponents.insert(at, exponent);
        self.pages.reserve_exact(1);
        self.pages.insert(at, [0; PAGE]);
    }

    #[inline]
    fn count(&mut self, page: usize, bucket: usize) -> &mut u64 {
        self.pages.get_mut(page).map_or(&mut self.zeros, |page| &mut page[bucket % PAGE])
    }

    #[inline]
    fn add(&mut self, magnitude: f64) {
        let bucket = ((magnitude.to_bits() + (1 << (DROPPED - 1))) >> DROPPED).min(LAST_BUCKET);
        let page = if bucket == 0 { MAX_PAGES } else { self.page((bucket >> PAGE_BITS) as u16) };
        increase(self.count(page, bucket as usize), 1);
    }

    fn merge(&mut self, other: &Side) {
        increase(&mut self.zeros, other.zeros);
        increase(&mut self.infinities, other.infinities);
        for (exponent, counts) in other.exponents.iter().zip(&other.pages) {
            let page = self.page(*exponent);
            counts.iter().enumerate().for_each(|(bucket, count)| increase(self.count(page, bucket), *count));
        }
    }

    /// The finite magnitudes with their counts, in descending order.
    fn finite(&self) -> impl DoubleEndedIterator<Item = (f64, u64)> {
        let buckets = self.exponents.iter().zip(&self.pages).flat_map(|(exponent, counts)| {
            let first = u64::from(*exponent) << PAGE_BITS;
            counts.iter().enumerate().rev().map(move |(at, count)| (f64::from_bits((first + at as u64) << DROPPED), *count))
        });
        buckets.chain([(0.0, self.zeros)])
    }

    fn write(&self, out: &mut Vec<u8>) {
        put_int(self.zeros.into(), out);
        put_int(self.infinities.into(), out);
        out.push(self.pages.len() as u8);
        for (exponent, counts) in self.exponents.iter().zip(&self.pages) {
            let used = counts.iter().rev().fold(0u64, |used, count| (used << 1) | u64::from(*count > 0));
            out.extend(exponent.to_le_bytes());
            out.extend(used.to_le_bytes());
            counts.iter().filter(|count| **count > 0).for_each(|count| put_int((*count).into(), out));
        }
    }

    /// Adds a serialized side, and returns whether it has finite values.
    fn read(&mut self, from: &mut Cursor<'_>) -> Result<bool> {
        let zeros = read_count(from)?;
        increase(&mut self.zeros, zeros);
        increase(&mut self.infinities, read_count(from)?);
        let (pages, mut above) = (from.byte()?, (LAST_BUCKET >> PAGE_BITS) as u16 + 1);
        for _ in 0..pages {
            let (exponent, mut used) = (u16::from_le_bytes(from.array()?), u64::from_le_bytes(from.array()?));
            if exponent >= above || used == 0 {
                return Err(damaged());
            }
            above = exponent;
            let page = self.page(exponent);
            while used != 0 {
                increase(self.count(page, used.trailing_zeros() as usize), read_count(from)?);
                used &= used - 1;
            }
        }
        Ok(zeros > 0 || pages > 0)
    }
}

/// The distribution of any number of values.
#[derive(Clone, Debug)]
pub(super) struct Buckets {
    /// The negative numbers, then the others.
    sides: [Side; 2],
    nans: u64,
    /// The extremes of the finite values.
    min: f64,
    max: f64,
}

impl Buckets {
    pub(super) fn of(values: &[f64]) -> Buckets {
        let mut buckets = Buckets { sides: Default::default(), nans: 0, min: f64::INFINITY, max: f64::NEG_INFINITY };
        values.iter().for_each(|value| buckets.add(*value));
        buckets
    }

    #[inline]
    pub(super) fn memory(&self) -> usize {
        size_of::<Buckets>() + (self.sides[0].pages.len() + self.sides[1].pages.len()) * (size_of::<Page>() + 4)
    }

    #[inline]
    pub(super) fn add(&mut self, value: f64) {
        let side = &mut self.sides[usize::from(value >= 0.0)];
        if !value.is_finite() {
            return increase(if value.is_nan() { &mut self.nans } else { &mut side.infinities }, 1);
        }
        side.add(value.abs());
        if value < self.min || value > self.max {
            // The sum turns -0 into 0.
            self.widen(value + 0.0, value + 0.0);
        }
    }

    fn widen(&mut self, min: f64, max: f64) {
        (self.min, self.max) = (self.min.min(min), self.max.max(max));
    }

    pub(super) fn merge(&mut self, other: &Buckets) {
        self.sides.iter_mut().zip(&other.sides).for_each(|(ours, theirs)| ours.merge(theirs));
        increase(&mut self.nans, other.nans);
        self.widen(other.min, other.max);
    }

    /// The estimates of the two values around a percentile. NaN is the greatest value.
    pub(super) fn neighbours(&self, fraction: f64) -> Neighbours<f64> {
        let start = u128::from(self.sides[0].infinities);
        let end = start + self.sides.iter().flat_map(Side::finite).map(|(_, count)| u128::from(count)).sum::<u128>();
        let numbers = end + u128::from(self.sides[1].infinities);
        let last = (numbers + u128::from(self.nans)).checked_sub(1)?;
        let value = |rank: u128| match rank {
            _ if rank < start => f64::NEG_INFINITY,
            _ if rank >= numbers => f64::NAN,
            _ if rank >= end => f64::INFINITY,
            _ if rank == start => self.min,
            _ if rank + 1 == end => self.max,
            _ => self.finite_value(rank - start),
        };
        let place = fraction * last as f64;
        let rank = (place as u128).min(last);
        Some((value(rank), value((rank + 1).min(last)), place - rank as f64))
    }

    fn finite_value(&self, rank: u128) -> f64 {
        let negative = self.sides[0].finite().map(|(magnitude, count)| (0.0 - magnitude, count));
        let mut seen = 0;
        let found = negative.chain(self.sides[1].finite().rev()).find(|(_, count)| {
            seen += u128::from(*count);
            seen > rank
        });
        found.map_or(self.max, |(value, _)| value.max(self.min).min(self.max))
    }

    pub(super) fn write(&self, out: &mut Vec<u8>) {
        put_float(self.min, out);
        put_float(self.max, out);
        put_int(self.nans.into(), out);
        self.sides.iter().for_each(|side| side.write(out));
    }

    /// Adds serialized buckets.
    pub(super) fn read(&mut self, from: &mut Cursor<'_>) -> Result<()> {
        let (min, max) = (from.float()?, from.float()?);
        increase(&mut self.nans, read_count(from)?);
        let (has_negative, has_others) = (self.sides[0].read(from)?, self.sides[1].read(from)?);
        if has_negative || has_others {
            if !min.is_finite() || !max.is_finite() || min > max {
                return Err(damaged());
            }
            self.widen(min, max);
        }
        Ok(())
    }
}
