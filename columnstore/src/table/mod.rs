//! Tables as immutable snapshots: a query sees the rows that were committed when it started.

pub(crate) mod address;
pub(crate) mod base_row;
pub(crate) mod bounds;
pub(crate) mod by_address;
pub(crate) mod footprint;
pub(crate) mod key_conflict;
pub(crate) mod keys;
pub(crate) mod listing;
pub(crate) mod lookup;
pub(crate) mod materialized;
pub(crate) mod memory;
pub(crate) mod reads;
pub(crate) mod row_set;
mod sorted_keys;
pub(crate) mod statistics;

use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};

use arrow::array::{ArrayRef, RecordBatch};
use parking_lot::Mutex;
use roaring::RoaringBitmap;

use crate::definition::TableDef;
use crate::definition::conform::{ColumnRules, RowNames, columns_by_rules};
use crate::definition::global_keys::shown_name;
use crate::segment::Segment;
use crate::{Error, Result};
use address::RowLocation;
use footprint::Footprint;
use memory::{MemoryRows, Run};
use statistics::{LazyColumns, LazyStatistics, SegmentStatistics, TableStatistics, table_statistics};

/// Rows of a transaction that is not committed have numbers from here on.
pub(crate) const OWN_ROWS: u64 = 1 << 48;

/// A snapshot of a table.
pub struct Table {
    /// Its number, unique in the data directory and never used again.
    pub id: u64,
    /// Its definition; the number of partitions is filled in.
    pub def: Arc<TableDef>,
    /// Its partitions.
    pub partitions: Vec<Arc<Partition>>,
    /// The ordinal in its database of each partition, where that is not its place here.
    ordinals: Option<Vec<u32>>,
    statistics: LazyStatistics,
    column_statistics: OnceLock<LazyColumns>,
    /// Shared by all snapshots with this definition.
    rules: Arc<OnceLock<Vec<ColumnRules>>>,
    /// The read sets that its scans add to.
    footprints: Vec<Arc<Mutex<Footprint>>>,
}

/// A part of a table's rows: those whose shard key hashes to it.
#[derive(Clone)]
pub struct Partition {
    /// Its segments, in the order of their commit.
    pub segments: Vec<Stored>,
    /// Rows that are in no segment yet.
    pub(crate) memory: MemoryRows,
    /// Rows of the transaction that reads.
    pub(crate) own: MemoryRows,
    /// Shared with the states before and after a commit.
    pub(crate) statistics: Arc<SegmentStatistics>,
}

/// A segment with its deleted rows.
#[derive(Clone)]
pub struct Stored {
    /// The segment.
    pub segment: Arc<Segment>,
    /// Deleted rows.
    pub deleted: Option<Arc<RoaringBitmap>>,
}

/// A segment as a scan reads it.
pub struct Scanned {
    /// The segment: stored, or rows in memory.
    pub segment: Arc<Segment>,
    /// Deleted rows.
    pub deleted: Option<Arc<RoaringBitmap>>,
    /// The address of its first row; those of the others follow.
    pub address: u64,
}

impl Stored {
    pub(crate) fn new(segment: Arc<Segment>, deleted: RoaringBitmap) -> Stored {
        Stored { segment, deleted: (!deleted.is_empty()).then(|| Arc::new(deleted)) }
    }

    pub(crate) fn is_deleted(&self, row: u32) -> bool {
        self.deleted.as_ref().is_some_and(|deleted| deleted.contains(row))
    }

    /// The positions of the rows that are not deleted.
    pub(crate) fn live(&self) -> RoaringBitmap {
        let mut live = RoaringBitmap::new();
        live.insert_range(0..self.segment.rows() as u32);
        self.deleted.iter().for_each(|deleted| live -= &**deleted);
        live
    }

    /// A segment in which only these rows are not deleted.
    pub(crate) fn with_live(segment: Arc<Segment>, live: RoaringBitmap) -> Stored {
        let inverse = Stored::new(segment, live);
        let mut deleted = inverse.live();
        deleted.optimize();
        Stored::new(inverse.segment, deleted)
    }

    /// Rows that are deleted.
    #[must_use]
    pub fn deleted_rows(&self) -> u64 {
        self.deleted.as_ref().map_or(0, |deleted| deleted.len())
    }

    /// Rows that are not deleted.
    #[must_use]
    pub fn rows(&self) -> u64 {
        self.segment.rows() as u64 - self.deleted_rows()
    }
}

/// A part for each file of some segments.
pub(crate) fn distinct_files<'a>(segments: impl Iterator<Item = &'a Arc<Segment>>) -> impl Iterator<Item = &'a Arc<Segment>> {
    let mut seen = BTreeSet::new();
    segments.flat_map(Segment::parts).filter(move |part| !part.file().is_shared() || seen.insert(part.id()))
}

impl Default for Partition {
    fn default() -> Partition {
        Partition {
            segments: vec![],
            memory: MemoryRows::default(),
            own: MemoryRows::starting_at(OWN_ROWS),
            statistics: Arc::default(),
        }
    }
}

