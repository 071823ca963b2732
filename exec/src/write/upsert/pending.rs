//! The writes of an ON CONFLICT DO UPDATE with several chunks, which must not affect a row twice.
//!
//! They wait until the input ends, so that addresses stay valid and no chunk updates a row that an earlier one wrote. A repeated key
//! then shows as an existing row that is matched again, or as a duplicate among the new rows.

use arrow::array::RecordBatch;
use stoa_columnstore::{RowSet, TableDef};

use super::{CHUNK_ROWS, changed_twice};
use crate::write::{WriteTarget, Writer};
use crate::{Error, QueryContext};

pub(super) struct Pending {
    /// Existing rows that were matched, even if the WHERE clause rejected them.
    matched: RowSet,
    pub deleted: RowSet,
    spool: Writer,
    /// The input row of each spooled row.
    numbers: RowSet,
    /// Whether a duplicate can have another cause than a repeated input key.
    may_collide: bool,
}

impl Pending {
    pub fn new(ctx: &QueryContext) -> Pending {
        let (matched, deleted, numbers) = Default::default();
        Pending { matched, deleted, spool: Writer::new(ctx.clone()), numbers, may_collide: false }
    }

    /// Records that an input row matched an existing one.
    pub fn note_match(&mut self, def: &TableDef, address: u64, number: u64) -> crate::Result<()> {
        if self.matched.contains(address) {
            return Err(changed_twice(def, number));
        }
        self.matched.extend([address]);
        Ok(())
    }

    pub fn push(&mut self, obsolete: &RowSet, rows: &RecordBatch, numbers: Vec<u64>, may_collide: bool) -> crate::Result<()> {
        self.deleted.add(obsolete);
        self.numbers.extend(numbers);
        self.may_collide |= may_collide;
        self.spool.spool(rows, false)
    }

    pub fn finish<E: From<Error>>(self, target: &mut dyn WriteTarget<Error = E>, def: &TableDef) -> Result<(), E> {
        target.delete(&self.deleted)?;
        let mut all = self.numbers.chunks(CHUNK_ROWS).flatten();
        for rows in self.spool.rows(def) {
            let rows = rows?;
            let numbers: Vec<u64> = all.by_ref().take(rows.num_rows()).collect();
            if self.may_collide {
                target.insert(&rows, &mut numbers.into_iter())?;
            } else if let Some((row, _)) = target.duplicates(&rows)?.first() {
                return Err(changed_twice(def, numbers[*row]).into());
            } else {
                target.reinsert(&rows)?;
            }
        }
        Ok(())
    }
}
