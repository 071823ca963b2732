//! Moves of copies by an operator: REBALANCE PARTITIONS, RESTORE REDUNDANCY, REMOVE LEAF, ATTACH and DETACH LEAF, CLEAR ORPHAN DATABASES.
//!
//! The catalog has the job until it is done; the leader runs it step by step ([`crate::supervision`]), and the statement waits for that. If
//! the client goes, or the leader, the work goes on.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use stoa_catalog::decisions::steps;
use stoa_catalog::{Catalog, Command, Job, Leaf, LeafState, NodeId};
use stoa_engine::{Error, Outcome, Result, count, text_table};
use stoa_exec::CancelToken;
use stoa_rpc::leaf::LeafService;
use stoa_rpc::replication::{CopyReport, Orders, Report};

use super::exclusions::{is_detached, mark_detached};
use super::steps::check_room;
use super::{ClusterAdmin, invalid};
use crate::cluster::Shared;

/// How often a statement looks whether the work is done.
const LOOK: Duration = Duration::from_millis(50);
/// How long DETACH LEAF waits for what runs on the leaf.
const DETACH: Duration = Duration::from_secs(300);
/// Transactions that are open for less are run again elsewhere, or are over soon.
const AT_ONCE: Duration = Duration::from_secs(1);
/// How long a leaf that was detached may take to be online again.
const ATTACH: Duration = Duration::from_secs(30);

/// Takes a step by which a leaf joins, again as long as it may yet succeed.
pub(super) fn retry_until_online(step: impl Fn() -> Result<()>) -> Result<()> {
    let until = Instant::now() + ATTACH;
    loop {
        match step() {
            Err(error) if error.is_retryable() && Instant::now() < until => std::thread::sleep(LOOK),
            done => return done,
        }
    }
}

pub(super) fn is_online(leaf: &Leaf) -> bool {
    leaf.state == LeafState::Online
}

impl ClusterAdmin {
    /// REBALANCE PARTITIONS, RESTORE REDUNDANCY: asks for it and waits until it is done.
    pub(super) fn move_copies(&self, job: Job, database: Option<&str>, cancel: &CancelToken) -> Result<String> {
        let names = self.databases_named(database)?;
        let mut steps = vec![0; names.len()];
        // What one database has decides where others are to be: what is moved for them all makes all more even.
        for _ in 0..=names.len() {
            let before = steps.clone();
            for (steps, name) in steps.iter_mut().zip(&names) {
                *steps += self.run_job(name, job, cancel)?;
            }
            if job != Job::RebalanceFull || steps == before {
                break;
            }
        }
        if names.is_empty() {
            return Ok("there is no database".to_owned());
        }
        let done: Vec<String> = names.iter().zip(steps).map(|(name, steps)| self.describe_steps(job, name, steps)).collect();
        let what = if job == Job::RestoreRedundancy { "redundancy restored:" } else { "rebalanced" };
        let done = self.unless_offline(format!("{what} {}", done.join(", ")), &names)?;
        let done = self.with_unused(done, &names);
        Ok(if job == Job::RestoreRedundancy { done } else { self.with_split_hints(done, &names) })
    }

    fn describe_steps(&self, job: Job, name: &str, steps: usize) -> String {
        let single = self.catalog().database(name).is_ok_and(|database| database.redundancy < 2);
        let none = if single && job == Job::RestoreRedundancy { ", as it has REDUNDANCY 1" } else { "" };
        format!("{}: {}{none}", self.catalog().sql_name(name), count(steps, "step"))
    }

    pub(super) fn databases_named(&self, database: Option<&str>) -> Result<Vec<String>> {
        let catalog = self.catalog();
        match database {
            Some(name) => catalog.resolve(name).map(|database| vec![database.name.clone()]).map_err(invalid),
            None => Ok(catalog.live_databases().map(|(_, database)| database.name.clone()).collect()),
        }
    }

    /// Has a job done for a database, and waits for it; how many steps it had.
    pub(super) fn run_job(&self, name: &str, job: Job, cancel: &CancelToken) -> Result<usize> {
        let catalog = self.catalog();
        // It may have been split while the statement moved other databases.
        let name = &catalog.current_name(name);
        let planned = steps(&catalog, catalog.database(name).map_err(invalid)?, job).map_err(invalid)?;
        if planned.is_empty() {
            return Ok(0);
        }
        check_room(&catalog, &self.ask_reports(is_online), catalog.database(name).map_err(invalid)?, &planned)?;
        self.start_and_wait(&Command::SetJob { database: name.to_owned(), job: Some(job) }, name, job, planned.len(), cancel)?;
        Ok(planned.len())
    }

