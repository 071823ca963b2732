//! Multi-stage plans for large operators that no single shuffle distributes: [`grouping_sets`], exact [`quantiles`] and [`windows`]
//! without PARTITION BY.
//!
//! The plans consist of ordinary operators. Rows that several stages read stay on the leaves as shared subplans, and all readers use
//! the same column IDs, so one side of a join between readers must compute new columns. Samples affect only the balance of the work.

mod grouping_sets;
mod quantiles;
mod windows;

use super::{Placing, merged, place, shared};
use crate::construct::{aggregate, binary, double, filter, integer, literal, node, project};
use crate::cost::COSTS;
use crate::functions::{Function, NumberFunction, OperatorFunction};
use crate::optimizer::two_steps::{call, column, new_field};
use crate::{AggregateFunction, BinaryOp, ColumnId, DataType, Expr, Field, Node, ParameterId, Plan, Query, SortKey};
use crate::{Subplan, SubplanKind, SubplanScan, Value};

/// Between the parameters of subqueries and those of cached plans.
const FIRST_PARAMETER: u32 = 1 << 30;
/// The number of ranges under [`super::Net::always_shuffle`], which gives small tables ranges of one and of several rows.
const FORCED_RANGES: f64 = 7.0;
/// A sample stops at this multiple of its intended size, in case the statistics are stale.
const SAMPLE_SLACK: f64 = 16.0;

/// Rewrites the plans of one query.
pub(super) struct Stages<'a> {
    net: Placing<'a>,
    next_column: ColumnId,
    next_shared: u32,
    next_parameter: u32,
    subplans: Vec<Subplan>,
}

