//! ALTER DATABASE ... SPLIT PARTITIONS, its EXPLAIN form and its status.
//!
//! The statement records the request in the catalog and waits. Whichever coordinator leads does the work ([`job`]).

mod job;

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use stoa_catalog::{Catalog, Command, Database, FeatureLevel, NodeId, SplitChange};
use stoa_engine::{Error, Outcome, Result, count, text_table};
use stoa_exec::CancelToken;
use stoa_rpc::replication::Report;

use super::moves::is_online;
use super::show::parts;
use super::{ClusterAdmin, invalid};
pub(super) use job::SplitJobs;

const ACTION: &str = "SPLIT PARTITION";
/// How often a waiting statement checks for cancellation.
const POLL: Duration = Duration::from_millis(50);
/// How long the statement waits for replicas that are catching up, as they do after a rebalance.
const CATCH_UP: Duration = Duration::from_secs(3);

impl ClusterAdmin {
    /// Requests a split, or joins the pending one, and waits for it.
    pub(super) fn split_partitions(&self, name: &str, cancel: &CancelToken) -> Result<String> {
        self.raise_feature_level();
        let catalog = self.catalog();
        let before = catalog.resolve(name).map_err(invalid)?;
        let key = before.name.to_lowercase();
        if before.splits.pending.is_none() {
            let began = Instant::now();
            let is_blocked = |now: &Catalog| now.database(&key).is_ok_and(|database| now.plan_split(database).is_err());
            while is_blocked(&self.catalog()) && began.elapsed() < CATCH_UP {
                stoa_engine::wait(POLL, cancel)?;
            }
            let now = self.catalog();
            check(&now, now.resolve(name).map_err(invalid)?, &self.ask_reports(is_online))?;
            self.change_split(&key, SplitChange::Request)?;
        }
        loop {
            let now = self.catalog();
            if now.split_from(&key).is_some() {
                // A leaf that does not answer switches with a later heartbeat.
                let _ = self.resolve(name).and_then(|database| self.order(&database.leaves));
                let partitions = before.partitions.len();
                return Ok(format!("database {name} split from {partitions} to {}", count(2 * partitions, "partition")));
            }
            if now.database(&key).map_err(invalid)?.splits.pending.is_none() {
                let why = self.splits.failure(&key).unwrap_or_else(|| "the split was cancelled".to_owned());
                return Err(Error::Invalid(format!("database '{name}' was not split: {why}")));
            }
            if cancel.check().is_err() {
                let how = format!("monitor it with SHOW REBALANCE STATUS ON {name}, or stop it with CANCEL REBALANCE ON {name}");
                return Err(Error::Invalid(format!("the split continues in the background: {how}")));
            }
            self.wait_for_change(now.version, POLL);
        }
    }

    /// Cancels the pending split of a database, by its storage name. Returns whether there was one.
    pub(super) fn cancel_split(&self, name: &str) -> Result<bool> {
        if self.pending_split(name).is_none() {
            return Ok(false);
        }
        self.change_split(name, SplitChange::Cancel).map(|()| true)
    }

    fn change_split(&self, name: &str, change: SplitChange) -> Result<()> {
        self.decide(&Command::Split { database: name.to_owned(), change })
    }

    fn pending_split(&self, name: &str) -> Option<u64> {
        self.catalog().database(name).ok()?.splits.pending
    }

    /// A row for each copy, and a warning if the split would be refused.
    pub(super) fn explain_split(&self, name: &str) -> Result<Outcome> {
        let (catalog, reports) = (self.catalog(), self.ask_reports(is_online));
        let database = catalog.resolve(name).map_err(invalid)?;
        let mut rows = Vec::new();
        for (ordinal, partition) in (0u32..).zip(&database.partitions) {
            for id in partition.copies.roles() {
                let (host, port) = catalog.leaves.get(&id).map(|leaf| parts(&leaf.address)).unwrap_or_default();
                let role = if partition.copies.master == Some(id) { "Master" } else { "Replica" };
                let bytes = reports.get(&id).and_then(|report| sizes(report, database).find(|(own, _)| *own == ordinal));
                let bytes = bytes.map_or(0, |(_, bytes)| bytes).to_string();
                let details = format!("into partitions {} and {}", 2 * ordinal, 2 * ordinal + 1);
                rows.push([ACTION.to_owned(), ordinal.to_string(), host, port, role.to_owned(), bytes, details]);
            }
        }
        if let Err(error) = check(&catalog, database, &reports) {
            rows.push(["WARNING", "", "", "", "", "", &error.to_string()].map(str::to_owned));
        }
        text_table(&["Action", "Ordinal", "Host", "Port", "Role", "Bytes", "Details"], &rows)
    }

    /// The row of a pending split in SHOW REBALANCE STATUS.
    pub(super) fn split_status(&self, catalog: &Catalog, database: &Database) -> Option<[String; 12]> {
        database.splits.pending?;
        let progress = self.splits.progress(&database.name.to_lowercase());
        let (status, reason) = match catalog.plan_split(database) {
            Ok(_) => ("running", progress.details),
            Err(obstacle) => ("scheduled", obstacle.to_string()),
        };
        let phase = progress.step.map(|step| (step as u8 + 1).to_string()).unwrap_or_default();
        let time = progress.began.map(|began| began.elapsed().as_millis().to_string()).unwrap_or_default();
        Some([database.sql_name(), ACTION, "", "", "", &phase, status, &time, "", "0", "0", &reason].map(str::to_owned))
    }
}

/// The ordinals and bytes of a database's copies on a leaf.
fn sizes(report: &Report, database: &Database) -> impl Iterator<Item = (u32, u64)> {
    let copies = report.copies.iter().filter(|copy| copy.database.eq_ignore_ascii_case(&database.name));
    copies.map(|copy| (copy.ordinal, copy.bytes))
}

/// Checks that a split can begin. A shared segment is freed once both children have rewritten it, so one may add half its size first.
fn check(catalog: &Catalog, database: &Database, reports: &BTreeMap<NodeId, Report>) -> Result<()> {
    catalog.require(FeatureLevel::V1, "SPLIT PARTITIONS").map_err(invalid)?;
    catalog.plan_split(database).map_err(invalid)?;
    for (id, report) in reports {
        let needed = sizes(report, database).map(|(_, bytes)| bytes / 2).fold(0, u64::saturating_add);
        if let Some((free, leaf)) = report.free.filter(|free| *free < needed).zip(catalog.leaves.get(id)) {
            let what = format!("leaf {} needs {needed} bytes for merges, but its disk has {free} free", leaf.address);
            return Err(Error::Invalid(format!("cannot split database '{}': {what}", database.sql_name())));
        }
    }
    Ok(())
}
