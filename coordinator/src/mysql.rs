//! A coordinator for clients of the MySQL protocol.
//!
//! The catalog has Argon2id hashes of passwords, which no proof of a client fits. So the first login of a user sends the password; its
//! digest is kept in memory for as long as the user has that hash, and later logins prove the password by it.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use stoa_catalog::{Catalog, Privilege, Scope};
use stoa_engine::internal::Account;
use stoa_engine::{Error, Session};
use stoa_rpc::session::Cancelled;
use stoa_rpc::{MySqlClient, MySqlError, Result, Security};
use stoa_server::{Backend, BackendSession, Digest, ErrorCode, access_denied, error_of, sha1_digest, sha2_digest};

use crate::access;
use crate::admin::freshness;
use crate::principal::Principal;
use crate::service::{ClientSession, Coordinator, DEFAULT_DATABASE};

/// Gives sessions of a coordinator to clients of the MySQL protocol.
pub struct MySqlBackend {
    coordinator: Coordinator,
    /// Its secret is the password of clients on this machine as long as there are no users.
    security: Security,
    /// Of users that have logged in: the hash in the catalog, and the digest of that password.
    digests: Mutex<BTreeMap<String, (String, [u8; 32])>>,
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
        MySqlBackend { coordinator, security, digests: Mutex::default() }
    }

    /// `before` is the catalog from before the login waited for a current one.
    fn let_in(
        &self,
        client: &MySqlClient,
        before: &Catalog,
        is_provisional: bool,
    ) -> std::result::Result<Box<dyn BackendSession>, MySqlError> {
        let catalog = self.coordinator.catalog();
        match &client.password {
            _ if catalog.users.is_empty() => {
                let right = client.password.as_ref().is_none_or(|password| password.as_bytes() == self.security.current_secret());
                if !right || !client.from.is_loopback() {
                    let why = "the cluster has no users yet: connect locally with the cluster secret as the password";
                    return Err(access_denied(client, why));
                }
            }
            // It was proved by the digest of the hash that the user had then.
            None if before.user(&client.user).is_some() && access::keeps_password(before, &catalog, &client.user) => {}
            None => return Err(access_denied(client, "")),
            Some(password) => {
                access::enter(&catalog, &client.user, password, false).map_err(|_| access_denied(client, ""))?;
                if let Some(user) = catalog.user(&client.user) {
                    let digest = (user.password_hash.clone(), sha2_digest(password.as_bytes()));
                    self.digests.lock().insert(client.user.to_lowercase(), digest);
                }
            }
        }
        let principal = Principal::logged_in(&catalog, &client.user).provisional(is_provisional);
        let session = open(&self.coordinator, principal, &client.user, &client.database)?;
        session.session.activity().connect(&*session.cluster, client.connection, &client.user, client.from);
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
        let catalog = self.coordinator.catalog();
        if catalog.users.is_empty() {
            let secret = &self.security.current_secret();
            return Digest::Either { sha1: sha1_digest(secret), sha2: Some(sha2_digest(secret)) };
        }
        let Some(user) = catalog.user(user) else { return Digest::Unknown };
        let digests = self.digests.lock();
        let known = digests.get(&user.name.to_lowercase()).filter(|(hash, _)| *hash == user.password_hash);
        match (access::native_digest(&user.password_hash), known) {
            (Some(sha1), known) => Digest::Either { sha1, sha2: known.map(|(_, digest)| *digest) },
            (None, Some((_, digest))) => Digest::Sha2(*digest),
            (None, None) => Digest::Unknown,
        }
    }

    fn enter(&self, client: &MySqlClient) -> std::result::Result<Box<dyn BackendSession>, MySqlError> {
        let before = self.coordinator.catalog();
        let is_provisional = self.coordinator.admit_login(&client.user).map_err(|failure| error_of(&failure))?;
        let known = self.coordinator.catalog().version;
        match self.let_in(client, &before, is_provisional) {
            // The user, or the database, may have been made shortly before through another coordinator.
            Err(_) if known > 0 && self.coordinator.catch_up(known) => self.let_in(client, &before, is_provisional),
            done => done,
        }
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
        let auth = self.session.auth();
        auth.check_login().is_ok() && user.eq_ignore_ascii_case(auth.user) || auth.may(Privilege::Cluster, &Scope::Everywhere)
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
