//! Authentication, and the privileges of a session. As long as a cluster has no users, every client with its secret may do everything; once it has some,
//! clients need only their password. A caller with the secret counts as a node, and may make the calls of one.

mod pipelines;

use std::sync::Arc;

use argon2::password_hash::phc::PasswordHash;
use argon2::password_hash::{PasswordHasher, PasswordVerifier};
use argon2::{Argon2, AssociatedData, Params, ParamsBuilder};
use parking_lot::Mutex;
use stoa_catalog::{Catalog, Database, Privilege, Scope};
use stoa_engine::internal::{Account, Requirements};
use stoa_engine::{Error, Result};
use stoa_plan::names::TableName;
use stoa_server::sha1_digest;

use crate::principal::Principal;

/// The user of what a cluster does by itself; clients cannot have this name.
pub(crate) const CLUSTER: &str = "";

/// The hash that a login without a user is checked against.
const NO_USER: &str = "$argon2id$v=19$m=19456,t=2,p=1$c3RvYXN0b2FzdG9h$wnP7Gp8WzSxS9dYsKp8ZVhnvFZGpu1iB8xZ4Y7p5Y0I";

/// A password is checked with 19 MiB of memory: one at a time.
static CHECKING: Mutex<()> = Mutex::new(());

/// The login of older clients of MySQL, whose proof fits only a digest by SHA-1.
pub(crate) const NATIVE: &str = "mysql_native_password";

/// What the catalog keeps of a password: an Argon2id hash with its salt, as a PHC string. `native`: the user may log in by [`NATIVE`]. The
/// digest for that is the associated data of the hash, which every version reads.
///
/// # Errors
/// If the system gives no random salt.
pub(crate) fn hash(password: &str, native: bool) -> Result<String> {
    let _one = CHECKING.lock();
    let mut params = ParamsBuilder::new();
    let data = if native { sha1_digest(password.as_bytes()).to_vec() } else { vec![] };
    let params = AssociatedData::new(&data).and_then(|data| params.data(data).build());
    let cannot = |why: &dyn std::fmt::Display| Error::Invalid(format!("the password cannot be hashed: {why}"));
    let argon = Argon2::from(params.map_err(|e| cannot(&e))?);
    Ok(argon.hash_password(password.as_bytes()).map_err(|e| cannot(&e))?.to_string())
}

/// The digest of a password for [`NATIVE`], if its user may log in so.
pub(crate) fn native_digest(hash: &str) -> Option<[u8; 20]> {
    let params = Params::try_from(&PasswordHash::new(hash).ok()?).ok()?;
    params.data().try_into().ok()
}

/// Whether a user has the same password in both catalogs, or exists in neither.
pub(crate) fn keeps_password(before: &Catalog, after: &Catalog, user: &str) -> bool {
    before.user(user).map(|old| &old.password_hash) == after.user(user).map(|new| &new.password_hash)
}

fn fits(password: &str, hash: &str) -> bool {
    let _one = CHECKING.lock();
    PasswordHash::new(hash).is_ok_and(|hash| Argon2::default().verify_password(password.as_bytes(), &hash).is_ok())
}

/// Checks a login. Neither the error nor the time that it takes depends on whether there is a user of that name.
pub(crate) fn enter(catalog: &Catalog, user: &str, password: &str, knows_secret: bool) -> Result<()> {
    if catalog.users.is_empty() {
        let what = "the cluster has no users yet: connect with the cluster secret";
        return if knows_secret { Ok(()) } else { Err(Error::Denied(what.into())) };
    }
    let known = catalog.user(user);
    let right = fits(password, known.map_or(NO_USER, |user| &user.password_hash));
    if right && known.is_some() {
        Ok(())
    } else {
        Err(Error::Denied(format!("password authentication failed for user '{user}'")))
    }
}

/// The user and the database of a session, with the catalog that decides what they may do.
pub(crate) struct AuthContext<'a> {
    pub catalog: Arc<Catalog>,
    pub user: &'a str,
    pub database: &'a str,
    /// `None` for a user whose session is on another coordinator.
    pub principal: Option<&'a Principal>,
}

