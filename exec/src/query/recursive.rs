//! Recursive queries, by semi-naive evaluation: each round runs the step over the rows that the round before made.
//!
//! A round is a query of its own. It takes nothing from the one before but the tables of [invariant inputs](super::invariants).

use std::borrow::Cow;
use std::sync::Arc;
use std::time::{Duration, Instant};

use stoa_plan::{ColumnId, Field, Node, Plan, Recursive};

use crate::batch::canonical;
use crate::batch::columns::distinct_bytes;
use crate::context::held::{Held, Rows, rows};
use crate::pipeline::Pipeline;
use crate::query::executor::{Executor, Scope};
use crate::query::invariants::{BuiltStep, Invariants};
use crate::query::seen::Seen;
use crate::{Batch, Error, Layout, QueryContext, Result};

/// A query that takes more rounds has no end, or one that is too far away to wait for.
const MOST_ROUNDS: usize = 100_000;
/// The rows of all rounds take at most the allowed memory divided by this. The set of seen rows may take twice as much.
const MEMORY_FRACTION: usize = 4;
const OPERATOR: &str = "a recursive query";

impl Executor<'_> {
    /// The pipeline over the rows of all rounds.
    pub fn recursive(&self, plan: &Plan, recursive: &Recursive, scope: &Scope) -> Result<Pipeline> {
        let mut rounds = Rounds::new(recursive, self.ctx);
        let mut all = Rows { layout: Layout::of(&recursive.fields, &[]), batches: vec![], reservations: vec![] };
        let made = self.collect(&recursive.seed.0, scope, OPERATOR)?;
        let mut last = rounds.add(made, &recursive.seed.1)?;
        let (mut count, began) = (0, Instant::now());
        let (mut invariants, mut built) = (Invariants::of(self, &recursive.step.0, recursive.number), None);
        for round in 0..MOST_ROUNDS {
            if rows(&last.batches) == 0 || count >= self.passing.enough(plan) {
                self.count(plan, &all.batches);
                return Ok(self.rows(all, false));
            }
            count += rows(&last.batches);
            all.batches.extend(last.batches.iter().cloned());
            all.reservations.append(&mut last.reservations);
            if let Some(due) = invariants.take_if(|invariants| round > 0 && began.elapsed() >= invariants.cost) {
                built = self.build_invariants(plan, recursive, due)?;
            }
            let made = self.round(recursive, built.as_ref(), last)?;
            last = rounds.add(made, &recursive.step.1)?;
        }
        let what =
            format!("a recursive query exceeded {MOST_ROUNDS} iterations: add a termination condition to its recursive term");
        Err(Error::User(what))
    }

    /// An executor for one run of a step.
    fn for_step(&self, step: &Plan, output: &[ColumnId]) -> Executor<'_> {
        let mut exec = Executor::new(self.storage, self.ctx, self.progress.with_adaptation(None)).reading(&self.reads);
        exec.parameters = self.parameters.clone();
        exec.shared = self.shared.clone();
        exec.required.to_mut().add(step, output.iter().copied().collect());
        exec
    }

    fn build_invariants(&self, plan: &Plan, recursive: &Recursive, invariants: Invariants) -> Result<Option<BuiltStep>> {
        let mut exec = self.for_step(invariants.plan(), &recursive.step.1);
        exec.leaves = self.leaves.as_ref().map(|leaves| leaves.again().0);
        let built = invariants.build(&mut exec)?;
        self.recorder.add_all(&exec.recorder.finish(Duration::ZERO, 0));
        Ok(built.inspect(|_| self.recorder.note(plan.id, "invariant inputs built once".into())))
    }

    /// Runs the step over the rows of the last round.
    fn round(&self, recursive: &Recursive, built: Option<&BuiltStep>, last: Rows) -> Result<Rows> {
        let (mut step, mut number) = (Cow::Borrowed(built.map_or(&recursive.step.0, |built| &built.plan)), recursive.number);
        let mut exec = self.for_step(&step, &recursive.step.1);
        if let Some(leaves) = self.leaves.as_ref().filter(|_| built.is_none()) {
            // Leaves keep what they were sent under its number.
            let (leaves, next) = leaves.again();
            exec.leaves = Some(leaves);
            number = next;
            step.to_mut().walk_mut(&mut |node| match &mut node.node {
                Node::SubplanScan(scan) if scan.subplan == recursive.number => scan.subplan = number,
                _ => {}
            });
        }
        built.iter().flat_map(|built| &built.tables).for_each(|(join, table)| exec.once.keep_table(*join, table.clone()));
        exec.shared.insert(number, Arc::new(last));
        let made = exec.collect(&step, &exec.once, OPERATOR)?;
        self.recorder.add_all(&exec.recorder.finish(Duration::ZERO, 0));
        Ok(made)
    }
}

/// Keeps the rows of rounds: under the names of the recursive query, and of a distinct one only those that are new.
struct Rounds<'a> {
    ctx: &'a QueryContext,
    fields: &'a [Field],
    seen: Option<Seen<'a>>,
    /// The bytes that further rows may take in memory. The step and the set of seen rows need the rest.
    room: usize,
}

impl<'a> Rounds<'a> {
    fn new(recursive: &'a Recursive, ctx: &'a QueryContext) -> Rounds<'a> {
        let room = if ctx.memory.space().is_some() { ctx.memory.allowance() / MEMORY_FRACTION } else { usize::MAX };
        let seen = recursive.distinct.then(|| Seen::new(&recursive.fields, ctx, room.saturating_mul(2)));
        Rounds { ctx, fields: &recursive.fields, seen, room }
    }

    /// The new rows among those of a round, whose columns have these IDs.
    fn add(&mut self, made: Rows, ids: &[ColumnId]) -> Result<Rows> {
        let positions = ids.iter().map(|id| made.layout.position(*id)).collect::<Result<Vec<_>>>()?;
        let (mut batches, mut memory) = (Vec::with_capacity(made.batches.len()), self.ctx.memory.reserve(OPERATOR));
        let (ctx, room) = (self.ctx, &mut self.room);
        let mut keep = |batch: Batch| {
            let bytes = distinct_bytes(&batch);
            let all = memory.bytes() + bytes;
            if batch.rows > 0 && bytes <= *room && ctx.hold(&mut memory, all)? {
                *room -= bytes;
                batches.push(batch.into());
            } else if batch.rows > 0 {
                batches.push(Held::store(&ctx.file()?, &batch)?);
            }
            Ok(())
        };
        for batch in made.batches {
            ctx.cancel.check()?;
            let batch = batch.load()?;
            let columns = positions.iter().zip(self.fields).map(|(at, field)| canonical(&batch.columns[*at], field.ty));
            let batch = Batch { columns: columns.collect::<Result<_>>()?, rows: batch.rows };
            match &mut self.seen {
                Some(seen) => seen.add(&batch, &mut keep)?,
                None => keep(batch)?,
            }
        }
        self.seen.iter_mut().try_for_each(|seen| seen.settle(&mut keep))?;
        Ok(Rows { layout: Layout::of(self.fields, &[]), batches, reservations: vec![memory] })
    }
}
