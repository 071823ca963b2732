//! Authenticated encryption of the objects in a location, with AES-256-GCM.
//!
//! ```text
//! object:  blocks, each of 64 KiB of plaintext except the last
//! block:   12 random bytes of nonce, ciphertext, 16 bytes of tag. Its index is the associated data
//! ```
//!
//! HKDF-SHA256 derives the key of an object from the key file, the location's salt and the object's name, so objects and blocks cannot be
//! exchanged. An object that is cut between two blocks fails the check of its own format.

use std::ops::Range;

use ring::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use ring::hkdf::{HKDF_SHA256, Prk, Salt};
use ring::rand::{SecureRandom, SystemRandom};

/// Names the file with the key.
pub const KEY_FILE_VARIABLE: &str = "STOA_BACKUP_KEY_FILE";
/// Bytes of plaintext in a block.
pub(crate) const BLOCK: u64 = 64 << 10;
const OVERHEAD: u64 = NONCE_LEN as u64 + 16;
const MIN_KEY_BYTES: usize = 32;
const SALT_BYTES: usize = 32;
/// Begins the marker of an encrypted location. The salt and an encrypted copy of this follow.
const MARKER: &[u8] = b"Stoa AES-256-GCM 1\n";

/// The keys of a location.
pub(crate) struct Cipher(Prk);

/// The key of one object.
pub(crate) struct ObjectKey(LessSafeKey);

/// The secret in the configured key file, without surrounding white space or a byte order mark.
pub(crate) fn configured_key() -> Result<Option<Vec<u8>>, String> {
    let Some(path) = std::env::var_os(KEY_FILE_VARIABLE).filter(|path| !path.is_empty()) else { return Ok(None) };
    let file = format!("key file {} ({KEY_FILE_VARIABLE})", path.display());
    let bytes = std::fs::read(&path).map_err(|error| format!("cannot read {file}: {error}"))?;
    let key = bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&bytes).trim_ascii();
    if key.len() < MIN_KEY_BYTES {
        return Err(format!("{file} has fewer than {MIN_KEY_BYTES} bytes: create one with `openssl rand -hex 32`"));
    }
    Ok(Some(key.to_vec()))
}

fn random<const N: usize>() -> Result<[u8; N], String> {
    let mut bytes = [0; N];
    SystemRandom::new().fill(&mut bytes).map(|()| bytes).map_err(|_| "the system has no random numbers".to_owned())
}

impl Cipher {
    /// The marker of a new location.
    pub fn new_marker(key: &[u8]) -> Result<Vec<u8>, String> {
        let salt = random::<SALT_BYTES>()?;
        let check = Cipher(Salt::new(HKDF_SHA256, &salt).extract(key)).key_of("")?.seal(0, MARKER)?;
        Ok([MARKER, &salt, &check].concat())
    }

    /// The keys of the location with a marker.
    pub fn open(marker: &[u8], key: Option<&[u8]>) -> Result<Cipher, String> {
        let parts = marker.strip_prefix(MARKER).and_then(|rest| rest.split_at_checked(SALT_BYTES));
        let (salt, check) = parts.ok_or("its encryption marker is damaged, or from a newer release")?;
        let key = key.ok_or_else(|| format!("it is encrypted: set {KEY_FILE_VARIABLE} on every node"))?;
        let cipher = Cipher(Salt::new(HKDF_SHA256, salt).extract(key));
        if cipher.key_of("")?.open(0, check).as_deref() != Some(MARKER) {
            return Err(format!("wrong key: it was encrypted with another one than that in {KEY_FILE_VARIABLE}"));
        }
        Ok(cipher)
    }

    /// `name` is relative to the location.
    pub fn key_of(&self, name: &str) -> Result<ObjectKey, String> {
        let info = [name.as_bytes()];
        let key = self.0.expand(&info, &AES_256_GCM).map_err(|_| "cannot derive a key")?;
        Ok(ObjectKey(LessSafeKey::new(UnboundKey::from(key))))
    }
}

