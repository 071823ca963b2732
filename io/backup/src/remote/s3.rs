//! Range reads and listings of S3 objects.

use std::io;
use std::ops::Range;

use futures_util::{StreamExt, TryStreamExt};
use object_store::aws::AmazonS3;
use object_store::path::Path;
use object_store::{Error, GetOptions, ObjectMeta, ObjectStore, ObjectStoreExt};
use url::Url;

use super::{Body, Version, modified, with_reason};
use crate::credentials;

/// An object, or a prefix of objects.
pub(super) struct Object {
    store: AmazonS3,
    key: Path,
    /// The key without percent-decoding, as S3 tools print it. It is tried if the decoded key does not exist.
    literal: Option<Path>,
}

impl Object {
    pub fn new(address: &str, url: &Url) -> io::Result<Object> {
        let literal = address.splitn(4, '/').nth(3).and_then(|key| Path::parse(key).ok());
        let key = Path::from_url_path(url.path()).or_else(|error| literal.clone().ok_or(error)).map_err(io::Error::other)?;
        let store = credentials::open(url).map_err(io::Error::other)?;
        Ok(Object { store, literal: literal.filter(|literal| *literal != key), key })
    }

    /// Resolves the key and returns the current version.
    pub async fn open(&mut self) -> io::Result<Version> {
        let mut version = self.version().await;
        // Without the permission to list a bucket, a missing key is reported as forbidden.
        if matches!(version, Err(Error::NotFound { .. } | Error::PermissionDenied { .. }))
            && let Some(literal) = self.literal.take()
        {
            self.key = literal;
            version = self.version().await;
        }
        version.map_err(|error| with_reason(&error))
    }

    pub async fn version(&self) -> Result<Version, Error> {
        Ok(version_of(&self.store.head(&self.key).await?))
    }

    pub async fn get(&self, range: Range<u64>, etag: Option<&str>) -> io::Result<(Version, Body)> {
        let failed = |error: Error| if matches!(error, Error::Precondition { .. }) { modified() } else { with_reason(&error) };
        let options = GetOptions { range: Some(range.into()), if_match: etag.map(str::to_owned), ..GetOptions::default() };
        let response = self.store.get_opts(&self.key, options).await.map_err(failed)?;
        Ok((version_of(&response.meta), Body::Range(response.bytes().await.map_err(failed)?.into())))
    }

    /// The first keys below this prefix.
    pub async fn list(&self, limit: usize) -> io::Result<Vec<Path>> {
        for prefix in std::iter::once(&self.key).chain(&self.literal) {
            let keys = self.store.list(Some(prefix)).take(limit).map_ok(|object| object.location);
            let keys: Vec<Path> = keys.try_collect().await.map_err(|error| with_reason(&error))?;
            if !keys.is_empty() {
                return Ok(keys);
            }
        }
        Ok(vec![])
    }
}

fn version_of(object: &ObjectMeta) -> Version {
    let modified = object.e_tag.is_none().then(|| object.last_modified.to_string());
    Version { size: object.size, etag: object.e_tag.clone(), modified }
}

/// A key as a URL path that decodes to exactly this key.
pub(super) fn escape(key: &str) -> String {
    let path = key.replace('%', "%25").replace('#', "%23").replace('?', "%3F");
    // URL parsers trim trailing spaces.
    path.strip_suffix(' ').map(|rest| format!("{rest}%20")).unwrap_or(path)
}
