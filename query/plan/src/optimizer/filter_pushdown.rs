//! Pushes predicates towards the scans and hands every group of joins to the join order ([`super::region`]).

use hashbrown::HashMap;

use super::estimate::Estimator;
use super::predicates::{
    can_inline, conjunction, constant, factor, fold, implied_lists, is_volatile, split_conjuncts, substitute,
};
use super::{asof_join, outer_join_simplification, region};
use crate::barrier::may_fail_by_row;
use crate::keys::{represents, tells_variants_apart};
use crate::{Aggregate, BinaryOp, ColumnId, DataType, Expr, Field, Generate, JoinKind, Node, Plan, Window};

/// Rewrites plans of one query.
pub struct Rewriter<'a> {
    /// For the join order.
    pub estimator: &'a Estimator<'a>,
}

impl Rewriter<'_> {
    /// `plan` with `predicates`, conjuncts over its output, applied as far down as they go. `groups`: by which of its columns its rows
    /// will be grouped.
    pub fn rewrite(&self, plan: Plan, predicates: Vec<Expr>, groups: &[(ColumnId, DataType)]) -> Plan {
        let Plan { id, rows, node } = plan;
        let again = |node| Plan { id, rows, node };
        match node {
            Node::Filter { input, predicate } => {
                // The lower filter comes first, as it may guard the others.
                let mut all = vec![];
                split_conjuncts(predicate, &mut all);
                all.extend(predicates);
                self.rewrite(*input, factor(all), groups)
            }
            Node::Limit { input, fetch: None, skip: 0 } => self.barrier(*input, predicates, groups),
            Node::Scan(mut scan) => {
                let (mine, above) = predicates.into_iter().partition(|p| !p.columns().is_empty() && !is_volatile(p));
                let mut mine: Vec<Expr> = mine;
                mine.extend(mine.iter().flat_map(implied_lists).collect::<Vec<_>>());
                mine.retain(|p| !scan.filters.contains(p));
                scan.filters.extend(mine);
                filtered(again(Node::Scan(scan)), above)
            }
            Node::Project { input, exprs } => {
                let map: HashMap<ColumnId, Expr> = exprs.iter().map(|(field, e)| (field.id, e.clone())).collect();
                let (below, above) = push_through(predicates, &map, &|_| true);
                let below_it = |id: ColumnId| exprs.iter().find(|(field, _)| field.id == id).map(|(_, e)| e);
                let groups = columns(groups.iter().filter_map(|(id, _)| below_it(*id)));
                let input = Box::new(self.rewrite(*input, below, &groups));
                filtered(again(Node::Project { input, exprs }), above)
            }
            Node::Join(mut join) => {
                outer_join_simplification::narrow(&mut join, &predicates.iter().collect::<Vec<_>>());
                match join.kind {
                    JoinKind::Full => self.opaque_join(*join, predicates),
                    JoinKind::Inner if join.null_equals_null => self.opaque_join(*join, predicates),
                    _ => region::rewrite(self, again(Node::Join(join)), predicates, groups),
                }
            }
            Node::AsofJoin(join) => asof_join::rewrite(self, join, predicates),
            Node::Aggregate(aggregate) => {
                let (aggregate, above) = self.aggregate(*aggregate, predicates);
                filtered(again(Node::Aggregate(Box::new(aggregate))), above)
            }
            Node::Generate(generate) => {
                let (generate, above) = self.generate(generate, predicates);
                filtered(again(Node::Generate(generate)), above)
            }
            Node::Sort { input, keys, fetch: None, skip: 0 } => {
                let input = Box::new(self.rewrite(*input, predicates, &[]));
                again(Node::Sort { input, keys, fetch: None, skip: 0 })
            }
            Node::Union { inputs, fields } => again(self.union(inputs, fields, &predicates)),
            Node::Window(window) => {
                let (window, above) = self.window(window, predicates);
                filtered(again(Node::Window(window)), above)
            }
            node => {
                let mut plan = again(node);
                for input in plan.inputs_mut() {
                    let taken = input.take();
                    *input = self.rewrite(taken, vec![], &[]);
                }
                filtered(plan, predicates)
            }
        }
    }

    /// Predicates that may fail stay above a [barrier](crate::barrier), which has then served its purpose.
    fn barrier(&self, input: Plan, predicates: Vec<Expr>, groups: &[(ColumnId, DataType)]) -> Plan {
        let (mut above, below) = predicates.into_iter().partition(may_fail_by_row);
        let mut plan = self.rewrite(input, below, groups);
        self.key_products(&mut plan, &mut above);
        filtered(plan, above)
    }

    /// Makes equalities the keys of the cross products at the top of a plan. A product filters out no rows unless a side is empty, so one
    /// with a small side, which is cheap anyway, stays as it is.
    fn key_products(&self, plan: &mut Plan, predicates: &mut Vec<Expr>) {
        const SMALL: f64 = 100.0;
        let Node::Join(join) = &mut plan.node else { return };
        if join.kind != JoinKind::Inner || !join.on.is_empty() || join.residual.is_some() || join.null_equals_null {
            return;
        }
        self.key_products(&mut join.left, predicates);
        self.key_products(&mut join.right, predicates);
        if [&join.left, &join.right].iter().any(|side| self.estimator.plan(side).rows <= SMALL) {
            return;
        }
        let (ours, theirs) = (join.left.fields(), join.right.fields());
        predicates.retain(|predicate| {
            let Expr::Binary { op: BinaryOp::Eq, left, right, .. } = predicate else { return true };
            let is_key = |(a, b): &(&Expr, &Expr)| a.data_type() == b.data_type() && a.reads_only(&ours) && b.reads_only(&theirs);
            let key = [(&**left, &**right), (&**right, &**left)].into_iter().find(is_key);
            join.on.extend(key.map(|(a, b)| (a.clone(), b.clone())));
            key.is_none()
        });
    }

    /// Predicates go to every input. Those that they rule out by a constant, as in `SELECT 'web' AS channel`, are not read.
    fn union(&self, inputs: Vec<(Plan, Vec<ColumnId>)>, fields: Vec<Field>, predicates: &[Expr]) -> Node {
        let renamed = |ids: &[ColumnId]| -> Vec<(Field, Expr)> {
            fields.iter().zip(ids).map(|(field, id)| (field.clone(), Expr::Column(*id, field.ty))).collect()
        };
        let (mut read, all) = (vec![], inputs.len());
        for (at, (input, ids)) in inputs.into_iter().enumerate() {
            let map: HashMap<ColumnId, Expr> = renamed(&ids).into_iter().map(|(field, column)| (field.id, column)).collect();
            let mut below = predicates.to_vec();
            below.iter_mut().for_each(|p| substitute(p, &map));
            let mut is_ruled_out = false;
            below.retain(|p| {
                let holds = decided(&input, p);
                is_ruled_out |= holds == Some(false);
                holds != Some(true)
            });
            let is_last = read.is_empty() && at + 1 == all;
            if is_last || !is_ruled_out {
                read.push((self.rewrite(input, below, &[]), ids));
            }
        }
        match <[_; 1]>::try_from(read) {
            Ok([(input, ids)]) => Node::Project { input: Box::new(input), exprs: renamed(&ids) },
            Err(inputs) => Node::Union { inputs, fields },
        }
    }

    /// A join that is not reordered; its build side is the smaller one.
    fn opaque_join(&self, mut join: crate::Join, predicates: Vec<Expr>) -> Plan {
        let [left, right] = [crate::Side::Left, crate::Side::Right]
            .map(|side| outer_join_simplification::on_merged_keys(&join, &predicates, side));
        join.left = self.rewrite(join.left, left, &[]);
        join.right = self.rewrite(join.right, right, &[]);
        let smaller = self.estimator.plan(&join.left).rows < self.estimator.plan(&join.right).rows;
        join.build = if smaller { crate::Side::Left } else { crate::Side::Right };
        filtered(Plan::new(Node::Join(Box::new(join))), predicates)
    }

    /// Predicates that do not read the values of the function go below.
    fn generate(&self, mut generate: Box<Generate>, predicates: Vec<Expr>) -> (Box<Generate>, Vec<Expr>) {
        let new: Vec<ColumnId> = generate.defines().map(|field| field.id).collect();
        let goes = |p: &Expr| !is_volatile(p) && !p.columns().is_empty() && p.columns().iter().all(|id| !new.contains(id));
        let (below, above) = predicates.into_iter().partition(goes);
        generate.input = self.rewrite(generate.input.take(), below, &[]);
        (generate, above)
    }

    /// Predicates over the PARTITION BY columns go below: whole partitions pass or do not.
    fn window(&self, mut window: Box<Window>, predicates: Vec<Expr>) -> (Box<Window>, Vec<Expr>) {
        let by: Vec<ColumnId> = window.partition_by.iter().filter_map(Expr::as_column).collect();
        let whole = |p: &Expr| {
            p.columns().iter().all(|id| by.contains(id) && !tells_variants_apart(p, *id))
                && !p.columns().is_empty()
                && !is_volatile(p)
        };
        let (below, above) = predicates.into_iter().partition(whole);
        window.input = self.rewrite(window.input.take(), below, &[]);
        (window, above)
    }

    fn aggregate(&self, mut aggregate: Aggregate, predicates: Vec<Expr>) -> (Aggregate, Vec<Expr>) {
        let simple = aggregate.grouping_sets.is_empty();
        let mut map: HashMap<ColumnId, Expr> = HashMap::new();
        for (field, key) in &aggregate.keys {
            let representatives = aggregate.calls.iter().filter(|(_, call)| represents(call, key)).map(|(field, _)| field);
            map.extend(representatives.chain([field]).map(|field| (field.id, key.clone())));
        }
        let keeps_groups = |p: &Expr| p.columns().iter().all(|id| map.contains_key(id) && !tells_variants_apart(p, *id));
        let (below, above) = push_through(predicates, &map, &|p| simple && keeps_groups(p));
        let input = aggregate.input.take();
        let groups = if simple { columns(aggregate.keys.iter().map(|(_, e)| e)) } else { vec![] };
        aggregate.input = self.rewrite(input, below, &groups);
        (aggregate, above)
    }
}

