//! Small statements, whose cached plans run whole on the leaves that have their rows.

use std::collections::BTreeMap;

use arrow::array::RecordBatch;
use stoa_columnstore::{RowNames, TableDef};
use stoa_engine::internal::{SmallOutcome, SmallRun, SmallSource};
use stoa_engine::{Result, conform};
use stoa_exec::FoundResult;
use stoa_exec::internal::FastPath;
use stoa_exec::internal::{ParameterValues, PreparedQuery};
use stoa_exec::write::{IdRange, RowProgram, WriteCounts};
use stoa_plan::internal::has_volatile_calls;
use stoa_rpc::internal::{Mark, Output, PlanCall, ResultLocks, Step, WriteReply, WriteRequest};
use stoa_rpc::ipc::read_rows;
use stoa_rpc::leaf::{IdSlice, NumberedRows, REFERENCE, Written};

use super::participants::{Calls, Purpose};
use super::snapshot::Snapshot;
use super::{ClusterTransaction, numbered};
use crate::cluster::lookup::{plan_call, query_call, reads_one_database, result_of};
use crate::cluster::routing;

/// The partitions of a statement, by leaf.
type Readers = BTreeMap<String, Vec<u32>>;

/// The leaves on which a plan can run whole. Several may only filter and project, so that their results add up.
fn readers(transaction: &ClusterTransaction, query: &PreparedQuery<'_>, values: &ParameterValues) -> Option<Readers> {
    let (own, plan) = (&transaction.participants, query.plan());
    (own.is_on(&transaction.home.name) && reads_one_database(plan)).then_some(())?;
    if routing::reads_reference(plan) {
        transaction.shared.admin.confirm_reference(None).ok()?;
    }
    let readers = routing::readers(&transaction.home, plan, values).ok()?;
    (readers.len() == 1 || (RowProgram::supports(plan) && !has_volatile_calls(&plan.root))).then_some(readers)
}

/// Whether the row addresses in a result are valid. Those of a REFERENCE table must come from the leaf that fragments would read.
pub(super) fn has_valid_addresses(query: &PreparedQuery<'_>) -> bool {
    !(routing::reads_reference(query.plan()) && routing::reads_partitions(query.plan()))
}

