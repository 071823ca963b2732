//! The answers of a store that is not a cluster: its only user may do everything, and it has no other node to ask or wait for.

use std::path::PathBuf;
use std::sync::Arc;

use stoa_admin::TableLock;
use stoa_columnstore::PipelineDef;
use stoa_exec::CancelToken;
use stoa_plan::{Query, ScanSource};
use stoa_sql::{SessionNames, Statement};

use super::{ClusterStore, PipelineAccess, SequenceAccess};
use crate::{Error, FileAccess, Outcome, Result};

/// See the module.
pub(crate) struct SingleNode;

impl ClusterStore for SingleNode {
    fn check(&self, _: &Statement) -> Result<()> {
        Ok(())
    }

    fn check_read(&self, _: &str) -> Result<()> {
        Ok(())
    }

    fn check_insert(&self, _: &str) -> Result<()> {
        Ok(())
    }

    fn check_ttl(&self, _: &str) -> Result<()> {
        Ok(())
    }

    fn check_pipeline(&self, _: &PipelineDef, _: PipelineAccess) -> Result<()> {
        Ok(())
    }

    fn check_lock(&self, _: &str) -> Result<()> {
        Ok(())
    }

    fn check_table_lock(&self, _: &TableLock) -> Result<()> {
        Ok(())
    }

    fn check_login(&self) -> Result<()> {
        Ok(())
    }

    fn check_sequence(&self, _: &str, _: SequenceAccess) -> Result<()> {
        Ok(())
    }

    fn may_use_internal_names(&self) -> bool {
        true
    }

    fn stores_native_types(&self) -> bool {
        true
    }

    fn supports_indexes(&self) -> bool {
        true
    }

    fn file_folders(&self) -> Result<Arc<[PathBuf]>> {
        Ok(Arc::default())
    }

    fn file_access(&self, of_session: &FileAccess) -> Result<FileAccess> {
        Ok(of_session.clone())
    }

    fn local_scan_source(&self) -> ScanSource {
        ScanSource::Latest
    }

    fn leaves_have_files(&self, _: &[u8]) -> bool {
        false
    }

    fn session(&self) -> SessionNames {
        SessionNames::default()
    }

    fn lists(&self, _: &str) -> bool {
        true
    }

    fn leave_out(&self, _: bool) -> Result<String> {
        Err(Error::Invalid("partial results require a cluster, not a data directory".into()))
    }

    fn forward(&self, _: &str, _: &CancelToken) -> Result<Option<(Outcome, Option<u64>)>> {
        Ok(None)
    }

    fn has_accounts(&self) -> bool {
        false
    }

    fn has_leaves(&self) -> bool {
        false
    }

    fn is_leader(&self) -> bool {
        true
    }

    fn has_other_coordinators(&self) -> bool {
        false
    }

    fn version(&self) -> u64 {
        0
    }

    fn catch_up(&self, _: u64) -> bool {
        false
    }

    fn partitions_read(&self, _: &Query) -> Option<String> {
        None
    }

    fn send_definitions(&self) {}
}
