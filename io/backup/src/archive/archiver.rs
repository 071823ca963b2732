//! The threads that archive one database: one runs the rounds, one watches the clock, and one collects garbage.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex, MutexGuard};
use serde::{Deserialize, Serialize};
use stoa_error::{Failure, FailureKind};

use super::head::Window;
use super::point::{Point, shown_time};
use super::writer::{Demand, Source, Writer};
use crate::Place;
use crate::connection::Connection;

/// From the start of one round to that of the next.
const INTERVAL: Duration = Duration::from_secs(5);
/// The same after a round that met a change of the database.
const RETRY_INTERVAL: Duration = Duration::from_millis(500);
const COLLECTION_RETRY: Duration = Duration::from_secs(300);
const CLOCK_INTERVAL: Duration = Duration::from_millis(100);
/// How often a waiting statement checks whether it was cancelled.
const POLL: Duration = Duration::from_millis(20);
/// How long a statement waits through rounds that meet changes of the database.
const PATIENCE: Duration = Duration::from_secs(30);
/// A larger lag is a warning.
const LATE: Duration = Duration::from_secs(30);

/// Where a database is archived.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Target {
    /// The absolute name of the location.
    pub location: String,
    /// The timeline.
    pub timeline: String,
    /// The timeline that the database was restored from, or was last archived in.
    pub follows: Option<String>,
    /// The retention period.
    pub keep: Duration,
}

/// The state of an archive.
#[derive(Clone, Debug)]
pub struct ArchiveStatus {
    /// Where it is.
    pub target: Target,
    /// Commits of this age may be missing from it.
    pub lag: Duration,
    /// The restorable times, once the newest head is known.
    pub windows: Vec<Window>,
    /// Why the last round or the last collection failed.
    pub error: Option<String>,
}

impl ArchiveStatus {
    /// One word.
    #[must_use]
    pub fn state(&self) -> &'static str {
        match self.error {
            Some(_) => "failing",
            None if self.lag > LATE => "late",
            None if self.windows.is_empty() => "starting",
            None => "current",
        }
    }

    /// The times between its windows, oldest first.
    #[must_use]
    pub fn gaps(&self) -> Vec<(i64, i64)> {
        self.windows.windows(2).map(|pair| (pair[0].to, pair[1].from)).filter(|(from, to)| from < to).collect()
    }

    /// Its restorable times and its lag, once they are known.
    #[must_use]
    pub fn summary(&self, subject: &str) -> Option<String> {
        let (from, to) = (shown_time(self.windows.first()?.from), shown_time(self.windows.last()?.to));
        Some(format!("{subject} is restorable from {from} to {to}, with a lag of {:.1} s", self.lag.as_secs_f64()))
    }

    /// What an operator should know, a line each. `subject` names the archive.
    #[must_use]
    pub fn warnings(&self, subject: &str) -> Vec<String> {
        let late = (self.lag > LATE).then(|| format!("{subject} is {} seconds behind", self.lag.as_secs()));
        let gap =
            self.gaps().pop().map(|(from, to)| format!("{subject} has a gap from {} to {}", shown_time(from), shown_time(to)));
        let failed = self.error.as_ref().map(|error| format!("{subject} is failing: {error}"));
        failed.into_iter().chain(late).chain(gap).collect()
    }
}

/// See the module. They end soon after it is dropped.
pub struct Archiver {
    shared: Arc<Shared>,
    threads: Mutex<Vec<JoinHandle<()>>>,
}

struct Shared {
    source: Arc<dyn Source + Send + Sync>,
    state: Mutex<State>,
    changed: Condvar,
    is_stopped: AtomicBool,
}

struct State {
    target: Target,
    /// What the next round is asked for. Anything but [`Demand::Routine`] starts it at once.
    demand: Demand,
    /// The number of rounds that have begun.
    begun: u64,
    /// The number and the outcome of the last round that has ended.
    ended: (u64, Result<Option<Point>, Failure>),
    /// When the last successful round began.
    current_at: Instant,
    windows: Vec<Window>,
    /// With its time.
    collection_error: Option<(String, Instant)>,
}

