//! Files at addresses like `https://...`, read by byte ranges through a store that the program registers.

mod blocks;
mod requests;

use std::fs::File;
use std::io::{self, BufReader, Read};
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::{Arc, OnceLock};

use parquet::errors::{ParquetError, Result as ParquetResult};
use parquet::file::reader::{ChunkReader, Length};

use self::blocks::Blocks;
use crate::Cancel;

/// A file elsewhere.
pub trait RemoteFile: Send + Sync {
    /// How many bytes it has.
    fn size(&self) -> u64;

    /// The tag of the version that was opened, if it has one.
    fn etag(&self) -> Option<&str> {
        None
    }

    /// So many bytes from a place on.
    ///
    /// # Errors
    /// If they cannot be read.
    fn read(&self, from: u64, length: usize) -> io::Result<Vec<u8>>;
}

/// What reads files at addresses.
#[derive(Clone, Copy)]
pub struct Addresses {
    /// Opens the file at an address.
    pub open: fn(&str) -> io::Result<Arc<dyn RemoteFile>>,
    /// The addresses that begin with one.
    pub list: fn(&str) -> io::Result<Vec<String>>,
}

/// Opens and lists remote files. Its calls, and reads of the files it opens, stop on cancellation.
pub trait RemoteStore: Send + Sync {
    /// Opens the file at an address.
    ///
    /// # Errors
    /// If it does not exist or cannot be reached.
    fn open(&self, address: &str, cancel: &Cancel) -> io::Result<Arc<dyn RemoteFile>>;

    /// The percent-encoded addresses of the first `limit` files below a prefix.
    ///
    /// # Errors
    /// If they cannot be listed.
    fn list(&self, prefix: &str, limit: usize, cancel: &Cancel) -> io::Result<Vec<String>>;

    /// Whether an address is certain to resolve to a file below a prefix.
    fn is_below(&self, _prefix: &str, _address: &str) -> bool {
        false
    }
}

impl RemoteStore for Addresses {
    fn open(&self, address: &str, _: &Cancel) -> io::Result<Arc<dyn RemoteFile>> {
        (self.open)(address)
    }

    fn list(&self, prefix: &str, limit: usize, _: &Cancel) -> io::Result<Vec<String>> {
        Ok((self.list)(prefix)?.into_iter().take(limit).collect())
    }
}

static STORE: OnceLock<Box<dyn RemoteStore>> = OnceLock::new();

/// Registers the store for remote files. Only the first call has an effect.
pub fn use_remote_store(store: impl RemoteStore + 'static) {
    STORE.get_or_init(|| Box::new(store));
}

/// As [`use_remote_store`], for functions that cannot be cancelled.
pub fn use_addresses(addresses: Addresses) {
    use_remote_store(addresses);
}

/// The store of [`use_remote_store`].
///
/// # Errors
/// If there is none.
pub fn store() -> io::Result<&'static dyn RemoteStore> {
    STORE.get().map(AsRef::as_ref).ok_or_else(|| io::Error::other("this build does not support remote files"))
}

/// Whether a name is an address.
#[must_use]
pub fn is_address(path: &Path) -> bool {
    path.to_str()
        .and_then(|name| name.split_once("://"))
        .is_some_and(|(scheme, _)| scheme.len() > 1 && scheme.bytes().all(|c| c.is_ascii_alphanumeric()))
}

/// Whether a name is an HTTP or HTTPS URL.
pub(crate) fn is_web(name: &str) -> bool {
    name.split_once("://").is_some_and(|(scheme, _)| scheme.eq_ignore_ascii_case("http") || scheme.eq_ignore_ascii_case("https"))
}

/// A path without the query string of a URL, which is part of neither the file name nor its folders.
pub(crate) fn without_query(path: &Path) -> &Path {
    path.to_str().filter(|name| is_web(name)).and_then(|url| url.split_once('?')).map_or(path, |(url, _)| Path::new(url))
}

/// A file that can be read at any place.
#[derive(Clone)]
pub(crate) enum Bytes {
    Local(Arc<File>),
    Remote(Arc<Blocks>),
}

impl Bytes {
    pub fn open(path: &Path, cancel: &Cancel) -> io::Result<Bytes> {
        if !is_address(path) {
            return Ok(Bytes::Local(Arc::new(File::open(path)?)));
        }
        store()?.open(&path.to_string_lossy(), cancel).map(Bytes::remote)
    }

    pub fn remote(file: Arc<dyn RemoteFile>) -> Bytes {
        Bytes::Remote(Arc::new(Blocks::new(file)))
    }

    /// Fills a buffer from an offset, without moving the position of the file.
    pub fn read_exact_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        match self {
            Bytes::Local(file) => file.read_exact_at(buffer, offset),
            Bytes::Remote(blocks) => blocks.clone().reader(offset).read_exact(buffer),
        }
    }

    /// A reader for a single pass.
    pub fn sequential(&self, start: u64) -> io::Result<Box<dyn Read + Send>> {
        match self {
            Bytes::Local(_) => self.reader(start),
            Bytes::Remote(blocks) => Ok(Box::new(blocks.clone().sequential(start))),
        }
    }

    fn reader(&self, start: u64) -> io::Result<Box<dyn Read + Send>> {
        match self {
            Bytes::Local(file) => Ok(Box::new(Positioned { file: file.clone(), offset: start })),
            Bytes::Remote(blocks) => Ok(Box::new(blocks.clone().reader(start))),
        }
    }
}

/// A reader with an offset of its own. Threads share one handle, so they all read the same file even if its path is replaced.
struct Positioned {
    file: Arc<File>,
    offset: u64,
}

impl Read for Positioned {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.file.read_at(buffer, self.offset).inspect(|read| self.offset += *read as u64)
    }
}

impl Length for Bytes {
    fn len(&self) -> u64 {
        match self {
            Bytes::Local(file) => file.metadata().map_or(0, |about| about.len()),
            Bytes::Remote(blocks) => blocks.size(),
        }
    }
}

impl ChunkReader for Bytes {
    type T = BufReader<Box<dyn Read + Send>>;

    fn get_read(&self, start: u64) -> ParquetResult<Self::T> {
        Ok(BufReader::new(self.reader(start)?))
    }

    fn get_bytes(&self, start: u64, length: usize) -> ParquetResult<bytes::Bytes> {
        let truncated =
            |found: u64| ParquetError::EOF(format!("requested {length} bytes at offset {start}, but received {found}"));
        let available = self.len().saturating_sub(start);
        if length as u64 > available {
            return Err(truncated(available));
        }
        let mut found = Vec::new();
        found.try_reserve_exact(length).map_err(io::Error::from)?;
        match self {
            Bytes::Local(file) => {
                found.resize(length, 0);
                file.read_exact_at(&mut found, start)?;
            }
            Bytes::Remote(blocks) => {
                while found.len() < length {
                    found.extend_from_slice(&blocks.read(start + found.len() as u64, length - found.len())?);
                }
            }
        }
        Ok(found.into())
    }
}
