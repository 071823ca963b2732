//! Changes of the catalog, and why one is refused.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use stoa_admin::PoolCommand;
use stoa_error::{Cause, count};

use crate::placement::{self, PlacementKind};
use crate::{Catalog, Database, Definition, FeatureLevel, Job, LeafState, NodeId, PartitionChange, Privilege, Scope};

/// A change of the catalog.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// A leaf joins.
    AddLeaf {
        /// Where it listens.
        address: String,
        /// Its availability group; otherwise the smaller one.
        group: Option<u8>,
    },
    /// A leaf leaves.
    RemoveLeaf {
        /// Where it listens.
        address: String,
        /// Also if it has partitions; they are off line then unless another leaf has them.
        force: bool,
    },
    /// A database is made.
    CreateDatabase {
        /// Its name.
        name: String,
        /// Partitions of its tables.
        partitions: u32,
        /// Copies of every partition.
        redundancy: u8,
        /// How second copies are spread.
        placement: PlacementKind,
        /// Whether rows count before they are on disk.
        #[serde(default)]
        asynchronous: bool,
    },
    /// A database is there, with all that is in it, on leaves that have it already.
    AddDatabase(Box<Database>),
    /// The catalog of a cluster whose coordinators are lost takes the place of an empty one.
    Recover(Box<Catalog>),
    /// A database goes with all that is in it.
    DropDatabase(String),
    /// A database gets another SQL name, and keeps its grants.
    RenameDatabase {
        /// Its SQL name until now.
        from: String,
        /// The new one.
        to: String,
    },
    /// Sets the redundancy of a database and starts [`Job::ChangeRedundancy`].
    SetRedundancy {
        /// Its storage name.
        database: String,
        /// Copies of every partition.
        redundancy: u8,
    },
    /// Sets the default collation of a database.
    SetCollation {
        /// Its storage name.
        database: String,
        /// The name of the collation.
        collation: String,
    },
    /// A table is added.
    CreateTable {
        /// The database.
        database: String,
        /// The table.
        definition: Definition,
    },
    /// A table goes.
    DropTable {
        /// The database.
        database: String,
        /// The table.
        table: String,
    },
    /// A view is added, or replaced.
    CreateView {
        /// The database.
        database: String,
        /// The view.
        name: String,
        /// Its text.
        sql: String,
        /// Whether one of this name may be there.
        or_replace: bool,
    },
    /// A view goes.
    DropView {
        /// The database.
        database: String,
        /// The view.
        name: String,
    },
    /// A leaf joins that has no REFERENCE tables yet: it takes part once it has been given them.
    Join {
        /// Where it listens.
        address: String,
        /// Its availability group; otherwise the smaller one.
        group: Option<u8>,
    },
    /// Changes of REFERENCE tables go on without a leaf that takes no part: another one is known to be alive, which has all of them.
    FallBehind {
        /// Where it listens.
        address: String,
    },
    /// A leaf that is behind is given the REFERENCE tables. They do not change until it takes part or falls behind again:
    /// their definitions get another version, so that leaves refuse statements that were planned before this.
    Receive {
        /// Where it listens.
        address: String,
    },
    /// A leaf changes its state. No role changes by that. One that is behind takes part only after it was given the REFERENCE tables.
    SetLeafState {
        /// Where it listens.
        address: String,
        /// What it is from now on.
        state: LeafState,
    },
    /// A leaf has a new address. A leaf that was registered there gets the vacated address until it is found.
    MoveLeaf {
        /// The leaf.
        node: NodeId,
        /// Where it listens now.
        address: String,
    },
    /// Raises the feature level, after every node was seen to support it.
    RaiseLevel {
        /// The new level.
        #[serde(with = "crate::features::StoredLevel")]
        level: FeatureLevel,
        /// The cluster's ID, unless it has one.
        cluster_id: u64,
        /// [`Catalog::last_node`] when the nodes were asked.
        last_node: u64,
    },
    /// A coordinator joins.
    AddCoordinator {
        /// Where it listens.
        address: String,
    },
    /// A coordinator leaves.
    RemoveCoordinator {
        /// Where it listens.
        address: String,
    },
    /// New roles for copies of partitions: all of them or none. A change of the master begins a new term.
    SetPartitions(Vec<PartitionChange>),
    /// A user is made. The first one may do everything, so that the cluster always has an administrator.
    CreateUser {
        /// Its name.
        name: String,
        /// The hash of its password, which the catalog does not interpret.
        password_hash: String,
    },
    /// A user gets a new password.
    SetPassword {
        /// Whose.
        name: String,
        /// The hash of the new password.
        password_hash: String,
    },
    /// A user goes.
    DropUser(String),
    /// A user may do more.
    Grant {
        /// The user.
        user: String,
        /// What.
        privileges: BTreeSet<Privilege>,
        /// On what.
        scope: Scope,
    },
    /// A user may do less.
    Revoke {
        /// The user.
        user: String,
        /// What.
        privileges: BTreeSet<Privilege>,
        /// On what, as it was granted.
        scope: Scope,
    },
    /// Takes a leaf out of service. Replicas that are in sync take over where it was the master, in a new term; where there is none,
    /// the partition is off line until one is back. Its own copies are still waited for, and may take over, until a master that is known
    /// to have been alive after this goes on without them.
    TakeOut {
        /// Where it listens.
        address: String,
        /// Off line or detached.
        state: LeafState,
    },
    /// A partition's master begins a new term: its log failed, and what was not acknowledged is given up.
    BeginTerm {
        /// The database.
        database: String,
        /// The partition's ordinal.
        partition: u32,
        /// The term that ends.
        term: u64,
    },
    /// An operator wants something done with the copies of a database, or it is done or given up.
    SetJob {
        /// The database.
        database: String,
        /// What; none: nothing.
        job: Option<Job>,
    },
    /// Requests, aborts or commits a split of all partitions of a database.
    Split {
        /// Its storage name before the split.
        database: String,
        /// The change.
        change: crate::SplitChange,
    },
    /// Stores [`Catalog::ttl_clock`].
    SetTtlClock(String),
    /// A table gets another definition.
    AlterTable {
        /// The database.
        database: String,
        /// The version of the definition that was altered.
        before: u64,
        /// The definition from now on, of a later version.
        definition: Definition,
    },
    /// A table gets another name.
    RenameTable {
        /// The database.
        database: String,
        /// Its name until now.
        from: String,
        /// The version of the definition that was altered.
        before: u64,
        /// The definition from now on, of a later version and with the new name.
        definition: Definition,
    },
    /// Several commands in order, all or none. Coordinators before protocol 1.9 cannot read it.
    Batch(Vec<Command>),
    /// A resource pool is created, altered, dropped or assigned to a user.
    ResourcePool(PoolCommand),
}

