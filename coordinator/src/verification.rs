//! Verification of the files on leaves: for CHECK TABLE, and before a copy is dropped.
//!
//! A move drops a copy only after a remaining one has passed a check. The check repairs what it finds, while the copy to be dropped is
//! still available as a source.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use stoa_catalog::{Catalog, NodeId, PartitionChange};
use stoa_columnstore::{CheckedSegments, NO_HEALTHY_COPY, TableDef};
use stoa_engine::{Error, Result, TableCheck};
use stoa_exec::CancelToken;
use stoa_rpc::leaf::{REFERENCE, SegmentFindings};
use stoa_rpc::replication::Report;
use stoa_rpc::{Cause, Failure, LeafPool};

use crate::cluster::{Shared, in_parallel};
use crate::supervision::thread;

/// How long the outcome of a check decides about a drop.
const VALIDITY: Duration = Duration::from_secs(5);
/// Checks of drops that run at once, per leaf of the cluster.
const CHECKS_PER_LEAF: usize = 8;

/// The addresses of the other online leaves, if this one is online.
pub(crate) fn repair_peers(catalog: &Catalog, leaf: NodeId) -> Vec<String> {
    let others = catalog.leaves.iter().filter(|(id, _)| **id != leaf && catalog.is_online(**id) && catalog.is_online(leaf));
    others.map(|(_, other)| other.address.clone()).collect()
}

/// Verifies and repairs one table of a copy, or all.
fn check_copy(
    leaves: &LeafPool,
    (address, database, ordinal): (&str, &str, u32),
    table: Option<&str>,
    cancel: &CancelToken,
) -> stoa_rpc::Result<CheckedSegments> {
    CheckedSegments::collect(|first| {
        cancel.check().map_err(|_| Failure::cancelled())?;
        let SegmentFindings { repaired, damaged, next } =
            leaves.leaf(address)?.check_segments(database, ordinal, table, first)?;
        Ok(CheckedSegments { repaired, damaged, next })
    })
}

/// Checks all copies of a table, the leaves in parallel.
pub(crate) fn check_table(shared: &Shared, database: &str, def: &TableDef, cancel: &CancelToken) -> Result<TableCheck> {
    let catalog = shared.admin.catalog();
    let partitions = &catalog.database(database).map_err(|error| Error::Invalid(error.to_string()))?.partitions;
    let ordinals: Vec<u32> = if def.reference { vec![REFERENCE] } else { (0..partitions.len() as u32).collect() };
    let copies = |ordinal: u32| partitions.get(ordinal as usize).map(|partition| &partition.copies);
    let leaves: Vec<_> = catalog.leaves.iter().collect();
    let outcomes = in_parallel(&leaves, |&(id, leaf)| {
        let check = |ordinal: u32| match catalog.is_online(*id) {
            true => check_copy(&shared.leaves, (&leaf.address, database, ordinal), Some(&def.name), cancel),
            false => Err(Failure::unreachable(&leaf.address, "it is not online")),
        };
        let held = ordinals.iter().filter(|ordinal| copies(**ordinal).is_none_or(|copies| copies.all().any(|copy| copy == *id)));
        Ok(held.map(|ordinal| (*id, &leaf.address, *ordinal, check(*ordinal))).collect::<Vec<_>>())
    })?;
    cancel.check()?;
    let (mut found, mut unchecked) = (TableCheck::default(), BTreeSet::from_iter(&ordinals));
    for (id, address, ordinal, outcome) in outcomes.into_iter().flatten() {
        let place = if def.reference { format!("leaf {address}") } else { format!("leaf {address}, partition {ordinal}") };
        match outcome {
            Ok(checked) => {
                // A copy that is being filled may have no files yet.
                if copies(ordinal).is_none_or(|copies| !copies.spares.contains(&id)) {
                    unchecked.remove(&ordinal);
                }
                found.warnings.extend(checked.repaired.iter().map(|what| format!("{place}: repaired: {what}")));
                found.errors.extend(checked.damaged.iter().map(|what| format!("{place}: {what}")));
            }
            Err(failure) => found.warnings.push(format!("{place}: not checked: {failure}")),
        }
    }
    Ok(TableCheck { incomplete: !unchecked.is_empty(), ..found })
}

