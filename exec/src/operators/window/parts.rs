//! The input of a window, scattered by the hash of the PARTITION BY keys. What does not fit memory waits on disk.
//!
//! Where only the first rows of each partition are wanted, workers drop those that are not among the first of their own (top-N by group).

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};

use arrow::array::ArrayRef;
use arrow::buffer::ScalarBuffer;
use parking_lot::Mutex;
use stoa_plan::DataType;

use super::arrange::arrange;
use super::compiled::Compiled;
use crate::batch::codes::is_coded;
use crate::batch::columns::{concat_typed, distinct_bytes, gather_batch};
use crate::context::fast_paths::FastPath;
use crate::context::held::Held;
use crate::context::piece::compact;
use crate::operators::aggregate::{FEW, KeyFormat};
use crate::operators::radix::{PARTS, Scatter, Share};
use crate::operators::sink::Sink;
use crate::{Batch, Error, QueryContext, Reservation, Result};

/// Rows that one worker gathers before it scatters them. A column of them fits the L2 cache.
const SCATTERED: usize = 64 * 1024;
/// Rows among which a worker looks for the first ones: few, since that is in vain where partitions are small.
const THINNED: usize = 32 * 1024;

/// The parts.
pub(crate) struct Parts {
    ctx: QueryContext,
    /// Without PARTITION BY keys there is one part.
    pub compiled: Arc<Compiled>,
    /// Whether only first rows are wanted, and most rows have been none so far.
    thins: AtomicBool,
    format: KeyFormat,
    types: Vec<DataType>,
    parts: Vec<Mutex<Vec<Held>>>,
    /// The memory of the rows that wait in it.
    memory: Mutex<Reservation>,
    rows: AtomicUsize,
    written: AtomicU64,
}

/// Rows that one worker gathers.
#[derive(Default)]
pub(crate) struct Gathered {
    batches: Vec<Batch>,
    rows: usize,
    bytes: usize,
}

