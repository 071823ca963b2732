//! From plan nodes to pipelines: what runs inside one, what breaks it, what runs once and what once a partition.

use std::borrow::Cow;
use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;

use parking_lot::Mutex;
use roaring::RoaringBitmap;
use stoa_columnstore::Reads;
use stoa_functions::budget::Budget;
use stoa_plan::paths::has_path;
use stoa_plan::{Expr, Field, FilterId, Node, NodeId, Phase, Plan, Scan};

use crate::context::OperatorContext;
use crate::context::held::{Held, Rows, cut, rows};
use crate::context::profile::{LocalCounts, Progress, Recorder};
use crate::expression::{Expression, Parameters, Templates, sequences};
use crate::operators::aggregate::GroupedAggregation;
use crate::operators::join::runtime_filter::FilterKeys;
use crate::operators::project::Output;
use crate::operators::sink::{Collect, LimitSink, in_order};
use crate::pipeline::source::BatchSource;
use crate::pipeline::{Operator, Pipeline, Source, Stage};
use crate::query::Storage;
use crate::query::inline::{EXPRESSION_BUDGET, InlineBudget, declined};
use crate::query::join::Built;
use crate::query::passing::{Passing, read_by};
use crate::query::pre_aggregation;
use crate::query::remote::Leaves;
use crate::query::required::Required;
use crate::{Error, Layout, LayoutColumn, QueryContext, Reservation, Result};

/// Rows of a morsel of a source in memory.
const MORSEL_ROWS: usize = 16 * 1024;

/// A query in progress.
pub(crate) struct Executor<'a> {
    pub storage: &'a dyn Storage,
    /// The leaves that run the fragments below exchanges; without, they run in this process.
    pub leaves: Option<Leaves<'a>>,
    pub ctx: &'a QueryContext,
    pub recorder: Recorder,
    /// The tables that it reads: what comes of them is handed on when this has been checked.
    pub reads: Reads,
    pub progress: Progress,
    pub required: Cow<'a, Required>,
    /// The expressions that its cached plan has compiled.
    pub templates: Option<&'a Templates>,
    /// Values of the scalar subplans that have run.
    pub parameters: Parameters,
    /// Their memory.
    pub parameter_memory: Vec<Reservation>,
    /// Rows of the shared subplans that have run.
    pub shared: HashMap<u32, Arc<Rows>>,
    /// What is the same in every fragment.
    pub once: Scope,
    /// How many fragments are running once a partition.
    pub partitioned: AtomicUsize,
    pub aggregations: Mutex<HashMap<NodeId, Arc<GroupedAggregation>>>,
    broadcasts: Mutex<HashMap<NodeId, Arc<Rows>>>,
    /// Rows that pass through the plan in parts.
    pub passing: Passing,
    /// Rows that leave while the query runs may have codes of dictionaries for strings.
    pub sends_codes: bool,
    /// It runs a fragment over the partitions of one leaf.
    pub is_on_leaf: bool,
    /// All scans end before the first row of the result leaves.
    pub is_blocking: bool,
    /// What is left to an attempt on the calling thread. Its scans are selective, and read all partitions together.
    pub inline: Option<InlineBudget>,
    /// If not empty, scans read only these rows: a bitmap for each segment of a table with one partition.
    pub row_subsets: Vec<Arc<RoaringBitmap>>,
    /// The most workers of a scan.
    pub scan_workers: usize,
}

/// What one fragment sees: its partition, its run-time filters, its join tables.
#[derive(Default)]
pub(crate) struct Scope {
    /// The partition; `None` reads all.
    pub partition: Option<usize>,
    filters: Mutex<HashMap<FilterId, FilterKeys>>,
    tables: Mutex<HashMap<NodeId, (Built, Layout)>>,
}

impl Scope {
    /// The scope of a partition's fragment.
    pub fn of_partition(partition: usize) -> Scope {
        Scope { partition: Some(partition), ..Scope::default() }
    }

    /// Publishes a run-time filter to scans that start later.
    pub fn publish(&self, id: FilterId, keys: FilterKeys) {
        self.filters.lock().insert(id, keys);
    }

    /// Drops the build side of a join. Pipelines that probe it keep it alive.
    pub fn release_table(&self, node: NodeId) {
        self.tables.lock().remove(&node);
    }

    /// Keeps the build side of the join with this number, and the layout of its columns.
    pub fn keep_table(&self, node: NodeId, built: (Built, Layout)) {
        self.tables.lock().insert(node, built);
    }
}

