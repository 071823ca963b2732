//! Direct aggregation: with one dense integer key, accumulators are indexed by the key itself.
//!
//! There is no lookup of group numbers and no list of keys, so a row costs one cache miss less. The tables of all workers are combined
//! slice by slice when the groups are read. A worker buffers its first rows: if no more come, they do not pay for a table.

use std::sync::{Arc, OnceLock};

use arrow::array::ArrayRef;
use arrow::buffer::NullBuffer;
use rayon::prelude::*;
use stoa_functions::masks::{nulls_of, passing, rows_of};
use stoa_kernels::{elementwise, prefetch};

use super::calls::SlotPlan;
use super::fields::{BitField, pack, unpack};
use super::folds::Counts;
use super::groups::Groups;
use super::inputs::Inputs;
use super::runs::{Runs, is_sorted};
use super::slot::{Ids, Slot, SlotKind};
use super::{AggregateState, GroupedAggregation};
use crate::batch::selected::Kept;
use crate::expression::bounds;
use crate::operators::sink::{AggregateSink, Sink};
use crate::{Batch, Error, QueryContext, Reservation, Result};

/// The possible keys. Fused aggregation takes fewer, and radix partitioning is better for more.
const KEYS: std::ops::RangeInclusive<usize> = (1 << 15) + 2..=1 << 22;
/// The estimated rows that each worker needs for each possible key.
const ROWS_PER_KEY: usize = 2;
/// The possible keys that each buffered row pays for.
const KEYS_PER_ROW: usize = 16;
/// Tables cannot spill, so they get at most one in this many bytes of the query's memory.
const MEMORY_SHARE: usize = 8;
/// Keys that are combined together.
const SLICE: usize = 8 * 1024;
/// A key's position in a table: 0 for NULL, or else its distance from the least key plus one.
const POSITION: BitField = BitField { shift: 0, bits: 32 };

/// What the tables of an aggregation have in common.
struct Shape {
    plan: Arc<GroupedAggregation>,
    least: i64,
    keys: usize,
}

/// The accumulators of all possible keys.
struct Table {
    rows: Vec<u32>,
    /// Their sum, which rules out an overflow.
    total: usize,
    /// A slot that [`counts_rows`] counts the NULLs instead, and is empty until there is one.
    slots: Vec<Slot>,
}

fn counts_rows(slot: &SlotPlan) -> bool {
    slot.kind == SlotKind::Count && slot.filter.is_none()
}

impl Shape {
    fn key<'a>(&self, inputs: &'a Inputs) -> &'a ArrayRef {
        &inputs.computed[self.plan.calls.keys[0]]
    }

    fn positions(&self, key: &ArrayRef) -> Result<Vec<u64>> {
        let mut positions = vec![];
        pack(key, self.least, POSITION, &mut positions)?;
        Ok(positions)
    }

    /// Whether the largest batch has ascending runs. Ordered aggregation then stores each group once, not once per worker.
    fn is_ordered(&self, batches: &[Inputs]) -> Result<bool> {
        let Some(key) = batches.iter().map(|inputs| self.key(inputs)).max_by_key(|key| key.len()) else { return Ok(false) };
        Ok(Runs::of(std::slice::from_ref(key), key.len()).is_some() && is_sorted(&self.positions(key)?))
    }

    /// Adds rows to the last table, or to a new one.
    fn add(&self, tables: &mut Vec<Table>, inputs: &Inputs) -> Result<()> {
        let (positions, plans) = (self.positions(self.key(inputs))?, &self.plan.calls.slots);
        let ids = elementwise::map(&positions, |position| position as u32);
        let mut table = match tables.pop_if(|table| u32::try_from(table.total + ids.len()).is_ok()) {
            Some(table) => table,
            None => {
                let slots = plans.iter().map(|of| Slot::new(&of.kind, &of.arg_types)).collect::<Result<_>>()?;
                Table { rows: vec![0; self.keys], total: 0, slots }
            }
        };
        table.total += ids.len();
        count(&ids, &mut table.rows).ok_or_else(|| Error::Internal("a group key is outside its bounds".into()))?;
        for (slot, of) in table.slots.iter_mut().zip(plans) {
            let args: Vec<ArrayRef> = of.args.iter().map(|arg| inputs.computed[*arg].clone()).collect();
            if !counts_rows(of) {
                let kept = of.filter.map(|filter| Kept::new(&inputs.masks[filter]).values(&ids));
                slot.resize(self.keys);
                slot.update(&Ids::Many(kept.as_ref().unwrap_or(&ids)), &args)?;
            } else if let (Slot::Count(counts), Some(nulls)) = (slot, nulls_of(&args).filter(|nulls| nulls.null_count() > 0)) {
                counts.0.resize(self.keys, 0);
                counts.add(&Ids::Many(&ids), Some(&NullBuffer::new(!nulls.inner())));
            }
        }
        tables.push(table);
        Ok(())
    }
}

