//! Scans of tables whose rows are not in storage.

use stoa_plan::{BinaryOp, DataType, Expr, Plan, Scan, ScanColumn};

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
        let rows = table.open_for(&all.iter().map(|column| column.ordinal).collect::<Vec<_>>(), scan)?;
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
