//! Runs the build side of a join and makes its table.

use std::sync::Arc;
use std::time::Instant;

use stoa_plan::construct::unary;
use stoa_plan::{ColumnId, DataType, Expr, Field, Join, JoinKind, Plan, Side, UnaryOp};

use super::band::Bands;
use super::{Built, alternatives, asof_order, counts, side_key, swap};
use crate::context::fast_paths::FastPath;
use crate::context::profile::LocalCounts;
use crate::operators::join::build::{BuildRows, BuildSink, Building, TablePlan};
use crate::operators::join::extremes::Comparison;
use crate::operators::join::keys::Probes;
use crate::operators::join::nearest::AsofOrder;
use crate::operators::join::parted::StoredBuild;
use crate::operators::join::runtime_filter::FilterKeys;
use crate::operators::join::{Fate, Shape};
use crate::operators::project::Output;
use crate::pipeline::{Operator, Pipeline, Stage};
use crate::query::executor::{Executor, Scope};
use crate::{Layout, LayoutColumn, Result};

/// Which side of a join is built, and whether the other one may be if this one has far more rows.
#[derive(Clone, Copy, Debug)]
pub(super) struct Choice {
    pub side: Side,
    pub may_swap: bool,
}

/// Runs the build side and makes the table. Its run-time filters are published in `scope`.
pub(super) fn build(exec: &Executor<'_>, plan: &Plan, join: &Join, choice: Choice, scope: &Scope) -> Result<(Built, Layout)> {
    let (pipeline, table_plan) = input(exec, plan, join, choice.side, scope)?;
    let mut layout = table_plan.layout();
    let sink = BuildSink::new(exec.ctx, &table_plan, join, join.side(choice.side).rows);
    let locals = pipeline.run(exec.context(), plan.id, &sink)?;
    drop(pipeline);
    if choice.side == join.build {
        counts::report_build(exec, join.side(choice.side), locals.iter().map(Building::received).sum(), scope)?;
    }
    exec.release_broadcast(join.side(choice.side).id, scope);
    let (batches, reservations) = match sink.finish(locals)? {
        BuildRows::InMemory(batches, reservations) => (batches, reservations),
        BuildRows::OnDisk(rows) => {
            exec.recorder.note(plan.id, "build side on disk".into());
            let filters = rows.filters.finish().filter(|_| choice.side == join.build);
            filters.for_each(|(id, keys)| exec.publish(scope, id, FilterKeys::Integers(Arc::new(keys), None)));
            return Ok((Built::Stored(Arc::new(StoredBuild { side: rows.side, plan: table_plan })), layout));
        }
    };
    let started = Instant::now();
    let rows: usize = batches.iter().map(|batch| batch.rows).sum();
    if choice.may_swap && swap::is_better(exec, join, rows) {
        exec.recorder.note(plan.id, format!("sides swapped: {rows} rows to build"));
        return Ok((Built::Swapped(Arc::new(swap::SwappedBuild::new(table_plan, batches, reservations))), layout));
    }
    let mut reservation = exec.ctx.memory.reserve("a join");
    reservations.into_iter().for_each(|other| reservation.take_over(other));
    let (mut table, filters) =
        table_plan.assemble(exec.ctx, batches, (choice.side == join.build).then_some(join), reservation)?;
    for (id, keys) in filters {
        table.exact_keys = keys.exact().filter(|_| join.on.len() == 1);
        exec.publish(scope, id, keys);
    }
    if exec.ctx.settings.uses(FastPath::KeyOrderedBuild) {
        table.order_by_key(plan.rows)?;
    }
    for position in table_plan.by_row(&mut table, plan.rows)? {
        layout.columns[position].numbered = true;
    }
    if exec.ctx.settings.uses(FastPath::BuildDictionaries) {
        TablePlan::encode_repeated_strings(&mut table, plan.rows);
    }
    exec.recorder.note(plan.id, table.description());
    exec.recorder.note(plan.id, format!("build rows={} time={:.3?}", table.rows, started.elapsed()));
    exec.recorder.memory(plan.id, table.reservation.bytes());
    exec.recorder.add(plan.id, &LocalCounts { nanos: started.elapsed().as_nanos() as u64, ..LocalCounts::default() });
    Ok((Built::Table(Arc::new(table)), layout))
}

