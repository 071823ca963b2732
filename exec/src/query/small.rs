//! Small queries: a cached plan is tried on the calling thread, without admission, a profile or a copy of the plan.
//!
//! The scans and operators are the ordinary ones. The query declines as soon as a scan exceeds its limits, which are lower the more joins
//! there are.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use arrow::array::RecordBatch;
use arrow::datatypes::SchemaRef;
use stoa_columnstore::{Datum, Reads};
use stoa_functions::budget::Budget;
use stoa_plan::{ExchangeKind, Expr, Field, Literal, Node, ParameterId, Plan, Query, ROW_ADDRESS, Scan, ScanColumn};

use crate::batch::columns::concat_typed;
use crate::context::held::Rows;
use crate::context::profile::Progress;
use crate::expression::{Expression, Parameters};
use crate::operators::scan::{Effort, ScanInput, ScanSource, ScanState};
use crate::pipeline::Pipeline;
use crate::pipeline::run::SMALL_SOURCE;
use crate::query::executor::Executor;
use crate::query::{Storage, guarded, output_schema, record_batches, run_subplans, with_schema};
use crate::{Batch, CancelToken, Error, Layout, MemoryBudget, QueryContext, Result, Settings};

/// The most rows that a scan yields,
const MOST_ROWS: usize = 1024;
/// and about the most bytes that it decodes.
const MOST_BYTES: usize = 1 << 20;
/// After so many refusals in a row a plan is tried less often,
const REFUSALS: u32 = 4;
/// once in so many times.
const AGAIN: u32 = 64;
/// Bytes that a small query may hold.
const MEMORY: usize = 16 << 20;
/// The budget of its expressions.
pub(crate) const SMALL_BUDGET: Budget = Budget::Fixed(MEMORY);

/// Columns and rows of a result.
pub type FoundResult = (SchemaRef, Vec<RecordBatch>);

/// The result of a small query in the form that is the quickest to make.
#[derive(Debug)]
pub enum Answer<'q> {
    /// One row, as the values of the columns of a schema; `None` is NULL.
    Row(&'q SchemaRef, Vec<Option<Datum>>),
    /// Any rows.
    Batches(FoundResult),
}

/// A query that may read no more than a few rows. It is made of a plan once, and runs with other values each time.
///
/// It declines whatever could take long. A plan that was declined several times in a row is tried only now and then.
#[derive(Debug)]
pub struct SmallQuery {
    plan: Arc<Query>,
    /// The most rows that each scan may yield.
    rows: usize,
    bare: Option<BareScan>,
    refused: AtomicU32,
    /// It is estimated to combine many rows, so one refusal counts as [`REFUSALS`].
    seems_large: bool,
}

/// A plan that only projects and limits the rows of a scan, and so needs no executor.
#[derive(Debug)]
struct BareScan {
    scan: Scan,
    /// The columns that are read, in the order of the output unless that is computed.
    columns: Vec<ScanColumn>,
    /// The output, if it is not just these columns.
    computed: Option<Vec<Expr>>,
    limit: usize,
    schema: SchemaRef,
}

/// What each scan of a small query may do.
#[derive(Clone, Copy)]
pub(crate) struct ScanLimits {
    rows: usize,
    effort: Effort,
}

impl SmallQuery {
    /// The small query for a distributed plan; `None` if it can be none.
    #[must_use]
    pub fn new(plan: &Arc<Query>) -> Option<SmallQuery> {
        let (mut scans, mut joins, mut is_small) = (0, 0, true);
        for part in plan.plans() {
            part.walk(&mut |node| match &node.node {
                Node::Scan(scan) => {
                    scans += 1;
                    is_small &=
                        !scan.is_external() && scan.columns.iter().chain(&scan.filter_columns).all(|c| c.ordinal != ROW_ADDRESS);
                }
                Node::Join(join) => (joins, is_small) = (joins + 1, is_small && !join.on.is_empty()),
                // They can make any number of rows.
                Node::Recursive(_) | Node::Repeat { .. } | Node::Generate(_) => is_small = false,
                _ => {}
            });
        }
        let rows = MOST_ROWS.checked_shr(2 * joins).unwrap_or_default();
        is_small &= rows > 0 && (scans > 0 || is_constant(plan));
        is_small.then(|| SmallQuery {
            plan: plan.clone(),
            rows,
            bare: BareScan::of(plan),
            refused: AtomicU32::new(0),
            seems_large: seems_large(plan),
        })
    }