/// The rows of whole partitions.
pub(super) enum Partitions<'a> {
    /// With the memory to compute them.
    Loaded(Batch, Reservation),
    /// The input of a streaming window.
    Streamed(&'a mut dyn Iterator<Item = Result<Batch>>),
    /// Too many for memory.
    Oversized(&'a mut dyn Iterator<Item = Result<Batch>>),
}

enum Load {
    Done(Batch, Reservation),
    /// Further bits of the hash may separate the partitions.
    Divide,
    Spill,
}

impl Sink for Parts {
    type Local = Gathered;

    fn local(&self) -> Result<Gathered> {
        Ok(Gathered::default())
    }

    fn consume(&self, gathered: &mut Gathered, batch: Batch, _order: usize) -> Result<bool> {
        if batch.rows > 0 {
            gathered.rows += batch.rows;
            gathered.bytes += distinct_bytes(&batch);
            gathered.batches.push(batch);
            let thins = self.thins.load(Ordering::Relaxed);
            if gathered.rows >= if thins { THINNED } else { SCATTERED } || gathered.bytes >= self.ctx.piece() {
                if thins && self.thin(gathered)? {
                    return Ok(true);
                }
                self.flush(gathered)?;
            }
        }
        Ok(true)
    }
}

impl Parts {
    pub fn new(ctx: &QueryContext, compiled: &Arc<Compiled>) -> Parts {
        let columns = &compiled.layout.columns;
        let keys: Vec<_> = compiled.partition_by.iter().map(|at| (columns[*at].field.ty, columns[*at].bounds)).collect();
        let count = if keys.is_empty() { 1 } else { PARTS };
        let types: Vec<DataType> = columns.iter().map(|column| column.field.ty).collect();
        Parts {
            ctx: ctx.clone(),
            compiled: compiled.clone(),
            thins: AtomicBool::new(compiled.first.is_some() && ctx.settings.uses(FastPath::WindowTopN)),
            format: KeyFormat::new(&keys, ctx.settings.hash_zero),
            types,
            parts: (0..count).map(|_| Mutex::default()).collect(),
            memory: Mutex::new(ctx.memory.reserve("a window")),
            rows: AtomicUsize::new(0),
            written: AtomicU64::new(0),
        }
    }

    /// Number of parts.
    pub fn count(&self) -> usize {
        self.parts.len()
    }

    /// Number of rows.
    pub fn rows(&self) -> usize {
        self.rows.load(Ordering::Relaxed)
    }

    /// Bytes that were written to disk.
    pub fn written(&self) -> u64 {
        self.written.load(Ordering::Relaxed)
    }

    /// Keeps the first rows of each partition among those that a worker has gathered: a row has no higher rank among some rows than among
    /// all. Whether they are so few that they stay with the worker, to be compared with the next ones.
    fn thin(&self, gathered: &mut Gathered) -> Result<bool> {
        let all = concat_typed(&gathered.batches, &self.types)?;
        let (Some(first), _) = arrange(&self.compiled, &all, &self.ctx)? else { return Ok(false) };
        if first.len() * 2 > all.rows {
            self.thins.store(false, Ordering::Relaxed);
            return Ok(false);
        }
        let first = gather_batch(&all, &first)?;
        // Strings would keep the buffers of the rows that are dropped.
        let column = |column: &ArrayRef| if is_coded(column) { Ok(column.clone()) } else { compact(column) };
        let first = Batch { columns: first.columns.iter().map(column).collect::<Result<_>>()?, rows: first.rows };
        let stay = first.rows * 4 <= all.rows;
        *gathered = Gathered { rows: first.rows, bytes: distinct_bytes(&first), batches: vec![first] };
        Ok(stay)
    }

    /// Scatters what a worker has gathered.
    pub fn flush(&self, gathered: &mut Gathered) -> Result<()> {
        let Gathered { batches, rows, bytes } = std::mem::take(gathered);
        if rows == 0 {
            return Ok(());
        }
        self.rows.fetch_add(rows, Ordering::Relaxed);
        let mut memory = self.memory.lock();
        let all = memory.bytes().saturating_add(bytes);
        let fits = self.ctx.hold(&mut memory, all)?;
        drop(memory);
        if !fits {
            self.store_all()?;
        }
        if self.compiled.partition_by.is_empty() {
            return batches.into_iter().try_for_each(|batch| self.add(0, batch, fits));
        }
        let all = concat_typed(&batches, &self.types)?;
        drop(batches);
        let scatter = Scatter::new(&self.hashes(&all)?);
        let all = scatter.batch(&all)?;
        for (part, range) in scatter.parts.into_iter().enumerate().filter(|(_, range)| !range.is_empty()) {
            self.ctx.cancel.check()?;
            self.add(part, all.slice(range.start, range.len()), fits)?;
        }
        Ok(())
    }

    /// The hashes of the PARTITION BY keys. They are not stored, because only oversized parts need them again.
    fn hashes(&self, rows: &Batch) -> Result<ScalarBuffer<u64>> {
        let keys: Vec<ArrayRef> = self.compiled.partition_by.iter().map(|at| rows.columns[*at].clone()).collect();
        Ok(self.format.hashes(&self.format.encode(&keys, rows.rows)?, rows.rows)?.into())
    }

    fn add(&self, part: usize, batch: Batch, in_memory: bool) -> Result<()> {
        let held = if in_memory { Held::Memory(batch) } else { self.store(&batch)? };
        self.parts[part].lock().push(held);
        Ok(())
    }

    fn store(&self, batch: &Batch) -> Result<Held> {
        let held = Held::store(&self.ctx.file()?, batch)?;
        self.written.fetch_add(held.bytes_on_disk() as u64, Ordering::Relaxed);
        Ok(held)
    }

    /// Writes all rows that wait in memory to disk.
    fn store_all(&self) -> Result<()> {
        for part in &self.parts {
            let mut part = part.lock();
            for held in part.iter_mut() {
                if let Held::Memory(batch) = held {
                    *held = self.store(batch)?;
                }
            }
        }
        self.memory.lock().resize(0)
    }

    /// Gives the rows of a part to `each`, whole partitions at a time; a part that is too large is cut by further bits of the hash.
    pub(super) fn take(&self, part: usize, each: &mut dyn FnMut(Partitions<'_>) -> Result<bool>) -> Result<()> {
        // The parts that workers compute take up to half of the memory.
        if self.memory.lock().bytes() > self.ctx.memory.limit() / 2 {
            self.store_all()?;
        }
        let held = std::mem::take(&mut *self.parts[part].lock());
        if held.is_empty() {
            return Ok(());
        }
        if self.compiled.is_streaming() && self.ctx.settings.uses(FastPath::StreamingWindow) {
            return each(Partitions::Streamed(&mut held.into_iter().map(|held| held.load()))).map(drop);
        }
        let on_disk = held.iter().any(Held::is_on_disk);
        let mut work = |share: Share, held: &Vec<Held>| {
            let divisible = on_disk && !self.compiled.partition_by.is_empty() && share.is_divisible();
            match self.load(held, share, divisible)? {
                Load::Done(rows, _) if rows.rows == 0 => Ok(Some(true)),
                Load::Done(rows, memory) => each(Partitions::Loaded(rows, memory)).map(Some),
                Load::Divide => Ok(None),
                Load::Spill => each(Partitions::Oversized(&mut held.iter().map(|held| self.read(held, share)))).map(Some),
            }
        };
        let rewrite = |share: Share, held: &Vec<Held>| {
            share.rewritten(&self.ctx, held.iter().map(Held::load), |batch| self.hashes(batch), |batch| self.store(batch))
        };
        Share::default().each(&held, &mut work, &rewrite).map(drop)
    }

    /// The rows of a share in one batch.
    fn read(&self, held: &Held, share: Share) -> Result<Batch> {
        self.ctx.cancel.check()?;
        let batch = held.load()?;
        let chosen = if share.bits > 0 { share.rows(&self.hashes(&batch)?) } else { None };
        chosen.map_or(Ok(batch.clone()), |chosen| gather_batch(&batch, &chosen))
    }

    /// Loads a share of a part, if it fits.
    fn load(&self, held: &[Held], share: Share, divisible: bool) -> Result<Load> {
        let (mut batches, mut bytes, mut rows) = (vec![], 0, 0);
        let can_spill = self.ctx.memory.space().is_some();
        let mut result_bytes = 0usize;
        // The operators that read the window need some memory too.
        let available = self.ctx.memory.limit().saturating_sub(self.ctx.memory.used()) / 8 * 7;
        let mut memory = self.ctx.memory.reserve("a window");
        for held in held {
            let batch = self.read(held, share)?;
            result_bytes += self.compiled.result_growth(&batch)?;
            bytes += distinct_bytes(&batch);
            rows += batch.rows;
            batches.push(batch);
            if divisible && self.is_too_large(share, rows, bytes) {
                return Ok(Load::Divide);
            }
            let is_forced = self.ctx.settings.spill && rows > FEW;
            let needed = self.compiled.room(rows, bytes).saturating_add(result_bytes.saturating_mul(rows));
            if can_spill && (is_forced || needed > available || u32::try_from(rows).is_err()) {
                return Ok(Load::Spill);
            }
            if !can_spill && !divisible {
                // Fails before the rest of an oversized partition is read.
                memory.resize(bytes)?;
            }
        }
        if u32::try_from(rows).is_err() {
            return Err(Error::Unsupported("4 billion rows in one partition of a window".into()));
        }
        let rows = concat_typed(&batches, &self.types)?;
        match memory.resize(self.compiled.room(rows.rows, distinct_bytes(&rows))) {
            Err(_) if can_spill => Ok(Load::Spill),
            grown => grown.map(|()| Load::Done(rows, memory)),
        }
    }

    fn is_too_large(&self, share: Share, rows: usize, bytes: usize) -> bool {
        if self.ctx.settings.spill {
            return share.bits < 2 && rows > FEW;
        }
        // Every worker computes a part.
        let workers = rayon::current_num_threads().max(1);
        self.compiled.room(rows, bytes).saturating_add(bytes) > self.ctx.memory.limit() / 2 / workers
    }
}
