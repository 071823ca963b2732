//! Key lowering. Operators compare, hash and sort scalars by their stored form, so wherever a plan compares JSON, collated text or
//! nested values, a comparison key takes their place.
//!
//! Where the value itself is part of the result, it is decoded from the key or, if equal values can differ, taken from one of the rows.

use stoa_plan::functions::{Function, JsonFunction, NestedFunction, OperatorFunction};
use stoa_plan::keys::{from_bytes, is_invertible, sort_key};
use stoa_plan::{
    Aggregate, AggregateCall, AggregateFunction as F, BinaryOp, ColumnId, DataType, Expr, Field, Node, Plan, Query, Recursive,
    SortKey, UnaryOp, WindowCall, WindowFunction,
};

use super::aggregates::{normalized, one_of};
use super::literals::{folded, plain_text};
use super::{column, extended, integer};

/// What a key must preserve.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    Equality,
    Order,
}

impl Purpose {
    /// `None` unless the operator is a comparison.
    pub(super) fn of(op: BinaryOp) -> Option<Purpose> {
        match op {
            BinaryOp::Eq | BinaryOp::NotEq | BinaryOp::IsDistinctFrom | BinaryOp::IsNotDistinctFrom => Some(Purpose::Equality),
            BinaryOp::Lt | BinaryOp::LtEq | BinaryOp::Gt | BinaryOp::GtEq => Some(Purpose::Order),
            _ => None,
        }
    }
}

/// Whether values of a type are compared by a key.
pub(super) fn has_key(ty: DataType) -> bool {
    ty.is_json() || ty.is_nested() || matches!(ty, DataType::Collated(_))
}

/// A scalar that compares as the value does, and is NULL where the value is.
pub(super) fn comparison_key(value: Expr, purpose: Purpose) -> Expr {
    match value.data_type() {
        // A key must lose the collation, or it would be lowered again.
        DataType::Collated(collation) if collation.is_binary() => plain_text(value),
        DataType::Collated(collation) => folded(value.collation_key(collation)),
        ty if ty.is_json() => json_key(value, purpose),
        ty if ty.is_nested() => folded(sort_key(value)),
        _ => value,
    }
}

/// The equality key of any type as bytes, which are never empty.
pub(super) fn key_bytes(value: Expr) -> Expr {
    match value.data_type() {
        DataType::Null => super::null(DataType::Binary),
        _ => folded(sort_key(comparison_key(value, Purpose::Equality))),
    }
}

/// One equality key for a row of values. NULLs in it are equal.
pub(super) fn row_key(values: Vec<Expr>) -> Expr {
    let (args, ty) = (values.into_iter().map(key_bytes).collect(), DataType::list(DataType::Binary));
    sort_key(Expr::Function { function: Function::Nested(NestedFunction::ListValue), args, ty })
}

/// Bytes that are equal only for identical values. [`from_bytes`] restores the value.
pub(super) fn exact_bytes(value: Expr) -> Expr {
    Expr::Function { function: Function::Operator(OperatorFunction::ToBytes), args: vec![value], ty: DataType::Binary }
}

fn json_key(value: Expr, purpose: Purpose) -> Expr {
    // A string that was just quoted is in normal form already.
    if let (Purpose::Equality, Expr::Function { function: Function::Json(JsonFunction::Part), args, .. }) = (purpose, &value)
        && let [Expr::Function { function: quote @ Function::Json(JsonFunction::Quote), args, .. }] = &args[..]
    {
        return Expr::Function { function: *quote, args: args.clone(), ty: DataType::Utf8 };
    }
    let (function, ty) = match purpose {
        Purpose::Equality => (JsonFunction::Normal, DataType::Utf8),
        Purpose::Order => (JsonFunction::Key, DataType::Binary),
    };
    folded(Expr::Function { function: Function::Json(function), args: vec![value], ty })
}

fn replace(value: &mut Expr, purpose: Purpose) {
    if has_key(value.data_type()) {
        *value = comparison_key(std::mem::replace(value, integer(0)), purpose);
    }
}

/// Replaces all compared values of a query with their keys. Plans from the binder have them already.
pub fn lower_keys(query: &mut Query) {
    let first_new = query.next_column();
    let mut next = first_new;
    for plan in query.plans_mut() {
        plan.walk_mut(&mut |node| {
            lower_node(node, first_new, &mut next);
            node.expressions_mut().into_iter().for_each(|expr| expr.walk_mut(&mut lower_comparison));
        });
    }
}

fn lower_comparison(expr: &mut Expr) {
    let purpose = match expr {
        Expr::Binary { op, .. } => Purpose::of(*op),
        Expr::Lambda(call) => return call.body.walk_mut(&mut lower_comparison),
        Expr::InList { .. } => Some(Purpose::Equality),
        _ => None,
    };
    if let Some(purpose) = purpose {
        expr.children_mut().into_iter().for_each(|operand| replace(operand, purpose));
    }
}

