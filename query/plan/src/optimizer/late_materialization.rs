//! Late materialization for `ORDER BY ... LIMIT n` over joins of wide rows: the joins run twice, first without the columns that are only
//! returned.
//!
//! That gives a join key of each of the first n rows. The second run has a semi join with these keys, whose run-time filters leave a few rows
//! of each table. Its rows are a part of all rows and include the first n, so that the sort above has the same result.

use hashbrown::HashSet;

use super::estimate::Estimator;
use super::filter_pushdown::Rewriter;
use super::predicates::{can_inline, is_volatile, substitute};
use super::runtime_filters::filterable;
use super::two_steps::as_it_is;
use super::window_to_join::rows_read;
use crate::barrier::may_fail_by_row;
use crate::copies::{copied, rename};
use crate::distribute::joins::row_bytes;
use crate::repeatability::is_repeatable;
use crate::{AggregateFunction, ColumnId, Expr, Join, JoinKind, Node, Plan, Query, Side, SortKey};

/// Runs the rule on all plans of the query, whose joins have their order.
pub fn run(query: &mut Query, estimator: &Estimator<'_>) {
    let mut next = query.next_column();
    query.plans_mut().into_iter().for_each(|plan| rewrite(plan, estimator, &mut next));
}

/// The rule pushes predicates down again, and the barriers that held such a predicate back are gone by now.
fn has_fallible_predicate(plan: &Plan) -> bool {
    let is_own = matches!(plan.node, Node::Filter { .. } | Node::Join(_)) && plan.expressions().into_iter().any(may_fail_by_row);
    is_own || plan.inputs().into_iter().any(has_fallible_predicate)
}

fn rewrite(plan: &mut Plan, estimator: &Estimator<'_>, next: &mut ColumnId) {
    plan.inputs_mut().into_iter().for_each(|input| rewrite(input, estimator, next));
    let Node::Sort { input, keys, fetch: Some(fetch), skip } = &mut plan.node else { return };
    let (wanted, mut order, mut joined) = (fetch.saturating_add(*skip), keys.clone(), &mut **input);
    while matches!(joined.node, Node::Project { .. }) {
        let Node::Project { input, exprs } = &mut joined.node else { return };
        let values = exprs.iter().map(|(field, value)| (field.id, value.clone())).collect();
        if !order.iter().all(|key| can_inline(&key.expr, &values)) {
            return;
        }
        order.iter_mut().for_each(|key| substitute(&mut key.expr, &values));
        joined = input;
    }
    if wanted > estimator.costs.max_pushed_limit
        || order.iter().any(|key| is_volatile(&key.expr))
        || !is_repeatable(joined)
        || has_fallible_predicate(joined)
    {
        return;
    }
    if let Some(key) = worthwhile_key(joined, &order, wanted, estimator) {
        *joined = Rewriter { estimator }.rewrite(with_first_keys(joined.take(), key, order, wanted, next), vec![], &[]);
    }
}

/// The join key with the most values, if it leaves few rows and these save more than a second run costs.
fn worthwhile_key(joined: &Plan, order: &[SortKey], wanted: u64, estimator: &Estimator<'_>) -> Option<Expr> {
    let (fields, mut keys) = (joined.fields(), vec![]);
    inner_keys(joined, &mut keys);
    keys.retain(|key| key.reads_only(&fields));
    let read = keys.first().and_then(|_| rows_read_again(joined, estimator))?;
    let rows = estimator.plan(joined);
    let key = keys.into_iter().max_by(|a, b| rows.distinct(a).total_cmp(&rows.distinct(b)))?;
    let mut payload = Payload {
        estimator,
        needed: order.iter().flat_map(|key| key.expr.columns()).collect(),
        first: order.first()?.expr.as_column(),
    };
    let pays = payload.bytes(joined, Some(rows.rows))
        > estimator.costs.min_late_payload.max(estimator.costs.min_late_payload_per_row * read);
    (pays && rows.distinct(key) >= estimator.costs.min_limit_reduction * wanted as f64).then(|| key.clone())
}

