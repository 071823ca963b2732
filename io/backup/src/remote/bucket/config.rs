//! Chooses the endpoint and the credentials of a bucket, and caches clients.
//!
//! The server's own credentials go only to the server's own endpoint.

use std::fmt;
use std::sync::Arc;
use std::time::{Duration, Instant};

use object_store::StaticCredentialProvider;
use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey, AwsCredential, AwsCredentialProvider};
use parking_lot::Mutex;
use url::Url;

use super::{Bucket, BucketError, Result, invalid, network};
use crate::credentials;
use crate::remote::source_client;

const DEFAULT_REGION: &str = "us-east-1";
/// After this time the server's credentials file is read again.
const CACHE_TIME: Duration = Duration::from_secs(60);

static CACHE: Mutex<Vec<(BucketConfig, Instant, Arc<Bucket>)>> = Mutex::new(Vec::new());

/// A user's credentials. `Debug` omits them.
#[derive(Clone, PartialEq, Eq)]
pub struct AccessKeys {
    /// The access key ID.
    pub id: String,
    /// The secret access key.
    pub secret: String,
    /// The session token of temporary credentials.
    pub token: Option<String>,
}

impl fmt::Debug for AccessKeys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AccessKeys").finish_non_exhaustive()
    }
}

/// A bucket as a user describes it. Without an endpoint, the `AWS_*` variables of the process supply what is missing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BucketConfig {
    /// A valid bucket name.
    pub name: String,
    /// The region.
    pub region: Option<String>,
    /// The URL of an S3-compatible store.
    pub endpoint: Option<String>,
    /// The credentials.
    pub keys: Option<AccessKeys>,
    /// Accepts the charges of a Requester Pays bucket.
    pub requester_pays: bool,
}

impl Bucket {
    /// A cached client. This sends no request.
    ///
    /// # Errors
    /// If a setting is malformed.
    pub fn open(config: &BucketConfig) -> Result<Arc<Bucket>> {
        let mut cache = CACHE.lock();
        cache.retain(|(_, created, _)| created.elapsed() < CACHE_TIME);
        if let Some((.., bucket)) = cache.iter().find(|(known, ..)| known == config) {
            return Ok(bucket.clone());
        }
        let bucket = Arc::new(Bucket::new(config)?);
        cache.push((config.clone(), Instant::now(), bucket.clone()));
        Ok(bucket)
    }

    /// Makes the next [`Bucket::open`] read the server's credentials again, which may have been renewed.
    pub(super) fn evict(self: &Arc<Self>) {
        CACHE.lock().retain(|(.., bucket)| !Arc::ptr_eq(bucket, self));
    }

    fn new(config: &BucketConfig) -> Result<Bucket> {
        let (client, name) = (source_client::shared().map_err(network)?.clone(), &config.name);
        let address = Url::parse(&format!("s3://{name}")).map_err(invalid)?;
        let settings = match &config.endpoint {
            Some(endpoint) => AmazonS3Builder::new().with_endpoint(Url::parse(endpoint).map_err(invalid)?.as_str()),
            None => credentials::settings(&address),
        };
        let setting = |key: AmazonS3ConfigKey| settings.get_config_value(&key);
        let is_set = |key| setting(key).is_some_and(|value| credentials::is_true(&value));
        let region =
            config.region.clone().or_else(|| setting(AmazonS3ConfigKey::Region)).unwrap_or_else(|| DEFAULT_REGION.into());
        // It becomes part of a host name.
        if !region.chars().all(|c| c.is_ascii_alphanumeric() || "-_".contains(c)) {
            return Err(invalid("invalid region: expected a name such as us-east-1"));
        }
        let endpoint = setting(AmazonS3ConfigKey::S3Endpoint).or_else(|| setting(AmazonS3ConfigKey::Endpoint));
        let url = match (endpoint, is_set(AmazonS3ConfigKey::VirtualHostedStyleRequest)) {
            (Some(endpoint), true) => endpoint.trim_end_matches('/').to_owned(),
            (Some(endpoint), false) => format!("{}/{name}", endpoint.trim_end_matches('/')),
            (None, _) if !is_aws_region(&region) => return Err(invalid("invalid AWS region: other stores require endpoint_url")),
            (None, true) => format!("https://{name}.s3.{region}.amazonaws.com"),
            (None, false) => format!("https://s3.{region}.amazonaws.com/{name}"),
        };
        let credentials: Option<AwsCredentialProvider> = match config.keys.clone() {
            Some(AccessKeys { id, secret, token }) => {
                Some(Arc::new(StaticCredentialProvider::new(AwsCredential { key_id: id, secret_key: secret, token })))
            }
            None if config.endpoint.is_some() || is_set(AmazonS3ConfigKey::SkipSignature) => None,
            None => credentials::provider(&address).map_err(BucketError::Denied)?,
        };
        Ok(Bucket { client, url, region, credentials, requester_pays: config.requester_pays })
    }
}

/// Whether a name has the form of `us-east-1`. Other labels below amazonaws.com, such as `s3-us-west-2`, belong to other hosts.
fn is_aws_region(region: &str) -> bool {
    let Some((area, number)) = region.rsplit_once('-') else { return false };
    area.contains('-') && area.chars().all(|c| c.is_ascii_lowercase() || c == '-') && number.parse::<u8>().is_ok()
}
