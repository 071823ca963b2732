//! The state of an aggregation: groups and slots.

use std::cell::OnceCell;
use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, UInt32Array, new_null_array};
use arrow::buffer::ScalarBuffer;
use arrow::datatypes::UInt32Type;
use stoa_plan::{AggregateFunction as F, Phase};

use super::GroupedAggregation;
use super::calls::SlotPlan;
use super::finish::finish;
use super::groups::{Choice, Groups};
use super::inputs::Inputs;
use super::one_row;
use super::parts::{Overflow, RadixPartitions};
use super::runs::Runs;
use super::slot::{Ids, Slot, SlotKind};
use super::sparse::without_repeats;
use super::sums;
use super::waiting::EncodedRows;
use crate::batch::columns::gather;
use crate::batch::selected::Kept;
use crate::context::fast_paths::FastPath;
use crate::{Batch, Error, Result};

/// Rows that a call keeps at least before those that it will not pick are left out. So many stay in the cache.
const MANY: usize = 8 * 1024;
/// Rows of a batch for each group from which on sums are taken together.
const ROWS_A_GROUP: usize = 8;

/// The groups seen so far by one worker.
#[derive(Debug)]
pub struct AggregateState {
    pub(super) plan: Arc<GroupedAggregation>,
    pub(super) groups: Groups,
    pub(super) slots: Vec<Slot>,
    /// Distinct arguments, by list of the plan, until they have fed their slots.
    pub(super) lists: Vec<AggregateState>,
    pub(super) ids: Vec<u32>,
    /// Whether anything was added.
    pub(super) used: bool,
    /// The grouping sets that it has groups of.
    pub(super) sets: Vec<usize>,
    /// The groups of other sets.
    pub(super) rest: Option<Box<AggregateState>>,
    /// Whether all of its sets have their groups, not only the finest.
    pub(super) has_all_sets: bool,
    /// Where rows go that would not become fewer here.
    pub(super) overflow: Option<Overflow>,
    /// Why this state cannot be used.
    broken: Option<String>,
}

impl AggregateState {
    pub(super) fn new(plan: &Arc<GroupedAggregation>, choice: &Choice) -> Result<AggregateState> {
        AggregateState::of(plan, choice, Groups::new(&plan.keys, choice.clone())?)
    }

    pub(super) fn of(plan: &Arc<GroupedAggregation>, choice: &Choice, groups: Groups) -> Result<AggregateState> {
        let mut slots = plan.calls.slots.iter().map(|s| Slot::new(&s.kind, &s.arg_types)).collect::<Result<Vec<_>>>()?;
        slots.iter_mut().for_each(|s| s.resize(groups.len()));
        if groups.len() == 0 && plan.counts_only_presence() {
            let counts_all = |of: &SlotPlan| of.kind == SlotKind::Count && of.filter.is_none() && of.list.is_none();
            slots
                .iter_mut()
                .zip(&plan.calls.slots)
                .filter(|(_, of)| counts_all(of))
                .for_each(|(slot, _)| *slot = Slot::Present(0));
        }
        let lists = plan.lists.iter().map(|list| list.new_state(choice)).collect::<Result<_>>()?;
        Ok(AggregateState {
            plan: plan.clone(),
            groups,
            slots,
            lists,
            ids: vec![],
            used: false,
            sets: (0..plan.sets.len()).collect(),
            rest: None,
            has_all_sets: plan.phase == Phase::Final,
            overflow: None,
            broken: None,
        })
    }

    /// A state every use of which gives an error.
    pub(super) fn broken(plan: &Arc<GroupedAggregation>, error: &Error) -> AggregateState {
        let broken = Some(error.to_string());
        let groups = Groups::one();
        AggregateState {
            plan: plan.clone(),
            groups,
            slots: vec![],
            lists: vec![],
            ids: vec![],
            used: false,
            sets: vec![],
            rest: None,
            has_all_sets: false,
            overflow: None,
            broken,
        }
    }

