//! Volatile functions: each call in the statement is evaluated once per row.
//!
//! The binder copies expressions (`x BETWEEN a AND b`, `ORDER BY alias`) and merges equal ones (GROUP BY keys, aggregates). While a
//! statement is bound, a call of `random()` or `nextval('s')` therefore has an id as a last argument: copies are equal, separate calls are
//! not. Afterwards a call with several copies is computed in a projection below them, and the ids are removed.

use std::collections::HashMap;

use sqlparser::tokenizer::Location;
use stoa_plan::functions::Volatility;
use stoa_plan::{BinaryOp, DataType, Expr, Field, Join, JoinKind, Literal, Node, Plan, Side, Value};

use super::operators::balanced;
use super::{Columns, Plans, Scopes, column, extended, filter, project, single_row};
use crate::SqlError;

type CallId = u64;

/// The type of an id. No volatile function has a parameter of this type.
const ID_TYPE: DataType = DataType::UInt32;

fn id_of(expr: &Expr) -> Option<CallId> {
    let Expr::Function { function, args, .. } = expr else { return None };
    let Expr::Literal(Literal { ty: ID_TYPE, value: Value::UInt(id) }) = args.last()? else { return None };
    (function.signature().volatility == Volatility::Volatile).then_some(*id)
}

pub(super) fn remove_ids(expr: &mut Expr) {
    expr.walk_mut(&mut |part| {
        if let (Some(_), Expr::Function { args, .. }) = (id_of(part), part) {
            args.pop();
        }
    });
}

/// Whether all copies of an expression will have one value, because each of its volatile calls has an id.
pub(super) fn has_only_identified_calls(expr: &Expr) -> bool {
    let mut all = true;
    expr.walk_with_bodies(&mut |part| {
        let varies = matches!(part, Expr::Function { function, .. } if function.signature().volatility != Volatility::Immutable);
        all &= !varies || id_of(part).is_some();
    });
    all
}

/// Whether two expressions are equal if separate calls of a volatile function count as equal.
pub(super) fn are_alike(a: &Expr, b: &Expr) -> bool {
    let mut both = [a.clone(), b.clone()];
    both.iter_mut().for_each(remove_ids);
    both[0] == both[1]
}

/// The calls in expressions, once for each evaluation.
fn calls_in<'e>(exprs: impl IntoIterator<Item = &'e Expr>) -> Vec<(CallId, Expr)> {
    let mut calls = vec![];
    let mut note = |part: &Expr| calls.extend(id_of(part).map(|id| (id, part.clone())));
    for expr in exprs {
        expr.walk(&mut |part| match part {
            // The executor may evaluate the operand for each element of the list.
            Expr::InList { input, .. } => input.walk(&mut note),
            _ => note(part),
        });
    }
    calls
}

/// A call that an expression evaluates more than once.
pub(super) fn repeated_call(expr: &Expr) -> Option<Expr> {
    let mut seen = std::collections::HashSet::new();
    calls_in([expr]).into_iter().find(|(id, _)| !seen.insert(*id)).map(|(_, call)| call)
}

/// How often each call is evaluated in a plan.
fn count_calls(plan: &Plan) -> HashMap<CallId, (usize, Expr)> {
    let mut counts = HashMap::new();
    plan.walk(&mut |node| {
        calls_in(node.expressions()).into_iter().for_each(|(id, call)| counts.entry(id).or_insert((0, call)).0 += 1);
    });
    counts
}

/// Replaces calls in the expressions of one node.
fn replace_calls(node: &mut Plan, values: &HashMap<CallId, Expr>) {
    for expr in node.expressions_mut() {
        expr.walk_mut(&mut |part| {
            if let Some(value) = id_of(part).and_then(|id| values.get(&id)) {
                *part = value.clone();
            }
        });
    }
}

/// Passes a column through the projections above its definition. Returns whether the plan then outputs it.
fn expose(plan: &mut Plan, field: &Field) -> bool {
    let outputs = |plan: &Plan| plan.fields().iter().any(|own| own.id == field.id);
    if !outputs(plan)
        && plan.inputs_mut().into_iter().any(|input| expose(input, field))
        && let Node::Project { exprs, .. } = &mut plan.node
    {
        exprs.push((field.clone(), column(field)));
    }
    outputs(plan)
}