impl ObjectKey {
    /// Encrypts plaintext that begins at an offset, which is a multiple of [`BLOCK`].
    pub fn seal(&self, offset: u64, plain: &[u8]) -> Result<Vec<u8>, String> {
        let mut stored = Vec::with_capacity(plain.len() + plain.len().div_ceil(BLOCK as usize) * OVERHEAD as usize);
        for (index, block) in (offset / BLOCK..).zip(plain.chunks(BLOCK as usize)) {
            let nonce = random()?;
            stored.extend(nonce);
            let start = stored.len();
            stored.extend_from_slice(block);
            let (nonce, index) = (Nonce::assume_unique_for_key(nonce), Aad::from(index.to_le_bytes()));
            let tag = self.0.seal_in_place_separate_tag(nonce, index, &mut stored[start..]).map_err(|_| "cannot encrypt")?;
            stored.extend_from_slice(tag.as_ref());
        }
        Ok(stored)
    }

    /// Decrypts blocks, from the one that has a plaintext offset on. `None` if one was altered.
    pub fn open(&self, offset: u64, stored: &[u8]) -> Option<Vec<u8>> {
        let mut plain = Vec::with_capacity(stored.len());
        for (index, block) in (offset / BLOCK..).zip(stored.chunks((BLOCK + OVERHEAD) as usize)) {
            let ((nonce, sealed), start) = (block.split_first_chunk()?, plain.len());
            plain.extend_from_slice(sealed);
            let (nonce, index) = (Nonce::assume_unique_for_key(*nonce), Aad::from(index.to_le_bytes()));
            let length = self.0.open_in_place(nonce, index, &mut plain[start..]).ok()?.len();
            plain.truncate(start + length);
        }
        Some(plain)
    }
}

/// The blocks that hold a range of plaintext. The object may end within the last.
pub(crate) fn stored_range(plain: &Range<u64>) -> Range<u64> {
    plain.start / BLOCK * (BLOCK + OVERHEAD)..plain.end.div_ceil(BLOCK) * (BLOCK + OVERHEAD)
}

/// The plaintext bytes of an object.
pub(crate) fn plain_length(stored: u64) -> u64 {
    stored.saturating_sub(stored.div_ceil(BLOCK + OVERHEAD) * OVERHEAD)
}

#[cfg(test)]
mod tests {
    use super::*;

    const KEY: &[u8] = &[7; 32];

    #[test]
    fn any_change_of_an_object_is_found() {
        let cipher = Cipher::open(&Cipher::new_marker(KEY).unwrap(), Some(KEY)).unwrap();
        let key = cipher.key_of("a").unwrap();
        for length in [0, 1, BLOCK - 1, BLOCK, BLOCK + 1, 3 * BLOCK] {
            let plain = Vec::from_iter((0..length).map(|at| (at % 251) as u8));
            let stored = key.seal(0, &plain).unwrap();
            assert_eq!((plain_length(stored.len() as u64), key.open(0, &stored)), (length, Some(plain)));
            for at in (0..stored.len()).step_by(9973) {
                let mut altered = stored.clone();
                altered[at] ^= 1;
                assert_eq!(key.open(0, &altered), None);
                assert_eq!((key.open(BLOCK, &stored), cipher.key_of("b").unwrap().open(0, &stored)), (None, None));
            }
        }
    }

    #[test]
    fn a_marker_tells_a_wrong_key_from_a_missing_one() {
        let marker = Cipher::new_marker(KEY).unwrap();
        let error = |marker: &[u8], key| Cipher::open(marker, key).err().unwrap();
        assert!(error(&marker, Some(&[8; 32])).starts_with("wrong key"));
        assert!(error(&marker, None).starts_with("it is encrypted"));
        assert!(error(&marker[..30], Some(KEY)).contains("damaged"));
    }
}
