//! The write set of a transaction: deleted rows as bitmaps, and inserted rows in memory or spilled to uncommitted segments.
//!
//! Spilled segments are ordinary segments in the transaction's view of the table, so scans, key checks and deletes need no special
//! case. Their files are deleted with the last savepoint that holds them, or by crash recovery, unless the commit attaches them.
//!
//! Savepoints share the changes of each table, so a statement copies only those that it writes. After a refresh they move to the new
//! snapshot when the table is next used, so a statement does not pay for the other tables either.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use arrow::array::{Array, ArrayRef};
use roaring::RoaringTreemap;

use super::Transaction;
use super::updates::insert_changes;
use crate::catalog::Catalog;
use crate::database::forward::{Forward, forwarded};
use crate::database::insert::RecordBudget;
use crate::database::writer::Load;
use crate::database::{Database, staging};
use crate::disk::reserve::Purpose;
use crate::log::{Change, SegmentEntry};
use crate::segment::NewFile;
use crate::segment::sort::sorted;
use crate::table::address::RowLocation;
use crate::table::base_row::BaseRows;
use crate::table::footprint::Footprint;
use crate::table::key_conflict::AddedRows;
use crate::table::memory::MemoryRows;
use crate::table::row_set::{RowSet, segment_addresses};
use crate::table::{OWN_ROWS, Partition, Stored, Table};
use crate::values::sizes::row_bytes;
use crate::{Error, Reads, Result};

/// The approximate size of a string view, of an entry in a key index, and of a row's position while it is sorted.
const ENTRY_BYTES: usize = 12;
/// A transaction that deletes more rows validates them before it takes the commit lock.
const MANY_ROWS: u64 = 4096;

/// The changes of one table, and the table with them applied.
#[derive(Clone)]
pub(in crate::database) struct TableChanges {
    /// The committed version that the changes apply to.
    pub(super) base: Arc<Table>,
    pub(super) table: Arc<Table>,
    /// The table is truncated, including rows of transactions that commit in between.
    pub(super) truncated: bool,
    /// By partition, the addresses of deleted rows, other than the transaction's own.
    pub(super) deleted: Vec<RoaringTreemap>,
    /// By partition, the size of the inserted rows in memory.
    buffered: Vec<usize>,
    /// The IDs of the uncommitted segments.
    spilled: BTreeSet<u64>,
    /// `None` if the changes predate the read view, or there is none.
    pub(super) hidden: Option<HiddenRows>,
}

/// How changes affect the read view ([`super::read_view`]), by its addresses.
#[derive(Clone, Default)]
pub(super) struct HiddenRows {
    /// Older versions of deleted and inserted rows.
    pub rows: RoaringTreemap,
    /// Other rows that share a unique key with an inserted one. Plans rely on unique keys, so queries must not see both.
    pub duplicates: RoaringTreemap,
    /// The older version of a deleted row cannot be identified.
    pub is_incomplete: bool,
    /// Values of global keys, each with the number of its key, that deleted rows had and the read view lacks.
    pub unmatched: Vec<(usize, Vec<ArrayRef>)>,
}

impl TableChanges {
    pub(super) fn new(base: &Arc<Table>, hidden: Option<HiddenRows>) -> TableChanges {
        TableChanges {
            base: Arc::clone(base),
            table: Arc::clone(base),
            truncated: false,
            deleted: vec![RoaringTreemap::new(); base.partitions.len()],
            buffered: vec![0; base.partitions.len()],
            spilled: BTreeSet::new(),
            hidden,
        }
    }

    pub(super) fn hide(&mut self, more: HiddenRows) {
        if let Some(hidden) = &mut self.hidden {
            hidden.rows |= more.rows;
            hidden.duplicates |= more.duplicates;
            hidden.is_incomplete |= more.is_incomplete;
            hidden.unmatched.extend(more.unmatched);
        }
    }

    pub(super) fn truncate(&mut self) {
        let unchanged = TableChanges::new(&self.base, self.hidden.take());
        *self = TableChanges { table: Arc::new(self.table.emptied()), truncated: true, ..unchanged };
    }

