//! The scan of an ORDER BY ... LIMIT: only rows that may be among the first ones, and their other columns last.

use std::cmp::Ordering;
use std::sync::Arc;

use arrow::array::ArrayRef;
use stoa_columnstore::internal::ZoneMaps;
use stoa_columnstore::{Column, Datum, Segment, Zone};
use stoa_plan::{Collation, ROW_ADDRESS};

use super::morsel::ScanState;
use super::{Morsel, ScanSource};
use crate::Result;
use crate::batch::selected::Kept;
use crate::operators::pushed_key::PushedKey;
use crate::operators::threshold::{PreparedBound, Threshold};

/// Fewer rows of a batch are read whole in less time than their further keys are compared.
const FEW_TIES: usize = 32;

/// What a scan knows of the sort above it.
pub(super) struct Top {
    /// Its positions are ordinals of the table.
    pub key: PushedKey,
    /// All keys, if they decide ties before other columns are read.
    all_keys: Vec<PushedKey>,
    threshold: Arc<Threshold>,
    /// Every row reaches the sort.
    is_direct: bool,
}

impl ScanSource {
    /// Lets a sort with a limit exclude rows by its first keys, which read output columns.
    pub fn set_top(&mut self, keys: &[PushedKey], threshold: Arc<Threshold>, is_direct: bool) -> Result<()> {
        let stored = |output: usize| Some(self.outputs[output]).filter(|ordinal| *ordinal != ROW_ADDRESS as usize);
        let mut all_keys: Vec<PushedKey> = keys.iter().map_while(|key| key.moved(stored)).collect();
        let Some(key) = all_keys.first().cloned() else { return Ok(()) };
        if threshold.ties.as_ref().is_none_or(|ties| ties.keys() > all_keys.len()) {
            all_keys.clear();
        }
        match key.zoned() {
            Some((ordinal, collation)) => self.order_morsels(ordinal, collation, &threshold)?,
            // It only saves reading other columns, and may fail for rows that do not reach the sort.
            None if !is_direct || self.outputs.len() <= key.inputs().len() => return Ok(()),
            None => {}
        }
        self.top = Some(Top { key, all_keys, threshold, is_direct });
        Ok(())
    }

    /// The column of a segment that has the values of a key. A JSON path may have none.
    fn stored_key(&self, segment: &Segment, ordinal: usize) -> Result<Option<Arc<Column>>> {
        Ok(self.paths.locate(segment, ordinal)?.map(|(ordinal, child)| segment.pin_child(ordinal, &child)).transpose()?)
    }

    /// Has the segments with the first rows by a column read first.
    fn order_morsels(&mut self, ordinal: usize, collation: Option<Collation>, threshold: &Threshold) -> Result<()> {
        let mut segments = Vec::with_capacity(self.segments.len());
        for source in &self.segments {
            let column = self.stored_key(&source.scanned.segment, ordinal)?;
            let zones = column.as_ref().and_then(|column| column.zone_maps(collation));
            segments.push(zones.map_or_else(Extremes::default, |zones| Extremes::of(zones, threshold.descending())));
        }
        self.morsels.sort_by(|a, b| {
            let (x, y) = (&segments[a.segment], &segments[b.segment]);
            let rows = if x.is_reversed { b.first_row.cmp(&a.first_row) } else { a.first_row.cmp(&b.first_row) };
            x.compare(y, threshold.descending()).then(a.segment.cmp(&b.segment)).then(rows)
        });
        Ok(())
    }

