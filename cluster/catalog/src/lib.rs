//! The catalog: which leaves, databases, tables and partitions there are, as a state machine.
//!
//! [`Catalog::apply`] is the only way to change it: the same commands in the same order give the same catalog on every coordinator. A
//! command that fails changes nothing. What stays true:
//! - every master and replica of a partition is a leaf of the catalog;
//! - a partition's term never goes down, and goes up whenever its master changes;
//! - the copies of a partition with a role are in different availability groups, and a partition has no two copies on one leaf;
//! - names of databases, of users, and of tables and views within a database, are unique without regard to case.

#![forbid(unsafe_code)]

mod accounts;
mod archives;
mod command;
mod coordinators;
mod database_names;
pub mod decisions;
mod definition;
mod delta;
mod features;
pub mod identity;
pub mod placement;
pub mod recovery;
mod redundancy;
mod roles;
mod split;
mod standing;
mod supplement;
#[cfg(test)]
mod tests;
mod tombstones;
mod users;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use stoa_admin::{PoolCommand, ResourcePools};
use stoa_columnstore::TableDef;

use crate::accounts::AccountChange;
use crate::placement::{Copies, PlacementKind};

pub use command::{CatalogError, Command};
pub use coordinators::Coordinator;
pub use definition::Definition;
pub use delta::{CatalogDelta, differences};
pub use roles::PartitionChange;
pub use split::{SplitChange, SplitPlan, Splits};
pub use standing::{partitions_are, ranges};
pub use stoa_replication::FeatureLevel;
pub use users::{Grants, Privilege, Scope, User};

/// Items for the other crates of the workspace. They are not part of the Rust API.
#[doc(hidden)]
pub mod internal {
    pub use crate::accounts::{
        AccountChange, AccountDetails, AccountExport, Accounts, Details, ObjectChange, Objects, Permit, Right, followed_column,
    };
    pub use crate::archives::{Archive, ArchiveChange, DatabaseSettings, Replaced, UNTIMED};
    pub use crate::decisions::latency::{Latencies, SLOW_LEAF_LATENCY, Signal};
    pub use crate::supplement::{Metadata, Proposal, Supplement, SupplementChange, apply};
    pub use crate::tombstones::{Tombstones, has_successor};
}

/// Names a node for as long as the cluster lives; never used again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
pub struct NodeId(pub u64);

/// Whether a leaf takes part.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum LeafState {
    /// It answers and serves.
    #[default]
    Online,
    /// It does not answer.
    Offline,
    /// It may answer, but an operator took it out.
    Detached,
}

/// A leaf.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Leaf {
    /// Where it listens, HOST:PORT.
    pub address: String,
    /// Its availability group, 1 to 3.
    pub group: u8,
    /// Its pair. Only groups 1 and 2 are paired.
    pub pair: Option<NodeId>,
    /// Whether it takes part.
    pub state: LeafState,
    /// REFERENCE tables may have been changed while it was away: it takes part again once it has a new copy of them. Until then no change
    /// of them is acknowledged without it, wherever it is.
    #[serde(default)]
    pub behind: bool,
    /// It is given a new copy of the REFERENCE tables, which do not change meanwhile.
    #[serde(default)]
    pub receives: bool,
    /// The version of the catalog since which it takes no part. A node that knows that version was alive after the leaf was lost.
    #[serde(default)]
    pub left: u64,
}

/// A partition of a database.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Partition {
    /// Counts its masters: messages of older terms are refused.
    pub term: u64,
    /// Where its copies are.
    pub copies: Copies,
}

