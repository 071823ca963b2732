//! Sorting: everything, or only the first rows in bounded memory.
//!
//! Rows become sorted runs, in memory or on disk, which are merged.
//!
//! Keys that fit in one or two words (`packed`) get a radix sort. Arrow's row format is the fallback.

pub(crate) mod cutoff;
pub(crate) mod heap;
pub(crate) mod merge;
pub(crate) mod order;
pub(crate) mod packed;
pub(crate) mod page;
pub(crate) mod radix;
mod refine;
pub(crate) mod runs;
pub(crate) mod ties;
mod word;

use std::ops::Range;

use arrow::array::ArrayRef;
use arrow::buffer::{BooleanBuffer, NullBuffer};
use arrow::compute::SortOptions;
use arrow::row::{RowConverter, SortField};
use parking_lot::Mutex;
use stoa_functions::by_length;
use stoa_plan::{BinaryOp, DataType};

use crate::batch::canonical;
use crate::batch::columns::{concat_batches, concat_column, distinct_bytes, filter_batch, gather_batch};
use crate::context::fast_paths::FastPath;
use crate::context::profile::LocalCounts;
use crate::expression::{Evaluated, bounds, compare};
use crate::operators::sink::{Collected, Sink};
use crate::operators::threshold::Threshold;
use crate::{Batch, CancelToken, Error, Layout, QueryContext, Reservation, Result, Settings};
use cutoff::Cutoff;
use merge::SortedRuns;
use order::{OrderKeys, Prefixed};
use runs::StoredRun;

/// Rows that are to be sorted.
pub(crate) struct Unsorted {
    pub order: Order,
    /// Rows with the columns of the order's layout.
    pub batches: Vec<Batch>,
    /// How many rows each part has that may be in order already. The parts stand one behind the other.
    pub parts: Vec<usize>,
    /// Runs on disk.
    pub stored: Vec<StoredRun>,
    pub reservations: Vec<Reservation>,
}

impl Unsorted {
    /// The rows of several fragments: there is one at least.
    pub fn joined(parts: Vec<Unsorted>) -> Result<Unsorted> {
        let mut parts = parts.into_iter();
        let first = parts.next().ok_or_else(|| Error::Internal("a sort without fragments".into()))?;
        let mut all = parts.fold(first, |mut all, part| {
            all.batches.extend(part.batches);
            all.stored.extend(part.stored);
            all.reservations.extend(part.reservations);
            all
        });
        all.parts = vec![all.batches.iter().map(|batch| batch.rows).sum()];
        Ok(all)
    }

    pub fn counts(&self) -> LocalCounts {
        let stored: usize = self.stored.iter().map(StoredRun::rows).sum();
        let rows = self.batches.iter().map(|batch| batch.rows).sum::<usize>() + stored;
        LocalCounts { rows: rows as u64, batches: (self.batches.len() + self.stored.len()) as u64, nanos: 0 }
    }

    /// Puts the rows of each part in order. Those whose positions are outside `page` may be dropped.
    pub fn sorted(self, page: &Range<usize>, cancel: &CancelToken) -> Result<Sorted> {
        let Unsorted { order, mut batches, parts, stored, reservations } = self;
        let columns = order.keys.iter().map(|(at, ty)| concat_column(&batches, *at, *ty)).collect::<Result<Vec<_>>>()?;
        let rows = batches.iter().map(|batch| batch.rows).sum();
        // A merge with runs on disk needs all rows, in the row format.
        let keys = order.keys_of(columns, rows, stored.is_empty(), cancel)?;
        let (runs, dropped) = match stored.is_empty() && parts.len() == 1 && order.settings.uses(FastPath::SortedPage) {
            true => SortedRuns::around(keys, page, cancel)?,
            false => (SortedRuns::new(keys, &parts, cancel)?, 0),
        };
        batches.iter_mut().for_each(|batch| batch.columns.truncate(order.payload));
        let mut layout = order.layout;
        layout.columns.truncate(order.payload);
        Ok(Sorted { layout, batches, runs, dropped, stored, reservations })
    }
}

