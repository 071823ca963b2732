//! `ARRAY(subquery)`, and list functions without a kernel. Each is planned as a scalar subquery that aggregates rows.

use sqlparser::ast::{Expr as Ast, Function as Call, FunctionArguments, Query};
use stoa_plan::functions::Function;
use stoa_plan::internal::exposed_order;
use stoa_plan::{AggregateFunction as F, Expr, Node, Plan, SortKey};

use super::aggregates::{self, Parts};
use super::scope::{Clause, Scope, Visible};
use super::set_operations::grouped;
use super::{Expressions, Relation, arrays, column, project, single_row, spelling, table_functions};
use crate::SqlError;

/// The query in `ARRAY(query)`.
pub(super) fn query_of(call: &Call) -> Option<&Query> {
    let FunctionArguments::Subquery(query) = &call.args else { return None };
    call.name.to_string().eq_ignore_ascii_case("array").then_some(query)
}

fn parts(args: Vec<Expr>, order_by: Vec<SortKey>) -> Parts {
    Parts { args, distinct: false, filter: None, order_by, ignore_nulls: false }
}

impl Expressions<'_, '_> {
    /// `ARRAY(SELECT x ... ORDER BY y)`: the values of a query in its order.
    pub(super) fn array_subquery(&mut self, written: &Ast, query: &Query) -> Result<Expr, SqlError> {
        self.bound_once(written, |binder| {
            let Relation { mut plan, columns } = binder.query(query)?;
            let value = columns.first().filter(|_| columns.len() == 1 || !binder.settings.native_types);
            let value = value.ok_or_else(|| SqlError::new("an ARRAY subquery must return one column"))?;
            let order_by = exposed_order(&mut plan);
            binder.collected(plan, column(value), order_by)
        })
    }

    /// A call of `range` or `generate_series` as a list.
    pub(super) fn series_subquery(&mut self, series: &Ast) -> Result<Expr, SqlError> {
        self.bound_once(&spelling::call("array", vec![series.clone()]), |binder| {
            let (plan, value, order_by) = binder.element_rows(series)?;
            binder.collected(plan, value, order_by)
        })
    }

    /// An aggregate that has no list kernel for the element type. `rest` are its arguments after the element.
    pub(super) fn aggregate_subquery(&mut self, list: &Ast, name: &str, rest: &[&Ast]) -> Result<Expr, SqlError> {
        let function =
            aggregates::named(name).ok_or_else(|| SqlError::new(format!("aggregate function '{name}' does not exist")))?;
        let is_percentile = matches!(function, F::PercentileCont | F::PercentileDisc | F::ApproxPercentile);
        let written = spelling::call(name, [list].iter().chain(rest).copied().cloned().collect());
        self.bound_once(&written, |binder| {
            let (plan, element, positions) = binder.element_rows(list)?;
            let is_ordered = matches!(function, F::ArrayAgg | F::FirstValue | F::LastValue | F::AnyValue);
            let order_by = if is_ordered { positions } else { vec![] };
            let aggregate = |binder: &mut Self, rest: &[&Ast]| {
                let args = std::iter::once(Ok(element.clone())).chain(rest.iter().map(|arg| binder.expr(arg)));
                let parts = parts(args.collect::<Result<_, _>>()?, order_by.clone());
                binder.aggregates().aggregate_value(name, function, parts, None)
            };
            binder.aggregate_rows(plan, element.clone(), |binder| match rest {
                [fractions] if is_percentile && let Some(fractions) = arrays::elements(fractions) => {
                    let values = fractions.iter().map(|fraction| aggregate(binder, &[fraction])).collect::<Result<_, _>>()?;
                    binder.functions().list(values)
                }
                _ => aggregate(binder, rest),
            })
        })
    }

    /// The rows of `unnest(list)`, the element in each, and their order.
    fn element_rows(&mut self, list: &Ast) -> Result<(Plan, Expr, Vec<SortKey>), SqlError> {
        let call = table_functions::unnest(std::slice::from_ref(list))?;
        self.scopes.push(Scope::new(vec![], Clause::Rows("the arguments of this list function")));
        let generated = self.generate(single_row(), &call, true, None);
        let waiting = self.scopes.pop().map(|scope| scope.waiting).unwrap_or_default();
        let (mut rows, mut columns) = generated?;
        rows.input = self.plans().with_waiting(rows.input, waiting);
        let order_by =
            rows.ordinality.iter().map(|at| SortKey { expr: column(at), descending: false, nulls_first: false }).collect();
        Ok((Plan::new(Node::Generate(Box::new(rows))), columns.swap_remove(0).value, order_by))
    }

    /// A list with the value of each row. It is empty if there are no rows.
    fn collected(&mut self, rows: Plan, value: Expr, order_by: Vec<SortKey>) -> Result<Expr, SqlError> {
        self.aggregate_rows(rows, value.clone(), |binder| {
            let args = vec![
                binder.aggregates().aggregate_value("array_agg", F::ArrayAgg, parts(vec![value], order_by), None)?,
                binder.functions().list(vec![])?,
            ];
            binder.functions().call(Function::COALESCE, args)
        })
    }

    /// A scalar subquery over `rows`, whose result `bind` computes from aggregates of `value`.
    fn aggregate_rows(
        &mut self,
        rows: Plan,
        value: Expr,
        bind: impl FnOnce(&mut Self) -> Result<Expr, SqlError>,
    ) -> Result<Expr, SqlError> {
        // No name refers to this column, but aggregates that read it belong to this scope.
        let hidden = Visible { database: None, table: None, name: String::new(), value, starred: false, bare: false };
        let mut scope = Scope::new(vec![hidden], Clause::Items);
        scope.in_aggregate = true;
        self.scopes.push(scope);
        let result = bind(self);
        let (calls, waiting) = self.scopes.pop().map(|scope| (scope.aggregates, scope.waiting)).unwrap_or_default();
        let result = self.conversions().as_shown(result?);
        if calls.is_empty() {
            return Ok(result);
        }
        let field = self.plans().field_of("elements", &result);
        let plan = grouped(self.plans().with_waiting(rows, waiting), vec![], calls);
        self.single_value(project(plan, vec![(field.clone(), result)]), &field)
    }
}
