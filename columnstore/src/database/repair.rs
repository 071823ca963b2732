//! Online verification of segments, and the exchange of healthy data between copies.
//!
//! Copies of a partition have identical files, so one file replaces another. Copies of a REFERENCE table have the same rows, but
//! not always in the same files, so the whole table may have to be replaced.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use roaring::RoaringBitmap;

use super::Database;
use crate::catalog::Catalog;
use crate::catalog::segment_changes::retire;
use crate::disk::reserve::Purpose;
use crate::error::corrupt;
use crate::log::{Change, SegmentEntry};
use crate::segment::{FileFingerprint, Segment, StoredSegment};
use crate::table::{Partition, Stored, Table, distinct_files};
use crate::{Error, Result};

/// A check returns to its caller after this time, so that it can be cancelled.
const CHECK_SLICE: Duration = Duration::from_millis(100);

/// The result of [`Database::check_segments`] or [`Database::check_log`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CheckedSegments {
    /// What was wrong with each file that is healthy now.
    pub repaired: Vec<String>,
    /// The same for files that could not be repaired.
    pub damaged: Vec<String>,
    /// The ID with which to continue, if segments are left.
    pub next: Option<u64>,
}

impl CheckedSegments {
    /// Calls `check` with the ID to begin at until no segment is left, and combines the results.
    ///
    /// # Errors
    /// The first of `check`.
    pub fn collect<E>(mut check: impl FnMut(u64) -> std::result::Result<Self, E>) -> std::result::Result<Self, E> {
        let mut all = check(0)?;
        while let Some(first) = all.next {
            let part = check(first)?;
            all.next = part.next.filter(|next| *next > first);
            all.add(part);
        }
        Ok(all)
    }

    /// Adds the findings of another check.
    pub fn add(&mut self, other: CheckedSegments) {
        self.repaired.extend(other.repaired);
        self.damaged.extend(other.damaged);
    }
}

/// Tries to repair the files that reads have found damaged. The next read of one reports a failure.
pub fn repair_damaged(database: &Database) {
    for segment in database.catalog().segment_files().filter(|segment| segment.file().is_damaged()) {
        drop(segment.file().check());
    }
}

impl Database {
    /// Verifies and repairs segments of one table or of all, in the order of their IDs from `first` on, for a short time.
    #[must_use]
    pub fn check_segments(&self, table: Option<&str>, first: u64) -> CheckedSegments {
        let catalog = self.catalog();
        let mut segments: Vec<&Arc<Segment>> = match table {
            Some(name) => distinct_files(catalog.table(name).into_iter().flat_map(|table| table.segments())).collect(),
            None => catalog.segment_files().collect(),
        };
        segments.retain(|segment| segment.id() >= first);
        segments.sort_unstable_by_key(|segment| segment.id());
        let (began, mut checked) = (Instant::now(), CheckedSegments::default());
        for segment in segments {
            match segment.file().check() {
                Ok((_, repaired)) => checked.repaired.extend(repaired.into_iter().chain(segment.index_files().check())),
                Err(error) => checked.damaged.push(error.to_string()),
            }
            if began.elapsed() >= CHECK_SLICE {
                checked.next = Some(segment.id() + 1);
                break;
            }
        }
        checked
    }

    /// Up to `most` bytes of a segment file, for the repair of another copy. The file is verified if `offset` is 0. It is not
    /// repaired, because two copies would wait for each other.
    ///
    /// # Errors
    /// [`Error::Invalid`] if there is no such file that is healthy; [`Error::Io`].
    pub fn read_segment(&self, file: FileFingerprint, offset: u64, most: usize) -> Result<Vec<u8>> {
        let catalog = self.catalog();
        let mut same = catalog.segment_files().filter(|segment| segment.fingerprint() == file).map(|segment| segment.file());
        let healthy = same.find(|file| match offset {
            0 => file.verify().inspect_err(|error| file.note_damaged(error)).is_ok(),
            _ => !file.is_damaged(),
        });
        healthy.ok_or_else(|| Error::Invalid("no healthy copy of the file is here".into()))?.read_part(offset, most)
    }

    /// The tables that are known to have a damaged file.
    #[must_use]
    pub fn damaged_tables(&self) -> Vec<Arc<Table>> {
        let mut tables = self.tables();
        tables.retain(|table| table.segments().flat_map(|segment| segment.files()).any(StoredSegment::is_damaged));
        tables
    }

    /// A manifest with the newest state of one table, for [`Database::replace_table`].
    ///
    /// # Errors
    /// [`Error::NoSuchTable`]; [`Error::InDoubt`] if a prepared transaction changes the table.
    pub fn table_manifest(&self, name: &str) -> Result<Vec<u8>> {
        let catalog = self.catalog();
        let (next_table_id, next_segment_id) = (catalog.next_table_id, catalog.next_segment_id);
        let tables = std::iter::once(Arc::clone(settled(&catalog, name)?)).collect();
        Catalog { tables, next_table_id, next_segment_id, ..Catalog::new(Arc::clone(&self.files)) }.encode(0)
    }

