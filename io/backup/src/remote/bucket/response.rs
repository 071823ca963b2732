//! Decodes S3 responses, and decides which failures are worth a retry.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use reqwest::StatusCode;
use reqwest::header::HeaderMap;
use serde::Deserialize;

use super::{BucketError, Result, invalid, network};

/// The size limit of an error document.
const ERROR_BYTES: usize = 64 << 10;
/// Parts of the codes with which stores ask for fewer requests, whatever the status.
const THROTTLING: [&str; 5] = ["SlowDown", "Throttl", "TooManyRequests", "LimitExceeded", "ThroughputExceeded"];

/// An object of a listing.
#[derive(Debug)]
pub struct ListedObject {
    /// Its key.
    pub key: String,
    /// Its size in bytes.
    pub size: u64,
    /// Its ETag, without quotes.
    pub etag: String,
    /// When it was written.
    pub modified: SystemTime,
}

/// A page of a listing.
#[derive(Debug)]
pub struct Page {
    /// Its objects.
    pub objects: Vec<ListedObject>,
    /// The token of the next page, if there is one.
    pub next: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct ListBucketResult {
    /// Required, so that another document is not taken for an empty listing.
    is_truncated: bool,
    next_continuation_token: Option<String>,
    encoding_type: Option<String>,
    #[serde(default)]
    contents: Vec<Contents>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Contents {
    key: String,
    size: u64,
    #[serde(default)]
    e_tag: String,
    last_modified: String,
}

/// Only the code is shown: the other elements may quote the access key or the session token.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct ErrorDocument {
    code: String,
}

pub(super) struct Response {
    pub status: StatusCode,
    headers: HeaderMap,
    pub body: Vec<u8>,
}

impl Response {
    /// Reads up to `limit` bytes of a successful response.
    pub async fn receive(mut response: reqwest::Response, limit: usize) -> Result<Response> {
        let (status, headers) = (response.status(), std::mem::take(response.headers_mut()));
        let limit = if status.is_success() { limit } else { ERROR_BYTES };
        let mut body = Vec::with_capacity(response.content_length().unwrap_or(0).min(limit as u64) as usize);
        while let Some(chunk) = response.chunk().await.map_err(network)? {
            let room = limit - body.len();
            body.extend_from_slice(&chunk[..chunk.len().min(room)]);
            if chunk.len() > room {
                break;
            }
        }
        let response = Response { status, headers, body };
        if status.is_success() { Ok(response) } else { Err(response.error()) }
    }

    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name)?.to_str().ok()
    }

    fn error(&self) -> BucketError {
        let code = quick_xml::de::from_reader(self.body.as_slice()).map(|error: ErrorDocument| error.code).unwrap_or_default();
        let message = if code.is_empty() { format!("HTTP {}", self.status) } else { format!("{code} (HTTP {})", self.status) };
        match (self.status.as_u16(), code.as_str(), self.header("x-amz-bucket-region")) {
            (412 | 416, ..) | (_, "NoSuchKey", _) => BucketError::Changed,
            (408 | 429 | 500 | 502.., ..) | (_, "RequestTimeout" | "RequestTimeTooSkewed", _) => {
                BucketError::Unavailable(message)
            }
            _ if THROTTLING.iter().any(|word| code.contains(word)) => BucketError::Unavailable(message),
            (401 | 403, ..) | (_, "ExpiredToken" | "InvalidToken" | "TokenRefreshRequired", _) => {
                BucketError::Denied(format!("access denied: {message}"))
            }
            (_, "NoSuchBucket", _) => invalid("the bucket does not exist"),
            (301 | 307 | 400, _, Some(region)) => invalid(format!("{message}: the bucket is in region {region}")),
            (300..400, ..) => invalid(format!("{message}: redirects are not followed; check region and endpoint_url")),
            _ => invalid(message),
        }
    }

    pub fn page(&self) -> Result<Page> {
        let malformed = || BucketError::Unavailable("the response is not an S3 listing".into());
        let result: ListBucketResult = quick_xml::de::from_reader(self.body.as_slice()).map_err(|_| malformed())?;
        let next = result.next_continuation_token.filter(|token| result.is_truncated && !token.is_empty());
        if result.is_truncated && next.is_none() {
            return Err(invalid("the endpoint does not support ListObjectsV2"));
        }
        let is_escaped = result.encoding_type.as_deref() == Some("url");
        let object = |entry: Contents| {
            let time = chrono::DateTime::parse_from_rfc3339(&entry.last_modified).map_err(|_| malformed())?;
            let modified = UNIX_EPOCH + Duration::from_millis(u64::try_from(time.timestamp_millis()).unwrap_or(0));
            let key = if is_escaped { unescape(&entry.key) } else { entry.key };
            if entry.e_tag.is_empty() && entry.size > 0 {
                return Err(invalid(format!("object '{key}' has no ETag")));
            }
            Ok(ListedObject { key, size: entry.size, etag: entry.e_tag.trim_matches('"').to_owned(), modified })
        };
        Ok(Page { objects: result.contents.into_iter().map(object).collect::<Result<_>>()?, next })
    }
}

/// Decodes a key of a listing, in which `+` is a space.
fn unescape(key: &str) -> String {
    let pair = format!("={}", key.replace('&', "%26"));
    url::form_urlencoded::parse(pair.as_bytes()).map(|(_, value)| value).collect()
}
