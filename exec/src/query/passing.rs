//! What the parts of a streaming result share: rows that wait to be read, and the counts of limits.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;
use stoa_plan::{Aggregate, ExchangeKind, Node, NodeId, Phase, Plan, SortKey};

use crate::Result;
use crate::context::held::Rows;
use crate::operators::first_groups::FirstGroups;
use crate::operators::scan::FirstRows;

/// How many rows a limit reads of its input.
pub(crate) fn read_by(fetch: Option<u64>, skip: u64) -> usize {
    fetch.and_then(|fetch| usize::try_from(fetch.saturating_add(skip)).ok()).unwrap_or(usize::MAX)
}

/// The partial aggregation whose states a final one gathers.
fn partial_of(aggregate: &Aggregate) -> Option<&Plan> {
    let Node::Exchange { input, kind: ExchangeKind::Gather } = &aggregate.input.node else { return None };
    matches!(&input.node, Node::Aggregate(partial) if partial.phase == Phase::Partial).then_some(input)
}

/// What passes through a plan: the parts that wait to be read, and what limits still skip and let pass.
#[derive(Default)]
pub(crate) struct Passing {
    parts: Mutex<HashMap<NodeId, (Rows, bool)>>,
    left: Mutex<HashMap<NodeId, (Option<u64>, u64)>>,
    /// How many rows of a scan, a recursive query or a DISTINCT are read, where that is known.
    enough: Mutex<HashMap<NodeId, usize>>,
    /// Aggregations of which only the groups with the first keys are read.
    first: Mutex<HashMap<NodeId, Arc<FirstGroups>>>,
    /// Scans of which only the first rows in some order are read.
    first_rows: Mutex<Vec<Arc<FirstRows>>>,
}

impl Passing {
    /// Remembers that a limit reads so many rows of its input, if that can end early: a scan, a recursive query, or groups that
    /// further rows would not change.
    pub fn read_at_most(&self, input: &Plan, rows: usize) {
        match &input.node {
            Node::Project { input, .. } => self.read_at_most(input, rows),
            Node::Recursive(_) | Node::Scan(_) => drop(self.enough.lock().insert(input.id, rows)),
            Node::Aggregate(aggregate) if aggregate.calls.is_empty() && aggregate.grouping_sets.is_empty() => {
                self.enough.lock().insert(input.id, rows);
                if let Some(partial) = partial_of(aggregate) {
                    self.read_at_most(partial, rows);
                }
            }
            _ => {}
        }
    }

    /// Lets an aggregation end once it has this many groups. Its values are then incomplete.
    pub fn stop_after(&self, aggregate: &Plan, groups: usize) {
        self.enough.lock().insert(aggregate.id, groups);
    }

    /// Remembers that a sort reads the first rows of its input, if these are those of a scan, or groups that their keys decide on.
    pub fn read_first(&self, input: &Plan, keys: &[SortKey], rows: usize) -> Result<()> {
        self.read_only(FirstRows::of_sort(input, keys, rows));
        if let Node::Aggregate(aggregate) = &input.node
            && let Some(of_rows) = if aggregate.phase == Phase::Final { partial_of(aggregate) } else { Some(input) }
            && let Some(first) = FirstGroups::new(aggregate, input.rows, keys, rows)?
        {
            self.first.lock().entry(of_rows.id).or_insert_with(|| Arc::new(first));
        }
        Ok(())
    }

    /// Remembers which rows of a scan are read, if these are not all.
    pub fn read_only(&self, first: Option<FirstRows>) {
        if let Some(first) = first {
            let mut all = self.first_rows.lock();
            all.retain(|known| known.node != first.node);
            all.push(Arc::new(first));
        }
    }

    /// These rows.
    pub fn first_rows(&self, scan: &Plan) -> Option<Arc<FirstRows>> {
        self.first_rows.lock().iter().find(|first| first.node == scan.id).cloned()
    }

    /// The groups of an aggregation that are read, if these are not all.
    pub fn first_groups(&self, plan: &Plan) -> Option<Arc<FirstGroups>> {
        self.first.lock().get(&plan.id).cloned()
    }

    /// After how many rows a node may end.
    pub fn enough(&self, plan: &Plan) -> usize {
        self.enough.lock().get(&plan.id).copied().unwrap_or(usize::MAX)
    }

    /// The part that a plan reads in place of its own rows, and whether their order matters.
    pub fn part(&self, plan: &Plan) -> Option<(Rows, bool)> {
        self.parts.lock().remove(&plan.id)
    }

    pub fn put(&self, plan: &Plan, rows: Rows, ordered: bool) {
        self.parts.lock().insert(plan.id, (rows, ordered));
    }

    /// Limits count over all parts from now on.
    pub fn begin(&self, limits: &[&Plan]) {
        for plan in limits {
            if let Node::Limit { input, fetch, skip } = &plan.node {
                self.left.lock().insert(plan.id, (*fetch, *skip));
                self.read_at_most(input, read_by(*fetch, *skip));
            }
        }
    }

    /// How many rows a limit still lets pass, and how many it skips before.
    pub fn left(&self, plan: &Plan) -> Option<(Option<u64>, u64)> {
        self.left.lock().get(&plan.id).copied()
    }

    /// So many rows came to a limit, and so many of them passed.
    pub fn passed(&self, plan: &Plan, came: u64, passed: u64) {
        if let Some((fetch, skip)) = self.left.lock().get_mut(&plan.id) {
            *fetch = fetch.map(|left| left.saturating_sub(passed));
            *skip = skip.saturating_sub(came);
        }
    }

    /// Whether one of these limits lets nothing pass any more.
    pub fn is_over(&self, limits: &[&Plan]) -> bool {
        limits.iter().any(|plan| matches!(self.left(plan), Some((Some(0), _))))
    }
}
