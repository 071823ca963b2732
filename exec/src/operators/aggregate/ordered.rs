//! Ordered aggregation: where a table is stored in the order of the keys, a row is of the group of the one before it or of a new one, and no
//! index is needed. Each worker has runs of groups that no other has, but for those at the ends of its morsels. The runs of all workers are
//! put in order, and neighbouring ones are merged.
//!
//! This applies only to packed keys without strings.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::ops::Range;
use std::sync::Arc;

use super::groups::Groups;
use super::runs::{append, is_sorted};
use super::state::AggregateState;
use crate::Result;

/// Groups of a part: their states fit the cache.
const PART_GROUPS: usize = 16 * 1024;
/// Groups of a run, in the mean, below which states are merged by their hashes.
const SHORTEST: usize = 64;
/// Times that the keys of one worker may go back, and the groups that earn it a further time.
const STEPS_BACK: usize = 8;
const GROUPS_A_STEP: usize = 16 * 1024;
/// Known groups that may lie between ascending codes, however few these are.
const CUTS: usize = 3;

/// Groups whose codes ascend, but for a few steps back: segments and partitions are not read in the order of their keys.
#[derive(Debug, Default)]
pub(super) struct Ascending {
    /// The groups whose code is below that of the one before.
    steps: Vec<usize>,
}

impl Ascending {
    /// The ranges of so many groups in which the codes ascend.
    fn runs(&self, groups: usize) -> impl Iterator<Item = Range<usize>> {
        let (starts, ends) = ([0].into_iter().chain(self.steps.iter().copied()), self.steps.iter().copied().chain([groups]));
        starts.zip(ends).map(|(start, end)| start..end)
    }

    /// The known group with the smallest code from `low` to `high`.
    fn find(&self, known: &[u64], low: u64, high: u64) -> Option<usize> {
        let overlap = |run: &Range<usize>| !run.is_empty() && known[run.start] <= high && low <= known[run.end - 1];
        let next = self.runs(known.len()).filter(overlap).map(|run| run.start + known[run].partition_point(|code| *code < low));
        next.filter(|group| known[*group] <= high).min_by_key(|group| known[*group])
    }

    /// The groups of codes; new ones are added to `known`. False if the codes are not in order: only some may have been added then.
    pub(super) fn assign(&mut self, known: &mut Vec<u64>, codes: &[u64], mut ids: &mut [u32]) -> bool {
        if is_sorted(codes) {
            return self.assign_sorted(known, codes, ids);
        }
        codes.chunk_by(|a, b| a <= b).enumerate().all(|(at, codes)| {
            at < STEPS_BACK && ids.split_off_mut(..codes.len()).is_some_and(|ids| self.assign_sorted(known, codes, ids))
        })
    }

    /// The codes are cut wherever known ones lie between them, a few times at most: rows of several senders fill each other's gaps.
    fn assign_sorted(&mut self, known: &mut Vec<u64>, mut codes: &[u64], mut ids: &mut [u32]) -> bool {
        for _ in 0..CUTS + codes.len() / SHORTEST {
            let Some((first, last)) = codes.first().zip(codes.last()) else { return true };
            let next = self.find(known, *first, *last);
            let new = next.map_or(codes.len(), |group| codes.partition_point(|code| *code < known[group]));
            if new > 0 {
                let goes_back = known.last().is_some_and(|before| before > first);
                if goes_back && self.steps.len() >= STEPS_BACK + known.len() / GROUPS_A_STEP {
                    return false;
                }
                self.steps.extend(goes_back.then_some(known.len()));
                append(known, &codes[..new], &mut ids[..new]);
            }
            let Some(group) = next else { return true };
            let end = codes.partition_point(|code| *code <= known[group]);
            ids[new..end].fill(group as u32);
            (codes, ids) = (&codes[end..], &mut ids[end..]);
        }
        codes.is_empty()
    }
}

/// Groups that follow each other in a state, and whose codes ascend.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Run {
    state: usize,
    groups: Range<usize>,
}

/// All groups of states in the order of their codes, cut into parts between codes. `None` if they are not in order, or alternate too often.
pub(super) fn parts(states: &[AggregateState]) -> Option<Vec<Vec<Run>>> {
    let (mut codes, mut runs) = (vec![], vec![]);
    for (state, of) in states.iter().enumerate() {
        let (own, ascending) = of.groups.ascending().filter(|_| of.plan.keys == states[0].plan.keys)?;
        runs.extend(ascending.runs(own.len()).filter(|groups| !groups.is_empty()).map(|groups| Run { state, groups }));
        codes.push(own);
    }
    interleave(&codes, runs)
}

fn interleave(codes: &[&[u64]], mut runs: Vec<Run>) -> Option<Vec<Vec<Run>>> {
    let head = |at: usize, run: &Run| Reverse((codes[run.state][run.groups.start], at));
    let mut heads: BinaryHeap<_> = runs.iter().enumerate().map(|(at, run)| head(at, run)).collect();
    let mut pieces_left = codes.iter().map(|codes| codes.len()).sum::<usize>() / SHORTEST;
    let (mut parts, mut groups, mut last) = (vec![vec![]], 0, 0);
    while let Some(Reverse((first, at))) = heads.pop() {
        let (limit, run) = (heads.peek().map_or(u64::MAX, |Reverse((code, _))| *code), &mut runs[at]);
        let rest = &codes[run.state][run.groups.clone()];
        // A code that two runs have is a piece of its own, so that a part can end before it.
        let length = rest[..rest.len().min(PART_GROUPS)].partition_point(|code| *code < limit).max(1);
        if groups >= PART_GROUPS && first != last {
            parts.push(vec![]);
            groups = 0;
        }
        parts.last_mut()?.push(Run { state: run.state, groups: run.groups.start..run.groups.start + length });
        (groups, last) = (groups + length, rest[length - 1]);
        run.groups.start += length;
        heads.extend((!run.groups.is_empty()).then(|| head(at, run)));
        pieces_left = pieces_left.checked_sub(1)?;
    }
    Some(parts)
}