    /// Applies the command that starts a job of `planned` steps, and waits until none is left.
    pub(super) fn start_and_wait(
        &self,
        start: &Command,
        name: &str,
        job: Job,
        planned: usize,
        cancel: &CancelToken,
    ) -> Result<()> {
        let cancels = self.cancels.load(Ordering::Relaxed);
        self.decide(start)?;
        loop {
            let catalog = self.catalog();
            let database = catalog.database(name).map_err(invalid)?;
            if database.job.is_none() {
                let left = steps(&catalog, database, job).map_err(invalid)?;
                if left.is_empty() {
                    return Ok(());
                }
                if self.cancels.load(Ordering::Relaxed) != cancels {
                    return Err(Error::Invalid(format!("cancelled with {} of {} left", left.len(), count(planned, "step"))));
                }
                // It was done, and a replica has fallen behind since, as that of a new master does for a short time.
                self.decide(&Command::SetJob { database: name.to_owned(), job: Some(job) })?;
            }
            if let Some(obstacle) = self.supervision.drop_checks.obstacle(name, &self.supervision.reports()) {
                self.decide(&Command::SetJob { database: name.to_owned(), job: None })?;
                return Err(Error::Invalid(obstacle));
            }
            if cancel.check().is_err() {
                let name = database.sql_name();
                let how = format!("monitor it with SHOW REBALANCE STATUS ON {name}, or stop it with CANCEL REBALANCE ON {name}");
                return Err(Error::Invalid(format!("the operation continues in the background: {how}")));
            }
            std::thread::sleep(LOOK);
        }
    }

    pub(super) fn cancel_move(&self, database: Option<&str>) -> Result<String> {
        let mut cancelled = Vec::new();
        let catalog = self.catalog();
        let dropped = catalog.databases.values().filter(|found| database.is_none() && found.dropped().is_some());
        for name in self.databases_named(database)?.into_iter().chain(dropped.map(|found| found.name.clone())) {
            if self.cancel_split(&name)? || self.catalog().database(&name).is_ok_and(|database| database.job.is_some()) {
                self.cancels.fetch_add(1, Ordering::Relaxed);
                self.decide(&Command::SetJob { database: name.clone(), job: None })?;
                cancelled.push(
                    catalog
                        .database(&name)
                        .map_or(&*name, |found| found.dropped().map_or(found.sql_name(), |dropped| dropped.name))
                        .to_owned(),
                );
            }
        }
        Ok(if cancelled.is_empty() { "nothing was running".to_owned() } else { format!("cancelled on {}", cancelled.join(", ")) })
    }

    /// REMOVE LEAF: moves what it has to other leaves first, unless it is to go at once.
    pub(super) fn remove_leaf(&self, address: &str, force: bool, cancel: &CancelToken) -> Result<String> {
        let catalog = self.catalog();
        let (id, leaf) = catalog.leaf(address).ok_or_else(|| Error::Invalid(format!("leaf {address} does not exist")))?;
        catalog.databases.values().try_for_each(|database| self.purge_if_empty(database))?;
        if !force && leaf.state == LeafState::Online {
            for (name, database) in &catalog.databases {
                // A dropped database may expire meanwhile.
                if database.partitions.iter().any(|p| p.copies.all().any(|copy| copy == id))
                    && let Err(error) = self.run_job(name, Job::Drain(id), cancel)
                    && self.catalog().database(name).is_ok()
                {
                    let (kind, name, remedy) = match database.dropped() {
                        Some(dropped) => ("dropped database", dropped.name, "PURGE DATABASE"),
                        None => ("database", database.sql_name(), "FORCE"),
                    };
                    let what = format!("leaf {address} has partitions of {kind} '{name}' that cannot be moved");
                    return Err(Error::Invalid(format!("{what}: {error}. Use {remedy} to discard them")));
                }
            }
            crate::verification::check_removal(&self.leaves, &self.catalog(), (id, address), cancel)?;
            self.archivers.flush_all(self);
        }
        let _changing = self.changing.lock();
        let before = self.catalog();
        self.decide(&Command::RemoveLeaf { address: address.to_owned(), force })?;
        let done = self.with_lost(format!("leaf {address} removed"), &before);
        Ok(self.with_unused(done, &self.databases_named(None)?))
    }

    /// DETACH LEAF: replicas take over first; refused if a partition has none. What changes rows there ends before, and what reads goes on
    /// until it is done, so that nothing fails if the leaf is stopped then.
    pub(super) fn detach_leaf(&self, address: &str, force: bool, cancel: &CancelToken) -> Result<String> {
        let before = self.catalog();
        if is_detached(self, address) {
            return Ok(format!("leaf {address} was detached already"));
        }
        self.check_detach(address, force)?;
        if !force {
            self.archivers.flush_all(self);
        }
        let until = Instant::now() + if force { Duration::ZERO } else { DETACH };
        self.wait_for_leaf(address, until, cancel, |report| report.oldest > AT_ONCE)?;
        self.take_out(address, force)?;
        let reads = |report: &Report| report.queries > 0 && cancel.check().is_ok();
        let idle = self.wait_for_leaf(address, until, &CancelToken::default(), reads)? || force;
        let left = if idle { "" } else { "; queries still run there, which fail if it is stopped" };
        Ok(self.with_lost(format!("leaf {address} detached{left}"), &before))
    }

