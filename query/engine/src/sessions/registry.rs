//! The sessions of one process.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use stoa_exec::CancelToken;

use super::activity::Activity;
use super::ids;
use super::report::{Kill, KillOutcome, KillScope};
use crate::ClientProcess;
use crate::authorization::identity::Identity;

/// How long KILL waits for the locks of a session to be released, so that the next statement finds them free.
const RELEASE_WAIT: Duration = Duration::from_millis(500);

/// See the module. `node` is the ID of the coordinator, and 0 outside a cluster.
#[derive(Default)]
pub struct Registry {
    sessions: Mutex<Vec<Weak<Activity>>>,
    /// Outside a cluster it also counts sessions, which keeps the two kinds of IDs apart.
    statement_count: AtomicU64,
    session_count: AtomicU64,
    /// Held while a user with a limit connects.
    connecting: Mutex<()>,
    requires_remote_passwords: AtomicBool,
}

fn next(count: &AtomicU64) -> u64 {
    count.fetch_add(1, Ordering::Relaxed) + 1
}

impl Registry {
    /// Adds a session, which stays until its entry is dropped.
    pub(crate) fn add(&self, user: String, account: u64) -> Arc<Activity> {
        let (activity, mut sessions) = (Arc::new(Activity::of(user, account)), self.sessions.lock());
        // Sessions that ended go whenever the list would grow.
        if sessions.len() == sessions.capacity() {
            sessions.retain(|session| session.strong_count() > 0);
        }
        sessions.push(Arc::downgrade(&activity));
        activity
    }

    pub(super) fn all(&self) -> Vec<Arc<Activity>> {
        self.sessions.lock().iter().filter_map(Weak::upgrade).collect()
    }

    pub(crate) fn statement_id(&self, node: u64) -> u64 {
        let count = next(&self.statement_count);
        if node == 0 { count } else { ids::statement(node, count) }
    }

    /// How many statement IDs were issued.
    pub(crate) fn issued(&self) -> u64 {
        self.statement_count.load(Ordering::Relaxed)
    }

    /// Skips the IDs of an earlier process, which its history has.
    pub(crate) fn continue_after(&self, issued: u64) {
        self.statement_count.fetch_max(issued, Ordering::Relaxed);
    }

    /// An ID that no session has.
    pub fn session_id(&self, node: u64) -> u32 {
        loop {
            let count = next(if node == 0 { &self.statement_count } else { &self.session_count });
            let id = if node == 0 { count as u32 } else { ids::session(node, count) };
            if id != 0 && (count < ids::SHORTEST_CYCLE || self.find(id.into()).is_none()) {
                return id;
            }
        }
    }

    fn find(&self, id: u64) -> Option<Arc<Activity>> {
        // A MySQL client that changes its user gets a newer session with the same ID.
        self.all().into_iter().rfind(|session| session.id().map(u64::from) == Some(id))
    }

    /// The user of a session.
    pub fn user_of(&self, id: u64) -> Option<String> {
        self.find(id).map(|session| session.user().to_owned())
    }

    /// The number of sessions with a client.
    pub fn connected(&self) -> usize {
        self.all().iter().filter(|session| session.is_connected()).count()
    }

    /// Calls `connect` unless the user has `limit` other sessions with a client; 0 is no limit. Returns whether it did.
    pub(crate) fn connect_within(&self, limit: u32, (user, id): (&Identity, u32), connect: impl FnOnce()) -> bool {
        let _connecting = (limit > 0).then(|| self.connecting.lock());
        let counts = |session: &&Arc<Activity>| {
            session.is_connected() && session.id() != Some(id) && user.is(session.user(), Some(session.account))
        };
        (limit == 0 || self.all().iter().filter(counts).count() < limit as usize).then(connect).is_some()
    }

    /// Has logins from other machines fail if their password is empty.
    pub fn require_remote_passwords(&self) {
        self.requires_remote_passwords.store(true, Ordering::Relaxed);
    }

    pub(crate) fn requires_remote_passwords(&self) -> bool {
        self.requires_remote_passwords.load(Ordering::Relaxed)
    }

    /// The number of running statements.
    pub fn running(&self) -> usize {
        self.all().iter().map(|session| session.statement_ids().len()).sum()
    }

    /// The process list of all users.
    pub fn processes(&self) -> Vec<ClientProcess> {
        self.all().iter().filter_map(|session| session.report()).flat_map(|report| report.processes()).collect()
    }

    /// Cancels all running statements.
    pub fn cancel_all(&self) {
        for session in self.all() {
            session.cancel_statements(None);
        }
    }

    /// Ends a session or a statement of this process. `cancel` is the token of the KILL itself.
    pub fn kill(&self, kill: &Kill, cancel: &CancelToken) -> KillOutcome {
        let is_allowed = |session: &Activity| {
            kill.user.as_ref().is_none_or(|user| Identity::new(session.user(), session.account).is(user, kill.account))
        };
        let (session, statement) = match self.find(kill.id).filter(|session| !session.is_gone()) {
            Some(session) if is_allowed(&session) => (session, None),
            Some(_) => return KillOutcome::Denied,
            None => match self.all().into_iter().find(|session| session.statement_ids().contains(&kill.id)) {
                Some(session) if is_allowed(&session) => (session, Some(kill.id)),
                _ => return KillOutcome::Unknown,
            },
        };
        if kill.scope == KillScope::Query || kill.scope == KillScope::ById && statement.is_some() {
            let missed = if statement.is_some() { KillOutcome::Unknown } else { KillOutcome::Idle };
            return if session.cancel_statements(statement) { KillOutcome::Cancelled } else { missed };
        }
        let released = session.end("it was killed");
        // A session that kills itself would wait for its own statement.
        if cancel.check().is_ok() {
            let _ = released.recv_timeout(RELEASE_WAIT);
        }
        KillOutcome::Ended
    }
}
