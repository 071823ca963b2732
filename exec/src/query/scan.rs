//! Opens scans. A scan reads the JSON paths and struct fields of its filters, and of a projection above it, as columns of their own.

use stoa_plan::{ColumnId, Expr, FilterId, Plan, Scan};

use crate::Result;
use crate::context::fast_paths::FastPath;
use crate::operators::scan::{Effort, Paths, ScanInput, ScanSource};
use crate::pipeline::{Pipeline, Source};
use crate::query::bounded_scan::BoundedScan;
use crate::query::executor::{Executor, Scope};

impl Executor<'_> {
    pub fn scan_input<'s>(&'s self, plan: &Plan, scan: &'s Scan, scope: &Scope) -> Result<ScanInput<'s>> {
        let published = |(id, column): &(FilterId, ColumnId)| self.filter(scope, *id).map(|keys| (*column, keys));
        Ok(ScanInput {
            table: self.storage.table(&scan.table)?,
            partition: scope.partition,
            filters: scan.runtime_filters.iter().filter_map(published).collect(),
            columns: scan.columns.iter().filter(|c| self.required.wants(plan, c.field.id)).collect(),
            parameters: &self.parameters,
            templates: self.templates,
            settings: &self.ctx.settings,
            selective: self.inline.is_some(),
            is_profiled: self.recorder.is_on(),
        })
    }

    /// Scans a stored table. `outputs` are the expressions of a projection above it, if any. Their paths are replaced by columns.
    pub fn table_scan(&self, plan: &Plan, scan: &Scan, outputs: &mut [Expr], scope: &Scope) -> Result<Pipeline> {
        let mut input = self.scan_input(plan, scan, scope)?;
        let _budget = self.budget().enter();
        // Opening a child column may wait.
        let reads_paths =
            input.settings.uses(FastPath::PathColumns) && self.inline.as_ref().is_none_or(|budget| budget.mode.may_wait());
        let (rewritten, paths) = if reads_paths { Paths::extract(scan, outputs, &input)? } else { None }.unzip();
        let scan = rewritten.as_ref().unwrap_or(scan);
        if paths.is_some() && !outputs.is_empty() {
            let read: Vec<ColumnId> = outputs.iter().flat_map(Expr::columns).collect();
            input.columns = scan.columns.iter().chain(&scan.filter_columns).filter(|c| read.contains(&c.field.id)).collect();
        }
        if let Some(budget) = &self.inline {
            let scan = BoundedScan::new(self, budget, (plan, scan), &input, paths.unwrap_or_default())?;
            return Ok(self.rows(scan.rows(&input)?, false));
        }
        self.reads.add_scan(&input.table);
        let mut source = ScanSource::new(plan.id, scan, &input, paths.unwrap_or_default())?;
        source.limit_batches(self.ctx.memory.buffer_bytes());
        if !self.row_subsets.is_empty() {
            source.restrict(&self.row_subsets);
        } else if let Some(sampled) = source.multiples(scan) {
            source.restrict(&sampled);
        } else if let Some(first) = self.passing.first_rows(plan) {
            source.select_first(scan, &input, &first, Effort::UNLIMITED, &self.ctx.cancel);
        }
        source.max_workers = self.scan_workers;
        let layout = source.layout(&input);
        let mut pipeline = Pipeline { source: Source::Scan(Box::new(source)), stages: vec![], layout, ordered: false };
        if !scan.filters.is_empty() || !scan.runtime_filters.is_empty() {
            pipeline.coalesce(plan);
        }
        Ok(pipeline)
    }
}
