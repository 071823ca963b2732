//! Runs a whole query: subplans in order, then the root. Start at `entry`.

pub(crate) mod admission;
mod aggregate;
mod ahead;
mod bounded_scan;
mod counted;
pub(crate) mod delivery;
pub(crate) mod entry;
pub(crate) mod exchange;
pub(crate) mod executor;
pub(crate) mod external;
pub(crate) mod flow;
pub(crate) mod fused;
mod generate;
mod inline;
mod invariants;
pub(crate) mod join;
pub(crate) mod merge_stream;
mod outbound;
mod outer_filters;
mod passing;
mod pool;
mod pre_aggregation;
pub(crate) mod received;
pub(crate) mod recursive;
pub(crate) mod relay;
pub mod remote;
pub(crate) mod required;
pub(crate) mod rounds;
mod scan;
mod seen;
mod sent;
mod setup;
mod skew;
pub(crate) mod sort;
mod spellings;
pub(crate) mod stream;
mod top;
mod union;
mod values;
pub(crate) mod views;
pub(crate) mod window;
pub mod write_input;

use std::borrow::Cow;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use arrow::array::{Array, RecordBatch, RecordBatchOptions};
use arrow::datatypes::{Schema, SchemaRef};
use stoa_columnstore::{Reads, in_memory};
use stoa_error::Cause;
use stoa_plan::distribute::shared::keeps;
use stoa_plan::{DataType, Field, Literal, Plan, Query, SubplanKind, Value};

use crate::batch::canonical;
use crate::context::held::{Held, Rows, rows as count};
use crate::context::profile::Profile;
use crate::operators::external::ExternalTable;
use crate::query::executor::Executor;
use crate::query::required::Required;
use crate::{Batch, CancelToken, Error, Layout, Result};

/// Where scans find their tables.
pub trait Storage: Send + Sync {
    /// The snapshot of a table that this query reads.
    ///
    /// # Errors
    /// If there is no such table or it cannot be opened.
    fn table(&self, name: &str) -> Result<Arc<stoa_columnstore::Table>>;

    /// The table of that name if its rows are not in storage.
    fn external(&self, name: &str) -> Option<Arc<dyn ExternalTable>> {
        let _ = name;
        None
    }
}

/// Takes columns and rows of a result: at least once, and the same columns each time.
pub type TakeResult<'a> = dyn FnMut(&SchemaRef, Vec<RecordBatch>) -> Result<()> + 'a;

/// The end of a query.
pub struct ResultSink<'a> {
    /// Takes the rows, while the query runs if they are many.
    pub take: &'a mut TakeResult<'a>,
    /// All rows come at once, when the query has ended; until then they count as its memory.
    pub whole: bool,
    /// None may be missing, whatever a session leaves out of its queries: they are written to a table.
    pub complete: bool,
    /// Takes chunks of leaves, once `take` has had the first rows.
    pub relay: Option<relay::Relay<'a>>,
}

/// All that a query gave.
#[derive(Debug)]
pub struct QueryResult {
    /// Names and canonical types of the columns.
    pub schema: SchemaRef,
    /// The rows.
    pub batches: Vec<RecordBatch>,
    /// What it did.
    pub profile: Profile,
}

