//! Clients of the MySQL protocol on a port.
//!
//! The service is a trait of blocking calls, as the others. Idle connections wait on I/O threads, which also run the commands that wait for
//! nothing. For any other command, a connection is [lent](loan) to a thread that may block.

pub(crate) mod client_error;
mod connection;
mod file;
mod loan;
mod login;
mod rounds;
mod tcp;
mod threads;
mod turns;
mod wire;

use std::net::IpAddr;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use stoa_mysql::{Capabilities, Digest, ErrorCode, Outgoing, PasswordKey, Payload};

use self::client_error::ClientError;
use self::wire::Wire;
use crate::io::gone;
use crate::listen::{Calls, accept_on, lacks_for_clients};
use crate::session::Cancelled;
use crate::{Io, Limits, Listener, Result, Security};

pub use file::ClientFile;

/// Bytes of a response that are handed on together.
const CHUNK: usize = 64 << 10;

/// A client, as it logs in.
#[derive(Clone, Debug)]
pub struct MySqlClient {
    /// The number of its connection, by which KILL names it.
    pub connection: u32,
    /// The user.
    pub user: String,
    /// The password, unless the client has proved that it has the one of [`MySqlService::digest`].
    pub password: Option<String>,
    /// The database; may be empty.
    pub database: String,
    /// What both sides can do.
    pub capabilities: Capabilities,
    /// Names and versions of its programs.
    pub attributes: Vec<(String, String)>,
    /// Its address.
    pub from: IpAddr,
}

/// An error as clients of the protocol get it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct MySqlError {
    /// Its number and SQLSTATE.
    pub code: ErrorCode,
    /// Its text.
    pub message: String,
}

impl MySqlError {
    /// An error.
    pub fn new(code: ErrorCode, message: impl Into<String>) -> MySqlError {
        MySqlError { code, message: message.into() }
    }
}

/// What serves clients of the MySQL protocol.
pub trait MySqlService: Send + Sync {
    /// The version that clients see.
    fn version(&self) -> String;

    /// The number of a new connection, which `count` connections to the port came before.
    fn number(&self, count: u32) -> u32 {
        count
    }

    /// What is known of the password of a user. It does not block.
    fn digest(&self, user: &str) -> Digest;

    /// A session for a client.
    ///
    /// # Errors
    /// If user and password do not fit, or there is no such database.
    fn enter(&self, client: MySqlClient) -> std::result::Result<Box<dyn MySqlSession>, MySqlError>;

    /// As [`MySqlService::enter`], with all error numbers.
    ///
    /// # Errors
    /// As [`MySqlService::enter`].
    #[doc(hidden)]
    fn log_in(&self, client: MySqlClient) -> std::result::Result<Box<dyn MySqlSession>, ClientError> {
        Ok(self.enter(client)?)
    }

    /// The digest for `mysql_native_password` of a second password that the user has.
    #[doc(hidden)]
    fn old_digest(&self, _user: &str) -> Option<[u8; 20]> {
        None
    }

    /// Learns of a login that failed before it reached [`MySqlService::log_in`].
    #[doc(hidden)]
    fn refused(&self, _user: &str, _from: IpAddr, _reason: &str) {}
}

/// The session of a client. Its commands come one at a time.
pub trait MySqlSession: Send {
    /// Applies the client's handshake, before the first command.
    fn greet(&mut self, handshake: &stoa_mysql::Response) {
        let _ = handshake;
    }

    /// Runs a command and writes the response; ends soon after `cancelled` is set.
    ///
    /// # Errors
    /// If the client is gone.
    fn run(&mut self, payload: &[u8], reply: &mut MySqlReply, cancelled: &Cancelled) -> Result<()>;

    /// Answers a command at once, on the thread that reads connections: only what takes microseconds and waits for nothing. `false`:
    /// nothing has happened, and [`MySqlSession::run`] runs the command.
    fn run_at_once(&mut self, payload: &[u8], reply: &mut MySqlReply) -> bool {
        let _ = (payload, reply);
        false
    }

    /// Whether other sessions may be waiting for its locks. It does not block.
    #[doc(hidden)]
    fn is_in_transaction(&self) -> bool {
        false
    }

