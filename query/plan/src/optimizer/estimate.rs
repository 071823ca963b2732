//! Cardinality: how many rows a node yields, and how many distinct values its columns hold.
//!
//! Base facts are the tables' statistics and [samples](sampled); predicates are in [`super::selectivity`]. Joins assume that the side with fewer distinct
//! keys is contained in the other. Everything here is a guess that only speed depends on.

mod common_values;
mod computed;
pub(crate) mod corrections;
mod generated;
mod joins;
pub(crate) mod sampled;
mod scans;
mod texts;
mod windows;

use std::cell::RefCell;
use std::rc::Rc;

use hashbrown::{HashMap, HashSet};

pub use self::common_values::CommonValues;
use self::corrections::Corrections;
pub use self::joins::{JoinShape, equalities, joined};
use self::texts::TextScale;
use super::cancellation::Poller;
use super::selectivity;
use super::single_row::is_single_row;
use crate::cost::CostModel;
use crate::paths::{Path, has_path};
use crate::{
    Aggregate, AggregateCall, AggregateFunction, ColumnId, DataType, Expr, Node, Plan, Query, StatisticsSource, SubplanKind,
    TableStatistics, Value,
};

/// Rows of a table that nothing is known of.
const UNKNOWN_ROWS: f64 = 1000.0;

/// Rounds that a recursive query is thought to take.
const ROUNDS: f64 = 10.0;

/// A range of keys with more possible values per used one is probably stretched by an outlier.
const MAX_KEY_SPACING: f64 = 16.0;

/// What is thought of a column.
#[derive(Clone, Debug)]
pub struct ColumnEstimate {
    /// Distinct values here.
    pub distinct: f64,
    /// Distinct values in the whole table: the domain that keys are drawn from.
    pub domain: f64,
    /// Distinct values for each step of one between the least and the greatest, in the whole table.
    pub density: Option<f64>,
    /// Least value, as a number.
    pub min: Option<f64>,
    /// Greatest value, as a number.
    pub max: Option<f64>,
    /// How strings are numbers.
    texts: Option<TextScale>,
    /// Fraction of NULLs.
    pub nulls: f64,
    /// Fraction of empty strings, where there are some.
    pub empty: Option<f64>,
    /// Fractions of the most frequent value and of the tenth most frequent one, where these stand out; otherwise 0.
    pub frequent: (f64, f64),
    /// Its most common values, if it is a skewed join key.
    pub common: Option<Rc<CommonValues>>,
    /// Mean of an aggregate's result, where it can be guessed.
    pub mean: Option<f64>,
    /// The scan that it comes from.
    pub origin: Option<Origin>,
    /// Nothing is known of its values, as of those in a text file: `distinct` and `domain` are upper bounds, the rows of its table.
    pub unknown: bool,
}

/// The scan of a column.
#[derive(Clone, Copy, Debug)]
pub struct Origin {
    /// Its first column names it.
    scan: ColumnId,
    /// Rows that it yields: its columns together have no more combinations of values.
    rows: f64,
}

impl ColumnEstimate {
    /// A column with `distinct` values of which nothing else is known.
    pub fn of(distinct: f64) -> ColumnEstimate {
        let distinct = distinct.max(1.0);
        ColumnEstimate {
            distinct,
            domain: distinct,
            density: None,
            min: None,
            max: None,
            texts: None,
            nulls: 0.0,
            empty: None,
            frequent: (0.0, 0.0),
            common: None,
            mean: None,
            origin: None,
            unknown: false,
        }
    }

    /// A value among those of the column, as a number that keeps their order.
    pub fn number(&self, value: &Value, ty: DataType) -> Option<f64> {
        place(value, ty, self.texts.as_ref())
    }
}

/// What is thought of a node's output.
#[derive(Clone, Debug, Default)]
pub struct Estimate {
    /// Rows.
    pub rows: f64,
    /// Rows if nothing had been filtered out.
    pub unfiltered: f64,
    /// Columns.
    pub columns: HashMap<ColumnId, ColumnEstimate>,
}

