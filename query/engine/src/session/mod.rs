//! Sessions: the public API, and the routing of each statement to the layer that runs it.
//!
//! The state of a session belongs to the layers `context`, `names`, `transaction`, `statements` and `writes`. Each holds the one below it,
//! and none knows those above.

mod accounts;
mod api;
#[cfg(feature = "backup")]
mod archives;
mod databases;
mod describe;
mod dispatch;
mod explain;
#[cfg(test)]
mod expression_limit_tests;
mod functions;
pub(crate) mod ingest;
mod named;
pub(crate) mod pipelines;
pub(crate) mod prepared;
pub(crate) mod recorded;
pub(crate) mod replay_safety;
mod set;
mod set_global;
mod show;
mod statements;
mod stored_programs;
mod upload;
mod with_changes;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use parking_lot::Mutex;
use stoa_error::Cause;
use stoa_exec::{CancelToken, QueryResult};
use stoa_sql::Statement;

use self::named::NamedStatement;
use crate::context::Context;
use crate::ddl::{Ddl, temporary};
use crate::names::Namespace;
use crate::plan_cache::Invocation;
use crate::statements::Queries;
use crate::transaction::Transactions;
use crate::transaction::limits::Workload;
use crate::visible;
use crate::writes::Writes;
use crate::{Error, Result, Store};

/// Runs statements over a store.
#[derive(Clone)]
pub struct Session {
    dispatcher: Dispatcher,
}

/// Routes the statements of a session.
#[derive(Clone)]
struct Dispatcher {
    writes: Writes,
    /// The store for the database that USE chose.
    used: Arc<Mutex<Option<Arc<dyn Store>>>>,
    /// Statements of PREPARE, by name.
    prepared: Arc<Mutex<BTreeMap<String, Arc<NamedStatement>>>>,
    /// The stored functions and dependent views that were skipped or cannot be called yet, in lower case.
    skipped_objects: Arc<Mutex<BTreeSet<String>>>,
    /// Present in the copy that dispatches the outline of a cached statement.
    cached: Option<Arc<Invocation>>,
}

impl Session {
    /// The layers of the session, on its current database.
    pub(crate) fn writes(&self) -> Writes {
        self.dispatcher.here().writes.clone()
    }

    fn changed(mut self, change: impl FnOnce(&mut Namespace)) -> Session {
        change(self.dispatcher.names_mut());
        self
    }
}

impl Dispatcher {
    fn new(cx: Context) -> Dispatcher {
        let (used, prepared, skipped_objects) = Default::default();
        Dispatcher { writes: Writes::new(Namespace::new(cx, temporary::discard)), used, prepared, skipped_objects, cached: None }
    }

    fn writes(&self) -> &Writes {
        &self.writes
    }

    fn queries(&self) -> &Queries {
        self.writes.queries()
    }

    fn transactions(&self) -> &Transactions {
        self.writes.transactions()
    }

    fn names(&self) -> &Namespace {
        self.writes.names()
    }

    fn cx(&self) -> &Context {
        self.writes.cx()
    }

    fn store(&self) -> &dyn Store {
        &*self.cx().store
    }

    fn names_mut(&mut self) -> &mut Namespace {
        self.writes.names_mut()
    }

    /// A copy for a statement that sees other names or settings. It shares all state.
    fn scoped(&self, change: impl FnOnce(&mut Namespace)) -> Dispatcher {
        let mut scoped = self.clone();
        change(scoped.names_mut());
        scoped
    }

    fn ddl(&self) -> Ddl<'_> {
        Ddl { writes: &self.writes }
    }

    fn with_transactions(&self, transactions: Transactions) -> Dispatcher {
        let mut own = self.clone();
        own.writes.queries.transactions = transactions;
        own
    }

    fn with_own_transaction(&self) -> Dispatcher {
        self.with_transactions(self.transactions().with_own_transaction())
    }

    fn atomically<T>(&self, cancel: &CancelToken, mut run: impl FnMut(Dispatcher) -> Result<T>) -> Result<T> {
        let here = self.here();
        here.transactions().atomically(cancel, |transactions| run(here.with_transactions(transactions.clone())))
    }

    fn collect_query(&self, statements: &[Statement], cancel: &CancelToken) -> Result<QueryResult> {
        let here = self.here().scoped(Namespace::begin_catalog_tables);
        let run = |cancel: &CancelToken| match statements {
            [statement @ Statement::Query(query)] => loop {
                let files = here.queries().with_file_tables(statement)?;
                let (queries, result) = match &files {
                    Some((queries, Statement::Query(query))) => {
                        (queries, queries.plan(query).and_then(|plan| queries.collect_committed(&plan, cancel)))
                    }
                    _ => {
                        let run = || here.store().execute(&here.queries().plan(query)?, cancel);
                        (here.queries(), here.cx().with_replan(cancel, run))
                    }
                };
                if result.is_ok() || !queries.names().lacks_catalog_files() {
                    break result;
                }
            },
            _ => Err(Error::Known(Cause::Syntax, "expected exactly one query".into())),
        };
        let result = here.transactions().limits().limit(Workload::Select, cancel, run).map_err(visible::visible_error)?;
        let export = self.cx().client_export(&result.schema);
        Ok(QueryResult { schema: export.schema(result.schema)?, batches: export.batches(result.batches)?, ..result })
    }
}
