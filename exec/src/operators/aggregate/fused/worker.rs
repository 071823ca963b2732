//! One worker's fused aggregation: which rows it takes, and when it compiles and flushes.

use stoa_columnstore::BLOCK_ROWS;
use stoa_functions::budget::Mark;
use stoa_kernels::mask;

use super::super::AggregateState;
use super::inputs::{Operand, Shape};
use super::program::{MOST_ROWS, Program};
use super::reader::{MorselReader, PACKED_WASTE, SegmentFilters};
use super::terms::{FusedPlan, Role, Term};
use crate::context::fast_paths::FastPath;
use crate::operators::scan::EncodedMorsel;
use crate::{Batch, QueryContext, Reservation, Result};

/// The most combinations of key values, and the most bytes of a program: about the second-level cache.
const MOST_GROUPS: usize = 1 << 15;
const MOST_BYTES: usize = 2 << 20;
/// A compilation must be paid for by this many rows per combination, because a flush visits each.
const ROWS_A_GROUP: usize = 4;
/// Flushing a group that has rows costs about as much as fusing saves on this many rows.
const ROWS_A_FLUSHED_GROUP: usize = 16;
/// A segment with fewer vectors does not pay for a compilation and a flush of its groups.
const LEAST_SEGMENT_VECTORS: usize = 4;
/// Rows of a morsel that are decoded together.
const CHUNK_ROWS: usize = 4 * BLOCK_ROWS;

/// Takes rows from either morsels or batches, whose shapes differ.
pub(super) struct Worker {
    program: Option<Program>,
    memory: Reservation,
    /// Rows that were expected or offered, and the cost of compilations and their last flushes, in rows.
    offered: usize,
    spent: usize,
    /// Exponential backoff: the rows still to decline, and their number after the last failure.
    paused: usize,
    backoff: usize,
    /// Whether it has taken rows.
    pub is_used: bool,
}

/// What a worker computes, and where its totals go.
pub(super) struct Target<'a> {
    pub plan: &'a FusedPlan,
    pub ctx: &'a QueryContext,
    pub state: &'a mut AggregateState,
}

impl Worker {
    pub fn new(ctx: &QueryContext, expected_rows: usize) -> Worker {
        Worker {
            program: None,
            memory: ctx.memory.reserve("an aggregation"),
            offered: expected_rows,
            spent: 0,
            paused: 0,
            backoff: 0,
            is_used: false,
        }
    }

    /// The combinations of key values in its program.
    pub fn groups(&self) -> usize {
        self.program.as_ref().map_or(0, |program| program.groups)
    }

    /// Adds a batch, or declines.
    pub fn add_batch(&mut self, target: &mut Target<'_>, batch: &Batch) -> Result<bool> {
        let plan = target.plan;
        // Without keys, filters or arithmetic, the slots make one pass over each array.
        let saves_passes = plan.keys > 0
            || plan.terms.iter().any(|term| !matches!(term, Term::Input(at) if plan.inputs[*at].role != Role::Condition));
        if !saves_passes || !(1..=MOST_ROWS).contains(&batch.rows) || !self.offer(batch.rows, target.ctx) {
            return Ok(false);
        }
        let _mark = Mark::here();
        let mut all = vec![u64::MAX; mask::words(batch.rows)];
        mask::clear_tail(&mut all, batch.rows);
        let operands = operands(plan, |at| Operand::evaluated(&plan.inputs[at], batch));
        self.add(target, operands, 0, &all)
    }

    /// Adds the dense parts of a morsel and clears their bits. Returns the number of rows.
    pub fn add_morsel(
        &mut self,
        target: &mut Target<'_>,
        morsel: &mut EncodedMorsel<'_>,
        filters: &mut SegmentFilters,
    ) -> Result<usize> {
        let (plan, selected) = (target.plan, mask::popcount(morsel.mask));
        // Codes differ between segments, so each may need its own program. Batches have the same shapes throughout a table.
        if plan.keys > 0 && morsel.segment_rows() / LEAST_SEGMENT_VECTORS < target.ctx.settings.vector_size {
            return Ok(0);
        }
        if !morsel.mask.chunks(CHUNK_ROWS / 64).any(|chunk| mask::popcount(chunk) * PACKED_WASTE >= chunk.len() * 64) {
            return Ok(0);
        }
        if !target.ctx.settings.uses(FastPath::EncodedAggregation) || !self.offer(selected, target.ctx) {
            return Ok(0);
        }
        let pinned = morsel.columns()?;
        let Some(reader) = MorselReader::new(plan, morsel, &pinned, filters) else { return Ok(0) };
        let mut taken = 0;
        for (start, chunk) in (0..morsel.rows).step_by(CHUNK_ROWS).zip(morsel.mask.chunks_mut(CHUNK_ROWS / 64)) {
            let (first, rows, selected) = (morsel.first_row + start, CHUNK_ROWS.min(morsel.rows - start), mask::popcount(chunk));
            if selected * reader.waste < rows {
                continue;
            }
            target.ctx.cancel.check()?;
            let _mark = Mark::here();
            let mut decoded = Batch { columns: vec![], rows };
            let operands = operands(plan, |at| reader.operand(at, first, chunk, &mut decoded));
            if !self.add(target, operands, first / BLOCK_ROWS, chunk)? {
                break;
            }
            chunk.fill(0);
            taken += selected;
        }
        Ok(taken)
    }

