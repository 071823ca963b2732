//! What is decided about leaves and the copies of partitions: catalog and reports in, commands and orders out.

mod clocks;
mod fencing;
pub(crate) mod latency;
mod lines;
mod links;
mod moves;
mod reports;
mod rollback;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use stoa_replication::{CopyRole, FedState, Report};

use crate::{Catalog, NodeId};

pub use fencing::{Fencing, MAX_CLOCK_OFFSET};
pub use lines::{Line, of_changes, of_command};
pub use moves::{Moves, Progress, moves, progress, steps};
pub use reports::{Contact, LeafTimeouts, commands, is_gone, orders};
pub use rollback::{Watermarks, awaits_comparison, is_superseded};

/// Whether the copy of a partition on a leaf has everything that its master acknowledged, by the last reports.
#[must_use]
pub fn in_sync(catalog: &Catalog, reports: &BTreeMap<NodeId, Report>, name: &str, ordinal: u32, leaf: NodeId) -> bool {
    let partition = catalog.databases.get(name).and_then(|d| d.partitions.get(ordinal as usize));
    let (Some(partition), Some(leaf)) = (partition, catalog.leaves.get(&leaf)) else { return false };
    let report = partition.copies.master.and_then(|master| reports.get(&master));
    let copy = report.and_then(|report| report.copies.iter().find(|c| (c.database.as_str(), c.ordinal) == (name, ordinal)));
    let fed = copy.filter(|copy| copy.role == CopyRole::Master && copy.term == partition.term).map(|copy| &copy.fed);
    fed.is_some_and(|fed| fed.iter().any(|fed| fed.address == leaf.address && fed.state == FedState::InSync))
}