/// Rows, and in which order they are.
pub(crate) struct Sorted {
    pub layout: Layout,
    /// The columns of the layout.
    pub batches: Vec<Batch>,
    /// The rows of the batches.
    pub runs: SortedRuns,
    /// The number of first rows that the runs lack.
    pub dropped: usize,
    /// Runs on disk.
    pub stored: Vec<StoredRun>,
    pub reservations: Vec<Reservation>,
}

/// Collects the rows of a sort; those that do not fit memory go to disk in sorted runs.
pub(crate) struct Sorting<'a> {
    order: &'a Order,
    ctx: &'a QueryContext,
    stored: Mutex<Vec<StoredRun>>,
    /// That of a limit.
    cutoff: Option<&'a Cutoff<'a>>,
}

/// Memory of a sort by that of its rows: their keys and the sorted rows take about as much each.
pub(crate) const ROOM: usize = 3;

impl<'a> Sorting<'a> {
    pub fn new(order: &'a Order, cutoff: Option<&'a Cutoff<'a>>, ctx: &'a QueryContext) -> Sorting<'a> {
        Sorting { order, ctx, stored: Mutex::default(), cutoff }
    }

    /// The runs on disk.
    pub fn finish(self) -> Vec<StoredRun> {
        self.stored.into_inner()
    }
}

impl Sink for Sorting<'_> {
    type Local = Collected<Batch>;
    const SORTS_BATCHES: bool = true;

    fn local(&self) -> Result<Collected<Batch>> {
        Ok(Collected { batches: vec![], bytes: 0, reservation: self.ctx.memory.reserve("a sort") })
    }

    fn consume(&self, local: &mut Collected<Batch>, batch: Batch, order: usize) -> Result<bool> {
        let batch = match &self.cutoff {
            Some(cutoff) if batch.rows > 0 => cutoff.passing(batch, self.order.keys[0])?,
            _ => batch,
        };
        if batch.rows == 0 {
            return Ok(true);
        }
        local.bytes += distinct_bytes(&batch);
        local.batches.push((order, batch));
        let held = local.bytes.saturating_mul(ROOM);
        if !self.ctx.hold(&mut local.reservation, held)? && !self.ctx.is_little(held) {
            let batches: Vec<Batch> = std::mem::take(&mut local.batches).into_iter().map(|(_, batch)| batch).collect();
            let mut all = concat_batches(&batches, &self.order.layout)?;
            drop(batches);
            let keys = self.order.rows(&all, &self.ctx.cancel)?;
            let mut run = keys.all();
            keys.sort(&mut run, &self.ctx.cancel)?;
            all.columns.truncate(self.order.payload);
            let run = StoredRun::new(self.ctx, &all, &keys, &run)?;
            self.stored.lock().push(run);
            local.bytes = 0;
            local.reservation.resize(0)?;
        }
        Ok(true)
    }
}

/// The keys of a sort: where they are in a batch, and how they compare.
pub(crate) struct Order {
    /// Columns that leave the sort; behind them are computed keys.
    pub payload: usize,
    keys: Vec<(usize, DataType)>,
    /// How each key sorts.
    options: Vec<SortOptions>,
    converter: RowConverter,
    settings: Settings,
    pub layout: Layout,
}

impl Order {
    /// An order of the rows of a layout by the keys at these positions.
    pub fn new(
        payload: usize,
        keys: Vec<(usize, DataType)>,
        options: &[SortOptions],
        layout: Layout,
        ctx: &QueryContext,
    ) -> Result<Order> {
        let fields = keys.iter().zip(options).map(|((_, ty), options)| SortField::new_with_options(ty.to_arrow(), *options));
        let converter = RowConverter::new(fields.collect())?;
        Ok(Order { payload, keys, options: options.to_vec(), converter, settings: ctx.settings.clone(), layout })
    }

    /// The keys of a batch in a form whose bytes compare as the keys do.
    pub fn rows(&self, batch: &Batch, cancel: &CancelToken) -> Result<OrderKeys> {
        self.keys_of(self.key_columns(batch), batch.rows, false, cancel)
    }

    /// The keys of a batch, for comparisons within it.
    fn local_keys(&self, batch: &Batch, cancel: &CancelToken) -> Result<OrderKeys> {
        self.keys_of(self.key_columns(batch), batch.rows, true, cancel)
    }

