//! A data directory as a [`Store`]. It translates between the names of a session's database and the stored names.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use stoa_admin::{AdminCommand, ResourcePools};
use stoa_columnstore::{AlterTable, CheckedSegments, MergeStatus, SchemaChange, StorageListing, StorageRequest, Table, TableDef};
use stoa_exec::internal::{ParameterValues, PreparedQuery};
use stoa_exec::{Admission, Answer, CancelToken, Profile, Progress, QueryContext, QueryResult, ResultSink, TemporarySpace};
use stoa_plan::distribute::Net;
use stoa_plan::{Query, TableStatistics};
use stoa_sql::Optimize;

use super::tables::{Committed, WithFiles};
use super::{Embedded, OneTable, transaction};
use crate::authorization::principal::Principal;
use crate::ddl_locks::{DdlLocks, writable};
use crate::recycle_bin::RecycleBin;
use crate::settings::SettingsStore;
use crate::store::statistics::StoreStatistics;
use crate::{
    ClusterStore, FileTables, History, NodeRows, Outcome, PlanBasis, Plans, Result, Rows, Sequences, SessionDefaults,
    SourceAccess, Store, TableCheck, TableLocks, Transaction, admin, databases, information_schema,
};

impl Store for Embedded {
    fn table(&self, name: &str) -> Option<Arc<TableDef>> {
        self.database
            .table(&self.names.kept(name))
            .filter(|table| !table.def.is_dropped())
            .map(|table| self.names.seen_def(&table.def))
    }

    fn tables(&self) -> Vec<Arc<TableDef>> {
        let tables = self.database.tables();
        let own = tables.iter().filter(|table| self.names.own(table.name()).is_some());
        own.map(|table| self.names.seen_def(&table.def)).collect()
    }

    fn pipeline_tables(&self) -> Vec<Arc<TableDef>> {
        let all = self.pipeline_tables.current(&self.database);
        all.iter().filter(|def| self.names.own(&def.name).is_some()).map(|def| self.names.seen_def(def)).collect()
    }

    fn views(&self) -> Vec<(String, String)> {
        let views = self.database.views().into_iter();
        views.filter_map(|(name, text)| Some((self.names.own(&name)?.to_owned(), text))).collect()
    }

    fn view(&self, name: &str) -> Option<String> {
        let name = self.names.kept(name);
        databases::check_view_name(&name).ok()?;
        self.database.view(&name).filter(|_| !stoa_plan::names::TableName::decode(&name).is_catalog_entry())
    }

    fn catalog_entry(&self, database: &str) -> Option<String> {
        databases::catalog_entry(&self.database, database)
    }

    fn create_catalog_database(&self, name: &str, entry: &str) -> Result<()> {
        databases::create_with_catalog(&self.database, name, entry)
    }

    fn database_name(&self) -> &str {
        &self.names.home
    }

    fn collation(&self) -> Option<stoa_plan::Collation> {
        databases::collation(&self.database, &self.names.home)
    }

    fn databases(&self) -> Vec<String> {
        self.visible_databases()
    }

    fn in_database(&self, name: &str) -> Result<Arc<dyn Store>> {
        let key = name.to_lowercase();
        if key != information_schema::NAME {
            if !databases::exists(&self.database, &key) {
                return Err(databases::missing(name));
            }
            self.node.auth().check_database(&key)?;
        }
        Ok(Arc::new(self.on(&key)))
    }

    fn deployment(&self) -> &dyn ClusterStore {
        &self.node
    }

    fn for_principal(&self, user: &str, principal: Principal) -> Option<Arc<dyn Store>> {
        Some(Arc::new(Embedded { node: self.node.for_principal(user, principal), ..self.clone() }))
    }

    fn separate(&self) -> Result<Option<Arc<dyn Store>>> {
        Ok(self.as_owner())
    }

    fn statistics(&self, table: &str) -> Option<TableStatistics> {
        self.database.table(&self.names.kept(table)).map(|table| stoa_exec::table_statistics(&table))
    }

    fn bytes(&self, table: &str) -> u64 {
        self.database.table(&self.names.kept(table)).map_or(0, |table| table.bytes_on_disk())
    }

    fn create_table(&self, def: TableDef) -> Result<()> {
        self.database.create_table(self.new_table(def)?)?;
        Ok(())
    }

    fn drop_table(&self, name: &str, if_exists: bool) -> Result<()> {
        if let Some(def) = self.with_grants(name) {
            return self.commit_schema(vec![SchemaChange::Drop(def.table_version())]);
        }
        self.database.drop_table(&self.names.kept(name), if_exists)?;
        Ok(())
    }

