//! Clients of Arrow Flight SQL: the drivers of ADBC and JDBC, and what is built on them.
//!
//! [`FlightServer`] is what `stoa_rpc::serve_flight` puts on a port. It takes the engine's sessions from a [`Backend`], as the server of the
//! MySQL protocol does. Invariants:
//! - A ticket is the text of its query, which runs when the rows are fetched: nothing waits for a client that never does. What changes
//!   something runs when it is asked for, and once; its ticket refers to the stored result.
//! - Rows come to the client from where it connected: there are no addresses of other nodes in a response.
//! - What a client ingests is there as a whole, or not at all.
//!
//! A login creates a session and a token, which the client sends with every call.

#![forbid(unsafe_code)]

mod actions;
mod calls;
mod columns;
mod ingest;
mod keys;
mod logins;
mod metadata;
mod options;
mod prepared;
mod results;
mod server_info;
mod statements;
mod transactions;

use std::sync::{Arc, Weak};

use stoa_engine::internal::Sessions;
use stoa_rpc::session::Cancelled;
use stoa_rpc::{FlightClient, FlightError, FlightResult, FlightService, FlightSession};
use stoa_server::Backend;

use logins::Logins;

/// Serves clients of Flight SQL from a backend.
pub struct FlightServer {
    backend: Arc<dyn Backend>,
    logins: Logins,
}

impl FlightServer {
    /// A server over a backend.
    #[must_use]
    pub fn new(backend: Arc<dyn Backend>) -> FlightServer {
        FlightServer { backend, logins: Logins::default() }
    }

    /// Cancels everything that runs.
    pub fn cancel_all(&self) {
        for login in self.logins.all() {
            login.cancel(|_| true);
        }
    }
}

impl FlightService for FlightServer {
    fn session(&self, token: &str, connection: &Weak<()>) -> Option<Arc<dyn FlightSession>> {
        let login = self.logins.find(token, connection)?;
        if login.is_of(&*self.backend) {
            return Some(login);
        }
        self.logins.end(&login);
        None
    }

    fn enter(&self, client: &FlightClient) -> FlightResult<(Arc<dyn FlightSession>, String)> {
        let (login, token) = self.logins.begin(&*self.backend, client).map_err(|error| FlightError::NoLogin(error.message))?;
        Ok((login, token))
    }

    fn left(&self) {
        for login in self.logins.all().iter().filter(|login| !login.check_connected()) {
            login.end_transactions(&Cancelled::default());
            let session = login.inner.session();
            Sessions::of(&*session.store()).end_if_locking(session.activity(), false);
        }
    }
}
