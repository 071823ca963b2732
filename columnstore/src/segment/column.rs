//! A column of an open segment: it skips by zone maps, looks up the bitmap index, filters and reads encoded values.

use std::ops::Range;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};

use arrow::array::ArrayRef;
use arrow::buffer::Buffer;
use stoa_types::Collation;

use super::blobs::BlobReader;
use super::collated::ColumnKeys;
use super::collated_filter::CollatedFilter;
use super::file::Blob;
use super::footer::ColumnFooter;
use crate::disk::paged::Section;
use crate::encoding::shredded::Schema;
use crate::encoding::{EncodedColumn, PreparedPredicate, Tabulation};
use crate::index::bitmap_index::{PassingValues, ValueIndex};
use crate::index::zone::{KeySpace, Verdict, Zone, ZoneMaps, ZoneTest};
use crate::predicate::TextFilter;
use crate::values::types::domain;
use crate::{BLOCK_ROWS, Predicate, Result};

const BLOCK_WORDS: usize = BLOCK_ROWS / 64;
/// Blocks to be filtered are handled in one call if at most this many rows are between them, none of which is selected.
const GAP: usize = 8 * BLOCK_ROWS;

/// A column of a segment. Each page of it is verified on first use.
pub struct Column {
    pub(super) encoded: Arc<EncodedColumn>,
    /// The decoded rows, if this is the schema child of a shredded column.
    pub(super) json_schema: OnceLock<Arc<Schema>>,
    zones: ZoneMaps,
    keys: Option<Box<ColumnKeys>>,
    index: Option<ValueIndex>,
    rows: usize,
}

/// Counters of filtered blocks, by the way that they were decided. They only grow.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FilterCounters {
    /// Blocks without a passing row by their zone map.
    pub blocks_skipped: u64,
    /// Blocks that pass as a whole by their zone map.
    pub blocks_taken_whole: u64,
    /// Blocks whose values were compared.
    pub blocks_evaluated: u64,
    /// Blocks that the bitmap index answered.
    pub bitmap_index_used: u64,
}

impl FilterCounters {
    /// Adds another's counts.
    pub fn add(&mut self, other: &FilterCounters) {
        self.blocks_skipped += other.blocks_skipped;
        self.blocks_taken_whole += other.blocks_taken_whole;
        self.blocks_evaluated += other.blocks_evaluated;
        self.bitmap_index_used += other.bitmap_index_used;
    }
}

/// A predicate made ready for one column of one segment: once per segment, for all its blocks and threads.
#[derive(Debug)]
pub struct PreparedFilter {
    predicate: Predicate,
    text: Option<Arc<TextFilter>>,
    test: ZoneTest,
    verdict: Verdict,
    method: OnceLock<FilterMethod>,
    tabulation: Option<Box<Tabulation>>,
    /// If set, `test` is for the zone maps of the collation keys. With the number of rows that were filtered without a method.
    collated: Option<(Arc<CollatedFilter>, AtomicUsize)>,
}

/// How to filter blocks that zone maps do not decide.
#[derive(Debug)]
enum FilterMethod {
    Index(PassingValues),
    Encoded(PreparedPredicate),
}

impl PreparedFilter {
    /// Adds a text filter with the same meaning as the predicate.
    #[must_use]
    pub fn with_text(self, text: Option<Arc<TextFilter>>) -> PreparedFilter {
        PreparedFilter { text, ..self }
    }

    /// Allows evaluating a function for every integer in the column's range, including those that no row has.
    #[must_use]
    pub fn with_lookup_table(self, is_allowed: bool) -> PreparedFilter {
        let applies = is_allowed && self.collated.is_none() && matches!(self.predicate, Predicate::Function(_));
        PreparedFilter { tabulation: applies.then(Box::default), ..self }
    }

    /// The verdict of the segment's zone map.
    #[must_use]
    pub fn verdict(&self) -> Verdict {
        self.verdict
    }