/// Group keys with an id from `first_new` on have been lowered.
fn lower_node(plan: &mut Plan, first_new: ColumnId, next: &mut ColumnId) {
    match &mut plan.node {
        Node::Aggregate(aggregate) if aggregate.keys.iter().any(|(field, key)| field.id < first_new && needs_restoring(key)) => {
            // The walk reaches the aggregation again, below the projection.
            let exprs = Grouping { aggregate, next }.lower();
            *plan = Plan::new(Node::Project { input: Box::new(plan.take()), exprs });
        }
        Node::Aggregate(aggregate) => {
            aggregate.calls.iter_mut().for_each(|(_, call)| lower_call(call));
        }
        Node::Recursive(recursive) if recursive.distinct && recursive.fields.iter().any(is_keyed_text) => {
            let exprs = lower_recursion(recursive, next);
            *plan = Plan::new(Node::Project { input: Box::new(plan.take()), exprs });
        }
        Node::Sort { keys, .. } => lower_order(keys),
        Node::Window(window) => {
            window.partition_by.iter_mut().for_each(|key| replace(key, Purpose::Equality));
            lower_order(&mut window.order_by);
            window.calls.iter_mut().for_each(|(_, call)| lower_window_call(call));
        }
        Node::Join(join) | Node::AsofJoin(join) => {
            join.on.iter_mut().flat_map(|(left, right)| [left, right]).for_each(|key| replace(key, Purpose::Equality));
        }
        _ => {}
    }
}

/// Whether a group key differs from the value. The executor itself makes the keys of floats and intervals.
fn needs_restoring(value: &Expr) -> bool {
    has_key(value.data_type()) || value.has_variants()
}

fn lower_order(keys: &mut Vec<SortKey>) {
    for mut key in std::mem::take(keys) {
        if key.expr.data_type().has_numbered_labels() {
            key.expr = super::numbered::as_number(key.expr);
        }
        let Some((is_null, fields)) = split_struct(&key.expr) else {
            keys.push(SortKey { expr: comparison_key(key.expr, Purpose::Order), ..key });
            continue;
        };
        keys.extend(is_null.map(|expr| SortKey { expr, descending: key.nulls_first, nulls_first: false }));
        let descending = key.descending;
        let mut fields = fields.into_iter().map(|expr| SortKey { expr, descending, nulls_first: descending }).collect();
        lower_order(&mut fields);
        keys.append(&mut fields);
    }
}

/// The NULL test and the fields of a struct, if reading them repeats no work. As separate keys, fields keep the fast paths for
/// integers and dictionaries.
fn split_struct(value: &Expr) -> Option<(Option<Expr>, Vec<Expr>)> {
    const MAX_FIELDS: usize = 8;
    let DataType::Struct(ty) = value.data_type() else { return None };
    let is_plain = |ty: DataType| is_invertible(ty) && ty != DataType::Null;
    if ty.fields().len() > MAX_FIELDS || !ty.fields().iter().all(|(_, ty)| is_plain(*ty)) {
        return None;
    }
    match value {
        Expr::Function { function: Function::Nested(NestedFunction::StructPack), args, .. } => Some((None, args.clone())),
        Expr::Column(..) => {
            let function = Function::Nested(NestedFunction::StructExtract);
            let field = |(at, (_, ty)): (i64, &(String, DataType))| Expr::Function {
                function,
                args: vec![value.clone(), integer(at)],
                ty: *ty,
            };
            Some((Some(unary(UnaryOp::IsNull, value.clone())), (0..).zip(ty.fields()).map(field).collect()))
        }
        _ => None,
    }
}

fn lower_call(call: &mut AggregateCall) {
    match (call.function, &call.args[..]) {
        (F::Min | F::Max, [arg]) if has_key(arg.data_type()) => *call = normalized(call.clone()),
        // The executor counts the rows of each order key.
        (F::Mode, [arg]) if has_key(arg.data_type()) => {
            call.order_by =
                vec![SortKey { expr: comparison_key(arg.clone(), Purpose::Order), descending: false, nulls_first: false }];
        }
        _ => lower_counted(call.function, call.distinct, &mut call.args),
    }
    lower_order(&mut call.order_by);
}

fn lower_counted(function: F, distinct: bool, args: &mut [Expr]) {
    if function == F::ApproxDistinct || function == F::Count && distinct {
        args.iter_mut().for_each(|arg| replace(arg, Purpose::Equality));
    }
}

fn lower_window_call(call: &mut WindowCall) {
    let WindowFunction::Aggregate(function) = call.function else { return };
    lower_counted(function, call.distinct, &mut call.args);
    if call.key_position() == Some(call.args.len()) && has_key(call.args[0].data_type()) {
        call.args.push(comparison_key(call.args[0].clone(), Purpose::Order));
    }
}

/// Rewrites the keys of an aggregation.
struct Grouping<'a> {
    aggregate: &'a mut Aggregate,
    next: &'a mut ColumnId,
}