impl Estimate {
    /// Distinct values of an expression.
    pub fn distinct(&self, expr: &Expr) -> f64 {
        let own = match expr {
            Expr::Column(id, _) => self.columns.get(id).map_or(self.rows, |c| c.distinct),
            Expr::Literal(_) | Expr::Parameter(..) => 1.0,
            other => {
                let columns = other.columns().into_iter().map(|id| self.columns.get(&id).map_or(self.rows, |c| c.distinct));
                columns.product::<f64>().min(computed::most_values(other, self).unwrap_or(f64::MAX))
            }
        };
        own.clamp(1.0, self.rows.max(1.0))
    }

    /// How many groups there are, about. Keys are correlated: each further one counts less, and those of one table together have no more
    /// values than that has rows.
    pub fn groups(&self, keys: &[(crate::Field, Expr)]) -> f64 {
        self.groups_by(keys.iter().map(|(_, key)| key))
    }

    /// The same of keys without names.
    pub fn groups_by<'k>(&self, keys: impl Iterator<Item = &'k Expr>) -> f64 {
        let keys: Vec<&Expr> = keys.map(Expr::without_collation_key).collect();
        let mut tables: HashMap<Option<ColumnId>, (f64, Vec<f64>)> = HashMap::new();
        let is_key = |id: &ColumnId| keys.iter().any(|key| key.as_column() == Some(*id));
        // What is computed from other keys makes no further groups.
        for key in keys.iter().filter(|key| key.as_column().is_some() || !key.columns().iter().all(is_key)) {
            let origin = key.as_column().and_then(|id| self.columns.get(&id)?.origin);
            let (_, distincts) =
                tables.entry(origin.map(|o| o.scan)).or_insert((origin.map_or(f64::INFINITY, |o| o.rows), vec![]));
            distincts.push(self.distinct(key));
        }
        let counts = tables.into_values().map(|(rows, distincts)| correlated(distincts).min(rows.max(1.0)));
        correlated(counts.collect()).min(self.rows).max(self.rows.min(1.0))
    }

    /// Whether an expression reads a column of whose values nothing is known.
    pub fn is_unknown(&self, expr: &Expr) -> bool {
        match expr {
            Expr::Column(id, _) => self.columns.get(id).is_some_and(|column| column.unknown),
            // Statistics describe whole documents and structs.
            Expr::Function { .. } if Path::of(expr).is_some() => true,
            other => other.children().into_iter().any(|child| self.is_unknown(child)),
        }
    }

    /// The domain of an expression: distinct values where nothing is filtered out.
    pub fn domain(&self, expr: &Expr) -> f64 {
        match expr.without_collation_key() {
            Expr::Column(id, _) => self.columns.get(id).map_or(self.unfiltered, |c| c.domain).max(1.0),
            other => self.distinct(other),
        }
    }

    /// Values of `key` in its whole table that `probed`, a column here of which nothing is filtered out, may have: for example days between the
    /// first and the last sale, of which a filter has left some.
    pub fn reach(&self, probed: &Expr, keys: &Estimate, key: &Expr) -> f64 {
        let probed = probed.as_column().and_then(|id| self.columns.get(&id));
        let (Some(probed), Some(key)) = (probed, key.as_column().and_then(|id| keys.columns.get(&id))) else { return 1.0 };
        let ranges = (probed.min.zip(probed.max), key.min.zip(key.max), key.density);
        let (Some((from, to)), Some((least, greatest)), Some(density)) = ranges else { return 1.0 };
        let reach = density * (to.min(greatest) - from.max(least) + 1.0).max(1.0);
        if probed.distinct < 0.9 * probed.domain || reach > MAX_KEY_SPACING * probed.distinct { 1.0 } else { reach }
    }

    /// Keeps the fraction `kept` of the rows: fewer values of each column survive.
    pub fn reduce(&mut self, kept: f64) {
        let before = self.rows;
        self.rows = (self.rows * kept).max(if before >= 1.0 { 1.0 } else { before });
        for column in self.columns.values_mut() {
            column.distinct = surviving(column.distinct, before, self.rows);
        }
    }

    /// Adds the columns of another estimate.
    pub fn absorb(&mut self, other: &Estimate) {
        for (id, column) in &other.columns {
            self.columns.insert(*id, column.clone());
        }
    }

    /// Caps the number of distinct values at the number of rows.
    pub fn cap(&mut self) {
        let rows = self.rows.max(1.0);
        self.columns.values_mut().for_each(|c| c.distinct = c.distinct.min(rows));
    }
}

