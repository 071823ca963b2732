//! Range partitioning by zone maps: if a table is clustered by a column, a few blocks hold all rows of a range of its values.
//!
//! The ranges are disjoint and cover all rows. A block whose zone map overlaps several ranges is read once for each, with the range
//! as a filter. So the rows need not be sorted, and segments may overlap a little.

use std::ops::Range;

use rayon::prelude::*;
use stoa_columnstore::{BLOCK_ROWS, Datum, FilterCounters, Predicate, Zone};

use super::{Morsel, ScanSource};
use crate::context::profile::ScanCounters;
use crate::{Bounds, Result};

/// The blocks of a range are few enough for its groups to fit the cache, and for each thread to get several ranges.
const RANGE_BLOCKS: std::ops::RangeInclusive<usize> = 12..=64;
const RANGES_PER_THREAD: usize = 6;
/// At most one in this many blocks may be read again.
const REREAD: usize = 4;
/// A range may have this multiple of the intended blocks.
const SKEW: usize = 3;

/// Inclusive bounds of keys.
pub(crate) type Span = (i64, i64);

/// The morsels that yield exactly the rows with these keys.
#[derive(Clone, Debug)]
pub(crate) struct KeyRange {
    pub keys: Span,
    pub morsels: Range<usize>,
}

/// The column that a scan is divided by, and the keys of each morsel.
pub(super) struct MorselKeys {
    ordinal: usize,
    keys: Vec<Span>,
}

fn span(zone: &Zone) -> Option<Span> {
    let (Some(Datum::Int(min)), Some(Datum::Int(max)), 0) = (&zone.min, &zone.max, zone.nulls) else { return None };
    i64::try_from(*min).ok().zip(i64::try_from(*max).ok()).filter(|(min, max)| min <= max)
}

impl ScanSource {
    /// Replaces the morsels with those of ranges of an integer output column. Declines if it has NULLs or is not clustered.
    pub fn divide(&mut self, output: usize, bounds: Bounds) -> Result<Option<Vec<KeyRange>>> {
        let ordinal = self.outputs[output];
        let is_stored = ordinal < self.table.def.columns.len() && self.paths.get(ordinal).is_none();
        let reads_all = self.top.is_none() && self.pruned.blocks == 0;
        let Some((low, high)) = bounds.range.filter(|_| is_stored && reads_all) else { return Ok(None) };
        let widths = high.abs_diff(low).saturating_mul((RANGE_BLOCKS.end() / REREAD) as u128);
        let spans = (0..self.segments.len()).into_par_iter().map(|at| self.block_spans(at, ordinal, widths));
        let Some(spans) = spans.collect::<Result<Option<Vec<_>>>>()? else { return Ok(None) };
        let Some(parts) = self.cut(&spans) else { return Ok(None) };
        // Excluded segments keep their morsels, which count them as skipped.
        self.morsels.retain(|morsel| spans[morsel.segment].is_empty());
        let (mut ranges, mut keys) = (vec![], vec![]);
        for (span, morsels) in parts {
            self.morsels.extend(morsels);
            ranges.push(KeyRange { keys: span, morsels: keys.len()..self.morsels.len() });
            keys.resize(self.morsels.len(), span);
        }
        self.morsel_keys = Some(MorselKeys { ordinal, keys });
        Ok(Some(ranges))
    }

    /// The keys of each block of a segment, or of none if the filters exclude it. Gives up once their widths add up to `widths`.
    fn block_spans(&self, at: usize, ordinal: usize, mut widths: u128) -> Result<Option<Vec<Span>>> {
        if self.prepared(at)?.none {
            return Ok(Some(vec![]));
        }
        let segment = &self.segments[at].scanned.segment;
        let column = segment.pin(ordinal)?;
        let of_block = |block| {
            let (min, max) = span(&column.block_zone(block))?;
            widths = widths.checked_sub(max.abs_diff(min).into())?;
            Some((min, max))
        };
        Ok((0..segment.rows().div_ceil(BLOCK_ROWS)).map(of_block).collect())
    }

    /// Chooses ranges with about equally many blocks, and lists the morsels of each.
    fn cut(&self, spans: &[Vec<Span>]) -> Option<Vec<(Span, Vec<Morsel>)>> {
        let mut minima: Vec<i64> = spans.iter().flatten().map(|span| span.0).collect();
        minima.sort();
        let wanted = rayon::current_num_threads() * RANGES_PER_THREAD;
        let step = (minima.len() / wanted).clamp(*RANGE_BLOCKS.start(), *RANGE_BLOCKS.end());
        let mut starts: Vec<i64> = minima.iter().copied().step_by(step).collect();
        starts.dedup();
        let ends = starts.iter().skip(1).map(|next| next - 1).chain(spans.iter().flatten().map(|span| span.1).max());
        let mut parts: Vec<(Span, Vec<Morsel>)> = starts.iter().copied().zip(ends).map(|keys| (keys, vec![])).collect();
        let (mut reads, mut first) = (minima.len() + minima.len() / REREAD, 0);
        for (segment, spans) in spans.iter().enumerate() {
            let all = self.segments[segment].scanned.segment.rows();
            for (first_row, (min, max)) in (0..all).step_by(BLOCK_ROWS).zip(spans) {
                if !(starts[first]..=parts[first].0.1).contains(min) {
                    first = starts.partition_point(|start| start <= min) - 1;
                }
                let rows = BLOCK_ROWS.min(all - first_row);
                for (_, morsels) in parts[first..].iter_mut().take_while(|(keys, _)| keys.0 <= *max) {
                    reads = reads.checked_sub(1)?;
                    match morsels.last_mut() {
                        Some(last) if last.segment == segment && last.first_row + last.rows == first_row => last.rows += rows,
                        _ => morsels.push(Morsel { segment, first_row, rows }),
                    }
                }
            }
        }
        let most = parts.iter().map(|(_, morsels)| morsels.iter().map(|morsel| morsel.rows).sum::<usize>()).max()?;
        (parts.len() > 1 && most <= SKEW * step * BLOCK_ROWS).then_some(parts)
    }

    /// Clears the rows of a morsel that belong to other ranges.
    pub(super) fn within_range(&self, index: usize, mask: &mut [u64]) -> Result<()> {
        let Some(MorselKeys { ordinal, keys }) = &self.morsel_keys else { return Ok(()) };
        let (morsel, bound) = (self.morsels[index], |key: i64| Some((Datum::Int(key.into()), true)));
        let column = self.segments[morsel.segment].scanned.segment.pin(*ordinal)?;
        let filter = column.prepare(&Predicate::Range { low: bound(keys[index].0), high: bound(keys[index].1) });
        Ok(column.filter_prepared(&filter, morsel.first_row, morsel.rows, mask, &mut FilterCounters::default())?)
    }

    /// Counts the blocks that several ranges have read only once.
    pub(super) fn discount_overlaps(&self, counted: &mut ScanCounters) {
        if self.morsel_keys.is_some() {
            let blocks = self.segments.iter().map(|source| source.scanned.segment.rows().div_ceil(BLOCK_ROWS) as u64).sum();
            counted.blocks_skipped = counted.blocks_skipped.saturating_sub(counted.blocks.saturating_sub(blocks));
            (counted.segments, counted.blocks, counted.rows) = (self.segments.len() as u64, blocks, self.rows as u64);
        }
    }
}
