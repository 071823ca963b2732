//! Subqueries in a branch of CASE, COALESCE or OR raise no error for rows that do not reach the branch.
//!
//! A subquery is joined before the expression that reads it is evaluated. If it can fail, the outer rows get a *guard* column that is true
//! where its value is needed, and each fallible expression `e` in it becomes `CASE WHEN guard THEN e END`.

use hashbrown::{HashMap, HashSet};

use super::pull::{has, reads_below};
use super::{column, free_columns, join_of, row_checks};
use crate::barrier::short_circuits;
use crate::construct::{case, extend, is_not_null, literal, unary};
use crate::functions::Function;
use crate::optimizer::fallible::{can_fail, operator_may_fail};
use crate::optimizer::predicates::{binary, boolean, is_volatile};
use crate::optimizer::two_steps::new_field;
use crate::repeatability::{depends_on_order, has_volatile_calls};
use crate::{
    BinaryOp, ColumnId, DataType, Expr, Field, Join, JoinKind, Node, ParameterId, Plan, Query, Subplan, SubplanKind, UnaryOp,
    Value, stack,
};

/// Guards the subqueries of a bound query.
pub fn guard_subqueries(query: &mut Query) {
    let (mut uses, mut has_subqueries) = (HashMap::new(), !query.subplans.is_empty());
    query.root.walk(&mut |node| has_subqueries |= matches!(&node.node, Node::Join(join) if keeps_rows(&join.kind, &join.right)));
    if !has_subqueries {
        return;
    }
    query.plans().into_iter().for_each(|plan| plan.walk(&mut |node| count_parameters(node, &mut uses)));
    let first = query.next_column();
    let mut guards = Guards { first, next: first, uses, earlier: vec![], read: HashSet::new(), readers: vec![] };
    for mut subplan in std::mem::take(&mut query.subplans) {
        let fields = subplan.plan.fields();
        guards.root(&mut subplan.plan, &fields);
        if subplan.plan.fields().len() > fields.len() {
            let exprs = fields.iter().map(|field| (field.clone(), column(field))).collect();
            subplan.plan = Plan::new(Node::Project { input: Box::new(subplan.plan.take()), exprs });
        }
        guards.earlier.push(subplan);
    }
    guards.root(&mut query.root, &query.output);
    query.subplans = guards.earlier;
    row_checks::defer(query, &mut guards.next);
}

/// Whether a join returns each left row once.
fn keeps_rows(kind: &JoinKind, right: &Plan) -> bool {
    matches!(kind, JoinKind::LeftMark(_)) || *kind == JoinKind::Left && right.has_at_most_one_row(&|_| false)
}

fn count_parameters(node: &Plan, uses: &mut HashMap<ParameterId, usize>) {
    for expr in node.expressions() {
        expr.walk(&mut |part| {
            if let Expr::Parameter(id, _) = part {
                *uses.entry(*id).or_default() += 1;
            }
        });
    }
}

struct Guards {
    /// The first id of the columns that this pass adds.
    first: ColumnId,
    next: ColumnId,
    /// How often the query reads each parameter.
    uses: HashMap<ParameterId, usize>,
    /// The subplans that run before the current plan.
    earlier: Vec<Subplan>,
    /// The columns that the operators after the current one read in expressions without branches.
    read: HashSet<ColumnId>,
    /// Their other expressions.
    readers: Vec<Expr>,
}

impl Guards {
    fn root(&mut self, plan: &mut Plan, output: &[Field]) {
        self.read = output.iter().map(|field| field.id).collect();
        self.readers.clear();
        self.visit(plan);
    }

    fn visit(&mut self, plan: &mut Plan) {
        let evaluates_all = match &plan.node {
            Node::Project { .. } | Node::Filter { .. } => true,
            Node::Aggregate(aggregate) => aggregate.calls.iter().all(|(_, call)| call.filter.is_none()),
            // The domain of a guard may need a shared subplan, which an iteration cannot have.
            Node::Recursive(_) => return self.read.extend(free_columns(plan)),
            _ => false,
        };
        if evaluates_all {
            self.join_parameters(plan);
        }
        self.note_readers(plan);
        if let Node::Join(join) = &mut plan.node {
            self.guard_join(join);
        }
        // The right side of a join may read the left one.
        plan.inputs_mut().into_iter().rev().for_each(|input| stack::recurse(|| self.visit(input)));
    }