/// How many of `distinct` values are left if `after` of `before` rows are, drawn at random (Yao).
pub fn surviving(distinct: f64, before: f64, after: f64) -> f64 {
    if after >= before || before <= 0.0 {
        return distinct.min(after.max(1.0));
    }
    let per_value = (before / distinct.max(1.0)).max(1.0);
    let left = distinct * (1.0 - (1.0 - after / before).powf(per_value));
    left.clamp(1.0, after.max(1.0))
}

/// Estimates plans of one query.
pub struct Estimator<'a> {
    /// On which the tables are.
    pub leaves: usize,
    /// The thresholds that estimates are compared with.
    pub costs: &'a CostModel,
    pub(super) statistics: &'a dyn StatisticsSource,
    tables: RefCell<HashMap<String, Option<Rc<TableStatistics>>>>,
    shared: HashMap<u32, Estimate>,
    /// The shared subplans that provably have at most one row.
    pub(super) single_row_subplans: HashSet<u32>,
    samples: Option<sampled::Samples>,
    /// What a run of the query has shown.
    pub corrections: Corrections,
    poller: Poller,
}

impl Query {
    /// Estimates the rows of every node, for a local plan that bypasses the optimizer.
    pub fn estimate_rows(&mut self, statistics: &dyn StatisticsSource) {
        Estimator::new(statistics, 1, &crate::cost::COSTS).annotate(self);
    }
}