    /// Inserts rows of canonical columns into partitions, all or none.
    pub(super) fn insert(&mut self, parts: Vec<(usize, Vec<ArrayRef>, BaseRows)>) -> Result<()> {
        let mut table = Table::clone_of(&self.table);
        for (partition, columns, bases) in parts {
            let entries = 1 + table.def.unique_keys.len() + columns.iter().filter(|c| !c.data_type().is_primitive()).count();
            self.buffered[partition] += row_bytes(&columns, None) + columns.first().map_or(0, Array::len) * entries * ENTRY_BYTES;
            Arc::make_mut(&mut table.partitions[partition]).own.push_versions(columns.into(), bases)?;
        }
        self.table = Arc::new(table);
        Ok(())
    }

    /// Deletes rows, all or none. Returns the committed rows among them, by partition.
    pub(super) fn delete(&mut self, rows: &RowSet) -> Result<Vec<(usize, RoaringTreemap)>> {
        let missing = || Error::Invalid(format!("table '{}' has no such row to delete", self.table.name()));
        let (mut table, mut committed) = (Table::clone_of(&self.table), Vec::new());
        for (ordinal, RowSet(mut rows)) in rows.by_partition() {
            let partition = table.partition_of(ordinal).ok_or_else(missing)?;
            rows.optimize();
            Arc::make_mut(&mut table.partitions[partition]).delete(&rows).map_err(|_| missing())?;
            rows.remove_range(RowLocation::Memory(OWN_ROWS).address(ordinal)..);
            for id in &self.spilled {
                rows.remove_range(segment_addresses(*id, ordinal));
            }
            committed.push((partition, rows));
        }
        self.table = Arc::new(table);
        for (partition, rows) in &committed {
            self.deleted[*partition] |= rows;
        }
        Ok(committed)
    }

    /// Moves the inserted rows of a partition from memory to segments.
    fn spill(&mut self, database: &Database, partition: usize) -> Result<()> {
        let own = &self.table.partitions[partition].own;
        let mut segments = Vec::new();
        if own.rows() > 0 {
            let (columns, _) = own.live(u64::MAX)?;
            let (columns, _) = sorted(columns, &self.table.def)?;
            (segments, _) = database.write_segments(&self.table, partition, &columns, Purpose::Growth)?;
        }
        self.attach(partition, segments.into_iter().map(|segment| Stored { segment, deleted: None }).collect())?;
        self.table = Arc::new(self.table.with_partition(partition, |part| {
            // Numbers are not reused, so a stale address is an error and never another row.
            part.own = MemoryRows::starting_at(part.own.next());
            part.segments.retain(|stored| stored.rows() > 0 || !self.spilled.contains(&stored.segment.id()));
            Ok(())
        })?);
        self.buffered[partition] = 0;
        Ok(())
    }

    /// Adds uncommitted segments to a partition.
    pub(super) fn attach(&mut self, partition: usize, segments: Vec<Stored>) -> Result<()> {
        self.spilled.extend(segments.iter().map(|stored| stored.segment.id()));
        self.table = Arc::new(self.table.with_partition(partition, |part| {
            part.segments.extend(segments);
            Ok(())
        })?);
        Ok(())
    }

    pub(super) fn spilled(&self, partition: usize) -> impl Iterator<Item = &Stored> {
        let segments = if self.spilled.is_empty() { &[][..] } else { &self.table.partitions[partition].segments };
        segments.iter().filter(|stored| self.spilled.contains(&stored.segment.id()) && stored.rows() > 0)
    }

    /// The rows that were inserted into a partition.
    pub(super) fn added(&self, partition: usize) -> Partition {
        let own = self.table.partitions[partition].own.clone();
        Partition { segments: self.spilled(partition).cloned().collect(), own, ..Partition::default() }
    }

    /// The changes that add the inserted rows.
    pub(super) fn inserts(&self, database: &Database, budget: &mut RecordBudget) -> Result<Vec<Change>> {
        let mut changes = Vec::new();
        for (partition, part) in self.table.partitions.iter().enumerate() {
            let segments: Vec<SegmentEntry> = self.spilled(partition).map(SegmentEntry::of_stored).collect();
            if !segments.is_empty() {
                changes.push(Change::Attach { table: self.table.id, partition, segments });
            }
            if part.own.rows() > 0 {
                changes.extend(insert_changes(database, &self.table, partition, budget)?);
            }
        }
        Ok(changes)
    }

