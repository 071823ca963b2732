//! Checks of plan nodes.

use super::expression::{Scope, boolean, check as check_expression};
use super::{Check, Columns, Context, ValidateError, add, columns, find, same_type};
use crate::names::LocalName;
use crate::optimizer::two_steps::as_it_is;
use crate::{
    Aggregate, AggregateCall, AggregateFunction, ColumnId, DataType, ExchangeKind, Expr, Field, Join, JoinKind, Node, Phase,
    Recursive,
};
use crate::{Generate, Plan, Scan, SortKey, SubplanScan, TableFunction, Values};

/// How messages name a node.
pub(super) fn place(plan: &Plan) -> String {
    let kind = match &plan.node {
        Node::Scan(scan) => return format!("node {}, scan of {}", plan.id.0, scan.table),
        Node::Values(_) => "values",
        Node::SubplanScan(_) => "scan of a subplan",
        Node::Filter { .. } => "filter",
        Node::Project { .. } => "project",
        Node::Join(_) => "join",
        Node::AsofJoin(_) => "ASOF join",
        Node::Aggregate(_) => "aggregate",
        Node::Sort { .. } => "sort",
        Node::Limit { .. } => "limit",
        Node::Union { .. } => "union",
        Node::Repeat { .. } => "repeat",
        Node::Generate(_) => "generate",
        Node::Recursive(_) => "recursive",
        Node::Window(_) => "window",
        Node::Exchange { .. } => "exchange",
    };
    format!("node {}, {kind}", plan.id.0)
}

/// Checks a tree, inputs first; returns the columns that its root produces.
pub(super) fn check(plan: &Plan, context: &mut Context) -> Result<Columns, ValidateError> {
    let mut inputs = Vec::new();
    for (at, input) in plan.inputs().into_iter().enumerate() {
        if let (Node::Recursive(node), 1) = (&plan.node, at) {
            rounds(node, context).map_err(|problem| ValidateError { place: place(plan), problem })?;
        }
        inputs.push(check(input, context)?);
    }
    one(plan, inputs, context).map_err(|problem| ValidateError { place: place(plan), problem })
}

/// Makes the rows of a round known to the step.
fn rounds(recursive: &Recursive, context: &mut Context) -> Check {
    match context.shared.insert(recursive.number, columns(&recursive.fields)?) {
        None => Ok(()),
        Some(_) => Err("duplicate subplan ID".into()),
    }
}

/// Checks the inputs of a node with these columns, which each input lists by its own ids.
fn one_behind_the_other<'a>(inputs: impl Iterator<Item = (&'a Vec<ColumnId>, &'a Columns)>, fields: &[Field]) -> Check<Columns> {
    for (ids, found) in inputs {
        if ids.len() != fields.len() {
            return Err(format!("an input has {} columns, the node has {}", ids.len(), fields.len()));
        }
        ids.iter().zip(fields).try_for_each(|(id, field)| same_type(find(found, *id)?, field))?;
    }
    columns(fields)
}

/// Checks one node over the columns of its inputs.
fn one(plan: &Plan, mut inputs: Vec<Columns>, context: &mut Context) -> Check<Columns> {
    if plan.id.0 != 0 && !context.nodes.insert(plan.id) {
        return Err("duplicate node ID".into());
    }
    if plan.rows.is_nan() || plan.rows < 0.0 {
        return Err(format!("the estimate of rows is {}", plan.rows));
    }
    let context = &*context;
    match &plan.node {
        Node::Scan(node) => scan(node, context),
        Node::Values(node) => values(node, context),
        Node::SubplanScan(node) => subplan_scan(node, context),
        Node::Join(node) => {
            let (right, left) = (inputs.pop().unwrap_or_default(), inputs.pop().unwrap_or_default());
            join(node, left, right, context)
        }
        Node::AsofJoin(node) => {
            let (right, left) = (inputs.pop().unwrap_or_default(), inputs.pop().unwrap_or_default());
            asof_order(node, &left, &right, context)?;
            join(node, left, right, context)
        }
        Node::Union { inputs: nodes, fields } => one_behind_the_other(nodes.iter().map(|(_, ids)| ids).zip(&inputs), fields),
        Node::Recursive(node) => one_behind_the_other([&node.seed.1, &node.step.1].into_iter().zip(&inputs), &node.fields),
        node => over_one_input(node, inputs.pop().unwrap_or_default(), context),
    }
}

