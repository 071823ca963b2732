//! The table that a session's write operator changes.

use std::path::Path;

use arrow::array::{ArrayRef, RecordBatch};
use stoa_columnstore::internal::Replaced;
use stoa_columnstore::{RowNames, RowSet, TableDef};
use stoa_error::FailureKind;
use stoa_exec::write::WriteTarget;

use super::row_check::RowChecker;
use crate::files::in_file;
use crate::{Error, Result, Transaction};

/// A transaction must see a table as the statement was planned for it.
pub(crate) fn check_same(transaction: &dyn Transaction, def: &TableDef) -> Result<()> {
    Ok(transaction.revision(&def.name).map_or(Ok(()), |seen| def.check_revision(seen))?)
}

/// Rows with all columns of a table.
pub(crate) fn table_batch(def: &TableDef, columns: Vec<ArrayRef>) -> Result<RecordBatch> {
    let columns = def.columns.iter().zip(columns).map(|(column, values)| (&column.name, values, true));
    Ok(RecordBatch::try_from_iter_with_nullable(columns).map_err(stoa_exec::Error::from)?)
}

/// Takes a number for each row.
pub(super) fn row_numbers(rows: &RecordBatch, numbers: &mut dyn Iterator<Item = u64>) -> Vec<u32> {
    numbers.take(rows.num_rows()).map(|number| number.try_into().unwrap_or(u32::MAX)).collect()
}

/// A table in a transaction of the store.
pub(crate) struct Target<'a> {
    pub transaction: &'a mut dyn Transaction,
    pub def: &'a TableDef,
    /// The row policies of the plan that writes to it.
    pub policies: Option<RowChecker<'a>>,
}

impl Target<'_> {
    /// Fails unless the row policies accept these rows.
    pub fn check_new(&self, rows: &RecordBatch) -> Result<()> {
        self.policies.map_or(Ok(()), |policies| policies.check_new(rows.columns(), None, Some(&*self.transaction)))
    }
}

impl WriteTarget for Target<'_> {
    type Error = Error;

    fn def(&self) -> &TableDef {
        self.def
    }

    fn duplicates(&self, rows: &RecordBatch) -> Result<Vec<(usize, u64)>> {
        let conflicts = self.transaction.duplicates(&self.def.name, rows)?;
        self.policies.map_or(Ok(()), |policies| policies.check_conflicts(&conflicts, &*self.transaction)).map(|()| conflicts)
    }

    fn read(&self, addresses: &[u64]) -> Result<Vec<ArrayRef>> {
        self.transaction.read(&self.def.name, addresses)
    }

    fn delete(&mut self, rows: &RowSet) -> Result<()> {
        self.transaction.delete_set(&self.def.name, rows).map(drop)
    }

    fn insert(&mut self, rows: &RecordBatch, numbers: &mut dyn Iterator<Item = u64>) -> Result<()> {
        self.check_new(rows)?;
        self.transaction.insert_numbered(&self.def.name, rows, &row_numbers(rows, numbers)).map(drop)
    }

    fn reinsert(&mut self, rows: &RecordBatch) -> Result<()> {
        self.check_new(rows)?;
        self.transaction.reinsert(&self.def.name, rows).map(drop)
    }

    fn reinsert_versions(&mut self, rows: &RecordBatch, replaced: Replaced<'_>) -> Result<()> {
        self.check_new(rows)?;
        self.transaction.reinsert_versions(&self.def.name, rows, replaced).map(drop)
    }

    fn read_columns(&self, addresses: &[u64], ordinals: &[u32]) -> Result<Vec<ArrayRef>> {
        match self.transaction.storage(&self.def.name) {
            Some((storage, table)) => Ok(storage.read_columns(&table, addresses, Some(ordinals))?),
            None => self.read(addresses).map(|all| ordinals.iter().map(|at| all[*at as usize].clone()).collect()),
        }
    }

    fn patch_memory(&self, address: u64, rows: u64, changed: &[u32]) -> Result<Option<usize>> {
        // Row policies test whole rows.
        let storage = self.transaction.storage(&self.def.name).filter(|_| self.policies.is_none());
        let Some((storage, table)) = storage else { return Ok(None) };
        Ok(storage.patch_memory(&table, address, rows, changed)?)
    }

    fn patch(&mut self, addresses: &[u64], changed: &[u32], values: &[ArrayRef]) -> Result<()> {
        self.transaction.patch(&self.def.name, addresses, changed, values)
    }
}

