//! Sessions of clients that speak the MySQL protocol.
//!
//! [`Server`] is what `stoa_rpc::serve_mysql` puts on a port. It takes the engine's sessions from a [`Backend`]: a data directory or a
//! coordinator. What MySQL has besides statements is here: the text of several statements, prepared statements, KILL, and the
//! numbers of errors. Invariants:
//! - A text is read by MySQL's rules of quotes and backslashes before anything runs; the engine gets the dialect as a parameter.
//! - Transactions, variables and warnings are state of the engine's session. This crate only encodes them.
//! - KILL ends the statement that runs when it comes, and never the next one.

#![forbid(unsafe_code)]

mod at_once;
mod backend;
mod beside;
pub mod calls;
mod codes;
mod connections;
mod cursor;
mod directory;
mod local;
mod logins;
mod parameters;
mod phrases;
mod results;
mod session;
mod statements;
mod tokens;

use std::sync::Arc;

use stoa_rpc::internal::ClientError;
use stoa_rpc::{MySqlClient, MySqlError, MySqlService, MySqlSession};

pub use backend::{Backend, BackendSession, access_denied};
pub use beside::{Beside, Sharing};
pub use codes::error_of;
pub use connections::Connections;
pub use directory::Directory;
pub use local::Local;
pub use stoa_mysql::{Capabilities, Digest, ErrorCode, sha1_digest, sha2_digest};
pub use tokens::Tokens;

/// Items for Stoa's own crates, without a compatibility promise.
#[doc(hidden)]
pub mod internal {
    pub use crate::codes::client_error;
    pub use crate::logins::{Passwords, audited, wrong_password};
    pub use crate::parameters::decimal;
}

/// Serves clients of the MySQL protocol from a backend.
pub struct Server {
    backend: Arc<dyn Backend>,
    connections: Arc<Connections>,
    version: Box<dyn Fn() -> String + Send + Sync>,
}

impl Server {
    /// A server over a backend, which lists its connections in `connections`.
    #[must_use]
    pub fn new(backend: Arc<dyn Backend>, connections: Arc<Connections>) -> Server {
        Server { backend, connections, version: Box::new(|| stoa_engine::MYSQL_VERSION.to_owned()) }
    }

    /// The same, which greets clients with the version in the backend's session defaults.
    #[must_use]
    pub fn with_version_of(self, defaults: &stoa_engine::SessionDefaults) -> Server {
        let version = stoa_engine::mysql_version(defaults);
        self.with_version_from(move || version.clone())
    }

    /// The same, which asks for the version at each greeting.
    #[doc(hidden)]
    #[must_use]
    pub fn with_version_from(self, version: impl Fn() -> String + Send + Sync + 'static) -> Server {
        Server { version: Box::new(version), ..self }
    }
}

impl MySqlService for Server {
    fn version(&self) -> String {
        (self.version)()
    }

    fn number(&self, count: u32) -> u32 {
        self.backend.number(count)
    }

    fn digest(&self, user: &str) -> Digest {
        self.backend.digest(user)
    }

    fn enter(&self, client: MySqlClient) -> Result<Box<dyn MySqlSession>, MySqlError> {
        Ok(self.log_in(client)?)
    }

    fn old_digest(&self, user: &str) -> Option<[u8; 20]> {
        self.backend.old_digest(user)
    }

    fn refused(&self, user: &str, from: std::net::IpAddr, reason: &str) {
        stoa_engine::internal::log_login(user, from, "MySQL", Some(reason));
    }

    fn log_in(&self, client: MySqlClient) -> Result<Box<dyn MySqlSession>, ClientError> {
        let session = self.backend.log_in(&client)?;
        Ok(Box::new(session::ClientSession::new(session, client, self.connections.clone())))
    }
}
