//! The transaction of a session, between BEGIN and COMMIT or ROLLBACK.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use stoa_error::{Cause, Failure, FailureKind};
use stoa_exec::CancelToken;
use stoa_sql::{AlterTable, Savepoint, Statement};

use super::{Outcome, Session};
use crate::{Error, Result, Store, Transaction};

/// A transaction that BEGIN opened.
pub(super) enum Open {
    /// It goes on.
    Going {
        transaction: Box<dyn Transaction>,
        /// A statement has seen or changed something: only the client can run the whole of it again.
        used: bool,
        /// The database that unqualified names referred to in its last statement.
        database: String,
        /// The names of its savepoints, in their order: the place of each is its number.
        savepoints: Vec<Option<String>>,
    },
    /// Nothing of it is there any more, and why.
    Lost(&'static str),
}

impl Session {
    /// The same session for a statement that runs beside others of it: the rows that it changes are counted apart.
    #[must_use]
    pub fn apart(&self) -> Session {
        let (diagnostics, ran) = Default::default();
        Session { diagnostics, ran, ..self.clone() }
    }

    /// The same session with transactions of its own.
    #[must_use]
    pub fn with_own_transaction(&self) -> Session {
        Session { open: Default::default(), idle: Arc::default(), mode: Arc::new(Mutex::new(*self.mode.lock())), ..self.apart() }
    }

    /// Runs several statements as one: under a savepoint of the open transaction, or else in a transaction that is retried on conflict.
    ///
    /// # Errors
    /// Those of `run` and of the commit. Nothing has changed then.
    pub fn atomically<T>(&self, cancel: &CancelToken, mut run: impl FnMut(&Session) -> Result<T>) -> Result<T> {
        let session = self.here();
        session.begin_implicitly()?;
        let savepoint = self.open.lock().as_mut().map(|open| open.set_savepoint(None));
        if let Some(savepoint) = savepoint {
            let done = run(&session);
            if let Some(open) = &mut *self.open.lock() {
                if done.is_err() {
                    open.undo_to(savepoint);
                }
                open.release(savepoint);
            }
            return done;
        }
        let mut tries = self.store.retry_limit().tries();
        loop {
            let own = session.with_own_transaction();
            statement(&own, &Statement::Begin { read_only: false }, cancel)?;
            match run(&own).and_then(|done| statement(&own, &Statement::Commit, cancel).map(|_| done)) {
                Err(error) => tries.after(error, cancel)?,
                done => return done.inspect(|_| self.changed_as(&own)),
            }
        }
    }
}

/// Within this time replicas take over from a leaf that was lost.
const FAILOVER: Duration = Duration::from_secs(5);
const NODE: &str = "a node failed";
const ALTERED: &str = "a table was altered";

impl Open {
    pub fn begin(store: &dyn Store) -> Result<Open> {
        Ok(Open::Going {
            transaction: store.begin()?,
            used: false,
            database: store.database_name().to_owned(),
            savepoints: vec![],
        })
    }

    /// Makes a savepoint; its number.
    fn set_savepoint(&mut self, name: Option<String>) -> u32 {
        let Open::Going { transaction, used, savepoints, .. } = self else { return 0 };
        let number = savepoints.len() as u32;
        savepoints.push(name);
        // Without a number in the store, undoing goes back to the beginning.
        if *used {
            transaction.set_savepoint(number);
        }
        number
    }

    /// Undoes what was done since the savepoint of a number.
    fn undo_to(&mut self, number: u32) {
        if let Open::Going { transaction, used: true, .. } = self {
            transaction.undo_to(number);
        }
    }

