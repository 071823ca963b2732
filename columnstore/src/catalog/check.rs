//! Offline verification of a data directory: `stoa check`.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use arrow::array::Array;

use super::recovery::recover;
use super::{Catalog, Files, directory};
use crate::disk::LocalDisk;
use crate::index::summary::summarize;
use crate::log::journal::Journal;
use crate::predicate::Predicate;
use crate::segment::{Column, FilterCounters, Segment};
use crate::table::statistics::compare;
use crate::table::{Scanned, Stored, Table};
use crate::{Datum, Error, Result};

/// A damaged file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Damage {
    /// The file.
    pub path: PathBuf,
    /// What is wrong with it.
    pub what: String,
}

/// The result of a verification.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CheckReport {
    /// Tables.
    pub tables: u64,
    /// Segments.
    pub segments: u64,
    /// Rows of the tables, those in memory too.
    pub rows: u64,
    /// Bytes of the segments.
    pub bytes: u64,
    /// The LSN of the last commit.
    pub lsn: u64,
    /// What is damaged.
    pub damages: Vec<Damage>,
}

impl CheckReport {
    /// Verifies every byte of a data directory that is not open, without changing any: manifest and log; the checksums and values
    /// of all segments, and their zone maps, indexes and unique keys against the values; the unique keys of rows in memory. Rows
    /// must be in their partition: `part` is the ordinal of the partition that the directory is, and the number of partitions.
    /// `progress` gets the number of verified segments and of all.
    ///
    /// # Errors
    /// [`Error::Locked`], [`Error::Version`], [`Error::Io`]: the directory could not be verified. Damage is not an error.
    /// [`Error::Invalid`] if its leaf has to replay its journal first.
    pub fn of(root: &Path, part: Option<(u32, u32)>, progress: &dyn Fn(u64, u64)) -> Result<CheckReport> {
        if !root.is_dir() {
            return Err(Error::Invalid(format!("{} is not a directory", root.display())));
        }
        directory::check_before_lock(&LocalDisk, root)?;
        let _lock = directory::take_lock(root)?;
        Journal::check_replayed(root)?;
        let files = Arc::new(Files::new(Arc::new(LocalDisk), root.to_path_buf()));
        let mut report = CheckReport::default();
        let read = Catalog::load(&files).and_then(|(mut catalog, first_log)| {
            recover(&mut catalog, first_log, &mut |_, _| Ok(()))?;
            Ok(catalog)
        });
        match read {
            Ok(catalog) => report.look_at(&catalog, part, progress),
            Err(Error::Corrupt { path, what }) => report.damages.push(Damage { path, what }),
            Err(other) => return Err(other),
        }
        Ok(report)
    }

    fn look_at(&mut self, catalog: &Catalog, part: Option<(u32, u32)>, progress: &dyn Fn(u64, u64)) {
        (self.tables, self.lsn) = (catalog.tables.len() as u64, catalog.sequence);
        let all = catalog.segments().count() as u64;
        for table in catalog.tables.values() {
            for stored in table.partitions.iter().flat_map(|part| &part.segments) {
                progress(self.segments, all);
                self.segments += 1;
                self.look_at_segment(table, stored);
            }
            self.bytes += table.bytes_on_disk();
            self.rows += table.rows();
            self.look_at_keys(table, part, &catalog.files.root);
        }
        progress(all, all);
    }

    fn look_at_segment(&mut self, table: &Table, stored: &Stored) {
        let segment = &stored.segment;
        for (ordinal, column) in table.def.columns.iter().enumerate() {
            let found = look_at_column(segment, ordinal);
            // A read error of the disk takes precedence, since it explains the rest.
            if let Err(error) = segment.pin(ordinal).map(drop).and(found) {
                self.found(segment.path(), error, &format!("column '{}': ", column.name));
            }
        }
    }

    /// Verifies that unique keys are unique, and that rows are in the partition of their shard key.
    fn look_at_keys(&mut self, table: &Arc<Table>, part: Option<(u32, u32)>, root: &Path) {
        for number in 0..table.partitions.len() {
            let units = match table.scanned(number) {
                Ok(units) => units,
                Err(error) => {
                    self.found(root, error, &format!("table '{}', rows in the log: ", table.name()));
                    continue;
                }
            };
            let whole = table.partitions.len() as u32;
            // A directory of a leaf is one partition of every table; a copy of a REFERENCE table has all rows.
            let place = if whole > 1 { Some((number as u32, whole)) } else { part.filter(|_| !table.def.reference) };
            let segments = table.partitions[number].segments.len();
            for (i, Scanned { segment, deleted, .. }) in units.into_iter().enumerate() {
                let stored = Stored { segment, deleted };
                let shard = place.map_or(Ok(()), |place| look_at_shard(table, place, &stored));
                let Err(error) = shard.and_then(|()| look_at_unique(table, number, &stored)) else { continue };
                if i < segments {
                    self.found(stored.segment.path(), error, "");
                } else {
                    self.found(root, error, &format!("table '{}', partition {number}, rows in the log: ", table.name()));
                }
            }
        }
    }

