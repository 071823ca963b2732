//! Files that are read by ranges: `s3://bucket/key`, with the access that backups have, and `https://host/path`.
//!
//! All bytes come from one version of a file: a read fails if the file was replaced after it was opened.

pub mod bucket;
pub(crate) mod document;
pub(crate) mod iceberg;
pub(crate) mod oauth;
mod s3;
mod source_client;
mod web;

use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::RecvTimeoutError;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::runtime::{Builder, Handle};
use url::Url;

/// Interval at which a waiting thread checks for cancellation.
const CANCEL_INTERVAL: Duration = Duration::from_millis(50);

/// A file of an object store or a web server.
pub struct RemoteFile {
    origin: Arc<Origin>,
    version: Version,
    /// The first bytes, if they arrived when the file was opened.
    head: Vec<u8>,
    /// A local copy, if the server does not support range requests.
    copy: OnceLock<Mutex<File>>,
    cancelled: Arc<AtomicBool>,
}

enum Origin {
    Web(web::Resource),
    S3(s3::Object),
}

/// Identifies the content of a file.
#[derive(Clone, PartialEq, Eq)]
struct Version {
    size: u64,
    etag: Option<String>,
    /// Set only if there is no ETag.
    modified: Option<String>,
}

enum Body {
    /// The requested range, or a prefix of it.
    Range(Vec<u8>),
    /// The whole file.
    Copy(File),
}

impl Origin {
    /// Reads a range of the expected version.
    async fn read(&self, range: Range<u64>, expected: &Version) -> io::Result<Body> {
        // A weak ETag never satisfies If-Match.
        let etag = expected.etag.as_deref().filter(|etag| !etag.starts_with("W/"));
        let (version, body) = match self {
            Origin::Web(resource) => resource.get(Some(range), etag).await?,
            Origin::S3(object) => object.get(range, etag).await?,
        };
        // Not every server honours If-Match. One that computes ETags from response bodies has a different tag for each range,
        // so a mismatch is confirmed by repeating the first request.
        let is_same = version == *expected || (version.size == expected.size && self.version().await? == *expected);
        if is_same { Ok(body) } else { Err(modified()) }
    }

    async fn version(&self) -> io::Result<Version> {
        match self {
            Origin::Web(resource) => Ok(resource.open().await?.0),
            Origin::S3(object) => object.version().await.map_err(|error| with_reason(&error)),
        }
    }
}

fn modified() -> io::Error {
    io::Error::other("the file changed while it was being read: run the statement again")
}

/// The loop on which the requests of all threads run.
fn requests() -> io::Result<&'static Handle> {
    static LOOP: OnceLock<Handle> = OnceLock::new();
    if let Some(handle) = LOOP.get() {
        return Ok(handle);
    }
    let runtime = Builder::new_current_thread().enable_all().build()?;
    let handle = runtime.handle().clone();
    std::thread::Builder::new().name("stoa-files".to_owned()).spawn(move || runtime.block_on(std::future::pending::<()>()))?;
    Ok(LOOP.get_or_init(|| handle))
}

/// Runs a request on that loop and waits for it. Cancellation aborts the request.
fn wait<T: Send + 'static>(cancelled: &AtomicBool, work: impl Future<Output = io::Result<T>> + Send + 'static) -> io::Result<T> {
    wait_unless(&|| cancelled.load(Ordering::Relaxed), work)
}

fn wait_unless<T: Send + 'static>(
    cancelled: &dyn Fn() -> bool,
    work: impl Future<Output = io::Result<T>> + Send + 'static,
) -> io::Result<T> {
    let (sender, receiver) = std::sync::mpsc::channel();
    let task = requests()?.spawn(async move {
        // The receiver is gone after a cancellation.
        let _ = sender.send(work.await);
    });
    while !cancelled() {
        match receiver.recv_timeout(CANCEL_INTERVAL) {
            Err(RecvTimeoutError::Timeout) => {}
            result => return result.map_err(io::Error::other)?,
        }
    }
    task.abort();
    Err(io::Error::other("the request was cancelled"))
}

/// An error with what led to it, which the libraries leave out of their messages.
fn with_reason(error: &dyn std::error::Error) -> io::Error {
    let (mut text, mut untrusted) = (error.to_string(), false);
    let mut next = error.source();
    while let Some(source) = next {
        untrusted |= is_of_certificate(source);
        let reason = source.to_string();
        if !text.contains(&reason) {
            text = format!("{text}: {reason}");
        }
        next = source.source();
    }
    if untrusted {
        text += " (set SSL_CERT_FILE to a file of trusted certificates)";
    }
    io::Error::other(text)
}

