//! Streaming results: rows leave while their query runs.
//!
//! Rows come in parts: rounds of a fragment that runs here ([`crate::pipeline::rounds`]), chunks from leaves, or parts of a merge of those
//! ([`crate::query::merge_stream`]). Projections, filters, limits and unions above do not need all rows: each part goes through them by
//! itself, and a slow consumer stops what makes the next. Everything else is run to its end and then handed on.

use std::time::Instant;

use stoa_plan::distribute::sorted_below;
use stoa_plan::functions::{Function, MySqlFunction};
use stoa_plan::paths::has_path;
use stoa_plan::{ColumnId, ExchangeKind, Field, Node, Plan};

use crate::context::held::{Held, Rows, cut, rows as count};
use crate::pipeline::Pipeline;
use crate::query::ahead::INLINE_ROWS;
use crate::query::executor::Executor;
use crate::query::merge_stream::merge_leaves;
use crate::query::pool::Pool;
use crate::query::received::passing_rows;
use crate::query::remote::{Destination, Leaves, of_leaves};
use crate::query::rounds::Rounds;
use crate::query::union;
use crate::{Layout, Result};

/// Fragments over fewer rows a partition run to their end in this process.
const SMALL: u64 = 64 * 1024;

/// Takes a part of the rows of a plan; false if no more are wanted.
pub(crate) type Take<'a> = &'a mut dyn FnMut(Rows) -> Result<bool>;

/// Runs plans in parts. Operators run on the threads of the pool, if there is one; consumers are called on the calling thread.
pub(crate) struct Flow<'a> {
    exec: &'a Executor<'a>,
    pool: Option<Pool<'a>>,
}

