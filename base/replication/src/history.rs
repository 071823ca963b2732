//! What nodes exchange to find the most complete copy and to keep deposed masters from serving.

use crate::{CopyReport, FedReport, Holdings, Position};

/// Separates the name of a database from the number of an orphan. Database names contain no dot.
const ORPHAN: &str = ".orphan";

/// How complete a copy of a partition is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CopyHistory {
    /// Its last record, not counting term records that it wrote without a comparison.
    pub position: Position,
    /// The catalog version at which its database was created, which distinguishes databases of the same name; 0: unknown.
    pub origin: u64,
    /// It was not in the catalog for a while, so it may belong to a dropped database.
    pub abandoned: bool,
    /// The catalog version at which a master that led without a comparison last gained a replica. Copies inherit it when they are in sync.
    pub epoch: u64,
}

impl CopyHistory {
    /// Whether this copy is more complete than another, by the election rule of Raft.
    #[must_use]
    pub fn is_ahead_of(&self, other: &CopyHistory) -> bool {
        if self.origin != other.origin && self.origin != 0 && other.origin != 0 {
            return self.origin > other.origin;
        }
        self.position.is_after(other.position)
    }

    /// Whether this copy has been away since the log of another may have been rolled back. Their positions are then not comparable.
    #[must_use]
    pub fn missed_epoch_of(&self, other: &CopyHistory) -> bool {
        self.origin == other.origin && self.epoch < other.epoch
    }
}

impl Holdings {
    /// The history of a copy, as far as its position tells. Older leaves do not record epochs, so none counts as missed.
    #[must_use]
    pub fn history(&self, database: &str, ordinal: u32) -> CopyHistory {
        let copy = self.copies.iter().find(|copy| copy.database == database && copy.ordinal == ordinal);
        CopyHistory { position: copy.map(|copy| copy.position).unwrap_or_default(), epoch: u64::MAX, ..CopyHistory::default() }
    }
}

impl Position {
    /// Compares by term, then by LSN.
    #[must_use]
    pub fn is_after(self, other: Position) -> bool {
        (self.term, self.lsn) > (other.term, other.lsn)
    }
}

/// A master's request to another copy of its partition to renew or release its lease.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LeaseRequest {
    /// The database, in lower case.
    pub database: String,
    /// The partition.
    pub ordinal: u32,
    /// The master's term.
    pub term: u64,
    /// Distinguishes the tenures of masters, also within a term; never 0.
    pub holder: u64,
    /// The master has stepped down.
    pub release: bool,
    /// The copy has every acknowledged write.
    pub in_sync: bool,
    /// See [`CopyHistory::origin`].
    pub origin: u64,
    /// See [`CopyHistory::epoch`].
    pub epoch: u64,
}

/// A commit to the REFERENCE tables of a database. Unlike a log position, it is the same on every leaf.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct ReferenceCommit {
    /// Its timestamp; 0: no commit is known.
    pub timestamp: u64,
    /// Its transaction.
    pub transaction: u64,
    /// The highest version of a table definition at that time.
    pub version: u64,
}

/// How current the REFERENCE tables of a database are on a leaf.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ReferenceState {
    /// The database, in lower case.
    pub database: String,
    /// The last commit.
    pub last: ReferenceCommit,
    /// The highest version of a table definition; 0: there are no tables.
    pub version: u64,
    /// Prepared transactions.
    pub in_doubt: Vec<u64>,
    /// The tables were found on disk when the leaf started, so they may have been rolled back.
    pub reopened: bool,
    /// The leaf does not serve them until one of its reports has been dealt with.
    pub waiting: bool,
    /// For recent restarts, the timestamps of the last commit before and the first after. A commit in between was lost.
    pub gaps: Vec<[u64; 2]>,
}

impl ReferenceState {
    /// Whether the leaf has lost a commit that was seen before this state was read. Every leaf prepares before any commits, so a healthy
    /// leaf has it or holds it in doubt. Tables of a later version were copied or created after it.
    #[must_use]
    pub fn lacks(&self, commit: &ReferenceCommit) -> bool {
        let known = self.last.transaction == commit.transaction || self.in_doubt.contains(&commit.transaction);
        self.reopened && !known && self.last.timestamp < commit.timestamp && (1..=commit.version).contains(&self.version)
    }

    /// Whether a commit of another leaf may be missing here, even if there were later ones.
    #[must_use]
    pub fn may_have_lost(&self, commit: &ReferenceCommit) -> bool {
        let ends_before = (self.reopened || self.last.timestamp > 0) && self.last.timestamp < commit.timestamp;
        let skipped = self.gaps.iter().any(|[before, after]| *before < commit.timestamp && commit.timestamp < *after);
        (ends_before || skipped) && self.last.transaction != commit.transaction && !self.in_doubt.contains(&commit.transaction)
    }
}

// These states travel in existing fields, so that coordinators of the previous release act on them too.
impl FedReport {
    /// The `failure` of a copy that is more complete than its master.
    pub const AHEAD: &str = "it is ahead of its master";
    /// The `failure` of a copy whose position the master is waiting for.
    pub const UNCOMPARED: &str = "its log position is not known yet";
}

/// The `database` under which a leaf reports a copy that it has set aside. No catalog has it, so the copy counts as an orphan.
#[must_use]
pub fn orphan_name(database: &str, number: u64) -> String {
    format!("{database}{ORPHAN}{number}")
}

/// The database of a name that [`orphan_name`] made.
#[must_use]
pub fn orphan_database(name: &str) -> Option<&str> {
    name.split_once(ORPHAN).map(|(database, _)| database)
}

impl CopyReport {
    /// The database of this copy if its leaf has set it aside.
    #[must_use]
    pub fn set_aside_from(&self) -> Option<&str> {
        orphan_database(&self.database)
    }
}