impl Account for AuthContext<'_> {
    fn user(&self) -> &str {
        self.user
    }

    fn database(&self) -> &str {
        self.database
    }

    fn may(&self, privilege: Privilege, scope: &Scope) -> bool {
        let owns = || self.principal.is_some_and(|principal| principal.owns(scope));
        !self.is_dropped() && (self.is_unrestricted() || self.catalog.allows(self.user, privilege, scope) || owns())
    }

    fn sees(&self, scope: &Scope) -> bool {
        let granted = || self.catalog.user(self.user).is_some_and(|user| user.grants.touch(scope));
        !self.is_dropped() && (self.is_unrestricted() || granted())
    }

    fn check(&self, privilege: Privilege, scope: &Scope) -> Result<()> {
        if self.may(privilege, scope) {
            return Ok(());
        }
        if self.catalog.user(self.user).is_none() {
            return Err(Error::Denied(format!("user '{}' no longer exists: log in as another user", self.user)));
        }
        self.check_login()?;
        let way_out = format!("GRANT {privilege} ON {scope} TO '{}'", self.user);
        Err(Error::Denied(format!("permission denied: user '{}' may not use {privilege} on {scope}; run {way_out}", self.user)))
    }

    fn has_relation(&self, name: &str) -> bool {
        self.home(name).is_some_and(|(home, key)| home.tables.contains_key(&key) || home.views.contains_key(&key))
    }

    fn has_view(&self, name: &str) -> bool {
        self.home(name).is_some_and(|(home, key)| home.views.contains_key(&key))
    }
}

impl AuthContext<'_> {
    pub fn requirements(&self) -> Requirements<'_> {
        Requirements { account: self }
    }

    /// The database of a table or view, and its key there.
    fn home(&self, name: &str) -> Option<(&Database, String)> {
        let name = TableName::decode(name);
        Some((self.catalog.resolve(name.database_or(self.database)).ok()?, name.folded()))
    }

    fn is_unrestricted(&self) -> bool {
        self.catalog.users.is_empty() || self.user == CLUSTER
    }

    fn is_dropped(&self) -> bool {
        self.principal.is_some_and(|principal| principal.is_dropped(&self.catalog))
    }

    /// The account that opened the session still exists.
    pub fn check_login(&self) -> Result<()> {
        if self.is_dropped() {
            let or_changed = if self.catalog.user(self.user).is_some() { ", or has a new password" } else { "" };
            let what = format!("user '{}' was dropped after this session began{or_changed}: log in again", self.user);
            return Err(Error::Denied(what));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use stoa_catalog::Command;
    use stoa_rpc::FailureKind;

    use super::*;

    #[test]
    fn passwords_are_checked_by_their_hashes() {
        let mut catalog = Catalog::default();
        enter(&catalog, "anybody", "", true).unwrap();
        let refused = enter(&catalog, "anybody", "", false).unwrap_err().into_failure();
        assert!(refused.kind == FailureKind::Denied && refused.message.contains("connect with the cluster secret"), "{refused}");
        let password_hash = hash("right", false).unwrap();
        assert!(password_hash.starts_with("$argon2id$") && password_hash != hash("right", false).unwrap());
        assert_eq!(native_digest(&password_hash), None);
        let native = hash("right", true).unwrap();
        assert_eq!(native_digest(&native), Some(sha1_digest(b"right")));
        assert!(fits("right", &native) && !fits("wrong", &native));
        catalog.apply(&Command::CreateUser { name: "Ada".into(), password_hash }).unwrap();
        for knows_secret in [false, true] {
            enter(&catalog, "ada", "right", knows_secret).unwrap();
            for (user, password) in [("ada", "wrong"), ("ada", ""), ("bob", "right"), ("", "")] {
                let error = enter(&catalog, user, password, knows_secret).unwrap_err().into_failure();
                assert_eq!(error.kind, FailureKind::Denied);
            }
        }
    }

    #[test]
    fn the_hash_without_a_user_is_one() {
        assert!(PasswordHash::new(NO_USER).is_ok());
    }
}
