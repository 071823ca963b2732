//! A coordinator for clients of the MySQL protocol.

use stoa_catalog::Catalog;
use stoa_engine::internal::{Principal, Sessions};
use stoa_engine::{Error, Session};
use stoa_rpc::internal::ClientError;
use stoa_rpc::session::Cancelled;
use stoa_rpc::{MySqlClient, MySqlError, Result, Security};
use stoa_server::internal::{Passwords, audited, client_error, wrong_password};
use stoa_server::{Backend, BackendSession, Digest, ErrorCode, access_denied, error_of};

use crate::accounts::keeps_password;
use crate::admin::freshness;
use crate::service::{ClientSession, Coordinator, DEFAULT_DATABASE};

type Entered = std::result::Result<Box<dyn BackendSession>, ClientError>;

/// Gives sessions of a coordinator to clients of the MySQL protocol.
pub struct MySqlBackend {
    coordinator: Coordinator,
    passwords: Passwords,
}

impl MySqlBackend {
    /// The sessions of a coordinator, in a cluster with this secret.
    #[must_use]
    pub fn new(coordinator: Coordinator, secret: &str) -> MySqlBackend {
        MySqlBackend::with_security(coordinator, Security::new(secret))
    }

    /// The same, which follows a rotation of the secret.
    #[doc(hidden)]
    #[must_use]
    pub fn with_security(coordinator: Coordinator, security: Security) -> MySqlBackend {
        MySqlBackend { coordinator, passwords: Passwords::of_cluster(security) }
    }

    fn let_in_when_current(&self, client: &MySqlClient) -> Entered {
        let before = self.coordinator.catalog();
        let is_provisional = self.coordinator.admit_login(&client.user).map_err(|failure| client_error(&failure))?;
        let known = self.coordinator.catalog().version;
        match self.let_in(client, &before, is_provisional) {
            // The user, or the database, may have been made shortly before through another coordinator.
            Err(_) if known > 0 && self.coordinator.catch_up(known) => self.let_in(client, &before, is_provisional),
            done => done,
        }
    }

    /// `before` is the catalog from before the login waited for a current one.
    fn let_in(&self, client: &MySqlClient, before: &Catalog, is_provisional: bool) -> Entered {
        let accounts = self.coordinator.accounts();
        let is_right = self.passwords.accepts(&accounts, client);
        if accounts.users.is_empty() && !(is_right && client.from.is_loopback()) {
            let why = "the cluster has no users yet: connect locally with the cluster secret as the password";
            return Err(access_denied(client, why).into());
        }
        // A proof was checked against the digest of the hash that the user had then.
        if !is_right || client.password.is_none() && !keeps_password(before, &self.coordinator.catalog(), &client.user) {
            return Err(wrong_password(client));
        }
        let principal = Principal::logged_in(&accounts, &client.user).provisional(is_provisional);
        let session = open(&self.coordinator, principal, &client.user, &client.database)?;
        self.passwords.connect(&accounts, &session.session, client)?;
        Ok(Box::new(MySqlSession { session }))
    }
}

fn open(
    coordinator: &Coordinator,
    principal: Principal,
    user: &str,
    database: &str,
) -> std::result::Result<ClientSession, MySqlError> {
    let name = if database.is_empty() { DEFAULT_DATABASE } else { database };
    coordinator.session(principal, user, name).map_err(|failure| {
        let error = error_of(&failure);
        let unknown = error.code == ErrorCode::UnknownDatabase;
        if unknown { MySqlError::new(error.code, format!("Unknown database '{name}'")) } else { error }
    })
}

impl Backend for MySqlBackend {
    fn number(&self, _count: u32) -> u32 {
        self.coordinator.session_id()
    }

    fn digest(&self, user: &str) -> Digest {
        self.passwords.digest(&self.coordinator.accounts(), user)
    }

    fn old_digest(&self, user: &str) -> Option<[u8; 20]> {
        self.passwords.old_digest(&self.coordinator.accounts(), user)
    }

    fn password_stamp(&self, user: &str) -> String {
        self.passwords.stamp(&self.coordinator.accounts(), user)
    }

    fn enter(&self, client: &MySqlClient) -> std::result::Result<Box<dyn BackendSession>, MySqlError> {
        Ok(self.log_in(client)?)
    }

    fn log_in(&self, client: &MySqlClient) -> Entered {
        audited(client, self.let_in_when_current(client))
    }
}

struct MySqlSession {
    session: ClientSession,
}

impl BackendSession for MySqlSession {
    fn session(&self) -> &Session {
        &self.session.session
    }

    fn session_mut(&mut self) -> &mut Session {
        &mut self.session.session
    }

    fn may_kill(&self, user: &str) -> bool {
        Sessions::of(&*self.session.cluster).may_end(user)
    }

    fn admit(&self, cancelled: &Cancelled) -> Result<()> {
        freshness::admit_statement(&self.session.statements.admin, cancelled)
    }

    fn run(&self, sql: &str, cancelled: &Cancelled, run: &mut dyn FnMut() -> Result<()>) -> Result<()> {
        let session = &self.session;
        let _call = session.cluster.client_transactions().begin(None).map_err(Error::into_failure)?;
        session.statements.run(&session.user, &session.session, sql, cancelled, run)
    }
}