    fn note_readers(&mut self, plan: &Plan) {
        let exprs: Vec<&Expr> = match &plan.node {
            // Passing a column on is no use of it, and a guard reads subqueries only where the known readers do.
            Node::Project { exprs, .. } => exprs
                .iter()
                .filter(|(field, expr)| field.id < self.first && expr.as_column() != Some(field.id))
                .map(|(_, expr)| expr)
                .collect(),
            Node::Union { inputs, .. } => return self.read.extend(inputs.iter().flat_map(|(_, ids)| ids)),
            _ => plan.expressions(),
        };
        for expr in exprs {
            if has_part(expr, short_circuits) {
                self.readers.push(expr.clone());
            } else {
                self.read.extend(expr.columns());
            }
        }
    }

    /// Turns the fallible scalar subplans that only branches of this operator read into guarded joins.
    fn join_parameters(&mut self, plan: &mut Plan) {
        let mut own = HashMap::new();
        count_parameters(plan, &mut own);
        let mut ids: Vec<ParameterId> = own.keys().copied().collect();
        ids.sort_unstable();
        // The joins go below ORDER BY.
        let depth = if matches!(plan.inputs()[0].node, Node::Sort { .. }) { 2 } else { 1 };
        for id in ids {
            let Some(at) = self.earlier.iter().position(|subplan| subplan.kind == SubplanKind::Scalar(id)) else { continue };
            let subquery = &mut self.earlier[at].plan;
            if self.uses.get(&id) != own.get(&id) || !is_fallible(subquery) || has_volatile_calls(subquery) {
                continue;
            }
            let is_value = |expr: &Expr| matches!(expr, Expr::Parameter(own, _) if *own == id);
            let rows = (0..depth).fold(&*plan, |above, _| above.inputs()[0]);
            let Some(condition) = Reach::guard(&is_value, rows, &plan.expressions()).filter(|_| !is_sorted(rows)) else {
                continue;
            };
            let subquery = self.earlier.remove(at).plan;
            let (mut right, value) = row_checks::single_row(subquery, &mut self.next);
            let mut replace = |expr: &mut Expr| {
                if is_value(expr) {
                    *expr = value.clone();
                }
            };
            plan.expressions_mut().into_iter().for_each(|expr| expr.walk_mut(&mut replace));
            self.read.extend(value.columns());
            let input = (0..depth).fold(&mut *plan, |above, _| above.inputs_mut().remove(0));
            self.guard(input, &mut right, condition);
            *input = Plan::new(Node::Join(Box::new(join_of(JoinKind::Left, input.take(), right, vec![], false))));
        }
    }

    /// Guards a joined subquery that only branches read.
    fn guard_join(&mut self, join: &mut Join) {
        // A guard would make an uncorrelated IN correlated, which has other NULL rules.
        if self.readers.is_empty() || !keeps_rows(&join.kind, &join.right) || free_columns(&join.right).is_empty() {
            return;
        }
        let own = if let JoinKind::LeftMark(mark) = &join.kind { vec![mark.clone()] } else { join.right.fields() };
        if own.iter().any(|field| self.read.contains(&field.id)) || !is_fallible(&mut join.right) {
            return;
        }
        let is_value = |expr: &Expr| own.iter().any(|field| expr.as_column() == Some(field.id));
        let readers: Vec<&Expr> = self.readers.iter().collect();
        if let Some(condition) = Reach::guard(&is_value, &join.left, &readers) {
            self.guard(&mut join.left, &mut join.right, condition);
        }
    }

    fn guard(&mut self, rows: &mut Plan, subquery: &mut Plan, condition: Expr) {
        let guard = Field { nullable: false, ..new_field(&mut self.next, "guard", DataType::Bool) };
        visit_operators(subquery, &mut |node, outer| {
            visit_fallible(node, outer, &mut |expr| {
                let ty = expr.data_type();
                let value = std::mem::replace(expr, literal(ty, Value::Null));
                *expr = Expr::Case { branches: vec![(column(&guard), value)], otherwise: None, ty };
            });
            // A nullable mark would follow the NULL rules of IN.
            if !matches!(node.node, Node::Join(_)) {
                node.defines_mut().into_iter().for_each(|field| field.nullable = true);
            }
        });
        *rows = extend(rows.take(), guard, condition);
        count_parameters(rows, &mut self.uses);
    }
}

