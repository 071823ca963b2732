//! The entry into execution: a prepared query and the values of its parameters.
//!
//! A query begins with an *attempt* on the calling thread, under a [budget](super::inline) and without admission. The attempt publishes
//! nothing until it is complete. If it fails for any reason, the query starts again on the workers, which also report its errors. A query
//! whose evaluation has effects, or that is estimated to be large, starts there.

use std::borrow::Cow;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Instant;

use arrow::array::{Array, RecordBatch};
use arrow::datatypes::SchemaRef;
use stoa_columnstore::internal::without_waiting;
use stoa_columnstore::{Datum, Reads};
use stoa_plan::internal::EncodedPlan;
use stoa_plan::{Literal, Node, ParameterId, Query, ROW_ADDRESS, stack};
use stoa_scheduler::Workers;

use crate::context::fast_paths::FastPath;
use crate::context::profile::{Profile, Progress, Recorder};
use crate::expression::Templates;
use crate::operators::scan::Paths;
use crate::query::bounded_scan::BoundedScan;
use crate::query::delivery::{Tables, run_on_workers};
use crate::query::executor::Executor;
use crate::query::inline::{EXPRESSION_BUDGET, InlineBudget, MEMORY, Mode};
use crate::query::passing::read_by;
use crate::query::setup::{Outlook, Setup, templates};
use crate::query::{ResultSink, Storage, collect_subplans, guarded, output_batches, output_schema, with_schema};
use crate::{Admission, Batch, CancelToken, MemoryBudget, QueryContext, Result, Settings};

/// After so many failed attempts in a row a plan is attempted less often,
const FAILURES: u32 = 4;
/// once in so many times.
const AGAIN: u32 = 64;

/// The values of a plan's parameters.
pub type ParameterValues = [(ParameterId, Literal)];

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

impl Answer<'_> {
    /// The answer to a caller that may wait, which is never a row.
    #[doc(hidden)]
    #[must_use]
    pub fn into_batches(self) -> Option<FoundResult> {
        if let Answer::Batches(found) = self { Some(found) } else { None }
    }
}

/// Where and within which limits a query runs.
#[derive(Clone, Copy)]
pub struct Execution<'a> {
    /// Its tables.
    pub tables: Tables<'a>,
    /// Scheduled workers, instead of a pool in `tables`.
    pub workers: Option<&'a Workers>,
    /// The queue for the workers, unless the caller has passed it.
    pub admission: Option<&'a Arc<Admission>>,
    /// Makes the context of each start.
    pub context: &'a dyn Fn() -> QueryContext,
    /// Another thread may watch it.
    pub progress: &'a Progress,
}

/// A distributed plan with its set-up, which is computed on first use. Any number of threads may run it with their own values.
#[derive(Debug)]
pub struct PreparedQuery<'p> {
    plan: PlanRef<'p>,
    outlook: OnceLock<Outlook>,
    reads_addresses: OnceLock<bool>,
    setup: OnceLock<Setup>,
    templates: OnceLock<Templates>,
    encoded: OnceLock<Option<EncodedPlan>>,
    /// Failed attempts in a row, of callers that must not wait and of the others.
    failures: [AtomicU32; 2],
}

#[derive(Debug)]
enum PlanRef<'p> {
    Shared(Arc<Query>),
    Borrowed(&'p Query),
}

