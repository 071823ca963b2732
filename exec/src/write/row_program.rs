//! Filters and projections over rows in memory, compiled once for many batches.
//!
//! Parameters are further columns of a batch, and each run has its own budget, so that executions can share a program.

use arrow::array::{Array, ArrayRef, RecordBatch, UInt32Array};
use arrow::compute::take;
use arrow::datatypes::SchemaRef;
use stoa_functions::budget::{Budget, Mark};
use stoa_plan::{ColumnId, DataType, ExchangeKind, Expr, Field, Literal, Node, ParameterId, Query, Scan};

use super::malformed;
use crate::batch::canonical;
use crate::batch::columns::filter_batch;
use crate::expression::Expression;
use crate::operators::project::Output;
use crate::query::{guarded, output_schema};
use crate::{Batch, Error, Layout, Parameters, QueryContext, Result, Settings};

/// A compiled query that runs on the calling thread.
pub struct RowProgram {
    /// The ordinals of the scanned columns.
    input: Vec<usize>,
    /// They follow the other columns of every batch.
    parameters: Vec<(ParameterId, DataType)>,
    steps: Vec<Step>,
    output: Vec<(usize, DataType)>,
    schema: SchemaRef,
    budget: Budget,
}

enum Step {
    Filter(Expression),
    Project(Vec<Output>),
}

/// Compiles the steps of a program in order.
struct Builder<'a> {
    settings: &'a Settings,
    parameters: Vec<(ParameterId, Field)>,
    layout: Layout,
    steps: Vec<Step>,
}

impl Builder<'_> {
    fn set_columns(&mut self, fields: impl Iterator<Item = Field>) {
        self.layout = Layout::of(&Vec::from_iter(fields.chain(self.parameters.iter().map(|(_, field)| field.clone()))), &[]);
    }

    fn compile(&self, expr: &Expr) -> Result<Expression> {
        let mut expr = expr.clone();
        expr.walk_mut(&mut |expr| {
            if let Some((_, field)) = self.parameters.iter().find(|(own, _)| matches!(expr, Expr::Parameter(id, _) if id == own))
            {
                *expr = Expr::Column(field.id, field.ty);
            }
        });
        Ok(Expression::compile(&expr, &self.layout, &Parameters::default(), self.settings)?.with_budget(&Budget::Unlimited))
    }

    fn filter(&mut self, predicate: &Expr) -> Result<()> {
        self.steps.push(Step::Filter(self.compile(predicate)?));
        Ok(())
    }

    fn project(&mut self, exprs: &[(Field, Expr)]) -> Result<()> {
        let output = |(_, expr): &(Field, Expr)| match expr.as_column() {
            Some(id) => self.layout.position(id).map(Output::Column),
            None => self.compile(expr).map(Output::Computed),
        };
        let parameters = self.parameters.iter().map(|(_, field)| self.layout.position(field.id).map(Output::Column));
        let outputs = exprs.iter().map(output).chain(parameters).collect::<Result<_>>()?;
        self.steps.push(Step::Project(outputs));
        self.set_columns(exprs.iter().map(|(field, _)| field.clone()));
        Ok(())
    }
}

impl RowProgram {
    /// `None` if the query does more than filter and project one table, or fast paths are disabled.
    ///
    /// # Errors
    /// If an expression cannot be compiled.
    pub fn compile(query: &Query, context: &QueryContext) -> Result<Option<RowProgram>> {
        let program = if context.settings.no_fast_paths { None } else { RowProgram::shared(query, context)? };
        Ok(program.map(|program| RowProgram { budget: context.budget(), ..program }))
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
        let mut exprs = vec![];
        query.root.walk(&mut |plan| exprs.extend(plan.expressions()));
        RowProgram::build(scanned.collect(), parameters(&exprs, query.next_column()), &query.output, context, build).map(Some)
    }

    /// The same for one expression over the columns at some ordinals.
    pub(super) fn of_expression(input: Vec<(usize, Field)>, expr: &Expr, context: &QueryContext) -> Result<RowProgram> {
        let output = [Field { id: ColumnId(0), name: String::new(), ty: expr.data_type(), nullable: true }];
        let free = ColumnId(input.iter().map(|(_, field)| field.id.0).max().unwrap_or(0) + 1);
        RowProgram::build(input, parameters(&[expr], free), &output, context, |builder| {
            builder.project(&[(output[0].clone(), expr.clone())])
        })
    }

    fn build(
        input: Vec<(usize, Field)>,
        parameters: Vec<(ParameterId, Field)>,
        output: &[Field],
        context: &QueryContext,
        add_steps: impl FnOnce(&mut Builder<'_>) -> Result<()>,
    ) -> Result<RowProgram> {
        let budget = context.budget();
        let _budget = budget.enter();
        let (input, fields): (Vec<usize>, Vec<Field>) = input.into_iter().unzip();
        let mut builder = Builder { settings: &context.settings, parameters, layout: Layout::of(&[], &[]), steps: vec![] };
        builder.set_columns(fields.into_iter());
        add_steps(&mut builder)?;
        Ok(RowProgram {
            input,
            parameters: builder.parameters.iter().map(|(id, field)| (*id, field.ty)).collect(),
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
            let parameters = self.parameters.iter().map(|(id, ty)| repeated(values, *id, *ty, rows));
            let mut batch = Batch { columns: scanned.chain(parameters).collect::<Result<_>>()?, rows };
            for step in &self.steps {
                let column = |output: &Output| match output {
                    Output::Column(at) => Ok(batch.columns[*at].clone()),
                    Output::Computed(expression) => expression.with_budget(budget).evaluate(&batch),
                };
                batch = match step {
                    Step::Filter(predicate) => filter_batch(&batch, &predicate.with_budget(budget).filter(&batch)?)?,
                    Step::Project(outputs) => {
                        Batch { columns: outputs.iter().map(column).collect::<Result<_>>()?, rows: batch.rows }
                    }
                };
            }
            self.output.iter().map(|(at, ty)| canonical(&batch.columns[*at], *ty)).collect()
        })
    }
}

/// The parameters of some expressions, each with a column from `first` on.
fn parameters(exprs: &[&Expr], first: ColumnId) -> Vec<(ParameterId, Field)> {
    let mut found = Vec::<(ParameterId, Field)>::new();
    let mut note = |expr: &Expr| {
        if let Expr::Parameter(id, ty) = expr
            && found.iter().all(|(known, _)| known != id)
        {
            found.push((*id, Field { id: ColumnId(first.0 + found.len() as u32), name: String::new(), ty: *ty, nullable: true }));
        }
    };
    exprs.iter().for_each(|expr| expr.walk(&mut note));
    found
}

/// The value of a parameter in each row.
fn repeated(values: &[(ParameterId, Literal)], id: ParameterId, ty: DataType, rows: usize) -> Result<ArrayRef> {
    let value = values.iter().find(|(own, _)| *own == id);
    let (_, value) = value.ok_or_else(|| Error::Internal(format!("parameter {} has no value", id.0)))?;
    let (value, ty) = (crate::literal(value)?, ty.to_arrow());
    let value = if *value.data_type() == ty { value } else { crate::cast(&value, &ty, false)? };
    Ok(if rows == 1 { value } else { take(&value, &UInt32Array::from_value(0, rows), None)? })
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