/// Where the rows that reach a sink are in their stream. The sink counts them from 1.
#[derive(Default)]
pub(super) struct Origins {
    runs: Vec<Origin>,
    rows: u64,
}

/// Consecutive rows of one file.
struct Origin {
    /// The sink's number of the first.
    start: u64,
    file: String,
    names: RowNames,
}

impl Origins {
    /// Notes the position of the next rows.
    pub fn push(&mut self, file: &str, names: RowNames, rows: usize) {
        let start = self.rows + 1;
        let continues = |last: &Origin| last.file == file && (last.names.unit, last.number(start)) == (names.unit, names.first);
        if !self.runs.last().is_some_and(continues) {
            self.runs.push(Origin { start, file: file.to_owned(), names });
        }
        self.rows += rows as u64;
    }

    pub fn rows(&self) -> u64 {
        self.rows
    }

    fn of(&self, row: u64) -> Option<&Origin> {
        self.runs.get(self.runs.partition_point(|run| run.start <= row).checked_sub(1)?)
    }
}

impl Origin {
    fn number(&self, row: u64) -> u64 {
        self.names.first.saturating_add(row - self.start)
    }

    /// Adds the unit and the file to the error of a duplicate key, for which partitions receive only the numbers.
    fn locate(&self, error: Error) -> Error {
        if error.kind() != FailureKind::DuplicateKey {
            return error;
        }
        let mut failure = error.into_failure();
        failure.message = failure.message.replacen("', row ", &format!("', {} ", self.names.unit), 1);
        if self.file.is_empty() { failure.into() } else { in_file(failure.into(), Path::new(&self.file)) }
    }
}

/// A target whose errors name rows by their position in a stream.
pub(super) struct Located<'a>(pub Target<'a>, pub &'a Origins);

impl WriteTarget for Located<'_> {
    type Error = Error;

    fn def(&self) -> &TableDef {
        self.0.def
    }

    fn duplicates(&self, rows: &RecordBatch) -> Result<Vec<(usize, u64)>> {
        self.0.duplicates(rows)
    }

    fn read(&self, addresses: &[u64]) -> Result<Vec<ArrayRef>> {
        self.0.read(addresses)
    }

    fn delete(&mut self, rows: &RowSet) -> Result<()> {
        self.0.delete(rows)
    }

    fn insert(&mut self, rows: &RecordBatch, numbers: &mut dyn Iterator<Item = u64>) -> Result<()> {
        let Located(target, origins) = self;
        let numbers = Vec::from_iter(numbers.take(rows.num_rows()));
        let mut done = 0;
        while let Some(&first) = numbers.get(done) {
            let (rest, next) = (&numbers[done..], origins.runs.partition_point(|run| run.start <= first));
            let end = origins.runs.get(next).map_or(u64::MAX, |run| run.start);
            let run = &rest[..rest.iter().take_while(|number| (first..end).contains(*number)).count().max(1)];
            let (part, origin) =
                (if run.len() == rows.num_rows() { rows.clone() } else { rows.slice(done, run.len()) }, origins.of(first));
            let inserted = target.insert(&part, &mut run.iter().map(|row| origin.map_or(*row, |origin| origin.number(*row))));
            inserted.map_err(|error| if let Some(origin) = origin { origin.locate(error) } else { error })?;
            done += run.len();
        }
        Ok(())
    }

    fn reinsert(&mut self, rows: &RecordBatch) -> Result<()> {
        self.0.reinsert(rows)
    }

    fn reinsert_versions(&mut self, rows: &RecordBatch, replaced: Replaced<'_>) -> Result<()> {
        self.0.reinsert_versions(rows, replaced)
    }
}