impl<'p> PreparedQuery<'p> {
    /// Prepares a plan that is cached.
    #[must_use]
    pub fn shared(plan: Arc<Query>) -> PreparedQuery<'p> {
        PreparedQuery::of(PlanRef::Shared(plan))
    }

    /// Prepares a plan on the spot.
    #[must_use]
    pub fn borrowed(plan: &'p Query) -> PreparedQuery<'p> {
        PreparedQuery::of(PlanRef::Borrowed(plan))
    }

    fn of(plan: PlanRef<'p>) -> PreparedQuery<'p> {
        PreparedQuery {
            plan,
            outlook: OnceLock::new(),
            reads_addresses: OnceLock::new(),
            setup: OnceLock::new(),
            templates: OnceLock::new(),
            encoded: OnceLock::new(),
            failures: Default::default(),
        }
    }

    /// Its plan, with parameters.
    #[must_use]
    pub fn plan(&self) -> &Query {
        match &self.plan {
            PlanRef::Shared(plan) => plan,
            PlanRef::Borrowed(plan) => plan,
        }
    }

    /// Its plan with literals for parameters, as workers and other nodes take it.
    #[must_use]
    pub fn with_values(&self, values: &ParameterValues) -> Cow<'_, Query> {
        if values.is_empty() { Cow::Borrowed(self.plan()) } else { Cow::Owned(self.plan().with_values(values)) }
    }

    /// Its plan with parameters, as leaves cache it. `None` if it is too large.
    #[must_use]
    pub fn encoded(&self) -> Option<&EncodedPlan> {
        self.encoded.get_or_init(|| stoa_plan::codec::encode(self.plan()).ok().map(EncodedPlan::from)).as_ref()
    }

    /// Whether an attempt can succeed at all.
    #[must_use]
    pub fn may_be_small(&self) -> bool {
        self.outlook() != Outlook::Excluded
    }

    /// Whether an attempt is estimated to succeed.
    #[must_use]
    pub fn seems_small(&self) -> bool {
        self.outlook() == Outlook::Small
    }

    /// Whether it finds the rows that a statement changes or locks. Nobody looks at the profile of such a query if it is small.
    #[must_use]
    pub fn is_write_source(&self, sink: &ResultSink<'_>) -> bool {
        let reads = || self.plan().scans().iter().flat_map(|scan| &scan.columns).any(|column| column.ordinal == ROW_ADDRESS);
        sink.complete && *self.reads_addresses.get_or_init(reads)
    }

    fn outlook(&self) -> Outlook {
        *self.outlook.get_or_init(|| stack::with_depth(1, || Outlook::of(self.plan())))
    }

    fn setup(&self) -> &Setup {
        self.setup.get_or_init(|| stack::with_depth(self.plan().depth(), || Setup::of(self.plan())))
    }

    /// Runs the query to its end, and hands its rows to the sink on the calling thread.
    ///
    /// # Errors
    /// See [`crate::Error`], and those of the sink. A panic of an operator, which would be a defect, is an [`crate::Error::Internal`].
    pub fn execute(&self, values: &ParameterValues, on: Execution<'_>, sink: &mut ResultSink<'_>) -> Result<Profile> {
        let is_write_source = self.is_write_source(sink);
        if let Some(((schema, batches), profile)) = self.start(values, on, !is_write_source) {
            (sink.take)(&schema, batches)?;
            return Ok(profile);
        }
        let query = self.with_values(values);
        let run = |ctx: &QueryContext, sink: &mut ResultSink<'_>| {
            if is_write_source {
                ctx.memory.leave_room_for_writes();
            }
            let mut run = |query: &Query, progress: &Progress| run_on_workers(on.workers, query, on.tables, ctx, progress, sink);
            // Each plan needs its own set-up on leaves, so their coordinator changes plans.
            if let Tables::Local(..) = on.tables { on.progress.adapting(&query, run) } else { run(&query, on.progress) }
        };
        match on.admission {
            Some(admission) => admission.run_local(&query, on.context, sink, run),
            None => run(&(on.context)(), sink),
        }
    }

    /// The attempt of [`PreparedQuery::execute`], which counts toward the limits of its statement.
    fn start(&self, values: &ParameterValues, on: Execution<'_>, is_profiled: bool) -> Option<(FoundResult, Profile)> {
        let Tables::Local(tables, _) = on.tables else { return None };
        // Its profile must be that of the plan which the adaptation names.
        on.progress.adaptation().is_none_or(|own| !own.is_forced() && own.has_first_plan()).then_some(())?;
        let (started, outer) = (Instant::now(), self.seems_small().then(on.context).filter(|ctx| !ctx.settings.spill)?);
        let ctx = QueryContext { memory: outer.memory.part(MEMORY), ..outer };
        let run = || {
            self.run_inline(tables, values, &ctx, Mode::Start, |exec| {
                if !is_profiled {
                    exec.recorder = Recorder::off();
                }
                let found = self.answer(exec)?.into_batches();
                Ok(found.map(|found| (found, exec.recorder.finish(started.elapsed(), ctx.memory.peak()))))
            })?
        };
        let done = self.unless_failing(Mode::Start, &ctx.settings, || on.workers.map_or_else(run, |own| own.run_small(run)))?;
        on.progress.add_total(1);
        on.progress.add_done(1);
        Some(done)
    }

    /// Makes only the attempt, for a caller that has not set up the limits of a statement. After `None` nothing has happened, and
    /// [`PreparedQuery::execute`] runs the query. Only a caller that must not wait may get an [`Answer::Row`].
    #[must_use]
    pub fn attempt(
        &self,
        tables: &dyn Storage,
        values: &ParameterValues,
        settings: &Settings,
        may_wait: bool,
    ) -> Option<Answer<'_>> {
        let mode = if may_wait { Mode::Lookup } else { Mode::NoWait };
        self.unless_failing(mode, settings, || self.attempt_as(mode, tables, values, settings))
    }

    /// The same for another process, which counts the failures.
    #[must_use]
    pub fn attempt_for_peer(&self, tables: &dyn Storage, values: &ParameterValues, settings: &Settings) -> Option<Answer<'_>> {
        (self.may_be_small() && settings.uses(FastPath::PointQuery))
            .then(|| self.attempt_as(Mode::Lookup, tables, values, settings))?
    }

    fn attempt_as(&self, mode: Mode, tables: &dyn Storage, values: &ParameterValues, settings: &Settings) -> Option<Answer<'_>> {
        let ctx = QueryContext { settings: settings.clone(), cancel: CancelToken::default(), memory: MemoryBudget::new(MEMORY) };
        self.run_inline(tables, values, &ctx, mode, |exec| {
            exec.recorder = Recorder::off();
            self.answer(exec)
        })
    }

    /// Has another process make an attempt, unless the latest ones failed.
    pub fn attempt_elsewhere<T>(&self, settings: &Settings, ask: impl FnOnce() -> Option<T>) -> Option<T> {
        self.unless_failing(Mode::Lookup, settings, ask)
    }

    /// The result of the rows that other processes have sent, which do not know the logical types. `None` if they have other columns.
    #[must_use]
    pub fn result_of(&self, sent: &[RecordBatch]) -> Option<FoundResult> {
        let types = || self.setup().schema.fields().iter().map(|field| field.data_type());
        sent.iter().all(|rows| rows.columns().iter().map(Array::data_type).eq(types())).then_some(())?;
        let batches = sent.iter().map(|batch| Batch { columns: batch.columns().to_vec(), rows: batch.num_rows() });
        self.batches(batches.collect()).ok()?.into_batches()
    }

    /// Makes an attempt unless the latest ones failed. One failure is enough for a plan that is estimated to be large.
    fn unless_failing<T>(&self, mode: Mode, settings: &Settings, attempt: impl FnOnce() -> Option<T>) -> Option<T> {
        if !self.may_be_small() || !settings.uses(FastPath::PointQuery) {
            return None;
        }
        let counter = &self.failures[usize::from(mode.may_wait())];
        let failures = counter.load(Ordering::Relaxed);
        let found = if failures < FAILURES || failures.is_multiple_of(AGAIN) { attempt() } else { None };
        let least = if self.seems_small() { 0 } else { FAILURES };
        let now = if found.is_none() { failures.wrapping_add(1).max(least) } else { 0 };
        // Threads that run one plan share this cache line.
        if now != failures {
            counter.store(now, Ordering::Relaxed);
        }
        found
    }

    /// Calls `run` with the executor of an attempt.
    fn run_inline<T>(
        &self,
        tables: &dyn Storage,
        values: &ParameterValues,
        ctx: &QueryContext,
        mode: Mode,
        run: impl FnOnce(&mut Executor<'_>) -> Result<T>,
    ) -> Option<T> {
        let _budget = EXPRESSION_BUDGET.enter();
        let run = |reads: &Reads| {
            let mut exec = Executor::new(tables, ctx, Progress::default()).reading(reads);
            exec.inline = Some(InlineBudget::new(mode, &ctx.settings));
            // Many plans run only once, so the second execution compiles for all later ones.
            let compile = || stack::with_depth(self.plan().depth(), || templates(self.plan(), &ctx.settings));
            exec.templates = self.setup.get().map(|_| self.templates.get_or_init(compile));
            exec.required = Cow::Borrowed(&self.setup().required);
            exec.parameters.extend(values.iter().cloned());
            run(&mut exec)
        };
        if mode.may_wait() { guarded(run).ok() } else { without_waiting(|| guarded(run))?.ok() }
    }

    fn answer(&self, exec: &mut Executor<'_>) -> Result<Answer<'_>> {
        let (query, Setup { top, schema, .. }) = (self.plan(), self.setup());
        exec.ctx.cancel.check()?;
        collect_subplans(query, exec)?;
        let exec = &*exec;
        if exec.recorder.is_on() {
            // A profile shows every operator.
            let rows = exec.collect(&query.root, &exec.once, "the result")?;
            return self.batches(output_batches(&query.output, &rows, &exec.ctx.cancel)?);
        }
        let body = top.body(query);
        if top.limit.is_some() {
            exec.passing.read_at_most(body, read_by(top.limit, 0));
        }
        let rows = match (&body.node, &top.ordinals, &exec.inline) {
            (Node::Scan(scan), Some(ordinals), Some(budget))
                if !budget.mode.may_wait() && exec.storage.external(&scan.table).is_none() =>
            {
                let input = exec.scan_input(body, scan, &exec.once)?;
                let scan = BoundedScan::new(exec, budget, (body, scan), &input, Paths::default())?;
                let fits = |row: &Vec<Option<Datum>>| {
                    row.iter().zip(&top.columns).all(|(value, field)| value.is_some() || field.nullable)
                };
                if let Some(row) = scan.single_row(ordinals)?.filter(fits) {
                    return Ok(Answer::Row(schema, row));
                }
                scan.rows(&input)?
            }
            _ => exec.collect(body, &exec.once, "the result")?,
        };
        self.batches(top.apply(query, exec, rows)?)
    }

    fn batches(&self, batches: Vec<Batch>) -> Result<Answer<'_>> {
        let (columns, planned) = (&self.plan().output, &self.setup().schema);
        let has_null = |at: usize| batches.iter().any(|batch| batch.columns[at].null_count() > 0);
        let is_planned = planned.fields().iter().enumerate().all(|(at, field)| field.is_nullable() || !has_null(at));
        let schema = if is_planned { planned.clone() } else { output_schema(columns, has_null) };
        let batches = with_schema(&schema, batches)?;
        Ok(Answer::Batches((schema, batches)))
    }
}