    /// The name of the kernel that decided blocks, for EXPLAIN; `None` if zone maps decided all.
    #[must_use]
    pub fn kernel(&self) -> Option<&'static str> {
        self.method.get().map(|method| match method {
            FilterMethod::Index(_) => "bitmap index",
            FilterMethod::Encoded(prepared) => self.tabulation.as_deref().and_then(Tabulation::get).unwrap_or(prepared).kernel(),
        })
    }
}

impl Column {
    /// Checks and opens the blobs of a column; `Err` describes the damage.
    pub(super) fn open(
        blobs: &BlobReader<'_>,
        footer: &ColumnFooter,
        children: &[&Column],
    ) -> std::result::Result<Column, String> {
        let data = blobs.section(footer.data, footer.is_cascaded, "its data")?;
        let optional = |blob: Blob, what| (blob.length > 0).then(|| blobs.whole(blob, what)).transpose();
        let zones = optional(footer.block_zones, "its block zones")?;
        let index = (footer.bitmap_index.length > 0).then(|| blobs.section(footer.bitmap_index, false, "its bitmap index"));
        let mut column = Column::from_blobs(footer, children, data, zones, index.transpose()?)?;
        if let Some(summary) = &footer.collated {
            let blocks = optional(footer.key_zones, "the block zones of its collation keys")?;
            let zones = ZoneMaps::open(domain(&footer.ty), summary.zone.clone(), blocks)?;
            column.keys = Some(Box::new(ColumnKeys::new(summary, zones, footer.distinct as usize)));
        }
        Ok(column)
    }

    /// Opens a column from its data, block zone maps and bitmap index.
    pub(super) fn from_blobs(
        footer: &ColumnFooter,
        children: &[&Column],
        data: impl Into<Section>,
        zones: Option<Buffer>,
        index: Option<Section>,
    ) -> std::result::Result<Column, String> {
        let (rows, children) = (footer.zone.rows as usize, children.iter().map(|child| Arc::clone(&child.encoded)).collect());
        let data: Section = data.into();
        let encoded = Arc::new(if data.is_lazy() && footer.data.pages.is_some() && footer.children.is_empty() {
            EncodedColumn::unopened(footer.encoding, &footer.ty, (rows, footer.zone.nulls as usize), data)?
        } else {
            EncodedColumn::open_parent(footer.encoding, &footer.ty, rows, data, children)?
        });
        let zones = ZoneMaps::open(domain(&footer.ty), footer.zone.clone(), zones)?;
        let index = index.map(|index| ValueIndex::open(index, &footer.ty, rows)).transpose()?;
        Ok(Column { encoded, json_schema: OnceLock::new(), zones, keys: None, index, rows })
    }

    /// The encoded values.
    #[must_use]
    pub fn encoded(&self) -> &EncodedColumn {
        &self.encoded
    }

    /// The zone map of the segment.
    #[must_use]
    pub fn zone(&self) -> &Zone {
        &self.zones.zone
    }

    /// The zone map of a block. String bounds are those of the first bytes, rounded outwards.
    #[must_use]
    pub fn block_zone(&self, block: usize) -> Zone {
        self.zones.block_zone(block)
    }

    /// The bitmap index, if the column has one in this segment.
    #[must_use]
    pub fn bitmap_index(&self) -> Option<&ValueIndex> {
        self.index.as_ref()
    }

    /// The zone maps of the values, or of their keys under a collation if the segment has those.
    #[doc(hidden)]
    #[must_use]
    pub fn zone_maps(&self, collation: Option<Collation>) -> Option<&ZoneMaps> {
        let Some(collation) = collation else { return Some(&self.zones) };
        self.keys.as_ref().filter(|keys| keys.collation == collation).map(|keys| &keys.zones)
    }

    #[inline]
    fn zones_of(&self, filter: &PreparedFilter) -> &ZoneMaps {
        self.keys.as_ref().filter(|_| filter.collated.is_some()).map_or(&self.zones, |keys| &keys.zones)
    }

