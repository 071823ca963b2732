//! Which partitions a query reads at all: equality on every column of a shard key leaves one.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use stoa_columnstore::partition_of;
use stoa_exec::Parameters;
use stoa_exec::internal::{ParameterValues, shard_hashes_with};
use stoa_plan::{Node, Plan, Query, Scan};

use super::Database;

/// The database with the partitions that a query reads.
pub(super) fn narrowed(database: Arc<Database>, query: &Query) -> Arc<Database> {
    let read = partitions_read(query, database.masters.len());
    restricted(database, query, read)
}

fn restricted(database: Arc<Database>, query: &Query, read: Option<BTreeSet<usize>>) -> Arc<Database> {
    // Any leaf has all REFERENCE tables, whichever partitions are off line.
    let read = if reads_partitions(query) { read } else { Some(BTreeSet::new()) };
    match read {
        Some(read) => Arc::new(database.only(&read)),
        None => database,
    }
}

/// The leaves of a query with parameters, and the partitions that it reads there.
pub(super) fn readers(
    database: &Arc<Database>,
    query: &Query,
    values: &ParameterValues,
) -> stoa_engine::Result<BTreeMap<String, Vec<u32>>> {
    let read = partitions_read_with(query, &values.iter().cloned().collect(), database.masters.len());
    match read.as_ref().filter(|read| read.len() == 1 && database.read.is_none()).and_then(BTreeSet::first) {
        // A lookup by key costs the same for any number of partitions.
        Some(&only) => Ok(BTreeMap::from([(database.master(only as u32)?, vec![only as u32])])),
        None => restricted(database.clone(), query, read).readers(),
    }
}

/// The partitions, of so many, that hold every row that a query can read; `None`: all of them.
pub(super) fn partitions_read(query: &Query, partitions: usize) -> Option<BTreeSet<usize>> {
    partitions_read_with(query, &Parameters::default(), partitions)
}

fn partitions_read_with(query: &Query, parameters: &Parameters, partitions: usize) -> Option<BTreeSet<usize>> {
    let mut read = BTreeSet::new();
    let mut plans: Vec<&Plan> = query.plans();
    while let Some(plan) = plans.pop() {
        if let Node::Scan(scan) = &plan.node
            && !scan.reference
            && !scan.is_external()
        {
            read.extend(shard_hashes_with(scan, parameters)?.into_iter().map(|hash| partition_of(hash, partitions)));
        }
        plans.extend(plan.inputs());
    }
    (read.len() < partitions && !read.is_empty()).then_some(read)
}

/// The names of the tables that a query scans.
pub(super) fn tables_read(query: &Query) -> Vec<String> {
    let names: BTreeSet<&String> = query.scans().into_iter().map(|scan| &scan.table).collect();
    names.into_iter().cloned().collect()
}

/// Whether a query reads a REFERENCE table.
pub(super) fn reads_reference(query: &Query) -> bool {
    scans(query, &|scan| scan.reference)
}

/// Whether a query reads a table whose rows are in partitions.
pub(super) fn reads_partitions(query: &Query) -> bool {
    scans(query, &|scan| !scan.reference && !scan.is_external())
}

/// Whether a query has such a scan.
fn scans(query: &Query, is_one: &dyn Fn(&Scan) -> bool) -> bool {
    let mut plans: Vec<&Plan> = query.plans();
    while let Some(plan) = plans.pop() {
        if let Node::Scan(scan) = &plan.node
            && is_one(scan)
        {
            return true;
        }
        plans.extend(plan.inputs());
    }
    false
}
