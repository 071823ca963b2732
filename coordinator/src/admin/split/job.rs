//! The leader's side of a split: it takes all online leaves through the steps, and then commits in the catalog.
//!
//! An attempt is never resumed. After a failure or an election the leader aborts it, which ends the write pause, and begins another once
//! all copies are in sync.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use stoa_catalog::{Catalog, NodeId, SplitChange, SplitPlan};
use stoa_engine::{Error, Result, count};
use stoa_rpc::replication::{Position, SplitReply, SplitRequest, SplitStep};

use super::POLL;
use crate::admin::ClusterAdmin;
use crate::cluster::{at, in_parallel};

/// Failed attempts after which the request is withdrawn, because each may pause writes.
const MAX_ATTEMPTS: u32 = 10;
/// The wait after a failed attempt grows by this much each time.
const BACKOFF: Duration = Duration::from_secs(1);
/// How long leaves may take to store the catalog.
const CATALOG_BACKUP: Duration = Duration::from_secs(30);

/// The state of a split that this coordinator runs or ran.
#[derive(Clone, Default)]
pub(super) struct Progress {
    /// `None` once its thread has ended.
    pub began: Option<Instant>,
    pub step: Option<SplitStep>,
    pub details: String,
    failure: Option<String>,
}

/// The splits of this coordinator, by storage name.
#[derive(Default)]
pub(crate) struct SplitJobs(Mutex<BTreeMap<String, Progress>>);

impl SplitJobs {
    pub(super) fn progress(&self, name: &str) -> Progress {
        self.0.lock().get(name).cloned().unwrap_or_default()
    }

    /// Why the last request was withdrawn.
    pub(super) fn failure(&self, name: &str) -> Option<String> {
        self.progress(name).failure
    }

    fn update(&self, name: &str, update: impl FnOnce(&mut Progress)) {
        update(self.0.lock().entry(name.to_owned()).or_default());
    }
}

impl ClusterAdmin {
    /// Starts a thread for each requested split that has none. Only the leader calls it.
    pub(crate) fn resume_splits(self: &Arc<Self>, catalog: &Catalog) {
        let mut jobs = self.splits.0.lock();
        jobs.retain(|name, job| job.began.is_some() || catalog.databases.contains_key(name));
        for name in catalog.databases.iter().filter_map(|(name, database)| database.splits.pending.and(Some(name))) {
            if jobs.get(name).is_some_and(|job| job.began.is_some()) || self.pending_split(name).is_none() {
                continue;
            }
            let (admin, database) = (self.clone(), name.clone());
            let run = move || {
                if let Err(error) = admin.run_split(&database) {
                    tracing::debug!(database, %error, "a split is left to the next leader");
                }
                admin.splits.update(&database, |job| *job = Progress { failure: job.failure.take(), ..Progress::default() });
            };
            if crate::supervision::thread("stoa-split", run).is_ok() {
                jobs.insert(name.clone(), Progress { began: Some(Instant::now()), ..Progress::default() });
            }
        }
    }

    fn run_split(&self, name: &str) -> Result<()> {
        for failures in 0..MAX_ATTEMPTS {
            let retried =
                self.membership.change(&stoa_catalog::Command::Split { database: name.into(), change: SplitChange::Retry })?;
            let attempt = retried.database(name).ok().and_then(|database| database.splits.pending);
            let Some(plan) = attempt.and_then(|attempt| self.await_plan(name, attempt, BACKOFF * failures)) else { break };
            let Err(error) = self.attempt_split(name, &plan) else { break };
            if self.pending_split(name) != Some(plan.attempt) {
                break;
            }
            tracing::warn!(database = name, %error, "an attempt to split partitions failed");
            self.splits.update(name, |job| (job.step, job.details) = (None, error.to_string()));
            if failures + 1 == MAX_ATTEMPTS || !(error.is_retryable() || error.is_lost_node()) {
                self.splits.update(name, |job| job.failure = Some(error.to_string()));
                return self.change_split(name, SplitChange::Cancel);
            }
        }
        Ok(())
    }