impl<'a> Stages<'a> {
    pub fn new(query: &Query, net: Placing<'a>) -> Stages<'a> {
        let (next_column, next_shared) = (query.next_column(), query.next_shared());
        Stages { net, next_column, next_shared, next_parameter: FIRST_PARAMETER, subplans: vec![] }
    }

    /// Rewrites a plan before it is placed. Returns the subplans that must run first, which are placed already.
    pub fn rewrite(&mut self, plan: &mut Plan) -> Vec<Subplan> {
        self.visit(plan);
        std::mem::take(&mut self.subplans)
    }

    fn visit(&mut self, plan: &mut Plan) {
        // A subplan cannot read the rounds of a recursive query.
        if matches!(plan.node, Node::Exchange { .. } | Node::Recursive(_)) {
            return;
        }
        plan.inputs_mut().into_iter().for_each(|input| crate::stack::recurse(|| self.visit(input)));
        let staged = match &plan.node {
            _ if plan.calls(Function::runs_in_one_place) => None,
            Node::Aggregate(groups) if groups.grouping_sets.is_empty() => quantiles::plan(self, groups, plan.rows),
            Node::Aggregate(groups) => grouping_sets::plan(self, groups, plan.rows),
            Node::Window(window) => windows::plan(self, window),
            _ => None,
        };
        if let Some(staged) = staged {
            *plan = Plan { rows: plan.rows, ..staged };
        }
    }

    /// Whether the rows of a plan are spread over the leaves, and need no runtime filter from above.
    fn is_distributed(&self, plan: &Plan) -> bool {
        !self.net.awaits_filters(plan) && place(plan.clone(), self.net).1.is_apart()
    }

    fn field(&mut self, name: &str, ty: DataType) -> Field {
        new_field(&mut self.next_column, name, ty)
    }

    /// The column of `definition` in the output list of an operator, to which it is added if it is new.
    fn define<T: PartialEq>(&mut self, list: &mut Vec<(Field, T)>, name: &str, ty: DataType, definition: T) -> Expr {
        let known = list.iter().position(|(field, known)| field.ty == ty && *known == definition);
        let at = known.unwrap_or_else(|| {
            list.push((self.field(name, ty), definition));
            list.len() - 1
        });
        column(&list[at].0)
    }

    /// Computes a plan once, and returns a scan of its rows.
    fn materialize(&mut self, plan: Plan) -> Plan {
        let number = self.next_shared;
        self.next_shared += 1;
        let columns = plan.fields().into_iter().map(|field| (field.id, field)).collect();
        let mut scan = node(plan.rows, Node::SubplanScan(SubplanScan { subplan: number, columns }));
        let (placed, at) = place(plan, self.net);
        let plan = if at.is_apart() { shared::keep(number, placed, &at, [&mut scan]) } else { placed };
        self.subplans.push(Subplan { kind: SubplanKind::Shared(number), plan });
        scan
    }

    /// A plan with the same rows that is cheap to read several times.
    fn rereadable(&mut self, plan: Plan) -> Plan {
        if is_plain_scan(&plan) && crate::is_repeatable(&plan) { plan } else { self.materialize(plan) }
    }

    /// A parameter with the value of an expression over a plan of one row.
    fn scalar(&mut self, name: &str, value: Expr, input: Plan) -> Expr {
        let (id, ty) = (ParameterId(self.next_parameter), value.data_type());
        self.next_parameter += 1;
        let (placed, at) = place(project(input, vec![(self.field(name, ty), value)]), self.net);
        self.subplans.push(Subplan { kind: SubplanKind::Scalar(id), plan: merged(placed, &at) });
        Expr::Parameter(id, ty)
    }

    /// A usable number of ranges near the wanted one.
    fn ranges(&self, wanted: f64) -> f64 {
        if self.net.always_shuffle { FORCED_RANGES } else { wanted.clamp(2.0, COSTS.max_ranges).round() }
    }

    /// An expression that assigns the rows of a [rereadable](Self::rereadable) plan to ranges of similar size. Peers share a range.
    fn range_number(&mut self, source: &Plan, keys: &[SortKey], ranges: f64) -> Expr {
        self.range_number_near(source, keys, ranges, None)
    }

    /// The same. With two `fractions` of the non-NULL values, the ranges well before the first are one, and so are those after the second.
    fn range_number_near(&mut self, source: &Plan, keys: &[SortKey], ranges: f64, fractions: Option<(f64, f64)>) -> Expr {
        let operator = |function, args, ty| Expr::Function { function: Function::Operator(function), args, ty };
        let direction = |key: &SortKey| {
            [if key.descending { "DESC" } else { "ASC" }, if key.nulls_first { " NULLS FIRST" } else { "" }].concat()
        };
        let directions = literal(DataType::Utf8, Value::Str(keys.iter().map(direction).collect::<Vec<_>>().join(", ")));
        let mut args: Vec<Expr> = [directions].into_iter().chain(keys.iter().map(|key| key.expr.clone())).collect();

        let size = ranges * COSTS.samples_per_range;
        let position = binary(random(), BinaryOp::Mul, self.row_count(source));
        let mut sample = filter(source.clone(), binary(position, BinaryOp::Lt, double(size)), size);
        for key in keys.iter().filter(|_| fractions.is_some()) {
            sample = filter(sample, crate::construct::is_not_null(key.expr.clone()), size);
        }
        let key = self.field("range key", DataType::Binary);
        let sample = project(sample, vec![(key.clone(), operator(OperatorFunction::RangeKey, args.clone(), key.ty))]);
        let sample = node(size, Node::Limit { input: Box::new(sample), fetch: Some((size * SAMPLE_SLACK) as u64), skip: 0 });

        let list = self.field("sample", DataType::list(key.ty));
        let (from, to) = fractions.unwrap_or((0.0, 1.0));
        let wanted = vec![column(&list), integer(ranges as i64), double(from), double(to)];
        let bounds = operator(OperatorFunction::RangeBounds, wanted, DataType::Binary);
        let collect = call(AggregateFunction::ArrayAgg, vec![column(&key)], list.ty);
        args.insert(0, self.scalar("bounds", bounds, aggregate(sample, vec![], vec![(list, collect)], 1.0)));
        operator(OperatorFunction::RangeNumber, args, DataType::Int32)
    }

    /// The number of rows as a DOUBLE. Only the estimate of a whole table is reliable enough for a sampling rate.
    fn row_count(&mut self, source: &Plan) -> Expr {
        if is_plain_scan(source) && !self.net.always_shuffle {
            return double(source.rows);
        }
        let rows = self.field("rows", DataType::Int64);
        let counted = aggregate(source.clone(), vec![], vec![(rows.clone(), crate::construct::count())], 1.0);
        self.scalar("rows", column(&rows).cast(DataType::Float64), counted)
    }
}

fn random() -> Expr {
    Expr::Function { function: Function::Number(NumberFunction::Random), args: vec![], ty: DataType::Float64 }
}

/// Whether a plan reads all rows of a stored table, and computes only cheap, deterministic expressions.
fn is_plain_scan(plan: &Plan) -> bool {
    fn is_cheap(expr: &Expr) -> bool {
        !matches!(expr, Expr::Function { .. } | Expr::Like { .. } | Expr::Lambda(_)) && expr.children().into_iter().all(is_cheap)
    }
    match &plan.node {
        Node::Scan(scan) => scan.filters.is_empty() && !scan.is_external() && !scan.is_on_leaves(),
        Node::Project { input, exprs } => exprs.iter().all(|(_, expr)| is_cheap(expr)) && is_plain_scan(input),
        _ => false,
    }
}

/// Whether values of a type can be range keys, and can be carried between ranges.
fn is_scalar(ty: DataType) -> bool {
    !ty.is_nested() && ty != DataType::Null
}
