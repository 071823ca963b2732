//! Turns the collected batches of a build side into a join table and runtime filters.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use arrow::array::{ArrayRef, BooleanArray, NullArray};
use stoa_columnstore::KeySet;
use stoa_functions::masks::nulls_of;
use stoa_plan::{DataType, FilterId, Join};

use super::Fate;
use super::alternatives::Alternatives;
use super::band::Band;
use super::build::{PARALLEL_ROWS, TablePlan};
use super::index::{Index, Question};
use super::indexing::Indexer;
use super::keys::{KeyCode, KeyForm, integers};
use super::members::Members;
use super::narrow::{self, Frame};
use super::nearest::Nearest;
use super::pieces::{Pieces, map_tasks};
use super::runtime_filter::{FilterKeys, MOST_BITS, drops_probe_rows, runtime_filters};
use super::table::{Bits, JoinTable};
use crate::batch::columns::{concat_arrays, distinct_bytes};
use crate::context::fast_paths::FastPath;
use crate::{Batch, Error, QueryContext, Reservation, Result};

/// The columns of fewer rows stay in the cache without narrowing.
const NARROWED_ROWS: usize = 32 * 1024;

/// The indexed keys of a build side.
struct Keyed {
    form: KeyForm,
    index: Index,
    ranks: Option<Members>,
    null_keys: bool,
}

/// Runs two steps of a build, in parallel if it is large.
fn both<A: Send, B: Send>(rows: usize, a: impl FnOnce() -> A + Send, b: impl FnOnce() -> B + Send) -> (A, B) {
    if rows < PARALLEL_ROWS { (a(), b()) } else { rayon::join(a, b) }
}

fn row_count(rows: usize) -> Result<u32> {
    let rows = u32::try_from(rows).ok().filter(|rows| *rows < u32::MAX);
    rows.ok_or_else(|| Error::Unsupported("join build sides of more than 4 billion rows".into()))
}

/// Indexes a single integer key. Also returns the bitmap of the keys.
fn index_pieces(ctx: &QueryContext, pieces: Pieces, question: Question<'_>, filters: bool) -> Result<(Keyed, Arc<KeySet>)> {
    let form = KeyForm::Dense(vec![KeyCode { min: pieces.min, range: pieces.slots as u64 - 1, shift: 0, null: None }]);
    let null_keys = pieces.keyed_rows() < pieces.rows;
    let indexer = if filters { Indexer::for_filter(pieces, ctx) } else { Indexer::new(pieces, ctx) }?;
    let keys = indexer.keys.clone();
    let (index, ranks) = indexer.finish(question)?;
    Ok((Keyed { form, index, ranks, null_keys }, keys))
}

impl TablePlan {
    /// The table of these batches, and the runtime filters that `join` publishes.
    pub fn assemble(
        &self,
        ctx: &QueryContext,
        batches: Vec<Batch>,
        join: Option<&Join>,
        reservation: Reservation,
    ) -> Result<(JoinTable, Vec<(FilterId, FilterKeys)>)> {
        let rows: usize = batches.iter().map(|batch| batch.rows).sum();
        let join = join.filter(|join| drops_probe_rows(join) && !join.publishes.is_empty());
        let most = self.probes.most_dense_codes(row_count(rows)?).min(if join.is_some() { MOST_BITS } else { u64::MAX });
        let pieces = self.only_key(ctx).and_then(|at| Pieces::of_column(batches.iter().map(|batch| &batch.columns[at]), most));
        let Some(pieces) = pieces else {
            let (all, frames) = self.concat(ctx, batches, true)?;
            let keys = join.map(|join| (join, self.keys(&all)));
            let filters = move || keys.map_or(Ok(vec![]), |(join, keys)| runtime_filters(join, &keys, self.probes, &ctx.cancel));
            let (table, filters) = both(rows, || self.table(ctx, all, reservation), filters);
            return Ok((JoinTable { frames, ..table? }, filters?));
        };
        let (all, keyed) =
            both(rows, || self.concat(ctx, batches, false), || index_pieces(ctx, pieces, self.question(ctx), join.is_some()));
        let ((all, frames), (keyed, keys)) = (all?, keyed?);
        let filters = join.iter().flat_map(|join| &join.publishes).map(|(id, _)| (*id, FilterKeys::of_bitmap(&keys))).collect();
        Ok((JoinTable { frames, ..self.complete(ctx, all, keyed, reservation)? }, filters))
    }

    /// The position of a single key that can be indexed without concatenating it.
    fn only_key(&self, ctx: &QueryContext) -> Option<usize> {
        let [(at, _)] = self.keys[..] else { return None };
        let compares = self.comparison.is_some() && self.shape.first_match_only();
        let needs_column = compares || self.null_equals_null || self.marks_build || !self.alternatives.is_empty();
        (!needs_column && !ctx.settings.hash_zero && ctx.settings.uses(FastPath::PiecewiseIndex)).then_some(at)
    }

