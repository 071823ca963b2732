//! Whole objects and ranges of them. Everything is encrypted and decrypted here and in [`crate::transfer`].

use std::ops::Range;

use futures_util::{StreamExt, TryStreamExt};
use object_store::path::Path;
use object_store::{ObjectMeta, ObjectStoreExt, PutMode};

use crate::cipher::{self, BLOCK, Cipher, ObjectKey};
use crate::{Error, Place, Result};

/// Marks an encrypted location.
const ENCRYPTION: &str = "encryption";
/// Small requests on their way at once.
pub(crate) const SMALL_AT_ONCE: usize = 16;
/// What is wrong with an object that cannot be decrypted.
pub(crate) const ALTERED: &str = "it fails authentication, so it was altered";

/// Requests for an object that may not exist.
pub(crate) fn if_found<T>(result: object_store::Result<T>) -> object_store::Result<Option<T>> {
    match result {
        Err(object_store::Error::NotFound { .. }) => Ok(None),
        result => result.map(Some),
    }
}

/// The plaintext of a range, from the bytes that [`Place::stored_range`] selects. `None` if they were altered or cut.
pub(crate) fn plain_range(key: Option<&ObjectKey>, range: &Range<u64>, stored: &[u8]) -> Option<Vec<u8>> {
    let Some(key) = key else { return Some(stored.to_vec()) };
    let (mut plain, skipped) = (key.open(range.start, stored)?, (range.start % BLOCK) as usize);
    plain.truncate(skipped + (range.end - range.start) as usize);
    plain.drain(..skipped.min(plain.len()));
    Some(plain)
}

