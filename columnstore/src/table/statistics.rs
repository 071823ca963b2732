//! Table statistics for the optimizer, merged from the footers of segments. Scans use [bounds](super::bounds) instead.
//!
//! A snapshot keeps the merged figures, which are small. The part that comes from a partition's segments has a sketch of up to 4 KiB per
//! column, and is in the column cache until these segments change.

use std::cmp::Ordering;
use std::sync::{Arc, OnceLock, Weak};

use parking_lot::Mutex;

use super::bounds::ColumnBounds;
use super::{Stored, Table};
use crate::cache::{CachedMap, Evictable, Group};
use crate::index::frequent::Frequent;
use crate::index::sketch::{CoarseSketch, Sketch};
use crate::segment::Segment;
use crate::values::native::float_order;
use crate::values::types::{Domain, domain};
use crate::{Datum, Result};

/// Figures of a table.
#[derive(Clone, Debug, Default)]
pub struct TableStatistics {
    /// Rows.
    pub rows: u64,
    /// By ordinal.
    pub columns: Vec<ColumnStatistics>,
}

/// Figures of a column.
#[derive(Clone, Debug, Default)]
pub struct ColumnStatistics {
    /// A lower bound of the values; `None` if there are none or it is not known.
    pub min: Option<Datum>,
    /// An upper bound.
    pub max: Option<Datum>,
    /// Whether both bounds are values that occur. Always, except for strings longer than 256 bytes and damaged segments.
    pub exact: bool,
    /// NULLs.
    pub nulls: u64,
    /// Estimate of the distinct values that are not NULL.
    pub distinct: u64,
    /// These values, to be counted together with those of other partitions; `None` if a footer cannot be read.
    pub sketch: Option<Sketch>,
    /// Its frequent values, which count as the same ones in all segments.
    pub frequent: Frequent,
    /// Mean length of the strings that are not NULL, in bytes; 0 for other types.
    pub average_length: f64,
    /// Size of the values before encoding.
    pub raw_bytes: u64,
    /// Size on disk, zone maps and index included.
    pub encoded_bytes: u64,
}

/// Order of two values of one column.
pub(crate) fn compare(a: &Datum, b: &Datum) -> Ordering {
    match (a, b) {
        (Datum::Int(a), Datum::Int(b)) => a.cmp(b),
        (Datum::Float(a), Datum::Float(b)) => float_order(*a).cmp(&float_order(*b)),
        (Datum::Bytes(a), Datum::Bytes(b)) => a.cmp(b),
        _ => Ordering::Equal,
    }
}

/// What has been computed for all columns of a snapshot.
#[derive(Default)]
pub(super) struct LazyStatistics {
    pub(super) with_sketches: OnceLock<TableStatistics>,
    estimates: OnceLock<Box<[ColumnStatistics]>>,
    coarse_sketches: OnceLock<Box<[CoarseSketch]>>,
}

/// By ordinal.
pub(super) type LazyColumns = Box<[LazyColumn]>;

/// What has been computed for a column of a snapshot.
#[derive(Default)]
pub(super) struct LazyColumn {
    statistics: OnceLock<Box<ColumnStatistics>>,
    pub(super) bounds: OnceLock<Box<ColumnBounds>>,
}

/// The merged footers of the segments that a partition had when it was last asked.
#[derive(Default)]
pub(crate) struct SegmentStatistics(Mutex<Arc<MergedSegments>>);

#[derive(Default)]
struct MergedSegments {
    segments: Vec<Weak<Segment>>,
    /// By ordinal.
    columns: CachedMap<Merged>,
}

impl SegmentStatistics {
    fn of(&self, stored: &[Stored]) -> Arc<MergedSegments> {
        let (mut cached, segments) = (self.0.lock(), || stored.iter().map(|stored| &stored.segment));
        if !cached.segments.iter().map(Weak::as_ptr).eq(segments().map(Arc::as_ptr)) {
            let columns = CachedMap::default();
            *cached = Arc::new(MergedSegments { segments: segments().map(Arc::downgrade).collect(), columns });
        }
        Arc::clone(&cached)
    }

    fn add_to(&self, all: &mut Merged, stored: &[Stored], ordinal: usize) -> Result<()> {
        let cached = self.of(stored);
        if let Some(known) = cached.columns.get(ordinal as u64) {
            all.add(&known);
        } else if !stored.is_empty() {
            let mut merged = Merged::default();
            for Stored { segment, .. } in stored {
                merged.add(&Merged::of(segment, ordinal)?);
            }
            all.add(&merged);
            let bytes = merged.heap_bytes();
            cached.columns.insert(ordinal as u64, merged, bytes, &Group::default());
        }
        Ok(())
    }
}

/// The footers of one column in some segments.
#[derive(Default)]
struct Merged {
    min: Option<Datum>,
    max: Option<Datum>,
    min_unknown: bool,
    max_unknown: bool,
    inexact: bool,
    nulls: u64,
    sketch: Sketch,
    frequent: Frequent,
    raw_bytes: u64,
    encoded_bytes: u64,
}

impl Evictable for Merged {}

impl Merged {
    fn heap_bytes(&self) -> usize {
        let bounds = self.min.iter().chain(&self.max).map(|bound| if let Datum::Bytes(bytes) = bound { bytes.len() } else { 0 });
        self.sketch.heap_bytes() + bounds.sum::<usize>()
    }

