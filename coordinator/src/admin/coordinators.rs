//! Coordinators that join and leave.

use std::time::{Duration, Instant};

use stoa_admin::AdminCommand;
use stoa_catalog::{Catalog, Command, NodeId};
use stoa_consensus::Consensus;
use stoa_engine::{Error, Outcome, Result};
use stoa_rpc::peer::PeerService;

use super::ClusterAdmin;
use crate::membership::consensus_error;

/// How long one that is removed may take to have what is decided.
const GONE: Duration = Duration::from_secs(2);

impl ClusterAdmin {
    /// Adds a coordinator that runs and has no part in a cluster. One that lost its disk comes back under a new number: its old one may
    /// have voted.
    pub(super) fn add_coordinator(&self, address: &str) -> Result<String> {
        let _changing = self.changing.lock();
        self.membership.peers().inspect(address, |peer| self.add_peer(address, peer))?
    }

    fn add_peer(&self, address: &str, peer: &dyn PeerService) -> Result<String> {
        let consensus = self.membership.consensus()?;
        let status = peer.status()?;
        let known = self.catalog().coordinator(address).map(|(id, _)| id);
        let voter = |id| consensus.members().iter().any(|member| member.id == id && member.voter);
        match known {
            _ if ![0, self.catalog().cluster_id].contains(&peer.node_info().identity.cluster) => {
                return Err(elsewhere(address, status.node));
            }
            Some(id) if status.node == id.0 && voter(id) => {
                return Err(Error::Invalid(format!("coordinator '{address}' already exists")));
            }
            Some(id) if status.node != 0 && status.node != id.0 => return Err(elsewhere(address, status.node)),
            Some(id) if status.node == 0 => {
                consensus.remove_voter(id).map_err(consensus_error)?;
                self.membership.change(&Command::RemoveCoordinator { address: address.to_owned() })?;
            }
            None if status.node != 0 => return Err(elsewhere(address, status.node)),
            _ => {}
        }
        if self.catalog().coordinator(address).is_none() {
            self.membership.change(&Command::AddCoordinator { address: address.to_owned() })?;
        }
        let id = self.catalog().coordinator(address).map(|(id, _)| id);
        let id = id.ok_or_else(|| Error::retryable(format!("coordinator '{address}' was removed while it was being added")))?;
        peer.adopt(id.0)?;
        consensus.add_voter(id, address).map_err(consensus_error)?;
        Ok(format!("coordinator {address} added"))
    }

    /// Removes a coordinator, which may be the leader itself: another one leads then.
    pub(super) fn remove_coordinator(&self, address: &str) -> Result<String> {
        let _changing = self.changing.lock();
        let consensus = self.membership.consensus()?;
        // A try that failed half-way may have taken it out of the catalog already.
        let known = self.catalog().coordinator(address).map(|(id, _)| id);
        let member = consensus.members().into_iter().find(|member| member.address == address).map(|member| member.id);
        if known.is_some() || member.is_none() {
            self.membership.change(&Command::RemoveCoordinator { address: address.to_owned() })?;
        }
        if let Some(id) = known.or(member) {
            if id != consensus.id() {
                self.wait_for_member(address);
            }
            match consensus.remove_voter(id).map_err(consensus_error) {
                // The successor can take over before this coordinator learns of the commit, and sends it nothing afterwards.
                Err(error)
                    if error.is_retryable()
                        && id == consensus.id()
                        && is_removed(&consensus, id)
                        && self.has_successor(address) => {}
                done => done?,
            }
        }
        Ok(removed(address))
    }

    /// Whether a remaining member follows another leader than the one at `address`. Otherwise they may still need its vote.
    fn has_successor(&self, address: &str) -> bool {
        let members = self.membership.consensus().map(|consensus| consensus.members()).unwrap_or_default();
        let replies = self.ask_peers(members.into_iter().map(|member| member.address), GONE, |peer| peer.status());
        replies.into_iter().filter_map(|(_, status)| status).any(|status| !status.leader.is_empty() && status.leader != address)
    }

    /// The outcome of a forwarded command whose reply was lost, if it is a REMOVE AGGREGATOR that took effect since the catalog `before`.
    ///
    /// Removing the leader causes an election, which ends the call to it. A sole remaining voter elects itself without a timeout.
    pub(crate) fn completed_removal(&self, command: &AdminCommand, before: &Catalog) -> Option<Outcome> {
        let AdminCommand::RemoveCoordinator { address } = command else { return None };
        let (id, _) = before.coordinator(address)?;
        if !is_removed(&*self.membership.consensus().ok()?, id) {
            return None;
        }
        // The catalog change precedes the configuration in the log, but may not be applied here yet.
        let until = Instant::now() + GONE;
        loop {
            let catalog = self.catalog();
            if !catalog.coordinators.contains_key(&id) {
                return Some(Outcome::Done(removed(address)));
            }
            self.wait_for_change(catalog.version, until.checked_duration_since(Instant::now())?);
        }
    }

    /// Waits until another coordinator has heard of what is decided, but not for long: it may be gone. One that never hears that it is
    /// removed would serve for ever.
    fn wait_for_member(&self, address: &str) {
        let (version, until) = (self.catalog().version, Instant::now() + GONE);
        let has = || {
            let reply = self.ask_peers([address.to_owned()], GONE, |peer| peer.status()).pop();
            reply.and_then(|(_, status)| status).is_some_and(|status| status.version >= version)
        };
        while !has() && Instant::now() < until {
            std::thread::sleep(Duration::from_millis(20));
        }
    }
}

/// Whether the log of this node has a configuration without a coordinator. Such an entry follows a committed joint configuration.
fn is_removed(consensus: &Consensus, id: NodeId) -> bool {
    consensus.members().iter().all(|member| member.id != id)
}

fn removed(address: &str) -> String {
    format!("coordinator {address} removed")
}

fn elsewhere(address: &str, number: u64) -> Error {
    Error::Invalid(format!(
        "{address} is coordinator {number} of another cluster, or was removed from this one: stop it, empty its data directory and restart it"
    ))
}
