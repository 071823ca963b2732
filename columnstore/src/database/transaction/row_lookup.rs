//! Lookup of rows by value: copies of a REFERENCE table in several data directories have the same rows at different addresses.

use std::collections::HashMap;

use arrow::array::{Array, ArrayRef, RecordBatch};
use arrow::row::{RowConverter, SortField};

use super::Transaction;
use crate::definition::conform::RowNames;
use crate::index::summary::summarize;
use crate::{BLOCK_ROWS, Datum, Error, FilterCounters, Predicate, Reads, Result, Table};

/// Takes rows and their addresses; returns whether more are needed.
type Visit<'a> = dyn FnMut(&[ArrayRef], &[u64]) -> Result<bool> + 'a;

impl Transaction {
    /// The addresses of rows with these values in all columns, a different row for each.
    ///
    /// # Errors
    /// [`Error::Conflict`] if a row is missing; storage errors.
    pub fn locate(&self, name: &str, batch: &RecordBatch) -> Result<Vec<u64>> {
        let table = self.existing(name)?;
        let reads = Reads::of_scan(&table);
        let columns = table.canonical_columns(batch, RowNames::default())?;
        let converter = RowConverter::new(columns.iter().map(|c| SortField::new(c.data_type().clone())).collect())?;
        let sought = converter.convert_columns(&columns)?;
        let mut wanted: HashMap<&[u8], Vec<usize>> = HashMap::new();
        for row in 0..sought.num_rows() {
            wanted.entry(sought.row(row).data()).or_default().push(row);
        }
        let (mut found, mut missing) = (vec![0; sought.num_rows()], sought.num_rows());
        let mut visit = |values: &[ArrayRef], addresses: &[u64]| -> Result<bool> {
            for (row, address) in converter.convert_columns(values)?.iter().zip(addresses) {
                if let Some(sought) = wanted.get_mut(row.data()).and_then(Vec::pop) {
                    found[sought] = *address;
                    missing -= 1;
                }
            }
            Ok(missing > 0)
        };
        if table.def.unique_keys.iter().any(|key| key.columns.iter().all(|at| columns[*at as usize].null_count() == 0)) {
            let mut addresses: Vec<u64> = self.duplicates_of(&table, &columns)?.there.iter().map(|found| found.1).collect();
            addresses.dedup();
            visit(&self.read(name, &addresses)?, &addresses)?;
        } else {
            scan(&table, &ranges(&columns), &mut visit)?;
        }
        reads.check()?;
        if missing > 0 { Err(Error::Conflict(format!("rows of table '{}' were changed", table.shown_name()))) } else { Ok(found) }
    }
}

/// Predicates on integer columns that all of these rows satisfy.
fn ranges(columns: &[ArrayRef]) -> Vec<(usize, Predicate)> {
    let range = |(ordinal, column): (usize, &ArrayRef)| {
        let zone = summarize(column, 0).zone;
        let (low @ Datum::Int(_), high) = zone.min.zip(zone.max)? else { return None };
        Some((ordinal, Predicate::Range { low: Some((low, true)), high: Some((high, true)) }))
    };
    columns.iter().enumerate().filter(|(_, column)| column.null_count() == 0).filter_map(range).collect()
}

/// Visits the live rows that satisfy the predicates, one block at a time.
fn scan(table: &Table, predicates: &[(usize, Predicate)], visit: &mut Visit<'_>) -> Result<()> {
    for partition in 0..table.partitions.len() {
        for unit in table.scanned(partition)? {
            let (segment, deleted) = (&unit.segment, unit.deleted.unwrap_or_default());
            let _hold = segment.hold();
            let mut mask = vec![u64::MAX; segment.rows() / 64];
            mask.extend((!segment.rows().is_multiple_of(64)).then(|| (1 << (segment.rows() % 64)) - 1));
            for (ordinal, predicate) in predicates {
                let column = segment.pin(*ordinal)?;
                column.filter_prepared(
                    &column.prepare(predicate),
                    0,
                    segment.rows(),
                    &mut mask,
                    &mut FilterCounters::default(),
                )?;
            }
            for (first, words) in (0..).step_by(BLOCK_ROWS).zip(mask.chunks(BLOCK_ROWS / 64)) {
                let (rows, mut selection) = (BLOCK_ROWS.min(segment.rows() - first), Vec::new());
                if !deleted.contains_range(first as u32..(first + rows) as u32) {
                    stoa_kernels::mask::to_selection(words, &mut selection);
                    selection.retain(|row| !deleted.contains(first as u32 + row));
                }
                if selection.is_empty() {
                    continue;
                }
                let read = |ordinal| segment.values(ordinal, first, rows, Some(&selection));
                let values: Vec<ArrayRef> = (0..table.def.columns.len()).map(read).collect::<Result<_>>()?;
                let addresses: Vec<u64> = selection.iter().map(|row| unit.address + first as u64 + u64::from(*row)).collect();
                if !visit(&values, &addresses)? {
                    return Ok(());
                }
            }
        }
    }
    Ok(())
}