impl<'a> Flow<'a> {
    pub fn new(exec: &'a Executor<'a>, pool: Option<Pool<'a>>) -> Flow<'a> {
        Flow { exec, pool }
    }

    pub fn on<T: Send>(&self, work: impl FnOnce() -> Result<T> + Send) -> Result<T> {
        on(self.pool, work)
    }

    /// Whether the rows of a merging fragment come in parts.
    pub fn comes_in_parts(&self, plan: &Plan) -> Result<bool> {
        let source = source(plan);
        match &source.node {
            Node::Exchange { input, kind: ExchangeKind::Gather } if self.exec.leaves.is_some() => Ok(of_leaves(input)),
            Node::Exchange { input, kind: ExchangeKind::Gather } => Ok(passes(input) && self.exec.partitions(input)?.1 >= SMALL),
            Node::Sort { input, keys, .. } if self.exec.leaves.is_some() => Ok(sorted_below(input, keys).is_some_and(of_leaves)),
            Node::Union { inputs, .. } => inputs.iter().try_fold(false, |any, (input, _)| Ok(any || self.comes_in_parts(input)?)),
            _ => Ok(false),
        }
    }

    /// The rows of a merging fragment; whether more would be taken.
    pub fn plan(&self, plan: &Plan, take: Take<'_>) -> Result<bool> {
        let source = source(plan);
        let ordered = matches!(source.node, Node::Sort { .. });
        self.through(plan, source, ordered, &mut |take| self.source(source, take), take)
    }

    /// The rows of a fragment, run once a partition; whether more would be taken.
    pub fn fragment(&self, plan: &Plan, take: Take<'_>) -> Result<bool> {
        match &plan.node {
            Node::Limit { input, fetch: Some(fetch), skip: 0 } if passes_rows(input) => {
                let wanted = usize::try_from(*fetch).unwrap_or(usize::MAX);
                let mut left = wanted;
                self.rounds(input, Some(wanted), &mut |mut rows| {
                    cut(&mut rows.batches, 0, Some(left as u64));
                    left -= count(&rows.batches);
                    self.exec.count(plan, &rows.batches);
                    take(rows)
                })
            }
            _ if passes_rows(plan) => self.rounds(plan, None, take),
            _ => {
                let source = source_of_fragment(plan);
                if let Node::Union { inputs, fields } = &source.node {
                    let made =
                        &mut |take: Take<'_>| self.union(source, inputs, fields, &|input, take| self.fragment(input, take), take);
                    return self.through(plan, source, false, made, take);
                }
                self.pipeline(plan, || self.exec.fragment_pipeline(plan), take)
            }
        }
    }

    /// What `made` makes of `source`, part by part through what is above it in `plan`.
    fn through(
        &self,
        plan: &Plan,
        source: &Plan,
        ordered: bool,
        made: &mut dyn FnMut(Take<'_>) -> Result<bool>,
        take: Take<'_>,
    ) -> Result<bool> {
        if std::ptr::eq(plan, source) {
            return made(take);
        }
        let (passing, mut limits_of) = (&self.exec.passing, vec![]);
        limits(plan, source, &mut limits_of);
        passing.begin(&limits_of);
        if passing.is_over(&limits_of) {
            return Ok(true);
        }
        let mut wanted = true;
        made(&mut |rows| {
            let is_small = self.exec.leaves.is_some() && count(&rows.batches) <= INLINE_ROWS;
            let rows = on(self.pool.filter(|_| is_small).and_then(Pool::inline).or(self.pool), || {
                passing.put(source, rows, ordered);
                self.exec.collect(plan, &self.exec.once, "rows that pass")
            })?;
            wanted = take(rows)?;
            Ok(wanted && !passing.is_over(&limits_of))
        })?;
        Ok(wanted)
    }

    fn source(&self, plan: &Plan, take: Take<'_>) -> Result<bool> {
        match &plan.node {
            Node::Exchange { input, kind: ExchangeKind::Gather } => match &self.exec.leaves {
                Some(leaves) if of_leaves(input) => return self.gathered(leaves, plan, input, take),
                None if passes(input) => {
                    let started = Instant::now();
                    let wanted = self.fragment(input, &mut |rows| {
                        self.exec.count(plan, &rows.batches);
                        take(rows)
                    })?;
                    self.exec.recorder.note(plan.id, format!("wall {:.3?}", started.elapsed()));
                    return Ok(wanted);
                }
                _ => {}
            },
            Node::Sort { input, keys, fetch, skip } => {
                if let Some((leaves, below)) = self.exec.leaves.as_ref().zip(sorted_below(input, keys))
                    && of_leaves(below)
                {
                    return merge_leaves(self.exec, leaves, (plan, input, below), (keys, *fetch, *skip), take);
                }
            }
            Node::Union { inputs, fields } => {
                return self.union(plan, inputs, fields, &|input, take| self.plan(input, take), take);
            }
            _ => {}
        }
        self.pipeline(plan, || self.exec.open(plan, &self.exec.once), take)
    }

    /// The rows of a fragment of the leaves, as they come.
    fn gathered(&self, leaves: &Leaves<'_>, exchange: &Plan, input: &Plan, take: Take<'_>) -> Result<bool> {
        let (exec, started) = (self.exec, Instant::now());
        let fragment = leaves.fragment(exec, exchange, input, Destination::Caller)?;
        let mut wanted = true;
        leaves.stream(exec, &fragment, &mut |leaves| {
            while wanted && let Some((_, batches)) = leaves.any()? {
                let rows = passing_rows(&fragment.query.output, &batches, exec.ctx)?;
                drop(batches);
                exec.count(exchange, &rows.batches);
                wanted = take(rows)?;
            }
            Ok(())
        })?;
        exec.recorder.note(exchange.id, format!("wall {:.3?}", started.elapsed()));
        Ok(wanted)
    }

    /// The rows of a fragment in rounds, no more than `limit` of them but for those of the last round.
    fn rounds(&self, plan: &Plan, limit: Option<usize>, take: Take<'_>) -> Result<bool> {
        if limit == Some(0) {
            return Ok(true);
        }
        self.all_rounds(|| Rounds::new(self.exec, plan, self.wanted(plan), limit), take)
    }

    /// The columns of a plan that are read above it.
    fn wanted(&self, plan: &Plan) -> Vec<Field> {
        plan.fields().into_iter().filter(|f| self.exec.required.wants(plan, f.id)).collect()
    }

    fn all_rounds<'b>(&self, begin: impl FnOnce() -> Result<Rounds<'b>> + Send, take: Take<'_>) -> Result<bool> {
        let (mut rounds, mut rows, mut more) = self.on(|| {
            let mut rounds = begin()?;
            let (rows, more) = rounds.round()?;
            Ok((rounds, rows, more))
        })?;
        loop {
            if !hand_on(rows, take)? {
                return Ok(false);
            }
            if !more {
                return Ok(true);
            }
            (rows, more) = self.on(|| rounds.round())?;
        }
    }

    /// The rows of a pipeline of `plan`: in rounds if they are made when they are read, otherwise at once.
    pub fn pipeline(&self, plan: &Plan, open: impl FnOnce() -> Result<Pipeline> + Send, take: Take<'_>) -> Result<bool> {
        let opened = self.on(|| {
            let pipeline = open()?;
            if pipeline.is_later() {
                return Ok(Err(pipeline));
            }
            self.exec.collect_pipeline(pipeline, plan, "rows that pass").map(Ok)
        })?;
        match opened {
            Ok(rows) => hand_on(rows, take),
            Err(later) => self.all_rounds(|| Rounds::of(self.exec, plan, self.wanted(plan), later), take),
        }
    }

    /// The rows of the inputs of a union, one after the other.
    fn union(
        &self,
        plan: &Plan,
        inputs: &[(Plan, Vec<ColumnId>)],
        fields: &[Field],
        run: &dyn Fn(&Plan, Take<'_>) -> Result<bool>,
        take: Take<'_>,
    ) -> Result<bool> {
        let exec = self.exec;
        let kept = union::wanted(exec, plan, fields);
        let layout = Layout::of(&kept.iter().map(|at| fields[*at].clone()).collect::<Vec<_>>(), &[]);
        for (input, ids) in inputs {
            let more = run(input, &mut |rows| {
                let rows = renamed(rows, &kept, ids, &layout)?;
                exec.count(plan, &rows.batches);
                take(rows)
            })?;
            if !more {
                return Ok(false);
            }
        }
        Ok(true)
    }
}

/// Hands on rows, batch by batch if some are on disk; whether more would be taken.
fn hand_on(rows: Rows, take: Take<'_>) -> Result<bool> {
    if !rows.batches.iter().any(Held::is_on_disk) {
        return take(rows);
    }
    for batch in rows.batches {
        if !take(Rows { layout: rows.layout.clone(), batches: vec![batch], reservations: vec![] })? {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Runs work on the threads of a pool, if there is one.
pub(super) fn on<T: Send>(pool: Option<Pool<'_>>, work: impl FnOnce() -> Result<T> + Send) -> Result<T> {
    match pool {
        Some(pool) => pool.install(work),
        None => work(),
    }
}

/// Rows of an input of a union under the union's names: of its columns at the positions `kept`, `ids` are the input's.
fn renamed(rows: Rows, kept: &[usize], ids: &[ColumnId], layout: &Layout) -> Result<Rows> {
    let positions = union::positions(&rows.layout, ids, kept)?;
    let batches = rows.batches.iter().map(|batch| batch.columns_at(&positions)).collect();
    Ok(Rows { layout: layout.clone(), batches, reservations: rows.reservations })
}

/// Where the rows of a merging fragment come from: what is below its last projections, filters and limits.
fn source(plan: &Plan) -> &Plan {
    match &plan.node {
        _ if is_stateful(plan) => plan,
        // The scan reads the paths of this projection, so they open together.
        Node::Project { input, exprs } if matches!(input.node, Node::Scan(_)) && exprs.iter().any(|(_, e)| has_path(e)) => plan,
        Node::Project { input, .. } | Node::Filter { input, .. } | Node::Limit { input, .. } => source(input),
        _ => plan,
    }
}

/// Whether a projection or filter has state that would be lost if it were compiled again for each part.
fn is_stateful(plan: &Plan) -> bool {
    plan.calls(|function| function == Function::MySql(MySqlFunction::RandomSequence))
}

/// Whether the rows of a merging fragment may come in parts from several fragments.
pub(super) fn streams_several(plan: &Plan) -> bool {
    matches!(source(plan).node, Node::Union { .. })
}

/// As [`source`], of a fragment: it has its limits once a partition.
fn source_of_fragment(plan: &Plan) -> &Plan {
    match &plan.node {
        Node::Project { input, .. } | Node::Filter { input, .. } if !is_stateful(plan) => source_of_fragment(input),
        _ => plan,
    }
}

/// Whether the rows of a fragment come in parts.
fn passes(plan: &Plan) -> bool {
    match (&plan.node, &source_of_fragment(plan).node) {
        (Node::Limit { input, fetch: Some(_), skip: 0 }, _) => passes_rows(input),
        (_, Node::Union { inputs, .. }) => inputs.iter().any(|(input, _)| passes(input)),
        _ => passes_rows(plan),
    }
}

/// Whether the rows of a fragment come one after the other, rather than all at its end.
fn passes_rows(plan: &Plan) -> bool {
    match &plan.node {
        Node::Scan(_) | Node::Join(_) | Node::AsofJoin(_) => true,
        Node::Aggregate(_) => super::pre_aggregation::of_one_row(plan).is_some(),
        Node::Project { input, .. } | Node::Filter { input, .. } => passes_rows(input),
        _ => false,
    }
}

/// The limits between a plan and its source.
fn limits<'a>(plan: &'a Plan, source: &Plan, found: &mut Vec<&'a Plan>) {
    if std::ptr::eq(plan, source) {
        return;
    }
    if let Node::Limit { .. } = &plan.node {
        found.push(plan);
    }
    plan.inputs().into_iter().for_each(|input| limits(input, source, found));
}
