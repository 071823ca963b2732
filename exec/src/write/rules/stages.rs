//! Splits the rules of a table where one reads a computed value that its column rounds, trims or pads.
//!
//! Only storage normalizes values, so that happens between the projections of the bound program. A barrier at its root says that no
//! optimizer has merged them.

use std::sync::Arc;

use stoa_columnstore::{ColumnDef, TableDef};
use stoa_plan::{ColumnId, Expr, Field, Node, Plan, Query, Scan, ScanColumn};

use crate::QueryContext;
use crate::write::host::RowMap;

/// A projection of the output of the stage before it. The row number stays the first column.
pub(super) struct Stage {
    pub program: RowMap,
    /// The positions of the values to normalize, each with a table of only its column.
    pub normalized: Vec<(usize, TableDef)>,
}

/// The program for rules that must run in stages, from their bound query. `None` if they need not.
#[must_use]
pub fn staged_rules(def: &TableDef, bound: &Query) -> Option<Query> {
    let (values, mut is_read) = (normalized_values(def, &bound.root), false);
    let reads = |(field, expr): &(Field, Expr)| values.iter().any(|(id, _)| *id != field.id && expr.columns().contains(id));
    let Node::Project { input, .. } = &bound.root.node else { return None };
    input.walk(&mut |plan| is_read |= matches!(&plan.node, Node::Project { exprs, .. } if exprs.iter().any(reads)));
    let barrier = || Node::Limit { input: Box::new(bound.root.clone()), fetch: None, skip: 0 };
    is_read.then(|| Query { root: Plan::new(barrier()), ..bound.clone() })
}

/// The values below the root of a bound program that are computed for a column that may change them.
fn normalized_values<'d>(def: &'d TableDef, root: &Plan) -> Vec<(ColumnId, &'d ColumnDef)> {
    let Node::Project { exprs, .. } = &root.node else { return vec![] };
    let mut values = Vec::from_iter(exprs.iter().skip(1).zip(&def.columns).filter_map(|((_, expr), column)| {
        let plain = ColumnDef { sql_type: String::new(), ..column.clone() };
        let normalizes = column.second_digits().is_some() || column.ty.is_nested() || column.restricts(&plain);
        Some((expr.as_column().filter(|_| normalizes)?, column))
    }));
    root.walk(&mut |plan| {
        if let Node::Scan(scan) = &plan.node {
            values.retain(|(id, _)| scan.columns.iter().all(|given| given.field.id != *id));
        }
    });
    values
}

/// A program without its barrier, and its stages. It has none unless it comes from [`staged_rules`].
pub(super) fn split(def: &TableDef, mut query: Query, ctx: &QueryContext) -> (Query, Vec<Stage>) {
    let Node::Limit { input, fetch: None, skip: 0 } = &mut query.root.node else { return (query, vec![]) };
    query.root = input.take();
    let Some(scan) = query.scans().first().map(|scan| Scan::clone(scan)) else { return (query, vec![]) };
    let (values, mut rest, mut stages) = (normalized_values(def, &query.root), Some(query.root.clone()), vec![]);
    while let Some(mut root) = rest.take() {
        if let Node::Project { input, .. } = &mut root.node
            && !matches!(input.node, Node::Scan(_))
        {
            let columns = (0..).zip(input.fields()).map(|(ordinal, field)| ScanColumn { ordinal, field }).collect();
            rest = Some(std::mem::replace(&mut **input, Plan::new(Node::Scan(Scan { columns, ..scan.clone() }))));
        }
        let output = root.fields();
        let normalized = Vec::from_iter(values.iter().filter_map(|&(id, column)| {
            let table = TableDef { name: def.name.clone(), columns: vec![column.clone()], ..TableDef::default() };
            Some((output.iter().position(|field| field.id == id)?, table))
        }));
        let mut stage = Query { subplans: query.subplans.clone(), root, output };
        stage.number();
        stages.insert(0, Stage { program: RowMap::compile(Arc::new(stage), ctx), normalized });
    }
    (query, stages)
}
