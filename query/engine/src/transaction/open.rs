//! The transaction of a session, between BEGIN and COMMIT or ROLLBACK.

mod savepoints;

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use stoa_admin::LockScope;
use stoa_error::{Cause, Failure, FailureKind};
use stoa_exec::CancelToken;
use stoa_plan::Query;
use stoa_sql::{IsolationLevel, Statement};

pub(crate) use self::savepoints::savepoint;
use super::Transactions;
use super::isolation::Setup;
use super::lock_tables::scopes_read;
use super::lock_waits::{OnChange, Retries};
use super::recopied::{self, RECOPIED};
use crate::context::Context;
use crate::sessions::activity::{OpenTransaction, Resource};
use crate::sessions::waits::Waiter;
use crate::table_locks::{Admission, WriteIntent};
use crate::{Activity, Error, Result, Store, Transaction};

/// A transaction that BEGIN opened.
pub(crate) enum Open {
    /// It goes on.
    Going(Going),
    /// Nothing of it is there any more, and why.
    Lost(&'static str),
}

impl Resource for Mutex<Option<Open>> {
    fn release(&self) {
        let open = self.lock().as_mut().map(|open| std::mem::replace(open, Open::Lost("the session was ended")));
        if let Some(Open::Going(going)) = open {
            going.transaction.rollback();
        }
    }
}

/// A transaction in progress.
pub(crate) struct Going {
    transaction: Box<dyn Transaction>,
    activity: Arc<Activity>,
    listed: Arc<OpenTransaction>,
    setup: Setup,
    snapshot: Snapshot,
    /// A query has taken the snapshot of [`Setup::keeps_read_view`].
    has_read_view: bool,
    /// It began READ ONLY or WITH CONSISTENT SNAPSHOT.
    retains_snapshot: bool,
    /// A statement has seen or changed something: only the client can run the whole of it again.
    pub used: bool,
    /// The database that unqualified names referred to in its last statement.
    database: String,
    /// The names of its savepoints, in their order: the place of each is its number.
    savepoints: Vec<Option<String>>,
    /// Set while [`Session::atomically`] runs statements, which share one snapshot.
    compound: Option<OnChange>,
    /// How often those statements have restarted.
    pub restarts: u32,
    /// How often the current statement was planned again for an altered table.
    replans: u32,
    /// One for each table that it has changed or locked rows of.
    intents: Vec<WriteIntent>,
    admission: Admission,
}

/// What the next statement does about the snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Snapshot {
    /// Applies the setup and takes the first one.
    Take,
    Refresh,
    Keep,
}

/// What a statement does in a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Purpose {
    Query,
    /// It changes or locks rows.
    Write,
}

impl Transactions {
    /// The same session with transactions of its own.
    pub(crate) fn with_own_transaction(&self) -> Transactions {
        let mode = Arc::new(Mutex::new(*self.mode.lock()));
        let mut own = Transactions { open: Arc::default(), idle: Arc::default(), mode, ..self.clone() };
        own.names.cx.diagnostics = self.cx().diagnostics.apart();
        own.cx().activity.add_resource(&own.open);
        own
    }

    /// Runs several statements as one: under a savepoint of the open transaction, or else in a transaction that is retried on conflict.
    pub(crate) fn atomically<T>(&self, cancel: &CancelToken, mut run: impl FnMut(&Transactions) -> Result<T>) -> Result<T> {
        self.begin_implicitly()?;
        if self.in_transaction() {
            let done = self.compound(&mut run);
            self.with_going(|going| going.compound.is_none().then(|| going.transaction.release_unused_locks()));
            return done;
        }
        let mut retries = Retries::new(self);
        loop {
            let own = self.with_own_transaction();
            own.mode.lock().explicit = true;
            *own.open.lock() = Some(Open::begin(own.cx(), |_| retries.setup.clone())?);
            let done = own.compound(&mut run);
            let tables = own.with_going(|going| {
                retries.setup = going.setup.clone();
                going.transaction.tables_read()
            });
            let ended = statement(&own, if done.is_ok() { &Statement::Commit } else { &Statement::Rollback }, cancel);
            match done.and_then(|done| ended.map(|_| done)) {
                Err(error) => retries.after(error, Some(tables.unwrap_or_default()), cancel)?,
                done => return done.inspect(|_| self.cx().diagnostics.changed_as(&own.cx().diagnostics)),
            }
        }
    }

