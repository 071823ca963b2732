//! Files that leaves read: where nothing on the leaves makes less of their rows, the merging fragment reads them itself.

use crate::{ExchangeKind, Node, Plan, Query, ScanSource};

/// Has the merging fragment read the files whose rows would only be gathered: they come in the order of the files, and take one way less.
pub(super) fn list_here(plan: &mut Plan) {
    if let Node::Exchange { input, kind: ExchangeKind::Gather } = &mut plan.node
        && read_here(input)
    {
        *plan = input.take();
        return;
    }
    plan.inputs_mut().into_iter().for_each(list_here);
}

/// Whether a fragment only lists rows of a file; its scan is one of the merging fragment then.
fn read_here(plan: &mut Plan) -> bool {
    match &mut plan.node {
        Node::Scan(scan) if scan.is_on_leaves() && scan.filters.is_empty() => {
            scan.set_source(ScanSource::Coordinator);
            true
        }
        Node::Project { input, .. } | Node::Limit { input, .. } => read_here(input),
        _ => false,
    }
}

impl Query {
    /// A query that only lists files, with the leaves reading them. That pays off if the rows stay on the leaves.
    #[must_use]
    pub fn with_files_on_leaves(&self, is_shared: &dyn Fn(&str) -> bool) -> Option<Query> {
        if !matches!(self.scans()[..], [scan] if scan.is_external() && is_shared(&scan.table)) || !self.subplans.is_empty() {
            return None;
        }
        let mut query = self.clone();
        read_on_leaves(&mut query.root).then(|| {
            let rows = query.root.rows;
            query.root = Plan::new(Node::Exchange { input: Box::new(query.root.take()), kind: ExchangeKind::Gather });
            query.root.rows = rows;
            query.number();
            query
        })
    }

    /// Whether all leaves finish every scan of a table before the first row of the result is used.
    /// `deferred`: the consumer uses no row before the query has ended.
    #[must_use]
    pub fn drains(&self, table: &str, deferred: bool) -> bool {
        let root = if deferred { Demand::Drained } else { Demand::Streamed };
        drains(&self.root, table, root) && self.subplans.iter().all(|subplan| drains(&subplan.plan, table, Demand::Streamed))
    }
}

fn read_on_leaves(plan: &mut Plan) -> bool {
    match &mut plan.node {
        Node::Scan(scan) => {
            scan.set_source(ScanSource::LeafFiles);
            true
        }
        Node::Project { input, .. } => read_on_leaves(input),
        _ => false,
    }
}

/// How the output of an operator is consumed.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Demand {
    /// Completely, before any of it reaches the result.
    Drained,
    Streamed,
    /// Only its first rows, so that even a grouping may stop early.
    Limited,
}

fn drains(plan: &Plan, table: &str, demand: Demand) -> bool {
    let below = match &plan.node {
        Node::Scan(scan) => return scan.table != table || demand == Demand::Drained,
        Node::Sort { keys, .. } if !keys.is_empty() => Demand::Drained,
        Node::Aggregate(aggregate) if aggregate.keys.is_empty() || demand != Demand::Limited => Demand::Drained,
        Node::Filter { .. } | Node::Project { .. } | Node::Union { .. } | Node::Exchange { .. } => demand,
        Node::Join(join) if !join.on.is_empty() => demand,
        _ => Demand::Limited,
    };
    plan.inputs().into_iter().all(|input| drains(input, table, below))
}
