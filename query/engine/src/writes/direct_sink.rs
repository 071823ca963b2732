//! The sink of a plain INSERT outside a transaction. Few rows become a transaction of their own, and more go straight to segments.

use arrow::array::RecordBatch;
use stoa_exec::CancelToken;
use stoa_exec::write::WriteTarget;
use stoa_exec::write::internal::Piece;

use super::Writes;
use super::target::{Located, Origins, Target, check_same};
use crate::transaction::lock_waits::within;
use crate::write_plan::WritePlan;
use crate::{Error, Result, Rows};

/// See the module. All rows get into the table, or none.
pub(super) struct DirectSink {
    held: Vec<Piece>,
    /// All rows so far.
    rows: u64,
    load: Option<Box<dyn Rows>>,
    /// Applies to the errors of a load that has taken rows.
    after_rows: fn(Error) -> Error,
}

impl DirectSink {
    /// For a source that runs again if a node fails.
    pub fn of_statement() -> DirectSink {
        DirectSink { held: vec![], rows: 0, load: None, after_rows: Error::after_delivery }
    }

    /// With a load, all rows go there.
    pub fn of_stream(plan: &WritePlan, mut load: Option<Box<dyn Rows>>) -> DirectSink {
        load.iter_mut().for_each(|load| load.assume_valid_json(&plan.valid_json));
        DirectSink { held: vec![], rows: 0, load, after_rows: |error| error }
    }

    /// Whether so many further rows would wait, unchecked, for more to come.
    pub fn holds(&self, writes: &Writes, rows: usize) -> bool {
        self.load.is_none() && self.rows + (rows as u64) < writes.store().insert_rows() as u64
    }

    pub fn push(&mut self, writes: &Writes, plan: &WritePlan, rows: Piece, origins: &Origins) -> Result<()> {
        let holds = self.holds(writes, rows.rows());
        self.rows += rows.rows() as u64;
        self.held.push(rows);
        let load = match &mut self.load {
            _ if holds => return Ok(()),
            Some(load) => load,
            none => {
                let mut load = writes.store().rows(&plan.def().name)?;
                load.table().check_revision(plan.def().revision())?;
                load.assume_valid_json(&plan.valid_json);
                none.insert(load)
            }
        };
        let mut number = 1 + self.rows - self.held.iter().map(|rows| rows.rows() as u64).sum::<u64>();
        for rows in self.held.drain(..) {
            if let Some(origin) = origins.of(number) {
                load.number_rows(&origin.file, rows.names.unit, rows.names.first);
            }
            number += rows.rows() as u64;
            load.push(&batch(plan, rows)?).map_err(self.after_rows)?;
        }
        Ok(())
    }

    /// Commits, and returns the number of rows.
    pub fn finish(self, writes: &Writes, plan: &WritePlan, origins: &Origins, cancel: &CancelToken) -> Result<u64> {
        if let Some(load) = self.load {
            return load.finish().map_err(self.after_rows);
        }
        let (def, held) = (plan.def(), self.held.into_iter().map(|rows| batch(plan, rows)).collect::<Result<Vec<_>>>()?);
        within(writes.transactions(), &def.name, cancel, &|transaction| {
            check_same(transaction, def)?;
            let (mut target, mut numbers) = (Located(Target { transaction, def }, origins), 1..);
            held.iter().try_for_each(|rows| target.insert(rows, &mut numbers))
        })?;
        Ok(self.rows)
    }
}

fn batch(plan: &WritePlan, rows: Piece) -> Result<RecordBatch> {
    let columns = plan.def().columns.iter().zip(rows.columns).map(|(column, values)| (&column.name, values, true));
    Ok(RecordBatch::try_from_iter_with_nullable(columns).map_err(stoa_exec::Error::from)?)
}
