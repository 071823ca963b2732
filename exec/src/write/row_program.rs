//! Filters and projections over rows in memory, compiled once for many small batches.

use arrow::array::{Array, ArrayRef, RecordBatch};
use arrow::datatypes::SchemaRef;
use stoa_functions::budget::{Budget, Mark};
use stoa_plan::{DataType, ExchangeKind, Expr, Field, Node, Query, Scan};

use crate::batch::canonical;
use crate::batch::columns::filter_batch;
use crate::expression::Expression;
use crate::operators::project::{Output, project};
use crate::query::{guarded, output_schema};
use crate::{Batch, Error, Layout, Parameters, QueryContext, Result};

/// A compiled query that runs on the calling thread.
pub struct RowProgram {
    /// The ordinals of the scanned columns.
    input: Vec<usize>,
    steps: Vec<Step>,
    output: Vec<(usize, DataType)>,
    schema: SchemaRef,
    budget: Budget,
}

enum Step {
    Filter(Expression),
    Project(Vec<Output>),
}

impl RowProgram {
    /// `None` if the query does more than filter and project one table, or fast paths are disabled.
    ///
    /// # Errors
    /// If an expression cannot be compiled.
    pub fn compile(query: &Query, context: &QueryContext) -> Result<Option<RowProgram>> {
        if context.settings.no_fast_paths { Ok(None) } else { RowProgram::build(query, context) }
    }

    /// Whether a query only filters and projects one table.
    #[must_use]
    pub fn supports(query: &Query) -> bool {
        scan_and_steps(query).is_some()
    }

    /// Compiles a query from another node, which must map so many columns to so many.
    pub(super) fn with_columns(query: &Query, input: usize, output: usize, context: &QueryContext) -> Result<RowProgram> {
        let fits = |program: &RowProgram| program.output.len() == output && program.input.iter().all(|ordinal| *ordinal < input);
        RowProgram::build(query, context)?
            .filter(fits)
            .ok_or_else(|| Error::Internal("a row program does not match its table".into()))
    }

    fn build(query: &Query, context: &QueryContext) -> Result<Option<RowProgram>> {
        let Some((scan, above)) = scan_and_steps(query) else { return Ok(None) };
        let (budget, parameters) = (context.budget(), Parameters::default());
        let _budget = budget.enter();
        let compile = |expr: &Expr, layout: &Layout| Expression::compile(expr, layout, &parameters, &context.settings);
        let scanned = scan.columns.iter().chain(&scan.filter_columns);
        let (input, fields): (Vec<usize>, Vec<Field>) = scanned.map(|c| (c.ordinal as usize, c.field.clone())).unzip();
        let mut layout = Layout::of(&fields, &[]);
        let mut steps =
            scan.filters.iter().map(|filter| compile(filter, &layout).map(Step::Filter)).collect::<Result<Vec<_>>>()?;
        for node in above.into_iter().rev() {
            if let Node::Filter { predicate, .. } = node {
                steps.push(Step::Filter(compile(predicate, &layout)?));
            } else if let Node::Project { exprs, .. } = node {
                let output = |(_, expr): &(Field, Expr)| match expr.as_column() {
                    Some(id) => layout.position(id).map(Output::Column),
                    None => compile(expr, &layout).map(Output::Computed),
                };
                steps.push(Step::Project(exprs.iter().map(output).collect::<Result<_>>()?));
                layout = Layout::of(&exprs.iter().map(|(field, _)| field.clone()).collect::<Vec<_>>(), &[]);
            }
        }
        let output = query.output.iter().map(|field| Ok((layout.position(field.id)?, field.ty))).collect::<Result<_>>()?;
        Ok(Some(RowProgram { input, steps, output, schema: output_schema(&query.output, |_| true), budget: budget.clone() }))
    }

    /// Runs it over all columns of the table, in their canonical types.
    ///
    /// # Errors
    /// Those of its expressions.
    pub fn run(&self, columns: &[ArrayRef]) -> Result<RecordBatch> {
        let _budget = self.budget.enter();
        let _mark = Mark::here();
        guarded(|_| {
            let rows = columns.first().map_or(0, Array::len);
            let mut batch = Batch { columns: self.input.iter().map(|ordinal| columns[*ordinal].clone()).collect(), rows };
            for step in &self.steps {
                batch = match step {
                    Step::Filter(predicate) => filter_batch(&batch, &predicate.filter(&batch)?)?,
                    Step::Project(outputs) => project(outputs, &batch)?,
                };
            }
            let columns = self.output.iter().map(|(at, ty)| canonical(&batch.columns[*at], *ty));
            Ok(RecordBatch::try_new(self.schema.clone(), columns.collect::<Result<_>>()?)?)
        })
    }
}

/// The scan of a query and the nodes above it, from the root down.
fn scan_and_steps(query: &Query) -> Option<(&Scan, Vec<&Node>)> {
    let (mut above, mut plan) = (Vec::new(), &query.root);
    while let Node::Filter { input, .. } | Node::Project { input, .. } | Node::Exchange { input, kind: ExchangeKind::Gather } =
        &plan.node
    {
        above.push(&plan.node);
        plan = input;
    }
    let Node::Scan(scan) = &plan.node else { return None };
    (query.subplans.is_empty() && !query.uses_sequences()).then_some((scan, above))
}
