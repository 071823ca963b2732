//! Replication: orders from the leader, reports to it, and records of logs from masters to replicas.

pub(crate) mod append;
pub(crate) mod client;
pub(crate) mod files;
pub(crate) mod history;
pub(crate) mod messages;
mod repeat;
pub(crate) mod resync;
pub(crate) mod server;
pub(crate) mod split;
mod tail;

use crate::{Failure, FailureKind, Result};

pub use stoa_replication::{
    CopyHistory, CopyOrder, CopyReport, CopyRole, FailingLink, FeatureLevel, FedReport, FedState, HeldCopy, Holdings, Identity,
    LeaseRequest, Mismatch, NodeInfo, Orders, Position, ReferenceCommit, ReferenceState, Report, RoleOrder, Roster, SplitOrder,
    SplitReply, SplitRequest, SplitStep, orphan_database, orphan_name, split_name,
};

pub use repeat::{OrderReceiver, OrderSender};
pub use tail::TailPart;

/// A record of a log, or a part of one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    /// Its number.
    pub lsn: u64,
    /// The term that it was written in.
    pub term: u64,
    /// Its content.
    pub body: Vec<u8>,
    /// The next one goes on with this body.
    pub more: bool,
}

/// Name under which the manifest of a new copy comes.
pub const MANIFEST: &str = "manifest";

/// A copy of a partition on another leaf, which its master feeds. Calls come one after the other.
pub trait FedCopy: Send + Sync {
    /// The number of this session in direct calls; 0: the copy takes none.
    #[doc(hidden)]
    fn feeder(&self) -> u64 {
        0
    }

    /// Takes records that follow those of the copy, whose segment files are there; they are durable when this returns.
    ///
    /// # Errors
    /// If the copy has a master of a later term, if they do not follow, if they cannot be stored.
    fn write(&self, records: Vec<Record>) -> Result<Position>;

    /// Takes the next bytes of a file, by its name in the data directory; `last`: it is whole.
    ///
    /// # Errors
    /// As [`FedCopy::write`].
    fn file(&self, name: &str, data: Vec<u8>, last: bool) -> Result<()>;

    /// The copy becomes an orphan, and an empty one takes its place.
    ///
    /// # Errors
    /// As [`FedCopy::write`]; and if its leaf cannot keep orphans.
    fn set_aside(&self) -> Result<()> {
        Err(Failure::new(FailureKind::Fatal, "this copy cannot be set aside"))
    }

    /// Reads the next part of the copy's log after `after`, the end of the caller's log. `None`: the copy has no more records, or its
    /// log does not contain that position.
    ///
    /// # Errors
    /// If the copy has a master of a later term, or cannot be read.
    fn read_tail(&self, _after: Position) -> Result<Option<TailPart>> {
        Ok(None)
    }

    /// From now on files are those of a new copy, [`MANIFEST`] the last of them.
    ///
    /// # Errors
    /// As [`FedCopy::write`].
    fn begin_copy(&self) -> Result<()>;

    /// The new copy takes the place of the old one.
    ///
    /// # Errors
    /// As [`FedCopy::write`]; and if the copy is not whole.
    fn finish_copy(&self) -> Result<Position>;
}
