//! Recursive queries, by semi-naive evaluation: each round runs the step over the rows that the round before made.
//!
//! A round is a query of its own, so that nothing that is kept of one, such as a join table, is taken for the next.

use std::sync::Arc;
use std::time::Duration;

use arrow::array::BooleanArray;
use arrow::datatypes::DataType as Arrow;
use arrow::row::{RowConverter, SortField};
use hashbrown::HashSet;
use stoa_plan::{ColumnId, Field, Node, Plan, Recursive};

use crate::batch::canonical;
use crate::batch::columns::{distinct_bytes, filter_batch};
use crate::context::held::{Rows, rows};
use crate::pipeline::Pipeline;
use crate::query::executor::{Executor, Scope};
use crate::{Batch, Error, Layout, QueryContext, Reservation, Result};

/// A query that takes more rounds has no end, or one that is too far away to wait for.
const MOST_ROUNDS: usize = 100_000;
const OPERATOR: &str = "a recursive query";

impl Executor<'_> {
    /// The pipeline over the rows of all rounds.
    pub fn recursive(&self, plan: &Plan, recursive: &Recursive, scope: &Scope) -> Result<Pipeline> {
        let mut seen = if recursive.distinct { Some(Seen::new(&recursive.fields, self.ctx)?) } else { None };
        let mut all = Rows { layout: Layout::of(&recursive.fields, &[]), batches: vec![], reservations: vec![] };
        let made = self.collect(&recursive.seed.0, scope, OPERATOR)?;
        let mut last = self.new_rows(&made, &recursive.seed.1, &recursive.fields, seen.as_mut())?;
        let mut count = 0;
        for _ in 0..MOST_ROUNDS {
            if rows(&last.batches) == 0 || count >= self.passing.enough(plan) {
                self.count(plan, &all.batches);
                return Ok(self.rows(all, false));
            }
            count += rows(&last.batches);
            all.batches.extend(last.batches.iter().cloned());
            all.reservations.append(&mut last.reservations);
            let made = self.round(recursive, last)?;
            last = self.new_rows(&made, &recursive.step.1, &recursive.fields, seen.as_mut())?;
        }
        let what =
            format!("a recursive query exceeded {MOST_ROUNDS} iterations: add a termination condition to its recursive term");
        Err(Error::User(what))
    }

    /// Runs the step over the rows of the last round.
    fn round(&self, recursive: &Recursive, last: Rows) -> Result<Rows> {
        let (mut step, mut number) = (recursive.step.0.clone(), recursive.number);
        let mut exec = Executor::new(self.storage, self.ctx, self.progress.clone()).reading(&self.reads);
        if let Some(leaves) = &self.leaves {
            // Leaves keep what they were sent under its number.
            let (leaves, next) = leaves.again();
            exec.leaves = Some(leaves);
            number = next;
            step.walk_mut(&mut |node| match &mut node.node {
                Node::SubplanScan(scan) if scan.subplan == recursive.number => scan.subplan = number,
                _ => {}
            });
        }
        exec.parameters = self.parameters.clone();
        exec.shared = self.shared.clone();
        exec.shared.insert(number, Arc::new(last));
        exec.required.to_mut().add(&step, recursive.step.1.iter().copied().collect());
        let made = exec.collect(&step, &exec.once, OPERATOR)?;
        self.recorder.add_all(&exec.recorder.finish(Duration::ZERO, 0));
        Ok(made)
    }

    /// The rows under the names of the recursive query; of a distinct one, those that are new.
    fn new_rows(&self, made: &Rows, ids: &[ColumnId], fields: &[Field], mut seen: Option<&mut Seen>) -> Result<Rows> {
        let positions = ids.iter().map(|id| made.layout.position(*id)).collect::<Result<Vec<_>>>()?;
        let mut memory = self.ctx.memory.reserve(OPERATOR);
        let mut batches = Vec::with_capacity(made.batches.len());
        for batch in &made.batches {
            self.ctx.cancel.check()?;
            let batch = batch.load()?;
            let columns = positions.iter().zip(fields).map(|(at, field)| canonical(&batch.columns[*at], field.ty));
            let mut batch = Batch { columns: columns.collect::<Result<_>>()?, rows: batch.rows };
            if let Some(seen) = &mut seen {
                batch = seen.new_rows(&batch)?;
            }
            if batch.rows > 0 {
                memory.grow(distinct_bytes(&batch))?;
                batches.push(batch.into());
            }
        }
        Ok(Rows { layout: Layout::of(fields, &[]), batches, reservations: vec![memory] })
    }
}

/// The rows of a distinct query that have been there.
struct Seen {
    converter: RowConverter,
    rows: HashSet<Box<[u8]>>,
    memory: Reservation,
}

impl Seen {
    fn new(fields: &[Field], ctx: &QueryContext) -> Result<Seen> {
        let key = |field: &Field| SortField::new(if field.ty.is_nested() { Arrow::Binary } else { field.ty.to_arrow() });
        let converter = RowConverter::new(fields.iter().map(key).collect())?;
        Ok(Seen { converter, rows: HashSet::new(), memory: ctx.memory.reserve(OPERATOR) })
    }

    /// Those that are there for the first time.
    fn new_rows(&mut self, batch: &Batch) -> Result<Batch> {
        let key = |column| Ok(stoa_functions::keys::comparable(column)?);
        let columns = batch.columns.iter().map(key).collect::<Result<Vec<_>>>()?;
        let keys = self.converter.convert_columns(&columns)?;
        let mut bytes = 0;
        let is_new = keys.iter().map(|key| {
            let is_new = self.rows.insert(key.as_ref().into());
            bytes += if is_new { key.as_ref().len() + 2 * size_of::<Box<[u8]>>() } else { 0 };
            is_new
        });
        let is_new = BooleanArray::from(is_new.collect::<Vec<bool>>());
        self.memory.grow(bytes)?;
        filter_batch(batch, &is_new)
    }
}
