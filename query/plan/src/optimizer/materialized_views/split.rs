//! Splits an aggregation into a lower one over the fact table alone and an upper one that merges its groups after the joins.
//!
//! Every value of the fact table that is read above, other than through a state, becomes a key of the lower aggregation. The rows of a
//! group therefore have the same join partners and end up in the same result groups.

use super::star::{Star, Step};
use super::{Constants, Result, refuse, wide_sums};
use crate::barrier::may_fail_by_row;
use crate::functions::{Function, OperatorFunction, TimeFunction};
use crate::keys::represents;
use crate::materialized::Shape;
use crate::optimizer::predicates::binary;
use crate::optimizer::two_steps::{call, column, is_exact, new_field};
use crate::{
    Aggregate, AggregateCall, AggregateFunction, BinaryOp, ColumnId, DataType, Expr, Field, Literal, Node, Phase, Plan, Value,
};

/// See the module.
pub(super) struct Split {
    pub lower: Aggregate,
    steps: Vec<Step>,
    upper: Aggregate,
    /// The columns of the original aggregation.
    outputs: Vec<(Field, Expr)>,
}

/// Builds the lower aggregation.
pub(super) struct Lower<'a> {
    aggregate: Aggregate,
    /// The view that must provide each key and state; `None` while a view is being defined.
    view: Option<(&'a Shape, &'a Constants)>,
    /// The columns of the fact table.
    pub fields: Vec<Field>,
    /// Whether every row of the scan reaches the original aggregation.
    keeps_rows: bool,
    /// Whether a group without rows would change the result.
    pub needs_rows: bool,
    pub next: &'a mut ColumnId,
}

/// How the original plan uses a value.
#[derive(Clone, Copy)]
pub(super) struct Usage {
    /// It is evaluated for every input row of the aggregation.
    pub always: bool,
    /// It is only tested for equality, so that 0 can stand for -0.
    pub compared: bool,
}

impl Usage {
    /// No guarantees.
    pub const ANY: Usage = Usage { always: false, compared: false };
}

impl Split {
    /// With a view, uses only the keys and states that it provides.
    pub fn of<'a>(star: Star, view: Option<(&'a Shape, &'a Constants)>, next: &'a mut ColumnId) -> Result<Split> {
        let Star { fact, mut steps, above: mut upper } = star;
        let input = Plan::new(Node::Scan(fact));
        let (fields, keeps_rows) = (input.fields(), !steps.iter().any(Step::drops_rows));
        let aggregate = grouping(input, vec![], vec![]);
        let mut lower = Lower { aggregate, view, fields, keeps_rows, needs_rows: !upper.keys.is_empty(), next };
        for (_, key) in &mut upper.keys {
            let value = key.clone();
            lower.read_keys(key, Usage { always: true, compared: true })?;
            // A view from an earlier release stores a float only as a key, and stays in use.
            for (_, call) in upper.calls.iter_mut().filter(|(_, call)| call.ty.is_numeric() && represents(call, &value)) {
                if lower.is_own(&value) && lower.state(call).is_err() {
                    call.args = vec![key.clone()];
                }
            }
        }
        steps.iter_mut().try_for_each(|step| lower.step(step))?;
        let outputs = wide_sums::split(&mut upper, &mut lower, view.is_none())?;
        // An aggregation without keys has a group even if it has no rows.
        if lower.aggregate.keys.is_empty() && (lower.needs_rows || lower.aggregate.calls.is_empty()) {
            let zero = Expr::Literal(Literal { ty: DataType::Int64, value: Value::Int(0) });
            steps.insert(0, Step::Filter(binary(BinaryOp::Gt, lower.size()?, zero)));
        }
        Ok(Split { lower: lower.aggregate, steps, upper, outputs })
    }

    /// The plan that replaces the original aggregation.
    pub fn plan(self, view: u64) -> Plan {
        let lower = Plan::new(Node::Aggregate(Box::new(Aggregate { phase: Phase::View(view), ..self.lower })));
        let input = self.steps.into_iter().fold(lower, |input, step| step.over(input));
        let upper = Plan::new(Node::Aggregate(Box::new(Aggregate { input, ..self.upper })));
        if self.outputs.iter().all(|(field, value)| value.as_column() == Some(field.id)) {
            return upper;
        }
        Plan::new(Node::Project { input: Box::new(upper), exprs: self.outputs })
    }
}

fn grouping(input: Plan, keys: Vec<(Field, Expr)>, calls: Vec<(Field, AggregateCall)>) -> Aggregate {
    Aggregate { input, keys, grouping_sets: vec![], grouping_id: None, calls, phase: Phase::Single }
}