fn over_one_input(node: &Node, mut input: Columns, context: &Context) -> Check<Columns> {
    let scope = Scope { context, inputs: &[&input] };
    match node {
        Node::Filter { predicate, .. } => boolean(predicate, scope)?,
        Node::Project { exprs, .. } => {
            computed(exprs, scope)?;
            return columns(exprs.iter().map(|(field, _)| field));
        }
        Node::Aggregate(node) => return aggregate(node, scope),
        Node::Sort { keys, fetch, skip, .. } => {
            sort_keys(keys, scope)?;
            limit(*fetch, *skip)?;
        }
        Node::Limit { fetch, skip, .. } => limit(*fetch, *skip)?,
        Node::Repeat { times, .. } => match check_expression(times, scope)? {
            DataType::Int64 => {}
            found => return Err(format!("the repeat count has type {found:?}")),
        },
        Node::Generate(generate) => {
            arguments(generate, scope)?;
            generate.defines().try_for_each(|field| add(&mut input, field))?;
        }
        Node::Exchange { kind: ExchangeKind::Shuffle(keys) | ExchangeKind::SkewedShuffle(keys, _), .. } => {
            expressions(keys, scope)?;
        }
        Node::Window(window) => {
            super::window::check(window, scope)?;
            window.calls.iter().try_for_each(|(field, _)| add(&mut input, field))?;
        }
        _ => {}
    }
    Ok(input)
}

/// The types of a set-returning function.
fn arguments(generate: &Generate, scope: Scope<'_>) -> Check {
    let types = generate.args.iter().map(|arg| check_expression(arg, scope)).collect::<Check<Vec<DataType>>>()?;
    let text = DataType::Utf8;
    let fits = match generate.function {
        TableFunction::Series | TableFunction::Range => match types[..] {
            [DataType::Int64, DataType::Int64, DataType::Int64] => generate.field.ty == DataType::Int64,
            [DataType::Timestamp, DataType::Timestamp, DataType::Interval]
            | [DataType::Timestamp, DataType::Timestamp, DataType::Interval, DataType::Utf8] => {
                generate.field.ty == DataType::Timestamp
            }
            _ => false,
        },
        TableFunction::Unnest => match (&types[..], generate.field.ty) {
            ([only], ty) => Generate::unnested_type(*only).map(DataType::stored) == Some(ty),
            (several, DataType::Struct(row)) => {
                several.iter().map(|ty| Generate::unnested_type(*ty)).eq(row.fields().iter().map(|(_, ty)| Some(*ty)))
            }
            _ => false,
        },
        TableFunction::Elements => types.iter().all(|ty| *ty == generate.field.ty),
        TableFunction::StringToTable | TableFunction::StringSplit => types == [text; 2] && generate.field.ty == text,
        TableFunction::RegexpSplitToTable => types == [text; 3] && generate.field.ty == text,
        TableFunction::JsonElements | TableFunction::JsonEntries => types == [text] && generate.field.ty == text,
    };
    if !fits {
        return Err(format!("{:?} of {types:?} gives {:?}", generate.function, generate.field.ty));
    }
    match &generate.ordinality {
        Some(number) if number.ty != DataType::Int64 => Err(format!("the values are numbered by {:?}", number.ty)),
        _ => Ok(()),
    }
}

pub(super) fn expressions<'e>(exprs: impl IntoIterator<Item = &'e Expr>, scope: Scope<'_>) -> Check {
    exprs.into_iter().try_for_each(|expr| check_expression(expr, scope).map(|_| ()))
}

fn computed(exprs: &[(Field, Expr)], scope: Scope<'_>) -> Check {
    exprs.iter().try_for_each(|(field, expr)| same_type(check_expression(expr, scope)?, field))
}

pub(super) fn sort_keys(keys: &[SortKey], scope: Scope<'_>) -> Check {
    expressions(keys.iter().map(|key| &key.expr), scope)
}

fn limit(fetch: Option<u64>, skip: u64) -> Check {
    match fetch.unwrap_or(0).checked_add(skip) {
        Some(_) => Ok(()),
        None => Err(format!("LIMIT {} OFFSET {skip} is out of range", fetch.unwrap_or(0))),
    }
}

