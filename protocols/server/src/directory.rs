//! A data directory as a backend.

use std::path::PathBuf;
use std::sync::Arc;

use stoa_engine::internal::{Accounts, Principal, Sessions};
use stoa_engine::{Session, Store};
use stoa_mysql::{Digest, ErrorCode};
use stoa_rpc::internal::ClientError;
use stoa_rpc::session::Cancelled;
use stoa_rpc::{MySqlClient, MySqlError, Result};

use crate::logins::{Passwords, audited, wrong_password};
use crate::{Backend, BackendSession};

/// The user that it always has.
const ROOT: &str = "root";

/// A data directory for clients that log in.
pub struct Directory {
    store: Arc<dyn Store>,
    passwords: Passwords,
    /// Folders whose files statements may use.
    files: Arc<[PathBuf]>,
}

impl Directory {
    /// The tables of a store, for its users. `root` has this password, which may be empty, until another one is stored.
    #[must_use]
    pub fn new(store: Arc<dyn Store>, password: &str) -> Directory {
        Directory { store, passwords: Passwords::of_server(password), files: Arc::new([]) }
    }

    /// Whether `root` needs a password now.
    #[doc(hidden)]
    #[must_use]
    pub fn is_guarded(&self) -> bool {
        self.passwords.guards_root(&self.accounts())
    }

    /// Whether a stored password of `root` has replaced the one that it was given.
    #[doc(hidden)]
    #[must_use]
    pub fn has_stored_password(&self) -> bool {
        self.accounts().user(ROOT).is_some_and(|root| !root.password_hash.is_empty())
    }

    fn accounts(&self) -> Arc<Accounts> {
        self.store.deployment().auth_context().map(|auth| auth.accounts).unwrap_or_default()
    }

    fn open(&self, client: &MySqlClient) -> std::result::Result<Box<dyn BackendSession>, ClientError> {
        let accounts = self.accounts();
        let user = if accounts.users.is_empty() { ROOT } else { &client.user };
        // Without a password and without users every name is welcome: there is nothing to guard.
        let is_known = client.user == user || !self.passwords.guards_root(&accounts);
        if !self.passwords.accepts(&accounts, client) || !is_known {
            return Err(wrong_password(client));
        }
        let unknown = |_| MySqlError::new(ErrorCode::UnknownDatabase, format!("Unknown database '{}'", client.database));
        let is_home = client.database.is_empty() || client.database.to_lowercase() == self.store.database_name();
        let store = if is_home { self.store.clone() } else { self.store.in_database(&client.database).map_err(unknown)? };
        let store = store.for_principal(user, Principal::logged_in(&accounts, user)).unwrap_or(store);
        let session = Session::new(store).with_files_below(self.files.clone());
        self.passwords.connect(&accounts, &session, client)?;
        Ok(Box::new(DirectorySession(session)))
    }

    /// The same, whose users with the FILE privilege may read and write files below these folders.
    #[must_use]
    pub fn with_files_below(self, folders: &[PathBuf]) -> Directory {
        Directory { files: folders.into(), ..self }
    }
}

impl Backend for Directory {
    fn number(&self, _count: u32) -> u32 {
        self.store.history().sessions().session_id(0)
    }

    fn digest(&self, user: &str) -> Digest {
        self.passwords.digest(&self.accounts(), user)
    }

    fn old_digest(&self, user: &str) -> Option<[u8; 20]> {
        self.passwords.old_digest(&self.accounts(), user)
    }

    fn needs_password(&self) -> Option<bool> {
        Some(self.is_guarded())
    }

    fn password_stamp(&self, user: &str) -> String {
        let accounts = self.accounts();
        // A name without an account was let in as root.
        self.passwords.stamp(&accounts, if accounts.user(user).is_some() { user } else { ROOT })
    }

    fn enter(&self, client: &MySqlClient) -> std::result::Result<Box<dyn BackendSession>, MySqlError> {
        Ok(self.log_in(client)?)
    }

    fn log_in(&self, client: &MySqlClient) -> std::result::Result<Box<dyn BackendSession>, ClientError> {
        audited(client, self.open(client))
    }
}

struct DirectorySession(Session);

impl BackendSession for DirectorySession {
    fn session(&self) -> &Session {
        &self.0
    }

    fn session_mut(&mut self) -> &mut Session {
        &mut self.0
    }

    fn may_kill(&self, user: &str) -> bool {
        Sessions::of(&*self.0.store()).may_end(user)
    }

    fn run(&self, sql: &str, cancelled: &Cancelled, run: &mut dyn FnMut() -> Result<()>) -> Result<()> {
        stoa_engine::internal::run_observed(&self.0, sql, cancelled.clone(), run)
    }
}
