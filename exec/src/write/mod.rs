//! The write operator ([`stoa_plan::write`]): it applies rows to one table of a transaction, through a [`WriteTarget`].
//!
//! ```text
//! source ─▶ assignment cast ─▶ ids, defaults, generated columns ─▶ constraints ─▶ sink ─▶ RETURNING
//! ```
//!
//! `program` has the compiled stages, which executions share. `operator` is one execution, in a session or on a leaf. `staged` adds what
//! only leaves need: routing to partitions, and rows that wait for ids.

mod bad_row;
mod cast;
mod checked_target;
mod host;
mod ids;
#[doc(hidden)]
pub mod internal;
mod operator;
mod program;
mod repeats;
mod row_program;
mod rules;
mod small;
mod spool;
mod staged;
mod upsert;
mod writer;

use arrow::array::{Array, ArrayRef, AsArray, RecordBatch, make_comparator};
use arrow::buffer::ScalarBuffer;
use arrow::compute::SortOptions;
use arrow::datatypes::{DataType, Field, FieldRef, Schema, UInt64Type};
use stoa_columnstore::internal::Replaced;
use stoa_columnstore::{RowSet, TableDef};

use crate::{Error, MemoryBudget, Reservation, Settings};

pub use ids::{IdColumn, IdDemand, IdRange, id_columns};
pub use operator::WriteCounts;
pub use row_program::RowProgram;
pub use rules::{check_violation_message, generated_column_message, value_text};
pub use spool::in_groups;
pub use staged::{Applied, HeldRows, Routed, StagedWrite};
pub use upsert::{Assign, Upsert, UpsertCounts};
pub use writer::Writer;

/// One table as a transaction sees it. An insert may spill the rows that the transaction added before, which invalidates their
/// addresses.
pub trait WriteTarget {
    /// Its errors, which operators pass on unchanged.
    type Error: From<Error>;

    /// The definition of the table.
    fn def(&self) -> &TableDef;

    /// The rows whose unique key exists: pairs of the row and the address of the existing one.
    ///
    /// # Errors
    /// If two of the rows have the same key.
    fn duplicates(&self, rows: &RecordBatch) -> Result<Vec<(usize, u64)>, Self::Error>;

    /// All columns of some rows, in the order of the addresses.
    ///
    /// # Errors
    /// If a row does not exist.
    fn read(&self, addresses: &[u64]) -> Result<Vec<ArrayRef>, Self::Error>;

    /// Deletes rows.
    ///
    /// # Errors
    /// If a row does not exist.
    fn delete(&mut self, rows: &RowSet) -> Result<(), Self::Error>;

    /// Inserts rows. It takes one of `numbers` for each, by which errors name the row.
    ///
    /// # Errors
    /// If a value does not fit or a unique key exists.
    fn insert(&mut self, rows: &RecordBatch, numbers: &mut dyn Iterator<Item = u64>) -> Result<(), Self::Error>;

    /// Inserts rows whose unique keys need no check: they belong to deleted rows, or [`WriteTarget::duplicates`] did not find them.
    ///
    /// # Errors
    /// If a value does not fit.
    fn reinsert(&mut self, rows: &RecordBatch) -> Result<(), Self::Error> {
        self.insert(rows, &mut (1..))
    }

    /// As [`WriteTarget::reinsert`], with what the rows have in common with the deleted ones.
    #[doc(hidden)]
    fn reinsert_versions(&mut self, rows: &RecordBatch, _replaced: Replaced<'_>) -> Result<(), Self::Error> {
        self.reinsert(rows)
    }

    /// As [`WriteTarget::read`], for the columns with these ordinals.
    #[doc(hidden)]
    fn read_columns(&self, addresses: &[u64], ordinals: &[u32]) -> Result<Vec<ArrayRef>, Self::Error> {
        Ok(picked(&self.read(addresses)?, ordinals))
    }

    /// As [`stoa_columnstore::Transaction::patch_memory`].
    #[doc(hidden)]
    fn patch_memory(&self, _address: u64, _rows: u64, _changed: &[u32]) -> Result<Option<usize>, Self::Error> {
        Ok(None)
    }

    /// As [`stoa_columnstore::Transaction::patch`]. It is called only for segments that [`WriteTarget::patch_memory`] has accepted.
    #[doc(hidden)]
    fn patch(&mut self, _addresses: &[u64], _changed: &[u32], _values: &[ArrayRef]) -> Result<(), Self::Error> {
        Err(malformed("a target that cannot patch segments").into())
    }
}

