//! Stops an upsert whose generated id equals that of an existing row, which it would otherwise update, replace or yield to.
//!
//! The sequence cannot prevent this if another session writes the id just after it was generated, or if `setval` has set it back.

use std::cell::RefCell;
use std::collections::HashSet;

use arrow::array::{Array, ArrayRef, AsArray, Int64Array, RecordBatch};
use arrow::compute::cast;
use arrow::datatypes::{DataType, Int64Type};
use stoa_columnstore::internal::Replaced;
use stoa_columnstore::{RowSet, TableDef};
use stoa_error::{Cause, Failure, FailureKind};

use super::{IdRange, WriteTarget, id_columns};

/// Values beyond the range of sequences become NULL.
///
/// # Errors
/// If they are not numeric.
pub fn as_integers(ids: &ArrayRef) -> crate::Result<Int64Array> {
    Ok(cast(ids, &DataType::Int64)?.as_primitive::<Int64Type>().clone())
}

/// The conflict that restarts a statement with new ids.
#[must_use]
pub fn id_collision(def: &TableDef, ordinal: usize, id: i64) -> Failure {
    let column = &def.columns[ordinal].name;
    let message = format!("table '{}', column '{column}': the generated value {id} is already in use: try again", def.name);
    Failure::new(FailureKind::Conflict, message).because(Cause::RowChanged)
}

/// The target of an upsert. It inspects the operator's own lookups, and adds none.
pub struct CheckedTarget<'a, E> {
    target: &'a mut dyn WriteTarget<Error = E>,
    allocated: &'a dyn Fn() -> Vec<(usize, IdRange)>,
    collided: &'a dyn Fn(usize, i64) -> E,
    /// The address of each conflicting row, with the ordinal and the generated id of the row that found it. With several unique keys,
    /// the operator reads these rows next.
    suspects: RefCell<HashSet<(u64, usize, i64)>>,
}

impl<'a, E: From<crate::Error>> CheckedTarget<'a, E> {
    /// `allocated` returns the ids generated so far, by column ordinal. `collided` returns the error for an ordinal and an id.
    #[must_use]
    pub fn new(
        target: &'a mut dyn WriteTarget<Error = E>,
        allocated: &'a dyn Fn() -> Vec<(usize, IdRange)>,
        collided: &'a dyn Fn(usize, i64) -> E,
    ) -> Self {
        CheckedTarget { target, allocated, collided, suspects: RefCell::default() }
    }

    fn key_columns(&self) -> impl Iterator<Item = usize> {
        let def = self.def();
        id_columns(def).filter(move |ordinal| def.unique_keys.iter().any(|key| key.columns.contains(&(*ordinal as u32))))
    }
}

impl<E: From<crate::Error>> WriteTarget for CheckedTarget<'_, E> {
    type Error = E;

    fn def(&self) -> &TableDef {
        self.target.def()
    }

    fn duplicates(&self, rows: &RecordBatch) -> Result<Vec<(usize, u64)>, E> {
        let found = self.target.duplicates(rows)?;
        for ordinal in self.key_columns().filter(|_| !found.is_empty()) {
            let ids = as_integers(rows.column(ordinal))?;
            let mut allocated = (self.allocated)();
            allocated.retain(|(column, _)| *column == ordinal);
            for &(row, address) in &found {
                let id = ids.value(row);
                if ids.is_valid(row) && allocated.iter().any(|(_, range)| range.contains(id)) {
                    if self.def().unique_keys.len() == 1 {
                        return Err((self.collided)(ordinal, id));
                    }
                    self.suspects.borrow_mut().insert((address, ordinal, id));
                }
            }
        }
        Ok(found)
    }

    fn read(&self, addresses: &[u64]) -> Result<Vec<ArrayRef>, E> {
        let (columns, mut suspects) = (self.target.read(addresses)?, self.suspects.borrow_mut());
        if suspects.is_empty() {
            return Ok(columns);
        }
        for ordinal in self.key_columns() {
            for (address, id) in addresses.iter().zip(&as_integers(&columns[ordinal])?) {
                if let Some(id) = id.filter(|id| suspects.contains(&(*address, ordinal, *id))) {
                    return Err((self.collided)(ordinal, id));
                }
            }
        }
        let cleared: HashSet<&u64> = addresses.iter().collect();
        suspects.retain(|(address, ..)| !cleared.contains(address));
        Ok(columns)
    }

    fn delete(&mut self, rows: &RowSet) -> Result<(), E> {
        self.target.delete(rows)
    }

    fn insert(&mut self, rows: &RecordBatch, numbers: &mut dyn Iterator<Item = u64>) -> Result<(), E> {
        self.target.insert(rows, numbers)
    }

    fn reinsert(&mut self, rows: &RecordBatch) -> Result<(), E> {
        self.target.reinsert(rows)
    }

    fn reinsert_versions(&mut self, rows: &RecordBatch, replaced: Replaced<'_>) -> Result<(), E> {
        self.target.reinsert_versions(rows, replaced)
    }
}
