//! The steps of rebalancing jobs, which the leader takes as masters report.

use stoa_catalog::decisions::{self, in_sync, moves, steps};
use stoa_catalog::{Catalog, Command, LeafState, NodeId, PartitionChange};
use stoa_engine::Result;

use super::{Watch, log, thread};

impl Watch {
    /// Does what is next for jobs, of partitions whose master has just reported.
    pub(super) fn move_copies(&self, master: NodeId) -> Result<()> {
        let admin = &self.shared.admin;
        let before = admin.catalog();
        admin.archivers.forget_moves(|change| before.databases.get(&change.database).is_none_or(|own| own.job.is_none()));
        let returns = before.leaves.get(&master).is_none_or(|leaf| leaf.state == LeafState::Offline);
        if returns || before.databases.values().all(|database| database.job.is_none()) {
            return Ok(());
        }
        admin.confirm()?;
        let catalog = admin.catalog();
        let reports = self.supervision().reports();
        for (name, database) in &catalog.databases {
            let Some(Ok(steps)) = database.job.map(|job| steps(&catalog, database, job)) else { continue };
            let in_sync = |ordinal: u32, leaf: NodeId| in_sync(&catalog, &reports, name, ordinal, leaf);
            let mut moves = moves(&catalog, name, &steps, &in_sync);
            let reported = |ordinal: u32| database.partitions[ordinal as usize].copies.master == Some(master);
            admin.archivers.forget_moves(|change| {
                let is_reported =
                    database.partitions.get(change.partition as usize).is_none_or(|own| own.copies.master == Some(master));
                change.database == *name && is_reported && !moves.changes.contains(change)
            });
            let is_safe =
                |change: &_| self.supervision().drop_checks.allow(&self.shared.leaves, &catalog, change, &moves.dropped);
            for &(ordinal, leaf) in &moves.dropped {
                if decisions::awaits_comparison(&catalog, &reports, name, ordinal, leaf) {
                    moves.changes.retain(|change| change.partition != ordinal);
                }
            }
            let is_archived =
                |change: &PartitionChange| change.copies.master == Some(master) || admin.archivers.allows_move(admin, change);
            // A passed check counts only once, so it comes last.
            moves.changes.retain(|change| reported(change.partition) && is_archived(change) && is_safe(change));
            moves.dropped.retain(|(ordinal, _)| moves.changes.iter().any(|change| change.partition == *ordinal));
            if moves.changes.is_empty() {
                continue;
            }
            admin.decide(&Command::SetPartitions(moves.changes.clone()))?;
            decisions::of_changes(&catalog, &moves.changes).iter().for_each(log);
            for (ordinal, leaf) in moves.dropped {
                if decisions::is_superseded(&catalog, &reports, name, ordinal, leaf) {
                    self.drop_copy(&catalog, name, ordinal, leaf);
                }
            }
        }
        Ok(())
    }

    /// Tells a leaf to delete a copy that is no longer in the catalog. If that fails, the copy remains as an orphan.
    fn drop_copy(&self, catalog: &Catalog, database: &str, ordinal: u32, leaf: NodeId) {
        let Some(leaf) = catalog.leaves.get(&leaf).map(|leaf| leaf.address.clone()) else { return };
        let (watch, database) = (self.clone(), database.to_owned());
        let drop = move || {
            if let Err(error) = crate::admin::drop_copy(&watch.shared.admin, &leaf, &database, ordinal) {
                // CLEAR ORPHAN DATABASES lists and removes it.
                tracing::info!(leaf, database, ordinal, %error, "could not remove an unused copy: it remains as an orphan");
            }
        };
        let _ = thread("stoa-drop", drop);
    }

    /// Jobs that have nothing left to do are done.
    pub(super) fn finish_jobs(&self, catalog: &Catalog) {
        for (name, database) in &catalog.databases {
            let Some(job) = database.job else { continue };
            let left = steps(catalog, database, job);
            if left.as_ref().is_ok_and(|steps| !steps.is_empty()) {
                continue;
            }
            if let Err(error) = left {
                tracing::warn!(database = name, %error, "a rebalance cannot continue");
            }
            let _deciding = self.supervision().deciding.lock();
            let _ = self.shared.admin.decide(&Command::SetJob { database: name.clone(), job: None });
        }
    }
}
