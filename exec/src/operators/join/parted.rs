//! Joins whose build side does not fit memory: the rows of both sides wait on disk in parts by their keys, and the join is made part by part.
//!
//! Rows that no key divides, because most have the same one or the join has none, are built in chunks. Each chunk sees all probe rows.
//!
//! A spilled build side still publishes its runtime filters.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Instant;

use arrow::array::Array;
use arrow::buffer::ScalarBuffer;
use parking_lot::Mutex;
use stoa_plan::NodeId;

use super::build::TablePlan;
use super::nearest_first::NearestFirst;
use super::partitioning::Partitioning;
use super::probe::{Probe, ProbePlan};
use crate::batch::columns::{concat_batches, distinct_bytes, gather_batch};
use crate::context::OperatorContext;
use crate::context::disk::Stored;
use crate::context::profile::LocalCounts;
use crate::operators::Each;
use crate::operators::aggregate::FEW;
use crate::operators::radix::{PARTS, Ranks, Share, store_by_part};
use crate::operators::sink::Sink;
use crate::{Batch, Error, Layout, QueryContext, Reservation, Result};

/// Memory of a join table by that of its rows: the rows once more while they are put together, and their keys.
const ROOM: usize = 3;
/// Bytes of an index for each row.
const INDEX: usize = 24;

/// A share of more bits that is still too large is mostly one key.
const DIVIDED_BITS: u32 = 6;

/// What a join table of so many rows takes at most while it is made.
pub(crate) fn room(bytes: usize, rows: usize) -> usize {
    bytes.saturating_mul(ROOM).saturating_add(rows.saturating_mul(INDEX))
}

/// The rows of one side of a join on disk.
pub(crate) struct StoredSide {
    ctx: QueryContext,
    layout: Layout,
    /// Where the keys are among its columns.
    keys: Vec<usize>,
    partitioning: Arc<Partitioning>,
    parts: Vec<Mutex<Vec<Stored>>>,
    rows: AtomicU64,
    bytes: AtomicU64,
    null_keys: AtomicBool,
}

/// Rows that one worker gathers for a side.
#[derive(Default)]
pub(crate) struct Gathered {
    batches: Vec<Batch>,
    ranks: Ranks,
    bytes: usize,
}

impl StoredSide {
    /// An empty side, whose keys are the columns at these positions.
    pub fn new(ctx: &QueryContext, layout: Layout, keys: Vec<usize>, partitioning: Arc<Partitioning>) -> StoredSide {
        StoredSide {
            ctx: ctx.clone(),
            layout,
            keys,
            partitioning,
            parts: (0..PARTS).map(|_| Mutex::default()).collect(),
            rows: AtomicU64::new(0),
            bytes: AtomicU64::new(0),
            null_keys: AtomicBool::new(false),
        }
    }

    /// Adds rows.
    pub fn add(&self, gathered: &mut Gathered, batch: Batch) -> Result<()> {
        if batch.rows == 0 {
            return Ok(());
        }
        let keys = batch.columns_at(&self.keys).columns;
        if keys.iter().any(|key| key.logical_null_count() > 0) {
            self.null_keys.store(true, Ordering::Relaxed);
        }
        gathered.ranks.extend(&self.partitioning.parts(&keys, batch.rows)?);
        gathered.bytes += distinct_bytes(&batch).max(batch.rows);
        gathered.batches.push(batch);
        if gathered.bytes < self.ctx.piece() { Ok(()) } else { self.flush(gathered) }
    }

    /// Writes what was gathered.
    pub fn flush(&self, gathered: &mut Gathered) -> Result<()> {
        let Gathered { batches, ranks, .. } = std::mem::take(gathered);
        if batches.is_empty() {
            return Ok(());
        }
        let all = concat_batches(&batches, &self.layout)?;
        drop(batches);
        store_by_part(&self.ctx, &all, &ranks.scatter(), |part, stored| {
            self.bytes.fetch_add(stored.bytes as u64, Ordering::Relaxed);
            self.parts[part].lock().push(stored);
        })?;
        self.rows.fetch_add(all.rows as u64, Ordering::Relaxed);
        Ok(())
    }

    fn hashes(&self, rows: &Batch) -> Result<ScalarBuffer<u64>> {
        Ok(self.partitioning.hashes(&rows.columns_at(&self.keys).columns, rows.rows)?.into())
    }

    /// Bytes on disk.
    pub fn bytes(&self) -> u64 {
        self.bytes.load(Ordering::Relaxed)
    }