    /// The same state, which reserves its memory and may leave rows and groups to the parts that workers share.
    #[must_use]
    pub(crate) fn with_parts(mut self, parts: &Arc<RadixPartitions>) -> AggregateState {
        let keeps_order =
            self.plan.functions.iter().any(|call| matches!(call, F::StringAgg | F::ArrayAgg | F::FirstValue | F::LastValue));
        self.overflow = Some(Overflow::new(parts.clone(), !self.groups.is_one() && !self.plan.serialize_states, keeps_order));
        if self.plan.serialize_states {
            return self;
        }
        let lists = std::mem::take(&mut self.lists).into_iter().enumerate();
        self.lists = lists.map(|(at, list)| list.with_parts(&parts.of_list(at))).collect();
        self
    }

    pub(super) fn check(&self) -> Result<()> {
        self.broken.as_ref().map_or(Ok(()), |why| Err(Error::Internal(why.clone())))
    }

    /// Adds the rows of a batch.
    ///
    /// # Errors
    /// Those of the expressions, and overflow of a sum.
    pub fn update(&mut self, batch: &Batch) -> Result<()> {
        self.check()?;
        let plan = self.plan.clone();
        if plan.phase == Phase::Final {
            return Err(Error::Internal("rows fed to a final aggregation".into()));
        }
        self.used = true;
        let inputs = Inputs::of(&plan, batch)?;
        let keys: Vec<ArrayRef> = plan.calls.keys.iter().map(|k| inputs.computed[*k].clone()).collect();
        if plan.sets.is_empty() {
            return self.add(&keys, batch.rows, &inputs);
        }
        self.add_to_sets(&keys, batch.rows, &inputs)
    }

    pub(super) fn add(&mut self, keys: &[ArrayRef], rows: usize, inputs: &Inputs) -> Result<()> {
        // Without calls only the distinct keys matter. Repeats of a frequent one would hide that the others are mostly new.
        if let ([strings], [], []) = (keys, &self.slots[..], &self.lists[..])
            && let Some((others, _)) = without_repeats(strings)
            && self.plan.choice.settings.uses(FastPath::SparseStrings)
        {
            let others = UInt32Array::from(others);
            return self.add_all(&[gather(strings, &others)?], others.len(), inputs);
        }
        self.add_all(keys, rows, inputs)
    }

    fn add_all(&mut self, keys: &[ArrayRef], rows: usize, inputs: &Inputs) -> Result<()> {
        self.used = true;
        for (list, state) in self.plan.lists.iter().zip(&mut self.lists) {
            list.add(state, keys, rows, inputs)?;
        }
        // The list makes the groups when it feeds the slots.
        if self.plan.calls.slots.iter().all(|slot| slot.list.is_some())
            && self.plan.lists.iter().any(|list| list.takes_all(inputs))
        {
            return Ok(());
        }
        if let Some(overflow) = self.overflow.as_mut().filter(|overflow| overflow.is_on()) {
            let keys = self.plan.format.encode(keys, rows)?;
            let hashes = ScalarBuffer::from(self.plan.format.hashes(&keys, rows)?);
            let kept = self.plan.format.keeps_hashes().then(|| hashes.clone());
            let inputs = inputs.whole(&self.plan, rows)?;
            return overflow.add(EncodedRows { rows, keys, hashes: kept, inputs }, &hashes, &self.plan.input_types);
        }
        // Few groups are cheap to find, and their sums are taken together.
        let has_many = self.groups.len() * ROWS_A_GROUP > rows || self.is_ordered();
        let runs = has_many.then(|| Runs::of(keys, rows)).flatten().filter(|_| self.plan.choice.settings.uses(FastPath::KeyRuns));
        let of_runs = runs.as_ref().map(|runs| runs.keys(keys)).transpose()?;
        let (keys, lookups) = of_runs.as_ref().map_or((keys, rows), |batch| (&batch.columns[..], batch.rows));
        if self.slots.is_empty() {
            self.insert_keys(keys, lookups)?;
        } else {
            if !self.groups.is_one() {
                self.groups.assign(keys, lookups, &mut self.ids)?;
            }
            self.feed(rows, inputs, runs.as_ref())?;
        }
        let keeps_rows = self.keeps_rows();
        self.overflow.iter_mut().for_each(|overflow| overflow.note(rows, (&self.groups, &self.slots), keeps_rows));
        Ok(())
    }