impl Table {
    pub(crate) fn new(id: u64, def: Arc<TableDef>, partitions: Vec<Arc<Partition>>) -> Table {
        let (statistics, column_statistics, rules) = Default::default();
        Table { id, def, partitions, ordinals: None, statistics, column_statistics, rules, footprints: Vec::new() }
    }

    /// A table made of partitions that may belong to several data directories. `def` has as many partitions; `ordinals` are their
    /// ordinals in the database.
    #[must_use]
    pub fn of_partitions(def: Arc<TableDef>, partitions: Vec<Arc<Partition>>, ordinals: Vec<u32>) -> Table {
        Table { ordinals: Some(ordinals), ..Table::new(0, def, partitions) }
    }

    /// A table of rows in memory, in one partition.
    ///
    /// # Errors
    /// [`Error::Invalid`] if the columns are not those of the definition.
    pub fn of_rows(def: Arc<TableDef>, columns: Vec<ArrayRef>) -> Result<Table> {
        if !columns.iter().map(|c| c.data_type()).eq(def.columns.iter().map(|c| &c.ty)) {
            return Err(Error::Invalid(format!("rows do not match the column types of table '{}'", def.name)));
        }
        let mut partition = Partition::default();
        partition.memory.push(columns.into())?;
        Ok(Table::new(0, def, vec![Arc::new(partition)]))
    }

    /// A copy to be changed.
    pub(crate) fn clone_of(table: &Table) -> Table {
        table.with_rows(table.partitions.clone())
    }

    fn with_rows(&self, partitions: Vec<Arc<Partition>>) -> Table {
        let (def, ordinals, rules) = (Arc::clone(&self.def), self.ordinals.clone(), Arc::clone(&self.rules));
        let (statistics, column_statistics, footprints) = Default::default();
        Table { id: self.id, def, partitions, ordinals, statistics, column_statistics, rules, footprints }
    }

    /// The columns of a batch as the table stores them.
    pub(crate) fn canonical_columns(&self, batch: &RecordBatch, names: RowNames) -> Result<Vec<ArrayRef>> {
        columns_by_rules(
            &self.def,
            self.rules.get_or_init(|| self.def.columns.iter().map(ColumnRules::of).collect()),
            batch,
            names,
        )
    }

    /// This table with a partition changed.
    pub(crate) fn with_partition(&self, number: usize, change: impl FnOnce(&mut Partition) -> Result<()>) -> Result<Table> {
        let mut partitions = self.partitions.clone();
        let Some(partition) = partitions.get_mut(number) else {
            return Err(Error::Invalid(format!("table '{}' has no partition {number}", self.name())));
        };
        change(Arc::make_mut(partition))?;
        Ok(self.with_rows(partitions))
    }

    /// This table without rows. New rows get numbers that were never used.
    pub(crate) fn emptied(&self) -> Table {
        let emptied = |part: &Arc<Partition>| {
            Arc::new(Partition { memory: MemoryRows::starting_at(part.memory.next()), ..Partition::default() })
        };
        let partitions = self.partitions.iter().map(emptied).collect();
        self.with_rows(partitions)
    }

    /// This table with another definition, an altered one: no segment is written.
    pub(crate) fn with_definition(&self, def: &Arc<TableDef>) -> Result<Table> {
        if self.def.partitions != def.partitions {
            return Err(Error::Invalid(format!("table '{}' cannot change its number of partitions", self.name())));
        }
        let stored = self.def.column_numbers();
        let altered = |part: &Arc<Partition>| {
            let segment =
                |stored: &Stored| Stored { segment: Arc::new(stored.segment.altered(def)), deleted: stored.deleted.clone() };
            let rows = |memory: &MemoryRows| memory.altered(|columns| def.columns_of(&stored, columns));
            let segments = part.segments.iter().map(segment).collect();
            Ok(Arc::new(Partition { segments, memory: rows(&part.memory)?, own: rows(&part.own)?, statistics: Arc::default() }))
        };
        let partitions = self.partitions.iter().map(altered).collect::<Result<_>>()?;
        Ok(Table { ordinals: self.ordinals.clone(), ..Table::new(self.id, Arc::clone(def), partitions) })
    }