    fn create_view(&self, name: &str, sql: &str, or_replace: bool) -> Result<()> {
        let name = self.names.kept(name);
        databases::check(&self.database, &name)?;
        databases::check_view_name(&name)?;
        Ok(self.database.create_view(&name, sql, or_replace)?)
    }

    fn drop_view(&self, name: &str, if_exists: bool) -> Result<()> {
        match self.view(name) {
            Some(_) => self.commit_schema(vec![SchemaChange::DropView(name.to_owned())]),
            None if if_exists => Ok(()),
            None => Err(stoa_columnstore::Error::NoSuchTable(self.names.kept(name).into_owned()).into()),
        }
    }

    fn recycle_bin(&self) -> Option<&dyn RecycleBin> {
        Some(self)
    }

    fn plans(&self) -> &Plans {
        &self.plans
    }

    fn history(&self) -> &History {
        &self.workers.history
    }

    fn sequences(&self) -> &Sequences {
        &self.sequences
    }

    fn plan_basis(&self) -> Option<PlanBasis> {
        Some(PlanBasis { scope: self.names.scope(), definitions: self.database.plan_versions().0, statistics: 0 })
    }

    fn row_count(&self, table: &str) -> Option<u64> {
        self.database.table(&self.names.kept(table)).map(|table| table.rows())
    }

    fn attempt<'q>(&self, query: &'q PreparedQuery<'_>, values: &ParameterValues, may_wait: bool) -> Option<Answer<'q>> {
        query.attempt(&Committed(self.database.snapshot(), &self.names), values, &self.workers.settings, may_wait)
    }

    fn answers_without_waiting(&self) -> bool {
        true
    }

    fn stream_prepared(
        &self,
        query: &PreparedQuery<'_>,
        values: &ParameterValues,
        cancel: &CancelToken,
        progress: &Progress,
        sink: &mut ResultSink<'_>,
    ) -> Result<Profile> {
        self.workers.stream((query, values), &Committed(self.database.snapshot(), &self.names), cancel, progress, sink)
    }

    fn net(&self) -> Net {
        Net::ONE
    }

    fn distribute(&self, query: Query) -> Query {
        stoa_plan::internal::distribute_locally(query, &StoreStatistics(self))
    }

    fn stream(&self, query: &Query, cancel: &CancelToken, progress: &Progress, sink: &mut ResultSink<'_>) -> Result<Profile> {
        self.stream_prepared(&PreparedQuery::borrowed(query), &[], cancel, progress, sink)
    }

    fn stream_with_files(
        &self,
        query: &Query,
        files: &FileTables,
        cancel: &CancelToken,
        progress: &Progress,
        sink: &mut ResultSink<'_>,
    ) -> Result<Profile> {
        let tables = WithFiles { tables: Committed(self.database.snapshot(), &self.names), files: files.clone() };
        self.workers.stream((&PreparedQuery::borrowed(query), &[]), &tables, cancel, progress, sink)
    }

    fn create_table_rows(&self, def: TableDef) -> Result<Box<dyn Rows>> {
        Ok(self.rows_of(self.database.create_table_writer(self.new_table(def)?)?))
    }

    fn rows(&self, table: &str) -> Result<Box<dyn Rows>> {
        writable(self, table, CancelToken::default)?;
        Ok(self.rows_of(self.database.writer(&self.names.kept(table))?))
    }

    fn begin(&self) -> Result<Box<dyn Transaction>> {
        Ok(Box::new(transaction::EmbeddedTransaction::begin(self)))
    }

    fn execute_over(&self, query: &Query, table: Table, cancel: &CancelToken) -> Result<QueryResult> {
        let table = OneTable(Arc::new(table));
        let context = self.workers.context(cancel);
        Ok(QueryResult::collect(|sink| self.workers.run(query, &table, &context, &Progress::default(), sink))?)
    }

    fn alter_table(&self, table: &str, change: AlterTable) -> Result<()> {
        if let Some(def) = self.with_grants(table) {
            return self.commit_schema(vec![SchemaChange::Alter { table: def.table_version(), def: def.altered(&change)? }]);
        }
        let change = match change {
            AlterTable::RenameTable(to) => AlterTable::RenameTable(self.names.kept(&to).into_owned()),
            change => change,
        };
        Ok(self.database.alter_table(&self.names.kept(table), &change)?)
    }

    fn commit_schema(&self, changes: Vec<SchemaChange>) -> Result<()> {
        let kept = |change| databases::renamed_change(change, &|name| self.names.kept(name).into_owned());
        let changes: Vec<SchemaChange> = changes.iter().map(kept).collect();
        changes
            .iter()
            .filter_map(SchemaChange::redefined)
            .try_for_each(|(_, def)| databases::check(&self.database, &def.name))?;
        changes.iter().try_for_each(|change| databases::check_view_name(change.name()))?;
        self.accounts.commit_schema(changes, None)
    }

