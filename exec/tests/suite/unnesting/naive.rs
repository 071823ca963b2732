//! The meaning of plans, row by row.

use std::cell::Cell;
use std::cmp::Ordering;
use std::collections::HashMap;
use std::rc::Rc;

use stoa_functions::{compare, interpret};
use stoa_plan::{
    Aggregate, AggregateCall, AggregateFunction, ColumnId, DataType, Expr, Field, Join, JoinKind, Node, Plan, Query, SortKey,
    SubplanKind, Value, Window, WindowFunction,
};

type Row = Vec<Value>;

/// More pairs of rows than this take too long.
const MOST_PAIRS: usize = 20_000;

/// Columns of the rows around, and the rows of shared subplans.
#[derive(Clone, Default)]
struct Around {
    pairs: Rc<Cell<usize>>,
    columns: HashMap<ColumnId, Value>,
    shared: HashMap<u32, (Vec<Field>, Vec<Row>)>,
}

impl Around {
    fn with(&self, fields: &[Field], row: &[Value]) -> Around {
        let mut around = self.clone();
        around.columns.extend(fields.iter().map(|field| field.id).zip(row.iter().cloned()));
        around
    }

    fn value(&self, expr: &Expr) -> Value {
        let lookup = |expr: &Expr| self.columns.get(&expr.as_column()?).cloned();
        interpret(expr, &lookup).unwrap_or_else(|error| panic!("{error}: {expr:?}"))
    }

    fn holds(&self, condition: &Expr) -> bool {
        self.value(condition) == Value::Bool(true)
    }
}

/// The rows of a query, in the order of its output; nothing if that would take long.
pub fn query(query: &Query) -> Option<Vec<Row>> {
    let mut around = Around::default();
    for subplan in &query.subplans {
        let SubplanKind::Shared(number) = subplan.kind else { panic!("{:?}", subplan.kind) };
        let found = rows(&subplan.plan, &around);
        around.shared.insert(number, (subplan.plan.fields(), found));
    }
    let fields = query.root.fields();
    let places: Vec<usize> =
        query.output.iter().map(|own| fields.iter().position(|field| field.id == own.id).expect("a column")).collect();
    let found = rows(&query.root, &around).into_iter().map(|row| places.iter().map(|at| row[*at].clone()).collect()).collect();
    (around.pairs.get() <= MOST_PAIRS).then_some(found)
}

fn rows(plan: &Plan, around: &Around) -> Vec<Row> {
    match &plan.node {
        Node::Values(values) => values.rows.iter().map(|row| row.iter().map(|value| around.value(value)).collect()).collect(),
        Node::SubplanScan(scan) => {
            let (fields, found) = &around.shared[&scan.subplan];
            let place = |id: &ColumnId| fields.iter().position(|field| field.id == *id).expect("a column");
            found.iter().map(|row| scan.columns.iter().map(|(id, _)| row[place(id)].clone()).collect()).collect()
        }
        Node::Filter { input, predicate } => {
            let fields = input.fields();
            rows(input, around).into_iter().filter(|row| around.with(&fields, row).holds(predicate)).collect()
        }
        Node::Project { input, exprs } => {
            let fields = input.fields();
            let project = |row: Row| {
                let here = around.with(&fields, &row);
                exprs.iter().map(|(_, expr)| here.value(expr)).collect()
            };
            rows(input, around).into_iter().map(project).collect()
        }
        Node::Join(join) => joined(join, around),
        Node::Aggregate(aggregate) => aggregated(aggregate, around),
        Node::Sort { input, keys, fetch, skip } => {
            let sorted = ordered(rows(input, around), &input.fields(), keys, around);
            sorted.into_iter().skip(*skip as usize).take(fetch.map_or(usize::MAX, |rows| rows as usize)).collect()
        }
        Node::Union { inputs, .. } => {
            let each = inputs.iter().flat_map(|(input, ids)| {
                let fields = input.fields();
                let places: Vec<usize> =
                    ids.iter().map(|id| fields.iter().position(|field| field.id == *id).expect("a column")).collect();
                rows(input, around).into_iter().map(move |row| places.iter().map(|at| row[*at].clone()).collect())
            });
            each.collect()
        }
        Node::Window(window) => numbered(window, around),
        other => panic!("no such node is generated: {other:?}"),
    }
}

