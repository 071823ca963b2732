//! Write operators on the leaves: the coordinator opens them, runs their inputs and applies them. It sees only counts, and the
//! columns that RETURNING reads.

use std::collections::BTreeMap;
use std::sync::Arc;

use stoa_columnstore::{TableDef, encode_definition};
use stoa_engine::{Result, WriteSession};
use stoa_exec::write::{IdDemand, IdRange, WriteCounts, id_columns};
use stoa_exec::{CancelToken, Progress};
use stoa_plan::internal::encode_operator;
use stoa_plan::write::internal::ChangedColumns;
use stoa_plan::write::{DistributedWrite, WriteKind};
use stoa_plan::{Node, Plan, Query};
use stoa_rpc::FailureKind;
use stoa_rpc::ipc::read_rows;
use stoa_rpc::leaf::{IdCount, IdSlice, LeafWrite, WriteCall, WriteSetup};

use super::ClusterTransaction;
use super::participants::{Purpose, is_in_doubt, on_each};
use crate::cluster::fragments::{all_or_worst, at, in_parallel, limits};
use crate::cluster::queries::Feeds;
use crate::cluster::routing;

/// The operator on the leaf with an address.
pub(super) type Open = (String, Arc<dyn LeafWrite>);

impl ClusterTransaction {
    /// As [`stoa_engine::Transaction::write_on_leaves`]. The inputs of a blind transaction read committed data.
    pub fn run_write(
        &mut self,
        def: &TableDef,
        write: &DistributedWrite,
        session: &mut dyn WriteSession,
        cancel: &CancelToken,
        progress: &Progress,
    ) -> Result<Option<WriteCounts>> {
        self.usable()?;
        let own = &self.participants;
        let Some(leaves) = self.leaves_of(write) else { return Ok(None) };
        write.inputs.iter().try_for_each(|input| self.note_reads(input))?;
        if !def.unique_keys.is_empty() && write.operator.steps.iter().any(|step| matches!(step.kind, WriteKind::Upsert(_))) {
            self.note_read(&own.database, &def.name)?;
        }
        if !own.blind {
            if self.spans_databases(write) { own.pin().map(drop) } else { own.will_read(&leaves) }?;
        }
        let setup = self.write_setup(write, &session.changed_columns(), def, cancel)?;
        let open = self.open_write(write, &leaves, &setup)?;
        for (step, input) in (0..).zip(&write.inputs) {
            let (over, steps) = ((self.home.clone(), (!own.blind).then_some(own)), &write.operator.steps);
            let feeds = if write.inputs.len() == 1 && steps.len() > 1 { Feeds::All(steps) } else { Feeds::Step(step) };
            self.shared.feed_write(over, (input, &self.files), cancel, progress, (setup.write, feeds))?;
        }
        self.finish_write(def, write, open, session, cancel).map(Some)
    }

    pub(super) fn open_write(
        &self,
        write: &DistributedWrite,
        leaves: &[String],
        setup: &WriteSetup,
    ) -> stoa_rpc::Result<Vec<Open>> {
        let own = &self.participants;
        if !own.has_direct_calls() {
            return in_parallel(leaves, |address| {
                Ok((address.clone(), own.leaf(address)?.write(setup.clone()).map_err(|e| at(address, e))?))
            });
        }
        // Only a request is repeated after a refusal.
        own.run(&on_each(leaves.iter().filter(|leaf| own.may_refuse(leaf)).cloned(), &[]), Purpose::Statement)?;
        let opens_with_input = !own.blind && !self.spans_databases(write) && moves_no_rows(write);
        let (mut open, mut calls) = (Vec::<Open>::new(), vec![]);
        for address in leaves {
            let (participant, context) = own.enter(address, Purpose::Statement)?;
            let operator = participant.write(&context, setup, !write.operator.returned.is_empty())?;
            calls.extend((!opens_with_input).then(|| (address, operator.open())));
            open.push((address.clone(), Arc::new(operator)));
        }
        let wait = |(address, call): (&String, WriteCall<()>)| {
            call.wait(|| ()).inspect_err(|e| own.clock.observe(e.oldest())).map_err(|e| at(address, e))
        };
        all_or_worst(calls.into_iter().map(wait)).map(|_| open)
    }