    /// The verdict of a block's zone map.
    #[must_use]
    pub fn block_verdict(&self, filter: &PreparedFilter, block: usize) -> Verdict {
        filter.test.verdict(&self.zones_of(filter).span(block))
    }

    /// The first block from `from` on whose zone map lets a row pass.
    #[must_use]
    pub fn next_block(&self, filter: &PreparedFilter, from: usize) -> Option<usize> {
        let mut from = from;
        loop {
            let block = match (&self.zones_of(filter).blocks, filter.test.bounds()) {
                (Some(blocks), Some(bounds)) => blocks.next_within(from, bounds)?,
                _ => Some(from).filter(|block| block * BLOCK_ROWS < self.rows)?,
            };
            if self.block_verdict(filter, block) != Verdict::None {
                return Some(block);
            }
            from = block + 1;
        }
    }

    /// Makes a predicate ready for this column.
    #[must_use]
    pub fn prepare(&self, predicate: &Predicate) -> PreparedFilter {
        let test = ZoneTest::new(predicate, &self.zones.space);
        let verdict = test.verdict(&self.zones.segment_span);
        PreparedFilter {
            predicate: predicate.clone(),
            text: None,
            test,
            verdict,
            method: OnceLock::new(),
            tabulation: None,
            collated: None,
        }
    }

    /// As [`Column::prepare`], for a filter under a collation.
    #[doc(hidden)]
    #[must_use]
    pub fn prepare_collated(&self, filter: &Arc<CollatedFilter>) -> PreparedFilter {
        let plain = self.prepare(&filter.predicate());
        let Some(zones) = self.zone_maps(Some(filter.collation)) else { return plain };
        let test = filter.zone_test(&zones.space);
        PreparedFilter {
            verdict: test.verdict(&zones.segment_span),
            test,
            collated: Some((Arc::clone(filter), AtomicUsize::new(0))),
            ..plain
        }
    }

    /// `mask` &= the predicate over rows `first_row..first_row + rows`, where `first_row` is a multiple of [`BLOCK_ROWS`], the mask
    /// has `rows.div_ceil(64)` words, and the filter was prepared by this column. Zone maps decide whole blocks first, then the
    /// bitmap index if few rows pass, else encoded values are compared. Blocks whose mask is all zero are not looked at.
    ///
    /// # Errors
    /// As [`EncodedColumn::filter`].
    pub fn filter_prepared(
        &self,
        filter: &PreparedFilter,
        first_row: usize,
        rows: usize,
        mask: &mut [u64],
        counters: &mut FilterCounters,
    ) -> Result<()> {
        let zones = self.zones_of(filter);
        let zones_are_useless =
            rows > BLOCK_ROWS && zones.overlap.is_some_and(|span| filter.test.verdict(&span) == Verdict::Some);
        let (mut open, mut blocks, mut reach) = (0..0, 0, 0);
        for (i, first) in (0..rows).step_by(BLOCK_ROWS).enumerate() {
            let end = (first + BLOCK_ROWS).min(rows);
            let words = i * BLOCK_WORDS..(i * BLOCK_WORDS + BLOCK_WORDS).min(mask.len());
            let Some(block_mask) = mask.get_mut(words) else { break };
            let verdict = match filter.verdict {
                _ if !stoa_kernels::mask::any(block_mask) => continue,
                Verdict::Some if zones_are_useless && end - first == BLOCK_ROWS => Verdict::Some,
                Verdict::Some => filter.test.verdict(&zones.span(first_row / BLOCK_ROWS + i)),
                verdict => verdict,
            };
            counters.count(verdict);
            match verdict {
                Verdict::None => block_mask.fill(0),
                Verdict::All => reach = 0,
                Verdict::Some => {
                    if first >= reach {
                        self.filter_open(filter, first_row, (open, blocks), mask, counters)?;
                        (open, blocks) = (first..end, 0);
                    }
                    (open.end, blocks, reach) = (end, blocks + 1, end + GAP);
                }
            }
        }
        self.filter_open(filter, first_row, (open, blocks), mask, counters)
    }

