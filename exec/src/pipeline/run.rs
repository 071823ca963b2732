//! Runs a pipeline: workers push the batches of morsels through its stages into the sink.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Instant;

use parking_lot::Mutex;
use stoa_functions::budget::{self, Budget, Mark};
use stoa_plan::NodeId;
use stoa_plan::internal::{Basis, Observed};

use super::source::Input;
use super::{Operator, Pipeline, Source};
use crate::batch::columns::{filter_batch, gather_batch};
use crate::context::OperatorContext;
use crate::context::profile::{LocalCounts, ScanCounters};
use crate::operators::coalesce::Coalescer;
use crate::operators::external::ExternalSource;
use crate::operators::join::probe::{Expected, Probe, ProbeState};
use crate::operators::pre_aggregation::PreGroups;
use crate::operators::project::project;
use crate::operators::repeat::Repeats;
use crate::operators::scan::{ScanSource, ScanState};
use crate::operators::sink::{RowOrder, Sink};
use crate::{Batch, Error, Result};

/// Below this many rows a pipeline runs on the calling thread alone.
pub(crate) const SMALL_SOURCE: usize = 24 * 1024;
/// The rows that one worker gets from a join before their total is projected.
const FIRST_REPORT: u64 = 256 * 1024;

impl Pipeline {
    /// The most rows that its source yields.
    pub fn source_rows(&self) -> usize {
        Input::Source(&self.source).rows()
    }

    /// Runs the pipeline into a sink: the local states of the workers that took part.
    pub fn run<S: Sink>(&self, context: OperatorContext<'_>, sink_node: NodeId, sink: &S) -> Result<Vec<S::Local>> {
        let state = RunState::default();
        let mut run = PipelineRun::new(context, self, sink, &state);
        run.flush_late = self.stages.iter().any(|s| matches!(&s.operator, Operator::Probe(p) if p.tail().is_some()));
        run.pass(0, &Input::Source(&self.source));
        if run.flush_late {
            for k in 0..self.stages.len() {
                run.flush(k);
                if let Some(tail) = self.tail(k) {
                    run.pass(k + 1, &Input::Tail(k, tail));
                }
            }
        }
        run.finish(sink_node)
    }
}

/// A pipeline in progress.
pub(crate) struct PipelineRun<'a, S: Sink> {
    context: OperatorContext<'a>,
    pipeline: &'a Pipeline,
    budget: Budget,
    sink: &'a S,
    state: &'a RunState<S::Local>,
    /// What workers hold back is flushed at the end of all input, not when a worker finds no more morsels.
    pub flush_late: bool,
    /// Whether a round is over; without, there is one round.
    pub over: Option<&'a (dyn Fn() -> bool + Sync)>,
}

/// What is left of a pipeline between two rounds.
pub(crate) struct RunState<L> {
    idle: Mutex<Vec<Worker<L>>>,
    error: Mutex<Option<Error>>,
    stop: AtomicBool,
}

impl<L> Default for RunState<L> {
    fn default() -> RunState<L> {
        RunState { idle: Mutex::new(Vec::new()), error: Mutex::new(None), stop: AtomicBool::new(false) }
    }
}

impl<L> RunState<L> {
    /// Whether no more morsels are wanted.
    pub fn stopped(&self) -> bool {
        self.stop.load(Ordering::Relaxed)
    }
}

/// What one worker holds.
struct Worker<L> {
    states: Vec<OperatorState>,
    scan: Option<ScanState>,
    counts: Vec<LocalCounts>,
    source: LocalCounts,
    /// Those that it has begun.
    morsels: usize,
    local: L,
    sink: LocalCounts,
}

/// The local state of an operator.
enum OperatorState {
    None,
    Coalesce(Coalescer),
    Probe(Box<ProbeState>),
    PreAggregate(Box<PreGroups>),
}