    /// Applies an operator whose inputs have ended.
    pub(super) fn finish_write(
        &mut self,
        def: &TableDef,
        write: &DistributedWrite,
        open: Vec<Open>,
        session: &mut dyn WriteSession,
        cancel: &CancelToken,
    ) -> Result<WriteCounts> {
        let own = &self.participants;
        if write.operator.needs_ids() {
            assign_ids(id_columns(def).count() + write.operator.nextval.len(), &open, session, cancel)?;
        }
        let written =
            own.all_or_first(open.iter().map(|(address, _)| address).zip(call_all(&open, cancel, |_, write| write.apply())));
        match &written {
            Err(failure) if failure.kind == FailureKind::DuplicateKey => self.note_read(&own.database, &def.name)?,
            // A leaf that did not reply may still be applying rows, after the statement is undone.
            Err(failure) if is_in_doubt(failure) => drop(own.broken.set(failure.clone())),
            _ => {}
        }
        // Applying has staged these rows, so a commit that follows at once needs no round for that.
        let is_staged = (self.is_autocommit || own.blind) && self.touched.is_empty();
        let (mut counts, mut ids) = (WriteCounts::default(), vec![]);
        for ((address, _), written) in open.iter().zip(written?) {
            ids.extend(written.insert_id);
            counts += written.counts();
            self.touch(written.ordinals.into_iter().map(|ordinal| (address.clone(), ordinal)));
        }
        self.volume.rows += if is_staged { 0 } else { counts.inserted + counts.updated };
        self.note_write(def, counts.inserted, counts.removed.saturating_sub(counts.updated));
        session.note_upserted_ids(ids);
        if !write.operator.returned.is_empty() {
            fetch_returned(open, session, cancel)?;
        }
        Ok(counts)
    }

    /// Whether all partitions that a write needs are online.
    pub fn can_write(&self, write: &DistributedWrite) -> bool {
        self.leaves_of(write).is_some()
    }

    fn spans_databases(&self, write: &DistributedWrite) -> bool {
        !self.participants.is_on(&self.home.name) || write.inputs.iter().any(Query::reads_elsewhere)
    }

    /// The leaves that produce or store rows, in the order of their partitions. `None` if a partition is offline.
    pub(super) fn leaves_of(&self, write: &DistributedWrite) -> Option<Vec<String>> {
        let mut target = self.participants.database.clone();
        let mut sources = BTreeMap::new();
        if self.spans_databases(write) {
            for scan in write.inputs.iter().flat_map(Query::scans) {
                let database = scan.name().database.map_or(Ok(self.home.clone()), |name| self.shared.admin.resolve(name));
                sources.extend(database.ok()?.placement().ok()?.into_keys().map(|address| (address, vec![u32::MAX])));
            }
        } else if let ([input], true) = (&write.inputs[..], write.in_place)
            && !routing::reads_reference(input)
        {
            target = routing::narrowed(target, input);
        }
        sources.extend(target.placement().ok()?);
        let mut leaves = Vec::from_iter(sources);
        leaves.sort_by(|a, b| a.1.cmp(&b.1));
        Some(leaves.into_iter().map(|(address, _)| address).collect())
    }

