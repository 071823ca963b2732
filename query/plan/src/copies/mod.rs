//! Copies of a plan: making them, and evaluating them once where they could disagree.
//!
//! The binder inlines a view or CTE at each reference. Until the optimizer runs, these copies differ only in their ids, so equal parts that
//! are [order dependent](Repeatability::OrderDependent) become one shared subplan then. `unnest` does the same for correlated parts.

mod total_order;

use std::collections::BTreeMap;

use hashbrown::HashMap;

use self::total_order::TotalOrder;
pub(crate) use self::total_order::{break_ties, has_only_ties};
use crate::repeatability::{Repeatability, depends_on_order, has_volatile_calls, is_repeatable};
use crate::unnest::free_columns;
use crate::{ColumnId, Expr, Node, Plan, Query, Subplan, SubplanKind, SubplanScan, nameless, stack};

/// A second instance of a repeatable plan, as by [`renumbered`].
pub(crate) fn copied(plan: &Plan, next: &mut ColumnId) -> (Plan, HashMap<ColumnId, ColumnId>) {
    debug_assert!(is_repeatable(plan), "a copy of this plan may return other rows");
    renumbered(plan.clone(), next)
}

/// The plan with other ids for all columns that it defines, and which those are.
pub(crate) fn renumbered(mut plan: Plan, next: &mut ColumnId) -> (Plan, HashMap<ColumnId, ColumnId>) {
    let mut ids: HashMap<ColumnId, ColumnId> = HashMap::new();
    plan.walk_mut(&mut |node| {
        for field in node.defines_mut() {
            let id = *ids.entry(field.id).or_insert_with(|| {
                let id = *next;
                next.0 += 1;
                id
            });
            field.id = id;
        }
    });
    plan.walk_mut(&mut |node| {
        node.expressions_mut().into_iter().for_each(|expr| rename(expr, &ids));
        let same = |id: &mut ColumnId| *id = ids.get(id).copied().unwrap_or(*id);
        match &mut node.node {
            Node::Union { inputs, .. } => inputs.iter_mut().flat_map(|(_, own)| own).for_each(same),
            Node::Recursive(recursive) => recursive.seed.1.iter_mut().chain(&mut recursive.step.1).for_each(same),
            Node::SubplanScan(scan) => scan.columns.iter_mut().for_each(|(id, _)| same(id)),
            _ => {}
        }
    });
    (plan, ids)
}

/// Reads the columns of a copy in the place of others.
pub(crate) fn rename(expr: &mut Expr, ids: &HashMap<ColumnId, ColumnId>) {
    expr.walk_mut(&mut |part| {
        if let Expr::Column(id, _) = part {
            *id = ids.get(id).copied().unwrap_or(*id);
        }
    });
}

/// Makes all copies of an uncorrelated, order-dependent part of a bound query read one result.
///
/// # Errors
/// Names a function whose copies read the iterations of a recursive query and cannot be made to agree.
pub fn evaluate_copies_once(query: &mut Query) -> Result<(), String> {
    if repeated_sizes(&query.plans()).is_empty() {
        return Ok(());
    }
    merge_equal_subplans(query);
    let (mut next, mut number) = (query.next_column(), query.next_shared());
    let mut lists = vec![];
    for size in repeated_sizes(&query.plans()) {
        for part in repeated_parts(&query.plans(), size) {
            if reads_round(&part.plan, &query.subplans) {
                let subplans = query.subplans.clone();
                let mut order = TotalOrder { subplans: &subplans, next: &mut next, lists: &mut lists, refused: None };
                for plan in query.plans_mut() {
                    part.visit_copies(plan, &mut |copy| order.apply(copy));
                }
                if let Some(what) = order.refused {
                    return Err(format!("reading the result of {what} more than once in a recursive term"));
                }
                continue;
            }
            if !part.outer.is_empty() {
                continue;
            }
            let (plan, mut first_reader) = (renumbered(part.plan.clone(), &mut next).0, None);
            let columns: Vec<ColumnId> = plan.fields().iter().map(|field| field.id).collect();
            for (at, reader) in query.plans_mut().into_iter().enumerate() {
                part.visit_copies(reader, &mut |copy| {
                    read_instead(copy, number, &columns);
                    first_reader.get_or_insert(at);
                });
            }
            if let Some(at) = first_reader {
                query.subplans.insert(at, Subplan { kind: SubplanKind::Shared(number), plan });
                number += 1;
            }
        }
    }
    Ok(())
}

