//! What sessions use of a cluster beside its tables: its nodes, its users, its catalog.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use stoa_admin::internal::BarrierRequest;
use stoa_admin::{LockStep, TableLock};
use stoa_catalog::internal::AccountChange;
use stoa_catalog::{FeatureLevel, Privilege, Scope};
use stoa_columnstore::Definer;
use stoa_engine::internal::{Account, AuthContext, Coordinators, definer_store};
use stoa_engine::{ClusterStore, Error, Outcome, Result, RetryLimit, Store, count};
use stoa_exec::CancelToken;
use stoa_plan::Query;
use stoa_rpc::peer::ForLeader;
use stoa_sql::{PipelineStatement, SessionNames, Statement};

use super::{Cluster, in_parallel, routing};

/// How long a statement waits for restarting leaves before the coordinator reads its files.
const FILES_WAIT: Duration = Duration::from_secs(3);

impl Cluster {
    /// A text for the leader, preceded by the limits of its statement.
    fn with_limits(&self, sql: &str, cancel: &CancelToken) -> String {
        let (catalog, text) = (self.shared.admin.catalog(), stoa_sql::Source::of(sql).text());
        let mut limited = sql[..sql.len() - text.len()].to_owned();
        if let Some(left) = cancel.time_left().filter(|_| catalog.feature_level >= FeatureLevel::V1) {
            limited += &format!("SET statement_timeout = {}; ", left.as_millis().clamp(1, u32::MAX.into()));
        }
        let pool = cancel.pool().map_or(stoa_admin::DEFAULT_POOL, |pool| pool.name());
        if cancel.has_limits() && pool != catalog.resource_pools.of_user(&self.user) {
            limited += &format!("SET resource_pool = '{pool}'; ");
        }
        limited + text
    }
}