/// Why a command changed nothing.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CatalogError {
    /// What is to be made is there.
    #[error("{kind} '{name}' already exists")]
    Exists {
        /// What it is.
        kind: &'static str,
        /// Its name.
        name: String,
    },
    /// What is to be changed is not there.
    #[error("{kind} '{name}' does not exist")]
    Missing {
        /// What it is.
        kind: &'static str,
        /// Its name.
        name: String,
    },
    /// A leaf that is to go has partitions.
    #[error("leaf {address} has {}: move them first, or use FORCE to discard them", count(.partitions, "partition"))]
    InUse {
        /// The leaf.
        address: String,
        /// Copies of partitions on it.
        partitions: usize,
    },
    /// There is no group of this number.
    #[error("invalid availability group {0}: must be 1, 2 or 3")]
    Group(u8),
    /// A number of partitions that cannot be.
    #[error("a database must have 1 to {most} partitions, not {0}", most = stoa_columnstore::MAX_PARTITIONS)]
    Partitions(u32),
    /// No placement.
    #[error(transparent)]
    Placement(#[from] placement::PlacementError),
    /// It does not fit the catalog.
    #[error("{0}")]
    Refused(String),
    /// It was decided on an older state than the present one: look again.
    #[error("{0}")]
    Stale(String),
}

impl CatalogError {
    /// What it is about.
    #[must_use]
    pub fn cause(&self) -> Cause {
        match self {
            CatalogError::Exists { kind: "database", .. } => Cause::DatabaseExists,
            CatalogError::Missing { kind: "database", .. } => Cause::NoDatabase,
            CatalogError::Exists { kind: "table or view", .. } => Cause::TableExists,
            CatalogError::Missing { kind: "table" | "view" | "table or view", .. } => Cause::NoTable,
            _ => Cause::Other,
        }
    }
}