    /// Waits as long as a leaf reports something, but not for ever: whether it does not any more, or does not answer.
    fn wait_for_leaf(&self, address: &str, until: Instant, cancel: &CancelToken, busy: impl Fn(&Report) -> bool) -> Result<bool> {
        loop {
            if !self.ask_reports(|leaf| leaf.address == address).values().any(&busy) {
                return Ok(true);
            }
            if Instant::now() >= until {
                return Ok(false);
            }
            cancel.check()?;
            std::thread::sleep(LOOK);
        }
    }

    /// Returns the leaf's ID, or fails if a partition would go offline.
    fn check_detach(&self, address: &str, force: bool) -> Result<NodeId> {
        let catalog = self.catalog();
        let (id, _) = catalog.leaf(address).ok_or_else(|| Error::Invalid(format!("leaf {address} does not exist")))?;
        let online = |id: &NodeId| catalog.is_online(*id);
        for (_, database) in catalog.live_databases() {
            let name = database.sql_name();
            let alone = |p: &stoa_catalog::Partition| p.copies.master == Some(id) && !p.copies.replicas.iter().any(online);
            if let Some(partition) = database.partitions.iter().position(alone).filter(|_| !force) {
                let way_out = format!("RESTORE REDUNDANCY ON {name} first, or use FORCE");
                let what = format!(
                    "partition {partition} of '{name}' would go offline because it has no synchronized replica: {way_out}"
                );
                return Err(Error::Invalid(what));
            }
        }
        Ok(id)
    }

    fn take_out(&self, address: &str, force: bool) -> Result<()> {
        let _changing = self.changing.lock();
        mark_detached(self, self.check_detach(address, force)?)
    }

    /// ATTACH LEAF: it takes part again, with the copies that it has, as a spare of those whose masters are elsewhere now.
    pub(super) fn attach_leaf(&self, shared: &Shared, address: Option<&str>) -> Result<String> {
        if let Some(address) = address {
            self.recognize_leaf(address, true)?;
        }
        let catalog = self.catalog();
        let detached = catalog.leaves.values().filter(|leaf| leaf.state == LeafState::Detached);
        let addresses: Vec<String> = match address {
            Some(address) => vec![catalog.leaf(address).map(|(_, leaf)| leaf.address.clone())]
                .into_iter()
                .map(|known| known.ok_or_else(|| Error::Invalid(format!("leaf {address} does not exist"))))
                .collect::<Result<_>>()?,
            None => detached.map(|leaf| leaf.address.clone()).collect(),
        };
        let away = |address: &&String| catalog.leaf(address).is_some_and(|(_, leaf)| leaf.state != LeafState::Online);
        let addresses: Vec<&String> = addresses.iter().filter(away).collect();
        for address in &addresses {
            self.attach_one(shared, address)?;
        }
        Ok(match (addresses.len(), address) {
            (0, Some(address)) => format!("leaf {address} is online already"),
            (0, None) => "no leaf is detached".to_owned(),
            (attached, _) => format!("{} attached", count(attached, "leaf")),
        })
    }

    fn attach_one(&self, shared: &Shared, address: &str) -> Result<()> {
        retry_until_online(|| {
            let state = self.catalog().leaf(address).map(|(_, leaf)| leaf.state);
            if state == Some(LeafState::Online) { Ok(()) } else { self.rejoin(shared, address) }
        })
    }

    /// Asks some leaves the same, all at once: what each answers, or why it does not.
    pub(super) fn ask_leaves<T: Send>(
        &self,
        which: impl Fn(&Leaf) -> bool,
        question: impl Fn(&dyn LeafService) -> stoa_rpc::Result<T> + Sync,
    ) -> Vec<(NodeId, Leaf, stoa_rpc::Result<T>)> {
        let catalog = self.catalog();
        let asked: Vec<_> = catalog.leaves.iter().filter(|(_, leaf)| which(leaf)).collect();
        let replies = stoa_rpc::parallel::map(&asked, asked.len(), |(_, leaf)| question(&*self.leaves.leaf(&leaf.address)?));
        asked.into_iter().zip(replies).map(|((id, leaf), reply)| (*id, leaf.clone(), reply)).collect()
    }

