//! Joins as pipelines: the build side is run to its end, and the probe side goes on with a stage that looks up its rows.

mod alternatives;
mod band;
mod build;
mod counts;
mod distance;
mod key_filters;
mod swap;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use stoa_plan::{BinaryOp, Expr, Join, JoinKind, Node, Plan, Side};

use crate::context::fast_paths::FastPath;
use crate::expression::Expression;
use crate::operators::join::Shape;
use crate::operators::join::keys::common_type;
use crate::operators::join::parted::{LaterJoin, StoredBuild, StoredProbe};
use crate::operators::join::probe::{Origin, Probe, ProbePlan, Residual};
use crate::operators::join::table::JoinTable;
use crate::operators::project::Output;
use crate::pipeline::later::Later;
use crate::pipeline::{Operator, Pipeline, Source, Stage};
use crate::query::exchange::{build_side, probe_side};
use crate::query::executor::{Executor, Scope};
use crate::{Layout, LayoutColumn, Result};
use build::Choice;
use key_filters::KeyFilter;
pub(crate) use swap::most_rows;

/// The build side of a join, complete.
#[derive(Clone)]
pub(crate) enum Built {
    Table(Arc<JoinTable>),
    /// It does not fit memory.
    Stored(Arc<StoredBuild>),
    /// It has far more rows than the probe side, which is built instead.
    Swapped(Arc<swap::SwappedBuild>),
}

/// The pipeline of a join: the probe side's, with a probe stage.
pub(crate) fn open(exec: &Executor<'_>, plan: &Plan, join: &Join, scope: &Scope) -> Result<Pipeline> {
    open_filtered(exec, plan, join, scope, &mut vec![])
}

/// The same below joins that offer their keys to the scan.
fn open_filtered(exec: &Executor<'_>, plan: &Plan, join: &Join, scope: &Scope, filters: &mut Vec<KeyFilter>) -> Result<Pipeline> {
    build_chain(exec, plan, scope)?;
    let (mut built, mut build) = table_of(exec, plan, join, scope)?;
    let mut side = join.build;
    let (mut pipeline, mut keys) = if let Built::Swapped(rows) = &built {
        let probing = (rows.pipeline(exec), rows.keys());
        side = side.other();
        (built, build) = build::build(exec, plan, join, Choice { side, may_swap: false }, scope)?;
        probing
    } else {
        let (pipeline, is_joined) = match &built {
            Built::Table(table) => key_filters::open_probe_side(exec, (plan, join), (table, &build), scope, filters)?,
            _ => (exec.open(probe_side(join), scope)?, false),
        };
        if is_joined {
            return Ok(pipeline);
        }
        (pipeline, join.on.iter().map(|pair| side_key(pair, side.other())).collect())
    };
    pipeline = exec.bounded_probe(join, &built, pipeline)?;
    let positions = if let Built::Stored(_) = built { keys_as_columns(exec, plan, &mut pipeline, &mut keys)? } else { vec![] };
    let keys = keys.iter().map(|key| exec.compile(key, &pipeline.layout)).collect::<Result<_>>()?;
    let (how, layout) = probe_plan(exec, plan, (join, side), (&build, &pipeline.layout), keys, filters)?;
    match built {
        Built::Swapped(_) => return Err(crate::Error::Internal("a join was swapped twice".into())),
        Built::Table(table) => {
            let probe = Operator::Probe(Box::new(Probe::new(Arc::new(how), table).expecting(counts::expected(
                exec,
                (plan, join.side(side.other())),
                scope,
            )?)));
            pipeline.stages.push(Stage { node: plan.id, operator: probe, counted: true });
            pipeline.layout = layout;
        }
        Built::Stored(build) => {
            let probe = StoredProbe::new(&build, pipeline.layout.clone(), positions, how);
            probe.finish(pipeline.run(exec.context(), plan.id, &probe)?)?;
            let later = LaterJoin::new(plan.id, build, probe);
            exec.recorder.written(plan.id, later.bytes());
            let later = Later::Join(later);
            pipeline = Pipeline { source: Source::Later(Box::new(later)), stages: vec![], layout, ordered: false };
        }
    }
    pipeline.coalesce(plan);
    Ok(pipeline)
}

/// The build side of a join, the one that is there or a new one, and the layout of its columns.
pub(crate) fn table_of(exec: &Executor<'_>, plan: &Plan, join: &Join, scope: &Scope) -> Result<(Built, Layout)> {
    if let Some(built) = exec.table(scope, plan.id) {
        return Ok(built);
    }
    let built = build::build(exec, plan, join, Choice { side: join.build, may_swap: asof_order(plan).is_none() }, scope)?;
    scope.keep_table(plan.id, built.clone());
    Ok(built)
}

/// Builds the tables of all joins down the probe side, smallest first: the run-time filters of each help the next.
fn build_chain(exec: &Executor<'_>, plan: &Plan, scope: &Scope) -> Result<()> {
    let mut chain = Vec::new();
    let mut at = plan;
    loop {
        match &at.node {
            Node::Join(join) | Node::AsofJoin(join) => {
                chain.push((at, &**join));
                at = probe_side(join);
            }
            Node::Filter { input, .. } | Node::Project { input, .. } => at = input,
            _ => break,
        }
    }
    chain.sort_by(|a, b| build_side(a.1).rows.total_cmp(&build_side(b.1).rows));
    for (plan, join) in chain {
        table_of(exec, plan, join, scope)?;
    }
    Ok(())
}