    /// How long the client may be silent before its connection is closed.
    fn idle_timeout(&self) -> Option<Duration> {
        None
    }

    /// Whether the connection ends after this command.
    fn is_over(&self) -> bool {
        false
    }
}

/// The response to a command. What is written is sent in pieces.
pub struct MySqlReply {
    out: Outgoing,
    /// Where pieces go; without, the response is sent when it is whole.
    wire: Option<(Arc<Mutex<Wire>>, Cancelled)>,
}

impl MySqlReply {
    /// Where packets are written.
    pub fn out(&mut self) -> &mut Outgoing {
        &mut self.out
    }

    /// Hands on what is written if it is much; waits for a client that reads slowly.
    ///
    /// # Errors
    /// If the client is gone, or the command is cancelled meanwhile. What is written then precedes the rest of the response.
    pub fn hand_on(&mut self) -> Result<()> {
        if self.out.len() >= CHUNK
            && let Some((wire, cancelled)) = &self.wire
        {
            wire.lock().send(self.out.take(), cancelled).map_err(|_| crate::Failure::cancelled())?;
        }
        Ok(())
    }

    /// A file of the client for what the command does next. The response goes on once [`ClientFile::end`] was called.
    ///
    /// # Errors
    /// If the client is gone.
    pub fn client_file(&mut self) -> Result<ClientFile> {
        let (wire, cancelled) = self.wire.clone().ok_or_else(gone)?;
        wire.lock().try_send(self.out.take()).map_err(|_| gone())?;
        Ok(ClientFile::new(wire, self.out.number(), cancelled))
    }
}

/// The response to a command that need not wait for anything.
fn at_once(session: &Mutex<Box<dyn MySqlSession>>, payload: &Payload) -> Option<Vec<u8>> {
    let mut reply = MySqlReply { out: Outgoing::new(payload.next), wire: None };
    let run = || session.try_lock().is_some_and(|mut session| session.run_at_once(&payload.bytes, &mut reply));
    // A defect shows again when the command runs in full, which reports it.
    let answered = catch_unwind(AssertUnwindSafe(run)).unwrap_or(false);
    answered.then(|| reply.out.take())
}

/// What all connections to a port share.
struct Port {
    service: Arc<dyn MySqlService>,
    security: Security,
    insecure: bool,
    count: AtomicU32,
    calls: Calls,
    turns: Arc<turns::Turns>,
    /// For passwords of clients without TLS.
    key: Mutex<Option<Arc<PasswordKey>>>,
}

impl Port {
    /// The key. It may have to be made, which takes a while.
    fn key(&self) -> Result<Arc<PasswordKey>> {
        let mut key = self.key.lock();
        if let Some(key) = &*key {
            return Ok(key.clone());
        }
        let made = PasswordKey::generate().map_err(|why| crate::Failure::new(crate::FailureKind::Fatal, why))?;
        Ok(key.insert(Arc::new(made)).clone())
    }
}

/// Serves clients of the MySQL protocol on a port. Clients on other machines need TLS.
///
/// # Errors
/// If the address cannot be listened on, or would be open to others without TLS, or without a login: `guarded` is whether there is one.
pub fn serve_mysql(
    io: &Io,
    address: &str,
    security: &Security,
    limits: Limits,
    guarded: bool,
    service: Arc<dyn MySqlService>,
) -> Result<Listener> {
    let lacks = lacks_for_clients(guarded, security);
    let (calls, insecure, security) = (Calls::default(), limits.insecure, security.clone());
    let (count, turns, key) = Default::default();
    let port = Arc::new(Port { service, security, insecure, count, calls: calls.clone(), turns, key });
    if guarded {
        // Made before the first client needs it. Without a thread that one waits for it.
        let port = port.clone();
        let _ = std::thread::Builder::new().name("stoa-mysql-key".to_owned()).spawn(move || port.key().map(drop));
    }
    let threads = threads::start()?;
    let listener = accept_on(io, address, (limits, crate::listen::UNAUTHENTICATED), lacks, move |stream, slot| {
        let count = port.count.fetch_add(1, Ordering::Relaxed).wrapping_add(1);
        threads::serve(&threads[count as usize % threads.len()], port.clone(), stream, slot, count)
    })?;
    Ok(listener.with_calls(calls))
}
