//! REFERENCE tables, modelled as a count of changes. A leaf has all of them or takes no part.

use stoa_catalog::{Command, LeafState, NodeId};
use stoa_rpc::replication::{ReferenceCommit, ReferenceState};

use super::events::Event;
use super::world::{DATABASE, LEAVES, World};

impl World {
    pub fn serves_reference(&self, leaf: NodeId) -> bool {
        self.catalog.is_online(leaf) && self.leaves[&leaf].process.compared
    }

    pub fn check_reference(&self, leaf: NodeId) {
        assert_eq!(self.leaves[&leaf].stored.reference, Some(self.reference), "stale REFERENCE tables on {leaf:?}");
    }

    /// A client changes them on every leaf that has missed nothing.
    pub fn change_reference(&mut self) {
        let current: Vec<NodeId> = LEAVES.into_iter().filter(|leaf| !self.catalog.leaves[leaf].behind).collect();
        if current.iter().all(|leaf| self.serves_reference(*leaf)) {
            for leaf in current {
                self.check_reference(leaf);
                self.leaf(leaf).stored.reference = Some(self.reference + 1);
            }
            self.reference += 1;
        } else if let Some(online) = current.into_iter().find(|leaf| self.serves_reference(*leaf)) {
            // The client waits, and a leaf reports the attempt.
            let process = &mut self.leaf(online).process;
            process.reference_changed = process.version + 1;
        }
    }

    /// Takes out a leaf that has lost changes. Returns whether its report may be processed.
    pub fn compare_reference(&mut self, id: NodeId) -> bool {
        if self.catalog.leaves[&id].behind {
            return true;
        }
        let (leaf, watermarks) = (&self.leaves[&id], &mut self.leader.watermarks);
        let changes = leaf.stored.reference.unwrap_or(0);
        let last = ReferenceCommit { timestamp: changes, transaction: changes, version: 1 };
        let state = ReferenceState { database: DATABASE.into(), last, version: 1, reopened: true, ..ReferenceState::default() };
        let outdated = watermarks.reference_commits(&self.catalog, id).values().any(|commit| state.lacks(commit));
        watermarks.note_reference(id, vec![state]);
        if leaf.stored.reference.is_some() {
            if !outdated {
                return leaf.process.compared || watermarks.knows_others(&self.catalog, id);
            }
            self.record(Event::OutdatedReference, id);
        }
        self.take_out(id);
        self.change(&Command::FallBehind { address: self.address(id) });
        false
    }

    /// An offline leaf answers. It returns unless it is fenced, or has missed changes that no other leaf can send.
    pub fn rejoin(&mut self, leaf: NodeId) -> bool {
        let fencing = &self.leader.fencing;
        if !fencing.is_informed(&self.catalog) || fencing.keeps_out(&self.catalog, leaf).is_some() {
            return false;
        }
        if self.catalog.leaves[&leaf].behind {
            let Some(source) = LEAVES.into_iter().find(|other| self.serves_reference(*other)) else { return false };
            self.change(&Command::Receive { address: self.address(leaf) });
            self.leaf(leaf).stored.reference = self.leaves[&source].stored.reference;
        }
        self.change(&Command::SetLeafState { address: self.address(leaf), state: LeafState::Online });
        true
    }
}