    fn found(&mut self, path: &Path, error: Error, what: &str) {
        let damage = match error {
            Error::Corrupt { path, what } => Damage { path, what },
            other => Damage { path: path.to_path_buf(), what: format!("{what}{other}") },
        };
        if !self.damages.contains(&damage) {
            self.damages.push(damage);
        }
    }
}

fn look_at_column(segment: &Segment, ordinal: usize) -> Result<()> {
    let column = &*segment.pin(ordinal)?;
    let values = segment.values(ordinal, 0, segment.rows(), None)?;
    let wrong = |what: &str| Err(Error::Invalid(format!("{what} differs from the values")));
    let footer = segment.pin_footer(ordinal, &[])?;
    let (stated, found) = (footer.zone(), summarize(&values, 0).zone);
    if values.len() != segment.rows() || stated.nulls != values.null_count() as u64 {
        return wrong("the number of rows or NULLs");
    }
    if !same(&stated.min, &found.min) || !same(&stated.max, &found.max) {
        return wrong("the zone map");
    }
    if !segment.has_keys_of(ordinal, &values)? {
        return wrong("the summary of the collation keys");
    }
    if let Some(index) = column.bitmap_index() {
        index.check(&values)?;
    }
    // The smallest and largest value of each block must be found through its zone map and index.
    for first in (0..segment.rows()).step_by(crate::BLOCK_ROWS) {
        let rows = crate::BLOCK_ROWS.min(segment.rows() - first);
        let zone = summarize(&values.slice(first, rows), 0).zone;
        for bound in [&zone.min, &zone.max].into_iter().flatten() {
            if zone.exact && !finds(column, first, rows, bound)? {
                return wrong("a block's zone map or index");
            }
        }
    }
    Ok(())
}

/// Whether two bounds are equal, NaN to itself too.
fn same(a: &Option<Datum>, b: &Option<Datum>) -> bool {
    match (a, b) {
        (Some(a), Some(b)) => compare(a, b).is_eq(),
        (a, b) => a.is_none() && b.is_none(),
    }
}

/// Whether a filter for a value finds a row of a block.
fn finds(column: &Column, first: usize, rows: usize, value: &Datum) -> Result<bool> {
    let bound = || Some((value.clone(), true));
    let filter = column.prepare(&Predicate::Range { low: bound(), high: bound() });
    let mut mask = vec![u64::MAX; rows.div_ceil(64)];
    if !rows.is_multiple_of(64)
        && let Some(last) = mask.last_mut()
    {
        *last = (1 << (rows % 64)) - 1;
    }
    column.filter_prepared(&filter, first, rows, &mut mask, &mut FilterCounters::default())?;
    Ok(mask.iter().any(|word| *word != 0))
}

/// Verifies that rows are in the partition of their shard key, `ordinal` of `partitions`.
fn look_at_shard(table: &Table, (ordinal, partitions): (u32, u32), stored: &Stored) -> Result<()> {
    if table.def.shard_key.is_empty() {
        return Ok(());
    }
    let keys = table.def.comparison_keys(&table.def.shard_key, stored.segment.whole(&table.def.shard_key)?);
    for (row, hash) in (0u32..).zip(crate::shard_hashes(&keys)) {
        let home = crate::partition_of(hash, partitions as usize);
        if home != ordinal as usize && !stored.is_deleted(row) {
            let what = format!("row {row} belongs to partition {home} of {partitions}, but is in partition {ordinal}");
            return Err(Error::Invalid(what));
        }
    }
    Ok(())
}

fn look_at_unique(table: &Arc<Table>, partition: usize, stored: &Stored) -> Result<()> {
    for (number, key) in table.def.unique_keys.iter().enumerate() {
        let values = stored.segment.whole(&key.columns)?;
        let sought = crate::table::keys::SoughtKeys::of_key(&table.def, &key.columns, values.clone());
        // A table from an earlier release may hold both 0.0 and -0.0, which is no damage.
        let has_zero = |row| values.iter().any(|column| crate::values::normal::is_float_zero(column, row));
        let mut seen = std::collections::HashMap::new();
        for (row, place) in sought.find(&table.def, number, &table.partitions[partition])? {
            if !stored.is_deleted(row as u32) && seen.insert(row, place).is_some_and(|other| other != place) && !has_zero(row) {
                return Err(Error::Invalid(format!("row {row}: another row has the same {} {}", key.name, sought.text(row))));
            }
        }
    }
    Ok(())
}