/// Whether a predicate holds for all rows of a plan or for none, if the constants among its columns decide that.
fn decided(plan: &Plan, predicate: &Expr) -> Option<bool> {
    let Node::Project { input, exprs } = &plan.node else { return None };
    let is_simple = |(_, expr): &&(Field, Expr)| matches!(expr, Expr::Literal(_) | Expr::Column(..));
    let mut predicate = predicate.clone();
    substitute(&mut predicate, &exprs.iter().filter(is_simple).map(|(field, expr)| (field.id, expr.clone())).collect());
    fold(&mut predicate);
    constant(&predicate).or_else(|| decided(input, &predicate))
}

/// Those of the expressions that are columns and nothing else.
fn columns<'a>(exprs: impl Iterator<Item = &'a Expr>) -> Vec<(ColumnId, DataType)> {
    exprs.map(Expr::without_collation_key).filter_map(|e| Some((e.as_column()?, e.data_type()))).collect()
}

/// Splits predicates into those that may go below, in terms of the columns there, and those that stay.
fn push_through(predicates: Vec<Expr>, map: &HashMap<ColumnId, Expr>, may: &dyn Fn(&Expr) -> bool) -> (Vec<Expr>, Vec<Expr>) {
    let mut below = Vec::new();
    let mut above = Vec::new();
    for mut predicate in predicates {
        let columns = predicate.columns();
        let stable = columns.iter().filter_map(|id| map.get(id)).all(|e| !is_volatile(e)) && !is_volatile(&predicate);
        if !columns.is_empty() && stable && may(&predicate) && can_inline(&predicate, map) {
            substitute(&mut predicate, map);
            below.push(predicate);
        } else {
            above.push(predicate);
        }
    }
    (below, above)
}

/// `plan`, filtered if there is anything to filter by.
pub fn filtered(plan: Plan, predicates: Vec<Expr>) -> Plan {
    match conjunction(predicates) {
        Some(predicate) => Plan::new(Node::Filter { input: Box::new(plan), predicate }),
        None => plan,
    }
}
