//! What the tables of a database take on its leaves, for `information_schema`.

use std::sync::Arc;
use std::time::Duration;

use stoa_columnstore::{StorageDetail, StorageRequest};
use stoa_engine::{NodeRows, Result, RetryLimit};
use stoa_exec::CancelToken;
use stoa_rpc::ipc::read_chunk;
use stoa_rpc::leaf::{self, REFERENCE};

use super::Cluster;
use super::fragments::{at, in_parallel};

/// Time in which replicas take over: a list of what is stored waits for them at most so long.
const FAILOVER: Duration = Duration::from_secs(5);

impl Cluster {
    /// Of each partition its master is asked, and one leaf about the REFERENCE tables.
    pub(super) fn storage_of_leaves(&self, request: &StorageRequest) -> Result<Vec<NodeRows>> {
        let limit = RetryLimit(self.shared.retry_limit.0.min(FAILOVER));
        limit.retry(&CancelToken::default(), || self.ask_storage(request))
    }

    fn ask_storage(&self, request: &StorageRequest) -> Result<Vec<NodeRows>> {
        // Views are catalog objects, so they are listed even if some of their states are out of reach.
        let allows_gaps = request.detail == StorageDetail::MaterializedViews;
        let mut database = self.readable()?;
        if allows_gaps {
            if database.leaves.is_empty() {
                return Ok(vec![]);
            }
            let online = (0..database.masters.len()).filter(|ordinal| database.masters[*ordinal].is_some());
            database = Arc::new(database.only(&online.collect()));
        }
        let mut placement = database.placement()?;
        placement.entry(database.home()?.clone()).or_default().push(REFERENCE);
        let leaves: Vec<(String, Vec<u32>)> = placement.into_iter().collect();
        let asked = in_parallel(&leaves, |(address, ordinals)| {
            // REFERENCE tables have one partition.
            let is_wanted = |ordinal: &u32| {
                let ordinal = if *ordinal == REFERENCE { 0 } else { *ordinal };
                request.partitions.as_ref().is_none_or(|wanted| wanted.contains(&ordinal))
            };
            let question = leaf::StorageRequest {
                database: database.name.clone(),
                ordinals: ordinals.iter().copied().filter(is_wanted).collect(),
                detail: match request.detail {
                    StorageDetail::Columns => leaf::StorageDetail::Columns,
                    StorageDetail::Segments => leaf::StorageDetail::Segments,
                    StorageDetail::ColumnSegments => leaf::StorageDetail::ColumnSegments,
                    StorageDetail::MaterializedViews => leaf::StorageDetail::MaterializedViews,
                },
                tables: request.tables.clone(),
                columns: request.columns.clone(),
            };
            match self.shared.leaves.leaf(address).and_then(|leaf| leaf.storage(&question).map_err(|e| at(address, e))) {
                Err(_) if allows_gaps => Ok(vec![]),
                chunk => Ok(read_chunk(chunk?)?.1),
            }
        })?;
        let rows = leaves
            .into_iter()
            .zip(asked)
            .flat_map(|((address, _), batches)| batches.into_iter().map(move |rows| NodeRows { address: address.clone(), rows }));
        Ok(rows.collect())
    }
}
