//! States that take all rows of a range of one key, and so are not merged with others.

use std::sync::Arc;

use super::groups::{Choice, Groups};
use super::{AggregateState, GroupedAggregation, Merged};
use crate::{Bounds, Result};

/// Each range clears its own direct array, so this must be small.
const RANGE_DENSE_BITS: u32 = 18;

impl GroupedAggregation {
    /// An empty state for about `expected` groups, whose key at position `key` is from `low` to `high`.
    pub(crate) fn range_state(self: &Arc<Self>, key: usize, (low, high): (i64, i64), expected: usize) -> Result<AggregateState> {
        let choice = Choice { dense_bits: self.choice.dense_bits.min(RANGE_DENSE_BITS), ..self.choice.clone() };
        let mut narrow = self.keys.clone();
        // Distinct arguments may feed further states, and an ordered merge with these compares packed keys.
        if self.lists.is_empty() {
            narrow[key].1 = Bounds { range: Some((low.into(), high.into())) };
        }
        let mut state = AggregateState::of(self, &choice, Groups::within(&self.keys, &narrow, choice.clone()))?;
        let room = expected + expected / 8;
        state.groups.expect(room)?;
        state.slots.iter_mut().for_each(|slot| slot.expect(room));
        Ok(state)
    }

    /// Passes on the groups of a range, including spilled and partitioned ones, until `take` returns false. The phase of this
    /// aggregation, not that of the state, decides whether distinct arguments are aggregated or kept for partial states.
    pub(crate) fn merge_range(
        self: &Arc<Self>,
        state: AggregateState,
        take: &mut dyn FnMut(AggregateState) -> Result<bool>,
    ) -> Result<bool> {
        if !state.used {
            return Ok(true);
        }
        if state.lists.is_empty() && state.parts().is_none() {
            return take(state);
        }
        match self.merge(vec![state])? {
            Merged::Whole(state) => take(*state),
            Merged::Parts(parts) => (0..parts.count()).try_fold(true, |more, part| Ok(more && parts.each(part, take)?)),
        }
    }
}