fn spawn(name: &str, shared: &Arc<Shared>, run: fn(&Arc<Shared>)) -> Result<JoinHandle<()>, Failure> {
    let shared = shared.clone();
    let spawned = std::thread::Builder::new().name(name.to_owned()).spawn(move || run(&shared));
    spawned.map_err(|error| Failure::new(FailureKind::Fatal, format!("cannot start a thread: {error}")))
}

impl Archiver {
    /// Continues a timeline that has begun.
    ///
    /// # Errors
    /// If a thread cannot be started.
    pub fn start(target: Target, source: Arc<dyn Source + Send + Sync>) -> Result<Archiver, Failure> {
        let (demand, begun, windows, collection_error) = Default::default();
        let state = State { target, demand, begun, ended: (0, Ok(None)), current_at: Instant::now(), windows, collection_error };
        let shared = Arc::new(Shared { source, state: Mutex::new(state), changed: Condvar::new(), is_stopped: false.into() });
        let archiver = Archiver { shared, threads: Mutex::default() };
        archiver.threads.lock().push(spawn("stoa-archive-clock", &archiver.shared, watch_clock)?);
        archiver.threads.lock().push(spawn("stoa-archive", &archiver.shared, run_rounds)?);
        Ok(archiver)
    }

    /// Changes the retention period.
    pub fn set_keep(&self, keep: Duration) {
        self.shared.state.lock().target.keep = keep;
    }

    /// Its state.
    #[must_use]
    pub fn status(&self) -> ArchiveStatus {
        let state = self.shared.state.lock();
        let lag = state.current_at.elapsed();
        // A failover or a split interrupts a round, and the next one usually succeeds.
        let failure = state.ended.1.as_ref().err().filter(|failure| !failure.kind.is_retryable() || lag > LATE);
        let error = failure.map(ToString::to_string).or_else(|| state.collection_error.clone().map(|(error, _)| error));
        ArchiveStatus { target: state.target.clone(), lag, windows: state.windows.clone(), error }
    }

    /// Whether it has written its last head.
    #[must_use]
    pub fn is_closed(&self) -> bool {
        self.shared.is_stopped()
    }

    /// Whether its timeline cannot be continued.
    #[must_use]
    pub fn is_ended(&self) -> bool {
        self.is_closed()
            || self
                .shared
                .state
                .lock()
                .ended
                .1
                .as_ref()
                .is_err_and(|failure| stoa_error::internal::ends_timeline(&failure.message))
    }

    /// Asks for a round that begins from now on, and returns its number.
    #[must_use]
    pub fn request(&self, demand: Demand) -> u64 {
        let mut state = self.shared.state.lock();
        state.demand = state.demand.max(demand);
        self.shared.changed.notify_all();
        state.begun + 1
    }

    /// Whether a round or a later one has ended, and how. A retryable failure counts as not ended.
    #[must_use]
    pub fn has_ended(&self, round: u64) -> bool {
        let (ended, outcome) = &self.shared.state.lock().ended;
        *ended >= round && !outcome.as_ref().is_err_and(|failure| failure.kind.is_retryable())
    }

    /// Waits until the archive covers the present, and returns its end.
    ///
    /// # Errors
    /// If a round fails, or once `gives_up` says so.
    pub fn flush(&self, demand: Demand, gives_up: &dyn Fn() -> bool) -> Result<Point, Failure> {
        let (mut round, mut failing_since) = (self.request(demand), None);
        while !gives_up() {
            let mut state = self.shared.state.lock();
            match &state.ended {
                (ended, _) if *ended < round && self.shared.is_stopped() => break,
                (ended, _) if *ended < round => drop(self.shared.changed.wait_for(&mut state, POLL)),
                (_, Ok(Some(point))) => return Ok(point.clone()),
                (_, Err(failure))
                    if !failure.kind.is_retryable() || failing_since.get_or_insert_with(Instant::now).elapsed() > PATIENCE =>
                {
                    return Err(failure.clone());
                }
                _ => {
                    drop(state);
                    std::thread::sleep(5 * POLL);
                    round = self.request(demand);
                }
            }
        }
        Err(Failure::new(FailureKind::Retryable, "archiving was interrupted"))
    }