impl<'a, S: Sink> PipelineRun<'a, S> {
    pub fn new(
        context: OperatorContext<'a>,
        pipeline: &'a Pipeline,
        sink: &'a S,
        state: &'a RunState<S::Local>,
    ) -> PipelineRun<'a, S> {
        PipelineRun { context, pipeline, budget: context.query.budget(), sink, state, flush_late: false, over: None }
    }

    /// Drives all morsels of an input through the stages from `first` on.
    fn pass(&self, first: usize, input: &Input<'_>) {
        let morsels = input.morsels();
        if morsels == 0 || self.state.stop.load(Ordering::Relaxed) {
            return;
        }
        self.context.progress.add_total(morsels as u64);
        self.round(first, input, morsels, &AtomicUsize::new(0));
    }

    /// Drives the morsels from `next` on, until there are no more or the round is over.
    pub fn round(&self, first: usize, input: &Input<'_>, morsels: usize, next: &AtomicUsize) {
        let small = input.rows() < SMALL_SOURCE || self.pipeline.ordered;
        let most = if let Input::Source(Source::Scan(scan)) = input { scan.max_workers.min(morsels) } else { morsels };
        let workers = if small { 1 } else { rayon::current_num_threads().min(most) };
        if workers <= 1 {
            self.work(first, input, morsels, next);
            return;
        }
        let work = || {
            self.work(first, input, morsels, next);
            stoa_scheduler::release();
        };
        rayon::scope(|scope| {
            for _ in 1..workers {
                scope.spawn(|_| work());
            }
            work();
        });
        // Takes a slot again. The next check reports a cancellation.
        let _ = self.context.query.cancel.check();
    }

    /// Drives one morsel of the source through all stages, which hold none of its rows back.
    pub fn one_morsel(&self, index: usize) -> Result<()> {
        let mut worker = self.worker()?;
        self.morsel(&mut worker, 0, &Input::Source(&self.pipeline.source), index)?;
        (0..self.pipeline.stages.len()).try_for_each(|k| self.flush_stage(&mut worker, k))?;
        self.state.idle.lock().push(worker);
        Ok(())
    }

    /// One worker of a pass.
    fn work(&self, first: usize, input: &Input<'_>, morsels: usize, next: &AtomicUsize) {
        let mut worker = None;
        if let Err(error) = self.claim(first, input, morsels, next, &mut worker) {
            self.state.stop.store(true, Ordering::Relaxed);
            self.state.error.lock().get_or_insert(error);
        }
        if let Some(worker) = worker {
            self.state.idle.lock().push(worker);
        }
    }

    fn claim(
        &self,
        first: usize,
        input: &Input<'_>,
        morsels: usize,
        next: &AtomicUsize,
        slot: &mut Option<Worker<S::Local>>,
    ) -> Result<()> {
        let is_external = matches!(input, Input::Source(Source::External(_)));
        while !self.over.is_some_and(|over| over()) {
            let index = if is_external { 0 } else { next.fetch_add(1, Ordering::Relaxed) };
            if index >= morsels || self.state.stop.load(Ordering::Relaxed) {
                break;
            }
            self.context.query.cancel.check()?;
            let worker = match slot {
                Some(worker) => worker,
                None => slot.insert(self.worker()?),
            };
            if !self.morsel(worker, first, input, index)? {
                self.context.progress.add_done((morsels - next.swap(morsels, Ordering::Relaxed)) as u64);
                break;
            }
            self.context.progress.add_done(u64::from(!is_external));
        }
        if let (Some(worker), false) = (slot, self.flush_late) {
            for k in first..self.pipeline.stages.len() {
                self.flush_stage(worker, k)?;
            }
        }
        Ok(())
    }

    /// A worker: one that is idle, or a new one.
    fn worker(&self) -> Result<Worker<S::Local>> {
        if let Some(worker) = self.state.idle.lock().pop() {
            return Ok(worker);
        }
        let states = self.pipeline.stages.iter().map(|stage| match &stage.operator {
            Operator::Coalesce(_) => OperatorState::Coalesce(Coalescer::default()),
            Operator::Probe(probe) => OperatorState::Probe(Box::new(probe.state())),
            Operator::PreAggregate(_) => OperatorState::PreAggregate(Box::new(PreGroups::new(self.context.query))),
            Operator::Filter { .. }
            | Operator::Repeat { .. }
            | Operator::Generate(_)
            | Operator::Project(_)
            | Operator::SingleRows => OperatorState::None,
        });
        Ok(Worker {
            states: states.collect(),
            scan: None,
            counts: vec![LocalCounts::default(); self.pipeline.stages.len()],
            source: LocalCounts::default(),
            morsels: 0,
            local: self.sink.local()?,
            sink: LocalCounts::default(),
        })
    }

    /// Drives a morsel through the stages. False if there is none, which only an external source finds out so late.
    fn morsel(&self, worker: &mut Worker<S::Local>, first: usize, input: &Input<'_>, index: usize) -> Result<bool> {
        worker.morsels += 1;
        let driven = match input {
            Input::Source(Source::External(source)) => return self.external(worker, source),
            Input::Source(Source::Batches(batches)) => self.push(worker, first, batches.morsel(index)?, index).map(drop),
            Input::Source(Source::Later(later)) => later.part(self.context, index, &mut |batch| {
                self.context.query.cancel.check()?;
                self.push(worker, first, batch, index)
            }),
            Input::Source(Source::Scan(scan)) => {
                let mut state = match worker.scan.take() {
                    Some(state) => state,
                    None => scan.state(),
                };
                let result = self.scan(worker, scan, &mut state, index);
                worker.scan = Some(state);
                result
            }
            Input::Tail(stage, tail) => {
                let started = Instant::now();
                let batch = tail.morsel(index)?;
                count(&mut worker.counts[*stage], &batch, started);
                if batch.rows > 0 { self.push(worker, first, batch, index).map(drop) } else { Ok(()) }
            }
        };
        driven.map(|()| true)
    }

    /// Drives the next rows of an external source through the stages; false if there are none.
    fn external(&self, worker: &mut Worker<S::Local>, source: &ExternalSource) -> Result<bool> {
        let Some((order, batch)) = source.next(self.context, RowOrder::of::<S>())? else { return Ok(false) };
        // Rows in order stay together, so that a limit which another worker reaches leaves no gap in them.
        let size = if S::KEEPS_ORDER { batch.rows } else { 2 * self.context.query.settings.vector_size }.max(1);
        for start in (0..batch.rows).step_by(size) {
            self.push(worker, 0, batch.slice(start, size.min(batch.rows - start)), order)?;
        }
        Ok(true)
    }

    fn scan(&self, worker: &mut Worker<S::Local>, scan: &ScanSource, state: &mut ScanState, index: usize) -> Result<()> {
        let mut started = Instant::now();
        scan.begin(state, index)?;
        if !S::KEEPS_ORDER
            && self.pipeline.stages.iter().all(|stage| matches!(stage.operator, Operator::Coalesce(_)))
            && let Some(mut morsel) = scan.encoded(state)
        {
            let (_budget, filtered) = (self.budget.enter(), Instant::now());
            let rows = self.sink.consume_encoded(&mut worker.local, &mut morsel)?;
            let spent = filtered.elapsed();
            worker.source.rows += rows as u64;
            worker.source.batches += u64::from(rows > 0);
            worker.sink.nanos += spent.as_nanos() as u64;
            started += spent;
        }
        while let Some(batch) = scan.next(state)? {
            count(&mut worker.source, &batch, started);
            if !self.push(worker, 0, batch, index)? {
                return Ok(());
            }
            self.context.query.cancel.check()?;
            started = Instant::now();
        }
        worker.source.nanos += started.elapsed().as_nanos() as u64;
        Ok(())
    }

    /// Pushes a batch through the stages from `k` on and into the sink. False if no more rows are wanted.
    fn push(&self, worker: &mut Worker<S::Local>, k: usize, batch: Batch, order: usize) -> Result<bool> {
        // Computed columns stay reserved until the batch has passed the later stages.
        let _budget = self.budget.enter();
        let _mark = Mark::here();
        let Some(stage) = self.pipeline.stages.get(k) else { return self.consume(worker, batch, order) };
        let started = Instant::now();
        match &stage.operator {
            Operator::Filter { predicate, keep } => {
                let passed = predicate.filter(&batch)?;
                let batch = filter_batch(&batch.columns_at(keep), &passed)?;
                count(&mut worker.counts[k], &batch, started);
                if batch.rows == 0 { Ok(true) } else { self.push(worker, k + 1, batch, order) }
            }
            Operator::Repeat { times, keep } => {
                let (kept, size) = (batch.columns_at(keep), self.context.query.settings.vector_size);
                self.push_all(worker, k, Repeats::new(times, &batch, size)?.map(|rows| gather_batch(&kept, &rows)), order)
            }
            Operator::Generate(generator) => {
                self.push_all(worker, k, generator.batches(&batch, self.context.query.settings.vector_size)?, order)
            }
            Operator::SingleRows => self.push_all(worker, k, (0..batch.rows).map(|row| Ok(batch.slice(row, 1))), order),
            Operator::Project(outputs) => {
                let batch = project(outputs, &batch)?;
                count(&mut worker.counts[k], &batch, started);
                self.push(worker, k + 1, batch, order)
            }
            Operator::Coalesce(types) => {
                let target = self.context.query.settings.vector_size;
                let OperatorState::Coalesce(pending) = &mut worker.states[k] else { return Err(mismatch()) };
                if Coalescer::is_full_enough(&batch, target)
                    && let Some(earlier) = pending.take(types)?
                {
                    return Ok(self.push(worker, k + 1, earlier, order)? && self.push(worker, k + 1, batch, order)?);
                }
                match pending.add(batch, types, target)? {
                    Some(batch) => self.push(worker, k + 1, batch, order),
                    None => Ok(true),
                }
            }
            Operator::Probe(probe) => self.probe(worker, probe, k, batch, order),
            Operator::PreAggregate(operator) => {
                let OperatorState::PreAggregate(own) = &mut worker.states[k] else { return Err(mismatch()) };
                let groups = operator.add(own, &batch, self.context.query)?;
                worker.counts[k].nanos += started.elapsed().as_nanos() as u64;
                self.push_all(worker, k, groups.into_iter().map(Ok), order)
            }
        }
    }

    /// Pushes the batches that stage `k` makes of one.
    fn push_all(
        &self,
        worker: &mut Worker<S::Local>,
        k: usize,
        batches: impl Iterator<Item = Result<Batch>>,
        order: usize,
    ) -> Result<bool> {
        let mut started = Instant::now();
        for batch in batches {
            let batch = batch?;
            count(&mut worker.counts[k], &batch, started);
            if !self.push(worker, k + 1, batch, order)? {
                return Ok(false);
            }
            self.context.query.cancel.check()?;
            started = Instant::now();
        }
        Ok(true)
    }

    fn probe(&self, worker: &mut Worker<S::Local>, probe: &Probe, k: usize, batch: Batch, order: usize) -> Result<bool> {
        let mut started = Instant::now();
        let OperatorState::Probe(state) = &mut worker.states[k] else { return Err(mismatch()) };
        let mut state = std::mem::take(state);
        probe.begin(&mut state, batch)?;
        let mut more = true;
        while more && let Some(batch) = probe.next(&mut state)? {
            count(&mut worker.counts[k], &batch, started);
            probe.expected.map_or(Ok(()), |expected| self.report_output(worker, k, (state.rows, batch.rows), expected))?;
            more = self.push(worker, k + 1, batch, order)?;
            self.context.query.cancel.check()?;
            started = Instant::now();
        }
        worker.counts[k].nanos += started.elapsed().as_nanos() as u64;
        worker.states[k] = OperatorState::Probe(state);
        Ok(more)
    }

    /// Tells the adaptation of the query how many rows the join of stage `k` is going to have, each time that those of a worker double.
    fn report_output(
        &self,
        worker: &Worker<S::Local>,
        k: usize,
        (probed, added): (usize, usize),
        expected: Expected,
    ) -> Result<()> {
        let rows = worker.counts[k].rows;
        let is_due = rows >= FIRST_REPORT && rows.ilog2() > (rows - added as u64).max(1).ilog2();
        let Some(adaptation) = self.context.progress.adaptation().filter(|_| is_due) else { return Ok(()) };
        let morsels = Input::Source(&self.pipeline.source).morsels().max(worker.morsels);
        let after = |done: usize| rows as f64 * (expected.shares * morsels) as f64 / done as f64;
        // The estimate of the probe side may be wrong too, but the worker is somewhere within its current morsel.
        let done = worker.morsels.max(1);
        let rows = (rows as f64 * expected.probe_rows / probed.max(1) as f64).max(after(done)).min(after(done - 1));
        adaptation.observe(&Observed { node: self.pipeline.stages[k].node, rows, basis: Basis::Projected }, expected.rows)
    }

    fn consume(&self, worker: &mut Worker<S::Local>, batch: Batch, order: usize) -> Result<bool> {
        self.context.query.cancel.check()?;
        let started = Instant::now();
        if S::KEEPS_ROWS {
            // Strings that a join has repeated are copied when the rows are spilled or sent.
            let copied: usize = batch.columns.iter().map(stoa_functions::shared_bytes).sum();
            budget::reserve(copied.saturating_sub(budget::reserved()))?;
        }
        let more = self.sink.consume(&mut worker.local, batch, order)?;
        worker.sink.nanos += started.elapsed().as_nanos() as u64;
        if !more {
            self.state.stop.store(true, Ordering::Relaxed);
        }
        Ok(more)
    }

    /// Pushes what every worker still holds at stage `k`.
    pub fn flush(&self, k: usize) {
        let mut workers = std::mem::take(&mut *self.state.idle.lock());
        for worker in &mut workers {
            if self.state.error.lock().is_some() {
                break;
            }
            if let Err(error) = self.flush_stage(worker, k) {
                self.state.stop.store(true, Ordering::Relaxed);
                self.state.error.lock().get_or_insert(error);
            }
        }
        *self.state.idle.lock() = workers;
    }

    fn flush_stage(&self, worker: &mut Worker<S::Local>, k: usize) -> Result<()> {
        match (&self.pipeline.stages[k].operator, &mut worker.states[k]) {
            (Operator::Coalesce(types), OperatorState::Coalesce(pending)) => match pending.take(types)? {
                Some(batch) if !self.state.stopped() => self.push(worker, k + 1, batch, usize::MAX).map(drop),
                _ => Ok(()),
            },
            (Operator::PreAggregate(operator), OperatorState::PreAggregate(own)) if !self.state.stopped() => {
                let groups = operator.take(own)?;
                self.push_all(worker, k, groups.into_iter().map(Ok), usize::MAX).map(drop)
            }
            _ => Ok(()),
        }
    }

    /// Records what was done: the local states of the workers, or what went wrong.
    pub fn finish(self, sink_node: NodeId) -> Result<Vec<S::Local>> {
        let workers = std::mem::take(&mut *self.state.idle.lock());
        let recorder = &self.context.recorder;
        let mut locals = Vec::with_capacity(workers.len());
        let mut scanned: Option<ScanCounters> = None;
        for worker in workers {
            for (stage, counts) in self.pipeline.stages.iter().zip(&worker.counts) {
                let silent = LocalCounts { rows: 0, batches: 0, ..*counts };
                recorder.add(stage.node, if stage.counted { counts } else { &silent });
            }
            if let (Source::Scan(scan), Some(state)) = (&self.pipeline.source, &worker.scan) {
                recorder.add(scan.node(), &worker.source);
                scanned.get_or_insert_default().add(&state.counters());
            }
            recorder.add(sink_node, &worker.sink);
            locals.push(worker.local);
        }
        match &self.pipeline.source {
            Source::Scan(scan) => scan.describe(scanned, recorder),
            Source::External(source) => source.describe(recorder),
            Source::Batches(_) | Source::Later(_) => {}
        }
        match self.state.error.lock().take() {
            Some(error) => Err(error),
            None => Ok(locals),
        }
    }
}

/// Counts an output batch and the time since `started`.
fn count(counts: &mut LocalCounts, batch: &Batch, started: Instant) {
    counts.rows += batch.rows as u64;
    counts.batches += 1;
    counts.nanos += started.elapsed().as_nanos() as u64;
}

fn mismatch() -> Error {
    Error::Internal("operator state mismatch".into())
}
