//! Leaves that join, or come back.
//!
//! A leaf that was away is online again at once, with the copies that it has, unless REFERENCE tables were changed without it: then it
//! receives them first. Other leaves can come back meanwhile: the source of these tables, or the decider of a transaction on them, may be one
//! of them.

use std::sync::Arc;
use std::time::Duration;

use stoa_catalog::placement::THIRD_GROUP;
use stoa_catalog::{Catalog, Command, FeatureLevel, Leaf, LeafState};
use stoa_columnstore::{decode_definition, encode_definition};
use stoa_engine::{Error, Result};
use stoa_rpc::leaf::{Change, LeafService, REFERENCE};
use stoa_rpc::replication::Roster;

use super::drops::{send_changes, take_ticket};
use super::exclusions::is_detached;
use super::identity::assign;
use super::moves::{is_online, retry_until_online};
use super::reference::{has_all, has_dropped, is_same_table, not_for_long, reference_tables};
use super::{ClusterAdmin, invalid};
use crate::cluster::Shared;

/// How long a leaf of ADD LEAF or ATTACH LEAF waits for others that receive the REFERENCE tables.
const COPY_LIMIT: Duration = Duration::from_secs(24 * 3600);
/// The longest time between two orders to a leaf of another cluster.
const ORDERED: Duration = Duration::from_secs(1);

/// Why a leaf is brought online.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Rejoin {
    /// ADD LEAF or ATTACH LEAF.
    Requested,
    /// An offline leaf answers again. This never waits for the copy to another leaf, and stops if the leaf is detached meanwhile.
    Automatic,
}

impl Rejoin {
    fn is_overruled(self, admin: &ClusterAdmin, address: &str) -> bool {
        self == Rejoin::Automatic && is_detached(admin, address)
    }
}

impl ClusterAdmin {
    pub(super) fn add_leaf(&self, shared: &Shared, address: &str, group: Option<u8>) -> Result<String> {
        if self.has_moved_to(address) {
            return self.attach_leaf(shared, Some(address));
        }
        if group == Some(THIRD_GROUP) {
            self.require_level(FeatureLevel::V1, "availability group 3")?;
        }
        self.join(address, group)?;
        if let Err(error) = retry_until_online(|| self.rejoin(shared, address)) {
            self.decide(&Command::RemoveLeaf { address: address.to_owned(), force: true })?;
            return Err(error);
        }
        let group = self.catalog().leaf(address).map_or(1, |(_, leaf)| leaf.group);
        Ok(self.with_unused(format!("leaf {address} added to availability group {group}"), &self.databases_named(None)?))
    }

    /// Puts a leaf into the catalog that has nothing yet.
    fn join(&self, address: &str, group: Option<u8>) -> Result<()> {
        let _changing = self.changing.lock();
        let command = Command::Join { address: address.to_owned(), group };
        // Whether it can be added at all is known before anything is done.
        Catalog::clone(&self.catalog()).apply(&command).map_err(invalid)?;
        self.leaves.inspect(address, |leaf| self.prepare_new_leaf(address, leaf))??;
        self.decide(&command)?;
        // If this fails, the leaf gets its ID after its first heartbeat.
        let _ = self.assign_id(address);
        Ok(())
    }

    /// Checks that a leaf is unused and empty, clears its former identity, and creates the databases on it.
    fn prepare_new_leaf(&self, address: &str, leaf: &dyn LeafService) -> Result<()> {
        self.check_unused(address, leaf)?;
        let held = leaf.status()?;
        if let Some(database) = held.iter().find(|d| !d.ordinals.is_empty()) {
            let what = format!("leaf {address} has partitions of database '{}': only an empty leaf can be added", database.name);
            return Err(Error::Invalid(what));
        }
        if leaf.node_info().identity.node != 0 {
            assign(leaf, Roster::default())?;
        }
        for database in self.catalog().databases.values() {
            let name = database.name.to_lowercase();
            if held.iter().any(|held| held.name == name) {
                send_changes(self, (address, leaf), &[Change::DropDatabase(name.clone())])?;
            }
            leaf.change(Change::CreatePartitions { database: name, ordinals: vec![] })?;
        }
        Ok(())
    }

    /// Refuses a leaf that a cluster has: this one, under another name, or another one. A process has a number of its own, whatever it is
    /// called.
    fn check_unused(&self, address: &str, leaf: &dyn LeafService) -> Result<()> {
        let silent = leaf.holdings()?.silent;
        let process = leaf.heartbeat(&Arc::default())?.incarnation;
        let (catalog, mut known) = (self.catalog(), self.supervision.reports());
        let heard = |other: &Leaf| catalog.leaf(&other.address).is_some_and(|(id, _)| known.contains_key(&id));
        let asked = self.ask_reports(|other| is_online(other) || !heard(other));
        known.extend(asked);
        let mut same =
            known.iter().filter(|(_, report)| report.incarnation == process).filter_map(|(id, _)| catalog.leaves.get(id));
        if let Some(Leaf { address: other, .. }) = same.next() {
            return Err(Error::Invalid(format!("{address} already exists in this cluster as leaf {other}")));
        }
        if silent < ORDERED {
            // A leaf that was removed here shortly before gets no more orders.
            std::thread::sleep(ORDERED);
            if leaf.holdings()?.silent < ORDERED / 2 {
                let what = format!("leaf {address} belongs to another cluster");
                return Err(Error::Invalid(format!("{what}: run REMOVE LEAF there first")));
            }
        }
        Ok(())
    }

