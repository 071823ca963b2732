//! Finds the one partition of a lookup by a global key, so that its cost does not grow with the cluster.
//!
//! The entry and the row are read at different times. That is safe because at most one row has the key: a row that is found is the whole
//! result, and without an entry the result was empty. Only an entry whose row is not found proves nothing.

use arrow::array::AsArray;
use arrow::datatypes::UInt64Type;
use stoa_columnstore::{TableDef, partition_of};
use stoa_exec::Parameters;
use stoa_exec::internal::{ParameterValues, shard_hashes_with};
use stoa_plan::internal::has_volatile_calls;
use stoa_plan::{ColumnId, DataType, Field, Node, Plan, Query, Scan, ScanColumn};

use super::{Cluster, encode, read_rows};
use crate::cluster::{Database, key_tables};

/// Where a lookup runs.
pub(super) struct Located {
    pub ordinal: u32,
    /// If not, any partition will do. It still checks that the plan is current.
    pub has_entry: bool,
}

/// Asks the key table. `None` unless the query reads one value of a global key.
pub(super) fn locate(cluster: &Cluster, database: &Database, query: &Query, values: &ParameterValues) -> Option<Located> {
    let scan = only_scan(&query.root).filter(|_| query.subplans.is_empty() && database.read.is_none())?;
    let owner = database.tables.get(&scan.table.to_lowercase()).filter(|owner| owner.revision() == scan.revision)?;
    let mut keys = key_tables::of(database, owner).ok()?.into_iter().filter(|(_, table)| !table.has_unique_prefix());
    let (entry, hash) = keys.find_map(|(global, table)| {
        let entry = entry_query(scan, &global.key.columns, &table)?.with_values(values);
        let hashes = shard_hashes_with(only_scan(&entry.root)?, &Parameters::default())?;
        (hashes.len() == 1 && !has_volatile_calls(&entry.root)).then(|| (entry, hashes[0]))
    })?;
    let partition = |hash| partition_of(hash, database.masters.len()) as u32;
    let address = database.master(partition(hash)).ok()?;
    let leaf = cluster.shared.leaves.leaf(&address).ok()?;
    let chunk = leaf.look_up(cluster.lookup_setup(database, &entry, (address, vec![partition(hash)])), encode(&entry).ok()?)?;
    let mut found: Vec<u64> = vec![];
    for rows in read_rows(chunk).ok()? {
        found.extend(rows.columns().first()?.as_primitive_opt::<UInt64Type>()?.values());
    }
    (found.len() <= 1)
        .then(|| Located { ordinal: partition(found.first().copied().unwrap_or(hash)), has_entry: !found.is_empty() })
}

/// The scan of a plan that returns no rows unless the scan does.
fn only_scan(mut plan: &Plan) -> Option<&Scan> {
    loop {
        match &plan.node {
            Node::Scan(scan) => return Some(scan),
            Node::Project { input, .. }
            | Node::Filter { input, .. }
            | Node::Sort { input, .. }
            | Node::Limit { input, .. }
            | Node::Exchange { input, .. } => plan = input,
            _ => return None,
        }
    }
}

/// The shard hashes of the entries that pass the filters of a scan on the columns of a key.
fn entry_query(scan: &Scan, key: &[u32], table: &TableDef) -> Option<Query> {
    let read = || scan.columns.iter().chain(&scan.filter_columns);
    let column = |(ordinal, source): (u32, &u32)| {
        Some(ScanColumn { ordinal, field: read().find(|own| own.ordinal == *source)?.field.clone() })
    };
    let filter_columns: Vec<ScanColumn> = (0..).zip(key).map(column).collect::<Option<_>>()?;
    let is_in_key = |id: &ColumnId| filter_columns.iter().any(|column| column.field.id == *id);
    let filters = scan.filters.iter().filter(|filter| filter.columns().iter().all(is_in_key)).cloned().collect();
    let id = ColumnId(read().map(|column| column.field.id.0).max()?.checked_add(1)?);
    let field = Field { id, name: table.columns.last()?.name.clone(), ty: DataType::UInt64, nullable: false };
    let entries = Scan {
        table: table.name.clone(),
        columns: vec![ScanColumn { ordinal: key.len() as u32, field: field.clone() }],
        filters,
        filter_columns,
        runtime_filters: vec![],
        reference: false,
        shard_key: table.encoded_shard_key(),
        revision: table.revision(),
    };
    Some(Query { subplans: vec![], root: Plan::new(Node::Scan(entries)), output: vec![field] })
}