fn scan(scan: &Scan, context: &Context) -> Check<Columns> {
    if scan.table.is_empty() {
        return Err("the table has no name".into());
    }
    let produced = columns(scan.columns.iter().map(|c| &c.field))?;
    let mut read = produced.clone();
    scan.filter_columns.iter().try_for_each(|column| add(&mut read, &column.field))?;
    let is_given = matches!(LocalName::decode(&scan.table), LocalName::Given(_));
    if !is_given && read.values().any(|ty| *ty == DataType::Null) {
        return Err("a table column cannot have type Null".into());
    }
    let scope = Scope { context, inputs: &[&read] };
    scan.filters.iter().try_for_each(|filter| boolean(filter, scope))?;
    for (filter, column) in &scan.runtime_filters {
        let key = context.published.get(filter).ok_or_else(|| format!("run-time filter {} is not published", filter.0))?;
        let found = find(&read, *column)?;
        if found != *key {
            return Err(format!("run-time filter {} is over {key:?}, its column is {found:?}", filter.0));
        }
    }
    Ok(produced)
}

fn values(values: &Values, context: &Context) -> Check<Columns> {
    let scope = Scope { context, inputs: &[] };
    for row in &values.rows {
        if row.len() != values.fields.len() {
            return Err(format!("a row has {} values for {} columns", row.len(), values.fields.len()));
        }
        for (field, expr) in values.fields.iter().zip(row) {
            match check_expression(expr, scope)? {
                DataType::Null => {}
                found => same_type(found, field)?,
            }
        }
    }
    columns(&values.fields)
}

fn subplan_scan(scan: &SubplanScan, context: &Context) -> Check<Columns> {
    let source = context.shared.get(&scan.subplan).ok_or_else(|| format!("no subplan {} ran before", scan.subplan))?;
    scan.columns.iter().try_for_each(|(id, field)| same_type(find(source, *id)?, field))?;
    columns(scan.columns.iter().map(|(_, field)| field))
}

fn asof_order(join: &Join, left: &Columns, right: &Columns, context: &Context) -> Check<()> {
    if !matches!(join.kind, JoinKind::Inner | JoinKind::Left) || join.build != crate::Side::Right {
        return Err("an ASOF join must be an inner or left join that builds its right side".into());
    }
    let (a, _, b) = join.asof_order().ok_or("the residual of an ASOF join must be one comparison with <, <=, > or >=")?;
    let a = check_expression(a, Scope { context, inputs: &[left] })?;
    let b = check_expression(b, Scope { context, inputs: &[right] })?;
    if a == b { Ok(()) } else { Err(format!("the ASOF join compares {a:?} with {b:?}")) }
}

fn join(join: &Join, mut left: Columns, right: Columns, context: &Context) -> Check<Columns> {
    for (a, b) in &join.on {
        let a = check_expression(a, Scope { context, inputs: &[&left] })?;
        let b = check_expression(b, Scope { context, inputs: &[&right] })?;
        if !super::expression::comparable(a, b) {
            return Err(format!("the join compares {a:?} with {b:?}"));
        }
    }
    if let Some(residual) = &join.residual {
        boolean(residual, Scope { context, inputs: &[&left, &right] })?;
    }
    let (few, many) = if left.len() < right.len() { (&left, &right) } else { (&right, &left) };
    if let Some(id) = few.keys().find(|id| many.contains_key(*id)) {
        return Err(format!("column {} is on both sides of the join", id.0));
    }
    match &join.kind {
        JoinKind::Inner | JoinKind::Left | JoinKind::Right | JoinKind::Full => {
            left.extend(right);
            Ok(left)
        }
        JoinKind::LeftSemi | JoinKind::LeftAnti => Ok(left),
        JoinKind::RightSemi | JoinKind::RightAnti => Ok(right),
        JoinKind::LeftMark(mark) => {
            if mark.ty != DataType::Bool {
                return Err(format!("the mark of the join is {:?}", mark.ty));
            }
            add(&mut left, mark)?;
            Ok(left)
        }
    }
}

fn aggregate(aggregate: &Aggregate, scope: Scope<'_>) -> Check<Columns> {
    if aggregate.phase == Phase::Final {
        over_partial(aggregate)?;
    } else {
        computed(&aggregate.keys, scope)?;
        aggregate.calls.iter().try_for_each(|(field, of)| call(field, of, scope))?;
    }
    if matches!(aggregate.phase, Phase::View(_))
        && !(aggregate.grouping_sets.is_empty()
            && aggregate.calls.iter().all(|(_, call)| crate::materialized::is_state_call(call)))
    {
        return Err("the groups of a view aggregate cannot be merged".into());
    }
    let keys = aggregate.keys.len();
    if let Some(index) = aggregate.grouping_sets.iter().flatten().find(|index| **index as usize >= keys) {
        return Err(format!("a grouping set names key {index} of {keys}"));
    }
    if let Some(id) = &aggregate.grouping_id
        && (id.ty != DataType::UInt32 || keys > 32)
    {
        return Err(format!("the grouping id is {:?} for {keys} keys", id.ty));
    }
    columns(&aggregate.fields())
}

