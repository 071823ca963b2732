//! The sessions of all ports and coordinators: the source of the process list, the lock views and KILL.
//!
//! Each process has one [`Registry`] of its own sessions. Nothing is replicated: [`Sessions`] asks the other coordinators when someone looks.

pub(crate) mod activity;
pub(crate) mod ids;
pub(crate) mod registry;
pub(crate) mod report;
pub(crate) mod waits;

use std::sync::Arc;

use stoa_admin::ResourcePools;
use stoa_error::Cause;
use stoa_exec::CancelToken;

use self::registry::Registry;
use self::report::{Kill, KillOutcome, KillScope, LockKind, SessionReport, StatementReport};
use crate::authorization::identity::Identity;
use crate::{Activity, ClientProcess, ClusterStore, Error, Outcome, Result, Store, TableLocks, process_table};

const SILENT: &str = "(this coordinator is not responding: its statements are unknown)";

/// The other coordinators of a cluster.
pub trait Coordinators {
    /// The address of this one.
    fn own_address(&self) -> String;

    /// The result of [`Sessions::local`] on each, by address; `None` without a reply.
    fn list_sessions(&self, with_holders: bool) -> Vec<(String, Option<Vec<SessionReport>>)>;

    /// The statement history of each, by address.
    fn histories(&self) -> Vec<(String, crate::history::pages::PageSource)>;

    /// Calls [`Registry::kill`] on the one that issued the ID.
    ///
    /// # Errors
    /// If it does not answer.
    fn kill_remote(&self, kill: &Kill) -> Result<KillOutcome>;
}

/// All sessions, for the user of a store.
pub struct Sessions<'a> {
    registry: &'a Registry,
    locks: &'a TableLocks,
    deployment: &'a dyn ClusterStore,
}

