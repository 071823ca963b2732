//! Drops a table or database on a leaf by its name, and creates the one that takes the name.
//!
//! A leader can be paused at any point, and its successor can give the name to a new object. So the leader gets a ticket from the leaf,
//! confirms that it still leads, and only then checks the catalog. The leaf refuses the changes if another leader has asked for a ticket since.

use std::collections::HashMap;

use stoa_catalog::{Catalog, FeatureLevel};
use stoa_engine::Error;
use stoa_rpc::leaf::{Change, LeafService};
use stoa_rpc::{Failure, FailureKind, Result, parallel};

use super::ClusterAdmin;
use super::leader::leader_term;
use super::moves::is_online;

/// The tickets of several leaves, which share one confirmation of the leadership.
pub(crate) struct LeafTickets<'a> {
    admin: &'a ClusterAdmin,
    issued: HashMap<&'a str, Result<u64>>,
}

impl<'a> LeafTickets<'a> {
    /// Asks all leaves at once, and waits for each. If one does not answer, only what is sent to it fails.
    pub fn take(admin: &'a ClusterAdmin, addresses: &'a [String]) -> Result<LeafTickets<'a>> {
        if admin.leaves.feature_level() < FeatureLevel::V2 {
            // Older leaves check no tickets, so each drop needs a confirmation of its own, just before it.
            return Ok(LeafTickets { admin, issued: HashMap::new() });
        }
        let ask = |term| parallel::map(addresses, addresses.len(), |address| admin.leaves.leaf(address)?.drop_ticket(term));
        let issued = confirmed(admin, |term| Ok(ask(term)))?;
        Ok(LeafTickets { admin, issued: addresses.iter().map(String::as_str).zip(issued).collect() })
    }

    /// Like [`send_changes`], but with the leaf's ticket if there is one.
    pub fn send(&self, address: &str, changes: &[Change]) -> Result<()> {
        let ticket = self.issued.get(address).cloned().transpose()?;
        let leaf = self.admin.leaves.leaf(address)?;
        match ticket {
            Some(ticket) => redeem(self.admin, (address, &*leaf), ticket, changes),
            None => send_changes(self.admin, (address, &*leaf), changes),
        }
    }
}

/// Confirms the leadership, and voids the drops that former leaders may still send to a leaf.
pub(super) fn take_ticket(admin: &ClusterAdmin, leaf: &dyn LeafService) -> Result<u64> {
    confirmed(admin, |term| leaf.drop_ticket(term))
}

/// Sends a leaf a drop and the changes that follow it, in order. Fails if the object is in use there.
pub(crate) fn send_changes(admin: &ClusterAdmin, (address, leaf): (&str, &dyn LeafService), changes: &[Change]) -> Result<()> {
    redeem(admin, (address, leaf), take_ticket(admin, leaf)?, changes)
}

/// Drops a database that the catalog does not have from as many of the leaves as possible. Returns whether all dropped it.
pub(super) fn drop_database(admin: &ClusterAdmin, addresses: &[String], name: &str) -> bool {
    let Ok(tickets) = LeafTickets::take(admin, addresses) else { return false };
    let changes = [Change::DropDatabase(name.to_lowercase())];
    parallel::map(addresses, addresses.len(), |address| tickets.send(address, &changes)).iter().all(Result::is_ok)
}

/// Asks for tickets in this leader's term, and then confirms that the term has not ended.
fn confirmed<T>(admin: &ClusterAdmin, ask: impl FnOnce(u64) -> Result<T>) -> Result<T> {
    let deposed = || Failure::new(FailureKind::Retryable, "this coordinator is no longer the leader");
    let term = leader_term(admin).ok_or_else(deposed)?;
    let issued = ask(term)?;
    admin.confirm().map_err(Error::into_failure)?;
    if leader_term(admin) == Some(term) { Ok(issued) } else { Err(deposed()) }
}

fn redeem(admin: &ClusterAdmin, (address, leaf): (&str, &dyn LeafService), ticket: u64, changes: &[Change]) -> Result<()> {
    if let [first @ (Change::DropDatabase(name) | Change::DropTable { table: name, .. }), ..] = changes
        && is_in_use(&admin.catalog(), address, first)
    {
        return Err(Failure::new(FailureKind::Retryable, format!("'{name}' has been created by another statement")));
    }
    changes.iter().try_for_each(|change| leaf.change_with_ticket(ticket, change.clone()))
}

/// A leaf that is being added has no part in any database, and one that is not online may get new REFERENCE tables.
fn is_in_use(catalog: &Catalog, address: &str, change: &Change) -> bool {
    let Some((_, leaf)) = catalog.leaf(address) else { return false };
    match change {
        Change::DropDatabase(name) => catalog.databases.contains_key(name),
        Change::DropTable { database, table } => {
            let found = catalog.database(database).ok().and_then(|database| database.tables.get(&table.to_lowercase()));
            found.is_some_and(|found| is_online(leaf) || !found.table().reference)
        }
        _ => false,
    }
}
