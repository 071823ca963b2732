//! UNION ALL as a pipeline: inputs that scan tables run when their rows are read, the others before.

use stoa_plan::{ColumnId, Field, Plan};

use crate::context::held::Rows;
use crate::pipeline::later::Later;
use crate::pipeline::union::{LaterUnion, UnionInput};
use crate::pipeline::{Pipeline, Source};
use crate::query::executor::{Executor, Scope};
use crate::{Bounds, Error, Layout, Result};

/// The pipeline over the rows of all inputs.
pub(crate) fn open(
    exec: &Executor<'_>,
    plan: &Plan,
    inputs: &[(Plan, Vec<ColumnId>)],
    fields: &[Field],
    scope: &Scope,
) -> Result<Pipeline> {
    let wanted = wanted(exec, plan, fields);
    let mut opened = Vec::with_capacity(inputs.len());
    for (input, ids) in inputs {
        let mut pipeline = exec.open(input, scope)?;
        if !pipeline.can_run_by_morsel() {
            pipeline = exec.rows(exec.collect_pipeline(pipeline, input, "a union")?, false);
        }
        let positions = positions(&pipeline.layout, ids, &wanted)?;
        opened.push(UnionInput::new(pipeline, positions));
    }
    let bounds = |column: usize| {
        let all = opened.iter().map(|input| input.pipeline.layout.columns[input.positions[column]].bounds);
        all.reduce(either).unwrap_or_default()
    };
    let bounds: Vec<Bounds> = (0..wanted.len()).map(bounds).collect();
    let layout = Layout::of(&wanted.iter().map(|at| fields[*at].clone()).collect::<Vec<_>>(), &bounds);
    if opened.iter().any(|input| input.pipeline.can_run_by_morsel()) {
        let source = Source::Later(Box::new(Later::Union(LaterUnion::new(plan.id, opened))));
        return Ok(Pipeline { source, stages: vec![], layout, ordered: false });
    }
    let mut all = Rows { layout, batches: vec![], reservations: vec![] };
    for UnionInput { pipeline, positions, .. } in opened {
        let rows = exec.collect_pipeline(pipeline, plan, "a union")?;
        all.batches.extend(rows.batches.iter().map(|batch| batch.columns_at(&positions)));
        all.reservations.extend(rows.reservations);
    }
    exec.count(plan, &all.batches);
    Ok(exec.rows(all, false))
}

/// The places of the columns of a union that are read above it.
pub(super) fn wanted(exec: &Executor<'_>, plan: &Plan, fields: &[Field]) -> Vec<usize> {
    (0..fields.len()).filter(|at| exec.required.wants(plan, fields[*at].id)).collect()
}

/// Where the rows of an input, whose columns are `ids`, have those that are wanted.
pub(super) fn positions(layout: &Layout, ids: &[ColumnId], wanted: &[usize]) -> Result<Vec<usize>> {
    let id = |at: &usize| ids.get(*at).ok_or_else(|| Error::Internal("an input of a union is too narrow".into()));
    wanted.iter().map(|at| layout.position(*id(at)?)).collect()
}

/// Bounds of the values of either.
fn either(a: Bounds, b: Bounds) -> Bounds {
    Bounds { range: a.range.zip(b.range).map(|(x, y)| (x.0.min(y.0), x.1.max(y.1))) }
}
