//! When the copies of a leaf share their syncs through its [`Journal`].

use stoa_columnstore::internal::Journal;
use stoa_rpc::parallel;
use stoa_rpc::replication::FeatureLevel;

use crate::Leaf;

impl Leaf {
    /// Starts a checkpoint of the journal if one is due, given the free bytes of the disk.
    pub(crate) fn maintain_journal(&self, free: Option<u64>) {
        // Releases that would ignore the journal refuse a directory with this level.
        let on = self.identity.durable_level() >= Some(FeatureLevel::V2) && free.is_none_or(|free| free >= Journal::SPACE);
        if self.databases.journal.is_due(on) {
            let journal = self.databases.journal.clone();
            parallel::detach(move || report(journal.checkpoint(on)));
        }
    }

    /// Makes the directory of every copy complete without the journal. Call it before the process ends.
    #[doc(hidden)]
    pub fn close_journal(&self) {
        report(self.databases.journal.close());
    }
}

fn report(checkpoint: stoa_columnstore::Result<()>) {
    if let Err(error) = checkpoint {
        tracing::warn!(%error, "a checkpoint of the journal failed");
    }
}