    /// Clears the mask of a morsel's rows that cannot be among the first ones: the number of blocks that zone maps excluded.
    pub(super) fn within_top(&self, state: &mut ScanState, segment: &Segment, morsel: Morsel) -> Result<u64> {
        let Some(Top { key, threshold, .. }) = &self.top else { return Ok(0) };
        let Some((ordinal, collation)) = key.zoned() else { return Ok(0) };
        let Some(bound) = threshold.bound() else { return Ok(0) };
        let Some(column) = self.stored_key(segment, ordinal)? else { return Ok(0) };
        let known = state.bound.take().filter(|(of, known)| *of == morsel.segment && Arc::ptr_eq(&known.bound, &bound));
        let prepared = known.map_or_else(|| PreparedBound::new(bound, &column, collation), |(_, known)| Ok(known))?;
        let (_, prepared) = state.bound.insert((morsel.segment, prepared));
        prepared.filter(&column, morsel.first_row, morsel.rows, &mut state.mask)
    }
}

/// Columns of the selected rows that have been read, by ordinal.
pub(super) type Read = Vec<(usize, ArrayRef)>;
/// Reads a column of the selected rows, unless it has been read.
type ReadColumn<'a> = &'a mut dyn FnMut(usize, &[u32], &Read) -> Result<ArrayRef>;

impl Top {
    /// Keeps of the selected rows those that may be among the first ones, if their keys can decide that before other columns are read.
    pub fn select(&self, selection: &mut Vec<u32>, read: &mut Read, column: ReadColumn<'_>) -> Result<()> {
        if !self.is_direct || !self.threshold.excludes(selection.len()) {
            return Ok(());
        }
        if let Some(candidates) = self.threshold.candidates(&values(&self.key, selection, read, column)?)? {
            let kept = Kept::new(&candidates);
            *selection = kept.values(selection);
            read.iter_mut().try_for_each(|(_, column)| kept.column(column).map(|kept| *column = kept))?;
        }
        if let Some(ties) = self.threshold.ties.as_ref().filter(|_| !self.all_keys.is_empty() && selection.len() > FEW_TIES) {
            let keys = self.all_keys.iter().map(|key| values(key, selection, read, column)).collect::<Result<_>>()?;
            let before = selection.len();
            ties.select(keys, selection)?;
            read.retain(|_| selection.len() == before);
        }
        Ok(())
    }
}

/// The values of a key in the selected rows. Its columns are added to those that have been read.
fn values(key: &PushedKey, selection: &[u32], read: &mut Read, column: ReadColumn<'_>) -> Result<ArrayRef> {
    let inputs = key.inputs().iter().map(|ordinal| column(*ordinal, selection, read)).collect::<Result<Vec<_>>>()?;
    read.retain(|(known, _)| !key.inputs().contains(known));
    read.extend(key.inputs().iter().copied().zip(inputs.iter().cloned()));
    key.values(&inputs)
}

/// Where the first rows of a segment are.
#[derive(Default)]
struct Extremes {
    first: Option<Datum>,
    /// Its last block has earlier rows than its first one.
    is_reversed: bool,
}

impl Extremes {
    fn of(zones: &ZoneMaps, descending: bool) -> Extremes {
        let extreme = |zone: &Zone| if descending { zone.max.clone() } else { zone.min.clone() };
        let last = (zones.zone().rows as usize).saturating_sub(1) / stoa_columnstore::BLOCK_ROWS;
        let (a, b) = (extreme(&zones.block_zone(0)), extreme(&zones.block_zone(last)));
        Extremes { first: extreme(zones.zone()), is_reversed: order(&b, &a, descending) == Ordering::Less }
    }

    fn compare(&self, other: &Extremes, descending: bool) -> Ordering {
        order(&self.first, &other.first, descending)
    }
}

/// The order of two values of one column; none is last.
fn order(a: &Option<Datum>, b: &Option<Datum>, descending: bool) -> Ordering {
    let order = match (a, b) {
        (Some(Datum::Int(a)), Some(Datum::Int(b))) => a.cmp(b),
        (Some(Datum::Float(a)), Some(Datum::Float(b))) => a.total_cmp(b),
        (Some(Datum::Bytes(a)), Some(Datum::Bytes(b))) => a.cmp(b),
        (a, b) => return a.is_none().cmp(&b.is_none()),
    };
    if descending { order.reverse() } else { order }
}
