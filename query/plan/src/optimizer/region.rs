//! A region: joins with nothing between them but filters, as a graph.
//!
//! Its *items* are the inputs. Inner items are joined in any order. A *dependent* item is the right side of a semi, anti, mark or
//! left outer join: it is joined on its own, once the items are there whose columns its condition reads. That is legal anywhere
//! above them, since none of these joins changes what an inner join beside it does. Equalities of bare columns make *classes*; in
//! every set of items the members of a class are equal, so one equality a class connects two sets.

use hashbrown::HashMap;

use super::estimate::Estimate;
use super::estimate::corrections::Sources;
use super::fallible::is_total;
use super::filter_pushdown::{Rewriter, filtered};
use super::index_joins::Lookups;
use super::predicates::{binary, factor, implied, is_volatile, split_conjuncts};
use super::single_row::is_single_row;
use super::transitive_filters::{inherit_constants, spread_constants, spread_over_collation_keys, tested};
use super::{join_order, outer_join_simplification};
use crate::barrier::may_fail_by_row;
use crate::{BinaryOp, ColumnId, DataType, Expr, Join, JoinKind, Node, Plan};

/// A set of items.
pub type Set = u128;

/// Items that a region has at most; further joins below are items themselves.
const MAX_ITEMS: usize = Set::BITS as usize;

/// An input of the region.
pub struct Item {
    /// What it reads.
    pub plan: Plan,
    /// What is thought of it.
    pub estimate: Estimate,
    /// Whether it is both estimated and proven to have at most one row.
    pub is_single_row: bool,
    /// The indexes that join keys can use.
    pub lookups: Lookups,
    /// What identifies it in corrections of estimates.
    pub sources: Sources,
    /// How it is joined, if not by inner join.
    pub dependent: Option<Dependent>,
    /// The items that must be there before.
    pub needs: Set,
}

/// How a dependent item is joined.
pub struct Dependent {
    /// One of the left kinds.
    pub kind: JoinKind,
    /// Equalities; the right ones are the item's.
    pub on: Vec<(Expr, Expr)>,
    /// As in [`Join`].
    pub null_equals_null: bool,
    /// As in [`Join`].
    pub residual: Option<Expr>,
}

/// A condition over several items that is not an equality of columns.
pub struct Condition {
    /// What must hold.
    pub expr: Expr,
    /// The items that it reads.
    pub reads: Set,
    /// The two sides, if it is an equality of expressions over disjoint items.
    pub sides: Option<(Set, Set)>,
    /// The fraction of rows that it is thought to keep, if not by its form.
    pub selectivity: Option<f64>,
}

/// The join graph.
#[derive(Default)]
pub struct Region {
    /// Inputs.
    pub items: Vec<Item>,
    /// Columns that are equal: each with its type and item.
    pub classes: Vec<Vec<(ColumnId, DataType, usize)>>,
    /// Other conditions.
    pub conditions: Vec<Condition>,
}

/// What flattening finds, before anything is pushed or estimated.
#[derive(Default)]
struct JoinInputs {
    items: Vec<(Plan, Option<Dependent>)>,
    /// Joins that were taken apart: there is one item more.
    joins: usize,
    conjuncts: Vec<Expr>,
}