/// Replaces a plan with a scan of the same columns of a shared subplan.
pub(crate) fn read_instead(plan: &mut Plan, subplan: u32, columns: &[ColumnId]) {
    plan.node = Node::SubplanScan(SubplanScan { subplan, columns: columns.iter().copied().zip(plan.fields()).collect() });
}

/// Whether a plan reads the previous iteration of a recursive query around it.
pub(crate) fn reads_round(plan: &Plan, subplans: &[Subplan]) -> bool {
    let (mut read, mut own) = (vec![], vec![]);
    plan.walk(&mut |node| match &node.node {
        Node::SubplanScan(scan) => read.push(scan.subplan),
        Node::Recursive(recursive) => own.push(recursive.number),
        _ => {}
    });
    !read.iter().all(|number| own.contains(number) || subplans.iter().any(|subplan| subplan.kind == SubplanKind::Shared(*number)))
}

/// An order-dependent part of a query that would be evaluated more than once.
pub(crate) struct Part {
    /// Its first copy.
    pub plan: Plan,
    /// The columns of outer queries that it reads.
    pub outer: Vec<ColumnId>,
    size: usize,
    form: Plan,
}

impl Part {
    /// Calls `visit` on each of its copies in a plan.
    pub fn visit_copies(&self, plan: &mut Plan, visit: &mut dyn FnMut(&mut Plan)) {
        self.visit_below(plan, visit);
    }

    /// Returns the size that the plan had.
    fn visit_below(&self, plan: &mut Plan, visit: &mut dyn FnMut(&mut Plan)) -> usize {
        let below: usize = plan.inputs_mut().into_iter().map(|input| stack::recurse(|| self.visit_below(input, visit))).sum();
        let size = below + own_size(plan);
        if size == self.size && depends_on_order(&plan.node) && form(plan) == self.form && free_columns(plan) == self.outer {
            visit(plan);
        }
        size
    }
}

/// Barriers do not count, because their presence depends on the reader.
fn own_size(plan: &Plan) -> usize {
    usize::from(!matches!(plan.node, Node::Limit { fetch: None, skip: 0, .. }))
}

/// The same for all copies of a plan.
fn form(plan: &Plan) -> Plan {
    let mut form = nameless(plan);
    form.walk_mut(&mut |node| {
        while let Node::Limit { input, fetch: None, skip: 0 } = &mut node.node {
            *node = input.take();
        }
    });
    form
}

/// The order-dependent operators by the size of their trees, once for each copy.
fn candidates<'p>(plans: &[&'p Plan]) -> BTreeMap<usize, Vec<&'p Plan>> {
    /// Returns the size, and whether the plan reads the previous iteration of `round`.
    fn collect<'p>(plan: &'p Plan, round: Option<u32>, found: &mut BTreeMap<usize, Vec<&'p Plan>>) -> (usize, bool) {
        let mut size = own_size(plan);
        let mut varies = matches!(&plan.node, Node::SubplanScan(scan) if Some(scan.subplan) == round);
        for (at, input) in plan.inputs().into_iter().enumerate() {
            let own = if let (Node::Recursive(recursive), 1) = (&plan.node, at) { Some(recursive.number) } else { None };
            let below = stack::recurse(|| collect(input, own.or(round), found));
            (size, varies) = (size + below.0, varies || below.1 && own.is_none());
        }
        if depends_on_order(&plan.node) {
            // Each iteration is another copy.
            let copies = if round.is_some() && !varies { 2 } else { 1 };
            found.entry(size).or_default().extend(std::iter::repeat_n(plan, copies));
        }
        (size, varies)
    }
    let mut found = BTreeMap::new();
    for plan in plans {
        collect(plan, None, &mut found);
    }
    found
}

