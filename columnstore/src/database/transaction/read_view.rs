//! The read view of a locking transaction: its queries keep one snapshot, while its writes move on to newer ones. This is InnoDB's
//! REPEATABLE READ.
//!
//! A query sees the rows of the read view that the transaction has not replaced, and the rows that it has inserted. Each write therefore
//! *hides* the older versions of its rows, which it finds by address if they are the same row, and otherwise by the table's identity key.
//! Where that cannot give a consistent table, the write still succeeds and only a later query of the table fails.
//! On a cluster, an older version can be in another partition: see [`super::displaced_keys`].

use std::collections::BTreeMap;
use std::sync::Arc;

use arrow::array::ArrayRef;
use parking_lot::Mutex;
use roaring::RoaringTreemap;
use stoa_schema::names::TableName;

use super::displaced_keys::visit_keys;
use super::write_set::{HiddenRows, TableChanges, forwarding_addresses};
use super::{IN_DOUBT_TIMEOUT, Transaction};
use crate::database::snapshots::View;
use crate::table::Table;
use crate::table::address::RowLocation;
use crate::table::keys::SoughtKeys;
use crate::table::row_set::{RowSet, segment_addresses};
use crate::{Error, Reads, Result, TableKind};

pub(super) struct ReadView {
    pub snapshot: View,
    /// Queries see it, instead of the snapshot of the writes.
    pub is_active: bool,
    /// By ID, a changed table as writes and as queries last saw it.
    tables: Mutex<BTreeMap<u64, [Arc<Table>; 2]>>,
}

impl ReadView {
    /// Its version of a table; `None` if that has another definition, or did not exist.
    fn version_of(&self, table: &Table) -> Result<Option<Arc<Table>>> {
        self.snapshot.settle(&[table.name()], IN_DOUBT_TIMEOUT)?;
        Ok(self.snapshot.table_of(table.id).filter(|old| table.def.is_compatible_with(&old.def)))
    }

    fn with_changes(&self, changed: &TableChanges) -> Result<Arc<Table>> {
        if changed.truncated {
            return Ok(Arc::clone(&changed.table));
        }
        let mut tables = self.tables.lock();
        if let Some([_, table]) = tables.get(&changed.base.id).filter(|[written, _]| Arc::ptr_eq(written, &changed.table)) {
            return Ok(Arc::clone(table));
        }
        let name = changed.base.shown_name();
        let old = self.version_of(&changed.base)?.ok_or_else(|| Error::Altered(name.into()))?;
        let hidden = changed.hidden.as_ref().filter(|hidden| !hidden.is_incomplete && hidden.duplicates.is_subset(&hidden.rows));
        let conflict =
            || Error::Conflict(format!("the snapshot of table '{name}' cannot show this transaction's rows, which were changed"));
        let mut table = Table::clone_of(&old);
        for (ordinal, RowSet(rows)) in RowSet(hidden.ok_or_else(conflict)?.rows.clone()).by_partition() {
            Arc::make_mut(&mut table.partitions[ordinal as usize]).delete(&rows)?;
        }
        for (partition, part) in table.partitions.iter_mut().enumerate() {
            let added = changed.added(partition);
            if added.rows() > 0 {
                let part = Arc::make_mut(part);
                part.segments.extend(added.segments);
                part.own = added.own;
            }
        }
        let table = Arc::new(table);
        tables.insert(table.id, [Arc::clone(&changed.table), Arc::clone(&table)]);
        Ok(table)
    }
}

impl Transaction {
    /// Makes [`Transaction::query_table`] return the read view with the transaction's changes, until the next
    /// [`Transaction::refresh`]. The read view is the snapshot at the first call.
    #[doc(hidden)]
    pub fn rewind(&mut self) {
        let new = || ReadView { snapshot: self.snapshot.clone(), is_active: true, tables: Mutex::default() };
        self.read_view.get_or_insert_with(new).is_active = true;
        self.hide_earlier_changes();
    }

    /// A table as a query sees it, which waits as [`Transaction::settle`] does. Its scans add to the read set, if reads are validated.
    ///
    /// # Errors
    /// Those of [`Transaction::settle`]; a conflict if the transaction's changes do not apply to the snapshot of the query.
    #[doc(hidden)]
    pub fn query_table(&self, name: &str) -> Result<Option<Arc<Table>>> {
        let Some(view) = self.read_view.as_ref().filter(|view| view.is_active && !TableName::decode(name).is_temporary()) else {
            self.settle(name)?;
            return Ok(self.rebased(name)?.map(|table| self.recording(table)));
        };
        let changed = self.snapshot.table(name).and_then(|table| self.changed.lock().get(&table.id).cloned());
        match changed {
            Some(changed) => view.with_changes(&changed).map(Some),
            None => view.snapshot.settle(&[name], IN_DOUBT_TIMEOUT).map(|()| view.snapshot.table(name)),
        }
    }

