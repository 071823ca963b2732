//! TEST PIPELINE: returns the rows of the next batch. It changes no table, offset or sequence, and checks no unique key.

use arrow::array::{AsArray, RecordBatch};
use arrow::compute::{filter_record_batch, not};
use stoa_columnstore::TableDef;
use stoa_exec::write::id_columns;
use stoa_exec::{CancelToken, row_bytes};
use stoa_ingest::internal::BatchReader;

use super::plan::BatchPlan;
use crate::names::view::table_info;
use crate::pipelines::{Pipeline, next_slices};
use crate::statements::expressions::is_generated;
use crate::store::rows_name;
use crate::writes::Writes;
use crate::writes::returning::rows_table;
use crate::{Outcome, Result, count};

/// Rows that are converted at a time: few enough for one thread, which keeps their order.
const RESULT_ROWS: usize = 4096;

pub(crate) fn run(writes: &Writes, pipeline: &Pipeline, limit: Option<u64>, cancel: &CancelToken) -> Result<Outcome> {
    let plan = BatchPlan::new(writes, pipeline)?;
    let (slices, batch_id) = next_slices(writes, pipeline, cancel)?;
    let (bound, task) = plan.batch(writes, slices, batch_id)?;
    // Auto-increment values stay NULL, and so does what is generated from them.
    let (target, mut def) = (plan.target(), TableDef::clone(plan.target()));
    for (ordinal, column) in def.columns.iter_mut().enumerate() {
        column.nullable |= id_columns(target).any(|id| id == ordinal) || (bound.reads_ids && is_generated(target, ordinal));
    }
    let dialect = writes.cx().client_dialect();
    let query = writes.queries().physical_over_rows(table_info(&def).bind_result(dialect, &writes.queries().view())?)?;
    let convert = |rows: &RecordBatch| {
        let columns = def.columns.iter().map(|column| (column.name.clone(), column.ty.clone())).collect();
        writes.store().execute_over(
            &query,
            rows_table(&def, &rows_name(stoa_sql::CHANGED), columns, rows.columns().to_vec())?,
            cancel,
        )
    };
    let (has_deletions, mut deletions) = (task.stream.deletes(), 0);
    let ctx = writes.store().write_context(cancel);
    let mut reader = BatchReader::new(task, &def, &writes.names().source_access()?, &ctx, writes.store().worker_threads())?;
    let (mut batches, mut memory) = (vec![], ctx.memory.reserve("the result of TEST PIPELINE"));
    let mut wanted = limit.and_then(|limit| usize::try_from(limit).ok()).unwrap_or(usize::MAX);
    while wanted > 0
        && let Some(mut rows) = reader.next_rows()?
    {
        if has_deletions {
            let deletes = rows.remove_column(def.columns.len());
            deletions += deletes.as_boolean().true_count() as u64;
            rows =
                not(deletes.as_boolean()).and_then(|kept| filter_record_batch(&rows, &kept)).map_err(stoa_exec::Error::from)?;
        }
        let taken = rows.num_rows().min(wanted);
        wanted -= taken;
        for first in (0..taken).step_by(RESULT_ROWS) {
            let result = convert(&rows.slice(first, RESULT_ROWS.min(taken - first)))?;
            memory.grow(result.batches.iter().map(row_bytes).sum())?;
            batches.extend(result.batches);
        }
    }
    if deletions > 0 {
        writes.cx().diagnostics.warn(format!("the result omits {}", count(deletions, "deleting record")));
    }
    if wanted > 0 {
        let (report, spooled) = reader.finish()?;
        if let Some(first) = report.rejected.first() {
            let skipped = count(report.rejected.len() as u64 + spooled.count(), "record");
            writes.cx().diagnostics.warn(format!("the batch would skip {skipped}, starting with {first}"));
        }
    }
    Ok(Outcome::Rows { schema: convert(&RecordBatch::new_empty(def.schema()))?.schema, batches })
}