    /// Those rows of a share of a part that are in a piece on disk.
    fn read(&self, stored: &Stored, share: Share) -> Result<Batch> {
        self.ctx.cancel.check()?;
        let batch = self.ctx.file()?.read(stored)?;
        let own = if share.bits > 0 { share.rows(&self.hashes(&batch)?) } else { None };
        own.map_or(Ok(batch.clone()), |rows| gather_batch(&batch, &rows))
    }

    /// The rows of a share among some pieces, in pieces of their own.
    fn rewritten(&self, pieces: &[Stored], share: Share) -> Result<Vec<Stored>> {
        let file = self.ctx.file()?;
        share.rewritten(
            &self.ctx,
            pieces.iter().map(|piece| file.read(piece)),
            |rows| self.hashes(rows),
            |rows| file.store(&rows.columns, rows.rows),
        )
    }

    /// Whether a share that does not fit is built in chunks, instead of being divided.
    fn has_chunks(&self, share: Share) -> bool {
        self.keys.is_empty() || share.bits > DIVIDED_BITS
    }

    /// Takes the build rows of a share from the start of `pieces` for as long as their table fits, and reserves its memory.
    fn take(&self, pieces: &mut &[Stored], share: Share) -> Result<(Vec<Batch>, Reservation)> {
        let (mut batches, mut bytes, mut rows) = (vec![], 0, 0);
        let mut reservation = self.ctx.memory.reserve("a join");
        while let [stored, rest @ ..] = *pieces {
            let batch = self.read(stored, share)?;
            let held = room(bytes + distinct_bytes(&batch), rows + batch.rows);
            let fits = match (self.has_chunks(share), self.ctx.settings.spill) {
                _ if batch.rows == 0 => true,
                (true, _) if rows == 0 => reservation.resize(held).map(|()| true)?,
                (true, true) => rows as u64 <= self.rows.load(Ordering::Relaxed) / 3,
                (false, true) => share.bits >= 2 || rows + batch.rows <= FEW,
                (_, false) => self.ctx.is_little(held) || self.ctx.hold(&mut reservation, held)?,
            };
            if !fits {
                break;
            }
            (*pieces, bytes, rows) = (rest, bytes + distinct_bytes(&batch), rows + batch.rows);
            batches.push(batch);
        }
        Ok((batches, reservation))
    }
}

/// A build side on disk, and how tables are made of it.
pub(crate) struct StoredBuild {
    pub side: StoredSide,
    pub plan: TablePlan,
}

/// The sink that puts the probe side on disk.
pub(crate) struct StoredProbe {
    side: StoredSide,
    how: ProbePlan,
}

impl StoredProbe {
    /// An empty probe side for a build side. Its batches have this layout, and their keys at these positions.
    pub fn new(build: &StoredBuild, layout: Layout, keys: Vec<usize>, how: ProbePlan) -> StoredProbe {
        StoredProbe { side: StoredSide::new(&build.side.ctx, layout, keys, build.side.partitioning.clone()), how }
    }

    /// Writes what the workers still hold.
    pub fn finish(&self, locals: Vec<Gathered>) -> Result<()> {
        locals.into_iter().try_for_each(|mut gathered| self.side.flush(&mut gathered))
    }
}

impl Sink for StoredProbe {
    type Local = Gathered;

    fn local(&self) -> Result<Gathered> {
        Ok(Gathered::default())
    }

    fn consume(&self, local: &mut Gathered, batch: Batch, _order: usize) -> Result<bool> {
        self.side.add(local, batch).map(|()| true)
    }
}

/// The probe rows of a share that have a match in the chunks so far.
struct Matches {
    /// A mask for each piece.
    masks: Vec<Vec<u64>>,
    memory: Reservation,
    /// Whether the current chunk is the last one, which decides the fate of the probe rows.
    is_final: bool,
}

impl Matches {
    fn new(ctx: &QueryContext) -> Matches {
        Matches { masks: vec![], memory: ctx.memory.reserve("a join"), is_final: false }
    }

    /// Adds earlier matches to those of a piece in the current chunk, and keeps them for the next.
    fn merge(&mut self, piece: usize, matched: &mut [u64]) -> Result<()> {
        matched.iter_mut().zip(self.masks.get(piece).into_iter().flatten()).for_each(|(own, earlier)| *own |= earlier);
        if !self.is_final {
            self.masks.resize(self.masks.len().max(piece + 1), vec![]);
            self.memory.grow(size_of_val(matched).saturating_sub(size_of_val(&self.masks[piece][..])))?;
            matched.clone_into(&mut self.masks[piece]);
        }
        Ok(())
    }
}

/// The rows of a join, made part by part.
pub(crate) struct LaterJoin {
    build: Arc<StoredBuild>,
    probe: StoredSide,
    how: Arc<ProbePlan>,
    node: NodeId,
}