/// A database.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Database {
    /// Its storage name, as written.
    pub name: String,
    /// Its [SQL name](Database::sql_name), if that differs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub alias: Option<String>,
    /// Copies of every partition.
    pub redundancy: u8,
    /// How second copies are spread.
    pub placement: PlacementKind,
    /// Partitions, by ordinal.
    pub partitions: Vec<Partition>,
    /// Tables, by name in lower case.
    pub tables: BTreeMap<String, Definition>,
    /// Views, by name in lower case: name as written and text.
    pub views: BTreeMap<String, (String, String)>,
    /// What an operator wants done with the copies, until it is done.
    #[serde(default)]
    pub job: Option<Job>,
    /// Whether rows count before they are on disk: `DURABILITY ASYNC`.
    #[serde(default)]
    pub asynchronous: bool,
    /// The name of the default collation of its new tables.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub collation: Option<String>,
    /// Its pending and committed splits.
    #[serde(default, skip_serializing_if = "Splits::is_empty")]
    pub splits: Splits,
}

/// What an operator wants done with the copies of a database. Steps are planned again from the copies that there are, so
/// that a new leader goes on where the last one stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Job {
    /// Copies and masters are spread evenly.
    Rebalance,
    /// They are spread evenly together with those of the other databases.
    RebalanceFull,
    /// Partitions without a replica get one; nothing else moves.
    RestoreRedundancy,
    /// A leaf is emptied.
    Drain(NodeId),
    /// Replicas are created or dropped to match a new redundancy; masters stay in place.
    ChangeRedundancy,
}

/// The catalog.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Catalog {
    /// Counts the commands that changed it.
    pub version: u64,
    /// The last number that was given to a node.
    pub last_node: u64,
    /// The level that all nodes support.
    #[serde(default, with = "features::StoredLevel")]
    pub feature_level: FeatureLevel,
    /// The cluster's random ID; 0 below [`FeatureLevel::V1`].
    #[serde(default)]
    pub cluster_id: u64,
    /// The cluster's IDs before each RECOVER. Leaves that still have one may return; coordinators may not.
    #[serde(default)]
    pub former_ids: Vec<u64>,
    /// The current IDs of leaves by the IDs that they had before a RECOVER.
    #[serde(default)]
    pub renumbered: BTreeMap<NodeId, NodeId>,
    /// The state of the leader's TTL timer, which the catalog does not interpret.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub ttl_clock: String,
    /// The leaves.
    pub leaves: BTreeMap<NodeId, Leaf>,
    /// The databases, by name in lower case.
    pub databases: BTreeMap<String, Database>,
    /// The coordinators.
    #[serde(default)]
    pub coordinators: BTreeMap<NodeId, Coordinator>,
    /// The users, by name in lower case.
    #[serde(default)]
    pub users: BTreeMap<String, User>,
    /// The resource pools, and their users.
    #[serde(default, skip_serializing_if = "ResourcePools::is_empty")]
    pub resource_pools: ResourcePools,
}

impl AsRef<ResourcePools> for Catalog {
    fn as_ref(&self) -> &ResourcePools {
        &self.resource_pools
    }
}

type Applied = Result<(), CatalogError>;

