//! What a store has besides that is a cluster: nodes to manage, users, and a catalog that other coordinators change too.

pub(crate) mod single_node;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Instant;

use stoa_admin::internal::BarrierRequest;
use stoa_admin::{LockStep, TableLock};
use stoa_catalog::internal::AccountChange;
use stoa_catalog::{Privilege, Scope};
use stoa_columnstore::{Definer, PipelineDef};
use stoa_error::Cause;
use stoa_exec::CancelToken;
use stoa_plan::names::has_reserved_character;
use stoa_plan::{Query, ScanSource};
use stoa_sql::{OnDuplicate, SessionNames, Statement};

use crate::authorization::ROOT;
use crate::authorization::account::Account;
use crate::authorization::context::AuthContext;
use crate::authorization::statements::no_accounts;
use crate::sessions::Coordinators;
use crate::{Error, FileAccess, Outcome, Result, Store};

/// What a statement does with a sequence.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SequenceAccess {
    /// `nextval`, or a new column default that calls it.
    Advance,
    /// `setval`.
    Set,
}

/// What a statement does with an existing pipeline.
#[derive(Clone, Copy, Debug)]
pub enum PipelineAccess {
    /// Starts, stops, tests or alters it.
    Control,
    /// Drops or replaces it.
    Drop,
    /// Reads its source and writes to its target.
    Load(OnDuplicate),
}

fn no_pipelines() -> Error {
    Error::Known(Cause::NotSupported, "this store does not support pipelines".into())
}

