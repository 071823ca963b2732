//! `GROUP BY k ORDER BY count(*) DESC LIMIT n`: heavy hitters by a count-min sketch, so that the rows of small groups are neither grouped
//! nor sent to other leaves.
//!
//! Rows are kept where they are, and counted in buckets by the hash of their keys. No group has more rows than its bucket. The groups of the
//! fullest buckets are made first, and the count of the n-th of them is a floor for the result. Only the rows of buckets that reach this floor
//! go on to the aggregation. Where no group stands out these would be all rows, so that the rule asks statistics for frequent values.

use super::adaptive_preaggregation::has_many_values;
use super::estimate::{Estimate, Estimator};
use super::is_volatile;
use super::two_steps::{as_it_is, call, column, is_exact, new_field};
use crate::copies::rename;
use crate::distribute::{Net, partitioning};
use crate::functions::{Function, OperatorFunction};
use crate::{Aggregate, AggregateCall, AggregateFunction, BinaryOp, ColumnId, DataType, Expr, Field, Join, JoinKind, Literal};
use crate::{Node, Phase, Plan, Query, Side, SortKey, Subplan, SubplanKind, SubplanScan, Value};

/// Rows of a bucket in the mean, at least and at most. Fewer buckets are counted and merged faster.
const ROWS_A_BUCKET: (f64, f64) = (32.0, 512.0);
/// How many times the rows of a bucket the floor is thought to be, so that few buckets reach it by chance.
const MARGIN: f64 = 2.5;
/// Buckets at most: their counts take 8 MiB on each thread.
const MOST_BUCKETS: u64 = 1 << 20;
/// Buckets for each group that is wanted, at least.
const WORTHWHILE: u64 = 32;

/// Runs the rule on all plans of the query, which have their estimates.
pub fn run(query: &mut Query, estimator: &Estimator<'_>, net: Net) {
    // Leaves keep no rows for such a query.
    if query.reads_elsewhere() {
        return;
    }
    let mut rule = Rule { estimator, net, next: query.next_column(), next_shared: query.next_shared(), subplans: vec![] };
    for mut subplan in std::mem::take(&mut query.subplans) {
        rule.rewrite(&mut subplan.plan);
        rule.subplans.push(subplan);
    }
    rule.rewrite(&mut query.root);
    query.subplans = rule.subplans;
}

struct Rule<'a> {
    estimator: &'a Estimator<'a>,
    net: Net,
    next: ColumnId,
    next_shared: u32,
    /// Those of the query so far, with the new ones before their readers.
    subplans: Vec<Subplan>,
}

/// A shared subplan.
struct Shared {
    number: u32,
    fields: Vec<Field>,
    rows: f64,
}

