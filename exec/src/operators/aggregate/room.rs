//! Makes room in memory: what a state cannot hold waits on disk, in the parts that the workers share.

use std::sync::Arc;

use arrow::array::{Array, AsArray};
use stoa_plan::DataType;

use super::slot::Slot;
use super::state::AggregateState;
use super::values::Cursor;
use crate::operators::radix::Share;
use crate::{Batch, Error, Result};

/// Tests that have all on disk divide parts of more groups or rows than this.
pub(crate) const FEW: usize = 4;

impl AggregateState {
    /// Reserves the memory that the state takes now. If it is refused, groups that take no more rows go to disk, then rows that wait, then
    /// all groups. The first of these also make room as soon as rows of their parts are on disk.
    ///
    /// # Errors
    /// If there is no disk, or the state of a single group is too large.
    pub(crate) fn reserve_or_spill(&mut self) -> Result<()> {
        if !self.any(|state| state.is_idle() && state.parts_have_spilled()) && self.fits()? {
            return Ok(());
        }
        self.split_all_sets()?;
        self.store_groups(AggregateState::is_idle)?;
        if self.fits()? {
            return Ok(());
        }
        self.store_rows()?;
        if self.fits()? {
            return Ok(());
        }
        self.store_groups(|_| true)?;
        let (held, overflow) = (self.memory(), self.overflow.as_mut());
        overflow
            .map_or(Ok(()), |overflow| if overflow.parts().ctx.is_little(held) { Ok(()) } else { overflow.memory.resize(held) })
    }

    /// Whether something of this aggregation is on disk.
    pub(super) fn has_spilled(&self) -> bool {
        self.any(AggregateState::parts_have_spilled)
    }

    /// Writes the rest of what is partly on disk, if memory is short: a part whose groups find no room is read again for each of its shares.
    pub(super) fn make_room_for_parts(&mut self) -> Result<()> {
        let Some(ctx) = self.overflow.as_ref().map(|overflow| overflow.parts().ctx.clone()) else { return Ok(()) };
        if ctx.memory.used() < ctx.memory.allowance() / 4 {
            return Ok(());
        }
        self.split_all_sets()?;
        self.store_rows()?;
        self.store_groups(AggregateState::parts_have_spilled)?;
        self.fits().map(drop)
    }

    /// Whether it holds for this state, one of its lists, or the states of its other sets.
    fn any(&self, holds: fn(&AggregateState) -> bool) -> bool {
        holds(self) || self.lists.iter().chain(self.rest.as_deref()).any(|state| state.any(holds))
    }

    fn parts_have_spilled(&self) -> bool {
        self.overflow.as_ref().is_some_and(|overflow| overflow.parts().has_spilled())
    }

    /// Whether it has groups, while its rows go to the parts.
    fn is_idle(&self) -> bool {
        self.overflow.as_ref().is_some_and(|overflow| overflow.is_on() && overflow.is_able()) && self.groups.len() > 0
    }

    fn fits(&mut self) -> Result<bool> {
        let held = self.memory();
        let Some(overflow) = &mut self.overflow else { return Ok(true) };
        if held == overflow.memory.bytes() {
            return Ok(true);
        }
        let ctx = overflow.parts().ctx.clone();
        Ok(ctx.is_little(held) || ctx.hold(&mut overflow.memory, held)?)
    }

    fn store_rows(&mut self) -> Result<()> {
        self.lists.iter_mut().try_for_each(AggregateState::store_rows)?;
        self.rest.iter_mut().try_for_each(|rest| rest.store_rows())?;
        let types = &self.plan.input_types;
        self.overflow.iter_mut().filter(|overflow| overflow.is_able()).try_for_each(|overflow| {
            overflow.flush(types)?;
            overflow.parts().store_rows(types)
        })
    }

    /// Writes the groups of the states that are `chosen` and their slots as columns: the keys, then numbers or a `LargeBinary` a slot.
    fn store_groups(&mut self, chosen: fn(&AggregateState) -> bool) -> Result<()> {
        self.lists.iter_mut().chain(self.rest.as_deref_mut()).try_for_each(|state| state.store_groups(chosen))?;
        let rows = if chosen(self) { self.groups.len() } else { 0 };
        let Some(overflow) = self.overflow.as_ref().filter(|overflow| overflow.is_able() && rows > 0) else { return Ok(()) };
        let mut columns = self.groups.keys()?;
        let hashes = self.plan.format.hashes(&self.plan.format.encode(&columns, rows)?, rows)?;
        for slot in &self.slots {
            columns.push(match slot.numbers(rows) {
                Some(numbers) => numbers,
                None => Arc::new(slot.write(rows)?.large_column()),
            });
        }
        overflow.parts().store_groups(columns, &hashes)?;
        let kept = self.slots.iter().map(Slot::kept_rows).fold(rows, usize::max);
        let fresh = AggregateState::new(&self.plan, &self.plan.choice)?;
        (self.groups, self.slots) = (fresh.groups, fresh.slots);
        self.overflow.iter_mut().for_each(|overflow| overflow.leave(kept));
        Ok(())
    }

    /// Adds groups that were written to disk.
    pub(super) fn take_stored(&mut self, batch: &Batch) -> Result<()> {
        let plan = self.plan.clone();
        let damaged = || Error::Internal("spilled groups belong to another aggregation".into());
        let (keys, slots) = batch.columns.split_at_checked(plan.keys.len()).ok_or_else(damaged)?;
        (self.used, self.has_all_sets) = (true, true);
        self.groups.assign(keys, batch.rows, &mut self.ids)?;
        let (count, pairs) = (self.groups.len(), (0..).zip(self.ids.iter().copied()).collect::<Vec<(u32, u32)>>());
        for ((slot, of), column) in self.slots.iter_mut().zip(&plan.calls.slots).zip(slots) {
            slot.resize(count);
            if let Some(stored) = slot.with_numbers(column) {
                slot.merge(&stored, &pairs)?;
                continue;
            }
            let states = column.as_binary_opt::<i64>().filter(|states| states.null_count() == 0).ok_or_else(damaged)?;
            let ty = of.arg_types.first().map_or(DataType::Null, |(ty, _)| *ty);
            for (row, id) in self.ids.iter().enumerate() {
                slot.read(*id as usize, ty, &mut Cursor::new(states.value(row)))?;
            }
            slot.flush()?;
        }
        Ok(())
    }

    /// Whether a share of a part still fits memory; the smallest ones must.
    pub(super) fn has_room(&mut self, share: Share) -> Result<bool> {
        let held = self.memory();
        let Some(overflow) = &mut self.overflow else { return Ok(true) };
        let ctx = overflow.parts().ctx.clone();
        if ctx.settings.spill && share.bits < 2 && self.groups.len() > FEW {
            return Ok(false);
        }
        if ctx.is_little(held) || ctx.settings.spill || ctx.hold(&mut overflow.memory, held)? {
            return Ok(true);
        }
        if share.is_divisible() { Ok(false) } else { overflow.memory.resize(held).map(|()| true) }
    }
}
