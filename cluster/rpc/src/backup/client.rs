//! Backups of leaves elsewhere, as the [`LeafBackup`] that they are.

use std::sync::Arc;
use std::time::Duration;

use stoa_schema::leaf_capnp::{backup, leaf};

use super::messages::{read_begun, read_committed, read_copied, read_frozen, write_full, write_place, write_setup};
use super::{BackupPlace, BackupSetup, Copied, FrozenPartition, LeafBackup};
use crate::connection::Remote;
use crate::liveness::Liveness;
use crate::messages::read_done;
use crate::{Io, Result};

/// What a leaf does that backs up or restores.
const COPIES: &str = "it is copying a partition";
/// How long the copy of one partition may take.
const COPY: Duration = Duration::from_secs(24 * 3600);

/// A backup, and the leaf that it is of.
struct RemoteBackup {
    remote: Remote<(backup::Client, Liveness)>,
    silence: Duration,
}

/// Begins a backup; call it on the I/O thread.
pub(crate) async fn begin(
    io: Io,
    leaf: leaf::Client,
    liveness: Liveness,
    silence: Duration,
    setup: BackupSetup,
) -> Result<Arc<dyn LeafBackup>> {
    let mut request = leaf.backup_request();
    write_setup(&setup, request.get().init_setup())?;
    let response = request.send().promise.await?;
    let backup = read_begun(response.get()?.get_result()?)?;
    Ok(Arc::new(RemoteBackup { remote: Remote::new(io, (backup, liveness)), silence }))
}

/// Restores a partition; call it on the I/O thread.
pub(crate) async fn restore(
    leaf: leaf::Client,
    liveness: Liveness,
    (database, ordinal): (String, u32),
    from: BackupPlace,
) -> Result<()> {
    let mut request = leaf.restore_request();
    request.get().set_database(&database);
    request.get().set_ordinal(ordinal);
    write_place(&from, request.get().init_from());
    liveness.while_answering(COPIES, async { read_done(request.send().promise.await?.get()?.get_result()?) }).await
}

impl LeafBackup for RemoteBackup {
    fn freeze(&self) -> Result<Vec<FrozenPartition>> {
        self.remote.call(self.silence, |(backup, _)| async move {
            let response = backup.freeze_request().send().promise.await?;
            read_frozen(response.get()?.get_result()?)
        })
    }

    fn committed(&self, ordinal: u32, transactions: &[u64]) -> Result<Vec<u64>> {
        let transactions = transactions.to_vec();
        self.remote.call(self.silence, move |(backup, _)| async move {
            let mut request = backup.committed_request();
            request.get().set_ordinal(ordinal);
            request.get().set_transactions(&transactions[..])?;
            let response = request.send().promise.await?;
            read_committed(response.get()?.get_result()?)
        })
    }

    fn copy(&self, ordinal: u32, to: &BackupPlace, full: bool, committed: &[u64]) -> Result<Copied> {
        let (to, committed) = (to.clone(), committed.to_vec());
        self.remote.call(COPY, move |(backup, liveness)| async move {
            let mut request = backup.copy_request();
            request.get().set_ordinal(ordinal);
            write_full(full, request.get());
            request.get().set_committed(&committed[..])?;
            write_place(&to, request.get().init_to());
            let copied = async { read_copied(request.send().promise.await?.get()?.get_result()?) };
            liveness.while_answering(COPIES, copied).await
        })
    }

    /// The leaf ends it when this is dropped.
    fn cancel(&self) {}
}
