//! RETURNING: a query over the rows that a statement has written or deleted.

use std::collections::BTreeSet;
use std::sync::Arc;

use arrow::array::{ArrayRef, RecordBatch, new_null_array};
use arrow::compute::concat_batches;
use arrow::datatypes::Schema;
use stoa_columnstore::{BitmapIndex, ColumnDef, RowNames, RowSet, Table, TableDef, conform};
use stoa_exec::{CancelToken, QueryContext, QueryResult, Reservation};
use stoa_plan::{Query, ROW_ADDRESS};

use super::Writes;
use crate::{Outcome, Result, Transaction};

/// Rows that are read at a time.
const READ_ROWS: usize = 8192;

/// A planned RETURNING.
pub(crate) struct Returning(Arc<Query>);

impl Returning {
    /// Plans it if the statement has one. `text` has all that it depends on: the plan is kept under it.
    pub fn plan(
        writes: &Writes,
        there: bool,
        text: Option<String>,
        bind: impl FnOnce() -> Result<(Query, bool)>,
    ) -> Result<Option<Returning>> {
        if !there {
            return Ok(None);
        }
        Ok(Some(Returning(match text {
            Some(text) => writes.queries().kept_plan(&format!("RETURNING {text}"), bind)?,
            None => Arc::new(writes.queries().physical(bind()?.0)?),
        })))
    }

    /// What it gives for rows of the table.
    pub fn run(&self, writes: &Writes, def: &TableDef, rows: &[RecordBatch], cancel: &CancelToken) -> Result<QueryResult> {
        let rows = rows.iter().map(|batch| conform(def, batch, RowNames::default()));
        let rows = rows.collect::<std::result::Result<Vec<_>, _>>()?;
        let all = concat_batches(&def.schema(), &rows).map_err(stoa_exec::Error::from)?;
        self.run_over(writes, def, all.columns().to_vec(), cancel)
    }

    /// The ordinals of the columns that it reads. There is at least one, which carries the number of rows.
    pub fn columns(&self) -> Vec<u32> {
        let read = self.0.scans().into_iter().flat_map(|scan| scan.columns.iter().chain(&scan.filter_columns));
        let read: BTreeSet<u32> = read.map(|column| column.ordinal).filter(|ordinal| *ordinal != ROW_ADDRESS).collect();
        if read.is_empty() { vec![0] } else { read.into_iter().collect() }
    }

    fn run_over(&self, writes: &Writes, def: &TableDef, rows: Vec<ArrayRef>, cancel: &CancelToken) -> Result<QueryResult> {
        let columns = def.columns.iter().map(|column| (column.name.clone(), column.ty.clone())).collect();
        writes.store().execute_over(&self.0, rows_table(def, stoa_sql::CHANGED, columns, rows)?, cancel)
    }
}

/// Collects the result of a statement's RETURNING, if it has one, within the memory limit.
pub(crate) struct Returned<'a> {
    returning: Option<&'a Returning>,
    writes: &'a Writes,
    def: &'a TableDef,
    cancel: &'a CancelToken,
    memory: Reservation,
    result: Option<QueryResult>,
}

impl<'a> Returned<'a> {
    pub fn new(returning: Option<&'a Returning>, writes: &'a Writes, def: &'a TableDef, ctx: &'a QueryContext) -> Returned<'a> {
        Returned { returning, writes, def, cancel: &ctx.cancel, memory: ctx.memory.reserve("RETURNING"), result: None }
    }

    /// Adds rows of the table.
    pub fn push(&mut self, rows: impl FnOnce() -> RecordBatch) -> Result<()> {
        let Some(returning) = self.returning else { return Ok(()) };
        self.append(returning.run(self.writes, self.def, &[rows()], self.cancel)?)
    }

    /// Adds rows that have only the [`Returning::columns`].
    pub fn push_projected(&mut self, rows: &RecordBatch) -> Result<()> {
        let Some(returning) = self.returning else { return Ok(()) };
        let read = returning.columns();
        for first in (0..rows.num_rows()).step_by(READ_ROWS) {
            let rows = rows.slice(first, READ_ROWS.min(rows.num_rows() - first));
            let columns = (0u32..).zip(&self.def.columns).map(|(ordinal, column)| {
                let values = read.binary_search(&ordinal).ok().and_then(|at| rows.columns().get(at).cloned());
                values.unwrap_or_else(|| new_null_array(&column.ty, rows.num_rows()))
            });
            let more = returning.run_over(self.writes, self.def, columns.collect(), self.cancel)?;
            self.append(more)?;
        }
        Ok(())
    }

    /// Adds the rows that another collector has.
    pub fn extend(&mut self, other: Returned<'_>) -> Result<()> {
        drop(other.memory);
        other.result.map_or(Ok(()), |more| self.append(more))
    }

    fn append(&mut self, more: QueryResult) -> Result<()> {
        self.memory.grow(more.batches.iter().map(stoa_exec::row_bytes).sum())?;
        let Some(result) = &mut self.result else {
            self.result = Some(more);
            return Ok(());
        };
        let fields = result.schema.fields().iter().zip(more.schema.fields());
        let fields: Vec<_> = fields.map(|(old, new)| if new.is_nullable() { new } else { old }).cloned().collect();
        result.schema = Arc::new(Schema::new(fields));
        result.batches.extend(more.batches);
        Ok(())
    }

    /// Adds rows that are about to be deleted.
    pub fn push_stored(&mut self, transaction: &dyn Transaction, rows: &RowSet) -> Result<()> {
        if self.returning.is_none() {
            return Ok(());
        }
        rows.chunks(READ_ROWS).try_for_each(|addresses| {
            let columns = transaction.read(&self.def.name, &addresses)?;
            let rows = RecordBatch::try_new(self.def.schema(), columns).map_err(stoa_exec::Error::from)?;
            self.push(|| rows)
        })
    }

    pub fn finish(self) -> Result<Option<QueryResult>> {
        let Some(mut result) = self.result else {
            return self.returning.map(|returning| returning.run(self.writes, self.def, &[], self.cancel)).transpose();
        };
        for batch in &mut result.batches {
            *batch = batch.clone().with_schema(result.schema.clone()).map_err(stoa_exec::Error::from)?;
        }
        Ok(Some(result))
    }
}

/// What a statement gave: the rows of its RETURNING, otherwise a word for people.
pub(crate) fn outcome((done, returned): (String, Option<QueryResult>)) -> Outcome {
    match returned {
        Some(QueryResult { schema, batches, .. }) => Outcome::Rows { schema, batches },
        None => Outcome::Done(done),
    }
}

/// A table of rows in memory, for queries that a statement on the table `def` makes.
pub(crate) fn rows_table(
    def: &TableDef,
    name: &str,
    columns: Vec<(String, arrow::datatypes::DataType)>,
    rows: Vec<ArrayRef>,
) -> Result<Table> {
    let column = |(name, ty)| ColumnDef { name, ty, nullable: true, bitmap_index: BitmapIndex::None, sql_type: String::new() };
    let columns = columns.into_iter().map(column).collect();
    // Plans over these rows carry the revision of `def`, which lags behind its version after a change of indexes.
    let table = TableDef { name: name.into(), columns, partitions: 1, ..TableDef::default() }.with_version(def.revision() - 1);
    Ok(Table::of_rows(Arc::new(table), rows)?)
}