    /// Its plan, with parameters.
    #[must_use]
    pub fn plan(&self) -> &Query {
        &self.plan
    }

    /// Runs it. `None` if the query should take the ordinary way, also with its errors. It may verify columns on their first use.
    #[must_use]
    pub fn run(&self, tables: &dyn Storage, parameters: Parameters, settings: &Settings) -> Option<FoundResult> {
        match self.answer(tables, parameters, settings, true)? {
            Answer::Batches(result) => Some(result),
            Answer::Row(..) => None,
        }
    }

    /// The same on a thread that must not wait.
    #[must_use]
    pub fn run_at_once(&self, tables: &dyn Storage, parameters: Parameters, settings: &Settings) -> Option<Answer<'_>> {
        self.answer(tables, parameters, settings, false)
    }

    /// Only a caller that may not wait gets an [`Answer::Row`].
    fn answer(&self, tables: &dyn Storage, parameters: Parameters, settings: &Settings, may_wait: bool) -> Option<Answer<'_>> {
        let _budget = SMALL_BUDGET.enter();
        let limits = ScanLimits { rows: self.rows, effort: Effort { rows: SMALL_SOURCE, may_wait } };
        let run = |reads: &Reads| {
            let Some(bare) = &self.bare else {
                return self.execute(limits, tables, reads, parameters, settings).map(Answer::Batches);
            };
            let (table, columns) = (tables.table(&bare.scan.table)?, bare.columns.iter().collect());
            let input = ScanInput {
                table,
                partition: None,
                filters: vec![],
                columns,
                parameters: &parameters,
                settings,
                selective: true,
            };
            bare.answer(&LimitedScan::new(&self.plan.root, &bare.scan, &input, limits, reads)?, &input, &self.plan.output)
        };
        self.attempt(settings, || guarded(run).ok())
    }

    /// Runs the operators of the plan.
    fn execute(
        &self,
        limits: ScanLimits,
        tables: &dyn Storage,
        reads: &Reads,
        parameters: Parameters,
        settings: &Settings,
    ) -> Result<FoundResult> {
        let (plan, memory) = (&*self.plan, MemoryBudget::new(MEMORY));
        let ctx = QueryContext { settings: settings.clone(), cancel: CancelToken::default(), memory };
        let mut exec = Executor::new(tables, &ctx, Progress::default()).reading(reads);
        (exec.small, exec.selective) = (Some(limits), true);
        exec.parameters = parameters;
        // Without joins, finding the unused columns costs more than carrying them.
        if self.rows < MOST_ROWS || !plan.subplans.is_empty() {
            run_subplans(plan, &mut exec)?;
        }
        let pipeline = exec.open(&plan.root, &exec.once)?;
        let rows = exec.collect_pipeline(pipeline, &plan.root, "the result")?;
        record_batches(&plan.output, &rows, &ctx.cancel)
    }

    /// The same where the tables are in another process: `ask` sends the plan there, with its values.
    pub fn run_elsewhere(
        &self,
        values: &[(ParameterId, Literal)],
        settings: &Settings,
        ask: impl FnOnce(&Query) -> Option<FoundResult>,
    ) -> Option<FoundResult> {
        let is_planned = |(schema, _): &FoundResult| {
            let planned = self.plan.output.iter().map(|field| field.ty.to_arrow());
            planned.eq(schema.fields().iter().map(|field| field.data_type().clone()))
        };
        let (sent, batches) = self.attempt(settings, || ask(&self.plan.with_values(values)).filter(is_planned))?;
        // The other process does not know the logical types.
        let schema = output_schema(&self.plan.output, |at| sent.field(at).is_nullable());
        let batches = batches.iter().map(|batch| Batch { columns: batch.columns().to_vec(), rows: batch.num_rows() });
        let batches = with_schema(&schema, batches.collect()).ok()?;
        Some((schema, batches))
    }

    /// Searches unless the plan was declined lately.
    fn attempt<T>(&self, settings: &Settings, search: impl FnOnce() -> Option<T>) -> Option<T> {
        let refused = self.refused.load(Ordering::Relaxed);
        let waits = refused >= REFUSALS && !refused.is_multiple_of(AGAIN) || settings.no_fast_paths;
        let found = if waits { None } else { search() };
        let least = if self.seems_large { REFUSALS } else { 0 };
        let now = if found.is_none() { refused.wrapping_add(1).max(least) } else { 0 };
        // Threads that run one plan share this cache line.
        if now != refused {
            self.refused.store(now, Ordering::Relaxed);
        }
        found
    }
}

