//! Aggregates without a smaller state, such as `string_agg`, over a spilled partition.
//!
//! The summary of a chunk is the arguments of the rows that the call takes. With DISTINCT, it has the first occurrence of each value.

use std::ops::Range;

use arrow::array::{ArrayRef, BooleanArray, UInt32Array};
use arrow::buffer::NullBuffer;
use stoa_plan::DataType;

use super::aggregates::taken_rows;
use super::arrange::Arranged;
use super::bags::Distinct;
use super::frames::Frames;
use super::{Call, Sorted, column as boxed, number};
use crate::batch::canonical;
use crate::batch::columns::{concat_typed, distinct_bytes, gather_batch};
use crate::context::piece::compact;
use crate::{Batch, QueryContext, Reservation, Result};

/// The working memory per row: its frame, its count and its result.
const ROW_BYTES: usize = 32;

pub(super) struct Arguments {
    call: Call,
    chunks: Vec<Batch>,
    memory: Reservation,
    /// An upper estimate of the size of one result.
    pub result_bytes: usize,
}

impl Arguments {
    pub fn new(call: &Call, ctx: &QueryContext) -> Arguments {
        Arguments { call: call.clone(), chunks: vec![], memory: ctx.memory.reserve("a window"), result_bytes: 0 }
    }

    /// The arguments followed by a filter, and the rows that pass it.
    fn project(&self, rows: &Batch) -> Result<(Batch, NullBuffer)> {
        let taken = taken_rows(&self.call, rows)?.unwrap_or_else(|| NullBuffer::new_valid(rows.rows));
        let typed = self.call.args.iter().zip(&self.call.arg_types);
        let mut columns = typed.map(|(at, (ty, _))| canonical(&rows.columns[*at], *ty)).collect::<Result<Vec<_>>>()?;
        columns.push(boxed(BooleanArray::new(taken.inner().clone(), None)));
        Ok((Batch { columns, rows: rows.rows }, taken))
    }

    pub fn push(&mut self, chunk: &Sorted<'_>) -> Result<()> {
        let (all, taken) = self.project(&chunk.rows)?;
        let mut rows: Vec<u32> = taken.valid_indices().map(number).collect();
        if self.call.distinct {
            let (ids, mut seen) = (Distinct::new(&self.call, chunk)?.ids, hashbrown::HashSet::new());
            rows.retain(|row| seen.insert(ids[*row as usize]));
        }
        let mut kept = gather_batch(&all, &UInt32Array::from(rows))?;
        kept.columns = kept.columns.iter().map(compact).collect::<Result<_>>()?;
        self.memory.grow(distinct_bytes(&kept))?;
        self.result_bytes += distinct_bytes(&kept) + kept.rows * self.call.element_overhead();
        self.chunks.push(kept);
        Ok(())
    }

    /// As [`Summaries::column`](super::summaries::Summaries::column).
    pub fn column(
        &self,
        loaded: &Sorted<'_>,
        frames: &Frames,
        wanted: &Range<usize>,
        outside: &[Range<usize>; 2],
    ) -> Result<ArrayRef> {
        let [earlier, later] = outside.clone().map(|chunks| &self.chunks[chunks]);
        let [before, after] = [earlier, later].map(|chunks| chunks.iter().map(|chunk| chunk.rows).sum::<usize>());
        let own = self.project(&loaded.rows)?.0;
        let batches: Vec<Batch> = earlier.iter().chain([&own]).chain(later).filter(|batch| batch.rows > 0).cloned().collect();
        let mut memory = loaded.ctx.memory.reserve("a window");
        memory.grow(batches.iter().map(|batch| distinct_bytes(batch) + batch.rows * ROW_BYTES).sum())?;
        let types: Vec<DataType> = self.call.arg_types.iter().map(|(ty, _)| *ty).chain([DataType::Bool]).collect();
        let rows = concat_typed(&batches, &types)?;
        let (end, args) = (number(rows.rows), self.call.args.len());
        let all = Sorted { rows, places: Arranged { partitions: vec![0, end], peers: vec![0, end] }, ctx: loaded.ctx };
        let call = Call { args: (0..args).collect(), filter: Some(args), ..self.call.clone() };
        Ok(call.column(&all, Some(&frames.widened(before, after, wanted)))?.slice(before, loaded.rows.rows))
    }
}
