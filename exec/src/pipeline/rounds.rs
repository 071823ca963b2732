//! Pipelines that run in rounds.
//!
//! In a round the workers make rows until there are enough of them. Between two rounds no thread is held: a slow consumer stops the
//! pipeline and nothing else (backpressure).

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use parking_lot::Mutex;
use stoa_plan::{Field, NodeId};

use crate::batch::canonical;
use crate::batch::codes::is_coded;
use crate::batch::columns::distinct_bytes;
use crate::context::OperatorContext;
use crate::context::held::Held;
use crate::operators::sink::Sink;
use crate::pipeline::Pipeline;
use crate::pipeline::run::{PipelineRun, RunState};
use crate::pipeline::source::Input;
use crate::{Batch, QueryContext, Reservation, Result};

/// Bytes of rows that end a round, at least and at most. Between them it is a piece of the query's memory, of which operators leave little.
const ROUND_BYTES: (usize, usize) = (256 << 10, 8 << 20);

/// A pipeline in progress between two rounds.
pub(crate) struct InRounds<S: Sink> {
    pipeline: Pipeline,
    node: NodeId,
    sink: S,
    state: RunState<S::Local>,
    /// What is read now: 0 is the source, `k + 1` the tail of stage `k`.
    input: usize,
    /// Whether its morsels are among those that are to be done.
    announced: bool,
    next: AtomicUsize,
}

impl<S: Sink> InRounds<S> {
    pub fn new(pipeline: Pipeline, node: NodeId, sink: S) -> InRounds<S> {
        let next = AtomicUsize::new(0);
        InRounds { pipeline, node, sink, state: RunState::default(), input: 0, announced: false, next }
    }

    /// Runs until the round is over, or the pipeline: whether there is more to do.
    pub fn round(&mut self, context: OperatorContext<'_>, over: &(dyn Fn() -> bool + Sync)) -> Result<bool> {
        let mut run = PipelineRun::new(context, &self.pipeline, &self.sink, &self.state);
        run.flush_late = true;
        run.over = Some(over);
        let stages = self.pipeline.stages.len();
        while self.input <= stages && !self.state.stopped() {
            let input = match self.input.checked_sub(1) {
                None => Some(Input::Source(&self.pipeline.source)),
                Some(k) => self.pipeline.tail(k).map(|tail| Input::Tail(k, tail)),
            };
            if let Some(input) = input {
                let morsels = input.morsels();
                if !std::mem::replace(&mut self.announced, true) {
                    context.progress.add_total(morsels as u64);
                }
                if self.next.load(Ordering::Relaxed) < morsels {
                    run.round(self.input, &input, morsels, &self.next);
                }
                if self.next.load(Ordering::Relaxed) < morsels && !self.state.stopped() {
                    return Ok(true);
                }
            }
            if self.input < stages {
                run.flush(self.input);
            }
            self.input += 1;
            self.announced = false;
            self.next = AtomicUsize::new(0);
        }
        run.finish(self.node).map(|_| false)
    }
}

/// Rows that were made and not yet handed on.
pub(crate) struct Made {
    ctx: QueryContext,
    bytes: AtomicUsize,
    /// So many bytes end a round.
    round_bytes: usize,
    /// Rows of all rounds.
    count: AtomicUsize,
    /// So many rows are enough.
    wanted: Option<usize>,
    /// With the number of their morsel.
    rows: Mutex<(Vec<(usize, Held)>, Reservation)>,
}

impl Made {
    pub fn new(context: OperatorContext<'_>, wanted: Option<usize>) -> Arc<Made> {
        let rows = Mutex::new((vec![], context.query.memory.reserve("output buffers")));
        let ctx = context.query.clone();
        let round_bytes = context.query.piece().clamp(ROUND_BYTES.0, ROUND_BYTES.1);
        Arc::new(Made { ctx, bytes: AtomicUsize::new(0), round_bytes, count: AtomicUsize::new(0), wanted, rows })
    }

    /// Whether a round is over.
    pub fn enough(&self) -> bool {
        self.bytes.load(Ordering::Relaxed) >= self.round_bytes || self.is_full()
    }

    /// Whether no more rows are wanted.
    pub fn is_full(&self) -> bool {
        self.wanted.is_some_and(|wanted| self.count.load(Ordering::Relaxed) >= wanted)
    }

    /// All of them, in the order of their morsels, and the memory that they hold.
    pub fn take(&self, context: OperatorContext<'_>) -> (Vec<Held>, Reservation) {
        let mut rows = self.rows.lock();
        self.bytes.store(0, Ordering::Relaxed);
        let reservation = std::mem::replace(&mut rows.1, context.query.memory.reserve("output buffers"));
        let mut taken = std::mem::take(&mut rows.0);
        taken.sort_by_key(|(order, _)| *order);
        (taken.into_iter().map(|(_, batch)| batch).collect(), reservation)
    }
}

/// The sink of a fragment whose rows leave while it runs: columns become canonical on the threads of the workers, but for codes of
/// dictionaries, if those may leave.
pub(crate) struct Outgoing {
    fields: Vec<Field>,
    positions: Vec<usize>,
    made: Arc<Made>,
    codes: bool,
}

impl Outgoing {
    pub fn new(fields: &[Field], pipeline: &Pipeline, made: Arc<Made>, codes: bool) -> Result<Outgoing> {
        let positions = fields.iter().map(|f| pipeline.layout.position(f.id)).collect::<Result<_>>()?;
        Ok(Outgoing { fields: fields.to_vec(), positions, made, codes })
    }
}

impl Sink for Outgoing {
    type Local = ();

    fn local(&self) -> Result<()> {
        Ok(())
    }

    fn consume(&self, _: &mut (), batch: Batch, order: usize) -> Result<bool> {
        if batch.rows == 0 {
            return Ok(true);
        }
        self.made.ctx.cancel.check()?;
        let column = |(field, at): (&Field, &usize)| match &batch.columns[*at] {
            column if self.codes && is_coded(column) => Ok(column.clone()),
            column => canonical(column, field.ty),
        };
        let columns = self.fields.iter().zip(&self.positions).map(column).collect::<Result<_>>()?;
        let batch = Batch { columns, rows: batch.rows };
        let bytes = distinct_bytes(&batch).max(batch.rows);
        self.made.count.fetch_add(batch.rows, Ordering::Relaxed);
        let mut rows = self.made.rows.lock();
        // A round ends between morsels. One that makes far more rows, as a part of the groups or of a join may, goes on on disk.
        let (ctx, all) = (&self.made.ctx, rows.1.bytes() + bytes);
        let fits = all <= 2 * self.made.round_bytes && rows.1.resize(all).is_ok() || ctx.hold(&mut rows.1, all)?;
        rows.0.push((order, if fits { batch.into() } else { Held::store(&ctx.file()?, &batch)? }));
        self.made.bytes.fetch_add(bytes, Ordering::Relaxed);
        Ok(!self.made.is_full())
    }
}