    fn key_columns(&self, batch: &Batch) -> Vec<ArrayRef> {
        self.keys.iter().map(|(at, _)| batch.columns[*at].clone()).collect()
    }

    fn keys_of(&self, columns: Vec<ArrayRef>, rows: usize, may_pack: bool, cancel: &CancelToken) -> Result<OrderKeys> {
        if may_pack
            && self.settings.uses(FastPath::PackedSortKeys)
            && let Some(keys) = OrderKeys::packed(&columns, &self.options, rows, cancel)?
        {
            return Ok(keys);
        }
        let columns = columns.into_iter().zip(&self.keys).map(|(column, (_, ty))| canonical(&column, *ty));
        OrderKeys::new(&self.converter, &columns.collect::<Result<Vec<_>>>()?, rows, cancel)
    }

    /// Leaves out rows that do not sort before the row `last`, key by key as long as there are ties and values alone decide.
    fn before(&self, batch: &Batch, last: &Batch) -> Result<Batch> {
        let (mut before, mut tied) = (BooleanBuffer::new_unset(batch.rows), BooleanBuffer::new_set(batch.rows));
        for ((at, ty), options) in self.keys.iter().zip(&self.options) {
            let is_plain = matches!(ty, DataType::Utf8 | DataType::Binary | DataType::Interval | DataType::Bool)
                || bounds::of_type(*ty).is_some();
            if !is_plain || tied.count_set_bits() * 16 < batch.rows {
                return filter_batch(batch, &(&before | &tied).into());
            }
            let (less, equal) = compared(canonical(&batch.columns[*at], *ty)?, canonical(&last.columns[*at], *ty)?, *options)?;
            before = &before | &(&tied & &less);
            tied = &tied & &equal;
        }
        filter_batch(batch, &before.into())
    }

    /// The first `limit` rows of a batch in order.
    fn first(&self, batch: &Batch, limit: usize, cancel: &CancelToken) -> Result<Vec<u32>> {
        let keys = self.local_keys(batch, cancel)?;
        cancel.check()?;
        let mut rows = least(&keys, limit);
        keys.sort(&mut rows, cancel)?;
        Ok(rows.into_iter().map(|(_, row)| row).collect())
    }
}

/// The first `limit` rows in no order, but that the last of them is last.
pub(super) fn least(keys: &OrderKeys, limit: usize) -> Vec<Prefixed> {
    let mut rows = keys.all();
    if let Some(last) = limit.min(rows.len()).checked_sub(1) {
        keys.select(&mut rows, last);
    }
    rows.truncate(limit);
    rows
}

/// Which keys sort before a single one, and which are its peers.
fn compared(keys: ArrayRef, last: ArrayRef, options: SortOptions) -> Result<(BooleanBuffer, BooleanBuffer)> {
    let rows = keys.len();
    let valid = keys.logical_nulls().map_or_else(|| BooleanBuffer::new_set(rows), NullBuffer::into_inner);
    if last.logical_null_count() > 0 {
        let nulls = !&valid;
        return Ok((if options.nulls_first { BooleanBuffer::new_unset(rows) } else { valid }, nulls));
    }
    let (keys, last) = (Evaluated::Array(by_length(keys)), Evaluated::Scalar(by_length(last)));
    let less = compare(if options.descending { BinaryOp::Gt } else { BinaryOp::Lt }, &keys, &last, rows)?;
    let less = if options.nulls_first { less.values() | &!&valid } else { less.values() & &valid };
    Ok((less, compare(BinaryOp::Eq, &keys, &last, rows)?.values() & &valid))
}

/// The sink of top-k. A row that does not sort before the `wanted`-th of any worker is dropped at once.
pub(crate) struct TopK<'a> {
    order: &'a Order,
    wanted: usize,
    ctx: &'a QueryContext,
    threshold: Mutex<Option<Box<[u8]>>>,
    /// That of the scans below, of all partitions.
    scanned: Option<&'a Threshold>,
}

