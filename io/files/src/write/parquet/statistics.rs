//! Statistics of pages and column chunks, by the rules of the Parquet specification.
//!
//! NaN is never a bound. A lower bound of zero is -0.0, and an upper one 0.0. Long strings are truncated, and rounded outwards.

use std::cmp::Ordering;

use parquet::basic::{BoundaryOrder, Type};
use parquet::errors::Result;
use parquet::file::metadata::{ColumnIndexBuilder, LevelHistogram};
use parquet::file::page_index::column_index::ColumnIndexMetaData;
use parquet::file::statistics::{Statistics, ValueStatistics};

/// Bytes of a string bound that are kept, as by the library.
const BOUND_BYTES: usize = 64;

/// The physical type of a column, which gives its order.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Physical {
    Int32,
    Int64,
    Double,
    String,
}

/// The least and the greatest value in the plain encoding, without the length of a string.
type Bounds = [Vec<u8>; 2];

/// A plain number of 4 or 8 bytes.
#[inline(always)]
pub(super) fn integer(value: &[u8]) -> i64 {
    match value.first_chunk() {
        Some(bytes) => i64::from_le_bytes(*bytes),
        None => value.first_chunk().map_or(0, |bytes| i32::from_le_bytes(*bytes).into()),
    }
}

#[inline(always)]
fn double(value: &[u8]) -> f64 {
    f64::from_bits(integer(value).cast_unsigned())
}

#[inline(always)]
fn extremes<T: Copy>(mut values: impl Iterator<Item = T>, is_less: impl Fn(T, T) -> bool) -> Option<[T; 2]> {
    let mut bounds = [values.next()?; 2];
    for value in values {
        let [min, max] = bounds;
        bounds = [if is_less(value, min) { value } else { min }, if is_less(max, value) { value } else { max }];
    }
    Some(bounds)
}

impl Physical {
    /// The bytes of a plain number.
    #[inline]
    pub fn width(self) -> Option<usize> {
        match self {
            Physical::Int32 => Some(4),
            Physical::Int64 | Physical::Double => Some(8),
            Physical::String => None,
        }
    }

    fn compare(self, left: &[u8], right: &[u8]) -> Ordering {
        match self {
            Physical::Int32 | Physical::Int64 => integer(left).cmp(&integer(right)),
            Physical::Double => double(left).total_cmp(&double(right)),
            Physical::String => left.cmp(right),
        }
    }

    /// The bounds of some values, if any are ordered.
    pub fn bounds<'a>(self, values: impl Iterator<Item = &'a [u8]>) -> Option<Bounds> {
        Some(match self.width() {
            Some(_) if self == Physical::Double => {
                let [min, max] = extremes(values.map(double).filter(|value| !value.is_nan()), |a, b| a < b)?;
                [if min == 0.0 { -0.0 } else { min }, max + 0.0].map(|bound| bound.to_le_bytes().to_vec())
            }
            Some(width) => extremes(values.map(integer), |a, b| a < b)?.map(|bound| bound.to_le_bytes()[..width].to_vec()),
            // The first byte decides most comparisons without a call.
            None => extremes(values, |a, b| a.first() <= b.first() && a < b)?.map(<[u8]>::to_vec),
        })
    }

    /// The same for the values of a plain page.
    pub fn bounds_of_plain(self, mut plain: &[u8]) -> Option<Bounds> {
        if let Some(width) = self.width() {
            return self.bounds(plain.chunks_exact(width));
        }
        self.bounds(std::iter::from_fn(|| {
            let (length, rest) = plain.split_first_chunk()?;
            let value;
            (value, plain) = rest.split_at(u32::from_le_bytes(*length) as usize);
            Some(value)
        }))
    }
}

