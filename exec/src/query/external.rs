//! Scans of tables whose rows are not in storage.

use std::sync::Arc;

use stoa_files::ColumnRequest;
use stoa_plan::functions::{Function, NestedFunction};
use stoa_plan::optimizer::is_volatile;
use stoa_plan::{BinaryOp, ColumnId, DataType, Expr, Literal, Node, Phase, Plan, Scan, ScanColumn, Value};

use crate::context::fast_paths::FastPath;
use crate::expression::may_fail;
use crate::operators::external::{ExternalSource, ExternalTable, Reader};
use crate::operators::parquet::{ParquetScan, add_claims, pruning_filters};
use crate::pipeline::{Operator, Pipeline, Source, Stage};
use crate::query::executor::{Executor, Scope};
use crate::{Layout, Result};

/// The conjuncts of a scan, by where they are evaluated.
#[derive(Default)]
struct Conjuncts {
    /// In the reader, in any order. Those with the same columns are combined.
    pushed: Vec<(Vec<ColumnId>, Expr)>,
    /// On the rows that the reader returns.
    residual: Vec<Expr>,
}

impl Executor<'_> {
    /// The pipeline over an external table. Fragments of other tables run once a partition: the first of them has all of its rows.
    pub fn external(&self, plan: &Plan, scan: &Scan, table: &dyn ExternalTable, scope: &Scope) -> Result<Pipeline> {
        let parquet = table.files().filter(|files| files.are_parquet() && self.ctx.settings.uses(FastPath::ParquetPushdown));
        let Conjuncts { pushed, residual } = self.split_filters(scan, parquet.is_some());
        let mut all: Vec<&ScanColumn> = scan.columns.iter().filter(|column| self.required.wants(plan, column.field.id)).collect();
        let produced = all.len();
        add_inputs(&mut all, scan, &residual);
        let mut layout = layout_of(all.iter().copied());
        add_inputs(&mut all, scan, &scan.filters);
        let budget = self.ctx.budget();
        let _budget = budget.enter();
        let parquet = parquet.map(|files| (files, pruning_filters(scan, files, &self.parameters, &self.ctx.settings)));
        if let Some((files, filters)) = &parquet {
            let columns: Vec<_> = all.iter().take(layout.columns.len()).map(|read| (read.ordinal, read.field.ty)).collect();
            for (column, claims) in layout.columns.iter_mut().zip(files.scan_claims(&columns, filters)) {
                add_claims(column, claims, self.is_blocking && files.allows_claims());
            }
        }
        if scope.partition.is_some_and(|partition| partition > 0) {
            layout.columns.truncate(produced);
            return Ok(self.rows(crate::context::held::Rows { layout, batches: vec![], reservations: vec![] }, false));
        }
        let request = |(at, column): (usize, &&ScanColumn)| {
            let above = if at < produced { self.required.projection(plan) } else { Some(&[][..]) };
            let paths =
                above.map_or_else(|| vec![vec![]], |exprs| used_paths(exprs.iter().chain(&scan.filters), column.field.id));
            ColumnRequest { ordinal: column.ordinal, ty: column.field.ty, paths }
        };
        let requests = all.iter().enumerate().map(request).collect();
        let reader = match parquet {
            Some((files, filters)) => {
                let mut reader = ParquetScan::new(Arc::clone(files), requests, filters, layout.clone());
                self.push_filters(&mut reader, scan, &pushed, &all, scope)?;
                Reader::Parquet(Box::new(reader))
            }
            None => Reader::Table(table.open_as(requests, Some(scan))?),
        };
        let types = layout.columns.iter().map(|column| column.field.ty).collect();
        let source = Source::External(ExternalSource::new(reader, types, plan.id));
        let mut pipeline = Pipeline { source, stages: vec![], layout, ordered: false };
        // One condition, so that columns are filtered once. Small batches are not merged, which would change the order of rows.
        if let Some(condition) = residual.into_iter().reduce(both) {
            let (predicate, keep) = (self.compile(&condition, &pipeline.layout)?, (0..produced).collect());
            pipeline.stages.push(Stage { node: plan.id, operator: Operator::Filter { predicate, keep }, counted: false });
            pipeline.layout.columns.truncate(produced);
        }
        Ok(pipeline)
    }

    fn split_filters(&self, scan: &Scan, can_push: bool) -> Conjuncts {
        let (mut conjuncts, budget) = (Conjuncts::default(), self.ctx.budget());
        let _budget = budget.enter();
        for filter in scan.filters.iter().cloned() {
            let columns = filter.columns();
            if !can_push || columns.is_empty() || is_volatile(&filter) || may_fail(&filter, &self.parameters, &self.ctx.settings)
            {
                conjuncts.residual.push(filter);
            } else if let Some((_, known)) = conjuncts.pushed.iter_mut().find(|(known, _)| *known == columns) {
                *known = both(known.clone(), filter);
            } else {
                conjuncts.pushed.push((columns, filter));
            }
        }
        conjuncts
    }

    /// Hands the conditions and the published runtime filters to the reader of some columns.
    fn push_filters(
        &self,
        reader: &mut ParquetScan,
        scan: &Scan,
        conditions: &[(Vec<ColumnId>, Expr)],
        read: &[&ScanColumn],
        scope: &Scope,
    ) -> Result<()> {
        for (ids, condition) in conditions {
            let inputs: Vec<usize> = (0..read.len()).filter(|at| ids.contains(&read[*at].field.id)).collect();
            let expression = self.compile(condition, &layout_of(inputs.iter().map(|at| read[*at])))?;
            reader.add_condition(expression, inputs);
        }
        for (filter, id) in &scan.runtime_filters {
            if let Some((keys, at)) = self.filter(scope, *filter).zip(read.iter().position(|column| column.field.id == *id)) {
                reader.add_join_keys(at, &read[at].field, keys);
            }
        }
        Ok(())
    }
}

/// Whether a plan has read all of its input before it yields a row.
pub(super) fn is_blocking(plan: &Plan) -> bool {
    match &plan.node {
        Node::Sort { keys, .. } => !keys.is_empty(),
        Node::Aggregate(aggregate) => matches!(aggregate.phase, Phase::Single | Phase::Final),
        Node::Filter { input, .. } | Node::Project { input, .. } | Node::Limit { input, .. } => is_blocking(input),
        Node::Window(window) => is_blocking(&window.input),
        _ => false,
    }
}

fn both(left: Expr, right: Expr) -> Expr {
    Expr::Binary { op: BinaryOp::And, left: Box::new(left), right: Box::new(right), ty: DataType::Bool }
}

fn layout_of<'a>(columns: impl Iterator<Item = &'a ScanColumn>) -> Layout {
    Layout::of(&columns.map(|column| column.field.clone()).collect::<Vec<_>>(), &[])
}

/// Adds the columns of filters that are not read yet.
fn add_inputs<'a>(read: &mut Vec<&'a ScanColumn>, scan: &'a Scan, filters: &[Expr]) {
    let ids: Vec<ColumnId> = filters.iter().flat_map(Expr::columns).collect();
    for column in scan.columns.iter().chain(&scan.filter_columns) {
        if ids.contains(&column.field.id) && read.iter().all(|known| known.field.id != column.field.id) {
            read.push(column);
        }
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