    /// Adds keys to a state without slots.
    pub(super) fn insert_keys(&mut self, keys: &[ArrayRef], rows: usize) -> Result<()> {
        let bitmap_bytes = self.overflow.as_ref().map_or(usize::MAX, |overflow| overflow.parts().ctx.memory.buffer_bytes());
        self.groups.insert(keys, rows, bitmap_bytes)
    }

    /// Feeds the slots of a list with its distinct rows, or keeps these for partial states.
    pub(super) fn take_list(&mut self, at: usize, list: &AggregateState, partial: bool) -> Result<()> {
        let rows = list.groups.len();
        if rows == 0 {
            return Ok(());
        }
        // The list has rows of all grouping sets.
        (self.used, self.has_all_sets) = (true, true);
        let plan = self.plan.clone();
        let (keys, args) = plan.lists[at].rows(&list.groups, partial)?;
        let one = self.groups.is_one();
        if !one {
            self.groups.assign(&keys, rows, &mut self.ids)?;
        }
        let count = self.groups.len();
        let ids = if one { Ids::One(rows) } else { Ids::Many(&self.ids) };
        for (slot, of) in self.slots.iter_mut().zip(&plan.calls.slots) {
            slot.resize(count);
            if of.list == Some(at) && of.wire == partial {
                // There are no values where rows are only counted.
                let args: Vec<ArrayRef> = of.args.iter().filter_map(|arg| args.get(*arg).cloned()).collect();
                slot.update(&ids, &args)?;
            }
        }
        Ok(())
    }

    /// Feeds the slots of all lists.
    pub(super) fn take_lists(&mut self, partial: bool) -> Result<()> {
        let lists = std::mem::take(&mut self.lists);
        lists.iter().enumerate().try_for_each(|(at, list)| self.take_list(at, list, partial))
    }

    /// Has the slots take in rows whose groups are in `ids`: one for each run if there are `runs`, or else for each row.
    pub(super) fn feed(&mut self, rows: usize, inputs: &Inputs, runs: Option<&Runs>) -> Result<()> {
        let one = self.groups.is_one();
        let count = self.groups.len();
        let mut filtered: Vec<Option<Vec<u32>>> = vec![None; inputs.masks.len()];
        let (settings, expanded) = (&self.plan.choice.settings, OnceCell::new());
        let of_rows = || runs.map_or(&self.ids, |runs| expanded.get_or_init(|| runs.expand(&self.ids)));
        let (few, mut together) =
            (!one && runs.is_none() && count * ROWS_A_GROUP <= rows && settings.uses(FastPath::CombinedSums), vec![]);
        for (slot, plan) in self.slots.iter_mut().zip(&self.plan.calls.slots) {
            if let Slot::Present(known) = slot
                && plan.args.iter().all(|arg| inputs.computed[*arg].logical_null_count() == 0)
            {
                *known = count;
                continue;
            }
            slot.resize(count);
            if plan.list.is_some() {
                continue;
            }
            let args: Vec<ArrayRef> = plan.args.iter().map(|a| inputs.computed[*a].clone()).collect();
            if let (Some(runs), None) = (runs, plan.filter)
                && runs.update(slot, &self.ids, &args)?
            {
                continue;
            }
            let ids = match plan.filter {
                None if one => Ids::One(rows),
                None if few && sums::is_sum(slot, rows) => {
                    together.push((slot, args));
                    continue;
                }
                None => Ids::Many(of_rows()),
                Some(f) if one => Ids::One(inputs.masks[f].true_count()),
                Some(f) => {
                    let kept = || Kept::new(&inputs.masks[f]).values(of_rows());
                    Ids::Many(filtered[f].get_or_insert_with(kept))
                }
            };
            if let Slot::Moments(moments) = slot
                && settings.uses(FastPath::BatchedMoments)
                && moments.update_batched(&ids, &args)
            {
                continue;
            }
            slot.update(&ids, &args)?;
        }
        if few {
            sums::update(&self.ids, count, together)?;
        }
        self.thin(MANY.max(4 * count))
    }

