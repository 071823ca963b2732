//! Where statements run: a data directory in this process, one that another process has open, or a cluster.
//!
//! A process opens a data directory once, for all of its connections, and serves other processes through a port of this machine. When the
//! process that has it open ends, the next statement of another one opens it there.

use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant, SystemTime};

use parking_lot::Mutex;
use stoa_client::{Client, Login, Options, Security};
use stoa_columnstore::{Durability, Error as StorageError, Options as Storage, lock_file};
use stoa_engine::{Embedded, Error, Session, TtlOptions, available_memory};
use stoa_error::{Failure, FailureKind};
use stoa_exec::Settings;
use stoa_rpc::Io;
use stoa_server::{Beside, Sharing};
use tempfile::TempDir;

/// How long a process that opens or leaves a data directory is waited for.
const OPENS: Duration = Duration::from_secs(3);
/// How long statements of other processes may go on when this one leaves a data directory.
const LEAVES: Duration = Duration::from_secs(2);
const PAUSE: Duration = Duration::from_millis(10);
/// Folders of databases in memory begin so.
const MEMORY: &str = "stoa-memory-";

/// What a data directory may use of the machine.
#[derive(Clone, Debug)]
pub struct Setup {
    threads: usize,
    /// Bytes that one query may hold.
    memory_limit: usize,
    storage: Storage,
}

impl Setup {
    /// What was asked for, or else all cores and 70% of the memory.
    pub fn new(threads: Option<usize>, memory_limit: Option<usize>) -> Setup {
        let cores = || std::thread::available_parallelism().map_or(1, usize::from);
        let memory = || available_memory().map_or(4 << 30, |bytes| bytes / 10 * 7);
        Setup {
            threads: threads.unwrap_or_else(cores).max(1),
            memory_limit: memory_limit.unwrap_or_else(memory),
            storage: Storage::from_env(),
        }
    }
}

/// What a connection is to.
pub enum Target {
    /// A data directory.
    Directory {
        path: PathBuf,
        setup: Box<Setup>,
        /// Removes the folder in the end.
        _temporary: Option<Temporary>,
    },
    /// A cluster.
    Cluster(Options),
}

/// The folder of a database in memory, gone with the process that made it.
pub struct Temporary {
    folder: Option<TempDir>,
    process: u32,
}

impl Drop for Temporary {
    fn drop(&mut self) {
        if let Some(folder) = self.folder.take().filter(|_| self.process != std::process::id()) {
            // A forked process has it too, and does not own it.
            let _ = folder.keep();
        }
    }
}

/// Where the statements of a connection run.
#[derive(Clone)]
pub enum Place {
    Here {
        session: Box<Session>,
        /// Open as long as something runs in it.
        directory: Arc<Directory>,
    },
    There(Arc<Client>),
}

/// A data directory that this process has open.
pub struct Directory {
    store: Option<Arc<Embedded>>,
    sharing: Option<(Sharing, Io)>,
    /// The settings of expiry, until it is started.
    ttl: Mutex<Option<TtlOptions>>,
}

impl Drop for Directory {
    fn drop(&mut self) {
        if let Some((sharing, io)) = self.sharing.take() {
            sharing.end(LEAVES);
            drop(io);
        }
        self.store.iter().for_each(|store| store.finish_archive());
        // Others may open it when this returns.
        let store = self.store.take().map(|store| Arc::downgrade(&store)).unwrap_or_default();
        wait(LEAVES, || store.strong_count() == 0);
    }
}

fn wait(longest: Duration, mut until: impl FnMut() -> bool) -> bool {
    let began = Instant::now();
    while !until() {
        if began.elapsed() > longest {
            return false;
        }
        std::thread::sleep(PAUSE);
    }
    true
}

/// The data directories that this process has open.
#[derive(Default)]
pub struct Registry(Mutex<HashMap<PathBuf, Weak<Directory>>>);

impl Registry {
    /// The paths of those that are open.
    pub fn paths(&self) -> Vec<PathBuf> {
        let open = self.0.try_lock();
        open.map(|open| open.iter().filter(|(_, open)| open.strong_count() > 0).map(|(path, _)| path.clone()).collect())
            .unwrap_or_default()
    }

    fn open(&self, path: &Path, setup: &Setup) -> stoa_engine::Result<Arc<Directory>> {
        let mut open = self.0.lock();
        let known = |path: &Path| path.canonicalize().unwrap_or_else(|_| path.to_owned());
        if let Some(directory) = open.get(&known(path)).and_then(Weak::upgrade) {
            return Ok(directory);
        }
        let Setup { threads, memory_limit, storage } = setup.clone();
        let retention = std::env::var("STOA_DROP_RETENTION")
            .map_or(Ok(stoa_engine::DEFAULT_DROP_RETENTION), |text| stoa_engine::parse_retention(&text));
        let retention = retention.map_err(|what| stoa_engine::Error::Invalid(format!("STOA_DROP_RETENTION: {what}")))?;
        let ttl = Mutex::new(Some(TtlOptions::from_env()?));
        let store =
            Arc::new(Embedded::open(path, storage, Settings::from_env(), threads, memory_limit)?.with_drop_retention(retention));
        store.configure_ttl(TtlOptions::OFF);
        // Without a port, other processes cannot use it as long as this one does.
        let sharing = Io::start("stoa-sharing").ok().and_then(|io| {
            let sharing = Sharing::start(&io, store.clone(), path).ok()?;
            Some((sharing, io))
        });
        let directory = Arc::new(Directory { store: Some(store), sharing, ttl });
        open.insert(known(path), Arc::downgrade(&directory));
        Ok(directory)
    }
}

