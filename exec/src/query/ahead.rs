//! Fragments that run ahead: first all that wait for nothing, then those that only wait for these, and so on.
//!
//! Queries over many small tables would take most of their time for round trips, one after the other, if fragments ran when their rows are
//! read. In this order leaves wait for each other once a level, and all small gathers share one round trip.

use std::collections::{HashMap, HashSet};
use std::time::Instant;

use stoa_plan::distribute::shared::kept;
use stoa_plan::{ExchangeKind, FilterId, Node, NodeId, Plan};

use crate::Result;
use crate::query::executor::Executor;
use crate::query::received::Inbox;
use crate::query::remote::{Destination, Gathered, Leaves, of_leaves};

/// Rows that are gathered ahead at most, about: they are in memory until they are read.
const FEW: f64 = 20_000.0;
/// The calling thread merges up to so many rows and bytes of leaves. Waking a worker would take longer.
pub(super) const INLINE_ROWS: usize = 2048;
const INLINE_BYTES: usize = 512 << 10;

/// The exchanges of a merging fragment that may run, with how many run before them.
struct Ready<'a, 'p> {
    exec: &'a Executor<'a>,
    leaves: &'a Leaves<'a>,
    /// Run-time filters that the merging fragment publishes, later on.
    published: HashSet<FilterId>,
    /// How many exchanges run up to the end of each one that was visited; `None`: it cannot run yet.
    levels: HashMap<NodeId, Option<usize>>,
    found: Vec<(usize, &'p Plan)>,
}

impl Leaves<'_> {
    /// Runs what the merging fragments of these plans read and can have by now.
    pub fn run_ahead(&self, exec: &Executor<'_>, plans: &[&Plan]) -> Result<()> {
        if self.exchanges < 2 {
            return Ok(());
        }
        let mut found = vec![];
        for plan in plans {
            let mut ready = Ready { exec, leaves: self, published: HashSet::new(), levels: HashMap::new(), found: vec![] };
            ready.publishes(plan);
            ready.merging(plan, true);
            found.append(&mut ready.found);
        }
        found.sort_by_key(|(before, _)| *before);
        self.run_at_once(exec, found.into_iter().map(|(_, exchange)| exchange))
    }

    /// Gathers the input of a merging fragment that only finishes an aggregation. Returns whether it turned out to be small.
    pub fn gather_small(&self, exec: &Executor<'_>, plan: &Plan) -> Result<bool> {
        let exchange: &Plan = match &plan.node {
            Node::Limit { fetch: Some(0), .. } | Node::Sort { fetch: Some(0), .. } => return Ok(false),
            Node::Project { .. } | Node::Filter { .. } | Node::Limit { .. } | Node::Sort { .. } => {
                return self.gather_small(exec, plan.inputs()[0]);
            }
            Node::Aggregate(aggregate) => &aggregate.input,
            _ => return Ok(false),
        };
        let Node::Exchange { input, kind: ExchangeKind::Gather } = &exchange.node else { return Ok(false) };
        if exchange.rows > FEW || !of_leaves(input) {
            return Ok(false);
        }
        let known = self.ahead.lock().remove(&exchange.id);
        let gathered = known.map_or_else(|| self.gather_now(exec, exchange, input), Ok)?;
        let (rows, bytes) = gathered.leaves.iter().map(Inbox::size).fold((0, 0), |sum, one| (sum.0 + one.0, sum.1 + one.1));
        self.ahead.lock().insert(exchange.id, gathered);
        Ok(rows <= INLINE_ROWS && bytes <= INLINE_BYTES)
    }

