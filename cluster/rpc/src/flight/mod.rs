//! Clients of Arrow Flight on a port: gRPC over HTTP/2.
//!
//! The service is a trait of blocking calls, as the others; its messages are those of `arrow-flight`. A connection is admitted with its
//! first call that has a session. Invariants:
//! - Rows are sent as they are made, a few pieces ahead of the client, and received as the service asks for them.
//! - A call whose client is gone is cancelled; rows that end without their end are an error.

mod connection;
mod methods;
mod rows;

use std::net::IpAddr;
use std::sync::{Arc, Weak};

use arrow::datatypes::SchemaRef;
use arrow_flight::FlightInfo;

use crate::listen::{Calls, UNAUTHENTICATED, accept_on, lacks_for_clients};
use crate::session::Cancelled;
use crate::{Failure, Io, Limits, Listener, Result, Security};

pub use rows::{FlightReply, FlightRows};

/// Why a call fails.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FlightError {
    /// A failure of what it asked for.
    #[error("{0}")]
    Failed(#[from] Failure),
    /// The call is none that the service has: clients go on without it.
    #[error("{0}")]
    Unsupported(String),
    /// User and password do not fit, or the session is over.
    #[error("{0}")]
    NoLogin(String),
}

/// What the calls of a client come to.
pub type FlightResult<T> = std::result::Result<T, FlightError>;

/// A client that has no session yet.
#[derive(Clone, Debug)]
pub struct FlightClient {
    /// User and password; `None`: it has sent none.
    pub login: Option<(String, String)>,
    /// Its address.
    pub from: IpAddr,
    /// Its connection, there as long as that stands.
    pub connection: Weak<()>,
}

/// What serves clients of Arrow Flight.
pub trait FlightService: Send + Sync {
    /// The session that a token stands for, which is used by this connection from now on. It does not block.
    fn session(&self, token: &str, connection: &Weak<()>) -> Option<Arc<dyn FlightSession>>;

    /// A new session, and the token by which later calls name it.
    ///
    /// # Errors
    /// If user and password do not fit.
    fn enter(&self, client: &FlightClient) -> FlightResult<(Arc<dyn FlightSession>, String)>;

    /// A connection has ended: what only its client could go on with is over.
    fn left(&self);
}

/// The session of a client. Its calls may block, and run side by side.
pub trait FlightSession: Send + Sync {
    /// Where the rows of a command are; a command without rows is done by this.
    ///
    /// # Errors
    /// Those of the command.
    fn info(&self, command: &[u8], cancelled: &Cancelled) -> FlightResult<FlightInfo>;

    /// The columns of what a command gives.
    ///
    /// # Errors
    /// If the command means nothing.
    fn columns(&self, command: &[u8], cancelled: &Cancelled) -> FlightResult<SchemaRef>;

    /// Sends the rows that a ticket stands for.
    ///
    /// # Errors
    /// Those of the command, or that the client is gone.
    fn get(&self, ticket: &[u8], reply: &mut FlightReply, cancelled: &Cancelled) -> FlightResult<()>;

    /// Takes rows for a command; what the client gets.
    ///
    /// # Errors
    /// Those of the command, or of the rows: nothing of them stays then.
    fn put(&self, command: &[u8], rows: &mut FlightRows, cancelled: &Cancelled) -> FlightResult<Vec<u8>>;

    /// Does something else, by its name; what the client gets, if anything.
    ///
    /// # Errors
    /// If there is no such action, or it fails.
    fn act(&self, action: &str, body: &[u8], cancelled: &Cancelled) -> FlightResult<Option<Vec<u8>>>;
}

/// What all connections to a port share.
struct Port {
    service: Arc<dyn FlightService>,
    security: Security,
    calls: Calls,
}

/// Serves clients of Arrow Flight on a port. Those on other machines need TLS.
///
/// # Errors
/// If the address cannot be listened on, or would be open to others without TLS, or without a login: `guarded` is whether there is one.
pub fn serve_flight(
    io: &Io,
    address: &str,
    security: &Security,
    limits: Limits,
    guarded: bool,
    service: Arc<dyn FlightService>,
) -> Result<Listener> {
    let (lacks, calls) = (lacks_for_clients(guarded, security), Calls::default());
    let port = Arc::new(Port { service, security: security.clone(), calls: calls.clone() });
    let serve = move |stream, slot| connection::serve(port.clone(), stream, slot);
    Ok(accept_on(io, address, (limits, UNAUTHENTICATED), lacks, serve)?.with_calls(calls))
}
