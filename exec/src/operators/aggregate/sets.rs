//! Grouping sets: rows are grouped by the finest alone, whose groups then make those of the others.

use arrow::array::ArrayRef;

use super::GroupedAggregation;
use super::inputs::Inputs;
use super::parts::Overflow;
use super::state::AggregateState;
use crate::Result;

impl GroupedAggregation {
    /// The one of some sets that has the keys of all others.
    fn finest(&self, sets: &[usize]) -> Option<usize> {
        sets.iter().copied().find(|set| sets.len() > 1 && sets.iter().all(|other| self.has_keys(*set, *other)))
    }

    /// Whether a set has all keys of another one.
    fn has_keys(&self, set: usize, other: usize) -> bool {
        self.sets[set].kept.iter().zip(&self.sets[other].kept).all(|(has, kept)| *has || !kept)
    }
}

impl AggregateState {
    /// The set whose groups will make those of the others.
    pub(super) fn finest(&self) -> Option<usize> {
        if self.has_all_sets { None } else { self.plan.finest(&self.sets) }
    }

    /// Whether rows should stay in this state however many groups they make. In parts they would make no coarser groups, and sets such as
    /// those of a CUBE, none of which has the keys of all others, would each take every row.
    pub(super) fn keeps_rows(&self) -> bool {
        let Some(finest) = self.finest() else { return false };
        let others: Vec<usize> = self.sets.iter().copied().filter(|set| *set != finest).collect();
        others.len() > 2 && self.plan.finest(&others).is_none()
    }

    /// Adds rows to the groups of the sets.
    pub(super) fn add_to_sets(&mut self, keys: &[ArrayRef], rows: usize, inputs: &Inputs) -> Result<()> {
        let plan = self.plan.clone();
        if self.overflows() {
            self.split_sets()?;
        }
        let finest = self.finest();
        for at in self.sets.clone().into_iter().filter(|at| finest.is_none_or(|finest| *at == finest)) {
            self.add(&plan.sets[at].keys(keys, &plan.keys, rows), rows, inputs)?;
        }
        self.rest.as_mut().map_or(Ok(()), |rest| rest.add_to_sets(keys, rows, inputs))
    }

    /// Whether rows go to parts, where no groups are made of others.
    fn overflows(&self) -> bool {
        self.overflow.as_ref().is_some_and(Overflow::is_on) || self.lists.iter().any(AggregateState::overflows)
    }

    /// Leaves all sets but the finest to a state of their own, which goes on in the same way.
    fn split_sets(&mut self) -> Result<()> {
        let Some(finest) = self.finest() else { return Ok(()) };
        let mut rest = AggregateState::new(&self.plan, &self.plan.choice)?;
        if let Some(overflow) = &self.overflow {
            rest = rest.with_parts(overflow.parts());
        }
        rest.sets = self.sets.iter().copied().filter(|set| *set != finest).collect();
        let next = rest.finest();
        for set in rest.sets.clone().into_iter().filter(|set| next.is_none_or(|next| *set == next)) {
            rest.take_coarser(self, set)?;
        }
        rest.has_all_sets = next.is_none();
        self.sets = vec![finest];
        self.rest = Some(Box::new(rest));
        Ok(())
    }

    /// Has every set in a state that holds its groups, before they leave memory.
    pub(super) fn split_all_sets(&mut self) -> Result<()> {
        self.split_sets()?;
        self.rest.as_mut().map_or(Ok(()), |rest| rest.split_all_sets())
    }

    /// As [`AggregateState::fill_sets`], with a state for each set: made of the smallest that has its keys.
    pub(super) fn by_set(mut self) -> Result<Vec<AggregateState>> {
        let Some(finest) = self.finest() else { return Ok(vec![self]) };
        let plan = self.plan.clone();
        let mut coarser: Vec<usize> = self.sets.iter().copied().filter(|set| *set != finest).collect();
        coarser.sort_by_key(|set| std::cmp::Reverse(plan.sets[*set].kept.iter().filter(|kept| **kept).count()));
        (self.sets, self.has_all_sets) = (vec![finest], true);
        let mut made = vec![self];
        for set in coarser {
            let finer = made.iter().filter(|state| plan.has_keys(state.sets[0], set)).min_by_key(|state| state.groups());
            let mut state = AggregateState::new(&plan, &plan.choice)?;
            if let Some(overflow) = &made[0].overflow {
                state = state.with_parts(overflow.parts());
            }
            finer.map_or(Ok(()), |finer| state.take_coarser(finer, set))?;
            (state.sets, state.has_all_sets) = (vec![set], true);
            made.push(state);
        }
        Ok(made)
    }

    /// Makes the groups of all sets, if there are only those of the finest so far.
    pub(super) fn fill_sets(&mut self) -> Result<()> {
        if let Some(rest) = self.rest.take() {
            self.merge(*rest)?;
        }
        let Some(finest) = self.finest() else { return Ok(()) };
        let mut others = AggregateState::new(&self.plan, &self.plan.choice)?;
        for set in self.sets.iter().filter(|set| **set != finest) {
            others.take_coarser(self, *set)?;
        }
        self.has_all_sets = true;
        if others.used { self.merge(others) } else { Ok(()) }
    }

    /// Adds the groups of a set, made of those of a finer one.
    fn take_coarser(&mut self, finer: &AggregateState, set: usize) -> Result<()> {
        let plan = &finer.plan;
        let set = &plan.sets[set];
        if !finer.used {
            return Ok(());
        }
        self.merge_groups(finer, &set.keys(&finer.groups.keys()?, &plan.keys, finer.groups.len()), None)?;
        for (list, own) in finer.lists.iter().zip(&mut self.lists) {
            let columns = list.groups.keys()?;
            let (keys, args) = columns.split_at(plan.keys.len());
            let mut columns = set.keys(keys, &plan.keys, list.groups.len());
            columns.extend_from_slice(args);
            own.merge_groups(list, &columns, None)?;
        }
        Ok(())
    }
}
