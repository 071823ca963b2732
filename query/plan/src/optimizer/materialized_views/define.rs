//! Derives the shape of a materialized view from its query, or explains why it has none.

use std::cmp::Reverse;

use hashbrown::{HashMap, HashSet};

use super::split::Split;
use super::star::{Star, tables};
use super::{Result, prepare, refuse};
use crate::materialized::{Mismatch, Shape};
use crate::optimizer::predicates::{factor, is_volatile, split_conjuncts};
use crate::{Aggregate, BinaryOp, ColumnId, Expr, JoinKind, Node, Plan, Query, Scan, StatisticsSource};

const SUBQUERIES: &str = "subqueries are not supported";

/// The fact table of a bound query, and the partial aggregates of that table from which the query can be answered.
///
/// # Errors
/// The reason why the query cannot be a materialized view.
pub fn define_view(mut query: Query, statistics: &dyn StatisticsSource) -> std::result::Result<(String, Shape), Mismatch> {
    crate::stack::with_depth(query.depth(), || {
        check_operators(&query)?;
        prepare(&mut query);
        let aggregate = innermost_aggregate(&query.root)?;
        let tables = tables(&aggregate.input);
        let sources = Sources::of(&aggregate.input, &tables);
        check_joins(&aggregate.input, &tables, &sources)?;
        let star = fact_table(aggregate, &tables, &sources, statistics)?;
        let table = star.fact.table.clone();
        let split = Split::of(star, None, &mut query.next_column())?;
        Ok((table, Shape::of(&split.lower)?))
    })
}

fn check_operators(query: &Query) -> Result<()> {
    let mut reason = None;
    query.root.walk(&mut |plan| reason = reason.or_else(|| unsupported(plan)));
    reason.or((!query.subplans.is_empty()).then_some(SUBQUERIES)).map_or(Ok(()), refuse)
}

fn unsupported(plan: &Plan) -> Option<&'static str> {
    Some(match &plan.node {
        _ if plan.expressions().into_iter().any(is_volatile) => "volatile functions are not supported",
        Node::Window(_) => "window functions are not supported",
        Node::Limit { fetch, skip, .. } | Node::Sort { fetch, skip, .. } if fetch.is_some() || *skip > 0 => {
            "LIMIT and OFFSET are not supported"
        }
        Node::Union { .. } | Node::Repeat { .. } => "set operations (UNION, INTERSECT, EXCEPT) are not supported",
        Node::Recursive(_) => "recursive queries are not supported",
        Node::Generate(_) => "set-returning functions are not supported",
        Node::Scan(scan) if scan.is_external() || scan.is_on_leaves() => "files and system tables are not supported",
        Node::AsofJoin(_) => "ASOF JOIN is not supported",
        Node::Join(join) if join.kind == JoinKind::Full => "FULL JOIN is not supported",
        // INTERSECT and EXCEPT are bound as semi and anti joins.
        Node::Join(join) if join.kind.searched().is_some() => "subqueries and set operations are not supported",
        Node::Join(_) if innermost_aggregate(plan).is_ok() => SUBQUERIES,
        _ => return None,
    })
}

/// Aggregations above it, such as that of `SELECT DISTINCT ... GROUP BY`, run when the view is read.
fn innermost_aggregate(plan: &Plan) -> Result<&Aggregate> {
    let mut found = None;
    plan.walk(&mut |node| {
        if let Node::Aggregate(aggregate) = &node.node {
            found = Some(&**aggregate);
        }
    });
    found.ok_or_else(|| Mismatch("the query has no aggregation: it needs GROUP BY, DISTINCT or an aggregate function".into()))
}

/// The positions of the tables from which each column is computed.
struct Sources(HashMap<ColumnId, HashSet<usize>>);

