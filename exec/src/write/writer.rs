//! Deferred changes of one table, as ON CONFLICT DO UPDATE needs them when its input has several chunks.
//!
//! It consumes its whole input before it changes the table, so a statement never reads its own changes (the Halloween problem).
//! Old rows are collected in a bitmap, and new ones in a spool that overflows to disk. All deletes precede all inserts, so unique
//! keys are checked against the state after the statement, as `SET id = id + 1` requires.

use arrow::array::RecordBatch;
use stoa_columnstore::{RowSet, TableDef};
use stoa_plan::write::WriteKind;

use super::repeats::Repeats;
use super::{WriteTarget, add_addresses, without_address};
use crate::context::held::Held;
use crate::{Batch, Error, QueryContext, Reservation, Result, row_bytes};

/// The spool keeps this fraction of the memory limit in memory; the input and the transaction need the rest.
pub(super) const SPOOL_SHARE: usize = 16;

/// The pending changes of a statement.
pub struct Writer {
    ctx: QueryContext,
    deleted: RowSet,
    /// New rows, and whether their keys are unchanged.
    spool: Vec<(Held, bool)>,
    memory: Reservation,
    repeats: Repeats,
}

impl Writer {
    /// A writer without changes.
    #[must_use]
    pub fn new(ctx: QueryContext) -> Writer {
        let memory = ctx.memory.reserve("changed rows");
        Writer { ctx, deleted: RowSet::default(), spool: vec![], memory, repeats: Repeats::default() }
    }

    /// Consumes a batch of the input. New rows pass through `complete`, once each, for generated columns and constraints.
    ///
    /// # Errors
    /// Those of `complete`; if a join gives a row different values; if temporary space runs out.
    pub fn push<E: From<Error>>(
        &mut self,
        kind: &WriteKind,
        def: &TableDef,
        rows: RecordBatch,
        complete: &mut dyn FnMut(RecordBatch) -> std::result::Result<RecordBatch, E>,
    ) -> std::result::Result<(), E> {
        match *kind {
            WriteKind::Insert | WriteKind::Upsert(_) => self.spool(&complete(rows)?, false)?,
            WriteKind::Delete => add_addresses(&mut self.deleted, &rows)?,
            WriteKind::Update { joined, keeps_keys } => {
                let rows = if joined { self.repeats.remove(def, &rows)? } else { rows };
                if rows.num_rows() > 0 {
                    add_addresses(&mut self.deleted, &rows)?;
                    self.spool(&without_address(&complete(rows)?), keeps_keys)?;
                }
            }
        }
        Ok(())
    }

    pub(super) fn spool(&mut self, rows: &RecordBatch, keeps_keys: bool) -> Result<()> {
        let bytes = self.memory.bytes() + row_bytes(rows);
        let fits = bytes <= self.ctx.memory.limit() / SPOOL_SHARE || self.ctx.memory.space().is_none();
        let batch = Batch { columns: rows.columns().to_vec(), rows: rows.num_rows() };
        let held =
            if fits && self.ctx.hold(&mut self.memory, bytes)? { batch.into() } else { Held::store(&self.ctx.file()?, &batch)? };
        self.spool.push((held, keeps_keys));
        Ok(())
    }

    /// The rows that will be deleted or replaced.
    #[must_use]
    pub fn deleted(&self) -> &RowSet {
        &self.deleted
    }

    /// The spooled rows, in input order.
    pub fn rows<'a>(&'a self, def: &'a TableDef) -> impl Iterator<Item = Result<RecordBatch>> + 'a {
        self.spool.iter().map(|(held, _)| load(&self.ctx, def, held))
    }

    /// Applies the changes. After an error the caller must roll the statement back.
    ///
    /// # Errors
    /// Those of the target; if the statement is cancelled.
    pub fn finish<T: WriteTarget>(mut self, target: &mut T) -> std::result::Result<(), T::Error> {
        self.deleted.compress();
        target.delete(&self.deleted)?;
        // Unchecked rows go first, so that the other rows are checked against them.
        self.spool.sort_by_key(|(_, keeps_keys)| !keeps_keys);
        let mut numbers = 1..;
        for (held, keeps_keys) in self.spool {
            let rows = load(&self.ctx, target.def(), &held)?;
            if keeps_keys { target.reinsert(&rows) } else { target.insert(&rows, &mut numbers) }?;
        }
        Ok(())
    }
}

/// Reads a spooled batch back, unless the statement is cancelled.
fn load(ctx: &QueryContext, def: &TableDef, held: &Held) -> Result<RecordBatch> {
    ctx.cancel.check()?;
    Ok(RecordBatch::try_from_iter(def.columns.iter().map(|column| &column.name).zip(held.load()?.columns))?)
}
