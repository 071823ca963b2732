//! States of several workers become one: small ones one after the other, large ones in parts by the hash of their keys or by their
//! order.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use arrow::buffer::ScalarBuffer;
use parking_lot::Mutex;
use rayon::prelude::*;
use stoa_plan::{AggregateFunction, Phase};

use super::groups::Groups;
use super::keys::KeyRows;
use super::ordered::{self, Run};
use super::parts::{RadixPartition, RadixPartitions};
use super::slot::Slot;
use super::state::AggregateState;
use super::waiting::EncodedRows;
use super::{GroupedAggregation, MOST_DENSE_BITS};
use crate::batch::columns::gather_batch;
use crate::context::disk::Stored;
use crate::context::fast_paths::FastPath;
use crate::operators::radix::{PARTS, Share, part_of};
use crate::{Batch, Result};

/// Groups, or rows that calls keep, from which on states are merged in parallel.
const PARALLEL: usize = 100_000;
/// Groups of a slice: their keys fit the cache.
const SLICE: usize = 16 * 1024;

/// All groups of several states.
pub(crate) enum Merged {
    Whole(Box<AggregateState>),
    Parts(MergedParts),
}

/// Groups that are merged when they are asked for, part by part.
#[derive(Debug)]
pub(crate) struct MergedParts {
    plan: Arc<GroupedAggregation>,
    states: Vec<AggregateState>,
    cut: Cut,
    /// The groups of the part that was merged last: hashes give all about as many.
    expected: AtomicUsize,
}

/// How groups are cut into parts.
#[derive(Debug)]
enum Cut {
    /// By the hash of their keys: the groups of each state.
    Hashed(Vec<Split>),
    /// The same, and rows wait to be grouped with them.
    Waiting(Vec<Split>, Arc<RadixPartitions>),
    /// All states have their groups in order: the runs of each part.
    Ordered(Vec<Vec<Run>>),
    /// One state without slots has all groups.
    Sliced,
}

impl GroupedAggregation {
    /// Merges states.
    ///
    /// # Errors
    /// Overflow of a sum; if something does not fit memory.
    pub(crate) fn merge(self: &Arc<Self>, mut states: Vec<AggregateState>) -> Result<Merged> {
        let partial = self.phase == Phase::Partial;
        if states.iter().any(AggregateState::has_spilled) {
            states.par_iter_mut().try_for_each(AggregateState::make_room_for_parts)?;
        }
        let mut at = 0;
        while at < states.len() {
            let rest = states[at].rest.take();
            states.extend(rest.map(|rest| *rest));
            at += 1;
        }
        let by_set = states.into_par_iter().map(AggregateState::by_set).collect::<Result<Vec<_>>>()?;
        let mut states: Vec<AggregateState> = by_set.into_iter().flatten().collect();
        let plan = states.first().map_or_else(|| self.clone(), |state| state.plan.clone());
        let parts = states.iter().find_map(|state| state.overflow.as_ref()).map(|overflow| overflow.parts().clone());
        for at in (0..plan.lists.len()).rev().filter(|_| !self.serialize_states) {
            let lists = states.iter_mut().filter_map(|state| state.lists.pop()).collect();
            let fed = Mutex::new(states);
            let feed = |list: &AggregateState| {
                let state = fed.lock().pop();
                let mut state = state.unwrap_or_else(|| {
                    let mut new = parts.as_ref().map_or_else(|| plan.new_state(), |parts| plan.new_state().with_parts(parts));
                    // The other states have given their lists away. A list here could be written to disk while it is read.
                    new.lists.truncate(at);
                    new
                });
                state.take_list(at, list, partial)?;
                state.reserve_or_spill()?;
                fed.lock().push(state);
                Ok(())
            };
            match merged(&plan.lists[at].aggregation, lists)? {
                Merged::Whole(list) => feed(&list)?,
                Merged::Parts(parts) => (0..parts.count())
                    .into_par_iter()
                    .try_for_each(|part| parts.each(part, &mut |list| feed(&list).map(|()| true)).map(drop))?,
            }
            states = fed.into_inner();
        }
        merged(&plan, states)
    }

    /// What leaves the aggregation of a merged state.
    pub(crate) fn rows(&self, mut state: AggregateState) -> Result<Vec<Batch>> {
        if self.phase == Phase::Partial && !self.sets.is_empty() {
            // After a shuffle, no leaf could tell that the whole input was empty.
            state.fill_sets()?;
            state.grand_totals()?;
        }
        if self.phase == Phase::Partial { state.into_partial() } else { state.finish() }
    }
}