/// How a join one side of which is built is probed with batches of `input`, and the layout behind it; `build` is that of the build side.
fn probe_plan(
    exec: &Executor<'_>,
    plan: &Plan,
    (join, side): (&Join, Side),
    (build, input): (&Layout, &Layout),
    keys: Vec<Expression>,
    filters: &[KeyFilter],
) -> Result<(ProbePlan, Layout)> {
    let mut origins = Vec::new();
    let mut columns = Vec::new();
    for field in join.fields() {
        if !exec.required.wants(plan, field.id) || filters.iter().any(|filter| filter.removes(field.id)) {
            continue;
        }
        let (origin, column) = match (&join.kind, origin(build, input, field.id)) {
            (JoinKind::LeftMark(mark), _) if mark.id == field.id => {
                (Origin::Mark, LayoutColumn::new(field, crate::Bounds::default()))
            }
            (kind, Some((origin, column))) => {
                let pads = matches!(kind, JoinKind::Left | JoinKind::Right | JoinKind::Full);
                let equal =
                    equal_probe_key(join, side, input, field.id).filter(|_| exec.ctx.settings.uses(FastPath::ProbeKeyReuse));
                (
                    equal.map_or(origin, Origin::Probe),
                    LayoutColumn { field, without_nulls: column.without_nulls && !pads, ..*column },
                )
            }
            _ => return Err(crate::Error::Internal(format!("a join lacks column {}", field.id.0))),
        };
        origins.push(origin);
        columns.push(column);
    }
    let how = ProbePlan {
        shape: Shape::of(join, side),
        keys,
        residual: join.residual.as_ref().map(|e| residual(exec, e, build, input)).transpose()?,
        limits: band::Bands::of(plan, side).map(|bands| bands.limits(exec, input)).transpose()?,
        asof: asof_order(plan).map(|(value, ..)| exec.compile(value, input)).transpose()?,
        alternatives: alternatives::keys(exec, join, side.other(), input)?,
        origins,
        types: columns.iter().map(|column| column.field.ty).collect(),
        limit: exec.ctx.settings.vector_size.max(1),
        nullable_mark: matches!(&join.kind, JoinKind::LeftMark(mark) if mark.nullable),
        cancel: exec.ctx.cancel.clone(),
    };
    Ok((how, Layout { columns }))
}

/// The comparison of an ASOF join.
fn asof_order(plan: &Plan) -> Option<(&Expr, BinaryOp, &Expr)> {
    if let Node::AsofJoin(join) = &plan.node { join.asof_order() } else { None }
}

/// The probe column that equals an integer key of the build side in every output row, and so saves gathering it.
fn equal_probe_key(join: &Join, build: Side, probe: &Layout, id: stoa_plan::ColumnId) -> Option<usize> {
    let sides = join.on.iter().map(|(left, right)| if build == Side::Left { (left, right) } else { (right, left) });
    let (own, other) = sides.filter(|_| matches!(join.kind, JoinKind::Inner)).find(|(own, _)| own.as_column() == Some(id))?;
    let other = other.as_column().filter(|_| key_filters::are_same_integers(own, other))?;
    probe.columns.iter().position(|column| column.field.id == other)
}

/// Where a column comes from, and what is known of it.
fn origin<'a>(build: &'a Layout, probe: &'a Layout, id: stoa_plan::ColumnId) -> Option<(Origin, &'a LayoutColumn)> {
    let position = |layout: &Layout| layout.columns.iter().position(|column| column.field.id == id);
    match position(probe) {
        Some(i) => Some((Origin::Probe(i), &probe.columns[i])),
        None => position(build).map(|i| (Origin::Build(i), &build.columns[i])),
    }
}

/// Makes keys columns of a pipeline, so that they go to disk with their rows and are computed once: their positions.
fn keys_as_columns(exec: &Executor<'_>, plan: &Plan, pipeline: &mut Pipeline, keys: &mut [Expr]) -> Result<Vec<usize>> {
    let input = pipeline.layout.clone();
    let (mut outputs, mut positions) = ((0..input.columns.len()).map(Output::Column).collect(), vec![]);
    for key in keys {
        let at = build::key_column(exec, key, &input, (&mut outputs, &mut pipeline.layout))?;
        let field = &pipeline.layout.columns[at].field;
        *key = Expr::Column(field.id, field.ty);
        positions.push(at);
    }
    pipeline.stages.push(Stage { node: plan.id, operator: Operator::Project(outputs), counted: false });
    Ok(positions)
}

/// The key expression of one side of an equality, cast so that both sides have one type.
pub(crate) fn side_key(pair: &(Expr, Expr), side: Side) -> Expr {
    let (mine, theirs) = match side {
        Side::Left => (&pair.0, &pair.1),
        Side::Right => (&pair.1, &pair.0),
    };
    let ty = common_type(mine.data_type(), theirs.data_type());
    mine.clone().cast(ty)
}

/// Compiles a residual over the columns of both sides that it reads.
fn residual(exec: &Executor<'_>, expr: &Expr, build: &Layout, probe: &Layout) -> Result<Residual> {
    let mut origins = Vec::new();
    let mut layout = Layout::default();
    for id in expr.columns() {
        let Some((origin, column)) = origin(build, probe, id) else {
            return Err(crate::Error::Internal(format!("a join condition reads column {}, which no side has", id.0)));
        };
        layout.columns.push(column.clone());
        origins.push(origin);
    }
    Ok(Residual { expression: exec.compile(expr, &layout)?, origins })
}