    /// Its name, as declared.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.def.name
    }

    /// Its name in errors.
    pub(crate) fn shown_name(&self) -> &str {
        shown_name(&self.def)
    }

    /// The ordinal in its database of a partition.
    pub(crate) fn ordinal(&self, partition: usize) -> u32 {
        self.ordinals.as_ref().map_or(partition as u32, |ordinals| ordinals[partition])
    }

    /// The partition with this ordinal.
    pub(crate) fn partition_of(&self, ordinal: u32) -> Option<usize> {
        match &self.ordinals {
            Some(ordinals) => ordinals.iter().position(|o| *o == ordinal),
            None => Some(ordinal as usize).filter(|partition| *partition < self.partitions.len()),
        }
    }

    /// Whether a partition can hold a row whose shard key has one of these hashes. A leaf's share of a database does not know the
    /// number of partitions, so the coordinator prunes those.
    #[must_use]
    pub fn may_hold(&self, partition: usize, hashes: &[u64]) -> bool {
        self.ordinals.is_some() || hashes.iter().any(|hash| crate::partition_of(*hash, self.partitions.len()) == partition)
    }

    /// The partition with the fewest rows.
    pub(crate) fn smallest_partition(&self) -> usize {
        (0..self.partitions.len()).min_by_key(|p| self.partitions[*p].rows()).unwrap_or(0)
    }

    /// Every segment of every partition.
    pub fn segments(&self) -> impl Iterator<Item = &Arc<Segment>> {
        self.partitions.iter().flat_map(|p| &p.segments).map(|stored| &stored.segment)
    }

    /// The scan units of a partition: its segments, then its runs in memory that have a live row.
    ///
    /// # Errors
    /// None: columns are opened when they are read.
    pub fn scanned(&self, partition: usize) -> Result<Vec<Scanned>> {
        self.note_scan(&|_| None);
        Ok(self.scan_units(partition))
    }

    /// The same for a scan that calls [`Table::note_scan`] itself.
    #[doc(hidden)]
    #[must_use]
    pub fn scan_units(&self, partition: usize) -> Vec<Scanned> {
        self.units_with(partition, &mut |_, _| true)
    }

    /// The same without the runs in memory in which no live row has a key with this hash. `skipped` gets the size of each.
    #[doc(hidden)]
    #[must_use]
    pub fn scan_units_of_key(&self, partition: usize, key: &[u32], hash: u64, skipped: &mut dyn FnMut(usize)) -> Vec<Scanned> {
        let key = Vec::from_iter(self.def.key_columns(key));
        self.units_with(partition, &mut |run, deleted| {
            // The live version of a row is its last.
            let is_found = run.index(&key).rows(hash).iter().rev().any(|row| deleted.is_none_or(|rows| !rows.contains(*row)));
            if !is_found {
                skipped(run.rows);
            }
            is_found
        })
    }

    fn units_with(&self, partition: usize, keeps: &mut impl FnMut(&Run, Option<&Arc<RoaringBitmap>>) -> bool) -> Vec<Scanned> {
        let Some(part) = self.partitions.get(partition) else { return vec![] };
        let ordinal = self.ordinal(partition);
        let stored = |stored: &Stored| Scanned {
            segment: Arc::clone(&stored.segment),
            deleted: stored.deleted.clone(),
            address: RowLocation::Segment { id: stored.segment.id(), row: 0 }.address(ordinal),
        };
        let mut all: Vec<Scanned> = part.segments.iter().map(stored).collect();
        for (run, deleted) in part.live_runs().filter(|(run, deleted)| keeps(run, *deleted)) {
            let segment = Arc::clone(run.segment(&self.def));
            all.push(Scanned { segment, deleted: deleted.cloned(), address: RowLocation::Memory(run.first).address(ordinal) });
        }
        all
    }

    /// Rows.
    #[must_use]
    pub fn rows(&self) -> u64 {
        self.partitions.iter().map(|p| p.rows()).sum()
    }

    /// Rows that are in memory only.
    #[must_use]
    pub fn rows_in_memory(&self) -> u64 {
        self.partitions.iter().map(|p| p.memory.rows() + p.own.rows()).sum()
    }

    /// Size of the segment files.
    #[must_use]
    pub fn bytes_on_disk(&self) -> u64 {
        distinct_files(self.segments()).map(|part| part.fingerprint().length).sum()
    }

    /// Statistics for the optimizer, put together from the segments' footers on first use. They stay in memory for the life of the
    /// snapshot.
    #[must_use]
    pub fn statistics(&self) -> &TableStatistics {
        self.statistics.with_sketches.get_or_init(|| table_statistics(self))
    }
}

impl Partition {
    /// Rows.
    #[must_use]
    pub fn rows(&self) -> u64 {
        self.segments.iter().map(Stored::rows).sum::<u64>() + self.memory.rows() + self.own.rows()
    }

    /// The runs in memory that have a live row, each with its deleted rows.
    fn live_runs(&self) -> impl Iterator<Item = (&Run, Option<&Arc<RoaringBitmap>>)> {
        self.memory.live_runs().chain(self.own.live_runs())
    }

    /// The segment with an ID.
    pub(crate) fn stored(&self, id: u64) -> Option<&Stored> {
        self.segments.iter().find(|stored| stored.segment.id() == id)
    }

    /// Any part of a segment that has the file with an ID.
    pub(crate) fn file(&self, id: u64) -> Option<&Arc<Segment>> {
        self.segments.iter().flat_map(|stored| stored.segment.parts()).find(|part| part.id() == id)
    }

    /// Whether a row is here and not deleted.
    pub(crate) fn is_live(&self, place: RowLocation) -> bool {
        match place {
            RowLocation::Memory(number) if number >= OWN_ROWS => self.own.is_live(number),
            RowLocation::Memory(number) => self.memory.is_live(number),
            RowLocation::Segment { id, row } => {
                self.stored(id).is_some_and(|s| (row as usize) < s.segment.rows() && !s.is_deleted(row))
            }
        }
    }
}