impl LaterJoin {
    /// The join of two sides that are complete.
    pub fn new(node: NodeId, build: Arc<StoredBuild>, probe: StoredProbe) -> LaterJoin {
        LaterJoin { build, probe: probe.side, how: Arc::new(probe.how), node }
    }

    /// Bytes on disk.
    pub fn bytes(&self) -> u64 {
        self.build.side.bytes() + self.probe.bytes()
    }

    /// The rows of a part.
    pub fn part(&self, context: OperatorContext<'_>, part: usize, each: &mut Each<'_>) -> Result<()> {
        let sides = [&self.build.side, &self.probe].map(|side| side.parts[part].lock().clone());
        if sides.iter().all(Vec::is_empty) {
            return Ok(());
        }
        let mut work = |share, [built, probed]: &[Vec<Stored>; 2]| {
            let ordered = self.nearest_first(built, share)?;
            let (mut built, mut matches) = (&ordered.as_ref().unwrap_or(built)[..], Matches::new(&self.probe.ctx));
            loop {
                let (rows, reservation) = self.build.side.take(&mut built, share)?;
                if !built.is_empty() && !self.build.side.has_chunks(share) {
                    return Ok(None);
                }
                matches.is_final = built.is_empty();
                let more = self.joined(context, (probed, share), &self.probe_of(rows, reservation)?, &mut matches, each)?;
                if !more || built.is_empty() {
                    return Ok(Some(more));
                }
            }
        };
        let rewrite = |share, [built, probed]: &[Vec<Stored>; 2]| {
            Ok([self.build.side.rewritten(built, share)?, self.probe.rewritten(probed, share)?])
        };
        Share::default().each(&sides, &mut work, &rewrite).map(drop)
    }

    /// The build rows of an ASOF join in the order of its chunks, if it may have several.
    fn nearest_first(&self, pieces: &[Stored], share: Share) -> Result<Option<Vec<Stored>>> {
        let side = &self.build.side;
        let Some(order) = self.build.plan.asof.filter(|_| side.has_chunks(share)) else { return Ok(None) };
        NearestFirst { ctx: &side.ctx, layout: &side.layout, order }.sort(side.rewritten(pieces, share)?).map(Some)
    }

    /// The probe of some build rows.
    fn probe_of(&self, batches: Vec<Batch>, reservation: Reservation) -> Result<Probe> {
        let (side, plan) = (&self.build.side, &self.build.plan);
        let rows = concat_batches(&batches, &side.layout)?;
        drop(batches);
        let mut table = plan.table(&side.ctx, rows, reservation)?;
        // What marks depend on is in other parts too.
        table.null_keys = side.null_keys.load(Ordering::Relaxed);
        table.is_empty = side.rows.load(Ordering::Relaxed) == 0;
        table.probed = AtomicBool::new(self.probe.rows.load(Ordering::Relaxed) > 0);
        table.probed_null = AtomicBool::new(self.probe.null_keys.load(Ordering::Relaxed));
        Ok(Probe::new(self.how.clone(), Arc::new(table)))
    }

    /// Probes with the rows of a share; false if no more rows are wanted.
    fn joined(
        &self,
        context: OperatorContext<'_>,
        (pieces, share): (&[Stored], Share),
        probe: &Probe,
        matches: &mut Matches,
        each: &mut Each<'_>,
    ) -> Result<bool> {
        let mut started = Instant::now();
        let mut out = |batch: Batch| {
            let nanos = started.elapsed().as_nanos() as u64;
            context.recorder.add(self.node, &LocalCounts { rows: batch.rows as u64, batches: 1, nanos });
            let more = batch.rows == 0 || each(batch)?;
            started = Instant::now();
            Ok::<_, Error>(more)
        };
        let mut state = probe.state();
        for (piece, stored) in pieces.iter().enumerate() {
            let batch = self.probe.read(stored, share)?;
            if batch.rows == 0 {
                continue;
            }
            probe.begin(&mut state, batch)?;
            if self.how.asof.is_some() {
                state.exclude(matches.masks.get(piece).map_or(&[], Vec::as_slice));
            }
            while let Some(batch) = probe.next_pairs(&mut state)? {
                if !out(batch)? {
                    return Ok(false);
                }
            }
            matches.merge(piece, state.matched())?;
            if matches.is_final
                && let Some(batch) = probe.next(&mut state)?
                && !out(batch)?
            {
                return Ok(false);
            }
        }
        if let Some(tail) = probe.tail() {
            for morsel in 0..tail.morsels() {
                if !out(tail.morsel(morsel)?)? {
                    return Ok(false);
                }
            }
        }
        Ok(true)
    }
}
