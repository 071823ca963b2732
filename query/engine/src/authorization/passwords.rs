//! Passwords are stored as Argon2id hashes with their salts, in PHC strings.

use argon2::password_hash::phc::PasswordHash;
use argon2::password_hash::{PasswordHasher, PasswordVerifier};
use argon2::{Argon2, AssociatedData, Params, ParamsBuilder};
use parking_lot::Mutex;
use sha1::{Digest as _, Sha1};
use stoa_catalog::internal::Accounts;

use super::ROOT;
use crate::{Error, Result};

/// The login of older clients of MySQL, whose proof fits only a digest by SHA-1.
pub(super) const NATIVE: &str = "mysql_native_password";

/// The hash that a login without a user is checked against.
const NO_USER: &str = "$argon2id$v=19$m=19456,t=2,p=1$c3RvYXN0b2FzdG9h$wnP7Gp8WzSxS9dYsKp8ZVhnvFZGpu1iB8xZ4Y7p5Y0I";

/// A password is checked with 19 MiB of memory: one at a time.
static CHECKING: Mutex<()> = Mutex::new(());

/// `native`: the user may log in by [`NATIVE`]. The digest for that is the associated data of the hash, which every version reads.
pub(super) fn hash(password: &str, native: bool) -> Result<String> {
    let _one = CHECKING.lock();
    let mut params = ParamsBuilder::new();
    let data = if native { Sha1::digest(Sha1::digest(password.as_bytes())).to_vec() } else { vec![] };
    let params = AssociatedData::new(&data).and_then(|data| params.data(data).build());
    let cannot = |why: &dyn std::fmt::Display| Error::Invalid(format!("the password cannot be hashed: {why}"));
    let argon = Argon2::from(params.map_err(|e| cannot(&e))?);
    Ok(argon.hash_password(password.as_bytes()).map_err(|e| cannot(&e))?.to_string())
}

/// Checks the hash of `IDENTIFIED WITH ... AS`. One with other costs could stall all logins.
pub(super) fn check_hash(hash: &str, native: bool) -> Result<()> {
    let parsed = PasswordHash::new(hash).ok().filter(|parsed| parsed.hash.is_some() && hash.starts_with("$argon2id$v=19$"));
    let costs = |params: &Params| (params.m_cost(), params.t_cost(), params.p_cost());
    let params = parsed.and_then(|parsed| Params::try_from(&parsed).ok());
    if params.is_some_and(|params| costs(&params) == costs(&Params::default())) && native_digest(hash).is_some() == native {
        return Ok(());
    }
    Err(Error::Invalid("invalid password hash: AS takes the method and the hash from Stoa's SHOW CREATE USER".into()))
}

/// The digest of a password for `mysql_native_password`, if its user may log in so.
#[must_use]
pub fn native_digest(hash: &str) -> Option<[u8; 20]> {
    let params = Params::try_from(&PasswordHash::new(hash).ok()?).ok()?;
    params.data().try_into().ok()
}

fn fits(password: &str, hash: &str) -> bool {
    let _one = CHECKING.lock();
    PasswordHash::new(hash).is_ok_and(|hash| Argon2::default().verify_password(password.as_bytes(), &hash).is_ok())
}

/// The current or the old hash of a user, if it is that of this password. `of_server` stands in for a hash that `root` lacks.
/// The time that a wrong password takes does not tell whether there is such a user.
#[must_use]
pub fn matching_hash<'a>(accounts: &'a Accounts, user: &str, password: &str, of_server: Option<&str>) -> Option<&'a str> {
    let Some(account) = accounts.user(user) else {
        std::hint::black_box(fits(password, NO_USER));
        return None;
    };
    let is_right = |hash: &&str| match *hash {
        "" => user.eq_ignore_ascii_case(ROOT) && of_server == Some(password),
        hash => fits(password, hash),
    };
    std::iter::once(account.password_hash.as_str()).chain(accounts.details(user).old_password_hash.as_deref()).find(is_right)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn passwords_are_checked_by_their_hashes() {
        let (plain, native) = (hash("right", false).unwrap(), hash("right", true).unwrap());
        assert!(plain.starts_with("$argon2id$") && plain != hash("right", false).unwrap());
        assert!(native_digest(&plain).is_none() && native_digest(&native).is_some());
        assert!(fits("right", &native) && !fits("wrong", &native));
        assert!(check_hash(&plain, false).is_ok() && check_hash(&native, true).is_ok() && check_hash(NO_USER, false).is_ok());
        for wrong in ["", "*2470C0C06DEE42FD1618BB99005ADCA2EC9D1E19", &native, &plain.replace("t=2", "t=2000")] {
            assert!(check_hash(wrong, false).is_err(), "{wrong}");
        }
    }
}
