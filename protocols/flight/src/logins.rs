//! Logins: each has a random token, which the client sends with its calls.

use std::collections::HashMap;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use stoa_engine::Session;
use stoa_rpc::session::Cancelled;
use stoa_rpc::{FlightClient, MySqlClient, MySqlError};
use stoa_server::{Backend, BackendSession, Capabilities, Tokens};

use crate::prepared::Bound;
use crate::results::Stored;

/// A login ends when it was not used for so long: drivers close connections that are idle, and come again with their token.
const IDLE: Duration = Duration::from_secs(24 * 60 * 60);
/// Logins at once; the one that was not used for the longest time makes room.
const MOST: usize = 4096;

/// All logins, by token.
pub(crate) struct Logins(Tokens<Login>);

impl Default for Logins {
    fn default() -> Logins {
        Logins(Tokens::new(IDLE, MOST))
    }
}

/// A user with a session, which several connections may share.
pub(crate) struct Login {
    user: String,
    /// Stands for the passwords of the user at the login: with others the login is over.
    stamp: String,
    pub inner: Box<dyn BackendSession>,
    /// The connections that have used it.
    connections: Mutex<Vec<Weak<()>>>,
    pub transactions: Mutex<HashMap<Vec<u8>, Session>>,
    pub bound: Mutex<Bound>,
    pub stored: Mutex<Stored>,
    /// What runs, by its ticket.
    running: Mutex<Vec<(Vec<u8>, Cancelled)>>,
}

/// A call can be cancelled by its ticket until this is dropped.
pub(crate) struct Running<'a>(&'a Login, Cancelled);

impl Drop for Running<'_> {
    fn drop(&mut self) {
        self.0.running.lock().retain(|(_, cancelled)| !Arc::ptr_eq(cancelled, &self.1));
    }
}

impl Logins {
    /// The login of a token, if it is not over.
    pub fn find(&self, token: &str, connection: &Weak<()>) -> Option<Arc<Login>> {
        let login = self.0.find(token, |_| true)?;
        login.connected(connection);
        Some(login)
    }

    /// Checks a password: the login and its token.
    ///
    /// # Errors
    /// If user and password do not fit.
    pub fn begin(&self, backend: &dyn Backend, client: &FlightClient) -> Result<(Arc<Login>, String), MySqlError> {
        let (user, password) = client.login.clone().unwrap_or_else(|| ("root".to_owned(), String::new()));
        let user = if user.is_empty() { "root".to_owned() } else { user };
        let inner = backend.enter(&MySqlClient {
            connection: 0,
            user: user.clone(),
            password: Some(password),
            database: String::new(),
            capabilities: Capabilities::default(),
            attributes: vec![("program_name".to_owned(), "Flight SQL".to_owned())],
            from: client.from,
        })?;
        let stamp = backend.password_stamp(&user);
        let (connections, transactions, bound, stored, running) = Default::default();
        let (login, token) = self.0.add(Login { user, stamp, inner, connections, transactions, bound, stored, running });
        login.connected(&client.connection);
        Ok((login, token))
    }

    /// All of them.
    pub fn all(&self) -> Vec<Arc<Login>> {
        self.0.all()
    }

    /// Ends a login.
    pub fn end(&self, login: &Arc<Login>) {
        self.0.end(login);
    }
}

impl Login {
    /// Whether its session was not ended, and the account still exists and has the password of the login.
    pub fn is_of(&self, backend: &dyn Backend) -> bool {
        let session = self.inner.session();
        backend.password_stamp(&self.user) == self.stamp && session.activity().ended().is_none() && session.check_login().is_ok()
    }

    fn connected(&self, connection: &Weak<()>) {
        let mut connections = self.connections.lock();
        if !connections.iter().any(|known| known.ptr_eq(connection)) {
            connections.retain(|known| known.strong_count() > 0);
            connections.push(connection.clone());
            self.inner.session().activity().set_connected(true);
        }
    }

    /// Whether one of its connections stands. Without one, it leaves the process list.
    pub fn check_connected(&self) -> bool {
        let connections = self.connections.lock();
        let is_connected = connections.iter().any(|connection| connection.strong_count() > 0);
        self.inner.session().activity().set_connected(is_connected);
        is_connected
    }

    /// Lists what runs for a ticket.
    pub fn runs(&self, ticket: &[u8], cancelled: &Cancelled) -> Running<'_> {
        self.running.lock().push((ticket.to_vec(), cancelled.clone()));
        Running(self, cancelled.clone())
    }

    /// Cancels what runs for some tickets; whether anything does.
    pub fn cancel(&self, is_meant: impl Fn(&[u8]) -> bool) -> bool {
        let running = self.running.lock();
        let mut found = false;
        for (_, cancelled) in running.iter().filter(|(ticket, _)| is_meant(ticket)) {
            cancelled.store(true, Ordering::Relaxed);
            found = true;
        }
        found
    }
}
