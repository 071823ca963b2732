//! Resolves prepared transactions in the partitions of a leaf.

use std::collections::BTreeMap;

use stoa_rpc::leaf::{REFERENCE, Resolution, ResolveRequest};
use stoa_rpc::{Result, parallel};

use crate::databases::Databases;

/// How many partitions of one call wait for their disks and replicas at a time.
pub(crate) const PARALLEL_PARTITIONS: usize = 32;

/// Applies the resolutions in every partition that can take them. Partitions start in ascending order: the transactions that one waits
/// for are decided in lower ones.
pub(crate) fn resolve(databases: &Databases, request: &ResolveRequest) -> Result<()> {
    let parts = databases.parts(&request.database)?;
    let mut partitions: BTreeMap<u32, Vec<&Resolution>> = BTreeMap::new();
    for resolution in &request.resolutions {
        for ordinal in &resolution.ordinals {
            partitions.entry(*ordinal).or_default().push(resolution);
        }
    }
    let resolved = parallel::map(partitions, PARALLEL_PARTITIONS, |(ordinal, resolutions)| {
        let copy = if ordinal == REFERENCE { parts.reference.clone() } else { parts.get(&request.database, ordinal)? };
        resolutions.into_iter().try_for_each(|&Resolution { transaction, commit, .. }| match (ordinal, commit) {
            (REFERENCE, Some(timestamp)) => parts.tracker.commit(transaction, timestamp),
            _ if request.lazy => Ok(copy.resolve_lazily(transaction, commit)?),
            _ => Ok(copy.resolve(transaction, commit)?),
        })
    });
    resolved.into_iter().collect()
}