/// Whether an error, or what it wraps, is that of a certificate. I/O errors have the errors that they wrap in another place than their source.
fn is_of_certificate(error: &(dyn std::error::Error + 'static)) -> bool {
    let wrapped = error.downcast_ref::<io::Error>().and_then(io::Error::get_ref);
    matches!(error.downcast_ref(), Some(rustls::Error::InvalidCertificate(_)))
        || wrapped.is_some_and(|inner| is_of_certificate(inner))
}

fn is_web(url: &Url) -> bool {
    matches!(url.scheme(), "http" | "https")
}

fn parse(address: &str) -> io::Result<Url> {
    crate::tls::install_provider();
    let url = Url::parse(address).map_err(io::Error::other)?;
    if url.fragment().is_some() || (url.query().is_some() && !is_web(&url)) {
        return Err(io::Error::other("escape ? and # in a URL as %3F and %23"));
    }
    match url.scheme() {
        "s3" | "s3a" | "http" | "https" => Ok(url),
        other => Err(io::Error::other(format!("URL scheme {other}:// is not supported: use https:// or s3://"))),
    }
}

impl RemoteFile {
    /// Opens the current version of a file.
    ///
    /// # Errors
    /// If it is not there, or may not be read.
    pub fn open(address: &str) -> io::Result<RemoteFile> {
        RemoteFile::open_cancellable(address, Arc::default())
    }

    /// As [`RemoteFile::open`]. This call and all reads stop once the flag is set.
    ///
    /// # Errors
    /// As [`RemoteFile::open`], or if it is cancelled.
    pub fn open_cancellable(address: &str, cancelled: Arc<AtomicBool>) -> io::Result<RemoteFile> {
        let url = parse(address)?;
        let ((version, body), origin) = if is_web(&url) {
            let resource = web::Resource::new(url)?;
            wait(&cancelled, async move { Ok((resource.open().await?, Origin::Web(resource))) })?
        } else {
            let mut object = s3::Object::new(address, &url)?;
            wait(&cancelled, async move { Ok(((object.open().await?, Body::Range(vec![])), Origin::S3(object))) })?
        };
        let (head, copy) = match body {
            Body::Range(head) => (head, OnceLock::new()),
            Body::Copy(file) => (vec![], OnceLock::from(Mutex::new(file))),
        };
        Ok(RemoteFile { origin: Arc::new(origin), version, head, copy, cancelled })
    }

    /// How many bytes it has.
    #[must_use]
    pub fn size(&self) -> u64 {
        self.version.size
    }

    /// The tag of the version that was opened, if it has one.
    #[must_use]
    pub fn etag(&self) -> Option<&str> {
        self.version.etag.as_deref()
    }

    /// So many bytes from a place on.
    ///
    /// # Errors
    /// If they cannot be read, or the file has changed.
    pub fn read(&self, from: u64, length: usize) -> io::Result<Vec<u8>> {
        let cached = usize::try_from(from).ok().and_then(|from| self.head.get(from..)).unwrap_or_default();
        let mut bytes = cached[..cached.len().min(length)].to_vec();
        let end = from.saturating_add(length as u64).min(self.size());
        while from + (bytes.len() as u64) < end {
            match self.read_prefix(from + bytes.len() as u64..end)? {
                more if more.is_empty() => return Err(io::Error::other("the server sent an empty range")),
                more if bytes.is_empty() => bytes = more,
                more => bytes.extend(more),
            }
        }
        Ok(bytes)
    }

    /// The bytes of a range, or fewer if the server limits the size of its responses.
    fn read_prefix(&self, range: Range<u64>) -> io::Result<Vec<u8>> {
        let copy = match self.copy.get() {
            Some(copy) => copy,
            None => {
                let (origin, version, range) = (self.origin.clone(), self.version.clone(), range.clone());
                match wait(&self.cancelled, async move { origin.read(range, &version).await })? {
                    Body::Range(bytes) => return Ok(bytes),
                    Body::Copy(file) => self.copy.get_or_init(|| Mutex::new(file)),
                }
            }
        };
        let (mut file, mut bytes) = (copy.lock(), vec![0; (range.end - range.start) as usize]);
        file.seek(SeekFrom::Start(range.start))?;
        file.read_exact(&mut bytes)?;
        Ok(bytes)
    }
}

/// The addresses of the files that begin with one.
///
/// # Errors
/// If they cannot be listed.
pub fn list(address: &str) -> io::Result<Vec<String>> {
    list_cancellable(address, usize::MAX, &AtomicBool::new(false))
}

/// The addresses of the first `limit` files below a prefix. The call stops once the flag is set.
///
/// # Errors
/// If they cannot be listed, or the call is cancelled.
pub fn list_cancellable(address: &str, limit: usize, cancelled: &AtomicBool) -> io::Result<Vec<String>> {
    let url = parse(address)?;
    if is_web(&url) {
        return Err(io::Error::other("cannot list files over HTTP: specify each URL"));
    }
    let prefix = s3::Object::new(address, &url)?;
    let keys = wait(cancelled, async move { prefix.list(limit).await })?;
    let root = &url[..url::Position::BeforePath];
    Ok(keys.iter().map(|key| format!("{root}/{}", s3::escape(key.as_ref()))).collect())
}