    /// Checks for conflicts with the commits up to a newer state. Returns its table, and the addresses of the deleted rows in it.
    pub(super) fn validate<'a>(
        &self,
        catalog: &'a Catalog,
        forwards: &[(u64, Arc<Forward>)],
    ) -> Result<(&'a Arc<Table>, Vec<RoaringTreemap>)> {
        let name = self.table.shown_name();
        let now = catalog.table_of(self.table.id).filter(|now| now.def.is_dropped() == self.table.def.is_dropped());
        let now = now.ok_or_else(|| Error::NoSuchTable(name.into()))?;
        now.def.check_writable()?;
        if !now.def.is_compatible_with(&self.table.def) {
            return Err(Error::Conflict(format!("table '{name}' was altered")));
        }
        let forwards = &forwards[..forwards.partition_point(|(lsn, _)| *lsn <= catalog.sequence)];
        let validated = |(partition, rows): (usize, &RoaringTreemap)| {
            let part = &now.partitions[partition];
            if self.truncated || Arc::ptr_eq(part, &self.base.partitions[partition]) {
                return Ok(rows.clone());
            }
            let rows = forwarded(forwards, now, partition, rows).filter(|rows| part.are_live(rows));
            let rows = rows.ok_or_else(|| Error::Conflict(format!("rows of table '{name}' were changed")))?;
            self.check_keys(now, partition, &rows)?;
            Ok(rows)
        };
        Ok((now, self.deleted.iter().enumerate().map(validated).collect::<Result<_>>()?))
    }

    /// Fails if a row that was committed since `base` has the key of an inserted row. The statements have checked the older rows.
    fn check_keys(&self, now: &Arc<Table>, partition: usize, deleted: &RoaringTreemap) -> Result<()> {
        if now.def.unique_keys.is_empty() || self.buffered[partition] == 0 && self.spilled.is_empty() {
            return Ok(());
        }
        let reads = Reads::of(now);
        reads.add(&self.table);
        let (since, except) = (Some(&*self.base.partitions[partition]), Some((deleted, now.ordinal(partition))));
        let (ours, theirs) = (self.added(partition), AddedRows { part: &now.partitions[partition], since, except });
        if let Some(key) = AddedRows::all(&ours).conflict(theirs, &now.def)? {
            return Err(Error::Conflict(format!("a row with the same {} was added to table '{}'", key.name, now.shown_name())));
        }
        reads.check()
    }

    /// The same changes on a newer state. Inserted rows keep their addresses.
    pub(super) fn rebased(&self, catalog: &Catalog, forwards: &[(u64, Arc<Forward>)]) -> Result<TableChanges> {
        let (now, deleted) = self.validate(catalog, forwards)?;
        let mut table = Table::clone_of(&self.table);
        for (partition, rows) in deleted.iter().enumerate() {
            if !self.truncated && !Arc::ptr_eq(&now.partitions[partition], &self.base.partitions[partition]) {
                let (mut part, added) = (Partition::clone(&now.partitions[partition]), self.added(partition));
                part.delete(rows)?;
                part.segments.extend(added.segments);
                part.own = added.own;
                table.partitions[partition] = Arc::new(part);
            }
        }
        let (truncated, buffered, spilled) = (self.truncated, self.buffered.clone(), self.spilled.clone());
        let hidden = self.hidden.clone();
        Ok(TableChanges { base: Arc::clone(now), table: Arc::new(table), truncated, deleted, buffered, spilled, hidden })
    }

    /// The keys that it deletes and inserts.
    pub(super) fn footprint(&self) -> Footprint {
        if self.truncated || self.is_large() || self.table.def.unique_keys.is_empty() {
            return Footprint::Table;
        }
        let mut footprint = Footprint::default();
        self.deleted.iter().for_each(|rows| footprint.add_addresses(&self.base, rows));
        let runs = self.table.partitions.iter().flat_map(|part| part.own.runs());
        runs.for_each(|run| footprint.add_rows(&self.table.def, &run.columns));
        footprint
    }

    pub(super) fn is_large(&self) -> bool {
        !self.spilled.is_empty() || self.deleted.iter().map(RoaringTreemap::len).sum::<u64>() > MANY_ROWS
    }
}

impl Transaction {
    /// The approximate size of the inserted rows that are in memory.
    #[must_use]
    pub fn buffered_bytes(&self) -> usize {
        self.changed.lock().values().flat_map(|changed| &changed.buffered).sum()
    }

    /// The approximate size of the rows that its log record would carry to all replicas together.
    #[doc(hidden)]
    #[must_use]
    pub fn replicated_bytes(&self) -> usize {
        self.buffered_bytes() * staging::replicas(&self.database)
    }

