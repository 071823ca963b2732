//! COPY from the body of a request. Nothing commits before the body has been read to its end.
//!
//! A large body is a bulk load. The rows of a small one, or of one with an idempotency key, are staged and then written in one short
//! transaction, so that a slow client holds no snapshot and no lock.

use std::cell::{Cell, RefCell};
use std::fs::File;
use std::io::{self, Cursor, Read};
use std::os::fd::AsRawFd;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;
use stoa_error::{Cause, FailureKind};
use stoa_exec::{CancelToken, TemporarySpace};
use stoa_files::{Format, Options, Source, Table};
use stoa_sql::CopyFrom;

use super::idempotency::{IdempotencyKey, Receipt};
use super::{Load, read_in_session};
use crate::context::upload::{Upload, Uploaded, Uploading};
use crate::transaction::lock_waits::within;
use crate::writes::Writes;
use crate::writes::stream::WriteStream;
use crate::{Error, Result};

/// The rows of a shorter body go to the log, instead of segments of their own.
const SMALL_BYTES: u64 = 1 << 20;
/// Bytes that are spooled between two looks at the free disk space.
const SPOOL_STEP: u64 = 16 << 20;
/// Bytes that a spooled file leaves free, as spilling does.
const KEPT_FREE: u64 = 1 << 30;
/// Open files have names here. The reader of Parquet needs one, and the spooled file has no other.
const OPEN_FILES: &str = if cfg!(target_os = "linux") { "/proc/self/fd" } else { "/dev/fd" };

pub(super) fn read(writes: &Writes, load: Load<'_>, copy: &CopyFrom, uploading: &Uploading, cancel: &CancelToken) -> Result<()> {
    check_options(&load.options)?;
    let key = uploading.upload.idempotency_key.as_deref();
    let key = key.map(|key| IdempotencyKey::new(writes, &load.def.name, key, cancel)).transpose()?;
    let earlier = key.as_ref().map(|key| key.committed(writes, cancel)).transpose()?.flatten();
    let body = Body::open(writes, uploading, &load.options, &copy.path)?;
    let load = Load { body: Some(&body), ..load };
    let outcome = if let Some(earlier) = earlier {
        body.drain()?;
        earlier.outcome(&body.digest())
    } else if key.is_some() || body.is_small {
        read_staged(writes, &load, (&body, key.as_ref()), cancel)?
    } else {
        Uploaded::Loaded(read_in_session(writes, &load, copy.on_duplicate, true, cancel)?.0)
    };
    writes.cx().diagnostics.set_changed_rows(if let Uploaded::Loaded(rows) = outcome { rows } else { 0 });
    *uploading.outcome.lock() = Some(outcome);
    Ok(())
}

/// Refuses the options that need a file on the server.
fn check_options(options: &Options) -> Result<()> {
    let given = [
        ("skip_bad_rows", options.skip_bad_rows > 0),
        ("filename", options.filename),
        ("hive_partitioning", options.hive_partitioning == Some(true)),
    ];
    match given.iter().find(|(_, is_given)| *is_given) {
        Some((name, _)) => Err(Error::Known(Cause::NotSupported, format!("option {name} is not supported for uploads"))),
        None => Ok(()),
    }
}

fn read_staged(
    writes: &Writes,
    load: &Load<'_>,
    (body, key): (&Body<'_>, Option<&IdempotencyKey>),
    cancel: &CancelToken,
) -> Result<Uploaded> {
    let mut stream = WriteStream::staged(writes, load.def.clone(), body.upload.on_duplicate, cancel);
    load.run(&mut stream)?;
    let (stream, digest) = (RefCell::new(stream), body.digest());
    let committed = within(writes.transactions(), &load.def.name, cancel, &|transaction| {
        if let Some(earlier) = key.map(|key| key.find(transaction)).transpose()?.flatten() {
            return Ok(earlier.outcome(&digest));
        }
        let rows = stream.borrow_mut().apply_in_bulk(transaction)?;
        key.map(|key| key.insert(transaction, &Receipt { digest: digest.clone(), rows })).transpose()?;
        Ok(Uploaded::Loaded(rows))
    });
    match (committed, key) {
        // The duplicate may be the key or a row of a concurrent retry.
        (Err(error), Some(key)) if error.kind() == FailureKind::DuplicateKey => {
            key.committed(writes, cancel)?.map(|earlier| earlier.outcome(&digest)).ok_or(error)
        }
        (committed, _) => committed,
    }
}

/// The decompressed body, which can be parsed once.
pub(super) struct Body<'a> {
    upload: &'a Upload,
    name: &'a str,
    bytes: SharedBytes,
    is_small: bool,
    is_parsed: Cell<bool>,
    space: Option<Arc<TemporarySpace>>,
}

/// A file reader takes one handle, and need not read it to the end.
#[derive(Clone)]
struct SharedBytes(Arc<Mutex<HashedBytes>>);

struct HashedBytes {
    input: Box<dyn Read + Send>,
    /// Only with an idempotency key.
    hasher: Option<blake3::Hasher>,
}

