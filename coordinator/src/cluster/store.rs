//! The tables of a cluster, as sessions use them.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use stoa_admin::{AdminCommand, ResourcePools, UserCommand};
use stoa_catalog::{Command, Definition, Scope};
use stoa_columnstore::internal::has_global_keys;
use stoa_columnstore::{
    AlterTable, MergeStatus, SchemaChange, StorageRequest, Table, TableDef, TableKind, TableState, encode_definition,
};
use stoa_engine::internal::{Account, PlanTarget, Principal, SettingsStore, StoreStatistics, check_privilege_names};
use stoa_engine::{
    ClusterStore, DdlLocks, FileTables, History, NodeRows, OneTable, Outcome, PlanBasis, Plans, RecycleBin, Result, RetryLimit,
    Rows, Sequences, SessionDefaults, Store, TableCheck, TableLocks, Transaction, existing,
};
use stoa_exec::internal::{ParameterValues, PreparedQuery};
use stoa_exec::{
    Admission, Answer, CancelToken, Profile, Progress, QueryContext, QueryResult, ResultSink, Tables, TemporarySpace,
    stream_query_on,
};
use stoa_plan::distribute::Net;
use stoa_plan::names::{LocalName, TableName};
use stoa_plan::{Query, TableStatistics};
use stoa_rpc::internal::DdlStep;
use stoa_sql::Optimize;

use super::ddl::{LeaderLease, StagedTable};
use super::elsewhere::plain;
use super::transaction::ClusterTransaction;
use super::{Cluster, key_tables};
use crate::admin::{Initial, TableClass};

impl Store for Cluster {
    fn table(&self, name: &str) -> Option<Arc<TableDef>> {
        match self.elsewhere(name) {
            Some((other, name)) => other.table(name).map(|def| self.seen(&def, &other.database)),
            None => self.stored_table(name).filter(|def| self.internal || !def.is_dropped()),
        }
    }

    fn database_name(&self) -> &str {
        &self.database
    }

    fn collation(&self) -> Option<stoa_plan::Collation> {
        let catalog = self.shared.admin.catalog();
        stoa_plan::Collation::named(catalog.resolve(&self.database).ok()?.collation.as_ref()?)
    }

    fn databases(&self) -> Vec<String> {
        let (auth, catalog) = (self.auth(), self.shared.admin.catalog());
        let all = catalog.live_databases().map(|(_, database)| database.sql_name().to_lowercase());
        let mut visible: Vec<String> = all.filter(|name| auth.sees(&Scope::Database(name.clone()))).collect();
        visible.sort();
        visible
    }

    fn in_database(&self, name: &str) -> Result<Arc<dyn Store>> {
        if name.eq_ignore_ascii_case("information_schema") {
            return Ok(Arc::new(self.on(name)));
        }
        self.shared.admin.resolve(name)?;
        self.auth().check_database(name)?;
        Ok(Arc::new(self.on(name)))
    }

    fn for_principal(&self, user: &str, principal: Principal) -> Option<Arc<dyn Store>> {
        Some(Arc::new(Cluster::named(&self.database, user, &self.shared).with_principal(Arc::new(principal))))
    }

    fn view(&self, name: &str) -> Option<String> {
        let (database, key) = match self.elsewhere(name) {
            Some((other, name)) => (other.view().ok()?, name.to_lowercase()),
            None => (self.view().ok()?, self.key(name)),
        };
        database.views.get(&key).filter(|_| !TableName::decode(&key).is_catalog_entry()).map(|(_, text)| text.clone())
    }

    fn catalog_entry(&self, database: &str) -> Option<String> {
        let catalog = self.shared.admin.catalog();
        catalog.resolve(database).ok()?.views.get(&LocalName::Catalog.encode()).map(|(_, text)| text.clone())
    }

    fn create_catalog_database(&self, name: &str, entry: &str) -> Result<()> {
        // Its leaves scan the files, so it gets the usual partitions.
        self.shared.admin.create_database(name, 0, 0, false, Initial { catalog: Some(entry), ..Initial::default() })?;
        crate::admin::freshness::publish(&self.shared.admin);
        Ok(())
    }