    pub(super) fn write_setup(
        &self,
        write: &DistributedWrite,
        changed: &ChangedColumns,
        def: &TableDef,
        cancel: &CancelToken,
    ) -> Result<WriteSetup> {
        let addresses: Vec<String> = self.database().serving().into_iter().cloned().collect();
        // No row goes to an offline partition, and a leaf refuses those of partitions that it does not have.
        let owner =
            |master: &Option<String>| master.as_ref().and_then(|master| addresses.binary_search(master).ok()).unwrap_or(0) as u32;
        Ok(WriteSetup {
            write: self.shared.numbers.next(self.shared.admin.node()),
            limits: limits(cancel),
            definition: encode_definition(def),
            operator: encode_operator(&write.operator, changed).map_err(|e| stoa_exec::Error::User(e.to_string()))?,
            owners: self.database().masters.iter().map(owner).collect(),
            addresses,
            min_segment_bytes: 0,
            spreads: false,
        })
    }
}

/// Whether each leaf changes only rows that it has scanned itself.
fn moves_no_rows(write: &DistributedWrite) -> bool {
    fn is_local(plan: &Plan) -> bool {
        plan.inputs().into_iter().all(|input| !matches!(input.node, Node::Exchange { .. }) && is_local(input))
    }
    write.in_place && matches!(&write.inputs[..], [input] if input.subplans.is_empty() && is_local(&input.root))
}

/// Starts a call on each leaf, by its position, and waits for all of them. Passes a cancellation on to the leaves meanwhile.
pub(super) fn call_all<T>(
    open: &[Open],
    cancel: &CancelToken,
    mut start: impl FnMut(usize, &dyn LeafWrite) -> WriteCall<T>,
) -> Vec<stoa_rpc::Result<T>> {
    let calls = Vec::from_iter(open.iter().enumerate().map(|(position, (_, write))| start(position, &**write)));
    let mut running = open.iter();
    let mut poll = || {
        if cancel.check().is_err() {
            running.by_ref().for_each(|(_, write)| write.cancel());
        }
    };
    open.iter().zip(calls).map(|((address, _), call)| call.wait(&mut poll).map_err(|e| at(address, e))).collect()
}

/// Takes one range for each column that needs ids, and divides it among the leaves.
fn assign_ids(columns: usize, open: &[Open], session: &mut dyn WriteSession, cancel: &CancelToken) -> Result<()> {
    // Leaves get their shares of files in the order of their addresses, and ids follow the order of the files.
    let mut open = open.to_vec();
    open.sort_by(|a, b| a.0.cmp(&b.0));
    let counts = all_or_worst(call_all(&open, cancel, |_, write| write.count_ids()).into_iter())?;
    let (mut demands, mut offsets) = (vec![IdDemand::default(); columns], vec![]);
    for columns in counts {
        offsets.push(Vec::from_iter(demands.iter().map(|sum| sum.missing)));
        for (sum, IdCount { missing, largest }) in demands.iter_mut().zip(columns) {
            *sum += IdDemand { missing, largest };
        }
    }
    let ranges = session.allocate_ids(&demands)?;
    if demands.iter().any(|sum| sum.missing > 0) {
        let slice =
            |(&IdRange { first, increment, count }, &offset): (&IdRange, &u64)| IdSlice { first, increment, count, offset };
        let assigned =
            call_all(&open, cancel, |leaf, write| write.assign_ids(ranges.iter().zip(&offsets[leaf]).map(slice).collect()));
        all_or_worst(assigned.into_iter())?;
    }
    Ok(())
}

/// Passes the rows for RETURNING to the session, about one chunk per leaf at a time.
fn fetch_returned(mut open: Vec<Open>, session: &mut dyn WriteSession, cancel: &CancelToken) -> Result<()> {
    while !open.is_empty() {
        cancel.check()?;
        let replies = all_or_worst(call_all(&open, cancel, |_, write| write.returned()).into_iter())?;
        open = open.into_iter().zip(&replies).filter(|(_, chunks)| !chunks.is_empty()).map(|(leaf, _)| leaf).collect();
        for chunk in replies.into_iter().flatten() {
            read_rows(chunk)?.iter().try_for_each(|rows| session.take_returned(rows))?;
        }
    }
    Ok(())
}
