//! Partial aggregation in plain columns: where the values of all calls come from the values of parts, as a sum does from sums, fragments send
//! those instead of states.
//!
//! Columns are packed, hashed and added up many at a time, states are written and read one by one. Of grouping sets, fragments make the one
//! with all keys, which the others are made of above the exchange.

use crate::functions::ConditionFunction;
use crate::optimizer::predicates::conjunction;
use crate::optimizer::two_steps::{average, average_sum_type, call, column, function, has_room, new_field, sum_type};
use crate::{Aggregate, AggregateCall, AggregateFunction as F, ColumnId, DataType, ExchangeKind, Expr, Field};
use crate::{Literal, Node, Phase, Plan, Query, UnaryOp, Value};

/// Replaces the states of aggregations, where that is possible.
pub(super) fn run(query: &mut Query) {
    let mut next = query.next_column();
    for plan in query.plans_mut() {
        plan.walk_mut(&mut |node| without_states(node, &mut next));
    }
}

/// Whether the calls of an aggregation by keys, over this input, need no states.
pub(super) fn need_no_states(calls: &[(Field, AggregateCall)], input: &Plan) -> bool {
    let mut next = ColumnId(0);
    Sums::new(&mut next, false, input).split(calls)
}

/// The exchange below a final aggregation, and the partial one below that.
fn below(last: &mut Aggregate) -> Option<(&mut ExchangeKind, &mut Aggregate)> {
    let Node::Exchange { input, kind } = &mut last.input.node else { return None };
    let Node::Aggregate(partial) = &mut input.node else { return None };
    (last.phase == Phase::Final && matches!(partial.phase, Phase::Partial | Phase::Local)).then_some((kind, partial))
}

fn without_states(plan: &mut Plan, next: &mut ColumnId) {
    let Node::Aggregate(last) = &mut plan.node else { return };
    let all_keys = |set: &Vec<u32>| (0..last.keys.len() as u32).all(|key| set.contains(&key));
    let has_finest = last.grouping_sets.is_empty() || last.grouping_sets.iter().any(all_keys);
    // Over no rows there is a group, but no part of it.
    let partless = last.keys.is_empty() || !last.grouping_sets.is_empty();
    let (fields, keys, calls) = (last.fields(), last.keys.clone(), last.calls.clone());
    let Some((kind, partial)) = below(last) else { return };
    // Coarser sets cannot be derived from one leaf's share of the finest.
    if !partial.grouping_sets.is_empty() && *kind != ExchangeKind::Gather {
        return;
    }
    let mut sums = Sums::new(next, partless, &partial.input);
    if !has_finest || !sums.split(&calls) {
        return;
    }
    let own: Vec<Field> = keys.iter().map(|(field, key)| new_field(sums.next, &field.name, key.data_type())).collect();
    if let ExchangeKind::Shuffle(by) = kind {
        let renamed = |by: &Expr| keys.iter().zip(&own).find(|((field, _), _)| by.as_column() == Some(field.id));
        *by = by.iter().filter_map(renamed).map(|(_, own)| column(own)).collect();
    }
    if partial.phase == Phase::Partial {
        partial.phase = Phase::Single;
    }
    partial.keys = own.iter().cloned().zip(keys.iter().map(|(_, key)| key.clone())).collect();
    partial.calls = sums.below;
    (partial.grouping_sets, partial.grouping_id) = (vec![], None);
    last.phase = Phase::Single;
    last.keys = keys.into_iter().zip(&own).map(|((field, _), own)| (field, column(own))).collect();
    last.calls = sums.above;
    if !sums.computed.is_empty() {
        let computed =
            |field: &Field| sums.computed.iter().find(|(known, _)| known.id == field.id).map(|(_, value)| value.clone());
        let exprs = fields.iter().map(|field| (field.clone(), computed(field).unwrap_or_else(|| column(field)))).collect();
        let (id, rows) = (plan.id, plan.rows);
        *plan = Plan { id, rows, node: Node::Project { input: Box::new(plan.take()), exprs } };
    }
}

/// The sums in a plan whose type has room for any number of their values, and so for sums of these sums, as eager aggregation makes them.
fn sums_of_parts(plan: &Plan) -> Vec<ColumnId> {
    let mut found = vec![];
    plan.walk(&mut |plan| {
        let Node::Aggregate(aggregate) = &plan.node else { return };
        found.extend(aggregate.calls.iter().filter(|(_, call)| has_room(call)).map(|(field, _)| field.id));
    });
    found
}

