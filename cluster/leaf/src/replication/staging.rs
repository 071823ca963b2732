//! A master sends its new segment files to the other copies before a record names them.
//!
//! Each copy that follows the log has a [`Link`]. One thread sends it the files in the order in which they were written, and deletes those
//! that were rolled back. A writer that waits gets a thread for its own files, so a flush does not queue behind a load.
//!
//! A file that cannot be staged is left to log shipping, which sends it before its record and reports failures to the leader.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex, MutexGuard};
use stoa_columnstore::internal::NewFile;
use stoa_rpc::{Failure, FailureKind, Result, parallel};

use super::files::FileRoute;
use super::{CHUNK, Target};

/// The interval of checks for rollbacks, and for changes of the required copies.
const POLL: Duration = Duration::from_millis(50);
/// The attempts to send a file take longer than log shipping needs to notice a lost connection.
const ATTEMPTS: u32 = 5;
const RETRY_PAUSE: Duration = Duration::from_millis(200);

/// The staged files of the master of a term.
pub(super) struct Staging {
    target: Target,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// The files for copies that connect later, by name.
    pending: BTreeMap<String, NewFile>,
    /// The size of `pending` at which it is next pruned.
    prune_at: usize,
    links: HashMap<String, Arc<Link>>,
}

/// A copy, for as long as it keeps the files that it was sent.
struct Link {
    target: Target,
    address: String,
    transfers: Mutex<Transfers>,
    changed: Condvar,
}

#[derive(Default)]
struct Transfers {
    files: HashMap<String, (NewFile, Progress)>,
    queue: VecDeque<String>,
    has_thread: bool,
    is_closed: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Progress {
    Queued,
    /// Also queued on the thread of a waiting writer.
    Awaited,
    Sending,
    Staged,
    Failed,
}

/// Stages files on a copy until it is dropped.
pub(super) struct StagedFiles {
    staging: Arc<Staging>,
    link: Arc<Link>,
}

impl Staging {
    pub fn new(target: Target) -> Arc<Staging> {
        Arc::new(Staging { target, state: Mutex::default() })
    }

    /// Begins to stage on a copy that has no staged files.
    pub fn open(self: &Arc<Self>, address: &str) -> StagedFiles {
        let (target, address) = (self.target.clone(), address.to_owned());
        let link = Arc::new(Link { target, address, transfers: Mutex::default(), changed: Condvar::new() });
        let mut state = self.state.lock();
        state.pending.values().filter(|file| file.is_pending()).for_each(|file| link.add(file));
        state.links.insert(link.address.clone(), link.clone());
        StagedFiles { staging: self.clone(), link }
    }

    /// Starts to send a file to all copies.
    pub fn add(&self, file: NewFile) {
        if !self.target.has_file_calls() {
            return;
        }
        let mut state = self.state.lock();
        if state.pending.len() >= state.prune_at {
            state.pending.retain(|_, file| file.is_pending());
            state.prune_at = 2 * state.pending.len();
        }
        state.links.values().for_each(|link| link.add(&file));
        state.pending.insert(file.name.clone(), file);
    }

    /// Whether the copies that `required` lists have the files within `timeout`. Its error ends the wait.
    pub fn wait<E>(
        &self,
        files: &[NewFile],
        timeout: Duration,
        required: impl Fn() -> std::result::Result<Vec<String>, E>,
    ) -> std::result::Result<bool, E> {
        let began = Instant::now();
        while self.target.has_file_calls() {
            let links = required()?.into_iter().map(|address| self.state.lock().links.get(&address).cloned());
            let mut lacking = Vec::from_iter(links.filter(|link| !link.as_ref().is_some_and(|link| link.expedite(files))));
            match lacking.pop() {
                None => break,
                _ if began.elapsed() >= timeout => return Ok(false),
                Some(Some(link)) => {
                    link.changed.wait_while_for(&mut link.transfers.lock(), |transfers| !transfers.have_ended(files), POLL);
                }
                // The copy connects again, or the leader removes it.
                Some(None) => std::thread::sleep(POLL),
            }
        }
        Ok(true)
    }
}

impl Transfers {
    fn progress(&self, name: &str) -> Option<Progress> {
        self.files.get(name).map(|(_, progress)| *progress)
    }

    fn have_ended(&self, files: &[NewFile]) -> bool {
        !self.is_closed && files.iter().all(|file| matches!(self.progress(&file.name), Some(Progress::Staged | Progress::Failed)))
    }