impl Read for SharedBytes {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let HashedBytes { input, hasher } = &mut *self.0.lock();
        let read = input.read(buffer)?;
        if let Some(hasher) = hasher {
            hasher.update(&buffer[..read]);
        }
        Ok(read)
    }
}

impl<'a> Body<'a> {
    fn open(writes: &Writes, uploading: &'a Uploading, options: &Options, name: &'a str) -> Result<Body<'a>> {
        let (upload, input) = (&uploading.upload, uploading.body.lock().take().ok_or_else(cannot_restart)?);
        let mut input = stoa_files::internal::decompressed(input, &options.cancel).map_err(unreadable(name))?;
        let mut head = vec![];
        let length = input.by_ref().take(SMALL_BYTES).read_to_end(&mut head).map_err(unreadable(name))?;
        let hasher = upload.idempotency_key.as_ref().map(|_| hasher_of(upload));
        let input = Box::new(Cursor::new(head).chain(input));
        let bytes = SharedBytes(Arc::new(Mutex::new(HashedBytes { input, hasher })));
        let (is_small, space) = ((length as u64) < SMALL_BYTES, writes.store().temporary_space());
        Ok(Body { upload, name, bytes, is_small, is_parsed: Cell::new(false), space })
    }

    /// Has `read` take the rows, and then checks that the body is complete.
    pub fn with_source(
        &self,
        path: &Path,
        options: &Options,
        target: &Table,
        read: impl FnOnce(Source) -> Result<()>,
    ) -> Result<()> {
        if self.is_parsed.replace(true) {
            return Err(cannot_restart());
        }
        if options.format == Some(Format::Parquet) {
            let file = self.spool()?;
            let spooled = PathBuf::from(format!("{OPEN_FILES}/{}", file.as_raw_fd()));
            let source = Source::open(&spooled, options, Some(target), Arc::new(|_| ()));
            return source.map_err(Error::from).and_then(read).map_err(|error| self.named(error));
        }
        read(Source::of_stream(Box::new(self.bytes.clone()), path, options, Some(target))?)?;
        // An Arrow file has a footer after its stream.
        if self.drain()? > 0 && options.format != Some(Format::Arrow) {
            return Err(Error::Invalid(format!("{}: unexpected data after the last record", self.name)));
        }
        Ok(())
    }

    /// Reads the rest, and returns its length.
    fn drain(&self) -> Result<u64> {
        io::copy(&mut io::BufReader::with_capacity(1 << 16, self.bytes.clone()), &mut io::sink()).map_err(unreadable(self.name))
    }

    /// Identifies the request, once the body has been read.
    fn digest(&self) -> String {
        self.bytes.0.lock().hasher.as_ref().map(|hasher| hasher.finalize().to_string()).unwrap_or_default()
    }

    /// Copies it to a file without a name, of which nothing remains however the process ends.
    fn spool(&self) -> Result<File> {
        let mut file = tempfile::tempfile_in(&self.upload.spool_folder).map_err(unreadable(self.name))?;
        let (mut input, mut size) = (io::BufReader::with_capacity(1 << 18, self.bytes.clone()), 0);
        loop {
            let copied = io::copy(&mut input.by_ref().take(SPOOL_STEP), &mut file).map_err(unreadable(self.name))?;
            size += copied;
            if size > Upload::MAX_BYTES {
                return Err(Error::Invalid(format!("{}: the Parquet file exceeds {} bytes", self.name, Upload::MAX_BYTES)));
            }
            if copied < SPOOL_STEP {
                return Ok(file);
            }
            if let Some(free) = self.space.as_ref().and_then(|space| space.disk_free()).filter(|free| *free < KEPT_FREE) {
                let what = format!("temporary space for the Parquet file is exhausted: only {free} bytes are free");
                return Err(stoa_exec::Error::Disk(what).into());
            }
        }
    }

    /// An error of the spooled file, under the name that the client knows.
    fn named(&self, mut error: Error) -> Error {
        if let Error::File(stoa_files::Error::File { path, .. } | stoa_files::Error::Content { path, .. }) = &mut error {
            self.name.clone_into(path);
        }
        error
    }
}

/// Begins the digest of a request with what determines how its body is loaded. Stored digests depend on this form.
fn hasher_of(upload: &Upload) -> blake3::Hasher {
    let mut options = upload.options.clone();
    options.sort_by(|a, b| a.0.cmp(&b.0));
    let on_duplicate = match upload.on_duplicate {
        stoa_sql::OnDuplicate::Refuse => "error",
        stoa_sql::OnDuplicate::Replace => "replace",
        stoa_sql::OnDuplicate::Update => "update",
        stoa_sql::OnDuplicate::Skip => "ignore",
    };
    let mut hasher = blake3::Hasher::new();
    hasher.update(serde_json::json!([options, upload.columns, on_duplicate]).to_string().as_bytes());
    hasher
}

fn unreadable(name: &str) -> impl FnOnce(io::Error) -> Error {
    move |source| stoa_files::Error::File { path: name.to_owned(), source }.into()
}

fn cannot_restart() -> Error {
    Error::retryable("the table or its nodes changed during the upload, and no rows were loaded: send the request again")
}