impl Rule<'_> {
    fn rewrite(&mut self, plan: &mut Plan) {
        // Each of its rounds has other rows.
        if matches!(plan.node, Node::Recursive(_)) {
            return;
        }
        plan.inputs_mut().into_iter().for_each(|input| self.rewrite(input));
        let is_forced = self.net.always_shuffle || self.estimator.costs.is_forced;
        if let Node::Sort { input, keys, fetch: Some(fetch @ 1..), skip } = &mut plan.node
            && let Some(by) = keys.first().filter(|key| key.descending).and_then(|key| key.expr.as_column())
            && let wanted = fetch.saturating_add(*skip)
            && let Some((aggregate, groups, count)) = counted(input, by)
            && let Some(buckets) = self.buckets(aggregate, groups, &count, wanted).or(is_forced.then_some(8))
            && partitioning(&aggregate.input).is_apart()
        {
            self.thin(aggregate, count, wanted, buckets);
        }
    }

    /// How many buckets separate the `wanted` largest of about so many groups from the others, if it pays to count in them.
    fn buckets(&self, aggregate: &Aggregate, groups: f64, count: &AggregateCall, wanted: u64) -> Option<u64> {
        if groups * self.estimator.costs.max_sketch_group < aggregate.input.rows || count.filter.is_some() {
            return None;
        }
        let input = self.estimator.plan(&aggregate.input);
        let keys: Vec<&Expr> = aggregate.keys.iter().map(|(_, key)| key).collect();
        let values: f64 = keys.iter().map(|key| whole_numbers(key, &input).unwrap_or(f64::INFINITY)).product();
        if values <= self.estimator.costs.max_dense_keys || !keys.iter().any(|key| has_many_values(key, &input)) {
            return None;
        }
        // By Zipf's law beyond the tenth group.
        let rows = input.rows * tenth_group(&keys, &input) * (10.0 / wanted as f64).min(1.0);
        let floor = count.args.iter().filter(|_| count.distinct).fold(rows, |rows, value| rows.min(input.distinct(value) / 2.0));
        let buckets = ((input.rows / (floor / MARGIN).min(ROWS_A_BUCKET.1)) as u64).checked_next_power_of_two()?;
        let buckets = buckets.max(wanted.saturating_mul(WORTHWHILE).checked_next_power_of_two()?);
        (floor >= MARGIN * ROWS_A_BUCKET.0 && (buckets as f64) < input.rows).then_some(buckets.min(MOST_BUCKETS))
    }

    /// Has an aggregation read only the rows of buckets that may have one of the `wanted` groups with the greatest `count`.
    fn thin(&mut self, aggregate: &mut Aggregate, count: AggregateCall, wanted: u64, buckets: u64) {
        let kept = self.with_buckets(aggregate, buckets);
        let kept = self.share(kept);
        let (rows, bucket, _) = self.scan(&kept);
        let counts = self.count(rows, vec![bucket], call(AggregateFunction::Count, vec![], DataType::Int64), buckets as f64);
        let counts = self.share(counts);
        let floor = self.floor(aggregate, count, (&kept, &counts), wanted);
        let (all, size, bucket) = self.scan(&counts);
        let is_small = binary(BinaryOp::Lt, size, last_column(&floor), DataType::Bool);
        let reaching = join(JoinKind::LeftAnti, all, floor, vec![], Some(is_small));
        let columns = kept.fields.iter().map(|field| (field.id, field.clone())).collect();
        let rows = Plan { rows: kept.rows, ..Plan::new(Node::SubplanScan(SubplanScan { subplan: kept.number, columns })) };
        let on = vec![(last_column(&rows), bucket[0].clone())];
        aggregate.input = join(JoinKind::LeftSemi, rows, reaching, on, None);
        aggregate.phase = Phase::Unsure;
    }

    /// Takes the input of an aggregation: its keys, which it reads as columns from then on, what its calls read, and the bucket.
    fn with_buckets(&mut self, aggregate: &mut Aggregate, buckets: u64) -> Plan {
        let mut exprs = vec![];
        for (field, key) in &mut aggregate.keys {
            let own = Field { nullable: field.nullable, ..new_field(&mut self.next, &field.name, field.ty) };
            exprs.push((own.clone(), std::mem::replace(key, column(&own))));
        }
        let read: Vec<ColumnId> =
            aggregate.calls.iter().flat_map(|(_, call)| call.expressions()).flat_map(Expr::columns).collect();
        exprs.extend(aggregate.input.fields().into_iter().filter(|field| read.contains(&field.id)).map(as_it_is));
        let keyed = project(aggregate.input.take(), exprs);
        let hash = |(place, (_, key)): (i64, &(Field, Expr))| Expr::Function {
            function: Function::Operator(OperatorFunction::KeyHash),
            args: vec![key.clone(), integer(place, DataType::Int64)],
            ty: DataType::Int32,
        };
        let all = (0..).zip(&aggregate.keys).map(hash).reduce(|all, next| binary(BinaryOp::BitXor, all, next, DataType::Int32));
        let bucket = all.map(|all| binary(BinaryOp::BitAnd, all, integer(buckets as i64 - 1, DataType::Int32), DataType::Int32));
        let bucket = bucket.map(|bucket| (new_field(&mut self.next, "bucket", DataType::Int32), bucket));
        let exprs = keyed.fields().into_iter().map(as_it_is).chain(bucket).collect();
        project(keyed, exprs)
    }

    /// The count of the last one that is wanted among the groups of the fullest buckets; no row if these are fewer.
    fn floor(
        &mut self,
        aggregate: &Aggregate,
        mut count: AggregateCall,
        (kept, counts): (&Shared, &Shared),
        wanted: u64,
    ) -> Plan {
        let (all, size, bucket) = self.scan(counts);
        // Large groups may share a bucket.
        let fullest = greatest(all, size, wanted.saturating_mul(2), 0);
        let (rows, own, mut columns) = self.scan(kept);
        let ids = kept.fields.iter().map(|field| field.id).zip(columns.iter().filter_map(Expr::as_column)).collect();
        count.expressions_mut().into_iter().for_each(|expr| rename(expr, &ids));
        columns.truncate(aggregate.keys.len());
        let groups = fullest.rows * kept.rows / counts.rows;
        let rows = Plan { rows: groups, ..join(JoinKind::LeftSemi, rows, fullest, vec![(own, bucket[0].clone())], None) };
        let groups = self.count(rows, columns, count, groups);
        let size = last_column(&groups);
        greatest(groups, size, 1, wanted - 1)
    }

    fn share(&mut self, plan: Plan) -> Shared {
        let shared = Shared { number: self.next_shared, fields: plan.fields(), rows: plan.rows };
        self.subplans.push(Subplan { kind: SubplanKind::Shared(shared.number), plan });
        self.next_shared += 1;
        shared
    }

    /// A scan of a shared subplan under new names, its last column, and the others.
    fn scan(&mut self, shared: &Shared) -> (Plan, Expr, Vec<Expr>) {
        let columns: Vec<_> =
            shared.fields.iter().map(|field| (field.id, new_field(&mut self.next, &field.name, field.ty))).collect();
        let others = columns[..columns.len() - 1].iter().map(|(_, field)| column(field)).collect();
        let scan = Plan { rows: shared.rows, ..Plan::new(Node::SubplanScan(SubplanScan { subplan: shared.number, columns })) };
        let last = last_column(&scan);
        (scan, last, others)
    }

    /// About so many groups with a count each.
    fn count(&mut self, input: Plan, keys: Vec<Expr>, count: AggregateCall, groups: f64) -> Plan {
        let keys = keys.into_iter().map(|key| (new_field(&mut self.next, "key", key.data_type()), key)).collect();
        let calls = vec![(new_field(&mut self.next, "count", count.ty), count)];
        let aggregate = Aggregate { input, keys, grouping_sets: vec![], grouping_id: None, calls, phase: Phase::Single };
        Plan { rows: groups, ..Plan::new(Node::Aggregate(Box::new(aggregate))) }
    }
}