    /// Moves all totals into the general state, and frees the program. Returns its shapes.
    pub fn finish(&mut self, target: &mut Target<'_>) -> Result<Vec<Shape>> {
        let Some(mut program) = self.program.take() else { return Ok(vec![]) };
        // Released early, so that the general state has room for the totals.
        self.memory.resize(0)?;
        self.spent += program.flush(target.plan, target.state)? * ROWS_A_FLUSHED_GROUP;
        Ok(program.shapes)
    }

    /// Counts rows. Returns whether to attempt them.
    fn offer(&mut self, rows: usize, ctx: &QueryContext) -> bool {
        let is_paused = self.paused > 0;
        (self.offered, self.paused) = (self.offered + rows, self.paused.saturating_sub(rows));
        !is_paused && (self.program.is_some() || self.offered > self.spent + ctx.settings.vector_size)
    }

    fn add(
        &mut self,
        target: &mut Target<'_>,
        operands: Option<Vec<Operand<'_>>>,
        first_block: usize,
        mask: &[u64],
    ) -> Result<bool> {
        let selected = mask::popcount(mask);
        if let Some(operands) = operands
            && let Some(program) = self.program_for(target, &operands)?
        {
            if !program.has_room(selected) {
                program.flush(target.plan, target.state)?;
            }
            program.run(&operands, first_block, mask, selected);
            (self.is_used, self.backoff) = (true, self.backoff.saturating_sub(selected));
            return Ok(true);
        }
        (self.paused, self.backoff) = (self.backoff, 4 * self.backoff.max(selected));
        Ok(false)
    }

    fn program_for(&mut self, target: &mut Target<'_>, operands: &[Operand<'_>]) -> Result<Option<&mut Program>> {
        let admits = |program: &mut Program| program.shapes.iter_mut().zip(operands).all(|(shape, new)| shape.admits(&new.shape));
        if !self.program.as_mut().is_some_and(admits) {
            let mut shapes: Vec<Shape> = operands.iter().map(|operand| operand.shape.clone()).collect();
            shapes.iter_mut().zip(self.finish(target)?).for_each(|(shape, earlier)| shape.include(&earlier));
            let groups = shapes[..target.plan.keys].iter().map(Shape::cardinality).fold(1, usize::saturating_mul);
            if groups <= MOST_GROUPS && self.spent + groups * ROWS_A_GROUP <= self.offered {
                self.spent += groups * ROWS_A_GROUP + target.ctx.settings.vector_size;
                // Programs cannot spill, so those of all threads take a small share of the memory.
                let most = MOST_BYTES.min(target.ctx.memory.allowance() / 16 / rayon::current_num_threads());
                self.program =
                    Program::compile(target.plan, shapes, groups, |bytes| bytes <= most && self.memory.resize(bytes).is_ok());
            }
        }
        Ok(self.program.as_mut())
    }
}

/// All operands. Gives up as soon as the keys have too many combinations.
fn operands<'a>(plan: &FusedPlan, mut operand: impl FnMut(usize) -> Option<Operand<'a>>) -> Option<Vec<Operand<'a>>> {
    let (mut all, mut groups) = (Vec::<Operand<'a>>::with_capacity(plan.inputs.len()), 1usize);
    for (at, input) in plan.inputs.iter().enumerate() {
        let evaluated = input.key.and_then(|key| all[key].source.clone());
        all.push(evaluated.map_or_else(|| operand(at), |array| Operand::of_array(input, array))?);
        if at < plan.keys {
            groups = groups.checked_mul(all[at].shape.cardinality()).filter(|groups| *groups <= MOST_GROUPS)?;
        }
    }
    Some(all)
}