impl Grouping<'_> {
    /// Returns the projection that restores the aggregation's columns.
    fn lower(mut self) -> Vec<(Field, Expr)> {
        let mut outputs: Vec<_> = self.aggregate.fields().into_iter().map(|field| (field.clone(), column(&field))).collect();
        for ((field, value), (_, output)) in std::mem::take(&mut self.aggregate.keys).into_iter().zip(&mut outputs) {
            if needs_restoring(&value) {
                *output = self.group_by(&field.name, value);
            } else {
                self.aggregate.keys.push((field, value));
            }
        }
        outputs
    }

    /// Adds the keys of a value, and returns its expression for each group.
    fn group_by(&mut self, name: &str, value: Expr) -> Expr {
        let (ty, has_sets) = (value.data_type(), !self.aggregate.grouping_sets.is_empty());
        if let Some((is_null, fields)) = split_struct(&value).filter(|_| !has_sets) {
            let is_present = is_null.map(|is_null| unary(UnaryOp::Not, self.group_by(name, is_null)));
            let args = fields.into_iter().map(|field| self.group_by(name, field)).collect();
            return only_if(is_present, Expr::Function { function: Function::Nested(NestedFunction::StructPack), args, ty });
        }
        let key = comparison_key(value.clone(), Purpose::Equality);
        let field = new_field(self.next, name, key.data_type());
        let grouped = column(&field);
        self.aggregate.keys.push((field, key));
        if !value.has_variants() {
            return if ty.is_nested() { from_bytes(grouped, ty) } else { grouped };
        }
        // The smallest spelling of a text is the same in every run, and so is the greater of two zeros.
        let call = match ty.stored() {
            DataType::Utf8 => AggregateCall { function: F::Min, ..one_of(&value.cast(DataType::Utf8)) },
            DataType::Float32 | DataType::Float64 => AggregateCall { function: F::Max, ..one_of(&value) },
            _ => one_of(&value),
        };
        let field = new_field(self.next, name, call.ty);
        let representative = column(&field);
        self.aggregate.calls.push((field, call));
        only_if(has_sets.then(|| unary(UnaryOp::IsNotNull, grouped)), representative)
    }
}

fn is_keyed_text(field: &Field) -> bool {
    has_key(field.ty) && !field.ty.is_nested()
}

/// A recursive UNION compares whole rows, and has no key expressions. Collated text and JSON therefore pass through it in a
/// list of one element, which keeps their type. Returns the projection that unwraps the result.
fn lower_recursion(recursive: &mut Recursive, next: &mut ColumnId) -> Vec<(Field, Expr)> {
    let Recursive { seed, step, number, fields, .. } = recursive;
    for (plan, ids) in [seed, &mut *step] {
        let mut lists = vec![];
        for (id, field) in ids.iter_mut().zip(&*fields).filter(|(_, field)| is_keyed_text(field)) {
            let (ty, args) = (DataType::list(field.ty), vec![Expr::Column(*id, field.ty)]);
            let list = new_field(next, &field.name, ty);
            *id = list.id;
            lists.push((list, Expr::Function { function: Function::Nested(NestedFunction::ListValue), args, ty }));
        }
        *plan = extended(plan.take(), lists);
    }
    let outputs: Vec<_> = fields.iter_mut().map(|field| unwrapped(field, next)).collect();
    let renamed = |id: ColumnId| outputs.iter().position(|(field, _)| field.id == id).map_or(id, |at| fields[at].id);
    step.0.walk_mut(&mut |node| {
        if let Node::SubplanScan(scan) = &mut node.node
            && scan.subplan == *number
            && scan.columns.iter().any(|(_, field)| is_keyed_text(field))
        {
            scan.columns.iter_mut().for_each(|(id, _)| *id = renamed(*id));
            let exprs = scan.columns.iter_mut().map(|(_, field)| unwrapped(field, next)).collect();
            *node = Plan::new(Node::Project { input: Box::new(node.take()), exprs });
        }
    });
    outputs
}

/// Replaces such a column with a list column. Returns the original column and its value.
fn unwrapped(field: &mut Field, next: &mut ColumnId) -> (Field, Expr) {
    let (original, ty) = (field.clone(), field.ty);
    if !is_keyed_text(field) {
        return (original, column(field));
    }
    *field = new_field(next, &field.name, DataType::list(ty));
    (
        original,
        Expr::Function { function: Function::Nested(NestedFunction::ListExtract), args: vec![column(field), integer(1)], ty },
    )
}

fn new_field(next: &mut ColumnId, name: &str, ty: DataType) -> Field {
    let id = *next;
    next.0 = id.0.saturating_add(1);
    Field { id, name: name.to_owned(), ty, nullable: true }
}

fn unary(op: UnaryOp, input: Expr) -> Expr {
    Expr::Unary { op, input: Box::new(input) }
}

fn only_if(condition: Option<Expr>, value: Expr) -> Expr {
    match condition {
        Some(condition) => Expr::Case { ty: value.data_type(), branches: vec![(condition, value)], otherwise: None },
        None => value,
    }
}
