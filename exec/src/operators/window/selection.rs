//! Order statistics over a spilled partition: quantiles, `mode`, `nth_value`, and `min` and `max` with a comparison key.
//!
//! One external sort stores the values by rank, and another stores the ranks by row. Equal values are ranked by row. The current frame is
//! then a [`RankSet`], and only the selected values are read back.

use std::ops::Range;

use arrow::array::{Array, ArrayRef, AsArray, BooleanArray, Int64Array, UInt32Array, make_comparator, new_null_array};
use arrow::buffer::NullBuffer;
use arrow::compute::SortOptions;
use arrow::datatypes::{Float64Type, Int64Type};
use stoa_functions::floats::{comparison_key, sort_key};
use stoa_plan::{AggregateFunction as F, ColumnId, DataType, Field, NodeId, Value, WindowFunction as W};

use super::frames::Frames;
use super::rank_set::{RUN_BYTES, RankSet};
use super::{Call, Compiled, Sorted, aggregates, chunks, column as boxed, number, picks};
use crate::batch::canonical;
use crate::batch::columns::{concat_arrays, gather};
use crate::context::OperatorContext;
use crate::context::held::Held;
use crate::context::piece::compact;
use crate::expression::{Evaluated, Ints};
use crate::operators::aggregate::{Neighbours, as_type, between_exact, between_floats, place_of};
use crate::{Batch, Bounds, Error, Layout, LayoutColumn, QueryContext, Reservation, Result};

/// The most rows that are read from disk to get one of them.
const BLOCK_ROWS: usize = 2048;

/// Whether a call is an order statistic.
pub(super) fn applies(call: &Call) -> bool {
    let is_sortable = call.key().is_ok_and(|(_, ty)| !ty.is_nested() && ty != DataType::Null);
    match call.function {
        W::NthValue => true,
        W::Aggregate(F::Min | F::Max) => is_sortable && call.args.len() == 2,
        W::Aggregate(F::Median | F::PercentileCont | F::ApproxPercentile | F::PercentileDisc | F::Mode) => {
            is_sortable && !call.distinct
        }
        _ => false,
    }
}

pub(super) struct Selection {
    call: Call,
    /// The first row of each chunk, and the end.
    starts: Vec<usize>,
    values: Blocks,
    /// NULL for rows that the call ignores.
    ranks: Blocks,
    set: RankSet,
    /// The start and end of each piece of the current frame.
    edges: [[Edge; 2]; 3],
    _memory: Reservation,
}