impl Target {
    /// A database in memory. What does not fit there waits on disk, in a folder of its own.
    pub fn memory(mut setup: Setup) -> Result<Target, Failure> {
        let failed =
            |error: std::io::Error| Failure::new(FailureKind::Fatal, format!("cannot create a temporary directory: {error}"));
        clear_folders(&std::env::temp_dir());
        let folder = tempfile::Builder::new().prefix(MEMORY).tempdir().map_err(failed)?;
        (setup.storage.fsync, setup.storage.durability) = (false, Durability::Async);
        let path = folder.path().to_owned();
        let temporary = Temporary { folder: Some(folder), process: std::process::id() };
        Ok(Target::Directory { path, setup: Box::new(setup), _temporary: Some(temporary) })
    }

    /// Opens it.
    pub fn open(&self, registry: &Registry) -> Result<Place, Failure> {
        let (path, setup) = match self {
            Target::Cluster(options) => return Ok(Place::There(Arc::new(Client::connect(options)?))),
            Target::Directory { path, setup, .. } => (path, setup),
        };
        let began = Instant::now();
        loop {
            let error = match registry.open(path, setup) {
                Ok(directory) => match Place::here(directory) {
                    Some(place) => return Ok(place),
                    None => continue,
                },
                Err(error) => error,
            };
            let failure = match Beside::find(path, &error).map(through) {
                Some(Ok(client)) => return Ok(Place::There(Arc::new(client))),
                Some(Err(failure)) => failure,
                None if is_locked(&error) => error.into_failure(),
                None => return Err(error.into_failure()),
            };
            // The process that has it is about to serve it, or to end.
            if began.elapsed() > OPENS {
                return Err(failure);
            }
            std::thread::sleep(PAUSE);
        }
    }

    /// Whether a place of this target is to be opened again: the process that had the data directory open has ended.
    pub fn is_lost(&self, place: &Place) -> bool {
        matches!((self, place), (Target::Directory { .. }, Place::There(client)) if !client.is_connected())
    }
}

impl Place {
    /// The session's `native_types` setting. An older server does not have it.
    pub fn native_types(&self) -> Result<bool, Failure> {
        let client = match self {
            Place::Here { session, .. } => return Ok(session.native_types()),
            Place::There(client) => client,
        };
        let mut is_on = false;
        let asked = client.execute("SELECT 1 WHERE @@native_types = 1", &stoa_client::Cancelled::default(), &mut |output| {
            is_on |= matches!(output, stoa_client::Output::Rows(rows) if rows.batches.iter().any(|batch| batch.num_rows() > 0));
            Ok(())
        });
        match asked {
            Err(failure) if failure.kind != FailureKind::User => Err(failure),
            _ => Ok(is_on),
        }
    }

    /// Sets `native_types`.
    pub fn set_native_types(&self, on: bool) -> Result<(), Failure> {
        let sql = if on { "SET native_types = ON" } else { "SET native_types = OFF" };
        match self {
            _ if self.native_types()? == on => Ok(()),
            Place::Here { session, .. } => {
                let (cancel, progress) = Default::default();
                session.run(sql, &cancel, &progress, &mut |_| Ok(())).map_err(stoa_engine::Error::into_failure)
            }
            Place::There(client) => client.execute(sql, &stoa_client::Cancelled::default(), &mut |_| Ok(())),
        }
    }

    /// A session of its own; `None`: the directory is being closed.
    fn here(directory: Arc<Directory>) -> Option<Place> {
        let store = directory.store.clone()?;
        Some(Place::Here { session: Box::new(Session::new(store)), directory })
    }

    /// Starts expiry in the data directory. Read-only connections do not.
    pub fn start_expiry(&self) {
        if let Place::Here { directory, .. } = self
            && let (Some(store), Some(options)) = (&directory.store, directory.ttl.lock().take())
        {
            store.configure_ttl(options);
            store.expire_overdue();
        }
    }

    /// Whether a transaction is open.
    pub fn in_transaction(&self) -> bool {
        match self {
            Place::Here { session, .. } => session.in_transaction(),
            Place::There(client) => client.in_transaction(),
        }
    }

    /// Whether a statement may have to wait for the end of another one.
    pub fn does_one_thing(&self) -> bool {
        match self {
            Place::Here { session, .. } => session.may_be_in_transaction(),
            Place::There(_) => true,
        }
    }

    /// Names of tables and views.
    pub fn names(&self) -> Result<Vec<String>, Failure> {
        match self {
            Place::Here { session, .. } => Ok(session.names()),
            Place::There(client) => client.names(),
        }
    }
}

fn through(server: Beside) -> Result<Client, Failure> {
    Client::connect(&Options { addresses: vec![server.address], login: Login::default(), security: Security::new(server.secret) })
}

fn is_locked(error: &Error) -> bool {
    matches!(error, Error::Storage(StorageError::Locked { .. }))
}

/// Removes the folders of processes that were killed.
fn clear_folders(parent: &Path) {
    /// One that is younger may be about to be opened.
    const AGE: Duration = Duration::from_secs(60);
    let folders = std::fs::read_dir(parent).into_iter().flatten().flatten();
    for folder in folders.filter(|folder| folder.file_name().to_string_lossy().starts_with(MEMORY)) {
        let age = folder.metadata().and_then(|about| about.modified()).map(|time| SystemTime::now().duration_since(time));
        let is_old = matches!(age, Ok(Ok(age)) if age > AGE);
        if is_old && matches!(lock_file(&folder.path().join("LOCK")), Ok(Some(_))) {
            let _ = std::fs::remove_dir_all(folder.path());
        }
    }
}