/// The right side runs once for each row of the left one.
fn joined(join: &Join, around: &Around) -> Vec<Row> {
    let (ours, theirs) = (join.left.fields(), join.right.fields());
    let nothing: Row = theirs.iter().map(|_| Value::Null).collect();
    let mut out = vec![];
    let mut matched: Vec<Row> = vec![];
    for left in rows(&join.left, around) {
        if around.pairs.get() > MOST_PAIRS {
            break;
        }
        let here = around.with(&ours, &left);
        let matches = |right: &Row| {
            let both = here.with(&theirs, right);
            let equal = |(a, b): &(Expr, Expr)| match (both.value(a), both.value(b)) {
                (Value::Null, Value::Null) => join.null_equals_null,
                (Value::Null, _) | (_, Value::Null) => false,
                (x, y) => compare((&x, a.data_type()), (&y, b.data_type())).expect("an order").is_eq(),
            };
            join.on.iter().all(equal) && join.residual.as_ref().is_none_or(|residual| both.holds(residual))
        };
        let right = rows(&join.right, &here);
        around.pairs.set(around.pairs.get() + right.len());
        let found: Vec<Row> = right.into_iter().filter(matches).collect();
        matched.extend(found.iter().cloned());
        match &join.kind {
            JoinKind::LeftSemi if found.is_empty() => {}
            JoinKind::LeftAnti if !found.is_empty() => {}
            JoinKind::LeftSemi | JoinKind::LeftAnti => out.push(left),
            JoinKind::LeftMark(_) => out.push([left, vec![Value::Bool(!found.is_empty())]].concat()),
            JoinKind::Left | JoinKind::Full if found.is_empty() => out.push([left, nothing.clone()].concat()),
            JoinKind::Inner | JoinKind::Left | JoinKind::Full => {
                out.extend(found.into_iter().map(|right| [left.clone(), right].concat()));
            }
            other => panic!("no such join is generated: {other:?}"),
        }
    }
    if join.kind == JoinKind::Full {
        // Rows of the right side may be equal: as many are left over as were not matched by one left row.
        let left: Vec<Row> = rows(&join.left, around);
        for right in rows(&join.right, around) {
            let both = around.with(&theirs, &right);
            let partner = left.iter().any(|left| {
                let both = both.with(&ours, left);
                let equal = |(a, b): &(Expr, Expr)| {
                    let (x, y) = (both.value(a), both.value(b));
                    x != Value::Null && y != Value::Null && x == y
                };
                join.on.iter().all(equal) && join.residual.as_ref().is_none_or(|residual| both.holds(residual))
            });
            if !partner {
                out.push([ours.iter().map(|_| Value::Null).collect(), right].concat());
            }
        }
    }
    out
}

fn aggregated(aggregate: &Aggregate, around: &Around) -> Vec<Row> {
    let fields = aggregate.input.fields();
    let mut groups: Vec<(Row, Vec<Around>)> = vec![];
    if aggregate.keys.is_empty() {
        groups.push((vec![], vec![]));
    }
    for row in rows(&aggregate.input, around) {
        let here = around.with(&fields, &row);
        let key: Row = aggregate.keys.iter().map(|(_, key)| here.value(key)).collect();
        match groups.iter_mut().find(|(known, _)| *known == key) {
            Some((_, members)) => members.push(here),
            None => groups.push((key, vec![here])),
        }
    }
    let row = |(key, members): (Row, Vec<Around>)| {
        let values = aggregate.calls.iter().map(|(_, call)| called(call, &members));
        key.into_iter().chain(values).collect()
    };
    groups.into_iter().map(row).collect()
}

fn called(call: &AggregateCall, members: &[Around]) -> Value {
    let values: Vec<Value> = match call.args.first() {
        Some(arg) => members.iter().map(|member| member.value(arg)).filter(|value| *value != Value::Null).collect(),
        None => members.iter().map(|_| Value::Int(0)).collect(),
    };
    let int = |value: &Value| if let Value::Int(value) = value { *value } else { 0 };
    match call.function {
        AggregateFunction::Count => Value::Int(values.len() as i64),
        _ if values.is_empty() => Value::Null,
        AggregateFunction::Sum => Value::Int(values.iter().map(int).sum()),
        AggregateFunction::Min => Value::Int(values.iter().map(int).min().unwrap_or(0)),
        AggregateFunction::Max => Value::Int(values.iter().map(int).max().unwrap_or(0)),
        other => panic!("no such aggregate is generated: {other:?}"),
    }
}

fn ordered(mut rows: Vec<Row>, fields: &[Field], keys: &[SortKey], around: &Around) -> Vec<Row> {
    let order = |key: &SortKey, a: &Value, b: &Value| match (a, b) {
        (Value::Null, Value::Null) => Ordering::Equal,
        (Value::Null, _) => {
            if key.nulls_first {
                Ordering::Less
            } else {
                Ordering::Greater
            }
        }
        (_, Value::Null) => {
            if key.nulls_first {
                Ordering::Greater
            } else {
                Ordering::Less
            }
        }
        _ => {
            let order = compare((a, DataType::Int64), (b, DataType::Int64)).expect("an order");
            if key.descending { order.reverse() } else { order }
        }
    };
    rows.sort_by(|a, b| {
        let (a, b) = (around.with(fields, a), around.with(fields, b));
        let each = keys.iter().map(|key| order(key, &a.value(&key.expr), &b.value(&key.expr)));
        each.fold(Ordering::Equal, Ordering::then)
    });
    rows
}

/// `row_number()`, the only window function that unnesting makes.
fn numbered(window: &Window, around: &Around) -> Vec<Row> {
    assert!(window.calls.iter().all(|(_, call)| call.function == WindowFunction::RowNumber));
    let fields = window.input.fields();
    let mut counts: HashMap<String, i64> = HashMap::new();
    let mut out = vec![];
    for row in ordered(rows(&window.input, around), &fields, &window.order_by, around) {
        let here = around.with(&fields, &row);
        let key: Row = window.partition_by.iter().map(|key| here.value(key)).collect();
        let count = counts.entry(format!("{key:?}")).or_default();
        *count += 1;
        out.push([row, vec![Value::Int(*count)]].concat());
    }
    out
}