/// Orders the joins of the region at `plan`, with `predicates` above it; its rows will be grouped by `groups`.
pub fn rewrite(rewriter: &Rewriter<'_>, plan: Plan, predicates: Vec<Expr>, groups: &[(ColumnId, DataType)]) -> Plan {
    // Predicates that may fail come after the join conditions, which may guard them.
    let (fallible, conjuncts): (Vec<Expr>, Vec<Expr>) = predicates.into_iter().partition(may_fail_by_row);
    let mut parts = JoinInputs { conjuncts, ..JoinInputs::default() };
    flatten(plan, &mut parts);
    parts.conjuncts.extend(fallible);
    let JoinInputs { mut items, conjuncts, .. } = parts;
    let mut conjuncts = factor(conjuncts);
    compare_with_constants(&items, &mut conjuncts);
    let missing = outer_join_simplification::simplify(&mut items, &mut conjuncts);
    let owners = owners(&items);
    let mut pushed: Vec<Vec<Expr>> = items.iter().map(|_| vec![]).collect();
    let mut region = Region::default();
    let mut above = Vec::new();
    let inner: Set = items.iter().enumerate().filter(|(_, (_, d))| d.is_none()).map(|(i, _)| bit(i)).sum();
    for conjunct in conjuncts {
        let reads = reads(&conjunct, &owners);
        match reads.count_ones() {
            0 => above.push(conjunct),
            1 if reads & inner == reads => pushed[reads.trailing_zeros() as usize].push(conjunct),
            _ => classify(conjunct, reads, inner, &owners, &mut region, &mut pushed),
        }
    }
    equal_within_items(&mut region, inner, &mut pushed);
    spread_constants(&region, inner, &mut pushed);
    spread_over_collation_keys(&region, inner, &mut pushed);
    let mut tests: Vec<Expr> = pushed.iter().flatten().filter(|test| tested(test).is_some()).cloned().collect();
    for (at, ((plan, mut dependent), predicates)) in items.into_iter().zip(pushed).enumerate() {
        let mut predicates = predicates;
        if let Some(dependent) = &mut dependent {
            claim(dependent, at, &owners, &mut predicates);
            inherit_constants(dependent, &mut tests, &mut predicates);
        }
        let plan = rewriter.rewrite(plan, predicates, &[]);
        let estimate = rewriter.estimator.plan(&plan);
        let needs = dependent.as_ref().map_or(0, |d| needs(d, at, &owners));
        let is_single_row = estimate.rows <= 1.0 && is_single_row(&plan, rewriter.estimator);
        let lookups = Lookups::of(&plan, &estimate, rewriter.estimator);
        let sources = rewriter.estimator.corrections.sources(&plan);
        region.items.push(Item { plan, estimate, is_single_row, lookups, sources, dependent, needs });
    }
    close_needs(&mut region);
    filtered(outer_join_simplification::with_nulls(join_order::run(region, rewriter.estimator, groups), missing), above)
}

/// Puts the values of items that are one row of constants, as in `WITH p AS (SELECT DATE '2024-01-01' AS since)`, into the conjuncts that
/// read them, which can then go to scans.
fn compare_with_constants(items: &[(Plan, Option<Dependent>)], conjuncts: &mut [Expr]) {
    let mut constants = HashMap::new();
    for (plan, _) in items.iter().filter(|(_, dependent)| dependent.is_none()) {
        if let Node::Project { input, exprs } = &plan.node
            && matches!(&input.node, Node::Values(values) if values.rows.len() == 1)
        {
            let values = exprs.iter().filter(|(_, value)| matches!(value, Expr::Literal(_) | Expr::Parameter(..)));
            constants.extend(values.map(|(field, value)| (field.id, value.clone())));
        }
    }
    // A conjunct that can fail must not overtake those that guard it.
    for conjunct in conjuncts.iter_mut().filter(|conjunct| !constants.is_empty() && is_total(conjunct)) {
        super::predicates::substitute(conjunct, &constants);
    }
}

/// The set of one item.
pub fn bit(item: usize) -> Set {
    1 << item
}

fn owners(items: &[(Plan, Option<Dependent>)]) -> HashMap<ColumnId, usize> {
    let mut owners = HashMap::new();
    for (at, (plan, dependent)) in items.iter().enumerate() {
        owners.extend(plan.fields().iter().map(|f| (f.id, at)));
        if let Some(Dependent { kind: JoinKind::LeftMark(mark), .. }) = dependent {
            owners.insert(mark.id, at);
        }
    }
    owners
}

fn reads(expr: &Expr, owners: &HashMap<ColumnId, usize>) -> Set {
    expr.columns().iter().filter_map(|id| owners.get(id)).fold(0, |set, item| set | bit(*item))
}

fn flatten(plan: Plan, parts: &mut JoinInputs) {
    match plan.node {
        // A volatile filter decides once for each of its own rows, not for each row of the joins above it.
        Node::Filter { input, predicate } if !is_volatile(&predicate) => {
            split_conjuncts(predicate, &mut parts.conjuncts);
            flatten(*input, parts);
        }
        Node::Join(join)
            if parts.joins + 1 < MAX_ITEMS
                && is_flat(&join)
                && (parts.joins == 0 || !join.residual.as_ref().is_some_and(is_volatile)) =>
        {
            parts.joins += 1;
            flatten_join(*join, parts);
        }
        node => parts.items.push((Plan { id: plan.id, rows: plan.rows, node }, None)),
    }
}

fn is_flat(join: &Join) -> bool {
    match join.kind {
        JoinKind::Full => false,
        JoinKind::Inner => !join.null_equals_null,
        _ => true,
    }
}

fn flatten_join(join: Join, parts: &mut JoinInputs) {
    let Join { kind, left, right, on, null_equals_null, residual, .. } = turned(join);
    if kind == JoinKind::Inner {
        flatten(left, parts);
        flatten(right, parts);
        parts.conjuncts.extend(on.into_iter().map(|(l, r)| binary(BinaryOp::Eq, l, r)));
        residual.into_iter().for_each(|r| split_conjuncts(r, &mut parts.conjuncts));
        return;
    }
    flatten(left, parts);
    parts.items.push((right, Some(Dependent { kind, on, null_equals_null, residual })));
}