impl Lower<'_> {
    fn step(&mut self, step: &mut Step) -> Result<()> {
        match step {
            Step::Filter(predicate) => self.read_keys(predicate, Usage::ANY),
            Step::Join(join, _) => {
                self.needs_rows = true;
                let mut keys = join.on.iter_mut().flat_map(|(left, right)| [left, right]);
                keys.try_for_each(|key| self.read_keys(key, Usage { always: false, compared: true }))?;
                join.residual.iter_mut().try_for_each(|residual| self.read_keys(residual, Usage::ANY))
            }
            Step::Barrier => Ok(()),
        }
    }

    /// Replaces the largest possible parts of an expression that read the fact table with keys.
    pub fn read_keys(&mut self, expr: &mut Expr, usage: Usage) -> Result<()> {
        if expr.reads_only(&self.fields) {
            let ty = expr.data_type();
            let can_group = (is_exact(ty) || usage.compared) && !ty.is_nested() && !ty.is_json();
            // A view by a join column serves more queries than one by its cast to the type of the other side.
            let is_widened = self.view.is_none()
                && matches!(&*expr, Expr::Cast { input, safe: false, .. } if ty.is_integer() && input.data_type().is_integer());
            if can_group && !is_widened && self.is_safe(expr, usage.always) {
                *expr = self.key(expr)?;
                return Ok(());
            }
            if expr.as_column().is_some() {
                return refuse(format!("column '{}' of type {} would have to be a group key", self.text(expr), ty.name()));
            }
        }
        let compared = matches!(expr, Expr::Binary { op: BinaryOp::Eq, .. });
        expr.children_mut().into_iter().try_for_each(|child| self.read_keys(child, Usage { always: false, compared }))
    }

    /// Whether evaluating an expression for every row of the scan raises no error that the original plan avoids.
    pub fn is_safe(&self, expr: &Expr, always: bool) -> bool {
        always && self.keeps_rows || !may_fail(expr)
    }

    /// Whether an expression reads no other table.
    pub fn is_own(&self, expr: &Expr) -> bool {
        expr.columns().is_empty() || expr.reads_only(&self.fields)
    }

    pub fn text(&self, expr: &Expr) -> String {
        crate::explain::expression(expr, &self.fields)
    }

    fn key(&mut self, key: &Expr) -> Result<Expr> {
        if let Some((field, _)) = self.aggregate.keys.iter().find(|(_, known)| known == key) {
            return Ok(column(field));
        }
        let name = self.fields.iter().find(|field| key.as_column() == Some(field.id)).map_or("key", |field| &field.name);
        let field = new_field(self.next, name, key.data_type());
        self.check(vec![(field.clone(), key.clone())], vec![])?;
        self.aggregate.keys.push((field.clone(), key.clone()));
        Ok(column(&field))
    }

    /// The column of a state call.
    pub fn state(&mut self, state: &AggregateCall) -> Result<Expr> {
        if let Some((field, _)) = self.aggregate.calls.iter().find(|(_, known)| known == state) {
            return Ok(column(field));
        }
        let field = new_field(self.next, "state", state.ty);
        self.check(vec![], vec![(field.clone(), state.clone())])?;
        self.aggregate.calls.push((field.clone(), state.clone()));
        Ok(column(&field))
    }

    /// The number of rows in a group.
    pub fn size(&mut self) -> Result<Expr> {
        self.state(&call(AggregateFunction::Count, vec![], DataType::Int64))
    }

    fn check(&self, keys: Vec<(Field, Expr)>, calls: Vec<(Field, AggregateCall)>) -> Result<()> {
        let Some((shape, constants)) = self.view else { return Ok(()) };
        constants.check(shape, grouping(self.aggregate.input.clone(), keys, calls))
    }

    /// Removes the keys and states that an attempt added if it fails.
    pub fn attempt<T>(&mut self, work: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        let (keys, calls) = (self.aggregate.keys.len(), self.aggregate.calls.len());
        let result = work(self);
        if result.is_err() {
            self.aggregate.keys.truncate(keys);
            self.aggregate.calls.truncate(calls);
        }
        result
    }
}

/// As [`may_fail_by_row`], but all time buckets of constant width count as `date_trunc` does.
fn may_fail(expr: &Expr) -> bool {
    let mut expr = expr.clone();
    expr.walk_mut(&mut |part| {
        let is_valid = |arg: &Expr| {
            arg.columns().is_empty() || matches!(arg.data_type(), DataType::Date | DataType::Timestamp | DataType::Instant)
        };
        if let Expr::Function { function, args, .. } = part
            && matches!(
                function,
                Function::Time(TimeFunction::DateBin)
                    | Function::Operator(OperatorFunction::TruncateInZone | OperatorFunction::InstantOf)
            )
            && args.iter().all(is_valid)
        {
            // It fails only if an argument does.
            *function = Function::COALESCE;
        }
    });
    may_fail_by_row(&expr)
}