    /// Runs statements under a savepoint. If one of them needs a new snapshot, all of them restart.
    fn compound<T>(&self, run: &mut impl FnMut(&Transactions) -> Result<T>) -> Result<T> {
        let Some((savepoint, outer)) = self.with_going(Going::begin_compound) else { return run(self) };
        loop {
            let done = run(self);
            let restarts = outer.is_none() && done.as_ref().is_err_and(|error| error.cause() == Cause::RowChanged);
            let is_going = self.with_going(|going| {
                if done.is_err() {
                    going.undo_to(savepoint);
                }
                if restarts {
                    (going.snapshot, going.restarts) = (Snapshot::Refresh, going.restarts + 1);
                    return;
                }
                going.savepoints.truncate(savepoint as usize);
                going.compound = outer;
                if outer.is_none() {
                    going.restarts = 0;
                }
            });
            if !restarts || is_going.is_none() {
                return done;
            }
        }
    }

    fn with_going<T>(&self, work: impl FnOnce(&mut Going) -> T) -> Option<T> {
        self.open.lock().as_mut()?.going().ok().map(work)
    }

    /// Begins a transaction at the session's level.
    pub(super) fn begin_transaction(&self) -> Result<Open> {
        let level = self.isolation();
        self.begin_at(level).inspect(|_| self.mode.lock().isolation = Some(level))
    }

    pub(super) fn begin_at(&self, level: IsolationLevel) -> Result<Open> {
        Open::begin(self.cx(), |transaction| self.setup(level, transaction))
    }

    /// Rolls back after a deadlock or conflict. MySQL clients expect that to end the transaction; others must acknowledge it.
    pub(super) fn abort_transaction(&self, open: &mut Option<Open>) {
        if let Some(Open::Going(going)) = open.take() {
            going.transaction.rollback();
        }
        if self.cx().client.mysql {
            self.mode.lock().end_transaction();
        } else {
            *open = Some(Open::Lost(CONFLICT));
        }
    }
}

/// Within this time replicas take over from a leaf that was lost.
const FAILOVER: Duration = Duration::from_secs(5);

/// The attempts of a statement while a new definition reaches all nodes. They take about 0.3 seconds.
const MAX_REPLANS: u32 = 12;

const NODE: &str = "a node failed or a partition moved";

const ALTERED: &str = "a table was altered";

const CONFLICT: &str = "a statement conflicted with another transaction";

impl Going {
    /// Changes the isolation level; false if it is too late for that.
    pub fn set_level(&mut self, transactions: &Transactions, level: IsolationLevel) -> bool {
        if !self.used {
            (self.setup, self.snapshot) = (transactions.setup(level, &*self.transaction), Snapshot::Take);
            self.has_read_view = false;
        }
        !self.used
    }

    /// Makes LOCK TABLES and DDL wait for this transaction.
    pub fn keep_intent(&mut self, transactions: &Transactions, table: &str, cancel: &CancelToken) -> Result<()> {
        let is_new = |scope: &LockScope| !self.intents.iter().any(|intent| intent.scopes.contains(scope));
        let intent = transactions.locks().write_intent(transactions.locks().lock_scope(table).filter(is_new), cancel)?;
        self.admission.note_tables(intent.iter().flat_map(|intent| intent.scopes.iter().cloned()));
        self.intents.extend(intent.map(WriteIntent::suspended));
        Ok(())
    }

    pub fn on_change(&self) -> OnChange {
        match self.compound {
            Some(on_change) => on_change,
            None if self.setup.locks_writes => OnChange::Restart,
            None if self.used => OnChange::Abort,
            None => OnChange::MoveSnapshot,
        }
    }

    /// Returns the savepoint of a compound statement, and the state of the enclosing one.
    fn begin_compound(&mut self) -> (u32, Option<OnChange>) {
        self.begin_statement();
        let on_change = if self.on_change() == OnChange::Abort { OnChange::Abort } else { OnChange::RestartOuter };
        (self.set_savepoint(None), self.compound.replace(on_change))
    }

    fn begin_statement(&mut self) {
        if self.snapshot == Snapshot::Keep && self.on_change() == OnChange::Restart {
            self.snapshot = Snapshot::Refresh;
        }
    }

    /// Gives the next statement its database and snapshot. `pins`: a snapshot that outlasts the statement is taken on all nodes now.
    fn prepare(&mut self, store: &dyn Store, purpose: Purpose, pins: bool, cancel: &CancelToken) -> Result<()> {
        self.begin_statement();
        if self.snapshot == Snapshot::Take && self.setup.level != IsolationLevel::Auto {
            self.begin_again(store)?;
        }
        if self.database != store.database_name() {
            self.transaction.use_database(store.database_name())?;
            store.database_name().clone_into(&mut self.database);
        }
        self.transaction.follow_definitions();
        if self.setup.keeps_read_view && purpose == Purpose::Query && self.compound.is_none() {
            return self.enter_read_view(pins);
        }
        // Queries have not applied the setup, so that a transaction that only reads costs no more.
        if self.snapshot == Snapshot::Take || self.setup.keeps_read_view {
            self.setup.apply(&mut *self.transaction, Waiter { store, activity: &self.activity }, cancel)?;
        }
        if self.snapshot == Snapshot::Take {
            self.snapshot = if self.setup.locks_writes { Snapshot::Refresh } else { Snapshot::Keep };
        }
        let refreshes = self.snapshot == Snapshot::Refresh;
        if refreshes {
            self.transaction.refresh()?;
            self.snapshot = Snapshot::Keep;
        }
        if pins && (refreshes || !self.used) && self.on_change() != OnChange::Restart {
            return self.pin_snapshot();
        }
        Ok(())
    }