    /// What leaves report, asked now.
    pub(super) fn ask_reports(&self, which: impl Fn(&Leaf) -> bool) -> BTreeMap<NodeId, Report> {
        let nothing = Arc::new(Orders::default());
        let answers = self.ask_leaves(which, |leaf| leaf.heartbeat(&nothing));
        answers.into_iter().filter_map(|(id, _, report)| Some((id, report.ok()?))).collect()
    }

    /// CLEAR ORPHAN DATABASES: removes copies that the catalog does not know. A copy of a partition whose master is off line stays: it
    /// may be the last.
    pub(super) fn clear_orphans(&self, explain: bool) -> Result<Outcome> {
        let catalog = self.catalog();
        let mut rows = Vec::new();
        let reports = self.ask_reports(is_online);
        for (&id, report) in &reports {
            let Some(leaf) = catalog.leaves.get(&id) else { continue };
            for copy in &report.copies {
                let name = copy.set_aside_from().unwrap_or(&copy.database);
                let database = catalog.databases.get(name);
                let partition = database.and_then(|database| database.partitions.get(copy.ordinal as usize));
                let assigned = partition.is_some_and(|p| p.copies.all().any(|other| other == id));
                if assigned && copy.set_aside_from().is_none()
                    || super::is_claimed(self, &copy.database)
                    || self.catalog().is_split_target(name)
                    || database.is_none() && self.catalog().databases.contains_key(name)
                {
                    continue;
                }
                let done = match (may_be_last_copy(&catalog, &reports, name, copy.ordinal), explain) {
                    (true, _) => "kept: the partition has no master that is online".to_owned(),
                    (false, true) => "to be removed".to_owned(),
                    (false, false) => {
                        let removed = drop_copy(self, &leaf.address, &copy.database, copy.ordinal);
                        removed.map_or_else(|error| error.to_string(), |()| "removed".to_owned())
                    }
                };
                let (host, port) = super::show::parts(&leaf.address);
                rows.push([host, port, super::show::copy_name(&copy.database, copy.ordinal), copy.bytes.to_string(), done]);
            }
        }
        text_table(&["Host", "Port", "Database_Name", "Bytes", "Status"], &rows)
    }
}

/// Whether a partition, or one that it was split into, has no healthy master.
fn may_be_last_copy(catalog: &Catalog, reports: &BTreeMap<NodeId, Report>, stored: &str, ordinal: u32) -> bool {
    let (name, mut ordinals) = catalog.descendants(stored, ordinal);
    let Some(database) = catalog.databases.get(&name) else { return false };
    ordinals.any(|ordinal| {
        let fails = |copy: &CopyReport| copy.database == name && copy.ordinal == ordinal && !copy.failure.is_empty();
        let is_healthy = |master: NodeId| reports.get(&master).is_some_and(|report| !report.copies.iter().any(fails));
        database.partitions.get(ordinal as usize).is_some_and(|p| !p.copies.master.is_some_and(is_healthy))
    })
}

/// Deletes a copy that the catalog does not assign to its leaf. The leaf refuses that until its orders say the same, and one that
/// has just started has none.
pub(crate) fn drop_copy(admin: &ClusterAdmin, address: &str, database: &str, ordinal: u32) -> Result<()> {
    admin.order(&[address.to_owned()])?;
    Ok(admin.leaves.leaf(address)?.drop_partition(database, ordinal)?)
}

#[cfg(test)]
mod tests {
    use stoa_catalog::SplitChange;
    use stoa_catalog::placement::PlacementKind;

    use super::*;

    #[test]
    fn an_orphan_from_before_a_split_stays_while_one_half_is_lost() {
        let (mut catalog, placement) = (Catalog::default(), PlacementKind::LoadBalanced);
        let split = |change| Command::Split { database: "d".into(), change };
        let create = Command::CreateDatabase { name: "d".into(), partitions: 2, redundancy: 1, placement, asynchronous: false };
        for command in [Command::AddLeaf { address: "a:1".into(), group: None }, create, split(SplitChange::Request)] {
            catalog.apply(&command).unwrap();
        }
        let plan = catalog.plan_split(&catalog.databases["d"]).unwrap();
        catalog.apply(&split(SplitChange::Commit(plan))).unwrap();

        let lost =
            CopyReport { database: catalog.current_name("d"), ordinal: 3, failure: "lost".into(), ..CopyReport::default() };
        let reports = BTreeMap::from([(catalog.leaf("a:1").unwrap().0, Report { copies: vec![lost], ..Report::default() })]);
        assert!(may_be_last_copy(&catalog, &reports, "d", 1));
        assert!(!may_be_last_copy(&catalog, &reports, "d", 0));
        assert!(!may_be_last_copy(&catalog, &reports, "purged", 1));
    }
}
