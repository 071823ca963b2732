//! The entry of a session in the registry: its client, statements, transactions, waits and leases.
//!
//! A session that was ended starts no statement. Its locks are released once its running statements have stopped, whatever its port does.

use std::net::IpAddr;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc::{self, Receiver};
use std::sync::{Arc, OnceLock, Weak};
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};
use stoa_exec::{CancelToken, Progress};
use stoa_sql::Shape;

use super::report::{SessionReport, StatementReport};
use super::waits::Wait;
use crate::history::{Ending, Finished};
use crate::{Error, Result, Store, Transaction, has_password, without_password};

/// Bytes of a text that lists show.
const SHOWN: usize = 16 << 10;
/// A statement that takes so long is kept, whatever it is for.
const LONG: Duration = Duration::from_secs(1);

const LEASE_EXPIRED: &str = "its named locks or table locks expired while its coordinator was cut off or paused";

/// See the module. Sessions and lists share it.
#[derive(Default)]
pub struct Activity {
    user: String,
    /// Tells its user from others that have had the name.
    pub(crate) account: u64,
    client: OnceLock<Client>,
    state: Mutex<State>,
    /// Signalled when a statement ends.
    stopped: Condvar,
    /// Why the session was ended.
    ended: OnceLock<&'static str>,
    /// The number that the next statement gets; 0: any.
    next: AtomicU64,
    /// Whether its statements are not worth a place among those that ended.
    watches: AtomicBool,
    /// The statements that the session has begun to record.
    pub(crate) recorded: Counter,
    /// The executions of named statements whose arguments may be secrets.
    pub(crate) secrets: Counter,
    /// Created by the first statement, when the user is known.
    pub(crate) types: OnceLock<stoa_plan::types::internal::TypeQuota>,
}

/// Tells a caller whether something has happened during a call.
#[derive(Default)]
pub(crate) struct Counter(AtomicU64);

impl Counter {
    pub fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }

    pub fn increment(&self) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }
}

struct Client {
    id: u32,
    user: String,
    host: IpAddr,
}

/// The weak references list things for as long as their owners keep them.
#[derive(Default)]
struct State {
    database: String,
    idle_since: Option<Instant>,
    is_connected: bool,
    has_reported_end: bool,
    /// Cancels the latest command of the port.
    command: Option<CancelToken>,
    running: Vec<Running>,
    transactions: Vec<Weak<OpenTransaction>>,
    waits: Vec<Weak<Wait>>,
    leases: Vec<Weak<Deadline>>,
    resources: Vec<Weak<dyn Resource>>,
}

#[derive(Clone)]
struct Running {
    id: u64,
    text: String,
    since: Instant,
    progress: Progress,
    cancel: CancelToken,
}

/// Lists a transaction until it is dropped.
pub(crate) struct OpenTransaction {
    lock_owner: u64,
    since: Instant,
}

/// When a lease ends its session, unless it is renewed.
pub(crate) type Deadline = Mutex<Option<Instant>>;

/// State of a session that other sessions can wait for.
pub(crate) trait Resource: Send + Sync {
    /// Gives it up, because the session was ended.
    fn release(&self);
}

/// Lists a statement until it is dropped.
pub struct ListedStatement<'a> {
    /// `None` if an enclosing call has listed it.
    activity: Option<&'a Activity>,
    /// Its ID.
    pub id: u64,
}

impl Drop for ListedStatement<'_> {
    fn drop(&mut self) {
        if let Some(activity) = self.activity {
            let mut state = activity.state.lock();
            let ended = state.running.extract_if(.., |running| running.id == self.id).next();
            state.idle_since = Some(Instant::now());
            // Dropping a token can lock the timers, whose actions lock the state.
            drop((state, ended));
            activity.stopped.notify_all();
        }
    }
}

fn add<T: ?Sized>(list: &mut Vec<Weak<T>>, item: &Arc<T>) {
    list.retain(|item| item.strong_count() > 0);
    list.push(Arc::downgrade(item));
}