/// Moves the condition of an outer, semi or anti join into a correlated filter on its inner side, where a projection can compute a value
/// for each pair of rows. Not if that side is volatile itself, as it would then be evaluated for each outer row.
fn correlate(join: &mut Join) {
    let (kind, inner) = match &join.kind {
        JoinKind::Left | JoinKind::LeftSemi | JoinKind::LeftAnti => (join.kind.clone(), Side::Right),
        JoinKind::Right => (JoinKind::Left, Side::Left),
        _ => return,
    };
    if stoa_plan::internal::has_volatile_calls(join.side(inner)) {
        return;
    }
    if inner == Side::Left {
        std::mem::swap(&mut join.left, &mut join.right);
    }
    join.kind = kind;
    let equal =
        |(left, right)| Expr::Binary { op: BinaryOp::Eq, left: Box::new(left), right: Box::new(right), ty: DataType::Bool };
    if let Some(condition) = balanced(BinaryOp::And, join.on.drain(..).map(equal).chain(join.residual.take()).collect()) {
        join.right = filter(join.right.take(), condition);
    }
}

impl Plans<'_, '_> {
    /// Makes all copies of a call read one value, in a plan and all subplans.
    pub(super) fn evaluate_calls_once(&mut self, root: &mut Plan) -> Result<(), SqlError> {
        if self.settings.is_immutable() {
            return Ok(());
        }
        for mut subplan in std::mem::take(&mut self.subplans.plans) {
            self.hoist_calls(&mut subplan.plan)?;
            self.subplans.plans.push(subplan);
        }
        self.hoist_calls(root)
    }

    fn hoist_calls(&mut self, plan: &mut Plan) -> Result<(), SqlError> {
        let counts = count_calls(plan);
        if counts.is_empty() {
            return Ok(());
        }
        let fields = plan.fields();
        Hoister { plans: self, counts, columns: HashMap::new() }.visit(plan)?;
        if plan.fields().len() > fields.len() {
            *plan = project(plan.take(), fields.iter().map(|field| (field.clone(), column(field))).collect());
        }
        Ok(())
    }
}

impl Scopes {
    /// Gives a call of a volatile function its id. Calls at the same place are copies that a macro made of its argument.
    pub(super) fn identified(&mut self, call: Expr, place: Location, columns: &mut Columns) -> Expr {
        let Expr::Function { function, ref args, ty } = call else { return call };
        // Only a call with constant arguments can be moved anywhere.
        if function.signature().volatility != Volatility::Volatile || !args.iter().all(|arg| matches!(arg, Expr::Literal(_))) {
            return call;
        }
        let mut known = self.stack.last().into_iter().flat_map(|scope| &scope.volatile_calls);
        if let Some((_, known)) = known.find(|(at, known)| place.line > 0 && *at == place && are_alike(known, &call)) {
            return known.clone();
        }
        // Column ids are unique within the statement.
        let id = Literal { ty: ID_TYPE, value: Value::UInt(columns.field(function.name(), ty, false).id.0.into()) };
        let call = Expr::Function { function, args: [args.clone(), vec![Expr::Literal(id)]].concat(), ty };
        if let Some(scope) = self.stack.last_mut() {
            scope.volatile_calls.push((place, call.clone()));
        }
        call
    }

    /// Starts a value whose calls are separate from earlier ones at the same place, as in two uses of one DEFAULT.
    pub(super) fn forget_volatile_calls(&mut self) {
        if let Some(scope) = self.stack.last_mut() {
            scope.volatile_calls.clear();
        }
    }
}

/// Moves the calls of one plan into projections.
struct Hoister<'p, 'b, 'a> {
    plans: &'p mut Plans<'b, 'a>,
    counts: HashMap<CallId, (usize, Expr)>,
    /// The columns of the calls that have been moved.
    columns: HashMap<CallId, Field>,
}

