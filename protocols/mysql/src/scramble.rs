//! Proofs that a client knows a password, which do not reveal it: both methods hash the password with the salt of the greeting.

use sha1::Sha1;
use sha2::{Digest as _, Sha256};

/// Bytes of the salt.
pub(crate) const SALT: usize = 20;

/// What is kept of a password for `mysql_native_password`: SHA-1 of its SHA-1.
#[must_use]
pub fn sha1_digest(password: &[u8]) -> [u8; 20] {
    Sha1::digest(Sha1::digest(password)).into()
}

/// What is kept of a password for `caching_sha2_password`: SHA-256 of its SHA-256.
#[must_use]
pub fn sha2_digest(password: &[u8]) -> [u8; 32] {
    Sha256::digest(Sha256::digest(password)).into()
}

/// Whether a proof is of the password with this digest: the proof is SHA1(password) XOR SHA1(salt, digest).
pub(crate) fn proves_sha1(digest: &[u8; 20], salt: &[u8], proof: &[u8]) -> bool {
    let mask = Sha1::new().chain_update(salt).chain_update(digest).finalize();
    unmask::<20>(&mask, proof).is_some_and(|hash| same(&Sha1::digest(hash), digest))
}

/// Whether a proof is of the password with this digest: the proof is SHA256(password) XOR SHA256(digest, salt).
pub(crate) fn proves_sha2(digest: &[u8; 32], salt: &[u8], proof: &[u8]) -> bool {
    let mask = Sha256::new().chain_update(digest).chain_update(salt).finalize();
    unmask::<32>(&mask, proof).is_some_and(|hash| same(&Sha256::digest(hash), digest))
}

fn unmask<const N: usize>(mask: &[u8], proof: &[u8]) -> Option<[u8; N]> {
    let mut hash = <[u8; N]>::try_from(proof).ok()?;
    hash.iter_mut().zip(mask).for_each(|(byte, mask)| *byte ^= mask);
    Some(hash)
}

/// Compares in constant time.
fn same(a: &[u8], b: &[u8]) -> bool {
    a.len() == b.len() && a.iter().zip(b).fold(0, |sum, (a, b)| sum | (a ^ b)) == 0
}

/// The proofs of clients, for tests.
#[cfg(test)]
pub(crate) mod client {
    use super::*;

    pub fn sha1(password: &[u8], salt: &[u8]) -> Vec<u8> {
        let mask = Sha1::new().chain_update(salt).chain_update(sha1_digest(password)).finalize();
        Sha1::digest(password).iter().zip(mask).map(|(byte, mask)| byte ^ mask).collect()
    }

    pub fn sha2(password: &[u8], salt: &[u8]) -> Vec<u8> {
        let mask = Sha256::new().chain_update(sha2_digest(password)).chain_update(salt).finalize();
        Sha256::digest(password).iter().zip(mask).map(|(byte, mask)| byte ^ mask).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn proofs_are_of_one_password_and_one_salt() {
        let salts = [[7; SALT], [8; SALT]];
        let (sha1, sha2) = (sha1_digest(b"right"), sha2_digest(b"right"));
        assert!(proves_sha1(&sha1, &salts[0], &client::sha1(b"right", &salts[0])));
        assert!(proves_sha2(&sha2, &salts[0], &client::sha2(b"right", &salts[0])));
        for (password, salt) in [(&b"wrong"[..], salts[0]), (b"right", salts[1])] {
            assert!(!proves_sha1(&sha1, &salts[0], &client::sha1(password, &salt)));
            assert!(!proves_sha2(&sha2, &salts[0], &client::sha2(password, &salt)));
        }
        for length in [0, 1, 19, 21, 31, 33] {
            assert!(!proves_sha1(&sha1, &salts[0], &vec![0; length]) && !proves_sha2(&sha2, &salts[0], &vec![0; length]));
        }
    }

    /// As `SELECT PASSWORD('right')` of MariaDB has it.
    #[test]
    fn the_digest_is_that_of_other_servers() {
        let hex: String = sha1_digest(b"secret").iter().map(|byte| format!("{byte:02X}")).collect();
        assert_eq!(hex, "14E65567ABDB5135D0CFD9A70B3032C179A49EE7");
    }
}