impl<'a> Estimator<'a> {
    /// An estimator over the statistics of tables.
    pub fn new(statistics: &'a dyn StatisticsSource, leaves: usize, costs: &'a CostModel) -> Estimator<'a> {
        Estimator {
            leaves,
            costs,
            statistics,
            tables: RefCell::new(HashMap::new()),
            shared: HashMap::new(),
            single_row_subplans: HashSet::new(),
            samples: None,
            corrections: Corrections::default(),
            poller: Poller::default(),
        }
    }

    /// Statistics of a table; asked for once.
    pub fn table(&self, name: &str) -> Option<Rc<TableStatistics>> {
        let mut tables = self.tables.borrow_mut();
        if let Some(known) = tables.get(name) {
            return known.clone();
        }
        let found = self.statistics.table(name).map(Rc::new);
        tables.insert(name.to_owned(), found.clone());
        found
    }

    /// Writes the estimated rows into every node of the query.
    pub fn annotate(&mut self, query: &mut Query) {
        for at in 0..query.subplans.len() {
            let estimate = self.fill(&mut query.subplans[at].plan);
            if let SubplanKind::Shared(number) = query.subplans[at].kind {
                self.shared.insert(number, estimate);
            }
        }
        self.fill(&mut query.root);
    }

    /// Remembers the estimate of a shared subplan for the plans that read it.
    pub fn remember(&mut self, number: u32, plan: &Plan) {
        if is_single_row(plan, self) {
            self.single_row_subplans.insert(number);
        }
        let estimate = self.plan(plan);
        self.shared.insert(number, estimate);
    }

    fn fill(&self, plan: &mut Plan) -> Estimate {
        let inputs: Vec<Estimate> = plan.inputs_mut().into_iter().map(|input| self.fill(input)).collect();
        let estimate = self.node(plan, inputs);
        plan.rows = estimate.rows;
        estimate
    }

    /// The estimate of a plan.
    pub fn plan(&self, plan: &Plan) -> Estimate {
        let inputs = plan.inputs().into_iter().map(|input| self.plan(input)).collect();
        self.node(plan, inputs)
    }

    fn node(&self, plan: &Plan, inputs: Vec<Estimate>) -> Estimate {
        self.poller.poll(self.statistics);
        let mut estimate = self.uncorrected(plan, inputs);
        self.corrections.apply(plan, &mut estimate);
        estimate
    }

    fn uncorrected(&self, plan: &Plan, mut inputs: Vec<Estimate>) -> Estimate {
        let first = if inputs.is_empty() { Estimate::default() } else { inputs.remove(0) };
        match &plan.node {
            Node::Scan(scan) => scans::estimate(self, scan),
            Node::Values(values) => {
                let rows = values.rows.len() as f64;
                let columns = values.fields.iter().map(|f| (f.id, ColumnEstimate::of(rows))).collect();
                Estimate { rows, unfiltered: rows, columns }
            }
            Node::SubplanScan(scan) => {
                let below =
                    self.shared.get(&scan.subplan).cloned().unwrap_or(Estimate { rows: UNKNOWN_ROWS, ..Default::default() });
                let column = |inner| below.columns.get(inner).cloned().unwrap_or(ColumnEstimate::of(below.rows));
                let columns = scan.columns.iter().map(|(inner, field)| (field.id, column(inner))).collect();
                Estimate { rows: below.rows, unfiltered: below.unfiltered.max(below.rows), columns }
            }
            Node::Filter { predicate, .. } => {
                let mut out = first;
                let mut conjuncts = Vec::new();
                super::predicates::split_conjuncts(predicate.clone(), &mut conjuncts);
                selectivity::apply(&conjuncts, &mut out);
                out
            }
            Node::Project { exprs, .. } => project(&first, exprs),
            Node::Join(join) => match inputs.pop() {
                Some(right) => joined(&JoinShape::of(join), &first, &right),
                None => first,
            },
            Node::AsofJoin(join) => joins::nearest(join, first, &inputs.pop().unwrap_or_default()),
            Node::Aggregate(aggregate) => aggregate_estimate(aggregate, &first),
            Node::Sort { fetch, .. } | Node::Limit { fetch, .. } => {
                let mut out = first;
                if let Some(fetch) = fetch {
                    out.rows = out.rows.min(*fetch as f64);
                    out.cap();
                }
                out
            }
            Node::Union { inputs: parts, fields } => {
                let all: Vec<&Estimate> = std::iter::once(&first).chain(&inputs).collect();
                let rows = all.iter().map(|e| e.rows).sum();
                let mut columns = HashMap::new();
                for (at, field) in fields.iter().enumerate() {
                    let ids = parts.iter().zip(&all).filter_map(|((_, ids), e)| e.columns.get(ids.get(at)?));
                    columns.insert(field.id, ColumnEstimate::of(ids.map(|c| c.distinct).fold(1.0, f64::max)));
                }
                Estimate { rows, unfiltered: rows, columns }
            }
            Node::Window(window) => windows::estimate(window, first),
            Node::Recursive(recursive) => {
                let rows = first.rows * ROUNDS;
                let columns = recursive.fields.iter().map(|f| (f.id, ColumnEstimate::of(rows))).collect();
                Estimate { rows, unfiltered: rows, columns }
            }
            Node::Generate(generate) => generated::estimate(generate, first),
            Node::Repeat { .. } | Node::Exchange { .. } => first,
        }
    }
}

/// A value as a number that keeps the order; strings need a scale for that.
fn place(value: &Value, ty: DataType, texts: Option<&TextScale>) -> Option<f64> {
    match value {
        Value::Int(v) => Some(*v as f64),
        Value::UInt(v) => Some(*v as f64),
        Value::Float(v) => Some(*v),
        Value::Bool(v) => Some(f64::from(u8::from(*v))),
        Value::Decimal(v) => {
            let scale = if let DataType::Decimal { scale, .. } = ty { scale } else { 0 };
            Some(*v as f64 / 10f64.powi(i32::from(scale)))
        }
        Value::Str(_) | Value::Bytes(_) => Some(texts?.number(bytes(value)?)),
        Value::Null | Value::Interval { .. } | Value::List(_) | Value::Struct(_) => None,
    }
}

fn bytes(value: &Value) -> Option<&[u8]> {
    match value {
        Value::Str(text) => Some(text.as_bytes()),
        Value::Bytes(bytes) => Some(bytes),
        _ => None,
    }
}

