//! What scans know of a column's values: its zone maps and sizes, combined.
//!
//! This takes constant time per segment and reads no sketch, unlike the optimizer's [statistics](super::statistics).

use super::Table;
use crate::segment::{Segment, StoredColumn};
use crate::values::types::{Domain, domain};
use crate::{Datum, Result};

/// The bounds and sizes of a column. Deleted rows count.
#[derive(Clone, Copy, Debug, Default)]
pub struct ColumnBounds {
    /// Contains all values, if they are stored as integers.
    pub range: Option<(i128, i128)>,
    /// Whether it has ordered values and is certain to have no NULL.
    pub without_nulls: bool,
    /// Whether it is known to have a NULL.
    pub has_nulls: bool,
    /// A rough count of the distinct values, good enough to tell few from many.
    pub distinct: u64,
    /// Mean length of the strings that are not NULL, in bytes; 0 for other types.
    pub average_length: usize,
}

/// The footers that were added so far.
#[derive(Default)]
struct Totals {
    range: Option<(i128, i128)>,
    /// Some values have no integer bounds.
    is_unbounded: bool,
    /// Some values have no order, as lists.
    lacks_minimum: bool,
    values: u64,
    nulls: u64,
    raw_bytes: u64,
    /// The highest distinct count of a segment, and how many of these values are presumed to be in no other segment.
    most_distinct: (u64, u64),
    /// The values of all segments that are presumed to be in no other one.
    rare: u64,
}

impl Totals {
    fn add(&mut self, segment: &Segment, ordinal: usize) -> Result<()> {
        let footer = segment.pin_footer(ordinal, &[])?;
        let StoredColumn { zone, raw_bytes, distinct, .. } = footer.stored();
        let values = zone.rows.saturating_sub(zone.nulls);
        match (&zone.min, &zone.max) {
            _ if values == 0 => {}
            (Some(Datum::Int(min)), Some(Datum::Int(max))) => {
                self.range = Some(self.range.map_or((*min, *max), |(low, high)| (low.min(*min), high.max(*max))));
            }
            _ => self.is_unbounded = true,
        }
        self.lacks_minimum |= values > 0 && zone.min.is_none();
        self.values += values;
        self.nulls += zone.nulls;
        self.raw_bytes += raw_bytes;
        if !segment.is_in_memory() {
            // The more often the values of a segment repeat, the likelier it is that other segments have them too.
            let rare = (distinct as f64 * (distinct as f64 / values.max(1) as f64).min(1.0).powi(2)) as u64;
            self.most_distinct = self.most_distinct.max((distinct, rare));
            self.rare += rare;
        }
        Ok(())
    }

    fn finish(self, domain: Domain) -> ColumnBounds {
        let (most, its_rare) = self.most_distinct;
        ColumnBounds {
            range: self.range.filter(|_| !self.is_unbounded),
            without_nulls: self.nulls == 0 && self.values > 0 && !self.lacks_minimum,
            has_nulls: self.nulls > 0,
            distinct: if most == 0 { self.values } else { (most + self.rare - its_rare).min(self.values) },
            average_length: if domain == Domain::Bytes { (self.raw_bytes / self.values.max(1)) as usize } else { 0 },
        }
    }
}

impl Table {
    /// The bounds of a column. Nothing is known if it does not exist or a footer is unreadable; a scan reports the damage.
    #[doc(hidden)]
    #[must_use]
    pub fn column_bounds(&self, ordinal: usize) -> ColumnBounds {
        let Some(column) = self.lazy_column(ordinal) else { return ColumnBounds::default() };
        if let Some(known) = column.bounds.get() {
            return **known;
        }
        match self.combine_zones(ordinal) {
            Err(error) if error.is_retryable() => ColumnBounds::default(),
            combined => **column.bounds.get_or_init(|| Box::new(combined.unwrap_or_default())),
        }
    }

    fn combine_zones(&self, ordinal: usize) -> Result<ColumnBounds> {
        let mut totals = Totals::default();
        for part in &self.partitions {
            let runs = part.live_runs().map(|(run, _)| run.segment(&self.def));
            part.segments
                .iter()
                .map(|stored| &stored.segment)
                .chain(runs)
                .try_for_each(|segment| totals.add(segment, ordinal))?;
        }
        Ok(totals.finish(domain(&self.def.columns[ordinal].ty)))
    }
}