    /// Leaves out rows that a call which picks one of each group will not pick, if it keeps more than so many.
    pub(super) fn thin(&mut self, most: usize) -> Result<()> {
        let (calls, groups) = (&self.plan.calls.calls, self.groups.len());
        for (at, call) in calls.iter().enumerate().filter(|(_, call)| one_row::is_of_order(call)) {
            let others = || calls.iter().enumerate().filter(|(other, _)| *other != at);
            if let [slot] = call.slots[..]
                && let Slot::Collect(rows) = &mut self.slots[slot]
                && rows.ids().len() > most
                && !others().any(|(_, other)| other.all_slots().any(|used| *used == slot))
                && let Some(picked) = one_row::picked(call, &rows.join()?, rows.ids(), groups, &self.plan.choice.cancel)?
            {
                rows.keep(&picked.into_iter().flatten().collect::<Vec<u32>>().into())?;
            }
        }
        Ok(())
    }

    /// Adds the groups of another state of the same aggregation (or of the aggregation of the other phase, same keys and calls).
    ///
    /// # Errors
    /// If the states do not fit together.
    pub fn merge(&mut self, mut other: AggregateState) -> Result<()> {
        self.check()?;
        self.fill_sets()?;
        other.fill_sets()?;
        if !other.used {
            return Ok(());
        }
        if self.plan.serialize_states {
            for batch in other.into_partial()? {
                self.merge_partial(&batch)?;
            }
            return Ok(());
        }
        if !self.used {
            *self = other;
            return Ok(());
        }
        if other.is_key_set() {
            return (0..other.slices()).try_for_each(|at| {
                let slice = other.slice(at)?;
                self.merge_groups(&slice, &slice.groups.keys()?, None)
            });
        }
        let keys = other.groups.keys()?;
        self.merge_groups(&other, &keys, None)?;
        self.lists.iter_mut().zip(other.lists).try_for_each(|(ours, theirs)| ours.merge(theirs))
    }

    /// Adds groups of another state: all, or those that are listed, whose keys are given.
    pub(super) fn merge_groups(&mut self, other: &AggregateState, keys: &[ArrayRef], listed: Option<&[u32]>) -> Result<()> {
        let rows = listed.map_or(other.groups.len(), <[u32]>::len);
        if keys.len() != self.plan.keys.len() || other.plan.calls.calls.len() != self.plan.calls.calls.len() {
            return Err(Error::Internal("aggregate states of different plans".into()));
        }
        (self.used, self.has_all_sets) = (true, true);
        if self.slots.is_empty() {
            return self.insert_keys(keys, rows);
        }
        self.groups.assign(keys, rows, &mut self.ids)?;
        self.merge_slots(other, listed)
    }

    /// Adds the slots of groups of another state: all, or those that are listed, whose groups here are in `ids`.
    pub(super) fn merge_slots(&mut self, other: &AggregateState, listed: Option<&[u32]>) -> Result<()> {
        let ids = std::mem::take(&mut self.ids);
        let count = self.groups.len();
        self.slots.iter_mut().filter(|s| !matches!(s, Slot::Present(_))).for_each(|s| s.resize(count));
        let from = |i: usize| listed.map_or(i as u32, |l| l[i]);
        let pairs: Vec<(u32, u32)> = ids.iter().enumerate().map(|(i, to)| (from(i), *to)).collect();
        self.ids = ids;
        let mut done = vec![false; self.slots.len()];
        for (ours, theirs) in self.plan.clone().calls.calls.iter().zip(&other.plan.calls.calls) {
            for (to, from) in ours.all_slots().zip(theirs.all_slots()) {
                if !std::mem::replace(&mut done[*to], true) {
                    self.plan.choice.cancel.check()?;
                    match (&mut self.slots[*to], &other.slots[*from]) {
                        (Slot::Present(known), Slot::Present(_)) => *known = count,
                        (ours, theirs) => {
                            ours.resize(count);
                            ours.merge(theirs, &pairs)?;
                        }
                    }
                }
            }
        }
        Ok(())
    }

