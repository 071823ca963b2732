//! What the tables of a database take on its leaves, for `information_schema`.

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
        let database = self.readable()?;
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
                },
                tables: request.tables.clone(),
                columns: request.columns.clone(),
            };
            let chunk = self.shared.leaves.leaf(address)?.storage(&question).map_err(|e| at(address, e))?;
            read_chunk(chunk)
        })?;
        let rows = leaves.into_iter().zip(asked).flat_map(|((address, _), (_, batches))| {
            batches.into_iter().map(move |rows| NodeRows { address: address.clone(), rows })
        });
        Ok(rows.collect())
    }
}
