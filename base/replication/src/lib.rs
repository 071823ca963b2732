//! Orders and reports about the copies of partitions: plain values, which the catalog decides on and leaves exchange with coordinators.

#![forbid(unsafe_code)]

mod identity;

mod history;
#[doc(hidden)]
pub mod internal;
mod split;

use std::time::Duration;

pub use history::{CopyHistory, LeaseRequest, ReferenceCommit, ReferenceState, orphan_database, orphan_name};

pub use identity::{FeatureLevel, Identity, Mismatch, NodeInfo, Roster};
pub use split::{SplitOrder, SplitReply, SplitRequest, SplitStep, parse_split_name, split_name};

/// The `ordinal` that names the copy of REFERENCE tables.
pub const REFERENCE: u32 = u32::MAX;

/// What the catalog wants of a leaf's copies.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Orders {
    /// With a version: the ID under which the leaf stores these orders. Without one: the stored orders to apply again. 0: neither.
    pub id: u64,
    /// The recipient and the other nodes; `None` in probes and from older coordinators.
    pub roster: Option<Roster>,
    /// Version of the catalog; a leaf keeps to the highest that it has seen.
    pub version: u64,
    /// The incarnation and the sequence of the leaf's last report of which everything is in the catalog, or refused.
    pub processed: (u64, u64),
    /// Every copy that the leaf is to have.
    pub copies: Vec<CopyOrder>,
    /// The other online leaves, from which damaged files are repaired; empty if this one is not online.
    pub repair_peers: Vec<String>,
    /// The attempts to split a database that have not aborted.
    pub splits: Vec<SplitOrder>,
    /// A version that the leaf reported as its own and that no catalog has had; 0: none.
    pub supersedes: u64,
    /// The coordinator's logical clock; 0: not sent, and neither are `peers` and `fault`.
    pub timestamp: u64,
    /// The addresses of the leaves to which it probes its links.
    pub peers: Vec<String>,
    /// What is wrong with its clock or its links; empty: nothing.
    pub fault: String,
    /// The catalog, to be kept against the loss of all coordinators; empty: the leaf has it.
    pub catalog: Vec<u8>,
}

/// What is wanted of a copy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CopyOrder {
    /// The database, in lower case.
    pub database: String,
    /// The partition.
    pub ordinal: u32,
    /// Its term.
    pub term: u64,
    /// What the copy is.
    pub role: RoleOrder,
    /// Whether rows count before they are on disk: `DURABILITY ASYNC`.
    pub asynchronous: bool,
}

/// What a copy is to be.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RoleOrder {
    /// The master will feed it.
    Replica,
    /// It takes writes.
    Master {
        /// Leaves without which no commit is acknowledged.
        in_sync: Vec<String>,
        /// Leaves whose copies are to be brought up to date.
        feed: Vec<String>,
    },
}

/// How the copies of a leaf stand.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Report {
    /// Of the process: another one after every start.
    pub incarnation: u64,
    /// Counts the reports of the process, from 1.
    pub sequence: u64,
    /// Version of the orders that it keeps to; 0: none yet.
    pub version: u64,
    /// Its copies.
    pub copies: Vec<CopyReport>,
    /// Warnings about damaged and recently repaired files.
    pub damage: Vec<String>,
    /// Free bytes of the disk that its data is on; `None`: not known.
    pub free: Option<u64>,
    /// Bytes a second at which it makes new copies on other leaves; 0: not known.
    pub rate: u64,
    /// Version of the catalog that it has got to keep; 0: none.
    pub kept: u64,
    /// 1 + the version of the orders that it kept to when REFERENCE tables were last to be changed there; 1: never; 0: not reported.
    pub reference_changed: u64,
    /// For how long the oldest transaction has been open there; zero: there is none, or it is not reported.
    pub oldest: Duration,
    /// Queries that run there; 0: none, or not reported.
    pub queries: u32,
    /// The time by its clock, in microseconds since 1970; 0: not known.
    pub time: u64,
    /// Its logical clock; 0: not reported.
    pub timestamp: u64,
    /// Its links to the leaves that do not answer it.
    pub links: Vec<FailingLink>,
    /// The ID of the orders that it stored or applied again; 0: none.
    pub orders_id: u64,
    /// `copies` and `reference` are omitted: they equal those of the last report for `orders_id`.
    pub unchanged: bool,
    /// The state of its REFERENCE tables; empty: not reported.
    pub reference: Vec<ReferenceState>,
    /// No copy has a prepared transaction; false: one has, or it is not reported.
    pub none_prepared: bool,
}

/// A link to another leaf whose probes get no answer.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FailingLink {
    /// The other leaf.
    pub address: String,
    /// Time since the first unanswered probe began.
    pub duration: Duration,
    /// Consecutive probes that ended with an error.
    pub failures: u32,
}

/// All that a leaf has of which a catalog can be made again.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Holdings {
    /// The last catalog that it got to keep; empty: none.
    pub catalog: Vec<u8>,
    /// Its copies.
    pub copies: Vec<HeldCopy>,
    /// For how long no coordinator has given it orders.
    pub silent: Duration,
}

/// A copy that a leaf has, whatever it is to others.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HeldCopy {
    /// The database, in lower case.
    pub database: String,
    /// The partition; [`REFERENCE`]: REFERENCE tables.
    pub ordinal: u32,
    /// The term that it acts for.
    pub term: u64,
    /// Its last record.
    pub position: Position,
    /// Bytes of its files.
    pub bytes: u64,
    /// Its tables: messages of `manifest.capnp`.
    pub tables: Vec<Vec<u8>>,
}

/// How a copy stands.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CopyReport {
    /// The database, in lower case.
    pub database: String,
    /// The partition.
    pub ordinal: u32,
    /// The term that it acts for.
    pub term: u64,
    /// What it is.
    pub role: CopyRole,
    /// Its last record.
    pub position: Position,
    /// Why it cannot follow its orders; empty: it does.
    pub failure: String,
    /// A master: the copies that it feeds.
    pub fed: Vec<FedReport>,
    /// A master: its first record that is replicated without a sync, and that a power failure could remove without a loss of data.
    pub first_lazy_lsn: Option<u64>,
    /// Bytes of its files: segments, log, and the manifest with rows in memory.
    pub bytes: u64,
}

/// What a copy is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum CopyRole {
    /// It waits for orders.
    #[default]
    None,
    /// It takes writes.
    Master,
    /// A master feeds it.
    Replica,
}

/// How a copy stands that a master feeds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FedReport {
    /// Where it is.
    pub address: String,
    /// What it does.
    pub state: FedState,
    /// Up to which LSN it has everything.
    pub lsn: u64,
    /// Of the last try; empty: none.
    pub failure: String,
    /// Bytes copied, of how many, of a new copy.
    pub copied: (u64, u64),
}

/// What a copy does that a master feeds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FedState {
    /// It is being reached.
    Connecting,
    /// It is being copied.
    Copying,
    /// It is behind.
    Following,
    /// No commit is acknowledged without it.
    InSync,
    /// It cannot be fed.
    Failed,
}

/// The last record of a copy's log; all zero: it is empty.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Position {
    /// Its number.
    pub lsn: u64,
    /// The term that it was written in.
    pub term: u64,
    /// Of its body.
    pub checksum: u64,
}