    /// The shared parts, if rows went there.
    pub(super) fn parts(&self) -> Option<Arc<RadixPartitions>> {
        let overflow = self.overflow.as_ref()?;
        (overflow.is_on() || overflow.parts().is_used()).then(|| overflow.parts().clone())
    }

    /// The keys as output columns.
    fn key_columns(&self) -> Result<Vec<ArrayRef>> {
        let mut keys = self.groups.keys()?;
        if !self.plan.sets.is_empty()
            && let Some(ids) = keys.pop()
            && self.plan.grouping_id
        {
            let mask = (1u64 << keys.len()) as u32 - 1;
            let ids = ids.as_primitive::<UInt32Type>().values().iter().map(|id| id & mask);
            keys.push(Arc::new(UInt32Array::from_iter_values(ids)));
        }
        Ok(keys)
    }

    /// The final rows: the keys, the grouping id if any, the aggregates. Without keys exactly one row.
    ///
    /// # Errors
    /// Overflow of a sum.
    pub fn finish(mut self) -> Result<Vec<Batch>> {
        self.check()?;
        self.fill_sets()?;
        self.take_lists(false)?;
        self.grand_totals()?;
        let rows = self.groups.len();
        let mut columns = self.key_columns()?;
        let _budget = self.plan.budget.enter();
        let _mark = stoa_functions::budget::Mark::here();
        for call in &self.plan.calls.calls {
            let slots: Vec<&Slot> = call.slots.iter().map(|s| &self.slots[*s]).collect();
            columns.push(finish(call, &slots, rows, &self.plan.choice.cancel)?);
        }
        let all = Batch { columns, rows };
        let size = self.plan.vector_size;
        Ok((0..rows.div_ceil(size)).map(|i| all.slice(i * size, size.min(rows - i * size))).collect())
    }

    /// The empty grouping set has a row also over no rows.
    pub(super) fn grand_totals(&mut self) -> Result<()> {
        if self.plan.is_share && !self.plan.sets.is_empty() || self.used && self.groups.len() > 0 {
            return Ok(());
        }
        for set in self.plan.clone().sets.iter().filter(|s| s.kept.iter().all(|k| !k)) {
            let types = &self.plan.keys[..set.kept.len()];
            let mut keys: Vec<ArrayRef> = types.iter().map(|(ty, _)| new_null_array(&ty.to_arrow(), 1)).collect();
            keys.push(Arc::new(UInt32Array::from(vec![set.id])));
            self.groups.assign(&keys, 1, &mut self.ids)?;
        }
        let count = self.groups.len();
        self.slots.iter_mut().for_each(|s| s.resize(count));
        Ok(())
    }

    /// Number of groups.
    #[must_use]
    pub fn groups(&self) -> usize {
        self.groups.len()
    }

    /// Whether the rows came in the order of their keys.
    pub(crate) fn is_ordered(&self) -> bool {
        self.groups.ascending().is_some()
    }

    /// Bytes held.
    #[must_use]
    pub fn memory(&self) -> usize {
        let lists: usize = self.lists.iter().map(AggregateState::memory).sum();
        let lists = lists + self.rest.as_ref().map_or(0, |rest| rest.memory());
        let waiting = self.overflow.as_ref().map_or(0, Overflow::bytes);
        self.groups.memory() + self.slots.iter().map(Slot::memory).sum::<usize>() + lists + waiting + self.ids.capacity() * 4
    }

    /// The state that has taken the rows: that of the distinct arguments as long as this one has no groups.
    pub(crate) fn filled(&self) -> &AggregateState {
        self.lists.first().filter(|_| self.groups() == 0).unwrap_or(self)
    }

    /// How groups are found now, for people.
    #[must_use]
    pub fn strategy(&self) -> String {
        self.groups.describe()
    }
}