    /// Whether a statement that found a table altered may succeed with a new plan: the transaction was carried over, or the statement
    /// takes a snapshot of its own.
    fn may_replan(&mut self, store: &dyn Store, purpose: Purpose) -> bool {
        store.deployment().catch_up(0);
        self.replans += 1;
        let sees_latest = self.setup.locks_writes && (purpose == Purpose::Write || !self.setup.keeps_read_view);
        (self.transaction.follow_definitions() || sees_latest) && self.replans <= MAX_REPLANS
    }

    fn pin_snapshot(&self) -> Result<()> {
        if self.retains_snapshot { self.transaction.retain_snapshot() } else { self.transaction.look() }
    }

    /// Moves to the snapshot of the queries, which the first one takes.
    fn enter_read_view(&mut self, pins: bool) -> Result<()> {
        self.snapshot = Snapshot::Refresh;
        if !self.has_read_view {
            self.transaction.refresh()?;
            // After a write it cannot begin again, and it may not need the node that is missing.
            if pins
                && let Err(error) = self.pin_snapshot()
                && !(self.used && error.is_lost_node())
            {
                return Err(error);
            }
        }
        self.transaction.rewind().inspect(|()| self.has_read_view = true)
    }

    /// Replaces a transaction that has done nothing.
    fn begin_again(&mut self, store: &dyn Store) -> Result<()> {
        (self.transaction, self.snapshot, self.has_read_view) = (store.begin()?, Snapshot::Take, false);
        self.listed = self.activity.add_transaction(&*self.transaction, Some(&self.listed));
        Ok(())
    }

    /// Makes a savepoint; its number.
    fn set_savepoint(&mut self, name: Option<String>) -> u32 {
        let number = self.savepoints.len() as u32;
        self.savepoints.push(name);
        // Without a number in the store, undoing goes back to the beginning.
        if self.used {
            self.transaction.set_savepoint(number);
        }
        number
    }

    /// Undoes what was done since the savepoint of a number.
    fn undo_to(&mut self, number: u32) {
        if self.used {
            self.transaction.undo_to(number);
        }
    }
}

/// BEGIN, COMMIT, ROLLBACK.
pub(crate) fn statement(transactions: &Transactions, statement: &Statement, cancel: &CancelToken) -> Result<String> {
    match *statement {
        Statement::Begin { read_only } => return begin(transactions, read_only, None, false, cancel),
        Statement::BeginIsolated { read_only, level, snapshot } => {
            return begin(transactions, read_only, level, snapshot, cancel);
        }
        _ => {}
    }
    let mut open = transactions.open.lock();
    // Only the global lock can be in the way, so any one table will do. After a timeout the transaction stays open.
    let _intent = match (statement, &*open) {
        (Statement::Commit, Some(Open::Going(going))) => {
            transactions.locks().write_intent(going.intents.first().and_then(|intent| intent.scopes.first().cloned()), cancel)?
        }
        _ => None,
    };
    transactions.mode.lock().end_transaction();
    match (statement, open.take()) {
        (_, None) => Ok("no transaction is open".into()),
        (Statement::Commit, Some(Open::Going(going))) => {
            let run_again = |error: Error| {
                let why = if error.is_altered() { Some(ALTERED) } else { error.is_lost_node().then_some(NODE) };
                if let Some(why) = why { rolled_back(why, Some(error)) } else { error }
            };
            going.transaction.commit(cancel).map_err(run_again)?;
            Ok("transaction committed".into())
        }
        (Statement::Commit, Some(Open::Lost(why))) => Err(rolled_back(why, None)),
        (_, Some(ended)) => {
            if let Open::Going(going) = ended {
                going.transaction.rollback();
            }
            Ok("transaction rolled back".into())
        }
    }
}

fn begin(
    transactions: &Transactions,
    read_only: bool,
    level: Option<IsolationLevel>,
    snapshot: bool,
    cancel: &CancelToken,
) -> Result<String> {
    let mut open = transactions.open.lock();
    if open.is_some() {
        return Err(Error::Invalid("a transaction is already in progress: COMMIT or ROLLBACK first".into()));
    }
    transactions.locks().unlock_tables()?;
    let level = level.map_or_else(|| transactions.isolation(), |level| transactions.resolved(Some(level)));
    let mut begun = transactions.begin_at(level)?;
    begun.going()?.retains_snapshot = read_only || snapshot;
    if snapshot {
        begun.run(transactions.store(), cancel, &mut |_| Ok(()))?;
    }
    *open = Some(begun);
    let mut mode = transactions.mode.lock();
    (mode.explicit, mode.isolation, mode.read_only) = (true, Some(level), read_only.then_some(true).or(mode.read_only));
    Ok("transaction begun".into())
}