#[inline(never)]
fn count(ids: &[u32], rows: &mut [u32]) -> Option<()> {
    const AHEAD: usize = 32;
    for (row, id) in ids.iter().enumerate() {
        if let Some(ahead) = ids.get(row + AHEAD) {
            prefetch::address(rows.as_ptr().wrapping_add(*ahead as usize));
        }
        *rows.get_mut(*id as usize)? += 1;
    }
    Some(())
}

/// Feeds direct tables, or general states if memory is short or the rows are few or ordered.
pub(crate) struct DirectSink<'a> {
    shape: Shape,
    general: &'a AggregateSink<'a>,
    ctx: &'a QueryContext,
    /// The first worker that needs a table reserves these bytes for all, so that all take the same path.
    bytes: usize,
    memory: OnceLock<Option<Reservation>>,
}

/// The state of one worker.
pub(crate) struct DirectState {
    seen: usize,
    buffered: Vec<Inputs>,
    tables: Vec<Table>,
    general: AggregateState,
}

impl<'a> DirectSink<'a> {
    /// Declines unless all slots are numbers, and the estimated `rows` and `groups` are many for the range of the key.
    pub fn new(general: &'a AggregateSink<'a>, rows: usize, groups: usize, ctx: &'a QueryContext) -> Option<DirectSink<'a>> {
        let (plan, threads) = (&general.aggregation, rayon::current_num_threads());
        let [(ty, known)] = plan.keys[..] else { return None };
        let (least, most) = bounds::effective(known, ty).filter(|range| bounds::fits_i64(*range))?;
        let keys = usize::try_from(most - least + 2).ok().filter(|keys| KEYS.contains(keys))?;
        let slot_bytes = |of: &SlotPlan| match (&of.kind, Slot::new(&of.kind, &of.arg_types).ok()?) {
            (SlotKind::Count, _) if counts_rows(of) && of.args.is_empty() => Some(0),
            (_, Slot::Ints(fold)) if fold.may_widen(rows) => Some(size_of::<i128>()),
            (_, Slot::Count(_) | Slot::Ints(_) | Slot::Floats(_)) => Some(size_of::<i64>()),
            _ => None,
        };
        let bytes = threads * keys * (size_of::<u32>() + plan.calls.slots.iter().map(slot_bytes).sum::<Option<usize>>()?);
        let is_plain = plan.sets.is_empty() && plan.lists.is_empty() && !plan.calls.slots.is_empty();
        let has_small_rows = plan.calls.types().all(|ty| bounds::of_type(ty).is_some() || ty.to_arrow().is_primitive());
        let pays = groups >= keys / 2 && rows / threads >= ROWS_PER_KEY * keys && bytes <= ctx.memory.allowance() / MEMORY_SHARE;
        let shape = Shape { plan: plan.clone(), least: least as i64, keys };
        (is_plain && has_small_rows && pays).then(|| DirectSink { shape, general, ctx, bytes, memory: OnceLock::new() })
    }

    fn add_general(&self, local: &mut DirectState) -> Result<()> {
        for inputs in local.buffered.drain(..) {
            let key = self.shape.key(&inputs);
            local.general.add(std::slice::from_ref(key), key.len(), &inputs)?;
            local.general.reserve_or_spill()?;
        }
        Ok(())
    }

    /// The tables of all workers. If there are none, their rows are in the states of the general sink.
    pub fn finish(mut self, mut locals: Vec<DirectState>) -> Result<Option<DirectGroups>> {
        let Some(memory) = self.memory.take().flatten() else {
            locals.par_iter_mut().try_for_each(|local| self.add_general(local))?;
            self.general.left.lock().extend(locals.into_iter().map(|local| local.general));
            return Ok(None);
        };
        let mut tables = locals.iter_mut().flat_map(|local| std::mem::take(&mut local.tables)).collect();
        locals.iter().flat_map(|local| &local.buffered).try_for_each(|inputs| self.shape.add(&mut tables, inputs))?;
        let mut groups = DirectGroups { shape: self.shape, tables, memory };
        // Counts without NULLs, and workers without rows, have not used their share. Sums that widened may have used more.
        let held = groups.memory();
        self.ctx.hold(&mut groups.memory, held)?;
        Ok(Some(groups))
    }
}

impl Sink for DirectSink<'_> {
    type Local = DirectState;
    const KEEPS_ORDER: bool = false;
    const KEEPS_ROWS: bool = false;