impl ClusterStore for Cluster {
    fn auth_context(&self) -> Option<AuthContext<'_>> {
        Some(self.auth())
    }

    fn change_accounts(&self, changes: Vec<AccountChange>) -> Result<()> {
        crate::accounts::change(&self.shared.admin, changes)
    }

    fn check_account_details(&self) -> Result<()> {
        crate::accounts::check_details(&self.shared.admin)
    }

    fn session(&self) -> SessionNames {
        SessionNames { user: Some(self.user.clone()), database: Some(self.database.clone()), ..SessionNames::default() }
    }

    fn stores_native_types(&self) -> bool {
        self.shared.admin.catalog().feature_level >= FeatureLevel::V1
    }

    fn writes_on_leaves(&self) -> bool {
        self.shared.admin.catalog().feature_level >= stoa_catalog::FeatureLevel::V1
    }

    fn loads_in_mysql_dialect(&self) -> bool {
        self.shared.admin.catalog().feature_level >= FeatureLevel::V2
    }

    fn leaves_run_whole_plans(&self) -> bool {
        self.shared.admin.catalog().feature_level >= FeatureLevel::V2
    }

    fn lacks_collation_weights(&self) -> bool {
        self.shared.admin.catalog().feature_level < FeatureLevel::V2
    }

    fn lacks_global_keys(&self) -> bool {
        self.shared.admin.catalog().feature_level < FeatureLevel::V2
    }

    fn supports_indexes(&self) -> bool {
        self.shared.admin.catalog().feature_level >= stoa_catalog::FeatureLevel::V1
    }

    fn check_session_functions(&self) -> Result<()> {
        crate::admin::require_session_functions(&self.shared.admin.catalog())
    }

    fn check(&self, statement: &Statement) -> Result<()> {
        self.auth().requirements().check_statement(statement)?;
        if matches!(statement, Statement::Pipeline(pipeline) if matches!(**pipeline, PipelineStatement::Create { .. })) {
            self.shared
                .admin
                .catalog()
                .require(FeatureLevel::V1, "CREATE PIPELINE")
                .map_err(|error| Error::Invalid(error.to_string()))?;
        }
        Ok(())
    }

    fn check_read(&self, name: &str) -> Result<()> {
        self.auth().check_table(Privilege::Select, name)
    }

    fn check_ttl(&self, table: &str) -> Result<()> {
        self.auth().check_table(Privilege::Delete, table)?;
        self.shared.admin.catalog().require(FeatureLevel::V1, "TTL").map_err(|error| Error::Invalid(error.to_string()))
    }

    fn as_definer(&self, definer: &Definer) -> Result<Arc<dyn Store>> {
        definer_store(self, definer)
    }

    fn confirm_definition(&self, table: &str, cancel: &CancelToken) -> Result<()> {
        let send = || self.table(table).map_or(Ok(()), |def| self.send_definition(&def));
        self.shared.retry_limit.retry(cancel, || self.on_all_masters(send))
    }

    fn request_barrier(&self, request: &BarrierRequest, silent: &mut Vec<String>) -> Option<Duration> {
        crate::admin::table_locks::request_barrier(&self.shared.admin, request, silent)
    }

    fn request_table_locks(&self, id: u64, step: LockStep, locks: &[TableLock]) -> Vec<(String, Option<bool>)> {
        self.shared.admin.request_table_locks(id, step, locks)
    }

    fn file_folders(&self) -> Result<Arc<[PathBuf]>> {
        self.auth().check(Privilege::File, &Scope::Everywhere)?;
        Ok(self.allow_lists().files)
    }

    fn node_file_access(&self, _: &stoa_engine::FileAccess) -> Result<stoa_engine::FileAccess> {
        Ok(stoa_engine::FileAccess::Below(self.allow_lists().files))
    }

    fn leaves_have_files(&self, share: &[u8]) -> bool {
        let ask = || -> Result<bool> {
            let leaves: Vec<String> = self.readable()?.placement()?.into_keys().collect();
            Ok(in_parallel(&leaves, |address| self.shared.leaves.leaf(address)?.has_files(share))?.into_iter().all(|has| has))
        };
        let asked = RetryLimit(self.shared.retry_limit.0.min(FILES_WAIT)).retry(&CancelToken::default(), ask);
        asked
            .inspect_err(|error| tracing::info!(%error, "leaves are unavailable: reading files on the coordinator"))
            .unwrap_or(false)
    }

    fn splits_files(&self) -> bool {
        self.shared.admin.catalog().feature_level >= FeatureLevel::V1
    }

    fn reads_snapshots(&self) -> bool {
        self.shared.admin.catalog().feature_level >= FeatureLevel::V2
    }

    fn leave_out(&self, offline: bool) -> Result<String> {
        self.skip_offline(offline)
    }

    fn lists(&self, name: &str) -> bool {
        let auth = self.auth();
        auth.sees(&auth.table(name))
    }

    fn has_typed_ddl(&self) -> bool {
        self.shared.admin.catalog().feature_level >= FeatureLevel::V2
    }

    fn forward(&self, sql: &str, cancel: &CancelToken) -> Result<Option<(Outcome, Option<u64>)>> {
        self.forward_with_warnings(sql, cancel, &mut vec![])
    }

    fn forward_with_warnings(
        &self,
        sql: &str,
        cancel: &CancelToken,
        warnings: &mut Vec<String>,
    ) -> Result<Option<(Outcome, Option<u64>)>> {
        if self.must_lead()? {
            return Ok(None);
        }
        let statement =
            ForLeader { user: self.user.clone(), database: self.database.clone(), sql: self.with_limits(sql, cancel) };
        // Only the leader knows whether it has committed, so it enforces the timeout.
        cancel.check()?;
        cancel.stop_timer();
        let forwarded = self.shared.admin.forward(&statement, cancel, warnings)?;
        cancel.start_timer()?;
        Ok(forwarded)
    }

    fn is_forwarded(&self) -> bool {
        self.principal.is_forwarded()
    }

    fn leader_pipelines(&self, with_files: bool) -> Vec<stoa_engine::PipelineStatus> {
        self.shared.admin.leader_pipelines(with_files)
    }

    fn has_other_coordinators(&self) -> bool {
        let admin = &self.shared.admin;
        admin.catalog().coordinators.keys().any(|id| id.0 != admin.node())
    }

    fn is_leader(&self) -> bool {
        self.shared.admin.leads() && self.shared.admin.confirm().is_ok()
    }

    fn coordinators(&self) -> Option<&dyn Coordinators> {
        Some(self)
    }

    fn node(&self) -> u64 {
        self.shared.admin.node()
    }

    fn version(&self) -> u64 {
        self.shared.admin.catalog().version
    }

    fn catch_up(&self, known: u64) -> bool {
        self.shared.admin.catch_up(known)
    }

    fn partitions_read(&self, query: &Query) -> Option<String> {
        let all = self.view().ok()?.masters.len();
        routing::partitions_read(query, all).map(|read| format!("reads {} of {}", read.len(), count(all, "partition")))
    }

    fn prefetch_statistics(&self) {
        if let Ok(database) = self.view() {
            self.shared.prefetch_statistics(&database, &database.tables.keys().cloned().collect::<Vec<_>>());
        }
    }

    fn send_definitions(&self) {
        let Ok(database) = self.view() else { return };
        for def in database.tables.values().filter(|def| !def.is_dropped()) {
            if let Err(error) = self.send_definition(def) {
                tracing::debug!(table = def.name, %error, "could not send a table definition to a leaf");
            }
        }
    }
}
