//! A data directory as a backend: it has one user.

use std::path::PathBuf;
use std::sync::Arc;

use stoa_engine::{Session, Store};
use stoa_mysql::{Digest, ErrorCode, sha1_digest, sha2_digest};
use stoa_rpc::session::Cancelled;
use stoa_rpc::{MySqlClient, MySqlError, Result};

use crate::{Backend, BackendSession, access_denied};

/// Its user.
const ROOT: &str = "root";

/// A data directory that one user may use.
pub struct Directory {
    store: Arc<dyn Store>,
    password: String,
    /// Folders whose files statements may use.
    files: Arc<[PathBuf]>,
}

impl Directory {
    /// The tables of a store, for the user `root` with this password; it may be empty.
    #[must_use]
    pub fn new(store: Arc<dyn Store>, password: &str) -> Directory {
        Directory { store, password: password.to_owned(), files: Arc::new([]) }
    }

    /// The same, whose user may read and write files below these folders.
    #[must_use]
    pub fn with_files_below(self, folders: &[PathBuf]) -> Directory {
        Directory { files: folders.into(), ..self }
    }
}

impl Backend for Directory {
    fn number(&self, _count: u32) -> u32 {
        self.store.history().sessions().session_id(0)
    }

    fn digest(&self, _user: &str) -> Digest {
        let password = self.password.as_bytes();
        Digest::Either { sha1: sha1_digest(password), sha2: Some(sha2_digest(password)) }
    }

    fn enter(&self, client: &MySqlClient) -> std::result::Result<Box<dyn BackendSession>, MySqlError> {
        // Without a password every name is welcome: there is nothing to guard.
        let known = client.user == ROOT || self.password.is_empty();
        // The proof was checked against the digest.
        let right = client.password.as_ref().is_none_or(|password| *password == self.password);
        if !known || !right {
            return Err(access_denied(client, ""));
        }
        let session = Session::new(self.store.clone()).with_files_below(self.files.clone());
        if !client.database.is_empty() {
            let unknown = |_| {
                let what = format!("Unknown database '{}'", client.database);
                MySqlError::new(ErrorCode::UnknownDatabase, what)
            };
            session.use_database(&client.database).map_err(unknown)?;
        }
        session.activity().connect(&*session.store(), client.connection, &client.user, client.from);
        Ok(Box::new(DirectorySession(session)))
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

    fn may_kill(&self, _user: &str) -> bool {
        true
    }

    fn run(&self, sql: &str, cancelled: &Cancelled, run: &mut dyn FnMut() -> Result<()>) -> Result<()> {
        stoa_engine::internal::run_observed(&self.0, sql, cancelled.clone(), run)
    }
}