impl QueryResult {
    /// Collects the rows of a query, which `run` runs into the sink that it gets.
    ///
    /// # Errors
    /// Those of `run`.
    pub fn collect<E>(
        run: impl FnOnce(&mut ResultSink<'_>) -> std::result::Result<Profile, E>,
    ) -> std::result::Result<QueryResult, E> {
        let (mut schema, mut rows) = (Arc::new(Schema::empty()), vec![]);
        let mut take = |columns: &SchemaRef, batches| {
            (schema, rows) = (columns.clone(), batches);
            Ok(())
        };
        let profile = run(&mut ResultSink { take: &mut take, whole: true, complete: true, relay: None })?;
        Ok(QueryResult { schema, batches: rows, profile })
    }
}

/// Runs operators; a panic of one, which would be a defect, is an [`Error::Internal`]. If the disk could not read all of the tables, that
/// is the error, whatever came of it.
pub(crate) fn guarded<T>(run: impl FnOnce(&Reads) -> Result<T>) -> Result<T> {
    let reads = Reads::default();
    let result = catch_unwind(AssertUnwindSafe(|| run(&reads)));
    reads.checked(result.unwrap_or_else(|panic| Err(Error::Internal(panic_message(&*panic)))))
}

fn panic_message(panic: &(dyn std::any::Any + Send)) -> String {
    let text = panic.downcast_ref::<String>().map(String::as_str).or_else(|| panic.downcast_ref::<&str>().copied());
    format!("an operator failed: {}", text.unwrap_or("no message"))
}

/// Runs the subplans in order and keeps what they give.
pub(crate) fn run_subplans(query: &Query, exec: &mut Executor<'_>) -> Result<()> {
    exec.is_blocking = external::is_blocking(&query.root);
    exec.required = Cow::Owned(Required::of(query));
    collect_subplans(query, exec)
}

/// The same for an executor that knows the required columns.
fn collect_subplans(query: &Query, exec: &mut Executor<'_>) -> Result<()> {
    if let Some(leaves) = &exec.leaves {
        leaves.run_ahead(exec, &query.plans())?;
    }
    for (at, subplan) in query.subplans.iter().enumerate() {
        if let Some(leaves) = exec.leaves.as_ref().filter(|_| at > 0) {
            leaves.run_ahead(exec, &[&subplan.plan])?;
        }
        match subplan.kind {
            SubplanKind::Scalar(id) => {
                let value = scalar(&subplan.plan, &exec.collect(&subplan.plan, &exec.once, "a subquery")?)?;
                let mut memory = exec.ctx.memory.reserve("a subquery");
                memory.grow(crate::expression::heap_bytes(&value.value))?;
                exec.parameter_memory.push(memory);
                exec.parameters.insert(id, value);
            }
            SubplanKind::Shared(number) if exec.leaves.is_some() && keeps(&subplan.plan).is_some() => {
                exec.leaves.iter().try_for_each(|leaves| leaves.keep(exec, number, &subplan.plan))?;
            }
            SubplanKind::Shared(number) => {
                let rows = exec.collect(&subplan.plan, &exec.once, "a subquery")?;
                exec.shared.insert(number, rows.into());
            }
            // Results are right without it; it is published before the query if it is there.
            SubplanKind::Filter(_) => {}
            SubplanKind::Received(number) if exec.shared.contains_key(&number) => {}
            SubplanKind::Received(number) => return Err(Error::Internal(format!("exchange input {number} was not received"))),
        }
    }
    match &exec.leaves {
        Some(leaves) if !query.subplans.is_empty() => leaves.run_ahead(exec, &[&query.root]),
        _ => Ok(()),
    }
}

/// The value of a scalar subquery.
fn scalar(plan: &Plan, rows: &Rows) -> Result<Literal> {
    let fields = plan.fields();
    let field = fields.first().ok_or_else(|| Error::Internal("a scalar subquery has no column".into()))?;
    let total = count(&rows.batches);
    if total > 1 {
        return Err(Error::Known(Cause::SeveralRows, stoa_functions::SEVERAL_ROWS.into()));
    }
    let Some(batch) = rows.batches.iter().find(|b| b.rows() == 1) else {
        return Ok(Literal { ty: field.ty, value: Value::Null });
    };
    let array = canonical(&batch.load()?.columns[rows.layout.position(field.id)?], field.ty)?;
    Ok(Literal { ty: field.ty, value: stoa_functions::value_at(&array, 0)? })
}

/// The result's batches, in canonical types under the output's names.
pub(crate) fn record_batches(output: &[Field], rows: &Rows, cancel: &CancelToken) -> Result<(SchemaRef, Vec<RecordBatch>)> {
    let batches = output_batches(output, rows, cancel)?;
    let schema = output_schema(output, |i| batches.iter().any(|b| b.columns[i].null_count() > 0));
    Ok((schema.clone(), with_schema(&schema, batches)?))
}

/// The columns of the output in its order and in canonical types, none of them in a mapped file.
pub(crate) fn output_batches(output: &[Field], rows: &Rows, cancel: &CancelToken) -> Result<Vec<Batch>> {
    output_columns(output, &rows.layout, &rows.batches, cancel)
}

fn output_columns(output: &[Field], layout: &Layout, rows: &[Held], cancel: &CancelToken) -> Result<Vec<Batch>> {
    let positions = output.iter().map(|f| layout.position(f.id)).collect::<Result<Vec<_>>>()?;
    let mut batches = Vec::with_capacity(rows.len());
    for batch in rows.iter().filter(|b| b.rows() > 0) {
        cancel.check()?;
        let batch = batch.load()?;
        let columns = output.iter().zip(&positions).map(|(f, p)| Ok(in_memory(&canonical(&batch.columns[*p], f.ty)?)?));
        batches.push(Batch { columns: columns.collect::<Result<_>>()?, rows: batch.rows });
    }
    Ok(batches)
}

/// Names and types of the output; `has_null`: whether the column at a position has a NULL.
pub(crate) fn output_schema(output: &[Field], has_null: impl Fn(usize) -> bool) -> SchemaRef {
    let field =
        |(i, f): (usize, &Field)| f.ty.to_field(&f.name).with_nullable(f.nullable || f.ty == DataType::Null || has_null(i));
    Arc::new(Schema::new(output.iter().enumerate().map(field).collect::<Vec<_>>()))
}

/// Batches of the columns of a schema.
pub(crate) fn with_schema(schema: &SchemaRef, batches: Vec<Batch>) -> Result<Vec<RecordBatch>> {
    let with = |batch: Batch| {
        let options = RecordBatchOptions::new().with_row_count(Some(batch.rows));
        Ok(RecordBatch::try_new_with_options(schema.clone(), batch.columns, &options)?)
    };
    batches.into_iter().map(with).collect()
}
