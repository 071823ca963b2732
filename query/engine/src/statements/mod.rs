//! Compiles queries, and runs them in the transaction of their session.

pub(crate) mod adaptive;
mod cache;
pub(crate) mod catalog;
mod compile;
mod export;
pub(crate) mod expressions;
mod for_update;
mod lookup;
mod metadata;
mod privileges;
mod row_policies;
mod sampling;
mod search_path;
mod submitted;
pub(crate) mod variables;

use std::sync::Arc;

use arrow::array::AsArray;
use stoa_admin::LockScope;
use stoa_exec::{CancelToken, Profile, Progress, QueryResult, ResultSink};
use stoa_plan::materialized::deciding_parameters;
use stoa_plan::{Query, optimizer};
use stoa_sql::{Catalog, FileTable, QueryText, Statement};

use self::catalog::WithFiles;
use self::compile::Recording;
use self::variables::VariableValues;
use crate::consumer::Out;
use crate::context::Context;
use crate::history::{self, Ran};
use crate::names::Namespace;
use crate::names::view::View;
use crate::plan_cache::{Adaptable, BindSettings, CompiledQuery, Values};
use crate::transaction::Transactions;
use crate::transaction::lock_tables::scopes_read;
use crate::transaction::open::Open;
use crate::{Result, Store, existing};

/// See the module.
#[derive(Clone)]
pub(crate) struct Queries {
    pub transactions: Transactions,
    /// See [`Catalog::keeps_result_types`].
    pub keeps_result_types: bool,
    /// Whether its plans are for EXPLAIN.
    is_explained: bool,
    /// Present in the copy that compiles a statement for the cache.
    recording: Option<Arc<Recording>>,
    /// The time of the statement that is being compiled, for all of its parts.
    now: Option<i64>,
}

impl Queries {
    pub fn new(transactions: Transactions) -> Queries {
        Queries { transactions, keeps_result_types: false, is_explained: false, recording: None, now: None }
    }

    pub fn transactions(&self) -> &Transactions {
        &self.transactions
    }

    pub fn names(&self) -> &Namespace {
        self.transactions.names()
    }

    pub fn cx(&self) -> &Context {
        self.transactions.cx()
    }

    pub fn store(&self) -> &dyn Store {
        &*self.cx().store
    }

    pub fn names_mut(&mut self) -> &mut Namespace {
        self.transactions.names_mut()
    }

    /// A copy for a statement that sees other names or settings. It shares all state.
    pub fn scoped(&self, change: impl FnOnce(&mut Namespace)) -> Queries {
        let mut scoped = self.clone();
        change(scoped.names_mut());
        scoped
    }

    /// A copy that makes plans for EXPLAIN.
    pub fn explaining(&self) -> Queries {
        Queries { is_explained: true, ..self.clone() }
    }

