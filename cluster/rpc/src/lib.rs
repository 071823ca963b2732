//! Cap'n Proto RPC between the nodes of a cluster and their clients, and the ports for clients of the MySQL protocol and of Arrow Flight.
//! No other crate opens sockets.
//!
//! What a node offers is a plain trait of blocking calls ([`leaf::LeafService`], [`session::CoordinatorService`]); a node
//! implements it, [`serve`](Listener) puts it on a port, and a connection to another node implements the same trait. Each service has a
//! folder: `mod.rs` is the trait with its types, `messages.rs` writes and reads them, `client.rs` and `server.rs` are the two sides of a
//! connection. RPC objects live on the threads of an [`Io`]; calls reach them over channels. Invariants:
//! - Every call can end without the other side: by a deadline, by the caller's wish ([`ChunkSink::poll`]), by the connection's end.
//! - Every queue is bounded: a writer that is faster than the reader waits.
//! - A message is refused before it is built if it is larger than [`MAX_MESSAGE_BYTES`]; a node takes a limited number of connections and calls.
//!
//! Rows travel in chunks of about one megabyte, with a few in flight. Nodes use the `stoa-packing` format. Arrow IPC is used for
//! clients that do not request packing, for older nodes, and for rows with intervals.

pub mod admin;
mod admission;
pub mod backup;
mod call_queue;
mod call_threads;
mod certificate_expiry;
mod connection;
mod direct;
#[cfg(feature = "flight")]
mod flight;
mod fragments;
mod http;
pub mod identity;
mod io;
pub mod ipc;
mod ipc_strings;
mod keepalive;
pub mod leaf;
mod listen;
mod liveness;
mod messages;
mod mysql;
pub mod parallel;
pub mod peer;
mod query;
pub mod replication;
mod reply_stream;
mod row_stream;
mod security;
pub mod session;
mod statement;
mod tick;
mod transaction;
mod transport;
mod web;

/// Items that Stoa's other crates need, and that carry no promise of compatibility.
#[doc(hidden)]
pub mod internal {
    pub use crate::admission::ClientLimit;
    pub use crate::leaf::client::LOOKUP_TIME;
    pub use crate::leaf::stale::PurgedDatabase;
    pub use crate::mysql::client_error::ClientError;
    pub use crate::peer::client::OUTCOME_UNKNOWN;
    pub use crate::peer::ddl::{DdlChange, DdlOutcome, DdlReply, DdlRequest, DdlStep, LeaseGrant};
    pub use crate::peer::hand_over::{Departure, HandOverStep};
    pub use crate::query::direct::{DirectQuery, FragmentCall};
    pub use crate::replication::append::{Append, AppendCall, CommitLink, ConcurrentPrepares};
    pub use crate::replication::files::{FilePiece, FileRequest};
    pub use crate::replication::resync::{ResyncOffer, ResyncReply};
    pub use crate::statement::context::{Context, Mark, ReadPoint};
    pub use crate::statement::operator::DirectWrite;
    pub use crate::statement::participant::Participant;
    pub use crate::statement::rows::{read_table_rows, small_rows, table_rows};
    pub use crate::statement::step::{Output, PlanCall, ResultLocks, Step, WriteReply, WriteRequest};
    pub use crate::statement::{Reply, Request};
    pub use crate::tick::until_tick;
    pub use crate::transaction::locks::PendingLocks;
    pub use crate::web::PLAIN;
    pub use crate::web::exchange::{WebExchange, WebStream};
    pub use crate::web::request_body::{BodyError, BodyReader};
}

#[cfg(feature = "flight")]
pub use flight::{FlightClient, FlightError, FlightReply, FlightResult, FlightRows, FlightService, FlightSession, serve_flight};
pub use fragments::{CHECK_INTERVAL, Gather, RemoteProgress, Running};
pub use http::{Page, Pages, serve_pages};
pub use io::Io;
pub use leaf::client::pool::LeafPool;
pub use leaf::gate::serve_leaf;
pub use listen::{Limits, Listener};
pub use messages::RowOrigin;
pub use mysql::{ClientFile, MySqlClient, MySqlError, MySqlReply, MySqlService, MySqlSession, serve_mysql};
pub use peer::client::PeerPool;
pub use security::{Security, Tls, TlsFiles, check_certificate};
pub use session::client::SessionClient;
pub use session::server::serve_coordinator;
pub use stoa_error::{Cause, Failure, FailureKind, Result};
pub use web::{WebRequest, WebResponse, WebService, serve_web};

/// Major version of the interfaces: nodes of different ones do not talk to each other.
pub const MAJOR: u16 = 1;
/// Minor version: it only adds.
pub const MINOR: u16 = 9;
/// From this minor version on, leaves lock and replace tables, and coordinators apply batches of catalog commands.
const ATOMIC_DDL: u16 = 9;
/// From this minor version on a coordinator finds out the outcome of statements of others ([`session::SessionService::outcome`]).
pub(crate) const FINDS_OUT: u16 = 2;
/// Bytes of a message; rows come in chunks that are far smaller.
pub const MAX_MESSAGE_BYTES: usize = 256 << 20;
/// What a message has beside one long value.
const BESIDE: usize = 64 << 10;

/// Refuses what no message can hold, before it is sent: the other side would end the connection, and what is twice as long makes Cap'n
/// Proto's writer panic.
pub(crate) fn check_length(what: &str, bytes: usize) -> Result<()> {
    if bytes <= MAX_MESSAGE_BYTES - BESIDE {
        return Ok(());
    }
    let limit = format!("{what} of {bytes} bytes exceeds the message size limit of {MAX_MESSAGE_BYTES}");
    Err(Failure::new(FailureKind::User, limit))
}

/// Takes chunks of rows: each an Arrow IPC stream, or packed between nodes.
pub trait ChunkSink {
    /// Takes a chunk; waits if it has too many.
    ///
    /// # Errors
    /// If no more chunks are wanted: the call that writes them ends.
    fn write(&mut self, chunk: Vec<u8>) -> Result<()>;

    /// Called every few milliseconds while nothing comes.
    ///
    /// # Errors
    /// If the call that would write is to end.
    fn poll(&mut self) -> Result<()> {
        Ok(())
    }
}

/// Keeps the chunks.
impl ChunkSink for Vec<Vec<u8>> {
    fn write(&mut self, chunk: Vec<u8>) -> Result<()> {
        self.push(chunk);
        Ok(())
    }
}
