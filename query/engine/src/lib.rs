//! The engine: sessions that run statements over a [`Store`], and the store that is one data directory.
//!
//! A [`Session`] takes text and gives rows. Where the tables are is the store's business: [`Embedded`] has them in this process, and a
//! cluster is another store, which this crate does not know. The feature `backup` adds BACKUP, RESTORE and what is about backups.
//!
//! `ClusterStore` covers what a cluster has besides tables, such as users and nodes.

#![forbid(unsafe_code)]

mod admin;
#[cfg(feature = "backup")]
mod archives;
mod authorization;
#[cfg(feature = "backup")]
mod backup;
#[cfg(feature = "backup")]
mod backups;
mod cluster_store;
mod compat;
mod consumer;
mod context;
mod databases;
mod ddl;
mod ddl_locks;
mod embedded;
mod error;
mod file_access;
mod file_tables;
mod files;
mod given_tables;
mod history;
mod information_schema;
mod ingest_error;
mod lake_catalogs;
mod lake_tables;
mod lock_wait;
mod memory;
mod names;
mod outcome;
mod pipeline_status;
mod pipelines;
mod plan_cache;
mod plan_json;
mod recycle_bin;
#[cfg(feature = "backup")]
mod remote;
mod resource_pools;
mod retry;
mod samples;
mod sequence_ranges;
mod session;
mod sessions;
mod settings;
mod statements;
mod store;
mod stored_values;
mod table_locks;
mod transaction;
mod ttl;
mod visible;
mod write_plan;
mod writes;

/// Items that Stoa's other crates need, and that carry no promise of compatibility.
#[doc(hidden)]
pub mod internal {
    #[cfg(feature = "backup")]
    pub use crate::archives::{Archives, archive_name};
    pub use crate::authorization::account::Account;
    pub use crate::authorization::audit::log_login;
    pub use crate::authorization::changes::check_privilege_names;
    pub use crate::authorization::context::{AuthContext, INTERNAL_USER};
    pub use crate::authorization::login::{Caller, admit};
    pub use crate::authorization::passwords::{matching_hash, native_digest};
    pub use crate::authorization::principal::Principal;
    pub use crate::authorization::requirements::Requirements;
    pub use crate::authorization::statements::{definer_store, run_account_statement};
    #[cfg(feature = "backup")]
    pub use crate::backup::accounts::{account_document, read_accounts, save_accounts, with_accounts};
    #[cfg(feature = "backup")]
    pub use crate::backup::{Restoring, newer_backup_hint, source::BackupDatabase};
    pub use crate::context::upload::{Upload, Uploaded};
    pub use crate::context::variables::global::{announced_version, report_settings};
    #[cfg(feature = "backup")]
    pub use crate::ddl::restore::{is_empty_database, restore_database};
    pub use crate::ddl::schema::staged_definition;
    pub use crate::ddl::temporary::purge_temporary;
    pub use crate::ddl::variables::stores_session_function;
    pub use crate::history::counts::{Ending, StatementMetrics};
    pub use crate::history::pages::{Page, PageCursor, PageRequest, PageSource};
    pub use crate::history::store::{HistoryOptions, HistoryStore};
    pub use crate::history::writer::HistoryWriter;
    pub use crate::lock_wait::lock_timeout;
    pub use crate::names::kinds::check_user_writes;
    pub use crate::names::temporary::is_running;
    pub use crate::plan_cache::PlanTarget;
    pub use crate::session::recorded::run_observed;
    pub use crate::sessions::activity::ListedStatement;
    pub use crate::sessions::ids::{is_session_of, is_statement_of};
    pub use crate::sessions::registry::Registry;
    pub use crate::sessions::report::{Kill, KillOutcome, KillScope, SessionReport, StatementReport};
    pub use crate::sessions::waits::WaitGraph;
    pub use crate::sessions::{Coordinators, Sessions};
    pub use crate::settings::{
        AllowLists, GlobalSettings, NewValue, NodeSettings, SettingReport, SettingSource, SettingValues, SettingsStore,
        parse_bytes,
    };
    pub use crate::store::small_write::{SmallOutcome, SmallPlan, SmallRun, SmallSource};
    pub use crate::store::statistics::StoreStatistics;
    pub use crate::transaction::recopied::recopied_error;
    #[cfg(feature = "backup")]
    pub use stoa_backup::internal::ArchiveStatus;
    pub use stoa_catalog::internal::{AccountExport, Accounts};
}

#[cfg(feature = "backup")]
pub use backup::{Definitions, Origin, summary};
#[cfg(feature = "backup")]
pub use backups::{check_backups, manage_backups};
pub use cluster_store::{ClusterStore, PipelineAccess, SequenceAccess};
pub use context::client::{ClientConnection, ClientFiles};
pub use context::variables::MYSQL_VERSION;
pub use context::variables::preset::{mysql_defaults, mysql_version};
pub use databases::{FIRST as FIRST_DATABASE, renamed, renamed_change};
pub use ddl::definition::definition;
pub use ddl::repair::repair_interrupted_ddl;
pub use ddl_locks::{DdlLocks, roll_back_abandoned_ddl, writable};
pub use embedded::{Embedded, OneTable};
pub use error::{Error, Result};
pub use file_access::FileAccess;
pub use file_tables::FileTables;
pub use files::{FileRows, file_table, with_folders};
pub use given_tables::GivenTable;
pub use history::{
    History, PROCESS_COLUMNS, StatementCounts, error_without_password, has_password, process_table, without_password,
};
pub use information_schema::{ClientProcess, Clients, Granted};
pub use lock_wait::LockWaiter;
pub use memory::available_memory;
pub use names::kinds::check_modifiable;
pub use names::temporary::is_temporary;
pub use outcome::{Outcome, text_table};
pub use pipeline_status::{PartitionStatus, PipelineStatus};
pub use pipelines::{PipelineScheduler, pipeline_statuses};
pub use plan_cache::{PlanBasis, Plans};
pub use recycle_bin::{DEFAULT_DROP_RETENTION, Dropped, Expiry, RecycleBin, drop_database, parse_retention};
#[cfg(feature = "backup")]
pub use remote::enable_remote_files;
pub use resource_pools::show_resource_pools;
pub use retry::{RetryLimit, wait};
pub use sequence_ranges::Sequences;
pub use session::Session;
pub use session::ingest::{IfExists, Ingest};
pub use session::prepared::Prepared;
pub use session::replay_safety::ReplaySafety;
pub use sessions::activity::{Activity, percent};
pub use stoa_error::count;
pub use stoa_files::has_long_times;
pub use stoa_ingest::source::{AllowedSource, SourceAccess};
pub use store::{
    LeafBatch, LeafShare, NodeRows, Rows, SessionDefaults, Store, TableCheck, Transaction, WriteSession, existing, is_sequence,
};
pub use stored_values::{conform, sql_type_name};
pub use table_locks::TableLocks;
pub use ttl::{TtlOptions, TtlTimer, ttl_counters, ttl_warning};
