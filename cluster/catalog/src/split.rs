//! SPLIT PARTITIONS in the catalog.
//!
//! A split replaces a database with one of the same SQL name, a new storage name and twice the partitions, so no message about the old layout
//! can reach the new one. Leaves build the new partitions during an *attempt*. [`SplitChange::Commit`] is the commit point; an attempt that
//! the catalog no longer lists has aborted. Leaves learn either outcome from their orders.
//!
//! State that outlives a split must use the SQL name, `Catalog::current_name` or `Catalog::descendants`.

use std::ops::Range;

use serde::{Deserialize, Serialize};
use stoa_columnstore::MAX_PARTITIONS;
use stoa_replication::{Holdings, SplitOrder, split_name};

use crate::{Applied, Catalog, CatalogError, Database, LeafState, NodeId, Partition};

/// The splits of a database.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Splits {
    /// The current attempt of a requested split: the catalog version at which it began.
    pub pending: Option<u64>,
    /// The committed attempts, oldest first, each with the storage name that it retired.
    pub committed: Vec<(u64, String)>,
}

impl Splits {
    /// Whether no split is requested or has committed.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        *self == Splits::default()
    }

    /// How often the database was split since it had a storage name; `None` if that is not a former name.
    fn since(&self, former: &str) -> Option<usize> {
        self.committed.iter().position(|(_, name)| name.eq_ignore_ascii_case(former)).map(|at| self.committed.len() - at)
    }
}

/// What an attempt relies on. It commits only if none of it has changed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SplitPlan {
    /// The attempt.
    pub attempt: u64,
    /// The partitions before the split.
    pub partitions: Vec<Partition>,
    /// The online leaves. All take part, because all have the REFERENCE tables.
    pub leaves: Vec<NodeId>,
}

/// A change of [`Splits`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SplitChange {
    /// Requests a split, unless one is pending.
    Request,
    /// Aborts the current attempt and begins the next.
    Retry,
    /// Aborts the current attempt and withdraws the request.
    Cancel,
    /// Switches to the new partitions, which all leaves have built.
    Commit(SplitPlan),
}

impl Catalog {
    /// The database that had a storage name before it was split.
    #[must_use]
    pub fn split_from(&self, former: &str) -> Option<&Database> {
        self.databases.values().find(|database| database.splits.since(former).is_some())
    }

    /// The current storage name for a current or former one, in lower case.
    #[must_use]
    pub fn current_name(&self, stored: &str) -> String {
        self.descendants(stored, 0).0
    }

    /// The storage name and the ordinals that a partition has become. Each has the transaction outcomes that the partition had.
    #[must_use]
    pub fn descendants(&self, stored: &str, ordinal: u32) -> (String, Range<u32>) {
        let database = self.databases.get(&stored.to_lowercase()).or_else(|| self.split_from(stored));
        let count = 2u32.saturating_pow(database.and_then(|database| database.splits.since(stored)).unwrap_or(0) as u32);
        let first = ordinal.saturating_mul(count);
        (database.map_or(stored, |database| &database.name).to_lowercase(), first..first.saturating_add(count))
    }

    /// Whether leaves may be building partitions under a storage name.
    #[must_use]
    pub fn is_split_target(&self, stored: &str) -> bool {
        self.databases.iter().any(|(name, database)| database.splits.pending.is_some_and(|at| split_name(name, at) == stored))
    }

    /// The attempts that have not aborted.
    #[must_use]
    pub fn split_orders(&self) -> Vec<SplitOrder> {
        let mut orders = Vec::new();
        for Database { splits, .. } in self.databases.values() {
            orders.extend(splits.committed.iter().map(|&(attempt, _)| SplitOrder { attempt, committed: true }));
            orders.extend(splits.pending.map(|attempt| SplitOrder { attempt, committed: false }));
        }
        orders
    }

    /// Plans the current attempt of a database.
    ///
    /// # Errors
    /// Why it cannot be split now.
    pub fn plan_split(&self, database: &Database) -> Result<SplitPlan, CatalogError> {
        if let Some(why) = self.split_obstacle(database) {
            return Err(CatalogError::Refused(format!("cannot split database '{}': {why}", database.sql_name())));
        }
        let leaves = self.leaves.keys().copied().filter(|id| self.is_online(*id)).collect();
        Ok(SplitPlan { attempt: database.splits.pending.unwrap_or(0), partitions: database.partitions.clone(), leaves })
    }

    fn split_obstacle(&self, database: &Database) -> Option<String> {
        if 2 * database.partitions.len() > MAX_PARTITIONS as usize {
            return Some(format!("it has {} partitions, and the limit is {MAX_PARTITIONS}", database.partitions.len()));
        }
        if database.job.is_some() {
            return Some("its partitions are being moved (see SHOW REBALANCE STATUS)".to_owned());
        }
        if let Some(leaf) = self.leaves.values().find(|leaf| leaf.receives) {
            return Some(format!("leaf {} is receiving the REFERENCE tables", leaf.address));
        }
        database.partitions.iter().enumerate().find_map(|(ordinal, Partition { copies, .. })| {
            let address = |id: NodeId| self.leaves.get(&id).map_or("", |leaf| &leaf.address);
            if let Some(leaf) = copies.all().find(|id| !self.is_online(*id)).map(address) {
                return Some(format!(
                    "leaf {leaf} has a copy of partition {ordinal} and is not online; bring it back or remove it"
                ));
            }
            if let Some(leaf) = copies.spares.first().copied().map(address) {
                let hint = "wait for it, or run REBALANCE PARTITIONS";
                return Some(format!("the copy of partition {ordinal} on leaf {leaf} is not a synchronized replica; {hint}"));
            }
            copies.master.is_none().then(|| format!("partition {ordinal} has no master"))
        })
    }