impl Catalog {
    /// Changes the catalog.
    ///
    /// # Errors
    /// Why it cannot be changed so; nothing has changed then.
    pub fn apply(&mut self, command: &Command) -> Applied {
        match command {
            Command::AddLeaf { address, group } => self.add_leaf(address, *group)?,
            Command::RemoveLeaf { address, force } => self.remove_leaf(address, *force)?,
            Command::CreateDatabase { name, partitions, redundancy, placement, asynchronous } => {
                self.create_database(name, *partitions, *redundancy, *placement, *asynchronous)?;
            }
            Command::Recover(catalog) => self.recover(catalog)?,
            Command::AddDatabase(database) => self.add_database(database)?,
            Command::DropDatabase(name) => self.drop_database(name)?,
            Command::SetCollation { database, collation } => self.database_mut(database)?.collation = Some(collation.clone()),
            Command::RenameDatabase { from, to } => self.rename_database(from, to)?,
            Command::CreateTable { database, definition } => {
                let name = definition.table().name.clone();
                let database = self.database_mut(database)?;
                database.check_free(&name)?;
                database.add_table(definition);
            }
            Command::DropTable { database, table } => {
                let removed = self.database_mut(database)?.tables.remove(&table.to_lowercase());
                removed.ok_or_else(|| missing("table", table))?;
                self.forget_grants(database, Some(table));
            }
            Command::AlterTable { database, before, definition } => self.alter_table(database, *before, definition)?,
            Command::RenameTable { database, from, before, definition } => {
                self.rename_table(database, from, *before, definition)?;
            }
            Command::CreateView { database, name, sql, or_replace } => {
                self.database_mut(database)?.add_view(name, sql, *or_replace)?;
            }
            Command::DropView { database, name } => {
                let removed = self.database_mut(database)?.views.remove(&name.to_lowercase());
                removed.ok_or_else(|| missing("view", name))?;
                self.forget_grants(database, Some(name));
            }
            Command::SetLeafState { address, state } => self.set_leaf_state(address, *state)?,
            Command::Join { address, group } => {
                self.add_leaf(address, *group)?;
                self.leaves.values_mut().filter(|leaf| leaf.address == *address).for_each(|leaf| {
                    (leaf.state, leaf.behind, leaf.left) = (LeafState::Offline, true, self.version + 1);
                });
            }
            Command::MoveLeaf { node, address } => self.move_leaf(*node, address)?,
            Command::RaiseLevel { level, cluster_id, last_node } => self.raise_level(*level, *cluster_id, *last_node)?,
            Command::FallBehind { address } => self.fall_behind(address)?,
            Command::Receive { address } => self.receive(address)?,
            Command::AddCoordinator { address } => self.add_coordinator(address)?,
            Command::RemoveCoordinator { address } => self.remove_coordinator(address)?,
            Command::SetPartitions(changes) => self.atomically(|next| next.set_partitions(changes))?,
            Command::CreateUser { .. }
            | Command::SetPassword { .. }
            | Command::DropUser(_)
            | Command::Grant { .. }
            | Command::Revoke { .. }
            | Command::ResourcePool(PoolCommand::Assign { .. }) => {
                self.change_accounts(&mut BTreeMap::new(), AccountChange::of_command(command).as_slice())?;
            }
            Command::ResourcePool(command) => self.resource_pools.apply(command).map(drop).map_err(CatalogError::Refused)?,
            Command::TakeOut { address, state } => self.take_out(address, *state)?,
            Command::BeginTerm { database, partition, term } => self.begin_term(database, *partition, *term)?,
            Command::Split { database, change } => self.change_split(database, change)?,
            Command::SetTtlClock(state) => self.ttl_clock.clone_from(state),
            Command::SetRedundancy { database, redundancy } => self.set_redundancy(database, *redundancy)?,
            Command::SetJob { database, job } => self.set_job(database, *job)?,
            Command::Batch(commands) => self.atomically(|next| commands.iter().try_for_each(|command| next.apply(command)))?,
        }
        self.version += 1;
        Ok(())
    }

    /// Makes a change of several parts on a copy, so that it is all or nothing.
    fn atomically(&mut self, change: impl FnOnce(&mut Catalog) -> Applied) -> Applied {
        let mut next = self.clone();
        change(&mut next)?;
        *self = next;
        Ok(())
    }

    /// A database, by its storage name without regard to case.
    ///
    /// # Errors
    /// If there is none.
    pub fn database(&self, name: &str) -> Result<&Database, CatalogError> {
        self.databases.get(&name.to_lowercase()).ok_or_else(|| missing("database", name))
    }

    /// Also accepts a storage name from before a split, so that DDL which spans the split can commit.
    fn database_mut(&mut self, name: &str) -> Result<&mut Database, CatalogError> {
        self.databases.get_mut(&self.current_name(name)).ok_or_else(|| missing("database", name))
    }

