//! What a leaf has for tables of `information_schema`, as Arrow IPC streams.

use stoa_columnstore::StorageListing;
use stoa_exec::MetricsHistory;
use stoa_rpc::ipc::one_chunk;
use stoa_rpc::leaf::{REFERENCE, StorageDetail, StorageRequest};
use stoa_rpc::{Failure, Result};

use crate::databases::Databases;

/// What tables take in the partitions that are asked for.
pub fn storage(databases: &Databases, request: &StorageRequest) -> Result<Vec<u8>> {
    let (reference, ordinals): (Vec<u32>, Vec<u32>) = request.ordinals.iter().partition(|ordinal| **ordinal == REFERENCE);
    let tables = databases.tables(&request.database, &ordinals, &request.tables, 0)?;
    let mut listing = StorageListing::new(stoa_columnstore::StorageRequest {
        detail: match request.detail {
            StorageDetail::Columns => stoa_columnstore::StorageDetail::Columns,
            StorageDetail::Segments => stoa_columnstore::StorageDetail::Segments,
            StorageDetail::ColumnSegments => stoa_columnstore::StorageDetail::ColumnSegments,
            StorageDetail::MaterializedViews => stoa_columnstore::StorageDetail::MaterializedViews,
        },
        tables: request.tables.clone(),
        columns: request.columns.clone(),
        partitions: None,
    });
    for table in tables.all(!reference.is_empty())? {
        listing.add(&table, table.name())?;
    }
    one_chunk(&listing.finish()?)
}

/// The metrics of the process over the last hour.
pub fn metrics(names: &[String]) -> Result<Vec<u8>> {
    one_chunk(&MetricsHistory::of_process().listing(names).map_err(Failure::from)?)
}