    fn tables(&self) -> Vec<Arc<TableDef>> {
        let is_visible = |def: &&Arc<TableDef>| !def.is_dropped() && def.kind() != TableKind::GlobalKey;
        self.view().map(|database| database.tables.values().filter(is_visible).cloned().collect()).unwrap_or_default()
    }

    fn pipeline_tables(&self) -> Vec<Arc<TableDef>> {
        self.storage_name().map(|database| self.shared.admin.tables_of(&database, TableClass::Pipeline)).unwrap_or_default()
    }

    fn views(&self) -> Vec<(String, String)> {
        self.view().map(|database| database.views.values().cloned().collect()).unwrap_or_default()
    }

    fn statistics(&self, table: &str) -> Option<TableStatistics> {
        if let Some((other, table)) = self.elsewhere(table) {
            return other.statistics(table);
        }
        let database = self.view().ok()?;
        Some(self.shared.summary(&database, self.key(table))?.statistics.clone())
    }

    fn bytes(&self, table: &str) -> u64 {
        if let Some((other, table)) = self.elsewhere(table) {
            return other.bytes(table);
        }
        self.view().map_or(0, |database| key_tables::bytes_with_keys(&self.shared, &database, self.key(table)))
    }

    fn create_table(&self, def: TableDef) -> Result<()> {
        if let Some((other, _)) = self.elsewhere(&def.name) {
            return other.create_table(plain(&def));
        }
        if let Some(lease) = &self.lease {
            return lease.run(&self.database, DdlStep::CreateTable(encode_definition(&def)), def.state() == TableState::Live);
        }
        if def.state() == TableState::Live && has_global_keys(&def) {
            return StagedTable::create(self.on(&self.database), def)?.publish();
        }
        let def = self.newest(def);
        let (keys, is_staged) = (key_tables::create(&def), def.state() == TableState::Staged);
        let claims = [&def].into_iter().chain(&keys).map(|def| self.shared.admin.claim(&self.database, &def.name));
        let _claims = claims.collect::<Result<Vec<_>>>()?;
        // What a try leaves on the leaves, the next one removes.
        let created = super::retry_as_leader(&self.shared, || {
            // Released between tries, which may be waiting for a leaf to join.
            let steady = def.reference.then(|| self.shared.admin.steady());
            // Key tables come first, so that the reconciler finds them without their owner after an interruption.
            keys.iter().try_for_each(|key| self.create_on_leaves(key).map(drop))?;
            Ok((self.create_on_leaves(&def)?, steady))
        });
        let committed = created.and_then(|(database, _steady)| {
            let create = |def| Command::CreateTable { database: database.name.clone(), definition: Definition::new(def) };
            let command =
                if keys.is_empty() { create(def) } else { Command::Batch(keys.into_iter().chain([def]).map(create).collect()) };
            self.shared.admin.change(&command)
        });
        self.shared.admin.has_missed_drop.fetch_or(is_staged && committed.is_err(), Ordering::Relaxed);
        committed
    }

    fn create_table_rows(&self, def: TableDef) -> Result<Box<dyn Rows>> {
        match self.elsewhere(&def.name) {
            Some((other, _)) => self.seen_rows(&other.database, |home| other.load_new_table(plain(&def), home)),
            None => Ok(Box::new(self.load_new_table(def, None)?)),
        }
    }

    fn drop_table(&self, name: &str, if_exists: bool) -> Result<()> {
        match existing(self, name) {
            Err(_) if if_exists => Ok(()),
            def => self.commit_changes(&[SchemaChange::Drop(def?.table_version())]),
        }
    }

    fn create_view(&self, name: &str, sql: &str, or_replace: bool) -> Result<()> {
        if let Some((other, name)) = self.elsewhere(name) {
            return other.create_view(name, sql, or_replace);
        }
        let (name, sql) = (name.to_owned(), sql.to_owned());
        if let Some(lease) = &self.lease {
            return lease.run(&self.database, DdlStep::CreateView { name, sql, or_replace }, true);
        }
        self.shared.admin.change(&Command::CreateView { database: self.storage_name()?, name, sql, or_replace })
    }

