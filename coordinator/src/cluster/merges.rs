//! Segment merges on the leaves: OPTIMIZE TABLE and SHOW MERGE STATUS.

use stoa_columnstore::internal::global_keys;
use stoa_columnstore::{MergeState, MergeStatus};
use stoa_engine::{Result, existing};
use stoa_exec::CancelToken;
use stoa_rpc::Cause;
use stoa_rpc::leaf::{OptimizeHow, REFERENCE};
use stoa_sql::Optimize;

use super::Cluster;
use super::fragments::{at, in_parallel};

impl Cluster {
    pub(super) fn optimize_on_leaves(&self, table: &str, how: Optimize) -> Result<()> {
        if let Some((other, table)) = self.elsewhere(table) {
            return other.optimize_on_leaves(table, how);
        }
        let def = existing(self, table)?;
        if def.revision() <= def.version() {
            // A leaf that missed a change of indexes refuses no plan, and DDL recovery may not have reached it yet.
            self.shared.retry_limit.retry(&CancelToken::default(), || self.send_definition(&def))?;
        }
        let how = match how {
            Optimize::Merge => OptimizeHow::Merge,
            Optimize::Full => OptimizeHow::Full,
            Optimize::Flush => OptimizeHow::Flush,
        };
        let database = self.view()?;
        in_parallel(&database.leaves, |address| {
            let leaf = self.shared.leaves.leaf(address)?;
            let optimize = |table: &str| leaf.optimize(&database.name, table, how).map_err(|e| at(address, e));
            optimize(&def.name)?;
            global_keys(&def).try_for_each(|key| match optimize(&key.table_name()) {
                // ALTER TABLE has just dropped or rebuilt the key.
                Err(failure) if failure.cause == Cause::NoTable => Ok(()),
                done => done,
            })
        })?;
        Ok(())
    }

    /// Of the masters; of REFERENCE tables, one copy.
    pub(super) fn merge_status_of_leaves(&self) -> Result<Vec<MergeStatus>> {
        let database = self.view()?;
        let asked = in_parallel(&database.leaves, |address| {
            self.shared.leaves.leaf(address)?.merge_status(&database.name).map_err(|e| at(address, e))
        })?;
        let mut all = Vec::new();
        for (number, (address, partitions)) in database.leaves.iter().zip(asked).enumerate() {
            let shown = |ordinal: u32| match ordinal {
                REFERENCE => number == 0,
                ordinal => database.masters.get(ordinal as usize).is_some_and(|master| master.as_ref() == Some(address)),
            };
            for one in partitions.into_iter().filter(|one| shown(one.ordinal)) {
                all.push(MergeStatus {
                    table: one.table,
                    partition: if one.ordinal == REFERENCE { 0 } else { one.ordinal },
                    segments: one.segments,
                    to_merge: one.to_merge,
                    rows_in_memory: one.rows_in_memory,
                    deleted_rows: one.deleted_rows,
                    state: MergeState::named(&one.state),
                    error: Some(one.error).filter(|error| !error.is_empty()),
                });
            }
        }
        all.retain(|one| {
            database
                .tables
                .get(&one.table.to_lowercase())
                .is_some_and(|def| !def.is_dropped() && def.kind() != stoa_columnstore::TableKind::GlobalKey)
        });
        all.sort_by_key(|one| (one.table.to_lowercase(), one.partition));
        Ok(all)
    }
}