fn project(input: &Estimate, exprs: &[(crate::Field, Expr)]) -> Estimate {
    let columns = exprs
        .iter()
        .map(|(field, expr)| {
            let column = match expr {
                Expr::Column(id, _) => input.columns.get(id).cloned().unwrap_or(ColumnEstimate::of(input.rows)),
                other => ColumnEstimate {
                    mean: mean(other, input),
                    unknown: has_path(other),
                    ..ColumnEstimate::of(input.distinct(other))
                },
            };
            (field.id, column)
        })
        .collect();
    Estimate { rows: input.rows, unfiltered: input.unfiltered, columns }
}

/// The mean of an expression, from the middle of ranges.
fn mean(expr: &Expr, input: &Estimate) -> Option<f64> {
    match expr {
        Expr::Column(id, _) => {
            let column = input.columns.get(id)?;
            column.mean.or_else(|| Some((column.min? + column.max?) / 2.0))
        }
        Expr::Literal(literal) => place(&literal.value, literal.ty, None),
        Expr::Cast { input: inner, .. } => mean(inner, input),
        Expr::Binary { op, left, right, .. } => {
            let (left, right) = (mean(left, input)?, mean(right, input)?);
            match op {
                crate::BinaryOp::Add => Some(left + right),
                crate::BinaryOp::Sub => Some(left - right),
                crate::BinaryOp::Mul => Some(left * right),
                crate::BinaryOp::Div if right != 0.0 => Some(left / right),
                _ => None,
            }
        }
        _ => None,
    }
}

/// The combinations of values that are correlated.
fn correlated(mut distincts: Vec<f64>) -> f64 {
    distincts.sort_by(|a, b| b.total_cmp(a));
    let (mut exponent, mut combinations) = (1.0, 1.0);
    for (at, distinct) in distincts.iter().enumerate() {
        combinations *= distinct.powf(exponent);
        if at > 0 {
            exponent *= 0.8;
        }
    }
    combinations
}

fn aggregate_estimate(aggregate: &Aggregate, input: &Estimate) -> Estimate {
    let sets = aggregate.grouping_sets.len().max(1) as f64;
    let rows = if aggregate.keys.is_empty() { 1.0 } else { input.groups(&aggregate.keys) } * sets;
    let mut columns = HashMap::new();
    for (field, expr) in &aggregate.keys {
        let mut column =
            expr.as_column().and_then(|id| input.columns.get(&id)).cloned().unwrap_or(ColumnEstimate::of(input.distinct(expr)));
        (column.distinct, column.common) = (column.distinct.min(rows), None);
        columns.insert(field.id, column);
    }
    for (field, call) in &aggregate.calls {
        let distinct = call_values(call, input, rows).min(rows);
        columns.insert(field.id, ColumnEstimate { mean: call_mean(call, input, rows), ..ColumnEstimate::of(distinct) });
    }
    Estimate { rows, unfiltered: rows, columns }
}

/// The most distinct results of a call.
fn call_values(call: &AggregateCall, input: &Estimate, groups: f64) -> f64 {
    use AggregateFunction::{AnyValue, Count, FirstValue, LastValue, Max, Min, Sum};
    match (call.function, call.args.first()) {
        (Min | Max | AnyValue | FirstValue | LastValue, Some(value)) => input.distinct(value),
        // n different counts need n * (n - 1) / 2 rows.
        (Count, _) => (2.0 * input.rows).sqrt() + 1.0,
        (Sum, Some(value)) => (input.distinct(value) + 1.0).powf((input.rows / groups.max(1.0)).max(1.0)),
        _ => groups,
    }
}

fn call_mean(call: &AggregateCall, input: &Estimate, groups: f64) -> Option<f64> {
    let per_group = input.rows / groups.max(1.0);
    let arg = call.args.first();
    match call.function {
        AggregateFunction::Count => Some(per_group),
        AggregateFunction::Sum => Some(mean(arg?, input)? * per_group),
        AggregateFunction::Avg | AggregateFunction::Median | AggregateFunction::AnyValue => mean(arg?, input),
        _ => None,
    }
}