    /// Moves a file from one of some states to another, and returns it then.
    fn advance(&mut self, name: &str, from: &[Progress], to: Progress) -> Option<NewFile> {
        let (file, progress) = self.files.get_mut(name).filter(|(_, progress)| from.contains(progress))?;
        *progress = to;
        Some(file.clone())
    }
}

impl Link {
    fn route(&self) -> FileRoute<'_> {
        FileRoute { target: &self.target, address: &self.address, feed: None, is_full_copy: false, piece: CHUNK }
    }

    /// Queues a file, unless it is known.
    fn add(self: &Arc<Self>, file: &NewFile) {
        let mut transfers = self.transfers.lock();
        if !transfers.is_closed && transfers.progress(&file.name).is_none() {
            transfers.files.insert(file.name.clone(), (file.clone(), Progress::Queued));
            transfers.queue.push_back(file.name.clone());
            self.changed.notify_all();
        }
        if !transfers.has_thread {
            let link = self.clone();
            transfers.has_thread = parallel::detach(move || link.run());
        }
    }

    /// Sends files ahead of the queue. Returns whether their transfers have ended.
    fn expedite(self: &Arc<Self>, files: &[NewFile]) -> bool {
        files.iter().for_each(|file| self.add(file));
        let mut transfers = self.transfers.lock();
        let own =
            Vec::from_iter(files.iter().filter_map(|file| transfers.advance(&file.name, &[Progress::Queued], Progress::Awaited)));
        if !own.is_empty() {
            let link = self.clone();
            // Without a thread, they keep their places in the queue.
            let _ = parallel::detach(move || own.iter().for_each(|file| link.stage(&file.name)));
        }
        transfers.have_ended(files)
    }

    /// Runs until every file is claimed or deleted.
    fn run(&self) {
        let mut transfers = self.transfers.lock();
        while !transfers.files.is_empty() {
            let dropped = transfers.files.extract_if(|_, (file, progress)| *progress != Progress::Sending && file.is_dropped());
            let sent =
                Vec::from_iter(dropped.filter(|(_, (_, progress))| matches!(progress, Progress::Staged | Progress::Failed)));
            let next = transfers.queue.pop_front();
            MutexGuard::unlocked(&mut transfers, || {
                // After a lasting failure, the copy deletes them when the master connects again.
                let _ = sent.iter().try_for_each(|(name, _)| self.with_retries(|| self.route().discard(name)));
                next.iter().for_each(|name| self.stage(name));
            });
            self.changed.wait_while_for(&mut transfers, |transfers| transfers.queue.is_empty(), POLL);
        }
        transfers.has_thread = false;
    }

    /// Sends a file, unless another thread has taken it.
    fn stage(&self, name: &str) {
        let Some(file) = self.transfers.lock().advance(name, &[Progress::Queued, Progress::Awaited], Progress::Sending) else {
            return;
        };
        let sent = self.with_retries(|| {
            self.route().send(name, file.open().ok_or_else(Failure::cancelled)??.bytes(), &mut |bytes| {
                metrics::counter!("stoa_staged_bytes_total").increment(bytes);
                if file.is_dropped() { Err(Failure::cancelled()) } else { self.check_open() }
            })
        });
        let sent = sent.inspect_err(|failure| tracing::debug!(leaf = self.address, name, %failure, "could not stage a file"));
        self.transfers.lock().advance(name, &[Progress::Sending], if sent.is_ok() { Progress::Staged } else { Progress::Failed });
        self.changed.notify_all();
    }

    fn with_retries(&self, call: impl Fn() -> Result<()>) -> Result<()> {
        let attempt = || self.check_open().and_then(|()| call());
        for _ in 1..ATTEMPTS {
            match attempt() {
                Err(failure) if failure.kind == FailureKind::Retryable => std::thread::sleep(RETRY_PAUSE),
                outcome => return outcome,
            }
        }
        attempt()
    }

    fn check_open(&self) -> Result<()> {
        if self.transfers.lock().is_closed { Err(Failure::cancelled()) } else { Ok(()) }
    }
}

impl StagedFiles {
    /// Hands a file over to the record that is about to be sent. Returns whether the copy has it.
    pub fn claim(&self, name: &str) -> bool {
        let mut transfers = self.link.transfers.lock();
        self.link.changed.wait_while(&mut transfers, |transfers| transfers.progress(name) == Some(Progress::Sending));
        transfers.files.remove(name).is_some_and(|(_, progress)| progress == Progress::Staged)
    }
}

impl Drop for StagedFiles {
    fn drop(&mut self) {
        self.staging.state.lock().links.retain(|_, link| !Arc::ptr_eq(link, &self.link));
        *self.link.transfers.lock() = Transfers { is_closed: true, has_thread: true, ..Transfers::default() };
    }
}
