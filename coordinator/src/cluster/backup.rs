//! BACKUP of a database whose partitions are on leaves.
//!
//! Every leaf lets commits wait on the masters that it has; when all do, each takes its states, and commits go on. A state is what a
//! crash at that time would have left: a transaction that is in doubt in one partition commits if the state of the deciding partition has
//! the decision. The masters must be the same when all is taken: a leaf that was replaced meanwhile may not have its new orders yet.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use stoa_backup::{CLUSTER, Copied, Place, new_name};
use stoa_catalog::{Catalog, Database};
use stoa_columnstore::encode_definition;
use stoa_engine::internal::{account_document, save_accounts};
use stoa_engine::{ClusterStore as _, Definitions, Error, Result, Store, summary};
use stoa_exec::CancelToken;
use stoa_rpc::backup::{BackupPlace, BackupSetup, FrozenPartition, LeafBackup};
use stoa_rpc::leaf::REFERENCE;
use stoa_rpc::{Failure, FailureKind};

use super::fragments::{at, in_parallel};
use super::{Cluster, Shared};

/// The states of all partitions at one point in time.
struct Frozen {
    leaves: Vec<OneLeaf>,
    /// Transactions in doubt that commit.
    committed: Vec<u64>,
    definitions: Definitions,
}

struct OneLeaf {
    address: String,
    backup: Arc<dyn LeafBackup>,
    partitions: Vec<FrozenPartition>,
}

/// Copies a database to a place; what was done, for people.
pub(crate) fn backup(
    shared: &Shared,
    name: &str,
    to: &str,
    full: bool,
    accounts: Option<&dyn Store>,
    cancel: &CancelToken,
) -> Result<String> {
    let accounts = accounts.map(account_document).transpose()?;
    let name = &shared.admin.resolve(name)?.name.clone();
    // A leaf that was away when a table was altered may not have the new definition.
    Cluster::internal(name, shared).send_definitions();
    let cancelled = || cancel.check().is_err();
    let place = Place::open(to, true, &cancelled)?;
    let mut frozen = shared.retry_limit.retry(cancel, || freeze(shared, &shared.admin.catalog().current_name(name)))?;
    let lsns = frozen.leaves.iter().flat_map(|leaf| &leaf.partitions).map(|partition| partition.lsn);
    let backup = new_name(lsns.max().unwrap_or(0));
    place.begin(&backup, &frozen.definitions.database)?;
    accounts.map_or(Ok(()), |document| save_accounts(&place, &backup, document))?;
    let target = BackupPlace { place: to.to_owned(), name: backup.clone() };
    let copies = in_parallel(&frozen.leaves, |leaf| {
        let mut sum = Copied::default();
        for partition in &leaf.partitions {
            cancel.check().map_err(|e| Failure::new(FailureKind::Cancelled, e.to_string()))?;
            let copied = leaf.backup.copy(partition.ordinal, &target, full, &frozen.committed);
            let copied = copied.map_err(|e| at(&leaf.address, e))?;
            sum += Copied { files: copied.files, bytes: copied.bytes, kept: copied.kept, kept_bytes: copied.kept_bytes };
        }
        Ok(sum)
    })?;
    let mut all = Copied::default();
    copies.into_iter().for_each(|copied| all += copied);
    frozen.definitions.bytes = Some(all.bytes + all.kept_bytes);
    place.finish(&backup, CLUSTER, &frozen.definitions.encode()?)?;
    Ok(summary(&backup, all))
}

/// Takes the states of all partitions as of one point in time.
fn freeze(shared: &Shared, name: &str) -> Result<Frozen> {
    let before = shared.admin.catalog();
    let database = before.database(name).map_err(|e| Error::Invalid(e.to_string()))?;
    let mut asked = shared.admin.database(name)?.placement()?;
    let definitions = Definitions::of(database);
    if definitions.tables.iter().any(|definition| definition.table().reference)
        && let Some(ordinals) = asked.values_mut().next()
    {
        ordinals.push(REFERENCE);
    }
    let tables: Vec<Vec<u8>> = definitions.tables.iter().map(|definition| encode_definition(definition.table())).collect();
    let asked: Vec<(String, Vec<u32>)> = asked.into_iter().collect();
    let begun = in_parallel(&asked, |(address, ordinals)| {
        let setup = BackupSetup { database: name.to_lowercase(), ordinals: ordinals.clone(), tables: tables.clone() };
        let backup = shared.leaves.leaf(address)?.backup(setup).map_err(|e| at(address, e))?;
        Ok((address.clone(), backup))
    })?;
    let leaves = in_parallel(&begun, |(address, backup)| {
        let partitions = backup.freeze().map_err(|e| at(address, e))?;
        Ok(OneLeaf { address: address.clone(), backup: backup.clone(), partitions })
    })?;
    shared.admin.confirm()?;
    if !is_same(database, &shared.admin.catalog()) {
        let what = format!("partitions or tables of '{name}' changed while the backup was starting");
        return Err(Error::retryable(what));
    }
    let committed = committed(&leaves)?;
    Ok(Frozen { leaves, committed, definitions })
}

/// Whether a database still has the same masters and definitions.
fn is_same(before: &Database, now: &Catalog) -> bool {
    let masters = |database: &Database| database.partitions.iter().map(|p| (p.term, p.copies.master)).collect::<Vec<_>>();
    now.database(&before.name).is_ok_and(|now| {
        masters(now) == masters(before)
            && (&now.tables, &now.views, now.redundancy) == (&before.tables, &before.views, before.redundancy)
    })
}

/// The transactions in doubt that the partitions that decide on them commit.
fn committed(leaves: &[OneLeaf]) -> Result<Vec<u64>> {
    let mut doubts: BTreeMap<u32, BTreeSet<u64>> = BTreeMap::new();
    for (transaction, decider) in leaves.iter().flat_map(|leaf| &leaf.partitions).flat_map(|p| &p.in_doubt) {
        doubts.entry(*decider).or_default().insert(*transaction);
    }
    let mut committed = Vec::new();
    for leaf in leaves {
        for partition in &leaf.partitions {
            if let Some(transactions) = doubts.get(&partition.ordinal) {
                let transactions: Vec<u64> = transactions.iter().copied().collect();
                let found = leaf.backup.committed(partition.ordinal, &transactions).map_err(|e| at(&leaf.address, e))?;
                committed.extend(found);
            }
        }
    }
    Ok(committed)
}
