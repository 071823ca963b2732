//! UNION ALL without a copy of its rows: the morsels of all inputs are the parts of one source.
//!
//! This applies to inputs that scan tables. Other inputs run beforehand.

use std::sync::atomic::{AtomicUsize, Ordering};

use parking_lot::Mutex;
use stoa_plan::NodeId;

use super::Pipeline;
use super::run::{PipelineRun, RunState};
use super::source::Input;
use crate::context::OperatorContext;
use crate::context::profile::LocalCounts;
use crate::operators::Each;
use crate::operators::sink::Sink;
use crate::{Batch, Result};

/// An input of a union.
pub(crate) struct UnionInput {
    pub pipeline: Pipeline,
    /// Where the columns of the union are among its own.
    pub positions: Vec<usize>,
    state: RunState<()>,
    /// Morsels that have not run.
    left: AtomicUsize,
}

impl UnionInput {
    pub fn new(pipeline: Pipeline, positions: Vec<usize>) -> UnionInput {
        let left = AtomicUsize::new(Input::Source(&pipeline.source).morsels());
        UnionInput { pipeline, positions, state: RunState::default(), left }
    }
}

/// The inputs, one behind the other.
pub(crate) struct LaterUnion {
    node: NodeId,
    pub inputs: Vec<UnionInput>,
    /// The part behind the last one of each input.
    ends: Vec<usize>,
}

impl LaterUnion {
    pub fn new(node: NodeId, inputs: Vec<UnionInput>) -> LaterUnion {
        let end = |sum: &mut usize, input: &UnionInput| {
            *sum += input.left.load(Ordering::Relaxed);
            Some(*sum)
        };
        LaterUnion { node, ends: inputs.iter().scan(0, end).collect(), inputs }
    }

    /// Number of parts.
    pub fn parts(&self) -> usize {
        self.ends.last().copied().unwrap_or(0)
    }

    /// The most rows that there may be.
    pub fn rows(&self) -> usize {
        self.inputs.iter().map(|input| Input::Source(&input.pipeline.source).rows()).sum()
    }

    /// Makes the rows of a part.
    pub fn part(&self, context: OperatorContext<'_>, index: usize, each: &mut Each<'_>) -> Result<()> {
        let at = self.ends.partition_point(|end| *end <= index);
        let (input, first) = (&self.inputs[at], at.checked_sub(1).map_or(0, |before| self.ends[before]));
        let sink = OfMorsel::default();
        let run = PipelineRun::new(context, &input.pipeline, &sink, &input.state);
        run.one_morsel(index - first)?;
        if input.left.fetch_sub(1, Ordering::AcqRel) == 1 {
            run.finish(self.node)?;
        }
        let batches = sink.0.into_inner();
        let rows = batches.iter().map(|batch| batch.rows as u64).sum();
        context.recorder.add(self.node, &LocalCounts { rows, batches: batches.len() as u64, nanos: 0 });
        for batch in batches {
            if !each(batch.columns_at(&input.positions))? {
                break;
            }
        }
        Ok(())
    }
}

/// Keeps the rows of one morsel.
#[derive(Default)]
struct OfMorsel(Mutex<Vec<Batch>>);

impl Sink for OfMorsel {
    type Local = ();

    fn local(&self) -> Result<()> {
        Ok(())
    }

    fn consume(&self, _: &mut (), batch: Batch, _order: usize) -> Result<bool> {
        self.0.lock().extend(Some(batch).filter(|batch| batch.rows > 0));
        Ok(true)
    }
}
