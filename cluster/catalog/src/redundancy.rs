//! Availability groups, and changes of a database's redundancy.

use crate::placement::{self, GROUPS, THIRD_GROUP};
use crate::{Catalog, CatalogError, Job, LeafState, NodeId};

impl Catalog {
    /// The number of availability groups that have an online leaf.
    #[must_use]
    pub fn online_groups(&self) -> u8 {
        placement::groups(&self.online_leaves(None)).len() as u8
    }

    /// The online leaves as placement sees them.
    pub(crate) fn online_leaves(&self, drained: Option<NodeId>) -> Vec<placement::Leaf> {
        let online = self.leaves.iter().filter(|(_, leaf)| leaf.state == LeafState::Online);
        online
            .map(|(id, leaf)| placement::Leaf { id: *id, group: leaf.group, pair: leaf.pair, draining: drained == Some(*id) })
            .collect()
    }

    /// The requested group, or else the smallest. Only an operator starts the third group.
    pub(crate) fn group_of_new_leaf(&self, requested: Option<u8>) -> Result<u8, CatalogError> {
        let size = |group: &u8| self.leaves.values().filter(|leaf| leaf.group == *group).count();
        let third = Some(THIRD_GROUP).filter(|group| size(group) > 0);
        match requested {
            Some(group @ 1..=THIRD_GROUP) => Ok(group),
            Some(group) => Err(CatalogError::Group(group)),
            None => Ok(GROUPS.into_iter().chain(third).min_by_key(size).unwrap_or(1)),
        }
    }

    /// Repeating a change that is still running succeeds, so that a statement can be retried on a new leader.
    pub(crate) fn set_redundancy(&mut self, name: &str, redundancy: u8) -> Result<(), CatalogError> {
        let database = self.database(name)?;
        placement::targets(redundancy, &self.online_leaves(None))?;
        if database.job == Some(Job::ChangeRedundancy) && database.redundancy != redundancy {
            let name = database.sql_name();
            let what = format!("database '{name}' is changing to redundancy {}", database.redundancy);
            return Err(CatalogError::Refused(format!("{what}: wait for it, or run CANCEL REBALANCE ON {name}")));
        }
        self.set_job(name, Some(Job::ChangeRedundancy))?;
        self.database_mut(name)?.redundancy = redundancy;
        Ok(())
    }
}
