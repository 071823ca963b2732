//! Resolves prepared transactions in the partitions of a leaf.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use stoa_columnstore::internal::PendingCommit;
use stoa_rpc::internal::ConcurrentPrepares;
use stoa_rpc::leaf::{REFERENCE, Resolution, ResolveRequest};
use stoa_rpc::{Failure, FailureKind, Result};

use crate::batch::{self, Member};
use crate::databases::{Databases, Parts};
use crate::partition::Partition;

/// The resolutions of one partition.
#[derive(Default)]
struct Queue<'a> {
    logged: Option<Member<()>>,
    rest: VecDeque<&'a Resolution>,
}

impl Queue<'_> {
    /// Proceeds up to the first resolution that writes a record. Whatever would wait or fails is left to [`Queue::finish`].
    fn begin(&mut self, partition: &Partition, lazy: bool, confirms: bool) {
        let Ok(Some((master, copy))) = partition.serving() else { return };
        if !master.has_lease() || copy.check_readable().is_err() || (confirms && partition.may_yield()) {
            return;
        }
        while let Some(next) = self.rest.front()
            && let Ok(commit) = PendingCommit::resolve(&copy, next.transaction, next.commit, lazy, Duration::ZERO)
        {
            if commit.lsn().is_some() {
                self.rest.pop_front();
                self.logged = Some(Member { commit, master: Some(master) });
                return;
            }
            if commit.finish().is_err() {
                return;
            }
            self.rest.pop_front();
        }
    }

    fn may_wait(&self) -> bool {
        !self.rest.is_empty() || self.logged.as_ref().is_some_and(Member::awaits_replica)
    }

    fn finish(self, parts: &Parts, ordinal: u32, request: &ResolveRequest, confirms: bool) -> Result<()> {
        self.logged.map(Member::finish).transpose()?;
        if self.rest.is_empty() {
            return Ok(());
        }
        let copy = if ordinal == REFERENCE { parts.reference.clone() } else { parts.get(&request.database, ordinal)? };
        // Its disk may predate the prepare, while the copy that will take over has lost only the lazy resolution.
        if confirms && parts.find(ordinal).is_some_and(Partition::may_yield) {
            let what = format!("partition {ordinal} of '{}' is unverified and cannot confirm commits", request.database);
            return Err(Failure::new(FailureKind::Retryable, what));
        }
        self.rest.into_iter().try_for_each(|&Resolution { transaction, commit, .. }| match (ordinal, commit) {
            (REFERENCE, Some(timestamp)) => parts.tracker.commit(transaction, timestamp),
            _ if request.lazy => Ok(copy.resolve_lazily(transaction, commit)?),
            _ => Ok(copy.resolve(transaction, commit)?),
        })
    }
}

/// Applies the resolutions in every partition that can take them. Partitions start in ascending order: the transactions that one waits
/// for are decided in lower ones. `confirms`: success lets the deciders forget their decisions.
pub(crate) fn resolve(databases: &Databases, request: &ResolveRequest, confirms: bool) -> Result<()> {
    let parts = databases.parts(&request.database)?;
    let mut queues: BTreeMap<u32, Queue<'_>> = BTreeMap::new();
    for resolution in &request.resolutions {
        for ordinal in &resolution.ordinals {
            queues.entry(*ordinal).or_default().rest.push_back(resolution);
        }
    }
    for (ordinal, queue) in &mut queues {
        if let Some(partition) = parts.find(*ordinal) {
            queue.begin(partition, request.lazy, confirms);
        }
    }
    let logged: Vec<_> = queues.values_mut().filter_map(|queue| queue.logged.as_mut()).collect();
    let shipment = batch::send(&logged, ConcurrentPrepares::default());
    batch::flush(logged, shipment, false);
    let finish = |(ordinal, queue): (u32, Queue<'_>)| queue.finish(&parts, ordinal, request, confirms);
    batch::finish(queues.into_iter().collect(), |(_, queue)| queue.may_wait(), finish).map(drop)
}