    /// Replaces the rows of a table of one partition with those of another copy, in one commit. `manifest` and `fetch` call
    /// [`Database::table_manifest`] and [`Database::read_segment`] there.
    ///
    /// Both copies must take part in every transaction, which is prepared on both before it commits on either. So the other copy has
    /// all commits that were here before the call. If no row is deleted here meanwhile, equal row counts prove equal rows.
    ///
    /// # Errors
    /// A retryable one if the table changed meanwhile; those of the functions; [`Error::Corrupt`], [`Error::Io`].
    pub fn replace_table<E: From<Error>>(
        self: &Arc<Self>,
        name: &str,
        manifest: impl FnOnce() -> std::result::Result<Vec<u8>, E>,
        fetch: impl Fn(FileFingerprint) -> std::result::Result<Vec<u8>, E>,
    ) -> std::result::Result<(), E> {
        let table = Arc::clone(settled(&self.catalog(), name)?);
        let (other, _) = Catalog::decode(&manifest()?, &self.files).map_err(|what| corrupt(self.root(), &what))?;
        let other = other.named(name)?;
        let changed = || Error::Conflict(format!("table '{name}' was changed"));
        let shape = |table: &Table| (table.rows(), table.def.version(), table.def.column_numbers().to_vec());
        let is_same = shape(&table) == shape(other) && table.def.columns == other.def.columns;
        let ([ours], [theirs], true) = (&table.partitions[..], &other.partitions[..], is_same) else {
            return Err(changed().into());
        };
        let mut segments =
            Vec::from_iter(self.import_segments(&table, theirs, fetch)?.segments.iter().map(SegmentEntry::of_stored));
        if theirs.memory.rows() > 0 {
            let (written, _) = self.write_segments(&table, 0, &theirs.memory.live(u64::MAX)?.0, Purpose::Reclaim)?;
            segments.extend(written.iter().map(|segment| SegmentEntry::of(segment, RoaringBitmap::new())));
        }
        self.commit(|head| {
            let now = settled(&head.catalog, name)?;
            if now.id != table.id || now.def != table.def || !has_only_grown(ours, &now.partitions[0]) {
                return Err(changed());
            }
            let removed = table.segments().map(|segment| segment.id()).collect();
            Ok((vec![Change::Rewrite { table: table.id, partition: 0, through: ours.memory.next(), removed, segments }], ()))
        })?;
        retire(&self.catalog(), table.segments());
        table.segments().flat_map(|segment| segment.files()).for_each(StoredSegment::note_repaired);
        Ok(())
    }

    /// Stores and verifies the segments of another copy under new IDs.
    fn import_segments<E: From<Error>>(
        &self,
        table: &Table,
        theirs: &Partition,
        fetch: impl Fn(FileFingerprint) -> std::result::Result<Vec<u8>, E>,
    ) -> std::result::Result<Partition, E> {
        let (mut ids, mut claims, mut imported) = (BTreeMap::new(), BTreeMap::new(), Partition::default());
        for file in distinct_files(theirs.segments.iter().map(|stored| &stored.segment)) {
            let (id, claim) = self.new_segment(table.id, 0)?;
            ids.insert(file.id(), id);
            claims.insert(id, claim);
        }
        for stored in &theirs.segments {
            let entry = SegmentEntry::of_stored(stored).renumbered(|id| ids[&id]);
            let stored = self.files.stored(&table.def, (table.id, 0), &entry, &[&imported]);
            for (part, claim) in stored.segment.parts().filter_map(|part| Some((part, claims.remove(&part.id())?))) {
                let bytes = fetch(part.fingerprint())?;
                part.own_file(claim);
                part.file().store(&bytes)?;
            }
            imported.segments.push(stored);
        }
        Ok(imported)
    }
}

/// A table that no prepared transaction changes.
fn settled<'a>(catalog: &'a Catalog, name: &str) -> Result<&'a Arc<Table>> {
    let table = catalog.named(name)?;
    if catalog.is_prepared(table.id, 0) {
        return Err(Error::InDoubt(format!("a transaction on table '{name}' is about to commit")));
    }
    Ok(table)
}

/// Whether no row was deleted or moved.
fn has_only_grown(before: &Partition, now: &Partition) -> bool {
    let state = |stored: &Stored| (stored.segment.id(), stored.deleted_rows());
    let Some((kept, added)) = now.segments.split_at_checked(before.segments.len()) else { return false };
    kept.iter().map(state).eq(before.segments.iter().map(state))
        && added.iter().all(|stored| stored.deleted.is_none())
        && (before.memory.first(), before.memory.deleted()) == (now.memory.first(), now.memory.deleted())
}
