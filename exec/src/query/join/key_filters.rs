//! Joins that a scan evaluates on encoded data.
//!
//! A semi join, or an inner join with unique keys whose build columns are not read, only filters its probe side. If its runtime filter
//! is exact and the scan at the start of the pipeline applies it to every row, the join needs no probe. Its key is then decoded only
//! if another operator reads it.

use std::sync::Arc;

use stoa_columnstore::KeySet;
use stoa_plan::{ColumnId, DataType, Expr, Join, Node, Plan};

use super::side_key;
use crate::context::fast_paths::FastPath;
use crate::operators::join::table::JoinTable;
use crate::operators::join::{Fate, Shape};
use crate::operators::project::Output;
use crate::pipeline::{Operator, Pipeline, Source, Stage};
use crate::query::exchange::probe_side;
use crate::query::executor::{Executor, Scope};
use crate::{Layout, Result};

/// The keys of a join, on their way down its probe side.
pub(super) struct KeyFilter {
    column: ColumnId,
    keys: Arc<KeySet>,
    /// Whether another operator reads the column.
    is_read: bool,
    /// Whether a scan has taken it.
    is_applied: bool,
}

impl KeyFilter {
    /// The filter that a join is equivalent to. `build` is the layout of its table.
    fn of(exec: &Executor<'_>, plan: &Plan, join: &Join, (table, build): (&JoinTable, &Layout)) -> Option<KeyFilter> {
        let ([pair], None) = (&join.on[..], &join.residual) else { return None };
        let only_filters = match Shape::of(join, join.build) {
            Shape { pairs: true, probe: Fate::Drop, build: Fate::Drop } => table.index.is_unique() && build.columns.is_empty(),
            shape => shape.probe == Fate::IfMatched,
        };
        if !only_filters
            || !are_same_integers(&pair.0, &pair.1)
            || exec.inline.is_some()
            || !exec.ctx.settings.uses(FastPath::JoinAsFilter)
        {
            return None;
        }
        let (column, keys) = (side_key(pair, join.build.other()).as_column()?, table.exact_keys.clone()?);
        Some(KeyFilter { column, keys, is_read: exec.required.wants(plan, column), is_applied: false })
    }

    /// Whether the scan has stopped yielding this column.
    pub fn removes(&self, column: ColumnId) -> bool {
        self.is_applied && !self.is_read && self.column == column
    }
}

/// Whether two keys have the same signed integer or date type.
pub(super) fn are_same_integers(a: &Expr, b: &Expr) -> bool {
    let ty = a.data_type();
    ty == b.data_type() && matches!(ty, DataType::Int8 | DataType::Int16 | DataType::Int32 | DataType::Int64 | DataType::Date)
}

/// Opens the probe side of a join with the filters of the joins above it. Also returns whether the pipeline is that of the whole join.
pub(super) fn open_probe_side(
    exec: &Executor<'_>,
    (plan, join): (&Plan, &Join),
    built: (&JoinTable, &Layout),
    scope: &Scope,
    filters: &mut Vec<KeyFilter>,
) -> Result<(Pipeline, bool)> {
    // A missing probe row would change which build rows have a match.
    if Shape::of(join, join.build).build != Fate::Drop {
        return Ok((exec.open(probe_side(join), scope)?, false));
    }
    for filter in filters.iter_mut() {
        let mut read = join.on.iter().flat_map(|(left, right)| [left, right]).chain(&join.residual);
        filter.is_read |= read.any(|expr| expr.columns().contains(&filter.column));
    }
    let above = filters.len();
    filters.extend(KeyFilter::of(exec, plan, join, built));
    let mut pipeline = open(exec, probe_side(join), scope, filters)?;
    let is_applied = filters.drain(above..).any(|own| own.is_applied);
    if is_applied {
        exec.recorder.note(plan.id, "evaluated by the scan".into());
        let outputs = exec.narrow(plan, &mut pipeline.layout).into_iter().map(Output::Column).collect();
        pipeline.stages.push(Stage { node: plan.id, operator: Operator::Project(outputs), counted: true });
    }
    Ok((pipeline, is_applied))
}

fn open(exec: &Executor<'_>, plan: &Plan, scope: &Scope, filters: &mut Vec<KeyFilter>) -> Result<Pipeline> {
    match &plan.node {
        _ if filters.is_empty() => exec.open(plan, scope),
        Node::Join(join) => match exec.passing.part(plan) {
            Some((rows, ordered)) => Ok(exec.rows(rows, ordered)),
            None => stoa_plan::stack::with_depth(1, || super::open_filtered(exec, plan, join, scope, filters)),
        },
        Node::Scan(_) => exec.open(plan, scope).map(|pipeline| apply(pipeline, plan, filters)),
        _ => exec.open(plan, scope),
    }
}

/// Hands filters to the pipeline of a scan node, if it reads a stored table.
fn apply(mut pipeline: Pipeline, plan: &Plan, filters: &mut [KeyFilter]) -> Pipeline {
    let is_bare = pipeline.stages.iter().all(|stage| matches!(stage.operator, Operator::Coalesce(_)));
    let (Source::Scan(scan), true) = (&mut pipeline.source, is_bare) else { return pipeline };
    for filter in filters {
        let Some(at) = pipeline.layout.columns.iter().position(|column| column.field.id == filter.column) else { continue };
        filter.is_applied = scan.require_keys(at, &filter.keys);
        if filter.removes(filter.column) {
            scan.remove_output(at);
            pipeline.layout.columns.remove(at);
        }
    }
    pipeline.stages.clear();
    pipeline.coalesce(plan);
    pipeline
}
