//! Exact quantiles of few, large groups, by distributed selection.
//!
//! 1. A sample divides the values into ranges, and the leaves count the values of each group and range. Without group keys,
//!    only the values near the quantiles of the sample are divided, as in Floyd-Rivest selection.
//! 2. Running totals of this histogram identify the ranges that contain the wanted positions.
//! 3. The leaves count each distinct value of these ranges, and running totals identify the values.
//!
//! Positions and interpolation use the same floating-point operations as the aggregate functions, so that the results are identical.

use super::{Stages, is_scalar};
use crate::BinaryOp::{Add, And, Eq, Lt, LtEq, Mod, Mul, Or, Sub};
use crate::DataType::{Float64, Int32, Int64};
use crate::construct::{Span, aggregate, ascending, binary, case, coalesce, count, double, extend, filter, integer};
use crate::construct::{is_not_null, literal, lookup, project, window};
use crate::cost::COSTS;
use crate::distribute::spans_partitions;
use crate::optimizer::is_volatile;
use crate::optimizer::two_steps::{as_it_is, call, column, is_exact};
use crate::{
    Aggregate, AggregateCall, AggregateFunction as F, DataType, Expr, Field, JoinKind, Literal, Phase, Plan, SortKey, Value,
};

/// Each column adds its own scans and a join to the plan, so the values of more columns are gathered instead.
const MAX_COLUMNS: usize = 32;

struct Quantile {
    output: Field,
    fraction: f64,
    is_discrete: bool,
}

/// Columns that locate a run of values in the order of its group: it has the positions `start..end` of `0..total`.
struct Run {
    start: Expr,
    end: Expr,
    total: Expr,
}

pub(super) fn plan(stages: &mut Stages<'_>, all: &Aggregate, groups: f64) -> Option<Plan> {
    let (mut orders, mut others) = (Vec::<(SortKey, Vec<Quantile>)>::new(), vec![]);
    for (field, call) in &all.calls {
        match Quantile::of(field, call) {
            Some((order, quantile)) => match orders.iter_mut().find(|(known, _)| *known == order) {
                Some((_, quantiles)) => quantiles.push(quantile),
                None => orders.push((order, vec![quantile])),
            },
            None => others.push((field.clone(), call.clone())),
        }
    }
    if orders.is_empty() || orders.len() > MAX_COLUMNS || !is_applicable(stages, all, groups) {
        return None;
    }
    let read: Vec<_> = others.iter().flat_map(|(_, call)| call.expressions()).flat_map(Expr::columns).collect();
    let mut inputs: Vec<_> = all.input.fields().into_iter().filter(|field| read.contains(&field.id)).map(as_it_is).collect();
    let keys: Vec<Expr> =
        all.keys.iter().map(|(field, key)| stages.define(&mut inputs, &field.name, field.ty, key.clone())).collect();
    for (order, _) in &mut orders {
        order.expr = stages.define(&mut inputs, "value", order.expr.data_type(), order.expr.clone());
    }
    let source = stages.rereadable(project(all.input.clone(), inputs));
    // This aggregation also supplies the groups whose values are all NULL.
    let named = all.keys.iter().map(|(field, _)| field.clone()).zip(keys.iter().cloned()).collect();
    let mut result = (!keys.is_empty() || !others.is_empty()).then(|| aggregate(source.clone(), named, others, groups));
    for (order, quantiles) in &orders {
        let found = Selection { stages, keys: &keys, order, quantiles, groups: groups.max(1.0) }.plan(&source);
        let on = all.keys.iter().zip(found.fields()).map(|((key, _), own)| (column(key), column(&own))).collect();
        result = Some(match result {
            Some(result) => lookup(if keys.is_empty() { JoinKind::Inner } else { JoinKind::Left }, result, found, on),
            None => found,
        });
    }
    Some(project(result?, all.fields().into_iter().map(as_it_is).collect()))
}

fn is_applicable(stages: &Stages<'_>, all: &Aggregate, groups: f64) -> bool {
    let pays = all.input.rows > COSTS.max_gathered_quantile && groups <= COSTS.max_selected_groups * stages.net.leaves as f64;
    (pays || stages.net.always_shuffle)
        && matches!(all.phase, Phase::Single | Phase::Unsure)
        && all.keys.iter().all(|(field, _)| is_exact(field.ty) && is_scalar(field.ty))
        && stages.is_distributed(&all.input)
        && (all.keys.is_empty() || spans_partitions(all))
}

