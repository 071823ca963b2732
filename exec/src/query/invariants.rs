//! The inputs of a recursive term that do not depend on the previous round.
//!
//! The first rounds run as planned, because a short recursion may read few rows of a large table. Once they have taken as long as
//! building those inputs would, each becomes the table of its join. Later rounds only probe these tables.
//! On a cluster they are built on the coordinator, so these rounds need no leaves.

use std::time::Duration;

use stoa_plan::barrier::may_fail;
use stoa_plan::distribute::shared::kept;
use stoa_plan::optimizer::is_volatile;
use stoa_plan::{Join, Node, NodeId, Plan, Side, SubplanScan};

use crate::context::fast_paths::FastPath;
use crate::context::held::Rows;
use crate::query::exchange::{build_side, has_tail};
use crate::query::executor::Executor;
use crate::query::join::{Built, table_of};
use crate::query::remote::of_leaves;
use crate::{Layout, Result};

/// The time to read a row and add it to a join table.
const NANOS_PER_ROW: f64 = 20.0;
/// The size of a value in a join table, about.
const VALUE_BYTES: f64 = 16.0;
/// The tables may take the allowed memory divided by this.
const MEMORY_FRACTION: usize = 4;
/// The subplan number under which the rows of an input are built. No query has it.
const INPUT: u32 = u32::MAX;

/// A recursive term whose invariant inputs are built.
pub(super) struct BuiltStep {
    /// It has no rows in their place.
    pub plan: Plan,
    pub tables: Vec<(NodeId, (Built, Layout))>,
}

/// Whether a plan reads the rounds with this number.
fn reads(plan: &Plan, rounds: u32) -> bool {
    let mut found = false;
    plan.walk(&mut |node| found |= matches!(&node.node, Node::SubplanScan(scan) if scan.subplan == rounds));
    found
}

/// The side of a join that is the same in every round, while the other is not.
fn invariant_side(join: &Join, rounds: u32) -> Option<Side> {
    [Side::Left, Side::Right].into_iter().find(|side| !reads(join.side(*side), rounds) && reads(join.side(side.other()), rounds))
}

/// Makes each invariant input the build side of its join. False if one cannot be.
fn build_invariants(plan: &mut Plan, rounds: u32) -> bool {
    if let Node::Join(join) = &mut plan.node
        && let Some(side) = invariant_side(join, rounds)
    {
        (join.build, join.publishes) = (side, vec![]);
        let mut is_stable = !has_tail(join);
        build_side(join).walk(&mut |node| is_stable &= !node.expressions().into_iter().any(is_volatile));
        let other = if side == Side::Left { &mut join.right } else { &mut join.left };
        return is_stable && stoa_plan::stack::recurse(|| build_invariants(other, rounds));
    }
    !matches!(plan.node, Node::Recursive(_))
        && reads(plan, rounds)
        && plan.inputs_mut().into_iter().all(|input| stoa_plan::stack::recurse(|| build_invariants(input, rounds)))
}

fn has_fallible_input(plan: &Plan, rounds: u32) -> bool {
    let mut found = false;
    plan.walk(&mut |node| {
        found |= node.expressions().into_iter().any(|expr| may_fail(expr, &|_| false)) && !reads(node, rounds);
    });
    found
}

/// The invariant inputs of a recursive term before they are built.
pub(super) struct Invariants {
    plan: Plan,
    rounds: u32,
    /// The estimated time to build them.
    pub cost: Duration,
}

impl Invariants {
    /// `None` if the term has none, or one that cannot be kept.
    pub fn of(exec: &Executor<'_>, step: &Plan, rounds: u32) -> Option<Invariants> {
        if !exec.ctx.settings.uses(FastPath::LoopInvariants) {
            return None;
        }
        let mut plan = step.clone();
        // An error on a leaf would end the query, although the rounds may never reach its row.
        (build_invariants(&mut plan, rounds) && (exec.leaves.is_none() || !has_fallible_input(&plan, rounds))).then_some(())?;
        let (mut rows, mut bytes, mut has_joins) = (0.0, 0.0, false);
        plan.walk(&mut |node| match &node.node {
            Node::Scan(scan) => rows += exec.storage.table(&scan.table).map_or(node.rows, |table| table.rows() as f64),
            Node::Join(join) if invariant_side(join, rounds).is_some() => {
                let input = build_side(join);
                (rows, has_joins) = (rows + input.rows, true);
                bytes += input.rows * VALUE_BYTES * (1 + input.fields().len()) as f64;
            }
            _ => {}
        });
        (has_joins && bytes <= (exec.ctx.memory.allowance() / MEMORY_FRACTION) as f64).then(|| Invariants {
            plan,
            rounds,
            cost: Duration::from_nanos((rows * NANOS_PER_ROW) as u64),
        })
    }

    /// The term as it will run.
    pub fn plan(&self) -> &Plan {
        &self.plan
    }

    /// Builds them with an executor that knows the columns that the term reads. `None` if they are too large or fail in this process: the
    /// rounds may never reach the row that does.
    pub fn build(mut self, exec: &mut Executor<'_>) -> Result<Option<BuiltStep>> {
        let (rounds, mut tables, mut left) = (self.rounds, Ok(Some(vec![])), exec.ctx.memory.allowance() / MEMORY_FRACTION);
        self.plan.walk_mut(&mut |plan| {
            if let Ok(Some(built)) = &mut tables
                && let Node::Join(join) = &plan.node
                && invariant_side(join, rounds).is_some()
            {
                match input_rows(exec, build_side(join)).map(|rows| build_join(exec, plan, rows?, &mut left)) {
                    Ok(Some(table)) => built.push((plan.id, table)),
                    failed => tables = failed.map(|_| None),
                }
            }
        });
        Ok(tables?.map(|tables| BuiltStep { plan: self.plan, tables }))
    }
}

/// All rows of an input, wherever the plan has them.
fn input_rows(exec: &Executor<'_>, input: &Plan) -> Result<Option<Rows>> {
    let Some(leaves) = &exec.leaves else { return Ok(exec.all_partitions(input).ok()) };
    let made = match &input.node {
        Node::Exchange { input: below, .. } if kept(input).is_none() => below,
        _ => input,
    };
    if of_leaves(made) { leaves.gather(exec, input, made) } else { exec.all_partitions(made) }.map(Some)
}

/// Replaces the build side of a join with a placeholder, and returns the table of its rows if that fits the bytes that are `left`.
fn build_join(exec: &mut Executor<'_>, plan: &mut Plan, rows: Rows, left: &mut usize) -> Option<(Built, Layout)> {
    let Node::Join(join) = &mut plan.node else { return None };
    let input = if join.build == Side::Left { &mut join.left } else { &mut join.right };
    rows.batches.iter().all(|batch| !batch.is_on_disk()).then_some(())?;
    // Without its scans the term runs once, and not for each partition.
    let columns = input.fields().into_iter().map(|field| (field.id, field)).collect();
    input.node = Node::SubplanScan(SubplanScan { subplan: INPUT, columns });
    exec.shared.insert(INPUT, rows.into());
    let built = if let Node::Join(join) = &plan.node { table_of(exec, plan, join, &exec.once).ok() } else { None };
    exec.shared.remove(&INPUT);
    let Some((Built::Table(table), _)) = &built else { return None };
    *left = left.checked_sub(table.reservation.bytes())?;
    built
}