/// The join with a right kind turned into the left kind.
pub fn turned(join: Join) -> Join {
    let kind = match join.kind {
        JoinKind::Right => JoinKind::Left,
        JoinKind::RightSemi => JoinKind::LeftSemi,
        JoinKind::RightAnti => JoinKind::LeftAnti,
        kind => return Join { kind, ..join },
    };
    let on = join.on.into_iter().map(|(l, r)| (r, l)).collect();
    Join { kind, on, left: join.right, right: join.left, ..join }
}

/// Puts a conjunct over several items (or over a dependent one) into the graph.
fn classify(
    conjunct: Expr,
    reads_set: Set,
    inner: Set,
    owners: &HashMap<ColumnId, usize>,
    region: &mut Region,
    pushed: &mut [Vec<Expr>],
) {
    let mut sides = None;
    if let Expr::Binary { op: BinaryOp::Eq, left, right, .. } = &conjunct
        && left.data_type() == right.data_type()
    {
        let (l, r) = (reads(left, owners), reads(right, owners));
        if let (Expr::Column(a, ty), Expr::Column(b, _)) = (&**left, &**right)
            && l != r
        {
            return join_classes(region, (*a, *ty, l.trailing_zeros() as usize), (*b, *ty, r.trailing_zeros() as usize));
        }
        if l & r == 0 && l != 0 && r != 0 {
            sides = Some((l, r));
        }
    }
    let mut selectivity = None;
    for (item, predicates) in pushed.iter_mut().enumerate().filter(|(item, _)| bit(*item) & reads_set & inner != 0) {
        if let Some(own) = implied(&conjunct, &|id| owners.get(&id) == Some(&item)) {
            selectivity = Some(0.4);
            split_conjuncts(own, predicates);
        }
    }
    region.conditions.push(Condition { expr: conjunct, reads: reads_set, sides, selectivity });
}

fn join_classes(region: &mut Region, a: (ColumnId, DataType, usize), b: (ColumnId, DataType, usize)) {
    let find = |region: &Region, id| region.classes.iter().position(|c| c.iter().any(|(other, ..)| *other == id));
    match (find(region, a.0), find(region, b.0)) {
        (Some(x), Some(y)) if x == y => {}
        (Some(x), Some(y)) => {
            let moved = region.classes.remove(x.max(y));
            region.classes[x.min(y)].extend(moved);
        }
        (Some(x), None) => region.classes[x].push(b),
        (None, Some(y)) => region.classes[y].push(a),
        (None, None) => region.classes.push(vec![a, b]),
    }
}

/// Columns of one item that are equal by way of another item's (`a.x = b.z AND a.y = b.z`): no join of two sets compares them.
fn equal_within_items(region: &mut Region, inner: Set, pushed: &mut [Vec<Expr>]) {
    for class in &region.classes {
        for (at, (id, ty, item)) in class.iter().enumerate() {
            let Some((first, ..)) = class[..at].iter().find(|(.., other)| other == item) else { continue };
            let expr = binary(BinaryOp::Eq, Expr::Column(*first, *ty), Expr::Column(*id, *ty));
            if bit(*item) & inner != 0 {
                pushed[*item].push(expr);
            } else {
                // Not below an outer join: above it.
                region.conditions.push(Condition { expr, reads: bit(*item), sides: None, selectivity: None });
            }
        }
    }
}

/// Conjuncts of a dependent's condition that read the item alone go into it; equalities among the rest become keys.
fn claim(dependent: &mut Dependent, at: usize, owners: &HashMap<ColumnId, usize>, pushed: &mut Vec<Expr>) {
    let Some(residual) = dependent.residual.take() else { return };
    let mut conjuncts = Vec::new();
    split_conjuncts(residual, &mut conjuncts);
    let mark = matches!(dependent.kind, JoinKind::LeftMark(_));
    let mut rest = Vec::new();
    for conjunct in factor(conjuncts) {
        let all = reads(&conjunct, owners);
        if all == bit(at) && !is_volatile(&conjunct) {
            pushed.push(conjunct);
            continue;
        }
        if let Some(pair) = key_pair(&conjunct, at, owners)
            && !mark
            && !dependent.null_equals_null
        {
            dependent.on.push(pair);
            continue;
        }
        if let Some(own) = implied(&conjunct, &|id| owners.get(&id) == Some(&at))
            && !mark
        {
            split_conjuncts(own, pushed);
        }
        rest.push(conjunct);
    }
    dependent.residual = super::predicates::conjunction(rest);
}

