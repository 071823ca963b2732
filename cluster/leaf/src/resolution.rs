//! Resolves prepared transactions in the partitions of a leaf.

use std::collections::BTreeMap;

use stoa_rpc::leaf::{REFERENCE, Resolution, ResolveRequest};
use stoa_rpc::{Failure, FailureKind, Result, parallel};

use crate::databases::Databases;

/// How many partitions of one call wait for their disks and replicas at a time.
pub(crate) const PARALLEL_PARTITIONS: usize = 32;

/// Applies the resolutions in every partition that can take them. Partitions start in ascending order: the transactions that one waits
/// for are decided in lower ones. `confirms`: success lets the deciders forget their decisions.
pub(crate) fn resolve(databases: &Databases, request: &ResolveRequest, confirms: bool) -> Result<()> {
    let parts = databases.parts(&request.database)?;
    let mut partitions: BTreeMap<u32, Vec<&Resolution>> = BTreeMap::new();
    for resolution in &request.resolutions {
        for ordinal in &resolution.ordinals {
            partitions.entry(*ordinal).or_default().push(resolution);
        }
    }
    let resolved = parallel::map(partitions, PARALLEL_PARTITIONS, |(ordinal, resolutions)| {
        let copy = if ordinal == REFERENCE { parts.reference.clone() } else { parts.get(&request.database, ordinal)? };
        // Its disk may predate the prepare, while the copy that will take over has lost only the lazy resolution.
        if confirms && databases.find(&request.database, ordinal).is_some_and(|partition| partition.may_yield()) {
            let what = format!("partition {ordinal} of '{}' is unverified and cannot confirm commits", request.database);
            return Err(Failure::new(FailureKind::Retryable, what));
        }
        resolutions.into_iter().try_for_each(|&Resolution { transaction, commit, .. }| match (ordinal, commit) {
            (REFERENCE, Some(timestamp)) => parts.tracker.commit(transaction, timestamp),
            _ if request.lazy => Ok(copy.resolve_lazily(transaction, commit)?),
            _ => Ok(copy.resolve(transaction, commit)?),
        })
    });
    resolved.into_iter().collect()
}
