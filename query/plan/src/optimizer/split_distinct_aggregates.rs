//! Distinct aggregates and all others of a grouping, each computed for itself.
//!
//! Leaves have to send each other the distinct arguments, and would send parts of the other aggregates with each of them. Rows of a table are
//! rather read several times: once for each distinct argument, and once for all else. Over joins that multiply rows, each
//! part can be grouped early: see [`super::eager_aggregation`].

use super::estimate::Estimator;
use super::predicates::is_volatile;
use super::two_steps::{call, column};
use crate::copies::{copied, rename};
use crate::{Aggregate, AggregateCall, AggregateFunction, ColumnId, DataType, Expr, Field, Literal, Node, Phase, Plan, Value};

/// Whether an aggregation has parts, over rows that cost little to read again.
pub(super) fn is_worthwhile(aggregate: &Aggregate, arguments: &[Expr], estimator: &Estimator<'_>) -> bool {
    let input = estimator.plan(&aggregate.input);
    let groups = aggregate.keys.iter().map(|(_, key)| input.distinct(key)).product::<f64>().min(input.rows);
    groups <= estimator.costs.max_cached_table && is_scanned(&aggregate.input) && has_parts(aggregate, arguments)
}

/// Whether there are other aggregates beside those of one distinct argument, and each can be computed for itself.
pub(super) fn has_parts(aggregate: &Aggregate, arguments: &[Expr]) -> bool {
    let can_be_apart = |call: &AggregateCall| {
        let is_plain = call.filter.is_none() && call.order_by.is_empty();
        !matches!(call.ty, DataType::Interval | DataType::Null) && !call.ty.is_nested() && (is_plain || !call.distinct)
    };
    aggregate.grouping_sets.is_empty()
        && crate::is_repeatable(&aggregate.input)
        && !aggregate.keys.iter().any(|(_, key)| is_volatile(key))
        && (arguments.len() > 1 || aggregate.calls.iter().any(|(_, call)| !call.distinct))
        && aggregate.calls.iter().all(|(_, call)| can_be_apart(call))
}

/// Whether the rows are those of a table.
fn is_scanned(plan: &Plan) -> bool {
    match &plan.node {
        Node::Scan(scan) => !scan.is_external(),
        Node::Filter { input, .. } | Node::Project { input, .. } => is_scanned(input),
        _ => false,
    }
}

/// Makes columns.
struct Columns<'a>(&'a mut ColumnId);

impl Columns<'_> {
    fn column(&mut self, of: &Field) -> Field {
        let id = *self.0;
        self.0.0 += 1;
        Field { id, nullable: true, ..of.clone() }
    }

    fn grouped(&mut self, input: Plan, keys: &[(Field, Expr)]) -> (Plan, Vec<(Field, Expr)>) {
        let keys: Vec<(Field, Expr)> = keys.iter().map(|(field, key)| (self.column(field), key.clone())).collect();
        let own = keys.iter().map(|(field, _)| (field.clone(), column(field))).collect();
        (aggregated(input, keys, vec![]), own)
    }

    /// Groups with the values of some calls, and NULL for all others: the ids of the keys and of all calls.
    fn side(&mut self, input: Plan, keys: &[(Field, Expr)], calls: &[(Field, Option<AggregateCall>)]) -> (Plan, Vec<ColumnId>) {
        let keys: Vec<(Field, Expr)> = keys.iter().map(|(field, key)| (self.column(field), key.clone())).collect();
        let (mut made, mut exprs) = (vec![], vec![]);
        for (field, _) in &keys {
            exprs.push((self.column(field), column(field)));
        }
        for (field, call) in calls {
            let value = match call {
                Some(call) => {
                    let own = self.column(field);
                    let value = column(&own);
                    made.push((own, call.clone()));
                    value
                }
                None => Expr::Literal(Literal { ty: field.ty, value: Value::Null }),
            };
            exprs.push((self.column(field), value));
        }
        let ids = exprs.iter().map(|(field, _)| field.id).collect();
        (Plan::new(Node::Project { input: Box::new(aggregated(input, keys, made)), exprs }), ids)
    }
}

fn aggregated(input: Plan, keys: Vec<(Field, Expr)>, calls: Vec<(Field, AggregateCall)>) -> Plan {
    let (grouping_sets, grouping_id) = (vec![], None);
    Plan::new(Node::Aggregate(Box::new(Aggregate { input, keys, grouping_sets, grouping_id, calls, phase: Phase::Single })))
}

/// The groups with the values of the calls that have this distinct argument, over a copy of the input.
fn of_argument(aggregate: &Aggregate, keys: &[(Field, Expr)], argument: &Expr, next: &mut ColumnId) -> (Plan, Vec<ColumnId>) {
    let (again, ids) = copied(&aggregate.input, next);
    let mut columns = Columns(next);
    let named = Field { id: *columns.0, name: "distinct".to_owned(), ty: argument.data_type(), nullable: true };
    let mut by: Vec<(Field, Expr)> = keys.iter().cloned().chain([(named, argument.clone())]).collect();
    by.iter_mut().for_each(|(_, key)| rename(key, &ids));
    let (arguments, mut by) = columns.grouped(again, &by);
    let value = by.pop().map(|(_, value)| value);
    let distinct = |(field, of): &(Field, AggregateCall)| {
        let is_own = of.distinct && of.args.first() == Some(argument);
        (field.clone(), is_own.then(|| call(of.function, value.iter().cloned().collect(), of.ty)))
    };
    columns.side(arguments, &by, &aggregate.calls.iter().map(distinct).collect::<Vec<_>>())
}

/// The groups of all, put together: each aggregate has its value in one of them.
pub(super) fn plan(aggregate: &mut Aggregate, arguments: &[Expr], next: &mut ColumnId) -> Plan {
    let keys = aggregate.keys.iter().map(|(field, key)| (Field { ty: key.data_type(), ..field.clone() }, key.clone()));
    let keys: Vec<(Field, Expr)> = keys.collect();
    let mut inputs: Vec<_> = arguments.iter().map(|argument| of_argument(aggregate, &keys, argument, next)).collect();
    let mut columns = Columns(next);
    let plain = |(field, of): &(Field, AggregateCall)| (field.clone(), (!of.distinct).then(|| of.clone()));
    let plain: Vec<_> = aggregate.calls.iter().map(plain).collect();
    if plain.iter().any(|(_, call)| call.is_some()) {
        inputs.insert(0, columns.side(aggregate.input.take(), &keys, &plain));
    }

    let both = keys.iter().map(|(field, _)| field).chain(aggregate.calls.iter().map(|(field, _)| field));
    let fields: Vec<Field> = both.map(|field| columns.column(field)).collect();
    let (of_keys, of_calls) = fields.split_at(keys.len());
    let one = |own: &Field| call(AggregateFunction::Max, vec![column(own)], own.ty);
    let keys = aggregate.keys.iter().zip(of_keys).map(|((field, _), own)| (field.clone(), column(own))).collect();
    let calls = aggregate.calls.iter().zip(of_calls).map(|((field, _), own)| (field.clone(), one(own))).collect();
    aggregated(Plan::new(Node::Union { inputs, fields: fields.clone() }), keys, calls)
}
