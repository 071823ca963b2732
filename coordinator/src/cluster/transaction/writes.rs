//! Routes the inserts and deletes of a transaction to its leaves.

use arrow::array::RecordBatch;
use stoa_catalog::FeatureLevel;
use stoa_columnstore::internal::has_global_keys;
use stoa_columnstore::{RowNames, RowSet, TableDef};
use stoa_engine::Result;
use stoa_exec::CancelToken;
use stoa_rpc::internal::Step;
use stoa_rpc::ipc::one_chunk;
use stoa_rpc::leaf::{NumberedRows, REFERENCE};

use super::global_keys::{Routed, delete_entries, entries};
use super::participants::{Calls, Purpose, on_each};
use super::reads::rows_read;
use super::{ClusterTransaction, Place, ROWS_AT_ONCE, numbered};

/// Addresses that one call carries as a list.
const LIST_ROWS: usize = 1 << 17;
/// Addresses that one call carries as a bitmap, at about two bytes each at most.
const BITMAP_ROWS: u64 = 1 << 22;
/// Bytes up to which the rows of several partitions share a call.
const INSERT_BYTES: usize = 16 << 20;

impl ClusterTransaction {
    /// Leaves of feature level 0 assume that every TIME is a time of day.
    pub(in crate::cluster) fn check_times(&self, rows: &RecordBatch) -> Result<()> {
        if !rows.columns().iter().any(|column| stoa_engine::has_long_times(column)) {
            return Ok(());
        }
        let required = self.shared.admin.catalog().require(FeatureLevel::V1, "a TIME that is not a time of day");
        required.map_err(|error| stoa_engine::Error::Invalid(error.to_string()))
    }

    /// Errors name rows by `numbers`, or by position if that is empty.
    /// `commits`: as in [`ClusterTransaction::change`].
    pub(super) fn add(
        &mut self,
        table: &str,
        (batch, numbers): (&RecordBatch, &[u32]),
        keeps_keys: bool,
        commits: Option<&CancelToken>,
    ) -> Result<u64> {
        self.usable()?;
        let def = self.def(table)?;
        let keeps_keys = keeps_keys && !(def.reference && self.checks_all_copies());
        let all = def.marked(&stoa_engine::conform(&def, batch, RowNames::default())?)?;
        self.check_times(&all)?;
        for first in (0..all.num_rows()).step_by(ROWS_AT_ONCE) {
            let batch = all.slice(first, ROWS_AT_ONCE.min(all.num_rows() - first));
            let parts: Vec<(Place, Vec<u32>)> = if def.reference {
                self.copies()?.into_iter().map(|copy| (copy, (0..batch.num_rows() as u32).collect())).collect()
            } else {
                self.split(&def, &batch)?
            };
            let (mut calls, keys) = (Calls::new(), if self.keeps_entries { vec![] } else { entries(self, &def, &batch)? });
            self.plan_inserts(&mut calls, Routed { def: def.clone(), rows: batch.clone(), parts }, (first, numbers), keeps_keys)?;
            keys.into_iter().try_for_each(|key| self.plan_inserts(&mut calls, key, (first, numbers), false))?;
            let added = self.change(calls, vec![], commits.filter(|_| first + ROWS_AT_ONCE >= all.num_rows()));
            if added.as_ref().is_err_and(|error| error.kind() == stoa_rpc::FailureKind::DuplicateKey) {
                self.note_read(&self.participants.database, &def.name)?;
            }
            added?;
            self.inserted += batch.num_rows() as u64;
        }
        self.note_write(&def, all.num_rows() as u64, 0);
        Ok(all.num_rows() as u64)
    }

    /// Adds the steps that insert rows. `first` is the position of their numbers.
    fn plan_inserts(
        &mut self,
        calls: &mut Calls,
        routed: Routed,
        (first, numbers): (usize, &[u32]),
        keeps_keys: bool,
    ) -> Result<()> {
        let Routed { def, rows: batch, parts } = routed;
        for ((address, ordinal), rows) in &parts {
            let (mut rows, steps) =
                (numbered(&self.participants, &batch, rows, first + 1)?, calls.entry(address.clone()).or_default());
            for number in &mut rows.numbers {
                *number = numbers.get(*number as usize - 1).copied().unwrap_or(*number);
            }
            self.volume.bytes += rows.chunk.len();
            match steps.last_mut() {
                Some(Step::Insert { table, partitions, .. }) if *table == def.name && self.may_share_call(partitions, &rows) => {
                    partitions.push((*ordinal, rows));
                }
                _ => steps.push(Step::Insert { table: def.name.clone(), partitions: vec![(*ordinal, rows)], keeps_keys }),
            }
        }
        self.touch(parts.into_iter().map(|(place, _)| place));
        Ok(())
    }