/// The aggregation that has a column as a count, if its keys have hashes; its groups, and that call.
fn counted(plan: &mut Plan, id: ColumnId) -> Option<(&mut Aggregate, f64, AggregateCall)> {
    match &mut plan.node {
        Node::Project { input, exprs } => counted(input, exprs.iter().find(|(field, _)| field.id == id)?.1.as_column()?),
        Node::Aggregate(aggregate) => {
            let (_, count) = aggregate.calls.iter().find(|(field, _)| field.id == id)?.clone();
            let has_hash = |ty| is_exact(ty) && !matches!(ty, DataType::Json | DataType::Null);
            let is_plain = aggregate.phase == Phase::Single && aggregate.grouping_sets.is_empty() && !aggregate.keys.is_empty();
            let is_count = count.function == AggregateFunction::Count && !count.expressions().into_iter().any(is_volatile);
            let fits = is_plain && is_count && aggregate.keys.iter().all(|(field, _)| has_hash(field.ty));
            fits.then_some((aggregate, plan.rows, count))
        }
        _ => None,
    }
}

/// The share of the rows that the tenth largest group has, about: the tenth value of one key with the most frequent ones of the others.
fn tenth_group(keys: &[&Expr], input: &Estimate) -> f64 {
    let known = |key: &Expr| input.columns.get(&key.as_column()?);
    let first = |key: &Expr| known(key).map_or(0.0, |column| column.frequent.0.max(column.nulls)).max(1.0 / input.distinct(key));
    let all: f64 = keys.iter().map(|key| first(key)).product();
    keys.iter().filter_map(|key| Some(all / first(key) * known(key)?.frequent.1)).fold(0.0, f64::max)
}

/// How many whole numbers there are from the least value of a column to its greatest.
fn whole_numbers(key: &Expr, input: &Estimate) -> Option<f64> {
    let known =
        input.columns.get(&key.as_column()?).filter(|_| key.data_type().is_integer() || key.data_type() == DataType::Date)?;
    Some(known.max? - known.min? + 1.0)
}

fn integer(value: i64, ty: DataType) -> Expr {
    Expr::Literal(Literal { ty, value: Value::Int(value) })
}

fn binary(op: BinaryOp, left: Expr, right: Expr, ty: DataType) -> Expr {
    Expr::Binary { op, left: Box::new(left), right: Box::new(right), ty }
}

fn last_column(plan: &Plan) -> Expr {
    let fields = plan.fields();
    column(&fields[fields.len() - 1])
}

fn project(input: Plan, exprs: Vec<(Field, Expr)>) -> Plan {
    Plan { rows: input.rows, ..Plan::new(Node::Project { input: Box::new(input), exprs }) }
}

/// So many rows with the greatest values, after those that are skipped.
fn greatest(input: Plan, expr: Expr, fetch: u64, skip: u64) -> Plan {
    let (rows, keys) = (input.rows.min(fetch as f64), vec![SortKey { expr, descending: true, nulls_first: false }]);
    Plan { rows, ..Plan::new(Node::Sort { input: Box::new(input), keys, fetch: Some(fetch), skip }) }
}

/// A join that may keep all rows of its left side.
fn join(kind: JoinKind, left: Plan, right: Plan, on: Vec<(Expr, Expr)>, residual: Option<Expr>) -> Plan {
    let rows = left.rows;
    let join = Join { kind, left, right, on, null_equals_null: false, residual, build: Side::Right, publishes: vec![] };
    Plan { rows, ..Plan::new(Node::Join(Box::new(join))) }
}