    pub fn variables(&self) -> VariableValues<'_> {
        VariableValues { transactions: &self.transactions }
    }

    /// As [`stoa_sql::file_tables`]. The tables of catalogs that the statement has planned to scan count as files, but are not listed.
    pub(crate) fn file_tables(&self, statement: &Statement) -> Result<Option<(Statement, Vec<FileTable>)>> {
        let found = stoa_sql::file_tables(statement, &self.view())?;
        Ok(found.or_else(|| self.names().lacks_catalog_files().then(|| (statement.clone(), vec![]))))
    }

    /// A session for a statement in which files are tables, and the statement with names in their place; `None` if there are no files. This
    /// process reads them.
    pub(crate) fn with_file_tables(&self, statement: &Statement) -> Result<Option<(Queries, Statement)>> {
        let Some((statement, tables)) = self.file_tables(statement)? else { return Ok(None) };
        let files = self.names().open_files(&tables, &self.cx().cancel_token())?.read_here();
        Ok(Some((self.scoped(|names| names.files = files), statement)))
    }

    /// The tables that a statement sees.
    pub(crate) fn view(&self) -> WithFiles<'_> {
        self.view_with(self.bind_settings())
    }

    fn view_with(&self, settings: BindSettings) -> WithFiles<'_> {
        WithFiles {
            view: View {
                store: self.store(),
                temporary: &self.names().temporary,
                names: self.names(),
                zone: settings.zone,
                server_collation: self.cx().server_collation(),
                native_types: settings.native_types,
                is_mysql_8: self.cx().variables.effective().version >= 80000,
                shows_mysql8_metadata: self.cx().variables.effective().shows_mysql8_metadata,
                clients: self.cx().client.others.as_deref(),
                show: None,
            },
            files: &self.names().files,
            queries: self,
            sampler: sampling::Sampler::default(),
            settings,
            has_policies: true,
        }
    }

    /// The texts that a query of one column gives, while the statement that needs them is bound.
    pub(crate) fn texts(&self, query: Query) -> Result<Vec<String>> {
        self.mark_single_use();
        let values = self.recording.as_ref().map(|recording| recording.parameters.values()).unwrap_or_default();
        let (plan, cancel) = (self.physical(query)?.with_values(&values), self.cx().activity.cancel());
        let result = QueryResult::collect(|sink| self.read(&plan, &cancel, &self.cx().progress(), sink))?;
        let columns = result.batches.iter().filter_map(|rows| rows.columns().first()?.as_string_view_opt());
        Ok(columns.flatten().flatten().map(str::to_owned).collect())
    }

    /// Runs a query over what is committed, and the statement's files.
    pub(crate) fn read_committed(
        &self,
        plan: &Query,
        cancel: &CancelToken,
        progress: &Progress,
        sink: &mut ResultSink<'_>,
    ) -> Result<Profile> {
        let progress = &self.names().authorizer().visible_progress([plan], progress);
        match self.names().files.is_empty() {
            false => self.store().stream_with_files(plan, &self.names().files, cancel, progress, sink),
            true => self.store().stream(plan, cancel, progress, sink),
        }
    }

    /// As [`Session::read_committed`]; collects the rows.
    pub(crate) fn collect_committed(&self, plan: &Query, cancel: &CancelToken) -> Result<QueryResult> {
        QueryResult::collect(|sink| self.read_committed(plan, cancel, &self.cx().progress(), sink))
    }

    /// A table, or a view with its tables. Temporary relations need no lock.
    pub(crate) fn lock_targets(&self, name: &str) -> Result<Vec<LockScope>> {
        let catalog = self.view();
        if self.names().temporary_name(name).is_some() || catalog.is_temporary_view(name) {
            return Ok(vec![]);
        }
        let mut scopes = Vec::from_iter(self.transactions().locks().lock_scope(name));
        self.store().deployment().check_read(name)?;
        if self.store().view(name).is_none() {
            existing(self.store(), name)?;
        } else if let Statement::Query(query) = stoa_sql::internal_statement("SELECT * FROM $table", name, &[])? {
            // An invalid view must not keep the rest of its database from being dumped.
            scopes.extend(stoa_sql::bind_query(&query, &catalog).iter().flat_map(|query| scopes_read(self.store(), query)));
        }
        Ok(scopes)
    }

    /// Runs a compiled query, cached or not, and sends its rows.
    pub(crate) fn run(
        &self,
        query: &CompiledQuery,
        values: &Values,
        cancel: &CancelToken,
        progress: &Progress,
        out: &mut Out<'_>,
    ) -> Result<()> {
        match &query.locks {
            Some(locks) => out.send(for_update::run(self, query, locks, values, cancel)?),
            None => {
                let plan = query.with_values(values);
                let run = |progress: &Progress| self.described_rows(&plan, &query.metadata, cancel, progress, out);
                adaptive::run(self, query.adaptable.as_ref(), (&plan, values), progress, run)
            }
        }
    }

    pub(crate) fn rows(&self, plan: &Query, cancel: &CancelToken, progress: &Progress, out: &mut Out<'_>) -> Result<()> {
        out.stream(|sink| self.read(plan, cancel, progress, sink))
    }

    /// Runs a query in the transaction that is open, or else over what is committed.
    pub(crate) fn read(
        &self,
        plan: &Query,
        cancel: &CancelToken,
        progress: &Progress,
        sink: &mut ResultSink<'_>,
    ) -> Result<Profile> {
        self.read_admitted(plan, self.transactions().admit_read(plan)?, cancel, progress, sink)
    }

    /// As [`Session::read`], but begins no transaction. `joins`: the query runs in the open one.
    pub(crate) fn read_admitted(
        &self,
        plan: &Query,
        joins: bool,
        cancel: &CancelToken,
        progress: &Progress,
        sink: &mut ResultSink<'_>,
    ) -> Result<Profile> {
        let mut open = self.transactions().open.lock();
        open.iter().for_each(|open| open.note_reads(self.store(), plan));
        let profile = match open.as_mut().filter(|open| joins || matches!(open, Open::Lost(_))) {
            Some(open) => open.run(self.store(), cancel, &mut |transaction| {
                transaction.see_files(&self.names().files);
                transaction.stream(plan, cancel, &self.names().authorizer().visible_progress([plan], progress), sink)
            }),
            None => {
                drop(open);
                self.read_committed(plan, cancel, progress, sink)
            }
        }?;
        if profile.wall >= history::LEAST {
            let adapted = progress.adaptation().map(|adaptation| adaptation.feedback().plan);
            let plan = adapted.as_deref().unwrap_or(plan);
            *self.cx().diagnostics.ran.lock() =
                Some(Ran::new(plan, &profile, self.names().authorizer().check_inspection(plan).is_err()));
        }
        Ok(profile)
    }

    /// The optimized and distributed plan of a query.
    pub(crate) fn plan(&self, query: &QueryText) -> Result<Query> {
        self.physical(stoa_sql::bind_query(query, &self.view())?)
    }

    /// Optimizes and distributes a bound query.
    pub(crate) fn physical(&self, query: Query) -> Result<Query> {
        self.optimized(query, None, &mut |_| {})
    }

    /// The same for a query over rows in memory, which must not get the locks, keys or statistics of a table with their name.
    pub(crate) fn physical_over_rows(&self, mut query: Query) -> Result<Query> {
        query.root.walk_mut(&mut |plan| {
            if let stoa_plan::Node::Scan(scan) = &mut plan.node {
                scan.table = crate::store::rows_name(&scan.table);
            }
        });
        self.physical(query)
    }

    /// As [`Queries::physical`], for a query that may change its plan while it runs. `trace` gets a report of each pass.
    pub(crate) fn adaptable(
        &self,
        query: Query,
        trace: Option<&mut Vec<optimizer::PassReport>>,
    ) -> Result<(Query, Option<Adaptable>)> {
        let mut adaptable = None;
        Ok((self.optimized(query, trace, &mut |bound| adaptable = adaptive::prepare(self, bound))?, adaptable))
    }

    /// `inspect` sees the input of the optimizer.
    fn optimized(
        &self,
        query: Query,
        trace: Option<&mut Vec<optimizer::PassReport>>,
        inspect: &mut dyn FnMut(&Query),
    ) -> Result<Query> {
        self.names().check_opened(&query)?;
        self.transactions().locks().wait_to_read(&query)?;
        self.names().files.gather_statistics(&query);
        let view = self.view();
        let options = view.settings.optimizer;
        let optimize = |query| {
            inspect(&query);
            Ok(self.distributed(optimizer::optimize_with(query, &view, self.store().net(), options, trace)?, options))
        };
        let Some(recording) = &self.recording else { return optimize(query) };
        let deciding = deciding_parameters(&query, &view);
        recording.parameters.optimized(query, &deciding, optimize)
    }

    fn distributed(&self, optimized: Query, options: optimizer::Options) -> Query {
        stoa_plan::stack::with_depth(optimized.depth(), || options.after_distribution(self.store().distribute(optimized)))
    }
}