    /// The leaf that listens at an address.
    #[must_use]
    pub fn leaf(&self, address: &str) -> Option<(NodeId, &Leaf)> {
        self.leaves.iter().find(|(_, leaf)| leaf.address == address).map(|(id, leaf)| (*id, leaf))
    }

    fn add_leaf(&mut self, address: &str, group: Option<u8>) -> Applied {
        if self.leaf(address).is_some() {
            return Err(CatalogError::Exists { kind: "leaf", name: address.to_owned() });
        }
        if self.coordinator(address).is_some() {
            return Err(CatalogError::Refused(format!("{address} is a coordinator of this cluster")));
        }
        let group = self.group_of_new_leaf(group)?;
        let id = NodeId(self.last_node + 1);
        self.last_node += 1;
        let (address, state) = (address.to_owned(), LeafState::Online);
        self.leaves.insert(id, Leaf { address, group, pair: None, state, behind: false, receives: false, left: 0 });
        self.pair_up();
        Ok(())
    }

    fn alter_table(&mut self, database: &str, before: u64, definition: &Definition) -> Applied {
        let def = definition.table();
        let table = self.database_mut(database)?.tables.get_mut(&def.name.to_lowercase());
        let table = table.ok_or_else(|| missing("table", &def.name))?;
        if table.table().version() != before || def.version() <= before {
            return Err(CatalogError::Stale(format!("table '{}' was altered by another statement: try again", def.name)));
        }
        *table = definition.clone();
        Ok(())
    }

    fn rename_table(&mut self, database: &str, from: &str, before: u64, definition: &Definition) -> Applied {
        let (key, name) = (from.to_lowercase(), &definition.table().name);
        let tables = self.database_mut(database)?;
        let table = tables.tables.get(&key).ok_or_else(|| missing("table", from))?.table();
        if table.version() != before || definition.table().version() <= before {
            return Err(CatalogError::Stale(format!("table '{from}' was altered by another statement: try again")));
        }
        if key != name.to_lowercase() {
            tables.check_free(name)?;
        }
        tables.tables.remove(&key);
        tables.add_table(definition);
        self.rename_in_grants(database, from, name);
        Ok(())
    }

    fn remove_leaf(&mut self, address: &str, force: bool) -> Applied {
        let (id, _) = self.leaf(address).ok_or_else(|| missing("leaf", address))?;
        let partitions = self.databases.values().flat_map(|d| &d.partitions);
        let held = partitions.filter(|p| p.copies.all().any(|copy| copy == id)).count();
        if held > 0 && !force {
            return Err(CatalogError::InUse { address: address.to_owned(), partitions: held });
        }
        self.leaves.remove(&id);
        self.leaves.values_mut().filter(|leaf| leaf.pair == Some(id)).for_each(|leaf| leaf.pair = None);
        for partition in self.databases.values_mut().flat_map(|d| &mut d.partitions) {
            partition.give_up(id);
        }
        self.pair_up();
        Ok(())
    }

    /// Pairs leaves that have no pair, those that joined first.
    fn pair_up(&mut self) {
        loop {
            let single = |group: u8| self.leaves.iter().find(|(_, l)| l.group == group && l.pair.is_none()).map(|(id, _)| *id);
            let [first, second] = placement::GROUPS.map(single);
            let (Some(first), Some(second)) = (first, second) else { return };
            self.leaves.entry(first).and_modify(|leaf| leaf.pair = Some(second));
            self.leaves.entry(second).and_modify(|leaf| leaf.pair = Some(first));
        }
    }