    fn local(&self) -> Result<DirectState> {
        Ok(DirectState { seen: 0, buffered: vec![], tables: vec![], general: self.general.local()? })
    }

    fn consume(&self, local: &mut DirectState, batch: Batch, _order: usize) -> Result<bool> {
        local.buffered.push(Inputs::of(&self.shape.plan, &batch)?);
        local.seen += batch.rows;
        if local.seen < self.shape.keys / KEYS_PER_ROW {
            return Ok(true);
        }
        if self.memory.get().is_none() {
            let mut memory = self.ctx.memory.reserve("an aggregation");
            let is_direct =
                !self.shape.is_ordered(&local.buffered)? && matches!(self.ctx.hold(&mut memory, self.bytes), Ok(true));
            self.memory.get_or_init(|| is_direct.then_some(memory));
        }
        match self.memory.get() {
            Some(Some(_)) => local.buffered.drain(..).try_for_each(|inputs| self.shape.add(&mut local.tables, &inputs))?,
            _ => self.add_general(local)?,
        }
        Ok(true)
    }
}

/// The tables of all workers.
pub(crate) struct DirectGroups {
    shape: Shape,
    tables: Vec<Table>,
    memory: Reservation,
}

impl DirectGroups {
    /// The number of possible keys.
    pub fn keys(&self) -> usize {
        self.shape.keys
    }

    /// The groups of each worker, added up.
    pub fn partial_groups(&self) -> u64 {
        self.tables.iter().map(|table| u64::from(elementwise::fold(&table.rows, 0, |all, rows| all + rows.min(1)))).sum()
    }

    /// Bytes held.
    pub fn memory(&self) -> usize {
        self.tables.iter().map(|table| size_of_val(&table.rows[..]) + table.slots.iter().map(Slot::memory).sum::<usize>()).sum()
    }

    /// Number of slices.
    pub fn slices(&self) -> usize {
        self.shape.keys.div_ceil(SLICE)
    }

    /// The groups of a slice of the keys.
    pub fn slice(&self, at: usize) -> Result<AggregateState> {
        let (Shape { plan, least, keys }, first) = (&self.shape, at * SLICE);
        let (mut rows, end) = (vec![0i64; SLICE.min(keys - first)], (first + SLICE).min(*keys));
        for table in &self.tables {
            elementwise::update_by(&mut rows, &table.rows[first..end], |all, own| all + i64::from(own));
        }
        let found = rows_of(&passing(&rows, |rows| rows > 0));
        let key = unpack(&elementwise::map(&found, move |at| first as u64 + u64::from(at)), *least, POSITION, plan.keys[0].0)?;
        let groups = Groups::listed(&plan.keys, &plan.choice, Batch { columns: vec![key], rows: found.len() });
        let mut state = AggregateState::of(plan, &plan.choice, groups)?;
        state.used = true;
        let pairs: Vec<(u32, u32)> = found.iter().enumerate().map(|(group, at)| (first as u32 + at, group as u32)).collect();
        for (index, (slot, of)) in state.slots.iter_mut().zip(&plan.calls.slots).enumerate() {
            slot.resize(found.len());
            let mut filled = self.tables.iter().map(|table| &table.slots[index]).filter(|own| own.memory() > 0);
            filled.try_for_each(|own| slot.merge(own, &pairs))?;
            if let (Slot::Count(Counts(counts)), true) = (slot, counts_rows(of)) {
                counts.iter_mut().zip(&found).for_each(|(count, at)| *count = rows[*at as usize] - *count);
            }
        }
        Ok(state)
    }
}