/// Overflow does not count: nearly every sum would need a guard.
fn fails(expr: &Expr) -> bool {
    operator_may_fail(expr) && can_fail(expr)
}

fn has_part(expr: &Expr, test: fn(&Expr) -> bool) -> bool {
    let mut found = false;
    expr.walk(&mut |part| found |= test(part));
    found
}

/// Whether a plan is a comma join that has yet to get its conditions. The domain of a guard might be computed without them.
fn is_product(plan: &Plan) -> bool {
    match &plan.node {
        Node::Join(join) if join.kind == JoinKind::Inner && join.on.is_empty() && join.residual.is_none() => true,
        Node::Join(join) => stack::recurse(|| is_product(&join.left)),
        _ => false,
    }
}

/// Whether the rows of a plan have an order, which a join would lose.
fn is_sorted(plan: &Plan) -> bool {
    match &plan.node {
        Node::Sort { .. } => true,
        Node::Project { input, .. } | Node::Filter { input, .. } | Node::Limit { input, .. } => {
            stack::recurse(|| is_sorted(input))
        }
        _ => false,
    }
}

fn is_fallible(subquery: &mut Plan) -> bool {
    let mut found = false;
    visit_operators(subquery, &mut |node, outer| visit_fallible(node, outer, &mut |_| found = true));
    found
}

fn reads_any(expr: &Expr, ids: &[ColumnId]) -> bool {
    expr.columns().iter().any(|id| ids.contains(id))
}

/// Visits the largest fallible parts of an expression.
fn visit_parts(expr: &mut Expr, visit: &mut dyn FnMut(&mut Expr)) {
    if fails(expr) {
        visit(expr);
    } else {
        expr.children_mut().into_iter().for_each(|child| visit_parts(child, visit));
    }
}

/// The same for a condition, except for the inner keys of joins. A key that read the guard would make its join quadratic.
fn visit_condition(expr: &mut Expr, outer: &[ColumnId], visit: &mut dyn FnMut(&mut Expr)) {
    let compares_columns = matches!(expr, Expr::Binary { op: BinaryOp::Eq | BinaryOp::IsNotDistinctFrom, .. })
        && expr.children().iter().all(|side| !side.columns().is_empty());
    if compares_columns {
        expr.children_mut().into_iter().filter(|side| reads_any(side, outer)).for_each(|side| visit_parts(side, visit));
    } else if matches!(expr, Expr::Binary { op: BinaryOp::And, .. }) {
        expr.children_mut().into_iter().for_each(|child| visit_condition(child, outer, visit));
    } else {
        visit_parts(expr, visit);
    }
}

/// Visits the expressions of an operator that need the guard.
fn visit_fallible(plan: &mut Plan, outer: &[ColumnId], visit: &mut dyn FnMut(&mut Expr)) {
    use crate::TableFunction::{JsonElements, JsonEntries};
    if matches!(&plan.node, Node::Generate(generate) if matches!(generate.function, JsonElements | JsonEntries)) {
        // These fail for a document of another kind.
        plan.expressions_mut().into_iter().for_each(visit);
    } else if matches!(plan.node, Node::Filter { .. } | Node::Join(_)) {
        let is_filter = matches!(plan.node, Node::Filter { .. });
        let conditions = plan.expressions_mut().into_iter().filter(|expr| is_filter || reads_any(expr, outer));
        conditions.for_each(|expr| visit_condition(expr, outer, visit));
    } else {
        plan.expressions_mut().into_iter().for_each(|expr| visit_parts(expr, visit));
    }
}

/// Takes an operator of a subquery and the outer columns of that subquery.
type OperatorVisitor<'a> = dyn FnMut(&mut Plan, &[ColumnId]) + 'a;

