//! Filters an input of an expensive join by the keys that it must have, which are read from a second instance of another input.
//!
//! Before an expanding join, these are the keys of a later join. When every pair of three tables shares a frequent key that the third
//! lacks, no join order is cheap, and the runtime filters of so many keys are too weak. The semi join is added whatever its estimated
//! selectivity, because it costs a small part of the expansion.
//!
//! An ASOF join always builds its right side, which so loses the keys that a small left side does not have.

use super::estimate::Estimator;
use super::predicates::substitute;
use super::runtime_filters::{droppable, passes};
use super::window_to_join::rows_read;
use crate::copies::{copied, rename};
use crate::repeatability::is_repeatable;
use crate::{ColumnId, Expr, Field, Join, JoinKind, Node, Plan, Query, Side};

/// Needs the estimated rows of all nodes, and keeps them current.
pub fn run(query: &mut Query, estimator: &mut Estimator<'_>) {
    let first = query.next_column();
    let mut reducer = Reducer { estimator, next: first };
    query.plans_mut().into_iter().for_each(|plan| reducer.visit(plan));
    if reducer.next != first {
        super::column_pruning::run(query);
        estimator.annotate(query);
    }
}

/// The keys that rows must have.
struct Keys<'a> {
    source: &'a Plan,
    /// An expression over the rows, and the equal one over the source.
    on: Vec<(Expr, &'a Expr)>,
    /// The rows that are scanned for the source.
    rows_read: f64,
}

impl<'a> Keys<'a> {
    /// Those that can be tested on the rows of a plan.
    fn of(&self, plan: &Plan) -> Option<Keys<'a>> {
        let fields = plan.fields();
        let on = Vec::from_iter(self.on.iter().filter(|(key, _)| key.reads_only(&fields)).cloned());
        (!on.is_empty()).then_some(Keys { on, ..*self })
    }

    /// Those that are also keys of the input of a projection or a grouping, which computes these columns.
    fn below(&self, columns: &[(Field, Expr)]) -> Keys<'a> {
        let definitions = columns.iter().map(|(field, value)| (field.id, value.clone())).collect();
        let mut on = self.on.clone();
        on.iter_mut().for_each(|(key, _)| substitute(key, &definitions));
        on.retain(|(key, _)| is_plain(key));
        Keys { on, ..*self }
    }
}

struct Reducer<'a> {
    estimator: &'a Estimator<'a>,
    next: ColumnId,
}

impl Reducer<'_> {
    fn visit(&mut self, plan: &mut Plan) {
        plan.inputs_mut().into_iter().for_each(|input| self.visit(input));
        match &mut plan.node {
            Node::Join(join) if !join.null_equals_null => {
                for side in [Side::Left, Side::Right] {
                    if droppable(&join.kind, side) && is_one_table(join.side(side.other())) {
                        self.reduce(join, side, Self::before_expansion);
                    }
                }
            }
            Node::AsofJoin(join) if !join.null_equals_null => self.reduce(join, Side::Right, Self::by_few_keys),
            _ => {}
        }
    }

    /// Offers the keys of the other side to one side of a join.
    fn reduce(&mut self, join: &mut Join, side: Side, rule: fn(&mut Self, &mut Plan, &Keys<'_>) -> bool) {
        let Join { left, right, on, .. } = join;
        let (input, source) = if side == Side::Left { (left, &*right) } else { (right, &*left) };
        let pairs = on.iter().map(|(left, right)| if side == Side::Left { (left, right) } else { (right, left) });
        let on = Vec::from_iter(
            pairs.filter(|(key, other)| is_plain(key) && is_plain(other)).map(|(key, other)| (key.clone(), other)),
        );
        if let Some(rows_read) = rows_read(source, self.estimator).filter(|_| !on.is_empty() && is_repeatable(source)) {
            rule(self, input, &Keys { source, on, rows_read });
        }
    }

    /// Filters an input of the first expanding join that has a key. Returns whether there is one.
    fn before_expansion(&mut self, plan: &mut Plan, keys: &Keys<'_>) -> bool {
        let (costs, rows) = (self.estimator.costs, plan.rows);
        let join = match &mut plan.node {
            Node::Filter { input, .. } => return self.before_expansion(input, keys),
            Node::Project { input, exprs } => return self.before_expansion(input, &keys.below(exprs)),
            // Whole groups are dropped.
            Node::Aggregate(groups) if groups.grouping_sets.is_empty() => {
                return self.before_expansion(&mut groups.input, &keys.below(&groups.keys));
            }
            Node::Join(join) => join,
            _ => return false,
        };
        let work = join.left.rows + join.right.rows + keys.source.rows + costs.scan_row * keys.rows_read;
        let pays = join.kind.searched().is_none() && rows >= costs.min_rewrite_input.max(costs.min_reduced_expansion * work);
        [join.build, join.build.other()].into_iter().any(|side| {
            let Some(keys) = passes(&join.kind, side).then(|| keys.of(join.side(side))).flatten() else { return false };
            let is_done = self.before_expansion(join.side_mut(side), &keys);
            if pays && !is_done {
                self.filter(join.side_mut(side), &keys);
            }
            pays || is_done
        })
    }

    /// Filters a plan that has many more rows than the source.
    fn by_few_keys(&mut self, plan: &mut Plan, keys: &Keys<'_>) -> bool {
        let (costs, rows, source) = (self.estimator.costs, self.estimator.plan(plan), self.estimator.plan(keys.source));
        let is_selective = |(key, other): &(Expr, &Expr)| {
            let (key, other) = (key.without_collation_key(), other.without_collation_key());
            source.distinct(other) <= costs.max_filter_selectivity * rows.distinct(key)
        };
        let work = source.rows + costs.scan_row * keys.rows_read;
        let pays =
            rows.rows >= costs.min_rewrite_input && (rows.rows >= work || costs.is_forced) && keys.on.iter().any(is_selective);
        if pays {
            self.filter(plan, keys);
        }
        pays
    }

    fn filter(&mut self, plan: &mut Plan, keys: &Keys<'_>) {
        let (right, ids) = copied(keys.source, &mut self.next);
        let mut on = Vec::from_iter(keys.on.iter().map(|(key, other)| (key.clone(), (*other).clone())));
        on.iter_mut().for_each(|(_, other)| rename(other, &ids));
        let (kind, rows, left) = (JoinKind::LeftSemi, plan.rows, plan.take());
        let join = Join { kind, left, right, on, null_equals_null: false, residual: None, build: Side::Right, publishes: vec![] };
        *plan = Plan { rows, ..Plan::new(Node::Join(Box::new(join))) };
    }
}

/// Computed keys may fail for rows that would not have reached their join.
fn is_plain(key: &Expr) -> bool {
    key.without_collation_key().as_column().is_some()
}

/// Copies of larger plans could contain copies again.
fn is_one_table(plan: &Plan) -> bool {
    match &plan.node {
        Node::Filter { input, .. } | Node::Project { input, .. } => is_one_table(input),
        node => matches!(node, Node::Scan(_)),
    }
}