/// Checks copies until one is healthy; otherwise returns what is wrong with the last. Leaves that are too old to check pass.
fn find_healthy(leaves: &LeafPool, addresses: &[String], (database, ordinal): (&str, u32), cancel: &CancelToken) -> Verdict {
    let mut verdict = Ok(());
    for address in addresses {
        let problem = match check_copy(leaves, (address, database, ordinal), None, cancel) {
            Ok(mut checked) => checked.damaged.pop(),
            Err(failure) => (failure.cause != Cause::NotSupported).then_some(failure.message),
        };
        let Some(problem) = problem else { return Ok(()) };
        verdict = Err(format!("leaf {address}: {problem}"));
    }
    verdict
}

/// Refuses to remove the only leaf whose REFERENCE tables are healthy.
pub(crate) fn check_removal(leaves: &LeafPool, catalog: &Catalog, leaf: (NodeId, &str), cancel: &CancelToken) -> Result<()> {
    let (others, address) = (repair_peers(catalog, leaf.0), leaf.1);
    let databases = catalog.databases.iter().filter(|(_, database)| database.tables.values().any(|def| def.table().reference));
    for (name, _) in databases {
        let verdict = find_healthy(leaves, &others, (name, REFERENCE), cancel);
        cancel.check()?;
        verdict.map_err(|problem| {
            let what = format!("leaf {address} may have the last healthy copy of the REFERENCE tables of '{name}'");
            Error::Invalid(format!("{what}: {problem}. Use FORCE to discard it"))
        })?;
    }
    Ok(())
}

type Verdict = std::result::Result<(), String>;

/// The check of the copies that remain after a change.
struct DropCheck {
    change: PartitionChange,
    outcome: OnceLock<(Instant, Verdict)>,
}

/// The checks that moves wait for.
#[derive(Default)]
pub(crate) struct DropChecks(Mutex<Vec<Arc<DropCheck>>>);

impl DropChecks {
    /// Whether a change can be made now. If it drops a copy, the first call starts a check in the background.
    pub fn allow(&self, leaves: &Arc<LeafPool>, catalog: &Catalog, change: &PartitionChange, dropped: &[(u32, NodeId)]) -> bool {
        if !dropped.iter().any(|(ordinal, _)| *ordinal == change.partition) {
            return true;
        }
        let mut checks = self.0.lock();
        checks.retain(|check| check.outcome.get().is_none_or(|(at, _)| at.elapsed() < VALIDITY));
        if let Some(at) = checks.iter().position(|check| check.change == *change) {
            let passed = matches!(checks[at].outcome.get(), Some((_, Ok(()))));
            if passed {
                checks.swap_remove(at);
            }
            return passed;
        }
        if checks.iter().filter(|check| check.outcome.get().is_none()).count() >= CHECKS_PER_LEAF * catalog.leaves.len() {
            return false;
        }
        let remaining: Vec<_> = change.copies.roles().filter_map(|id| Some(catalog.leaves.get(&id)?.address.clone())).collect();
        let check = Arc::new(DropCheck { change: change.clone(), outcome: OnceLock::new() });
        let (running, leaves) = (check.clone(), leaves.clone());
        let run = move || {
            let (database, partition) = (running.change.database.as_str(), running.change.partition);
            let verdict = find_healthy(&leaves, &remaining, (database, partition), &CancelToken::default());
            if let Err(problem) = &verdict {
                tracing::warn!(database, partition, problem, "keeping a copy because no other has passed verification");
            }
            running.outcome.get_or_init(|| (Instant::now(), verdict));
        };
        checks.extend(thread("stoa-verify", run).ok().map(|()| check));
        false
    }

    /// The error about a file without a healthy copy that blocks the moves of a database.
    pub fn obstacle(&self, database: &str, reports: &BTreeMap<NodeId, Report>) -> Option<String> {
        let problem = |check: &DropCheck| {
            let (at, verdict) = check.outcome.get().filter(|_| check.change.database.eq_ignore_ascii_case(database))?;
            verdict.clone().err().filter(|problem| at.elapsed() < VALIDITY && problem.contains(NO_HEALTHY_COPY))
        };
        let failed = self.0.lock().extract_if(.., |check| problem(check).is_some()).last();
        let copies = reports.values().filter(|report| !report.damage.is_empty()).flat_map(|report| &report.copies);
        let mut fed = copies.filter(|copy| copy.database.eq_ignore_ascii_case(database)).flat_map(|copy| &copy.fed);
        let uncopied = fed.find(|fed| fed.failure.contains(NO_HEALTHY_COPY)).map(|fed| fed.failure.clone());
        failed.and_then(|check| problem(&check)).or(uncopied)
    }
}