impl Selection {
    /// Ranks the rows of a partition. `load` reads a chunk.
    pub fn new(
        compiled: &Compiled,
        call: &Call,
        starts: &[usize],
        operator: (OperatorContext<'_>, NodeId),
        load: &dyn Fn(usize) -> Result<Batch>,
    ) -> Result<Selection> {
        let (ctx, total) = (operator.0.query, starts[starts.len() - 1]);
        if u32::try_from(total).is_err() {
            return Err(Error::Unsupported("4 billion rows in one partition of a window".into()));
        }
        let (share, mut memory) = (chunks::memory_share(compiled, ctx), ctx.memory.reserve("a window"));
        let (mut values, mut pairs, mut ranks, mut runs) =
            (Blocks::default(), Blocks::default(), Blocks::default(), Runs::default());
        let ascending = SortOptions::default();
        let keys = [(0, SortOptions { descending: call.function == W::Aggregate(F::Max), ..ascending }), (1, ascending)];
        let layout = of_types(&[key_type(call)?, DataType::Int64, DataType::Bool, call.arg_type()?]);
        let mut rows = (0..starts.len() - 1).map(|at| sort_input(call, &load(at)?, starts[at]));
        chunks::sort(&layout, &keys, share, operator, &mut rows, &mut |batch| {
            if call.function == W::Aggregate(F::Mode) {
                runs.push(&canonical(&batch.columns[0], key_type(call)?)?, values.rows)?;
                memory.resize(runs.ranks.len() * RUN_BYTES)?;
            }
            let taken = NullBuffer::new(batch.columns[2].as_boolean().values().clone());
            let own = Int64Array::new((values.rows as i64..(values.rows + batch.rows) as i64).collect(), Some(taken));
            pairs.push(&Batch { columns: vec![batch.columns[1].clone(), boxed(own)], rows: batch.rows }, ctx)?;
            values.push(&batch.columns_at(&[3]), ctx).map(|()| true)
        })?;
        let mut rows = pairs.blocks.iter().map(|(_, block)| block.load());
        chunks::sort(&of_types(&[DataType::Int64; 2]), &[(0, ascending)], share, operator, &mut rows, &mut |batch| {
            ranks.push(&batch.columns_at(&[1]), ctx).map(|()| true)
        })?;
        let stored = values.blocks.iter().chain(&pairs.blocks).chain(&ranks.blocks);
        operator.0.recorder.written(operator.1, stored.map(|(_, block)| block.bytes_on_disk() as u64).sum());
        memory.grow(RankSet::bytes(total))?;
        let set = RankSet::new(total, runs.ranks);
        Ok(Selection {
            call: call.clone(),
            starts: starts.to_vec(),
            values,
            ranks,
            set,
            edges: Default::default(),
            _memory: memory,
        })
    }

    /// As [`Summaries::column`](super::summaries::Summaries::column).
    pub fn column(
        &mut self,
        loaded: &Sorted<'_>,
        frames: &Frames,
        wanted: Range<usize>,
        outside: &[Range<usize>; 2],
    ) -> Result<ArrayRef> {
        let (rows, from, ty) = (loaded.rows.rows, self.call.arg_type()?, self.call.ty);
        let share: f64 = match self.call.constant {
            Some(Value::Float(share)) => share,
            Some(_) => return Ok(new_null_array(&ty.to_arrow(), rows)),
            None => 0.5,
        };
        let places = if self.call.function == W::NthValue { picks::integers(&self.call, 1, loaded)? } else { None };
        let [before, after] = outside.clone().map(|chunks| self.starts[chunks.start]..self.starts[chunks.end]);
        // The second half has the upper neighbours of continuous quantiles.
        let (mut picked, mut weights) = (vec![None; 2 * rows], vec![0.0; rows]);
        for row in wanted {
            let mut parts = frames.pieces(row).parts().map(|part| before.end + part.start..before.end + part.end);
            parts[0].start -= before.len();
            parts[if frames.excluded.is_some() { 2 } else { 0 }].end += after.len();
            self.move_to(parts, loaded.ctx)?;
            let set = &self.set;
            let selected = match (self.call.function, &places) {
                (_, Some(places)) if places.is_null(row) => None,
                (_, Some(places)) => set.nth(picks::zero_based(places.value(row))?),
                (W::Aggregate(F::Mode), _) => set.mode(),
                (W::Aggregate(F::PercentileDisc), _) => set.nth(place_of(share, set.members)),
                (W::Aggregate(F::Median | F::PercentileCont | F::ApproxPercentile), _) => {
                    let last = set.members.saturating_sub(1);
                    let place = share * last as f64;
                    let at = (place.floor() as usize).min(last);
                    (picked[rows + row], weights[row]) = (set.nth((at + 1).min(last)), place - at as f64);
                    set.nth(at)
                }
                _ => set.nth(0),
            };
            picked[row] = selected;
        }
        let W::Aggregate(function @ (F::Median | F::PercentileCont | F::ApproxPercentile)) = self.call.function else {
            return as_type(self.values.gather(&picked[..rows], from)?, ty);
        };
        let values = self.values.gather(&picked, from)?;
        if from == DataType::Float64 {
            return between_floats(ty, neighbours::<f64>(values.as_primitive::<Float64Type>().values(), &picked, &weights));
        }
        let ints = Ints::<i128>::of(&Evaluated::Array(values))?;
        between_exact(function, from, ty, neighbours(ints.slice().unwrap_or_default(), &picked, &weights))
    }

    /// A row is in the frame if an odd number of edges follow it, so each edge toggles the rows that it passes.
    fn move_to(&mut self, parts: [Range<usize>; 3], ctx: &QueryContext) -> Result<()> {
        for ([start, end], part) in self.edges.iter_mut().zip(parts) {
            if start.row == end.row {
                (start.row, end.row) = (part.start, part.start);
            }
            let part = if part.is_empty() { end.row..end.row } else { part };
            start.move_to(part.start, &self.ranks, &mut self.set, ctx)?;
            end.move_to(part.end, &self.ranks, &mut self.set, ctx)?;
        }
        Ok(())
    }
}

fn neighbours<T: Copy>(values: &[T], picked: &[Option<usize>], weights: &[f64]) -> Vec<Neighbours<T>> {
    let rows = weights.len();
    (0..rows).map(|row| picked[row].map(|_| (values[row], values[rows + row], weights[row]))).collect()
}

fn key_type(call: &Call) -> Result<DataType> {
    let ty = call.key()?.1;
    Ok(if call.function == W::NthValue || matches!(ty, DataType::Float32 | DataType::Float64) { DataType::Int64 } else { ty })
}

/// For each row of a chunk its sort key, its position, whether the call takes it, and its value.
fn sort_input(call: &Call, chunk: &Batch, first: usize) -> Result<Batch> {
    let positions = boxed(Int64Array::from_iter_values(first as i64..(first + chunk.rows) as i64));
    let values = canonical(&chunk.columns[call.args[0]], call.arg_type()?)?;
    let (keys, taken) = if call.function == W::NthValue {
        (positions.clone(), values.logical_nulls().filter(|_| call.ignore_nulls))
    } else {
        let (at, ty) = call.key()?;
        let mut keys = stoa_functions::by_length(canonical(&chunk.columns[at], ty)?);
        if matches!(ty, DataType::Float32 | DataType::Float64) {
            // As in memory: the zeros are peers where a row is picked, and otherwise -0.0 comes first.
            let picks = matches!(call.function, W::Aggregate(F::Mode | F::PercentileDisc));
            let key = if picks { comparison_key } else { sort_key };
            keys = boxed(as_type(keys, DataType::Float64)?.as_primitive::<Float64Type>().unary::<_, Int64Type>(key));
        }
        (keys, aggregates::taken_rows(call, chunk)?)
    };
    let taken = BooleanArray::new(taken.unwrap_or_else(|| NullBuffer::new_valid(chunk.rows)).into_inner(), None);
    Ok(Batch { columns: vec![keys, positions, boxed(taken), values], rows: chunk.rows })
}

/// A window without calls over columns of these types.
fn of_types(types: &[DataType]) -> Compiled {
    let column = |(id, ty): (u32, &DataType)| {
        LayoutColumn::new(Field { id: ColumnId(id), name: String::new(), ty: *ty, nullable: true }, Bounds::default())
    };
    Compiled {
        layout: Layout { columns: (0u32..).zip(types).map(column).collect() },
        payload: types.len(),
        partition_by: vec![],
        order_by: vec![],
        calls: vec![],
        first: None,
        frames: vec![],
        output: Layout::default(),
    }
}

/// The runs of two or more equal keys in sorted batches.
#[derive(Default)]
struct Runs {
    ranks: Vec<Range<u32>>,
    last_key: Option<ArrayRef>,
}

impl Runs {
    fn push(&mut self, keys: &ArrayRef, first: usize) -> Result<()> {
        let Some(last) = keys.len().checked_sub(1) else { return Ok(()) };
        let continues = match self.last_key.replace(keys.slice(last, 1)) {
            Some(previous) => make_comparator(previous.as_ref(), keys.as_ref(), SortOptions::default())?(0, 0).is_eq(),
            None => false,
        };
        let compare = make_comparator(keys.as_ref(), keys.as_ref(), SortOptions::default())?;
        for row in (0..keys.len()).filter(|row| if *row == 0 { continues } else { compare(*row - 1, *row).is_eq() }) {
            let rank = number(first + row);
            match self.ranks.last_mut() {
                Some(run) if run.end == rank => run.end += 1,
                _ => self.ranks.push(rank - 1..rank + 1),
            }
        }
        Ok(())
    }
}

/// Rows on disk that are read by position.
#[derive(Default)]
struct Blocks {
    /// Each with its first row.
    blocks: Vec<(usize, Held)>,
    rows: usize,
}

impl Blocks {
    fn push(&mut self, batch: &Batch, ctx: &QueryContext) -> Result<()> {
        ctx.cancel.check()?;
        for start in (0..batch.rows).step_by(BLOCK_ROWS) {
            let block = batch.slice(start, BLOCK_ROWS.min(batch.rows - start));
            self.blocks.push((self.rows + start, Held::store(&ctx.file()?, &block)?));
        }
        self.rows += batch.rows;
        Ok(())
    }