/// Where a key over batches of `input` is among the `columns` that `outputs` make of them. It is added unless it is one of them.
pub(super) fn key_column(
    exec: &Executor<'_>,
    key: &Expr,
    input: &Layout,
    (outputs, columns): (&mut Vec<Output>, &mut Layout),
) -> Result<usize> {
    if let Some(at) = columns.columns.iter().position(|column| *key == Expr::Column(column.field.id, column.field.ty)) {
        return Ok(at);
    }
    let (expression, at) = (exec.compile(key, input)?, columns.columns.len());
    let field = Field { id: ColumnId(u32::MAX - at as u32), name: "join key".into(), ty: expression.data_type(), nullable: true };
    columns.columns.push(LayoutColumn::new(field, expression.bounds()));
    outputs.push(Output::Computed(expression));
    Ok(at)
}

/// The pipeline over the build side: the kept columns, then the computed keys.
fn input(exec: &Executor<'_>, plan: &Plan, join: &Join, side: Side, scope: &Scope) -> Result<(Pipeline, TablePlan)> {
    let mut pipeline = exec.open(join.side(side), scope)?;
    let residual = join.residual.as_ref().map(stoa_plan::Expr::columns).unwrap_or_default();
    let layout = &pipeline.layout;
    let keep: Vec<usize> = (0..layout.columns.len())
        .filter(|i| {
            let id = layout.columns[*i].field.id;
            exec.required.wants(plan, id) || residual.contains(&id)
        })
        .collect();
    let mut outputs: Vec<Output> = keep.iter().map(|i| Output::Column(*i)).collect();
    let mut columns = Layout { columns: keep.iter().map(|i| layout.columns[*i].clone()).collect() };
    let kept = columns.columns.len();
    let comparison = Comparison::of(join, &columns);
    let is_grouped = |column: &LayoutColumn| {
        column.field.ty == DataType::Utf8
            && exec.required.is_grouped(plan, column.field.id)
            && exec.ctx.settings.uses(FastPath::BuildRowGroups)
    };
    let grouped = (0..kept).filter(|i| is_grouped(&columns.columns[*i])).collect();
    let mut keys = Vec::with_capacity(join.on.len());
    for pair in &join.on {
        let at = key_column(exec, &side_key(pair, side), layout, (&mut outputs, &mut columns))?;
        keys.push((at, columns.columns[at].field.ty));
    }
    let mut asof = None;
    if let Some((_, op, value)) = asof_order(plan) {
        asof =
            Some(AsofOrder { column: key_column(exec, value, layout, (&mut outputs, &mut columns))?, ty: value.data_type(), op });
        let predicate = exec.compile(&unary(UnaryOp::IsNotNull, value.clone()), layout)?;
        let operator = Operator::Filter { predicate, keep: (0..layout.columns.len()).collect() };
        pipeline.stages.push(Stage { node: plan.id, operator, counted: false });
    }
    let band = Bands::of(plan, side).map(|bands| bands.values(exec, &columns)).transpose()?;
    pipeline.layout = columns.clone();
    pipeline.stages.push(Stage { node: plan.id, operator: Operator::Project(outputs), counted: false });
    let shape = Shape::of(join, side);
    let plan = TablePlan {
        alternatives: alternatives::keys(exec, join, side, &columns)?,
        columns,
        kept,
        keys,
        shape,
        has_residual: join.residual.is_some(),
        comparison,
        band,
        asof,
        null_equals_null: join.null_equals_null,
        grouped,
        probes: if exec.inline.is_some() { Probes::Few } else { Probes::Many },
        marks_build: shape.build == Fate::Mark && matches!(&join.kind, JoinKind::LeftMark(mark) if mark.nullable),
    };
    Ok((pipeline, plan))
}