    fn drop_view(&self, name: &str, if_exists: bool) -> Result<()> {
        if let Some((other, name)) = self.elsewhere(name) {
            return other.drop_view(name, if_exists);
        }
        if if_exists && !self.view()?.views.contains_key(&name.to_lowercase()) {
            return Ok(());
        }
        self.commit_changes(&[SchemaChange::DropView(name.to_owned())])
    }

    fn cluster(&self) -> Option<&dyn ClusterStore> {
        Some(self)
    }

    fn recycle_bin(&self) -> Option<&dyn RecycleBin> {
        Some(self)
    }

    fn plans(&self) -> &Plans {
        &self.shared.plans
    }

    fn history(&self) -> &History {
        &self.shared.history
    }

    fn sequences(&self) -> &Sequences {
        &self.shared.sequences
    }

    fn ended_statements(&self) -> Result<Vec<NodeRows>> {
        self.shared.admin.ended_statements(&self.shared.history, &self.auth())
    }

    fn metrics(&self, names: &[String]) -> Result<Vec<NodeRows>> {
        self.shared.admin.metrics(names)
    }

    fn storage(&self, request: &StorageRequest) -> Result<Vec<NodeRows>> {
        self.storage_of_leaves(request)
    }

    fn separate(&self) -> Result<Option<Arc<dyn Store>>> {
        // Sequences advance with the cluster's privileges: inserting into an AUTO_INCREMENT column needs no grant on its sequence.
        Ok(Some(Arc::new(Cluster::named(&self.database, crate::CLUSTER, &self.shared))))
    }

    fn plan_basis(&self) -> Option<PlanBasis> {
        self.view().map(drop).ok()?;
        let scope = format!("{}\n{}", self.user, self.database);
        // A statement without tables has no privilege to check.
        let definitions = self.shared.admin.catalog().version;
        self.deployment().check_login().ok().map(|()| PlanBasis { scope, definitions, statistics: 0 })
    }

    fn plan_target(&self) -> PlanTarget {
        PlanTarget { leaves: self.net().leaves, feature_level: self.shared.admin.catalog().feature_level.0 }
    }

    fn row_count(&self, table: &str) -> Option<u64> {
        if let Some((other, table)) = self.elsewhere(table) {
            return other.row_count(table);
        }
        Some(self.shared.summary(&*self.view().ok()?, self.key(table))?.statistics.rows)
    }

    fn attempt<'q>(&self, query: &'q PreparedQuery<'_>, values: &ParameterValues, may_wait: bool) -> Option<Answer<'q>> {
        may_wait.then(|| query.attempt_elsewhere(&self.shared.settings, || self.look_up(query, values)))?.map(Answer::Batches)
    }

    fn net(&self) -> Net {
        let leaves = self.view().map_or_else(|_| self.shared.admin.catalog().leaves.len().max(1), |database| database.spread());
        Net { leaves, always_shuffle: self.shared.settings.always_shuffle }
    }

    fn distribute(&self, query: Query) -> Query {
        let level = self.shared.admin.catalog().feature_level.0;
        stoa_plan::internal::distribute_at_level(query, self.net(), &StoreStatistics(self), level)
    }

    fn stream(&self, query: &Query, cancel: &CancelToken, progress: &Progress, sink: &mut ResultSink<'_>) -> Result<Profile> {
        self.stream_with_files(query, &FileTables::default(), cancel, progress, sink)
    }

    fn stream_with_files(
        &self,
        query: &Query,
        files: &FileTables,
        cancel: &CancelToken,
        progress: &Progress,
        sink: &mut ResultSink<'_>,
    ) -> Result<Profile> {
        // Rows that a session leaves out of its queries must not be missing in tables.
        let database = |complete: bool| if complete || self.there.lock().is_none() { self.current() } else { self.readable() };
        let mut once = || self.shared.stream((database(sink.complete)?, None), (query, files), cancel, progress, sink);
        // The session runs it again itself, with files that are read here.
        if files.are_shared() { once() } else { self.shared.retry_limit.retry(cancel, once) }
    }