/// `other = own` or `own = other` as a pair.
fn key_pair(conjunct: &Expr, at: usize, owners: &HashMap<ColumnId, usize>) -> Option<(Expr, Expr)> {
    let Expr::Binary { op: BinaryOp::Eq, left, right, .. } = conjunct else { return None };
    let (l, r) = (reads(left, owners), reads(right, owners));
    if left.data_type() != right.data_type() || l == 0 || r == 0 {
        return None;
    }
    if r == bit(at) && l & bit(at) == 0 {
        return Some(((**left).clone(), (**right).clone()));
    }
    (l == bit(at) && r & bit(at) == 0).then(|| ((**right).clone(), (**left).clone()))
}

fn needs(dependent: &Dependent, at: usize, owners: &HashMap<ColumnId, usize>) -> Set {
    let exprs = dependent.on.iter().map(|(l, _)| l).chain(&dependent.residual);
    exprs.fold(0, |set, e| set | reads(e, owners)) & !bit(at)
}

/// A dependent needs something; what it needs may need something in turn; conditions on it need all that.
fn close_needs(region: &mut Region) {
    let first = region.items.iter().position(|i| i.dependent.is_none()).map_or(0, bit);
    for at in 0..region.items.len() {
        if region.items[at].dependent.is_none() {
            continue;
        }
        let mut needs = if region.items[at].needs == 0 { first } else { region.items[at].needs };
        // Dependents come after the items to their left, so that theirs are complete.
        for (before, item) in region.items[..at].iter().enumerate() {
            if needs & bit(before) != 0 {
                needs |= item.needs;
            }
        }
        region.items[at].needs = needs;
    }
    let needs: Vec<Set> = region.items.iter().map(|i| i.needs).collect();
    for condition in &mut region.conditions {
        for (at, needs) in needs.iter().enumerate() {
            if condition.reads & bit(at) != 0 {
                condition.reads |= needs;
            }
        }
    }
}

impl Region {
    /// The equalities between two sets of items: one pair a class, and expressions.
    pub fn equalities(&self, left: Set, right: Set) -> Vec<(Expr, Expr)> {
        let mut on = Vec::new();
        for class in &self.classes {
            let pick = |set: Set| class.iter().find(|(.., item)| bit(*item) & set != 0).map(|(id, ty, _)| Expr::Column(*id, *ty));
            if let (Some(l), Some(r)) = (pick(left), pick(right)) {
                on.push((l, r));
            }
        }
        for condition in &self.conditions {
            let (Some((a, b)), Expr::Binary { left: x, right: y, .. }) = (condition.sides, &condition.expr) else { continue };
            if a & !left == 0 && b & !right == 0 {
                on.push(((**x).clone(), (**y).clone()));
            } else if b & !left == 0 && a & !right == 0 {
                on.push(((**y).clone(), (**x).clone()));
            }
        }
        on
    }

    /// The conditions that can be tested first where `left` and `right` come together, apart from their equalities.
    pub fn conditions(&self, left: Set, right: Set) -> impl Iterator<Item = &Condition> {
        let both = left | right;
        self.conditions.iter().filter(move |c| {
            let complete = c.reads & !both == 0 && c.reads & !left != 0 && c.reads & !right != 0;
            let key = c.sides.is_some_and(|(a, b)| (a & !left == 0 && b & !right == 0) || (b & !left == 0 && a & !right == 0));
            complete && !key
        })
    }

    /// The item that all columns of an expression are of, if it is one.
    pub fn owner(&self, expr: &Expr) -> Option<usize> {
        let of = |id: &ColumnId| self.items.iter().position(|item| item.estimate.columns.contains_key(id));
        let columns = expr.columns();
        let first = columns.first().and_then(of);
        first.filter(|_| columns.iter().all(|id| of(id) == first))
    }

    /// The sources of the items of a set.
    pub fn sources(&self, set: Set) -> Sources {
        self.items.iter().enumerate().filter(|(at, _)| set & bit(*at) != 0).fold(0, |all, (_, item)| all | item.sources)
    }

    /// Whether every dependent item of the set has what it needs in the set.
    pub fn is_closed(&self, set: Set) -> bool {
        self.items.iter().enumerate().all(|(at, item)| set & bit(at) == 0 || item.needs & !set == 0)
    }

    /// The dependent that is alone in the set.
    pub fn lone_dependent(&self, set: Set) -> Option<usize> {
        let at = set.trailing_zeros() as usize;
        (set.count_ones() == 1 && self.items[at].dependent.is_some()).then_some(at)
    }
}
