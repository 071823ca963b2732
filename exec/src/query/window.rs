//! Windows as pipelines: the input is gathered at once, and the rows are computed when they are read.

use std::sync::{Arc, OnceLock};

use arrow::compute::SortOptions;
use stoa_plan::{ColumnId, ExchangeKind, Expr, Field, Frame, Node, Plan, Window, WindowCall, WindowFunction};

use crate::context::fast_paths::FastPath;
use crate::operators::aggregate::{constant_argument, for_function};
use crate::operators::project::Output;
use crate::operators::window::{Call, Compiled, LaterWindow, Parts};
use crate::pipeline::later::Later;
use crate::pipeline::{Operator, Pipeline, Source, Stage};
use crate::query::executor::{Executor, Scope};
use crate::{Error, Layout, LayoutColumn, Result};

/// From this many estimated rows, local fragments feed a window directly. Fewer are gathered first, which keeps the order of ties repeatable.
const DIRECT_ROWS: f64 = 256.0 * 1024.0;

/// The pipeline over the rows of a window.
pub(crate) fn open(exec: &Executor<'_>, plan: &Plan, window: &Window, scope: &Scope) -> Result<Pipeline> {
    let parts = OnceLock::new();
    let feed = |input: &Plan, scope: &Scope, skips_gather: bool| -> Result<()> {
        let mut pipeline = exec.open(input, scope)?;
        let compiled = Arc::new(compile(exec, plan, window, &mut pipeline)?);
        pipeline.ordered |= follows_input_order(window, &pipeline);
        if skips_gather && let Some(projection) = pipeline.stages.last_mut() {
            // The profile still shows the rows of the exchange.
            (projection.node, projection.counted) = (window.input.id, true);
        }
        let parts = parts.get_or_init(|| Parts::new(exec.ctx, &compiled));
        pipeline.run(exec.context(), plan.id, parts)?.iter_mut().try_for_each(|gathered| parts.flush(gathered))
    };
    let is_direct = exec.leaves.is_none() && exec.inline.is_none() && !window.partition_by.is_empty();
    match &window.input.node {
        Node::Exchange { input, kind: ExchangeKind::Gather }
            if is_direct && input.rows >= DIRECT_ROWS && exec.ctx.settings.uses(FastPath::DirectWindowInput) =>
        {
            exec.fragments(input, |scope| feed(input, scope, true))?;
            exec.recorder.note(window.input.id, "streamed into the window".into());
        }
        _ => feed(&window.input, scope, false)?,
    }
    let parts = parts.into_inner().ok_or_else(|| Error::Internal("a window without fragments".into()))?;
    let compiled = parts.compiled.clone();
    exec.recorder.written(plan.id, parts.written());
    let layout = compiled.output.clone();
    let later = LaterWindow { compiled, parts, node: plan.id };
    Ok(Pipeline { source: Source::Later(Box::new(Later::Window(Box::new(later)))), stages: vec![], layout, ordered: false })
}

/// Whether a window such as `row_number() OVER ()` reads rows that are already collected, as those of a file are. One worker keeps their order.
fn follows_input_order(window: &Window, input: &Pipeline) -> bool {
    window.partition_by.is_empty()
        && window.order_by.is_empty()
        && window.calls.iter().any(|(_, call)| call.depends_on_tie_order())
        && matches!(input.source, Source::Batches(_))
        && input.stages.iter().all(|stage| matches!(stage.operator, Operator::Project(_) | Operator::Filter { .. }))
}

/// The columns of the rows that are gathered, while they are collected.
struct Columns<'a> {
    exec: &'a Executor<'a>,
    input: &'a Layout,
    outputs: Vec<Output>,
    layout: Layout,
    known: Vec<Expr>,
}

impl Columns<'_> {
    /// The position of an expression.
    fn position(&mut self, expr: &Expr) -> Result<usize> {
        if let Some(at) = self.known.iter().position(|known| known == expr) {
            return Ok(at);
        }
        let at = self.known.len();
        let expression = self.exec.compile(expr, self.input)?;
        let ty = expression.data_type();
        let field = Field { id: ColumnId(u32::MAX - at as u32), name: "of a window".into(), ty, nullable: true };
        self.layout.columns.push(LayoutColumn::new(field, expression.bounds()));
        self.outputs.push(Output::Computed(expression));
        self.known.push(expr.clone());
        Ok(at)
    }
}

/// Compiles a window; the pipeline gets a stage that yields the columns that it gathers.
fn compile(exec: &Executor<'_>, plan: &Plan, window: &Window, pipeline: &mut Pipeline) -> Result<Compiled> {
    let input = pipeline.layout.clone();
    let wanted = |column: &LayoutColumn| exec.required.wants(plan, column.field.id);
    let kept: Vec<usize> = (0..input.columns.len()).filter(|at| wanted(&input.columns[*at])).collect();
    let mut columns = Columns {
        exec,
        input: &input,
        outputs: kept.iter().map(|at| Output::Column(*at)).collect(),
        layout: Layout { columns: kept.iter().map(|at| input.columns[*at].clone()).collect() },
        known: kept.iter().map(|at| &input.columns[*at].field).map(|field| Expr::Column(field.id, field.ty)).collect(),
    };
    let payload = kept.len();
    let mut output = columns.layout.clone();
    let partition_by = window.partition_by.iter().map(|key| columns.position(key)).collect::<Result<_>>()?;
    let mut order_by = Vec::with_capacity(window.order_by.len());
    for key in &window.order_by {
        let options = SortOptions { descending: key.descending, nulls_first: key.nulls_first };
        order_by.push((columns.position(&key.expr)?, options));
    }
    let (mut calls, mut frames) = (vec![], vec![]);
    for (field, call) in window.calls.iter().filter(|(field, _)| exec.required.wants(plan, field.id)) {
        let call = self::call(&mut columns, &mut frames, field, call)?;
        output.columns.push(LayoutColumn::new(field.clone(), call.bounds()));
        calls.push(call);
    }
    let Columns { outputs, layout, .. } = columns;
    pipeline.layout = layout.clone();
    pipeline.stages.push(Stage { node: plan.id, operator: Operator::Project(outputs), counted: false });
    Ok(Compiled { layout, payload, partition_by, order_by, calls, first: window.first, frames, output })
}
fn call(columns: &mut Columns<'_>, frames: &mut Vec<Frame>, field: &Field, call: &WindowCall) -> Result<Call> {
    let (mut args, mut constant) = (call.args.clone(), None);
    if let WindowFunction::Aggregate(function) = call.function {
        let _budget = columns.exec.ctx.budget().enter();
        constant = constant_argument(function, &call.args, &columns.exec.parameters, &columns.exec.ctx.settings)?;
        if constant.is_some() {
            args.truncate(1);
            args.extend(call.key().cloned());
        }
        args.iter_mut().for_each(|arg| *arg = for_function(function, arg));
    }
    let args = args.iter().map(|arg| columns.position(arg)).collect::<Result<Vec<_>>>()?;
    let arg_types = args.iter().map(|at| &columns.layout.columns[*at]).map(|column| (column.field.ty, column.bounds)).collect();
    let frame = call.function.has_frame().then(|| {
        frames.iter().position(|known| *known == call.frame).unwrap_or_else(|| {
            frames.push(call.frame.clone());
            frames.len() - 1
        })
    });
    Ok(Call {
        function: call.function,
        args,
        arg_types,
        constant,
        filter: call.filter.as_ref().map(|filter| columns.position(filter)).transpose()?,
        distinct: call.distinct,
        ignore_nulls: call.ignore_nulls,
        frame,
        ty: field.ty,
    })
}
