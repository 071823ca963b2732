//! How a query runs on the leaves, from here.

use std::sync::Arc;
use std::time::Instant;

use stoa_engine::{Error, FileTables, Result};
use stoa_exec::query::write_input::internal::run_tagged_input;
use stoa_exec::query::write_input::run_write_input;
use stoa_exec::{
    CancelToken, Destination, ExternalTable, Fragments, Profile, Progress, QueryContext, Relay, ResultSink, Tables,
    stream_query_on,
};
use stoa_plan::names::TableName;
use stoa_plan::write::WriteStep;
use stoa_plan::{Query, Scan};
use stoa_rpc::{Cause, Failure, FailureKind};

use super::elsewhere::QueryOnDatabases;
use super::fragments::{QueryOnLeaves, last_fragment};
use super::transaction::Participants;
use super::{Database, Shared, routing};

/// What a query reads on the coordinator: files.
struct Here<'a>(&'a FileTables);

impl stoa_exec::Storage for Here<'_> {
    fn table(&self, name: &str) -> stoa_exec::Result<Arc<stoa_columnstore::Table>> {
        Err(stoa_exec::Error::Internal(format!("table '{name}' is read outside of the leaves")))
    }

    fn external(&self, name: &str) -> Option<Arc<dyn ExternalTable>> {
        self.0.table(name)
    }
}

/// The steps of a write operator that an input has rows for.
#[derive(Clone, Copy)]
pub(super) enum Feeds<'a> {
    Step(u32),
    All(&'a [WriteStep]),
}

impl Shared {
    pub(super) fn context(&self, cancel: &CancelToken) -> QueryContext {
        QueryContext {
            settings: self.settings.clone(),
            cancel: cancel.clone(),
            memory: self.admission.query_memory(cancel, self.query_memory),
        }
    }

    /// Runs a query, within a transaction or over what is committed. One that waits until its rows are taken does not count as running.
    pub(super) fn stream(
        &self,
        (home, within): (Arc<Database>, Option<&Participants>),
        (query, files): (&Query, &FileTables),
        cancel: &CancelToken,
        progress: &Progress,
        sink: &mut ResultSink<'_>,
    ) -> Result<Profile> {
        let (context, here) = (self.context(cancel), Here(files));
        let mut delivered = false;
        let mut take = |schema: &_, batches| {
            delivered = true;
            (sink.take)(schema, batches)
        };
        let relay = sink.relay.map(|relay| relay as Relay<'_>);
        let mut sink = ResultSink { take: &mut take, whole: sink.whole, complete: sink.complete, relay };
        let ran = self.admission.run(query, cancel, &mut sink, |sink| {
            progress.adapting(query, |query, progress| {
                let ran = self.on_leaves((home.clone(), within), (query, files), progress, |leaves| {
                    stream_query_on(&self.scheduler.workers(), query, Tables::OnLeaves(leaves, &here), &context, progress, sink)
                });
                ran.inspect(|profile| self.history.count_view_hits(query, profile))
            })
        })?;
        let ran = ran.map_err(|error| self.or_altered(error, &home, query));
        ran.map_err(|error| if delivered && cancel.check().is_ok() { error.after_delivery() } else { error })
    }

    /// As [`Shared::stream`], for a query whose rows go to a write operator on the leaves.
    pub(super) fn feed_write(
        &self,
        over: (Arc<Database>, Option<&Participants>),
        (query, files): (&Query, &FileTables),
        cancel: &CancelToken,
        progress: &Progress,
        (write, feeds): (u64, Feeds<'_>),
    ) -> Result<Profile> {
        let (context, home) = (self.context(cancel), over.0.clone());
        let no_rows = &mut ResultSink { take: &mut |_, _| Ok(()), whole: false, complete: true, relay: None };
        let ran = self.admission.run(query, cancel, no_rows, |_| {
            self.on_leaves(over, (query, files), progress, |leaves| {
                let (workers, here) = (self.scheduler.workers(), Here(files));
                match feeds {
                    Feeds::Step(step) => {
                        run_write_input(&workers, query, (leaves, &here), &context, progress, Destination::Write { write, step })
                    }
                    Feeds::All(steps) => run_tagged_input(&workers, query, (leaves, &here), &context, progress, (write, steps)),
                }
            })
        })?;
        ran.inspect(|profile| self.history.count_view_hits(query, profile)).map_err(|error| self.or_altered(error, &home, query))
    }

    /// A leaf lacks a table while a rename is on its way to the leaf or to this coordinator. The query is planned again then.
    fn or_altered(&self, error: Error, home: &Database, query: &Query) -> Error {
        let Error::Node(failure @ Failure { cause: Cause::NoTable, .. }) = error else { return error };
        self.admin.catch_up(0);
        let may_have_moved = |scan: &Scan| {
            let TableName { database, table } = scan.name();
            let database = database.map_or_else(|| self.admin.database(&home.name), |name| self.admin.resolve(name)).ok();
            let def = database.as_ref().and_then(|database| database.tables.get(&table.to_lowercase()));
            !scan.is_external()
                && !scan.name().is_dropped()
                && def.is_none_or(|def| def.identity() != 0 || !def.former_names().is_empty())
        };
        let kind = if query.scans().into_iter().any(may_have_moved) { FailureKind::Altered } else { failure.kind };
        Error::Node(Failure { kind, ..failure })
    }

    /// Begins a query and ends it.
    fn on_leaves(
        &self,
        (mut database, within): (Arc<Database>, Option<&Participants>),
        (query, files): (&Query, &FileTables),
        progress: &Progress,
        run: impl FnOnce(&dyn Fragments) -> stoa_exec::Result<Profile>,
    ) -> Result<Profile> {
        if !database.exists() && query.scans().iter().any(|scan| !scan.is_external() && scan.name().database.is_none()) {
            return Err(Error::Known(Cause::NoDatabase, format!("database '{}' does not exist", database.sql_name)));
        }
        let files = &files.for_query(query);
        if routing::reads_reference(query) {
            self.admin.confirm_reference(within.is_none().then_some(&*database))?;
        }
        if query.reads_elsewhere() || within.is_some_and(|within| !within.is_on(&database.name)) {
            let databases = QueryOnDatabases::new(&database, within, (query, files), self)?;
            progress.follow(databases.how_far());
            return run(&databases).map_err(Error::from);
        }
        // In a transaction addresses of REFERENCE tables must be of the same leaf, whatever else is read.
        if within.is_none() || !routing::reads_reference(query) || !routing::reads_partitions(query) {
            database = routing::narrowed(database, query);
        }
        let (number, began) = (self.numbers.next(self.admin.node()), Instant::now());
        let mut leaves = QueryOnLeaves::new(database, self, number, within, files);
        leaves.last = last_fragment(query);
        leaves.tables = routing::tables_read(query);
        progress.follow(leaves.how_far());
        let result = run(&leaves).map_err(Error::from);
        // The leaves log the same number.
        match &result {
            Ok(_) => tracing::debug!(query = leaves.number(), wall = ?began.elapsed(), "query done"),
            Err(error) => tracing::debug!(query = leaves.number(), %error, "query failed"),
        }
        result
    }
}
