//! Logins with a password on the MySQL, Flight SQL and HTTP ports, for clusters and data directories alike.
//!
//! Accounts have Argon2id hashes, which no proof of a client fits. So the first login of a user sends the password; its digest is kept in
//! memory for as long as the user has that hash, and later logins prove the password by it. An old password is always sent.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use stoa_engine::Session;
use stoa_engine::internal::{Accounts, Caller, admit, log_login, matching_hash, native_digest};
use stoa_error::{Cause, FailureKind};
use stoa_mysql::{Capabilities, Digest, ErrorCode, sha1_digest, sha2_digest};
use stoa_rpc::internal::ClientError;
use stoa_rpc::{MySqlClient, MySqlError, Security};

use crate::access_denied;
use crate::codes::client_error;

/// Checks the passwords of one backend.
pub struct Passwords {
    /// Its secret is the password of all clients as long as there are no users.
    security: Security,
    /// On a server, the password of `root` until one is stored.
    of_root: Option<String>,
    /// Of users that have logged in: the stored hash, and the digest of that password.
    digests: Mutex<BTreeMap<String, (String, [u8; 32])>>,
    /// The last result of [`Passwords::guards_root`], with the stamp for which it holds. Each HTTP request asks, and hashing is slow.
    root_guard: Mutex<Option<(String, bool)>>,
}

impl Passwords {
    /// Those of a cluster with this secret.
    #[must_use]
    pub fn of_cluster(security: Security) -> Passwords {
        Passwords { security, of_root: None, digests: Mutex::default(), root_guard: Mutex::default() }
    }

    /// Those of a server with this `--password`.
    pub(crate) fn of_server(password: &str) -> Passwords {
        Passwords { of_root: Some(password.to_owned()), ..Passwords::of_cluster(Security::new(password)) }
    }

    fn of_root(&self) -> Option<&str> {
        self.of_root.as_deref()
    }

    /// Whether `root` needs a password other than the empty one.
    pub(crate) fn guards_root(&self, accounts: &Accounts) -> bool {
        if accounts.users.is_empty() {
            return !self.security.current_secret().is_empty();
        }
        if accounts.user("root").is_none() {
            return true;
        }
        let (stamp, mut known) = (self.stamp(accounts, "root"), self.root_guard.lock());
        known.take_if(|(of, _)| *of != stamp);
        known.get_or_insert_with(|| (stamp, matching_hash(accounts, "root", "", self.of_root()).is_none())).1
    }

    /// See [`crate::Backend::digest`].
    pub fn digest(&self, accounts: &Accounts, user: &str) -> Digest {
        let hash = accounts.user(user).map(|user| user.password_hash.as_str());
        if accounts.users.is_empty() || hash == Some("") && self.of_root.is_some() && user.eq_ignore_ascii_case("root") {
            let password = &self.security.current_secret();
            return Digest::Either { sha1: sha1_digest(password), sha2: Some(sha2_digest(password)) };
        }
        let Some(hash) = hash else { return Digest::Unknown };
        let known = self.digests.lock().get(&user.to_lowercase()).filter(|(of, _)| of == hash).map(|(_, digest)| *digest);
        match native_digest(hash) {
            Some(sha1) => Digest::Either { sha1, sha2: known },
            None => known.map_or(Digest::Unknown, Digest::Sha2),
        }
    }

    /// See [`crate::Backend::old_digest`].
    pub fn old_digest(&self, accounts: &Accounts, user: &str) -> Option<[u8; 20]> {
        let digest = match accounts.details(user).old_password_hash.as_deref()? {
            "" => sha1_digest(self.of_root()?.as_bytes()),
            hash => native_digest(hash)?,
        };
        Some(digest).filter(|digest| *digest != sha1_digest(b""))
    }

    /// See [`crate::Backend::password_stamp`].
    #[must_use]
    pub fn stamp(&self, accounts: &Accounts, user: &str) -> String {
        // On a server the login of root outlasts the creation of other users.
        let current =
            accounts.user(user).map(|user| user.password_hash.as_str()).filter(|hash| !hash.is_empty() || self.of_root.is_none());
        format!("{current:?} {:?}", accounts.details(user).old_password_hash)
    }

    /// Whether the client has a password of its user. One without a password has proved it by [`Passwords::digest`].
    pub fn accepts(&self, accounts: &Accounts, client: &MySqlClient) -> bool {
        let Some(password) = &client.password else { return accounts.users.is_empty() || accounts.user(&client.user).is_some() };
        if accounts.users.is_empty() {
            return password.as_bytes() == self.security.current_secret();
        }
        let Some(hash) = matching_hash(accounts, &client.user, password, self.of_root()) else { return false };
        if accounts.user(&client.user).is_some_and(|user| user.password_hash == hash) {
            self.digests.lock().insert(client.user.to_lowercase(), (hash.to_owned(), sha2_digest(password.as_bytes())));
        }
        true
    }

    /// Connects the session of a client whose password was accepted.
    ///
    /// # Errors
    /// If its account does not allow that now.
    pub fn connect(&self, accounts: &Accounts, session: &Session, client: &MySqlClient) -> Result<(), ClientError> {
        let is_empty = match (&client.password, self.digest(accounts, &client.user)) {
            (Some(password), _) => password.is_empty(),
            (None, Digest::Either { sha1, .. } | Digest::Sha1(sha1)) => sha1 == sha1_digest(b""),
            (None, digest) => digest == Digest::Sha2(sha2_digest(b"")),
        };
        let caller = Caller { id: client.connection, user: &client.user, host: client.from, has_password: !is_empty };
        admit(&*session.store(), session.activity(), &caller).map_err(|error| match (error.kind(), error.cause()) {
            (FailureKind::Denied, Cause::Other) => MySqlError::new(ErrorCode::AccessDenied, error.to_string()).into(),
            _ => client_error(&error.into_failure()),
        })
    }
}

/// The error for a wrong user or password.
#[must_use]
pub fn wrong_password(client: &MySqlClient) -> ClientError {
    access_denied(client, "").into()
}

/// Logs a login and passes its result on. On other ports than MySQL's, a session without a password is no new login: it is a console
/// tab, or an HTTP request, which that port logs at intervals.
///
/// # Errors
/// That of the login.
pub fn audited<T>(client: &MySqlClient, result: Result<T, ClientError>) -> Result<T, ClientError> {
    // A MySQL client chooses its own attributes, and always has a capability.
    let is_other_port = client.capabilities == Capabilities::default();
    let program = client.attributes.iter().find(|(name, _)| name == "program_name").filter(|_| is_other_port);
    if program.is_none() || client.password.is_some() || result.is_err() {
        let port = program.map_or("MySQL", |(_, name)| name);
        log_login(&client.user, client.from, port, result.as_ref().err().map(|error| error.message.as_str()));
    }
    result
}