    /// Waits for `delay`, and until the database can be split. `None` if the attempt or the leadership ends first.
    fn await_plan(&self, name: &str, attempt: u64, delay: Duration) -> Option<SplitPlan> {
        let began = Instant::now();
        while self.leads() {
            let catalog = self.catalog();
            let database = catalog.database(name).ok().filter(|database| database.splits.pending == Some(attempt))?;
            match catalog.plan_split(database) {
                Ok(plan) if began.elapsed() >= delay => return Some(plan),
                _ => self.wait_for_change(catalog.version, POLL),
            }
        }
        None
    }

    fn attempt_split(&self, name: &str, plan: &SplitPlan) -> Result<()> {
        let _claim = self.claim_database(&stoa_rpc::replication::split_name(name, plan.attempt))?;
        self.await_catalog_backups(name, plan)?;
        let mut ends = vec![Position::default(); plan.partitions.len()];
        loop {
            let remaining: u64 =
                self.split_step(name, plan, SplitStep::Prepare, &ends)?.values().map(|leaf| leaf.remaining).sum();
            self.splits.update(name, |job| job.details = format!("{} left", count(remaining, "segment")));
            if remaining == 0 {
                break;
            }
        }
        // No leaf joins and no database is purged during the switch.
        let _steady = self.steady();
        let paused = Instant::now();
        self.split_step(name, plan, SplitStep::Drain, &ends)?;
        let replies = self.split_step(name, plan, SplitStep::Seal, &ends)?;
        for ((ordinal, partition), end) in (0u32..).zip(&plan.partitions).zip(&mut ends) {
            let sealed = partition.copies.master.and_then(|master| replies.get(&master)?.sealed.get(&ordinal));
            *end = *sealed.ok_or_else(|| Error::retryable(format!("the master of partition {ordinal} is not serving")))?;
        }
        self.split_step(name, plan, SplitStep::Build, &ends)?;
        self.split_step(name, plan, SplitStep::Close, &ends)?;
        self.change_split(name, SplitChange::Commit(plan.clone())).map_err(|error| Error::retryable(error.to_string()))?;
        tracing::info!(database = name, partitions = 2 * ends.len(), pause = ?paused.elapsed(), "partitions were split");
        Ok(())
    }

    /// Waits until all leaves have ended earlier attempts and stored a catalog with this one, which RECOVER needs to find the new partitions.
    fn await_catalog_backups(&self, name: &str, plan: &SplitPlan) -> Result<()> {
        let began = Instant::now();
        while began.elapsed() < CATALOG_BACKUP {
            self.check_plan(name, plan)?;
            let reports = self.supervision.reports();
            if plan.leaves.iter().all(|id| reports.get(id).is_some_and(|report| report.kept.min(report.version) >= plan.attempt))
            {
                return Ok(());
            }
            std::thread::sleep(POLL);
        }
        Err(Error::retryable("a leaf cannot store its copy of the catalog"))
    }

    /// The catalog, if the attempt can still commit.
    fn check_plan(&self, name: &str, plan: &SplitPlan) -> Result<Arc<Catalog>> {
        let catalog = self.catalog();
        let holds = self.leads() && catalog.database(name).and_then(|database| catalog.plan_split(database)).as_ref() == Ok(plan);
        holds.then_some(catalog).ok_or_else(|| Error::retryable("leaves or partitions changed during the split"))
    }

    /// Runs a step on all leaves. `ends` has the end of each partition's log.
    fn split_step(
        &self,
        name: &str,
        plan: &SplitPlan,
        step: SplitStep,
        ends: &[Position],
    ) -> Result<BTreeMap<NodeId, SplitReply>> {
        let catalog = self.check_plan(name, plan)?;
        self.splits.update(name, |job| job.step = Some(step));
        let leaves: Vec<_> = catalog.leaves.iter().filter(|(id, _)| plan.leaves.contains(id)).collect();
        let replies = in_parallel(&leaves, |&(&id, leaf)| {
            let held =
                (0u32..).zip(ends).zip(&plan.partitions).filter(|(_, partition)| partition.copies.all().any(|copy| copy == id));
            let copies = held.map(|((ordinal, end), _)| (ordinal, *end)).collect();
            let request =
                SplitRequest { database: name.to_owned(), attempt: plan.attempt, partitions: ends.len() as u32, step, copies };
            Ok((id, self.leaves.leaf(&leaf.address)?.split(request).map_err(|failure| at(&leaf.address, failure))?))
        })?;
        Ok(replies.into_iter().collect())
    }
}
