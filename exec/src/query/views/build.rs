//! Builds the state of a materialized view for one segment, by running the view's shape as an ordinary query.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, RecordBatch, new_null_array};
use arrow::compute::concat;
use arrow::datatypes::{Int64Type, SchemaRef};
use stoa_columnstore::{BitmapIndex, BuiltState, ColumnDef, MaterializedView, Table, ViewBuilder, is_storable};
use stoa_plan::{DataType, Field, Node, Query, StatisticsSource, TableStatistics};
use stoa_scheduler::Scheduler;

use super::view_shape;
use crate::query::delivery::deliver;
use crate::query::executor::Executor;
use crate::query::flow::Flow;
use crate::query::pool::Pool;
use crate::query::{ResultSink, Storage, TakeResult, guarded, run_subplans};
use crate::{CancelToken, Error, MemoryBudget, Progress, QueryContext, Result, Settings, row_bytes, table_statistics};

/// With fewer rows per group, a state saves too little to be worth its space.
const MIN_ROWS_PER_GROUP: usize = 4;
/// A state with at most this many groups is always kept.
const FEW_GROUPS: usize = 1024;
/// A build may use a quarter of the node's memory, or up to three quarters if that is needed to reach this size.
const MIN_MEMORY: usize = 192 << 20;

/// Computes the states of materialized views for the data directories of one node.
#[derive(Debug)]
pub struct StateBuilder {
    scheduler: Scheduler,
    settings: Settings,
    memory: Arc<MemoryBudget>,
}

impl StateBuilder {
    /// Builds share the node's `memory` with its queries, and their CPU time is charged to the caller's task.
    #[must_use]
    pub fn new(scheduler: Scheduler, settings: Settings, memory: Arc<MemoryBudget>) -> StateBuilder {
        StateBuilder { scheduler, settings, memory }
    }

    fn context(&self) -> QueryContext {
        let quarter = self.memory.limit() / 4;
        let memory = self.memory.part(MIN_MEMORY.clamp(quarter, quarter * 3));
        // The result cannot spill.
        memory.leave_room_for_writes();
        QueryContext { settings: self.settings.clone(), cancel: CancelToken::default(), memory }
    }

    fn groups(&self, view: &MaterializedView, segment: &OneSegment) -> Result<BuiltState> {
        let table = &segment.0;
        let shape = view_shape(&table.def, view).ok_or_else(|| Error::User("the view does not match its table".into()))?;
        let mut query = shape.query(table.name());
        query.estimate_rows(segment);
        let columns = query.output.iter().enumerate().map(|(at, field)| column(at, field)).collect::<Result<Vec<_>>>()?;

        let (ctx, keys) = (self.context(), shape.keys.len());
        let max_groups = (table.rows() as usize / MIN_ROWS_PER_GROUP).max(FEW_GROUPS);
        let mut memory = ctx.memory.reserve("a materialized view");
        let (mut groups, mut parts) = (0, vec![Vec::<ArrayRef>::new(); columns.len()]);
        let mut take = |_: &SchemaRef, batches: Vec<RecordBatch>| -> Result<()> {
            for batch in batches.iter().filter(|batch| keys > 0 || counts_rows(batch)) {
                groups += batch.num_rows();
                if groups > max_groups {
                    return Err(Error::User(format!("too many groups: fewer than {MIN_ROWS_PER_GROUP} rows per group")));
                }
                memory.grow(row_bytes(batch))?;
                parts.iter_mut().zip(batch.columns()).for_each(|(parts, array)| parts.push(array.clone()));
            }
            Ok(())
        };
        stoa_plan::stack::with_depth(query.depth(), || self.run(&query, segment, &ctx, max_groups, &mut take))?;

        // Concatenation copies the groups, and so does the sort that follows in storage.
        memory.grow(memory.bytes())?;
        let values = parts.into_iter().zip(&columns).map(|(parts, column)| concatenate(&parts, column, groups));
        let values = values.collect::<Result<Vec<_>>>()?;
        Ok(BuiltState::Groups { columns, keys, values, memory: Box::new(memory) })
    }

    /// Delivers all groups, or more than `max_groups` incomplete ones.
    fn run(
        &self,
        query: &Query,
        segment: &OneSegment,
        ctx: &QueryContext,
        max_groups: usize,
        take: &mut TakeResult<'_>,
    ) -> Result<()> {
        let workers = self.scheduler.workers();
        guarded(|reads| {
            let mut exec = Executor::new(segment, ctx, Progress::default()).reading(reads);
            // Counting groups rules out some strategies, so it is only done where the limit is in reach.
            query.root.walk(&mut |plan| {
                if matches!(plan.node, Node::Aggregate(_)) && plan.rows > max_groups as f64 {
                    exec.passing.stop_after(plan, max_groups + 1);
                }
            });
            let pool = Pool::Leased(&workers, query.depth());
            run_subplans(query, &mut exec)?;
            let mut sink = ResultSink { take: &mut *take, whole: false, complete: true, relay: None };
            deliver(query, &exec, &Flow::new(&exec, Some(pool)), &mut sink)
        })
    }
}

impl ViewBuilder for StateBuilder {
    fn build(&self, view: &MaterializedView, segment: Arc<Table>) -> BuiltState {
        self.groups(view, &OneSegment(segment)).unwrap_or_else(|error| match error {
            Error::User(_) | Error::Known(..) | Error::Unsupported(_) | Error::Internal(_) => {
                BuiltState::Skipped(error.to_string())
            }
            Error::Memory { .. }
            | Error::Disk(_)
            | Error::Overloaded(_)
            | Error::Cancelled
            | Error::Storage(_)
            | Error::Remote(_) => BuiltState::Retry(error.to_string()),
        })
    }
}

/// The only table of a build.
struct OneSegment(Arc<Table>);

impl Storage for OneSegment {
    fn table(&self, _: &str) -> Result<Arc<Table>> {
        Ok(self.0.clone())
    }
}

impl StatisticsSource for OneSegment {
    fn table(&self, _: &str) -> Option<TableStatistics> {
        Some(table_statistics(&self.0))
    }
}

/// An aggregation without keys returns a row even for no input, but a state has no empty groups.
fn counts_rows(batch: &RecordBatch) -> bool {
    let counts = batch.columns().first().and_then(|counts| counts.as_primitive_opt::<Int64Type>());
    counts.is_none_or(|counts| counts.values().iter().any(|count| *count > 0))
}

fn column(ordinal: usize, field: &Field) -> Result<ColumnDef> {
    // Segments have no type for a bare NULL.
    let logical = if field.ty == DataType::Null { DataType::Bool } else { field.ty };
    let (ty, sql_type) = (logical.to_arrow(), logical.name());
    if !is_storable(&ty) {
        return Err(Error::User(format!("values of type {sql_type} cannot be stored")));
    }
    Ok(ColumnDef { name: format!("c{ordinal}"), ty, nullable: true, bitmap_index: BitmapIndex::None, sql_type })
}

fn concatenate(parts: &[ArrayRef], column: &ColumnDef, rows: usize) -> Result<ArrayRef> {
    if parts.iter().all(|part| part.data_type().is_null()) {
        return Ok(new_null_array(&column.ty, rows));
    }
    Ok(concat(&parts.iter().map(AsRef::as_ref).collect::<Vec<&dyn Array>>())?)
}