    /// An upsert has locked its new keys in one copy of a REFERENCE table only. In the others, another writer could still prepare them.
    fn checks_all_copies(&self) -> bool {
        self.participants.locks_writes
    }

    fn may_share_call(&self, partitions: &[(u32, NumberedRows)], more: &NumberedRows) -> bool {
        let bytes: usize = partitions.iter().map(|(_, rows)| rows.chunk.len()).sum();
        self.participants.level >= FeatureLevel::V1 && bytes + more.chunk.len() <= INSERT_BYTES
    }

    pub(super) fn remove(&mut self, table: &str, rows: &RowSet) -> Result<u64> {
        self.usable()?;
        let def = self.def(table)?;
        if def.reference || has_global_keys(&def) && !self.keeps_entries {
            rows.chunks(ROWS_AT_ONCE).try_for_each(|addresses| self.remove_with_values(&def, &addresses))?;
        } else {
            self.remove_by_address(&def, rows)?;
        }
        self.note_write(&def, 0, rows.len());
        Ok(rows.len())
    }

    fn remove_by_address(&mut self, def: &TableDef, rows: &RowSet) -> Result<()> {
        let mut calls = Calls::new();
        for (ordinal, rows) in rows.by_partition() {
            let (place, table) = (self.master(ordinal)?, || def.name.clone());
            let steps = calls.entry(place.0.clone()).or_default();
            if self.participants.level >= FeatureLevel::V1 {
                steps.extend(rows.pieces(BITMAP_ROWS).map(|rows| Step::DeleteSet {
                    table: table(),
                    ordinal,
                    rows: rows.to_bytes(),
                }));
            } else {
                steps.extend(rows.chunks(LIST_ROWS).map(|addresses| Step::Delete { table: table(), ordinal, addresses }));
            }
            self.touch([place]);
        }
        Ok(self.participants.run(&calls, Purpose::Statement).map(drop)?)
    }

    /// Deletes rows by address, which locks them. Their values then identify their other copies, or their entries in key tables.
    fn remove_with_values(&mut self, def: &TableDef, addresses: &[u64]) -> Result<()> {
        let (table, mut calls) = (|| def.name.clone(), Calls::new());
        for ((leaf, ordinal), rows) in self.by_place(def, addresses)? {
            let addresses = Vec::from_iter(rows.into_iter().map(|(_, address)| address));
            let read = Step::Read { table: table(), ordinal, addresses: addresses.clone() };
            calls.entry(leaf.clone()).or_default().extend([read, Step::Delete { table: table(), ordinal, addresses }]);
            self.touch((!def.reference).then_some((leaf, ordinal)));
        }
        let rows = rows_read(def, self.participants.run(&calls, Purpose::Statement)?, addresses.len())?;
        if !def.reference {
            return delete_entries(self, def, &rows);
        }
        self.change_other_copies(vec![Step::DeleteRows {
            table: table(),
            ordinal: REFERENCE,
            chunk: one_chunk(&def.marked(&rows)?)?,
        }])
    }

    /// Repeats a change to the copy of a REFERENCE table that queries read.
    pub(super) fn change_other_copies(&mut self, mut steps: Vec<Step>) -> Result<()> {
        if steps.is_empty() {
            return Ok(());
        }
        for step in &mut steps {
            if let Step::Insert { keeps_keys, .. } = step {
                *keeps_keys &= !self.checks_all_copies();
            }
        }
        let (home, copies) = (self.home()?, self.copies()?);
        let calls = on_each(copies.iter().filter(|copy| **copy != home).map(|(address, _)| address.clone()), &steps);
        self.touch(copies.into_iter().chain([home]));
        Ok(self.participants.run(&calls, Purpose::Statement).map(drop)?)
    }
}