    /// Forgets the savepoint of a number and all later ones.
    fn release(&mut self, number: u32) {
        if let Open::Going { savepoints, .. } = self {
            savepoints.truncate(number as usize);
        }
    }
}

/// BEGIN, COMMIT, ROLLBACK.
pub(super) fn statement(session: &Session, statement: &Statement, cancel: &CancelToken) -> Result<String> {
    let mut open = session.open.lock();
    if !matches!(statement, Statement::Begin { .. }) {
        let mut mode = session.mode.lock();
        (mode.explicit, mode.read_only) = (false, None);
    }
    match (statement, open.take()) {
        (Statement::Begin { read_only }, None) => {
            *open = Some(Open::begin(&*session.store)?);
            let mut mode = session.mode.lock();
            (mode.explicit, mode.read_only) = (true, read_only.then_some(true).or(mode.read_only));
            Ok("transaction begun".into())
        }
        (Statement::Begin { .. }, Some(other)) => {
            *open = Some(other);
            Err(Error::Invalid("a transaction is already in progress: COMMIT or ROLLBACK first".into()))
        }
        (Statement::Commit, Some(Open::Going { transaction, .. })) => {
            let run_again = |error: Error| {
                let why = if error.is_altered() { Some(ALTERED) } else { error.is_lost_node().then_some(NODE) };
                if let Some(why) = why { rolled_back(why, Some(error)) } else { error }
            };
            transaction.commit(cancel).map_err(run_again)?;
            Ok("transaction committed".into())
        }
        (Statement::Commit, Some(Open::Lost(why))) => Err(rolled_back(why, None)),
        (Statement::Commit, None) => Ok("no transaction is open".into()),
        (_, Some(_)) => Ok("transaction rolled back".into()),
        (_, None) => Ok("no transaction is open".into()),
    }
}

/// A note behind the message of a definition that the transaction before it is committed; nothing if that did nothing.
pub(super) fn noted(session: &Session) -> impl Fn(Outcome) -> Outcome + use<> {
    let used = !session.ddl_commits() && matches!(&*session.open.lock(), Some(Open::Going { used: true, .. }));
    move |outcome| match outcome {
        Outcome::Done(message) if used => Outcome::Done(format!("{message}; the transaction before it is committed")),
        outcome => outcome,
    }
}

/// Runs a definition where a transaction is open: what came before it is committed, and another transaction begins behind it. In MySQL none
/// does. What removes something has to wait: a ROLLBACK would not bring it back.
pub(super) fn between(
    session: &Session,
    definition: &Statement,
    cancel: &CancelToken,
    run: impl FnOnce() -> Result<()>,
) -> Result<()> {
    let removes = match definition {
        Statement::DropTable { names, if_exists: true } => names.iter().any(|name| session.store.table(name).is_some()),
        Statement::CreateTable(table) | Statement::CreateTableAs { table, .. } => table.or_replace,
        Statement::CreateView { or_replace, .. } => *or_replace,
        Statement::CreateSequence(_) => false,
        Statement::Alter(alter) => !std::iter::once(&alter.change).chain(&alter.more).all(adds),
        _ => true,
    };
    if removes && !session.ddl_commits() {
        let way_out = "COMMIT or ROLLBACK first";
        return Err(Error::Invalid(format!("this statement cannot run inside a transaction: {way_out}")));
    }
    let continues = !session.ddl_commits();
    let mode = *session.mode.lock();
    statement(session, &Statement::Commit, cancel)?;
    let done = run();
    if continues {
        *session.open.lock() = Some(Open::begin(&*session.store)?);
        *session.mode.lock() = mode;
    }
    done
}

/// Whether a change of a table loses no data.
fn adds(change: &AlterTable) -> bool {
    if let AlterTable::IfNeeded(change) = change {
        return adds(change);
    }
    matches!(
        change,
        AlterTable::AddKeys(_)
            | AlterTable::AddIndex(_)
            | AlterTable::DropIndex(_)
            | AlterTable::AddCheck(_)
            | AlterTable::AddColumn(_)
            | AlterTable::Number { .. }
            | AlterTable::SetDefault { .. }
            | AlterTable::SetNullable { .. }
    )
}

/// SAVEPOINT, ROLLBACK TO, RELEASE.
pub(super) fn savepoint(session: &Session, savepoint: &Savepoint) -> Result<String> {
    let mut open = session.open.lock();
    let outside = "no transaction is open: savepoints can only be used inside a transaction";
    if open.is_none() && session.mysql && session.autocommit() && !matches!(savepoint, Savepoint::RollBackTo(_)) {
        session.warn("no transaction is open: nothing to roll back".to_owned());
        return Ok(String::new());
    }
    let open = open.as_mut().ok_or_else(|| Error::Invalid(outside.into()))?;
    let names = match open {
        Open::Going { savepoints, .. } => savepoints,
        Open::Lost(why) => return Err(rolled_back(why, None)),
    };
    let place = |name: &String| {
        let found = names.iter().rposition(|known| known.as_ref() == Some(name));
        found.ok_or_else(|| Error::Invalid(format!("savepoint '{name}' does not exist")))
    };
    match savepoint {
        Savepoint::Set(name) => {
            open.set_savepoint(Some(name.clone()));
            Ok(format!("savepoint {name} set"))
        }
        Savepoint::RollBackTo(name) => {
            let place = place(name)?;
            names.truncate(place + 1);
            open.undo_to(place as u32);
            Ok(format!("rolled back to savepoint {name}"))
        }
        Savepoint::Release(name) => {
            let place = place(name)?;
            names.truncate(place);
            Ok(format!("savepoint {name} released"))
        }
    }
}

impl Open {
    /// Runs a statement in the transaction. The first one that asks for something is run again when a node fails under it; from then on
    /// the transaction is lost with its node.
    pub fn run<T>(
        &mut self,
        store: &dyn Store,
        cancel: &CancelToken,
        work: &mut dyn FnMut(&mut dyn Transaction) -> Result<T>,
    ) -> Result<T> {
        let mut tries = store.retry_limit().tries();
        loop {
            let (transaction, used) = match self {
                Open::Going { transaction, used, database, .. } => {
                    if database != store.database_name() {
                        transaction.use_database(store.database_name())?;
                        store.database_name().clone_into(database);
                    }
                    (transaction, used)
                }
                Open::Lost(why) => return Err(rolled_back(why, None)),
            };
            // A transaction that does not need the partitions that stay off line does not wait for them.
            let looked = if *used || tries.last_for(FAILOVER) { Ok(()) } else { transaction.look() };
            match looked.and_then(|()| work(&mut **transaction)) {
                Err(error) if error.is_altered() => {
                    if *used {
                        *self = Open::Lost(ALTERED);
                        return Err(rolled_back(ALTERED, Some(error)));
                    }
                    // The statement is planned again, for a transaction that sees the altered table.
                    *transaction = store.begin()?;
                    return Err(error);
                }
                Err(error) if error.is_lost_node() && cancel.check().is_ok() => {
                    if *used {
                        *self = Open::Lost(NODE);
                        return Err(rolled_back(NODE, Some(error)));
                    }
                    tries.after(error, cancel)?;
                    *transaction = store.begin()?;
                }
                done => {
                    *used = true;
                    return done;
                }
            }
        }
    }
}

fn rolled_back(what: &str, why: Option<Error>) -> Error {
    let why = why.map(|error| format!(" ({error})")).unwrap_or_default();
    // Drivers retry a transaction after a conflict.
    let (kind, cause) =
        if what == ALTERED { (FailureKind::Conflict, Cause::Other) } else { (FailureKind::Retryable, Cause::RolledBack) };
    Failure::new(kind, format!("{what}, and the transaction was rolled back: run the transaction again{why}"))
        .because(cause)
        .into()
}