    /// Completes the changes that predate the read view. It has the rows that they delete, unless they conflict with it.
    pub(super) fn hide_earlier_changes(&mut self) {
        let Some(ReadView { snapshot, .. }) = &self.read_view else { return };
        for changed in self.changed.get_mut().values_mut().filter(|changed| changed.hidden.is_none()) {
            let settled = snapshot.settle(&[changed.base.name()], IN_DOUBT_TIMEOUT);
            let state = snapshot.state_of(changed.base.id);
            let rows =
                settled.and_then(|()| changed.validate(&state, &forwarding_addresses(&self.database)).map(|(_, rows)| rows));
            let is_incomplete = rows.is_err();
            let rows = rows.into_iter().flatten().fold(RoaringTreemap::new(), |all, rows| all | rows);
            Arc::make_mut(changed).hidden = Some(HiddenRows { rows, is_incomplete, ..HiddenRows::default() });
        }
    }

    /// The version of a table in the read view, if queries can see changes of it there.
    pub(super) fn old_version(&self, table: &Table) -> Result<Option<Arc<Table>>> {
        self.read_view.as_ref().filter(|_| !table.def.is_temporary()).map_or(Ok(None), |view| view.version_of(table))
    }

    /// The rows of the read view that are older versions of these committed rows of the snapshot.
    pub(super) fn hidden_by_delete(&self, base: &Arc<Table>, deleted: &[(usize, RoaringTreemap)]) -> Result<HiddenRows> {
        let mut hidden = HiddenRows::default();
        let Some(old) = self.old_version(base)? else { return Ok(hidden) };
        for (partition, rows) in deleted {
            if Arc::ptr_eq(&old.partitions[*partition], &base.partitions[*partition]) {
                hidden.rows |= rows;
                continue;
            }
            let mut rows = rows.clone();
            hidden.take_same(&old, *partition, &mut rows);
            if rows.is_empty() {
                continue;
            }
            hidden.add_unmatched(&old, base, &rows)?;
            if let Some(number) = identity_key(&old) {
                visit_keys(base, number, &rows, &mut |values| hidden.add_key(&old, *partition, number, values))?;
                continue;
            }
            let forwards = forwarding_addresses(&self.database);
            for (_, forward) in
                forwards.iter().rev().filter(|(_, forward)| (forward.table, forward.partition) == (old.id, *partition))
            {
                forward.trace_back(old.ordinal(*partition), &mut rows);
                hidden.take_same(&old, *partition, &mut rows);
            }
            // Any row of the read view could be an older version of a newer one.
            hidden.is_incomplete |= !rows.is_empty();
        }
        Ok(hidden)
    }

    /// The rows of the read view that share a unique key with new rows of a partition. `key_values` returns some of their columns.
    pub(super) fn hidden_by_insert(
        &self,
        base: &Table,
        partition: usize,
        key_values: &dyn Fn(&[u32]) -> Result<Vec<ArrayRef>>,
    ) -> Result<HiddenRows> {
        let mut hidden = HiddenRows::default();
        // In an unchanged partition, the transaction has deleted such rows.
        let old = self.old_version(base)?.filter(|old| !Arc::ptr_eq(&old.partitions[partition], &base.partitions[partition]));
        let Some(old) = old else { return Ok(hidden) };
        for (number, key) in old.def.unique_keys.iter().enumerate() {
            hidden.add_key(&old, partition, number, key_values(&key.columns)?)?;
        }
        Ok(hidden)
    }
}

impl HiddenRows {
    /// Adds the rows in a partition of the read view that have these values of a unique key.
    pub(super) fn add_key(&mut self, old: &Arc<Table>, partition: usize, number: usize, values: Vec<ArrayRef>) -> Result<()> {
        let (def, reads) = (&old.def, Reads::of(old));
        let sought = SoughtKeys::of_key(def, &def.unique_keys[number].columns, values);
        let found = sought.find(def, number, &old.partitions[partition])?;
        let rows = if identity_key(old) == Some(number) { &mut self.rows } else { &mut self.duplicates };
        rows.extend(found.into_iter().map(|(_, place)| place.address(old.ordinal(partition))));
        reads.check()
    }

    /// Moves the rows here that the read view has at the same address. Addresses are not reused, so a live row was live then.
    fn take_same(&mut self, old: &Table, partition: usize, rows: &mut RoaringTreemap) {
        let (part, ordinal, all) = (&old.partitions[partition], old.ordinal(partition), rows.clone());
        let in_memory = |number| RowLocation::Memory(number).address(ordinal);
        let segments = part.segments.iter().map(|stored| segment_addresses(stored.segment.id(), ordinal));
        for range in segments.chain(std::iter::once(in_memory(part.memory.first())..in_memory(part.memory.next()))) {
            if !range.is_empty() && !rows.is_empty() {
                rows.remove_range(range);
            }
        }
        self.rows |= all - &*rows;
    }
}

/// The key by which newer rows hide older ones. Entries of a key table are not versions of each other: they may stand for different rows.
fn identity_key(table: &Table) -> Option<usize> {
    table.def.identity_key().filter(|_| table.def.kind() != TableKind::GlobalKey)
}
