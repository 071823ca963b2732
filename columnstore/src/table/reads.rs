//! Detection of read errors and changes in mapped files: whether everything that a result was computed from was intact
//! ([`crate::disk::mapped`]).

use std::sync::Arc;

use parking_lot::Mutex;

use crate::disk::mapped::failed;
use crate::segment::ticks;
use crate::{Result, Table};

/// A streaming query checks its files again after this many times the duration of the last check, which bounds their cost to 1%.
const CHECK_SPACING: u64 = 100;

/// The reads of a query, from its start. Clones share the tables.
#[derive(Clone)]
pub struct Reads {
    /// The number of failed pages at the start.
    since: u64,
    tables: Arc<Mutex<Tables>>,
}

#[derive(Default)]
struct Tables {
    /// Each table, with the time at which its scan began. Lookups have none.
    all: Vec<(Arc<Table>, Option<u64>)>,
    /// The number of failed pages when the scans were last checked, and when the next check is due, in [`ticks`].
    scans_checked: Option<(u64, u64)>,
}

impl Default for Reads {
    /// Starts without tables.
    fn default() -> Reads {
        Reads { since: failed(), tables: Arc::default() }
    }
}

impl Reads {
    /// Starts with a table.
    #[must_use]
    pub fn of(table: &Arc<Table>) -> Reads {
        let reads = Reads::default();
        reads.add(table);
        reads
    }

    /// Starts with a table that is scanned.
    pub(crate) fn of_scan(table: &Arc<Table>) -> Reads {
        let reads = Reads::default();
        reads.add_scan(table);
        reads
    }

    /// Adds a table in which rows are looked up.
    pub fn add(&self, table: &Arc<Table>) {
        self.tables.lock().all.push((Arc::clone(table), None));
    }

    /// Adds a table that is scanned. The files that the scan uses are checked for changes before and after it.
    pub fn add_scan(&self, table: &Arc<Table>) {
        let mut tables = self.tables.lock();
        // A query opens a scan per partition, and per iteration of a recursive CTE.
        if tables.all.iter().any(|(known, began)| began.is_some() && Arc::ptr_eq(known, table)) {
            return;
        }
        let began = ticks();
        table.segments().flat_map(|segment| segment.files()).for_each(|file| file.begin_scan(began));
        tables.all.push((Arc::clone(table), Some(began)));
        tables.scans_checked = None;
    }

    /// To be called after the tables were read and before results are returned. Further calls are cheap while no disk fails.
    ///
    /// # Errors
    /// If results may be computed from unreadable or changed bytes; retryable if the file is repaired.
    pub fn check(&self) -> Result<()> {
        self.check_tables(false)
    }

    /// As [`Reads::check`], when nothing more is read.
    ///
    /// # Errors
    /// As [`Reads::check`].
    pub fn finish(&self) -> Result<()> {
        self.check_tables(true)?;
        self.tables.lock().all.retain(|(_, began)| began.is_none());
        Ok(())
    }

    fn check_tables(&self, last: bool) -> Result<()> {
        let (mut tables, failed) = (self.tables.lock(), failed());
        let now = tables.all.iter().any(|(_, began)| began.is_some()).then(ticks);
        let due = now.filter(|now| last || tables.scans_checked.is_none_or(|(known, due)| known != failed || *now >= due));
        for (table, began) in &tables.all {
            let mut files = table.segments().flat_map(|segment| segment.files());
            match began {
                Some(began) if due.is_some() => {
                    files.try_for_each(|file| file.check_scan(*began, self.since))?;
                }
                None if failed != self.since => files.try_for_each(|file| file.check_reads(self.since))?,
                _ => {}
            }
        }
        if let Some(began) = due {
            tables.scans_checked = Some((failed, began + (ticks() - began) * CHECK_SPACING));
        }
        Ok(())
    }

    /// The result, or the read error if there is one.
    ///
    /// # Errors
    /// As [`Reads::check`], and the other one if there is no such.
    pub fn checked<T, E: From<crate::Error>>(&self, result: std::result::Result<T, E>) -> std::result::Result<T, E> {
        self.check_tables(true)?;
        result
    }
}

#[cfg(test)]
mod tests {
    use arrow::datatypes::DataType;

    use super::*;
    use crate::definition::{BitmapIndex, ColumnDef, TableDef};

    #[test]
    fn the_scans_of_a_table_share_one_check() {
        let (name, ty, sql_type) = ("c".into(), DataType::Int64, "BIGINT".into());
        let columns = vec![ColumnDef { name, ty, nullable: true, bitmap_index: BitmapIndex::Auto, sql_type }];
        let def = Arc::new(TableDef { name: "t".into(), columns, partitions: 2, ..TableDef::default() });
        let table = Arc::new(Table::new(0, def, vec![]));
        let reads = Reads::of_scan(&table);
        reads.add_scan(&table);
        assert_eq!(reads.tables.lock().all.len(), 1);
    }
}
