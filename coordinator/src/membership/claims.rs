//! Detects a coordinator that lost its data directory and has bootstrapped a second cluster.
//!
//! It cannot tell by itself, but the nodes of its former cluster keep calling its address: they *claim* it. While its catalog is empty,
//! a claim makes it unready. While coordinators claim it, it also refuses clients, and their leader may adopt it like a new node.
//! A claim by leaves alone refuses nothing, because RECOVER must be able to run.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use parking_lot::RwLock;
use stoa_replication::internal::Periods;
use stoa_rpc::replication::Identity;
use stoa_rpc::{Failure, FailureKind, Result};

use super::Membership;

/// The claims on this coordinator's address since it started.
#[derive(Default)]
pub(super) struct Claims {
    /// Set while it creates a cluster.
    pub is_founding: AtomicBool,
    /// The last coordinator that called, and when.
    coordinator: RwLock<Option<(Identity, Instant)>>,
    /// The address of the last leaf that did.
    leaf: RwLock<Option<String>>,
}

impl Claims {
    pub fn clear(&self) {
        (*self.coordinator.write(), *self.leaf.write()) = (None, None);
    }
}

fn claimed_by(caller: Identity) -> Failure {
    let what = format!("this coordinator was bootstrapped as a new cluster, but {caller} expects a member at its address");
    let way_out = "run ADD AGGREGATOR on that cluster, or stop all of its coordinators and run RECOVER FROM LEAVES here";
    Failure::new(FailureKind::Retryable, format!("{what}: {way_out}"))
}

impl Membership {
    /// Refuses a coordinator of another cluster while this one has no cluster ID, which the handshake would compare.
    pub(crate) fn check_caller(&self, caller: Identity) -> Result<()> {
        if caller.node == 0 {
            return Ok(());
        }
        let is_stranger = || {
            // This runs on the I/O thread. The lock is held only while a consensus is replaced.
            let Some(consensus) = self.consensus.try_read().and_then(|slot| slot.clone()) else { return false };
            let catalog = consensus.catalog();
            catalog.cluster_id == 0
                && (caller.cluster != 0 || catalog.last_node <= 1)
                && matches!(&consensus.members()[..], [only] if only.id == consensus.id())
        };
        if !self.claims.is_founding.load(Ordering::SeqCst) && !is_stranger() {
            return Ok(());
        }
        *self.claims.coordinator.write() = Some((caller, Instant::now()));
        Err(claimed_by(caller))
    }

    /// Answers a Raft message. Every cluster begins with node 1, so a founder would accept those of its former cluster.
    pub(crate) fn handle(&self, message: Vec<u8>) -> Result<Vec<u8>> {
        let consensus = self.consensus().map_err(stoa_engine::Error::into_failure)?;
        if self.claims.is_founding.load(Ordering::SeqCst) {
            return Err(Failure::new(FailureKind::Retryable, "this coordinator is creating a new cluster"));
        }
        Ok(consensus.handle(message))
    }

    /// A leaf that belongs to a cluster takes this coordinator for one of its own.
    pub(crate) fn note_announcement(&self, leaf: &str) {
        *self.claims.leaf.write() = Some(leaf.to_owned());
    }

    fn has_empty_catalog(&self) -> bool {
        let catalog = self.catalog();
        catalog.cluster_id == 0 && catalog.leaves.is_empty() && catalog.databases.is_empty()
    }

    /// Fails while coordinators of another cluster claim this one.
    pub(crate) fn check_unclaimed(&self) -> Result<()> {
        let last = *self.claims.coordinator.read();
        let current = last.filter(|(_, at)| at.elapsed() < Periods::DEFAULT.orphaned() && self.has_empty_catalog());
        current.map_or(Ok(()), |(caller, _)| Err(claimed_by(caller)))
    }

    /// Why this coordinator's empty catalog is probably a mistake.
    pub(crate) fn claim(&self) -> Option<String> {
        let by_coordinator = self.claims.coordinator.read().map(|(caller, _)| claimed_by(caller).message);
        let by_leaf = self.claims.leaf.read().as_ref().map(|leaf| {
            format!("this coordinator has an empty catalog, but leaf {leaf} expects its cluster here: run RECOVER FROM LEAVES")
        });
        by_coordinator.or(by_leaf).filter(|_| self.has_empty_catalog())
    }
}
