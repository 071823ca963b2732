//! Keeps errors from depending on rows that a row policy, a view or a SQL function hides from the session.
//!
//! An ordinary [barrier] lets `secret = 'x' AND id = 1 / (SELECT 0)` into the scan, where it fails only if some row has that secret. It is
//! also removed if no fallible predicate reads its columns, and the hidden rows could then be joined with other input that fails. The binder
//! therefore marks the visible rows with two barriers in a row, and [`settle_barriers`] decides what becomes of them.

use stoa_plan::functions::{Function, MySqlTimeFunction};
use stoa_plan::internal::into_conjuncts;
use stoa_plan::optimizer::{conjunction, is_volatile};
use stoa_plan::stack::recurse;
use stoa_plan::{BinaryOp, ColumnId, DataType, Expr, JoinKind, Node, Plan, Query, UnaryOp, barrier};

use super::{Columns, Namespace, Plans, filter, project, single_row};

/// The limit of a barrier that no predicate passes.
const SEAL: u64 = i64::MAX.unsigned_abs();

impl Namespace<'_> {
    /// Whether the session may not read one of the tables that stored SQL has scanned, apart from the `first` ones.
    pub(super) fn has_hidden_scans(&self, first: usize) -> bool {
        self.stored_scans[first..].iter().any(|table| self.catalog.hides(Some(table)))
    }

    /// The plan of a view or a table function, which began after the `first` stored scans.
    pub(super) fn guarded(&self, columns: &mut Columns, plan: Plan, first: usize) -> Plan {
        if is_filtered_by_scan(&plan) || !self.has_hidden_scans(first) { plan } else { visible(columns, plan) }
    }
}

/// Marks the rows that the session may see.
pub(super) fn visible(columns: &mut Columns, plan: Plan) -> Plan {
    if is_filtered_by_scan(&plan) {
        return barrier::above(plan);
    }
    columns.has_hidden_rows = true;
    limited(limited(without_barriers(plan), None), None)
}

/// Takes the errors of a function's arguments out of its body, where the rows that it reads would decide whether they are raised.
pub(super) struct ArgumentChecks {
    is_scalar: bool,
    /// Each is true, or raises the error of an argument.
    conditions: Vec<Expr>,
    /// A column that an argument reads.
    read: Option<Expr>,
    /// An argument can still fail in the body.
    pub is_incomplete: bool,
}

impl ArgumentChecks {
    pub fn new(is_scalar: bool) -> ArgumentChecks {
        ArgumentChecks { is_scalar, conditions: vec![], read: None, is_incomplete: false }
    }

    /// The value for the body: a cast gives NULL instead of an error, or a constant is computed first.
    pub fn argument(&mut self, plans: &mut Plans<'_, '_>, value: Expr, is_hidden: impl FnOnce() -> bool) -> Expr {
        let free = value.columns();
        value.walk(&mut |part| {
            if part.as_column().is_some_and(|id| free.contains(&id)) {
                self.read = Some(part.clone());
            }
        });
        if !(may_fail(&value) && is_hidden()) {
            return value;
        }
        let mut lenient = value.clone();
        lenient.walk_mut(&mut |part| {
            if let Expr::Cast { safe, .. } = part {
                *safe = true;
            }
        });
        // A scalar function may be called in a branch that no row takes.
        if free.is_empty() && (!self.is_scalar || may_fail(&lenient)) {
            let field = plans.field_of("argument", &value);
            return plans.parameter(project(single_row(), vec![(field.clone(), value)]), &field);
        }
        if may_fail(&lenient) {
            self.is_incomplete = true;
            return value;
        }
        self.conditions.push(equally_null(value, lenient.clone()));
        lenient
    }

    /// The result of a scalar function, after the checks. Behind a CASE, its subqueries do not become inner or semi joins, in which
    /// hidden rows would select the rows of the caller that are evaluated.
    pub fn value(mut self, value: Expr, joins_hidden_rows: bool) -> Expr {
        if let Some(read) = self.read.filter(|_| joins_hidden_rows && self.conditions.is_empty()) {
            self.conditions.push(equally_null(read.clone(), read));
        }
        let Some(condition) = conjunction(self.conditions) else { return value };
        Expr::Case { ty: value.data_type(), branches: vec![(condition, value)], otherwise: None }
    }

    /// The rows of a table function, with the checks.
    pub fn rows(self, plan: Plan) -> Plan {
        self.conditions.into_iter().fold(plan, filter)
    }
}

fn equally_null(one: Expr, other: Expr) -> Expr {
    let [left, right] = [one, other].map(|own| Box::new(Expr::Unary { op: UnaryOp::IsNull, input: Box::new(own) }));
    Expr::Binary { op: BinaryOp::Eq, left, right, ty: DataType::Bool }
}

fn may_fail(expr: &Expr) -> bool {
    barrier::may_fail(expr, &has_fallible_constant)
}

/// A barrier that no predicate passes.
pub(super) fn sealed(input: Plan) -> Plan {
    limited(input, Some(SEAL))
}

fn limited(input: Plan, fetch: Option<u64>) -> Plan {
    Plan::new(Node::Limit { input: Box::new(input), fetch, skip: 0 })
}

fn is_barrier(plan: &Plan) -> bool {
    matches!(plan.node, Node::Limit { fetch: None, skip: 0, .. })
}

fn without_barriers(mut plan: Plan) -> Plan {
    while let Node::Limit { input, fetch: None, skip: 0 } = &mut plan.node {
        plan = input.take();
    }
    plan
}