/// The size of inserted rows above which a transaction spills them. Sorting and encoding them takes several times as much.
#[must_use]
pub fn spill_threshold(memory_limit: usize, settings: &Settings) -> usize {
    if settings.spill { 1 << 10 } else { (memory_limit / 8).min(256 << 20) }
}

/// Reserves memory for the inserted rows of a transaction; false if it must spill. An idle transaction never gives memory back, so
/// the threshold is lower once half of the node's budget is used.
pub fn reserve_buffer(reservation: &mut Reservation, bytes: usize, threshold: usize, node: &MemoryBudget) -> bool {
    let threshold = if node.used() > node.limit() / 2 { threshold / 8 } else { threshold };
    bytes <= threshold && reservation.resize(bytes).is_ok()
}

/// The first column of a batch, as row addresses.
///
/// # Errors
/// If it is not numeric.
pub fn addresses(rows: &RecordBatch) -> crate::Result<Vec<u64>> {
    Ok(address_buffer(rows.column(0))?.to_vec())
}

fn address_buffer(column: &ArrayRef) -> crate::Result<ScalarBuffer<u64>> {
    match column.as_primitive_opt::<UInt64Type>() {
        Some(addresses) => Ok(addresses.values().clone()),
        None => Ok(arrow::compute::cast(column, &DataType::UInt64)?.as_primitive::<UInt64Type>().values().clone()),
    }
}

/// Adds the first column of a batch, which has addresses or bitmaps of them, to a set.
///
/// # Errors
/// If it has neither.
pub fn add_addresses(set: &mut RowSet, rows: &RecordBatch) -> crate::Result<()> {
    add_address_column(set, rows.column(0))
}

fn add_address_column(set: &mut RowSet, column: &ArrayRef) -> crate::Result<()> {
    if let Some(bitmaps) = column.as_binary_opt::<i32>() {
        for bitmap in bitmaps.iter().flatten() {
            set.add(&RowSet::from_bytes(bitmap)?);
        }
    } else {
        set.add_all(&address_buffer(column)?);
    }
    Ok(())
}

/// The error message for a MERGE in which several source rows match a row.
#[must_use]
pub fn merged_twice_message(def: &TableDef) -> String {
    format!("MERGE cannot change a row of table '{}' twice: ensure that at most one source row matches each target row", def.name)
}

fn malformed(what: &str) -> Error {
    Error::Internal(format!("a write operator received {what}"))
}

fn picked(columns: &[ArrayRef], ordinals: &[u32]) -> Vec<ArrayRef> {
    ordinals.iter().map(|at| columns[*at as usize].clone()).collect()
}

/// A batch whose columns are matched by position.
fn unnamed(columns: impl IntoIterator<Item = ArrayRef>) -> crate::Result<RecordBatch> {
    /// Columns share the field of a recent one with their type, which saves a small write most of its allocations.
    const RECENT: usize = 8;
    let columns = Vec::from_iter(columns);
    let mut fields = Vec::<FieldRef>::with_capacity(columns.len());
    for ty in columns.iter().map(Array::data_type) {
        let known = fields.iter().rev().take(RECENT).find(|field| field.data_type() == ty).cloned();
        fields.push(known.unwrap_or_else(|| Field::new("", ty.clone(), true).into()));
    }
    Ok(RecordBatch::try_new(Schema::new(fields).into(), columns)?)
}

/// A batch without its first column.
#[must_use]
pub fn without_address(rows: &RecordBatch) -> RecordBatch {
    let mut rows = rows.clone();
    rows.remove_column(0);
    rows
}

/// The number of rows that are equal in all columns.
///
/// # Errors
/// If the types differ.
pub fn equal_rows(old: &[ArrayRef], new: &[ArrayRef]) -> crate::Result<u64> {
    let mut equal: Vec<usize> = (0..new.first().map_or(0, Array::len)).collect();
    for (old, new) in old.iter().zip(new) {
        if equal.is_empty() {
            break;
        }
        let compare = make_comparator(old, new, SortOptions::default())?;
        equal.retain(|row| compare(*row, *row).is_eq());
    }
    Ok(equal.len() as u64)
}