    pub(crate) fn change_split(&mut self, name: &str, change: &SplitChange) -> Applied {
        let (database, next) = (self.database(name)?, self.version + 1);
        let pending = match change {
            SplitChange::Request => database.splits.pending.or(Some(next)),
            SplitChange::Retry => database.splits.pending.and(Some(next)),
            SplitChange::Cancel => None,
            SplitChange::Commit(plan) => {
                let is_taken = self.databases.contains_key(&split_name(&name.to_lowercase(), plan.attempt));
                if is_taken || database.splits.pending.is_none() || self.plan_split(database)? != *plan {
                    return Err(CatalogError::Stale("leaves or partitions changed during the split".to_owned()));
                }
                self.commit_split(&name.to_lowercase(), plan.attempt);
                return Ok(());
            }
        };
        self.database_mut(name)?.splits.pending = pending;
        Ok(())
    }

    fn commit_split(&mut self, key: &str, attempt: u64) {
        let Some(mut database) = self.databases.remove(key) else { return };
        database.alias = Some(database.sql_name().to_owned());
        database.name = split_name(key, attempt);
        let children = |parent: Partition| std::iter::repeat_n(Partition { term: 1, ..parent }, 2);
        database.partitions = database.partitions.into_iter().flat_map(children).collect();
        database.splits.pending = None;
        database.splits.committed.push((attempt, key.to_owned()));
        self.databases.insert(database.name.clone(), database);
        // They have the REFERENCE tables only under the former name.
        self.leaves.values_mut().filter(|leaf| leaf.state != LeafState::Online).for_each(|leaf| leaf.behind = true);
    }

    /// Decides the pending attempts of a catalog backup. One has committed if a leaf has replaced the old partitions with the new ones.
    pub(crate) fn recover_splits(&mut self, leaves: &[&Holdings]) {
        let pending =
            self.databases.iter_mut().filter_map(|(key, database)| Some((key.clone(), database.splits.pending.take()?)));
        for (key, attempt) in pending.collect::<Vec<_>>() {
            let has = |leaf: &Holdings, name: &str| leaf.copies.iter().any(|copy| copy.database == name);
            if leaves.iter().any(|leaf| has(leaf, &split_name(&key, attempt)) && !has(leaf, &key)) {
                self.commit_split(&key, attempt);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use stoa_replication::HeldCopy;

    use super::*;
    use crate::Command;
    use crate::placement::PlacementKind;

    fn change(catalog: &mut Catalog, change: SplitChange) -> Applied {
        catalog.apply(&Command::Split { database: catalog.current_name("d"), change })
    }

    fn requested(partitions: u32) -> Catalog {
        let mut catalog = Catalog::default();
        catalog.apply(&Command::AddLeaf { address: "a:1".into(), group: None }).unwrap();
        catalog.create_database("D", partitions, 1, PlacementKind::LoadBalanced, false).unwrap();
        change(&mut catalog, SplitChange::Request).unwrap();
        catalog
    }

    fn commit(catalog: &Catalog) -> SplitChange {
        SplitChange::Commit(catalog.plan_split(catalog.resolve("d").unwrap()).unwrap())
    }

    #[test]
    fn only_the_current_attempt_commits() {
        let split = |change| Command::Split { database: "d".into(), change };
        let new_term = Command::BeginTerm { database: "d".into(), partition: 0, term: 1 };
        let new_leaf = Command::AddLeaf { address: "b:1".into(), group: None };
        for between in [split(SplitChange::Retry), split(SplitChange::Cancel), new_term, new_leaf] {
            let mut catalog = requested(3);
            let outdated = commit(&catalog);
            catalog.apply(&between).unwrap();
            assert!(change(&mut catalog, outdated).is_err(), "{between:?}");
        }
    }

    #[test]
    fn former_names_lead_to_definitions_but_not_to_partitions() {
        let mut catalog = requested(3);
        for _ in 0..2 {
            let commit = commit(&catalog);
            change(&mut catalog, commit).unwrap();
            change(&mut catalog, SplitChange::Request).unwrap();
        }
        assert_eq!(catalog.descendants("d", 2), (catalog.resolve("d").unwrap().name.clone(), 8..12));
        assert_eq!(catalog.sql_name("d"), "D");
        catalog.apply(&Command::SetCollation { database: "d".into(), collation: "nocase".into() }).unwrap();
        assert!(catalog.apply(&Command::BeginTerm { database: "d".into(), partition: 0, term: 1 }).is_err());
        catalog.apply(&Command::RenameDatabase { from: "d".into(), to: "e".into() }).unwrap();
        assert_ne!(catalog.new_storage_name("d").unwrap(), "d");
    }

    #[test]
    fn the_partition_limit_holds() {
        for (partitions, fits) in [(MAX_PARTITIONS / 2, true), (MAX_PARTITIONS / 2 + 1, false)] {
            let catalog = requested(partitions);
            assert_eq!(catalog.plan_split(&catalog.databases["d"]).is_ok(), fits);
        }
    }

    #[test]
    fn recovery_commits_a_split_that_a_leaf_has_applied() {
        for (names, partitions) in [(&["d"][..], 3), (&["d", "d__split2"], 3), (&["d__split2"], 6)] {
            let mut catalog = requested(3);
            let copies = names.iter().map(|name| HeldCopy { database: (*name).into(), ..HeldCopy::default() }).collect();
            catalog.recover_splits(&[&Holdings { copies, ..Holdings::default() }]);
            let database = catalog.resolve("d").unwrap();
            assert_eq!((database.partitions.len(), database.splits.pending), (partitions, None));
        }
    }
}
