//! What has the tables: a data directory, or the coordinator of a cluster.

use stoa_engine::Session;
use stoa_mysql::{Digest, ErrorCode};
use stoa_rpc::internal::ClientError;
use stoa_rpc::session::Cancelled;
use stoa_rpc::{MySqlClient, MySqlError, Result};

/// Gives sessions to clients.
pub trait Backend: Send + Sync {
    /// The number of a new connection, which `count` connections came before.
    fn number(&self, count: u32) -> u32 {
        count
    }

    /// What is known of a user's password without checking it.
    fn digest(&self, user: &str) -> Digest;

    /// A session for a client that has logged in, or whose password is to be checked.
    ///
    /// # Errors
    /// If user and password do not fit, or there is no such database.
    fn enter(&self, client: &MySqlClient) -> std::result::Result<Box<dyn BackendSession>, MySqlError>;

    /// As [`Backend::enter`], with all error numbers.
    ///
    /// # Errors
    /// As [`Backend::enter`].
    #[doc(hidden)]
    fn log_in(&self, client: &MySqlClient) -> std::result::Result<Box<dyn BackendSession>, ClientError> {
        Ok(self.enter(client)?)
    }

    /// The digest for `mysql_native_password` of the password that RETAIN CURRENT PASSWORD kept.
    #[doc(hidden)]
    fn old_digest(&self, _user: &str) -> Option<[u8; 20]> {
        None
    }

    /// Whether `root` needs a password now; `None` if that is fixed at the start.
    #[doc(hidden)]
    fn needs_password(&self) -> Option<bool> {
        None
    }

    /// Changes whenever a password of the user does. A login that outlasts its connection ends then.
    #[doc(hidden)]
    fn password_stamp(&self, user: &str) -> String {
        format!("{:?}", self.digest(user))
    }
}

/// A session of a user.
pub trait BackendSession: Send + Sync {
    /// The engine's session.
    fn session(&self) -> &Session;

    /// The same, to be set up for the client.
    fn session_mut(&mut self) -> &mut Session;

    /// Whether the user may end what another one runs.
    fn may_kill(&self, user: &str) -> bool;

    /// Waits until a call that is not a statement may read the catalog.
    ///
    /// # Errors
    /// If the catalog may be outdated.
    #[doc(hidden)]
    fn admit(&self, _cancelled: &Cancelled) -> Result<()> {
        Ok(())
    }

    /// Runs a statement, which is listed, counted and logged as the backend does it.
    ///
    /// # Errors
    /// Those of `run`, or that the backend takes no more statements.
    fn run(&self, sql: &str, cancelled: &Cancelled, run: &mut dyn FnMut() -> Result<()>) -> Result<()>;
}

/// The error of a login, with a reason that does not depend on whether there is such a user.
#[must_use]
pub fn access_denied(client: &MySqlClient, why: &str) -> MySqlError {
    let with = if client.password.as_ref().is_some_and(String::is_empty) { "NO" } else { "YES" };
    let what = format!("Access denied for user '{}'@'{}' (using password: {with})", client.user, client.from);
    MySqlError::new(ErrorCode::AccessDenied, if why.is_empty() { what } else { format!("{what}: {why}") })
}