impl Place<'_> {
    /// The name of an object within the location.
    pub(crate) fn relative(&self, path: &Path) -> String {
        path.as_ref().strip_prefix(self.client.prefix.as_ref()).unwrap_or_default().trim_start_matches('/').to_owned()
    }

    pub(crate) fn damaged(&self, path: &Path, what: impl std::fmt::Display) -> Error {
        self.failed(format!("{} is damaged: {what}", self.relative(path)))
    }

    fn cipher(&self) -> Result<Option<&Cipher>> {
        if let Some(known) = self.client.cipher.get() {
            return Ok(known.as_ref());
        }
        let marker = self.run(self.get_stored(&self.path(&[ENCRYPTION])))?;
        let open = |marker: Vec<u8>| Cipher::open(&marker, cipher::configured_key()?.as_deref());
        let cipher = marker.map(open).transpose().map_err(|why| self.failed(why))?;
        Ok(self.client.cipher.get_or_init(|| cipher).as_ref())
    }

    /// The key of an object, if the location is encrypted.
    pub(crate) fn key_of(&self, path: &Path) -> Result<Option<ObjectKey>> {
        self.cipher()?.map(|cipher| cipher.key_of(&self.relative(path))).transpose().map_err(|why| self.failed(why))
    }

    /// Precedes all other requests of a backup or archive. With a key, it makes an empty location an encrypted one, and refuses another.
    pub(crate) fn prepare_for_writing(&self) -> Result<()> {
        let Some(key) = cipher::configured_key().map_err(|why| self.failed(why))? else { return Ok(()) };
        let has_objects = |folder: &str| self.run(async { self.client.store.list(Some(&self.path(&[folder]))).try_next().await });
        let (is_used, path) = (has_objects("backups")?.or(has_objects("segments")?).is_some(), self.path(&[ENCRYPTION]));
        if !is_used && self.client.cipher.get().is_none() {
            self.create_stored(&path, Cipher::new_marker(&key).map_err(|why| self.failed(why))?)?;
        }
        let refusal = format!("it is not encrypted, but {} is set: use a new location", cipher::KEY_FILE_VARIABLE);
        self.cipher()?.map(drop).ok_or_else(|| self.failed(refusal))
    }

    /// What is below a folder, with the lengths of the plaintext.
    pub(crate) fn list_below(&self, folder: &Path) -> Result<Vec<ObjectMeta>> {
        let is_encrypted = self.cipher()?.is_some();
        let plain = |found: ObjectMeta| ObjectMeta {
            size: if is_encrypted { cipher::plain_length(found.size) } else { found.size },
            ..found
        };
        self.run(self.client.store.list(Some(folder)).map_ok(plain).try_collect())
    }

    /// The length of each object, if it exists.
    pub(crate) fn lengths(&self, paths: &[Path]) -> Result<Vec<Option<u64>>> {
        let plain = if self.cipher()?.is_some() { cipher::plain_length } else { std::convert::identity };
        let found = futures_util::stream::iter(paths).map(async |path| if_found(self.client.store.head(path).await));
        self.run(found.buffered(SMALL_AT_ONCE).map_ok(|found| found.map(|found| plain(found.size))).try_collect())
    }

    pub(crate) fn exists(&self, path: &Path) -> Result<bool> {
        Ok(self.run(async { if_found(self.client.store.head(path).await) })?.is_some())
    }

    pub(crate) fn put(&self, path: &Path, bytes: &[u8]) -> Result<()> {
        let mut left = bytes;
        self.upload(path, bytes.len() as u64, &mut |length| {
            let (part, rest) = left.split_at(left.len().min(length as usize));
            left = rest;
            Ok(part.to_vec())
        })
    }

    /// Writes small objects concurrently.
    pub(crate) fn put_all(&self, objects: Vec<(Path, Vec<u8>)>) -> Result<()> {
        let sealed = objects.into_iter().map(|(path, bytes)| self.sealed(&path, bytes).map(|bytes| (path, bytes)));
        let all = futures_util::stream::iter(sealed.collect::<Result<Vec<_>>>()?);
        let puts = all.map(async |(path, bytes)| self.client.store.put(&path, bytes.into()).await.map(drop));
        self.run(puts.buffer_unordered(SMALL_AT_ONCE).try_collect())
    }

    fn sealed(&self, path: &Path, bytes: Vec<u8>) -> Result<Vec<u8>> {
        let sealed = self.key_of(path)?.map(|key| key.seal(0, &bytes)).transpose().map_err(|why| self.failed(why))?;
        Ok(sealed.unwrap_or(bytes))
    }

    /// Writes an object unless it exists. Returns whether it did; a repeated request finds its own object.
    pub(crate) fn create(&self, path: &Path, bytes: Vec<u8>) -> Result<bool> {
        self.create_stored(path, self.sealed(path, bytes)?)
    }

    fn create_stored(&self, path: &Path, bytes: Vec<u8>) -> Result<bool> {
        match self.wait(self.client.store.put_opts(path, bytes.into(), PutMode::Create.into()))? {
            Ok(_) => Ok(true),
            Err(object_store::Error::AlreadyExists { .. } | object_store::Error::Precondition { .. }) => Ok(false),
            Err(error) => Err(self.failed(error)),
        }
    }

    async fn get_stored(&self, path: &Path) -> object_store::Result<Option<Vec<u8>>> {
        if_found(async { Ok(self.client.store.get(path).await?.bytes().await?.into()) }.await)
    }

    /// The bytes of an object; `None` if there is none.
    pub(crate) fn get(&self, path: &Path) -> Result<Option<Vec<u8>>> {
        Ok(self.get_all(std::slice::from_ref(path))?.pop().flatten())
    }

    /// The same for several small ones.
    pub(crate) fn get_all(&self, paths: &[Path]) -> Result<Vec<Option<Vec<u8>>>> {
        self.cipher()?;
        let found = futures_util::stream::iter(paths).map(|path| self.get_stored(path));
        let found: Vec<Option<Vec<u8>>> = self.run(found.buffered(SMALL_AT_ONCE).try_collect())?;
        let plain = |path: &Path, stored: Vec<u8>| match self.key_of(path)? {
            Some(key) => key.open(0, &stored).ok_or_else(|| self.damaged(path, ALTERED)),
            None => Ok(stored),
        };
        paths.iter().zip(found).map(|(path, stored)| stored.map(|stored| plain(path, stored)).transpose()).collect()
    }

    /// The bytes to request for a range of an object.
    pub(crate) fn stored_range(key: Option<&ObjectKey>, range: &Range<u64>) -> Range<u64> {
        if key.is_some() { cipher::stored_range(range) } else { range.clone() }
    }

    /// Small ranges of objects that must exist.
    pub(crate) fn get_ranges(&self, ranges: &[(Path, Range<u64>)]) -> Result<Vec<Vec<u8>>> {
        let keys: Vec<_> = ranges.iter().map(|(path, _)| self.key_of(path)).collect::<Result<_>>()?;
        let requests = futures_util::stream::iter(ranges.iter().zip(&keys)).map(async |((path, range), key)| {
            if_found(self.client.store.get_range(path, Place::stored_range(key.as_ref(), range)).await)
        });
        let found: Vec<_> = self.run(requests.buffered(SMALL_AT_ONCE).try_collect())?;
        let mut all = Vec::new();
        for (((path, range), key), stored) in ranges.iter().zip(&keys).zip(found) {
            let stored = stored.ok_or_else(|| self.failed(format!("{} is missing", self.relative(path))))?;
            all.push(plain_range(key.as_ref(), range, &stored).ok_or_else(|| self.damaged(path, ALTERED))?);
        }
        Ok(all)
    }
}
