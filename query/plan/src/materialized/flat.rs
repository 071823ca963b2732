//! An aggregation over projections and filters of one scan, expressed in the columns of that scan.

use hashbrown::HashMap;

use super::Mismatch;
use super::normalize::normalize;
use crate::optimizer::predicates::{can_inline, factor, is_volatile, split_conjuncts, substitute};
use crate::{Aggregate, AggregateCall, ColumnId, Expr, Field, Node, Plan, Scan, ScanColumn, explain};

/// An aggregation with its projections inlined. All expressions are immutable and read only [`Flat::columns`].
#[derive(Clone, Debug)]
pub struct Flat<'a> {
    /// The scan at the bottom.
    pub scan: &'a Scan,
    /// The conjuncts of the scan and of the filters above it, lowest first. Runtime filters are left out.
    pub filters: Vec<Expr>,
    /// The keys of the aggregation, in order.
    pub keys: Vec<Expr>,
    /// Its calls, in order.
    pub calls: Vec<AggregateCall>,
}

impl<'a> Flat<'a> {
    /// Flattens an aggregation.
    ///
    /// # Errors
    /// If it has grouping sets, volatile functions, or other operators than projections and filters above its scan.
    pub fn of(aggregate: &'a Aggregate) -> Result<Flat<'a>, Mismatch> {
        if !aggregate.grouping_sets.is_empty() {
            return Err(Mismatch("grouping sets are not supported".into()));
        }
        let (scan, chain) = chain(&aggregate.input)?;
        let (mut filters, mut computed) = (vec![], HashMap::new());
        scan.filters.iter().for_each(|filter| split_conjuncts(filter.clone(), &mut filters));
        for node in chain.into_iter().rev() {
            match node {
                Node::Filter { predicate, .. } => split_conjuncts(inline(predicate, &computed)?, &mut filters),
                Node::Project { exprs, .. } => {
                    let inlined = exprs.iter().map(|(field, expr)| inline(expr, &computed).map(|expr| (field.id, expr)));
                    computed = inlined.collect::<Result<_, _>>()?;
                }
                _ => {}
            }
        }
        let keys = aggregate.keys.iter().map(|(_, key)| inline(key, &computed)).collect::<Result<_, _>>()?;
        let mut calls: Vec<AggregateCall> = aggregate.calls.iter().map(|(_, call)| call.clone()).collect();
        for expr in calls.iter_mut().flat_map(AggregateCall::expressions_mut) {
            *expr = inline(expr, &computed)?;
        }
        let flat = Flat { scan, filters, keys, calls };
        if let Some(expr) = flat.expressions().find(|expr| is_volatile(expr)) {
            return Err(Mismatch(format!("expression {} is not immutable", explain::expression(expr, &flat.fields()))));
        }
        Ok(flat)
    }

    /// The columns of the scan, including those that only its filters read.
    pub fn columns(&self) -> impl Iterator<Item = &'a ScanColumn> + use<'a> {
        self.scan.columns.iter().chain(&self.scan.filter_columns)
    }

    pub(super) fn fields(&self) -> Vec<Field> {
        self.columns().map(|column| column.field.clone()).collect()
    }

    pub(super) fn expressions(&self) -> impl Iterator<Item = &Expr> {
        self.keys.iter().chain(&self.filters).chain(self.calls.iter().flat_map(AggregateCall::expressions))
    }

    /// Replaces the columns and brings all expressions into their normal form.
    pub(super) fn normalize(&mut self, columns: &HashMap<ColumnId, Expr>) {
        let of_calls = self.calls.iter_mut().flat_map(AggregateCall::expressions_mut);
        for expr in self.keys.iter_mut().chain(&mut self.filters).chain(of_calls) {
            substitute(expr, columns);
            normalize(expr);
        }
        let mut conjuncts = vec![];
        self.filters.drain(..).for_each(|filter| split_conjuncts(filter, &mut conjuncts));
        self.filters = factor(conjuncts);
        for call in self.calls.iter_mut().filter(|call| call.function == crate::AggregateFunction::Count) {
            call.args.retain(|arg| super::normalize::value(arg).is_none());
        }
    }
}

/// The scan of a plan, and the nodes above it from the top.
fn chain(mut plan: &Plan) -> Result<(&Scan, Vec<&Node>), Mismatch> {
    let mut nodes = vec![];
    loop {
        match &plan.node {
            Node::Scan(scan) => return Ok((scan, nodes)),
            Node::Filter { input, .. } | Node::Project { input, .. } | Node::Limit { input, fetch: None, skip: 0 } => {
                nodes.push(&plan.node);
                plan = input;
            }
            _ => return Err(Mismatch("the aggregation does not read a single table".into())),
        }
    }
}

fn inline(expr: &Expr, computed: &HashMap<ColumnId, Expr>) -> Result<Expr, Mismatch> {
    if !can_inline(expr, computed) {
        return Err(Mismatch("an expression is too complex".into()));
    }
    let mut expr = expr.clone();
    substitute(&mut expr, computed);
    Ok(expr)
}

/// A call as text, for a [`Mismatch`].
pub(super) fn call_text(call: &AggregateCall, fields: &[Field]) -> String {
    let args: Vec<String> = call.args.iter().map(|arg| explain::expression(arg, fields)).collect();
    let args = if args.is_empty() { "*".to_owned() } else { args.join(", ") };
    let distinct = if call.distinct { "DISTINCT " } else { "" };
    let filter = call.filter.as_ref().map(|filter| format!(" FILTER (WHERE {})", explain::expression(filter, fields)));
    format!("{}({distinct}{args}){}", call.function.name(), filter.unwrap_or_default())
}