/// Whether an aggregation or sort is estimated to read more rows than a scan of a small query may yield.
fn seems_large(query: &Query) -> bool {
    let mut is_large = false;
    for part in query.plans() {
        part.walk(&mut |plan| match &plan.node {
            Node::Aggregate(aggregate) => is_large |= aggregate.input.rows > MOST_ROWS as f64,
            Node::Sort { input, .. } => is_large |= input.rows > MOST_ROWS as f64,
            _ => {}
        });
    }
    is_large
}

/// Whether a query computes nothing, as the `SELECT 1` by which pools check their connections.
fn is_constant(query: &Query) -> bool {
    let mut is_constant = query.subplans.is_empty();
    query.root.walk(&mut |plan| {
        let is_value = |expr: &&Expr| matches!(expr, Expr::Literal(_) | Expr::Parameter(..) | Expr::Column(..));
        is_constant &= matches!(plan.node, Node::Values(_) | Node::Project { .. }) && plan.expressions().iter().all(is_value);
    });
    is_constant
}

impl BareScan {
    fn of(query: &Query) -> Option<BareScan> {
        let mut outputs: Vec<Expr> = query.output.iter().map(|field| Expr::Column(field.id, field.ty)).collect();
        let (mut plan, mut limit) = (&query.root, usize::MAX);
        let scan = loop {
            plan = match &plan.node {
                Node::Scan(scan) if query.subplans.is_empty() => break scan,
                Node::Exchange { input, kind: ExchangeKind::Gather } => input,
                Node::Limit { input, fetch: Some(fetch @ 1..), skip: 0 } => {
                    limit = limit.min(usize::try_from(*fetch).ok()?);
                    input
                }
                Node::Project { input, exprs } => {
                    // Each is taken once, as a volatile expression must not be evaluated twice.
                    let mut unused: Vec<_> = exprs.iter().collect();
                    for output in &mut outputs {
                        let at = unused.iter().position(|(field, _)| output.as_column() == Some(field.id))?;
                        *output = unused.remove(at).1.clone();
                    }
                    input
                }
                _ => return None,
            };
        };
        let stored = |(expr, field): (&Expr, &Field)| {
            scan.columns.iter().find(|column| expr.as_column() == Some(column.field.id) && column.field.ty == field.ty).cloned()
        };
        let (columns, computed) = match outputs.iter().zip(&query.output).map(stored).collect::<Option<Vec<_>>>() {
            Some(columns) => (columns, None),
            None => (scan.columns.clone(), Some(outputs)),
        };
        Some(BareScan { scan: Scan::clone(scan), columns, computed, limit, schema: output_schema(&query.output, |_| false) })
    }