/// Whether all conditions of a plan will be filters of its scan, which evaluates those that may fail last.
fn is_filtered_by_scan(mut plan: &Plan) -> bool {
    let is_plain = |value: &Expr| match value {
        Expr::Cast { input, .. } => input.as_column().is_some(),
        _ => value.as_column().is_some(),
    };
    let mut is_below_filter = false;
    loop {
        plan = match &plan.node {
            Node::Scan(_) => return true,
            Node::Limit { input, fetch: None, skip: 0 } => input,
            Node::Project { input, exprs } if !is_below_filter || exprs.iter().all(|(_, value)| is_plain(value)) => input,
            Node::Filter { input, predicate }
                if into_conjuncts(predicate.clone()).all(|part| !part.columns().is_empty() && !is_volatile(&part)) =>
            {
                is_below_filter = true;
                input
            }
            _ => return false,
        };
    }
}

/// Removes the barriers that a statement does not need. Those above hidden rows are sealed if it has a constant that may fail, and stay
/// if it may fail before its joins are complete.
pub(super) fn settle_barriers(query: &mut Query, has_hidden_rows: bool) {
    let mut must_seal = false;
    for plan in query.plans().into_iter().filter(|_| has_hidden_rows) {
        plan.walk(&mut |node| must_seal |= node.expressions().into_iter().any(has_fallible_constant));
    }
    let must_keep = has_hidden_rows && !must_seal && query.plans().into_iter().any(|plan| fails_in_joins(plan, false));
    if must_seal || must_keep {
        query.plans_mut().into_iter().for_each(seal);
    }
    if must_seal {
        query.plans_mut().into_iter().for_each(pass_harmless_predicates);
    }
    barrier::remove_unneeded(query);
    for plan in query.plans_mut().into_iter().filter(|_| must_keep) {
        plan.walk_mut(&mut |plan| {
            if let Node::Limit { fetch: fetch @ Some(SEAL), skip: 0, .. } = &mut plan.node {
                *fetch = None;
            }
        });
    }
}

fn seal(plan: &mut Plan) {
    if is_barrier(plan) && plan.inputs().into_iter().any(is_barrier) {
        *plan = sealed(without_barriers(plan.take()));
    }
    plan.inputs_mut().into_iter().for_each(|input| recurse(|| seal(input)));
}

/// Whether a predicate or the input of a join may fail.
fn fails_in_joins(plan: &Plan, is_joined: bool) -> bool {
    let is_joined = is_joined || matches!(plan.node, Node::Join(_) | Node::AsofJoin(_));
    let counts = is_joined || matches!(plan.node, Node::Filter { .. });
    counts && plan.expressions().into_iter().any(|expr| barrier::may_fail(expr, &|_| false))
        || plan.inputs().into_iter().any(|input| recurse(|| fails_in_joins(input, is_joined)))
}

fn has_fallible_constant(expr: &Expr) -> bool {
    let mut found = false;
    expr.walk(&mut |part| found |= is_fallible_constant(part));
    found
}

/// Whether the root operator of an expression without columns may fail.
fn is_fallible_constant(expr: &Expr) -> bool {
    let is_annotation = matches!(expr, Expr::Function { function: Function::MySqlTime(MySqlTimeFunction::Precision), .. });
    if is_annotation || expr.children().is_empty() || !expr.columns().is_empty() {
        return false;
    }
    let is_literal = |operand: &Expr| matches!(operand, Expr::Literal(_));
    let (mut by_row, has_only_literals) = (expr.clone(), expr.children().into_iter().all(is_literal));
    for operand in by_row.children_mut().into_iter().filter(|operand| has_only_literals || !is_literal(operand)) {
        *operand = Expr::Column(ColumnId(0), operand.data_type());
    }
    barrier::may_fail(&by_row, &|_| false)
}

/// Moves the predicates that cannot fail below the seals, so that they still prune.
fn pass_harmless_predicates(plan: &mut Plan) {
    while let Node::Filter { input, predicate } = &mut plan.node {
        let is_harmless = |part: &Expr| !is_volatile(part) && !may_fail(part);
        let rest = into_conjuncts(predicate.clone()).filter(|part| !(is_harmless(part) && filter_below_seal(input, part)));
        if let Some(rest) = conjunction(rest) {
            *predicate = rest;
            break;
        }
        *plan = input.take();
    }
    plan.inputs_mut().into_iter().for_each(|input| recurse(|| pass_harmless_predicates(input)));
}

/// Returns whether the predicate has reached a seal.
fn filter_below_seal(plan: &mut Plan, predicate: &Expr) -> bool {
    if !predicate.reads_only(&plan.fields()) {
        return false;
    }
    let below = |input: &mut Plan| recurse(|| filter_below_seal(input, predicate));
    match &mut plan.node {
        Node::Limit { input, fetch: Some(SEAL), skip: 0 } => {
            **input = filter(input.take(), predicate.clone());
            true
        }
        Node::Limit { input, fetch: None, skip: 0 } | Node::Filter { input, .. } | Node::Project { input, .. } => below(input),
        Node::Join(join) => match join.kind {
            JoinKind::Inner => below(&mut join.left) || below(&mut join.right),
            JoinKind::Left | JoinKind::LeftSemi | JoinKind::LeftAnti => below(&mut join.left),
            _ => false,
        },
        _ => false,
    }
}