/// Visits the operators that can read a guard. In a correlated subquery, the others would then run for each outer row.
fn visit_operators(subquery: &mut Plan, visit: &mut OperatorVisitor<'_>) {
    fn below(plan: &mut Plan, outer: &[ColumnId], visit: &mut OperatorVisitor<'_>) {
        let is_correlated = reads_below(plan, outer);
        let is_own = is_correlated || outer.is_empty();
        match &plan.node {
            Node::Limit { .. } | Node::Aggregate(_) if depends_on_order(&plan.node) && is_sorted(plan.inputs()[0]) => return,
            Node::Project { .. } | Node::Filter { .. } | Node::Aggregate(_) | Node::Sort { .. } if is_own => visit(plan, outer),
            Node::Generate(_) | Node::Join(_) | Node::Union { .. } | Node::Window(_) if is_correlated => visit(plan, outer),
            Node::Limit { .. } if is_own => {}
            _ => return,
        }
        plan.inputs_mut().into_iter().for_each(|input| stack::recurse(|| below(input, outer, visit)));
    }
    let outer = free_columns(subquery);
    below(subquery, &outer, visit);
}

/// Finds a condition that is true wherever evaluation reaches a value. It must not fail, as it also sees rows that are removed later.
struct Reach<'a> {
    is_value: &'a dyn Fn(&Expr) -> bool,
    /// The columns that the condition can read.
    visible: Vec<Field>,
}

impl Reach<'_> {
    /// The condition over `rows`. `None` if the value is always or never reached.
    fn guard(is_value: &dyn Fn(&Expr) -> bool, rows: &Plan, readers: &[&Expr]) -> Option<Expr> {
        let condition = Reach { is_value, visible: rows.fields() }.any(readers);
        (!matches!(condition, Expr::Literal(_)) && !is_product(rows)).then_some(condition)
    }

    fn any(&self, exprs: &[&Expr]) -> Expr {
        let parts: Vec<Expr> = exprs.iter().map(|expr| self.of(expr)).filter(|part| *part != boolean(false)).collect();
        if parts.contains(&boolean(true)) {
            return boolean(true);
        }
        parts.into_iter().reduce(|a, b| binary(BinaryOp::Or, a, b)).unwrap_or_else(|| boolean(false))
    }

    fn reads(&self, expr: &Expr) -> bool {
        (self.is_value)(expr) || expr.children().into_iter().any(|child| self.reads(child))
    }

    fn of(&self, expr: &Expr) -> Expr {
        match expr {
            _ if (self.is_value)(expr) => boolean(true),
            _ if !self.reads(expr) => boolean(false),
            Expr::Case { branches, otherwise, .. } => {
                self.first(branches.iter().map(|(when, then)| (when.clone(), Some(then))), otherwise.as_deref())
            }
            Expr::Function { function: Function::COALESCE, args, .. } => {
                self.first(args.iter().map(|arg| (is_not_null(arg.clone()), None)), None)
            }
            Expr::Binary { op: BinaryOp::Or, left, right, .. } => self.first([(Expr::clone(left), None)], Some(right)),
            // AND alone needs no guard, as its other conditions move below the join.
            Expr::Binary { op: BinaryOp::And, left, right, .. } if self.reads(right) => match self.of(right) {
                Expr::Literal(_) => boolean(true),
                _ if self.reads(left) => boolean(true),
                reached if !self.is_known(left) => reached,
                reached => case(unary(UnaryOp::IsNotFalse, Expr::clone(left)), reached, boolean(false)),
            },
            _ => self.any(&expr.children()),
        }
    }

    fn is_known(&self, condition: &Expr) -> bool {
        !self.reads(condition) && !is_volatile(condition) && !has_part(condition, fails) && has(&self.visible, condition)
    }

    /// For the branches of a CASE.
    fn first<'e>(&self, cases: impl IntoIterator<Item = (Expr, Option<&'e Expr>)>, otherwise: Option<&Expr>) -> Expr {
        let (mut branches, mut rest) = (vec![], None);
        for (when, then) in cases {
            if !self.is_known(&when) {
                rest = Some(boolean(true));
                break;
            }
            branches.push((when, self.any(then.as_slice())));
        }
        let rest = rest.unwrap_or_else(|| self.any(otherwise.as_slice()));
        if branches.is_empty() { rest } else { Expr::Case { branches, otherwise: Some(Box::new(rest)), ty: DataType::Bool } }
    }
}