/// Merges states whose lists have fed them.
fn merged(plan: &Arc<GroupedAggregation>, mut states: Vec<AggregateState>) -> Result<Merged> {
    if let Some(waiting) = states.iter().find_map(AggregateState::parts) {
        let split = states.par_iter_mut().map(AggregateState::split_to_parts).collect::<Result<Vec<_>>>()?;
        return Ok(Merged::Parts(MergedParts::new(states, Cut::Waiting(split, waiting))));
    }
    let uses = |path| plan.choice.settings.uses(path);
    states.sort_by_key(|s| std::cmp::Reverse(s.groups()));
    let total: usize = states.iter().map(AggregateState::groups).sum();
    // Numbers are cheap to copy, and in parts their final values stay in the cache.
    let gains = states.len() > 1 || states.iter().flat_map(|state| &state.slots).all(|slot| slot.can_append(slot));
    if let Some(runs) = (total >= PARALLEL && gains && !plan.serialize_states).then(|| ordered::parts(&states)).flatten()
        && uses(FastPath::OrderedMerge)
    {
        states.par_iter_mut().try_for_each(|state| state.slots.iter_mut().try_for_each(Slot::prepare_parts))?;
        return Ok(Merged::Parts(MergedParts::new(states, Cut::Ordered(runs))));
    }
    // Other calls that keep rows share the work on one state between threads.
    let concatenates =
        plan.functions.iter().any(|call| matches!(call, AggregateFunction::StringAgg | AggregateFunction::ArrayAgg));
    let has_many_rows = concatenates && total >= PARTS && kept_rows(&states) >= PARALLEL;
    // The keys of the largest state stay in place. Partitioning would copy and hash all keys again.
    let adds_few_keys = states.iter().all(AggregateState::is_key_set)
        && states.iter().skip(1).map(AggregateState::groups).sum::<usize>() < PARALLEL;
    if total < PARALLEL && !has_many_rows || adds_few_keys || states.len() < 2 || plan.serialize_states {
        let mut states = states.into_iter();
        let mut all = states.next().unwrap_or_else(|| plan.new_state());
        for state in states {
            all.merge(state)?;
        }
        return Ok(whole(all));
    }
    if are_merged_in_place(&states) && uses(FastPath::ArrayMerge) {
        let all = states.into_par_iter().map(Ok).try_reduce_with(|mut all, state| all.merge(state).map(|()| all));
        return Ok(whole(all.transpose()?.unwrap_or_else(|| plan.new_state())));
    }
    let split = states.par_iter_mut().map(AggregateState::split_to_parts).collect::<Result<Vec<_>>>()?;
    Ok(Merged::Parts(MergedParts::new(states, Cut::Hashed(split))))
}

/// The state that has all groups. The keys of a large set are unpacked in slices, in parallel.
fn whole(state: AggregateState) -> Merged {
    if state.is_key_set() && state.groups() >= PARALLEL {
        return Merged::Parts(MergedParts::new(vec![state], Cut::Sliced));
    }
    Merged::Whole(Box::new(state))
}

fn kept_rows(states: &[AggregateState]) -> usize {
    states.iter().flat_map(|state| &state.slots).map(Slot::kept_rows).sum()
}

/// Whether states are bitmaps or numbers in direct arrays, which are merged without hashes, and there is memory for the result.
fn are_merged_in_place(states: &[AggregateState]) -> bool {
    let is_number = |slot: &Slot| matches!(slot, Slot::Count(_) | Slot::Present(_) | Slot::Ints(_) | Slot::Floats(_));
    let is_plain = |state: &AggregateState| {
        state.groups.has_bitmap() || state.groups.has_array_of(MOST_DENSE_BITS) && state.slots.iter().all(is_number)
    };
    let Some(overflow) = states[0].overflow.as_ref().filter(|_| states.iter().all(is_plain)) else { return false };
    let ctx = &overflow.parts().ctx;
    // The keys of a bitmap are merged and read in slices, so only the growth of its codes needs room.
    let bytes = states.iter().map(|state| state.memory() * if state.groups.has_bitmap() { 1 } else { 4 }).sum::<usize>();
    matches!(ctx.hold(&mut ctx.memory.reserve("an aggregation"), bytes), Ok(true))
}