    /// Ends the threads, and waits for them.
    pub fn stop(&self) {
        self.shared.stop();
        self.threads.lock().drain(..).for_each(|thread| drop(thread.join()));
    }
}

impl Drop for Archiver {
    fn drop(&mut self) {
        self.shared.stop();
    }
}

impl Shared {
    fn is_stopped(&self) -> bool {
        self.is_stopped.load(Ordering::Relaxed)
    }

    fn stop(&self) {
        self.is_stopped.store(true, Ordering::Relaxed);
        let _state = self.state.lock();
        self.changed.notify_all();
    }

    /// Waits until a time, or until `is_due`. `None` once it is stopped.
    fn pause(&self, until: Instant, is_due: impl Fn(&State) -> bool) -> Option<MutexGuard<'_, State>> {
        let mut state = self.state.lock();
        self.changed.wait_while_until(&mut state, |state| !is_due(state) && !self.is_stopped(), until);
        (!self.is_stopped()).then_some(state)
    }
}

fn watch_clock(shared: &Arc<Shared>) {
    while shared.pause(Instant::now() + CLOCK_INTERVAL, |_| false).is_some() {
        shared.source.watch_clock();
    }
}

fn run_rounds(shared: &Arc<Shared>) {
    let Target { timeline, follows, .. } = shared.state.lock().target.clone();
    let (mut writer, connection) = (Writer::new(timeline, follows), Connection::default());
    let (mut next, mut collector) = (Instant::now(), None::<JoinHandle<()>>);
    while let Some(mut state) = shared.pause(next, |state| state.demand > Demand::Routine) {
        state.begun += 1;
        let (demand, Target { location, timeline, keep, .. }, began) =
            (std::mem::take(&mut state.demand), state.target.clone(), Instant::now());
        drop(state);
        let outcome =
            connection.with(&location, &|| shared.is_stopped(), |place| writer.round(place, &*shared.source, keep, demand));
        next = began + if outcome.as_ref().is_err_and(|failure| failure.kind.is_retryable()) { RETRY_INTERVAL } else { INTERVAL };
        let mut state = shared.state.lock();
        match (&state.ended.1, &outcome) {
            (Ok(_), Err(failure)) if failure.kind == FailureKind::User => tracing::warn!(timeline, %failure, "archiving failed"),
            (Err(before), Ok(())) if before.kind == FailureKind::User => tracing::info!(timeline, "archiving has recovered"),
            _ => {}
        }
        if let Some(head) = writer.last() {
            state.windows.clone_from(&head.windows);
        }
        state.current_at = if outcome.is_ok() { began } else { state.current_at };
        let is_closed = outcome.is_ok() && demand == Demand::Close;
        let end = writer.last().map(|head| Point { timeline, head: head.number, time: head.end.time });
        state.ended = (state.begun, outcome.map(|()| end));
        shared.changed.notify_all();
        let retries = state.collection_error.as_ref().is_some_and(|(_, at)| at.elapsed() > COLLECTION_RETRY.min(keep));
        drop(state);
        if is_closed {
            shared.stop();
        } else if collector.as_ref().is_none_or(JoinHandle::is_finished) && (writer.take_garbage() || retries) {
            collector = spawn("stoa-archive-gc", shared, collect).ok();
        }
    }
    collector.into_iter().for_each(|collector| drop(collector.join()));
}

fn collect(shared: &Arc<Shared>) {
    let (location, stopped) = (shared.state.lock().target.location.clone(), || shared.is_stopped());
    let removed = Place::open(&location, false, &stopped).and_then(|place| place.remove(&BTreeSet::new(), false));
    let error = removed.err().filter(|_| !stopped()).map(|error| format!("expired objects were not removed: {error}"));
    if let Some(error) = &error {
        tracing::warn!(error, "garbage collection of an archive failed");
    }
    shared.state.lock().collection_error = error.map(|error| (error, Instant::now()));
}
