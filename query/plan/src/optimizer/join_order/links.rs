//! What connects the items of a region.
//!
//! Joining sets that nothing connects multiplies their rows. An estimate that is too low makes that look cheap, and then it costs the more
//! the more rows there are: such sets are not joined at all, but where nothing is lost by it.

use crate::optimizer::region::{Region, Set, bit};

/// Sets of items of which each connects.
pub(super) struct Links {
    /// Those of them that are there.
    any: Vec<Set>,
    /// All of them, if all are there.
    whole: Vec<Set>,
    /// Items that provably have at most one row, so that a cross product with them adds no rows.
    single: Set,
}

impl Links {
    pub fn of(region: &Region) -> Links {
        let items = || region.items.iter().enumerate();
        let any = region.classes.iter().map(|class| class.iter().fold(0, |set, (.., item)| set | bit(*item))).collect();
        let needed = items().filter(|(_, item)| item.dependent.is_some()).map(|(at, item)| bit(at) | item.needs);
        let compared = region.conditions.iter().filter_map(|condition| condition.sides).map(|(a, b)| a | b);
        let single = items().filter(|(_, item)| item.is_single_row && item.dependent.is_none());
        Links { any, whole: needed.chain(compared).collect(), single: single.fold(0, |set, (at, _)| set | bit(at)) }
    }

    /// The items of `within` that an item of it is connected with, and itself.
    fn part(&self, item: usize, within: Set) -> Set {
        let mut found = bit(item);
        loop {
            let any = self.any.iter().map(|link| link & within).filter(|link| link & found != 0);
            let whole = self.whole.iter().copied().filter(|link| link & !within == 0 && link & found != 0);
            let next = any.chain(whole).fold(found, |all, link| all | link);
            if next == found {
                return found;
            }
            found = next;
        }
    }

    /// Whether the items of a set can be joined so that nothing is multiplied which need not be: they are connected, apart from single
    /// rows, or what is not connected in the set is not connected by others either.
    pub fn are_worth_joining(&self, set: Set, all: Set) -> bool {
        let (mut rest, mut parts, mut ends) = (set & !self.single, 0, true);
        while rest != 0 {
            let item = rest.trailing_zeros() as usize;
            let part = self.part(item, set);
            rest &= !part;
            parts += 1;
            ends &= self.part(item, all) == part;
        }
        parts <= 1 || ends
    }
}
