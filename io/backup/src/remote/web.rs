//! Range reads over HTTP. Every request is a GET of the URL as given, which presigned URLs require.

use std::io::{self, Write};
use std::ops::Range;
use std::time::Duration;

use reqwest::header::{CONTENT_RANGE, ETAG, HeaderName, IF_MATCH, LAST_MODIFIED, RANGE};
use reqwest::{Client, Response, StatusCode};
use url::Url;

use super::{Body, Version, modified, with_reason};

/// Bytes of the first request, which also returns the size and version of the file.
const HEAD_BYTES: u64 = 32 << 10;
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// Time for which a server may send nothing.
const READ_TIMEOUT: Duration = Duration::from_secs(60);
/// Retries after a transient failure. The delay doubles each time.
const RETRIES: u32 = 5;
const FIRST_DELAY: Duration = Duration::from_millis(100);

/// A file of a web server.
pub(super) struct Resource {
    client: Client,
    url: Url,
}

/// Why a request failed.
enum Failure {
    Transient(io::Error),
    Permanent(io::Error),
    /// The response to a range request is unusable; the whole file is needed.
    NoRanges,
}

impl From<reqwest::Error> for Failure {
    fn from(error: reqwest::Error) -> Failure {
        let is_permanent = (error.is_timeout() && !error.is_connect()) || error.is_redirect() || error.is_builder();
        let error = with_reason(&error.without_url());
        if is_permanent { Failure::Permanent(error) } else { Failure::Transient(error) }
    }
}

impl Resource {
    pub fn new(url: Url) -> io::Result<Resource> {
        let builder = Client::builder()
            .user_agent(concat!("stoa/", env!("CARGO_PKG_VERSION")))
            .connect_timeout(CONNECT_TIMEOUT)
            .read_timeout(READ_TIMEOUT)
            .http1_only()
            // A redirect must neither leak a signed URL nor drop TLS.
            .referer(false)
            .https_only(url.scheme() == "https");
        Ok(Resource { client: builder.build().map_err(|error| with_reason(&error))?, url })
    }

    /// The current version with its first bytes.
    pub async fn open(&self) -> io::Result<(Version, Body)> {
        match self.get(Some(0..HEAD_BYTES), None).await? {
            // Without a validator, only a single response is certain to be consistent.
            (Version { size, etag: None, modified: None }, Body::Range(head)) if size > head.len() as u64 => {
                self.get(None, None).await
            }
            opened => Ok(opened),
        }
    }

    /// Requests a non-empty range or the whole file, with retries.
    pub async fn get(&self, mut range: Option<Range<u64>>, etag: Option<&str>) -> io::Result<(Version, Body)> {
        let mut retries = 0;
        loop {
            match self.request(range.as_ref(), etag).await {
                Ok(response) => return Ok(response),
                Err(Failure::NoRanges) => range = None,
                Err(Failure::Transient(_)) if retries < RETRIES => {
                    tokio::time::sleep(FIRST_DELAY * 2u32.pow(retries)).await;
                    retries += 1;
                }
                Err(Failure::Transient(error) | Failure::Permanent(error)) => return Err(error),
            }
        }
    }

    async fn request(&self, range: Option<&Range<u64>>, etag: Option<&str>) -> Result<(Version, Body), Failure> {
        let mut request = self.client.get(self.url.clone());
        if let Some(range) = range {
            request = request.header(RANGE, format!("bytes={}-{}", range.start, range.end - 1));
        }
        if let Some(etag) = etag {
            request = request.header(IF_MATCH, etag);
        }
        let response = request.send().await?;
        let status = response.status();
        let refused = || io::Error::other(format!("the server responded with {status}"));
        match (status, range) {
            (StatusCode::OK | StatusCode::NON_AUTHORITATIVE_INFORMATION, _) => download(response).await,
            (StatusCode::PARTIAL_CONTENT, Some(range)) => partial(response, range).await,
            (StatusCode::PRECONDITION_FAILED, _) => Err(Failure::Permanent(modified())),
            (StatusCode::BAD_REQUEST | StatusCode::RANGE_NOT_SATISFIABLE | StatusCode::NOT_IMPLEMENTED, Some(_)) => {
                Err(Failure::NoRanges)
            }
            (StatusCode::REQUEST_TIMEOUT | StatusCode::TOO_MANY_REQUESTS, _) => Err(Failure::Transient(refused())),
            _ if status.is_server_error() => Err(Failure::Transient(refused())),
            _ => Err(Failure::Permanent(refused())),
        }
    }
}

fn header(response: &Response, name: HeaderName) -> Option<String> {
    Some(response.headers().get(name)?.to_str().ok()?.to_owned())
}

fn version_of(response: &Response, size: u64) -> Version {
    let etag = header(response, ETAG);
    Version { size, modified: header(response, LAST_MODIFIED).filter(|_| etag.is_none()), etag }
}

/// The first offset and the file size of `Content-Range: bytes 0-99/1000`.
fn content_range(response: &Response) -> Option<(u64, u64)> {
    let value = header(response, CONTENT_RANGE)?;
    let (range, size) = value.trim().strip_prefix("bytes ")?.split_once('/')?;
    Some((range.split_once('-')?.0.parse().ok()?, size.parse().ok()?))
}

async fn partial(mut response: Response, range: &Range<u64>) -> Result<(Version, Body), Failure> {
    let (_, size) = content_range(&response).filter(|(start, _)| *start == range.start).ok_or(Failure::NoRanges)?;
    let mut bytes = Vec::new();
    while let Some(chunk) = response.chunk().await? {
        bytes.extend_from_slice(&chunk);
        if range.start + bytes.len() as u64 > range.end.min(size) {
            return Err(Failure::NoRanges);
        }
    }
    Ok((version_of(&response, size), Body::Range(bytes)))
}

/// Stores a whole response in an unnamed temporary file.
async fn download(mut response: Response) -> Result<(Version, Body), Failure> {
    let (mut file, mut size) = (tempfile::tempfile().map_err(Failure::Permanent)?, 0);
    while let Some(chunk) = response.chunk().await? {
        file.write_all(&chunk).map_err(Failure::Permanent)?;
        size += chunk.len() as u64;
    }
    Ok((version_of(&response, size), Body::Copy(file)))
}