    /// Filters rows that zone maps leave open; `range` is relative to `first_row` and starts at a block.
    /// `blocks` counts its blocks with selected rows.
    fn filter_open(
        &self,
        filter: &PreparedFilter,
        first_row: usize,
        (range, blocks): (Range<usize>, u64),
        mask: &mut [u64],
        counters: &mut FilterCounters,
    ) -> Result<()> {
        if range.is_empty() {
            return Ok(());
        }
        let (first, rows) = (first_row + range.start, range.len());
        let mask = &mut mask[range.start / 64..range.end.div_ceil(64)];
        if let (Some((collated, tested)), Some(keys), None) = (&filter.collated, &self.keys, filter.method.get()) {
            let selected = stoa_kernels::mask::popcount(mask);
            if tested.fetch_add(selected, Ordering::Relaxed) + selected <= keys.few_rows(collated, &self.encoded) {
                counters.blocks_evaluated += blocks;
                return self.encoded.filter_few(&filter.predicate, first, rows, mask);
            }
        }
        match self.method(filter)? {
            FilterMethod::Index(values) => {
                counters.bitmap_index_used += blocks;
                if let Some(index) = &self.index {
                    index.filter(values, first, rows, mask)?;
                }
                Ok(())
            }
            FilterMethod::Encoded(prepared) => {
                counters.blocks_evaluated += blocks;
                let tabulated = filter
                    .tabulation
                    .as_ref()
                    .and_then(|own| own.offer(&self.encoded, self.zones.zone.max.as_ref()?, prepared, mask));
                self.encoded.filter_prepared(tabulated.unwrap_or(prepared), first, rows, mask)
            }
        }
    }

    fn method<'a>(&self, filter: &'a PreparedFilter) -> Result<&'a FilterMethod> {
        if let Some(method) = filter.method.get() {
            return Ok(method);
        }
        let translated =
            filter.collated.as_ref().zip(self.keys.as_ref()).map(|((own, _), keys)| keys.translate(own, &self.encoded));
        let (predicate, text) = translated.transpose()?.unzip();
        let (predicate, text) = (predicate.as_ref().unwrap_or(&filter.predicate), text.flatten().map(Arc::new));
        let of_values = match predicate {
            Predicate::Range { .. } | Predicate::In(_) | Predicate::NotEqual(_) => true,
            // A function may accept NULL, which is in no bitmap.
            Predicate::Function(_) => self.zones.zone.nulls == 0,
            Predicate::IsNull | Predicate::IsNotNull | Predicate::KeySet(_) => false,
        };
        let passing = match &self.index {
            Some(index) if of_values => index.passing(&self.encoded.stored_predicate(predicate), self.rows)?,
            _ => None,
        };
        let method = match passing {
            Some(values) => FilterMethod::Index(values),
            None => FilterMethod::Encoded(self.encoded.prepare_text(predicate, text.as_ref().or(filter.text.as_ref()))?),
        };
        Ok(filter.method.get_or_init(|| method))
    }

    /// Reads rows; see [`EncodedColumn::read`].
    ///
    /// # Errors
    /// As [`EncodedColumn::read`].
    pub fn read(&self, first_row: usize, rows: usize, selection: Option<&[u32]>) -> Result<ArrayRef> {
        self.encoded.read(first_row, rows, selection)
    }
}

impl FilterCounters {
    fn count(&mut self, verdict: Verdict) {
        match verdict {
            Verdict::None => self.blocks_skipped += 1,
            Verdict::All => self.blocks_taken_whole += 1,
            Verdict::Some => {}
        }
    }
}

/// A verdict from the footer alone, before the column is opened.
pub(crate) fn footer_verdict(footer: &ColumnFooter, predicate: &Predicate) -> Verdict {
    let space = KeySpace::of_zone(domain(&footer.ty), &footer.zone);
    ZoneTest::new(predicate, &space).verdict(&space.span(&footer.zone))
}
