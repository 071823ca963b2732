//! A replica on a full disk skips to the state of its master, because the deletion that frees its space follows records that do not fit.
//! So does one whose damaged file has left the master: the updates in the log take their other columns from it.
//!
//! The old copy stays until the new one is complete, if both fit. Otherwise it is deleted first, provided that the master has verified its
//! own files and that the old copy cannot hold acknowledged writes which the master lacks.

use std::fs;
use std::time::{Duration, Instant};

use stoa_columnstore::FileFingerprint;
use stoa_columnstore::internal::Resync;
use stoa_rpc::Result;
use stoa_rpc::internal::{ResyncOffer, ResyncReply};

use super::{Partition, beside, folder, unfinished};
use crate::replication::sent;

/// How long background tasks may keep the files of a deleted copy open.
const RELEASE: Duration = Duration::from_secs(2);

impl Partition {
    /// Begins a full copy if the log cannot be replayed and the master's state fits.
    pub fn resync(&self, offer: &ResyncOffer) -> Result<ResyncReply> {
        let old = self.log_for(offer.feeder)?;
        let (generation, lineage) = {
            let state = self.state.lock();
            (state.generation, state.lineage)
        };
        let end = sent(old.position());
        // A new copy has no claim to the reserve, and an orphan frees no space.
        if generation == 0 && end.lsn == 0 || lineage.must_keep(end, end) {
            return Ok(ResyncReply::Declined);
        }
        let files = offer
            .files
            .iter()
            .map(|&(ref name, length, footer_checksum)| (name.as_str(), FileFingerprint { length, footer_checksum }));
        let plan = Resync::plan(&old, files, offer.manifest_bytes, beside(&old));
        let Some(plan) = plan.filter(Resync::fits_alone) else { return Ok(ResyncReply::Declined) };
        let deletes_first = !plan.fits();
        if deletes_first && !offer.is_verified {
            return Ok(ResyncReply::Verify);
        }
        drop(old);
        self.begin_resync(offer.feeder, &plan, deletes_first)?;
        tracing::info!(deletes_first, "{} cannot replay the log: copying the state of its master", self.name());
        if deletes_first {
            let _ = fs::remove_dir_all(folder(&self.home, self.ordinal, generation));
            let _ = fs::remove_dir_all(unfinished(&self.home, self.ordinal, generation + 1));
            let began = Instant::now();
            while !plan.fits() && began.elapsed() < RELEASE {
                std::thread::sleep(RELEASE / 100);
            }
        }
        Ok(ResyncReply::Begun(plan.shared))
    }

    /// With `deletes_first`, an empty generation stands between the old copy and the new one.
    fn begin_resync(&self, feeder: u64, plan: &Resync, deletes_first: bool) -> Result<()> {
        let mut state = self.state.lock();
        self.check_feeder(&state, feeder)?;
        self.incoming.close();
        let next = state.generation + 1;
        let root = unfinished(&self.home, self.ordinal, next + u64::from(deletes_first));
        let copy = plan.begin(self.database().root(), &root, self.home.options.fsync)?;
        if deletes_first {
            self.open_next_generation(&mut state).inspect_err(|_| {
                let _ = fs::remove_dir_all(folder(&self.home, self.ordinal, next));
                let _ = fs::remove_dir_all(&root);
            })?;
        }
        self.incoming.reset(state.term, self.database(), Some(copy));
        Ok(())
    }
}