/// Runs a query, and locks its rows if asked to. `None`: it must run in fragments.
pub(super) fn query(
    transaction: &ClusterTransaction,
    (query, values): (&PreparedQuery<'_>, &ParameterValues),
    locks: Option<&ResultLocks>,
) -> Result<Option<FoundResult>> {
    let own = &transaction.participants;
    let ask = |readers: Readers, plan: PlanCall| -> Result<_> {
        transaction.note_reads(query.plan())?;
        own.will_read(readers.keys())?;
        let step = |ordinals| Step::Query { plan: PlanCall { ordinals, ..plan.clone() }, locks: locks.cloned() };
        let calls = readers.into_iter().map(|(address, ordinals)| (address, vec![step(ordinals)])).collect();
        Ok(result_of(query, own.run(&calls, if locks.is_some() { Purpose::Statement } else { Purpose::Lookup })?))
    };
    transaction.usable()?;
    let attempt = || {
        // Each leaf would lock as many rows as the limit allows.
        let readers =
            readers(transaction, query, values).filter(|all| all.len() == 1 || locks.is_none_or(|l| l.limit == u64::MAX))?;
        let asked = ask(readers, query_call(query, values, own.has_direct_calls())?).transpose();
        // Fragments find out why a leaf failed, and can be cancelled meanwhile.
        asked.filter(|asked| asked.is_ok() || locks.is_some())
    };
    query.attempt_elsewhere(&transaction.shared.settings, attempt).transpose()
}

/// The work of a write on one leaf.
struct Share {
    ordinals: Vec<u32>,
    rows: Option<NumberedRows>,
}

/// As [`stoa_engine::Transaction::write_small`].
pub(super) fn write(transaction: &mut ClusterTransaction, run: &SmallRun<'_>) -> Result<Option<SmallOutcome>> {
    transaction.usable()?;
    let (def, settings) = (transaction.def(run.table)?, transaction.shared.settings.clone());
    if !transaction.participants.has_direct_calls() || !settings.uses(FastPath::SmallWrite) {
        return Ok(None);
    }
    match run.source {
        SmallSource::Query(query) => {
            let attempt = || {
                let readers = readers(transaction, query, run.values).filter(|_| !def.reference || has_valid_addresses(query))?;
                let noted =
                    transaction.note_reads(query.plan()).and_then(|()| Ok(transaction.participants.will_read(readers.keys())?));
                let shares = readers.into_iter().map(|(address, ordinals)| (address, Share { ordinals, rows: None }));
                noted.and_then(|()| send(transaction, &def, run, shares.collect())).transpose()
            };
            query.attempt_elsewhere(&settings, attempt).transpose()
        }
        SmallSource::Proposed { rows, writes_all } => {
            let (own, shares) = (&transaction.participants, divide(transaction, &def, rows)?);
            // Returned rows follow the order of the input.
            if shares.len() > 1 && run.reports.rows {
                return Ok(None);
            }
            transaction.note_read(&own.database, &def.name)?;
            // A row that is locked or rewritten is checked to be current, so the leaves need no common snapshot for it.
            let has_read = matches!(*own.snapshot.lock(), Snapshot::Latest(Some(_)));
            if has_read || !(writes_all || own.locks_writes) {
                own.will_read(shares.keys())?;
            }
            send(transaction, &def, run, shares)
        }
    }
}

fn divide(transaction: &ClusterTransaction, def: &TableDef, rows: &RecordBatch) -> Result<BTreeMap<String, Share>> {
    let rows = conform(def, rows, RowNames::default())?;
    let mut leaves: BTreeMap<String, (Vec<u32>, Vec<u32>)> = BTreeMap::new();
    for ((address, ordinal), positions) in transaction.split_for_reading(def, &rows)? {
        let (ordinals, all) = leaves.entry(address).or_default();
        ordinals.extend((ordinal != REFERENCE).then_some(ordinal));
        all.extend(positions);
    }
    let share = |(address, (ordinals, mut positions)): (String, (_, Vec<u32>))| {
        positions.sort_unstable();
        Ok((address, Share { ordinals, rows: Some(numbered(&transaction.participants, &rows, &positions, 1)?) }))
    };
    leaves.into_iter().map(share).collect()
}

fn send(
    transaction: &mut ClusterTransaction,
    def: &TableDef,
    run: &SmallRun<'_>,
    shares: BTreeMap<String, Share>,
) -> Result<Option<SmallOutcome>> {
    let Some(plan) = plan_call(&run.plan.encoded, run.values) else { return Ok(None) };
    let places =
        Vec::from_iter(shares.iter().flat_map(|(address, share)| share.ordinals.iter().map(|at| (address.clone(), *at))));
    // A source may decline, or find no rows in the partition that was to decide.
    let has_known_places = places.len() == 1 || matches!(run.source, SmallSource::Proposed { .. });
    let commits = run.commits.filter(|_| shares.len() == 1 && has_known_places && !def.reference && !run.reports.rows);
    let slice = |(column, IdRange { first, increment, count }): (usize, _)| {
        (column as u32, IdSlice { first, increment, count, offset: 0 })
    };
    let common = WriteRequest {
        partitions: transaction.database().masters.len() as u32,
        generated: run.generated.iter().copied().map(slice).collect(),
        counts_unchanged: run.reports.unchanged,
        returns_rows: run.reports.rows,
        expected: commits.map(|_| Written::new(*run.plan.last_counts.lock(), places.iter().map(|(_, at)| *at).collect(), None)),
        ..WriteRequest::default()
    };
    let step = |Share { ordinals, rows }| {
        Step::Write(Box::new(WriteRequest { plan: PlanCall { ordinals, ..plan.clone() }, rows, ..common.clone() }))
    };
    let calls = Calls::from_iter(shares.into_iter().map(|(address, share)| (address, vec![step(share)])));
    let leaves = Vec::from_iter(calls.keys().cloned());
    let written = |output| if let Output::Written(reply) = output { Some(reply) } else { None };
    let Some(replies) = transaction.change(calls, places, commits)?.into_iter().map(written).collect::<Option<Vec<_>>>() else {
        transaction.participants.mark(Mark::Undo);
        return Ok(None);
    };
    let mut outcome = SmallOutcome::default();
    for (address, WriteReply { counts, rows, replay }) in leaves.into_iter().zip(replies) {
        outcome.counts += counts.counts();
        transaction.touch(counts.ordinals.into_iter().map(|ordinal| (address.clone(), ordinal)));
        rows.into_iter().try_for_each(|chunk| read_rows(chunk).map(|batches| outcome.rows.extend(batches)))?;
        transaction.change_other_copies(replay)?;
    }
    let WriteCounts { inserted, updated, removed, .. } = outcome.counts;
    if commits.is_some() && inserted + updated + removed > 0 {
        *run.plan.last_counts.lock() = outcome.counts;
    }
    transaction.volume.rows += inserted + updated;
    transaction.note_write(def, inserted, removed.saturating_sub(updated));
    Ok(Some(outcome))
}