/// The bounds as they are stored.
fn truncated([min, max]: &Bounds) -> Bounds {
    let prefix = |bound| (<[u8]>::len(bound) > BOUND_BYTES).then(|| bound[..BOUND_BYTES].utf8_chunks().next()).flatten();
    // The last character that has a successor of the same length is replaced by it.
    let successor = |prefix: &str| {
        prefix.char_indices().rev().find_map(|(at, last)| {
            let next = char::from_u32(u32::from(last) + 1).filter(|next| next.len_utf8() == last.len_utf8())?;
            Some(format!("{}{next}", &prefix[..at]).into_bytes())
        })
    };
    [
        prefix(&min[..]).map_or_else(|| min.clone(), |prefix| prefix.valid().into()),
        prefix(&max[..]).and_then(|prefix| successor(prefix.valid())).unwrap_or_else(|| max.clone()),
    ]
}

/// What is known of one page, or of several.
pub(super) struct PageStatistics {
    pub rows: usize,
    pub nulls: usize,
    pub string_bytes: usize,
    pub bounds: Option<Bounds>,
}

impl PageStatistics {
    pub fn total(pages: &[PageStatistics], physical: Physical) -> PageStatistics {
        let sum = |count: fn(&PageStatistics) -> usize| pages.iter().map(count).sum();
        let bounds = physical.bounds(pages.iter().flat_map(|page| &page.bounds).flatten().map(Vec::as_slice));
        PageStatistics {
            rows: sum(|page| page.rows),
            nulls: sum(|page| page.nulls),
            string_bytes: sum(|page| page.string_bytes),
            bounds,
        }
    }

    pub fn unencoded_bytes(&self, physical: Physical) -> Option<i64> {
        (physical == Physical::String).then_some(self.string_bytes as i64)
    }

    /// The number of rows at each definition level.
    pub fn levels(&self) -> LevelHistogram {
        vec![self.nulls as i64, (self.rows - self.nulls) as i64].into()
    }

    pub fn typed(&self, physical: Physical) -> Statistics {
        match physical {
            Physical::Int32 => Statistics::Int32(self.values(true, |bound| integer(bound) as i32)),
            Physical::Int64 => Statistics::Int64(self.values(true, integer)),
            Physical::Double => Statistics::Double(self.values(true, double)),
            Physical::String => Statistics::ByteArray(self.values(false, |bound| bound.to_vec().into())),
        }
    }

    /// Older readers understand the bounds only of a type that `is_signed`.
    fn values<T>(&self, is_signed: bool, value: fn(&[u8]) -> T) -> ValueStatistics<T> {
        let stored = self.bounds.as_ref().map(truncated);
        let bound = |side: usize| stored.as_ref().map(|stored| value(&stored[side]));
        let is_exact = |side: usize| stored.iter().zip(&self.bounds).any(|(stored, exact)| stored[side] == exact[side]);
        ValueStatistics::new(bound(0), bound(1), None, Some(self.nulls as u64), false)
            .with_backwards_compatible_min_max(is_signed)
            .with_min_is_exact(is_exact(0))
            .with_max_is_exact(is_exact(1))
    }

    /// The page index; `None` if a page has values but no bounds.
    pub fn column_index(pages: &[PageStatistics], physical: Physical, ty: Type) -> Result<Option<ColumnIndexMetaData>> {
        if pages.iter().any(|page| page.bounds.is_none() && page.nulls < page.rows) {
            return Ok(None);
        }
        let (mut index, stored) =
            (ColumnIndexBuilder::new(ty), Vec::from_iter(pages.iter().map(|page| page.bounds.as_ref().map(truncated))));
        let is_sorted = |is_in_order: fn(Ordering) -> bool| {
            let bounds = stored.iter().flatten();
            bounds.is_sorted_by(|a, b| a.iter().zip(*b).all(|(a, b)| is_in_order(physical.compare(a, b))))
        };
        index.set_boundary_order(match (is_sorted(Ordering::is_le), is_sorted(Ordering::is_ge)) {
            (true, _) => BoundaryOrder::ASCENDING,
            (false, true) => BoundaryOrder::DESCENDING,
            (false, false) => BoundaryOrder::UNORDERED,
        });
        for (page, bounds) in pages.iter().zip(stored) {
            let [min, max] = bounds.unwrap_or_default();
            index.append(page.nulls == page.rows, min, max, page.nulls as i64);
            index.append_histograms(&None, &Some(page.levels()));
        }
        index.build().map(Some)
    }
}
