//! A shared subplan computes only the rows that pass the filter of at least one reader. The readers keep their filters.

use hashbrown::HashMap;

use super::estimate::Estimator;
use super::filter_pushdown::Rewriter;
use super::predicates::{binary, conjunction, implied, is_volatile, split_conjuncts};
use crate::barrier::may_fail_by_row;
use crate::copies::rename;
use crate::repeatability::has_volatile_calls;
use crate::{BinaryOp, Expr, Node, Plan, Query, SubplanKind, SubplanScan};

/// Bounds the size of a pushed predicate.
const MAX_READERS: usize = 64;

/// Later subplans come first, since their new filters may reach scans of earlier ones.
pub fn run(query: &mut Query, estimator: &Estimator<'_>) {
    for at in (0..query.subplans.len()).rev() {
        let Some(filters) = reader_filters(query, at) else { continue };
        let Some(any) = filters.into_iter().reduce(|a, b| binary(BinaryOp::Or, a, b)) else { continue };
        // A predicate on one column can pass an aggregation or a window that stops the others.
        let predicates: Vec<Expr> = any.columns().into_iter().filter_map(|column| implied(&any, &|id| id == column)).collect();
        let plan = &mut query.subplans[at].plan;
        if !predicates.is_empty() && !has_volatile_calls(plan) {
            let mut conjuncts = vec![];
            predicates.into_iter().for_each(|predicate| split_conjuncts(predicate, &mut conjuncts));
            *plan = Rewriter { estimator }.rewrite(plan.take(), conjuncts, &[]);
        }
    }
}

/// The filter of each reader over the columns of a subplan, if all have one.
fn reader_filters(query: &Query, at: usize) -> Option<Vec<Expr>> {
    let SubplanKind::Shared(number) = query.subplans[at].kind else { return None };
    let is_movable = |conjunct: &Expr| {
        let is_late = |id| query.subplans[at..].iter().any(|later| later.kind == SubplanKind::Scalar(id));
        !conjunct.has_parameter(is_late) && !is_volatile(conjunct) && !may_fail_by_row(conjunct)
    };
    let (mut readers, mut filters) = (0, vec![]);
    for plan in query.plans() {
        plan.walk(&mut |node| {
            readers += usize::from(scan_of(node, number).is_some());
            if let Node::Filter { input, predicate } = &node.node
                && let Some(scan) = scan_of(input, number)
            {
                let (mut predicate, mut conjuncts) = (predicate.clone(), vec![]);
                rename(&mut predicate, &scan.columns.iter().map(|(inner, own)| (own.id, *inner)).collect::<HashMap<_, _>>());
                split_conjuncts(predicate, &mut conjuncts);
                filters.extend(conjunction(conjuncts.into_iter().filter(is_movable)));
            }
        });
    }
    (filters.len() == readers && readers <= MAX_READERS).then_some(filters)
}

fn scan_of(plan: &Plan, number: u32) -> Option<&SubplanScan> {
    match &plan.node {
        Node::SubplanScan(scan) if scan.subplan == number => Some(scan),
        _ => None,
    }
}