impl Quantile {
    /// The quantile that a call computes, and the order of its values, which are NULL for the rows that it skips.
    fn of(output: &Field, call: &AggregateCall) -> Option<(SortKey, Quantile)> {
        let (value, is_discrete) = (call.args.first()?, call.function == F::PercentileDisc);
        let fraction = match (call.function, call.args.get(1)) {
            (F::Median, _) => 0.5,
            (F::PercentileCont | F::PercentileDisc, Some(Expr::Literal(fraction))) => as_fraction(fraction)?,
            _ => return None,
        };
        let (ty, is_float) = (value.data_type(), matches!(call.ty, DataType::Float32 | Float64));
        let descending = match &call.order_by[..] {
            [key] if is_discrete && key.expr == *value && is_scalar(ty) && ty != DataType::Interval => key.descending,
            [] if !is_discrete && ty.is_numeric() && is_float => false,
            _ => return None,
        };
        let expr = match &call.filter {
            Some(condition) if *condition != is_not_null(value.clone()) => {
                case(condition.clone(), value.clone(), literal(ty, Value::Null))
            }
            _ => value.clone(),
        };
        let quantile = Quantile { output: output.clone(), fraction, is_discrete };
        (!call.distinct && !is_volatile(&expr)).then_some((SortKey { expr, descending, nulls_first: false }, quantile))
    }

    /// The position of a continuous quantile, which may lie between two values.
    fn position(&self, total: &Expr) -> Expr {
        binary(double(self.fraction), Mul, binary(total.clone(), Sub, integer(1)).cast(Float64))
    }

    /// For each value that the quantile needs, the condition that a run contains it.
    fn conditions(&self, run: &Run) -> Vec<Expr> {
        let (start, end) = (run.start.clone().cast(Float64), run.end.clone().cast(Float64));
        let between =
            |low, above, at: &Expr, below, high| binary(binary(low, above, at.clone()), And, binary(at.clone(), below, high));
        if !self.is_discrete {
            let (at, previous) = (self.position(&run.total), |bound| binary(bound, Sub, double(1.0)));
            vec![between(start.clone(), LtEq, &at, Lt, end.clone()), between(previous(start), Lt, &at, LtEq, previous(end))]
        } else if self.fraction == 0.0 {
            vec![binary(start, Eq, double(0.0))]
        } else {
            vec![between(start, Lt, &binary(double(self.fraction), Mul, run.total.clone().cast(Float64)), LtEq, end)]
        }
    }

    /// The result, from the values that meet the [conditions](Self::conditions).
    fn result(&self, values: &[Expr], total: &Expr) -> Expr {
        let [low, high] = values else { return values[0].clone() };
        let (low, high) = (low.clone().cast(Float64), high.clone().cast(Float64));
        let weight = binary(self.position(total), Mod, double(1.0));
        let interpolated = binary(low.clone(), Add, binary(binary(high, Sub, low.clone()), Mul, weight.clone()));
        case(binary(weight, Eq, double(0.0)), low, interpolated).cast(self.output.ty)
    }
}

fn as_fraction(literal: &Literal) -> Option<f64> {
    let fraction = match (&literal.value, literal.ty) {
        (Value::Float(value), Float64) => *value,
        (Value::Int(value), _) => *value as f64,
        (Value::Decimal(value), DataType::Decimal { scale: scale @ ..=15, .. }) => *value as f64 / 10f64.powi(scale.into()),
        _ => return None,
    };
    (0.0..=1.0).contains(&fraction).then_some(fraction)
}

/// The search for the quantiles of one column.
struct Selection<'a, 'n> {
    stages: &'a mut Stages<'n>,
    keys: &'a [Expr],
    order: &'a SortKey,
    quantiles: &'a [Quantile],
    groups: f64,
}

