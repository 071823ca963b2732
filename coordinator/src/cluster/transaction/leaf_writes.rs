//! Write operators on the leaves: the coordinator opens them, runs their inputs and applies them. It sees only counts.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::Duration;

use stoa_columnstore::{TableDef, encode_definition};
use stoa_engine::Result;
use stoa_exec::write::WriteCounts;
use stoa_exec::{CancelToken, Destination, Progress};
use stoa_plan::Query;
use stoa_plan::codec::encode_write;
use stoa_plan::write::{DistributedWrite, WriteKind};
use stoa_rpc::leaf::{LeafWrite, WriteSetup, Written};
use stoa_rpc::{Failure, FailureKind};

use super::{ClusterTransaction, ROWS_AT_ONCE};
use crate::cluster::fragments::{at, in_parallel, limits};
use crate::cluster::routing;

/// How often a statement checks for cancellation while leaves apply its rows.
const CANCEL_POLL: Duration = Duration::from_millis(20);

/// The operator on the leaf with an address.
type Open = (String, Arc<dyn LeafWrite>);

impl ClusterTransaction {
    /// As [`stoa_engine::Transaction::write_on_leaves`]. The inputs of a blind transaction read committed data.
    pub fn run_write(
        &mut self,
        def: &TableDef,
        write: &DistributedWrite,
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
        let setup = self.write_setup(write, def, cancel)?;
        let open = in_parallel(&leaves, |address| {
            Ok((address.clone(), own.leaf(address)?.write(setup.clone()).map_err(|e| at(address, e))?))
        })?;
        for (step, input) in (0..).zip(&write.inputs) {
            let (over, to) = ((self.home.clone(), (!own.blind).then_some(own)), Destination::Write { write: setup.write, step });
            self.shared.feed_write(over, (input, &self.files), cancel, progress, to)?;
        }
        let written = cancellable(&open, cancel, || self.apply(&open));
        match &written {
            Err(failure) if failure.kind == FailureKind::DuplicateKey => self.note_read(&own.database, &def.name)?,
            // A leaf that did not reply may still be applying rows, after the statement is undone.
            Err(failure) if is_in_doubt(failure) => self.broken = Some(failure.clone()),
            _ => {}
        }
        let mut counts = WriteCounts::default();
        for (address, Written { ordinals, proposed, inserted, updated, removed, unchanged }) in leaves.iter().zip(written?) {
            self.touch(ordinals.into_iter().map(|ordinal| (address.clone(), ordinal)));
            counts += WriteCounts { proposed, inserted, updated, removed, unchanged };
        }
        self.note_growth(def, counts.inserted, counts.removed.saturating_sub(counts.updated));
        Ok(Some(counts))
    }

    /// Whether all partitions that a write needs are online.
    pub fn can_write(&self, write: &DistributedWrite) -> bool {
        self.leaves_of(write).is_some()
    }

    fn spans_databases(&self, write: &DistributedWrite) -> bool {
        !self.participants.is_on(&self.home.name) || write.inputs.iter().any(Query::reads_elsewhere)
    }

    /// The leaves that produce or store rows, in the order of their partitions. `None` if a partition is offline.
    fn leaves_of(&self, write: &DistributedWrite) -> Option<Vec<String>> {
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

    fn write_setup(&self, write: &DistributedWrite, def: &TableDef, cancel: &CancelToken) -> Result<WriteSetup> {
        let addresses: Vec<String> = self.database().serving().into_iter().cloned().collect();
        // No row goes to an offline partition, and a leaf refuses those of partitions that it does not have.
        let owner =
            |master: &Option<String>| master.as_ref().and_then(|master| addresses.binary_search(master).ok()).unwrap_or(0) as u32;
        Ok(WriteSetup {
            write: self.shared.numbers.next(self.shared.admin.node()),
            limits: limits(cancel),
            definition: encode_definition(def),
            operator: encode_write(&write.operator).map_err(|e| stoa_exec::Error::User(e.to_string()))?,
            owners: self.database().masters.iter().map(owner).collect(),
            addresses,
        })
    }

    /// A statement that takes locks visits the leaves in turn until it proves to be large, so that concurrent ones meet at the first.
    fn apply(&self, open: &[Open]) -> stoa_rpc::Result<Vec<Written>> {
        let apply = |(address, write): &Open| write.apply().map_err(|e| at(address, e));
        let (mut all, mut rows) = (vec![], 0);
        while self.participants.locks_writes && rows < ROWS_AT_ONCE as u64 && all.len() < open.len() {
            let written = apply(&open[all.len()])?;
            rows += written.proposed + written.removed;
            all.push(written);
        }
        let mut rest = in_parallel(&open[all.len()..], |leaf| Ok(apply(leaf)))?;
        // A lost leaf takes precedence over the errors of the statement, after which the transaction would go on.
        if let Some(lost) = rest.iter().position(|written| written.as_ref().is_err_and(is_in_doubt)) {
            rest.swap(0, lost);
        }
        all.into_iter().map(Ok).chain(rest).collect()
    }
}

fn is_in_doubt(failure: &Failure) -> bool {
    matches!(failure.kind, FailureKind::Retryable | FailureKind::Fatal)
}

/// Runs `apply`, and passes a cancellation on to the leaves meanwhile.
fn cancellable<T>(open: &[Open], cancel: &CancelToken, apply: impl FnOnce() -> T) -> T {
    std::thread::scope(|scope| {
        let (_running, ended) = channel::<()>();
        scope.spawn(move || {
            while ended.recv_timeout(CANCEL_POLL) == Err(RecvTimeoutError::Timeout) {
                if cancel.check().is_err() {
                    return open.iter().for_each(|(_, write)| write.cancel());
                }
            }
        });
        apply()
    })
}