    fn of(segment: &Segment, ordinal: usize) -> Result<Merged> {
        let footer = segment.pin_footer(ordinal, &[])?;
        let (zone, (raw_bytes, encoded_bytes)) = (footer.zone(), segment.sizes(ordinal)?);
        let (has_values, (sketch, frequent)) = (!zone.is_all_null(), segment.value_counts(ordinal)?);
        Ok(Merged {
            min: zone.min.clone(),
            max: zone.max.clone(),
            min_unknown: has_values && zone.min.is_none(),
            max_unknown: has_values && zone.max.is_none(),
            inexact: has_values && !zone.exact,
            nulls: zone.nulls,
            sketch,
            frequent,
            raw_bytes,
            encoded_bytes,
        })
    }

    fn add(&mut self, other: &Merged) {
        self.min = extreme(self.min.take(), other.min.clone(), Ordering::Less);
        self.max = extreme(self.max.take(), other.max.clone(), Ordering::Greater);
        self.min_unknown |= other.min_unknown;
        self.max_unknown |= other.max_unknown;
        self.inexact |= other.inexact;
        self.nulls += other.nulls;
        self.sketch.merge(&other.sketch);
        self.frequent.first += other.frequent.first;
        self.frequent.tenth += other.frequent.tenth;
        self.raw_bytes += other.raw_bytes;
        self.encoded_bytes += other.encoded_bytes;
    }

    fn finish(self, rows: u64, domain: Domain) -> ColumnStatistics {
        // Deleted NULLs count still.
        let values = rows.saturating_sub(self.nulls);
        ColumnStatistics {
            min: self.min.filter(|_| !self.min_unknown),
            max: self.max.filter(|_| !self.max_unknown),
            exact: !self.inexact,
            nulls: self.nulls,
            distinct: self.sketch.estimate().min(values),
            sketch: Some(self.sketch),
            frequent: self.frequent,
            average_length: if domain == Domain::Bytes && values > 0 { self.raw_bytes as f64 / values as f64 } else { 0.0 },
            raw_bytes: self.raw_bytes,
            encoded_bytes: self.encoded_bytes,
        }
    }
}

pub(crate) fn table_statistics(table: &Table) -> TableStatistics {
    let columns = (0..table.def.columns.len()).filter_map(|ordinal| table.column_statistics(ordinal).cloned());
    TableStatistics { rows: table.rows(), columns: columns.collect() }
}

impl Table {
    /// The statistics of one column, if it exists. An unreadable footer makes its bounds unknown; a scan reports the damage.
    /// They stay in memory for the life of the snapshot.
    #[must_use]
    pub fn column_statistics(&self, ordinal: usize) -> Option<&ColumnStatistics> {
        Some(&**self.lazy_column(ordinal)?.statistics.get_or_init(|| Box::new(self.merged(ordinal))))
    }

    /// The statistics of all columns without their sketches.
    #[doc(hidden)]
    #[must_use]
    pub fn estimates(&self) -> &[ColumnStatistics] {
        self.statistics.estimates.get_or_init(|| self.all_merged().map(|all| ColumnStatistics { sketch: None, ..all }).collect())
    }

    /// The sketches of all columns, in the form that leaves exchange. The same pass yields the [`Table::estimates`].
    #[doc(hidden)]
    #[must_use]
    pub fn coarse_sketches(&self) -> &[CoarseSketch] {
        self.statistics.coarse_sketches.get_or_init(|| {
            let split =
                |mut column: ColumnStatistics| (column.sketch.take().as_ref().map(Sketch::coarse).unwrap_or_default(), column);
            let (sketches, estimates): (Vec<_>, Vec<_>) = self.all_merged().map(split).unzip();
            let _ = self.statistics.estimates.set(estimates.into());
            sketches.into()
        })
    }

    fn all_merged(&self) -> impl Iterator<Item = ColumnStatistics> {
        (0..self.def.columns.len()).map(|ordinal| self.merged(ordinal))
    }

    fn merged(&self, ordinal: usize) -> ColumnStatistics {
        match self.merge_footers(ordinal) {
            Ok(merged) => merged.finish(self.rows(), domain(&self.def.columns[ordinal].ty)),
            Err(_) => ColumnStatistics { distinct: self.rows(), ..ColumnStatistics::default() },
        }
    }

    /// Whether the statistics of any column were computed for this snapshot. Tests check that execution never does that.
    #[doc(hidden)]
    #[must_use]
    pub fn has_statistics(&self) -> bool {
        let mut columns = self.column_statistics.get().into_iter().flatten();
        self.statistics.estimates.get().is_some() || columns.any(|column| column.statistics.get().is_some())
    }

    pub(super) fn lazy_column(&self, ordinal: usize) -> Option<&LazyColumn> {
        self.column_statistics.get_or_init(|| self.def.columns.iter().map(|_| LazyColumn::default()).collect()).get(ordinal)
    }

    fn merge_footers(&self, ordinal: usize) -> Result<Merged> {
        let mut all = Merged::default();
        for part in &self.partitions {
            part.statistics.add_to(&mut all, &part.segments, ordinal)?;
            for (run, _) in part.live_runs() {
                all.add(&Merged::of(run.segment(&self.def), ordinal)?);
            }
        }
        Ok(all)
    }
}

fn extreme(a: Option<Datum>, b: Option<Datum>, better: Ordering) -> Option<Datum> {
    match (a, b) {
        (Some(a), Some(b)) => Some(if compare(&b, &a) == better { b } else { a }),
        (a, b) => a.or(b),
    }
}