impl Selection<'_, '_> {
    /// A plan with the group keys and then the quantiles.
    fn plan(mut self, source: &Plan) -> Plan {
        // This balances the size of the histograms against the rows in the selected ranges.
        let wanted = self.quantiles.len() as f64;
        let ranges = self.stages.ranges((wanted * source.rows / (self.groups * self.stages.net.leaves as f64)).sqrt());
        let fractions = self.quantiles.iter().map(|quantile| quantile.fraction);
        let span = (fractions.clone().fold(1.0, f64::min), fractions.fold(0.0, f64::max));
        // The quantile of one group may be anywhere among the values of all groups.
        let span = if self.keys.is_empty() { span } else { (0.0, 1.0) };
        let number = self.stages.range_number_near(source, std::slice::from_ref(self.order), ranges, Some(span));
        let range = self.stages.field("range", Int32);
        let values = extend(filter(source.clone(), is_not_null(self.order.expr.clone()), source.rows), range.clone(), number);
        let by: Vec<Expr> = self.keys.iter().cloned().chain([column(&range)]).collect();

        let (histogram, cell, size) = self.counted(values.clone(), &by, self.groups * ranges);
        let mut sums = vec![];
        let before = self.stages.define(&mut sums, "before", Int64, Span::Before.sum(size.clone()));
        let total = self.stages.define(&mut sums, "total", Int64, Span::All.sum(size.clone()));
        let (group, order) = cell.split_at(self.keys.len());
        let histogram = window(histogram, group.to_vec(), order.iter().cloned().map(ascending).collect(), sums);
        let start = coalesce(before, integer(0));
        let run = Run { end: binary(start.clone(), Add, size), start, total };
        let selected = self.containing(histogram, &run);

        let candidates = lookup(JoinKind::Inner, values, selected, by.into_iter().zip(cell).collect());
        self.pick(Plan { rows: source.rows * (wanted / ranges).min(1.0), ..candidates }, run)
    }

    /// Finds the quantiles among the rows of the selected ranges.
    fn pick(&mut self, candidates: Plan, range: Run) -> Plan {
        let (keys, rows) = (self.keys.len(), candidates.rows);
        let by: Vec<Expr> = self.keys.iter().cloned().chain([range.start, range.total, self.order.expr.clone()]).collect();
        // A range is large only if a value is frequent, so the estimate must let the leaves count before they send.
        let (values, by, size) = self.counted(candidates, &by, rows / COSTS.min_large_group);
        let (offset, total, value) = (&by[keys], &by[keys + 1], &by[keys + 2]);
        let mut sums = vec![];
        let before = self.stages.define(&mut sums, "before", Int64, Span::Before.sum(size.clone()));
        let values = window(values, by[..=keys].to_vec(), vec![SortKey { expr: value.clone(), ..*self.order }], sums);
        let start = binary(offset.clone(), Add, coalesce(before, integer(0)));
        let run = Run { end: binary(start.clone(), Add, size), start, total: total.clone() };

        let (group, mut calls) = (self.group_keys(&by[..keys]), vec![]);
        let mut outputs: Vec<_> = group.iter().map(|(field, _)| as_it_is(field.clone())).collect();
        let total = self.stages.define(&mut calls, "total", Int64, call(F::Max, vec![total.clone()], Int64));
        for quantile in self.quantiles {
            let found = |condition| {
                let only = AggregateCall { filter: Some(condition), ..call(F::AnyValue, vec![value.clone()], value.data_type()) };
                self.stages.define(&mut calls, "value", only.ty, only)
            };
            let neighbours: Vec<Expr> = quantile.conditions(&run).into_iter().map(found).collect();
            outputs.push((quantile.output.clone(), quantile.result(&neighbours, &total)));
        }
        project(aggregate(values, group, calls, self.groups), outputs)
    }

    fn group_keys(&mut self, by: &[Expr]) -> Vec<(Field, Expr)> {
        by.iter().map(|key| (self.stages.field("key", key.data_type()), key.clone())).collect()
    }

    /// Counts rows by keys: the plan, its key columns and its count.
    fn counted(&mut self, input: Plan, by: &[Expr], groups: f64) -> (Plan, Vec<Expr>, Expr) {
        let (keys, size) = (self.group_keys(by), self.stages.field("rows", Int64));
        let columns = keys.iter().map(|(field, _)| column(field)).collect();
        (aggregate(input, keys, vec![(size.clone(), count())], groups), columns, column(&size))
    }

    /// The runs that contain a value for any quantile.
    fn containing(&self, runs: Plan, run: &Run) -> Plan {
        let conditions: Vec<Expr> = self.quantiles.iter().flat_map(|quantile| quantile.conditions(run)).collect();
        filter(runs, any(&conditions), self.groups * self.quantiles.len() as f64)
    }
}

/// A balanced disjunction, so that long lists of fractions stay within the depth limit of plans.
fn any(conditions: &[Expr]) -> Expr {
    match conditions.split_at(conditions.len() / 2) {
        (_, []) => literal(DataType::Bool, Value::Bool(false)),
        ([], [only]) => only.clone(),
        (left, right) => binary(any(left), Or, any(right)),
    }
}
