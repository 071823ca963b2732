//! Numeric comparison of the 256-bit decimals in files. They are read as TEXT, the only type that keeps all their digits.

use std::collections::HashSet;

use stoa_plan::functions::{ConditionFunction as C, Function, OperatorFunction};
use stoa_plan::{
    AggregateCall, AggregateFunction as F, BinaryOp, ColumnId, DataType, Expr, Field, Literal, Node, Plan, Query, SortKey, Value,
    WindowFunction as W,
};

use super::columns::Columns;
use super::expression::constant_text;
use super::keys::Purpose;
use super::literals::folded;

/// Compares and sorts [`Columns::wide_decimals`], and the columns that pass their values on, by number keys.
pub(super) fn compare_as_numbers(query: &mut Query, columns: &Columns) {
    if columns.wide_decimals.is_empty() {
        return;
    }
    let (mut decimals, mut known) = (Decimals { ids: columns.wide_decimals.clone(), columns }, 0);
    while known < decimals.ids.len() {
        known = decimals.ids.len();
        for plan in query.plans() {
            plan.walk(&mut |node| {
                let derived = decimals.derived(node);
                decimals.ids.extend(derived);
            });
        }
    }
    for plan in query.plans_mut() {
        plan.walk_mut(&mut |node| {
            decimals.lower_node(node);
            node.expressions_mut().into_iter().for_each(|expr| expr.walk_mut(&mut |expr| decimals.lower_comparison(expr)));
        });
    }
}

fn key(value: &Expr) -> Expr {
    let function = Function::Operator(OperatorFunction::NumberKey);
    folded(Expr::Function { function, args: vec![value.clone()], ty: DataType::Binary })
}

fn is_number_or_null(value: &Expr) -> bool {
    matches!(value, Expr::Literal(Literal { value: Value::Null, .. }))
        || constant_text(value).is_some_and(|text| text.parse::<f64>().is_ok_and(f64::is_finite))
}

fn returns_argument(function: F) -> bool {
    matches!(function, F::Min | F::Max | F::AnyValue | F::FirstValue | F::LastValue | F::Mode)
}

/// The columns that hold such decimals.
struct Decimals<'c> {
    ids: HashSet<ColumnId>,
    columns: &'c Columns,
}

impl Decimals<'_> {
    fn has(&self, value: &Expr) -> bool {
        match value {
            _ if value.data_type() != DataType::Utf8 => false,
            Expr::Column(id, _) => self.ids.contains(id),
            Expr::Parameter(id, _) => self.columns.parameters.get(id.0 as usize).is_some_and(|(id, _)| self.ids.contains(id)),
            Expr::Case { branches, otherwise, .. } => {
                self.has_all(branches.iter().map(|(_, result)| result).chain(otherwise.as_deref()))
            }
            Expr::Function {
                function: Function::COALESCE | Function::Condition(C::Greatest | C::Least | C::NullIf),
                args,
                ..
            } => self.has_all(args),
            _ => false,
        }
    }

    /// Whether there is a decimal, and nothing but numeric literals beside the decimals.
    fn has_all<'e>(&self, values: impl IntoIterator<Item = &'e Expr>) -> bool {
        let mut others = values.into_iter().filter(|value| !is_number_or_null(value)).peekable();
        others.peek().is_some() && others.all(|value| self.has(value))
    }

    /// The columns of a node that take their values from known decimals.
    fn derived(&self, plan: &Plan) -> Vec<ColumnId> {
        let passed = |(field, value): &(Field, Expr)| self.has(value).then_some(field.id);
        match &plan.node {
            Node::Project { exprs, .. } => exprs.iter().filter_map(passed).collect(),
            Node::Aggregate(groups) => {
                let calls = groups.calls.iter().filter(|(_, call)| returns_argument(call.function) && self.has_all(&call.args));
                groups.keys.iter().filter_map(passed).chain(calls.map(|(field, _)| field.id)).collect()
            }
            Node::Window(window) => {
                let calls = window.calls.iter().filter(|(_, call)| match call.function {
                    W::Aggregate(function) => returns_argument(function) && self.has_all(&call.args),
                    // The value and the default, without the offset between them.
                    _ => self.has_all(call.args.iter().step_by(2)),
                });
                calls.map(|(field, _)| field.id).collect()
            }
            Node::SubplanScan(scan) => {
                scan.columns.iter().filter(|(id, _)| self.ids.contains(id)).map(|(_, field)| field.id).collect()
            }
            Node::Union { inputs, fields } => {
                let is_decimal = |at: &usize| inputs.iter().all(|(_, ids)| self.ids.contains(&ids[*at]));
                (0..fields.len()).filter(is_decimal).map(|at| fields[at].id).collect()
            }
            _ => vec![],
        }
    }

    fn lower_node(&self, plan: &mut Plan) {
        match &mut plan.node {
            Node::Sort { keys, .. } => self.lower_order(keys),
            Node::Aggregate(groups) => groups.calls.iter_mut().for_each(|(_, call)| self.lower_call(call)),
            Node::Window(window) => {
                self.lower_order(&mut window.order_by);
                for (_, call) in &mut window.calls {
                    if call.key_position() == Some(call.args.len()) && self.has(&call.args[0]) {
                        call.args.push(key(&call.args[0]));
                    }
                }
            }
            Node::Join(join) | Node::AsofJoin(join) => {
                for pair in &mut join.on {
                    if self.has_all([&pair.0, &pair.1]) {
                        *pair = (key(&pair.0), key(&pair.1));
                    }
                }
            }
            _ => {}
        }
    }

    fn lower_order(&self, keys: &mut [SortKey]) {
        for sort in keys.iter_mut().filter(|sort| self.has(&sort.expr)) {
            sort.expr = key(&sort.expr);
        }
    }

    fn lower_call(&self, call: &mut AggregateCall) {
        if matches!(call.function, F::Min | F::Max) && self.has_all(&call.args) {
            call.order_by = vec![SortKey { expr: call.args[0].clone(), descending: call.function == F::Max, nulls_first: false }];
            (call.function, call.distinct) = (F::FirstValue, false);
        }
        self.lower_order(&mut call.order_by);
    }

    fn lower_comparison(&self, expr: &mut Expr) {
        let is_numeric = match &*expr {
            Expr::Binary { op, left, right, .. } => match Purpose::of(*op) {
                Some(Purpose::Order) => self.has(left) || self.has(right),
                Some(Purpose::Equality) => self.has_all([&**left, &**right]),
                None => false,
            },
            Expr::InList { input, list, .. } => self.has_all(list.iter().chain([&**input])),
            Expr::Function { function: function @ Function::Condition(C::Greatest | C::Least), args, .. }
                if self.has_all(args) =>
            {
                let best =
                    Box::new(Expr::Function { function: *function, args: args.iter().map(key).collect(), ty: DataType::Binary });
                let is_best = |arg: &Expr| Expr::Binary {
                    op: BinaryOp::Eq,
                    left: Box::new(key(arg)),
                    right: best.clone(),
                    ty: DataType::Bool,
                };
                let branches = args.iter().map(|arg| (is_best(arg), arg.clone())).collect();
                *expr = Expr::Case { branches, otherwise: None, ty: DataType::Utf8 };
                false
            }
            _ => false,
        };
        if is_numeric {
            for operand in expr.children_mut() {
                *operand = key(operand);
            }
        }
    }
}
