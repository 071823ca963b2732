//! The REFERENCE tables of the model: how many of their changes each leaf has.

use std::collections::BTreeMap;

use super::*;
use crate::{Command, Leaf, LeafState};

/// What is known of them.
#[derive(Default)]
pub(super) struct Reference {
    /// Changes that were acknowledged.
    written: u64,
    /// Those that each leaf has; none is 0.
    has: BTreeMap<NodeId, u64>,
    /// What leaves report of changes that wait.
    pub changed: u64,
}

impl World {
    fn serves(&self, leaf: NodeId) -> bool {
        self.up.contains(&leaf) && self.is_online(leaf)
    }

    /// A client changes them: every copy that counts takes part, or the change waits.
    pub(super) fn change_reference(&mut self) {
        let counts: Vec<NodeId> = self.catalog.leaves.iter().filter(|(_, leaf)| !leaf.behind).map(|(id, _)| *id).collect();
        if counts.iter().all(|leaf| self.serves(*leaf)) {
            self.reference.written += 1;
            self.reference.has.extend(counts.iter().map(|leaf| (*leaf, self.reference.written)));
        } else if counts.iter().any(|leaf| self.serves(*leaf)) {
            self.reference.changed = self.catalog.version + 1;
        }
    }

    /// A leaf that takes no part does so again, if it has missed nothing or another can give it what it missed.
    pub(super) fn come_back(&mut self, leaf: NodeId) -> Checked {
        if self.catalog.leaves[&leaf].behind {
            if !self.catalog.leaves.keys().any(|other| self.serves(*other)) {
                return Ok(());
            }
            self.decide(&Command::Receive { address: address(leaf) })?;
            self.reference.has.insert(leaf, self.reference.written);
        }
        self.decide(&Command::SetLeafState { address: address(leaf), state: LeafState::Online })
    }

    /// No leaf answers without a change, and none waits for what only those have that wait themselves.
    pub(super) fn check_reference(&self) -> Checked {
        for (id, leaf) in &self.catalog.leaves {
            let has = self.reference.has.get(id).copied().unwrap_or(0);
            prop_assert!(leaf.behind || has == self.reference.written, "leaf {id:?} lacks changes of REFERENCE tables: {leaf:?}");
        }
        Ok(())
    }

    /// Every leaf that lives is online again, unless those that have missed nothing are away.
    pub(super) fn check_return(&self) -> Checked {
        let live = |(id, leaf): &(&NodeId, &Leaf)| self.up.contains(id) && leaf.state != LeafState::Detached;
        let live: Vec<(&NodeId, &Leaf)> = self.catalog.leaves.iter().filter(live).collect();
        let possible = live.iter().any(|(_, leaf)| !leaf.behind);
        let waits = live.iter().find(|(_, leaf)| leaf.state != LeafState::Online);
        prop_assert!(!possible || waits.is_none(), "a leaf stays off line: {waits:?}");
        Ok(())
    }
}
