//! Collects the changes of one table as rows that are upserted or deleted, in their order.

use std::collections::HashMap;

use arrow::array::RecordBatch;

use super::{Cell, RowDecoder, Slot, SourceTable, TextRows};
use crate::Result;

/// See the module.
pub struct ChangeRows {
    rows: TextRows,
    deletes: Vec<bool>,
    key: Vec<usize>,
    /// The rows that lack values, in order.
    gaps: Vec<Gap>,
    /// The size of the largest value so far in each column, which a gap may repeat.
    widest: Vec<usize>,
    /// The most that the gaps repeat.
    repeated: usize,
}

/// An update that omits large values.
struct Gap {
    row: usize,
    /// The row that has its old key.
    keyed: usize,
    columns: Vec<usize>,
}

/// Decoded changes.
pub struct Changes {
    /// With the columns of the table in Stoa.
    pub rows: RecordBatch,
    /// Whether each row is a deletion. If the table has a key, a deletion has no other values.
    pub deletes: Vec<bool>,
    /// The values that must come from stored rows: the row that lacks one, its column, and the row that has the stored row's key.
    pub gaps: Vec<(usize, usize, usize)>,
}

fn cell<'a>(slot: &'a Slot, cells: &[Cell<'a>]) -> Cell<'a> {
    match slot {
        Slot::Field(at) => cells.get(*at).copied().unwrap_or(Cell::Null),
        Slot::Initial(value) => value.as_ref().map_or(Cell::Null, |text| Cell::Text(text.as_bytes())),
    }
}

impl ChangeRows {
    /// No changes of a table.
    #[must_use]
    pub fn new(table: &SourceTable) -> ChangeRows {
        let rows = TextRows::new(table.mirrored().count());
        ChangeRows { widest: vec![0; rows.width()], rows, deletes: vec![], key: table.key_positions(), gaps: vec![], repeated: 0 }
    }

    /// About the memory that decoding takes, without values from stored rows.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.rows.bytes() + self.repeated
    }

    /// The number of rows that lack values.
    #[must_use]
    pub fn gaps(&self) -> usize {
        self.gaps.len()
    }

    /// Adds a change. Returns false if it does not identify its row as the table does.
    pub fn push(&mut self, slots: &[Slot], old: Option<&[Cell<'_>]>, new: Option<&[Cell<'_>]>) -> bool {
        let new_cell = |at: usize| match (new.map(|new| cell(&slots[at], new)), old.map(|old| cell(&slots[at], old))) {
            (Some(Cell::Unchanged), Some(text @ Cell::Text(_))) => text,
            (new, _) => new.unwrap_or(Cell::Null),
        };
        let keyed = self.rows.len();
        if let Some(old) = old {
            if self.key.iter().any(|at| !matches!(cell(&slots[*at], old), Cell::Text(_))) {
                return false;
            }
            if self.key.is_empty() || self.key.iter().any(|at| cell(&slots[*at], old) != new_cell(*at)) {
                for (at, slot) in slots.iter().enumerate() {
                    self.push_cell(at, if self.key.is_empty() || self.key.contains(&at) { cell(slot, old) } else { Cell::Null });
                }
                self.deletes.push(true);
            }
        }
        if new.is_none() {
            return true;
        }
        let (row, mut columns) = (self.rows.len(), vec![]);
        for at in 0..slots.len() {
            let value = new_cell(at);
            columns.extend((value == Cell::Unchanged).then_some(at));
            self.push_cell(at, value);
        }
        self.deletes.push(false);
        let is_identified = columns.iter().all(|at| !self.key.is_empty() && !self.key.contains(at));
        self.gaps.extend((!columns.is_empty()).then_some(Gap { row, keyed, columns }));
        is_identified
    }

    fn push_cell(&mut self, column: usize, cell: Cell<'_>) {
        let text = if let Cell::Text(text) = cell { Some(text) } else { None };
        self.widest[column] = self.widest[column].max(text.map_or(0, <[u8]>::len));
        self.repeated += if cell == Cell::Unchanged { self.widest[column] } else { 0 };
        self.rows.push(text);
    }

    /// Discards the changes.
    pub fn clear(&mut self) {
        // Idle tables must not keep their buffers.
        (self.rows, self.deletes, self.gaps, self.repeated) = (TextRows::new(self.rows.width()), vec![], vec![], 0);
        self.widest.fill(0);
    }

    /// Decodes the changes and discards them.
    ///
    /// # Errors
    /// If a value does not fit.
    pub fn take(&mut self, decoder: &RowDecoder) -> Result<Changes> {
        let gaps = self.fill_gaps().into_iter().map(|(row, at, keyed)| (row, decoder.ordinal(at), keyed)).collect();
        let changes = Changes { rows: decoder.decode(&self.rows)?, deletes: std::mem::take(&mut self.deletes), gaps };
        self.clear();
        Ok(changes)
    }

    /// Takes omitted values from earlier versions of their rows. Returns the others.
    fn fill_gaps(&mut self) -> Vec<(usize, usize, usize)> {
        let (mut latest, mut stored) = (HashMap::new(), HashMap::new());
        let (mut gaps, mut copies) = (self.gaps.iter().peekable(), vec![]);
        let key = |row: usize| Vec::from_iter(self.key.iter().map(|at| self.rows.get(row, *at)));
        for row in (0..self.gaps.last().map_or(0, |gap| gap.row + 1)).filter(|row| !self.deletes[*row]) {
            if let Some(gap) = gaps.next_if(|gap| gap.row == row) {
                let earlier = latest.get(&key(gap.keyed)).copied();
                for &at in &gap.columns {
                    let keyed = earlier.map_or(Some(gap.keyed), |earlier| stored.get(&(earlier, at)).copied());
                    stored.extend(keyed.map(|keyed| ((row, at), keyed)));
                    copies.extend(earlier.map(|earlier| (earlier, row, at)));
                }
            }
            latest.insert(key(row), row);
        }
        for (from, to, at) in copies {
            self.rows.repeat(from, to, at);
        }
        stored.into_iter().map(|((row, at), keyed)| (row, at, keyed)).collect()
    }
}