impl<'a> Executor<'a> {
    /// An executor that has run nothing yet.
    pub fn new(storage: &'a dyn Storage, ctx: &'a QueryContext, progress: Progress) -> Executor<'a> {
        Executor {
            storage,
            leaves: None,
            ctx,
            recorder: Recorder::default(),
            reads: Reads::default(),
            progress,
            required: Cow::default(),
            templates: None,
            parameters: Parameters::default(),
            parameter_memory: vec![],
            shared: HashMap::new(),
            once: Scope::default(),
            partitioned: AtomicUsize::new(0),
            aggregations: Mutex::default(),
            broadcasts: Mutex::default(),
            passing: Passing::default(),
            sends_codes: false,
            is_on_leaf: false,
            is_blocking: false,
            inline: None,
            row_subsets: vec![],
            scan_workers: usize::MAX,
        }
    }

    /// What its operators share.
    pub fn context(&self) -> OperatorContext<'_> {
        OperatorContext { query: self.ctx, recorder: &self.recorder, progress: &self.progress }
    }

    /// The same, with the tables that it reads added to these.
    pub fn reading(self, reads: &Reads) -> Executor<'a> {
        Executor { reads: reads.clone(), ..self }
    }

    /// The same, whose rows may leave with codes of dictionaries for strings.
    pub fn sending_codes(self, sends_codes: bool) -> Executor<'a> {
        Executor { sends_codes, ..self }
    }

    /// Publishes a run-time filter to scans that start later: those of the scope, and if it reads all partitions, those of fragments below.
    pub fn publish(&self, scope: &Scope, id: FilterId, keys: FilterKeys) {
        if scope.partition.is_none() {
            self.once.publish(id, keys.clone());
        }
        scope.publish(id, keys);
    }

    /// A run-time filter, if it has been published for this scope.
    pub fn filter(&self, scope: &Scope, id: FilterId) -> Option<FilterKeys> {
        let own = scope.filters.lock().get(&id).cloned();
        own.or_else(|| self.once.filters.lock().get(&id).cloned())
    }

    /// The build side of a join, if it has been built for this scope.
    pub fn table(&self, scope: &Scope, node: NodeId) -> Option<(Built, Layout)> {
        let own = scope.tables.lock().get(&node).cloned();
        own.or_else(|| self.once.tables.lock().get(&node).cloned())
    }

    /// The budget of its expressions.
    pub fn budget(&self) -> Budget {
        if self.inline.is_some() { EXPRESSION_BUDGET } else { self.ctx.budget() }
    }

    /// Compiles an expression.
    pub fn compile(&self, expr: &Expr, layout: &Layout) -> Result<Expression> {
        let _budget = self.budget().enter();
        Templates::bind_or(self.templates, expr, layout, &self.parameters, || {
            let expression = Expression::compile(expr, layout, &self.parameters, &self.ctx.settings)?;
            // A fixed budget bounds each expression, but not their sum.
            if self.inline.is_some() { expression.charged_to(&self.ctx.budget()) } else { Ok(expression) }
        })
    }

    /// Runs a plan and keeps its rows.
    pub fn collect(&self, plan: &Plan, scope: &Scope, operator: &'static str) -> Result<Rows> {
        let pipeline = self.open(plan, scope)?;
        self.collect_pipeline(pipeline, plan, operator)
    }

    /// Runs a pipeline and keeps its rows.
    pub fn collect_pipeline(&self, pipeline: Pipeline, plan: &Plan, operator: &'static str) -> Result<Rows> {
        if pipeline.stages.is_empty()
            && let Source::Batches(source) = pipeline.source
        {
            let (batches, reservations) = source.into_parts();
            return Ok(Rows { layout: pipeline.layout, batches, reservations });
        }
        let locals = pipeline.run(self.context(), plan.id, &Collect::new(self.ctx, operator))?;
        let (batches, reservations) = in_order(locals);
        Ok(Rows { layout: pipeline.layout, batches, reservations })
    }

    /// The pipeline that yields a plan's rows. Whatever must be complete before its first row has run when this returns.
    pub fn open(&self, plan: &Plan, scope: &Scope) -> Result<Pipeline> {
        stoa_plan::stack::with_depth(1, || self.open_node(plan, scope))
    }

    fn open_node(&self, plan: &Plan, scope: &Scope) -> Result<Pipeline> {
        self.ctx.cancel.check()?;
        if let Some((rows, ordered)) = self.passing.part(plan) {
            return Ok(self.rows(rows, ordered));
        }
        match &plan.node {
            Node::Scan(scan) => self.scan(plan, scan, scope),
            Node::Values(values) => self.values(plan, values),
            Node::SubplanScan(scan) => self.subplan_scan(plan, scan),
            Node::Filter { input, predicate } => self.filter_node(plan, input, predicate, scope),
            Node::Project { input, exprs } => self.project(plan, input, exprs, scope),
            Node::Join(join) | Node::AsofJoin(join) => crate::query::join::open(self, plan, join, scope),
            Node::Aggregate(aggregate) if let Phase::View(view) = aggregate.phase => {
                self.view_aggregate(plan, aggregate, view, scope)
            }
            Node::Aggregate(aggregate) => match pre_aggregation::of_one_row(plan) {
                Some(of_row) => pre_aggregation::open(self, plan, aggregate, &of_row, scope),
                None => self.aggregate(plan, aggregate, scope),
            },
            Node::Sort { input, keys, fetch, skip } => crate::query::sort::open(self, plan, input, keys, *fetch, *skip, scope),
            Node::Limit { input, fetch, skip } => self.limit(plan, input, *fetch, *skip, scope),
            Node::Union { inputs, fields } => crate::query::union::open(self, plan, inputs, fields, scope),
            Node::Repeat { input, times } => self.repeat(plan, input, times, scope),
            Node::Recursive(recursive) => self.recursive(plan, recursive, scope),
            Node::Generate(generate) => crate::query::generate::open(self, plan, generate, scope),
            Node::Window(window) => crate::query::window::open(self, plan, window, scope),
            Node::Exchange { input, kind } => self.exchange(plan, input, kind, scope),
        }
    }

    /// A pipeline over rows in memory.
    pub fn rows(&self, rows: Rows, ordered: bool) -> Pipeline {
        let Rows { layout, batches, reservations } = rows;
        let source = BatchSource::new(batches, MORSEL_ROWS.max(self.ctx.settings.vector_size), reservations);
        Pipeline { source: Source::Batches(source), stages: vec![], layout, ordered }
    }

    fn scan(&self, plan: &Plan, scan: &Scan, scope: &Scope) -> Result<Pipeline> {
        if let Some(table) = self.storage.external(&scan.table) {
            // Its rows may be readable only once.
            return if self.inline.is_some() { Err(declined()) } else { self.external(plan, scan, &*table, scope) };
        }
        self.table_scan(plan, scan, &mut [], scope)
    }

    fn filter_node(&self, plan: &Plan, input: &Plan, predicate: &Expr, scope: &Scope) -> Result<Pipeline> {
        let mut pipeline = self.open(input, scope)?;
        let predicate = self.compile(predicate, &pipeline.layout)?;
        let keep = self.narrow(plan, &mut pipeline.layout);
        pipeline.stages.push(Stage { node: plan.id, operator: Operator::Filter { predicate, keep }, counted: true });
        pipeline.coalesce(plan);
        Ok(pipeline)
    }

    fn repeat(&self, plan: &Plan, input: &Plan, times: &Expr, scope: &Scope) -> Result<Pipeline> {
        let mut pipeline = self.open(input, scope)?;
        let times = self.compile(times, &pipeline.layout)?;
        let keep = self.narrow(plan, &mut pipeline.layout);
        pipeline.stages.push(Stage { node: plan.id, operator: Operator::Repeat { times, keep }, counted: true });
        pipeline.coalesce(plan);
        Ok(pipeline)
    }

    /// Keeps in a layout the columns of a node that are read above it; returns their former positions.
    pub fn narrow(&self, plan: &Plan, layout: &mut Layout) -> Vec<usize> {
        let wanted = |(_, c): &(usize, &LayoutColumn)| self.required.wants(plan, c.field.id);
        let keep: Vec<usize> = layout.columns.iter().enumerate().filter(wanted).map(|(i, _)| i).collect();
        layout.columns = keep.iter().map(|i| layout.columns[*i].clone()).collect();
        keep
    }

    fn project(&self, plan: &Plan, input: &Plan, exprs: &[(Field, Expr)], scope: &Scope) -> Result<Pipeline> {
        let wanted = || exprs.iter().filter(|(field, _)| self.required.wants(plan, field.id));
        let mut rewritten = vec![];
        let mut pipeline = match &input.node {
            Node::Scan(scan) if wanted().any(|(_, expr)| has_path(expr)) && self.storage.external(&scan.table).is_none() => {
                rewritten.extend(wanted().map(|(_, expr)| expr.clone()));
                self.table_scan(input, scan, &mut rewritten, scope)?
            }
            _ => self.open(input, scope)?,
        };
        if plan.calls(sequences::needs_row_order) {
            pipeline.stages.push(Stage { node: plan.id, operator: Operator::SingleRows, counted: false });
        }
        let mut outputs = Vec::with_capacity(exprs.len());
        let mut columns = Vec::with_capacity(exprs.len());
        for (at, (field, expr)) in wanted().enumerate() {
            let (output, column) = match rewritten.get(at).unwrap_or(expr) {
                Expr::Column(id, _) => {
                    let i = pipeline.layout.position(*id)?;
                    (Output::Column(i), LayoutColumn { field: field.clone(), ..pipeline.layout.columns[i].clone() })
                }
                expr => {
                    let expression = self.compile(expr, &pipeline.layout)?;
                    let column = LayoutColumn::new(field.clone(), expression.bounds());
                    (Output::Computed(expression), column)
                }
            };
            outputs.push(output);
            columns.push(column);
        }
        pipeline.layout = Layout { columns };
        pipeline.stages.push(Stage { node: plan.id, operator: Operator::Project(outputs), counted: true });
        Ok(pipeline)
    }

    fn subplan_scan(&self, plan: &Plan, scan: &stoa_plan::SubplanScan) -> Result<Pipeline> {
        let rows =
            self.shared.get(&scan.subplan).ok_or_else(|| Error::Internal(format!("subplan {} has not run", scan.subplan)))?;
        self.spend_rows(crate::context::held::rows(&rows.batches))?;
        let mut positions = Vec::new();
        let mut columns = Vec::new();
        for (inner, field) in scan.columns.iter().filter(|(_, f)| self.required.wants(plan, f.id)) {
            let i = rows.layout.position(*inner)?;
            positions.push(i);
            columns.push(LayoutColumn { field: field.clone(), ..rows.layout.columns[i] });
        }
        let batches = rows.batches.iter().map(|b| b.columns_at(&positions)).collect();
        self.recorder.written(plan.id, rows.batches.iter().map(|batch| batch.bytes_on_disk() as u64).sum());
        Ok(self.rows(Rows { layout: Layout { columns }, batches, reservations: vec![] }, false))
    }

    fn limit(&self, plan: &Plan, input: &Plan, fetch: Option<u64>, skip: u64, scope: &Scope) -> Result<Pipeline> {
        let (fetch, skip) = self.passing.left(plan).unwrap_or((fetch, skip));
        let wanted = read_by(fetch, skip);
        self.passing.read_at_most(input, wanted);
        let mut pipeline = self.open(input, scope)?;
        pipeline.ordered |= pipeline.has_first_rows();
        let ordered = pipeline.ordered;
        let (mut batches, reservations) = if wanted == 0 {
            (vec![], vec![])
        } else {
            in_order(pipeline.run(self.context(), plan.id, &LimitSink::new(self.ctx, wanted))?)
        };
        let came = rows(&batches) as u64;
        cut(&mut batches, usize::try_from(skip).unwrap_or(usize::MAX), fetch);
        self.passing.passed(plan, came, rows(&batches) as u64);
        self.count(plan, &batches);
        Ok(self.rows(Rows { layout: pipeline.layout, batches, reservations }, ordered))
    }

    /// Counts the output of a node that is complete.
    pub fn count(&self, plan: &Plan, batches: &[Held]) {
        self.recorder.add(plan.id, &LocalCounts { rows: rows(batches) as u64, batches: batches.len() as u64, nanos: 0 });
    }

    /// The kept broadcast of the node, or what `make` gives.
    pub fn broadcast(&self, node: NodeId, make: impl FnOnce() -> Result<Rows>) -> Result<Arc<Rows>> {
        let known = self.broadcasts.lock().get(&node).cloned();
        if let Some(known) = known {
            return Ok(known);
        }
        let rows = Arc::new(make()?);
        Ok(self.broadcasts.lock().entry(node).or_insert(rows).clone())
    }

    /// Drops the rows of a broadcast once a join has taken them for all fragments.
    pub fn release_broadcast(&self, node: NodeId, scope: &Scope) {
        if std::ptr::eq(scope, &raw const self.once) {
            self.broadcasts.lock().remove(&node);
        }
    }
}
