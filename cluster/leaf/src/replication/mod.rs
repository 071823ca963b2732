//! Log shipping between the copies of partitions.
//!
//! With every heartbeat the leader sends the roles of the copies in the catalog, and the leaf reports their states. The master of a
//! partition for a term sends the records of its log to the leaves that have the other copies ([`shipping`]), which write them to logs
//! of their own ([`receiving`]). Invariants:
//! - A commit is acknowledged, and shown, once it is durable here and on every copy that is in sync.
//! - A record is logged once those copies have the files that it names ([`staging`]).
//! - A new master answers once every copy in sync has what it had: before that another one may be chosen.
//! - A copy that counts as in sync stops counting only once the catalog has it as such.
//! - A copy takes records only from the master of the latest term that it has seen.
//! - A master overwrites no copy that may hold acknowledged writes that it lacks ([`election`]).
//! - A master serves only while no successor can ([`lease`]).

mod copies;
mod election;
mod files;
mod lease;
mod pace;
mod receiving;
mod renewal;
mod shipping;
mod staging;
mod tail;

pub use copies::{FedCopies, is_lost, report_lost};
pub use election::{Divergence, Election, Fork, Lineage, Verdict, report_behind};
pub use lease::{LEASE, PROMISE, Promises};
pub(crate) use pace::Pace;
pub(crate) use receiving::{Receiving, append};
pub(crate) use renewal::{Renewals, uptime};
pub(crate) use shipping::{ReplicaSender, Shipment, Shipping, Target};

use stoa_columnstore::Position as LogPosition;
use stoa_rpc::replication::Position;

/// Bytes of a message of records or of a file.
const CHUNK: usize = 4 << 20;

/// A position as it is sent.
pub(crate) fn sent(position: LogPosition) -> Position {
    Position { lsn: position.lsn, term: position.term, checksum: position.checksum }
}

/// A position as it was sent.
pub(crate) fn received(position: Position) -> LogPosition {
    LogPosition { lsn: position.lsn, term: position.term, checksum: position.checksum }
}