/// The groups of one part as a state.
pub(super) fn merge(states: &[AggregateState], runs: &[Run]) -> Result<AggregateState> {
    let plan = &states[0].plan;
    let mut merged = AggregateState::of(plan, &plan.choice, Groups::new(&plan.keys, plan.choice.clone())?)?;
    (merged.used, merged.has_all_sets) = (true, true);
    let groups = runs.iter().map(|run| run.groups.len()).sum();
    merged.slots.iter_mut().for_each(|slot| slot.expect(groups));
    for run in runs {
        let before = merged.groups();
        let state = &states[run.state];
        let codes = state.groups.ascending().map_or(&[][..], |(codes, _)| codes);
        merged.groups.assign_packed(&codes[run.groups.clone()], &mut merged.ids)?;
        let are_new = merged.groups() == before + run.groups.len() && Arc::ptr_eq(plan, &state.plan);
        if are_new && merged.slots.iter().zip(&state.slots).all(|(ours, theirs)| ours.can_append(theirs)) {
            merged.slots.iter_mut().zip(&state.slots).for_each(|(ours, theirs)| ours.append(theirs, run.groups.clone()));
            continue;
        }
        merged.merge_slots(state, Some(&(run.groups.start as u32..run.groups.end as u32).collect::<Vec<_>>()))?;
    }
    Ok(merged)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn whole(states: &[&[u64]]) -> Vec<Run> {
        states.iter().enumerate().map(|(state, codes)| Run { state, groups: 0..codes.len() }).collect()
    }

    #[test]
    fn parts_have_all_codes_in_order_and_share_none() {
        // Morsels of three workers, each of which begins with the last code of the one before.
        let mut states = [vec![], vec![], vec![]];
        for morsel in 0..40u64 {
            states[(morsel % 3) as usize].extend(morsel * 4095..=(morsel + 1) * 4095);
        }
        let codes = states.each_ref().map(Vec::as_slice);
        let of_part = |runs: &Vec<Run>| runs.iter().flat_map(|run| states[run.state][run.groups.clone()].to_vec()).collect();
        let parts: Vec<Vec<u64>> = interleave(&codes, whole(&codes)).unwrap().iter().map(of_part).collect();
        assert!(parts.len() > 5 && parts.is_sorted_by(|a, b| a.last() < b.first()));
        let mut all = states.concat();
        all.sort_unstable();
        assert_eq!(parts.concat(), all);
    }

    #[test]
    fn states_that_alternate_are_declined() {
        let [even, odd] = [0, 1].map(|first| (first..10_000).step_by(2).collect::<Vec<u64>>());
        assert_eq!(interleave(&[&even, &odd], whole(&[&even, &odd])), None);
    }

    #[test]
    fn segments_may_come_in_any_order() {
        let (mut ascending, mut known, mut ids) = (Ascending::default(), vec![], [0; 4]);
        assert!(ascending.assign(&mut known, &[7, 7, 8, 9], &mut ids) && ascending.assign(&mut known, &[9, 1, 2, 7], &mut ids));
        assert_eq!((ids, &known[..]), ([2, 3, 4, 0], &[7, 8, 9, 1, 2][..]));
        assert!(!ascending.assign(&mut known, &[1, 2, 7, 8], &mut ids));
        assert!(ascending.assign(&mut known, &[6, 8, 8, 10], &mut ids));
        assert_eq!((ids, &known[..]), ([5, 1, 1, 6], &[7, 8, 9, 1, 2, 6, 10][..]));
    }

    #[test]
    fn rows_of_one_sender_fill_the_gaps_of_another() {
        let (mut ascending, mut known) = (Ascending::default(), vec![]);
        for sender in 0..2 {
            // Stretches of a thousand keys; each begins with the last key of the one before.
            let codes: Vec<u64> = (sender..40).step_by(2).flat_map(|stretch| stretch * 999..=(stretch + 1) * 999).collect();
            for codes in codes.chunks(4096) {
                let mut ids = vec![0; codes.len()];
                assert!(ascending.assign(&mut known, codes, &mut ids));
                assert!(ids.iter().map(|id| known[*id as usize]).eq(codes.iter().copied()));
            }
        }
        assert_eq!((known.len(), ascending.steps.len()), (40 * 999 + 1, 1));
    }

    proptest! {
        /// Groups are numbered in the order in which they appear, also those of the batch that is declined.
        #[test]
        fn groups_are_those_of_an_index(batches in prop::collection::vec(prop::collection::vec((0..60u64, 0..3u64, 1..4usize), 0..3), 1..9)) {
            let (mut ascending, mut known, mut expected) = (Ascending::default(), vec![], vec![]);
            for runs in batches {
                let run = |(first, more, times): (u64, u64, usize)| (first..=first + more).flat_map(move |code| vec![code; times]);
                let codes: Vec<u64> = runs.into_iter().flat_map(run).collect();
                for code in &codes {
                    expected.extend((!expected.contains(code)).then_some(*code));
                }
                let mut ids = vec![u32::MAX; codes.len()];
                if !ascending.assign(&mut known, &codes, &mut ids) {
                    prop_assert!(expected.starts_with(&known));
                    break;
                }
                prop_assert_eq!(&known, &expected);
                prop_assert_eq!(ids.iter().map(|id| known[*id as usize]).collect::<Vec<_>>(), codes);
                prop_assert!(ascending.runs(known.len()).all(|run| known[run].is_sorted()));
            }
        }
    }
}
