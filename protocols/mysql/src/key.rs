//! The key by which clients without TLS encrypt a password.

use rsa::PrivateKey;
use rsa::pkcs8::{EncodePublicKey, LineEnding};
use sha1::Sha1;
use sha1::digest::common::getrandom::SysRng;

/// Bits of a key, as MySQL's servers make them. It is good for the life of a process.
const BITS: usize = 2048;
/// The length of every encrypted password.
pub(crate) const ENCRYPTED_BYTES: usize = BITS / 8;

/// An RSA key, which a server makes when it starts.
pub struct PasswordKey {
    private: PrivateKey,
    public: String,
}

impl std::fmt::Debug for PasswordKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("PasswordKey")
    }
}

impl PasswordKey {
    /// Makes a key. That takes a good part of a second.
    ///
    /// # Errors
    /// If the system gives no random numbers.
    pub fn generate() -> Result<PasswordKey, String> {
        let private = PrivateKey::new(&mut SysRng, BITS).map_err(|e| e.to_string())?;
        let public = private.to_public_key().to_public_key_pem(LineEnding::LF).map_err(|e| e.to_string())?;
        Ok(PasswordKey { private, public })
    }

    /// The public part, in PEM.
    #[must_use]
    pub fn public(&self) -> &str {
        &self.public
    }

    /// The password that a client has encrypted, masked with the salt, and ended with a zero. `None` if it is none.
    #[must_use]
    pub fn decrypt(&self, encrypted: &[u8], salt: &[u8]) -> Option<Vec<u8>> {
        let mut password = self.private.oaep_decrypt::<Sha1>(encrypted).ok()?;
        password.iter_mut().zip(salt.iter().cycle()).for_each(|(byte, mask)| *byte ^= mask);
        (password.pop() == Some(0)).then_some(password)
    }
}
