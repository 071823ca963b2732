//! Restarts an upsert whose generated id equals that of an existing row, which it would otherwise update, replace or yield to.
//!
//! The sequence cannot prevent this if another session writes the id just after it was generated, or if `setval` has set it back.

use std::cell::RefCell;
use std::collections::HashSet;

use arrow::array::{Array, ArrayRef, RecordBatch};
use stoa_columnstore::{Computed, RowSet, TableDef};
use stoa_error::{Cause, Failure, FailureKind};
use stoa_exec::write::{WriteTarget, id_columns};

use super::Session;
use super::numbers::as_integers;
use super::write::Target;
use crate::{Error, Result};

/// The target of an upsert. It inspects the operator's own lookups, and adds none.
pub(super) struct CheckedTarget<'a, 't> {
    session: &'a Session,
    target: Target<'t>,
    /// The address of each conflicting row, with the ordinal and the generated id of the row that found it. With several unique keys,
    /// the operator reads these rows next.
    suspects: RefCell<HashSet<(u64, usize, i64)>>,
}

impl<'a, 't> CheckedTarget<'a, 't> {
    pub fn new(session: &'a Session, target: Target<'t>) -> Self {
        CheckedTarget { session, target, suspects: RefCell::default() }
    }

    fn key_columns(&self) -> impl Iterator<Item = usize> {
        let def = self.def();
        id_columns(def).filter(move |ordinal| def.unique_keys.iter().any(|key| key.columns.contains(&(*ordinal as u32))))
    }

    /// Prepares the next attempt, and returns the error that causes it.
    fn restart(&self, ordinal: usize, id: i64) -> Error {
        let def = self.def();
        if let Some(sequence) = def.computed(ordinal).and_then(Computed::sequence) {
            self.session.discard_numbers(sequence);
        }
        let column = &def.columns[ordinal].name;
        let message = format!("table '{}', column '{column}': the generated value {id} is already in use: try again", def.name);
        let mut diagnostics = self.session.diagnostics.lock();
        // The copy of a client's stream keeps its ids, so a restart does not help it.
        if diagnostics.collided_id.replace(id) == Some(id) {
            return Failure::new(FailureKind::DuplicateKey, message).into();
        }
        diagnostics.generated.clear();
        Failure::new(FailureKind::Conflict, message).because(Cause::RowChanged).into()
    }
}

impl WriteTarget for CheckedTarget<'_, '_> {
    type Error = Error;

    fn def(&self) -> &TableDef {
        self.target.def
    }

    fn duplicates(&self, rows: &RecordBatch) -> Result<Vec<(usize, u64)>> {
        let found = self.target.duplicates(rows)?;
        for ordinal in self.key_columns().filter(|_| !found.is_empty()) {
            let ids = as_integers(rows.column(ordinal))?;
            let mut allocated = self.session.diagnostics.lock().allocated.clone();
            allocated.retain(|(column, _)| *column == ordinal);
            for &(row, address) in &found {
                let id = ids.value(row);
                if ids.is_valid(row) && allocated.iter().any(|(_, range)| range.contains(id)) {
                    if self.def().unique_keys.len() == 1 {
                        return Err(self.restart(ordinal, id));
                    }
                    self.suspects.borrow_mut().insert((address, ordinal, id));
                }
            }
        }
        Ok(found)
    }

    fn read(&self, addresses: &[u64]) -> Result<Vec<ArrayRef>> {
        let (columns, mut suspects) = (self.target.read(addresses)?, self.suspects.borrow_mut());
        if suspects.is_empty() {
            return Ok(columns);
        }
        for ordinal in self.key_columns() {
            for (address, id) in addresses.iter().zip(&as_integers(&columns[ordinal])?) {
                if let Some(id) = id.filter(|id| suspects.contains(&(*address, ordinal, *id))) {
                    return Err(self.restart(ordinal, id));
                }
            }
        }
        let cleared: HashSet<&u64> = addresses.iter().collect();
        suspects.retain(|(address, ..)| !cleared.contains(address));
        Ok(columns)
    }

    fn delete(&mut self, rows: &RowSet) -> Result<()> {
        self.target.delete(rows)
    }

    fn insert(&mut self, rows: &RecordBatch, numbers: &mut dyn Iterator<Item = u64>) -> Result<()> {
        self.target.insert(rows, numbers)
    }

    fn reinsert(&mut self, rows: &RecordBatch) -> Result<()> {
        self.target.reinsert(rows)
    }
}
