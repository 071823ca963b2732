//! RETURNING: a query over the rows that a statement has written or deleted.

use std::sync::Arc;

use arrow::array::{ArrayRef, RecordBatch};
use arrow::compute::concat_batches;
use stoa_columnstore::{BitmapIndex, ColumnDef, RowNames, Table, TableDef, conform};
use stoa_exec::{CancelToken, QueryResult};
use stoa_plan::Query;

use super::{Outcome, Session};
use crate::{Result, Transaction};

/// A planned RETURNING.
pub(super) struct Returning(Arc<Query>);

impl Returning {
    /// Plans it if the statement has one. `text` has all that it depends on: the plan is kept under it.
    pub fn plan(
        session: &Session,
        there: bool,
        text: Option<String>,
        bind: impl FnOnce() -> Result<(Query, bool)>,
    ) -> Result<Option<Returning>> {
        if !there {
            return Ok(None);
        }
        Ok(Some(Returning(match text {
            Some(text) => session.kept_plan(&format!("RETURNING {text}"), bind)?,
            None => Arc::new(session.physical(bind()?.0)?),
        })))
    }

    /// What it gives for rows of the table.
    pub fn run(&self, session: &Session, def: &TableDef, rows: &[RecordBatch], cancel: &CancelToken) -> Result<QueryResult> {
        let rows = rows.iter().map(|batch| conform(def, batch, RowNames::default()));
        let rows = rows.collect::<std::result::Result<Vec<_>, _>>()?;
        let all = concat_batches(&def.schema(), &rows).map_err(stoa_exec::Error::from)?;
        let columns = def.columns.iter().map(|column| (column.name.clone(), column.ty.clone())).collect();
        session.store.execute_over(&self.0, rows_table(def, stoa_sql::CHANGED, columns, all.columns().to_vec())?, cancel)
    }
}

/// The rows with these addresses, before they are deleted.
pub(super) fn rows_at(transaction: &mut dyn Transaction, def: &TableDef, addresses: &[u64]) -> Result<RecordBatch> {
    Ok(RecordBatch::try_new(def.schema(), transaction.read(&def.name, addresses)?).map_err(stoa_exec::Error::from)?)
}

/// What a statement gave: the rows of its RETURNING, otherwise a word for people.
pub(super) fn outcome((done, returned): (String, Option<QueryResult>)) -> Outcome {
    match returned {
        Some(QueryResult { schema, batches, .. }) => Outcome::Rows { schema, batches },
        None => Outcome::Done(done),
    }
}

/// A table of rows in memory, for queries that a statement on the table `def` makes.
pub(super) fn rows_table(
    def: &TableDef,
    name: &str,
    columns: Vec<(String, arrow::datatypes::DataType)>,
    rows: Vec<ArrayRef>,
) -> Result<Table> {
    let column = |(name, ty)| ColumnDef { name, ty, nullable: true, bitmap_index: BitmapIndex::None, sql_type: String::new() };
    let columns = columns.into_iter().map(column).collect();
    let table = TableDef { name: name.into(), columns, partitions: 1, ..TableDef::default() }.with_version(def.version());
    Ok(Table::of_rows(Arc::new(table), rows)?)
}