impl<'a> Sessions<'a> {
    /// Those of the server or cluster of a store.
    pub fn of<S: Store + ?Sized>(store: &'a S) -> Sessions<'a> {
        Sessions { registry: store.history().sessions(), locks: store.table_locks(), deployment: store.deployment() }
    }

    /// The sessions of all users in this process. `with_holders` looks up the transactions that block them, which may ask leaves.
    #[must_use]
    pub fn local(&self, with_holders: bool) -> Vec<SessionReport> {
        let coordinator = self.deployment.coordinators().map(Coordinators::own_address).unwrap_or_default();
        let (mut locks, mut graphs, mut all) = (self.locks.by_session(), waits::Graphs::default(), vec![]);
        for activity in self.registry.all() {
            let Some(mut report) = activity.report() else { continue };
            report.coordinator.clone_from(&coordinator);
            report.locks = locks.remove(&activity.key()).unwrap_or_default();
            report.waits = activity.waits().iter().map(|wait| wait.report(with_holders.then_some(&mut graphs))).collect();
            all.push(report);
        }
        all.sort_by_key(|report| report.id);
        all
    }

    /// A coordinator that does not answer appears as a session with the ID 0.
    fn remote(&self, with_holders: bool) -> Vec<SessionReport> {
        let silent = |coordinator: String| {
            let statements = vec![StatementReport { text: SILENT.to_owned(), ..StatementReport::default() }];
            vec![SessionReport { host: coordinator.clone(), coordinator, statements, ..SessionReport::default() }]
        };
        let replies = self.deployment.coordinators().map(|others| others.list_sessions(with_holders)).unwrap_or_default();
        replies.into_iter().flat_map(|(address, reply)| reply.unwrap_or_else(|| silent(address))).collect()
    }

    /// The sessions of all users on all coordinators.
    pub(crate) fn all(&self, with_holders: bool) -> Vec<SessionReport> {
        let mut all = self.local(with_holders);
        all.extend(self.remote(with_holders));
        all
    }

    /// The session's account, unless it may end the sessions of all users.
    fn restricted_user(&self) -> Option<Identity> {
        self.deployment.auth_context().filter(|auth| !auth.is_administrator()).map(|auth| auth.identity())
    }

    /// The user's request to end a session or a statement.
    #[must_use]
    pub fn kill_request(&self, id: u64, scope: KillScope) -> Kill {
        let (user, account) = self.restricted_user().map(|own| (own.name, own.account)).unzip();
        Kill { id, scope, user, account }
    }

    /// Whether the user may end sessions under a name. [`Sessions::kill`] also compares their accounts.
    #[must_use]
    pub fn may_end(&self, user: &str) -> bool {
        self.deployment.check_login().is_ok() && self.restricted_user().is_none_or(|own| own.is(user, None))
    }

    /// Whether the user may see more of a session than its ID.
    #[must_use]
    pub fn may_see(&self, session: &SessionReport) -> bool {
        let auth = self.deployment.auth_context().filter(|_| session.id != 0);
        auth.is_none_or(|auth| auth.identity().is(&session.user, session.account) || auth.sees_all_users())
    }

    pub(crate) fn visible(&self) -> Vec<SessionReport> {
        self.all(false).into_iter().filter(|session| self.may_see(session)).collect()
    }

    pub(crate) fn processes(&self) -> Vec<ClientProcess> {
        self.visible().iter().flat_map(SessionReport::processes).collect()
    }

    /// SHOW PROCESSLIST in Stoa's own format, in which a running statement has its own ID.
    ///
    /// # Errors
    /// As [`process_table`].
    pub fn show(&self, pools: &ResourcePools) -> Result<Outcome> {
        let mut rows = vec![];
        for session in self.visible() {
            let (host, port) = session.coordinator.rsplit_once(':').unwrap_or(("localhost", ""));
            for (at, process) in session.processes().into_iter().enumerate() {
                let (id, time) = match session.statements.get(at).map_or(session.id, |statement| statement.id) {
                    0 => Default::default(),
                    id => (id.to_string(), format!("{:.3}", process.time.as_secs_f64())),
                };
                let text = process.text.unwrap_or_default();
                rows.push(([id, process.user, host.to_owned(), port.to_owned(), process.database, time, text], process.pool));
            }
        }
        process_table(rows, pools)
    }

    /// Ends a session or a statement on any coordinator.
    ///
    /// # Errors
    /// If that coordinator does not answer, or the user was dropped.
    pub fn kill(&self, id: u64, scope: KillScope, cancel: &CancelToken) -> Result<KillOutcome> {
        self.deployment.check_login()?;
        let kill = self.kill_request(id, scope);
        match (self.registry.kill(&kill, cancel), self.deployment.coordinators()) {
            (KillOutcome::Unknown, Some(others)) => others.kill_remote(&kill),
            (outcome, _) => Ok(outcome),
        }
    }

    /// Ends a session that has outlasted its connections, if it holds table locks or named locks, or is `in_transaction`.
    pub fn end_if_locking(&self, session: &Arc<Activity>, in_transaction: bool) {
        let locks = self.locks.by_session().remove(&session.key()).unwrap_or_default();
        if in_transaction || locks.iter().any(|lock| lock.kind != LockKind::WriteIntent) {
            session.end("its client disconnected with locks or an open transaction");
        }
    }

    /// The KILL statement; returns its message.
    ///
    /// # Errors
    /// If the ID is unknown or belongs to another user.
    pub fn run_kill(&self, id: u64, scope: KillScope, cancel: &CancelToken) -> Result<String> {
        let why = match self.kill(id, scope, cancel)? {
            KillOutcome::Cancelled => return Ok(format!("query {id} is being stopped")),
            KillOutcome::Ended => return Ok(format!("session {id} was ended")),
            KillOutcome::Denied => {
                return Err(Error::Denied(format!("session {id} belongs to another user: KILL requires the CLUSTER privilege")));
            }
            KillOutcome::Idle => return Ok(format!("session {id} is not running a query: use KILL CONNECTION to end it")),
            KillOutcome::Unknown if scope == KillScope::Connection => {
                format!("session {id} does not exist: see SHOW PROCESSLIST")
            }
            KillOutcome::Unknown => format!("query {id} is not running: see SHOW PROCESSLIST"),
        };
        Err(Error::Known(Cause::NoQuery, why))
    }
}
