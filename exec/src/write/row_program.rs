//! Filters and projections over rows in memory, compiled once for many batches.
//!
//! Each run has its own parameter values and budget, so that executions can share a program.

use arrow::array::{Array, ArrayRef, RecordBatch};
use arrow::datatypes::SchemaRef;
use stoa_functions::budget::{Budget, Mark};
use stoa_plan::{ColumnId, DataType, ExchangeKind, Expr, Field, Literal, Node, ParameterId, Query, Scan};

use super::malformed;
use crate::batch::canonical;
use crate::batch::columns::filter_batch;
use crate::expression::Template;
use crate::query::{guarded, output_schema};
use crate::{Batch, Layout, QueryContext, Result, Settings};

/// A compiled query that runs on the calling thread.
pub struct RowProgram {
    /// The ordinals of the scanned columns.
    input: Vec<usize>,
    /// Each with the columns of its input.
    steps: Vec<(Step, Layout)>,
    output: Vec<(usize, DataType)>,
    schema: SchemaRef,
    budget: Budget,
}

enum Step {
    Filter(Template),
    Project(Vec<Output>),
}

enum Output {
    Column(usize),
    Computed(Template),
}

/// Compiles the steps of a program in order.
struct Builder<'a> {
    settings: &'a Settings,
    layout: Layout,
    steps: Vec<(Step, Layout)>,
}

impl Builder<'_> {
    fn filter(&mut self, predicate: &Expr) -> Result<()> {
        self.steps.push((Step::Filter(Template::compile(predicate, self.settings)?), self.layout.clone()));
        Ok(())
    }

    fn project(&mut self, exprs: &[(Field, Expr)]) -> Result<()> {
        let output = |(_, expr): &(Field, Expr)| match expr.as_column() {
            Some(id) => self.layout.position(id).map(Output::Column),
            None => Template::compile(expr, self.settings).map(Output::Computed),
        };
        let step = Step::Project(exprs.iter().map(output).collect::<Result<_>>()?);
        let layout = Layout::of(&Vec::from_iter(exprs.iter().map(|(field, _)| field.clone())), &[]);
        self.steps.push((step, std::mem::replace(&mut self.layout, layout)));
        Ok(())
    }
}

impl RowProgram {
    /// `None` if the query does more than filter and project one table.
    ///
    /// # Errors
    /// If an expression cannot be compiled.
    pub fn compile(query: &Query, context: &QueryContext) -> Result<Option<RowProgram>> {
        Ok(RowProgram::shared(query, context)?.map(|program| RowProgram { budget: context.budget(), ..program }))
    }

    /// Whether a query only filters and projects one table.
    #[must_use]
    pub fn supports(query: &Query) -> bool {
        scan_and_steps(query).is_some()
    }

    /// A program for [`RowProgram::evaluate`], which keeps nothing of the context.
    pub(super) fn shared(query: &Query, context: &QueryContext) -> Result<Option<RowProgram>> {
        let Some((scan, above)) = scan_and_steps(query) else { return Ok(None) };
        let scanned = scan.columns.iter().chain(&scan.filter_columns).map(|c| (c.ordinal as usize, c.field.clone()));
        let build = |builder: &mut Builder<'_>| {
            scan.filters.iter().try_for_each(|filter| builder.filter(filter))?;
            above.iter().rev().try_for_each(|node| match node {
                Node::Filter { predicate, .. } => builder.filter(predicate),
                Node::Project { exprs, .. } => builder.project(exprs),
                _ => Ok(()),
            })
        };
        RowProgram::build(scanned.collect(), &query.output, context, build).map(Some)
    }

    /// The same for one expression over the columns at some ordinals.
    pub(super) fn of_expression(input: Vec<(usize, Field)>, expr: &Expr, context: &QueryContext) -> Result<RowProgram> {
        let output = [Field { id: ColumnId(0), name: String::new(), ty: expr.data_type(), nullable: true }];
        RowProgram::build(input, &output, context, |builder| builder.project(&[(output[0].clone(), expr.clone())]))
    }

    fn build(
        input: Vec<(usize, Field)>,
        output: &[Field],
        context: &QueryContext,
        add_steps: impl FnOnce(&mut Builder<'_>) -> Result<()>,
    ) -> Result<RowProgram> {
        let budget = context.budget();
        let _budget = budget.enter();
        let (input, fields): (Vec<usize>, Vec<Field>) = input.into_iter().unzip();
        let mut builder = Builder { settings: &context.settings, layout: Layout::of(&fields, &[]), steps: vec![] };
        add_steps(&mut builder)?;
        Ok(RowProgram {
            input,
            output: output.iter().map(|field| Ok((builder.layout.position(field.id)?, field.ty))).collect::<Result<_>>()?,
            steps: builder.steps,
            schema: output_schema(output, |_| true),
            budget: Budget::Unlimited,
        })
    }

    /// Runs it over all columns of the table, in their canonical types.
    ///
    /// # Errors
    /// Those of its expressions.
    pub fn run(&self, columns: &[ArrayRef]) -> Result<RecordBatch> {
        Ok(RecordBatch::try_new(self.schema.clone(), self.evaluate(columns, &[], &self.budget)?)?)
    }

    pub(super) fn evaluate(
        &self,
        columns: &[ArrayRef],
        values: &[(ParameterId, Literal)],
        budget: &Budget,
    ) -> Result<Vec<ArrayRef>> {
        let _budget = budget.enter();
        let _mark = Mark::here();
        guarded(|_| {
            let rows = columns.first().map_or(0, Array::len);
            let scanned = self.input.iter().map(|at| columns.get(*at).cloned().ok_or_else(|| malformed("an unknown column")));
            let mut batch = Batch { columns: scanned.collect::<Result<_>>()?, rows };
            let value = |id| values.iter().find(|(own, _)| *own == id).map(|(_, value)| value);
            for (step, layout) in &self.steps {
                let bind = |template: &Template| template.bind(|id| layout.position(id), value);
                let column = |output: &Output| match output {
                    Output::Column(at) => Ok(batch.columns[*at].clone()),
                    Output::Computed(expression) => bind(expression)?.evaluate(&batch),
                };
                batch = match step {
                    Step::Filter(predicate) => filter_batch(&batch, &bind(predicate)?.filter(&batch)?)?,
                    Step::Project(outputs) => {
                        Batch { columns: outputs.iter().map(column).collect::<Result<_>>()?, rows: batch.rows }
                    }
                };
            }
            self.output.iter().map(|(at, ty)| canonical(&batch.columns[*at], *ty)).collect()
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
