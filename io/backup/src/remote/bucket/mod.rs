//! The S3 client of pipelines: listings, and range reads that are conditional on an ETag.
//!
//! `object_store` provides credentials and signatures. Its own requests do not suit buckets that others write: one key with `//` fails a
//! whole listing, the status of a failed listing is hidden, and redirects would lead past the allow-list.

mod config;
mod response;

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use object_store::aws::{AwsAuthorizer, AwsCredentialProvider};
use object_store::client::{HttpRequest, HttpRequestBody};
use reqwest::header::{CONTENT_RANGE, ETAG, HeaderMap, HeaderValue, IF_MATCH, RANGE};
use reqwest::{Client, StatusCode};
use url::Url;

use super::{wait, wait_unless, with_reason};
pub use config::{AccessKeys, BucketConfig};
use response::Response;
pub use response::{ListedObject, Page};

/// Retries of one request, so that a dropped connection does not restart a large file. The delay doubles each time.
const RETRIES: u32 = 3;
const FIRST_DELAY: Duration = Duration::from_millis(50);
/// The size limit of a page of a listing, which has up to 1,000 keys of 1 KiB before escaping.
const PAGE_BYTES: usize = 16 << 20;

/// Why a request failed. Messages never contain credentials.
#[derive(Debug, thiserror::Error)]
pub enum BucketError {
    /// A later attempt may succeed.
    #[error("{0}")]
    Unavailable(String),
    /// The store refuses the credentials.
    #[error("{0}")]
    Denied(String),
    /// A setting is wrong.
    #[error("{0}")]
    Invalid(String),
    /// The object no longer has the expected ETag.
    #[error("the object was overwritten or deleted")]
    Changed,
    /// The caller's flag was set.
    #[error("the request was cancelled")]
    Cancelled,
}

type Result<T> = std::result::Result<T, BucketError>;

fn invalid(why: impl std::fmt::Display) -> BucketError {
    BucketError::Invalid(why.to_string())
}

fn network(error: reqwest::Error) -> BucketError {
    BucketError::Unavailable(with_reason(&error.without_url()).to_string())
}

/// A client of one bucket.
pub struct Bucket {
    client: Client,
    /// Without a final slash.
    url: String,
    region: String,
    /// `None`: requests are anonymous.
    credentials: Option<AwsCredentialProvider>,
    requester_pays: bool,
}

impl Bucket {
    /// One page of the objects whose keys start with `prefix`. `token` is [`Page::next`] of the previous page.
    ///
    /// # Errors
    /// If the request fails or is cancelled.
    pub fn list(self: &Arc<Self>, prefix: &str, token: Option<&str>, cancelled: &AtomicBool) -> Result<Page> {
        self.list_after(prefix, "", token, cancelled)
    }

    /// As [`Bucket::list`], for the keys after one.
    #[doc(hidden)]
    pub fn list_after(self: &Arc<Self>, prefix: &str, after: &str, token: Option<&str>, cancelled: &AtomicBool) -> Result<Page> {
        let resume = match token {
            Some(token) => format!("&continuation-token={}", escape(token)),
            None if after.is_empty() => String::new(),
            None => format!("&start-after={}", escape(after)),
        };
        let url = format!("{}?list-type=2&encoding-type=url&prefix={}{resume}", self.url, escape(prefix));
        let page = self.get(&url, HeaderMap::new(), PAGE_BYTES, cancelled)?.page()?;
        if token.is_some() && page.next.as_deref() == token {
            return Err(invalid("the endpoint repeats a page of the listing"));
        }
        Ok(page)
    }