impl State {
    fn running_with(&mut self, cancel: &CancelToken) -> Option<&mut Running> {
        self.running.iter_mut().find(|running| Arc::ptr_eq(running.cancel.flag(), cancel.flag()))
    }
}

/// For the ports.
#[doc(hidden)]
impl Activity {
    /// Gives the session an ID and a client, and so lists it while it is idle too. `id` is 0 unless the port has drawn one.
    pub fn connect(&self, store: &dyn Store, id: u32, user: &str, host: IpAddr) {
        let id = if id == 0 { store.history().sessions().session_id(store.deployment().node()) } else { id };
        self.client.get_or_init(|| Client { id, user: user.to_owned(), host: host.to_canonical() });
        self.set_database(store.database_name());
        self.set_connected(true);
        self.touch();
    }

    /// A login that outlasts its connections is listed only while it has one, or is in use.
    pub fn set_connected(&self, is_connected: bool) {
        self.state.lock().is_connected = is_connected;
    }

    /// Restarts the idle time.
    pub fn touch(&self) {
        self.state.lock().idle_since = Some(Instant::now());
    }

    /// Lets KILL cancel a command outside its statements too. No later command may use the token.
    pub fn begin_command(&self, cancel: CancelToken) {
        self.state.lock().command = Some(cancel);
    }

    /// Lists a statement. Nested calls with one token share an entry.
    ///
    /// # Errors
    /// If the session was ended.
    pub fn begin(self: &Arc<Self>, store: &dyn Store, text: &str, cancel: &CancelToken) -> Result<ListedStatement<'_>> {
        let outer = self.state.lock().running_with(cancel).map(|outer| {
            if text.len() <= SHOWN {
                text.clone_into(&mut outer.text);
            }
            outer.id
        });
        if let Some(id) = outer {
            return self.check().map(|()| ListedStatement { activity: None, id });
        }
        let id = match self.next.swap(0, Ordering::Relaxed) {
            0 => store.history().sessions().statement_id(store.deployment().node()),
            id => id,
        };
        // Lists hide passwords, but would miss the keyword of one in the part that is cut off.
        let hides = text.len() > SHOWN && has_password(text);
        let text = if hides { without_password(text) } else { text[..text.floor_char_boundary(SHOWN)].to_owned() };
        let mut state = self.state.lock();
        store.database_name().clone_into(&mut state.database);
        state.running.push(Running { id, text, since: Instant::now(), progress: Progress::default(), cancel: cancel.clone() });
        drop(state);
        // In this order, `end` either sees the statement or is seen by it.
        let listed = ListedStatement { activity: Some(self), id };
        self.check().map(|()| listed)
    }

    /// Why the session was ended, if it was.
    pub fn ended(&self) -> Option<&'static str> {
        self.ended.get().copied()
    }

    /// Whether a statement has failed because the session was ended.
    pub fn has_reported_end(&self) -> bool {
        self.ended().is_some() && self.state.lock().has_reported_end
    }
}

impl Activity {
    pub(super) fn of(user: String, account: u64) -> Activity {
        Activity { user, account, ..Activity::default() }
    }

    /// `None` without a client.
    pub(crate) fn id(&self) -> Option<u32> {
        self.client.get().map(|client| client.id)
    }

    /// Identifies the session in this process.
    pub(crate) fn key(&self) -> usize {
        std::ptr::from_ref(self).addr()
    }

    pub(crate) fn address(&self) -> Option<IpAddr> {
        self.client.get().map(|client| client.host)
    }

    pub(crate) fn user(&self) -> &str {
        self.client.get().map_or(&self.user, |client| &client.user)
    }

    /// The address of the client, as lists show it.
    pub(crate) fn host(&self) -> String {
        self.address().map_or_else(|| "localhost".to_owned(), |address| address.to_string())
    }

    pub(super) fn is_connected(&self) -> bool {
        self.ended().is_none() && self.state.lock().is_connected
    }

    /// Whether it was ended, and its statements have stopped.
    pub(super) fn is_gone(&self) -> bool {
        self.ended().is_some() && self.state.lock().running.is_empty()
    }