/// That a final aggregate has its partial one below it, or the rows of one that ran elsewhere.
fn over_partial(aggregate: &Aggregate) -> Check {
    let mut below = &aggregate.input;
    if let Node::Exchange { input, kind: ExchangeKind::Gather | ExchangeKind::Shuffle(_) } = &below.node {
        below = input;
    }
    // The first groups of each partition.
    if let Node::Project { input: first, exprs } = &below.node
        && let Node::Sort { input, .. } = &first.node
        && input.fields().into_iter().map(as_it_is).eq(exprs.iter().cloned())
    {
        below = input;
    }
    if let Node::SubplanScan(scan) = &below.node {
        let partial = Aggregate { phase: Phase::Partial, ..aggregate.clone() };
        let columns = scan.columns.iter().map(|(_, field)| (field.id, field.ty));
        let same = columns.eq(partial.fields().iter().map(|field| (field.id, field.ty)));
        return if same { Ok(()) } else { Err("the input of a final aggregate does not match its partial aggregate".into()) };
    }
    let Node::Aggregate(partial) = &below.node else {
        return Err("a final aggregate is not over a partial one".into());
    };
    let same = partial.phase == Phase::Partial
        && partial.keys == aggregate.keys
        && partial.calls == aggregate.calls
        && partial.grouping_sets == aggregate.grouping_sets
        && partial.grouping_id == aggregate.grouping_id;
    if same { Ok(()) } else { Err("a final aggregate does not match its partial aggregate".into()) }
}

fn call(field: &Field, call: &AggregateCall, scope: Scope<'_>) -> Check {
    let types = call.args.iter().map(|arg| check_expression(arg, scope)).collect::<Check<Vec<DataType>>>()?;
    if let Some(filter) = &call.filter {
        boolean(filter, scope)?;
    }
    sort_keys(&call.order_by, scope)?;
    super::expression::valid_type(call.ty)?;
    same_type(call.ty, field)?;
    aggregate_arguments(call.function, &types, call.ty)
}

/// Number and types of the arguments of an aggregate function.
pub(super) fn aggregate_arguments(function: AggregateFunction, types: &[DataType], result: DataType) -> Check {
    use AggregateFunction as F;
    if function.is_step() {
        let is_valid = crate::aggregate_states::is_valid_step(function, types, result);
        return if is_valid { Ok(()) } else { Err(format!("{function:?} of {types:?} cannot return {}", result.name())) };
    }
    let arity = match function {
        F::Count => 0..=usize::MAX,
        F::ApproxPercentile => 2..=3,
        F::StringAgg
        | F::PercentileCont
        | F::PercentileDisc
        | F::CovarPop
        | F::CovarSamp
        | F::Corr
        | F::RegrSlope
        | F::RegrIntercept => 2..=2,
        F::RegrR2 | F::RegrCount | F::RegrAvgx | F::RegrAvgy | F::RegrSxx | F::RegrSyy | F::RegrSxy => 2..=2,
        _ => 1..=1,
    };
    if !arity.contains(&types.len()) {
        return Err(format!("{function:?} has {} arguments", types.len()));
    }
    if function == F::ArrayAgg && !matches!(result, DataType::List(list) if list.element().stored() == types[0].stored()) {
        return Err(format!("{function:?} of {} cannot return {}", types[0].name(), result.name()));
    }
    let fits: fn(DataType) -> bool = match function {
        F::BoolAnd | F::BoolOr => |ty| ty == DataType::Bool,
        F::BitAnd | F::BitOr | F::BitXor => DataType::is_integer,
        F::StringAgg => |ty| matches!(ty, DataType::Utf8 | DataType::Binary),
        F::Sum | F::Avg | F::Median => |ty| ty.is_numeric() || ty == DataType::Interval,
        F::PercentileDisc | F::Mode | F::ArrayAgg => |_| true,
        F::Count | F::Min | F::Max | F::ApproxDistinct | F::FirstValue | F::LastValue | F::AnyValue => |_| true,
        _ => DataType::is_numeric,
    };
    match types.iter().find(|ty| **ty != DataType::Null && !fits(**ty)) {
        None => Ok(()),
        Some(ty) => Err(format!("{function:?} has an argument of type {ty:?}")),
    }
}