/// The sizes that a [`Part`] may have. The largest comes first, because its copies contain those of smaller ones.
pub(crate) fn repeated_sizes(plans: &[&Plan]) -> Vec<usize> {
    candidates(plans).into_iter().rev().filter(|(_, copies)| copies.len() > 1).map(|(size, _)| size).collect()
}

/// The parts of one size. None contains another.
pub(crate) fn repeated_parts(plans: &[&Plan], size: usize) -> Vec<Part> {
    let mut seen: Vec<(&Plan, Plan, Vec<ColumnId>, bool)> = vec![];
    let copies = candidates(plans).remove(&size).unwrap_or_default();
    for plan in copies.into_iter().filter(|plan| Repeatability::of(plan) == Repeatability::OrderDependent) {
        let (form, outer) = (form(plan), free_columns(plan));
        match seen.iter_mut().find(|(_, known, read, _)| *read == outer && *known == form) {
            Some((.., is_repeated)) => *is_repeated = true,
            None => seen.push((plan, form, outer, false)),
        }
    }
    let repeated = seen.into_iter().filter(|(.., is_repeated)| *is_repeated);
    repeated.map(|(plan, form, outer, _)| Part { plan: plan.clone(), outer, size, form }).collect()
}

/// Each copy of a view or CTE has its own scalar subqueries and materialized CTEs. The copies are equal once these are merged.
fn merge_equal_subplans(query: &mut Query) {
    let (mut merged, mut forms) = (Merged::default(), Vec::new());
    for mut subplan in std::mem::take(&mut query.subplans) {
        merged.redirect(&mut subplan.plan);
        let own = (!has_volatile_calls(&subplan.plan)).then(|| (std::mem::discriminant(&subplan.kind), form(&subplan.plan)));
        let equal = forms.iter().position(|known| own.is_some() && *known == own).map(|at| &query.subplans[at]);
        match (&subplan.kind, equal) {
            (SubplanKind::Scalar(id), Some(Subplan { kind: SubplanKind::Scalar(kept), .. })) => {
                merged.parameters.insert(id.0, kept.0);
            }
            (SubplanKind::Shared(number), Some(Subplan { kind: SubplanKind::Shared(kept), plan })) => {
                merged.numbers.insert(*number, *kept);
                merged.columns.extend(subplan.plan.fields().iter().zip(plan.fields()).map(|(own, kept)| (own.id, kept.id)));
            }
            _ => {
                forms.push(own);
                query.subplans.push(subplan);
            }
        }
    }
    merged.redirect(&mut query.root);
}

/// The replacements of removed subplans.
#[derive(Default)]
struct Merged {
    parameters: HashMap<u32, u32>,
    numbers: HashMap<u32, u32>,
    columns: HashMap<ColumnId, ColumnId>,
}

impl Merged {
    fn redirect(&self, plan: &mut Plan) {
        let mut parameter = |expr: &mut Expr| {
            if let Expr::Parameter(id, _) = expr {
                id.0 = self.parameters.get(&id.0).copied().unwrap_or(id.0);
            }
        };
        plan.walk_mut(&mut |node| {
            node.expressions_mut().into_iter().for_each(|expr| expr.walk_mut(&mut parameter));
            if let Node::SubplanScan(scan) = &mut node.node
                && let Some(kept) = self.numbers.get(&scan.subplan)
            {
                scan.subplan = *kept;
                scan.columns.iter_mut().for_each(|(id, _)| *id = self.columns[&*id]);
            }
        });
    }
}