    pub(crate) fn set_database(&self, name: &str) {
        name.clone_into(&mut self.state.lock().database);
    }

    /// Gives the next statement the number that a list has for it.
    pub fn expect(&self, number: u64) {
        self.next.store(number, Ordering::Relaxed);
    }

    /// Keeps short statements out of the list of those that ended: a page that looks again and again would fill it.
    pub fn only_watches(&self) {
        self.watches.store(true, Ordering::Relaxed);
    }

    /// A statement of this session that succeeded without rows.
    pub(crate) fn finished<'a>(&'a self, store: &'a dyn Store, text: &'a str, shape: &'a Shape, time: Duration) -> Finished<'a> {
        Finished {
            user: &self.user,
            account: self.account,
            client: self.address(),
            database: store.database_name(),
            text,
            shape,
            time,
            ending: Ending::Done,
            error: None,
            returned: 0,
            changed: 0,
            ran: None,
            is_forwarded: false,
        }
    }

    /// Adds a statement to the history.
    pub(crate) fn record(&self, store: &dyn Store, finished: &Finished<'_>, id: impl FnOnce() -> u64) {
        let is_kept = finished.is_notable() && (finished.time >= LONG || !self.watches.load(Ordering::Relaxed));
        store.history().add(finished, is_kept.then_some(id));
    }

    /// Morsels of the statement that are done, and those of what has begun; zeros if that is not known.
    #[must_use]
    pub fn progress(&self) -> (u64, u64) {
        // What runs elsewhere is asked without the lock, which the statement needs to end.
        self.followed().now()
    }

    /// Shows the progress of the statement with this token.
    pub(crate) fn follow(&self, cancel: &CancelToken, progress: &Progress) {
        if let Some(running) = self.state.lock().running_with(cancel) {
            running.progress = progress.clone();
        }
    }

    /// The progress of the statement, for the parts that it consists of.
    pub(crate) fn followed(&self) -> Progress {
        self.state.lock().running.last().map(|running| running.progress.clone()).unwrap_or_default()
    }

    /// What ends the statement.
    pub(crate) fn cancel(&self) -> CancelToken {
        self.state.lock().running.last().map(|running| running.cancel.clone()).unwrap_or_default()
    }

    /// Runs one statement of the request, with the token that has its limits.
    pub(crate) fn with_token<T>(&self, cancel: &CancelToken, run: impl FnOnce() -> T) -> T {
        let replace = |token| self.state.lock().running_with(cancel).map(|own| std::mem::replace(&mut own.cancel, token));
        let outer = replace(cancel.clone());
        let ran = run();
        drop(outer.and_then(replace));
        ran
    }

    /// The resource pool of the statement, unless that is the built-in one.
    #[must_use]
    pub fn pool(&self) -> Option<String> {
        self.cancel().pool().map(|pool| pool.name().to_owned())
    }

    /// Whether the statement waits for admission.
    #[must_use]
    pub fn is_queued(&self) -> bool {
        self.cancel().is_queued()
    }

    /// `replaces` is an entry whose age carries over.
    pub(crate) fn add_transaction(
        &self,
        transaction: &dyn Transaction,
        replaces: Option<&OpenTransaction>,
    ) -> Arc<OpenTransaction> {
        let since = replaces.map_or_else(Instant::now, |earlier| earlier.since);
        let open = Arc::new(OpenTransaction { lock_owner: transaction.lock_owner(), since });
        add(&mut self.state.lock().transactions, &open);
        open
    }

    pub(super) fn add_wait(&self, wait: &Arc<Wait>) {
        add(&mut self.state.lock().waits, wait);
    }

    pub(crate) fn add_lease(&self, deadline: &Arc<Deadline>) {
        add(&mut self.state.lock().leases, deadline);
    }

