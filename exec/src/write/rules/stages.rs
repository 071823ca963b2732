//! Splits the rules of a table where one reads a computed value that its column rounds, trims or pads.
//!
//! Only storage normalizes values, so that happens between the projections of the bound program. A physical plan is never split,
//! because the optimizer may have merged the values of different columns.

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

/// Whether a program of rules runs in stages, and so must stay as it was bound.
#[must_use]
pub fn runs_in_stages(def: &TableDef, program: &Query) -> bool {
    let Node::Project { input, .. } = &program.root.node else { return false };
    let (values, mut is_read, mut is_physical) = (normalized_values(def, &program.root), false, false);
    let reads = |(field, expr): &(Field, Expr)| values.iter().any(|(id, _)| *id != field.id && expr.columns().contains(id));
    input.walk(&mut |plan| match &plan.node {
        Node::Project { exprs, .. } => is_read |= exprs.iter().any(reads),
        Node::Exchange { .. } => is_physical = true,
        _ => {}
    });
    is_read && !is_physical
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

/// The stages of a program; none unless it [`runs_in_stages`].
pub(super) fn split(def: &TableDef, query: &Query, ctx: &QueryContext) -> Vec<Stage> {
    let Some(scan) = query.scans().first().copied().filter(|_| runs_in_stages(def, query)) else { return vec![] };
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
    stages
}