/// The groups of a state by part.
#[derive(Debug)]
struct Split {
    /// The keys of all groups as they are in parts, and their hashes.
    keys: KeyRows,
    hashes: Vec<u64>,
    lists: Vec<Vec<u32>>,
}

impl AggregateState {
    /// Whether it has only packed keys, so that it can be read in slices.
    pub(super) fn is_key_set(&self) -> bool {
        self.slots.is_empty() && self.groups.is_packed()
    }

    /// The number of its slices.
    pub(super) fn slices(&self) -> usize {
        self.groups().div_ceil(SLICE)
    }

    /// Some of the groups of a state without slots, whose keys are packed.
    pub(super) fn slice(&self, at: usize) -> Result<AggregateState> {
        let groups = self.groups.slice(at * SLICE..self.groups().min((at + 1) * SLICE))?;
        let mut slice = AggregateState::of(&self.plan, &self.plan.choice, groups)?;
        (slice.used, slice.has_all_sets) = (true, true);
        Ok(slice)
    }

    /// The groups by the parts that workers share; rows that wait go there.
    fn split_to_parts(&mut self) -> Result<Split> {
        let plan = self.plan.clone();
        self.overflow.iter_mut().try_for_each(|overflow| overflow.flush(&plan.input_types))?;
        self.slots.iter_mut().try_for_each(Slot::prepare_parts)?;
        let (keys, hashes) = self.groups.encoded(&plan.format)?;
        let mut lists = vec![Vec::new(); PARTS];
        hashes.iter().enumerate().for_each(|(group, hash)| lists[part_of(*hash)].push(group as u32));
        Ok(Split { keys, hashes, lists })
    }

    /// Adds a share of the groups of one part of other states.
    fn take_groups(&mut self, states: &[AggregateState], split: &[Split], part: usize, share: Share) -> Result<()> {
        for (state, Split { keys, hashes, lists }) in states.iter().zip(split) {
            let mut list = lists[part].clone();
            list.retain(|group| share.has(hashes[*group as usize]));
            let hashes: Vec<u64> = list.iter().map(|group| hashes[*group as usize]).collect();
            (self.used, self.has_all_sets) = (true, true);
            self.groups.assign_encoded(&keys.gather(&list.clone().into())?, &hashes, &mut self.ids)?;
            self.merge_slots(state, Some(&list))?;
        }
        Ok(())
    }
}

impl MergedParts {
    fn new(states: Vec<AggregateState>, cut: Cut) -> MergedParts {
        MergedParts { plan: states[0].plan.clone(), states, cut, expected: 0.into() }
    }

    /// Number of parts.
    pub(crate) fn count(&self) -> usize {
        match &self.cut {
            Cut::Hashed(split) | Cut::Waiting(split, _) => split.first().map_or(0, |split| split.lists.len()),
            Cut::Ordered(runs) => runs.len(),
            Cut::Sliced => self.states[0].slices(),
        }
    }

    /// About how many groups there are, and rows that their values are made of.
    pub(crate) fn rows(&self) -> usize {
        let groups: usize = self.states.iter().map(AggregateState::groups).sum();
        if let Cut::Waiting(..) = self.cut { usize::MAX } else { groups + kept_rows(&self.states) }
    }

    /// Hands on the groups of a part, in several states if one does not fit memory; false if `take` wants no more.
    pub(crate) fn each(&self, part: usize, take: &mut dyn FnMut(AggregateState) -> Result<bool>) -> Result<bool> {
        let (split, parts) = match &self.cut {
            Cut::Ordered(runs) => return take(ordered::merge(&self.states, &runs[part])?),
            Cut::Sliced => return take(self.states[0].slice(part)?),
            Cut::Hashed(split) => {
                let merged = self.hashed(split, part)?;
                return if merged.groups() > 0 { take(merged) } else { Ok(true) };
            }
            Cut::Waiting(split, parts) => (split, parts),
        };
        let mut groups = 0;
        let mut work = |share, waiting: &RadixPartition| {
            let Some(state) = self.group((split, parts), part, waiting, share)? else { return Ok(None) };
            groups += state.groups();
            Ok(Some(state.groups() == 0 || take(state)?))
        };
        let rewrite = |share, waiting: &RadixPartition| self.rewritten(parts, waiting, share);
        let more = Share::default().each(&parts.take(part)?, &mut work, &rewrite)?;
        self.expected.store(groups, Ordering::Relaxed);
        Ok(more)
    }