    /// The first row and the first column of the block that contains a row.
    fn load(&self, row: usize) -> Result<(usize, ArrayRef)> {
        let (first, block) = &self.blocks[self.blocks.partition_point(|(first, _)| *first <= row) - 1];
        Ok((*first, block.load()?.columns.swap_remove(0)))
    }

    /// The first column at some rows. No block is read twice.
    fn gather(&self, rows: &[Option<usize>], ty: DataType) -> Result<ArrayRef> {
        let mut unique: Vec<usize> = rows.iter().flatten().copied().collect();
        if unique.is_empty() {
            return Ok(new_null_array(&ty.to_arrow(), rows.len()));
        }
        unique.sort_unstable();
        unique.dedup();
        let (mut left, mut found) = (&unique[..], vec![]);
        while let Some(row) = left.first() {
            let (first, values) = self.load(*row)?;
            let (own, rest) = left.split_at(left.partition_point(|row| *row < first + values.len()));
            let indices = UInt32Array::from_iter_values(own.iter().map(|row| number(row - first)));
            found.push(compact(&canonical(&gather(&values, &indices)?, ty)?)?);
            left = rest;
        }
        let indices: UInt32Array = rows.iter().map(|row| row.map(|row| number(unique.partition_point(|at| *at < row)))).collect();
        gather(&concat_arrays(&found, ty)?, &indices)
    }
}

/// A bound of the frame, with the block of ranks that it read last.
#[derive(Default)]
struct Edge {
    row: usize,
    first: usize,
    ranks: Vec<Option<u32>>,
}

impl Edge {
    fn move_to(&mut self, target: usize, ranks: &Blocks, set: &mut RankSet, ctx: &QueryContext) -> Result<()> {
        for row in self.row.min(target)..self.row.max(target) {
            if !(self.first..self.first + self.ranks.len()).contains(&row) {
                ctx.cancel.check()?;
                let (first, block) = ranks.load(row)?;
                let block = canonical(&block, DataType::Int64)?;
                self.ranks = block.as_primitive::<Int64Type>().iter().map(|rank| rank.map(|rank| rank as u32)).collect();
                self.first = first;
            }
            if let Some(rank) = self.ranks[row - self.first] {
                set.toggle(rank);
            }
        }
        self.row = target;
        Ok(())
    }
}