impl Sources {
    fn of(plan: &Plan, tables: &[(&Scan, Vec<usize>)]) -> Sources {
        let mut sources = Sources(HashMap::new());
        for (at, (scan, _)) in tables.iter().enumerate() {
            sources.0.extend(scan.columns.iter().map(|column| (column.field.id, std::iter::once(at).collect::<HashSet<_>>())));
        }
        let mut computed: Vec<&(crate::Field, Expr)> = vec![];
        plan.walk(&mut |node| {
            if let Node::Project { exprs, .. } = &node.node {
                computed.extend(exprs);
            }
        });
        for (field, value) in computed.into_iter().rev() {
            let tables = sources.tables(value);
            sources.0.insert(field.id, tables);
        }
        sources
    }

    fn tables(&self, expr: &Expr) -> HashSet<usize> {
        expr.columns().iter().filter_map(|id| self.0.get(id)).flatten().copied().collect()
    }
}

/// Checks that the tables are distinct and connected by equalities.
fn check_joins(plan: &Plan, tables: &[(&Scan, Vec<usize>)], sources: &Sources) -> Result<()> {
    if tables.iter().map(|(scan, _)| &scan.table).collect::<HashSet<_>>().len() < tables.len() {
        return refuse("self-joins are not supported");
    }
    let (mut equalities, mut conjuncts) = (Vec::<(Expr, Expr)>::new(), vec![]);
    plan.walk(&mut |node| match &node.node {
        Node::Filter { predicate, .. } => split_conjuncts(predicate.clone(), &mut conjuncts),
        Node::Join(join) => {
            equalities.extend(join.on.iter().cloned());
            join.residual.iter().for_each(|residual| split_conjuncts(residual.clone(), &mut conjuncts));
        }
        _ => {}
    });
    for conjunct in factor(conjuncts) {
        if let Expr::Binary { op: BinaryOp::Eq | BinaryOp::IsNotDistinctFrom, left, right, .. } = conjunct {
            equalities.push((*left, *right));
        }
    }
    let mut components: Vec<usize> = (0..tables.len()).collect();
    for (left, right) in &equalities {
        let linked: Vec<usize> = sources.tables(left).union(&sources.tables(right)).map(|at| components[*at]).collect();
        components.iter_mut().filter(|component| linked.contains(component)).for_each(|component| *component = linked[0]);
    }
    if components.windows(2).any(|pair| pair[0] != pair[1]) {
        return refuse("joins without an equality condition are not supported");
    }
    Ok(())
}

/// Prefers the table whose columns are aggregated, then one that is not a REFERENCE table, then the largest, then the first.
fn fact_table(
    aggregate: &Aggregate,
    tables: &[(&Scan, Vec<usize>)],
    sources: &Sources,
    statistics: &dyn StatisticsSource,
) -> Result<Star> {
    let size = |scan: &Scan| (!scan.reference, statistics.table(&scan.table).map_or(0, |table| table.rows));
    let largest = tables.iter().map(|(scan, _)| size(scan)).max();
    // The binder adds calls over key columns, such as the representative of a collated key.
    let keys: Vec<ColumnId> = aggregate.keys.iter().flat_map(|(_, key)| key.columns()).collect();
    let arguments = aggregate.calls.iter().flat_map(|(_, call)| &call.args);
    let measures = arguments.filter(|arg| !arg.columns().iter().all(|id| keys.contains(id)));
    let aggregated: HashSet<usize> = measures.flat_map(|arg| sources.tables(arg)).collect();
    let ranked = tables.iter().enumerate().map(|(at, (scan, path))| {
        let (star, size) = (Star::of(aggregate, path), size(scan));
        // A smaller table on the nullable side of a join is a dimension, even if it is aggregated.
        let is_aggregated = aggregated.contains(&at) && (star.is_ok() || Some(size) == largest);
        ((is_aggregated, star.is_ok(), size, Reverse(at)), star)
    });
    ranked.max_by_key(|(rank, _)| *rank).map_or_else(|| refuse("the query does not read a table"), |(_, star)| star)
}