/// The candidates of one worker.
pub(crate) struct Candidates {
    batches: Vec<Batch>,
    rows: usize,
    threshold: Option<Box<[u8]>>,
    /// The `wanted`-th of its rows.
    last: Option<Batch>,
    reservation: Reservation,
}

impl Sink for TopK<'_> {
    const KEEPS_ORDER: bool = false;
    type Local = Candidates;

    fn local(&self) -> Result<Candidates> {
        let reservation = self.ctx.memory.reserve("a top-k sort");
        Ok(Candidates { batches: vec![], rows: 0, threshold: None, last: None, reservation })
    }

    fn consume(&self, local: &mut Candidates, batch: Batch, _order: usize) -> Result<bool> {
        let first = self.scanned.as_ref().filter(|_| batch.rows > 0);
        let passing = first.map(|first| first.passing(&batch.columns[self.order.payload])).transpose()?.flatten();
        let batch = match passing {
            Some(rows) => gather_batch(&batch, &rows)?,
            None => batch,
        };
        let batch = match &local.last {
            Some(last) if batch.rows > 1 => self.order.before(&batch, last)?,
            _ => batch,
        };
        let batch = match &local.threshold {
            Some(threshold) => {
                let rows = self.order.rows(&batch, &self.ctx.cancel)?;
                let kept: Vec<u32> = (0..batch.rows as u32).filter(|i| rows.row(*i).as_ref() < &**threshold).collect();
                if kept.len() == batch.rows { batch } else { gather_batch(&batch, &kept.into())? }
            }
            None => batch,
        };
        if batch.rows > 0 {
            local.reservation.grow(distinct_bytes(&batch))?;
            local.rows += batch.rows;
            local.batches.push(batch);
        }
        // After a selective filter, the scan would otherwise get its threshold late or never.
        let is_sparse = self.scanned.is_some() && local.batches.len() >= 8;
        if local.rows >= self.wanted.saturating_mul(2) && (local.rows >= 1024 || is_sparse) {
            self.compact(local)?;
        }
        Ok(true)
    }
}

impl<'a> TopK<'a> {
    /// Keeps the first `wanted` rows.
    pub fn new(order: &'a Order, wanted: usize, scanned: Option<&'a Threshold>, ctx: &'a QueryContext) -> TopK<'a> {
        TopK { order, wanted, ctx, threshold: Mutex::new(None), scanned }
    }

    /// The first rows of all workers in order.
    pub fn finish(&self, locals: Vec<Candidates>) -> Result<(Vec<Batch>, Vec<Reservation>)> {
        let mut batches = Vec::new();
        let mut reservations = Vec::new();
        for local in locals {
            batches.extend(local.batches);
            reservations.push(local.reservation);
        }
        let all = concat_batches(&batches, &self.order.layout)?;
        let rows = self.order.first(&all, self.wanted, &self.ctx.cancel)?;
        Ok((vec![gather_batch(&all, &rows.into())?], reservations))
    }

    /// Keeps the best `wanted` candidates and lowers the threshold.
    fn compact(&self, local: &mut Candidates) -> Result<()> {
        let all = concat_batches(&local.batches, &self.order.layout)?;
        let rows = least(&self.order.local_keys(&all, &self.ctx.cancel)?, self.wanted);
        let best = gather_batch(&all, &rows.into_iter().map(|(_, row)| row).collect())?;
        if best.rows == self.wanted {
            let last = best.slice(best.rows - 1, 1);
            if let Some(threshold) = &self.scanned {
                let keys = Batch { columns: last.columns[self.order.payload..].to_vec(), rows: 1 };
                threshold.lower(&keys.columns[0])?;
                threshold.ties.as_ref().map_or(Ok(()), |ties| ties.lower(keys))?;
            }
            let last = self.order.rows(local.last.insert(last), &self.ctx.cancel)?;
            let own: Box<[u8]> = last.row(0).as_ref().into();
            let mut shared = self.threshold.lock();
            if shared.as_ref().is_none_or(|s| own < *s) {
                *shared = Some(own);
            }
            local.threshold.clone_from(&shared);
        }
        local.rows = best.rows;
        local.reservation.resize(distinct_bytes(&best))?;
        local.batches = vec![best];
        Ok(())
    }
}