    /// All rows as one batch, and the frames of its narrowed columns. Each input column is released as soon as it is copied.
    fn concat(&self, ctx: &QueryContext, batches: Vec<Batch>, with_keys: bool) -> Result<(Batch, Vec<Option<Frame>>)> {
        let rows: usize = batches.iter().map(|batch| batch.rows).sum();
        let arrays = |at: usize| (at, batches.iter().map(|batch| batch.columns[at].clone()).collect());
        let columns: Vec<(usize, Vec<ArrayRef>)> = (0..self.columns.columns.len()).map(arrays).collect();
        drop(batches);
        let narrows = rows >= NARROWED_ROWS && !self.has_residual && ctx.settings.uses(FastPath::NarrowBuildColumns);
        let copy = |(at, arrays): (usize, Vec<ArrayRef>)| -> Result<(ArrayRef, Option<Frame>)> {
            ctx.cancel.check()?;
            let (column, is_key) = (&self.columns.columns[at], self.keys.iter().any(|(key, _)| *key == at));
            if is_key && !with_keys && at >= self.kept {
                return Ok((Arc::new(NullArray::new(rows)), None));
            }
            let is_indexed = is_key && with_keys;
            match (narrows && !is_indexed).then(|| narrow::concat(&arrays, column.bounds)).flatten() {
                Some((offsets, frame)) => Ok((offsets, Some(frame))),
                None => Ok((concat_arrays(&arrays, column.field.ty)?, None)),
            }
        };
        let (columns, frames) = map_tasks::<_, _, Result<Vec<_>>>(columns, rows, copy)?.into_iter().unzip();
        Ok((Batch { columns, rows }, frames))
    }

    /// The table of contiguous rows. The reservation covers all that building it takes.
    pub fn table(&self, ctx: &QueryContext, all: Batch, reservation: Reservation) -> Result<JoinTable> {
        ctx.cancel.check()?;
        let (keys, rows) = (self.keys(&all), row_count(all.rows)?);
        let (form, codes, slots) = KeyForm::new(&keys, &self.key_types(), (rows, self.probes), self.null_equals_null, ctx)?;
        let (index, ranks) = if keys.is_empty() { (Index::All(rows), None) } else { self.index(ctx, codes, slots, &all)? };
        let nulls = nulls_of(&keys);
        let keyed = Keyed { form, index, ranks, null_keys: nulls.as_ref().is_some_and(|n| n.null_count() > 0) };
        let null_rows = nulls.filter(|_| self.marks_build).map(|n| BooleanArray::new(!n.inner(), None));
        Ok(JoinTable { null_rows, ..self.complete(ctx, all, keyed, reservation)? })
    }

    fn key_types(&self) -> Vec<DataType> {
        self.keys.iter().map(|(_, ty)| *ty).collect()
    }

    fn question(&self, ctx: &QueryContext) -> Question<'static> {
        let is_used = || ctx.settings.uses(FastPath::KeyOnlyIndex);
        match self.shape.build {
            Fate::Drop if !self.has_residual && !self.shape.pairs && is_used() => Question::Any,
            Fate::Drop if !self.has_residual && self.kept == 0 && is_used() => Question::Count,
            _ => Question::Rows,
        }
    }

    /// The index over the keys, as far as the join asks for it.
    fn index(&self, ctx: &QueryContext, codes: Vec<u64>, slots: usize, rows: &Batch) -> Result<(Index, Option<Members>)> {
        let comparison = self.comparison.filter(|_| self.shape.first_match_only());
        let values = comparison.and_then(|c| Some((c, integers(&rows.columns[c.build], false)?)));
        let question = match &values {
            Some((comparison, values)) if ctx.settings.uses(FastPath::ExtremesIndex) => Question::Compares(*comparison, values),
            _ => self.question(ctx),
        };
        Index::new(codes, slots, question, ctx)
    }

    /// Adds the indexes that serve the residual.
    fn complete(&self, ctx: &QueryContext, mut all: Batch, keyed: Keyed, mut reservation: Reservation) -> Result<JoinTable> {
        let (Keyed { form, mut index, ranks, null_keys }, held) = (keyed, distinct_bytes(&all));
        let alternatives = match !self.alternatives.is_empty() && index.has_many_rows_a_key() {
            true => Alternatives::new(&self.alternatives, (&self.keys(&all), &self.key_types()), &all, ctx)?,
            false => None,
        };
        let asof = self.asof.map(|order| Nearest::new(&mut index, order, &all, &ctx.cancel));
        let (by_nearness, nearest) = asof.transpose()?.flatten().unzip();
        let band = match self.band.as_ref().filter(|_| alternatives.is_none() && ctx.settings.uses(FastPath::BandJoin)) {
            Some(values) => Band::new(&mut index, values, &all, &ctx.cancel)?,
            None => by_nearness,
        };
        all.columns.truncate(if matches!(index, Index::Members(_) | Index::Extremes(_)) { 0 } else { self.kept });
        let more = ranks.as_ref().map_or(0, Members::memory) + band.as_ref().map_or(0, Band::memory);
        let more = more + alternatives.as_ref().map_or(0, Alternatives::memory) + nearest.as_ref().map_or(0, |own| own.memory);
        reservation.resize(held + index.memory() + form.memory() + more)?;
        Ok(JoinTable {
            columns: all.columns,
            frames: vec![],
            by_row: vec![],
            rows: all.rows,
            is_empty: all.rows == 0,
            form,
            index,
            band,
            nearest,
            alternatives,
            ranks,
            probes_directly: ctx.settings.uses(FastPath::UniqueProbe),
            exact_keys: None,
            null_keys,
            matched: Bits::new(if self.shape.build == Fate::Drop { 0 } else { all.rows }),
            probed: AtomicBool::new(false),
            probed_null: AtomicBool::new(false),
            null_rows: None,
            reservation,
        })
    }
}