    /// Brings an offline or detached leaf online.
    pub(super) fn rejoin(&self, shared: &Shared, address: &str) -> Result<()> {
        if self.try_rejoin(shared, address, Rejoin::Requested)? {
            return Ok(());
        }
        Err(Error::retryable("the REFERENCE tables are being copied to another leaf"))
    }

    /// As [`ClusterAdmin::rejoin`], but returns false if the REFERENCE tables are still being copied to another leaf.
    pub(crate) fn try_rejoin(&self, shared: &Shared, address: &str, reason: Rejoin) -> Result<bool> {
        if self.return_whole(address, reason)? {
            return Ok(true);
        }
        let limit = if reason == Rejoin::Requested { COPY_LIMIT } else { Duration::ZERO };
        let Some(_giving) = self.giving.try_lock_for(limit) else {
            return Ok(false);
        };
        if self.catalog().leaf(address).is_none_or(|(_, leaf)| is_online(leaf)) {
            return Ok(true);
        }
        // A former leader must not drop what the leaf gets now.
        take_ticket(self, &*self.leaves.leaf(address)?)?;
        self.give_reference(shared, address)?;
        let _changing = self.changing.lock();
        // Databases and tables may have been made meanwhile.
        if !self.is_whole(address)? {
            self.decide(&Command::FallBehind { address: address.to_owned() })?;
            return Err(Error::retryable(format!(
                "databases or tables were created while leaf {address} was being synchronized"
            )));
        }
        self.let_in(address, reason).map(|()| true)
    }

    /// Brings a leaf online if it lacks nothing. Returns false if it needs the REFERENCE tables first.
    fn return_whole(&self, address: &str, reason: Rejoin) -> Result<bool> {
        let _changing = self.changing.lock();
        if reason.is_overruled(self, address) {
            return Ok(true);
        }
        let catalog = self.catalog();
        let Some((_, leaf)) = catalog.leaf(address).filter(|(_, leaf)| !is_online(leaf)) else { return Ok(true) };
        // What waits there for a role that it does not have any more ends now.
        self.order(&[address.to_owned()])?;
        if leaf.behind {
            return Ok(false);
        }
        if !self.is_whole(address)? || !has_dropped(&catalog, &self.leaves.leaf(address)?.holdings()?) {
            self.decide(&Command::FallBehind { address: address.to_owned() })?;
            return Ok(false);
        }
        match self.let_in(address, reason) {
            // Changes of REFERENCE tables went on without it meanwhile.
            Err(_) if self.catalog().leaf(address).is_some_and(|(_, leaf)| leaf.behind) => Ok(false),
            done => done.map(|()| true),
        }
    }

    /// Whether a leaf has what there is of each database on every leaf.
    pub(crate) fn is_whole(&self, address: &str) -> Result<bool> {
        loop {
            let catalog = self.catalog();
            let whole = has_all(&catalog, &self.leaves.leaf(address)?.holdings()?);
            // What is dropped just now may be in the one and not in the other.
            if whole || self.catalog().version == catalog.version {
                return Ok(whole);
            }
        }
    }

    /// Marks a leaf online. The caller holds `changing`, as DETACH LEAF does.
    fn let_in(&self, address: &str, reason: Rejoin) -> Result<()> {
        // This confirms the leadership, so the catalog then also shows a DETACH LEAF that the former leader ran.
        self.bring_up_to_date(address, &*self.leaves.leaf(address)?)?;
        if reason.is_overruled(self, address) {
            // Writes to the REFERENCE tables wait until a copy is declared over.
            let receives = self.catalog().leaf(address).is_some_and(|(_, leaf)| leaf.receives);
            return if receives { self.decide(&Command::FallBehind { address: address.to_owned() }) } else { Ok(()) };
        }
        // What was done for it may have taken longer than a leaf may be silent.
        if let Some((id, _)) = self.catalog().leaf(address) {
            self.supervision.heard(id);
        }
        self.decide(&Command::SetLeafState { address: address.to_owned(), state: LeafState::Online })?;
        tracing::info!(leaf = address, "leaf joined");
        Ok(())
    }

    /// Has a leaf that was away drop the REFERENCE tables that were dropped meanwhile, and gives the others the definitions of now.
    fn bring_up_to_date(&self, address: &str, leaf: &dyn LeafService) -> Result<()> {
        let (held, doubts) = (leaf.holdings()?, leaf.in_doubt()?);
        // What is not in the catalog after that was dropped, and not made meanwhile by another coordinator that leads.
        take_ticket(self, leaf)?;
        let catalog = self.catalog();
        for copy in held.copies.iter().filter(|copy| copy.ordinal == REFERENCE) {
            let Some(known) = catalog.databases.get(&copy.database) else { continue };
            for held in copy.tables.iter().filter_map(|table| decode_definition(table).ok()) {
                let (database, table) = (copy.database.clone(), held.name.clone());
                // The table may have been published or renamed, or replaced with a sharded one.
                let continued = reference_tables(known).find(|def| is_same_table(def, &held));
                match continued.or_else(|| known.tables.get(&table.to_lowercase()).map(stoa_catalog::Definition::table)) {
                    None => send_changes(self, (address, leaf), &[Change::DropTable { database, table }])
                        .map_err(|failure| not_for_long(failure.into()))?,
                    // With a transaction in doubt the change would wait for it: the leaf gets the definition when the table is used.
                    Some(def) if held.version() < def.version() && !doubts.iter().any(|one| one.ordinal == REFERENCE) => {
                        let _ = leaf.change(Change::AlterTable { database, definition: encode_definition(def) });
                    }
                    Some(_) => {}
                }
            }
        }
        Ok(())
    }
}
