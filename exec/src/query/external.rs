//! Scans of tables whose rows are not in storage.

use stoa_files::ColumnRequest;
use stoa_plan::functions::{Function, NestedFunction};
use stoa_plan::{BinaryOp, ColumnId, DataType, Expr, Literal, Plan, Scan, ScanColumn, Value};

use crate::operators::external::{ExternalSource, ExternalTable};
use crate::pipeline::{Operator, Pipeline, Source, Stage};
use crate::query::executor::{Executor, Scope};
use crate::{Layout, Result};

impl Executor<'_> {
    /// The pipeline over an external table. Fragments of other tables run once a partition: the first of them has all of its rows.
    pub fn external(&self, plan: &Plan, scan: &Scan, table: &dyn ExternalTable, scope: &Scope) -> Result<Pipeline> {
        let filtered: Vec<_> = scan.filters.iter().flat_map(Expr::columns).collect();
        let wanted = |column: &&ScanColumn| self.required.wants(plan, column.field.id);
        let produced: Vec<&ScanColumn> = scan.columns.iter().filter(wanted).collect();
        let others = scan.columns.iter().filter(|column| !wanted(column)).chain(&scan.filter_columns);
        let others = others.filter(|column| filtered.contains(&column.field.id));
        let all: Vec<&ScanColumn> = produced.iter().copied().chain(others).collect();
        let layout = Layout::of(&all.iter().map(|column| column.field.clone()).collect::<Vec<_>>(), &[]);
        if scope.partition.is_some_and(|partition| partition > 0) {
            let mut layout = layout;
            layout.columns.truncate(produced.len());
            return Ok(self.rows(crate::context::held::Rows { layout, batches: vec![], reservations: vec![] }, false));
        }
        let request = |column: &&ScanColumn| {
            let above = if wanted(column) { self.required.projection(plan) } else { Some(&[][..]) };
            let paths =
                above.map_or_else(|| vec![vec![]], |exprs| used_paths(exprs.iter().chain(&scan.filters), column.field.id));
            ColumnRequest { ordinal: column.ordinal, ty: column.field.ty, paths }
        };
        let rows = table.open_as(all.iter().map(request).collect(), Some(scan))?;
        let types = all.iter().map(|column| column.field.ty).collect();
        let source = Source::External(ExternalSource::new(rows, types, plan.id));
        let mut pipeline = Pipeline { source, stages: vec![], layout, ordered: false };
        // One condition, so that columns are filtered once. Small batches are not merged, which would change the order of rows.
        let both =
            |left, right| Expr::Binary { op: BinaryOp::And, left: Box::new(left), right: Box::new(right), ty: DataType::Bool };
        if let Some(condition) = scan.filters.iter().cloned().reduce(both) {
            let (predicate, keep) = (self.compile(&condition, &pipeline.layout)?, (0..produced.len()).collect());
            pipeline.stages.push(Stage { node: plan.id, operator: Operator::Filter { predicate, keep }, counted: false });
            pipeline.layout.columns.truncate(produced.len());
        }
        Ok(pipeline)
    }
}

/// The struct fields of a column that expressions read.
fn used_paths<'e>(exprs: impl Iterator<Item = &'e Expr>, column: ColumnId) -> Vec<Vec<String>> {
    let (mut pending, mut paths): (Vec<&Expr>, _) = (exprs.collect(), vec![]);
    while let Some(expr) = pending.pop() {
        match field_path(expr, column) {
            Some(path) => paths.push(path),
            None => pending.extend(expr.children()),
        }
    }
    paths
}

fn field_path(expr: &Expr, column: ColumnId) -> Option<Vec<String>> {
    let Expr::Function { function: Function::Nested(NestedFunction::StructExtract), args, .. } = expr else {
        return (expr.as_column() == Some(column)).then(Vec::new);
    };
    let [parent, Expr::Literal(Literal { value: Value::Int(position), .. })] = &args[..] else { return None };
    let DataType::Struct(ty) = parent.data_type() else { return None };
    let mut path = field_path(parent, column)?;
    path.push(ty.fields().get(usize::try_from(*position).ok()?)?.0.clone());
    Some(path)
}