    /// What waits of a part, with only a share of it on disk.
    fn rewritten(&self, parts: &RadixPartitions, waiting: &RadixPartition, share: Share) -> Result<RadixPartition> {
        let of_rows = |rows: &Batch| EncodedRows::of(rows, &self.plan)?.hashes(&self.plan.format);
        let rewritten = |pieces: &[Stored], hashes: &dyn Fn(&Batch) -> Result<ScalarBuffer<u64>>| {
            let pieces = pieces.iter().map(|piece| parts.ctx.file()?.read(piece));
            share.rewritten(&parts.ctx, pieces, hashes, |rows| parts.store(&rows.columns, rows.rows))
        };
        Ok(RadixPartition {
            rows: waiting.rows.clone(),
            bytes: 0,
            stored_rows: rewritten(&waiting.stored_rows, &of_rows)?,
            stored_groups: rewritten(&waiting.stored_groups, &|groups| Ok(self.hashes(groups)?.into()))?,
        })
    }

    /// The groups of a part, for which no rows wait.
    fn hashed(&self, split: &[Split], part: usize) -> Result<AggregateState> {
        let plan = &self.plan;
        let mut merged = AggregateState::of(plan, &plan.choice, Groups::wide(&plan.keys, &plan.choice))?;
        merged.groups.expect(split.iter().map(|split| split.lists[part].len()).sum())?;
        merged.take_groups(&self.states, split, part, Share::default())?;
        Ok(merged)
    }

    /// Groups a share of a part; `None` if its groups do not fit memory.
    fn group(
        &self,
        (split, parts): (&[Split], &Arc<RadixPartitions>),
        part: usize,
        waiting: &RadixPartition,
        share: Share,
    ) -> Result<Option<AggregateState>> {
        let plan = &self.plan;
        let mut all = AggregateState::of(plan, &plan.choice, Groups::wide(&plan.keys, &plan.choice))?.with_parts(parts);
        let expected = (self.expected.load(Ordering::Relaxed) >> share.bits) * 17 / 16;
        all.groups.expect(expected)?;
        all.slots.iter_mut().for_each(|slot| slot.expect(expected));
        all.take_groups(&self.states, split, part, share)?;
        let read = |stored: &Stored| {
            plan.choice.cancel.check()?;
            parts.ctx.file()?.read(stored)
        };
        for stored in &waiting.stored_groups {
            let mut groups = read(stored)?;
            if share.bits > 0
                && let Some(rows) = share.rows(&self.hashes(&groups)?)
            {
                groups = gather_batch(&groups, &rows)?;
            }
            all.take_stored(&groups)?;
            if !all.has_room(share)? {
                return Ok(None);
            }
        }
        for rows in &waiting.rows {
            rows.prefetch();
            if !all.take_waiting(rows, share)? {
                return Ok(None);
            }
        }
        for stored in &waiting.stored_rows {
            if !all.take_waiting(&EncodedRows::of(&read(stored)?, plan)?, share)? {
                return Ok(None);
            }
            // Only buffers from disk are this part's alone: those in memory stay until the last part is grouped.
            all.groups.let_go();
        }
        Ok(Some(all))
    }

    fn hashes(&self, groups: &Batch) -> Result<Vec<u64>> {
        let keys = groups.columns.get(..self.plan.keys.len()).unwrap_or_default();
        self.plan.format.hashes(&self.plan.format.encode(keys, groups.rows)?, groups.rows)
    }
}

impl AggregateState {
    /// Groups a share of rows that waited; false if the state does not fit memory then.
    fn take_waiting(&mut self, rows: &EncodedRows, share: Share) -> Result<bool> {
        let plan = self.plan.clone();
        plan.choice.cancel.check()?;
        let mut hashes = rows.hashes(&plan.format)?;
        let own = share.rows(&hashes).map(|own| rows.gather(&own)).transpose()?;
        if let Some(own) = &own {
            hashes = own.hashes(&plan.format)?;
        }
        let rows = own.as_ref().unwrap_or(rows);
        (self.used, self.has_all_sets) = (true, true);
        self.groups.assign_encoded(&rows.keys, &hashes, &mut self.ids)?;
        self.feed(rows.rows, &rows.inputs.clone().selected(&plan)?, None)?;
        self.has_room(share)
    }
}
