//! The S3 source: the objects whose keys have a prefix or match a glob pattern. An object's version is its ETag.

use std::sync::Arc;

use stoa_backup::bucket::{AccessKeys, Bucket, BucketConfig, BucketError};
use stoa_files::Cancel;
use stoa_files::internal::refuse_lake_keys;

use super::SourceAccess;
use super::access::split_bucket;
use super::files::{OpenFile, changed};
use super::pattern::{PathPattern, WILDCARDS};
use super::settings::{check_keys, text};
use super::tracking::{FileId, Found, Writers};
use crate::{Error, FileVersion, Result, SourceSpec};

const CONFIG: [&str; 4] = ["region", "endpoint_url", "suffixes", "request_payer"];
const CREDENTIALS: [&str; 3] = ["aws_access_key_id", "aws_secret_access_key", "aws_session_token"];

#[derive(Debug)]
pub(super) struct Objects {
    config: BucketConfig,
    /// The path up to its first wildcard.
    prefix: String,
    /// The prefix up to its last slash.
    folder: String,
    /// Alternatives for the rest of a key after `folder`.
    patterns: Vec<PathPattern>,
    access: SourceAccess,
}

impl Objects {
    pub fn new(spec: &SourceSpec, access: &SourceAccess) -> Result<Objects> {
        check_keys(spec, &CONFIG, &CREDENTIALS)?;
        let (bucket, path) = split_bucket(spec.location.strip_prefix("s3://").unwrap_or(&spec.location))
            .filter(|(_, path)| !path.split('/').any(|part| matches!(part, "." | "..")))
            .ok_or_else(|| {
                Error::Invalid("invalid S3 location: expected 'bucket', 'bucket/prefix' or 'bucket/pattern'".into())
            })?;
        let prefix = &path[..path.find(WILDCARDS).unwrap_or(path.len())];
        let (folder, rest) = path.split_at(prefix.rfind('/').map_or(0, |slash| slash + 1));
        let patterns = if prefix == path { vec![format!("{rest}*"), format!("{rest}*/")] } else { vec![rest.to_owned()] };
        let patterns = patterns.iter().map(|pattern| PathPattern::new(pattern)).collect::<Result<_>>()?;
        let config = bucket_config(bucket, spec)?;
        access.check_object(bucket, prefix)?;
        if let Some(endpoint) = &config.endpoint {
            access.check_url(endpoint)?;
        }
        Ok(Objects { config, prefix: prefix.to_owned(), folder: folder.to_owned(), patterns, access: access.clone() })
    }

    fn failed(&self, error: BucketError) -> Error {
        classify(error, &format!("cannot list 's3://{}/{}'", self.config.name, self.prefix))
    }

    fn bucket(&self) -> Result<Arc<Bucket>> {
        Bucket::open(&self.config).map_err(|error| self.failed(error))
    }

    pub fn probe(&self, cancel: &Cancel) -> Result<()> {
        self.bucket()?.list(&self.prefix, None, &cancel.0).map(drop).map_err(|error| self.failed(error))
    }

    pub fn list(&self, after: &str, cancel: &Cancel) -> Result<Vec<Found>> {
        let (bucket, mut files, mut others, mut token) = (self.bucket()?, vec![], vec![], None::<String>);
        loop {
            let page = bucket.list_after(&self.prefix, after, token.as_deref(), &cancel.0).map_err(|error| self.failed(error))?;
            for object in page.objects {
                if !self.selects(&object.key) {
                    others.push(object.key);
                    continue;
                }
                let file = FileVersion { name: object.key, size: object.size, version: object.etag };
                let modified = object.modified;
                files.push(Found { file, id: FileId::new(None, Some(modified)), modified, touched: modified });
            }
            token = page.next;
            if token.is_none() {
                let keys = files.iter().map(|found| found.file.name.as_str());
                refuse_lake_keys(keys.clone(), keys.chain(others.iter().map(String::as_str)))
                    .map_err(|error| Error::Invalid(error.to_string()))?;
                return Ok(files);
            }
        }
    }

    fn selects(&self, key: &str) -> bool {
        let is_folder_marker = key.ends_with('/') || key.ends_with("_$folder$");
        let matches = |rest: &str| self.patterns.iter().any(|pattern| pattern.matches(rest));
        // The allowed folder `logs` is also a prefix of `logs-private/`.
        !is_folder_marker
            && key.strip_prefix(&self.folder).is_some_and(matches)
            && self.access.check_object(&self.config.name, key).is_ok()
    }

    pub fn open(&self, file: &FileVersion) -> Result<Box<dyn OpenFile>> {
        self.access.check_object(&self.config.name, &file.name)?;
        Ok(Box::new(Object { bucket: self.bucket()?, file: file.clone() }))
    }
}

fn bucket_config(bucket: &str, spec: &SourceSpec) -> Result<BucketConfig> {
    let keys = match CREDENTIALS.map(|key| text(&spec.credentials, key).map(str::to_owned)) {
        [Some(id), Some(secret), token] => Some(AccessKeys { id, secret, token }),
        [None, None, None] => None,
        _ => return Err(Error::Invalid("CREDENTIALS must have both aws_access_key_id and aws_secret_access_key".into())),
    };
    let requester_pays = match text(&spec.config, "request_payer") {
        None => false,
        Some("requester") => true,
        Some(_) => return Err(Error::Invalid("CONFIG key 'request_payer' must be \"requester\"".into())),
    };
    let [region, endpoint] = ["region", "endpoint_url"].map(|key| text(&spec.config, key).map(str::to_owned));
    Ok(BucketConfig { name: bucket.to_owned(), region, endpoint, keys, requester_pays })
}

struct Object {
    bucket: Arc<Bucket>,
    file: FileVersion,
}

impl OpenFile for Object {
    fn read(&self, from: u64, length: usize, cancel: &Cancel) -> Result<Vec<u8>> {
        let FileVersion { name, version, .. } = &self.file;
        self.bucket.read(name, version, from..from + length as u64, &cancel.0).map_err(|error| match error {
            BucketError::Changed => changed(&self.file),
            error => classify(error, &format!("cannot read S3 object '{name}'")),
        })
    }

    /// Each read is conditional on the ETag.
    fn verify(&self, _: bool) -> Result<()> {
        Ok(())
    }

    fn writers(&self) -> Writers {
        Writers::None
    }
}

fn classify(error: BucketError, context: &str) -> Error {
    match error {
        BucketError::Unavailable(why) => Error::Unavailable(format!("{context}: {why}")),
        BucketError::Denied(why) => Error::Denied(format!("{context}: {why}")),
        BucketError::Invalid(why) => Error::Invalid(format!("{context}: {why}")),
        BucketError::Changed => Error::Changed(format!("{context}: {error}")),
        BucketError::Cancelled => Error::Cancelled,
    }
}