    fn run_at_once<'p>(&self, exec: &Executor<'_>, exchanges: impl Iterator<Item = &'p Plan>) -> Result<()> {
        let started = Instant::now();
        let (mut waiting, mut fragments) = (vec![], vec![]);
        for exchange in exchanges {
            let Node::Exchange { input, kind } = &exchange.node else { continue };
            if *kind != ExchangeKind::Gather {
                self.send_once(exec, exchange, input)?;
            } else if !self.ahead.lock().contains_key(&exchange.id) {
                fragments.push(self.fragment(exec, exchange, input, Destination::Caller)?);
                waiting.push(exchange);
            }
        }
        if fragments.is_empty() {
            return Ok(());
        }
        let ran = self.fragments.run_all(&fragments, exec.ctx)?;
        for ((exchange, fragment), (leaves, profile)) in waiting.into_iter().zip(fragments).zip(ran) {
            exec.recorder.add_all(&profile);
            exec.recorder.note(exchange.id, format!("wall {:.3?}, ahead", started.elapsed()));
            self.ahead.lock().insert(exchange.id, Gathered { fields: fragment.query.output, leaves });
        }
        Ok(())
    }
}

impl<'p> Ready<'_, 'p> {
    /// Adds the run-time filters that a merging fragment publishes.
    fn publishes(&mut self, plan: &Plan) {
        match &plan.node {
            Node::Exchange { input, .. } if of_leaves(input) => return,
            Node::Join(join) | Node::AsofJoin(join) => self.published.extend(join.publishes.iter().map(|(id, _)| *id)),
            _ => {}
        }
        plan.inputs().into_iter().for_each(|input| self.publishes(input));
    }

    /// Finds exchanges below a merging fragment. The rows of some `stream` to the client, however many they are.
    fn merging(&mut self, plan: &'p Plan, stream: bool) {
        match &plan.node {
            Node::Exchange { input, kind } if of_leaves(input) => {
                let before = self.inside(input);
                // Sorted rows are merged as they come.
                let is_small = plan.rows <= FEW && !stream && !matches!(input.node, Node::Sort { .. });
                if let Some(before) = before.filter(|_| is_small && *kind == ExchangeKind::Gather) {
                    self.found.push((before, plan));
                }
            }
            // It runs in rounds, each of which reads other rows.
            Node::Recursive(_) => {}
            _ => {
                let passes =
                    matches!(plan.node, Node::Project { .. } | Node::Filter { .. } | Node::Limit { .. } | Node::Union { .. });
                plan.inputs().into_iter().for_each(|input| self.merging(input, stream && passes));
            }
        }
    }

    /// How many exchanges, one after the other, a part of a fragment waits for; `None`: for something else too.
    fn inside(&mut self, plan: &'p Plan) -> Option<usize> {
        if let Some(number) = kept(plan) {
            return self.leaves.kept.lock().contains_key(&number).then_some(0);
        }
        let waits = match &plan.node {
            Node::Exchange { input, .. } if of_leaves(input) => {
                let before = self.inside(input);
                self.found.extend(before.map(|before| (before, plan)));
                let level = before.map(|before| before + 1);
                self.levels.insert(plan.id, level);
                return level;
            }
            Node::Exchange { input, .. } => {
                self.merging(input, false);
                true
            }
            Node::SubplanScan(scan) => !self.exec.shared.contains_key(&scan.subplan),
            Node::Scan(scan) => scan
                .runtime_filters
                .iter()
                .any(|(id, _)| self.published.contains(id) && self.exec.filter(&self.exec.once, *id).is_none()),
            _ => false,
        };
        let (mut before, inputs) = match &plan.node {
            _ if waits => return None,
            // The keys of a build side may thin out what is sent for the probe side.
            Node::Join(join) | Node::AsofJoin(join) => (Some(0), vec![join.side(join.build), join.side(join.build.other())]),
            Node::Scan(scan) => {
                let sources = scan.runtime_filters.iter().filter_map(|(id, _)| self.leaves.source(*id, plan.rows));
                let mut levels = sources.filter_map(|source| self.levels.get(&source.exchange).copied());
                (levels.try_fold(0, |most, level| Some(level?.max(most))), vec![])
            }
            _ => (Some(0), plan.inputs()),
        };
        for input in inputs {
            let own = self.inside(input);
            before = before.zip(own).map(|(before, own)| before.max(own));
        }
        before.filter(|_| {
            !plan.expressions().into_iter().any(|expr| expr.has_parameter(|id| !self.exec.parameters.contains_key(&id)))
        })
    }
}
