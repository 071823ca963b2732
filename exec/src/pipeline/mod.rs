//! Push-based pipelines: a source, a chain of operators, a sink.
//!
//! A pipeline is run by workers that claim morsels of the source from a shared counter. A worker makes its local states when it gets
//! its first morsel, so that idle threads may join any pipeline and none pays for threads that do not come. Rows that only exist
//! once all input is seen (build rows without a match) are a second source behind the operator that makes them.
//!
//! A pipeline may also run in rounds ([`crate::pipeline::rounds`]), between which its workers are free and the caller takes what they made.

pub(crate) mod later;
pub(crate) mod range_groups;
pub(crate) mod rounds;
pub(crate) mod run;
pub(crate) mod source;
pub(crate) mod union;

use std::sync::Arc;

use stoa_plan::{DataType, NodeId, Plan};

use crate::expression::Expression;
use crate::operators::external::ExternalSource;
use crate::operators::generate::Generator;
use crate::operators::join::probe::Probe;
use crate::operators::join::tail::Tail;
use crate::operators::pre_aggregation::PreAggregation;
use crate::operators::project::Output;
use crate::operators::pushed_key::PushedKey;
use crate::operators::scan::ScanSource;
use crate::operators::threshold::Threshold;
use crate::{Layout, Result};
use later::Later;
use source::BatchSource;

/// A runnable chain without its sink.
pub(crate) struct Pipeline {
    /// Where rows come from.
    pub source: Source,
    /// What happens to them, in order.
    pub stages: Vec<Stage>,
    /// Columns behind the last stage.
    pub layout: Layout,
    /// The order of the source's rows matters: one worker runs the pipeline.
    pub ordered: bool,
}

/// An operator with the plan node whose profile it counts for.
pub(crate) struct Stage {
    pub node: NodeId,
    pub operator: Operator,
    /// Its output rows are the node's.
    pub counted: bool,
}

/// The operators that run inside a pipeline.
pub(crate) enum Operator {
    /// Keeps the rows for which the expression is true, and these columns of them.
    Filter { predicate: Expression, keep: Vec<usize> },
    /// Repeats every row by the value of the expression, with these columns of it.
    Repeat { times: Expression, keep: Vec<usize> },
    /// Calls a set-returning function for every row.
    Generate(Box<Generator>),
    /// Computes columns.
    Project(Vec<Output>),
    /// Passes rows on one at a time.
    SingleRows,
    /// Merges small batches into fuller ones, of columns of these types.
    Coalesce(Vec<DataType>),
    /// Probes a join table.
    Probe(Box<Probe>),
    /// Groups rows as long as that makes them fewer.
    PreAggregate(Box<PreAggregation>),
}

/// Where the rows of a pipeline come from.
pub(crate) enum Source {
    /// Segments of a table.
    Scan(Box<ScanSource>),
    /// Batches that are there.
    Batches(BatchSource),
    /// Rows that are made when they are read.
    Later(Box<Later>),
    /// Rows that are not in storage, as many as come.
    External(ExternalSource),
}

impl Pipeline {
    /// Whether its rows are made when they are read.
    pub fn is_later(&self) -> bool {
        matches!(self.source, Source::Later(_) | Source::External(_))
    }

    /// Whether its source has rows that are the first ones: a series, a file.
    pub fn has_first_rows(&self) -> bool {
        match &self.source {
            Source::Later(later) => matches!(**later, Later::Series(_)),
            source => matches!(source, Source::External(_)),
        }
    }

    /// Whether it scans a table, and each morsel gives at most its own number of rows, whatever the others have.
    pub fn can_run_by_morsel(&self) -> bool {
        matches!(&self.source, Source::Scan(scan) if scan.morsels() > 0) && self.adds_no_rows()
    }

    fn adds_no_rows(&self) -> bool {
        let is_bounded = |stage: &Stage| match &stage.operator {
            Operator::Filter { .. } | Operator::SingleRows | Operator::Project(_) | Operator::Coalesce(_) => true,
            Operator::Probe(probe) => probe.is_bounded(),
            Operator::Repeat { .. } | Operator::Generate(_) | Operator::PreAggregate(_) => false,
        };
        self.stages.iter().all(is_bounded)
    }

    /// The rows of stage `k` that are there once it has seen all input.
    pub fn tail(&self, k: usize) -> Option<Tail<'_>> {
        match &self.stages[k].operator {
            Operator::Probe(probe) => probe.tail(),
            _ => None,
        }
    }

    /// Adds a stage that merges small batches.
    pub fn coalesce(&mut self, plan: &Plan) {
        let types = self.layout.columns.iter().map(|c| c.field.ty).collect();
        self.stages.push(Stage { node: plan.id, operator: Operator::Coalesce(types), counted: false });
    }

    /// Gives the threshold to the scan that the pipeline starts with, if the first of the keys behind the last stage comes from the scan's
    /// columns. `is_direct`: all rows behind the last stage reach the sort.
    pub fn attach(&mut self, mut keys: Vec<PushedKey>, threshold: &Arc<Threshold>, mut is_direct: bool) -> Result<()> {
        for stage in self.stages.iter().rev() {
            is_direct &= matches!(stage.operator, Operator::Coalesce(_) | Operator::Project(_));
            keys = keys.iter().map_while(|key| stage.operator.key_before(key)).collect();
        }
        match &mut self.source {
            Source::Scan(scan) => scan.set_top(&keys, threshold.clone(), is_direct),
            Source::Later(later) => match &mut **later {
                Later::Union(union) => union.inputs.iter_mut().try_for_each(|input| {
                    let own = keys.iter().map_while(|key| key.moved(|at| Some(input.positions[at]))).collect();
                    input.pipeline.attach(own, threshold, is_direct)
                }),
                _ => Ok(()),
            },
            Source::External(source) => {
                source.set_top(&keys, threshold);
                Ok(())
            }
            Source::Batches(_) => Ok(()),
        }
    }
}

impl Operator {
    /// A key of its output in the terms of its input.
    fn key_before(&self, key: &PushedKey) -> Option<PushedKey> {
        if let (PushedKey::Column(at), Operator::Project(outputs)) = (key, self)
            && let Output::Computed(expression) = &outputs[*at]
        {
            return PushedKey::of(expression);
        }
        key.moved(|at| match self {
            Operator::Coalesce(_) => Some(at),
            Operator::PreAggregate(_) => None,
            Operator::Repeat { keep, .. } | Operator::Filter { keep, .. } => Some(keep[at]),
            Operator::Generate(generator) => generator.keep.get(at).copied(),
            Operator::SingleRows => None,
            Operator::Project(outputs) => match &outputs[at] {
                Output::Column(input) => Some(*input),
                Output::Computed(expression) => expression.column(),
            },
            Operator::Probe(probe) => probe.passed_on(at),
        })
    }
}