    fn create_database(
        &mut self,
        name: &str,
        partitions: u32,
        redundancy: u8,
        kind: PlacementKind,
        asynchronous: bool,
    ) -> Applied {
        if self.databases.contains_key(&name.to_lowercase()) {
            return Err(CatalogError::Exists { kind: "database", name: name.to_owned() });
        }
        self.check_free_database(name)?;
        if partitions == 0 || partitions > stoa_columnstore::MAX_PARTITIONS {
            return Err(CatalogError::Partitions(partitions));
        }
        // A replica counts once it has what the master has, be it nothing.
        let placed = placement::place(partitions, redundancy, kind, &self.online_leaves(None))?;
        let database = Database {
            name: name.to_owned(),
            redundancy,
            placement: kind,
            partitions: placed.into_iter().map(|copies| Partition { term: 1, copies: copies.unsynced() }).collect(),
            tables: BTreeMap::new(),
            views: BTreeMap::new(),
            job: None,
            alias: None,
            collation: None,
            splits: Splits::default(),
            asynchronous,
        };
        self.databases.insert(name.to_lowercase(), database);
        Ok(())
    }

    fn drop_database(&mut self, name: &str) -> Applied {
        self.database(name)?;
        self.forget_grants(name, None);
        self.databases.remove(&name.to_lowercase());
        Ok(())
    }

    /// The coordinators, and the users that only this one knows, stay.
    fn recover(&mut self, catalog: &Catalog) -> Applied {
        if !self.leaves.is_empty() || !self.databases.is_empty() {
            return Err(CatalogError::Refused("the catalog already has leaves or databases".to_owned()));
        }
        let mut users = catalog.users.clone();
        for (name, user) in &self.users {
            users.entry(name.clone()).or_insert_with(|| user.clone());
        }
        let (version, last_node) = (self.version.max(catalog.version), self.last_node.max(catalog.last_node));
        *self = Catalog { version, last_node, users, coordinators: std::mem::take(&mut self.coordinators), ..catalog.clone() };
        self.outdo_definitions();
        Ok(())
    }

    fn add_database(&mut self, database: &Database) -> Applied {
        self.check_free_database(database.sql_name())?;
        let name = &database.name;
        if self.databases.contains_key(&name.to_lowercase()) {
            return Err(CatalogError::Exists { kind: "database", name: name.clone() });
        }
        let online = |id: NodeId| self.leaves.get(&id).is_some_and(|leaf| leaf.state == LeafState::Online);
        let served = |partition: &Partition| {
            partition.copies.master.is_some_and(online) && partition.copies.all().all(|id| self.leaves.contains_key(&id))
        };
        if !database.partitions.iter().all(served) {
            return Err(CatalogError::Stale(format!("leaves went offline while database '{name}' was being created: try again")));
        }
        self.databases.insert(name.to_lowercase(), database.clone());
        self.outdo_definitions();
        Ok(())
    }

    /// Definitions get the version of the catalog that they are made in: those that came from elsewhere are earlier than the next one.
    fn outdo_definitions(&mut self) {
        let tables = self.databases.values().flat_map(|database| database.tables.values());
        self.version = tables.map(|table| table.table().version()).fold(self.version, u64::max);
    }
}

impl Database {
    /// Adds a table. Tables that were renamed from its name stop answering to it.
    fn add_table(&mut self, definition: &Definition) {
        let name = &definition.table().name;
        for other in self.tables.values_mut().filter(|other| other.table().was_called(name)) {
            let mut def = TableDef::clone(other.table());
            def.forget_name(name);
            *other = Definition::new(def);
        }
        self.tables.insert(name.to_lowercase(), definition.clone());
    }

    fn add_view(&mut self, name: &str, sql: &str, or_replace: bool) -> Applied {
        if !(or_replace && self.views.contains_key(&name.to_lowercase())) {
            self.check_free(name)?;
        }
        self.views.insert(name.to_lowercase(), (name.to_owned(), sql.to_owned()));
        Ok(())
    }

    fn check_free(&self, name: &str) -> Applied {
        let key = name.to_lowercase();
        if self.tables.contains_key(&key) || self.views.contains_key(&key) {
            return Err(CatalogError::Exists { kind: "table or view", name: name.to_owned() });
        }
        Ok(())
    }
}

fn missing(kind: &'static str, name: &str) -> CatalogError {
    CatalogError::Missing { kind, name: name.to_owned() }
}