/// The rows of the tables that a plan reads, if it costs little more than that to run it again.
fn rows_read_again(plan: &Plan, estimator: &Estimator<'_>) -> Option<f64> {
    use AggregateFunction::{Avg, Count, Max, Min, Sum};
    match &plan.node {
        Node::Project { .. } | Node::Filter { .. } | Node::Join(_) => {
            plan.inputs().into_iter().map(|input| rows_read_again(input, estimator)).sum()
        }
        Node::Aggregate(groups)
            if groups.calls.iter().all(|(_, call)| matches!(call.function, Avg | Count | Max | Min | Sum)) =>
        {
            rows_read(&groups.input, estimator)
        }
        _ => rows_read(plan, estimator),
    }
}

/// Collects the columns of equalities that hold in all rows of a plan, so that they are never NULL, and that can filter a scan.
fn inner_keys<'p>(plan: &'p Plan, keys: &mut Vec<&'p Expr>) {
    match &plan.node {
        Node::Filter { input, .. } => inner_keys(input, keys),
        Node::Join(join) => {
            if join.kind == JoinKind::Inner && !join.null_equals_null {
                let pairs =
                    join.on.iter().filter(|pair| filterable(pair) && pair.0.as_column().and(pair.1.as_column()).is_some());
                keys.extend(pairs.map(|(left, right)| if join.build == Side::Left { left } else { right }));
            }
            let sides = [Side::Left, Side::Right].into_iter().filter(|side| !join.kind.pads(*side));
            sides.for_each(|side| inner_keys(join.side(side), keys));
        }
        _ => {}
    }
}

/// Counts the bytes of columns that neither joins nor the order read.
struct Payload<'a> {
    estimator: &'a Estimator<'a>,
    needed: HashSet<ColumnId>,
    /// The first key of the order. The scan that probes has a threshold by it, and reads few other values anyway.
    first: Option<ColumnId>,
}

impl Payload<'_> {
    /// `probes`: no join builds a table of these rows, and all joins together give so many.
    fn bytes(&mut self, plan: &Plan, probes: Option<f64>) -> f64 {
        match &plan.node {
            Node::Scan(scan) => {
                let fields = || scan.columns.iter().map(|column| &column.field);
                let mut unread = fields().filter(|field| !self.needed.contains(&field.id)).map(|field| field.ty).peekable();
                if unread.peek().is_none() || probes.is_some() && fields().any(|field| Some(field.id) == self.first) {
                    return 0.0;
                }
                self.estimator.plan(plan).rows.min(probes.unwrap_or(f64::MAX)) * row_bytes(unread)
            }
            Node::Project { input, exprs } => {
                let read = exprs.iter().filter(|(field, _)| self.needed.contains(&field.id));
                self.needed.extend(read.flat_map(|(_, value)| value.columns()).collect::<Vec<_>>());
                self.bytes(input, probes)
            }
            Node::Filter { input, predicate } => {
                self.needed.extend(predicate.columns());
                self.bytes(input, probes)
            }
            Node::Join(join) => {
                self.needed.extend(plan.expressions().into_iter().flat_map(Expr::columns));
                self.bytes(join.side(join.build), None) + self.bytes(join.side(join.build.other()), probes)
            }
            _ => 0.0,
        }
    }
}

/// The rows of a plan that have the key of one of its first rows.
fn with_first_keys(joined: Plan, key: Expr, mut order: Vec<SortKey>, wanted: u64, next: &mut ColumnId) -> Plan {
    let ((again, ids), mut first_key) = (copied(&joined, next), key.clone());
    order.iter_mut().map(|key| &mut key.expr).chain([&mut first_key]).for_each(|expr| rename(expr, &ids));
    let first = Plan::new(Node::Sort { input: Box::new(again), keys: order, fetch: Some(wanted), skip: 0 });
    let own = first.fields().into_iter().filter(|field| first_key.as_column() == Some(field.id));
    let exprs = own.map(as_it_is).collect();
    Plan::new(Node::Join(Box::new(Join {
        kind: JoinKind::LeftSemi,
        left: joined,
        right: Plan::new(Node::Project { input: Box::new(first), exprs }),
        on: vec![(key, first_key)],
        null_equals_null: false,
        residual: None,
        build: Side::Right,
        publishes: vec![],
    })))
}