impl AggregateCall {
    /// Its value for a group of one row, if it is a call that leaves compute of the parts of groups.
    #[must_use]
    pub fn of_one_row(&self) -> Option<Expr> {
        let number = |number| Expr::Literal(Literal { ty: DataType::Int64, value: Value::Int(number) }).cast(self.ty);
        let (value, otherwise, counted) = match self.function {
            _ if self.distinct => return None,
            F::Count => (number(1), Some(Box::new(number(0))), &self.args[..]),
            F::Sum | F::Min | F::Max | F::BoolAnd | F::BoolOr | F::BitAnd | F::BitOr | F::BitXor => {
                (self.args.first()?.clone().cast(self.ty), None, &[][..])
            }
            _ => return None,
        };
        let are_there = counted.iter().map(|arg| Expr::Unary { op: UnaryOp::IsNotNull, input: Box::new(arg.clone()) });
        // Arguments are not computed for the rows that a filter drops, where they might fail.
        let when =
            |value, condition| Expr::Case { branches: vec![(condition, value)], otherwise: otherwise.clone(), ty: self.ty };
        Some(conjunction(are_there).into_iter().chain(self.filter.clone()).fold(value, when))
    }
}

/// The calls below and above the exchange, and what is computed of the latter.
pub(super) struct Sums<'a> {
    next: &'a mut ColumnId,
    /// Whether a group may have no parts.
    partless: bool,
    /// Columns that are sums of parts already.
    of_parts: Vec<ColumnId>,
    pub below: Vec<(Field, AggregateCall)>,
    pub above: Vec<(Field, AggregateCall)>,
    pub computed: Vec<(Field, Expr)>,
}

impl<'a> Sums<'a> {
    pub fn new(next: &'a mut ColumnId, partless: bool, input: &Plan) -> Sums<'a> {
        Sums { next, partless, of_parts: sums_of_parts(input), below: vec![], above: vec![], computed: vec![] }
    }

    /// Splits calls; false if one of them needs a state.
    pub fn split(&mut self, calls: &[(Field, AggregateCall)]) -> bool {
        calls.iter().all(|(field, of)| self.call(field, of).is_some())
    }

    /// The value of a call below the exchange.
    fn part(&mut self, call: AggregateCall) -> Expr {
        if let Some((field, _)) = self.below.iter().find(|(_, known)| *known == call) {
            return column(field);
        }
        let field = new_field(self.next, "part", call.ty);
        self.below.push((field.clone(), call));
        column(&field)
    }

    /// The value of a call above the exchange.
    fn all(&mut self, function: F, part: Expr, ty: DataType) -> Expr {
        let field = new_field(self.next, "all", ty);
        self.above.push((field.clone(), call(function, vec![part], ty)));
        column(&field)
    }

    /// Splits a call whose value for a group comes from those of its parts; `None`: it is not one.
    fn call(&mut self, field: &Field, of: &AggregateCall) -> Option<()> {
        if of.distinct || !of.order_by.is_empty() {
            return None;
        }
        let above = match of.function {
            F::Count if self.partless => {
                let counts = self.part(of.clone());
                let count = self.all(F::Sum, counts, of.ty);
                self.computed.push((field.clone(), function(ConditionFunction::Coalesce, count, 0)));
                return Some(());
            }
            F::Count => call(F::Sum, vec![self.part(of.clone())], of.ty),
            F::Sum => {
                let value = of.args.first()?;
                let is_part = value.as_column().is_some_and(|id| self.of_parts.contains(&id));
                let ty = sum_type(value).or_else(|| is_part.then(|| value.data_type()))?;
                call(F::Sum, vec![self.part(AggregateCall { ty, ..of.clone() })], of.ty)
            }
            F::Avg => {
                let average = self.average(of)?;
                self.computed.push((field.clone(), average));
                return Some(());
            }
            F::Min | F::Max | F::BoolAnd | F::BoolOr | F::BitAnd | F::BitOr | F::BitXor if of.ty != DataType::Null => {
                call(of.function, vec![self.part(of.clone())], of.ty)
            }
            _ => return None,
        };
        self.above.push((field.clone(), above));
        Some(())
    }

    /// An average as the quotient of a sum and a count.
    fn average(&mut self, of: &AggregateCall) -> Option<Expr> {
        let ty = average_sum_type(of)?;
        let sums = self.part(AggregateCall { function: F::Sum, ty, ..of.clone() });
        let counts = self.part(AggregateCall { function: F::Count, ty: DataType::Int64, ..of.clone() });
        Some(average(self.all(F::Sum, sums, ty), self.all(F::Sum, counts, DataType::Int64)))
    }
}
