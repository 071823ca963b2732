//! The sink of a plain INSERT outside a transaction. Few rows become a transaction of their own, and more go straight to segments.

use arrow::array::RecordBatch;
use stoa_exec::CancelToken;
use stoa_exec::write::WriteTarget;
use stoa_exec::write::internal::Piece;

use super::Writes;
use super::target::{Target, check_same, row_numbers, table_batch};
use crate::transaction::lock_waits::within;
use crate::write_plan::WritePlan;
use crate::{Error, Result, Rows};

/// See the module. All rows get into the table, or none.
#[derive(Default)]
pub(super) struct DirectSink {
    held: Vec<RecordBatch>,
    /// All rows so far.
    rows: u64,
    load: Option<Box<dyn Rows>>,
}

impl DirectSink {
    pub fn push(&mut self, writes: &Writes, plan: &WritePlan, rows: Piece) -> Result<()> {
        self.rows += rows.rows() as u64;
        self.held.push(table_batch(plan.def(), rows.columns)?);
        let load = match &mut self.load {
            Some(load) => load,
            None if self.rows < writes.store().insert_rows() as u64 => return Ok(()),
            none => {
                let mut load = writes.store().rows(&plan.def().name)?;
                load.table().check_revision(plan.def().revision())?;
                load.assume_valid_json(&plan.valid_json);
                none.insert(load)
            }
        };
        // Rows that a load has taken come again only if the source runs again.
        self.held.drain(..).try_for_each(|rows| load.push(&rows)).map_err(Error::after_delivery)
    }

    /// Commits, and returns the number of rows.
    pub fn finish(self, writes: &Writes, plan: &WritePlan, cancel: &CancelToken) -> Result<u64> {
        let (def, DirectSink { held, rows, load }) = (plan.def(), self);
        if let Some(mut load) = load {
            load.set_cancel_token(cancel);
            return load.finish().map_err(Error::after_delivery);
        }
        within(writes.transactions(), &def.name, cancel, &|transaction| {
            check_same(transaction, def)?;
            let (mut target, mut numbers) = (Target { transaction, def, policies: None }, 1..);
            let Some((last, earlier)) = held.split_last() else { return Ok(0) };
            earlier.iter().try_for_each(|rows| target.insert(rows, &mut numbers))?;
            target.transaction.insert_last(&def.name, last, &row_numbers(last, &mut numbers), cancel)
        })?;
        Ok(rows)
    }
}