/// A cluster, as a session sees it beside its tables.
///
/// For a store that does not use Stoa's accounts, a privilege check passes an equivalent statement to [`ClusterStore::check`], or refuses.
pub trait ClusterStore {
    /// The session's user and privileges, by the accounts of this moment. All privilege checks go through it.
    #[doc(hidden)]
    fn auth_context(&self) -> Option<AuthContext<'_>> {
        None
    }

    /// Makes changes of accounts, all or none, in the process that owns the catalog.
    ///
    /// # Errors
    /// If one is refused, or a node is too old for it.
    #[doc(hidden)]
    fn change_accounts(&self, _changes: Vec<AccountChange>) -> Result<()> {
        Err(no_accounts())
    }

    /// Checks that all nodes know roles and the other details of accounts.
    ///
    /// # Errors
    /// If a node is too old.
    #[doc(hidden)]
    fn check_account_details(&self) -> Result<()> {
        Ok(())
    }

    /// Checks that the session's user may run a statement, as far as that does not depend on the tables that it reads.
    ///
    /// # Errors
    /// If a privilege is missing, with the GRANT that gives it.
    fn check(&self, statement: &Statement) -> Result<()>;

    /// Whether all nodes can store nested types and intervals natively.
    fn stores_native_types(&self) -> bool {
        false
    }

    /// Whether all leaves can run write operators.
    fn writes_on_leaves(&self) -> bool {
        false
    }

    /// Whether all leaves convert loaded values by the casts of MySQL's dialect.
    #[doc(hidden)]
    fn loads_in_mysql_dialect(&self) -> bool {
        false
    }

    /// Whether the write operators of all leaves run rules in stages, and name the column and row of a failed cast.
    #[doc(hidden)]
    fn leaves_run_whole_plans(&self) -> bool {
        false
    }

    /// Whether a node may lack the collations of version 2, and keys that compare JSON by value.
    #[doc(hidden)]
    fn lacks_collation_weights(&self) -> bool {
        false
    }

    /// Whether a node may not support unique keys that lack the shard key.
    #[doc(hidden)]
    fn lacks_global_keys(&self) -> bool {
        false
    }

    /// Whether all nodes can store secondary indexes.
    fn supports_indexes(&self) -> bool {
        false
    }

    /// Checks that DDL may keep its calls of session functions. Older coordinators would replace them with the values of one session.
    ///
    /// # Errors
    /// If a node is too old.
    #[doc(hidden)]
    fn check_session_functions(&self) -> Result<()> {
        Ok(())
    }

    /// Checks that the session's user may read a table or view.
    ///
    /// # Errors
    /// If the privilege is missing, with the GRANT that gives it.
    fn check_read(&self, name: &str) -> Result<()>;

    /// Checks that the session's user may insert into a table.
    ///
    /// # Errors
    /// If the privilege is missing, with the GRANT that gives it.
    fn check_insert(&self, table: &str) -> Result<()> {
        if let Some(auth) = self.auth_context() {
            return auth.check_table(Privilege::Insert, table);
        }
        self.check(&stoa_sql::internal_statement("INSERT INTO $table VALUES (NULL)", table, &[])?)
    }

    /// Checks that a table may get a TTL.
    ///
    /// # Errors
    /// If the session's user may not delete its rows, or a node is too old.
    fn check_ttl(&self, table: &str) -> Result<()> {
        self.check(&stoa_sql::internal_statement("DELETE FROM $table", table, &[])?)
    }

    /// Checks that the session's user may use a pipeline of the database.
    ///
    /// # Errors
    /// If a privilege is missing, with the GRANT that gives it.
    fn check_pipeline(&self, pipeline: &PipelineDef, access: PipelineAccess) -> Result<()> {
        self.auth_context().ok_or_else(no_pipelines)?.check_pipeline(pipeline, access)
    }

    /// The account of the session's user; `None` while there are no users.
    fn definer(&self) -> Option<Definer> {
        self.auth_context()?.definer()
    }

    /// The same database with the privileges of a pipeline's definer.
    ///
    /// # Errors
    /// If that account was dropped, even if another user has its name now.
    fn as_definer(&self, _definer: &Definer) -> Result<Arc<dyn Store>> {
        Err(no_pipelines())
    }

    /// Waits until all online masters have the current definition of a table, and so refuse writes that began under an earlier one.
    ///
    /// # Errors
    /// If a master does not answer in time, or the statement is cancelled.
    fn confirm_definition(&self, _table: &str, _cancel: &CancelToken) -> Result<()> {
        Ok(())
    }

    /// Checks that the session's user may lock rows of a table.
    ///
    /// # Errors
    /// If the user may neither update nor delete them.
    fn check_lock(&self, table: &str) -> Result<()> {
        if let Some(auth) = self.auth_context() {
            return auth.requirements().check_row_locks(table);
        }
        self.check(&stoa_sql::internal_statement("DELETE FROM $table", table, &[])?)
    }

    /// Checks that the session's user may take a table lock.
    ///
    /// # Errors
    /// If the user may neither change the table's rows nor administer the cluster.
    fn check_table_lock(&self, lock: &TableLock) -> Result<()> {
        if let Some(auth) = self.auth_context() {
            return auth.requirements().check_table_lock(&lock.scope);
        }
        self.check_lock(&stoa_plan::names::qualified(&lock.scope.database, &lock.scope.table))
    }

    /// Calls [`crate::TableLocks::serve`] on all other coordinators. Returns each address with the reply, if there was one.
    fn request_table_locks(&self, _id: u64, _step: LockStep, _locks: &[TableLock]) -> Vec<(String, Option<bool>)> {
        vec![]
    }

    /// Sends the request of a DDL barrier to the other coordinators, and returns the largest reply. Those that do not answer are added to
    /// `silent`, and are not asked again.
    #[doc(hidden)]
    fn request_barrier(&self, _request: &BarrierRequest, _silent: &mut Vec<String>) -> Option<std::time::Duration> {
        None
    }

    /// Checks that the account that opened the session still exists.
    ///
    /// # Errors
    /// If it was dropped, even if another user has its name now.
    fn check_login(&self) -> Result<()> {
        if let Some(auth) = self.auth_context() {
            return auth.check_login();
        }
        self.check(&stoa_sql::internal_statement("SELECT 1", "", &[])?)
    }

    /// Checks that the session's user may change a sequence.
    ///
    /// # Errors
    /// If the privilege is missing, with the GRANT that gives it.
    fn check_sequence(&self, name: &str, access: SequenceAccess) -> Result<()> {
        if let Some(auth) = self.auth_context() {
            return auth.requirements().check_sequence(name, access);
        }
        self.check(&stoa_sql::internal_statement("UPDATE $table SET last_value = 0", name, &[])?)
    }

    /// Checks that a client's DDL does not spell the internal name of a temporary table. The leader relies on this check: it takes every
    /// such name in a forwarded statement for a table of the client's own session.
    ///
    /// # Errors
    /// If it does, and the user is not an administrator.
    fn check_internal_names(&self, sql: &str) -> Result<()> {
        if !has_reserved_character(sql)
            || self.may_use_internal_names()
            || !stoa_sql::identifiers(sql)?.iter().any(|name| has_reserved_character(name))
        {
            return Ok(());
        }
        Err(Error::Denied("identifiers that contain U+0001 are reserved for temporary tables".into()))
    }

    /// Whether the session is exempt from [`ClusterStore::check_internal_names`].
    #[doc(hidden)]
    fn may_use_internal_names(&self) -> bool {
        self.is_forwarded() || self.auth_context().is_some_and(|auth| auth.may(Privilege::Cluster, &Scope::Everywhere))
    }

    /// Records the internal names of the session's temporary tables, qualified if in another database. The session has every privilege on them.
    fn set_temporary_tables(&self, tables: Vec<String>) {
        if let Some(auth) = self.auth_context() {
            auth.principal.set_temporary_tables(auth.database, tables);
        }
    }

    /// The folders whose files the session's user may use.
    ///
    /// # Errors
    /// If the privilege is missing, with the GRANT that gives it.
    fn file_folders(&self) -> Result<Arc<[PathBuf]>>;

    /// The files that the session may use, given what its server allows it.
    ///
    /// # Errors
    /// As [`ClusterStore::file_folders`].
    #[doc(hidden)]
    fn file_access(&self, _of_session: &FileAccess) -> Result<FileAccess> {
        self.file_folders().map(FileAccess::Below)
    }

    /// The same without the FILE privilege, for tables on which privileges are granted.
    ///
    /// # Errors
    /// As [`ClusterStore::file_access`], for a store that cannot tell the two apart.
    #[doc(hidden)]
    fn node_file_access(&self, of_session: &FileAccess) -> Result<FileAccess> {
        self.file_access(of_session)
    }

    /// The source of a scan whose rows only the session's process has.
    #[doc(hidden)]
    fn local_scan_source(&self) -> ScanSource {
        ScanSource::Coordinator
    }

    /// Whether all leaves that a query runs on have the files of a share, which `stoa_files::write_share` wrote.
    fn leaves_have_files(&self, share: &[u8]) -> bool;

    /// Whether the leaves can read S3 objects, byte ranges of delimited text, and the files of COPY.
    fn splits_files(&self) -> bool {
        false
    }

    /// Whether the leaves can read Iceberg and Delta Lake tables.
    #[doc(hidden)]
    fn reads_snapshots(&self) -> bool {
        false
    }

    /// The names of the session's user and database.
    fn session(&self) -> SessionNames;

    /// Whether it has user accounts besides `root`.
    #[doc(hidden)]
    fn has_accounts(&self) -> bool {
        true
    }

    /// Whether other processes store the rows. They learn of schema changes after the commit, and requests to them can block.
    #[doc(hidden)]
    fn has_leaves(&self) -> bool {
        true
    }

    /// The name of the session's user.
    #[doc(hidden)]
    fn user_name(&self) -> String {
        self.session().user.unwrap_or_else(|| ROOT.to_owned())
    }

    /// Whether this is the name of the session's user or of one of its active roles.
    #[doc(hidden)]
    fn acts_as(&self, grantee: &str) -> bool {
        self.auth_context()
            .map_or_else(|| self.user_name().to_lowercase() == grantee.to_lowercase(), |auth| auth.acts_as(grantee))
    }

    /// Whether a user or role has this name.
    #[doc(hidden)]
    fn has_grantee(&self, name: &str) -> bool {
        self.auth_context().is_some_and(|auth| auth.has_grantee(name)) || self.acts_as(name)
    }

    /// Whether lists for the session's user name a table or view.
    fn lists(&self, name: &str) -> bool;

    /// Has queries of the session leave out the partitions that are off line at this time, or none; what that means, for people.
    ///
    /// # Errors
    /// If nothing would be left.
    fn leave_out(&self, offline: bool) -> Result<String>;

    /// Whether DDL runs on [`Store::begin_ddl`]. Otherwise its text goes to [`ClusterStore::forward`].
    #[doc(hidden)]
    fn has_typed_ddl(&self) -> bool {
        false
    }

    /// Has the leader run a statement that changes the catalog: what it gave, and how many rows it changed if it is one that does. `None`:
    /// this coordinator leads, and runs it itself.
    ///
    /// # Errors
    /// Those of the statement, or that there is no leader.
    fn forward(&self, sql: &str, cancel: &CancelToken) -> Result<Option<(Outcome, Option<u64>)>>;

    /// As [`ClusterStore::forward`], and collects the warnings that the statement raised on the leader.
    ///
    /// # Errors
    /// As [`ClusterStore::forward`].
    fn forward_with_warnings(
        &self,
        sql: &str,
        cancel: &CancelToken,
        _warnings: &mut Vec<String>,
    ) -> Result<Option<(Outcome, Option<u64>)>> {
        self.forward(sql, cancel)
    }

    /// When the statistics of a table last changed enough to outdate cached plans. Sessions compare row counts instead.
    fn statistics_changed(&self, _table: &str) -> Option<Instant> {
        None
    }

    /// Fetches the statistics of all tables of the database together, before they are listed.
    fn prefetch_statistics(&self) {}

    /// Whether the session runs a statement that another coordinator has forwarded.
    fn is_forwarded(&self) -> bool {
        false
    }

    /// The [`crate::pipeline_statuses`] of the leader, unless this coordinator leads or gets no answer.
    fn leader_pipelines(&self, _with_files: bool) -> Vec<crate::PipelineStatus> {
        vec![]
    }

    /// Whether this coordinator is the leader, and so runs DDL itself. By default, DDL goes through [`ClusterStore::forward`].
    fn is_leader(&self) -> bool {
        false
    }

    /// Whether the cluster may have a coordinator besides this one.
    #[doc(hidden)]
    fn has_other_coordinators(&self) -> bool {
        true
    }

    /// Access to the sessions of other coordinators.
    #[doc(hidden)]
    fn coordinators(&self) -> Option<&dyn Coordinators> {
        None
    }

    /// The id of this coordinator; 0 if it has none.
    #[doc(hidden)]
    fn node(&self) -> u64 {
        0
    }

    /// The version of the catalog on this coordinator.
    fn version(&self) -> u64;

    /// Waits for the changes of the catalog that the leader has; whether the catalog is newer than `known` then.
    fn catch_up(&self, known: u64) -> bool;

    /// What EXPLAIN shows of the partitions that a query reads, if they are not all.
    fn partitions_read(&self, query: &Query) -> Option<String>;

    /// Sends leaves the definitions of all tables, as far as they answer: a leaf may have been away when one was altered.
    fn send_definitions(&self);
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Has only the required methods, and refuses every statement by naming it.
    struct Minimal;

    impl ClusterStore for Minimal {
        fn check(&self, statement: &Statement) -> Result<()> {
            Err(Error::Denied(match statement {
                Statement::Insert(insert) => format!("INSERT {}", insert.table),
                Statement::Update(update) => format!("UPDATE {}", update.table),
                Statement::Delete(delete) => format!("DELETE {}", delete.table),
                _ => "other".into(),
            }))
        }
        fn check_read(&self, _: &str) -> Result<()> {
            unreachable!()
        }
        fn file_folders(&self) -> Result<Arc<[PathBuf]>> {
            unreachable!()
        }
        fn leaves_have_files(&self, _: &[u8]) -> bool {
            unreachable!()
        }
        fn session(&self) -> SessionNames {
            unreachable!()
        }
        fn lists(&self, _: &str) -> bool {
            unreachable!()
        }
        fn leave_out(&self, _: bool) -> Result<String> {
            unreachable!()
        }
        fn forward(&self, _: &str, _: &CancelToken) -> Result<Option<(Outcome, Option<u64>)>> {
            unreachable!()
        }
        fn version(&self) -> u64 {
            unreachable!()
        }
        fn catch_up(&self, _: u64) -> bool {
            unreachable!()
        }
        fn partitions_read(&self, _: &Query) -> Option<String> {
            unreachable!()
        }
        fn send_definitions(&self) {
            unreachable!()
        }
    }

    #[test]
    fn default_checks_grant_nothing() {
        let refusal = |result: Result<()>| result.unwrap_err().to_string();
        assert_eq!(refusal(Minimal.check_insert("a b")), "INSERT a b");
        assert_eq!(refusal(Minimal.check_sequence("s", SequenceAccess::Advance)), "UPDATE s");
        assert_eq!(refusal(Minimal.check_ttl("t")), "DELETE t");
        assert_eq!(refusal(Minimal.check_login()), "other");
        assert!(refusal(Minimal.check_internal_names("DROP TABLE \"t\u{1}1\"")).contains("reserved"));
        Minimal.check_internal_names("CREATE TABLE t (a TEXT DEFAULT '\u{1}')").unwrap();
        assert!(!Minimal.is_leader());
    }
}