    fn retry_limit(&self) -> RetryLimit {
        self.shared.retry_limit
    }

    fn rows(&self, table: &str) -> Result<Box<dyn Rows>> {
        match self.elsewhere(table) {
            Some((other, table)) => self.seen_rows(&other.database, |home| other.load_table(table, home)),
            None => Ok(Box::new(self.load_table(table, None)?)),
        }
    }

    fn begin(&self) -> Result<Box<dyn Transaction>> {
        let ticket = self.ticket();
        Ok(Box::new(ClusterTransaction::new(self.current()?, &self.shared, &self.client_transactions).holding(ticket)))
    }

    fn begin_on(&self, table: &str) -> Result<Box<dyn Transaction>> {
        let (ticket, home) = (self.ticket(), self.current()?);
        let database = self.elsewhere(table).map_or_else(|| Ok(home.clone()), |(other, _)| other.view())?;
        let transaction = ClusterTransaction::new(database, &self.shared, &self.client_transactions);
        Ok(Box::new(transaction.holding(ticket).seen_from(home).autocommit(table)))
    }

    fn execute_over(&self, query: &Query, table: Table, cancel: &CancelToken) -> Result<QueryResult> {
        let context = self.shared.context(cancel);
        let table = OneTable(Arc::new(table));
        let run = |sink: &mut ResultSink<'_>| {
            stream_query_on(
                &self.shared.scheduler.workers(),
                query,
                Tables::Local(&table, None),
                &context,
                &Progress::default(),
                sink,
            )
        };
        Ok(QueryResult::collect(run)?)
    }

    fn alter_table(&self, table: &str, change: AlterTable) -> Result<()> {
        let def = existing(self, table)?;
        self.commit_changes(&[SchemaChange::Alter { table: def.table_version(), def: def.altered(&change)? }])
    }

    fn commit_schema(&self, changes: Vec<SchemaChange>) -> Result<()> {
        self.commit_changes(&changes)
    }

    fn table_locks(&self) -> &Arc<TableLocks> {
        &self.shared.admin.table_locks
    }

    fn ddl_locks(&self) -> &DdlLocks {
        &self.shared.admin.ddl.locks
    }

    fn begin_ddl(&self, cancel: &CancelToken) -> Result<Option<Arc<dyn Store>>> {
        if !self.has_typed_ddl() || self.must_lead()? {
            return Ok(None);
        }
        let lease = LeaderLease::begin(&self.shared.admin, &self.user, cancel)?;
        Ok(lease.map(|lease| Arc::new(Cluster { lease: Some(Arc::new(lease)), ..self.on(&self.database) }) as Arc<dyn Store>))
    }

    fn lock_names(&self, names: &[String], cancel: &CancelToken) -> Result<()> {
        match &self.lease {
            Some(lease) => lease.lock(&self.database, names, cancel),
            None => self.ddl_locks().acquire(&self.database, names, cancel),
        }
    }

    fn unlock_names(&self, names: &[String]) {
        match &self.lease {
            // A failure ends the lease, which releases them too.
            Some(lease) => drop(lease.run(&self.database, DdlStep::Unlock(names.to_vec()), false)),
            None => self.ddl_locks().release(&self.database, names),
        }
    }

    fn forward_command(&self, command: &AdminCommand, cancel: &CancelToken) -> Result<Option<Outcome>> {
        // The text keeps only the letters of a privilege, which could make an unknown one valid.
        if let AdminCommand::User(UserCommand::Grant(grant) | UserCommand::Revoke(grant)) = command {
            check_privilege_names(&grant.privileges)?;
        }
        let before = self.shared.admin.catalog();
        match self.forward(&command.sql(), cancel) {
            Err(error) if error.is_retryable() => self.shared.admin.completed_removal(command, &before).ok_or(error).map(Some),
            forwarded => Ok(forwarded?.map(|(outcome, _)| outcome)),
        }
    }

    fn truncate(&self, table: &str, cancel: &CancelToken) -> Result<()> {
        if let Some((other, table)) = self.elsewhere(table) {
            return other.truncate(table, cancel);
        }
        self.shared.retry_limit.retry(cancel, || {
            let def = existing(self, table)?;
            if def.identity() != 0 {
                // Truncation carries no version, so it would empty the old table on a leaf that missed its replacement.
                self.send_definition(&def)?;
            }
            let mut transaction = ClusterTransaction::blind(self.view()?, &self.shared, &self.client_transactions);
            transaction.truncate(&def)?;
            Box::new(transaction).commit(cancel)
        })?;
        self.shared.summaries.forget(&self.storage_name()?, &self.key(table));
        Ok(())
    }

    fn check_table(&self, table: &str, cancel: &CancelToken) -> Result<TableCheck> {
        if let Some((other, table)) = self.elsewhere(table) {
            return other.check_table(table, cancel);
        }
        let (database, def) = (self.view()?, existing(self, table)?);
        let check = |def: &TableDef| crate::verification::check_table(&self.shared, &database.name, def, cancel);
        let mut all = check(&def)?;
        for (_, key_table) in key_tables::of(&database, &def)? {
            let found = check(&key_table)?;
            all.warnings.extend(found.warnings);
            all.errors.extend(found.errors);
            all.incomplete |= found.incomplete;
        }
        Ok(all)
    }

    fn optimize(&self, table: &str, how: Optimize) -> Result<()> {
        self.optimize_on_leaves(table, how)
    }

    fn wait_for_indexes(&self, table: &str, cancel: &CancelToken) -> Result<()> {
        self.wait_for_build(table, cancel, |cluster, table| cluster.optimize(table, Optimize::Flush))
    }

    fn update_view_states(&self, table: &str, cancel: &CancelToken) -> Result<()> {
        if self.table(table).is_some_and(|def| !def.materialized_views().is_empty())
            && let Err(error) = self.wait_for_build(table, cancel, Cluster::build_view_states)
        {
            cancel.check()?;
            tracing::warn!(table, %error, "could not build the states of a materialized view");
        }
        Ok(())
    }

    fn merge_status(&self) -> Result<Vec<MergeStatus>> {
        self.merge_status_of_leaves()
    }

    fn administer(&self, command: &AdminCommand, cancel: &CancelToken) -> Result<Outcome> {
        self.shared.admin.administer(command, &self.shared, &self.auth(), cancel)
    }

    fn administer_backups(
        &self,
        command: &AdminCommand,
        with_users: bool,
        progress: &Progress,
        cancel: &CancelToken,
    ) -> Result<Outcome> {
        let accounts = with_users.then_some(self as &dyn Store);
        crate::admin::commands::run_backup_command(command, &self.shared, &self.database, accounts, progress, cancel)
    }

    fn archives(&self) -> Option<&dyn stoa_engine::internal::Archives> {
        Some(self)
    }

    fn worker_threads(&self) -> usize {
        self.shared.scheduler.workers().threads()
    }

    fn write_context(&self, cancel: &CancelToken) -> QueryContext {
        self.shared.context(cancel)
    }

    fn admission(&self) -> Option<&Arc<Admission>> {
        Some(&self.shared.admission)
    }

    fn resource_pools(&self) -> Arc<dyn AsRef<ResourcePools>> {
        self.shared.admin.catalog()
    }

    fn source_access(&self) -> stoa_engine::SourceAccess {
        let lists = self.allow_lists();
        stoa_engine::SourceAccess::only(lists.files, lists.sources)
    }

    fn settings(&self) -> Option<&dyn SettingsStore> {
        Some(self)
    }

    fn session_defaults(&self) -> SessionDefaults {
        if self.has_session_defaults() { self.shared.admin.session_defaults.clone() } else { SessionDefaults::default() }
    }

    fn scans_bitmaps(&self) -> bool {
        self.shared.admin.catalog().feature_level >= stoa_catalog::FeatureLevel::V1
    }

    fn temporary_space(&self) -> Option<Arc<TemporarySpace>> {
        self.shared.admission.memory().space().cloned()
    }
}
