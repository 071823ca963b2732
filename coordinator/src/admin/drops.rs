//! Drops a table or database on a leaf by its name, and creates the one that takes the name.
//!
//! A leader can be paused at any point, and its successor can give the name to a new object. So the leader gets a ticket from the leaf,
//! confirms that it still leads, and only then checks the catalog. The leaf refuses the changes if another leader has asked for a ticket since.

use stoa_catalog::Catalog;
use stoa_engine::Error;
use stoa_rpc::leaf::{Change, LeafService};
use stoa_rpc::{Failure, FailureKind, Result};

use super::ClusterAdmin;
use super::leader::leader_term;
use super::moves::is_online;

/// Confirms the leadership, and voids the drops that former leaders may still send to a leaf.
pub(super) fn take_ticket(admin: &ClusterAdmin, leaf: &dyn LeafService) -> Result<u64> {
    let deposed = || Failure::new(FailureKind::Retryable, "this coordinator is no longer the leader");
    let term = leader_term(admin).ok_or_else(deposed)?;
    let ticket = leaf.drop_ticket(term)?;
    admin.confirm().map_err(Error::into_failure)?;
    if leader_term(admin) == Some(term) { Ok(ticket) } else { Err(deposed()) }
}

/// Sends changes to a leaf, in order. If the first is a drop, all need the leadership, and that the object is not in use there.
pub(crate) fn send_changes(admin: &ClusterAdmin, (address, leaf): (&str, &dyn LeafService), changes: &[Change]) -> Result<()> {
    let [first @ (Change::DropDatabase(name) | Change::DropTable { table: name, .. }), ..] = changes else {
        return changes.iter().try_for_each(|change| leaf.change(change.clone()));
    };
    let ticket = take_ticket(admin, leaf)?;
    if is_in_use(&admin.catalog(), address, first) {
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