    /// Reads all of a non-empty range of the version of an object that has this ETag.
    ///
    /// # Errors
    /// If the object has changed, or the request fails or is cancelled.
    pub fn read(self: &Arc<Self>, key: &str, etag: &str, range: Range<u64>, cancelled: &AtomicBool) -> Result<Vec<u8>> {
        // URLs resolve these, so the request would be for another key.
        if key.split('/').any(|part| matches!(part, "." | "..")) {
            return Err(invalid("keys with . or .. as a path component are not supported"));
        }
        let url = format!("{}/{}", self.url, key.split('/').map(escape).collect::<Vec<_>>().join("/"));
        let (bytes, length) = (format!("{}-{}", range.start, range.end.saturating_sub(1)), (range.end - range.start) as usize);
        let mut headers = HeaderMap::new();
        headers.insert(RANGE, HeaderValue::from_str(&format!("bytes={bytes}")).map_err(invalid)?);
        headers.insert(IF_MATCH, HeaderValue::from_str(&format!("\"{etag}\"")).map_err(invalid)?);
        let response = self.get(&url, headers, length, cancelled)?;
        // Not every store honours If-Match.
        if response.header(ETAG.as_str()).is_some_and(|found| found.trim_start_matches("W/").trim_matches('"') != etag) {
            return Err(BucketError::Changed);
        }
        let is_requested = match response.header(CONTENT_RANGE.as_str()) {
            Some(found) => found.starts_with(&format!("bytes {bytes}/")),
            None => response.status == StatusCode::OK && range.start == 0,
        };
        if !is_requested {
            return Err(invalid("the endpoint does not support range requests"));
        }
        if response.body.len() < length {
            return Err(BucketError::Unavailable("the response is truncated".into()));
        }
        Ok(response.body)
    }

    /// A successful response, with up to `limit` bytes of its body.
    fn get(self: &Arc<Self>, url: &str, headers: HeaderMap, limit: usize, cancelled: &AtomicBool) -> Result<Response> {
        let (bucket, url) = (self.clone(), Url::parse(url).map_err(invalid)?);
        let request = async move {
            let mut retries = 0;
            loop {
                match bucket.attempt(&url, &headers, limit).await {
                    Err(BucketError::Unavailable(_)) if retries < RETRIES => {}
                    Err(error @ BucketError::Denied(_)) => {
                        bucket.evict();
                        return Ok(Err(error));
                    }
                    result => return Ok(result),
                }
                tokio::time::sleep(FIRST_DELAY * 2u32.pow(retries)).await;
                retries += 1;
            }
        };
        wait(cancelled, request).map_err(|error| {
            if cancelled.load(Ordering::Relaxed) { BucketError::Cancelled } else { BucketError::Unavailable(error.to_string()) }
        })?
    }

    async fn attempt(&self, url: &Url, headers: &HeaderMap, limit: usize) -> Result<Response> {
        let signature = self.sign(url, "s3", &self.region).await?;
        let request = self.client.get(url.clone()).headers(signature).headers(headers.clone());
        Response::receive(request.send().await.map_err(network)?, limit).await
    }

    /// The headers that authenticate a GET to another AWS service with the same credentials, by default in the same region.
    pub(super) fn sign_for(
        self: Arc<Self>,
        url: &Url,
        service: &str,
        region: Option<&str>,
        cancelled: &dyn Fn() -> bool,
    ) -> Result<HeaderMap> {
        if self.credentials.is_none() {
            return Err(BucketError::Denied("the server has no AWS credentials".into()));
        }
        let (url, service, region) = (url.clone(), service.to_owned(), region.unwrap_or(&self.region).to_owned());
        let signed = wait_unless(cancelled, async move { Ok(self.sign(&url, &service, &region).await) });
        signed.map_err(|error| BucketError::Unavailable(error.to_string()))?
    }

    /// The headers that authenticate a GET.
    async fn sign(&self, url: &Url, service: &str, region: &str) -> Result<HeaderMap> {
        let Some(provider) = &self.credentials else { return Ok(HeaderMap::new()) };
        // The provider's error may quote a token.
        let unavailable = |_| BucketError::Unavailable("cannot obtain the credentials of the server's AWS role".into());
        let keys = provider.get_credential().await.map_err(unavailable)?;
        // The signer panics on values that a header cannot hold.
        if !keys.token.iter().chain([&keys.key_id]).all(|value| value.bytes().all(|byte| byte.is_ascii_graphic())) {
            return Err(invalid("the access key ID or the session token contains an invalid character"));
        }
        let mut request = HttpRequest::new(HttpRequestBody::empty());
        *request.uri_mut() = url.as_str().parse().map_err(|_| invalid("the request URL is invalid or too long"))?;
        let signer = AwsAuthorizer::new(&keys, service, region).with_request_payer(self.requester_pays);
        signer.try_authorize(&mut request, None).map_err(invalid)?;
        Ok(std::mem::take(request.headers_mut()))
    }
}

/// Percent-encodes all but the unreserved characters, as Signature Version 4 requires.
pub(super) fn escape(text: &str) -> String {
    let form: String = url::form_urlencoded::byte_serialize(text.as_bytes()).collect();
    form.replace('+', "%20").replace('*', "%2A").replace("%7E", "~")
}
