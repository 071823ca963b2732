//! A [`LeafBackup`] as an RPC object.

use std::sync::Arc;

use capnp::capability::Rc;
use stoa_schema::leaf_capnp::backup;

use super::LeafBackup;
use super::messages::{read_full, read_place, write_committed, write_copied, write_frozen};
use crate::io::blocking;

pub(crate) struct BackupServer {
    backup: Arc<dyn LeafBackup>,
}

impl BackupServer {
    pub fn new(backup: Arc<dyn LeafBackup>) -> BackupServer {
        BackupServer { backup }
    }
}

/// Without its capability the backup has no caller.
impl Drop for BackupServer {
    fn drop(&mut self) {
        self.backup.cancel();
    }
}

impl backup::Server for BackupServer {
    async fn freeze(self: Rc<Self>, _: backup::FreezeParams, mut results: backup::FreezeResults) -> capnp::Result<()> {
        let backup = self.backup.clone();
        write_frozen(blocking(move || backup.freeze()).await, results.get().init_result());
        Ok(())
    }

    async fn committed(
        self: Rc<Self>,
        params: backup::CommittedParams,
        mut results: backup::CommittedResults,
    ) -> capnp::Result<()> {
        let (backup, ordinal) = (self.backup.clone(), params.get()?.get_ordinal());
        let transactions: Vec<u64> = params.get()?.get_transactions()?.iter().collect();
        write_committed(blocking(move || backup.committed(ordinal, &transactions)).await, results.get().init_result())
    }

    async fn copy(self: Rc<Self>, params: backup::CopyParams, mut results: backup::CopyResults) -> capnp::Result<()> {
        let params = params.get()?;
        let (ordinal, to, full) = (params.get_ordinal(), read_place(params.get_to()?)?, read_full(params));
        let committed: Vec<u64> = params.get_committed()?.iter().collect();
        let backup = self.backup.clone();
        write_copied(blocking(move || backup.copy(ordinal, &to, full, &committed)).await, results.get().init_result());
        Ok(())
    }
}