    pub(crate) fn add_resource<T: Resource + 'static>(&self, resource: &Arc<T>) {
        let resource: Arc<dyn Resource> = resource.clone();
        add(&mut self.state.lock().resources, &resource);
    }

    pub(super) fn waits(&self) -> Vec<Arc<Wait>> {
        self.state.lock().waits.iter().filter_map(Weak::upgrade).collect()
    }

    pub(super) fn statement_ids(&self) -> Vec<u64> {
        self.state.lock().running.iter().map(|running| running.id).collect()
    }

    /// Without locks and waits; `None` if it is not listed.
    pub(super) fn report(&self) -> Option<SessionReport> {
        let (is_connected, state) = (self.is_connected(), self.state.lock());
        let id = self.id().map(u64::from).or(state.running.first().map(|running| running.id))?;
        let open = state.transactions.iter().filter_map(Weak::upgrade);
        let transactions: Vec<_> = open.map(|open| (open.lock_owner, open.since.elapsed())).collect();
        let (running, database) = (state.running.clone(), state.database.clone());
        let idle = state.idle_since.map(|since| since.elapsed()).unwrap_or_default();
        drop(state);
        let statement = |running: &Running| StatementReport {
            id: running.id,
            text: without_password(&running.text),
            time: running.since.elapsed(),
            progress: running.progress.now(),
            pool: running.cancel.pool().map(|pool| pool.name().to_owned()),
            queued: running.cancel.is_queued(),
        };
        (is_connected || !running.is_empty() || !transactions.is_empty()).then(|| SessionReport {
            id,
            user: self.user().to_owned(),
            account: Some(self.account),
            host: self.host(),
            database,
            idle,
            statements: running.iter().map(statement).collect(),
            transactions,
            ..SessionReport::default()
        })
    }

    /// Cancels one statement or all; false if there is none.
    pub(super) fn cancel_statements(&self, only: Option<u64>) -> bool {
        let state = self.state.lock();
        let tokens = state.running.iter().filter(|running| only.is_none_or(|id| id == running.id)).map(|running| &running.cancel);
        tokens.clone().chain(state.command.iter().filter(|_| only.is_none())).for_each(CancelToken::cancel);
        tokens.count() > 0
    }

    /// Ends the session if a lease has run out. After a pause of the process, a statement can get here before the lease's timer.
    pub(crate) fn expire_leases(self: &Arc<Self>) {
        let is_over = |deadline: Arc<Deadline>| deadline.lock().is_some_and(|at| at <= Instant::now());
        if self.state.lock().leases.iter().filter_map(Weak::upgrade).any(is_over) {
            self.end(LEASE_EXPIRED);
        }
    }

    /// Fails if the session was ended or has lost a lease.
    #[doc(hidden)]
    pub fn check(self: &Arc<Self>) -> Result<()> {
        self.expire_leases();
        let Some(why) = self.ended() else { return Ok(()) };
        self.state.lock().has_reported_end = true;
        Err(Error::Invalid(format!("the session was ended because {why}")))
    }

    /// Ends the session without waiting. The channel closes when its locks are released.
    pub(crate) fn end(self: &Arc<Self>, why: &'static str) -> Receiver<()> {
        let ((done, released), is_first) = (mpsc::channel(), self.ended.set(why).is_ok());
        self.cancel_statements(None);
        if is_first {
            tracing::warn!(session = self.id(), user = self.user(), "ending a session because {why}");
            let activity = self.clone();
            let release = move || {
                activity.release();
                drop(done);
            };
            if let Err(error) = std::thread::Builder::new().name("stoa-end-session".to_owned()).spawn(release) {
                tracing::warn!(%error, "an ended session keeps its locks until its client disconnects");
            }
        }
        released
    }

    fn release(&self) {
        let mut state = self.state.lock();
        self.stopped.wait_while(&mut state, |state| !state.running.is_empty());
        let resources = std::mem::take(&mut state.resources);
        drop(state);
        resources.iter().filter_map(Weak::upgrade).for_each(|resource| resource.release());
    }
}

/// A share in percent of what has begun; nothing without anything.
#[must_use]
pub fn percent((done, total): (u64, u64)) -> Option<f64> {
    (total > 0).then(|| (1000.0 * done.min(total) as f64 / total as f64).round() / 10.0)
}