    fn table_locks(&self) -> &Arc<TableLocks> {
        &self.table_locks
    }

    fn ddl_locks(&self) -> &DdlLocks {
        &self.ddl_locks
    }

    fn truncate(&self, table: &str, _: &CancelToken) -> Result<()> {
        Ok(self.database.truncate_table(&self.names.kept(table))?)
    }

    fn check_table(&self, table: &str, cancel: &CancelToken) -> Result<TableCheck> {
        crate::existing(self, table)?;
        let check = |first| cancel.check().map(|()| self.database.check_segments(Some(&self.names.kept(table)), first));
        let mut checked = CheckedSegments::collect(check)?;
        checked.add(self.database.check_log(|| true));
        let warnings = checked.repaired.iter().map(|what| format!("repaired: {what}")).collect();
        Ok(TableCheck { warnings, errors: checked.damaged, ..TableCheck::default() })
    }

    fn optimize(&self, table: &str, how: Optimize) -> Result<()> {
        let table = self.names.kept(table);
        match how {
            Optimize::Flush => self.database.flush_table(&table),
            Optimize::Merge => self.database.optimize_table(&table, false),
            Optimize::Full => self.database.optimize_table(&table, true),
        }?;
        Ok(self.database.update_indexes(&table, &|| false)?)
    }

    fn wait_for_indexes(&self, table: &str, cancel: &CancelToken) -> Result<()> {
        let table = self.names.kept(table);
        self.database.flush_table(&table)?;
        self.database.update_indexes(&table, &|| cancel.check().is_err())?;
        Ok(cancel.check()?)
    }

    fn update_view_states(&self, table: &str, cancel: &CancelToken) -> Result<()> {
        self.view_states.update(&self.names.kept(table), cancel);
        Ok(cancel.check()?)
    }

    fn merge_status(&self) -> Result<Vec<MergeStatus>> {
        let all = self.database.merge_status().into_iter();
        let own = |status: MergeStatus| Some(MergeStatus { table: self.names.own(&status.table)?.to_owned(), ..status });
        Ok(all.filter_map(own).collect())
    }

    fn storage(&self, request: &StorageRequest) -> Result<Vec<NodeRows>> {
        let mut listing = StorageListing::new(request.clone());
        for table in self.database.tables() {
            if let Some(name) = self.names.own(table.name()) {
                listing.add(&table, name)?;
            }
        }
        Ok(vec![NodeRows { address: String::new(), rows: listing.finish()? }])
    }

    fn administer(&self, command: &AdminCommand, cancel: &CancelToken) -> Result<Outcome> {
        match command {
            AdminCommand::ResourcePool(command) => self.change_pools(command),
            command => admin::administer(self, command, cancel),
        }
    }

    fn administer_backups(
        &self,
        command: &AdminCommand,
        with_users: bool,
        progress: &Progress,
        cancel: &CancelToken,
    ) -> Result<Outcome> {
        admin::backups(self, command, with_users.then_some(self), progress, cancel)
    }

    #[cfg(feature = "backup")]
    fn archives(&self) -> Option<&dyn crate::archives::Archives> {
        Some(self.archive.as_deref()?)
    }

    fn worker_threads(&self) -> usize {
        self.workers.scheduler.workers().threads()
    }

    fn write_context(&self, cancel: &CancelToken) -> QueryContext {
        self.workers.context(cancel)
    }

    fn admission(&self) -> Option<&Arc<Admission>> {
        Some(&self.workers.admission)
    }

    fn resource_pools(&self) -> Arc<dyn AsRef<ResourcePools>> {
        self.accounts.pools.current()
    }

    fn runs_pipelines(&self) -> bool {
        self.runs_pipelines.load(Ordering::Relaxed)
    }

    fn source_access(&self) -> SourceAccess {
        let reloaded = self.settings.settings.allow_lists();
        reloaded.map_or_else(|| self.source_access.clone(), |lists| SourceAccess::only(lists.files, lists.sources))
    }

    fn settings(&self) -> Option<&dyn SettingsStore> {
        Some(self)
    }

    fn session_defaults(&self) -> SessionDefaults {
        self.session_defaults.clone()
    }

    fn scans_bitmaps(&self) -> bool {
        true
    }

    fn temporary_space(&self) -> Option<Arc<TemporarySpace>> {
        Some(self.workers.space.clone())
    }

    fn insert_rows(&self) -> usize {
        self.database.options().flush_rows
    }
}