    fn answer(&self, scan: &LimitedScan, input: &ScanInput<'_>, output: &[Field]) -> Result<Answer<'_>> {
        let fits = |row: &Vec<Option<Datum>>| row.iter().zip(output).all(|(value, field)| value.is_some() || field.nullable);
        if !scan.limits.effort.may_wait
            && self.computed.is_none()
            && let Some(row) = scan.single_row()?.filter(fits)
        {
            return Ok(Answer::Row(&self.schema, row));
        }
        let mut rows = scan.rows(scan.source.layout(input), self.limit)?;
        if let (Some(exprs), [held]) = (&self.computed, &mut rows.batches[..]) {
            let batch = held.load()?;
            let column = |expr: &Expr| match expr.as_column() {
                Some(id) => Ok(batch.columns[rows.layout.position(id)?].clone()),
                None => Expression::compile(expr, &rows.layout, input.parameters, input.settings)?.evaluate(&batch),
            };
            *held = Batch { columns: exprs.iter().map(column).collect::<Result<_>>()?, rows: batch.rows }.into();
        }
        rows.layout = Layout::of(output, &[]);
        record_batches(output, &rows, &CancelToken::default()).map(Answer::Batches)
    }
}

/// A scan that fails when it exceeds its limits.
struct LimitedScan {
    source: ScanSource,
    /// Whether its morsels cover all matching rows.
    complete: bool,
    limits: ScanLimits,
}

fn declined() -> Error {
    Error::Unsupported("a small query that reads more than a few rows".into())
}

impl LimitedScan {
    fn new(plan: &Plan, scan: &Scan, input: &ScanInput<'_>, limits: ScanLimits, reads: &Reads) -> Result<LimitedScan> {
        reads.add(&input.table);
        let mut source = ScanSource::without_morsels(plan.id, scan, input)?;
        let complete = source.select_morsels(limits.effort)?;
        Ok(LimitedScan { source, complete, limits })
    }

    /// Starts on a morsel, and adds the size of its rows to `bytes`.
    fn begin(&self, state: &mut ScanState, morsel: usize, bytes: &mut usize) -> Result<()> {
        self.source.begin(state, morsel)?;
        *bytes += self.source.selected_bytes(state, self.limits.effort).ok_or_else(declined)?;
        if *bytes > MOST_BYTES { Err(declined()) } else { Ok(()) }
    }

    /// The values of its only row, if a single morsel has that.
    fn single_row(&self) -> Result<Option<Vec<Option<Datum>>>> {
        if !self.complete || self.source.morsels() != 1 {
            return Ok(None);
        }
        let mut state = self.source.state();
        self.begin(&mut state, 0, &mut 0)?;
        self.source.single_row(&state)
    }

    /// Its first rows, up to a limit, in one batch.
    fn rows(&self, layout: Layout, limit: usize) -> Result<Rows> {
        let (mut state, mut batches, mut rows, mut bytes) = (self.source.state(), vec![], 0, 0);
        let wanted = if self.complete || limit <= self.limits.rows { limit.min(self.limits.rows + 1) } else { 0 };
        for morsel in 0..self.source.morsels() {
            if rows == wanted {
                break;
            }
            self.begin(&mut state, morsel, &mut bytes)?;
            self.source.keep_first(&mut state, wanted - rows);
            while rows < wanted
                && let Some(batch) = self.source.next(&mut state)?
            {
                let batch = if batch.rows > wanted - rows { batch.slice(0, wanted - rows) } else { batch };
                rows += batch.rows;
                batches.push(batch);
            }
        }
        if rows > self.limits.rows || !self.complete && rows < limit {
            return Err(declined());
        }
        if batches.len() > 1 {
            let types: Vec<_> = layout.columns.iter().map(|column| column.field.ty).collect();
            batches = vec![concat_typed(&batches, &types)?];
        }
        Ok(Rows { layout, batches: batches.into_iter().map(Into::into).collect(), reservations: vec![] })
    }
}

impl Executor<'_> {
    /// The rows of a scan in a small query.
    pub(crate) fn small_scan(&self, plan: &Plan, scan: &Scan, input: &ScanInput<'_>, limits: ScanLimits) -> Result<Pipeline> {
        let scan = LimitedScan::new(plan, scan, input, limits, &self.reads)?;
        Ok(self.rows(scan.rows(scan.source.layout(input), self.passing.enough(plan))?, false))
    }
}