impl Open {
    fn begin(cx: &Context, setup: impl FnOnce(&dyn Transaction) -> Setup) -> Result<Open> {
        let admission = cx.store.table_locks().admit(cx.activity.key(), cx.store.database_name(), || cx.cancel_token())?;
        let (transaction, database) = (cx.store.begin()?, cx.store.database_name().to_owned());
        Ok(Open::Going(Going {
            setup: setup(&*transaction),
            activity: cx.activity.clone(),
            listed: cx.activity.add_transaction(&*transaction, None),
            transaction,
            snapshot: Snapshot::Take,
            has_read_view: false,
            retains_snapshot: false,
            used: false,
            database,
            savepoints: vec![],
            compound: None,
            restarts: 0,
            replans: 0,
            intents: vec![],
            admission,
        }))
    }

    /// The transaction, or the error that says why it was rolled back.
    pub fn going(&mut self) -> Result<&mut Going> {
        match self {
            Open::Going(going) => Ok(going),
            Open::Lost(why) => Err(rolled_back(why, None)),
        }
    }

    /// Makes DDL on the tables of a query wait for the transaction.
    pub fn note_reads(&self, store: &dyn Store, query: &Query) {
        if let Open::Going(going) = self {
            going.admission.note_tables(scopes_read(store, query));
        }
    }

    /// Runs a query in the transaction.
    pub fn run<T>(
        &mut self,
        store: &dyn Store,
        cancel: &CancelToken,
        work: &mut dyn FnMut(&mut dyn Transaction) -> Result<T>,
    ) -> Result<T> {
        self.run_for(Purpose::Query, store, cancel, work)
    }

    /// Runs a statement in the transaction. The first one that asks for something is run again when a node fails under it; from then on
    /// the transaction is lost with its node.
    pub(super) fn run_for<T>(
        &mut self,
        purpose: Purpose,
        store: &dyn Store,
        cancel: &CancelToken,
        work: &mut dyn FnMut(&mut dyn Transaction) -> Result<T>,
    ) -> Result<T> {
        let mut tries = store.retry_limit().tries();
        loop {
            let going = self.going()?;
            going.admission.note_activity(purpose == Purpose::Write);
            // A transaction that does not need the partitions that stay off line does not wait for them.
            let prepared = going.prepare(store, purpose, !tries.last_for(FAILOVER), cancel);
            let done = prepared.and_then(|()| work(&mut *going.transaction));
            going.admission.note_activity(false);
            match done {
                Err(error) if error.is_altered() => {
                    if going.used && going.may_replan(store, purpose) {
                        return Err(error);
                    }
                    if going.used {
                        let copy = recopied::explain(store, &*going.transaction);
                        *self = Open::Lost(if copy.is_some() { RECOPIED } else { ALTERED });
                        return Err(copy.unwrap_or_else(|| rolled_back(ALTERED, Some(error))));
                    }
                    // The statement is planned again, for a transaction that sees the altered table.
                    going.begin_again(store)?;
                    return Err(error);
                }
                Err(error) if error.is_lost_node() && cancel.check().is_ok() => {
                    if going.used {
                        *self = Open::Lost(NODE);
                        return Err(rolled_back(NODE, Some(error)));
                    }
                    tries.after(error, cancel)?;
                    going.begin_again(store)?;
                }
                // Its changes no longer apply to a new snapshot, so it can never commit.
                Err(error) if going.setup.locks_writes && error.is_conflict() && error.cause() == Cause::Other => {
                    *self = Open::Lost(CONFLICT);
                    return Err(error);
                }
                // The client has seen no rows, so its next attempt may still move the snapshot.
                Err(error) if matches!(error.cause(), Cause::LockTimeout | Cause::LockNotAvailable) => return Err(error),
                done => {
                    (going.used, going.replans) = (true, 0);
                    return done;
                }
            }
        }
    }
}

pub(super) fn rolled_back(what: &str, why: Option<Error>) -> Error {
    let why = why.map(|error| format!(" ({error})")).unwrap_or_default();
    // Drivers retry a transaction after a conflict.
    let (kind, cause) = if [ALTERED, RECOPIED, CONFLICT].contains(&what) {
        (FailureKind::Conflict, Cause::Other)
    } else {
        (FailureKind::Retryable, Cause::RolledBack)
    };
    Failure::new(kind, format!("{what}, and the transaction was rolled back: run the transaction again{why}"))
        .because(cause)
        .into()
}