    /// Whether the required replicas have its loaded and spilled segments within `timeout`.
    ///
    /// # Errors
    /// [`Error::NotMaster`].
    #[doc(hidden)]
    pub fn wait_staged(&self, timeout: Duration) -> Result<bool> {
        let mut files = Vec::from_iter(self.loads.iter().flat_map(Load::segments).map(|segment| NewFile::of(segment)));
        for changed in self.pending() {
            let spilled = (0..changed.buffered.len()).flat_map(|partition| changed.spilled(partition));
            files.extend(spilled.map(|stored| NewFile::of(&stored.segment)));
        }
        staging::wait_for(&self.database, &files, timeout)
    }

    /// Moves the inserted rows of the partition that buffers the most from memory to uncommitted segments. They get new addresses.
    ///
    /// # Errors
    /// [`Error::Io`]; the rows stay in memory then.
    pub fn spill(&mut self) -> Result<()> {
        let largest = |changed: &TableChanges| changed.buffered.iter().copied().zip(0..).max().unwrap_or_default();
        let Some(changed) = self.changed.get_mut().values_mut().max_by_key(|changed| largest(changed)) else { return Ok(()) };
        let partition = largest(changed).1;
        Arc::make_mut(changed).spill(&self.database, partition)
    }

    /// A table of the snapshot with the transaction's changes.
    pub(super) fn rebased(&self, name: &str) -> Result<Option<Arc<Table>>> {
        let Some(table) = self.snapshot.table(name).or_else(|| self.adopt(name)) else { return Ok(None) };
        let mut all = self.changed.lock();
        let Some(changed) = all.get_mut(&table.id) else { return Ok(Some(table)) };
        if !Arc::ptr_eq(&table, &changed.base) {
            self.rebase(changed, &self.snapshot)?;
        }
        Ok(Some(Arc::clone(&changed.table)))
    }

    /// Applies changes to a snapshot. Forwarding addresses are kept since the first one, for savepoints.
    pub(super) fn rebase(&self, changed: &mut Arc<TableChanges>, snapshot: &super::View) -> Result<()> {
        if !changed.table.def.is_temporary() {
            *changed = Arc::new(changed.rebased(&snapshot.state_of(changed.base.id), &forwarding_addresses(&self.database))?);
        }
        Ok(())
    }

    /// Fails if it has lost against a transaction that is committed, so that waiting cannot help.
    pub(super) fn check_committed_conflicts(&self) -> Result<()> {
        let (catalog, forwards) = (self.database.catalog(), forwarding_addresses(&self.database));
        self.pending().iter().try_for_each(|changed| changed.validate(&catalog, &forwards).map(drop))
    }

    /// Whether a merge has removed a file that one of its patched segments uses.
    pub(super) fn has_orphans(&self) -> bool {
        let large = Vec::from_iter(self.pending().into_iter().filter(|changed| changed.is_large()));
        let newest = || Arc::clone(&self.database.head.lock().catalog);
        large.iter().any(|changed| !changed.orphans(&newest()).is_empty())
    }

    /// Rewrites those segments with all columns.
    pub(super) fn rewrite_orphans(&mut self) -> Result<()> {
        self.check_committed_conflicts()?;
        let newest = Arc::clone(&self.database.head.lock().catalog);
        for changed in self.changed.get_mut().values_mut() {
            changed.orphans(&newest).into_iter().try_for_each(|at| Arc::make_mut(changed).rewrite_orphan(&self.database, at))?;
        }
        Ok(())
    }

    /// Rebases large changes on the published state, so that only the commits after it are checked under the commit lock.
    pub(super) fn validate_early(&mut self) -> Result<()> {
        let all = self.changed.get_mut().values_mut();
        for changed in all.filter(|changed| changed.is_large() && !changed.table.def.is_temporary()) {
            let catalog = self.database.catalog();
            // The changes may have followed a definition that is not published yet.
            if catalog.table_of(changed.base.id).is_none_or(|now| now.def.revision() >= changed.base.def.revision()) {
                *changed = Arc::new(changed.rebased(&catalog, &forwarding_addresses(&self.database))?);
            }
        }
        Ok(())
    }
}

/// The forwarding addresses of all published moves that an open transaction may need.
pub(super) fn forwarding_addresses(database: &Database) -> Vec<(u64, Arc<Forward>)> {
    if database.forwards.load(Ordering::Acquire) { database.head.lock().forwards.clone() } else { Vec::new() }
}