impl Hoister<'_, '_, '_> {
    fn visit(&mut self, plan: &mut Plan) -> Result<(), SqlError> {
        if let Node::Join(join) = &mut plan.node
            && calls_in(&join.residual).iter().any(|(id, _)| self.counts[id].0 > 1)
        {
            if join.kind != JoinKind::Inner {
                correlate(join);
                self.refuse_calls_per_pair(join)?;
            } else if let Some(residual) = join.residual.take() {
                *plan = filter(plan.take(), residual);
            }
        }
        match &mut plan.node {
            Node::Join(join) => self.visit_sides(join)?,
            _ => plan.inputs_mut().into_iter().try_for_each(|input| self.visit(input))?,
        }
        // These operators merge equal expressions.
        let always = matches!(plan.node, Node::Aggregate(_) | Node::Window(_));
        let mut values = HashMap::new();
        for (id, call) in calls_in(plan.expressions()) {
            if always || self.counts[&id].0 > 1 {
                values.entry(id).or_insert_with(|| self.value_for(plan, id, call));
            }
        }
        replace_calls(plan, &values);
        plan.expressions_mut().into_iter().for_each(remove_ids);
        Ok(())
    }

    /// No projection can compute a call that only the condition of an outer join repeats. That of one side would share a value between pairs.
    fn refuse_calls_per_pair(&self, join: &Join) -> Result<(), SqlError> {
        let calls = calls_in(&join.residual);
        let is_own = |id: &CallId| calls.iter().filter(|(own, _)| own == id).count() == self.counts[id].0.max(2);
        if matches!(join.kind, JoinKind::Full | JoinKind::Left | JoinKind::Right) && calls.iter().any(|(id, _)| is_own(id)) {
            let what = "a volatile operand of BETWEEN, IN or CASE in the ON clause of this outer join (compute it in a subquery)";
            return Err(SqlError::unsupported(what));
        }
        Ok(())
    }

    /// A call with copies both inside and outside a subquery belongs to the outer row.
    fn visit_sides(&mut self, join: &mut Join) -> Result<(), SqlError> {
        self.visit(&mut join.left)?;
        let mut values = HashMap::new();
        for (id, (count, call)) in count_calls(&join.right) {
            if count < self.counts[&id].0 {
                values.insert(id, self.column_of(&mut join.left, id, call));
            }
        }
        join.right.walk_mut(&mut |node| replace_calls(node, &values));
        self.visit(&mut join.right)
    }

    /// The expression by which a node reads the value of a call.
    fn value_for(&mut self, node: &mut Plan, id: CallId, call: Expr) -> Expr {
        if let Node::Join(join) = &mut node.node {
            let in_right_key = calls_in(join.on.iter().map(|(_, right)| right)).iter().any(|(own, _)| *own == id);
            let keeps_right = matches!(join.kind, JoinKind::Right | JoinKind::RightSemi | JoinKind::RightAnti);
            let in_left_key = calls_in(join.on.iter().map(|(left, _)| left)).iter().any(|(own, _)| *own == id);
            let side = if in_right_key || keeps_right && !in_left_key { Side::Right } else { Side::Left };
            return self.column_of(join.side_mut(side), id, call);
        }
        if let Some(input) = node.inputs_mut().pop() {
            return self.column_of(input, id, call);
        }
        // A row of VALUES has no input and is evaluated once.
        let mut row = single_row();
        self.column_of(&mut row, id, call);
        self.plans.parameter(row, &self.columns[&id])
    }

    /// Makes the value of a call a column of a plan.
    fn column_of(&mut self, plan: &mut Plan, id: CallId, mut call: Expr) -> Expr {
        if let Some(field) = self.columns.get(&id).filter(|field| expose(plan, field)) {
            return column(field);
        }
        remove_ids(&mut call);
        let field = self.plans.field_of("volatile", &call);
        match &mut plan.node {
            Node::Project { exprs, .. } => exprs.push((field.clone(), call)),
            _ => *plan = extended(plan.take(), vec![(field.clone(), call)]),
        }
        let value = column(&field);
        self.columns.insert(id, field);
        value
    }
}
